/**
 * How many keys may start at a time on one storage. It does no I/O and reads no clock.
 *
 * A start has two parts: the key is opened, and later it writes for the first time. As many parts may run as
 * have ended in the last `#horizonMs`, plus `LEAST`. So the limit grows until a part takes about that long,
 * whether the storage or the CPU of the node is the bottleneck, and no queue behind it gets longer.
 *
 * A storage that is slow, but has room, must not look like a full one. So the horizon includes the time that
 * a part takes under a light load, and four times as much while more load does not make it slower.
 */

export type Part = 'open' | 'write';

export interface Running {
  readonly part: Part;
  readonly sinceMs: number;
  /** Whether it has begun under a light load. */
  readonly isLight: boolean;
}

/** Enough to fill a pool or a transaction. It is also the whole limit while the scheduler is behind. */
export const LEAST = 64;
/** How long a part may wait behind others. The writes of running keys wait as long. */
const QUEUE_MS = 200;
/** A call of the storage fails after 30 s, so no queue behind the limit may come near that. */
const MAX_HORIZON_MS = 8_000;
/** A storage has a queue if it is this many times slower than under a light load. */
const CONGESTED = 1.5;
/** If no start is quicker than this, the limit grows too slowly for the usual timeouts. */
const SLOW_MS = 1_000;
/** The mean follows this many parts. */
const SAMPLES = 32;

class Latency {
  meanMs = 0;
  /** The mean under a light load. */
  lightMs = 0;
  /** The shortest since keys began to wait. */
  leastMs = 0;
  count = 0;

  add(ms: number, isLight: boolean, isBurst: boolean): void {
    this.count = Math.min(this.count + 1, SAMPLES);
    this.meanMs += (ms - this.meanMs) / this.count;
    const isFirst = this.count === 1;
    this.lightMs = isLight || isFirst ? this.meanMs : Math.min(this.lightMs, this.meanMs);
    this.leastMs = isBurst && !isFirst ? Math.min(this.leastMs, ms) : ms;
  }
}

export class StartLimit {
  readonly #latencies = { open: new Latency(), write: new Latency() };
  /** The parts that have ended. Each counts less as it gets older. */
  #ended = 0;
  #endedMs = 0;

  /** How many parts may run. */
  at(nowMs: number): number {
    return LEAST + Math.floor(this.#endedAt(nowMs));
  }

  begin(part: Part, nowMs: number): Running {
    return { part, sinceMs: nowMs, isLight: this.#endedAt(nowMs) < LEAST };
  }

  /** @param isBurst - whether keys wait for their turn */
  end({ part, sinceMs, isLight }: Running, nowMs: number, isBurst: boolean): void {
    this.#latencies[part].add(nowMs - sinceMs, isLight, isBurst);
    this.#ended = this.#endedAt(nowMs) + 1;
    this.#endedMs = nowMs;
  }

  /** How long a start takes now. */
  get startMs(): number {
    return this.#sum('meanMs');
  }

  /** Whether the storage is very slow, and nothing shows that load is the cause. */
  get isOnlySlow(): boolean {
    const leastMs = this.#sum('leastMs');
    return leastMs >= SLOW_MS && this.startMs < CONGESTED * leastMs;
  }

  /** Until a key has written, a write counts like an open. */
  #sum(field: keyof Latency & `${string}Ms`): number {
    const { open, write } = this.#latencies;
    return open[field] + (write.count > 0 ? write : open)[field];
  }

  get #horizonMs(): number {
    const lightMs = this.#sum('lightMs');
    return Math.min(MAX_HORIZON_MS, QUEUE_MS + (lightMs / 2) * (this.startMs < CONGESTED * lightMs ? 4 : 1));
  }

  #endedAt(nowMs: number): number {
    return this.#ended * Math.exp((this.#endedMs - nowMs) / this.#horizonMs);
  }
}
