/**
 * Feeds: numbered events in the saved state of an entity.
 *
 * Readers get an event only after the save that contains it, so no crash takes back what a reader has seen.
 * A restore or a split can. To notice that, the feed remembers which process has pushed which events, and a
 * position is `number@id`: the same number from another process is another event.
 */
import {
  checkBoolean,
  checkInteger,
  checkKeys,
  checkOptions,
  checkPlain,
  show,
  wrongOption,
} from '../../checks.ts';
import { ReplyError } from '../../errors.ts';
import type { FeedPosition, FeedProgress } from '../../inbox.ts';
import type { Clock } from '../../platform/clock.ts';
import { checkEndless, numberOf, runningProcess } from '../../process/index.ts';
import { Mailbox } from '../../process/mailbox.ts';
import {
  POSITION,
  RESUME,
  RESUMES,
  type Resumable,
  Selectable,
  type Shareable,
} from '../../process/streams/index.ts';
import { Tuple } from '../../term/tuple.ts';
import type { Life, StateOwner } from './life.ts';
import { warn } from './warnings.ts';

/** What `feed.state()` returns, for the saved state. */
export interface FeedState<T> {
  /** The number of the first kept event. The first event of a feed has the number 1. */
  readonly first: number;
  /** The kept events, the oldest first. */
  readonly events: readonly T[];
  /** The id of each process that has pushed these events, with the number of its first event. */
  readonly writers: readonly (readonly [id: string, from: number])[];
  /** With `onSave`: the option `keep`, if it is above the default. */
  readonly keep?: number;
}

/** Options of `self.feed()`. */
export interface FeedOptions {
  /**
   * How many events are kept. The built-in storage backends append, so an event's cost does not depend on
   * this. With `onSave`, each save writes all of them. `Infinity` keeps all.
   *
   * Without this option, a feed that is paged, or was stored with a `keep` above 1,000, drops no events. To
   * shorten such a feed, give a number. If a process opens a feed several times, the calls that give `keep`
   * must agree, and that value also applies to the others.
   *
   * @default 1_000, except for those feeds
   */
  readonly keep?: number;
  /**
   * Whether the events are stored as the rows of a table are, so that a process loads only those that a
   * reader needs. `state()` then throws. It needs the option `state`. The events that a feed already has are
   * taken over, and from then on it stays paged, also without this option. @default false
   */
  readonly paged?: boolean;
}

/**
 * The events of a feed after a position. Return it from a method. `filter` and `map` are for the entity: the
 * stream that its caller gets does not have them.
 */
export interface FeedReader<T> extends AsyncIterableIterator<T>, FeedProgress {
  /**
   * Returns a reader of the events that pass a type guard. It takes the place of this reader.
   * @throws OptionsError if `test` is no function
   */
  filter<S extends T>(test: (event: T) => event is S): FeedReader<S>;
  /**
   * Returns a reader of the events for which `test` gives a truthy value. It takes the place of this reader,
   * and resumes like it.
   *
   * ```js
   * messages: () => feed.since().filter(({ to }) => to === undefined || to === self.context.user),
   * ```
   *
   * @param test - gets a copy of the event, may be async, and must change nothing. If it throws a
   *   `ReplyError`, this stream ends with it. Any other error is logged. A browser then skips the event and
   *   counts it in `missed`, and another reader's stream ends
   * @throws OptionsError if `test` is no function
   */
  filter(test: (event: T) => unknown): FeedReader<T>;
  /**
   * Returns a reader of what `change` makes of each event. The rules of `filter` apply.
   * @throws OptionsError if `change` is no function
   */
  map<U>(change: (event: T) => U): FeedReader<Awaited<U>>;
}

/** One result of `feed.read()`. */
export interface FeedEntry<T> {
  /** A copy of what was pushed. */
  readonly event: T;
  /** For `before`, `after` and `since()`. */
  readonly position: string;
}

