import timersPromises from 'node:timers/promises';
import type { Guest } from '../guest.ts';
import type { Replacement, Simulated } from '../replace.ts';
import { Immediate, Timeout } from './timers.ts';

interface Options {
  readonly signal?: AbortSignal | undefined;
  readonly ref?: boolean;
}

const { scheduler } = timersPromises;

/** Invalid arguments go to the real function, which has the error for them. */
function areValid(options: unknown = {}): options is Options | undefined {
  if (typeof options !== 'object' || options === null || Array.isArray(options)) return false;
  const { signal, ref = true } = options as Options;
  return typeof ref === 'boolean' && (signal === undefined || 'aborted' in Object(signal));
}

const isDelay = (ms: unknown): boolean => ms === undefined || typeof ms === 'number';

const abortError = ({ reason }: AbortSignal): Error =>
  Object.assign(new Error('The operation was aborted', { cause: reason }), {
    name: 'AbortError',
    code: 'ABORT_ERR',
  });

function wait(
  start: (done: () => void) => { close(): unknown },
  value: unknown,
  { signal }: Options = {},
): Promise<unknown> {
  if (signal?.aborted) return Promise.reject(abortError(signal));
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      timer.close();
      reject(abortError(signal!));
    };
    const timer = start(() => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    });
    signal?.addEventListener('abort', abort, { once: true });
  });
}

function sleep({ env }: Guest, ms: unknown, value: unknown, options?: Options): Promise<unknown> {
  return wait((done) => new Timeout(env.clock, done, ms), value, options);
}

/** The interval goes on while the loop over it is busy, and the loop gets each tick. */
async function* ticks({ env }: Guest, ms: unknown, value: unknown, { signal }: Options = {}): AsyncGenerator {
  let due = 0;
  let wake = (): void => {};
  const tick = (): void => {
    due += 1;
    wake();
  };
  const interval = new Timeout(env.clock, tick, ms, [], true);
  const end = (): void => {
    interval.close();
    signal?.removeEventListener('abort', end);
    wake();
  };
  signal?.addEventListener('abort', end);
  try {
    while (!signal?.aborted) {
      if (due === 0)
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      for (; due > 0; due--) yield value;
    }
    throw abortError(signal);
  } finally {
    end();
  }
}

const nextTurn = (guest: Guest, value?: unknown, options?: Options): Promise<unknown> =>
  wait((done) => new Immediate(guest, done), value, options);

const SIMULATED: Readonly<Record<string, Simulated>> = {
  setTimeout: ({ guest, args: [ms, value, options], real }) =>
    isDelay(ms) && areValid(options) ? sleep(guest, ms, value, options) : real(),
  setInterval: ({ guest, args: [ms, value, options], real }) =>
    isDelay(ms) && areValid(options) ? ticks(guest, ms, value, options) : real(),
  setImmediate: ({ guest, args: [value, options], real }) =>
    areValid(options) ? nextTurn(guest, value, options) : real(),
};

export const TIMER_PROMISES: readonly Replacement[] = [
  ...Object.entries(SIMULATED).map(([name, simulated]) => ({
    object: timersPromises,
    name,
    label: `timers/promises.${name}`,
    simulated,
  })),
  {
    object: scheduler,
    name: 'wait',
    simulated: ({ guest, args: [ms, options], real }) =>
      isDelay(ms) && areValid(options) ? sleep(guest, ms, undefined, options) : real(),
  },
  { object: scheduler, name: 'yield', simulated: ({ guest }) => nextTurn(guest) },
];
