/** How we reach the parts of the network modules that Node.js does not export. */
import { AsyncResource } from 'node:async_hooks';
import http2 from 'node:http2';
import { Duplex } from 'node:stream';
import { getSystemErrorMap } from 'node:util';
import { outside } from '../guest.ts';

/** Returns the symbol with this description, under which Node.js keeps a member of the object. */
export const symbolOf = (object: object, description: string): symbol | undefined =>
  Object.getOwnPropertySymbols(object).find((symbol) => symbol.description === description);

export function hidden<T>(object: object, description: string): T | undefined {
  const symbol = symbolOf(object, description);
  return symbol && (object as Record<symbol, T>)[symbol];
}

/** Like `AsyncResource.bind`, which is too slow for each request. */
export function inContext<Args extends unknown[]>(fn: (...args: Args) => unknown): (...args: Args) => void {
  const resource = new AsyncResource('beamish.socket');
  return (...args) => void resource.runInAsyncScope(fn, undefined, ...args);
}

let numbers: Map<string, number> | undefined;

/** Returns the number of libuv for the code of a system error, and 0 for no error. */
export function statusOf(code: string | undefined): number {
  if (code === undefined) return 0;
  numbers ??= new Map([...getSystemErrorMap()].map(([number, [name]]) => [name, number]));
  return numbers.get(code)!;
}

/**
 * The class `JSStream` of Node.js: a native stream whose input and output is JavaScript. TLS, HTTP/2 and the
 * HTTP parser take it as they take a TCP handle.
 */
export interface NativeStream {
  readBuffer(bytes: Uint8Array): void;
  writeBuffer(request: object | null, bytes: Uint8Array): number;
  emitEOF(): void;
  finishWrite(request: object, status: number): void;
  finishShutdown(request: object, status: number): void;
}

interface Classes {
  readonly NativeStream: new () => NativeStream;
  /** The prototypes of the sessions and the streams of HTTP/2. */
  readonly http2: readonly object[];
}

/** Takes the classes from an HTTP/2 session that leads nowhere. */
export function findClasses(): Classes {
  return outside(() => {
    const ignore = (): void => {};
    const createConnection = (): Duplex => new Duplex({ read: ignore, write: (_, __, done) => done() });
    const session = http2.connect('http://localhost', { createConnection }).on('error', ignore);
    const stream = session.request().on('error', ignore);
    const { constructor: NativeStream } = (session.socket as unknown as { _handle: object })._handle;
    session.destroy();
    const prototypes = [session, stream].map((one) => Object.getPrototypeOf(Object.getPrototypeOf(one)));
    return { NativeStream: NativeStream as Classes['NativeStream'], http2: prototypes };
  });
}
