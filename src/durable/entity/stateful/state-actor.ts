/**
 * The actor of an entity with `state`. The base class finds the method for a message, and calls `invoke`,
 * which runs the method as a handler (`call.ts`).
 *
 * A call with an idempotency key (`caller.once`) first looks for the receipt of an earlier call with that
 * key. If there is one, a function that repeats the outcome takes the place of the method. Either function
 * runs inside of the middleware `aroundCall`, which thus checks each repetition too. A call that has started
 * a run gets its receipt only when that run ends.
 */
import type { ActorSelf } from '../../../core/actor/actor-self.ts';
import { ActorBehaviour, type Method, type Setup } from '../../../core/actor/behaviour.ts';
import { ExitError, ReplyError } from '../../../core/errors.ts';
import { type CallContext, inContext } from '../../../core/platform/call-context.ts';
import {
  AWAIT_RUN,
  asStorageWait,
  type Deferred,
  describeThrown,
  exitReasonOf,
  FORGOTTEN,
  IDEMPOTENCY_BEGUN,
  IDEMPOTENCY_CONFLICT,
  IDEMPOTENCY_FORGOTTEN,
  OWN_METHOD,
  PendingCall,
  type Process,
  type ProducerOptions,
  type Progress,
  type ReplyParts,
  reasonOf,
  replyFrom,
  replyReason,
  SHUTDOWN,
  STUCK,
} from '../../../core/process/index.ts';
import { copyArgs, copyOf, withCopiedData } from '../../../core/term/copy.ts';
import { Tuple, tuple } from '../../../core/term/tuple.ts';
import { DamagedError } from '../../storage/contract/reader.ts';
import type { Receipt } from '../../storage/formats/appended.ts';
import { earlierHashOfCall, hashOfCall, Keyed, Unanswered } from '../state/keyed-calls.ts';
import type { Receipts } from '../state/receipts.ts';
import { StepScope } from '../state/scopes.ts';
import { HAS_RUN } from '../tasks/callers/callers.ts';
import { StartedRun } from '../tasks/callers/started-run.ts';
import { Call, type CallOwner, type CallParts } from './call.ts';
import { GatedSelf } from './gated-self.ts';
import type { HeldReceipts } from './held-receipts.ts';
import { filterFor } from './late-answer.ts';
import { Middleware } from './middleware.ts';
import { isOwnMethod, ownMethodOf } from './own-methods.ts';
import type { SelfParts } from './state-self.ts';

/** The sender of a held call tries again, and that attempt is recent. */
const TOO_LATE =
  'this attempt is older than idempotencyTtl. Check the clocks of the nodes, or raise that option';
/** The `call` in the receipt of a send or a `call()`. An empty one would mean that no method has run. */
const UNHASHED = '*';

export interface ActorParts extends CallParts, SelfParts {
  readonly receipts: Receipts;
  readonly usedHeld: HeldReceipts | undefined;
  /** The storage has failed, so the process restarts. */
  failed(error: unknown): void;
}

export class StateActor extends ActorBehaviour implements CallOwner {
  readonly parts: ActorParts;
  /** When a call was last answered, on the clock of this node. */
  answeredMs: number | undefined;
  /** The base class makes it before the setup, and so before any message. */
  #self: GatedSelf | undefined;

  /** @param hasSetup - false for a key that does not exist, and only does work of Beamish */
  constructor(parts: ActorParts, hasSetup: boolean) {
    const { process, definition, key } = parts.life;
    // `Call` handles the errors of handlers. An error that still reaches the base class ends the process.
    const onThrow = 'exit';
    const setup = hasSetup ? (definition.program as unknown as Setup) : () => {};
    super(process, setup, definition.isSingleton ? [] : [key], onThrow);
    this.parts = parts;
  }

