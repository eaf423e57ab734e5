/**
 * All feeds of one key with `state`, as a part of its transaction. `self.feed()` gets a feed by `named`.
 * Tasks keep the results of their steps in feeds with reserved names, and use `append`, `eventsOf` and
 * `clear`.
 */
import { checkName, show, wrongOption } from '../../../core/checks.ts';
import type { FeedHead, StoredEvent, Writer } from '../../storage/formats/appended.ts';
import { storable } from '../../storage/formats/storable.ts';
import { isTaskFeed } from '../../storage/formats/stored-tasks.ts';
import { type EventFeed, type FeedOwner, KEEP_ALL, keepIn } from '../key/feed.ts';
import type { FeedOptions, FeedState } from '../key/feed-interface.ts';
import { Due } from '../key/own-messages.ts';
import { AppendedFeed, type FeedAccess } from './appended-feed.ts';
import type { Gate } from './gate.ts';
import type { Rows } from './rows.ts';
import type { Part } from './transaction.ts';

const PAGED = 'a paged feed';

export class Feeds implements Part {
  readonly #owner: FeedOwner;
  readonly #access: FeedAccess;
  /** A stored event names its feed by the position here. Feeds that the code no longer uses stay. */
  readonly #all: AppendedFeed<unknown>[];
  readonly #rowsFor: (what: string) => Rows;
  #hasTakenOver = false;
  /** Whether this commit point has changed something. */
  #hasCommitted = false;
  #isCatchingUp = false;

  constructor(
    owner: FeedOwner,
    access: FeedAccess,
    rowsFor: (what: string) => Rows,
    heads: readonly FeedHead[] = [],
    events: readonly StoredEvent[] = [],
  ) {
    this.#owner = owner;
    this.#access = access;
    this.#rowsFor = rowsFor;
    this.#all = heads.map(({ name, first, writer, keep, paged }, position) => {
      const own = events.filter(([feed, number]) => feed === position && number >= first);
      const writers = own.flatMap(([, number, , id]): Writer[] => (id === undefined ? [] : [[id, number]]));
      const saved = {
        first,
        events: own.map((event) => event[2]),
        writers: writer ? [writer, ...writers] : writers,
        ...(keep && { keep }),
      };
      const isStored = true;
      const feed = new AppendedFeed(owner, access, name, saved, isStored);
      if (paged !== undefined) feed.resumePaged(rowsFor(PAGED), paged, keep !== undefined);
      return feed;
    });
  }

  #find(name: string): AppendedFeed<unknown> | undefined {
    return this.#all.find((feed) => feed.name === name);
  }

  /**
   * @param takeOver - returns what an `onSave` version has stored of the feed. Only the setup gives it,
   *   because a failed setup needs no undo
   */
  named<T>(
    name: string,
    options: FeedOptions = {},
    takeOver?: () => FeedState<unknown> | undefined,
  ): EventFeed<T> {
    checkName(name, 'the name of the feed, as in self.feed("messages")');
    if (isTaskFeed(name)) throw wrongOption('name', 'a name that Beamish does not use for tasks', show(name));
    const keep = keepIn(options);
    const rows = options.paged ? this.#rowsFor(PAGED) : undefined;
    let feed = this.#find(name);
    if (feed === undefined) {
      const saved = takeOver?.();
      feed = new AppendedFeed(this.#owner, this.#access, name, saved && storable(saved, name));
      this.#hasTakenOver ||= saved !== undefined;
      this.#all.push(feed);
    }
    feed.configure(keep, rows);
    return feed as EventFeed<T>;
  }

  /**
   * Adds an event to a feed of a task, which keeps all until `clear`, or the last `keep`. Call this and
   * `clear` only at a commit point.
   */
  append(name: string, event: unknown, keep = KEEP_ALL): void {
    if (this.#find(name) === undefined) this.#all.push(new AppendedFeed(this.#owner, this.#access, name));
    const feed = this.#find(name)!;
    feed.keep = keep;
    feed.append(event);
  }

  lengthOf(name: string): number {
    return this.#find(name)?.events.length ?? 0;
  }

  /** Returns the events themselves. Do not change them. */
  eventsOf(name: string): unknown[] {
    const { events } = this.#find(name) ?? {};
    return Array.from({ length: events?.length ?? 0 }, (_, at) => events!.at(at));
  }

  clear(name: string): void {
    this.#find(name)?.clear();
  }

  /** Returns a function that takes back the later events. */
  savepoint(): () => void {
    const numbers = this.#all.map(({ last }) => last);
    return () => {
      for (const [at, feed] of this.#all.entries()) feed.dropAfter(numbers[at] ?? feed.committed);
    };
  }

  get hasChanges(): boolean {
    for (const feed of this.#all) if (feed.last > feed.committed || feed.isBehind) return true;
    return this.#hasTakenOver;
  }

  get weight(): number {
    return this.#all.reduce((sum, { weight }) => sum + weight, 0);
  }

  get lastingWeight(): number {
    return this.#all.reduce((sum, { lastingWeight }) => sum + lastingWeight, 0);
  }

  get weightOfTasks(): number {
    return this.#all.reduce((sum, { name, weight }) => sum + (isTaskFeed(name) ? weight : 0), 0);
  }

  weightOf(name: string): number {
    return this.#find(name)?.weight ?? 0;
  }

  /** Lets the heavy feeds move their older events out of memory. No undo takes that back. */
  pageHeavy(): void {
    for (const feed of this.#all) if (feed.isHeavy) feed.pageByWeight(this.#rowsFor(PAGED));
  }

  get hasEvents(): boolean {
    return this.#all.some(({ committed }) => committed > 0);
  }

  commit(): boolean {
    this.#hasCommitted = this.hasChanges;
    for (const feed of this.#all) if (feed.isBehind) feed.writeRows();
    return this.#hasCommitted;
  }

  /** The readers get the events of this commit point when it is durable. */
  committed(gate: Gate): void {
    if (!this.#hasCommitted) return;
    this.#hasTakenOver = this.#hasCommitted = false;
    for (const feed of this.#all) feed.markCommitted();
    const numbers = this.#all.map(({ last }) => last);
    const send = (): void => {
      for (const [at, number] of numbers.entries()) this.#all[at]!.release(number);
    };
    gate.pass({ send });
    if (this.hasChanges) this.#catchUp(gate);
  }

  /** Asks for another commit point when this one is durable. */
  #catchUp(gate: Gate): void {
    const { life, handlers } = this.#access.owner;
    const commit = (): unknown => {
      this.#isCatchingUp = false;
      return handlers.run(() => {});
    };
    if (!this.#isCatchingUp) gate.pass({ send: () => life.process.post(new Due(commit)) });
    this.#isCatchingUp = true;
  }

  undo(): void {
    for (const feed of this.#all) feed.dropAfter(feed.committed);
  }

  /** Returns what a write needs. Unless `isWhole`, it gives each event only once, so write the result. */
  stored(isWhole: boolean): { readonly feeds: FeedHead[]; readonly events: StoredEvent[] } {
    const events: StoredEvent[] = [];
    return { feeds: this.#all.map((feed, at) => feed.stored(at, isWhole, events)), events };
  }
}
