'use client';
/**
 * `beamish/react`: hooks that show the streams of `beamish/browser`. Each hook chooses how items are
 * collected and what the result is called. `reader.ts` runs the loop.
 */
import { useMemo, useState, useSyncExternalStore } from 'react';
import type { LiveErrorCode, LiveStatus } from '../browser/index.ts';
import { STATUS, type StatusSource } from '../browser/status.ts';
import { type Collector, type First, reader, type Snapshot } from './reader.ts';

/**
 * Makes the call that a hook reads, such as `() => live.room(id).messages()`. It runs after the component has
 * mounted, once also under StrictMode. It runs again when a dependency changes, after a Fast Refresh, when a
 * hidden `<Activity>` with an unfinished call is shown, and after `reconnect()` of its client: of any client,
 * if it returns something other than the call itself. It also runs again if a connection or a node is lost
 * before the stream opens, so the method must only read. `useStream()` has its own rules.
 *
 * To read nothing, it returns `undefined` or another falsy value. To have ESLint check the dependencies, list
 * the hooks in `additionalHooks` of `react-hooks/exhaustive-deps`.
 *
 * When a dependency changes, the hook cancels its call and begins empty. To retry after an error, add a
 * counter to the dependencies. Start one-time work in an event handler, and read its progress from a feed.
 * Each hook makes its own call: to share a result between components, use a React context.
 */
export type OpenStream<Item> = () => AsyncIterable<Item> | undefined | null | false | '' | 0;

/**
 * What each hook for a stream returns beside its data. Without `first`, lists begin empty, also on the
 * server. Items that arrive together cause one render. If a logged-in user's page returns from the browser's
 * back/forward cache, the hooks are empty until the server has confirmed the user.
 */
export interface StreamState {
  /**
   * Why the stream has failed. The data stays. A `LiveError` has a `code`. A lost connection is an error only
   * for a stream that does not resume.
   */
  readonly error: (Error & { readonly code?: LiveErrorCode; readonly data?: unknown }) | undefined;
  /** Whether the stream has ended, also with an error. */
  readonly done: boolean;
  /** How many events of a feed were skipped, for example because it no longer keeps them. */
  readonly missed: number;
}

/** Bounds the list of `useFeed()` or `useStream()`. */
export interface KeepOptions {
  /** How many of the last items the list has. @default Infinity */
  readonly keep?: number | undefined;
}

/** Makes `useFeed()` or `useStream()` return one `value` instead of a list. */
export interface ReduceOptions<Item, Value> {
  /**
   * Returns the value after an item, and changes neither argument. What it uses belongs in the dependencies.
   */
  readonly reduce: (value: Value, item: Item) => Value;
  /** The value before the first item. */
  readonly initial: Value;
}

/** Gives a hook a first value from the server. */
export interface FirstOptions<Value> {
  /**
   * What the hook shows on the server, during hydration, and until its stream has more.
   *
   * It is read once, and belongs to the dependencies with which the component mounts. After they change, the
   * hook begins empty: to show another first value, give the component another `key`.
   */
  readonly first?: Value | undefined;
  /**
   * For whom the server has read `first`: the `id` of what `authorize` returns, or that result itself if it
   * is a string or a number. `true` means that everybody may see `first`. If `authorize` returns an object
   * without an `id`, no user matches, so give it one.
   *
   * The hook drops `first` when its client connects as another user, and at `reconnect()`, also in a page or
   * a component that a router has cached. A hook that mounts after `reconnect()` or `close()`, and before the
   * next connection has opened, drops it too.
   *
   * Without this option, `first` is only for a client that has no user, and never had one.
   */
  readonly user?: string | number | true | undefined;
}

type Options = KeepOptions & Partial<ReduceOptions<unknown, unknown>>;

function listed(keep: number, first: readonly unknown[]): Collector<unknown, unknown> {
  let items = first.slice(-keep);
  return {
    add: (item) => {
      if (items.push(item) > 2 * keep) items = items.slice(-keep);
    },
    value: () => items.slice(-keep),
  };
}

