/**
 * One call, cast or message of an entity with `state`, from its handler until its answer.
 *
 * When the method returns, `returned` makes the *commit point*, whose changes are stored together. For a call
 * with an idempotency key, they include a *receipt*: the outcome with which repetitions are answered. When
 * the method throws, its changes are undone, and `thrown` stores a `ReplyError` as a receipt too. Either
 * answer then waits at the *output gate* until all earlier commit points are durable.
 *
 * Beside ordinary callers, there are two *senders*, which repeat their calls from a storage: the outbox of a
 * key, whose messages are *sends*, and a *parent*, which is a task that has used `call()`. A *run* is one
 * execution of a task. A run that the method starts for a parent is that parent's *child*.
 *
 * Three kinds of method do not answer with their result: one that calls `self.deferReply()`, one that returns
 * `task.run()`, whose caller follows that run, and one that a send of an outbox has called.
 */
import type { Asker } from '../../actor/askers.ts';
import { ExitError, ReplyError } from '../../errors.ts';
import {
  type Deferred,
  describeThrown,
  isAbort,
  isStream,
  PendingCall,
  QUEUES_BEHIND_ANCESTOR,
  RESUMES,
  undoneReason,
} from '../../process/index.ts';
import type { Receipt } from '../../storage/appended.ts';
import type { StoredCaller } from '../../storage/stored-sends.ts';
import { copyOf } from '../../term/copy.ts';
import { warn } from '../key/warnings.ts';
import type { Output } from '../state/gate.ts';
import type { Handler } from '../state/handlers.ts';
import { type Keyed, type Outcome, RESULT_MS, type Unanswered } from '../state/receipts.ts';
import { type MethodCall, StartedRun } from '../tasks/callers.ts';
import { STARTED } from '../tasks/children.ts';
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

/** Gives the error a copy of its `data`, which may be a part of the state, and change before it is sent. */
export function copyOfError(error: ReplyError): ReplyError {
  try {
    return Object.assign(error, { data: copyOf(error.data) });
  } catch {
    return error;
  }
}

/** Whether a child was refused because it would queue behind a run that waits for it, which is a deadlock. */
const isOfAncestor = (error: unknown): boolean =>
  error instanceof ExitError && error.reason === QUEUES_BEHIND_ANCESTOR;

export class Call implements MethodCall {
  readonly kind = 'call';
  /** The name of the method, for warnings. */
  method = '';
  /** What `task.run()` has thrown because its task was busy. */
  busyError: ReplyError | undefined;
  readonly #owner: CallOwner;
  readonly #caller: Asker | undefined;
  /** The idempotency key. It makes the receipts, and has the method's outcome from before any middleware. */
  readonly #keyed: Keyed | undefined;
  /**
   * Whether the call has an idempotency key. Without an answer from this process, it goes to the next one.
   */
  readonly #isRepeatable: boolean;
  /** Set when the answer is not the result of the handler. */
  #deferred: Deferred | undefined;
  /** What `self.deferReply()` has returned. */
  #ofUser: Deferred | undefined;
  /** What `task.run()` has returned. */
  #run: StartedRun | undefined;
  /** Whether a commit point in the middle of the handler had a change or an output. */
  #hasCommitted = false;

  /** @param keyed - undefined if the call has no idempotency key, or its receipt answers it */
  constructor(owner: CallOwner, caller?: Asker, isRepeatable = false, keyed?: Keyed) {
    this.#owner = owner;
    this.#caller = caller;
    this.#isRepeatable = isRepeatable;
    this.#keyed = keyed;
  }

  /** Makes the receipt for a commit point before the answer, which says only that the call has begun. */
  get begun(): Handler['begun'] {
    return (hasChanged) => {
      this.#hasCommitted ||= hasChanged || this.#owner.parts.gate.held > 0;
      return this.#keyed?.receipt(hasChanged);
    };
  }

