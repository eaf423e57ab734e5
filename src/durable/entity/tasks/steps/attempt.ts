/**
 * Runs the function of one attempt, with its timeout and its signal, for `attempts.ts`. The attempt's
 * *outcome* is a result for the body, or a failure. A thrown `ReplyError` is a result.
 *
 * An attempt can be interrupted in three ways. After `cancel`, its signal is aborted, but its outcome still
 * counts. After `giveUp`, it has no outcome, and its function can no longer commit. `revoke` and the timeout
 * give it up too, but set a failure as its outcome.
 */
import { strict as assert } from 'node:assert';
import { ReplyError } from '../../../../core/errors.ts';
import { type CallContext, inContext } from '../../../../core/platform/call-context.ts';
import type { TimerHandle } from '../../../../core/platform/clock.ts';
import { isolated } from '../../../../core/platform/scope.ts';
import type { Process, ProcessSystem } from '../../../../core/process/index.ts';
import type { RunningStep, Slot } from '../../key/steps.ts';
import { ReadOnlyError } from '../../state/access/read-only.ts';
import type { AttemptPlan } from '../definition.ts';
import type { StepContext } from '../interface.ts';
import {
  checkRoom,
  type Failure,
  type Result,
  type Room,
  refused,
  Undelivered,
  weighed,
} from '../run/results.ts';
import { framesOf } from '../run/thrown.ts';
import { AttemptScope, type Watched } from './attempt-scope.ts';
import { checkResponse, resultOfStep, whyUnstorable } from './unstored.ts';

const CANCEL_WARNING_MS = 60_000;

/** What an attempt runs, with the facts about its step that warnings and traces need. */
interface Work extends Watched {
  readonly run: (context: StepContext) => unknown;
  readonly trace: string | undefined;
  readonly room: Room;
}

/** What a step's function gets. `signal` is an own property, so that a spread of the context has it. */
class Context implements StepContext {
  static readonly #SIGNAL: PropertyDescriptor = {
    enumerable: true,
    get(this: Context) {
      return this.#source.signal;
    },
  };
  readonly attempt: number;
  readonly idempotencyKey: string;
  declare readonly signal: AbortSignal;
  readonly #source: Attempt;

  constructor(attempt: number, idempotencyKey: string, source: Attempt) {
    this.attempt = attempt;
    this.idempotencyKey = idempotencyKey;
    this.#source = source;
    Object.defineProperty(this, 'signal', Context.#SIGNAL);
  }
}

