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

const isSame = (one: Property, other: Property): boolean =>
  one === undefined || other === undefined
    ? one === other
    : Object.is(one.value, other.value) && one.get === other.get;

class Watched {
  readonly #object: object;
  readonly #known = new Map<PropertyKey, PropertyDescriptor>();

  constructor(object: object) {
    this.#object = object;
    this.compare(() => {});
  }

  /** Reports each property that has changed since the last call, with its former content. */
  compare(changed: (key: PropertyKey, before: Property) => void): void {
    const keys = ownKeys(this.#object);
    if (keys.length === this.#known.size && this.#hasKnownValues()) return;
    for (const key of new Set([...keys, ...this.#known.keys()])) {
      const before = this.#known.get(key);
      if (isSame(before, this.#read(key))) continue;
      // Node.js keeps the listeners and the state of the real process in such properties.
      if (this.#object !== process || !String(key).startsWith('_')) changed(key, before);
    }
  }

  /** Returns the former content. */
  exchange(key: PropertyKey, property: Property): Property {
    const before = this.#known.get(key);
    if (property === undefined) deleteProperty(this.#object, key);
    else defineProperty(this.#object, key, property);
    this.#read(key);
    return before;
  }

  #hasKnownValues(): boolean {
    for (const [key, known] of this.#known)
      if (!isSame(known, getOwnPropertyDescriptor(this.#object, key))) return false;
    return true;
  }

  #read(key: PropertyKey): Property {
    const now = getOwnPropertyDescriptor(this.#object, key);
    if (now === undefined) this.#known.delete(key);
    else this.#known.set(key, now);
    return now;
  }
}

/** What polyfills, tracers and frameworks change. Each further object makes each switch slower. */
function watchAll(): Map<object, Watched> {
  // The first use of this class makes a global for `fetch`, which the test needs too.
  void Headers;
  const classes = [Object, Promise, Error, Date, BigInt, EventEmitter, Module];
  return new Map(
    [
      ...[globalThis, process, Math, JSON, Reflect, Symbol, Array.prototype, String.prototype],
      ...classes.flatMap((one): object[] => [one, one.prototype]),
      ...[fs, fs.promises, net, tls, dns, http, https, crypto, os, timers, childProcess],
      ...[http.Server.prototype, http.ServerResponse.prototype, net.Socket.prototype],
      (Module as unknown as { _extensions: object })._extensions,
    ].map((object) => [object, new Watched(object)]),
  );
}

let watched: Map<object, Watched> | undefined;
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
    for (const one of watched.values())
      one.compare(last === undefined ? () => {} : (key, before) => last.#claim(one, key, before));
    if (last !== undefined) last.#exchange();
    active = next;
    if (next === undefined) return;
    next.#exchange();
    if (next.#isNew) keepRemovable();
    next.#isNew = false;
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
    for (const [object, properties] of this.#absent)
      for (const [key, property] of properties) properties.set(key, object.exchange(key, property));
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
    OwnGlobals.switchTo(last);
  }
}

/** Whether a change of this object would now belong to a program. */
export const isOwnedNow = (object: object): boolean => active !== undefined && watched!.has(object);

/** A property that is not configurable could not be undone, and the next start could not define it again. */
function keepRemovable(): void {
  const removable = (object: object, key: PropertyKey, property: PropertyDescriptor): PropertyDescriptor =>
    watched!.has(object) && getOwnPropertyDescriptor(object, key)?.configurable !== false
      ? { ...property, configurable: true }
      : property;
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
