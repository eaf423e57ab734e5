/**
 * Stops the processes of one entity that have had no message for its `idleTimeout`, or that the budget of the
 * OS process evicts before that (`key-budget.ts`).
 *
 * A *walk* looks at all processes. Up to 1,000 keys, one begins each second. With more keys, walks are rarer,
 * so a key stops up to 10 s late, and at most a tenth of its `idleTimeout`. After a stream, that can double.
 */
import type { Clock } from '../../../../core/platform/clock.ts';
import { isBusy, type ProcessSystem } from '../../../../core/process/index.ts';
import { BEAT_MS } from '../../placement/failure-detector.ts';
import type { KeyBudget } from './key-budget.ts';
import type { KeyHost } from './key-host.ts';
import type { KeyProcess } from './key-process.ts';

/** While stops wait in the pacer, each start makes this many of them, so they keep up on a busy storage. */
const STOPS_PER_START = 2;

/** The time between the starts of two walks: for each key, at most, and at most of the `idleTimeout`. */
const PERIOD = { msPerKey: 1, longestMs: 10_000, longestShare: 0.1 } as const;

const MORE_HEAP = 'Give the OS process more heap (node --max-old-space-size), or add nodes';

const megabytes = (bytes: number): string => `${Math.round(bytes / 2 ** 20)} MiB`;

interface Entity extends Pick<KeyHost, 'definition' | 'storage' | 'pacer'> {
  readonly keys: { readonly machines: ReadonlyMap<string, unknown> };
  keyProcesses(): Iterable<KeyProcess>;
  keyProcessOf(key: string): KeyProcess | undefined;
}

export class IdleStops {
  readonly budget: KeyBudget;
  readonly #entity: Entity;
  readonly #system: ProcessSystem;
  readonly #clock: Clock;
  /** The stops of the last walk that are still to make. Both the pacer and `started` advance it. */
  #walk: Generator<void, void, boolean | undefined> | undefined;
  #nextWalkMs = Number.NEGATIVE_INFINITY;

  constructor(entity: Entity, system: ProcessSystem, budget: KeyBudget) {
    this.budget = budget;
    this.#entity = entity;
    this.#system = system;
    this.#clock = system.clock;
  }

  tick(nowMs: number): void {
    const { idleTimeout = Number.POSITIVE_INFINITY } = this.#entity.definition.options;
    if (idleTimeout === Number.POSITIVE_INFINITY || this.#walk !== undefined) return;
    // Only a walk gives the budget back the keys that it has passed over.
    if (nowMs < this.#nextWalkMs && !this.budget.isExceeded) return;
    const keys = this.#entity.keys.machines.size;
    const { msPerKey, longestMs, longestShare } = PERIOD;
    this.#nextWalkMs = nowMs + Math.min(keys * msPerKey, longestMs, idleTimeout * longestShare);
    this.#walk = this.#stop(nowMs - idleTimeout);
    this.#entity.pacer.walk('stops', 'message', this.#walk);
  }

  /** Called exactly once for each process, because the budget counts it until `KeyProcess.ended`. */
  started(): void {
    for (let stops = 0; stops < STOPS_PER_START; stops += 1) this.#walk?.next(true);
    this.budget.started(this.#clock.nowMs());
  }

  /** Yields before each stop, so that the pacer can spread them. It gets true if a start makes the stop. */
  *#stop(usedUntilMs: number): Generator<void, void, boolean | undefined> {
    const entity = this.#entity;
    const isIdle = (one: KeyProcess): boolean => {
      // No walk sees when a stream ends, so the key counts as used until the last tick before the next walk.
      if (one.process.extras?.streams?.size)
        one.usedMs = Math.max(this.#clock.nowMs(), this.#nextWalkMs - BEAT_MS);
      else if (one.usedMs <= usedUntilMs) return !one.state.expectsCall && this.#mayStop(one);
      return false;
    };
    for (const one of entity.keyProcesses()) {
      // The budget has passed it over, and the reason has ended without a message.
      if (one.isEvictable && one.older === undefined && this.#mayEvict(one)) this.budget.used(one);
      if (!isIdle(one)) continue;
      const isUrgent = yield;
      if (entity.keyProcessOf(one.key) === one && isIdle(one)) one.stopIdle(isUrgent ? 'urgent' : 'paced');
    }
    this.#walk = undefined;
  }

  /** The budget calls this in the middle of another key's work, so it must only give an order. */
  evict(one: KeyProcess): void {
    if (!this.#mayEvict(one)) return;
    const { name } = one.definition;
    const { telemetry, logger } = this.#system;
    one.stopIdle('evicted');
    telemetry.count(`entity.evicted.${name}`);
    const line = `keys of ${name} stop before their idleTimeout, because the keys of this OS process have reached their memory budget of ${megabytes(this.budget.limitBytes)}. A call starts them again`;
    logger.infoOncePerHour('process', 'evictions', line, name);
  }

  /** Stops a key that the budget could evict, if it has had no message for a second. */
  stopEarly(one: KeyProcess): void {
    const isIdle = this.#clock.nowMs() - one.usedMs >= BEAT_MS;
    if (isIdle && one.isEvictable && this.#mayEvict(one)) one.stopIdle('paced');
  }

  /** Whether a call may start a key. Logs and counts a refusal. */
  admits(): boolean {
    const { name, isSingleton } = this.#entity.definition;
    if (isSingleton || this.budget.admits(this.#clock.nowMs())) return true;
    const { telemetry, logger } = this.#system;
    telemetry.count(`entity.refused.${name}`);
    const line = `the heap is nearly full, so calls to keys of ${name} that have no process are refused. ${MORE_HEAP}`;
    logger.report('HEAP_NEARLY_FULL', line, { per: name });
    return false;
  }

  #mayEvict(one: KeyProcess): boolean {
    const { extras } = one.process;
    const isSpared = Boolean(extras?.streams?.size || extras?.timers?.size);
    return !isSpared && one.isRunning && !this.#system.stopping && this.#mayStop(one);
  }

  /** For a simulation: the time until the next stop, or `limitMs` if that is less. */
  untilNextMs(nowMs: number, limitMs: number): number {
    const { idleTimeout = Number.POSITIVE_INFINITY } = this.#entity.definition.options;
    let untilMs = limitMs;
    for (const one of this.#entity.keyProcesses()) {
      const leftMs = one.usedMs + idleTimeout - nowMs;
      if (leftMs < untilMs && !one.process.extras?.streams?.size && this.#mayStop(one)) untilMs = leftMs;
    }
    return untilMs;
  }

  #mayStop({ process, state }: KeyProcess): boolean {
    if (isBusy(process) || state.isWorking) return false;
    if (this.#entity.storage === undefined) return !state.hasAlarms;
    const { nextAlarmMs } = state;
    // The next tick would start it too late for such an alarm.
    return nextAlarmMs === undefined || nextAlarmMs > this.#clock.wallMs() + BEAT_MS;
  }
}
