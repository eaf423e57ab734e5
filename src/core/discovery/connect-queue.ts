/**
 * Decides which node discovery connects or reconnects to next, and when. It has no clock and no sockets:
 * `Discovery` passes the time and reports the result of each attempt.
 *
 * - A name never has two attempts at a time.
 * - After a failure, the name waits for a backoff that doubles each time. It is retried only if a strategy
 *   has found it again in the meantime. So the attempts end when a node is gone.
 * - While a node is away, its backoff stays short: an attempt disturbs nobody, and the node should be
 *   connected soon after its return.
 * - When a node has restarted, its earlier failures do not count.
 *
 * Anybody on the network can send forged names. So the table has a fixed size, and three rules make sure that
 * this node still connects to real nodes:
 * 1. All source addresses are treated equally: the next name comes from the address with the fewest attempts
 *    under way. Of the names from such addresses, a name that was found at least twice comes first.
 * 2. If the table is full, a new name can replace a random name whose source address has at least two more
 *    names in the table than the address of the new name.
 * 3. A refused name is remembered. If it is found again, as the name of a real node is, it can replace a name
 *    that was found only once.
 *
 * Forged names that are repeated, each from its own address, can still delay a node for minutes. The option
 * `seal` of `gossip()` prevents this.
 */
import type { Limits } from '../platform/limits.ts';
import { backoffMs } from '../platform/wait.ts';
import type { Whereabouts } from './strategy.ts';

export const FIRST_BACKOFF_MS = 500;
export const LONGEST_BACKOFF_MS = 60_000;
/** The longest backoff for a node that is away. It ends before the next poll of a strategy. */
export const AWAY_BACKOFF_MS = 4_000;
/**
 * If no attempt has ended for this long, the oldest attempts no longer count against
 * `limits.connectAttempts`. Otherwise attempts with forged names, which get no answer, would block real
 * nodes.
 */
export const SLOW_MS = 500;
/** A connection that is lost sooner than this counts as one more failure. */
export const STABLE_MS = 10_000;
/** The failures of a name are forgotten if it is not found for this long after its backoff. */
export const FORGET_MS = 2 * LONGEST_BACKOFF_MS;
const NEVER = Number.POSITIVE_INFINITY;
/** How many refused names are remembered. Their hashes take 256 KiB. This must be a power of two. */
const REFUSED = 2 ** 16;

/**
 * `ready`: call `take`. `wait`: the name is in the table, and `tryAtMs` says when to call `take`. `too_many`:
 * the table is full.
 */
type Offer = 'ready' | 'wait' | 'too_many';

interface Origin {
  /** The topology (a strategy with a name) that found the node first. */
  readonly topology: string;
  readonly whereabouts?: Whereabouts | undefined;
}

/** `from` is empty for names that no other machine has sent, for example names in a list. */
type Source = { readonly from: string; held: number; trying: number };

export interface MissingNode {
  readonly name: string;
  readonly origin: Origin;
  readonly phase: Entry['phase'];
  readonly error: unknown;
  readonly foundAtMs: number;
}

interface Entry {
  readonly name: string;
  readonly source: Source;
  origin: Origin;
  phase: 'new' | 'trying' | 'failed' | 'up';
  failures: number;
  /** The failures that were not caused by a node that is away. */
  refusals: number;
  creation: number | undefined;
  /** How often the name was found since the last attempt began. */
  found: number;
  /** The set in which the name waits for its next attempt. */
  waitsIn: Set<Entry> | undefined;
  foundAtMs: number;
  triedAtMs: number;
  retryAtMs: number;
  stableAtMs: number;
  /** Whether the node has restarted since the attempt began. */
  hasRestarted: boolean;
  error: unknown;
}

export class ConnectQueue {
  readonly #limits: Limits;
  readonly #between: (min: number, max: number) => number;
  readonly #entries = new Map<string, Entry>();
  /** The names that wait for an attempt. Those found at least twice since their last attempt come first. */
  readonly #waiting = [new Set<Entry>(), new Set<Entry>()] as const;
  /** The latest attempt is the last. */
  readonly #trying = new Set<Entry>();
  #endedAtMs = -NEVER;
  readonly #sources = new Map<string, Source>();
  #refused: Int32Array | undefined;
  /** Counts the new names tried in the second that began at `#secondMs`. */
  #newTried = 0;
  #secondMs = -NEVER;

  constructor(limits: Limits, between: (min: number, max: number) => number) {
    this.#limits = limits;
    this.#between = between;
  }

  get size(): number {
    return this.#entries.size;
  }

  get trying(): number {
    return this.#trying.size;
  }

