/** Finds the changes to `globalThis` and to built-in objects, by a comparison with their last content. */
import childProcess from 'node:child_process';
import nodeConsole from 'node:console';
import crypto from 'node:crypto';
import dns from 'node:dns';
import { EventEmitter } from 'node:events';
import fs from 'node:fs';
import http from 'node:http';
import http2 from 'node:http2';
import https from 'node:https';
import Module from 'node:module';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import stream from 'node:stream';
import timers from 'node:timers';
import timersPromises from 'node:timers/promises';
import tls from 'node:tls';
import url from 'node:url';
import util from 'node:util';
import zlib from 'node:zlib';

/** Undefined: the object has no such property. */
export type Property = PropertyDescriptor | undefined;

const { defineProperty, deleteProperty, getOwnPropertyDescriptor, ownKeys } = Reflect;
const { getOwnPropertySymbols } = Object;

const isSame = (one: Property, other: Property): boolean =>
  one === undefined || other === undefined
    ? one === other
    : Object.is(one.value, other.value) && one.get === other.get;

/** Properties that all share: the listeners and state of the real process, and those of `copies.ts`. */
const isCommon = (object: object, key: PropertyKey): boolean =>
  typeof key === 'symbol'
    ? /^beamish\./.test(key.description ?? '')
    : object === process && /^_/.test(String(key));

export class Watched {
  /** False if programs seldom change it. Most switches then skip it. */
  readonly isBusy: boolean;
  readonly #object: Record<PropertyKey, unknown>;
  readonly #known = new Map<PropertyKey, Property>();
  /** For the quick comparison. Undefined if that is not enough. */
  #last: { readonly count: number; readonly keys: PropertyKey[]; readonly values: unknown[] } | undefined;

  constructor(object: object, isBusy: boolean) {
    this.isBusy = isBusy;
    this.#object = object as Record<PropertyKey, unknown>;
    for (const key of ownKeys(object)) this.#read(key);
  }

  /** Whether `expect` was called since the last comparison. */
  get isExpecting(): boolean {
    return this.#last === undefined;
  }

  /** Reports each property that has changed since the last call, with its former content. */
  compare(changed: (key: PropertyKey, before: Property) => void): void {
    if (this.#looksSame()) return;
    const object = this.#object;
    for (const key of [...Object.keys(object), ...getOwnPropertySymbols(object)])
      if (!this.#known.has(key)) this.#known.set(key, undefined);
    for (const [key, before] of this.#known) {
      if (isSame(before, getOwnPropertyDescriptor(object, key))) continue;
      this.#read(key);
      if (!isCommon(object, key)) changed(key, before);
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

/** Watches what polyfills, tracers and frameworks change. */
export function watchAll(): Map<object, Watched> {
  const busy = [globalThis, process, Date, Error, Math, Reflect, fs, fs.promises, http, https, crypto];
  const classes = [
    ...[Object, Function, Array, String, Number, BigInt, Symbol, RegExp, Date, Error, Promise, Map, Set],
    ...[Buffer, URL, EventEmitter, Module, stream.Readable, stream.Writable, net.Socket, net.Server],
    ...[http.Server, https.Server, http.Agent, http.IncomingMessage, http.OutgoingMessage],
    ...[http.ServerResponse, http.ClientRequest],
  ];
  const others = [
    ...[JSON, Intl, performance, nodeConsole, net, tls, http2, dns, dns.promises, os, timers, timersPromises],
    ...[childProcess, path, stream, url, util, zlib],
    ...classes.flatMap((one): object[] => [one, one.prototype]),
  ];
  const all = [...new Set<object>([...busy, ...others])];
  return new Map(all.map((object, at) => [object, new Watched(object, at < busy.length)]));
}
