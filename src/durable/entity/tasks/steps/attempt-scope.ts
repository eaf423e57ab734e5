/**
 * The async context of one attempt. It watches the calls that the function makes, and logs two mistakes: two
 * calls that share one idempotency key, and a call that middleware refuses because the run has no *context*,
 * the data that `withContext()` attaches to calls.
 */
import type { WarningCode } from '../../../../core/platform/logger.ts';
import type { TracedStep } from '../../../../core/platform/tracing.ts';
import {
  describeDestination,
  isRefusal,
  isStream,
  type PendingCall,
} from '../../../../core/process/index.ts';
import { StepScope } from '../../state/scopes.ts';
import type { Retry } from '../definition.ts';
import type { RowReads } from '../rows/row-reads.ts';

export interface Watched extends TracedStep {
  readonly fullKey: string;
  readonly retry: Retry;
  readonly idempotencyKey: string;
  /** Why the run has no context, and the cure. Undefined if it has one. */
  readonly noContext: string | undefined;
  /** @param text - continues the name of the step */
  warn(code: WarningCode, text: string): void;
}

export class AttemptScope extends StepScope {
  /** What the function has read from tables. It outlasts the watch: the next turn gives it to the run. */
  reads: RowReads | undefined;
  /** Cleared when the attempt ends, because a pooled connection may keep this scope in memory for ever. */
  #watch: { readonly step: Watched; readonly answered: Set<string>; isRefused: boolean } | undefined;

  /** Begins to watch an attempt. Undefined ends the watch. */
  watch(step: Watched | undefined): void {
    this.#watch = step && { step, answered: new Set(), isRefused: false };
  }

  /** Undefined unless the attempt lasts. The row guard, `isStepOf` and simulations know a step by this. */
  get step(): Watched | undefined {
    return this.#watch?.step;
  }

  /** Warns if a receiver answers twice for one idempotency key. A call after a failure is only a retry. */
  override callEnded({ method, options, routed }: PendingCall, hasFailed: boolean, outcome: unknown): void {
    if (this.#watch === undefined || method === undefined) return;
    if (hasFailed) {
      this.failed(outcome, `the call of ${method}`);
      return;
    }
    const { step, answered } = this.#watch;
    const key = options?.idempotencyKey;
    // Only calls of entities count, with a key made from the step's. A stream that resumes repeats its call.
    if (routed === undefined || !key?.includes(step.idempotencyKey) || isStream(outcome)) return;
    const receiver = describeDestination(routed);
    const id = JSON.stringify([receiver, key]);
    if (answered.has(id))
      step.warn(
        'IDEMPOTENCY_KEY_REUSED',
        `has called ${method} of ${receiver} twice with one idempotencyKey, so the method ran only once, and both calls got its first reply. Make each call a step of its own, or add a suffix to the key, such as the number of the call`,
      );
    answered.add(id);
  }

  /** Warns, once per attempt, if middleware has refused a call of a run that has no context. */
  failed(error: unknown, what: string): void {
    const watch = this.#watch;
    if (watch?.step.noContext === undefined || watch.isRefused || !isRefusal(error)) return;
    watch.isRefused = true;
    watch.step.warn(
      'STEP_WITHOUT_CONTEXT',
      `has no context, and aroundCall has refused ${what} (${error.message}). ${watch.step.noContext}`,
    );
  }
}
