/**
 * Reads one stream for one hook and one value of its dependencies, as a store for `useSyncExternalStore`.
 * Making a reader has no effect, so React may drop it. It reads while React is subscribed. When the
 * user of its client changes, it forgets all that it has read and what the server has rendered. It then
 * begins again, unless that would run a generator for the next user. Hiding a component ends its call, and
 * only a read begins again when the component is shown.
 */
import type { LiveError } from '../browser/error.ts';
import { allClients, type CallStatus, markOf, STATUS, type UserChanges } from '../browser/status.ts';

/** Collects the items of one loop. */
export interface Collector<Item, Value> {
  add(item: Item): void;
  /** Returns a value that later items do not change. */
  value(): Value;
}

/** What the server has rendered. */
export interface First<Value> {
  readonly value: Value;
  /** For a feed: the position of the last event in `value`. */
  readonly after?: string | undefined;
  /** The option `user`. */
  readonly user?: unknown;
}

export interface Snapshot<Value> {
  readonly value: Value;
  readonly missed: number;
  readonly error: Error | undefined;
  readonly done: boolean;
}

interface Reader<Value> {
  subscribe(notify: () => void): () => void;
  snapshot(): Snapshot<Value>;
  /** Never changes, because hydration must match the HTML. */
  serverSnapshot(): Snapshot<Value>;
}

type Progress = { readonly position?: unknown; readonly missed?: number };
type Source<Item> = AsyncIterable<Item> & Progress & { readonly [STATUS]?: CallStatus };

const FRAME_MS = 16;
const LONGEST_PAUSE_MS = 1_000;
const FIRST_RETRY_MS = 100;
const LONGEST_RETRY_MS = 5_000;

/**
 * Runs `show` soon after each `changed`, at most once in a frame. The time that the page was busy after it is
 * left free twice, so rendering takes a bounded share of the time that a backlog needs.
 */
function throttled(show: () => void): { changed(): void; stop(): void } {
  let timer: ReturnType<typeof setTimeout> | undefined;
  let isChanged = false;
  const run = (): void => {
    timer = undefined;
    if (!isChanged) return;
    isChanged = false;
    const dueMs = performance.now() + FRAME_MS;
    timer = setTimeout(() => {
      timer = setTimeout(run, Math.max(0, Math.min(2 * (performance.now() - dueMs), LONGEST_PAUSE_MS)));
    }, FRAME_MS);
    show();
  };
  return {
    changed: () => {
      isChanged = true;
      timer ??= setTimeout(run);
    },
    stop: () => clearTimeout(timer),
  };
}

/** A feed that begins elsewhere would repeat or skip events, and not count them in `missed`. */
function checkStart({ position, missed }: Progress, after: string): void {
  const numberOf = (position: unknown): number => Number.parseInt(String(position), 10);
  if (position === undefined || missed || numberOf(position) === numberOf(after)) return;
  throw new Error(
    `beamish/react: first ends at position ${after}, but the feed goes on from ${position}. Pass the position to feed.since(): (after) => live.room(id).messages(after)`,
  );
}

/** Whether the server may have rendered `first` for somebody else. A router may have cached it. */
function isForeign({ user }: First<unknown>, { mark }: UserChanges): boolean {
  if (user === true) return false;
  if (user === undefined && allClients().userChanges > 0) return true;
  return mark !== undefined && mark !== markOf(user);
}

const notRepeated = (why: string): Error =>
  Object.assign(new Error(`beamish/react: ${why}. To call again, change a dependency`), {
    code: 'ConnectionError',
  });

