/**
 * The running steps of one entity on one host, and the pauses that let them end before their keys move.
 *
 * A move would abort a running step, and the next host would repeat it. So a shard stays while it has one
 * (`holds.ts`). To bring such a shard to rest, the host *pauses* it: its keys answer calls, and begin no
 * step.
 *
 * **A drain** pauses all shards until the node has stopped.
 *
 * **A rebalance** pauses a busy shard when the host refuses the order to move it. The host's reports then
 * list the shard, so the coordinator keeps a place for it at the new owner, and repeats the order when the
 * shard is at rest. If that takes over 15 s, the shard works undisturbed for minutes, and others move in its
 * place.
 *
 * **A caller who waits** must not time out because of a pause, so that caller's key goes on beginning steps.
 * But the wait for a run's result outlasts a move. So if nothing else runs in the shard, such a key holds its
 * next step back for a moment, which is the shard's *chance* to move. Parallel branches of a run may never
 * leave such a gap. So once its callers have proved patient, a key also waits for its own running steps.
 */
import type { Clock, TimerHandle } from '../../../../core/platform/clock.ts';
import type { KeyWithSteps, RunningStep, StepHost } from '../../key/steps.ts';
import type { Holdings, StepsReport } from '../../placement/holdings.ts';

/** A rebalance pauses a shard for at most the first time within the second. */
const PAUSE_MS = 15_000;
const PAUSE_PERIOD_MS = 300_000;
/** A chance lasts for the first time, and a shard gets at most one within the second. */
const CHANCE_MS = 300;
const CHANCE_PERIOD_MS = 3_000;
/** Twice the default timeout of a call. A caller who has waited for so long has a long timeout, or none. */
const PATIENT_MS = 10_000;
/** How often paused keys are checked. */
const CHECK_MS = 50;

export interface StepLinks {
  readonly clock: Clock;
  hasOtherHosts(): boolean;
  /** Whether a caller waits for any key of this node. */
  isAnyKeyAwaited(): boolean;
  /** Asks the coordinator for orders now. */
  report(): void;
}

export class HostedSteps implements StepHost {
  /** `../../tasks/steps/attempts.ts` fills it. `../old-work.ts` relies on the oldest step being the first. */
  readonly running = new Set<RunningStep>();
  readonly #holdings: Holdings;
  readonly #links: StepLinks;
  /** `out of time`: the drain has reached its limit, so shards move in spite of their steps. */
  #phase: 'running' | 'draining' | 'out of time' = 'running';
  /** By shard: when its last pause for a rebalance began. */
  readonly #pauses = new Map<number, number>();
  /** By shard: when its last chance began. */
  readonly #chances = new Map<number, number>();
  /** The keys that have a step to begin, and may not. */
  readonly #paused = new Set<KeyWithSteps>();
  #timer: TimerHandle | undefined;

  constructor(holdings: Holdings, links: StepLinks) {
    this.#holdings = holdings;
    this.#links = links;
  }

  // ---- Moves ----

  drain(): void {
    this.#phase = 'draining';
  }

  stopHolding(): void {
    this.#phase = 'out of time';
  }

  get isDraining(): boolean {
    return this.#phase !== 'running';
  }

  /** Whether a running step keeps its shard here. */
  get holdsAny(): boolean {
    return this.running.size > 0 && this.#phase !== 'out of time';
  }

