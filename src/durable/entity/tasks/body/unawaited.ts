/**
 * Finds the steps that a body has never awaited. A forgotten `await` would silently lose a step's error, or
 * skip a `sleep`. A *helper* is an async function that the body has called.
 */
import { messageOf, ReplyError, StepFailedError } from '../../../../core/errors.ts';
import { queueMicrotask } from '../../../../core/platform/microtasks.ts';
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import type { TaskOwner } from '../owner.ts';
import type { Problem } from '../run/results.ts';
import type { Run } from '../run/run.ts';
import { isCancellation } from '../scopes/cancellation.ts';
import type { WaitPromise } from './pending.ts';

/**
 * Returns the error with which a run fails if its body throws this value. Returns undefined for other errors,
 * which make the run stuck. If all steps of a `Promise.any` fail, their cancellation or first error counts.
 * `outcomeOf` in `turn.ts` and `logEnd` in `../run/run-warnings.ts` know only these three kinds of error.
 */
export function endingErrorOf(thrown: unknown): Error | undefined {
  if (thrown instanceof ReplyError || isCancellation(thrown) || thrown instanceof StepFailedError)
    return thrown;
  if (!(thrown instanceof AggregateError && Array.isArray(thrown.errors))) return undefined;
  const all = thrown.errors.map(endingErrorOf);
  return all.includes(undefined) ? undefined : (all.find(isCancellation) ?? all[0]);
}

interface Watched {
  readonly step: StepRecord;
  readonly promise: WaitPromise;
}

interface Failed extends Watched {
  readonly error: unknown;
}

export class UnawaitedSteps {
  /** The steps that failed while nothing awaited them. The body may still await them later. */
  readonly #failed: Failed[] = [];
  /** The first error of an async helper that nothing awaited. Nothing shows whether the body did so later. */
  #helperError: unknown;
  /** One more than the highest index of the steps that the body has begun. */
  #begun = 0;
  /**
   * The last error that the body has awaited. That error excuses the steps with an index below `begun`.
   * `begunBefore` is that number for the awaited error before, because no error excuses its own step.
   */
  #seen: { readonly error: unknown; readonly begun: number; readonly begunBefore: number } | undefined;
  /** Each `sleep`, `until` and `scope`. The body may await these at any time before its end. */
  readonly #waits: Watched[] = [];

  get waits(): StepRecord[] {
    return this.#waits.filter(({ promise }) => !promise.isHandled).map(({ step }) => step);
  }

  visited({ index }: StepRecord): void {
    this.#begun = Math.max(this.#begun, index + 1);
  }

  addWait(step: StepRecord, promise: WaitPromise): void {
    // A loop with a million sleeps must not keep them all.
    while (this.#waits.at(-1)?.promise.isHandled) this.#waits.pop();
    this.#waits.push({ step, promise });
  }

  /** Called when the body gets an error, which may rightly make it skip an `await`. */
  excuseWaits(): void {
    this.#waits.length = 0;
  }

  stepFailed(step: StepRecord, promise: WaitPromise, error: unknown): void {
    if (promise.isHandled && error !== this.#seen?.error) this.#see(error);
    if (isCancellation(error)) return;
    if (!promise.isHandled) this.#failed.push({ step, promise, error });
    // The body may begin more steps before the microtask in which it gets the error.
    promise.onLateAwait = () => queueMicrotask(() => this.#see(error));
  }

  #see(error: unknown): void {
    const last = this.#seen;
    const begunBefore = error === last?.error ? last?.begunBefore : last?.begun;
    this.#seen = { error, begun: this.#begun, begunBefore: begunBefore ?? 0 };
  }

  helperFailed(error: unknown): void {
    if (!isCancellation(endingErrorOf(error))) this.#helperError ??= error;
  }

  /** For a body that has returned. Returns a problem if it has surely missed an error, and logs a doubt. */
  reportMissed({ parts }: TaskOwner, run: Run): Problem | undefined {
    const { head } = run;
    const missed = this.#failed.filter(({ promise }) => !promise.isHandled);
    const refused = missed.find((one) => this.#needsAwait(run, one));
    const reported = refused ?? missed[0];
    const label = reported && labelOf(reported.step);
    const error = reported?.error ?? this.#helperError;
    if (error === undefined) return undefined;
    const text =
      label === undefined
        ? 'an async function of the body has failed before anything awaited it, as in forEach(async …). If nothing awaits it later, its error is lost'
        : `"${label}" has failed, and the body has never awaited it. Add await or catch(), or use Promise.allSettled`;
    if (refused !== undefined) return { text, step: label, cause: error };
    const line = `the task "${head.name}" of ${parts.fullKey} is done, but ${text}: ${messageOf(error)}`;
    parts.life.report('STEP_NOT_AWAITED', line, { task: head.name, step: label, per: 'error' });
    return undefined;
  }

  /** A body that has caught an error rightly skips the `await` of the steps that it had begun by then. */
  #needsAwait({ head, cancelPhase }: Run, { step, error }: Failed): boolean {
    const seen = this.#seen;
    if (head.rules === undefined) return step.kind === 'call' && seen === undefined;
    // A cancelled run must end.
    if (cancelPhase === 'thrown') return false;
    // The function of a scope has not caught the error that the scope throws.
    return seen === undefined || step.index >= (error === seen.error ? seen.begunBefore : seen.begun);
  }
}
