/**
 * Virtual time waits for the work of native addons, such as bcrypt and argon2.
 *
 * An async hook shows when an addon begins work, and when it calls back. Threads end in any order, and a hook
 * cannot delay a callback. So two more things hold a result back until its turn: the functions of each addon
 * wrap the callbacks that they get, and the promise of the work gets its own `then`.
 *
 * The hook cannot tell work from a listener that an addon keeps, which may never be called. So the clock
 * stops waiting when the process is idle. If the addon calls back after that, the test ends with an error.
 *
 * The wrappers and the hook also tell `test-folder.ts` when an addon runs that can change files.
 */
import asyncHooks, { AsyncResource, createHook } from 'node:async_hooks';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { callingPlaces } from '../callers.ts';
import { isBetterSqlite, redirectBetterSqlite } from '../disk/sqlite.ts';
import { type Addon, canChangeFiles } from '../disk/test-folder.ts';
import { currentGuest, type Guest, guestOfCode, outside } from '../guest.ts';
import { type AnyFunction, put } from '../replace.ts';

const { setInterval: startChecks, clearInterval: endChecks } = globalThis;
const { cpuUsage } = process;
const { then } = Promise.prototype;
const { cache } = createRequire(process.execPath);

/** The process is idle if it has used less than `IDLE_CPU_MS` within `IDLE_MS` of real time. */
const IDLE_MS = 2_000;
const IDLE_CPU_MS = 20;

const OF_NODE = new Set([
  ...Object.keys(Reflect.get(asyncHooks, 'asyncWrapProviders') ?? {}),
  ...['Timeout', 'Immediate', 'TickObject'],
]);

/** By their files. */
const addons = new Map<string, Addon>();
/** The addon whose wrapped function runs right now. */
let calling: Addon | undefined;

function addonOf(file: string): Addon {
  return addons.getOrInsert(file, { file });
}

function mayWrite(addon: Addon): boolean {
  addon.canChangeFiles ??= canChangeFiles(addon.file);
  return addon.canChangeFiles;
}

/** @param fn - what is called. Undefined: the addon loads */
function inAddon<T>(addon: Addon, fn: unknown, call: () => T): T {
  const guest = guestOfCode();
  if (guest === undefined) return call();
  const end = mayWrite(addon) ? guest.testFolder.begin(guest, addon, fn) : undefined;
  const outer = calling;
  calling = addon;
  try {
    return call();
  } finally {
    calling = outer;
    end?.();
  }
}

/** An addon may open files while it loads. */
export const loadAddon = <T>(file: string, load: () => T): T => inAddon(addonOf(file), undefined, load);

interface Work {
  readonly guest: Guest;
  /** Undefined if no wrapped function has begun it. */
  readonly addon: Addon | undefined;
  /** Its message says what the work is, and its stack where it began. */
  readonly origin: Error;
  /** What the program gets in the turn of this work. */
  readonly results: (() => void)[];
  /** Undefined when the clock does not wait for it any more. */
  end: (() => void) | undefined;
}

/** By async id. */
const open = new Map<number, Work>();
/** The work whose addon calls back right now. */
let ending: Work | undefined;
/** The last resource, if it is a promise or work. An addon makes the two one after the other. */
let last: Promise<unknown> | Work | undefined;
let isLoading = false;

const hook = createHook({
  init(id, type, _trigger, resource) {
    const before = last;
    last = undefined;
    if (type === 'PROMISE') {
      last = resource as Promise<unknown>;
      if (before !== undefined && 'guest' in before) holdBack(last, before);
      return;
    }
    if (OF_NODE.has(type) || resource instanceof AsyncResource || isLoading) return;
    const guest = ending?.guest ?? currentGuest();
    if (guest === undefined) return;
    const work = begin(guest, type);
    open.set(id, work);
    if (before !== undefined && !('guest' in before)) holdBack(before, work);
    last = work;
  },
  before(id) {
    last = undefined;
    if (open.size > 0) ending = open.get(id) ?? ending;
  },
  after(id) {
    const work = open.size > 0 ? open.get(id) : undefined;
    if (work === undefined) return;
    open.delete(id);
    ending = undefined;
    last = undefined;
    if (work.end === undefined) refuseLate(work);
    else work.end();
  },
});

function begin(guest: Guest, type: string): Work {
  const origin = new Error(`a native addon (${type})`);
  const done = guest.work.begin(origin.message);
  const addon = calling ?? ending?.addon;
  const files = (addon ? [addon] : [...addons.values()]).filter(mayWrite).map(({ file }) => file);
  const name = files.join(' or ');
  const endUse = name === '' ? undefined : guest.testFolder.begin(guest, { file: name }, `${name} ${type}`);
  let usedMs = cpuMs();
  const checks = outside(() =>
    startChecks(() => {
      if (cpuMs() - usedMs < IDLE_CPU_MS) work.end!();
      usedMs = cpuMs();
    }, IDLE_MS).unref(),
  );
  const work: Work = {
    guest,
    addon,
    origin,
    results: [],
    end() {
      work.end = undefined;
      endChecks(checks);
      endUse?.();
      done(() => {
        for (const result of work.results) guest.run(result);
      });
    },
  };
  return work;
}

function cpuMs(): number {
  const { user, system } = cpuUsage();
  return (user + system) / 1_000;
}

function refuseLate({ guest, origin }: Work): void {
  if (!guest.isAlive()) return;
  const where = callingPlaces(origin.stack)[0] ?? 'an unknown line';
  guest.sharedClock.setImmediate(() => {
    throw new Error(
      `${guest.name} called ${origin.message} at ${where}. This cannot be simulated: it has waited for something outside of the simulation, and virtual time has moved on. In the test, give the program something else in its place.`,
    );
  });
}

