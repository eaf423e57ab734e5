/**
 * What becomes of the sockets of a program that has ended. They are not closed, because that would call its
 * listeners. They are muted, and the garbage collector takes them.
 */
import type { EventEmitter } from 'node:events';
import type net from 'node:net';
import { outside } from '../guest.ts';
import { hidden } from './internals.ts';

type Sockets = readonly (net.Socket | undefined)[];

interface Parser {
  remove(): void;
  close(): void;
}

type Http2Stream = EventEmitter & { readonly writableLength: number };

const realImmediate = setImmediate;
const silence = (): boolean => true;

/** Timers that programs share, and ticks that were queued, may still reach an emitter. */
function mute(emitter: EventEmitter): void {
  Object.defineProperty(emitter, 'emit', { value: silence, configurable: true, writable: true });
}

/** Some releases of Node.js keep the session under a symbol that they forgot to define. */
const sessionOf = (socket: net.Socket): EventEmitter | undefined =>
  hidden(socket, 'kBoundSession') ?? Reflect.get(socket, 'undefined');

export function abandon(sockets: Sockets, freeHandle: () => void): void {
  // Not now, because the program may have ended in a callback of native code.
  const later = (fn: () => void): void => void outside(() => realImmediate(fn));
  later(freeHandle);
  for (const socket of new Set(sockets)) {
    if (socket === undefined) continue;
    // An `Agent` of undici may outlive the program, and must not use its idle connection again. No request
    // waits on it.
    if (hidden(socket, 'no ref') === true && !socket.destroyed) socket.destroy().emit('close', false);
    mute(socket);
    const session = sessionOf(socket);
    const state = session && hidden<{ streams: Map<number, Http2Stream> }>(session, 'state');
    const streams = [...(state?.streams.values() ?? [])];
    for (const emitter of session ? [session, ...streams] : []) mute(emitter);
    later(() => free(socket, streams));
  }
}

/** Native objects stay until they are closed, and with them all memory of the program. */
function free(socket: net.Socket & { parser?: Parser | null }, streams: readonly Http2Stream[]): void {
  const { parser } = socket;
  if (parser?.constructor?.name === 'HTTPParser') {
    // Node.js must never put a closed parser back into its pool.
    socket.parser = null;
    parser.remove();
    parser.close();
  }
  // A write that waits would get its callback.
  for (const stream of streams)
    if (stream.writableLength === 0) hidden<{ destroy(): void }>(stream, 'kHandle')?.destroy();
}

export function revive(sockets: Sockets): void {
  for (const socket of sockets) if (socket?.emit === silence) Reflect.deleteProperty(socket, 'emit');
}
