/**
 * The entity that `limiter()` defines. It has tables, an alarm and an outbox, and knows nothing of shards
 * or storages. `waiters.ts` and `permit.ts` are the side of a step.
 *
 * A step that is due *asks* through its outbox, and needs no process while it waits. The limiter *grants* in
 * order, through its own outbox. The step stores that it has used the grant, so no second attempt runs with
 * it, and then begins. Its node *renews* the permit while the function runs, and *releases* it at the end.
 *
 * Renewals are not stored. A new process of the limiter gives each permit its full time again, so it is not
 * idle while one is held. A holder whose renewals go unanswered gives up 10 s before its permit returns.
 *
 * Asks and grants may come twice or late. A step releases a grant that it does not want, unless another
 * attempt may run with it.
 *
 * To count grants would not keep a rate, because after a pause many old ones begin together. So a permit
 * counts until `per` after the limiter has heard that its attempt has begun, or has taken it back.
 */
import type { Clock } from '../../platform/clock.ts';
import type { Logger } from '../../platform/logger.ts';
import type { ProcessSystem } from '../../process/index.ts';
import type { KeyParts } from '../tasks/owner.ts';
import type { Table } from '../state/table.ts';
import type { Outbox } from '../outbox/outbox.ts';
import { ASK, GRANTED, type Holder, RELEASE, RENEW, RETURNS_MS, ticketOf } from './permit.ts';

export interface Limits {
  readonly concurrency: number;
  readonly rate: { readonly count: number; readonly per: number } | undefined;
}

/** `next` numbers the waiters. `movedMs`: the last grant, or when the first one began to wait. */
export const LIMITER_STATE = { next: 0, waiting: 0, movedMs: 0 };

/** The method of `self` that makes a key a limiter. `limiter()` may be of another copy of this package. */
export const AS_LIMITER: unique symbol = Symbol.for('beamish.asLimiter') as never;

/** What a limiter uses of its `self`. */
export interface LimiterSelf {
  readonly state: typeof LIMITER_STATE;
  readonly signal: AbortSignal;
  table<Value, Key extends string | number>(name: string): Table<Value, Key>;
  alarm(at: Date, name: string): Promise<void>;
  onAlarm(handler: () => unknown): void;
}

export interface LimiterParts extends KeyParts {
  /** While it returns true, the process is neither idle nor evicted. */
  staysWhile: (() => boolean) | undefined;
}

/** What the metrics show of one key. */
export interface LimiterLoad {
  readonly name: string;
  readonly permits: number;
  readonly waiters: number;
  readonly longestWaitMs: number;
}

interface Waiter {
  readonly holder: Holder;
  readonly sinceMs: number;
}

/** A permit that is held, or else the time since which one counts against the rate. */
type StoredPermit = Holder | number;

/** So many of the first waiters are in memory. */
const FRONT = 256;
const GRANTS_PER_COMMIT = 1_000;
const STANDSTILL_MS = 600_000;
/** A limiter with waiters wakes this often, so that its host counts them, also after a failover. */
const AWAKE_MS = 60_000;
const NAMED_HOLDERS = 5;

const firstOf = <T>(map: Map<string, T>): T | undefined => map.values().next().value;

const nameOf = ({ address, task, label }: Holder): string =>
  `the step "${label}" of the task "${task}" of ${address}`;

class Limiter {
  readonly #self: LimiterSelf;
  readonly #limits: Limits;
  readonly #name: string;
  readonly #address: string;
  readonly #outbox: Outbox;
  readonly #logger: Logger;
  readonly #clock: Clock;
  readonly #nowMs: () => number;
  readonly #queue: Table<Waiter, number>;
  /** By ticket, as are the next three: the place in the queue. */
  readonly #places: Table<number>;
  readonly #permits: Table<StoredPermit>;
  /** The one that was renewed longest ago, by the clock of this node, comes first. */
  readonly #held = new Map<string, { readonly holder: Holder; heardMs: number; hasBegun: boolean }>();
  /** Since when the permits count whose attempts have begun, in order. */
  readonly #counting = new Map<string, number>();
  /** How many of the held permits are not known to have begun. They count too. */
  #unbegun = 0;
  #front: { readonly key: number; readonly value: Waiter }[] = [];
  /** As `self.state.waiting`, for code outside of handlers. */
  #waiting = 0;
  #alarmMs = Number.POSITIVE_INFINITY;

  constructor(self: LimiterSelf, parts: KeyParts, limits: Limits) {
    this.#self = self;
    this.#limits = limits;
    this.#name = parts.life.definition.name;
    this.#address = parts.fullKey;
    this.#outbox = parts.outbox;
    this.#logger = parts.life.process.system.logger;
    this.#clock = parts.life.process.system.clock;
    this.#nowMs = () => parts.nowMs;
    this.#queue = self.table('queue');
    this.#places = self.table('places');
    this.#permits = self.table('permits');
  }

