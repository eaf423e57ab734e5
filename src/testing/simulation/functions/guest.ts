/**
 * Finds the simulated program whose code calls a function of Node.js.
 *
 * Each program and node has a context, which each `await` restores. So its code is known also where it goes
 * on in a callback of another, or in a turn of the real event loop. Code without a context is the test's.
 *
 * Only the context decides who gets an error, an exit or output. The test also runs between callbacks and in
 * them, for example when a program resolves its promise, and its errors must never go to a program.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Clock } from '../../../core/platform/clock.ts';
import type { Env, Random } from '../../../core/platform/index.ts';
import { runningProcess } from '../../../core/process/index.ts';
import type { Folder, TestFolder } from './disk/index.ts';
import { OwnGlobals } from './own-globals.ts';
import type { RealWork } from './time/real-work.ts';

export interface GuestRandom extends Random {
  /** Returns a number from 0 to 1, without 1 itself. */
  fraction(): number;
}

export interface SharedClock extends Clock {
  /** Whether a test waits for the clock. */
  readonly isMoving: boolean;
  needRealTurn(): void;
}

/** The answer of a service that has acted, on its way to a step. */
export interface Answer {
  readonly service: string;
  deliver(): void;
  lose(): void;
}

/** A simulated program, as the functions of Node.js see it. */
export interface Guest {
  readonly name: string;
  /** For a node that the program starts. */
  readonly env: Env;
  /** For the user's code. The node has its own random numbers, which stay the same if that code changes. */
  readonly random: GuestRandom;
  /**
   * For pools of random bytes that packages keep. They are filled at times that differ between runs, and so
   * must not change `random`.
   */
  readonly pools: GuestRandom;
  readonly work: RealWork;
  /** The disk of its machine. @internal */
  readonly disk: Folder;
  /** @internal */
  readonly testFolder: TestFolder;
  /** Its timers stay when the program ends. */
  readonly sharedClock: SharedClock;
  /** What an operating system gives to a program. Undefined for a node that was started without one. */
  readonly process: GuestProcess | undefined;
  /** Whether it has started a node. Its HTTP requests then never end after a crash, as its steps must not. */
  hasNode?: boolean;
  /** Its context only tells who runs, and its code gets the real functions: see the option `escapes`. */
  readonly isUnsimulated?: boolean;
  isAlive(): boolean;
  /** Runs a callback now, or after a pause of the program. Drops it if the program has ended. */
  run(fn: () => void): void;
  /** The program uses streams of Node.js, which need turns of the real event loop. */
  usesStreams(): void;
  /** Writes into the timeline what the program has done: `tell('request', 'shop GET /: 200')`. */
  tell(event: string, text: string): void;
  /**
   * Call it when its code sends a request. The result returns true if `explore` takes the answer.
   * @internal
   */
  asks(): (answer: Answer) => boolean;
  /**
   * Returns true if `explore` lets the request fail that the running code is about to send.
   * @internal
   */
  failsRequest(service: string): boolean;
  /** Calls `close` when the program ends, unless the returned function was called before. */
  onEnd(close: () => void): () => void;
  /** The code of the program has called a function that cannot be simulated. */
  refuse(what: string, why: string, where?: string): never;
}

export interface GuestProcess {
  readonly variables: Record<string, string | undefined>;
  readonly pid: number;
  /** The virtual time of its start. */
  readonly startedMs: number;
  /** Its own values of properties of `process`, such as `argv` and `stdout`, and its `console`. */
  readonly properties: Record<string, unknown>;
  /** Undefined if it shares them with the test. */
  readonly globals: OwnGlobals | undefined;
  /** Its relative paths begin here. */
  folder: string;
  readonly events: NodeJS.EventEmitter;
  /** An error that the program has not handled. */
  failed(error: unknown, event: string, promise?: unknown): void;
  output(text: string): void;
  /** What `process.setUncaughtExceptionCaptureCallback` has got. */
  capture: ((error: unknown) => void) | null;
  exit(code: number | undefined): never;
  /** Ends it without its listeners. */
  die(signal: string): never;
  /** Sends a signal to a program of this machine. */
  kill(pid: number, signal: string | number): true;
}