function reduced(reduce: NonNullable<Options['reduce']>, initial: unknown): Collector<unknown, unknown> {
  let value = initial;
  return {
    add: (item) => {
      value = reduce(value, item);
    },
    value: () => value,
  };
}

/**
 * @param name - what the result calls its value
 * @param isRead - whether the hook declares that its method only reads, so that it may run again
 * @param first - returns what the server has rendered
 */
function useItems(
  name: string,
  open: OpenStream<unknown>,
  deps: readonly unknown[],
  options: Options,
  { isRead, first }: { readonly isRead: boolean; readonly first?: () => First<unknown> | undefined },
): never {
  const { keep = Infinity, reduce, initial } = options;
  if (typeof open !== 'function' || !Array.isArray(deps))
    throw new TypeError(
      `beamish/react: expected a function and its dependencies, got ${typeof open} and ${typeof deps}. Pass () => live.room(id).messages(), [id]`,
    );
  if (!(keep >= 1) || (reduce && keep !== Infinity))
    throw new TypeError(`beamish/react: keep is ${keep}. Give a number from 1, or reduce, but not both`);
  const collect = (from?: First<unknown>): Collector<unknown, unknown> =>
    reduce ? reduced(reduce, from ? from.value : initial) : listed(keep, (from?.value ?? []) as unknown[]);
  // Stands for one value of the dependencies. If they come back to it, `first` is out of date.
  const call = useMemo(() => ({}), [...deps, keep]);
  const [callAtMount] = useState(call);
  const { subscribe, snapshot, serverSnapshot } = useMemo(
    () => reader(open, collect, call === callAtMount ? first?.() : undefined, isRead),
    [call],
  );
  const state: Snapshot<unknown> = useSyncExternalStore(subscribe, snapshot, serverSnapshot);
  return useMemo(() => {
    const { value, ...rest } = state;
    return { [name]: value, ...rest } as never;
  }, [name, state]);
}

const last = (_earlier: unknown, item: unknown): unknown => item;

const firstValue = ({ first, user }: FirstOptions<unknown>): First<unknown> | undefined =>
  first === undefined ? first : { value: first, user };

type Positioned = { readonly position: string | number; readonly event?: unknown; readonly value?: unknown };

const hasPosition = (entry: unknown): entry is Positioned =>
  /^\d/.test(String((entry as Positioned | null | undefined)?.position));

function firstOfFeed({ first, user, reduce }: Options & FirstOptions<unknown>): First<unknown> | undefined {
  if (first === undefined) return undefined;
  if (reduce && hasPosition(first) && 'value' in first)
    return { value: first.value, after: `${first.position}`, user };
  if (!reduce && Array.isArray(first) && first.every((entry) => hasPosition(entry) && 'event' in entry)) {
    const numbers = first.map(({ position }) => Number.parseInt(`${position}`, 10));
    if (numbers.some((number, at) => number < (numbers[at - 1] ?? 0)))
      throw new TypeError(
        "beamish/react: first must have the oldest event first. Reverse the hook's events instead",
      );
    return { value: first.map(({ event }) => event), after: first.at(-1)?.position.toString(), user };
  }
  throw new TypeError(
    `beamish/react: first is ${Object.prototype.toString.call(first)} without the feed's position. Pass ${reduce ? '{ value, position: feed.position }' : 'the result of await feed.read()'}`,
  );
}

/**
 * Follows a feed or a topic while the component is mounted, and returns its `events`, oldest first. With
 * `reduce`, it returns a `value` instead.
 *
 * ```js
 * const { events, missed, error } = useFeed(() => live.room(id).messages(), [id], { keep: 200 });
 * ```
 *
 * For server rendering, `first` is the result of `feed.read()`. With `reduce`, it is a `value` and the
 * `feed.position` that belongs to it. `open` gets the last position, and the method must pass that to
 * `feed.since()`, or the hook has an `error`; it cannot check a generator around the call, which has no
 * `position`. If history is private, the method must not go below the user's own position.
 *
 * ```js
 * const { events } = useFeed((after) => live.room(id).messages(after), [id], { first, user });
 * ```
 */
