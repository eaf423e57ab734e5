/**
 * Diagnostics channels, async hooks and the performance timeline belong to the real process, which all
 * programs share. Here a program hears only itself, and its listeners end with it.
 */
import asyncHooks, { type AsyncHook, type HookCallbacks } from 'node:async_hooks';
import { type Channel, channel } from 'node:diagnostics_channel';
import { type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { currentGuest, type Guest } from './guest.ts';
import type { Call, Replacement } from './replace.ts';

type Listener = (...args: unknown[]) => unknown;

interface Store {
  withScope(value: unknown): Disposable;
}

const isRunning = (guest: Guest): boolean => guest.isAlive() && currentGuest()?.process === guest.process;

const onlyIn =
  (guest: Guest, fn: Listener): Listener =>
  (...args) =>
    isRunning(guest) ? fn(...args) : undefined;

function atEnd(guest: Guest, close: () => void): () => void {
  if (guest.isAlive()) return guest.onEnd(close);
  close();
  return () => {};
}

const forProgram = (object: object, name: string, simulated: (call: Call) => unknown): Replacement => ({
  object,
  name,
  simulated: (call) => (call.guest.process === undefined ? call.real() : simulated(call)),
});

function listPerGuest<T>(): (guest: Guest) => T[] {
  const lists = new WeakMap<Guest, T[]>();
  return (guest) => lists.getOrInsert(guest, []);
}

/** A channel gets this prototype with its first subscriber or store, before it adds that. */
const ActiveChannel: Record<string, Listener> = (() => {
  const probe = channel(Symbol('probe'));
  probe.subscribe(() => {});
  return Object.getPrototypeOf(probe);
})();
const { unsubscribe, unbindStore } = ActiveChannel;

/** The subscribers and stores that a program has given to channels. */
const attachedBy = listPerGuest<{ readonly to: unknown; readonly given: unknown; detach(): void }>();

function attach({ guest, self, args: [given] }: Call, remove: (from: Channel) => void): void {
  const forget = atEnd(guest, () => remove(self as Channel));
  const detach = (): void => {
    forget();
    remove(self as Channel);
  };
  attachedBy(guest).push({ to: self, given, detach });
}

function detach({ guest, self, args }: Call): boolean {
  const attached = attachedBy(guest);
  const at = attached.findIndex(({ to, given }) => to === self && given === args[0]);
  if (at >= 0) attached.splice(at, 1)[0]!.detach();
  return at >= 0;
}

const CHANNELS: readonly Replacement[] = [
  forProgram(ActiveChannel, 'subscribe', (call) => {
    if (typeof call.args[0] !== 'function') return call.real();
    const own = onlyIn(call.guest, call.args[0] as Listener);
    call.real([own]);
    return attach(call, (from) => unsubscribe!.call(from, own));
  }),
  forProgram(ActiveChannel, 'bindStore', (call) => {
    const { guest } = call;
    const [store, transform] = call.args as [Store, Listener?];
    const own: Store = {
      withScope: (value) => (isRunning(guest) ? store.withScope(value) : { [Symbol.dispose]() {} }),
    };
    call.real([own, transform && onlyIn(guest, transform)]);
    // A second binding of a store replaces the first.
    detach(call);
    attach(call, (from) => unbindStore!.call(from, own));
  }),
  ...['unsubscribe', 'unbindStore'].map((name) =>
    forProgram(ActiveChannel, name, (call) => detach(call) || call.real()),
  ),
];

/** Hooks may run outside of the context of their resource, so we remember the ids of the program's. */
function createHook({ guest, args, real }: Call): AsyncHook {
  // This checks the callbacks.
  real();
  const given = args[0] as Record<keyof HookCallbacks, Listener | undefined>;
  const ids = new Set<unknown>();
  const known = (fn: Listener | undefined) => fn && ((id: number) => ids.has(id) && fn.call(hook, id));
  const hook = real([
    {
      init: onlyIn(guest, (id, ...rest) => {
        ids.add(id);
        given.init?.call(hook, id, ...rest);
      }),
      before: known(given.before),
      after: known(given.after),
      promiseResolve: known(given.promiseResolve),
      destroy: (id: number) => ids.delete(id) && given.destroy?.call(hook, id),
    },
  ]) as AsyncHook;
  atEnd(guest, () => hook.disable());
  return hook;
}

const entriesOf = listPerGuest<PerformanceEntry>();

const select = (guest: Guest, name: unknown, type: unknown): PerformanceEntry[] =>
  entriesOf(guest)
    .filter(
      (entry) => String(name ?? entry.name) === entry.name && (type ?? entry.entryType) === entry.entryType,
    )
    .sort((one, other) => one.startTime - other.startTime);

const clear = (method: string, type: string): Replacement =>
  forProgram(performance, method, ({ guest, args: [name] }) => {
    const entries = entriesOf(guest);
    const cleared = new Set(select(guest, name, type));
    for (const entry of entries.splice(0)) if (!cleared.has(entry)) entries.push(entry);
  });

function record(guest: Guest, entry: unknown): unknown {
  entriesOf(guest).push(entry as PerformanceEntry);
  return entry;
}

/** Node.js would take the last mark of that name, whichever program has set it. */
function measure({ guest, args, real }: Call): unknown {
  const [name, from, to] = args;
  const timeOf = (mark: unknown): unknown =>
    entriesOf(guest).findLast((entry) => entry.entryType === 'mark' && entry.name === mark)?.startTime ??
    mark;
  const options = (typeof from === 'object' && from !== null ? from : { start: from }) as Record<
    string,
    unknown
  >;
  if (args.length === 0) return real();
  return record(
    guest,
    real([name, { ...options, start: timeOf(options.start), end: timeOf(to ?? options.end) }]),
  );
}

const PERFORMANCE: readonly Replacement[] = [
  forProgram(performance, 'mark', ({ guest, real }) => record(guest, real())),
  forProgram(performance, 'measure', measure),
  forProgram(performance, 'getEntries', ({ guest }) => select(guest, undefined, undefined)),
  forProgram(performance, 'getEntriesByName', ({ guest, args }) => select(guest, args[0], args[1])),
  forProgram(performance, 'getEntriesByType', ({ guest, args }) => select(guest, undefined, args[0])),
  clear('clearMarks', 'mark'),
  clear('clearMeasures', 'measure'),
  forProgram(PerformanceObserver.prototype, 'observe', ({ guest, self, real }) => {
    real();
    atEnd(guest, () => (self as PerformanceObserver).disconnect());
  }),
];

export const OBSERVERS: readonly Replacement[] = [
  ...CHANNELS,
  forProgram(asyncHooks, 'createHook', createHook),
  ...PERFORMANCE,
];
