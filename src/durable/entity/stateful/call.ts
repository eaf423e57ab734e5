/**
 * One call, cast or message of an entity with `state`, from its handler until its answer. `state-actor.ts`
 * makes it, and `../state/handlers.ts` calls `returned` or `thrown`.
 *
 * When the method returns, `returned` makes the commit point, with a receipt if the call has an idempotency
 * key. When the method throws, its changes are undone, and `thrown` stores a `ReplyError` as a receipt too.
 * Either answer then waits at the gate until all earlier commit points are durable.
 *
 * `keyed.receipt(hasChanged, outcome)` makes the receipt. `hasChanged` says whether the commit point changes
 * stored data, so that the method must not run again. An outcome is *final* if it is a `ReplyError`, or a
 * value other than a stream.
 *
 * | The outcome is | With `hasChanged` | Without |
 * |---|---|---|
 * | final | a receipt with the outcome | the same, unless `retry` has made the key and no `begun` is stored |
 * | a stream that does not resume | a receipt that says only `begun` | the same, because its code may commit |
 * | missing, or otherwise not final | a receipt that says only `begun` | no receipt |
 *
 * Where there is no receipt, `receipt()` returns undefined. A repetition that finds none runs the method
 * again. One that finds `begun` is refused, because the call may have committed and its answer is unknown.
 *
 * Three kinds of method do not answer with their result: one that calls `self.deferReply()`, one that returns
 * `task.run()`, whose caller follows that run, and one that a send of an outbox has called.
 */
import { strict as assert } from 'node:assert';
import type { Asker } from '../../../core/actor/askers.ts';
import type { Method } from '../../../core/actor/behaviour.ts';
import { EncodeError, ExitError, ReplyError } from '../../../core/errors.ts';
import { isPromise } from '../../../core/platform/listeners.ts';
import {
  type Deferred,
  describeThrown,
  isAbort,
  isStream,
  PendingCall,
  partsOfReply,
  QUEUES_BEHIND_ANCESTOR,
  replyFrom,
  undoneReason,
  unsendableReason,
} from '../../../core/process/index.ts';
import { copyOf, withCopiedData } from '../../../core/term/copy.ts';
import type { Receipt } from '../../storage/formats/appended.ts';
import type { Parent, StoredCaller } from '../../storage/formats/stored-sends.ts';
import type { Output } from '../state/gate.ts';
import type { Handler } from '../state/handlers.ts';
import {
  isAnswering,
  type Keyed,
  type Outcome,
  RESULT_MS,
  resultOf,
  type Unanswered,
} from '../state/keyed-calls.ts';
import { capture, type Shadow } from '../state/shadow.ts';
import { type MethodCall, StartedRun } from '../tasks/callers/started-run.ts';
import { STARTED } from '../tasks/children/children.ts';
import { copyAnswer } from './answer-check.ts';
import { type Middleware, stateDiffersFrom } from './middleware.ts';
import type { OwnParts } from './own-methods.ts';

export interface CallParts extends OwnParts {
  /** Stores a receipt as a commit point of its own. */
  addReceipt(receipt: Receipt): void;
}

export interface CallOwner {
  readonly parts: CallParts;
  /** The calls with idempotency keys whose replies are deferred. Their repetitions wait there. */
  readonly unanswered: Unanswered;
  /** When a result or a `ReplyError` last left the gate, on the clock of this node. */
  answeredMs: number | undefined;
  /** Returns the means to answer the running call. The handler's return value then no longer answers it. */
  takeCaller(): Deferred;
}

/** Returns the reason with which a call fails if its handler has thrown this error. */
function reasonForCaller(error: unknown): unknown {
  if (error instanceof ReplyError) return withCopiedData(error);
  // A child was refused because it would queue behind a run that waits for it, which is a deadlock.
  if (error instanceof ExitError && error.reason === QUEUES_BEHIND_ANCESTOR) return QUEUES_BEHIND_ANCESTOR;
  return undoneReason(error);
}