/** A numbered list of events in the saved state of an entity. Made by `self.feed()`. */
export interface Feed<T> {
  /**
   * Adds an event. Readers get it when it is stored, or at once if the entity has no storage. With `state`,
   * they never get it if the handler throws. With `onSave`, storing needs `self.save()`, and the event must
   * not be changed afterwards.
   */
  push(event: T): void;
  /**
   * Returns the kept events. The function of `self.onSave()` must include the result.
   * @throws Error if the feed is paged
   */
  state(): FeedState<T>;
  /**
   * Resolves with the kept events between two positions, the oldest first. Neither of the two is included. If
   * there are more than `limit`, it gives the newest, or with `after` the oldest.
   *
   * ```js
   * history: (before) => messages.read({ before, limit: 50 }), // next: before = page[0].position
   * ```
   *
   * An `after` that is undefined or null also asks for the oldest, unless the options have a `before` too.
   * So does one that the feed has dropped, or has lost in a removal or a restore. A lost `before` gives only
   * the events that are known to precede it. Both are logged. With `state`, it sees what a read of a table
   * would. With `onSave`, it sees the saved events.
   *
   * @throws ReplyError if `before` or `after` is no position
   */
  read(options?: {
    readonly before?: FeedPosition | null | undefined;
    readonly after?: FeedPosition | null | undefined;
    readonly limit?: number | undefined;
  }): Promise<FeedEntry<T>[]>;
  /**
   * Returns the events after a position, and all later ones. If a method returns this reader, the caller's
   * loop resumes after moves, crashes and lost connections: the method is then called again, so let it change
   * nothing. `self.remove()` ends the loops of connected readers, and a reader that comes back activates the
   * key again.
   *
   * Readers on nodes are trusted, and resume where they were. A browser cannot resume before `after`: if
   * `after` has moved past its position, as "the last 50" can, `missed` counts the skipped events.
   *
   * The exception is `since(feed.position)`, for only new events: a browser that the method still admits gets
   * all events since its loop began. The server signs that position for this call and user, for all nodes
   * with the same cookie. This applies whenever a method reads `feed.position` and passes an equal value
   * without an `await` between. So to hide history, use a stored position, also to choose between feeds.
   *
   * An event travels once to each node, however many browsers read it there, unless they read through a
   * filter or a generator.
   *
   * @param after - without it, or with an unknown position, it begins with the first kept event
   * @param options - `signal` ends the iteration. A generator that reads the feed gives its `callSignal`
   * @throws ReplyError if `after` is no position. A loop in a handler of this key throws one if it still
   *   waits for an event when the caller's time is up
   */
  since(after?: FeedPosition | null, options?: { readonly signal?: AbortSignal }): FeedReader<T>;
  /** The position of the last pushed event. `since(position)` gives only later events. */
  readonly position: FeedPosition;
}

export interface FeedOwner {
  /** The entity and the key. */
  readonly address: string;
  readonly hasStorage: boolean;
  readonly clock: Clock;
  readonly life?: Life;
  makeId(): string;
}

export function feedOwnerOf(life: Life, { storage }: StateOwner): FeedOwner {
  const { random, clock } = life.process.system;
  const makeId = (): string => random.u32().toString(36) + random.u32().toString(36);
  return { address: life.fullKey, hasStorage: storage !== undefined, clock, life, makeId };
}

const DEFAULT_KEEP = 1_000;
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

export class EventFeed<T> implements Feed<T> {
  readonly owner: FeedOwner;
  readonly events = new Mailbox<T>();
  readonly readers = new Set<Reader<T>>();
  /** The number of the first one of `events`. */
  first: number;
  /** The number of the last event that readers may get. */
  saved: number;
  /** The number of the last event in the latest result of `state()`. */
  captured: number | undefined;
  keep = KEEP_ALL;
  /** The last `keep` that any process has given, if it is above the default. Stored with the feed. */
  protected largerKeep: number | undefined;
  protected readonly writers: (readonly [id: string, from: number])[];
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
    // 0.2.0 stores no `keep`, but only a larger one can have left more events than the default.
    this.useKeep(keep ?? saved?.keep ?? events.length, keep !== undefined);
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

