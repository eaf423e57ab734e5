/**
 * The events of a feed that are in memory (`EventFeed`), and its readers (`Reader`). An entity with `onSave`
 * uses these as they are, and `../state/appended-feed.ts` and `../state/feed-pages.ts` extend them.
 *
 * Readers get an event only when the owner calls `release`, after the save that contains it. So no crash
 * takes back what a reader has seen. A restore or a split can. To notice that, each process that pushes is a
 * *writer* with a random id, and a position is `number@id`: the same number from another writer is another
 * event.
 *
 * Events are numbered from 1, without gaps. `push` raises `last`, and only `dropAfter` lowers it, never below
 * `saved`. `release` raises `saved`, at most to `last`. `trim` raises `first`, without a look at `saved`, so
 * an event can be dropped before any reader has got it. A feed without events has `first === last + 1`.
 */
import {
  checkBoolean,
  checkInteger,
  checkKeys,
  checkOptions,
  checkPlain,
  show,
  wrongOption,
} from '../../../core/checks.ts';
import { ReplyError } from '../../../core/errors.ts';
import type { FeedPosition } from '../../../core/inbox.ts';
import type { Clock } from '../../../core/platform/clock.ts';
import { checkEndless, runningProcess } from '../../../core/process/index.ts';
import { Mailbox } from '../../../core/process/mailbox.ts';
import {
  POSITION,
  RESUME,
  RESUMES,
  type Resumable,
  Selectable,
  type Shareable,
} from '../../../core/process/streams/index.ts';
import { Tuple } from '../../../core/term/tuple.ts';
import { unstoredKeep } from '../../storage/earlier/index.ts';
import type { Feed, FeedEntry, FeedOptions, FeedReader, FeedState } from './feed-interface.ts';
import type { Life, StateOwner } from './life.ts';
import { warn } from './warnings.ts';

export interface FeedOwner {
  /** The entity and the key. */
  readonly address: string;
  readonly hasStorage: boolean;
  readonly clock: Clock;
  readonly life?: Life;
  /** The id of a writer. It becomes a part of positions, so `POSITION` allows only word characters. */
  makeId(): string;
}

export function feedOwnerOf(life: Life, { storage }: StateOwner): FeedOwner {
  const { random, clock } = life.system;
  const makeId = (): string => random.u32().toString(36) + random.u32().toString(36);
  return { address: life.fullKey, hasStorage: storage !== undefined, clock, life, makeId };
}

export const DEFAULT_KEEP = 1_000;
/** Stands for `Infinity`, which a storage that uses JSON would lose. */
export const KEEP_ALL = Number.MAX_SAFE_INTEGER;

/** Checks the options, and returns `keep` if it is given. */
export function keepIn(options: FeedOptions): number | undefined {
  const { keep, paged = false } = checkOptions('', options, ['keep', 'paged']);
  checkBoolean('paged', paged);
  if (keep === undefined) return undefined;
  return keep === Number.POSITIVE_INFINITY ? KEEP_ALL : checkInteger('keep', keep, 1, KEEP_ALL);
}

/** A reader with a filter learns its position at the latest after so many events that were not for it. */
const MAX_UNTOLD = 32;

const NEXT_EVENT = {
  what: 'the next event of its own feed',
  cure: 'Return feed.since() for the caller to loop over, or get the kept events from feed.read()',
};

/** Differs for handlers that run in one microtask, because the scheduler counts each message. */
const currentTurn = (): number => runningProcess?.system.scheduler.work ?? -1;

/** A position: the number of an event, and the id of its writer, which is empty if the reader gave none. */
export type Position = readonly [number: number, id: string];

/** The numbers of the events that one `read()` returns, and the positions that it was given. */
export interface Selection {
  readonly from: number;
  readonly to: number;
  readonly after: Position;
  readonly before: Position;
  /** As in a reader that begins at `after`. */
  readonly missed: number;
}

