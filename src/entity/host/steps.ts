/**
 * The running steps of one entity on one host, and the pauses that let them end before their keys move.
 *
 * A move would abort a running step, and the next host would repeat it. So a shard stays while it has one
 * (`holds.ts`). To bring such a shard to rest, the host *pauses* it: its keys answer calls, and begin no
 * step.
 *
 * **A drain** pauses all shards until the node has stopped.
 *
 * **A rebalance** moves the shards that are at rest. After the host has refused an order, its reports list
 * the busy shards, so the coordinator orders others. If those are too few, the coordinator names busy shards
 * that it would like to move. Each of these pauses for up to 15 s, and then works undisturbed for minutes.
 *
 * **A caller who waits** must not time out because of a pause, so that caller's key goes on beginning steps.
 * But the wait for a run's result outlasts a move. So if nothing else runs in the shard, such a key holds its
 * next step back for a moment, which is the shard's *chance* to move.
 */
import type { Clock, TimerHandle } from '../../platform/clock.ts';
import type { KeyWithSteps, RunningStep, StepHost } from '../key/steps.ts';
import type { Holdings } from '../placement/holdings.ts';

/** A rebalance pauses a shard for at most the first time within the second. */
const PAUSE_MS = 15_000;
const PAUSE_PERIOD_MS = 300_000;
/** The coordinator repeats its orders each second. After this time without one, it wants no more moves. */
const ORDER_MS = 3_000;
/** A chance lasts for the first time, and a shard gets at most one within the second. */
const CHANCE_MS = 300;
const CHANCE_PERIOD_MS = 3_000;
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
  readonly running = new Set<RunningStep>();
  readonly #holdings: Holdings;
  readonly #links: StepLinks;
  #isDraining = false;
  /** Until then, a rebalance is under way. */
  #rebalancesUntilMs = Number.NEGATIVE_INFINITY;
  /** By shard: when its pause began, and when the coordinator last asked for that pause. */
  readonly #pauses = new Map<number, { readonly firstMs: number; readonly lastMs: number }>();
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
    this.#isDraining = true;
  }

  /** Returns the shards that must stay for their steps. A key that this host cannot read waits for none. */
  busyShards(): Set<number> {
    const shards = new Set(Array.from(this.running, ({ key }) => key.shard));
    for (const shard of this.#holdings.unreadable) shards.delete(shard);
    return shards;
  }

  /**
   * Called when a rebalance has met busy shards.
   * @param wanted - the shards that the coordinator asks this host to pause
   */
  rebalance(wanted: readonly number[]): void {
    const nowMs = this.#links.clock.nowMs();
    this.#rebalancesUntilMs = nowMs + ORDER_MS;
    for (const [shard, { firstMs }] of this.#pauses)
      if (nowMs - firstMs >= PAUSE_PERIOD_MS) this.#pauses.delete(shard);
    for (const shard of wanted)
      this.#pauses.set(shard, { firstMs: this.#pauses.get(shard)?.firstMs ?? nowMs, lastMs: nowMs });
  }

  /**
   * Returns the busy shards for a report, in the order in which the coordinator should ask for pauses: those
   * that pause now come first, and those that have used up their pause last. Without a move, the list is
   * empty, because a report that stays the same is cheaper to send.
   */
  toReport(): number[] {
    const nowMs = this.#links.clock.nowMs();
    if (!this.#isDraining && nowMs >= this.#rebalancesUntilMs) return [];
    const rankOf = (shard: number): number => {
      const pause = this.#pauses.get(shard);
      return pause === undefined ? 1 : nowMs - pause.firstMs < PAUSE_MS ? 0 : 2;
    };
    return [...this.busyShards()].sort((one, other) => rankOf(one) - rankOf(other));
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
    return waiter === 'reply' || (waiter === 'result' && !this.#takesChance(shard));
  }

  #isPaused(shard: number): boolean {
    const pause = this.#pauses.get(shard);
    if (pause === undefined || this.#isDraining) return this.#isDraining;
    return this.#links.clock.nowMs() < Math.min(pause.firstMs + PAUSE_MS, pause.lastMs + ORDER_MS);
  }

  /** Begins a chance if one is due. Returns whether the shard has a chance to move now. */
  #takesChance(shard: number): boolean {
    for (const { key } of this.running) if (key.shard === shard) return false;
    if (!this.#links.hasOtherHosts()) return false;
    const nowMs = this.#links.clock.nowMs();
    if (nowMs - (this.#chances.get(shard) ?? Number.NEGATIVE_INFINITY) >= CHANCE_PERIOD_MS)
      this.#chances.set(shard, nowMs);
    return nowMs - this.#chances.get(shard)! < CHANCE_MS;
  }

  #checkPaused(): void {
    const links = this.#links;
    // If the only host stops, no other step could use a permit, and the limiter would offer it to each
    // waiter.
    const keepsPermits = this.#isDraining && !links.hasOtherHosts() && !links.isAnyKeyAwaited();
    let isUrgent = false;
    for (const key of this.#paused) {
      if (!keepsPermits) key.returnPermits();
      if (this.#mayBegin(key)) {
        this.#paused.delete(key);
        key.wake();
      } else isUrgent ||= key.waiter === 'result';
    }
    this.#timer =
      this.#paused.size === 0 ? undefined : links.clock.setTimeout(() => this.#checkPaused(), CHECK_MS);
    if (isUrgent) links.report();
  }
}