/** Until the turn of the work, whoever waits for the promise also waits for that turn. */
function holdBack(promise: Promise<unknown>, work: Work): void {
  if (Object.getPrototypeOf(promise) !== Promise.prototype) return;
  const waiting: (() => void)[] = [];
  let isOver = false;
  const turn = (): Promise<void> => new Promise((resolve) => (isOver ? resolve() : waiting.push(resolve)));
  const held = (...handlers: []): unknown =>
    then
      .call(
        promise,
        (value) => turn().then(() => value),
        (error) => turn().then(() => Promise.reject(error)),
      )
      .then(...handlers);
  // `await` calls `then` only if the constructor is not `Promise`.
  for (const [name, value] of [
    ['then', held],
    ['constructor', Object],
  ] as const)
    Reflect.defineProperty(promise, name, { value, configurable: true, writable: true });
  work.results.push(() => {
    // Later work may hold the same promise.
    if (promise.then === held)
      for (const name of ['then', 'constructor']) Reflect.deleteProperty(promise, name);
    for (const resolve of waiting) resolve();
    isOver = true;
  });
}

/** If the addon calls it at the end of its work, the callback waits for the turn of that work. */
const inTurn = (callback: AnyFunction): AnyFunction =>
  new Proxy(callback, {
    apply(target, self, args) {
      if (ending?.end === undefined) return Reflect.apply(target, self, args);
      ending.results.push(() => Reflect.apply(target, self, args));
      return undefined;
    },
  });

function beforeCall(args: unknown[]): unknown[] {
  if (currentGuest() === undefined) return args;
  if (!isHookOn) needHook();
  return args.map((arg) => (isFunction(arg) ? inTurn(arg) : arg));
}

const isFunction = (value: unknown): value is AnyFunction => typeof value === 'function';

const wrapped = new WeakSet<object>();

/**
 * Wraps the functions and classes of an addon. That lasts, because modules keep them, and changes nothing
 * for the code of a test.
 */
function wrapMembers(addon: Addon, object: unknown, isPrototype = false): void {
  if (Object(object) !== object || wrapped.has(object as object)) return;
  wrapped.add(object as object);
  for (const [name, { value, writable }] of Object.entries(Object.getOwnPropertyDescriptors(object))) {
    if (name === 'constructor') continue;
    if (isFunction(value) && !writable && !isPrototype) needHook();
    if (isFunction(value) && !writable) addon.hasUnseenCalls = true;
    if (value?.constructor === Object) wrapMembers(addon, value);
    if (!writable || !isFunction(value)) continue;
    wrapMembers(addon, value.prototype, true);
    // Static methods get no wrapper.
    if (Object.values(Object.getOwnPropertyDescriptors(value)).some((own) => isFunction(own.value)))
      addon.hasUnseenCalls = true;
    const proxy: AnyFunction = new Proxy(value, {
      apply: (target, self, args) =>
        inAddon(addon, target, () => Reflect.apply(target, self, beforeCall(args))),
      construct: (target, args, newTarget) =>
        inAddon(addon, target, () =>
          Reflect.construct(target, beforeCall(args), newTarget === proxy ? target : newTarget),
        ),
    });
    if (value.prototype?.constructor === value) Reflect.set(value.prototype, 'constructor', proxy);
    Reflect.set(object as object, name, proxy);
  }
}

function wrapAddon(file: string, exports: unknown): void {
  const addon = addonOf(file);
  if (isBetterSqlite(exports)) {
    redirectBetterSqlite(exports);
    addon.canChangeFiles = false;
  }
  if (isFunction(exports)) addon.hasUnseenCalls = true;
  wrapMembers(addon, exports);
}

let isHookNeeded = false;
let isHookOn = false;

/**
 * The hook slows each promise down. So it is on only in a process where simulated code has called an addon,
 * or may call one without a wrapper.
 */
function needHook(): void {
  isHookNeeded = true;
  isHookOn = true;
  hook.enable();
}

/** What an addon imports from Node.js to call back later. */
const ASYNC_IMPORTS = ['async_work', 'threadsafe_function', 'uv_queue_work'];

function canWork(file: string): boolean {
  try {
    const code = outside(() => readFileSync(file));
    return ASYNC_IMPORTS.some((name) => code.includes(name));
  } catch {
    // The file is gone, so we cannot know.
    return true;
  }
}

export function followAddons(): () => void {
  for (const file of Object.keys(cache)) {
    const exports = file.endsWith('.node') ? cache[file]?.exports : undefined;
    if (exports === undefined || wrapped.has(exports)) continue;
    // The test has loaded it, and modules may have kept its functions.
    if (canWork(file)) needHook();
    wrapAddon(file, exports);
  }
  if (isHookNeeded) needHook();
  const dlopen = new Proxy(process.dlopen, {
    apply(target, self, args: [{ exports: unknown }, string]) {
      loadAddon(args[1], () => {
        // What an addon makes while it loads lives as long as the process.
        isLoading = true;
        try {
          Reflect.apply(target, self, args);
        } finally {
          isLoading = false;
        }
        if (isFunction(args[0].exports)) needHook();
        wrapAddon(args[1], args[0].exports);
      });
    },
  });
  const restore = put(process, 'dlopen', dlopen);
  return () => {
    restore();
    last = undefined;
    // Work may go on between two calls that move time, and the next one waits for its end.
    if ([...open.values()].some(({ end }) => end !== undefined)) return;
    hook.disable();
    isHookOn = false;
    open.clear();
  };
}