/** Lets the first entry tell of the gap before it. */
export const withMissed = <T>(entries: FeedEntry<T>[], missed: number): FeedEntry<T>[] =>
  missed > 0 && entries.length > 0 ? entries.with(0, { ...entries[0]!, missed }) : entries;

export type ReadOptions = NonNullable<Parameters<Feed<unknown>['read']>[0]>;

export class EventFeed<T> implements Feed<T> {
  readonly owner: FeedOwner;
  readonly events = new Mailbox<T>();
  readonly readers = new Set<Reader<T>>();
  /** The number of the first one of `events`. */
  first: number;
  /** The number of the last event that readers may get. */
  saved: number;
  /** `last` at the latest `state()`. From it, `../on-save/feeds.ts` learns what a save contains. */
  captured: number | undefined;
  keep = KEEP_ALL;
  /** The last `keep` that any process has given, if it is above the default. Stored with the feed. */
  protected largerKeep: number | undefined;
  /** The id of each writer with the number of its first event, the oldest first. */
  protected readonly writers: (readonly [id: string, from: number])[];
  /** Whether this process is the last one of `writers`. */
  #hasPushed = false;
  /** The turn in which `position` was read, until the code that read it has returned or awaits. */
  #positionReadIn: number | undefined;

  constructor(owner: FeedOwner, saved: FeedState<T> | undefined, options: FeedOptions = {}) {
    const keep = keepIn(options);
    if (options.paged)
      throw wrongOption('paged', 'no value, because it is only for an entity with state', 'true');
    const { first, events, writers } = saved ?? { first: 1, events: [], writers: [] };
    if (!Number.isInteger(first) || !Array.isArray(events) || !Array.isArray(writers))
      throw wrongOption('saved', 'what feed.state() has returned, or undefined', show(saved));
    this.owner = owner;
    this.first = first;
    this.writers = [...writers];
    for (const event of events) this.events.push(event);
    this.saved = this.last;
    this.useKeep(keep ?? saved?.keep ?? unstoredKeep(events), keep !== undefined);
    // Not `trim`: the fields that a subclass uses there do not exist yet.
    this.#trim(this.last);
  }

  /** @param isGiven - false if `keep` comes from the storage, and the code has left the option out */
  protected useKeep(keep: number, isGiven: boolean): void {
    this.largerKeep = keep > DEFAULT_KEEP ? keep : undefined;
    if (isGiven) this.keep = keep;
    else this.keep = keep > DEFAULT_KEEP ? KEEP_ALL : DEFAULT_KEEP;
  }

  get last(): number {
    return this.first + this.events.length - 1;
  }

  /** The number of the first kept event. In a paged feed, that may not be in memory. */
  get oldest(): number {
    return this.first;
  }

  /** The lowest number whose writer is known. */
  get known(): number {
    return this.first - 1;
  }

  get position(): string {
    if (this.#positionReadIn === undefined)
      void Promise.resolve().then(() => {
        this.#positionReadIn = undefined;
      });
    this.#positionReadIn = currentTurn();
    return this.positionOf(this.last);
  }

  push(event: T): void {
    this.add(event);
    this.trim(this.last);
    if (!this.owner.hasStorage) this.release(this.last);
  }

  protected add(event: T): void {
    if (!this.#hasPushed) this.writers.push([this.owner.makeId(), this.last + 1]);
    this.#hasPushed = true;
    this.events.push(event);
    if (this.keep === KEEP_ALL && this.events.length === 2 * (this.largerKeep ?? 0)) this.#warnOfGrowth();
  }

  #warnOfGrowth(): void {
    if (this.owner.life === undefined) return;
    warn(this.owner.life, {
      code: 'FEED_GROWS_UNBOUNDED',
      what: `has a feed with ${this.events.length} events in memory. The feed drops none, because it was stored with a keep above ${DEFAULT_KEEP} and is now opened without one`,
      cure: 'Give self.feed() the option keep',
    });
  }

  /** Takes back events that no reader has got. */
  dropAfter(number: number): void {
    if (this.last <= number) return;
    while (this.last > number) this.events.takeAt(this.events.length - 1);
    if (this.writers.at(-1)![1] <= number) return;
    this.writers.pop();
    this.#hasPushed = false;
  }

  eventAt(number: number): T {
    return this.events.at(number - this.first);
  }

  /** Keeps `keep` events up to this number, and all later ones. */
  protected trim(number: number): void {
    this.#trim(number);
  }

  #trim(number: number): void {
    for (; number - this.first >= this.keep; this.first += 1) this.events.shift();
    // A reader may stand at the event before the first one, so its writer stays.
    while (this.writers.length > 1 && this.writers[1]![1] < this.first) this.writers.shift();
  }