  /** Whether anybody gets the answer. */
  get isAwaited(): boolean {
    return this.#caller !== undefined && this.#sender !== 'outbox';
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
    const caller = this.isAwaited
      ? (this.#keyed?.asCaller() ?? { ticket: id, call: '', keepMs: RESULT_MS })
      : undefined;
    this.#run = new StartedRun(caller?.ticket, task);
    return [caller, this.#run];
  }

  /** Returns the answer if it may leave at once. Otherwise the gate sends it later. */
  returned(result: unknown): unknown {
    const [keyed, { transaction, gate }] = [this.#keyed, this.#owner.parts];
    // The repetition of a send or call has no `keyed`, and is answered from its receipt.
    const sender = keyed && this.#sender;
    if (this.#run !== undefined || result instanceof StartedRun) this.#checkRun(result);
    if (sender !== undefined && isStream(result))
      throw new TypeError('the method returns a stream, which neither the outbox nor call() can read');
    let value: unknown;
    if (sender === 'outbox')
      transaction.commit((hasChanged) => keyed!.receipt(hasChanged, { value: undefined }));
    else if (result instanceof StartedRun) value = this.#commitRun(result);
    else if (this.#ofUser !== undefined) return void transaction.commit(this.begun);
    else {
      if (isStream(result) && RESUMES in result) this.#warnOfChanges();
      value = copyOf(result);
      transaction.commit(keyed && ((hasChanged) => keyed.receipt(hasChanged, keyed.outcome)));
    }
    if (gate.isOpen) {
      this.#noteProgress();
      return value;
    }
    this.#reachesGate();
    gate.pass(this.#output({ value }));
    return undefined;
  }

  /** For a method whose stream resumes by another call of that method, which would repeat its changes. */
  #warnOfChanges(): void {
    const { life, transaction, tasks } = this.#owner.parts;
    if (tasks?.warnOfResumingStart() || !(this.#hasCommitted || transaction.hasChanges())) return;
    warn(life, {
      code: 'RESUMING_STREAM_CHANGES_STATE',
      per: this.method,
      what: `has changed or sent something in ${this.method}(), whose stream resumes. That method runs again after each move or lost connection, and may then repeat the change`,
      cure: `Let ${this.method}() only return the stream, and make the change in another method`,
    });
  }

  /** Senders that wait read this time, to tell a busy key from a hung one. */
  #noteProgress(): void {
    this.#owner.answeredMs = this.#owner.parts.life.process.system.clock.nowMs();
  }

  /** For the metrics: from now on, the answer waits only for the storage. */
  #reachesGate(): void {
    if (this.#caller instanceof PendingCall)
      this.#caller.timing?.enter('storage', this.#owner.parts.life.process.system.clock.nowMs());
  }

  /** A method must return exactly the run that it has started. Only a repetition's run has no `task`. */
  #checkRun(result: unknown): void {
    const run = this.#run?.isUndone === false ? this.#run : undefined;
    if (run !== undefined && (result !== run || this.#ofUser !== undefined))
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
    // A parent gets the outcome later, through the outbox. A client reads it from a stream.
    if (this.#sender === 'parent') return STARTED;
    return callId && callers.follow(callId);
  }

  /** Called after the undo. A `ReplyError` is a deliberate answer, and any other error is a failure. */
  thrown(error: unknown): undefined {
    const [keyed, { parts }] = [this.#keyed, this.#owner];
    const isAnswer = error instanceof ReplyError;
    // `TaskBusy` tells a client to try again, so that refusal gets no receipt. But a send or a `call()` is
    // never tried again after a refusal, and a late duplicate of it must start no run.
    const isKept = isAnswer && (error !== this.busyError || this.#sender !== undefined);
    // Only an error of the method itself is stored, not one of middleware. The undo has left no change.
    const hasChanged = false;
    if (isKept && keyed?.outcome !== undefined && !keyed.isAnswered && 'error' in keyed.outcome)
      this.#record(keyed.outcome, hasChanged);
    if (this.#ofUser !== undefined && keyed !== undefined) {
      // The code that has the deferred reply may still answer, but the changes are undone.
      keyed.isAnswered = true;
      this.#owner.unanswered.end(keyed.id);
    }
    if (isAnswer && this.#sender === 'parent') this.#cancelCommittedRun();
    this.#reachesGate();
    parts.gate.pass(this.#output({ error }));
    // A `ReplyError` is logged only if no caller gets it.
    if (!isAnswer || this.#deferred!.from === undefined) this.#report(error);
    return undefined;
  }

  /** Cancels a child that `self.save()` has committed before the method threw. The parent gets the error. */
  #cancelCommittedRun(): void {
    const [callId, { parts }] = [this.#run?.callId, this.#owner];
    if (callId === undefined || this.#run!.isUndone || parts.gate.phase === 'failed') return;
    // If the error is lost, the parent repeats its call, finds this run, and waits for its outcome.
    const isAwaited = true;
    parts.callers.find(callId)?.owner.cancelRunOf(callId, isAwaited);
    parts.transaction.commit();
  }

  /** Logs an error of the user's code, unless the end of its call or process has caused it. */
  #report(error: unknown): void {
    const { life, gate } = this.#owner.parts;
    if ((this.#caller?.settled && isAbort(error)) || gate.phase === 'failed') return;
    const code = error instanceof ReplyError ? 'REPLY_ERROR_WITHOUT_CALLER' : 'HANDLER_ROLLED_BACK';
    const line = `a handler of ${life.fullKey} has failed, and its changes are undone: ${describeThrown(error)}`;
    life.process.system.logger.report(code, line, { key: life.fullKey, thrown: error });
  }

  /** Stores a receipt. If that cannot be encoded, a repetition runs again, or fails as "may have run". */
  #record(outcome: Outcome, hasChanged: boolean): void {
    try {
      const receipt = this.#keyed?.receipt(hasChanged, outcome);
      if (receipt !== undefined) this.#owner.parts.addReceipt(receipt);
    } catch (error) {
      this.#report(error);
    }
  }

  /** Returns the answer for the gate. If the write fails, the gate drops the answer. */
  #output(outcome: Outcome): Output {
    this.#deferred ??= this.#owner.takeCaller();
    const { reply, fail } = this.#deferred;
    const drop = (reason: unknown): void => {
      // An undo gives no reason, and the call goes on waiting.
      if (reason !== undefined && !this.#isRepeatable) fail(reason);
    };
    if ('value' in outcome) {
      const send = (): void => {
        this.#noteProgress();
        reply(outcome.value);
      };
      return { send, drop };
    }
    const { error } = outcome;
    const reason =
      error instanceof ReplyError
        ? copyOfError(error)
        : isOfAncestor(error)
          ? QUEUES_BEHIND_ANCESTOR
          : undoneReason(error);
    const send = (): void => {
      if (error instanceof ReplyError) this.#noteProgress();
      fail(reason);
    };
    return { send, drop };
  }

  /**
   * For `self.deferReply()`. The answer is an output of whichever handler gives it. If that handler is
   * undone, the call goes on waiting.
   */
  defer(): Deferred {
    // A send is delivered when its handler has committed.
    return this.#sender === 'outbox'
      ? { from: undefined, reply: () => {}, fail: () => {} }
      : this.deferAnyway();
  }

  /** Like `defer`, but even a send of an outbox waits for the answer. Beamish's own refusals use this. */
  deferAnyway(): Deferred {
    this.#deferred ??= this.#owner.takeCaller();
    const [deferred, keyed, { parts, unanswered }] = [this.#deferred, this.#keyed, this.#owner];
    if (keyed !== undefined) unanswered.begin(keyed);
    const answer = (outcome: Outcome, send: () => void): void => {
      const { drop } = this.#output({ value: undefined });
      const output: Output = {
        atCommit: () => {
          this.#reachesGate();
          if (keyed === undefined || keyed.isAnswered) return;
          keyed.isAnswered = true;
          // The handler that answers may have made the change of this call.
          this.#record(outcome, parts.gate.phase === 'writing');
          unanswered.end(keyed.id);
        },
        send,
        drop: drop!,
      };
      // Whatever code gives it, the answer to the running handler's own call may show its changes.
      const { access, handlers, transaction } = parts;
      if (handlers.running === this && transaction.hasChanges()) handlers.inside(() => access.output(output));
      else access.output(output);
    };
    this.#ofUser ??= {
      from: deferred.from,
      reply: (given) => {
        const value = copyOf(given);
        answer({ value }, () => deferred.reply(value));
      },
      fail: (given) => {
        const error = given instanceof ReplyError ? copyOfError(given) : copyOf(given);
        answer({ error }, () => deferred.fail(error));
      },
    };
    return this.#ofUser;
  }
}