  async start(): Promise<void> {
    const all = await this.#permits.list();
    const timeOf = ({ value }: (typeof all)[number]): number => (typeof value === 'number' ? value : 0);
    for (const { key, value } of all.sort((one, other) => timeOf(one) - timeOf(other)))
      if (typeof value === 'number') this.#counting.set(key, value);
      else this.#hold(key, value);
    // A deploy may have raised the limits.
    await this.advance();
  }

  get load(): LimiterLoad {
    const sinceMs = this.#front[0]?.value.sinceMs;
    const longestWaitMs = sinceMs === undefined ? 0 : Math.max(0, this.#nowMs() - sinceMs);
    return { name: this.#name, permits: this.#held.size, waiters: this.#waiting, longestWaitMs };
  }

  // ---- The methods ----

  /**
   * @param isRepeat - whether the step has waited for long. With `isCopy`, this very ask may have come before
   */
  async ask(holder: Holder, isRepeat: boolean, isCopy: boolean): Promise<void> {
    const [{ state }, ticket] = [this.#self, ticketOf(holder)];
    if (this.#held.has(ticket)) return;
    if ((isRepeat || isCopy) && (await this.#places.get(ticket)) !== undefined) return;
    if (isRepeat) this.#logUnknown(holder);
    this.#expire();
    if (state.waiting === 0) state.movedMs = this.#nowMs();
    if (state.waiting === 0 && this.#hasRoom) {
      this.#grant(holder);
      return this.#setAlarm();
    }
    const row = { key: state.next++, value: { holder, sinceMs: this.#nowMs() } };
    if (this.#front.length === state.waiting && state.waiting < FRONT) this.#front.push(row);
    state.waiting += 1;
    this.#queue.set(row.key, row.value);
    this.#places.set(ticket, row.key);
    await this.advance();
  }

  /** Returns whether the permit is still held. Only a start may change the alarm. */
  renew(ticket: string, hasBegun: boolean): boolean {
    const held = this.#held.get(ticket);
    if (held === undefined) return false;
    this.#held.delete(ticket);
    this.#held.set(ticket, Object.assign(held, { heardMs: this.#clock.nowMs() }));
    if (!hasBegun || held.hasBegun) return true;
    this.#begun(ticket);
    this.#setAlarm();
    return true;
  }

  /** Also for a step that leaves the queue. */
  async release(ticket: string, mayHaveBegun: boolean): Promise<void> {
    if (this.#held.has(ticket)) this.#takeBack(ticket, mayHaveBegun);
    else if (this.#self.state.waiting > 0) {
      const place = await this.#places.get(ticket);
      if (place !== undefined) this.#unqueue(place, ticket);
    }
    await this.advance();
  }

  rang(): Promise<void> {
    this.#alarmMs = Number.POSITIVE_INFINITY;
    return this.advance();
  }

  // ---- Permits ----

  get #hasRoom(): boolean {
    return this.#held.size < this.#limits.concurrency && !this.#isAtRate;
  }

  /** The clock leaves out fractions of a millisecond. */
  get #countsForMs(): number {
    return (this.#limits.rate?.per ?? 0) + 1;
  }

  get #isAtRate(): boolean {
    return this.#unbegun + this.#counting.size >= (this.#limits.rate?.count ?? Infinity);
  }

  #hold(ticket: string, holder: Holder): void {
    this.#held.set(ticket, { holder, heardMs: this.#clock.nowMs(), hasBegun: false });
    this.#unbegun += 1;
  }

  #grant(holder: Holder): void {
    const [ticket, atMs] = [ticketOf(holder), this.#nowMs()];
    // An ask that has come twice.
    if (this.#held.has(ticket) || this.#counting.has(ticket)) return;
    this.#hold(ticket, holder);
    this.#permits.set(ticket, holder);
    this.#self.state.movedMs = atMs;
    const grant = { limiter: this.#address, atMs, hasRate: this.#limits.rate !== undefined };
    this.#outbox.signalWithCommit(holder.address, GRANTED, [holder, grant]);
  }

  #begun(ticket: string): void {
    this.#held.get(ticket)!.hasBegun = true;
    this.#unbegun -= 1;
    if (this.#limits.rate !== undefined) this.#counting.set(ticket, this.#nowMs());
  }

  #takeBack(ticket: string, mayHaveBegun: boolean): void {
    const held = this.#held.get(ticket)!;
    if (!held.hasBegun && mayHaveBegun) this.#begun(ticket);
    if (!held.hasBegun) this.#unbegun -= 1;
    this.#held.delete(ticket);
    const sinceMs = this.#counting.get(ticket);
    if (sinceMs === undefined) this.#permits.delete(ticket);
    else this.#permits.set(ticket, sinceMs);
  }

  #expire(): void {
    const nowMs = this.#nowMs();
    for (const [ticket, { heardMs }] of this.#held) {
      if (heardMs + RETURNS_MS > this.#clock.nowMs()) break;
      this.#takeBack(ticket, true);
    }
    for (const [ticket, sinceMs] of this.#counting) {
      if (sinceMs + this.#countsForMs > nowMs) break;
      this.#counting.delete(ticket);
      if (!this.#held.has(ticket)) this.#permits.delete(ticket);
    }
  }

  // ---- The queue ----

  #unqueue(place: number, ticket: string): void {
    const at = this.#front.findIndex(({ key }) => key === place);
    if (at >= 0) this.#front.splice(at, 1);
    this.#queue.delete(place);
    this.#places.delete(ticket);
    this.#self.state.waiting -= 1;
  }

  /** Grants what the limits allow. */
  async advance(): Promise<void> {
    const { state } = this.#self;
    this.#expire();
    for (let grants = 0; state.waiting > 0; grants += 1) {
      if (this.#front.length === 0) this.#front = await this.#queue.list({ limit: FRONT });
      if (!this.#hasRoom || grants === GRANTS_PER_COMMIT) break;
      const { key, value } = this.#front[0]!;
      this.#unqueue(key, ticketOf(value.holder));
      this.#grant(value.holder);
    }
    this.#waiting = state.waiting;
    this.#setAlarm();
    if (state.waiting > 0 && this.#nowMs() - state.movedMs >= STANDSTILL_MS) this.#logStandstill();
  }

  /** Only waiters need to know that a permit counts no more. */
  #setAlarm(): void {
    const hasWaiters = this.#self.state.waiting > 0;
    if (!hasWaiters && this.#held.size === 0) return;
    const leftMs = (firstOf(this.#held)?.heardMs ?? Infinity) + RETURNS_MS - this.#clock.nowMs();
    const returnsMs = this.#nowMs() + Math.ceil(leftMs);
    const countsMs =
      hasWaiters && this.#isAtRate ? (firstOf(this.#counting) ?? Infinity) + this.#countsForMs : Infinity;
    const atMs =
      hasWaiters && this.#hasRoom ? this.#nowMs() : Math.min(returnsMs, countsMs, this.#nowMs() + AWAKE_MS);
    if (atMs >= this.#alarmMs) return;
    this.#alarmMs = atMs;
    void this.#self.alarm(new Date(atMs), 'limiter');
  }

  #logUnknown(holder: Holder): void {
    const line = `the limiter ${this.#address} does not know ${nameOf(holder)}, which has waited for an hour or more, and queues it now. If the limiter had a host all that time, its stored key was lost: check its storage`;
    this.#logger.oncePerHour('process', `unknown waiters of ${this.#name}`, line, 'warn');
  }

  /** To wait long for a rate is ordinary. */
  #logStandstill(): void {
    if (this.#held.size < this.#limits.concurrency) return;
    const holders = [...this.#held.values()].map(({ holder }) => holder);
    const named = holders.slice(0, NAMED_HOLDERS).map(nameOf);
    const more = holders.length > NAMED_HOLDERS ? `, and ${holders.length - NAMED_HOLDERS} more` : '';
    const line = `the limiter ${this.#address} has granted nothing for ten minutes, and its queue has a length of ${this.#waiting}. Its permits are held by ${named.join(', ')}${more}. Unless they just take that long: a permit returns only when its function ends, also after a timeout or a removal. So give these steps a timeout, make their functions end when their signal aborts, and let none wait for work that needs the same limiter`;
    this.#logger.oncePerHour('process', `standstill of ${this.#address}`, line, 'warn');
  }
}

/** The keys that run, by node. */
const running = new WeakMap<ProcessSystem, Set<Limiter>>();

export const limiterLoads = (system: ProcessSystem): LimiterLoad[] =>
  Array.from(running.get(system) ?? [], ({ load }) => load);

/** The setup of a limiter. Returns its methods. */
export async function startLimiter(self: LimiterSelf, parts: LimiterParts, limits: Limits): Promise<object> {
  const limiter = new Limiter(self, parts, limits);
  // Each new process would give the permit of a dead holder its full time again.
  parts.staysWhile = () => limiter.load.permits > 0;
  const { system } = parts.life.process;
  const all = running.get(system) ?? new Set();
  running.set(system, all.add(limiter));
  self.signal.addEventListener('abort', () => all.delete(limiter));
  self.onAlarm(() => limiter.rang());
  await limiter.start();
  return {
    [ASK]: (holder: Holder, isRepeat: boolean, isCopy: boolean) => limiter.ask(holder, isRepeat, isCopy),
    [RENEW]: (ticket: string, hasBegun: boolean) => limiter.renew(ticket, hasBegun),
    [RELEASE]: (ticket: string, mayHaveBegun: boolean) => limiter.release(ticket, mayHaveBegun),
  };
}
