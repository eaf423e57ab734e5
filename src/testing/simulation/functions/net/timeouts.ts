/**
 * The time limits of sockets, of HTTP servers and of HTTP/2, in virtual time. Node.js sets their timers with
 * functions that cannot be replaced, so we take each timer over after it was set.
 */
import { createHook } from 'node:async_hooks';
import type { IncomingMessage } from 'node:http';
import type net from 'node:net';
import tls from 'node:tls';
import type { TimerHandle } from '../../../../core/platform/clock.ts';
import { currentGuest, type Guest } from '../guest.ts';
import { hidden, inContext, symbolOf } from './internals.ts';

/** Kept here, because fake timers may replace it. */
const { nextTick } = process;

interface RealTimer {
  /** `clearTimeout` sets it to null. */
  _onTimeout: ((...args: unknown[]) => void) | null;
  _idleTimeout: number;
  _timerArgs?: readonly unknown[];
}

const { clearTimeout: endReal } = globalThis;

const isTakenOver = (timer: RealTimer): boolean => Object.hasOwn(timer, 'refresh');

/**
 * Ends a real timer, and leaves its object to Node.js, which may refresh and clear it as before.
 * @returns a function that sets the timer, by default to its own delay
 */
function takeOver({ env: { clock } }: Guest, timer: RealTimer): (delayMs?: number) => void {
  const { _onTimeout: callback, _idleTimeout: ms, _timerArgs: args = [] } = timer;
  if (callback === null) return () => {};
  endReal(timer as never);
  let fire: (() => void) | null = inContext(() => callback(...args));
  let handle: TimerHandle;
  const set = (delayMs = ms): void => {
    clock.clearTimeout(handle);
    if (fire !== null) handle = clock.setTimeout(fire, delayMs);
  };
  const clear = (): void => {
    fire = null;
    set();
  };
  const refresh = (): RealTimer => {
    set();
    return timer;
  };
  Object.defineProperties(timer, {
    _onTimeout: { get: () => fire, set: clear },
    refresh: { value: refresh },
  });
  return set;
}

/** @param setTimeout - calls the real method `setTimeout` of the socket, session or stream */
export function withVirtualTimeout<T>(guest: Guest | undefined, owner: object, setTimeout: () => T): T {
  const key = symbolOf(owner, 'timeout')!;
  const timers = owner as Record<symbol, RealTimer | null>;
  // Node.js would use the object of the last timer again.
  if (timers[key] && isTakenOver(timers[key])) {
    timers[key]._onTimeout = null;
    timers[key] = null;
  }
  const result = setTimeout();
  if (guest && timers[key]) takeOver(guest, timers[key])();
  return result;
}

/** These classes are found late, so the method stays. For the test's own sessions it changes nothing. */
export function followTimeouts(prototypes: readonly object[]): void {
  for (const prototype of prototypes as { setTimeout(...args: unknown[]): unknown }[]) {
    const { setTimeout } = prototype;
    prototype.setTimeout = function (...args) {
      return withVirtualTimeout(currentGuest(), this, () => setTimeout.apply(this, args));
    };
  }
}

/** With `autoSelectFamily`, Node.js sets a timer for an attempt right after it has begun. */
export function adoptAttemptTimer(guest: Guest, request: object): void {
  const timers: RealTimer[] = [];
  const hook = createHook({
    init: (_id, type, _trigger, resource) => void (type === 'Timeout' && timers.push(resource as RealTimer)),
  }).enable();
  nextTick(() => {
    hook.disable();
    for (const timer of timers) if (timer._timerArgs?.includes(request)) takeOver(guest, timer)();
  });
}

interface Parser {
  readonly socket: net.Socket | null;
  readonly incoming: IncomingMessage | null;
  /** Called when a request begins. */
  [ON_MESSAGE_BEGIN]: (() => void) | null;
}
const ON_MESSAGE_BEGIN = 0;

/** The native list of the connections of an HTTP server. */
interface Connections {
  all(): Parser[];
  idle(): Parser[];
  /** Those whose request has not arrived in full. */
  active(): Parser[];
  expired(headersMs: number, requestMs: number): Parser[];
}

/** Lets `headersTimeout` and `requestTimeout` count virtual time, if the server speaks HTTP/1. */
export function followHttpLimits(guest: Guest, server: net.Server): void {
  // Node.js begins its checks at the event `listening`.
  nextTick(() => {
    const list = hidden<Connections>(server, 'http.server.connections');
    const timer = hidden<RealTimer>(server, 'http.server.connectionsCheckingInterval');
    if (list && timer?._onTimeout && !isTakenOver(timer)) check(guest, server, list, timer);
  });
}

const followers = new WeakMap<net.Server, (socket: net.Socket) => void>();

/** The timer runs only while a request is on its way, so that an idle server does not slow time down. */
function check(guest: Guest, server: net.Server, list: Connections, timer: RealTimer): void {
  const { clock } = guest.env;
  const startMs = clock.nowMs();
  const everyMs = timer._idleTimeout;
  const set = takeOver(guest, timer);
  const requests = new WeakMap<Parser, { readonly order: number; readonly beganMs: number }>();
  let count = 0;
  let isSet = false;
  const checkSoon = (): void => {
    if (!isSet) set(everyMs - ((clock.nowMs() - startMs) % everyMs));
    isSet = true;
  };
  // The native list is ordered by real time, and by addresses in memory.
  const inOrder = (name: 'all' | 'idle' | 'active'): Parser[] =>
    (Object.getPrototypeOf(list) as Connections)[name]
      .call(list)
      .sort((a, b) => (requests.get(a)?.order ?? 0) - (requests.get(b)?.order ?? 0));
  list.all = () => inOrder('all');
  list.idle = () => inOrder('idle');
  list.expired = (headersMs, requestMs) => {
    isSet = false;
    return inOrder('active').filter((parser) => {
      const { beganMs = Number.POSITIVE_INFINITY } = requests.get(parser) ?? {};
      const limitMs = parser.incoming?.complete === false ? requestMs : headersMs || requestMs;
      if (limitMs === 0 || beganMs === Number.POSITIVE_INFINITY) return false;
      const isLate = clock.nowMs() - beganMs > limitMs;
      if (isLate) requests.delete(parser);
      else checkSoon();
      return isLate;
    });
  };
  const follow = ({ parser }: net.Socket & { parser?: Parser | null }): void => {
    if (!parser) return;
    const begin = (): void => {
      requests.set(parser, { order: ++count, beganMs: clock.nowMs() });
      checkSoon();
    };
    parser[ON_MESSAGE_BEGIN] = begin;
    begin();
  };
  const event = server instanceof tls.Server ? 'secureConnection' : 'connection';
  server.off(event, followers.get(server) ?? follow).on(event, follow);
  followers.set(server, follow);
}
