/**
 * Starts the keys of one entity that have no process when their alarms are due, at the pace of `pacer.ts`.
 * Each process reports its next time with `set`, and the host calls `tick`. *The search*
 * (`../host/storage/alarm-search.ts`) finds the other due keys in the storage, and calls `start`. This object
 * also keeps what the host must remember of a key between its processes, such as its stuck alarms.
 */
import type { Clock } from '../../../core/platform/clock.ts';
import { Mailbox } from '../../../core/process/index.ts';
import type { StoredTask } from '../../storage/formats/stored-tasks.ts';
import { BEAT_MS } from '../placement/failure-detector.ts';
import { FailingAlarms } from './failing-alarms.ts';
import type { Pacer } from './pacer.ts';

/** The search of the storage finds an alarm in time if it is this far away, which is twice its `ASK_MS`. */
const FAR_MS = 120_000;
/** With more keys in `times`, a far alarm is left to that search. */
const MAX_TIMES = 20_000;
/** The pause after a process that has crashed before its alarm could ring. A message may have caused that. */
const FIRST_PAUSE_MS = 1_000;
/** The pause if that happens again within this time. Then the setup is the likely cause. */
const LONG_PAUSE_MS = 60_000;
/**
 * After so many starts, the next one waits behind the entity's background work. Keys that start faster than
 * their alarms and steps get time slices would fill the heap.
 */
const STARTS_PER_ROUND = 250;

interface Host {
  readonly hasStorage: boolean;
  readonly clock: Clock;
  readonly pacer: Pacer;
  owns(key: string): boolean;
  hasProcess(key: string): boolean;
  start(key: string): void;
  /** Calls `go` when the entity's background work that waits now has begun. */
  afterBackground(go: () => void): void;
}

/** The writes of a key that have failed since the last result of a step was stored, and the last error. */
export interface LostWrites {
  readonly count: number;
  readonly error: unknown;
  /** The run whose result was in them, if the storage has since taken a write without that result. */
  readonly probedRun?: string;
}

/** An alarm that has ended its OS process too often. */
export interface StuckAlarm {
  readonly name: string;
  readonly dueMs: number;
}

export class AlarmStarts {
  /** The next alarm of keys that have run here, in milliseconds since 1970. Some may have moved since. */
  readonly times = new Map<string, number>();
  /**
   * Keys without a process that the search must not start. Their alarm in the storage stands for a task or an
   * alarm that is stuck here, or for a step in this host's queue of `perNode`.
   */
  readonly skipped = new Set<string>();
  /**
   * By key. A new host learns of one when it starts its key: at once if the alarm is overdue in the storage.
   * If the app has postponed it, then at its new time or at the first call.
   */
  readonly stuckAlarms = new Map<string, readonly StuckAlarm[]>();
  /** By key: the stuck sends of removed keys, which no index has. A host learns them like `stuckAlarms`. */
  readonly stuckSends = new Map<string, readonly StoredTask[]>();
  /** When this host last got shards, in milliseconds since 1970. Earlier alarms may have rung elsewhere. */
  claimedMs = Number.NEGATIVE_INFINITY;
  /** By key. `../tasks/recovery/failed-writes.ts` sets the entries. */
  readonly lostWrites = new Map<string, LostWrites>();
  readonly failing: FailingAlarms;
  readonly #host: Host;
  /** The starts that wait. Only the first is in the pacer, so the entities take turns there. */
  readonly #starts = new Mailbox<() => void>();
  #startCount = 0;
  /** The keys that `start` has put into that queue. */
  readonly #starting = new Set<string>();
  /** The keys whose start has failed lately, with the end of their pause on the node's clock. */
  readonly #pauses = new Map<string, number>();
  #isWalking = false;

  constructor(host: Host) {
    this.#host = host;
    this.failing = new FailingAlarms(host.clock);
  }

