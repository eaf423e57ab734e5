/**
 * Handles the messages of one actor. It understands two forms of a call:
 *
 * - `PendingCall` and `Cast` from processes of this node
 * - the tuples of gen_server: `{'$gen_call', {Pid, Tag}, Request}`, answered with `{Tag, Result}`, and
 *   `{'$gen_cast', Request}`. The request is the name of a method, or a tuple of the name and the arguments.
 *
 * A call of an unknown method fails for its caller with `undef`; the actor goes on, as it does after a
 * `ReplyError`. This file decides what a caller gets, and `replies.ts` delivers it.
 */

import { shared } from '../copies.ts';
import { ExitError, FencedError, isError, messageOf, ReplyError } from '../errors.ts';
import { type CallContext, inContext } from '../platform/call-context.ts';
import { isPromise } from '../platform/listeners.ts';
import { applyIsolated, isolated } from '../platform/scope.ts';
import { runWorker } from '../pool/worker.ts';
import { runAround } from '../process/around-call.ts';
import type { CallTiming } from '../process/index.ts';
import {
  type Behaviour,
  Cast,
  type Deferred,
  Down,
  describeReason,
  Exit,
  GEN_CALL,
  GEN_CAST,
  isOfCall,
  methodOf,
  PendingCall,
  type Process,
  runningProcess,
  SHUTDOWN,
  tooManyArguments,
  toReason,
  UNDEF,
} from '../process/index.ts';
import { type Deadline, isLate, OVERLOADED, Overload } from '../process/overload.ts';
import { isOwnExit, replyReason } from '../process/reasons.ts';
import { isStream, Producer, type ProducerOptions, runningStream } from '../process/streams/index.ts';
import { atom } from '../term/atom.ts';
import { withCopiedData } from '../term/copy.ts';
import { Pid } from '../term/identifiers.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { ActorSelf } from './actor-self.ts';
import { type Asker, rememberScope, staysAsItIs, TermCaller, withinCall } from './askers.ts';
import { CallSignals, type Tracking, trackFromNow, trackingOf } from './call-signals.ts';
import { inheritedMethod, methodsOf } from './methods.ts';
import {
  afterAbort,
  dropCast,
  refuse,
  refuseUnbegun,
  release,
  sendAnswer,
  sendError,
  unsendable,
  warnOf,
} from './replies.ts';
import { isSystemRequest, replaceVisibleState, Sys, visibleState } from './sys.ts';
import type { SysDebug } from './sys-debug.ts';

/**
 * A worker of a pool loads only the module of its actor, which may be bundled. Every actor imports this file,
 * so the worker finds the code that runs the actor here.
 */
shared('worker', () => ({ run: runWorker }));

export type Method = (...args: readonly unknown[]) => unknown;

/** The object that `setup` returned. */
type Handlers = Readonly<Record<string, unknown>>;

export type Setup = (self: ActorSelf, ...args: readonly unknown[]) => unknown;

class Hooks {
  readonly onMessage: {
    readonly guard: ((message: unknown) => boolean) | undefined;
    readonly handler: (message: unknown) => unknown;
  }[] = [];
  onDown: ((down: Down) => unknown) | undefined = undefined;
  onExit: ((exit: Exit) => unknown) | undefined = undefined;
  readonly onStop: ((reason: unknown) => unknown)[] = [];
  onGetState: (() => unknown) | undefined = undefined;
  /** Returns what an entity saves. Without `onGetState`, tools show the same value as its process's state. */
  onSave: (() => unknown) | undefined = undefined;
  onReplaceState: ((state: unknown) => void) | undefined = undefined;
  signals: CallSignals | undefined = undefined;
  overload: Overload | undefined = undefined;
  /** The last error of `aroundCall`. It is the only error that a supervisor or a statechart survives. */
  hookError: ReplyError | undefined = undefined;
}

const NO_HANDLERS: Handlers = Object.freeze({});
const NO_ARGS: readonly unknown[] = Object.freeze([]);

/** The caller of the method that runs now, up to its first `await`. */
let beginning: Asker | undefined;

