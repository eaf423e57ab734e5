/** One call, cast or message of an entity with `state`, from its handler until its answer. */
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
import type { KeyParts } from '../tasks/owner.ts';
import { type Keyed, type Outcome, RESULT_MS, type Unanswered } from '../state/receipts.ts';
import { StartedRun } from '../tasks/callers.ts';
import { STARTED } from '../tasks/children.ts';

export interface CallParts extends KeyParts {
  /** Stores a receipt as a commit point of its own. */
  addReceipt(receipt: Receipt): void;
  readonly tasks: { readonly changes: { warnOfStart(): boolean } } | undefined;
}

export interface CallOwner {
  readonly parts: CallParts;
  readonly unanswered: Unanswered;
  /** From now on, the running call gets its answer only through the result. */
  takeCaller(): Deferred;
}

/** The `data` may be a part of the state. */
export function copyOfError(error: ReplyError): ReplyError {
  try {
    return Object.assign(error, { data: copyOf(error.data) });
  } catch {
    return error;
  }
}

const isOfAncestor = (error: unknown): boolean =>
  error instanceof ExitError && error.reason === QUEUES_BEHIND_ANCESTOR;

export class Call implements Handler {
  /** The name of its method, for warnings. */
  method = '';
  /** What `task.run()` has thrown because its task was busy. */
  busyError: ReplyError | undefined;
  readonly #owner: CallOwner;
  readonly #caller: Asker | undefined;
  readonly #keyed: Keyed | undefined;
  /** A call with a key that gets no answer from this process goes to the next one. */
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

  get begun(): Handler['begun'] {
    return (hasChanged) => {
      this.#hasCommitted ||= hasChanged || this.#owner.parts.gate.held > 0;
      return this.#keyed?.receipt(hasChanged);
    };
  }

  /** False for a cast, a message, or a send of an outbox. */
  get isAwaited(): boolean {
    return this.#caller !== undefined && this.#sender !== 'outbox';
  }

  /** Whether it is a send of an outbox, whose answer nobody wants, or a `call()` of a task. */
  get #sender(): 'outbox' | 'parent' | undefined {
    const durable = this.#caller instanceof PendingCall ? this.#caller.once?.durable : undefined;
    return durable && (durable.parent === undefined ? 'outbox' : 'parent');
  }

  /** For `task.run()`. Returns who waits for the run with this id, and what the method must return. */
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
    if (gate.isOpen) return value;
    this.#reachesGate();
    gate.pass(this.#output({ value }));
    return undefined;
  }

  /** For a method whose stream resumes by another call of it. */
  #warnOfChanges(): void {
    const { life, transaction, tasks } = this.#owner.parts;
    if (tasks?.changes.warnOfStart() || !(this.#hasCommitted || transaction.hasChanges())) return;
    warn(life, {
      what: `has changed or sent something in ${this.method}(), whose stream resumes. That method runs again after each move or lost connection, and may then repeat the change`,
      cure: `Let ${this.method}() only return the stream, and make the change in another method`,
    });
  }

  /** From now on, the answer waits only for the storage. */
  #reachesGate(): void {
    if (this.#caller instanceof PendingCall)
      this.#caller.timing?.enter('storage', this.#owner.parts.life.process.system.clock.nowMs());
  }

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

  /** The record of the run stands for the receipt. Returns the answer. */
  #commitRun({ ticket }: StartedRun): unknown {
    const { transaction, callers } = this.#owner.parts;
    transaction.commit();
    if (this.#sender === 'parent') return STARTED;
    return ticket && callers.follow(ticket);
  }

  thrown(error: unknown): undefined {
    const [keyed, { parts }] = [this.#keyed, this.#owner];
    const isAnswer = error instanceof ReplyError;
    // A client is told to try again. But a late copy of a `call()` must start no child.
    const isKept = isAnswer && (error !== this.busyError || this.#sender !== undefined);
    if (isKept && keyed?.outcome !== undefined && !keyed.isAnswered && 'error' in keyed.outcome)
      this.#record(keyed.outcome, false);
    if (this.#ofUser !== undefined && keyed !== undefined) {
      // The code that has the deferred reply may still answer, but the changes are undone.
      keyed.isAnswered = true;
      this.#owner.unanswered.end(keyed.id);
    }
    if (isAnswer && this.#sender === 'parent') this.#cancelCommittedRun();
    this.#reachesGate();
    parts.gate.pass(this.#output({ error }));
    if (!isAnswer || this.#deferred!.from === undefined) this.#report(error);
    return undefined;
  }

  /** `self.save()` may have committed a child, for which its parent will not wait. */
  #cancelCommittedRun(): void {
    const [ticket, { parts }] = [this.#run?.ticket, this.#owner];
    if (ticket === undefined || this.#run!.isUndone || parts.gate.phase === 'failed') return;
    parts.callers.find(ticket)?.owner.cancelRunOf(ticket, true);
    parts.transaction.commit();
  }

  /** Logs an error of the user's code, unless the end of its call or process has caused it. */
  #report(error: unknown): void {
    const { life, gate } = this.#owner.parts;
    if ((this.#caller?.settled && isAbort(error)) || gate.phase === 'failed') return;
    const level = error instanceof ReplyError ? 'warn' : 'error';
    const line = `a handler of ${life.fullKey} has failed, and its changes are undone: ${describeThrown(error)}`;
    life.process.system.logger[level]('process', line, error);
  }

  /** Without a receipt for its outcome, the repetition of a call runs again, or fails as "may have run". */
  #record(outcome: Outcome, hasChanged: boolean): void {
    try {
      const receipt = this.#keyed?.receipt(hasChanged, outcome);
      if (receipt !== undefined) this.#owner.parts.addReceipt(receipt);
    } catch (error) {
      this.#report(error);
    }
  }

  #output(outcome: Outcome): Output {
    this.#deferred ??= this.#owner.takeCaller();
    const { reply, fail } = this.#deferred;
    const drop = (reason: unknown): void => {
      if (reason !== undefined && !this.#isRepeatable) fail(reason);
    };
    if ('value' in outcome) return { send: () => reply(outcome.value), drop };
    const { error } = outcome;
    const reason =
      error instanceof ReplyError
        ? copyOfError(error)
        : isOfAncestor(error)
          ? QUEUES_BEHIND_ANCESTOR
          : undoneReason(error);
    return { send: () => fail(reason), drop };
  }

  /** The answer belongs to the handler that gives it. If that is undone, the call goes on waiting. */
  defer(): Deferred {
    // A send is delivered when its handler has committed.
    return this.#sender === 'outbox'
      ? { from: undefined, reply: () => {}, fail: () => {} }
      : this.deferAnyway();
  }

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
