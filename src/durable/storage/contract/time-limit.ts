/**
 * The time limit for the calls of a storage. Without it, one call without an answer would block its key
 * forever.
 *
 * A write that took too long may still change the storage later. So the next write with the same token waits
 * for it. If it does not end, the process ends, because the next process calls `open`, which makes the token
 * invalid.
 */
import { CallTimeoutError, FencedError } from '../../../core/errors.ts';
import type { Clock, TimerHandle } from '../../../core/platform/clock.ts';
import { rejection } from '../../../core/platform/wait.ts';
import type { Storage } from '../index.ts';

/** The docstring of `Storage` promises this limit, and `MARK_MS` of the hosts derives from it. */
export const STORAGE_MS = 30_000;

export type Method = 'open' | 'save' | 'remove' | 'a read' | 'due' | 'dueShards' | 'keys' | 'close';

/** Called when a call begins. Its result is called once, when the call has ended or its time is up. */
export type Watcher = (call: Call) => (tookMs: number, hasFailed: boolean, error: unknown) => void;

interface Call {
  readonly method: Method;
  /** A full key, or what else the call is about. */
  readonly subject: string;
  readonly sinceMs: number;
  /** Only a write has one. */
  readonly write: { readonly token: unknown } | undefined;
  /** Resolves when the storage has finished the call, even after the limit. */
  finished?: Promise<void> | undefined;
  expire: (() => void) | undefined;
}

/** The calls of one storage that have not ended. They share one timer. */
export class RunningCalls {
  readonly #clock: Clock;
  readonly #watcher: Watcher | undefined;
  readonly #hasLimit: boolean;
  /** The oldest comes first. */
  readonly #running = new Set<Call>();
  /** By subject: the last write until the storage has finished it, and the last other call that runs. */
  readonly #writes = new Map<string, Call>();
  readonly #others = new Map<string, Call>();
  #timer: TimerHandle | undefined;

  constructor(clock: Clock, watcher?: Watcher, hasLimit = true) {
    this.#clock = clock;
    this.#watcher = watcher;
    this.#hasLimit = hasLimit;
  }

  get oldest(): Call | undefined {
    return this.#running.values().next().value;
  }

  /** Returns the call for which this key waits. */
  of(key: string): Call | undefined {
    return [this.#others.get(key), this.#writes.get(key)].find((call) => call && this.#running.has(call));
  }

  /** Like `run`, but first waits for an unfinished write with the same token. */
  write(method: Method, key: string, token: unknown, work: () => Promise<void>): Promise<void> {
    const write = () => this.run(method, key, work, { token });
    const earlier = this.#hasLimit ? this.#writes.get(key) : undefined;
    if (earlier === undefined || earlier.write!.token !== token) return write();
    return this.run(method, key, () => earlier.finished!).then(write, () => {
      const why = `the storage still has not finished an earlier write of ${key}. Check that it is reachable. This process ends, and the next call starts one with the last saved state`;
      throw new FencedError(key, why);
    });
  }

  run<T>(method: Method, subject: string, work: () => Promise<T>, write?: Call['write']): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      // `end` gives the caller its outcome, once. `finish` runs when the storage answers, which may be later.
      const end = (hasFailed: boolean, outcome: unknown): void => {
        if (!this.#running.delete(call)) return;
        if (this.#others.get(subject) === call) this.#others.delete(subject);
        if (this.#running.size === 0) this.#resetTimer();
        ended?.(this.#clock.nowMs() - call.sinceMs, hasFailed, outcome);
      };
      const finish = (hasFailed: boolean, outcome: unknown): void => {
        if (this.#writes.get(subject) === call) this.#writes.delete(subject);
        // The discarded tables of a Map keep the call until a full collection. It must not keep the state.
        call.finished = call.expire = undefined;
        (hasFailed ? reject : resolve)(outcome as T);
        end(hasFailed, outcome);
      };
      const expire = (): void => {
        const text = `the storage has not answered within ${STORAGE_MS / 1_000} s: ${method} of ${subject}. Check that it is reachable and not overloaded`;
        const error = new CallTimeoutError(text, STORAGE_MS);
        resolve(rejection(error));
        end(true, error);
      };
      const call: Call = { method, subject, sinceMs: this.#clock.nowMs(), write, expire };
      const ended = this.#watcher?.(call);
      this.#running.add(call);
      (write ? this.#writes : this.#others).set(subject, call);
      if (this.#running.size === 1) this.#resetTimer();
      try {
        call.finished = work().then(finish.bind(undefined, false), finish.bind(undefined, true));
      } catch (error) {
        finish(true, error);
      }
    });
  }

  /** Sets the timer for the oldest call. It stays set if that call ends before the others. */
  #resetTimer(): void {
    const sinceMs = this.oldest?.sinceMs;
    this.#clock.clearTimeout(this.#timer);
    this.#timer = undefined;
    if (sinceMs === undefined || !this.#hasLimit) return;
    const expire = (): void => {
      for (const call of this.#running) {
        if (call.sinceMs > Math.max(sinceMs, this.#clock.nowMs() - STORAGE_MS)) break;
        call.expire!();
      }
      this.#resetTimer();
    };
    this.#timer = this.#clock.setTimeout(expire, Math.max(0, sinceMs + STORAGE_MS - this.#clock.nowMs()));
  }
}

/** Returns a storage whose calls fail if they take too long. It has no abilities, and opens whole values. */
export function limited(storage: Storage, clock: Clock, calls = new RunningCalls(clock)): Storage {
  return {
    open: (key) => calls.run('open', key, () => storage.open(key)),
    save: (key, state, token, details) =>
      calls.write('save', key, token, () => storage.save(key, state, token, details)),
    remove: (key, token) => calls.write('remove', key, token, () => storage.remove(key, token)),
    due: (shard, until) => calls.run('due', `shard ${shard}`, () => storage.due(shard, until)),
    ...(storage.dueShards && {
      dueShards: (until) => calls.run('dueShards', 'the storage', () => storage.dueShards!(until)),
    }),
    keys: (name) => calls.run('keys', name, () => storage.keys(name)),
    close: () => calls.run('close', 'the storage', async () => storage.close?.()),
  };
}