  state(): FeedState<T> {
    this.captured = this.last;
    const events = Array.from({ length: this.events.length }, (_, at) => this.events.at(at));
    const keep = this.largerKeep;
    return { first: this.first, events, writers: [...this.writers], ...(keep && { keep }) };
  }

  read(options: ReadOptions = {}): Promise<FeedEntry<T>[]> {
    const selection = this.select(this.saved, options);
    return Promise.resolve(withMissed(this.inMemory(selection), selection.missed));
  }

  /** Checks the options of a `read()`, and chooses its events. @param last - the last one that it may see */
  select(last: number, options: ReadOptions): Selection {
    // A position may be null, as in `since`.
    const { before, after, ...others } = checkPlain('', options);
    const { limit = Infinity } = checkKeys('', others, ['before', 'after', 'limit']);
    if (limit !== Number.POSITIVE_INFINITY) checkInteger('limit', limit, 0, Number.MAX_SAFE_INTEGER);
    const start = parse('after', after ?? 0);
    const end = parse('before', before ?? last + 1);
    const oldest = Math.max(this.oldest, last - this.keep + 1);
    const isEndLost = end[1] !== '' && this.shared(...end) < end[0];
    const shared = this.shared(...start);
    let from = Math.max(oldest, shared + 1);
    let to = Math.min(last, isEndLost ? this.shared(...end) : end[0] - 1);
    const missed = after ? from - shared - 1 + (shared < start[0] ? 1 : 0) : 0;
    const isForward = (after ?? undefined) !== undefined || ('after' in options && !('before' in options));
    if (isForward) to = Math.min(to, from + limit - 1);
    else from = Math.max(from, to - limit + 1);
    return { from, to, after: start, before: end, missed };
  }

  /** Returns those of the selected events that are in memory. */
  inMemory({ from, to }: Selection): FeedEntry<T>[] {
    const entries: FeedEntry<T>[] = [];
    for (let number = Math.max(from, this.first); number <= to; number += 1)
      entries.push({ event: this.eventAt(number), position: this.positionOf(number) });
    return entries;
  }

  /** The events up to this number are saved. */
  release(number: number): void {
    if (number <= this.saved) return;
    this.saved = number;
    for (const reader of this.readers) reader.wake();
  }

  since(after?: FeedPosition | null, options: { readonly signal?: AbortSignal } = {}): FeedReader<T> {
    checkEndless(options);
    // A position that was stored earlier can equal the present one. It still hides all that came before it.
    const isFromNow = this.#positionReadIn === currentTurn() && after === this.positionOf(this.last);
    return this.makeReader(after ?? 0, isFromNow).endWith(options.signal);
  }

  makeReader(after: FeedPosition, isFromNow: boolean): Reader<T> {
    return new Reader(this, after, isFromNow);
  }

  positionOf(number: number): string {
    return `${number}@${this.writerOf(number)}`;
  }

  protected writerOf(number: number): string {
    return this.writers.findLast(([, from]) => from <= number)?.[0] ?? '';
  }

