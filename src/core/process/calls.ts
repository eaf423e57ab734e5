/**
 * The side of the caller: calls (requests with an answer) and casts (requests without one). `answers.ts` is
 * the side of the called process.
 *
 * A request is `{method, ...args}`, or any other term. A call goes to its target in one of three ways:
 *
 * - To a process of this node: the `PendingCall` itself is the message in the mailbox.
 * - To another node: `transmit` sends a term of gen_server, `{'$gen_call', {Pid, Ref}, Request}`. We also
 *   monitor the target, so that its node tells us when the target ends.
 * - To a routed address: the `AddressRouter` finds the process, and goes on in one of the first two ways.
 *
 * On a starting node, a call to an unknown global name first waits for the names of the cluster.
 *
 * From another node, the answer is `{Ref, Reply}`. Between two Beamish nodes, the control message CALL
 * replaces the monitor and the request, and REPLY replaces the answer and the removal of the monitor.
 */
import { BeamishError, ExitError, ofCall } from '../errors.ts';
import { activeContext, type CallContext, inContext, toHeader } from '../platform/call-context.ts';
import type { Telemetry } from '../platform/events.ts';
import { Atom } from '../term/atom.ts';
import { copyArgs, copyOf, LOCAL_ONLY } from '../term/copy.ts';
import { Pid, Ref } from '../term/identifiers.ts';
import { ImproperList } from '../term/list.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { callError, checkMethod, drainingText, isMissingMethod, noTargetText } from './call-errors.ts';
import {
  type AnyDestination,
  At,
  addressOf,
  describeDestination,
  Global,
  isClusterWide,
  isRemote,
  isRouted,
  type RoutedAddress,
} from './destination.ts';
import { describeTarget, LateCalls } from './late-calls.ts';
import type { Handover } from './name-handovers.ts';
import { Once } from './once.ts';
import { DEFAULT_CALL_TIMEOUT_MS, type PlainCallOptions } from './options.ts';
import { remaining, toLine } from './overload.ts';
import {
  type Caller,
  type CallFailure,
  Cast,
  GEN_CALL,
  GEN_CAST,
  methodOf,
  PendingCall,
  PendingCalls,
  requestTerm,
} from './pending-calls.ts';
import { BUSY, Process, runningProcess } from './process.ts';
import {
  CALLING_SELF,
  copiedReason,
  copyWithError,
  DRAINING,
  describeReason,
  exitError,
  isNotRun,
  MAILBOX_FULL,
  NOPROC,
  SHUTDOWN,
} from './reasons.ts';
import { BY_NAME, FOR_BROWSER, FOR_ERLANG, FOR_RESUME, type RefSource } from './refs.ts';
import { awaitRun, ticketIn } from './runs.ts';
import { isHandle, readerOf } from './streams/index.ts';
import type { ProcessSystem } from './system.ts';

type Target = PendingCall['target'];

export class Calls {
  readonly pending: PendingCalls;
  readonly #system: ProcessSystem;
  readonly #refs: RefSource;
  readonly #telemetry: Telemetry;
  readonly #late: LateCalls;
  /** The keys of `retry` are this random string and a number. */
  #retryOrigin: string | undefined;
  #retries = 0;

  constructor(system: ProcessSystem) {
    this.#system = system;
    this.#refs = system.refs;
    this.#telemetry = system.telemetry;
    this.#late = new LateCalls(system);
    this.pending = new PendingCalls(
      system.clock,
      system.rejections,
      (call) => this.#settled(call),
      this.#late,
    );
  }

  // ---- The request ----

  /**
   * Calls `method` with `args`, or sends `request` if `method` is undefined. Resolves with the answer.
   * @param method - a result of `checkMethod`, so that a missing name does not count as a request
   */
  begin(
    caller: Caller,
    to: AnyDestination,
    method: string | undefined,
    args: readonly unknown[],
    request: unknown,
    options: PlainCallOptions | undefined,
  ): Promise<unknown> {
    const system = this.#system;
    let target: Target;
    let call: PendingCall;
    try {
      target = this.#targetFor(caller, to);
      const once = options && this.#onceOf(options);
      // Only the router can repeat a call.
      if (once !== undefined) target = to as RoutedAddress;
      call = this.#make(caller, target, method, args, request, isClusterWide(to));
      call.once = once;
    } catch (error) {
      return Promise.reject(ofCall(error, false));
    }
    // Requests without a method come mostly from our own services, such as global names. They need no trace.
    if (system.tracing !== undefined && method !== undefined) call.trace = system.tracing.active();
    call.context = activeContext();
    call.origin = system.router?.origin();
    call.options = options;
    call.relayed = options?.deadline;
    if (call.isClusterWide && to instanceof Global) call.global = to;
    this.pending.add(call, options?.timeout ?? DEFAULT_CALL_TIMEOUT_MS, options?.signal);
    if (call.settled) return call.promise;
    call.monitors = options?.monitor !== false;
    this.#dispatch(call, target);
    return call.promise;
  }