  /** Returns the shards that must stay for their steps. A key that this host cannot read waits for none. */
  busyShards(): Set<number> {
    const shards = new Set(this.holdsAny ? Array.from(this.running, ({ key }) => key.shard) : []);
    for (const shard of this.#holdings.unreadable) shards.delete(shard);
    return shards;
  }

  /** Called when the host has refused to move this busy shard. */
  pause(shard: number): void {
    const nowMs = this.#links.clock.nowMs();
    if (nowMs - (this.#pauses.get(shard) ?? Number.NEGATIVE_INFINITY) >= PAUSE_PERIOD_MS)
      this.#pauses.set(shard, nowMs);
  }

  /** Lists only the shards that a move concerns, because a report that stays the same is cheaper to send. */
  toReport(): StepsReport {
    if (this.isDraining) return { busy: [...this.busyShards()], pausing: [] };
    const nowMs = this.#links.clock.nowMs();
    const pauses = this.#pauses;
    for (const [shard, sinceMs] of pauses)
      if (nowMs - sinceMs >= PAUSE_PERIOD_MS || !this.#holdings.has(shard)) pauses.delete(shard);
    return {
      busy: pauses.size === 0 ? [] : [...this.busyShards()].filter((shard) => pauses.has(shard)),
      pausing: [...pauses.keys()].filter((shard) => this.#isPaused(shard)),
    };
  }

  // ---- The start of a step ----

  admits(key: KeyWithSteps): boolean {
    if (this.#mayBegin(key)) return true;
    this.#paused.add(key);
    this.#timer ??= this.#links.clock.setTimeout(() => this.#checkPaused(), CHECK_MS);
    return false;
  }

  forget(key: KeyWithSteps): void {
    if (!this.#paused.delete(key) || this.#paused.size > 0) return;
    this.#links.clock.clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  #mayBegin(key: KeyWithSteps): boolean {
    const { shard, life } = key;
    // A key that has moved keeps its old process only for the replies that it still owes.
    if (life.order !== undefined && life.order !== 'idle') return key.waiter === 'reply';
    if (this.#holdings.giving.has(shard)) return false;
    if (!this.#isPaused(shard)) return true;
    const { waiter } = key;
    return waiter === 'reply' || (waiter === 'result' && !this.#waitsForMove(key));
  }

  #isPaused(shard: number): boolean {
    const sinceMs = this.#pauses.get(shard);
    return (
      this.isDraining ||
      (sinceMs !== undefined && this.#links.clock.nowMs() - sinceMs < PAUSE_MS - 2 * CHECK_MS)
    );
  }

  /** Whether a key whose result is awaited should hold its next step back, so that its shard can move. */
  #waitsForMove(key: KeyWithSteps): boolean {
    if (!this.#links.hasOtherHosts()) return false;
    const isPatient = key.waitedMs >= PATIENT_MS;
    let hasOwnStep = false;
    for (const step of this.running) {
      if (step.key.shard !== key.shard) continue;
      if (step.key !== key || !isPatient) return false;
      hasOwnStep = true;
    }
    return hasOwnStep || this.#takesChance(key.shard);
  }

  /** Begins a chance if one is due. Returns whether the shard has a chance to move now. */
  #takesChance(shard: number): boolean {
    const nowMs = this.#links.clock.nowMs();
    if (nowMs - (this.#chances.get(shard) ?? Number.NEGATIVE_INFINITY) >= CHANCE_PERIOD_MS)
      this.#chances.set(shard, nowMs);
    return nowMs - this.#chances.get(shard)! < CHANCE_MS;
  }

  #checkPaused(): void {
    const links = this.#links;
    // If the only host stops, no other step could use a permit, and each waiter would get an offer.
    const keepsPermits = this.isDraining && !links.hasOtherHosts() && !links.isAnyKeyAwaited();
    const nowMs = links.clock.nowMs();
    let hasChance = false;
    for (const key of this.#paused) {
      if (!keepsPermits) key.returnPermits();
      if (this.#mayBegin(key)) {
        this.#paused.delete(key);
        key.wake();
      } else hasChance ||= nowMs - (this.#chances.get(key.shard) ?? Number.NEGATIVE_INFINITY) < CHANCE_MS;
    }
    this.#timer =
      this.#paused.size === 0 ? undefined : links.clock.setTimeout(() => this.#checkPaused(), CHECK_MS);
    if (hasChance) links.report();
  }
}
