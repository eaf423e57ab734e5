/**
 * Watches the calls of a node to its storage backends. It measures them for the metrics, and knows for which
 * call a key waits, for the error of a caller whose time is up.
 */
import { messageOf } from '../../../../core/errors.ts';
import type { ProcessSystem } from '../../../../core/process/index.ts';
import type { Method, RunningCalls } from '../../../storage/contract/time-limit.ts';

/** Labels of metrics. `read`: of rows, idempotency keys, alarms or keys. `lease`: a renewal at an arbiter. */
export const OPERATIONS = ['open', 'save', 'remove', 'read', 'lease'] as const;
export type Operation = (typeof OPERATIONS)[number];

export const operationOf = (method: Method): Operation =>
  method === 'open' || method === 'save' || method === 'remove' ? method : 'read';

/** The dashboard names a call that has waited so long, and a failure for so long. */
const TROUBLE_MS = 2_000;
const FAILURE_MS = 10_000;

export class StorageMeter {
  /** Set while the node serves metrics. */
  measure: ((operation: Operation, durationMs: number) => void) | undefined;
  /** Of each entity that has a storage. */
  readonly calls: RunningCalls[] = [];
  readonly #system: ProcessSystem;
  #failure: { readonly error: unknown; readonly atMs: number } | undefined;

  constructor(system: ProcessSystem) {
    this.#system = system;
  }

  failed(operation: Operation, durationMs: number, error: unknown): void {
    this.#failure = { error, atMs: this.#system.clock.nowMs() };
    this.ended(operation, durationMs, true);
  }

  /** Runs at the end of each call, and must not throw. The metrics read the counter by its name. */
  ended(operation: Operation, durationMs: number, hasFailed: boolean): void {
    this.measure?.(operation, durationMs);
    if (hasFailed) this.#system.telemetry.count(`storage.failed.${operation}`);
  }

  /** What is wrong with the storage now. */
  get trouble(): string | undefined {
    const nowMs = this.#system.clock.nowMs();
    if (this.#failure !== undefined && nowMs - this.#failure.atMs < FAILURE_MS)
      return `a request has failed: ${messageOf(this.#failure.error)}`;
    const waitedMs = nowMs - Math.min(nowMs, ...this.calls.map(({ oldest }) => oldest?.sinceMs ?? nowMs));
    return waitedMs < TROUBLE_MS ? undefined : `a request has waited for ${Math.floor(waitedMs / 1_000)} s`;
  }

  /** Returns the call of the storage that this key has begun, and that has not ended. */
  awaitedBy(key: string): { readonly operation: Operation; readonly forMs: number } | undefined {
    const [call] = this.calls.flatMap((calls) => calls.of(key) ?? []);
    return call && { operation: operationOf(call.method), forMs: this.#system.clock.nowMs() - call.sinceMs };
  }
}