  get #process(): Process {
    return this.parts.life.process;
  }

  protected override makeSelf(process: Process): ActorSelf {
    this.#self = new GatedSelf(process, this, this.parts);
    return this.#self;
  }

  protected override ownState(): unknown {
    return this.parts.transaction.committedState();
  }

  protected override replaceOwnState(state: unknown): void {
    this.parts.handlers.run(() => {
      this.#self!.state = state as object;
    });
  }

  /** The calls with idempotency keys whose replies are deferred. Their repetitions wait there. */
  get unanswered(): Unanswered {
    this.parts.unanswered ??= new Unanswered(this.parts.life);
    return this.parts.unanswered;
  }

  /** Lets a sender that waits tell a busy key from a hung one. */
  get progress(): Progress {
    const sinceAnswerMs =
      this.answeredMs === undefined ? undefined : this.parts.life.clock.nowMs() - this.answeredMs;
    return { sinceAnswerMs, deferred: this.parts.unanswered?.ids ?? [] };
  }

  // ---- Calls, casts and messages ----

  protected override builtIn(name: string): Method | undefined {
    return ownMethodOf(this.parts, name);
  }

  protected override invoke(
    method: Method,
    name: string,
    args: readonly unknown[],
    context?: CallContext,
  ): unknown {
    const { caller } = this;
    // Beamish's own methods pass no middleware, and tolerate duplicates without a receipt.
    if (name.startsWith(OWN_METHOD)) {
      const call = new Call(this, caller);
      // The methods of a limiter have such names too, and change its state.
      call.isBuiltIn = isOwnMethod(name);
      const work = (): unknown => method(...copyArgs(args));
      return this.parts.handlers.run(name === AWAIT_RUN ? () => inContext(context, work) : work, call);
    }
    // A call to the key has copied its arguments. One that may be repeated must keep them unchanged.
    const isCopied =
      caller instanceof PendingCall &&
      caller.isClusterWide &&
      caller.args === args &&
      caller.once === undefined;
    // `super.invoke` runs `inner` inside of the middleware.
    const run = (call: Call, inner: Method): unknown => {
      call.method = name;
      const invoke = (): unknown => super.invoke(inner, name, isCopied ? args : copyArgs(args), context);
      // A resume ends a microtask later, so that a `self.commit()` without `await` is still a part of it.
      const work = call.isResume ? async () => invoke() : invoke;
      if (this.parts.life.system.aroundCall === undefined) return this.parts.handlers.run(work, call);
      const middleware = new Middleware(this.parts, call, filterFor(this.#process, name, args, context));
      call.middleware = middleware;
      return this.parts.handlers.run(() => middleware.run(work), call);
    };
    if (!(caller instanceof PendingCall) || caller.once === undefined) {
      const call = new Call(this, caller);
      // Without middleware or a receipt, nothing needs to tell the method's outcome from the handler's.
      return run(call, this.parts.life.system.aroundCall === undefined ? method : call.observed(method));
    }
    return this.#withReceipt(caller, (receipt) =>
      run(...this.#prepareKeyed(caller, receipt, method, name, args)),
    );
  }

  /** Runs a hook such as `onMessage`, which has no caller. */
  protected override run<M>(handler: (message: M) => unknown, message: M): unknown {
    return this.parts.handlers.run(() => handler(copyOf(message)), new Call(this));
  }

  /** Keeps the base class from answering the running call. Only the returned object can answer it then. */
  takeCaller(): Deferred {
    return super.deferReply();
  }

  /** The call stays open, until it is queued again or the process ends. */
  #leaveUnanswered(): void {
    this.takeCaller();
  }

  override deferReply(): Deferred {
    // In a cast, or if the caller is taken already, the base class returns an object that does nothing.
    if (this.caller === undefined) return super.deferReply();
    // A move of the key waits for the replies that `defers` has noted.
    this.parts.life.defers(this.caller);
    return this.#call.defer();
  }

  get #call(): Call {
    const { running } = this.parts.handlers;
    // If the end of the process has interrupted the handler, its code goes on without a running `Call`.
    return running instanceof Call ? running : new Call(this, this.caller);
  }

  // ---- Idempotency keys ----

  /**
   * Finds the receipt of a call, and passes it to `run`. If the storage fails, or an earlier call with the
   * same key still waits for its deferred reply, the call stays unanswered here, and is repeated later.
   * @param caller - must have `once`, here and in the other methods of this section
   */
  #withReceipt(caller: PendingCall, run: (receipt: Receipt | undefined) => unknown): unknown {
    const failed = (error: unknown): void => {
      // A repeat would find the same damaged receipt.
      if (error instanceof DamagedError) throw error;
      this.#leaveUnanswered();
      this.parts.failed(error);
    };
    // During a wait for the storage, the process may have begun to end, or the caller may have given up.
    const foundLater = (receipt: Receipt | undefined): unknown => {
      if (this.#process.exit !== undefined) return this.#leaveUnanswered();
      return caller.isCancelled ? this.takeCaller().fail(SHUTDOWN) : run(receipt);
    };
    // If `holds` returns true, it has kept the call, and queues it again when the earlier one is over.
    if (this.parts.unanswered?.holds(caller)) {
      this.parts.life.defers(caller);
      return this.#leaveUnanswered();
    }
    const { id } = caller.once!;
    // A run that is still open has no receipt yet, so the call gets one that only says that it has a run.
    // The test of `tasks` spares a key without tasks the object that the getter `callers` creates.
    const open = this.parts.tasks && this.parts.callers.find(id);
    if (open !== undefined)
      return run({ id, untilMs: Infinity, call: open.call, outcome: 'begun', value: HAS_RUN });
    let receipt: ReturnType<Receipts['find']>;
    try {
      const { usedHeld, receipts, nowMs } = this.parts;
      receipt = usedHeld?.find(id) ?? receipts.find(caller.once!, nowMs, this.#process);
    } catch (error) {
      return failed(error);
    }
    return receipt instanceof Promise
      ? asStorageWait(this.#process, receipt).then(foundLater, failed)
      : run(receipt);
  }

  /** Returns the handler for a call with an idempotency key, and what runs in place of its method. */
  #prepareKeyed(
    caller: PendingCall,
    receipt: Receipt | undefined,
    method: Method,
    name: string,
    args: readonly unknown[],
  ): [Call, Method] {
    const once = caller.once!;
    const { life, nowMs } = this.parts;
    // If a write fails, the next process of the key gets such a call. A call without a key would fail.
    const isRepeatable = true;
    try {
      // The hash detects the reuse of a key for another call, which only a key of a user or page allows.
      const hash = once.durable ? UNHASHED : once.isExplicit ? hashOfCall(name, args) : once.callHash;
      if (receipt !== undefined && (receipt.expiresMs ?? receipt.untilMs) > nowMs) {
        // A deploy may have changed the arguments of a task's `call()`. An attempt of `retry` has no hash if
        // it comes from a node, or through a server of an earlier release.
        const isTrusted = hash === UNHASHED || hash === '' || (!once.isExplicit && receipt.call === '');
        const isSame = isTrusted || receipt.call === hash || receipt.call === earlierHashOfCall(name, args);
        const call = new Call(this, caller, isRepeatable);
        return [call, () => call.shown(this.#repeat(caller, receipt, isSame))];
      }
      // A merge would lose the held receipts of one side, so the age of the message must decide.
      if (once.durable?.held && life.definition.options.merge)
        once.durable = { ...once.durable, held: undefined };
      // `keyed` makes the call's receipts. Only a `Call` that runs the method gets it.
      const keyed = new Keyed(once, hash, life.clock, life.definition.options.idempotencyTtl);
      // An earlier attempt may have committed, and its receipt may have expired since.
      if (keyed.mayBeForgotten(receipt)) {
        const reason = keyed.durable?.held ? TOO_LATE : IDEMPOTENCY_FORGOTTEN;
        return [new Call(this, caller, isRepeatable), () => this.#refuse(reason)];
      }
      const call = new Call(this, caller, isRepeatable, keyed);
      return [call, call.observed(method)];
    } catch (error) {
      // For example, the arguments cannot be encoded for the hash. The call fails as if its method threw.
      const fail = (): never => {
        throw error;
      };
      return [new Call(this, caller, isRepeatable), fail];
    }
  }

  /** Fails the running call. `defer` would not do: it discards the answer to a send of an outbox. */
  #refuse(reason: unknown): void {
    this.#call.deferAnyway().fail(reason);
  }

  /**
   * Answers a repetition from its receipt. `isSame`: the first call had the same method and arguments.
   *
   * | `outcome` | The first call | The repetition |
   * |---|---|---|
   * | `begun`, with `HAS_RUN` | has started a run | returns that run, as the method did |
   * | `begun` | has committed without an answer, or has begun a generator | is refused |
   * | `answer` | has returned `value` | returns a copy |
   * | `error` | has thrown a `ReplyError` | throws it again |
   */
  #repeat(caller: PendingCall, { id, outcome, value }: Receipt, isSame: boolean): unknown {
    if (!isSame) {
      // `super.invoke` has set this, but the method has not run.
      caller.mayHaveRun = false;
      return this.#refuse(IDEMPOTENCY_CONFLICT);
    }
    if (outcome === 'begun') return value === HAS_RUN ? new StartedRun(id) : this.#refuse(IDEMPOTENCY_BEGUN);
    if (outcome === 'answer') return copyOf(value);
    throw replyFrom(copyOf(value as ReplyParts));
  }

  // ---- Streams ----

  /** A stream's items wait at the gate like answers. An error of the stream does not end the process. */
  protected override producerOptions(options: ProducerOptions): ProducerOptions {
    const { within, controller, owner } = options;
    const { gate } = this.parts;
    // The scope marks the stream's code as running beside the handlers, like that of a task's step.
    const scope = new StepScope(owner.pid);
    return {
      ...options,
      within: (run) => within(() => scope.during(run)),
      // Returns the reason with which the stream fails for its reader, or undefined to tell the reader
      // nothing. If the signal is aborted, the stream was stopped before the error.
      thrown: (error) => {
        if (error instanceof ReplyError)
          return controller.signal.aborted ? undefined : replyReason(withCopiedData(error));
        const [kind] =
          error instanceof ExitError && error.reason instanceof Tuple ? error.reason.elements : [];
        // The reader waits for a run that is stuck, or whose result has expired. The stream is not at fault.
        if (kind === STUCK || kind === FORGOTTEN) return reasonOf(error);
        // The reader learns of the failed write when the process ends.
        if (gate.phase === 'failed') return undefined;
        // The base class logs the error, unless it is only the result of the abort.
        if (controller.signal.aborted) return options.thrown(error);
        const line = `a stream of ${owner.label} has failed: ${describeThrown(error)}`;
        this.parts.life.report('ENTITY_STREAM_FAILED', line, { thrown: error });
        return exitReasonOf(owner, error);
      },
      gate: { copy: copyOf, pass: (send, drop) => gate.pass({ send, drop }) },
    };
  }

  // ---- The end ----

  /** Always true, because the exit signals of this process must wait at the gate too, in `terminate`. */
  override get hasTerminate(): boolean {
    return true;
  }

  override async terminate(reason: unknown): Promise<void> {
    const { handlers, gate } = this.parts;
    const onStop = (): Promise<void> => super.terminate(reason);
    try {
      // This undoes a handler that still runs, and then closes the handlers. Closed handlers run nothing, so
      // `onStop` is called directly, and commits nothing.
      handlers.interrupt();
      await (handlers.phase === 'closed'
        ? handlers.afterClose(onStop)
        : handlers.run(onStop, handlers.plain('onStop')));
    } finally {
      const isDurable = await gate.emptied();
      // If the last write has failed, the exit reason may show a change that is lost. So it is replaced.
      // There is no `exit` yet if the host has called this method, as for a move.
      if (!isDurable && this.#process.exit !== undefined)
        this.parts.life.system.end(this.#process, tuple(SHUTDOWN, 'fenced'), undefined);
    }
  }
}
