/** Timers and immediates on the clock of the simulated program that sets them. */
import { AsyncResource } from 'node:async_hooks';
import timers from 'node:timers';
import timersPromises from 'node:timers/promises';
import type { Clock, TimerHandle } from '../../../../core/platform/clock.ts';
import type { Guest } from '../guest.ts';
import { put, type Replacement, type Simulated } from '../replace.ts';
import { isSharedTimer, SharedTimer } from './shared-timer.ts';

/** Like Node.js, which sets longer timers to 1 ms. */
const LONGEST_MS = 2 ** 31 - 1;
/** A loop of immediates takes 1 ms for this many turns. Otherwise it would stop the clock. */
const TURNS_PER_MS = 100;

/** Timers whose number somebody has asked for, because `clearTimeout` also accepts that, or its string. */
const numbered = new Map<string, WeakRef<Timeout>>();
const collected = new FinalizationRegistry<string>((key) => numbered.delete(key));
/** Far above the numbers of real timers, which the same `clearTimeout` gets. */
const FIRST_NUMBER = 2 ** 30;
let numbers = FIRST_NUMBER;

/**
 * What `setTimeout` and `setInterval` return. The members with an underscore are those of Node.js. Packages
 * read them, and a real `clearTimeout`, which code has kept from before the simulation, cancels through them.
 */
export class Timeout {
  _idleTimeout: number;
  _onTimeout: (() => void) | null;
  _repeat: number | null;
  _destroyed = false;
  readonly #clock: Clock;
  readonly #args: readonly unknown[];
  readonly #context = new AsyncResource('Timeout');
  #handle: TimerHandle;
  #hasRef = true;
  #number = 0;

  constructor(clock: Clock, fn: () => void, ms: unknown, args: readonly unknown[] = [], repeats = false) {
    const wanted = (ms as number) * 1;
    this._idleTimeout = wanted >= 1 && wanted <= LONGEST_MS ? wanted : 1;
    this._onTimeout = fn;
    this._repeat = repeats ? this._idleTimeout : null;
    this.#clock = clock;
    this.#args = args;
    this.refresh();
  }

  #fire(): void {
    this.#handle = undefined;
    try {
      if (this._onTimeout) this.#context.runInAsyncScope(this._onTimeout, this, ...(this.#args as []));
    } finally {
      if (this._repeat) this.refresh();
      else if (this.#handle === undefined) this._destroyed = true;
    }
  }

  refresh(): this {
    if (!this._onTimeout) return this;
    this._destroyed = false;
    this.#clock.clearTimeout(this.#handle);
    this.#handle = this.#clock.setTimeout(() => this.#fire(), Math.trunc(this._idleTimeout));
    return this;
  }

  close(): this {
    this.#clock.clearTimeout(this.#handle);
    this._onTimeout = null;
    if (!this._destroyed) this._idleTimeout = -1;
    this._destroyed = true;
    return this;
  }

  ref(): this {
    this.#hasRef = true;
    return this;
  }

  unref(): this {
    this.#hasRef = false;
    return this;
  }

  hasRef(): boolean {
    return this.#hasRef;
  }

  [Symbol.toPrimitive](): number {
    if (this.#number === 0) {
      this.#number = numbers++;
      numbered.set(String(this.#number), new WeakRef(this));
      collected.register(this, String(this.#number));
    }
    return this.#number;
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

/** What `setImmediate` returns. */
export class Immediate {
  /** Makes a real `clearImmediate` ignore it. That would miscount, and the real immediates would stop. */
  readonly _destroyed = true;
  #isOver = false;
  #hasRef = true;

  constructor(guest: Guest, fn: () => void, args: readonly unknown[] = []) {
    const context = new AsyncResource('Immediate');
    queueImmediate(guest, () => {
      if (this.#isOver) return;
      this.#isOver = true;
      context.runInAsyncScope(fn, this, ...(args as []));
    });
  }

  ref(): this {
    this.#hasRef = true;
    return this;
  }

  unref(): this {
    this.#hasRef = false;
    return this;
  }

  hasRef(): boolean {
    return this.#hasRef && !this.#isOver;
  }

  close(): void {
    this.#isOver = true;
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

interface EventLoop {
  /** The turns since the clock has moved to `atMs`. */
  turns: number;
  atMs: number;
  /** Whether the next turn has an immediate already. */
  isTurnQueued: boolean;
  /** The immediates of a turn that waits for the next millisecond. */
  held: (() => void)[] | undefined;
}

const loops = new WeakMap<Guest, EventLoop>();

function queueImmediate(guest: Guest, fn: () => void): void {
  const { clock } = guest.env;
  const loop = loops.get(guest) ?? { turns: 0, atMs: 0, isTurnQueued: false, held: undefined };
  loops.set(guest, loop);
  let run = fn;
  if (!loop.isTurnQueued) {
    loop.isTurnQueued = true;
    run = () => {
      loop.isTurnQueued = false;
      fn();
    };
    const nowMs = guest.sharedClock.nowMs();
    loop.turns = nowMs === loop.atMs ? loop.turns + 1 : 1;
    loop.atMs = nowMs;
    if (loop.turns > TURNS_PER_MS) {
      loop.held = [];
      clock.setTimeout(() => {
        for (const held of loop.held!) clock.setImmediate(held);
        loop.held = undefined;
      }, 1);
    }
  }
  if (loop.held === undefined) clock.setImmediate(run);
  else loop.held.push(run);
}

const start =
  (repeats: boolean): Simulated =>
  ({ guest, args: [fn, ms, ...rest], real }) => {
    if (typeof fn !== 'function') return real();
    if (isSharedTimer(ms)) return new SharedTimer(fn as () => void);
    return new Timeout(guest.env.clock, fn as () => void, ms, rest, repeats);
  };

const setImmediate: Simulated = ({ guest, args: [fn, ...rest], real }) =>
  typeof fn === 'function' ? new Immediate(guest, fn as () => void, rest) : real();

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

const timeout: Simulated = ({ guest, args: [ms], real }) => {
  // The real function throws for all but an unsigned 32-bit integer.
  if (typeof ms !== 'number' || ms !== ms >>> 0) return real();
  const controller = new AbortController();
  const error = () => new DOMException('The operation was aborted due to timeout', 'TimeoutError');
  new Timeout(guest.env.clock, () => controller.abort(error()), ms);
  return controller.signal;
};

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
  { object: globalThis, name: 'queueMicrotask', simulated: queueMicrotask },
  { object: AbortSignal, name: 'timeout', label: 'AbortSignal.timeout', simulated: timeout },
];

function findTimer(given: unknown): { close(): unknown } | undefined {
  if (given instanceof Timeout || given instanceof SharedTimer) return given;
  return typeof given === 'number' || typeof given === 'string'
    ? numbered.get(String(given))?.deref()
    : undefined;
}

const findImmediate = (given: unknown): Immediate | undefined =>
  given instanceof Immediate ? given : undefined;

/** `clearTimeout` and its likes also get simulated timers from the code of a test. */
export function replaceClearing(): (() => void)[] {
  return [globalThis, timers].flatMap((object) =>
    (['clearTimeout', 'clearInterval', 'clearImmediate'] as const).map((name) => {
      const find = name === 'clearImmediate' ? findImmediate : findTimer;
      const apply = (real: (timer: never) => void, _: unknown, [timer]: unknown[]): void => {
        const known = find(timer);
        if (known === undefined) real(timer as never);
        else known.close();
      };
      return put(object, name, new Proxy(object[name], { apply }));
    }),
  );
}
