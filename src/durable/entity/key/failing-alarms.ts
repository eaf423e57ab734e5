/**
 * The alarms of one entity whose handlers have failed on this host, and when they are repeated. The host
 * keeps them, because a failure ends the process of the key.
 */
import type { Clock } from '../../../core/platform/clock.ts';
import { backoffMs } from '../../../core/platform/wait.ts';
import { cut } from '../../../core/term/print.ts';

/** The docstring of `self.onAlarm()` promises these two pauses. */
const FIRST_PAUSE_MS = 1_000;
const LONGEST_PAUSE_MS = 60_000;
const ERROR_CHARACTERS = 200;

/** An alarm whose handler has failed, and will be repeated. */
export interface FailingAlarm {
  /** The key of the entity. Empty for a singleton. */
  readonly key: string;
  /** The name of the alarm. */
  readonly name: string;
  /** How often the handler has failed in a row. */
  readonly attempts: number;
  /** The beginning of the last error. */
  readonly error: string;
}

export class FailingAlarms {
  readonly #clock: Clock;
  readonly #byKey = new Map<string, Map<string, FailingAlarm & { readonly retryMs: number }>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The number of keys. */
  get size(): number {
    return this.#byKey.size;
  }

  add(key: string, name: string, error: string): void {
    const attempts = this.attempts(key, name) + 1;
    const retryMs = this.#clock.nowMs() + backoffMs(attempts, FIRST_PAUSE_MS, LONGEST_PAUSE_MS);
    const failure = { key, name, attempts, error: cut(error, ERROR_CHARACTERS), retryMs };
    this.#byKey.set(key, (this.#byKey.get(key) ?? new Map()).set(name, failure));
  }

  /** `deaths/key-deaths.ts` takes a count above 0 as proof that the OS process has survived the alarm. */
  attempts(key: string, name: string): number {
    return this.#byKey.get(key)?.get(name)?.attempts ?? 0;
  }

  /** How long the alarm must still wait. Negative if it need not. */
  pauseMs(key: string, name: string): number {
    const failure = this.#byKey.get(key)?.get(name);
    return failure === undefined ? Number.NEGATIVE_INFINITY : failure.retryMs - this.#clock.nowMs();
  }

  /** Forgets the failures of those alarms of a key for which `isOver` is true. */
  forget(key: string, isOver: (name: string) => boolean): void {
    const failures = this.#byKey.get(key);
    for (const name of failures?.keys() ?? []) if (isOver(name)) failures!.delete(name);
    if (failures?.size === 0) this.#byKey.delete(key);
  }

  keys(): Iterable<string> {
    return this.#byKey.keys();
  }

  /** The strings are well-formed, so that other nodes can get them. */
  of(key: string): FailingAlarm[] {
    return Array.from(this.#byKey.get(key)?.values() ?? [], ({ name, attempts, error }) => ({
      key: key.toWellFormed(),
      name: name.toWellFormed(),
      attempts,
      error: error.toWellFormed(),
    }));
  }
}
