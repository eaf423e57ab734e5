/**
 * The real clock. Under a test's fake timers, delays follow the fake time, but work that waits for no time
 * goes on. Fake timers replace the globals, and leave the named imports of `node:timers` alone.
 */
import { clearTimeout as clearRealTimeout, setImmediate, setTimeout as setRealTimeout } from 'node:timers';
import type { Clock, TimerHandle } from '../clock.ts';
import { queueMicrotask } from '../microtasks.ts';

/** Node.js fires timers with a longer delay at once. */
const MAX_TIMER_MS = 2 ** 31 - 1;

/** Only the `clearTimeout` of its own time can cancel a timer, and a test may swap the globals meanwhile. */
class ReplacedTimer {
  readonly clear: () => void;

  constructor(fn: () => void, delayMs: number) {
    this.clear = clearTimeout.bind(undefined, setTimeout(fn, delayMs));
  }
}

class LongTimer {
  readonly #fn: () => void;
  readonly #deadlineMs: number;
  #step: TimerHandle;

  constructor(fn: () => void, delayMs: number) {
    this.#fn = fn;
    this.#deadlineMs = performance.now() + delayMs;
    this.#arm();
  }

  clear(): void {
    clock.clearTimeout(this.#step);
  }

  #arm(): void {
    const leftMs = this.#deadlineMs - performance.now();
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
  nowMs: () => performance.now(),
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
};
