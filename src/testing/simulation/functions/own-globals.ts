/**
 * Keeps a program's changes to `globalThis`, `process` and the built-in objects and modules for that program.
 *
 * All programs and the test share these objects. So we switch their content, as an operating system switches
 * between processes. At each switch, a comparison with the last known content finds what has changed. That
 * belongs to the program that has run, and is undone until the program runs again.
 */
import dns from 'node:dns';
import { EventEmitter } from 'node:events';
import { type Property, type Watched, watchAll } from './watched.ts';

const { defineProperty, getOwnPropertyDescriptor, ownKeys } = Reflect;
const { env: realEnv, umask } = process;

/** A value inside of Node.js, which no comparison of properties shows. */
interface Setting {
  read(): unknown;
  write(value: never): unknown;
}

const EXIT_CODE: Setting = {
  read: () => process.exitCode,
  write: (code) => Reflect.set(process, 'exitCode', code),
};
const TIME_ZONE: Setting = {
  read: () => realEnv.TZ,
  write: (zone) =>
    zone === undefined ? Reflect.deleteProperty(realEnv, 'TZ') : Reflect.set(realEnv, 'TZ', zone),
};
const SETTINGS: readonly Setting[] = [
  TIME_ZONE,
  { read: () => umask(), write: umask },
  { read: () => dns.getDefaultResultOrder(), write: (order) => dns.setDefaultResultOrder(order) },
  {
    read: () => EventEmitter.defaultMaxListeners,
    write: (count) => Reflect.set(EventEmitter, 'defaultMaxListeners', count),
  },
];

let watched: Map<object, Watched> | undefined;
let active: OwnGlobals | undefined;
/** Only programs announce their definitions. After code of the test, a quick comparison is not enough. */
let needsFullLook = false;
/** Calls of `withTestGlobals` that have not returned. */
let interruptions = 0;

/** The changes of one start of a program. */
export class OwnGlobals {
  /** What is not in the objects now: the shared content while the program runs, and else its own. */
  readonly #absent = new Map<Watched, Map<PropertyKey, Property>>();
  readonly #absentSettings = new Map<Setting, unknown>();
  readonly #firstSettings = new Map<Setting, unknown>();
  /**
   * - `new`: it has not run yet.
   * - `loading`: it runs for the first time. Most patches happen now, so all objects are compared afterwards.
   * - `running`: it has run.
   * - `sharing`: it keeps what it has changed so far. Other changes are for everyone.
   */
  #phase: 'new' | 'loading' | 'running' | 'sharing' = 'new';

  /** @param ownsExitCode - false if test code may run in the program's turn, and report a failure so */
  constructor(ownsExitCode: boolean, timeZone: string | undefined) {
    if (ownsExitCode) this.#firstSettings.set(EXIT_CODE, undefined);
    if (timeZone !== undefined) this.#firstSettings.set(TIME_ZONE, timeZone);
  }

  /** Puts the changes of a program into the objects. Without one, they get their shared content. */
  static switchTo(next: OwnGlobals | undefined): void {
    if (next === active) return;
    const last = active;
    watched ??= watchAll();
    if (last !== undefined) last.#leave();
    if (next !== undefined) next.#enter(last === undefined);
    active = next;
  }

  /** Gives the test its own content back. */
  static returnToTest(): void {
    OwnGlobals.switchTo(undefined);
    needsFullLook = true;
  }

  /** The exit code of the test, also while a program has its own. */
  static get sharedExitCode(): typeof process.exitCode {
    return active?.ownsExitCode
      ? (active.#absentSettings.get(EXIT_CODE) as number | undefined)
      : process.exitCode;
  }

  get ownsExitCode(): boolean {
    return active === this && this.#firstSettings.has(EXIT_CODE);
  }

  setTimeZone(zone: string): void {
    if (active === this) TIME_ZONE.write(zone as never);
  }

  /**
   * For a program that is a function, when that has returned. Later turns can run modules and code of the
   * test, whose changes must not end with the program.
   */
  shareFurtherChanges(): void {
    if (active !== this) return;
    this.#claim();
    this.#phase = 'sharing';
  }

  #enter(hasTestCodeRun: boolean): void {
    const isNew = this.#phase === 'new';
    for (const one of watched!.values()) {
      if (needsFullLook && one.isBusy) one.expectAny();
      if (isNew || one.isExpecting || (hasTestCodeRun && one.isBusy) || this.#absent.has(one))
        one.compare(() => {});
    }
    needsFullLook = false;
    if (isNew) {
      for (const setting of SETTINGS) this.#absentSettings.set(setting, setting.read());
      for (const [setting, value] of this.#firstSettings) this.#absentSettings.set(setting, value);
    }
    this.#exchange();
    if (!isNew) return;
    this.#phase = 'loading';
    watchDefinitions();
  }

  #leave(): void {
    this.#claim();
    if (this.#phase === 'loading' && interruptions === 0) this.#phase = 'running';
    this.#exchange();
  }

  #claim(): void {
    for (const one of watched!.values()) {
      if (!(one.isBusy || one.isExpecting || this.#phase === 'loading' || this.#absent.has(one))) continue;
      one.compare((key, shared) => {
        if (this.#phase === 'sharing') return;
        const properties = this.#absent.get(one) ?? new Map<PropertyKey, Property>();
        this.#absent.set(one, properties);
        if (!properties.has(key)) properties.set(key, shared);
      });
    }
  }

  #exchange(): void {
    for (const [object, properties] of this.#absent) object.exchange(properties);
    for (const [setting, absent] of this.#absentSettings) {
      const present = setting.read();
      if (present !== absent) setting.write(absent as never);
      this.#absentSettings.set(setting, present);
    }
  }
}

/** Runs code of the test with its own globals, and goes on with those of the program. */
export function withTestGlobals<T>(fn: () => T): T {
  const last = active;
  interruptions += 1;
  OwnGlobals.switchTo(undefined);
  try {
    return fn();
  } finally {
    interruptions -= 1;
    OwnGlobals.switchTo(last);
  }
}

/** Runs code whose changes are for the test and for all programs. */
export function forEveryone<T>(fn: () => T): T {
  return withTestGlobals(() => {
    needsFullLook = true;
    return fn();
  });
}

/** Whether a change of this object would now belong to a program. */
export const isOwnedNow = (object: object): boolean => active !== undefined && watched!.has(object);

/** Announces the definitions of the running program. Like all its changes, this ends with its turn. */
function watchDefinitions(): void {
  const removable = (object: object, key: PropertyKey, property: PropertyDescriptor): PropertyDescriptor => {
    const known = watched!.get(object);
    if (known === undefined) return property;
    known.expect(key);
    if (getOwnPropertyDescriptor(object, key)?.configurable === false) return property;
    // Otherwise it could not be undone, and the next start could not define it again.
    return { ...property, configurable: true };
  };
  const { defineProperty: define, defineProperties: defineAll } = Object;
  Object.defineProperty = (object, key, property) =>
    define(object, key, removable(object as object, key, property));
  Reflect.defineProperty = (object, key, property) =>
    defineProperty(object, key, removable(object, key, property));
  Object.defineProperties = (object, properties) => {
    if (!watched!.has(object as object)) return defineAll(object, properties);
    for (const key of ownKeys(properties)) Object.defineProperty(object, key, properties[key]!);
    return object;
  };
}