export class ActorBehaviour implements Behaviour {
  readonly #process: Process;
  readonly #onThrow: 'exit' | 'reply' | undefined;
  #handlers: Handlers = NO_HANDLERS;
  #setup: { readonly run: Setup; readonly args: readonly unknown[] } | undefined;
  #hooks: Hooks | undefined = undefined;
  #sys: Sys | undefined = undefined;
  /** Undefined until the setup has returned the methods. */
  #tracking: Tracking | undefined = undefined;
  /** The caller of the running method. Undefined after `deferReply`. */
  #caller: Asker | undefined = undefined;
  /** The caller of the running method, after `deferReply`. */
  #deferred: Asker | undefined = undefined;

  /** @param onThrow - see `ActorOptions`; without it, even a method's `ReplyError` ends the process */
  constructor(process: Process, run: Setup, args: readonly unknown[], onThrow?: 'exit' | 'reply') {
    this.#process = process;
    this.#onThrow = onThrow;
    this.#setup = { run, args };
  }

  get hooks(): Hooks {
    this.#hooks ??= new Hooks();
    return this.#hooks;
  }

  protected get caller(): Asker | undefined {
    return this.#caller;
  }

  onMessage(
    guard: ((message: unknown) => boolean) | undefined,
    handler: (message: unknown) => unknown,
  ): void {
    this.hooks.onMessage.push({ guard, handler });
  }