  /** Reads the kept events with these numbers, which are below `first`. Only a paged feed has any. */
  async load(_from: number, _to: number): Promise<FeedEntry<T>[]> {
    return [];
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

  read(options: Parameters<Feed<T>['read']>[0] = {}): Promise<FeedEntry<T>[]> {
    return this.readUpTo(this.saved, options);
  }

  protected readUpTo(
    last: number,
    options: Parameters<Feed<T>['read']>[0] & object,
  ): Promise<FeedEntry<T>[]> {
    // A position may be null, as in `since`.
    const { before, after, ...others } = checkPlain('', options);
    const { limit = Infinity } = checkKeys('', others, ['before', 'after', 'limit']);
    if (limit !== Number.POSITIVE_INFINITY) checkInteger('limit', limit, 0, Number.MAX_SAFE_INTEGER);
    const [start, end] = [parse('after', after ?? 0), parse('before', before ?? last + 1)];
    const oldest = Math.max(this.oldest, last - this.keep + 1);
    const isEndLost = end[1] !== '' && this.shared(...end) < end[0];
    let from = Math.max(oldest, this.shared(...start) + 1);
    let to = Math.min(last, isEndLost ? this.shared(...end) : end[0] - 1);
    if (isEndLost) this.#warnOfGap('before', before);
    if (after && (this.shared(...start) < start[0] || start[0] + 1 < oldest)) this.#warnOfGap('after', after);
    const isForward = (after ?? undefined) !== undefined || ('after' in options && !('before' in options));
    if (isForward) to = Math.min(to, from + limit - 1);
    else from = Math.max(from, to - limit + 1);
    const inMemory: FeedEntry<T>[] = [];
    for (let number = Math.max(from, this.first); number <= to; number += 1)
      inMemory.push({ event: this.eventAt(number), position: this.positionOf(number) });
    const older = this.load(from, Math.min(to, this.first - 1));
    return Promise.all([older, this.#hasOtherRow(...start), this.#hasOtherRow(...end)]).then(
      ([entries, isOtherStart, isOtherEnd]) => {
        if (!isOtherStart && !isOtherEnd) return entries.concat(inMemory);
        this.#warnOfGap(isOtherEnd ? 'before' : 'after', isOtherEnd ? before : after);
        return isOtherEnd ? [] : this.readUpTo(Math.min(last, this.last), { ...options, after: 0 });
      },
    );
  }

  /** A paged feed forgets the writers of old events, so only the event itself shows a lost history. */
  async #hasOtherRow(number: number, id: string): Promise<boolean> {
    if (id === '' || number < this.oldest || number >= this.known) return false;
    const [entry] = await this.load(number, number);
    return entry !== undefined && entry.position !== `${number}@${id}`;
  }

  #warnOfGap(option: 'before' | 'after', position: unknown): void {
    if (this.owner.life === undefined) return;
    const result = option === 'before' ? 'leaves out the events that may be newer' : 'has a gap';
    warn(this.owner.life, {
      what: `has read a feed ${option} ${show(position)}, which the feed has dropped or lost, as in a removal or a restore. So the page ${result}`,
      cure:
        option === 'before'
          ? 'Let the reader begin again without before'
          : 'Use feed.since(), which tells its reader of a gap in missed. If the events were dropped, raise keep',
    });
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
    return new Reader(this, after ?? 0, isFromNow).endWith(options.signal);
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

/** The events from `after` to `last`, of which a reader gives all but the first. */
interface Page<T> {
  readonly after: number;
  readonly last: number;
  /** By number. Undefined while they are being read. */
  entries?: Map<number, FeedEntry<T>>;
  failure?: { readonly error: unknown };
}

const EVENTS_PER_PAGE = 100;

class Reader<T> extends Selectable<T> implements FeedReader<T>, Resumable, Shareable {
  readonly [RESUMES]: string;
  override position = '';
  missed = 0;
  readonly #feed: EventFeed<T>;
  /** Whether it was made by `since(feed.position)`, which means "only new events". */
  readonly #isFromNow: boolean;
  /** The number of the last event that it has given. */
  #number = 0;
  /** Events of a paged feed that are not in its memory. */
  #page: Page<T> | undefined;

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
    return this.#number >= this.#feed.saved && skipped >= Math.min(this.#feed.keep / 10, MAX_UNTOLD);
  }

  get origin(): object {
    return this.#feed;
  }

  get newest(): number {
    return this.#feed.saved;
  }

  forRelay(): Reader<T> {
    return new Reader(this.#feed, 0, false);
  }

  pass(number: number): void {
    this.#number = number;
  }

  /** A value that is no position counts as a lost history. */
  override seek(request: unknown): void {
    const resumes = this.#isFromNow && request instanceof Tuple && request.at(0) === RESUME;
    if (resumes) this.seek(request.at(2));
    const position = resumes && this.missed === 0 ? request.at(1) : request;
    const [, digits = 'Infinity', id = ''] = (isPosition(position) && POSITION.exec(String(position))) || [];
    const number = Number(digits);
    this.#number = this.#feed.shared(number, id);
    // The event of the same number may also be another one.
    const isLost = this.#number < number || (id !== '' && this.#isOther(number, id));
    this.missed = isLost ? 1 : 0;
    const isUnknown = !isLost && number < this.#feed.known && number >= this.#feed.oldest;
    this.position = isUnknown ? `${number}@${id}` : this.#feed.positionOf(this.#number);
  }

  #isOther(number: number, id: string): boolean {
    return number >= this.#feed.known && this.#feed.positionOf(number) !== `${number}@${id}`;
  }

  override guard<R>(next: Promise<R>): Promise<R> {
    return this.#feed.owner.life?.waits.guard(next, this, NEXT_EVENT) ?? next;
  }

  protected take(): IteratorResult<T> | undefined {
    const feed = this.#feed;
    feed.readers.add(this);
    const next = Math.max(this.#number + 1, feed.oldest);
    if (next < feed.first) return this.#takeOlder(next);
    this.#page = undefined;
    return next > feed.saved ? undefined : this.#give(next, feed.eventAt(next), feed.positionOf(next));
  }

  #give(number: number, value: T, position: string): IteratorResult<T> {
    this.missed += number - this.#number - 1;
    this.#number = number;
    this.position = position;
    return { value };
  }

  #takeOlder(next: number): IteratorResult<T> | undefined {
    const page = this.#page;
    if (page === undefined || next <= page.after || next > page.last) return void this.#load(next);
    if (page.failure !== undefined) {
      this.close();
      throw page.failure.error;
    }
    const entry = page.entries?.get(next);
    // If a commit point has dropped it, the reader skips it only when that is durable.
    if (entry === undefined) return undefined;
    // The feed has forgotten the writers of old events, so only the event itself shows a lost history.
    const given = page.entries!.get(this.#number)?.position ?? this.position;
    if (
      given !== this.position &&
      this.position.startsWith(`${this.#number}@`) &&
      !this.position.endsWith('@')
    )
      this.missed += 1;
    return this.#give(next, entry.event, entry.position);
  }

  #load(next: number): void {
    const page: Page<T> = { after: next - 1, last: Math.min(next + EVENTS_PER_PAGE, this.#feed.first) - 1 };
    this.#page = page;
    void this.#feed
      .load(page.after, page.last)
      .then(
        (entries) => {
          page.entries = new Map(entries.map((entry) => [numberOf(entry.position), entry]));
        },
        (error: unknown) => {
          page.failure = { error };
        },
      )
      .then(() => this.wake());
  }

  override get isStarved(): boolean {
    return super.isStarved && this.#page === undefined;
  }

  protected closed(): void {
    this.#feed.readers.delete(this);
  }
}

const isPosition = (value: unknown): value is FeedPosition =>
  (typeof value === 'string' || typeof value === 'number') && POSITION.test(String(value));

/** @throws ReplyError, because it may come from a browser */
function parse(option: string, position: unknown): [number: number, id: string] {
  if (!isPosition(position))
    throw new ReplyError(
      `${option}: expected the position of a reader or the number of an event, got ${show(position)}`,
    );
  const [, digits, id = ''] = POSITION.exec(String(position))!;
  return [Number(digits), id];
}