  missing(): MissingNode[] {
    return [...this.#entries.values()].filter(({ phase }) => phase !== 'up');
  }

  failures(name: string): number {
    return this.#entries.get(name)?.failures ?? 0;
  }

  isTrying(name: string): boolean {
    return this.#entries.get(name)?.phase === 'trying';
  }

  /** Whether the node's connection has ended, and no strategy has found the node since. */
  isLost(name: string): boolean {
    const entry = this.#entries.get(name);
    return entry?.phase === 'failed' && entry.error === undefined && entry.found === 0;
  }

  originOf(name: string): Origin | undefined {
    return this.#entries.get(name)?.origin;
  }

  offer(name: string, nowMs: number, origin: Origin = { topology: '' }): Offer {
    let entry = this.#entries.get(name);
    // `Discovery` offers only nodes that are not connected. So if the queue still counts this node as
    // connected, the loss of that connection was not reported yet.
    if (entry?.phase === 'up') {
      this.down(name, nowMs);
      entry = this.#entries.get(name);
    }
    if (entry === undefined) entry = this.#admit(name, nowMs, origin);
    else this.#foundAgain(entry, nowMs, origin);
    if (entry === undefined) return 'too_many';
    this.#sort(entry);
    return (this.#tryAtMs(entry) ?? NEVER) <= nowMs ? 'ready' : 'wait';
  }

  #foundAgain(entry: Entry, nowMs: number, origin: Origin): void {
    const { port, creation, aliases } = origin.whereabouts ?? {};
    // A restarted node may have another port or address.
    if (port !== undefined || aliases !== undefined)
      entry.origin = { ...entry.origin, whereabouts: origin.whereabouts };
    const hasRestarted =
      creation !== undefined && entry.creation !== undefined && creation !== entry.creation;
    const isForgotten = entry.found === 0 && nowMs - entry.retryAtMs >= FORGET_MS;
    entry.creation = creation ?? entry.creation;
    entry.found++;
    entry.foundAtMs = nowMs;
    entry.hasRestarted ||= hasRestarted;
    if (hasRestarted || isForgotten) {
      entry.failures = entry.refusals = 0;
      entry.retryAtMs = nowMs;
    }
  }

  /** The caller reports the result of each name with `succeeded`, `failed` or `dropped`. */
  take(nowMs: number): string[] {
    if (nowMs - this.#secondMs >= 1_000) {
      this.#secondMs = nowMs;
      this.#newTried = 0;
    }
    const taken: string[] = [];
    for (let entry = this.#next(nowMs); entry !== undefined; entry = this.#next(nowMs)) {
      if (entry.phase === 'new') this.#newTried++;
      this.#trying.add(entry);
      entry.source.trying++;
      entry.triedAtMs = nowMs;
      entry.phase = 'trying';
      entry.found = 0;
      this.#sort(entry);
      entry.hasRestarted = false;
      taken.push(entry.name);
    }
    return taken;
  }

  /**
   * Returns when `take` can first return this name, or undefined if it waits for no attempt. Unlike
   * `wakeAtMs`, this ignores the other names, because it is called whenever a name is found again.
   */
  tryAtMs(name: string): number | undefined {
    const entry = this.#entries.get(name);
    return entry && this.#tryAtMs(entry);
  }

  #tryAtMs(entry: Entry): number | undefined {
    return entry.waitsIn && Math.max(this.#dueMs(entry), this.#freeAtMs);
  }

  /** Returns when to call `take` next, or undefined if there is nothing to do until the next event. */
  wakeAtMs(): number | undefined {
    const freeAtMs = this.#freeAtMs;
    let dueMs = NEVER;
    for (const waiting of this.#waiting)
      for (const entry of waiting) {
        dueMs = Math.min(dueMs, this.#dueMs(entry));
        if (dueMs <= freeAtMs) return freeAtMs;
      }
    return dueMs === NEVER ? undefined : dueMs;
  }

  succeeded(name: string, nowMs: number): void {
    this.#endedAtMs = nowMs;
    const entry = this.#settle(name, 'up');
    entry.stableAtMs = nowMs + STABLE_MS;
    // A strategy may have found the name again during this attempt. That must not cause a reconnect when this
    // connection is lost.
    entry.found = 0;
    entry.error = undefined;
  }

  /**
   * Returns the backoff until the next attempt, in ms.
   * @param isAway - whether no node has answered
   */
  failed(name: string, nowMs: number, error?: unknown, isAway = false): number {
    this.#endedAtMs = nowMs;
    const entry = this.#settle(name, 'failed');
    entry.error = error;
    // If the node has restarted since the attempt began, the failure says nothing about the new start.
    return entry.hasRestarted ? 0 : this.#backOff(entry, nowMs, isAway);
  }

  /** Reports that a name from `take` was not tried. */
  dropped(name: string): void {
    this.#settle(name, 'up');
    this.forget(name);
  }

  down(name: string, nowMs: number): void {
    const entry = this.#entries.get(name);
    if (entry?.phase !== 'up') return;
    if (nowMs >= entry.stableAtMs) this.forget(name);
    else this.#backOff(entry, nowMs);
  }

  /** Removes a name, unless it has an attempt under way. */
  forget(name: string): void {
    const entry = this.#entries.get(name);
    if (entry === undefined || entry.phase === 'trying') return;
    entry.waitsIn?.delete(entry);
    this.#entries.delete(name);
    if (--entry.source.held === 0) this.#sources.delete(entry.source.from);
  }

  /** Returns undefined if the table is full. */
  #admit(name: string, nowMs: number, origin: Origin): Entry | undefined {
    const { from = '', creation } = origin.whereabouts ?? {};
    const isFull = this.size >= this.#limits.connectQueueNames;
    const isAgain = isFull && this.#wasRefused(name);
    if (isFull && !this.#makeRoom(from, isAgain)) return undefined;
    const source = this.#sources.get(from) ?? { from, held: 0, trying: 0 };
    source.held++;
    this.#sources.set(from, source);
    const entry: Entry = {
      name,
      source,
      origin,
      phase: 'new',
      failures: 0,
      refusals: 0,
      creation,
      found: isAgain ? 2 : 1,
      waitsIn: undefined,
      foundAtMs: nowMs,
      triedAtMs: nowMs,
      retryAtMs: nowMs,
      stableAtMs: nowMs,
      hasRestarted: false,
      error: undefined,
    };
    this.#entries.set(name, entry);
    return entry;
  }

  /** Must be called when `phase` or `found` has changed. */
  #sort(entry: Entry): void {
    const { phase, found, waitsIn } = entry;
    const isWaiting = (phase === 'new' || phase === 'failed') && found > 0;
    const next = isWaiting ? this.#waiting[found > 1 ? 0 : 1] : undefined;
    if (next === waitsIn) return;
    waitsIn?.delete(entry);
    next?.add(entry);
    entry.waitsIn = next;
  }

  /**
   * Removes a name that was not found again since its last attempt, or else a random name if rule 2 or 3 at
   * the top of this file allows it.
   */
  #makeRoom(from: string, isAgain: boolean): boolean {
    const removable = [...this.#entries.values()].filter(({ phase }) => phase !== 'trying');
    if (removable.length === 0) return false;
    const unwanted = removable.find(({ found }) => found === 0);
    const { name, source, found } = unwanted ?? removable[this.#between(0, removable.length - 1)]!;
    const holdsMore = source.from !== '' && source.held > (this.#sources.get(from)?.held ?? 0) + 1;
    if (found > 0 && !holdsMore && !(isAgain && found === 1)) return false;
    this.forget(name);
    return true;
  }

  /** Remembers the name by its FNV-1a hash. Hashes may overwrite each other. */
  #wasRefused(name: string): boolean {
    this.#refused ??= new Int32Array(REFUSED);
    let hash = 0x811c_9dc5;
    for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x0100_0193);
    const at = (hash ^ (hash >>> 16)) & (REFUSED - 1);
    const isKnown = this.#refused[at] === hash;
    this.#refused[at] = hash;
    return isKnown;
  }

  #next(nowMs: number): Entry | undefined {
    if (this.#freeAtMs > nowMs) return undefined;
    let next: Entry | undefined;
    let least = NEVER;
    for (const [best, waiting] of this.#waiting.entries())
      for (const entry of waiting) {
        if (least <= best) break;
        const rank = 2 * entry.source.trying + best;
        if (rank < least && this.#dueMs(entry) <= nowMs) [next, least] = [entry, rank];
      }
    return next;
  }

  /** The time from which `limits.connectAttempts` allows one more attempt. */
  get #freeAtMs(): number {
    const { connectAttempts } = this.#limits;
    if (this.#trying.size < connectAttempts) return -NEVER;
    const { triedAtMs } = [...this.#trying].at(-connectAttempts)!;
    return Math.max(triedAtMs, this.#endedAtMs) + SLOW_MS;
  }

  #dueMs({ phase, retryAtMs }: Entry): number {
    const isLimited = phase === 'new' && this.#newTried >= this.#limits.newNamesPerSecond;
    return isLimited ? this.#secondMs + 1_000 : retryAtMs;
  }

  #settle(name: string, phase: 'failed' | 'up'): Entry {
    const entry = this.#entries.get(name);
    if (entry?.phase !== 'trying') throw new Error(`${name} is not being tried`);
    this.#trying.delete(entry);
    entry.phase = phase;
    entry.source.trying--;
    this.#sort(entry);
    return entry;
  }

  #backOff(entry: Entry, nowMs: number, isAway = false): number {
    entry.phase = 'failed';
    entry.failures++;
    const mostMs = isAway
      ? backoffMs(entry.failures, FIRST_BACKOFF_MS, AWAY_BACKOFF_MS)
      : backoffMs(++entry.refusals, FIRST_BACKOFF_MS, LONGEST_BACKOFF_MS);
    // Half of the pause is random. Otherwise nodes that have failed together would also retry together.
    const pauseMs = this.#between(Math.ceil(mostMs / 2), mostMs);
    // An attempt that has waited for a timeout was a pause already.
    entry.retryAtMs = Math.max(nowMs, (isAway ? entry.triedAtMs : nowMs) + pauseMs);
    return entry.retryAtMs - nowMs;
  }
}