export class Attempt {
  /**
   * Set once, unless the attempt is given up before. `attempts.ts` also sets it for an attempt that must not
   * begin, and discards a failure when the process leaves.
   */
  outcome: Result | Failure | undefined;
  readonly plan: AttemptPlan;
  hasBegun = false;
  /** The piece of background work in which its function begins. 0 for a call. */
  piece = 0;
  /** For a `step()`: whether the attempt before this one has no recorded outcome, as after a crash. */
  followsInterruption = false;
  /** For a `call()`: whether the receiver may have committed an earlier attempt. */
  mayBeDuplicate = false;
  /** Set by `attempts.ts` for a `step()`: its entry among the running steps of this node. */
  hosted: RunningStep | undefined;
  /** Set by `attempts.ts` under the option `perNode`. It is released when the function ends. */
  slot: Slot | undefined;
  readonly #system: ProcessSystem;
  readonly #ended: () => void;
  /** Made when the function reads its signal, or when that is aborted. Most attempts need none. */
  #controller: AbortController | undefined;
  /**
   * The async context of the function. While it `watch`es, it warns of mistakes in the function's calls. Once
   * it is `givenUp`, the function's commits are refused. The task's body may set that too.
   */
  readonly scope: AttemptScope;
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
    this.scope = new AttemptScope(pid);
    this.#context = context;
    this.#ended = ended;
  }

  get isRunning(): boolean {
    return this.hasBegun && this.outcome === undefined;
  }

  /** Whether a `step()` still waits for its write or time slice, and no earlier attempt is in doubt. */
  get isUntried(): boolean {
    return this.plan.kind === 'step' && !this.hasBegun && !this.followsInterruption;
  }

  get signal(): AbortSignal {
    return this.#useController().signal;
  }

  #useController(): AbortController {
    this.#controller ??= new AbortController();
    return this.#controller;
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
        // In this order, because `#end` ignores an attempt that is given up.
        this.#end({ error, kind: 'transient' });
        this.giveUp(error);
      }, timeout);
    const context = new Context(attempt, idempotencyKey, this);
    // The function may return a query builder, which runs for each call of its `then`. So await it only here.
    // `checkResponse` throws for a `fetch` response with an error status.
    const call = (): Promise<unknown> =>
      this.#during(async () => checkResponse(await isolated(run, context)));
    this.scope.watch(work);
    this.#warn = work.warn;
    if (this.#controller?.signal.aborted)
      this.#warnIfIgnored('Its signal was aborted before it began, so call signal.throwIfAborted() first');
    const to = this.plan.kind === 'call' ? this.plan.to : undefined;
    // Only a simulation has a listener.
    const start = this.#system.calls.pending.listener?.attempts?.(this.scope, call, to) ?? call;
    (tracing === undefined ? start() : tracing.step(trace, work, start)).then(
      (value) => {
        this.#onReturn(value, work.room);
        this.#system.scheduler.background.ended(this.piece);
      },
      (error) => this.#onThrow(error, work.room),
    );
  }

  #onReturn(value: unknown, room: Room): void {
    this.slot?.release();
    // A step succeeds even if its value cannot be stored, and `resultOfStep` notes that. A call then fails.
    if (this.plan.kind === 'step') this.#end(resultOfStep(value, room));
    else this.#endWithAnswer(() => weighed(value, room));
  }

  #onThrow(error: unknown, room: Room): void {
    this.slot?.release();
    // The scope warns if middleware has refused a call for lack of a context. It sees calls of processes by
    // itself, but not those of a worker pool.
    this.scope.failed(error, 'a call');
    if (error instanceof ReplyError) {
      const stack = this.plan.kind === 'step' ? framesOf(error) : undefined;
      this.#endWithAnswer(() => {
        checkRoom(error.data, room);
        return { ...refused(error), ...(stack && { stack }) };
      });
    }
    // The delivery of a `call()` has failed, and has chosen the kind of that failure.
    else if (error instanceof Undelivered) this.#end({ error: error.cause, kind: error.kind });
    else this.#end({ error, kind: error instanceof ReadOnlyError ? 'final' : 'transient' });
  }

  #during<T>(code: () => T): T {
    return inContext(this.#context, () => this.scope.during(code));
  }

  /** An answer that cannot be stored is a final failure, because a retry would get it again. */
  #endWithAnswer(encode: () => Result): void {
    try {
      this.#end(encode());
    } catch (cause) {
      this.#end({ error: new TypeError(whyUnstorable(cause), { cause }), kind: 'final' });
    }
  }

  #end(outcome: Result | Failure): void {
    this.scope.watch(undefined);
    if (this.scope.givenUp !== undefined) return;
    this.#system.clock.clearTimeout(this.#timer);
    assert(this.hasBegun, 'only an attempt that has begun can end');
    this.outcome = outcome;
    this.#ended();
  }

  /** Aborts the signal a moment later, because its listeners must not run in the middle of a commit. */
  #abort(reason: Error): void {
    this.#system.clock.setImmediate(() => this.#during(() => this.#useController().abort(reason)));
  }

  /** Aborts the signal. The run's cancellation, and so the next run, wait until the function has ended. */
  cancel(reason: Error): void {
    this.#abort(reason);
    if (this.hasBegun) this.#warnIfIgnored('Pass on its signal');
  }

  /** Call this only after `begin`. An attempt with a timeout has a timer already, and will end. */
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
    if (this.outcome !== undefined || this.scope.givenUp !== undefined) return;
    this.giveUp(reason);
    this.outcome = { error: reason, kind: 'revoked' };
    this.#ended();
  }

  /** Aborts the signal before `begin`. Unlike `#abort`, this need not wait, because nothing listens yet. */
  abortFirst(reason: Error): void {
    this.#useController().abort(reason);
  }

  /** The function may go on, but can no longer commit. Its result may be incomplete, and is dropped. */
  giveUp(reason: Error): void {
    this.scope.givenUp ??= reason;
    this.scope.watch(undefined);
    this.#system.clock.clearTimeout(this.#timer);
    this.#abort(reason);
  }
}
