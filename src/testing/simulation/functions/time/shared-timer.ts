/**
 * The built-in `fetch` and the package undici each have one timer for the time limits of all programs, and
 * refresh it for ever. So it belongs to no program. It moves to the next simulation, and to the real clock
 * for the requests of a test.
 *
 * It is the timer of `TICK_MS` that the code of undici sets. The delay only saves looking at the stack.
 */
import type { TimerHandle } from '../../../../core/platform/clock.ts';
import { callingFile } from '../callers.ts';
import { currentGuest, outside, type SharedClock, within, withoutProgram } from '../guest.ts';
import { put } from '../replace.ts';

const { setTimeout: startReal, clearTimeout: endReal } = globalThis;
const MAX_TICKS = 100_000;
const TICK_MS = 499;
const UNDICI = /^node:internal\/deps\/undici\/|[\\/]undici[\\/]lib[\\/]util[\\/]timers\.js(?:\?|$)/;

export class SharedTimer {
  /** Those that wait for a virtual clock. */
  static readonly #all = new Set<SharedTimer>();
  readonly #tick: () => void;
  #clock: SharedClock | undefined;
  #handle: TimerHandle;
  #isEnding = false;

  constructor(tick: () => void) {
    this.#tick = tick;
    this.refresh();
  }

  /** Calls what waits for a simulation that has ended, so that the next simulation begins without it. */
  static endOthers(clock: SharedClock): void {
    for (const timer of [...SharedTimer.#all])
      if (timer.#clock !== clock && timer.#clock?.isMoving === false) timer.#end();
  }

  #end(): void {
    this.#isEnding = true;
    for (let left = MAX_TICKS; left > 0 && this.#handle !== undefined; left--) {
      this.close();
      outside(this.#tick);
    }
    this.close();
    this.#isEnding = false;
  }

  refresh(): this {
    this.close();
    const guest = currentGuest();
    if (this.#isEnding) this.#handle = {};
    else if (guest === undefined) {
      this.#clock = undefined;
      this.#handle = startReal(this.#tick, TICK_MS).unref();
    } else {
      this.#clock = guest.sharedClock;
      SharedTimer.#all.add(this);
      const shared = withoutProgram(guest);
      this.#handle = shared.env.clock.setTimeout(() => {
        this.close();
        within(shared, this.#tick);
      }, TICK_MS);
    }
    return this;
  }

  close(): this {
    if (this.#clock === undefined) endReal(this.#handle as NodeJS.Timeout);
    else this.#clock.clearTimeout(this.#handle);
    this.#handle = undefined;
    SharedTimer.#all.delete(this);
    return this;
  }

  unref(): this {
    return this;
  }
}

export const isSharedTimer = (ms: unknown): boolean => ms === TICK_MS && UNDICI.test(callingFile() ?? '');

const aTimer = startReal(() => {}, 1);
endReal(aTimer);
const Timeout: NodeJS.Timeout = Object.getPrototypeOf(aTimer);
const moved = new WeakMap<object, SharedTimer>();

/** A test may have used `fetch` before the simulation, so that its timer is a real one. */
export function replaceRefresh(): () => void {
  const { refresh } = Timeout;
  return put(Timeout, 'refresh', function (this: { _onTimeout: () => void; _idleTimeout: number }) {
    const { _onTimeout: tick, _idleTimeout: ms } = this;
    if (currentGuest() === undefined || !isSharedTimer(ms)) return refresh.call(this as never);
    const timer = moved.get(this);
    if (timer === undefined) moved.set(this, new SharedTimer(tick));
    else timer.refresh();
    return this;
  });
}