  init(): unknown {
    const { run, args } = this.#setup!;
    this.#setup = undefined;
    const made = run(this.makeSelf(this.#process), ...args);
    if (isPromise(made) && Object.hasOwn(made, 'then') && !(made instanceof Promise)) {
      throw new TypeError(
        `the setup of ${this.#process.label} returned a method called \`then\`, so JavaScript takes the object for a promise: rename the method`,
      );
    }
    if (isPromise(made)) return made.then((handlers) => this.#adopt(run, handlers));
    this.#adopt(run, made);
    return undefined;
  }

  protected makeSelf(process: Process): ActorSelf {
    return new ActorSelf(process, this);
  }

  #adopt(setup: Setup, handlers: unknown): void {
    if (handlers === undefined || handlers === null) return;
    if (typeof handlers !== 'object') {
      throw new TypeError(
        `the setup of ${this.#process.label} must return an object of methods, not a ${typeof handlers}`,
      );
    }
    this.#handlers = handlers as Handlers;
    // The methods of supervisors and statecharts are our own.
    if (this.#onThrow !== undefined) this.#tracking = trackingOf(setup, handlers);
  }

  handle(message: unknown): unknown {
    const sys = this.#sys;
    if (
      sys !== undefined &&
      !(message instanceof Tuple && isSystemRequest(message)) &&
      !this.#isOrder(message)
    ) {
      if (sys.suspended) {
        sys.hold(message);
        return undefined;
      }
      if (sys.debug.isOn) return this.#handleTraced(message, sys.debug);
    }
    return this.#dispatch(message);
  }

  #handleTraced(message: unknown, debug: SysDebug): unknown {
    debug.received(message);
    const result = this.#dispatch(message);
    if (isPromise(result)) return result.then(() => debug.handled());
    debug.handled();
    return undefined;
  }

  #dispatch(message: unknown): unknown {
    // The order of these checks matters for speed: `instanceof` is a noticeable part of the cost of a small
    // message.
    if (message instanceof Tuple) {
      const { elements } = message;
      if (elements[0] === GEN_CALL && elements.length === 3) return this.#handleGenCall(message);
      if (elements[0] === GEN_CAST && elements.length === 2) return this.#handleGenCast(message);
      if (isSystemRequest(message)) return this.#handleSystem(message);
      return this.#handleMessage(message);
    }
    if (message instanceof PendingCall) {
      if (message.isCancelled) return undefined;
      return message.method === undefined
        ? this.#handleRequest(message, message.request)
        : this.#handleCall(message, message.method, message.args);
    }
    if (message instanceof Cast) return this.#handleCast(message.method, message.args, message.context);
    return this.#handleOther(message);
  }

  readState(): unknown {
    const { onGetState, onSave } = this.#hooks ?? {};
    const read = onGetState ?? onSave;
    return read === undefined ? this.ownState() : read();
  }

  /** The state without a hook. */
  protected ownState(): unknown {
    return visibleState(this.#handlers);
  }

  protected replaceOwnState(state: unknown): void {
    // `onGetState` and `onSave` may return the state in another form, which we cannot convert back.
    if ((this.#hooks?.onGetState ?? this.#hooks?.onSave) !== undefined)
      throw new ExitError(UNDEF, this.#process.label, 'onReplaceState is not set');
    replaceVisibleState(this.#handlers as Record<string, unknown>, state);
  }

  get methods(): readonly string[] {
    return [...methodsOf(this.#handlers).keys()];
  }

  observe(listener: (event: Tuple) => void): () => void {
    return this.#getSys().debug.observe(listener);
  }

  #handleSystem(message: Tuple): unknown {
    return this.#getSys().handle(message, (delayed) => this.handle(delayed));
  }

  #getSys(): Sys {
    this.#sys ??= new Sys(this.#process, {
      read: () => this.readState(),
      replace: (state) => {
        const replace = this.#hooks?.onReplaceState;
        if (replace === undefined) this.replaceOwnState(state);
        else replace(state);
      },
    });
    return this.#sys;
  }

  #handleGenCall(message: Tuple): unknown {
    const from = message.elements[1];
    if (!(from instanceof Tuple) || from.length !== 2 || !(from.elements[0] instanceof Pid)) {
      return this.#handleMessage(message);
    }
    const { answers } = this.#process.system;
    const caller = new TermCaller(
      from.elements[0],
      from.elements[1],
      answers.traceOf(message),
      answers.contextOf(message),
    );
    caller.deadline = answers.deadlineOf(caller.pid, caller.tag);
    return this.#handleRequest(caller, message.elements[2]);
  }

  #handleRequest(caller: Asker, request: unknown): unknown {
    const method = methodOf(request);
    if (method === undefined) {
      refuseUnbegun(this.#process, caller, tuple(UNDEF, request));
      return undefined;
    }
    return this.#handleCall(caller, method, argsOf(request));
  }

  #handleGenCast(message: Tuple): unknown {
    const request = message.elements[1];
    const method = methodOf(request);
    if (method === undefined) return dropCast(this.#process, undefined, tooManyArguments(request));
    return this.#handleCast(method, argsOf(request), this.#process.system.answers.contextOf(message));
  }

  #handleCall(caller: Asker, method: string, args: readonly unknown[]): unknown {
    const { deadline } = caller;
    if (deadline === undefined) return this.#runCall(caller, method, args);
    // A browser or an Elixir caller may wait longer than it has said, so nothing else may rely on that time.
    if (caller instanceof PendingCall && caller.options?.audience !== undefined) caller.relayed = undefined;
    const { roughMs } = this.#process.system.scheduler;
    const overload = this.#hooks?.overload;
    return isLate(deadline, roughMs) || (overload !== undefined && roughMs < overload.untilMs)
      ? this.#runUnlessOverloaded(caller, method, args, deadline)
      : this.#runCall(caller, method, args);
  }

  #runUnlessOverloaded(caller: Asker, method: string, args: readonly unknown[], deadline: Deadline): unknown {
    const { label, system, behaviour } = this.#process;
    // A call that has lost most of its time to a pause says nothing about the load.
    const resumedMs = behaviour?.resumedMs;
    if (resumedMs !== undefined && isLate(deadline, resumedMs)) return this.#runCall(caller, method, args);
    this.hooks.overload ??= new Overload();
    const { overload } = this.hooks;
    const startMs = system.clock.nowMs();
    if (overload.refuses(deadline, startMs)) {
      system.telemetry.count('call.overloaded');
      const line = `${label} is overloaded, and refuses the calls that it could not answer in time. Make it faster, or divide its work`;
      system.logger.report('ACTOR_OVERLOADED', line, { key: this.#process.fullKey });
      refuseUnbegun(this.#process, caller, OVERLOADED);
      return undefined;
    }
    const ran = (): void => overload.ran(deadline, startMs, system.clock.nowMs());
    const result = this.#runCall(caller, method, args);
    return isPromise(result) ? result.then(ran) : ran();
  }

  #runCall(caller: Asker, method: string, args: readonly unknown[]): unknown {
    // If a getter throws, the process ends, and the call must fail.
    if (caller instanceof PendingCall) this.#process.current = caller;
    const handlers = this.#handlers;
    const handler = Object.hasOwn(handlers, method)
      ? handlers[method]
      : (inheritedMethod(handlers, method) ?? this.builtIn(method));
    if (typeof handler !== 'function') {
      refuseUnbegun(this.#process, caller, tuple(UNDEF, atom(method)));
      return undefined;
    }
    this.#caller = caller;
    let result: unknown;
    try {
      result = this.invoke(handler as Method, method, args, caller.context);
    } catch (error) {
      return this.#thrown(caller, error);
    }
    if (isPromise(result)) {
      return result.then(
        (value) => this.#finish(caller, value),
        (error) => this.#thrown(caller, error),
      );
    }
    this.#finish(caller, result);
    return undefined;
  }

  /** Returns a method that callers can use although the setup has not returned it. */
  protected builtIn(_method: string): Method | undefined {
    return undefined;
  }

  protected invoke(
    handler: Method,
    method: string,
    args: readonly unknown[],
    context?: CallContext,
  ): unknown {
    const { meter, aroundCall } = this.#process.system;
    const caller = this.#caller;
    if (caller instanceof PendingCall) caller.mayHaveRun = true;
    const timing = meter?.begins(this.#process, method, caller);
    return (timing ?? aroundCall ?? context ?? caller?.trace) === undefined && !this.#isTracked
      ? this.#apply(handler, args, caller)
      : this.#invokeWrapped(handler, method, args, context, timing);
  }

  #apply(handler: Method, args: readonly unknown[], caller: Asker | undefined): unknown {
    if (caller === undefined) return handler.apply(this.#handlers, args as unknown[]);
    beginning = caller;
    try {
      // A store that the method enters would reach the messages that wait. Isolation costs a fifth of a call,
      // and more than a whole cast.
      return this.#process.mailbox?.length
        ? applyIsolated(handler, this.#handlers, args)
        : handler.apply(this.#handlers, args as unknown[]);
    } finally {
      beginning = undefined;
    }
  }

  /** Not a part of `invoke`, because a function that contains another one is slower. */
  #invokeWrapped(
    handler: Method,
    method: string,
    args: readonly unknown[],
    context?: CallContext,
    timing?: CallTiming,
  ): unknown {
    const process = this.#process;
    const { tracing, node } = process.system;
    const caller = this.#caller;
    const plain = (): unknown => {
      if (caller !== undefined) rememberScope(caller);
      return this.#apply(handler, args, caller);
    };
    const measured = timing === undefined ? plain : () => timing.meter.run(timing, plain);
    const onHookError =
      this.#onThrow === undefined ? (error: ReplyError) => (this.hooks.hookError = error) : undefined;
    const hooked = (): unknown =>
      inContext(context, () => runAround(process, method, args, measured, onHookError));
    const run = this.#isTracked ? () => this.#signals.track(caller!, hooked) : hooked;
    if (caller?.trace === undefined) return isolated(run);
    const { entity: actor = process.label, key } = process.behaviour ?? {};
    return isolated(() => tracing!.handle(caller.trace!, { node, actor, key, method }, run));
  }

  /** Answers the caller, unless the method has called `deferReply`. */
  #finish(caller: Asker, value: unknown): void {
    const deferred = this.#caller !== caller;
    this.#caller = undefined;
    if (deferred) this.#deferred = undefined;
    else this.#answer(caller, value);
  }

  #handleCast(method: string, args: readonly unknown[], context: CallContext | undefined): unknown {
    const handlers = this.#handlers;
    const handler = Object.hasOwn(handlers, method) ? handlers[method] : inheritedMethod(handlers, method);
    if (typeof handler !== 'function') return dropCast(this.#process, method);
    try {
      return this.#survive(this.invoke(handler as Method, method, args, context));
    } catch (error) {
      return this.#thrown(undefined, error);
    }
  }

  #handleOther(message: unknown): unknown {
    if (this.#isOrder(message)) {
      this.#process.system.terminate(this.#process, message.reason, undefined);
      return undefined;
    }
    const hooks = this.#hooks;
    if (hooks !== undefined) {
      if (message instanceof Down && hooks.onDown !== undefined)
        return this.#offer(message) ?? this.run(hooks.onDown, message);
      if (message instanceof Exit && hooks.onExit !== undefined)
        return this.#offer(message) ?? this.run(hooks.onExit, message);
    }
    return this.#handleMessage(message);
  }

  /**
   * Whether a message is an exit signal that ends this process even if it has set `trapExit` or is suspended.
   * A signal from its parent always ends it, as in Erlang's gen_server. A supervisor also ends after a signal
   * from code outside of all processes.
   */
  #isOrder(message: unknown): message is Exit {
    if (!(message instanceof Exit)) return false;
    const { extras, system } = this.#process;
    if (message.pid === extras?.parent) return true;
    return extras?.supervises === true && message.pid === system.outside.pid;
  }

  /** A `receive` that waits outside of the handlers comes before them, as it does while one of them runs. */
  #offer(message: unknown): Promise<unknown> | undefined {
    const process = this.#process;
    return process.isReceiving ? process.receives.offer(message) : undefined;
  }

  #handleMessage(message: unknown): unknown {
    const received = this.#offer(message);
    if (received !== undefined) return received;
    const hooks = this.#hooks;
    if (hooks !== undefined) {
      const { onMessage } = hooks;
      // An iterator would cost as much as the rest of this method.
      for (let i = 0; i < onMessage.length; i += 1) {
        const { guard, handler } = onMessage[i]!;
        if (guard === undefined || guard(message)) return this.run(handler, message);
      }
    }
    this.#process.system.telemetry.count('actor.unhandled_message');
    return undefined;
  }

  protected run<M>(handler: (message: M) => unknown, message: M): unknown {
    try {
      return this.#survive(handler(message));
    } catch (error) {
      return this.#thrown(undefined, error);
    }
  }

  #survive(result: unknown): unknown {
    return isPromise(result) ? result.then(undefined, (error) => this.#thrown(undefined, error)) : result;
  }

  /**
   * Answers the caller with an error that a handler has thrown. Without a caller, the error is logged.
   * @throws the same error, if it ends the process
   */
  #thrown(caller: Asker | undefined, error: unknown): undefined {
    const isAborted = caller !== undefined && this.#hooks?.signals?.isAborted(caller) === true;
    const answer = isAborted ? undefined : this.#answerFor(error);
    if (answer === undefined && !isAborted) throw error;
    this.#caller = undefined;
    this.#deferred = undefined;
    if (answer === undefined) return afterAbort(this.#process, error);
    const process = this.#process;
    if (caller instanceof PendingCall) process.extras?.unanswered?.delete(caller);
    if (caller !== undefined && !caller.settled) this.#answerError(caller, answer);
    // A late `ReplyError` is dropped, like any late answer. Any other error is logged, because no caller gets
    // it.
    else if (caller === undefined || answer !== error) warnOf(this.#process, error);
    return undefined;
  }

  /** Returns undefined if the error ends the process. */
  #answerFor(error: unknown): ReplyError | undefined {
    const process = this.#process;
    // The end of a process can cause errors in its handlers. Callers must not get them as answers.
    if (process.exit !== undefined) return undefined;
    const hookError = this.#hooks?.hookError;
    if (this.#onThrow === undefined) return error === hookError ? hookError : undefined;
    let isText = typeof error === 'string';
    try {
      if (error instanceof ReplyError) return error;
      if (isOwnExit(process, error)) return undefined;
      isText ||= isError(error);
    } catch {
      // The value is a proxy, and reading it throws.
    }
    if (this.#onThrow === 'exit') return undefined;
    return this.replyFor(error, isText ? messageOf(error) : describeReason(error));
  }

  /** Returns the answer of `onThrow: 'reply'`, or undefined for an error that it does not cover. */
  protected replyFor(error: unknown, message: string): ReplyError | undefined {
    return new ReplyError(message, { cause: error });
  }

  /**
   * If the value cannot be encoded, the call fails, but the actor goes on. Otherwise callers could crash an
   * actor by asking for such a value.
   */
  #answer(caller: Asker, value: unknown): void {
    const process = this.#process;
    // If the process has ended, the call has failed already.
    if (!process.alive) return;
    const signals = this.#hooks?.signals;
    if (isStream(value) && !staysAsItIs(process, caller, value)) {
      this.#answerStream(caller, value, signals?.close(caller, 'streams') ?? new AbortController());
      return;
    }
    signals?.close(caller);
    try {
      sendAnswer(process, caller, value);
      if (this.#sys?.debug.isOn) {
        const [pid, tag] = caller instanceof PendingCall ? [caller.caller.pid, []] : [caller.pid, caller.tag];
        this.#sys.debug.answered(pid, tag, value);
      }
    } catch (error) {
      this.#refuse(caller, unsendable(process, error));
    }
  }

  #answerStream(caller: Asker, source: AsyncIterable<unknown>, controller: AbortController): void {
    const owner = this.#process;
    if (owner.system.stopping) {
      this.#refuse(caller, SHUTDOWN);
      return;
    }
    const copies = caller instanceof PendingCall && caller.needsCopy;
    const thrown = (error: unknown): unknown => {
      if (controller.signal.aborted) return afterAbort(this.#process, error);
      const answer = this.#answerFor(error);
      if (answer !== undefined) return replyReason(copies ? withCopiedData(answer) : answer);
      // The host ends a process that another one has replaced, and its streams with it.
      if (!(error instanceof FencedError && owner.behaviour?.key !== undefined))
        owner.system.fail(owner, error);
      return undefined;
    };
    const isLate = caller.settled;
    const producer = new Producer(
      this.producerOptions({ owner, source, controller, within: withinCall(owner, caller), thrown, copies }),
    );
    this.#answer(caller, producer.handle);
    producer.start();
    if (isLate) void producer.stop(SHUTDOWN);
  }

  protected producerOptions(options: ProducerOptions): ProducerOptions {
    return options;
  }

  #answerError(caller: Asker, answer: ReplyError): void {
    if (!this.#process.alive) return;
    this.#hooks?.signals?.close(caller);
    try {
      sendError(this.#process, caller, answer);
    } catch (error) {
      this.#refuse(caller, unsendable(this.#process, error));
    }
  }

  #refuse(caller: Asker, reason: unknown): void {
    this.#hooks?.signals?.close(caller);
    refuse(this.#process, caller, reason);
  }

  get #isTracked(): boolean {
    return this.#caller !== undefined && this.#tracking?.isOn === true;
  }

  get #signals(): CallSignals {
    this.hooks.signals ??= new CallSignals(this.#process);
    return this.hooks.signals;
  }

  /** Returns undefined if the running code belongs to no call, or if its call is unknown. */
  get callSignal(): AbortSignal | undefined {
    const process = this.#process;
    if (runningStream?.owner === process) return runningStream.signal;
    if (!process.alive) return undefined;
    const caller = this.#caller ?? this.#deferred;
    if (caller !== undefined && caller === beginning) return this.#signals.signalOf(caller);
    if (runningProcess !== process && this.#tracking !== undefined) trackFromNow(this.#tracking, process);
    return this.#hooks?.signals?.signalOf(undefined);
  }

  deferReply(): Deferred {
    const caller = this.#caller;
    if (caller === undefined) return { from: undefined, reply: ignore, fail: ignore };
    this.#caller = undefined;
    this.#deferred = caller;
    const process = this.#process;
    const gone = (): void => {
      release(this.#process, caller);
      // A cancellation, or the end of the process, has yet to abort the signal.
      if (process.alive && !(caller instanceof PendingCall && caller.isCancelled))
        this.#hooks?.signals?.close(caller);
    };
    if (caller instanceof PendingCall) {
      // The call must fail if the process ends before it answers.
      const extra = process.extra;
      extra.unanswered ??= new Set();
      extra.unanswered.add(caller);
      process.current = undefined;
      if (caller.settled) gone();
      else caller.whenSettled(gone);
    } else {
      caller.isDeferred = true;
      process.extra.deferredReplies += 1;
      // A caller on a Beamish node has a monitor for as long as it waits.
      if (!process.system.answers.whenGone(caller.pid, caller.tag, gone) && isOfCall(caller.tag)) gone();
    }
    const once = (settle: () => void): void => {
      if (caller instanceof PendingCall) process.extras?.unanswered?.delete(caller);
      if (!caller.settled) settle();
    };
    return {
      from: caller instanceof PendingCall ? caller.caller.pid : caller.pid,
      reply: (value) => once(() => this.#answer(caller, value)),
      fail: (reason) =>
        once(() => {
          const readable = toReason(reason);
          if (readable instanceof ReplyError) this.#answerError(caller, readable);
          else this.#refuse(caller, readable);
        }),
    };
  }

  get delaysStop(): boolean {
    return this.#process.hasHandlers;
  }

  get hasTerminate(): boolean {
    return this.#hooks !== undefined && this.#hooks.onStop.length > 0;
  }

  async terminate(reason: unknown): Promise<void> {
    let failure: { readonly error: unknown } | undefined;
    for (const handler of this.hooks.onStop.reverse()) {
      try {
        await handler(reason);
      } catch (error) {
        failure ??= { error };
      }
    }
    if (failure !== undefined) throw failure.error;
  }
}

export function argsOf(request: unknown): readonly unknown[] {
  return request instanceof Tuple ? request.elements.slice(1) : NO_ARGS;
}

function ignore(): void {}
