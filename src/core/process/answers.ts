/**
 * The side of the called process: calls that arrive from other nodes, and the answers to all calls.
 * `calls.ts` is the side of the caller.
 *
 * A call from a process of this node is a `PendingCall`. `answer` and `answerError` settle it directly. A
 * call from another node is the term `{'$gen_call', {Pid, Tag}, Request}`. The methods whose names contain
 * `Term` send its answer, `{Tag, Reply}`, to `Pid`.
 */
import type { ReplyError } from '../errors.ts';
import { type CallContext, contextIn } from '../platform/call-context.ts';
import type { TraceContext } from '../platform/tracing.ts';
import { type Atom, atom } from '../term/atom.ts';
import { copyOf, withCopiedData } from '../term/copy.ts';
import { Pid, Ref } from '../term/identifiers.ts';
import { encodeTerm } from '../term/index.ts';
import { toTerm } from '../term/json.ts';
import { ImproperList } from '../term/list.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import type { Audience } from './options.ts';
import { type Deadline, deadlineAfter, type Remaining, remainingIn } from './overload.ts';
import { type Caller, Cast, GEN_CALL, GEN_CAST, type PendingCall } from './pending-calls.ts';
import type { Monitor, Process } from './process.ts';
import {
  codedReply,
  DRAINING,
  describePid,
  isUnsendable,
  notRunReason,
  replyErrorOf,
  replyReason,
} from './reasons.ts';
import { audienceOf, isOfCall } from './refs.ts';
import { isHandle } from './streams/index.ts';
import type { ProcessSystem } from './system.ts';

const ERROR = atom('error');
/** `Beamish.Entity` calls with the tag `[{'$beamish:time', LeftMs} | Alias]`. */
const TIME = atom('$beamish:time');
/** Erlang's I/O protocol: see `erlang/user.ts`. */
export const IO_REQUEST = atom('io_request');
export const IO_REPLY = atom('io_reply');

type Answering = Caller & Pick<Process, 'fromBeam'>;

export class Answers {
  readonly #system: ProcessSystem;
  /** The key is the message of the call. */
  readonly #traces = new WeakMap<Tuple, TraceContext>();
  #contexts: WeakMap<Tuple, CallContext> | undefined;

  constructor(system: ProcessSystem) {
    this.#system = system;
  }

  // ---- Calls that arrive ----

  /** CALL from another Beamish node: a request together with the caller's monitor. */
  callFrom(from: Pid, target: Pid | Atom, ref: Ref, request: unknown, time?: Remaining): void {
    if (this.#system.draining) {
      const process = target instanceof Pid ? this.#system.lookup(target) : this.#system.named(target.name);
      // A process that has ended may soon run on another node. The reason `draining` tells the caller to
      // retry; `noproc` would not.
      if (
        process === undefined
          ? this.#system.handovers.from(target) === undefined
          : this.#system.refusesCalls(process)
      ) {
        this.#system.signals.refuseUnwatched(from, target, ref, DRAINING);
        return;
      }
    }
    this.#setDeadline(this.#system.signals.monitorFrom(from, target, ref), time);
    const message = tuple(GEN_CALL, tuple(from, ref), request);
    if (target instanceof Pid) this.#system.messages.deliver(target, message, from);
    else this.#system.messages.deliverName(target, message, from);
  }

  tracedFrom(message: unknown, trace: string): void {
    if (!(message instanceof Tuple)) return;
    const span = this.#system.tracing?.fromText(trace);
    if (span !== undefined) this.#traces.set(message, span);
    this.setContext(message, contextIn(trace));
    const [caller, tag] = message.elements[1] instanceof Tuple ? message.elements[1].elements : [];
    if (caller instanceof Pid && isOfCall(tag))
      this.#setDeadline(this.#system.signals.watcherOf(caller, tag), remainingIn(trace));
  }

  #setDeadline(monitor: Monitor | undefined, time: Remaining | undefined): void {
    if (monitor !== undefined && time !== undefined)
      monitor.deadline = { deadlineMs: this.#system.scheduler.roughMs + time[0], timeoutMs: time[1] };
  }

