/**
 * Reads the events of a paged feed (`appended-feed.ts`) that are no longer in memory: for `feed.read()`, and
 * a page at a time for the readers of `feed.since()`.
 *
 * A paged feed forgets the writers of old events. So for an old position, only the stored event itself shows
 * whether a restore or a removal has replaced the history that the reader saw.
 */
import type { FeedPosition } from '../../../core/inbox.ts';
import { numberOf } from '../../../core/process/index.ts';
import { type EventFeed, type Position, Reader, type ReadOptions, withMissed } from '../key/feed.ts';
import type { FeedEntry } from '../key/feed-interface.ts';

const EVENTS_PER_PAGE = 100;

export interface PagedFeed<T> extends EventFeed<T> {
  /**
   * Reads the kept events with these numbers, which are below `first`.
   * @param isPage - whether it may return only the first ones, and at least two, if the events are large
   */
  load(from: number, to: number, isPage?: boolean): Promise<FeedEntry<T>[]>;
}

/** For `feed.read()`. @param last - the last event that the running code may see */
export function readPaged<T>(
  feed: PagedFeed<T>,
  last: number,
  options: ReadOptions,
): Promise<FeedEntry<T>[]> {
  const selection = feed.select(last, options);
  const inMemory = feed.inMemory(selection);
  return Promise.all([
    feed.load(selection.from, Math.min(selection.to, feed.first - 1)),
    isReplaced(feed, selection.after),
    isReplaced(feed, selection.before),
  ]).then(([older, isAfterLost, isBeforeLost]) => {
    if (isBeforeLost) return [];
    if (!isAfterLost) return withMissed(older.concat(inMemory), selection.missed);
    const fromOldest = readPaged(feed, Math.min(last, feed.last), { ...options, after: 0 });
    return fromOldest.then((entries) => withMissed(entries, 1));
  });
}

/** Whether the storage has another writer's event at an old position. */
async function isReplaced<T>(feed: PagedFeed<T>, [number, id]: Position): Promise<boolean> {
  if (id === '' || number < feed.oldest || number >= feed.known) return false;
  const [entry] = await feed.load(number, number);
  return entry !== undefined && entry.position !== `${number}@${id}`;
}

/** The events from `after` to `last`. A reader has seen the first one, and only compares its writer. */
interface Page<T> {
  readonly after: number;
  last: number;
  /** By number. Undefined while the page is being read. */
  entries?: Map<number, FeedEntry<T>>;
  failure?: { readonly error: unknown };
}

/** A feed that is not paged has such readers too, because it can become paged while they read. */
export class PagingReader<T> extends Reader<T> {
  readonly #feed: PagedFeed<T>;
  #page: Page<T> | undefined;

  constructor(feed: PagedFeed<T>, after: FeedPosition, isFromNow: boolean) {
    super(feed, after, isFromNow);
    this.#feed = feed;
  }

  override get isStarved(): boolean {
    return super.isStarved && this.#page === undefined;
  }

  protected override takeEvent(next: number): IteratorResult<T> | undefined {
    if (next < this.#feed.first) return this.#takeOlder(next);
    this.#page = undefined;
    return super.takeEvent(next);
  }

  #takeOlder(next: number): IteratorResult<T> | undefined {
    const page = this.#page;
    if (page === undefined || next <= page.after || next > page.last) return void this.#load(next);
    if (page.failure !== undefined) {
      this.close();
      throw page.failure.error;
    }
    const entry = page.entries?.get(next);
    // If a commit point has dropped the event, the reader skips it only when that is durable.
    if (entry === undefined) return undefined;
    const { number, position } = this;
    const hasWriter = position.startsWith(`${number}@`) && !position.endsWith('@');
    if (hasWriter && (page.entries!.get(number)?.position ?? position) !== position) this.missed += 1;
    return this.give(next, entry.event, entry.position);
  }

  #load(next: number): void {
    const page: Page<T> = { after: next - 1, last: Math.min(next + EVENTS_PER_PAGE, this.#feed.first) - 1 };
    this.#page = page;
    void this.#feed
      .load(page.after, page.last, true)
      .then(
        (entries) => {
          page.entries = new Map(entries.map((entry) => [numberOf(entry.position), entry]));
          if (entries.length > 1) page.last = numberOf(entries.at(-1)!.position);
        },
        (error: unknown) => {
          page.failure = { error };
        },
      )
      .then(() => this.wake());
  }
}
