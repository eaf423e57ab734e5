/** What users see of feeds. `feed.ts` tells how they work. */
import type { FeedPosition, FeedProgress } from '../../../core/inbox.ts';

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
   * must agree, and that value also applies to the others. It applies only once such a call has run, so open
   * each feed once, in the setup. This is wrong:
   *
   * ```js
   * history: () => self.feed('messages', { paged: true, keep: 50 }).read(),
   * say: (text) => self.feed('messages').push(text), // no limit until history() runs
   * ```
   *
   * @default 1_000, except for those feeds
   */
  readonly keep?: number;
  /**
   * Whether the events are stored as the rows of a table are, so that a process loads only those that a
   * reader needs. `state()` then throws. It needs the option `state`. The events that a feed already has are
   * taken over, and from then on it stays paged, also without this option. With SQLite or PostgreSQL, a
   * feed of many megabytes becomes paged by itself, and keeps the same events. @default false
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
  /** Only in the first entry after a gap: what a reader of `since(after)` would count in its `missed`. */
  readonly missed?: number;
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
   * @throws Error if the feed is paged, by its option or because of its size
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
   * An `after` that is undefined or null also asks for the oldest, unless the options have a `before` too. So
   * does one that the feed has dropped, or has lost in a removal or a restore, and the first entry then has
   * `missed`. A lost `before` gives only the events that are known to precede it. With `state`, it sees what
   * a read of a table would. With `onSave`, it sees the saved events.
   *
   * @throws ReplyError if `before` or `after` is no position, LimitError if the events would take over a
   *   third of the heap
   */
  read(options?: {
    readonly before?: FeedPosition | null | undefined;
    readonly after?: FeedPosition | null | undefined;
    readonly limit?: number | undefined;
  }): Promise<FeedEntry<T>[]>;
  /**
   * Returns the events after a position, and all later ones. If a method returns this reader, the caller's
   * loop resumes after moves, crashes and lost connections: the method is then called again. A reader that
   * you wrap in a generator does not resume. `self.remove()` ends the loops of connected readers, and a
   * reader that comes back activates the key again. Readers keep the key active, but do not keep it from
   * moving to another node.
   *
   * With `state`, only the first call commits. If a resume would change the state, write a row, or send or
   * start anything, it is undone, and the loop gets a `ReplyError`. Assigning an equal value to the state is
   * no change. The calls that the method makes are repeated.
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
