/**
 * What a statechart gets in place of `self`: its saved state, a way to save, and timers for its delays. A
 * delay ends early if the wall clock jumps forward, but never late if the clock jumps back.
 */
import type { TimerHandle } from '../../../core/platform/clock.ts';
import type { Keeper, Kept } from '../../../core/process/types.ts';
import type { Life } from '../key/life.ts';
import { Due } from '../key/own-messages.ts';

interface ChartKey {
  readonly life: Life;
  onSave(read: () => unknown): void;
  save(): Promise<void>;
}

interface Delay {
  /** On the clock of this node. */
  readonly endMs: number;
  /** In milliseconds since 1970. */
  readonly wallEndMs: number;
  readonly due: Due;
  timer: TimerHandle;
}

export class ChartKeeper implements Keeper {
  readonly saved: unknown;
  /** Undefined until the statechart has started. */
  chart: Kept | undefined;
  readonly #key: ChartKey;
  #delays: Set<Delay> | undefined;

  constructor(key: ChartKey, saved: unknown) {
    this.#key = key;
    this.saved = saved;
  }

  onSave(chart: Kept): void {
    this.chart = chart;
    this.#key.onSave(() => chart.read());
  }

  save(): Promise<void> {
    return this.#key.save();
  }

  after(delayMs: number, run: () => unknown): () => void {
    const { clock } = this.#key.life;
    // The message may be in the mailbox already when the delay is cancelled.
    let isCancelled = false;
    const due = new Due(() => (isCancelled ? undefined : run()), true);
    const endMs = clock.nowMs() + delayMs;
    const delay: Delay = { endMs, wallEndMs: clock.wallMs() + delayMs, due, timer: undefined };
    this.#delays ??= new Set();
    this.#delays.add(delay);
    this.#startTimer(delay, delayMs);
    return () => {
      isCancelled = true;
      clock.clearTimeout(delay.timer);
      this.#delays!.delete(delay);
    };
  }

  #startTimer(delay: Delay, leftMs: number): void {
    const { clock, process } = this.#key.life;
    delay.timer = clock.setTimeout(() => {
      this.#delays!.delete(delay);
      process.post(delay.due);
    }, leftMs);
  }

  /** Call this when the wall clock has jumped: the timers of Node.js stand still while a machine sleeps. */
  restartTimers(): void {
    const { clock } = this.#key.life;
    const nowMs = clock.nowMs();
    const wallMs = clock.wallMs();
    for (const delay of this.#delays ?? []) {
      clock.clearTimeout(delay.timer);
      this.#startTimer(delay, Math.max(0, Math.min(delay.endMs - nowMs, delay.wallEndMs - wallMs)));
    }
  }

  stopTimers(): void {
    for (const { timer } of this.#delays ?? []) this.#key.life.clock.clearTimeout(timer);
    this.#delays?.clear();
  }
}
