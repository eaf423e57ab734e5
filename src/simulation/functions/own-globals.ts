/**
 * Keeps a program's changes to `globalThis`, `process` and the built-in objects and modules for that program.
 *
 * All programs and the test share these objects. So we switch their content, as an operating system switches
 * between processes. At each switch, a comparison with the last known content finds what has changed. That
 * belongs to the program that has run, and is undone until the program runs again.
 */
import childProcess from 'node:child_process';
import crypto from 'node:crypto';
import dns from 'node:dns';
import { EventEmitter } from 'node:events';
import fs from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import Module from 'node:module';
import net from 'node:net';
import os from 'node:os';
import timers from 'node:timers';
import tls from 'node:tls';

/** Undefined: the object has no such property. */
type Property = PropertyDescriptor | undefined;

const { defineProperty, deleteProperty, getOwnPropertyDescriptor, ownKeys } = Reflect;
const { getOwnPropertySymbols } = Object;

const isSame = (one: Property, other: Property): boolean =>
  one === undefined || other === undefined
    ? one === other
    : Object.is(one.value, other.value) && one.get === other.get;

/**
 * Properties that are the same for all: the listeners and state of the real process, and those of
 * `copies.ts`.
 */
const isCommon = (object: object, key: PropertyKey): boolean =>
  typeof key === 'symbol'
    ? /^beamish\./.test(key.description ?? '')
    : object === process && /^_/.test(String(key));

class Watched {
  readonly #object: Record<PropertyKey, unknown>;
  readonly #known = new Map<PropertyKey, Property>();
  /** For the quick comparison. Undefined if that is not enough. */
  #last: { readonly count: number; readonly keys: PropertyKey[]; readonly values: unknown[] } | undefined;

  constructor(object: object) {
    this.#object = object as Record<PropertyKey, unknown>;
    for (const key of ownKeys(object)) this.#read(key);
  }

  /** Reports each property that has changed since the last call, with its former content. */
  compare(changed: (key: PropertyKey, before: Property) => void): void {
    if (this.#looksSame()) return;
    const object = this.#object;
    for (const key of new Set([
      ...this.#known.keys(),
      ...Object.keys(object),
      ...getOwnPropertySymbols(object),
    ])) {
      const before = this.#known.get(key);
      if (!isSame(before, this.#read(key)) && !isCommon(object, key)) changed(key, before);
    }
    this.#remember();
  }

  /** Must be called before a property is defined, because the quick comparison sees only assignments. */
  expect(key: PropertyKey): void {
    if (!this.#known.has(key) && !Object.prototype.propertyIsEnumerable.call(this.#object, key))
      this.#read(key);
    this.#last = undefined;
  }

  /** Like `expect`, for all properties. */
  expectAny(): void {
    this.#last = undefined;
  }

  /** Exchanges the content of the object with that of the map. */
  exchange(properties: Map<PropertyKey, Property>): void {
    for (const [key, property] of properties) {
      properties.set(key, this.#known.get(key));
      if (property === undefined) deleteProperty(this.#object, key);
      else defineProperty(this.#object, key, property);
      this.#read(key);
    }
    this.#remember();
  }

  #looksSame(): boolean {
    if (this.#last?.count !== this.#count()) return false;
    const { keys, values } = this.#last;
    for (let at = 0; at < keys.length; at++)
      if (!Object.is(this.#object[keys[at]!], values[at])) return false;
    return true;
  }

  #remember(): void {
    this.#last = { count: this.#count(), keys: [], values: [] };
    for (const [key, property] of this.#known) {
      if (!property?.writable) continue;
      this.#last.keys.push(key);
      this.#last.values.push(property.value);
    }
  }

  #count(): number {
    return Object.keys(this.#object).length + getOwnPropertySymbols(this.#object).length;
  }

  #read(key: PropertyKey): Property {
    const now = getOwnPropertyDescriptor(this.#object, key);
    this.#known.set(key, now);
    return now;
  }
}

/** What polyfills, tracers and frameworks change. Each further object makes each switch slower. */
function watchAll(): Map<object, Watched> {
  const { Server, ServerResponse } = http;
  const classes = [Promise, Date, BigInt, EventEmitter, Module, net.Socket, Server, ServerResponse];
  return new Map(
    [
      ...[globalThis, process, Math, JSON, Reflect, Object, Error, Date, Module],
      ...[fs, fs.promises, net, tls, dns, http, https, crypto, os, timers, childProcess],
      ...classes.map(({ prototype }): object => prototype),
    ].map((object) => [object, new Watched(object)]),
  );
}

let watched: Map<object, Watched> | undefined;
let needsFullLook = false;
let active: OwnGlobals | undefined;

/** The changes of one start of a program. */
export class OwnGlobals {
  /** What is not in the objects now: the shared content while the program runs, and else its own. */
  readonly #absent = new Map<Watched, Map<PropertyKey, Property>>();
  readonly #ownsExitCode: boolean;
  #absentExitCode: typeof process.exitCode;
  #isNew = true;

  /**
   * @param ownsExitCode - false if code of the test may run in the program's turn, and report a failure so
   */
  constructor(ownsExitCode: boolean) {
    this.#ownsExitCode = ownsExitCode;
  }

  /** Puts the changes of a program into the objects. Without one, they get their shared content. */
  static switchTo(next: OwnGlobals | undefined): void {
    if (next === active) return;
    const last = active;
    watched ??= watchAll();
    for (const one of watched.values()) {
      // Only programs announce their definitions.
      if (last === undefined && needsFullLook) one.expectAny();
      one.compare((key, before) => {
        if (last !== undefined) last.#claim(one, key, before);
      });
    }
    needsFullLook &&= last !== undefined;
    if (last !== undefined) last.#exchange();
    active = next;
    if (next === undefined) return;
    next.#exchange();
    if (next.#isNew) watchDefinitions();
    next.#isNew = false;
  }

  /** Gives the test its own content back. */
  static returnToTest(): void {
    OwnGlobals.switchTo(undefined);
    needsFullLook = true;
  }

  /** The exit code of the test, also while a program has its own. */
  static get sharedExitCode(): typeof process.exitCode {
    if (active === undefined) return process.exitCode;
    return active.#ownsExitCode ? active.#absentExitCode : process.exitCode;
  }

  /** The exit code that the running program has set. */
  get exitCode(): number | undefined {
    return this.#ownsExitCode && active === this ? Number(process.exitCode ?? 0) : undefined;
  }

  #claim(object: Watched, key: PropertyKey, shared: Property): void {
    const properties = this.#absent.get(object) ?? new Map<PropertyKey, Property>();
    this.#absent.set(object, properties);
    if (!properties.has(key)) properties.set(key, shared);
  }

  #exchange(): void {
    for (const [object, properties] of this.#absent) object.exchange(properties);
    // The comparison does not see this value, which is behind a getter that cannot be replaced.
    if (this.#ownsExitCode)
      [process.exitCode, this.#absentExitCode] = [this.#absentExitCode, process.exitCode];
  }
}

/** Runs code whose changes are for the test and for all programs. */
export function forEveryone<T>(fn: () => T): T {
  const last = active;
  OwnGlobals.switchTo(undefined);
  try {
    return fn();
  } finally {
    needsFullLook = true;
    OwnGlobals.switchTo(last);
  }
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