/** @param isRead - whether the hook declares that its method only reads, so that it may run again */
export function reader<Item, Value>(
  open: (after?: string) => Source<Item> | undefined | null | false | '' | 0,
  collect: (first?: First<Value>) => Collector<Item, Value>,
  first: First<Value> | undefined,
  isRead: boolean,
): Reader<Value> {
  const atStart = (from?: First<Value>): Snapshot<Value> => ({
    value: collect(from).value(),
    missed: 0,
    error: undefined,
    done: false,
  });
  const empty = atStart();
  const rendered = first ? atStart(first) : empty;
  let snapshot = rendered;
  /** What the server has rendered, until the user changes. */
  let owned = first;
  /** A stream that is no call itself, such as a generator around one, may read from any client. */
  let client: UserChanges = allClients();
  /** These two are what `client` had when the last loop began. */
  let userChanges: number | undefined;
  let closing: object | undefined;
  /** The call of the last loop. */
  let call: CallStatus['call'] | undefined;
  let hasCalled = false;
  let notify: (() => void) | undefined;
  let stop: (() => void) | undefined;

  /** Whether the app has closed the client since the last loop began. A new call would open it again. */
  const isClosed = (): boolean => userChanges !== undefined && closing !== client.closing;

  /** Until a call has opened its stream, only the hook says whether its method is a read. */
  const mayRunAgain = (): boolean =>
    call === undefined || call.isAwaited ? isRead || !hasCalled : !call.isGenerator;

  async function read(from = first, failures = 0): Promise<void> {
    const collector = collect(from);
    const after = from?.after;
    // A later loop can go on from a position, but must not bring back an old value.
    if (after === undefined) first = undefined;
    let source: Source<Item> | undefined;
    let items: AsyncIterator<Item> | undefined;
    let error: Error | undefined;
    let done = false;
    let isStopped = false;
    let hasItems = false;
    let pause: ReturnType<typeof setTimeout> | undefined;
    const show = (): void => {
      snapshot = { value: collector.value(), missed: source?.missed ?? 0, error, done };
      check();
    };
    const throttle = throttled(show);
    const leave = async (): Promise<unknown> => items?.return?.();
    stop = () => {
      isStopped = true;
      throttle.stop();
      clearTimeout(pause);
      leave().catch(() => {});
    };
    try {
      client = allClients();
      ({ userChanges, closing } = client);
      source = (after === undefined ? open() : open(after)) || undefined;
      call = source?.[STATUS]?.call;
      hasCalled = source !== undefined;
      if (!source) return;
      client = source[STATUS]?.client ?? client;
      ({ userChanges, closing } = client);
      items = source[Symbol.asyncIterator]?.();
      if (!items)
        throw new TypeError(
          `beamish/react: expected a stream, got ${Object.prototype.toString.call(source)}. Return the call itself, without async: () => live.room(id).messages()`,
        );
      check();
      if (after !== undefined) {
        await source;
        if (isStopped) return;
        checkStart(source, after);
        if (source.missed) throttle.changed();
      }
      for (let next = await items.next(); !next.done && !isStopped; next = await items.next()) {
        hasItems = true;
        collector.add(next.value);
        throttle.changed();
      }
    } catch (cause) {
      error = cause instanceof Error ? cause : new Error(String(cause), { cause });
    }
    if (isStopped) return;
    if (isRead && !hasItems && (error as LiveError | undefined)?.isPassing) {
      throttle.stop();
      const pauseMs = Math.min(FIRST_RETRY_MS * 2 ** failures, LONGEST_RETRY_MS);
      await new Promise((resolve) => {
        pause = setTimeout(resolve, pauseMs);
      });
      if (isStopped) return;
      if (!isClosed()) return void read(from, failures + 1);
    }
    done = true;
    stop();
    show();
  }

  /** StrictMode unsubscribes and subscribes in one go, so this looks at the outcome afterwards. */
  const settle = (): void =>
    queueMicrotask(() => {
      if (!notify) {
        if (!snapshot.done && !isRead && !mayRunAgain())
          snapshot = {
            ...snapshot,
            error: notRepeated('hiding the component has ended its call'),
            done: true,
          };
        stop?.();
        stop = undefined;
      } else if (!stop && !snapshot.done) read();
    });

  const current = (): Snapshot<Value> => {
    const hasChanged = userChanges !== undefined && userChanges !== client.userChanges;
    // A hook that `close()` has ended keeps its data, until another user connects.
    const isKept = isClosed() && client.mark === null;
    if (hasChanged || (owned && !isKept && isForeign(owned, client))) {
      stop?.();
      stop = userChanges = owned = first = undefined;
      snapshot = mayRunAgain() ? empty : { ...empty, error: notRepeated('the user has changed'), done: true };
      settle();
    }
    return client.isAway ? empty : snapshot;
  };

  let told = snapshot;
  function check(): void {
    if (told === current()) return;
    told = current();
    notify?.();
  }

  return {
    // A hidden component is not subscribed, and learns of a new user here.
    snapshot: current,
    serverSnapshot: () => rendered,
    subscribe: (listener) => {
      notify = listener;
      allClients().watchers.add(check);
      check();
      settle();
      return () => {
        allClients().watchers.delete(check);
        notify = undefined;
        settle();
      };
    },
  };
}
