/**
 * Replaces functions of Node.js while a simulation moves time. A replaced function asks which simulated
 * program calls it. For the code of the test, it does what it always does.
 */
import { syncBuiltinESMExports } from 'node:module';
import { promisify } from 'node:util';
import { noteRead } from '../../../durable/entity/strict/index.ts';
import { isCalledByXState, whereCalled } from './callers.ts';
import { currentGuest, currentSimulation, type Guest, testWaits } from './guest.ts';
import { forEveryone, isOwnedNow, OwnGlobals } from './own-globals.ts';

export type AnyFunction = (this: unknown, ...args: never[]) => unknown;

export interface Call {
  readonly guest: Guest;
  readonly self: unknown;
  readonly args: readonly unknown[];
  /** Calls the real function. */
  real(args?: readonly unknown[]): unknown;
}

export type Simulated = (call: Call) => unknown;

export interface Replacement {
  readonly object: object;
  readonly name: string;
  /** The function's name in the error of an escape. Undefined: it is used only if functions are simulated. */
  readonly label?: string | undefined;
  readonly simulated: Simulated;
  /** Whether the function reads the clock or randomness, which `strict` forbids in the body of a task. */
  readonly varies?: boolean;
  /** @default currentGuest */
  readonly findGuest?: () => Guest | undefined;
  /** What `promisify` returns for the function. */
  readonly promisified?: () => unknown;
}

/**
 * Puts a value into an object, for the test and all programs. Returns a function that restores the former
 * one.
 */
export function put(object: object, name: PropertyKey, value: unknown): () => void {
  const share = <T>(fn: () => T): T => (isOwnedNow(object) ? forEveryone(fn) : fn());
  const restore = share(() => putNow(object, name, value));
  return () => share(restore);
}

function putNow(object: object, name: PropertyKey, value: unknown): () => void {
  const own = Object.getOwnPropertyDescriptor(object, name);
  Reflect.defineProperty(object, name, {
    value,
    configurable: true,
    writable: true,
    enumerable: own?.enumerable ?? true,
  });
  return () => {
    // Other code may have replaced the function since.
    if (Object.getOwnPropertyDescriptor(object, name)?.value !== value) return;
    if (own === undefined) Reflect.deleteProperty(object, name);
    else Object.defineProperty(object, name, own);
  };
}

export const varying = (all: readonly Replacement[]): Replacement[] =>
  all.map((one) => ({ ...one, varies: true }));

/** The functions stay replaced for a moment after a simulation, when a real node may read its clock. */
export function noteSimulatedRead(label: string): void {
  if (currentGuest() !== undefined) noteRead(label);
}

export function replace(replacement: Replacement): () => void {
  const { object, name, label, varies, simulated, promisified, findGuest = currentGuest } = replacement;
  const original = (object as Record<string, unknown>)[name];
  if (typeof original !== 'function') return () => {};
  const proxy = new Proxy(original as AnyFunction, {
    apply(target, self, args: readonly unknown[]) {
      const guest = findGuest();
      const real = (given = args): unknown => Reflect.apply(target, self, given as never[]);
      if (varies && label !== undefined) noteSimulatedRead(label);
      if (guest !== undefined) return simulated({ guest, self, args, real });
      if (label !== undefined) reportEscape(label);
      return real();
    },
    get: (target, key) =>
      key === promisify.custom && promisified !== undefined ? promisified() : Reflect.get(target, key),
  });
  return put(object, name, proxy);
}

/**
 * Tells the running simulation that its code uses a real function, unless Node.js, this package or XState has
 * called it.
 */
export function reportEscape(what: string): void {
  const simulation = currentSimulation();
  if (simulation === undefined) return;
  // XState calls these two functions for timestamps and ids, which do not affect the simulation.
  if ((what === 'Date.now' || what === 'Math.random') && isCalledByXState()) return;
  const where = whereCalled();
  if (where !== undefined) simulation.escaped(what, where);
}

let users = 0;
let restores: (() => void)[] = [];
const realImmediate = setImmediate;

/** Returns a function that restores the functions when no simulation needs them any more. */
export function replaceAll(install: () => (() => void)[]): () => void {
  if (restores.length === 0) {
    restores = install();
    // Without this, `import { setTimeout } from 'node:timers/promises'` would get the original function.
    syncBuiltinESMExports();
  }
  users += 1;
  testWaits();
  let isOver = false;
  return () => {
    if (isOver) return;
    isOver = true;
    users -= 1;
    OwnGlobals.returnToTest();
    // Most tests move time again at once, and replacing the functions again would take a millisecond. So we
    // restore them only after one turn of the event loop.
    if (users === 0) realImmediate(() => void (users === 0 && restoreAll()));
  };
}

function restoreAll(): void {
  for (const restore of restores.splice(0).reverse()) {
    try {
      restore();
    } catch {
      // The object was frozen. The replacement stays, and calls the real function for the test.
    }
  }
  syncBuiltinESMExports();
}