  #dispatch(call: PendingCall, target: Target): void {
    const system = this.#system;
    if (target instanceof Process) {
      try {
        if (!system.messages.postOwn(target, call, call.caller.pid)) this.fail(call, 'refused', MAILBOX_FULL);
      } catch (error) {
        this.pending.reject(call, ofCall(error, false));
      }
    } else if (isRouted(target)) system.router!.dispatch(call, target);
    else if (target instanceof Global) this.#awaitName(call, target);
    else this.transmit(call, target);
  }

  /** The call goes on in the very turn in which the name arrives, so that no later call overtakes it. */
  #awaitName(call: PendingCall, to: Global): void {
    const handover = this.#system.handovers.of(to.name);
    if (handover !== undefined) {
      handover.waiting.push(() => this.#lookUpAgain(call, to));
      return;
    }
    call.whenSettled(this.#system.globals!.whenKnown(to.name, () => this.#lookUpAgain(call, to)));
  }

  #lookUpAgain(call: PendingCall, to: Global): void {
    if (call.settled) return;
    try {
      call.target = this.#targetFor(call.caller, to);
      this.#dispatch(call, call.target);
    } catch (error) {
      this.pending.reject(call, ofCall(error, false));
    }
  }

  /** Sends a call that has reached no process again, if its global name has a new holder by now. */
  #followsName(call: PendingCall): boolean {
    const holder = call.global && this.#system.globals?.whereis(call.global.name);
    if (holder === undefined || holder === call.target) return false;
    this.withdraw(call);
    this.#lookUpAgain(call, call.global!);
    return true;
  }

  #missingError(to: AnyDestination): ExitError {
    const { failedSetups, globals } = this.#system;
    const destination = describeDestination(to);
    const key = to instanceof At ? to.name.name : to;
    const reason = key instanceof Pid || typeof key === 'string' ? failedSetups.reasonOf(key) : undefined;
    return reason === undefined
      ? new ExitError(NOPROC, destination, noTargetText(to, globals !== undefined))
      : exitError(reason, destination, `call failed: ${destination} exited (${describeReason(reason)})`);
  }

  #onceOf({
    once,
    idempotencyKey,
    retry,
    timeout = DEFAULT_CALL_TIMEOUT_MS,
  }: PlainCallOptions): Once | undefined {
    if (idempotencyKey === undefined && retry !== true) return once;
    const { clock, random } = this.#system;
    if (idempotencyKey !== undefined) return Once.of('key', idempotencyKey, true, timeout, clock.nowMs());
    this.#retryOrigin ??= [0, 1, 2].map(() => random.u32().toString(36)).join('');
    this.#retries += 1;
    const made = Once.of(this.#retryOrigin, this.#retries.toString(36), false, timeout, clock.nowMs());
    made.isUnseen = true;
    return made;
  }

  /** @throws ExitError if the call cannot begin; OptionsError if `to` is not a destination */
  #targetFor(caller: Caller, to: AnyDestination): Target {
    const system = this.#system;
    const isOutside = caller === system.outside;
    if (system.failure !== undefined && isOutside) throw system.failure;
    if (system.stopping && isOutside)
      throw new ExitError(SHUTDOWN, system.node, `${system.node} is stopping`);
    const target = system.messages.resolve(to);
    if (target === undefined && to instanceof Global && system.globals?.whyStarting !== undefined) return to;
    // While a name passes to a restarted process, calls wait together, so that they keep their order.
    if (to instanceof Global && system.handovers.of(to.name) !== undefined) return to;
    if (target === undefined) throw this.#missingError(to);
    if (target === caller) {
      const destination = describeDestination(to);
      throw new ExitError(CALLING_SELF, destination, `${destination} calls itself`);
    }
    if (system.draining && isOutside && this.#isRefused(target)) {
      const destination = describeDestination(to);
      const advice = system.rejections === undefined ? '. In an actor, call through self' : '';
      const text = `call failed: ${drainingText(destination)}${advice} (draining)`;
      throw new ExitError(DRAINING, destination, text);
    }
    return target;
  }

  /** Whether a node that stops soon refuses a call of `node`. Handlers and steps may use `node` too. */
  #isRefused(target: Target): boolean {
    const system = this.#system;
    if (system.handling !== undefined || system.router?.origin()?.lasts === true) return false;
    if (!(target instanceof Process)) return system.refusesKeys && isRouted(target);
    const isAwaited = target.extras?.streams?.size || target.behaviour?.owesReply;
    return system.refusesCalls(target) && (system.refusesKeys || !isAwaited);
  }

  /**
   * A cluster-wide call is copied for another node too, because it is sent again if its receiver has moved.
   * @throws EncodeError if the request must be copied and cannot be encoded
   */
  #make(
    caller: Caller,
    target: Target,
    method: string | undefined,
    args: readonly unknown[],
    request: unknown,
    isWide: boolean,
  ): PendingCall {
    const { encodeLocal, rejections } = this.#system;
    const owner =
      caller instanceof Process ? caller : rejections === undefined ? runningProcess : rejections.current();
    const encode = encodeLocal === undefined || isRemote(target) ? undefined : encodeLocal;
    if (encode === undefined && !isWide) return new PendingCall(caller, target, method, args, request, owner);
    const copies = copiedArgs(args, isWide, encode);
    const call = new PendingCall(caller, target, method, copies, (encode ?? copyOf)(request), owner);
    call.isClusterWide = isWide;
    return call;
  }

  /**
   * A connected Beamish node usually gets the control message CALL. Otherwise a node gets MONITOR_P, which
   * makes a monitor, and then the request. The monitor also ends the call when the target is dead, unknown or
   * unreachable. A call with a trace or a context is sent in two messages to every node, because CALL has no
   * field for them.
   */
  transmit(call: PendingCall, target: Pid | At): void {
    call.target = target;
    call.mayHaveRun = true;
    const { sink, signals, tracing, scheduler } = this.#system;
    const { deadline } = call;
    const time =
      deadline && remaining(deadline, Math.max(scheduler.roughMs, deadline.deadlineMs - deadline.timeoutMs));
    const lines = toHeader(tracing, call.trace, call.context);
    // A call that waits for its connection would arrive with too much time.
    const header = lines && time && !sink.isConnecting?.(target.node) ? `${toLine(time)}\n${lines}` : lines;
    let number = this.#refs.next() + (call.global === undefined ? 0 : BY_NAME);
    const audience = call.options?.audience;
    // A pid is here that of an Erlang caller, because a Beamish node calls the key's owner itself.
    if (audience !== undefined) number += audience === 'browser' ? FOR_BROWSER : FOR_ERLANG;
    if (call.options?.isResume === true) number += FOR_RESUME;
    const ref = this.#refs.callRef(number);
    const from = call.caller.pid;
    this.pending.setNumber(call, number);
    signals.peer(target.node).calls.add(number);
    const request = call.toTerm();
    try {
      if (call.monitors) {
        if (header === undefined && sink.sendCall?.(from, target, ref, request, time) === true) return;
        sink.monitor(from, target, ref);
      }
      // `monitor` may have ended the call at once, because the target cannot be reached.
      if (call.settled) return;
      this.#send(from, target, tuple(GEN_CALL, tuple(from, ref), request), header);
    } catch (error) {
      if (error instanceof BeamishError) this.pending.fail(call, ofCall(error, false));
      else this.pending.reject(call, error);
    }
  }

  /** Sends a cast, or a message that contains one, to another node. */
  sendWith(from: Pid, target: Pid | At, message: Tuple, context: CallContext | undefined): boolean {
    return this.#send(from, target, message, toHeader(undefined, undefined, context));
  }

  #send(from: Pid, target: Pid | At, message: Tuple, header: string | undefined): boolean {
    const { sink } = this.#system;
    if (header !== undefined && sink.sendTraced !== undefined)
      return sink.sendTraced(from, target, message, header);
    return target instanceof Pid
      ? sink.send(from, target, message)
      : sink.sendName(from, target.node, target.name, message);
  }

  /** Returns false if the mailbox is full, or if the connection has too much unsent data. */
  sendCast(from: Caller, to: AnyDestination, name: string, args: readonly unknown[]): boolean {
    const method = checkMethod(name);
    const system = this.#system;
    const isGlobal = to instanceof Global;
    const handover = isGlobal ? system.handovers.of(to.name) : undefined;
    if (handover !== undefined) return this.#holdCast(handover, from, method, args);
    const target = system.messages.resolve(to);
    if (target === undefined) return true;
    this.pending.listener?.cast(from, target, method, args);
    const isHere = target instanceof Process;
    if (isHere || isRouted(target)) {
      const isWide = isGlobal || isRouted(to);
      const { encodeLocal } = system;
      const isShared = encodeLocal === undefined && !isWide;
      const cast = new Cast(method, isShared ? args : copiedArgs(args, isWide, encodeLocal), activeContext());
      if (isHere) return system.messages.postOwn(target, cast, from.pid);
      system.router!.send(target, cast);
      return true;
    }
    const message = tuple(GEN_CAST, requestTerm(method, args));
    const context = activeContext();
    if (context !== undefined) return this.sendWith(from.pid, target, message, context);
    // Without a further function, so that the stack of an `EncodeError` still reaches the user's code.
    return target instanceof Pid
      ? system.sink.send(from.pid, target, message)
      : system.sink.sendName(from.pid, target.node, target.name, message);
  }

  #holdCast(handover: Handover, from: Caller, method: string, args: readonly unknown[]): boolean {
    const held = copiedArgs(args, true, this.#system.encodeLocal);
    const context = activeContext();
    return handover.hold((holder) => inContext(context, () => this.sendCast(from, holder, method, held)));
  }

  // ---- The answer ----

  /** Settles the call that `{Ref, Reply}` answers. Returns false if the message is no answer to a call. */
  takeAnswer(message: Tuple): boolean {
    const { elements } = message;
    if (elements.length !== 2) return false;
    const tag = elements[0];
    // Fast path: most pairs start with an atom, and a failing `instanceof` is slower than a successful one.
    if (tag instanceof Atom) return false;
    const ref = tag instanceof Ref ? tag : tag instanceof ImproperList ? tag.tail : undefined;
    if (!(ref instanceof Ref)) return false;
    const number = this.#refs.callNumberOf(ref);
    if (number === undefined) return false;
    this.#answered(this.pending.byNumber(number), elements[1]);
    return true;
  }

  /** REPLY from another Beamish node, which has removed our monitor. */
  replyFrom(ref: Ref, value: unknown): void {
    const call = this.pendingCallOf(ref);
    if (call !== undefined) call.monitors = false;
    this.#answered(call, value);
  }

  #answered(call: PendingCall | undefined, value: unknown): void {
    if (call === undefined) this.#telemetry.count('call.late_answer');
    else if (isRemote(call.target)) this.resolve(call, value);
    else this.#system.answers.answer(call, value);
  }

  /**
   * Gives the caller its answer. For the handle of a stream, that is a reader, and for that of a run, its
   * result.
   */
  resolve(call: PendingCall, value: unknown): void {
    if (!isHandle(value)) this.pending.resolve(call, value);
    else if (call.settled) return;
    else if (ticketIn(value) !== undefined && call.options?.passesRuns !== true) this.#awaitRun(call, value);
    else if (call.options?.relays === true) this.pending.resolve(call, value);
    else this.#read(call, value);
  }

  #awaitRun(call: PendingCall, handle: Tuple): void {
    const { pending } = this;
    const { caller, origin, options, method, args, request, context } = call;
    // A handler that waits without a limit would block its mailbox for as long as the run takes.
    const isInHandler =
      this.#system.router?.isOfHandler(origin) ?? (caller instanceof Process && caller.state === BUSY);
    pending.detach(call, options?.timeout !== undefined || isInHandler);
    call.target = addressOf(handle.elements[2] as string);
    call.awaitsRun = true;
    call.mayHaveRun = true;
    call.once = undefined;
    try {
      const stop = awaitRun(this.#system, handle, {
        method: method ?? methodOf(request),
        args: request instanceof Tuple ? request.elements.slice(1) : args,
        context,
        resolve: (result) => pending.resolve(call, result),
        reject: (error) => pending.reject(call, error),
      });
      call.whenSettled(stop);
    } catch (error) {
      pending.reject(call, error);
    }
  }

  #read(call: PendingCall, handle: Tuple): void {
    const { caller, method, args, context, options, routed } = call;
    const target = routed === undefined ? describeTarget(call) : describeDestination(routed);
    try {
      this.pending.resolve(
        call,
        readerOf(this.#system, handle, caller, { target, method, args, context }, options),
      );
    } catch (error) {
      this.pending.reject(call, error);
    }
  }

  pendingCallOf(ref: Ref): PendingCall | undefined {
    const number = this.#refs.callNumberOf(ref);
    return number === undefined ? undefined : this.pending.byNumber(number);
  }

  #settled(call: PendingCall): void {
    const { target } = call;
    if (isRouted(target) || target instanceof Global) return;
    if (!isRemote(target)) {
      target.extras?.unanswered?.delete(call);
      return;
    }
    if (call.routed !== undefined) this.#system.router!.settled(call);
    const peer = this.#system.signals.findPeer(target.node);
    // If the connection is lost, the monitor is gone with it.
    if (peer?.calls.delete(call.number) !== true || !call.monitors) return;
    if (call.isCancelled)
      this.#system.sink.demonitor(call.caller.pid, target, this.#refs.cancelRef(call.number));
    this.#system.sink.demonitor(call.caller.pid, target, this.#refs.callRef(call.number));
  }

  // ---- Calls that fail ----

  /**
   * @param byNode - the node that reports the failure. This is not the target's node if the target has passed
   * the call on to a process of another node
   */
  fail(call: PendingCall, how: CallFailure, reason: unknown, cause?: unknown, byNode?: string): void {
    if (call.settled) return;
    const { target } = call;
    const { encodeLocal: copy, router, signals } = this.#system;
    if (isRemote(target)) {
      if (isNotRun(reason)) {
        call.mayHaveRun = false;
        reason = reason.elements[1];
        if ((reason === NOPROC || reason === DRAINING) && this.#followsName(call)) return;
      }
      // The target's node has removed our monitor already, so we send no DEMONITOR_P.
      if (byNode === undefined || byNode === target.node)
        signals.findPeer(target.node)?.calls.delete(call.number);
      if (call.routed !== undefined && router!.takesBack(call, how, reason)) return;
    } else if (call.once !== undefined && router!.takesBack(call, how, reason)) return;
    else if (copy !== undefined) {
      reason = copiedReason(reason, copy);
      cause = undefined;
    } else if (call.needsCopy && how === 'refused') reason = copiedReason(reason, copyWithError);
    const advice = call.routed === undefined ? '' : router!.noMethodAdvice;
    const fail = (actor?: string): void => {
      if (!call.settled) this.pending.fail(call, callError(call, how, reason, cause, advice, actor));
    };
    if (call.options?.actor === undefined || call.routed !== undefined || !isMissingMethod(reason)) fail();
    else this.#late.findActor(call, fail);
  }

  /**
   * Rejects the pending call whose request or answer could not be encoded or decoded. Returns false if
   * `message` belongs to no pending call.
   */
  failOf(message: unknown, error: Error): boolean {
    if (!(message instanceof Tuple)) return false;
    const { elements } = message;
    const from = elements[0] === GEN_CALL ? elements[1] : undefined;
    const tag = from instanceof Tuple ? from.elements[1] : elements[0];
    const ref = tag instanceof ImproperList ? tag.tail : tag;
    const call = ref instanceof Ref ? this.pendingCallOf(ref) : undefined;
    if (call === undefined) return false;
    const isRequest = from !== undefined;
    // Only an earlier attempt may have run.
    this.pending.reject(call, isRequest ? ofCall(error, call.once?.mayHaveRun === true) : error);
    return true;
  }

  /** Lets the router send a call again: the call no longer belongs to the connection to its target's node. */
  withdraw(call: PendingCall): void {
    if (isRemote(call.target)) this.#system.signals.findPeer(call.target.node)?.calls.delete(call.number);
    this.pending.forgetNumber(call);
    if (call.once !== undefined) call.once.mayHaveRun ||= call.mayHaveRun;
    call.mayHaveRun = false;
    // A refusal would tell its caller that the method has not run.
    if (call.hasMaybeRun) call.relayed = undefined;
  }

  /** Routed calls to an unreachable node have not begun. So the router sends them again, to another node. */
  unreachable(node: string): void {
    const { signals } = this.#system;
    const all = signals.callsTo(signals.findPeer(node));
    for (const call of all) call.mayHaveRun = false;
    const calls = all.filter((call) => call.routed);
    for (const call of calls) this.withdraw(call);
    if (calls.length > 0) this.#system.router!.unreachable(node, calls);
  }
}

/** The arguments of a call or cast that is cluster-wide, or that the option `encodeLocal` must `encode`. */
function copiedArgs(
  args: readonly unknown[],
  isWide: boolean,
  encode: ProcessSystem['encodeLocal'],
): readonly unknown[] {
  if (!args.some(isLocalOnly)) return encode === undefined ? copyArgs(args) : (encode(args) as unknown[]);
  return isWide ? copyArgs(args) : args;
}

const isLocalOnly = (value: unknown): boolean =>
  typeof value === 'object' && value !== null && LOCAL_ONLY in value;
