/** Divides the time of one call into three parts: queued, in its method, and waiting for the storage. */
import type { Clock } from '../platform/clock.ts';
import type { MethodMeter } from './method-meter.ts';

/** The time in which the process of a key has waited for its storage. Waits that overlap count once. */
export class StorageTime {
  readonly #waits = new Set<object>();
  #sinceMs = 0;
  #endedMs = 0;

  /** Returns the function that ends the wait. */
  begin(clock: Clock): () => void {
    const wait = {};
    this.#advance(clock.nowMs());
    this.#waits.add(wait);
    return () => {
      this.#advance(clock.nowMs());
      this.#waits.delete(wait);
    };
  }

  /** A handler begins, so what is still open holds nothing back: nobody has awaited it. */
  endAll(nowMs: number): void {
    this.#advance(nowMs);
    this.#waits.clear();
  }

  #advance(nowMs: number): void {
    this.#endedMs = this.read(nowMs);
    this.#sinceMs = nowMs;
  }

  read(nowMs: number): number {
    return this.#endedMs + (this.#waits.size > 0 ? nowMs - this.#sinceMs : 0);
  }
}

/** `storage`: the key waits for its turn to load, or the answer waits for a write. */
export type CallPhase = 'queued' | 'method' | 'storage';

/** Whatever the phase, the time in which the key waits for its storage counts as `storageMs`. */
export class CallTiming {
  readonly meter: MethodMeter;
  /** The label of the process: `room/42`. */
  readonly label: string;
  /** Undefined if the process is no key. */
  readonly entity: string | undefined;
  /** Set when a handler begins, and so only to a method that exists. */
  method: string | undefined = undefined;
  /** Undefined if the arrival of the message is unknown. */
  queuedMs: number | undefined;
  methodMs = 0;
  storageMs = 0;
  #phase: CallPhase;
  #sinceMs: number;
  #storage: StorageTime | undefined = undefined;
  #storageAtMs = 0;

  constructor(
    meter: MethodMeter,
    label: string,
    entity: string | undefined,
    phase: CallPhase,
    nowMs: number,
  ) {
    this.meter = meter;
    this.label = label;
    this.entity = entity;
    this.queuedMs = phase === 'method' ? undefined : 0;
    this.#phase = phase;
    this.#sinceMs = nowMs;
  }

  get totalMs(): number {
    return (this.queuedMs ?? 0) + this.methodMs + this.storageMs;
  }

  /** @param storage - of the process that has the call from now on */
  enter(phase: CallPhase, nowMs: number, storage = this.#storage): void {
    const tookMs = nowMs - this.#sinceMs;
    const waitedMs = (this.#storage?.read(nowMs) ?? 0) - this.#storageAtMs;
    const storageMs = this.#phase === 'storage' ? tookMs : Math.min(tookMs, waitedMs);
    this.storageMs += storageMs;
    if (this.#phase === 'method') this.methodMs += tookMs - storageMs;
    else if (this.#phase === 'queued') this.queuedMs = (this.queuedMs ?? 0) + tookMs - storageMs;
    this.#phase = phase;
    this.#sinceMs = nowMs;
    this.#storage = storage;
    this.#storageAtMs = storage?.read(nowMs) ?? 0;
  }
}