export class Call implements MethodCall {
  readonly kind = 'call';
  isBuiltIn = false;
  /** The name of the method, for errors. */
  method = '';
  /** What `run()` or `start()` has thrown because its task was busy. */
  busyError: ReplyError | undefined;
  resumeError: ReplyError | undefined;
  /** Undefined if the node has none. */
  middleware: Middleware | undefined;
  readonly #owner: CallOwner;
  readonly #caller: Asker | undefined;
  /** The idempotency key, which makes the receipts. Only this class changes it. */
  readonly #keyed: Keyed | undefined;
  /**
   * Whether the call has an idempotency key, even if `#keyed` is undefined. If this process ends without an
   * answer, such a call goes to the next one.
   */
  readonly #isRepeatable: boolean;
  /** The means to answer the caller. Undefined until `#takeCaller`. */
  #takenCaller: Deferred | undefined;
  /** What `self.deferReply()` has returned. */
  #deferredReply: Deferred | undefined;
  /** What `task.run()` has returned last. If it `isUndone`, the method counts as having started no run. */
  #run: StartedRun | undefined;
  /** The state when the method awaited `#run`. */
  #sealed: Shadow | undefined;
  /** Why the answer was refused. */
  #unsendable: EncodeError | undefined;
  /** Set when a deferred outcome has left the gate. No other may overtake it while it is in middleware. */
  #hasSentLate = false;

  /** @param keyed - undefined if the call has no idempotency key, or its method is not going to run */
  constructor(owner: CallOwner, caller?: Asker, isRepeatable = false, keyed?: Keyed) {
    this.#owner = owner;
    this.#caller = caller;
    this.#isRepeatable = isRepeatable;
    this.#keyed = keyed;
  }

  /** Makes the receipt for a commit point before the answer, which says only that the call has begun. */
  get begun(): Handler['begun'] {
    return (hasChanged) => {
      this.#checkSealedState();
      this.checkResume(hasChanged);
      return this.#keyed?.receipt(hasChanged);
    };
  }

  /**
   * Wraps the method. The receipt gets the method's own outcome, whatever `aroundCall` makes of it. A method
   * that throws is undone, even if `aroundCall` catches the error.
   */
  observed(method: Method): Method {
    const call = this;
    const keyed = this.#keyed;
    const { handlers } = this.#owner.parts;
    const returned = (value: unknown): unknown => {
      if (keyed !== undefined) keyed.outcome = { value };
      // `onAwait` is for a method that awaits its `task.run()`. Middleware may rightly await the result.
      if (value instanceof StartedRun) value.onAwait = undefined;
      return this.shown(value);
    };
    const thrown = (error: unknown): never => {
      // Middleware may have answered without waiting for the method.
      if (handlers.running === call) handlers.undo();
      if (!(error instanceof ReplyError)) {
        if (keyed !== undefined) keyed.outcome = { error };
        throw error;
      }
      // The error's `data` may be a part of the state, so it is copied after the undo. Middleware may change
      // the error, so the receipt gets one of its own.
      if (keyed !== undefined) keyed.outcome = { error: withCopiedData(replyFrom(partsOfReply(error))) };
      // This only notes the state, if `data` has a part that cannot be copied.
      this.middleware?.copy(error.data);
      throw withCopiedData(error);
    };
    return function (this: unknown, ...args) {
      const apply = (): unknown => Reflect.apply(method, this, args);
      const isRunning = handlers.running === call;
      call.middleware?.beginAttempt();
      try {
        // Middleware may call the method from a queue, which loses the handler's async context.
        const result = isRunning ? handlers.inside(apply) : apply();
        return isPromise(result) ? result.then(returned, thrown) : returned(result);
      } catch (error) {
        return thrown(error);
      }
    };
  }

