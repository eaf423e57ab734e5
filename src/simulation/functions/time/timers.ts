/** Timers on the clock of the simulated program that sets them. */
import { AsyncResource } from 'node:async_hooks';
import timers from 'node:timers';
import timersPromises from 'node:timers/promises';
import type { Clock, TimerHandle } from '../../../platform/clock.ts';
import type { Guest } from '../guest.ts';
import { put, type Replacement, type Simulated } from '../replace.ts';
import { isSharedTimer, SharedTimer } from './shared-timer.ts';

/** Like Node.js, which sets longer timers to 1 ms. */
const LONGEST_MS = 2 ** 31 - 1;

/** Timers whose number somebody has asked for, because `clearTimeout` also accepts that. */
const numbered = new Map<number, SimTimer>();
let numbers = 1;

/** What `setTimeout` and `setInterval` return. It has the methods of the `Timeout` of Node.js. */
class SimTimer {
  readonly #clock: Clock;
  readonly #ms: number;
  readonly #fire: () => void;
  #handle: TimerHandle;
  #number = 0;

  constructor(clock: Clock, fn: () => void, ms: unknown, repeats = false) {
    const wanted = Number(ms);
    this.#clock = clock;
    this.#ms = wanted >= 1 && wanted <= LONGEST_MS ? Math.trunc(wanted) : 1;
    this.#fire = AsyncResource.bind(() => {
      if (repeats) this.refresh();
      else this.#forget();
      fn.call(this);
    });
    this.refresh();
  }

  refresh(): this {
    this.#clock.clearTimeout(this.#handle);
    this.#handle = this.#clock.setTimeout(this.#fire, this.#ms);
    return this;
  }

  close(): this {
    this.#clock.clearTimeout(this.#handle);
    this.#forget();
    return this;
  }

  #forget(): void {
    this.#handle = undefined;
    numbered.delete(this.#number);
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }

  hasRef(): boolean {
    return this.#handle !== undefined;
  }

  [Symbol.toPrimitive](): number {
    if (this.#number === 0) this.#number = numbers++;
    numbered.set(this.#number, this);
    return this.#number;
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

class SimImmediate {
  isCleared = false;

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }

  hasRef(): boolean {
    return !this.isCleared;
  }

  [Symbol.dispose](): void {
    this.isCleared = true;
  }
}

const start =
  (repeats: boolean): Simulated =>
  ({ guest, args: [fn, ms, ...rest], real }) => {
    if (typeof fn !== 'function') return real();
    if (isSharedTimer(fn)) return new SharedTimer(fn as () => void, ms as number);
    return new SimTimer(guest.env.clock, () => Reflect.apply(fn, undefined, rest), ms, repeats);
  };

const setImmediate: Simulated = ({ guest, args: [fn, ...rest], real }) => {
  if (typeof fn !== 'function') return real();
  const immediate = new SimImmediate();
  const run = AsyncResource.bind(() => void (immediate.isCleared || Reflect.apply(fn, undefined, rest)));
  guest.env.clock.setImmediate(run);
  return immediate;
};

/** Node.js reports the error of a microtask outside of its context, where it would belong to the test. */
const queueMicrotask: Simulated = ({ guest: { process }, args: [fn], real }) => {
  if (typeof fn !== 'function' || process === undefined) return real();
  return real([
    () => {
      try {
        fn();
      } catch (error) {
        process.failed(error, 'uncaughtException');
      }
    },
  ]);
};

interface SleepOptions {
  readonly signal?: AbortSignal;
}

function sleep({ env }: Guest, ms: unknown, value: unknown, options: SleepOptions = {}): Promise<unknown> {
  const { signal } = options;
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      timer?.close();
      // Like `timers/promises`.
      reject(
        Object.assign(new Error('The operation was aborted', { cause: signal!.reason }), {
          name: 'AbortError',
          code: 'ABORT_ERR',
        }),
      );
    };
    let timer: SimTimer | undefined;
    if (signal?.aborted) {
      abort();
      return;
    }
    timer = new SimTimer(
      env.clock,
      () => {
        signal?.removeEventListener('abort', abort);
        resolve(value);
      },
      ms,
    );
    signal?.addEventListener('abort', abort, { once: true });
  });
}

async function* ticks(guest: Guest, ms: unknown, value: unknown, options?: SleepOptions): AsyncGenerator {
  for (;;) yield await sleep(guest, ms, value, options);
}

const timeout: Simulated = ({ guest, args: [ms] }) => {
  const controller = new AbortController();
  const error = () => new DOMException('The operation was aborted due to timeout', 'TimeoutError');
  new SimTimer(guest.env.clock, () => controller.abort(error()), ms);
  return controller.signal;
};

const { scheduler } = timersPromises;

export const TIMERS: readonly Replacement[] = [
  ...[globalThis, timers].flatMap((object) => {
    const prefix = object === globalThis ? '' : 'timers.';
    return [
      {
        object,
        name: 'setTimeout',
        label: `${prefix}setTimeout`,
        simulated: start(false),
        promisified: () => timersPromises.setTimeout,
      },
      { object, name: 'setInterval', label: `${prefix}setInterval`, simulated: start(true) },
      {
        object,
        name: 'setImmediate',
        label: `${prefix}setImmediate`,
        simulated: setImmediate,
        promisified: () => timersPromises.setImmediate,
      },
    ];
  }),
  {
    object: timersPromises,
    name: 'setTimeout',
    label: 'timers/promises.setTimeout',
    simulated: ({ guest, args: [ms, value, options] }) => sleep(guest, ms, value, options as SleepOptions),
  },
  {
    object: timersPromises,
    name: 'setInterval',
    label: 'timers/promises.setInterval',
    simulated: ({ guest, args: [ms, value, options] }) => ticks(guest, ms, value, options as SleepOptions),
  },
  {
    object: timersPromises,
    name: 'setImmediate',
    label: 'timers/promises.setImmediate',
    simulated: ({ guest, args: [value] }) =>
      new Promise((resolve) => guest.env.clock.setImmediate(() => resolve(value))),
  },
  {
    object: scheduler,
    name: 'wait',
    simulated: ({ guest, args: [ms, options] }) => sleep(guest, ms, undefined, options as SleepOptions),
  },
  {
    object: scheduler,
    name: 'yield',
    simulated: ({ guest }) => new Promise<void>((resolve) => guest.env.clock.setImmediate(resolve)),
  },
  { object: globalThis, name: 'queueMicrotask', simulated: queueMicrotask },
  { object: AbortSignal, name: 'timeout', label: 'AbortSignal.timeout', simulated: timeout },
];

/** `clearTimeout` and its likes also get simulated timers from the code of a test. */
export function replaceClearing(): (() => void)[] {
  return [globalThis, timers].flatMap((object) =>
    (['clearTimeout', 'clearInterval', 'clearImmediate'] as const).map((name) => {
      const original = object[name] as (timer: unknown) => void;
      return put(object, name, (timer: unknown) => {
        const known =
          timer instanceof SimTimer || timer instanceof SharedTimer ? timer : numbered.get(timer as number);
        if (known !== undefined) known.close();
        else if (timer instanceof SimImmediate) timer.isCleared = true;
        else original(timer);
      });
    }),
  );
}