export function useFeed<Event, Value>(
  open: (after?: string) => ReturnType<OpenStream<Event>>,
  deps: readonly unknown[],
  options: ReduceOptions<Event, Value> &
    FirstOptions<{ readonly value: Value; readonly position: string | number }>,
): StreamState & { readonly value: Value };
/** The list grows without a limit, unless you give `keep`. */
export function useFeed<Event>(
  open: (after?: string) => ReturnType<OpenStream<Event>>,
  deps: readonly unknown[],
  options?: KeepOptions & FirstOptions<readonly { readonly event: Event; readonly position: string }[]>,
): StreamState & { readonly events: readonly Event[] };
export function useFeed(open: OpenStream<unknown>, deps: readonly unknown[], options: object = {}): unknown {
  return useItems((options as Options).reduce ? 'value' : 'events', open, deps, options, {
    isRead: true,
    first: () => firstOfFeed(options),
  });
}

/**
 * Reads a method that yields, and returns its `items` so far. With `reduce`, it returns a `value` instead.
 * Unmounting cancels the method. The hook does not repeat the call by itself: a lost connection gives it an
 * `error`, and so does an `<Activity>` that hides it before the end. A change of user empties the hook, and
 * also gives it an `error`.
 *
 * ```js
 * const { items, done, error } = useStream(() => live.speaker().say(text), [text]);
 * const { value } = useStream(open, [], { reduce: (text, word) => `${text} ${word}`, initial: '' });
 * ```
 */
export function useStream<Item, Value>(
  open: OpenStream<Item>,
  deps: readonly unknown[],
  options: ReduceOptions<Item, Value>,
): StreamState & { readonly value: Value };
/** The list grows without a limit, unless you give `keep`. */
export function useStream<Item>(
  open: OpenStream<Item>,
  deps: readonly unknown[],
  options?: KeepOptions,
): StreamState & { readonly items: readonly Item[] };
export function useStream(
  open: OpenStream<unknown>,
  deps: readonly unknown[],
  options: object = {},
): unknown {
  if ((options as FirstOptions<unknown>).first !== undefined)
    throw new TypeError('useStream: first is given, but a generator cannot go on from it. Use useFeed()');
  return useItems((options as Options).reduce ? 'value' : 'items', open, deps, options, { isRead: false });
}

/**
 * Returns the last `value` of a stream, such as that of `self.latest()`. Until one arrives, it is `first`
 * or `undefined`.
 *
 * ```js
 * const { value, error } = useLatest(() => live.counter(id).count(), [id]);
 * ```
 */
export function useLatest<Value>(
  open: OpenStream<Value>,
  deps: readonly unknown[],
  options: FirstOptions<Value> = {},
): StreamState & { readonly value: Value | undefined } {
  return useItems('value', open, deps, { reduce: last }, { isRead: true, first: () => firstValue(options) });
}

/**
 * Keeps the user in a list of `self.presence()` while the component is mounted, and returns its `users`.
 *
 * ```js
 * const { users } = usePresence(() => live.room(id).people(), [id]);
 * ```
 */
export function usePresence<User>(
  open: OpenStream<readonly User[]>,
  deps: readonly unknown[],
  options: FirstOptions<readonly User[]> = {},
): StreamState & { readonly users: readonly User[] } {
  return useItems(
    'users',
    open,
    deps,
    { reduce: last, initial: [] },
    { isRead: true, first: () => firstValue(options) },
  );
}

/**
 * Connects a client, and returns its status. On the server and during hydration, that is `connecting`.
 *
 * @param live - the result of `connect()`
 */
export function useStatus(live: { close(): void }): LiveStatus {
  const source = (live as { [STATUS]?: StatusSource } | undefined)?.[STATUS];
  if (!source) throw new TypeError(`useStatus: expected the result of connect(), got ${typeof live}`);
  return useSyncExternalStore(
    source.watch,
    () => source.status ?? 'connecting',
    () => 'connecting',
  );
}
