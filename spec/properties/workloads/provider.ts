/** Jobs whose steps call a fake provider under a limiter. The provider knows what really runs. */
import type { LimiterKey } from '../../../src/durable/entity/tasks/interface.ts';
import { entity } from '../../../src/index.ts';
import { assert } from '../common.ts';

export interface Quota {
  readonly concurrency?: number;
  readonly rate?: { readonly count: number; readonly per: number };
}

/** One step. Its first `failures` attempts throw, or hang until their timeout. */
export interface Request {
  readonly id: string;
  readonly ms: number;
  readonly failures: number;
  readonly hangs: boolean;
  /** How long the function still runs after its signal. */
  readonly abortMs: number;
}

/** One start of a node. */
export interface Caller {
  isAlive(): boolean;
}

interface Call {
  readonly id: string;
  readonly caller: Caller;
  readonly atMs: number;
  readonly attempt: number;
  /** How many calls of this step had thrown or timed out before. */
  readonly failedBefore: number;
  hasFailed: boolean;
  /** How long before it the last call began or ended. */
  readonly quietMs: number;
}

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

export class Provider {
  readonly calls: Call[] = [];
  readonly succeeded = new Set<string>();
  problem: string | undefined;
  readonly #running = new Set<Call>();
  readonly #quota: Quota;
  #lastMs = 0;

  constructor(quota: Quota) {
    this.#quota = quota;
  }

  get running(): Call[] {
    return [...this.#running].filter(({ caller }) => caller.isAlive());
  }

  /** The calls of a frozen node may exceed the concurrency. */
  excuse(caller: Caller): void {
    for (const call of this.#running) if (call.caller === caller) this.#running.delete(call);
  }

  checkAttempts(): void {
    for (const { id, attempt, failedBefore } of this.calls)
      assert(attempt <= failedBefore + 1, () => `${id} has used an attempt without a failure`);
  }

  #begin(id: string, caller: Caller, attempt: number): Call {
    const { concurrency = Infinity, rate } = this.#quota;
    const atMs = Date.now();
    const failedBefore = this.calls.filter((one) => one.id === id && one.hasFailed).length;
    const call = { id, caller, atMs, attempt, failedBefore, hasFailed: false, quietMs: atMs - this.#lastMs };
    const earlier = rate && this.calls.at(-rate.count);
    if (earlier && atMs - earlier.atMs < rate.per)
      this.problem ??= `${id} began ${atMs - earlier.atMs} ms after ${earlier.id}, above the rate`;
    if (this.running.length >= concurrency)
      this.problem ??= `${id} began beside ${this.running.map((one) => one.id)}, above the concurrency`;
    this.calls.push(call);
    this.#running.add(call);
    this.#lastMs = atMs;
    return call;
  }

  async #serve(request: Request, caller: Caller, attempt: number, signal: AbortSignal): Promise<void> {
    const call = this.#begin(request.id, caller, attempt);
    const fails = attempt <= request.failures;
    try {
      await new Promise((resolve) => {
        if (signal.aborted) resolve(undefined);
        signal.addEventListener('abort', resolve);
        if (!(fails && request.hangs)) setTimeout(resolve, request.ms);
      });
      // An aborted call counts only if its time was over.
      call.hasFailed = signal.aborted ? Date.now() - call.atMs >= request.ms : fails;
      if (signal.aborted) {
        await sleep(request.abortMs);
        throw signal.reason;
      }
      if (fails) throw new Error('the provider has failed');
      this.succeeded.add(request.id);
    } finally {
      this.#running.delete(call);
      this.#lastMs = Date.now();
    }
  }

  /** The entity, for one start of a node. A job makes its requests in parallel. */
  jobs(caller: Caller, limiter: LimiterKey, idleTimeout: number, name = 'job') {
    return entity(name, { state: {}, idleTimeout }, (self) => {
      const task = self.task('work', async ({ step }, requests: Request[]) => {
        const ask = (one: Request) =>
          step(one.id, ({ attempt, signal }) => this.#serve(one, caller, attempt, signal), {
            limiter,
            timeout: one.ms + 500,
            backoff: 200,
          });
        await Promise.all(requests.map(ask));
      });
      return {
        start: (requests: Request[]) => void task.start(requests),
        cancel: () => void task.cancel(),
        remove: () => void self.remove(),
      };
    });
  }
}
