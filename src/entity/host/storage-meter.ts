/**
 * Watches the calls of a node to its storage backends. It measures them for the metrics, and knows for which
 * call a key waits, for the error of a caller whose time is up.
 */
import { FencedError, messageOf } from '../../errors.ts';
import type { ProcessSystem } from '../../process/index.ts';
import type { AppendingStorage, FindReceipt } from '../../storage/appended.ts';

/** `read`: of rows, idempotency keys, alarms or keys. `lease`: a renewal at an arbiter. */
export const OPERATIONS = ['open', 'save', 'remove', 'read', 'lease'] as const;
export type Operation = (typeof OPERATIONS)[number];

/** A call that takes longer has stalled its key. */
const STALL_MS = 1_000;
/** The dashboard names a call that has waited so long, and a failure for so long. */
const TROUBLE_MS = 2_000;
const FAILURE_MS = 10_000;

interface Running {
  readonly operation: Operation;
  readonly sinceMs: number;
}

export class StorageMeter {
  /** Set while the node serves metrics. */
  measure: ((operation: Operation, durationMs: number) => void) | undefined;
  readonly #system: ProcessSystem;
  /** The running calls, by the full name of their key. A read can run beside another call of the key. */
  readonly #reads = new Map<string, Running>();
  readonly #others = new Map<string, Running>();
  #failure: { readonly error: unknown; readonly atMs: number } | undefined;

  constructor(system: ProcessSystem) {
    this.#system = system;
  }

  /**
   * @param onStall - gets the full name of a key whose call has ended after a long time
   * @param onWrite - called when a save or a removal has ended
   */
  watch(storage: AppendingStorage, onStall: (key: string) => void, onWrite?: () => void): AppendingStorage {
    const { clock } = this.#system;
    const timed = <T>(operation: Operation, key: string | undefined, call: Promise<T>): Promise<T> => {
      const running = { operation, sinceMs: clock.nowMs() };
      const calls = operation === 'read' ? this.#reads : this.#others;
      const end = (hasFailed: boolean): void => {
        const tookMs = clock.nowMs() - running.sinceMs;
        this.ended(operation, tookMs, hasFailed);
        if (key === undefined) return;
        if (operation === 'save' || operation === 'remove') onWrite?.();
        if (calls.get(key) === running) calls.delete(key);
        if (tookMs >= STALL_MS) onStall(key);
      };
      if (key !== undefined) calls.set(key, running);
      // A refusal of a stale writer is the backend at work.
      call.then(
        () => end(false),
        (error: unknown) => {
          const hasFailed = !(error instanceof FencedError);
          if (hasFailed) this.#failure = { error, atMs: clock.nowMs() };
          end(hasFailed);
        },
      );
      return call;
    };
    // Each key keeps its function, so that is bound, which is smaller than a closure.
    const timedFind = (key: string, find: FindReceipt, ...args: Parameters<FindReceipt>) => {
      const found = find(...args);
      return found instanceof Promise ? timed('read', key, found) : found;
    };
    const { dueShards } = storage;
    return {
      ...storage,
      open: (...args) => {
        const opening = timed('open', args[0], storage.open(...args));
        if (!args[1]) return opening;
        return opening.then(({ findReceipt, ...opened }) => ({
          ...opened,
          findReceipt: findReceipt && timedFind.bind(undefined, args[0], findReceipt),
        }));
      },
      save: (key, state, token, details) => timed('save', key, storage.save(key, state, token, details)),
      remove: (key, token) => timed('remove', key, storage.remove(key, token)),
      readRows: (key, token, range) => timed('read', key, storage.readRows!(key, token, range)),
      due: (shard, until) => timed('read', undefined, storage.due(shard, until)),
      ...(dueShards && { dueShards: (until) => timed('read', undefined, dueShards.call(storage, until)) }),
      keys: (name) => timed('read', undefined, storage.keys(name)),
    };
  }

  ended(operation: Operation, durationMs: number, hasFailed: boolean): void {
    this.measure?.(operation, durationMs);
    if (hasFailed) this.#system.telemetry.count(`storage.failed.${operation}`);
  }

  /** What is wrong with the storage now. */
  get trouble(): string | undefined {
    const nowMs = this.#system.clock.nowMs();
    if (this.#failure !== undefined && nowMs - this.#failure.atMs < FAILURE_MS)
      return `a request has failed: ${messageOf(this.#failure.error)}`;
    const oldest = [this.#reads, this.#others].map((calls) => calls.values().next().value?.sinceMs ?? nowMs);
    const waitedMs = nowMs - Math.min(...oldest);
    return waitedMs < TROUBLE_MS ? undefined : `a request has waited for ${Math.floor(waitedMs / 1_000)} s`;
  }

  /** Returns the call of the storage that this key has begun, and that has not ended. */
  awaitedBy(key: string): { readonly operation: Operation; readonly forMs: number } | undefined {
    const running = this.#reads.get(key) ?? this.#others.get(key);
    return running && { operation: running.operation, forMs: this.#system.clock.nowMs() - running.sinceMs };
  }
}
