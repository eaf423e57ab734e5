/**
 * Notices when a storage keeps refusing the result of a step or a run, for example because of its size.
 *
 * A failed write ends the key's process. The next process would repeat the step, and fail in the same way,
 * for ever. So the host counts the failed writes of each key across its processes, until a result is durable.
 * From the second failure on, the result itself may be the cause:
 *
 * - A step fails without running again (`../steps/attempts.ts`). The record of that failure is small.
 * - The end of a run first *probes* the storage, with a write that lacks only that end (`../body/turn.ts`).
 *   If that write succeeds and the next ones fail again, the storage is not down, and the run is stuck.
 */
import { backoffMs } from '../../../../core/platform/wait.ts';
import type { LostWrites } from '../../key/alarm-starts.ts';
import type { KeyParts } from '../../state/index.ts';

export const NOT_STORED = 'its result could not be stored';

const FIRST_PAUSE_MS = 10;
const LONGEST_PAUSE_MS = 250;

/** Whether more than one write has failed. A single one may be an outage. */
export const writesKeepFailing = (writes: LostWrites | undefined): writes is LostWrites =>
  (writes?.count ?? 0) > 1;

/** One process's access to the count of its key. Each process makes a new object. */
export class FailedWrites {
  /** The host's counts, by key. They are only in memory, and stay behind when a key moves. */
  readonly #all: Map<string, LostWrites>;
  readonly #key: string;
  /**
   * Set by `forgetAfterNextWrite`. It is never cleared, because a failed write ends the process: each later
   * write that succeeds has that result too, and no new failure can have been counted before it.
   */
  #hasResult = false;

  constructor({ owner, key }: KeyParts) {
    this.#all = owner.alarms.lostWrites;
    this.#key = key;
  }

  get known(): LostWrites | undefined {
    return this.#all.get(this.#key);
  }

  /** How long a new process waits before its first turn, so that a failing storage causes no tight loop. */
  get pauseMs(): number | undefined {
    const { known } = this;
    return writesKeepFailing(known)
      ? backoffMs(known.count - 1, FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
      : undefined;
  }

  /** Counts a failed write. `probedRun` stays, so that the next process knows of the probe. */
  add(error: unknown): void {
    this.#all.set(this.#key, { ...this.known, count: (this.known?.count ?? 0) + 1, error });
  }

  /** Called when the storage has taken a write that lacks only the end of this run. The count begins anew. */
  probed(run: string): void {
    this.#all.set(this.#key, { count: 0, error: undefined, probedRun: run });
  }

  /** Resets the count when the next write succeeds. Call this if that write has a result, or gives one up. */
  forgetAfterNextWrite(): void {
    this.#hasResult = true;
  }

  /** Whether `forget` is due as soon as the last commit is durable. */
  get areOver(): boolean {
    return this.#hasResult && this.#all.has(this.#key);
  }

  forget(): void {
    this.#all.delete(this.#key);
  }
}
