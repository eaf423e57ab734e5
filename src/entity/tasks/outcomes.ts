/** Which errors of a body end its run, and which errors and waits it has never asked for. */
import { messageOf, ReplyError, StepFailedError } from '../../errors.ts';
import { labelOf, type StepRecord } from '../../storage/stored-tasks.ts';
import type { KeyParts } from './owner.ts';
import { isCancellation } from './cancellation.ts';

/** The promise of a wait. It knows whether the body has ever asked for its result. */
export class Waiting extends Promise<unknown> {
  /** Next.js with webpack compiles a field to an assignment, which the getter of `Promise` refuses. */
  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  isAwaited = false;

  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then<A, B>(...handlers: Parameters<Promise<unknown>['then']>): Promise<A | B> {
    this.isAwaited = true;
    return super.then(...handlers) as Promise<A | B>;
  }
}

const isOutcome = (error: unknown): error is Error =>
  error instanceof ReplyError || isCancellation(error) || error instanceof StepFailedError;

/** If all steps of a `Promise.any` fail, that counts as their cancellation, or else as the first error. */
export function outcomeOf(error: unknown): Error | undefined {
  if (!(error instanceof AggregateError)) return isOutcome(error) ? error : undefined;
  const all = Array.isArray(error.errors) ? error.errors.map(outcomeOf) : [];
  return all.includes(undefined) ? undefined : (all.find(isCancellation) ?? all[0]);
}

/** The errors that came while nothing awaited them, and the waits that nothing has awaited. */
export class Unasked {
  readonly #steps: { readonly step: StepRecord; readonly promise: Waiting; readonly error: unknown }[] = [];
  /** Of an async function. Nothing tells whether the body has asked for it later. */
  #ofHelper: unknown;
  #hasAskedInTime = false;
  /** Of `sleep` and `until`. The body may await them at any time before its end. */
  readonly #waits: { readonly step: StepRecord; readonly promise: Waiting }[] = [];

  get wait(): StepRecord | undefined {
    return this.#waits.find(({ promise }) => !promise.isAwaited)?.step;
  }

  ofWait(step: StepRecord, promise: Waiting): void {
    while (this.#waits.at(-1)?.promise.isAwaited) this.#waits.pop();
    this.#waits.push({ step, promise });
  }

  /** The body gets an error, which may rightly make it skip an `await`. */
  excuseWaits(): void {
    this.#waits.length = 0;
  }

  ofStep(step: StepRecord, promise: Waiting, error: unknown): void {
    if (promise.isAwaited) this.#hasAskedInTime = true;
    else if (!isCancellation(error)) this.#steps.push({ step, promise, error });
  }

  ofHelper(error: unknown): void {
    if (!isCancellation(outcomeOf(error))) this.#ofHelper ??= error;
  }

  /**
   * For a run that would count as done. Returns why it is stuck, if a `call()` has failed. The error of a
   * step is only logged, because programs for 0.1.0 may ignore it.
   */
  check(
    { life, fullKey }: KeyParts,
    task: string,
  ): { readonly text: string; readonly step: string; readonly cause: unknown } | undefined {
    const all = this.#steps.filter(({ promise }) => !promise.isAwaited);
    const { step, error = this.#ofHelper } = all.find(({ step }) => step.kind === 'call') ?? all[0] ?? {};
    if (error === undefined) return undefined;
    const text =
      step === undefined
        ? 'an async function of the body has failed before anything awaited it, as in forEach(async …). If nothing awaits it later, its error is lost'
        : `"${labelOf(step)}" has failed, and the body has never awaited it. Add await or catch(), or use Promise.allSettled`;
    // After it has caught one error, a body rightly skips the `await` of other branches.
    const hasCaught = this.#hasAskedInTime || all.length < this.#steps.length;
    if (step?.kind === 'call' && !hasCaught) return { text, step: labelOf(step), cause: error };
    const line = `the task "${task}" of ${fullKey} is done, but ${text}: ${messageOf(error)}`;
    life.process.system.logger.oncePerHour(
      'process',
      `unasked ${life.definition.name} ${task}`,
      line,
      'warn',
    );
    return undefined;
  }
}
