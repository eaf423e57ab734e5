/**
 * An *attempt* is one call of a step's function, or one delivery of a `call()`. It runs concurrently with the
 * entity's handlers. `attempts.ts` makes an attempt, begins it later, and records its *outcome*: a result for
 * the task's body, or a failure. A `transient` failure may be retried, and a `final` one is not.
 *
 * An attempt can be interrupted in three ways. After `cancel`, its signal is aborted, but its outcome still
 * counts. After `giveUp`, it has no outcome, and its function can no longer commit. `revoke` and the timeout
 * give it up too, but set a failure as its outcome.
 */
import { strict as assert } from 'node:assert';
import { ReplyError } from '../../errors.ts';
import { type CallContext, inContext } from '../../platform/call-context.ts';
import type { TimerHandle } from '../../platform/clock.ts';
import { isolated } from '../../platform/scope.ts';
import type { Process, ProcessSystem } from '../../process/index.ts';
import type { RunningStep } from '../key/steps.ts';
import { AttemptScope, type Watched } from './attempt-scope.ts';
import type { AttemptPlan } from './definition.ts';
import type { StepContext } from './interface.ts';
import { type Failure, type Result, refused, returned, Undelivered } from './results.ts';
import { checkResponse, resultOfStep, whyUnstorable } from './unstored.ts';

/** The log names a function that still runs this long after its cancellation. */
const CANCEL_WARNING_MS = 60_000;

interface Work extends Watched {
  readonly run: (context: StepContext) => unknown;
  readonly trace: string | undefined;
}

export class Attempt {
  /** Set once, unless the attempt is given up before. */
  outcome: Result | Failure | undefined;
  /** What the body has asked for: the function or the call, and its retry policy. */
  readonly plan: AttemptPlan;
  hasBegun = false;
  /** For a `call()`: whether no earlier attempt may have run. */
  isFirst = false;
  /** For a `step()`: its entry among the running steps of the host. */
  hosted: RunningStep | undefined;
  readonly #system: ProcessSystem;
  readonly #ended: () => void;
  readonly #controller = new AbortController();
  readonly #scope: AttemptScope;
  readonly #context: CallContext | undefined;
  /** For the timeout. Without a timeout, for the warning after a cancellation. */
  #timer: TimerHandle | undefined;
  #warn: Watched['warn'] | undefined;

  /** @param ended - called when the attempt has its outcome */
  constructor(
    { system, pid }: Process,
    context: CallContext | undefined,
    plan: AttemptPlan,
    ended: () => void,
  ) {
    this.plan = plan;
    this.#system = system;
    this.#scope = new AttemptScope(pid);
    this.#context = context;
    this.#ended = ended;
  }

  get isRunning(): boolean {
    return this.hasBegun && this.outcome === undefined;
  }

  begin(work: Work): void {
    assert(!this.hasBegun && this.outcome === undefined, 'an attempt begins once');
    this.hasBegun = true;
    const { clock, tracing } = this.#system;
    const { run, attempt, idempotencyKey, trace, step } = work;
    const { timeout } = work.retry;
    if (timeout !== Number.POSITIVE_INFINITY)
      this.#timer = clock.setTimeout(() => {
        const error = new Error(`the step "${step}" had no result after its timeout of ${timeout} ms`);
        this.#end({ error, kind: 'transient' });
        this.giveUp(error);
      }, timeout);
    const context = { attempt, idempotencyKey, signal: this.#controller.signal };
    // The function may return a query builder, which runs for each call of its `then`. So await it only here.
    const call = (): Promise<unknown> =>
      this.#during(async () => checkResponse(await isolated(run, context)));
    this.#scope.watch(work);
    this.#warn = work.warn;
    if (context.signal.aborted)
      this.#warnIfIgnored('Its signal was aborted before it began, so call signal.throwIfAborted() first');
    // Only a simulation has a listener.
    this.#system.calls.pending.listener?.attempts?.(this.#scope);
    (tracing === undefined ? call() : tracing.step(trace, work, call)).then(
      (value) =>
        this.plan.kind === 'step' ? this.#end(resultOfStep(value)) : this.#encode(() => returned(value)),
      (error) => {
        // The scope has not seen a refusal by a worker pool, because that is no call of a process.
        this.#scope.failed(error, 'a call');
        if (error instanceof ReplyError) this.#encode(() => refused(error));
        else if (error instanceof Undelivered) this.#end({ error: error.cause, kind: error.kind });
        else this.#end({ error, kind: 'transient' });
      },
    );
  }

  #during<T>(code: () => T): T {
    return inContext(this.#context, () => this.#scope.during(code));
  }

  /**
   * Ends with an answer. If that cannot be stored, the failure is final, because a retry would get it again.
   */
  #encode(result: () => Result): void {
    try {
      this.#end(result());
    } catch (cause) {
      this.#end({ error: new TypeError(whyUnstorable(cause), { cause }), kind: 'final' });
    }
  }

  #end(outcome: Result | Failure): void {
    this.#scope.watch(undefined);
    if (this.#scope.givenUp !== undefined) return;
    this.#system.clock.clearTimeout(this.#timer);
    assert(this.hasBegun, 'only an attempt that has begun can end');
    const { lostChange } = this.#scope;
    // A function that has changed its copy of the state fails, as if that change had thrown.
    this.outcome =
      lostChange === undefined || 'error' in outcome ? outcome : { error: lostChange, kind: 'transient' };
    this.#ended();
  }

  /** Aborts the signal a moment later, because its listeners must not run in the middle of a commit. */
  #abort(reason: Error): void {
    this.#system.clock.setImmediate(() => this.#during(() => this.#controller.abort(reason)));
  }

  /** Aborts the signal. The run's cancellation, and so the next run, wait until the function has ended. */
  cancel(reason: Error): void {
    this.#abort(reason);
    if (this.hasBegun) this.#warnIfIgnored('Pass on its signal');
  }

  /** Warns later if the function still runs. An attempt with a timeout has a timer already, and will end. */
  #warnIfIgnored(cure: string): void {
    const text = `still runs a minute after its cancellation. ${cure}, or give it a timeout`;
    if (this.outcome === undefined)
      this.#timer ??= this.#system.clock.setTimeout(
        () => this.#warn!('STEP_IGNORES_CANCELLATION', text),
        CANCEL_WARNING_MS,
      );
  }

  /** Ends an attempt that has lost the permit of its limiter, whether or not the attempt has begun. */
  revoke(reason: Error): void {
    if (this.outcome !== undefined || this.#scope.givenUp !== undefined) return;
    this.giveUp(reason);
    this.outcome = { error: reason, kind: 'revoked' };
    this.#ended();
  }

  /** Aborts the signal of an attempt that has not begun. */
  abortFirst(reason: Error): void {
    this.#controller.abort(reason);
  }

  /** The function may go on, but can no longer commit. Its result may be incomplete, and is dropped. */
  giveUp(reason: Error): void {
    this.#scope.givenUp ??= reason;
    this.#scope.watch(undefined);
    this.#system.clock.clearTimeout(this.#timer);
    this.#abort(reason);
  }
}