  /** Of the callers on Erlang nodes, only `Beamish.Entity` has one. It counts from now. */
  deadlineOf(caller: Pid, tag: unknown): Deadline | undefined {
    if (isOfCall(tag)) return this.#system.signals.watcherOf(caller, tag)?.deadline;
    const head = tag instanceof ImproperList ? tag.elements[0] : undefined;
    const hasTime = head instanceof Tuple && head.elements[0] === TIME;
    return hasTime ? deadlineAfter(head.elements[1], this.#system.clock.nowMs()) : undefined;
  }

  /** Undefined if the caller of a term takes all plain data. */
  audienceOf(caller: Pid, tag: unknown): Audience | undefined {
    const named = isOfCall(tag) ? audienceOf(tag) : undefined;
    return named ?? (this.#system.sink.takesLess?.(caller.node) === true ? caller : undefined);
  }

  /**
   * Calls the listener when the caller of a term no longer waits. Returns false if that cannot be known,
   * because the caller has no monitor.
   */
  whenGone(caller: Pid, tag: unknown, listener: () => void): boolean {
    const ref = aliasOf(tag) ?? tag;
    if (!(ref instanceof Ref)) return false;
    const call = this.#system.calls.pendingCallOf(ref);
    const monitor = this.#system.signals.watcherOf(caller, ref);
    call?.whenSettled(listener);
    if (monitor !== undefined) monitor.onGone = listener;
    return (call ?? monitor) !== undefined;
  }

  setContext(message: Tuple, context: CallContext | undefined): void {
    if (context === undefined) return;
    this.#contexts ??= new WeakMap();
    this.#contexts.set(message, context);
  }

  contextOf(message: Tuple): CallContext | undefined {
    return this.#contexts?.get(message);
  }

  traceOf(message: Tuple): TraceContext | undefined {
    return this.#system.tracing === undefined ? undefined : this.#traces.get(message);
  }

  /** The tuple that another node would have sent for a call or cast, which is what `receive` returns. */
  tupleOf(message: PendingCall | Cast): Tuple {
    if (message instanceof Cast) return tuple(GEN_CAST, message.toTerm());
    const { refs } = this.#system;
    message.number ||= refs.next();
    return tuple(GEN_CALL, tuple(message.caller.pid, refs.callRef(message.number)), message.toRequest());
  }

  /** Called when a `receive` has taken the tuple of a call. An answer can use its reference from now on. */
  received(process: Process, call: PendingCall): void {
    call.mayHaveRun = true;
    if (call.settled) return;
    this.#system.calls.pending.setNumber(call, call.number);
    process.extra.unanswered ??= new Set();
    process.extra.unanswered.add(call);
  }

  /** Undoes `received` if a process has sent the tuple of a call back to itself. Other messages stay. */
  toCall(process: Process, message: unknown): unknown {
    const from =
      message instanceof Tuple && message.elements[0] === GEN_CALL ? message.elements[1] : undefined;
    const tag = from instanceof Tuple ? from.elements[1] : undefined;
    const { calls } = this.#system;
    const call = tag instanceof Ref ? calls.pendingCallOf(tag) : undefined;
    if (call === undefined || process.extras?.unanswered?.delete(call) !== true) return message;
    calls.pending.forgetNumber(call);
    call.mayHaveRun = false;
    return call;
  }

  // ---- Answers to a process of this node ----

  answer(call: PendingCall, value: unknown): void {
    const { encodeLocal: copy, calls } = this.#system;
    if (copy !== undefined) calls.resolve(call, copy(value));
    else if (call.isClusterWide) calls.resolve(call, call.needsCopy ? copyOf(value) : value);
    else calls.resolve(call, call.caller.snapshot === undefined ? value : call.caller.snapshot(value));
  }

  answerError(call: PendingCall, error: ReplyError): void {
    const { encodeLocal: copy, calls } = this.#system;
    const needsCopy = call.needsCopy || call.caller.snapshot !== undefined;
    if (copy !== undefined) calls.pending.fail(call, replyErrorOf(copy(replyReason(error)))!);
    else calls.pending.fail(call, needsCopy ? withCopiedData(error) : error);
  }

  // ---- Answers to a term, which usually comes from another node ----

  answerTerm(from: Answering, caller: Pid, tag: unknown, value: unknown): void {
    this.sendAnswer(from, caller, tag, this.#valueFor(from, caller, value));
  }

  /** An actor with the option `values: 'json'` gives callers on Erlang nodes the JSON form of its results. */
  #valueFor({ fromBeam }: Answering, caller: Pid, value: unknown): unknown {
    return fromBeam !== undefined && this.#system.isBeam(caller) && !isHandle(value) ? toTerm(value) : value;
  }

  /**
   * `tag` tells the caller which of its calls is answered. It may contain an alias, which is valid only while
   * this call waits. If the connection supports aliases, the answer goes to the alias, so that the other node
   * drops a late answer. Otherwise the answer goes to the caller's pid.
   */
  sendAnswer(from: Caller, caller: Pid, tag: unknown, value: unknown): void {
    try {
      this.#sendAnswer(from, caller, tag, value);
    } catch (error) {
      // If the tag is the cause, no other answer can be sent either.
      if (!isUnsendable(error) || isEncodable(tag)) throw error;
      this.#system.messages.reportDropped(this.#system.node, `an answer to ${describePid(caller)}`, error);
    }
  }

  #sendAnswer(from: Caller, caller: Pid, tag: unknown, value: unknown): void {
    const system = this.#system;
    if (caller.node !== system.node) {
      if (isOfCall(tag) && system.signals.reply(from.pid, caller, tag, value)) return;
      if (system.lookup(from.pid)?.extras?.mayAnswer?.(caller.node) === false) return;
      const alias = aliasOf(tag);
      if (alias !== undefined && system.sink.hasAlias?.(caller.node) === true) {
        system.sink.sendAlias(from.pid, alias, tuple(tag, value));
        return;
      }
    }
    system.send(caller, tuple(tag, value), from);
  }

  /** An Erlang caller gets `{error, What}`, because Erlang's functions return errors in this form. */
  answerTermError(from: Answering, caller: Pid, tag: unknown, error: ReplyError): void {
    if (isOfCall(tag)) this.refuseTerm(from, caller, tag, replyReason(error));
    else {
      const what = error.data === undefined ? error.message : this.#valueFor(from, caller, error.data);
      this.sendAnswer(from, caller, tag, tuple(ERROR, what));
    }
  }

  /** For a caller in Elixir that has asked for the code and the message too. */
  answerCodedError(from: Answering, caller: Pid, tag: unknown, error: ReplyError): void {
    const reply = codedReply(error, (data) => this.#valueFor(from, caller, data));
    this.sendAnswer(from, caller, tag, reply);
  }

  /**
   * Refuses a call by telling the caller's monitor that the target is down, although the target still runs.
   * An Erlang caller without a monitor gets no answer, and waits for its timeout.
   */
  refuseTerm(from: Caller, caller: Pid, tag: unknown, reason: unknown): void {
    const ref = aliasOf(tag) ?? tag;
    if (!(ref instanceof Ref)) return;
    const { calls, node, signals, sink, telemetry } = this.#system;
    const call = calls.pendingCallOf(ref);
    if (call !== undefined) calls.fail(call, 'refused', reason, undefined, node);
    else if (signals.refuse(caller, ref, reason)) return;
    // Another node has passed the call on to us. That node has the caller's monitor.
    else if (isOfCall(ref) && caller.node !== node) sink.refuse(from.pid, caller, ref, reason);
    else telemetry.count('call.refused_unheard');
  }

  /** Refuses a call for which no handler has begun. */
  refuseUnbegun(from: Caller, caller: Pid, tag: unknown, reason: unknown): void {
    this.refuseTerm(from, caller, tag, isOfCall(tag) ? notRunReason(reason) : reason);
  }

  /** Refuses a dropped message if its sender waits for an answer. */
  refuseDropped(message: unknown, reason: unknown): void {
    if (!(message instanceof Tuple)) return;
    const [kind, from, replyAs] = message.elements;
    if (kind === GEN_CALL && from instanceof Tuple && from.elements[0] instanceof Pid)
      this.refuseUnbegun(this.#system.outside, from.elements[0], from.elements[1], reason);
    // Erlang's `io` has no timeout. Its `ReplyAs` is a reference, so the reply can always be sent.
    if (kind === IO_REQUEST && from instanceof Pid && replyAs instanceof Ref)
      this.#system.send(from, tuple(IO_REPLY, replyAs, tuple(ERROR, reason)), this.#system.outside);
  }
}

function isEncodable(term: unknown): boolean {
  try {
    encodeTerm(term);
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns the alias to answer to, or undefined. Erlang sends it as `[alias | Ref]`. Since OTP 26,
 * gen_server:multi_call sends `[[alias | Ref] | Ref2]`.
 */
function aliasOf(tag: unknown): Ref | undefined {
  if (!(tag instanceof ImproperList)) return undefined;
  const head = tag.elements[0];
  if (head instanceof ImproperList) return aliasOf(head);
  return tag.tail instanceof Ref ? tag.tail : undefined;
}
