/** Which users count as the same, what each has on this node, and how to disconnect one on all nodes. */
import { hash } from 'node:crypto';
import { isPlain, show, wrongOption } from '../../core/checks.ts';
import { ConnectionError } from '../../core/errors.ts';
import { delay } from '../../core/platform/wait.ts';
import { At } from '../../core/process/index.ts';
import { atom } from '../../core/term/atom.ts';
import type { Runtime } from '../../runtime.ts';
import { markOf } from '../browser/status.ts';
import type { Page } from './page.ts';

/** How long `disconnect` waits for another node. */
const CONFIRM_MS = 5_000;
const RETRY_MS = 100;
const BURST_MS = 1_000;
/** Sums of fractions of a second are not exact. */
const ROUNDING_MS = 1e-4;

/** What tells a user from others: its `id`, or else the whole value. */
export const idOf = (user: unknown): unknown => (user as { readonly id?: unknown } | undefined)?.id ?? user;

const isBlank = (value: unknown): boolean =>
  value === undefined || value === null || value === false || value === '' || Number.isNaN(value);

/** Whether `authorize` refuses a browser by returning this value. */
export const isNobody = (user: unknown): boolean =>
  isBlank(user) || (typeof user === 'object' && 'id' in user! && isBlank(user.id));

const sorted = (_name: string, value: unknown): unknown =>
  isPlain(value) ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value;

/** The same string for the same user, in whatever order its fields are. @param user - a JSON value */
export const identityOf = (user: unknown): string => JSON.stringify(idOf(user), sorted);

/** The hash keeps a tag short. It does not hide a value that can be guessed, but only its user gets it. */
export const tagOf = (text = ''): string => hash('sha256', text, 'base64url').slice(0, 8);

/** The `id` in `hello`. It is empty for a user without an `id`. */
export const userTagOf = (user: unknown): string => (idOf(user) === user ? '' : tagOf(identityOf(user)));

/** What the option `user` of a hook must match. */
export function userMarkOf(user: unknown): string {
  const id = idOf(user);
  return markOf(typeof id === 'object' ? tagOf(identityOf(user)) : id);
}

/** What one user has on this node. */
export class Usage {
  connections = 0;
  calls = 0;
  streams = 0;
  /** Calls of `allow` that have not returned, also for calls that were cancelled. */
  checks = 0;
  /** Also those that have closed, until their last call has ended. */
  readonly pages = new Set<Page>();
  /** The token bucket of `limits.callsPerSecond` is full again at this time. */
  #fullAtMs = Number.NEGATIVE_INFINITY;

  /** Counts a call and returns 0, or returns in how many milliseconds the rate admits one. */
  takeCall(perSecond: number, nowMs: number): number {
    const fullAtMs = Math.max(this.#fullAtMs, nowMs) + 1_000 / perSecond;
    const waitMs = fullAtMs - nowMs - BURST_MS - ROUNDING_MS * Math.min(perSecond, 1_000);
    if (waitMs > 0) return Math.ceil(waitMs);
    this.#fullAtMs = fullAtMs;
    return 0;
  }

  /** Whether a new `Usage` would do the same. */
  isIdle(nowMs: number): boolean {
    return this.pages.size === 0 && this.checks === 0 && this.#fullAtMs <= nowMs;
  }
}

/** Asks the connected nodes, and those whose connection has broken while they may still run. */
export async function disconnectUser(runtime: Runtime, user: unknown): Promise<void> {
  const identity = identityOf(checkUser(user));
  runtime.disconnectUser(identity);
  const watch = runtime.peerWatch!;
  const connected = [...runtime.connections.all()].filter(({ isBeamish }) => isBeamish);
  const watched = watch.peers.filter((node) => !watch.hasParted(node));
  const nodes = [...new Set([...connected.map(({ peerName }) => peerName), ...watched])];
  const confirmed = await Promise.all(nodes.map((node) => disconnectAt(runtime, node, identity)));
  const failed = nodes.filter((_node, at) => !confirmed[at]);
  if (failed.length === 0) return;
  const { stopping, node } = runtime.processes;
  const advice = stopping ? `on a node that runs, because ${node} has stopped` : 'again until it resolves';
  throw new ConnectionError(
    `disconnect() has got no confirmation from ${failed.join(', ')}, so the user may still have connections there. Call disconnect() ${advice}`,
  );
}

/**
 * Asks the process `beamish` of a node, which also answers during a drain. Returns whether the node has
 * confirmed or ended. A node that was silent still gets the request if its connection recovers.
 */
async function disconnectAt(runtime: Runtime, node: string, identity: string): Promise<boolean> {
  const { processes } = runtime;
  const { clock } = runtime.env;
  const watch = runtime.peerWatch!;
  const wasWatched = watch.isWatched(node);
  const to = new At(node, atom('beamish'));
  const untilMs = clock.nowMs() + CONFIRM_MS;
  for (let timeout = CONFIRM_MS; timeout > 0; timeout = Math.floor(untilMs - clock.nowMs())) {
    try {
      await processes.ask(processes.outside, to, 'disconnectUser', [identity], { timeout });
      return true;
    } catch {
      // Meanwhile, the watch repairs the connection, or learns that the node has ended.
      await delay(clock, RETRY_MS);
    }
    if (!wasWatched || watch.hasParted(node)) return false;
    if (!watch.isWatched(node)) return true;
  }
  return false;
}

/** Returns the user as `authorize` would have stored it. */
function checkUser(user: unknown): unknown {
  try {
    if (!isNobody(user) && user !== true) return JSON.parse(JSON.stringify(user));
  } catch {
    // It is no JSON value.
  }
  throw wrongOption('user', 'what authorize has returned for the user, or its id', show(user));
}
