/**
 * The real clock. Under a test's fake timers, delays follow the fake time, but work that waits for no time
 * goes on. Fake timers replace the globals, and leave the named imports of `node:timers` alone.
 */

import { AsyncResource } from 'node:async_hooks';
import { performance as realPerformance } from 'node:perf_hooks';
import { clearTimeout as clearRealTimeout, setImmediate, setTimeout as setRealTimeout } from 'node:timers';
import type { Clock, TimerHandle } from '../clock.ts';
import { queueMicrotask } from '../microtasks.ts';

/** Node.js fires timers with a longer delay at once. */
const MAX_TIMER_MS = 2 ** 31 - 1;

/** The globals as last seen. A test may turn fake timers on and off while a node runs. */
const seen = { performance, setTimeout, offsetMs: 0 };
const replacedTimers = new Set<ReplacedTimer>();

function nowMs(): number {
  if (setTimeout !== seen.setTimeout || performance !== seen.performance) followGlobals();
  return seen.performance.now() + seen.offsetMs;
}

/**
 * Keeps the time from jumping, and saves the timers that would be lost with a fake clock. Otherwise a node
 * would believe that it was paused, and hold calls until a heartbeat that never comes.
 */
function followGlobals(): void {
  if (performance !== seen.performance) seen.offsetMs -= performance.now() - seen.performance.now();
  Object.assign(seen, { performance, setTimeout });
  for (const timer of [...replacedTimers]) timer.move();
}

/** A timer of a replaced `setTimeout`. It moves along when the global changes again. */
class ReplacedTimer {
  readonly #fn: () => void;
  readonly #deadlineMs: number;
  /** Keeps the async context for a move. `AsyncResource.bind` would cost many times as much as the timer. */
  readonly #context = new AsyncResource('BeamishTimer');
  #handle: NodeJS.Timeout;

  constructor(fn: () => void, delayMs: number) {
    this.#fn = () => {
      if (replacedTimers.delete(this)) this.#context.runInAsyncScope(fn);
    };
    this.#deadlineMs = nowMs() + delayMs;
    this.#handle = setTimeout(this.#fn, delayMs);
    replacedTimers.add(this);
  }

  clear(): void {
    if (setTimeout !== seen.setTimeout) followGlobals();
    if (replacedTimers.delete(this)) clearTimeout(this.#handle);
  }

  move(): void {
    // The matching `clearTimeout` is gone. Whichever timer fires second does nothing.
    this.#handle?.unref?.();
    this.#handle = setTimeout(this.#fn, Math.max(0, this.#deadlineMs - nowMs()));
  }
}

class LongTimer {
  readonly #fn: () => void;
  readonly #deadlineMs: number;
  #step: TimerHandle;

  constructor(fn: () => void, delayMs: number) {
    this.#fn = fn;
    this.#deadlineMs = nowMs() + delayMs;
    this.#arm();
  }

  clear(): void {
    clock.clearTimeout(this.#step);
  }

  #arm(): void {
    const leftMs = this.#deadlineMs - nowMs();
    this.#step =
      leftMs > MAX_TIMER_MS
        ? clock.setTimeout(() => this.#arm(), MAX_TIMER_MS)
        : clock.setTimeout(this.#fn, Math.max(0, leftMs));
  }
}

/** Jest gives a test no access to the real function. The fakes of Jest, Vitest and Sinon have a `clock`. */
function nextTick(fn: () => void): void {
  if ('clock' in process.nextTick) setImmediate(fn);
  else process.nextTick(fn);
}

/** The program does not end before all timers have fired or been cleared. */
export const clock: Clock = {
  wallMs: () => Date.now(),
  nowMs,
  setTimeout: (fn: () => void, delayMs: number): TimerHandle => {
    if (delayMs > MAX_TIMER_MS) return new LongTimer(fn, delayMs);
    return setTimeout === setRealTimeout ? setTimeout(fn, delayMs) : new ReplacedTimer(fn, delayMs);
  },
  clearTimeout: (handle: TimerHandle): void => {
    if (handle instanceof LongTimer || handle instanceof ReplacedTimer) handle.clear();
    else clearRealTimeout(handle as NodeJS.Timeout | undefined);
  },
  setImmediate: (fn: () => void): void => {
    setImmediate(fn);
  },
  // Only Node.js documents that it empties the whole queue of microtasks before the next tick.
  afterMicrotasks:
    (process.versions.bun ?? process.versions.deno) ? undefined : (fn) => queueMicrotask(() => nextTick(fn)),
  get unfrozen() {
    return unfrozen;
  },
};

const unfrozen: Clock = {
  wallMs: clock.wallMs,
  nowMs: () => realPerformance.now(),
  setImmediate: clock.setImmediate,
  setTimeout: (fn, delayMs) => {
    const fire = (): void => {
      clear();
      fn();
    };
    const timers = [clock.setTimeout(fire, delayMs), setRealTimeout(fire, delayMs)];
    const clear = (): void => timers.forEach(clock.clearTimeout);
    return clear;
  },
  clearTimeout: (clear) => (clear as (() => void) | undefined)?.(),
};