  /** Notes when the key next needs a process. @param isSkipped - whether the key belongs in `skipped` */
  set(key: string, atMs: number | undefined, isSkipped = false): void {
    if (isSkipped) this.skipped.add(key);
    else if (this.skipped.size > 0) this.skipped.delete(key);
    // The search does not start a skipped key, which is always overdue in the storage.
    const isSearched = !isSkipped && !this.stuckAlarms.has(key);
    if (atMs === undefined || (isSearched && this.#isLeftToSearch(atMs))) this.times.delete(key);
    else this.times.set(key, atMs);
  }

  #isLeftToSearch(atMs: number): boolean {
    const { hasStorage, clock } = this.#host;
    return hasStorage && this.times.size >= MAX_TIMES && atMs > clock.wallMs() + FAR_MS;
  }

  /** Called when a process that no message has started crashes before an alarm has rung in it. */
  startFailed(key: string): void {
    const { clock } = this.#host;
    if ((this.times.get(key) ?? Number.POSITIVE_INFINITY) > clock.wallMs() + BEAT_MS) return;
    const pauseMs = this.#pauses.has(key) ? LONG_PAUSE_MS : FIRST_PAUSE_MS;
    this.#pauses.set(key, clock.nowMs() + pauseMs);
    this.times.set(key, clock.wallMs() + pauseMs + BEAT_MS);
  }

  /** Called when an alarm rings, so that earlier crashes do not count any more. */
  startSucceeded(key: string): void {
    this.#pauses.delete(key);
  }

  /** Called when this host has got shards or new code. */
  claimed(isClaimed: (key: string) => boolean): void {
    this.claimedMs = this.#host.clock.wallMs();
    // Another host may have changed these keys since they were here.
    for (const key of this.skipped) if (isClaimed(key)) this.skipped.delete(key);
    for (const key of this.#pauses.keys()) if (isClaimed(key)) this.#pauses.delete(key);
  }

  /** Called once a second. */
  tick(): void {
    const { owns, clock } = this.#host;
    if (!this.#isWalking) this.#walk(this.#startDue());
    for (const key of this.failing.keys()) if (!owns(key)) this.failing.forget(key, () => true);
    for (const key of this.lostWrites.keys()) if (!owns(key)) this.lostWrites.delete(key);
    for (const key of this.stuckAlarms.keys()) if (!owns(key)) this.stuckAlarms.delete(key);
    for (const key of this.stuckSends.keys()) if (!owns(key)) this.stuckSends.delete(key);
    for (const [key, endMs] of this.#pauses)
      if (endMs + LONG_PAUSE_MS < clock.nowMs()) this.#pauses.delete(key);
  }

  #add(start: () => void): void {
    this.#starts.push(start);
    if (this.#starts.length === 1) this.#askForTurn();
  }

  #askForTurn(): void {
    const ask = (): void => this.#host.pacer.add('alarms', 'start', this.#startNext);
    this.#startCount += 1;
    if (this.#startCount % STARTS_PER_ROUND === 0) this.#host.afterBackground(ask);
    else ask();
  }

  readonly #startNext = (): void => {
    try {
      this.#starts.at(0)!();
    } finally {
      this.#starts.shift();
      if (this.#starts.length > 0) this.#askForTurn();
    }
  };

  /** Queues each part of `starts` up to its next `yield`, when the part before it has run. */
  #walk(starts: Iterator<void>): void {
    if (!starts.next().done) this.#add(() => this.#walk(starts));
  }

  /** The process sets its own timer, so it starts a tick early. */
  *#startDue(): Generator<void> {
    const soonMs = this.#host.clock.wallMs() + BEAT_MS;
    this.#isWalking = true;
    for (const [key, atMs] of this.times) {
      if (atMs > soonMs || !this.#isNeeded(key)) continue;
      yield;
      if (this.#isNeeded(key)) this.#host.start(key);
    }
    this.#isWalking = false;
  }

  start(key: string): void {
    if (this.#starting.has(key) || this.skipped.has(key) || !this.#isNeeded(key)) return;
    if (this.#pauses.get(key)! > this.#host.clock.nowMs()) return;
    this.#starting.add(key);
    this.#add(() => {
      this.#starting.delete(key);
      if (this.#isNeeded(key)) this.#host.start(key);
    });
  }

  /** Resolves when the starts that wait now have begun. */
  started(): Promise<void> {
    return new Promise((resolve) => this.#add(resolve));
  }

  /** How long `tick` has no key to start. */
  get idleMs(): number {
    let firstMs = Number.POSITIVE_INFINITY;
    for (const [key, atMs] of this.times) if (atMs < firstMs && this.#isNeeded(key)) firstMs = atMs;
    return firstMs - BEAT_MS - this.#host.clock.wallMs();
  }

  /** Whether only a search of the storage would start this key for its alarm. */
  awaits(key: string): boolean {
    return !this.times.has(key) && !this.skipped.has(key) && this.#isNeeded(key);
  }

  #isNeeded(key: string): boolean {
    return !this.#host.hasProcess(key) && this.#host.owns(key);
  }
}
