/** Lets one request of a step fail before its effect. `requests.ts` finds the request. */

import { CallTimeoutError, messageOf, ofCall, ReplyError, RetryAfterError } from '../../core/errors.ts';
import { pauseAfter } from '../../durable/entity/outbox/retry.ts';
import type { AskingStep, TaskEvent } from '../simulation/story.ts';
import type { VirtualClock } from '../simulation/virtual-clock.ts';

/**
 * What can happen to a request:
 * - `failedRequest`: it fails once.
 * - `exhaustedRequest`: it fails in each attempt, so the body gets a `StepFailedError`.
 * - `lateRetry`: it fails once, and its attempt ends only after `afterMs`. The later step `slowStep` has its
 *   effect, and then lasts until the retry. So if the body goes on without the failed step, as after a
 *   rejected `Promise.all`, the retry comes after the compensation, and before the end of the run drops it.
 */
export type RequestPoint = {
  /** The position of the request among all requests since the client has begun. */
  readonly request: number;
} & (
  | { readonly fault: 'failedRequest' | 'exhaustedRequest' }
  | { readonly fault: 'lateRetry'; readonly afterMs: number; readonly slowStep: string }
);

/** The request that fails. */
interface Target {
  readonly step: AskingStep;
  /** Undefined if the attempt fails at its start. */
  readonly service: string | undefined;
  readonly number: number;
  readonly name: string;
  /**
   * Whether a correct body may ignore that the step can give up: its function may be unable to fail, or
   * nothing has happened that needs a compensation.
   */
  readonly mayGoUncaught: boolean;
}

/** The most backoff that the fault causes in total. Ten default retries would outlast most clients. */
const MAX_BACKOFF_MS = 10_000;
/** The time that a late retry gets for its effect. */
const RETRY_MS = 2_000;

export class FailedRequest {
  /** When the request has last failed. */
  endedMs: number;
  readonly #point: RequestPoint;
  readonly #target: Target;
  readonly #clock: VirtualClock;
  /** The attempts in which the request has failed. */
  readonly #failed: Set<AskingStep>;
  /**
   * `retrying`: the step has attempts left. `thrown`: its last attempt has failed. `handled`: the body has
   * gone on. `uncaught`: the error has ended the task's run, without a further step.
   */
  #phase: 'retrying' | 'thrown' | 'handled' | 'uncaught' = 'retrying';

  constructor(point: RequestPoint, target: Target, clock: VirtualClock) {
    this.endedMs = clock.nowMs();
    this.#point = point;
    this.#target = target;
    this.#clock = clock;
    this.#failed = new Set([target.step]);
  }

  get description(): string {
    const point = this.#point;
    const { step, name } = this.#target;
    const fails = `${name} in the step ${step.step} of ${step.fullKey} fails before its effect`;
    if (point.fault === 'lateRetry')
      return `${fails}, its retry is late, and the step ${point.slowStep} is slow`;
    return point.fault === 'failedRequest' ? fails : `${fails}, until the step has no retries left`;
  }

  /** Whether the task has given up as its options say, so that the run tells nothing about the program. */
  get excusesFailure(): boolean {
    return this.#phase === 'uncaught' && this.#target.mayGoUncaught;
  }

  /** Explains a failure of the run. */
  get hint(): string | undefined {
    if (this.#phase === 'retrying') return undefined;
    return `the step ${this.#target.step.step} has onExhausted: 'throw', so its body must handle a StepFailedError, and the client and the check must accept that outcome`;
  }

  /** Returns the error of an attempt that fails at its start. A `call()` needs its `mayHaveRun`. */
  error(): Error {
    return ofCall(new CallTimeoutError('explore has failed this attempt before its effect', 0), false);
  }

  /** Returns true if a later request fails too. That includes the retries within a step's function. */
  failsAgain(step: AskingStep, service: string | undefined, number: number): boolean {
    const target = this.#target;
    if (this.#point.fault !== 'exhaustedRequest' || step.idempotencyKey !== target.step.idempotencyKey)
      return false;
    if (service !== target.service || number < target.number) return false;
    this.#failed.add(step);
    this.endedMs = this.#clock.nowMs();
    return true;
  }

  /** Resolves with the result of any attempt, when its task may have that result. */
  async returned(step: AskingStep, startMs: number, value: unknown): Promise<unknown> {
    const point = this.#point;
    if (
      point.fault === 'lateRetry' &&
      step.step === point.slowStep &&
      this.#isOfTask(step.fullKey, step.task)
    ) {
      const retryMs = this.endedMs + point.afterMs + this.#pauseAfter(this.#target.step);
      await this.#hold(step, startMs, retryMs + RETRY_MS);
    }
    return value;
  }

  /** Rejects with the error of any attempt, when its task may have that error. */
  async threw(step: AskingStep, startMs: number, error: unknown): Promise<never> {
    if (!this.#failed.has(step) || error instanceof ReplyError) throw error;
    if (this.#point.fault === 'lateRetry')
      await this.#hold(step, startMs, this.endedMs + this.#point.afterMs);
    if (step.attempt > step.retry.retries) {
      this.#phase = 'thrown';
      throw error;
    }
    const pauseMs = this.#pauseAfter(step);
    if (pauseMs >= (error instanceof RetryAfterError ? error.ms : pauseAfter(step.retry, step.attempt)))
      throw error;
    throw ofCall(new RetryAfterError(messageOf(error), pauseMs, { cause: error }), false);
  }

  task({ key, task, type }: TaskEvent): void {
    if (this.#phase !== 'thrown' || !this.#isOfTask(key, task)) return;
    if (type === 'failed') this.#phase = 'uncaught';
    else if (type === 'began' || type === 'done') this.#phase = 'handled';
  }

  #isOfTask(key: string, task: string): boolean {
    return key === this.#target.step.fullKey && task === this.#target.step.task;
  }

  #pauseAfter({ retry, attempt }: AskingStep): number {
    const pauses = this.#point.fault === 'exhaustedRequest' ? retry.retries : 1;
    return Math.min(pauseAfter(retry, attempt), Math.floor(MAX_BACKOFF_MS / pauses));
  }

  /** Ends before the attempt's timeout, which would be a second failure. */
  async #hold({ retry }: AskingStep, startMs: number, untilMs: number): Promise<void> {
    const waitMs = Math.min(untilMs, startMs + retry.timeout - 1) - this.#clock.nowMs();
    if (waitMs > 0) await new Promise<void>((resolve) => this.#clock.setTimeout(resolve, waitMs));
  }
}