  /** Returns what the middleware gets for the result of the method or of a repetition. */
  shown(result: unknown): unknown {
    if (this.middleware === undefined) return result;
    const isLate = result instanceof StartedRun || this.#deferredReply !== undefined;
    if (!isLate) return isStream(result) ? result : this.middleware.copy(result);
    // The outcome of a child goes through the outbox, and so passes no middleware.
    return this.#sender === 'parent' ? result : this.middleware.standIn(result);
  }

  cause(): string | undefined {
    return this.#keyed?.durable && this.#keyed.id;
  }

  seal(): void {
    const { transaction } = this.#owner.parts;
    this.#sealed ??= capture(transaction.value, transaction.shadow, 'self.state');
  }

  /** Code after `await task.run()` expects the outcome of a run that has not even begun. */
  checkChange(what: string): void {
    if (this.#sealed !== undefined && !this.#run!.isUndone)
      throw new TypeError(
        `the method cannot ${what} after await of run() of the task "${this.#run!.task}", which does not wait for the run. Write return task.run(…), and move that change into an update() of the task`,
      );
  }

  #checkSealedState(): void {
    if (this.#sealed !== undefined && stateDiffersFrom(this.#owner.parts, this.#sealed))
      this.checkChange('change self.state');
  }

  /** Whether the call only resumes a stream. The stream's first call has committed the method's changes. */
  get isResume(): boolean {
    return this.#caller instanceof PendingCall && this.#caller.options?.isResume === true;
  }

  /** A reader would repeat its call after any other error than a `ReplyError`. */
  checkResume(hasChanged: boolean): void {
    if (!this.isResume) return;
    if (hasChanged || this.#owner.parts.gate.held > 0)
      this.resumeError ??= new ReplyError(
        `the stream of ${this.method}() cannot resume, because that method would change, send or start something again. Let it skip what it has already done, or move that into another method`,
      );
    if (this.resumeError !== undefined) throw this.resumeError;
  }

  /** Whether anybody gets the answer. */
  get isAwaited(): boolean {
    return this.#caller !== undefined && this.#sender !== 'outbox';
  }

  get callingRun(): string | undefined {
    const durable = this.#caller instanceof PendingCall ? this.#caller.once?.durable : undefined;
    return (durable?.parent as Parent | undefined)?.run;
  }

  /** `outbox` for a send, whose answer nobody wants, and `parent` for a `call()` of a task. */
  get #sender(): 'outbox' | 'parent' | undefined {
    const durable = this.#caller instanceof PendingCall ? this.#caller.once?.durable : undefined;
    return durable && (durable.parent === undefined ? 'outbox' : 'parent');
  }

  /**
   * For `task.run()`. Returns the record of who waits for the run, and the value that the method must return.
   * @param id - names a caller that has no idempotency key
   */
  startsRun(task: string, id: string): readonly [StoredCaller | undefined, StartedRun] {
    if (this.#run?.isUndone === false)
      throw new TypeError(
        `run() of the task "${task}" follows that of "${this.#run.task}", and a method returns only one run. Use start() for the others`,
      );
    if (this.#sender === 'parent') this.#owner.parts.refuseMerge('runs that a call() waits for');
    // `call` is the hash that detects the reuse of an idempotency key, so a caller without a key needs none.
    const caller = this.isAwaited
      ? (this.#keyed?.asCaller() ?? { ticket: id, call: '', keepMs: RESULT_MS })
      : undefined;
    this.#sealed = undefined;
    this.#run = new StartedRun(caller?.ticket, task);
    return [caller, this.#run];
  }

  /**
   * Makes the commit point. Returns the answer if it may leave at once. Otherwise the gate sends it later.
   * If this throws, the handler is undone, and `thrown` gets the error.
   */
  returned(result: unknown): unknown {
    const keyed = this.#keyed;
    const { transaction, gate } = this.#owner.parts;
    // This throws if a resume has a change, whatever its method returns.
    if (this.isResume) transaction.commit(this.begun);
    // The repetition of a send or call has no `keyed`, and is answered from its receipt.
    const sender = keyed && this.#sender;
    if (this.#run !== undefined || result instanceof StartedRun) this.#checkRun(result);
    this.#checkSealedState();
    if (sender !== undefined && isStream(result))
      throw new TypeError('the method returns a stream, which neither the outbox nor call() can read');
    let value: unknown;
    if (sender === 'outbox') {
      // The outbox only needs to know that its send has committed, so the result is dropped.
      transaction.commit((hasChanged) => keyed!.receipt(hasChanged, { value: undefined }));
    } else if (result instanceof StartedRun) {
      value = this.#commitRun(result);
    } else if (this.#deferredReply !== undefined) {
      // The deferred reply answers the call, and stores its outcome then.
      transaction.commit(this.begun);
      return undefined;
    } else {
      value = this.#copyAnswer(result);
      transaction.commit(keyed && ((hasChanged) => keyed.receipt(hasChanged, keyed.outcome)));
    }
    if (gate.isOpen) {
      this.#noteProgress();
      return value;
    }
    this.#noteGateReached();
    this.#takeCaller();
    gate.pass(this.#output({ value }));
    return undefined;
  }

  /** @throws EncodeError if the caller could not get the answer, so that the method commits nothing */
  #copyAnswer(result: unknown): unknown {
    try {
      return copyAnswer(this.#owner.parts.life, this.#caller, result);
    } catch (error) {
      if (error instanceof EncodeError) this.#unsendable = error;
      throw error;
    }
  }

  /** Senders that wait read this time, to tell a busy key from a hung one. */
  #noteProgress(): void {
    this.#owner.answeredMs = this.#owner.parts.life.clock.nowMs();
  }

  /** For the metrics: from now on, the answer waits only for the storage. */
  #noteGateReached(): void {
    if (this.#caller instanceof PendingCall)
      this.#caller.timing?.enter('storage', this.#owner.parts.life.clock.nowMs());
  }

  /** A method must return exactly the run that it has started. Only a repetition's run has no `task`. */
  #checkRun(result: unknown): void {
    const run = this.#run?.isUndone === false ? this.#run : undefined;
    if (run !== undefined && (result !== run || this.#deferredReply !== undefined))
      throw new TypeError(
        `the method has called run() of the task "${run.task}", and has not returned it. It is no promise: write return task.run(…), or use start(). aroundCall must pass that value on as it is`,
      );
    if (result instanceof StartedRun && result !== run && result.task !== undefined)
      throw new TypeError(
        `the method returns a run of the task "${result.task}" that it has not started. Call run() in each call`,
      );
  }

  /** Commits without a receipt, because the record of the run recognizes a repetition. Returns the answer. */
  #commitRun({ callId }: StartedRun): unknown {
    const { transaction, callers } = this.#owner.parts;
    transaction.commit();
    // A parent gets the outcome later, through the outbox. A client reads it from a stream. Without a
    // `callId`, nobody waits for it.
    if (this.#sender === 'parent') return STARTED;
    if (!callId) return callId;
    // A server of an earlier release sends no hash, and could not read one in a ticket.
    const isOfPage = this.#caller instanceof PendingCall && Boolean(this.#caller.once?.callHash);
    const hash = (isOfPage && callers.find(callId)?.call) || '';
    return callers.streams.follow(callId, hash, this.middleware?.lateFilter);
  }

  /** Called after the undo. A `ReplyError` is a deliberate answer, and any other error is a failure. */
  thrown(error: unknown): undefined {
    const keyed = this.#keyed;
    const { parts } = this.#owner;
    // A sender takes a refusal for a call without effect: a parent would refund it, and a retry repeat it.
    if (error instanceof ReplyError && keyed?.hasBegun && this.#sender !== undefined) {
      this.#cancelCommittedRun();
      const text = `the method has saved, and then refused: ${error.message}. For a task or an outbox, refuse before self.save(), or return the refusal as a value`;
      return this.thrown(new Error(text));
    }
    const isAnswer = error instanceof ReplyError;
    // `TaskBusy` tells a client to try again, so that refusal gets no receipt. But a send or a `call()` is
    // never tried again after a refusal, and a late duplicate of it must start no run.
    const isKept = isAnswer && (error !== this.busyError || this.#sender !== undefined);
    // Only an error of the method itself is stored, not one of middleware. The undo has left no change.
    const hasChanged = false;
    if (isKept && keyed?.outcome !== undefined && !keyed.isAnswered && 'error' in keyed.outcome)
      this.#record(keyed.outcome, hasChanged);
    if (this.#deferredReply !== undefined && keyed !== undefined) {
      // The code that has the deferred reply may still answer. The changes are undone, so that answer must
      // not become the receipt.
      keyed.isAnswered = true;
      this.#owner.unanswered.end(keyed.id);
    }
    this.#noteGateReached();
    const hasCaller = this.#takeCaller().from !== undefined;
    parts.gate.pass(this.#output({ error }));
    // A `ReplyError` is logged only if no caller gets it.
    if (!isAnswer || !hasCaller) this.#report(error);
    return undefined;
  }

  /** Cancels a child that `self.save()` has committed before the method refused. */
  #cancelCommittedRun(): void {
    const callId = this.#run?.callId;
    const { parts } = this.#owner;
    if (callId === undefined || this.#run!.isUndone || parts.gate.phase === 'failed') return;
    // The child's cancellation would reach the parent as an error, like the refusal.
    const isAwaited = false;
    parts.callers.find(callId)?.owner.cancelRunOf(callId, isAwaited);
    parts.transaction.commit();
  }

  /** Logs an error of the user's code, unless the end of its call or process has caused it. */
  #report(error: unknown): void {
    const { life, gate } = this.#owner.parts;
    if ((this.#caller?.settled && isAbort(error)) || gate.phase === 'failed') return;
    const code = error instanceof ReplyError ? 'REPLY_ERROR_WITHOUT_CALLER' : 'HANDLER_ROLLED_BACK';
    const line = `a handler of ${life.fullKey} has failed, and its changes are undone: ${describeThrown(error)}`;
    life.report(code, line, { thrown: error });
  }

  /**
   * Stores the receipt for an outcome as a commit point of its own, if the table at the top asks for one. If
   * a deferred reply cannot be stored, that is logged, and a repetition finds `begun`.
   */
  #record(outcome: Outcome, hasChanged: boolean): void {
    let receipt: Receipt | undefined;
    try {
      receipt = this.#keyed?.receipt(hasChanged, outcome);
    } catch (error) {
      this.#report(error);
      receipt = this.#keyed?.receipt(true);
    }
    if (receipt !== undefined) this.#owner.parts.addReceipt(receipt);
  }

  /** From the first call on, only the returned object answers the caller, and not the handler's result. */
  #takeCaller(): Deferred {
    this.#takenCaller ??= this.#owner.takeCaller();
    return this.#takenCaller;
  }

  /**
   * Returns what the gate calls if it drops an answer. After a failed write, the call fails with that reason,
   * unless it can go to the next process. An undo gives no reason, and the call goes on waiting.
   */
  #dropFor({ fail }: Deferred): (reason: unknown) => void {
    return (reason) => {
      if (reason !== undefined && !this.#isRepeatable && !this.#hasSentLate) fail(reason);
    };
  }

  /** Returns the handler's own answer, for the gate. Call `#takeCaller` first. */
  #output(outcome: Outcome): Output {
    assert(this.#takenCaller !== undefined, 'the caller is taken before its answer goes to the gate');
    const { reply, fail } = this.#takenCaller;
    const drop = this.#dropFor(this.#takenCaller);
    if ('value' in outcome) {
      const send = (): void => {
        this.#noteProgress();
        reply(outcome.value);
      };
      return { send, drop };
    }
    const { error } = outcome;
    const isUnsendable = error instanceof EncodeError && error === this.#unsendable;
    const reason = isUnsendable ? unsendableReason(error) : reasonForCaller(error);
    const send = (): void => {
      if (error instanceof ReplyError) this.#noteProgress();
      if (!this.#hasSentLate) fail(reason);
    };
    return { send, drop };
  }

  #sendLate(outcome: Outcome, { reply, fail }: Deferred): void {
    if (this.#hasSentLate) return;
    this.#hasSentLate = true;
    const filter = this.#caller?.settled ? undefined : this.middleware?.lateFilter;
    if (filter !== undefined && isAnswering(outcome)) filter(() => resultOf(outcome)).then(reply, fail);
    else if ('value' in outcome) reply(outcome.value);
    else fail(outcome.error);
  }

  /**
   * For `self.deferReply()`. The answer is an output of whichever handler gives it. If that handler is
   * undone, the call goes on waiting.
   */
  defer(): Deferred {
    if (this.#sender === 'parent')
      throw new TypeError(
        `${this.method}() cannot use self.deferReply(), because a task has called it, and a restart or a cancellation would lose that reply. Return task.run() of a task that has { overlap: 'queue' }, and waits with until()`,
      );
    // A send counts as delivered when its handler has committed, so its deferred reply does nothing.
    return this.#sender === 'outbox'
      ? { from: undefined, reply: () => {}, fail: () => {} }
      : this.deferAnyway();
  }

  /** Like `defer`, but even a send of an outbox waits for the answer. Beamish's own refusals use this. */
  deferAnyway(): Deferred {
    const deferred = this.#takeCaller();
    const keyed = this.#keyed;
    const { parts, unanswered } = this.#owner;
    if (keyed !== undefined) unanswered.begin(keyed);
    const answer = (outcome: Outcome): void => {
      const output: Output = {
        // Runs as the answer enters the gate's queue, which is after the commit point of a handler that has
        // given it. The answer then waits for its receipt too.
        atCommit: () => {
          this.#noteGateReached();
          if (keyed === undefined || keyed.isAnswered) return;
          keyed.isAnswered = true;
          // The handler that answers may have made the change that this call asked for. If it has changed
          // anything, its commit point is not durable yet, so the gate is `writing`. An unrelated write
          // counts too, which only costs a needless receipt.
          const mayHaveChanged = parts.gate.phase === 'writing';
          this.#record(outcome, mayHaveChanged);
          unanswered.end(keyed.id);
        },
        send: () => {
          this.#noteProgress();
          this.#sendLate(outcome, deferred);
        },
        drop: this.#dropFor(deferred),
      };
      // While this call's own handler runs, the answer may show that handler's changes. So it counts as an
      // output of that handler, and waits for its commit point, even if a timer or a listener gives it.
      const { access, handlers, transaction } = parts;
      if (handlers.running === this && transaction.hasChanges()) handlers.inside(() => access.output(output));
      else access.output(output);
    };
    const fail = (error: unknown): void => answer({ error });
    // A handler that gives a refused value is undone. In other code, an error could end the program.
    const orFail = (give: () => void): void => {
      try {
        give();
      } catch (error) {
        if (parts.access.isHandler || !(error instanceof EncodeError)) throw error;
        fail(unsendableReason(error));
      }
    };
    this.#deferredReply ??= {
      from: deferred.from,
      reply: (given) => orFail(() => answer({ value: copyAnswer(parts.life, this.#caller, given) })),
      fail: (given) =>
        orFail(() => fail(given instanceof ReplyError ? withCopiedData(given) : copyOf(given))),
    };
    return this.#deferredReply;
  }
}