/** A simulation that moves time. */
interface Simulation {
  /** The program whose callback runs. Undefined if the functions of Node.js are not simulated for it. */
  guest(): Guest | undefined;
  /** Simulated code has called a function that is not simulated. */
  escaped(what: string, where: string): void;
}

const context = new AsyncLocalStorage<Guest | 'none'>();
/** Simulations whose code runs now. The last entry started last. */
const running: Simulation[] = [];
/** While this is not 0, the code of a test runs. */
let released = 0;

export function within<T>(guest: Guest, fn: () => T): T {
  return context.run(guest, fn);
}

/** Runs code of Node.js that must get the real functions, also later. */
export function outside<T>(fn: () => T): T {
  return context.run('none', fn);
}

export function currentGuest(): Guest | undefined {
  const guest = context.getStore();
  if (guest === 'none') return undefined;
  if (guest !== undefined) return guest.isUnsimulated ? undefined : guest;
  // The test borrows the machine of the last callback, but must not end with it.
  const last = currentSimulation()?.guest();
  return last && (guestOfActor() ?? withoutProgram(last));
}

/** By the clocks of their nodes. */
export const guestsOfNodes = new WeakMap<Clock, Guest>();

/** A node that the test has started itself, with `simEnv`, has no context. */
const guestOfActor = (): Guest | undefined =>
  runningProcess && guestsOfNodes.get(runningProcess.system.clock);

/** Also finds a node whose functions are not simulated. */
export function guestOfCode(): Guest | undefined {
  const guest = context.getStore();
  return guest === 'none' ? undefined : (guest ?? currentGuest() ?? guestOfActor());
}

const unowned = new WeakMap<Guest, Guest>();

/** For code that runs on the machine of a guest, but does not pause or end with it, and cannot end it. */
export function withoutProgram(guest: Guest): Guest {
  const known = unowned.get(guest);
  if (known !== undefined) return known;
  const made: Guest = {
    ...guest,
    env: { ...guest.env, clock: withTurns(guest.sharedClock) },
    process: undefined,
    isAlive: () => true,
    run: (fn) => fn(),
  };
  unowned.set(guest, made);
  return made;
}

/** Connections that end need a turn of the real event loop. */
function withTurns(clock: SharedClock): Clock {
  const turn = (fn: () => void) => (): void => {
    clock.needRealTurn();
    fn();
  };
  return {
    nowMs: () => clock.nowMs(),
    wallMs: () => clock.wallMs(),
    setTimeout: (fn, ms) => clock.setTimeout(turn(fn), ms),
    clearTimeout: (handle) => clock.clearTimeout(handle),
    setImmediate: (fn) => clock.setImmediate(turn(fn)),
  };
}

/** Returns false if the error belongs to the test. */
export function reportToGuest(error: unknown, event: string, promise?: unknown): boolean {
  const guest = context.getStore();
  if (guest === 'none' || guest?.process === undefined) return false;
  // Connections that end with a program may still report errors to its code.
  if (guest.isAlive()) guest.process.failed(error, event, promise);
  return true;
}

export function currentSimulation(): Simulation | undefined {
  return released > 0 ? undefined : running.at(-1);
}

export function enter(simulation: Simulation): void {
  running.push(simulation);
}

export function leave(simulation: Simulation): void {
  const at = running.lastIndexOf(simulation);
  if (at >= 0) running.splice(at, 1);
}

/**
 * Must be called before the code of a test runs, which uses the real functions. Returns a function to call
 * when it has finished.
 * @param hasWaitEnded - false for a turn of the real event loop, in which the last program may go on
 */
export function releaseTest(hasWaitEnded?: boolean): () => void {
  if (hasWaitEnded) OwnGlobals.returnToTest();
  released += 1;
  return () => {
    released -= 1;
    if (hasWaitEnded) testWaits();
  };
}

let exitCode: typeof process.exitCode;

export function testWaits(): void {
  exitCode = OwnGlobals.sharedExitCode;
}

/** Returns the value that `process.exitCode` had when the test last began to wait. */
export const exitCodeOfTest = (): typeof process.exitCode => exitCode;