  /**
   * Returns the number of the last event that a reader at this position shares with this feed. If that is
   * less than `number`, the reader has seen events that the feed has lost.
   */
  shared(number: number, id: string): number {
    const at = this.writers.findIndex(([writer]) => writer === id);
    if (at >= 0) return Math.min(number, (this.writers[at + 1]?.[1] ?? this.last + 1) - 1);
    const isTrusted = id === '' ? number <= this.last : number < this.known;
    return isTrusted ? number : this.oldest - 1;
  }
}

export class Reader<T> extends Selectable<T> implements FeedReader<T>, Resumable, Shareable {
  readonly [RESUMES]: string;
  override position = '';
  missed = 0;
  readonly #feed: EventFeed<T>;
  /** Whether it was made by `since(feed.position)`, which means "only new events". */
  readonly #isFromNow: boolean;
  /** The number of the last event that the reader has given. */
  protected number = 0;

  constructor(feed: EventFeed<T>, after: FeedPosition, isFromNow: boolean) {
    super();
    this[RESUMES] = feed.owner.address;
    this.#feed = feed;
    this.#isFromNow = isFromNow;
    parse('since', after);
    this.seek(after);
  }

  get clock(): Clock {
    return this.#feed.owner.clock;
  }

  /** A reader that resumes at an old position would count the skipped events as missed. */
  override isPositionDue(skipped: number): boolean {
    return this.number >= this.#feed.saved && skipped >= Math.min(this.#feed.keep / 10, MAX_UNTOLD);
  }

  get origin(): object {
    return this.#feed;
  }

  get newest(): number {
    return this.#feed.saved;
  }

  forRelay(): Reader<T> {
    return this.#feed.makeReader(0, false);
  }

  /** The reader has got the events up to this number from a relay. */
  pass(number: number): void {
    this.number = number;
  }

  /** A value that is no position counts as a lost history. */
  override seek(request: unknown): void {
    const resumes = this.#isFromNow && request instanceof Tuple && request.at(0) === RESUME;
    if (resumes) this.seek(request.at(2));
    const position = resumes && this.missed === 0 ? request.at(1) : request;
    const [, digits = 'Infinity', id = ''] = (isPosition(position) && POSITION.exec(String(position))) || [];
    const number = Number(digits);
    this.number = this.#feed.shared(number, id);
    // The event of the same number may also be another one.
    const isLost = this.number < number || (id !== '' && this.#isOther(number, id));
    this.missed = isLost ? 1 : 0;
    const isUnknown = !isLost && number < this.#feed.known && number >= this.#feed.oldest;
    this.position = isUnknown ? `${number}@${id}` : this.#feed.positionOf(this.number);
  }

  #isOther(number: number, id: string): boolean {
    return number >= this.#feed.known && this.#feed.positionOf(number) !== `${number}@${id}`;
  }

  override guard<R>(next: Promise<R>): Promise<R> {
    return this.#feed.owner.life?.waits.guard(next, this, NEXT_EVENT) ?? next;
  }

  protected take(): IteratorResult<T> | undefined {
    this.#feed.readers.add(this);
    return this.takeEvent(Math.max(this.number + 1, this.#feed.oldest));
  }

  /** Returns undefined if the reader must wait for the event with this number. */
  protected takeEvent(next: number): IteratorResult<T> | undefined {
    const feed = this.#feed;
    return next > feed.saved ? undefined : this.give(next, feed.eventAt(next), feed.positionOf(next));
  }

  protected give(number: number, value: T, position: string): IteratorResult<T> {
    this.missed += number - this.number - 1;
    this.number = number;
    this.position = position;
    return { value };
  }

  protected closed(): void {
    this.#feed.readers.delete(this);
  }
}

const isPosition = (value: unknown): value is FeedPosition =>
  (typeof value === 'string' || typeof value === 'number') && POSITION.test(String(value));

/** @throws ReplyError, because it may come from a browser */
function parse(option: string, position: unknown): Position {
  if (!isPosition(position))
    throw new ReplyError(
      `${option}: expected the position of a reader or the number of an event, got ${show(position)}`,
    );
  const [, digits, id = ''] = POSITION.exec(String(position))!;
  return [Number(digits), id];
}
