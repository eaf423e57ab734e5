/** Calls that wait for their answer, their timeout, or the end of their caller. `calls.ts` sends them. */

import { recognise } from '../copies.ts';
import { type BeamishError, CallTimeoutError, ofCall } from '../errors.ts';
import { isIterated, OPENING_MS } from '../inbox.ts';
import type { CallContext } from '../platform/call-context.ts';
import type { Clock, TimerHandle } from '../platform/clock.ts';
import type { RejectionOwner, Rejections } from '../platform/index.ts';
import type { TraceContext } from '../platform/tracing.ts';
import { limitWait, rejection } from '../platform/wait.ts';
import { Atom, atom, fitsAtom } from '../term/atom.ts';
import type { Pid } from '../term/identifiers.ts';
import { Tuple } from '../term/tuple.ts';
import type { CallTiming } from './call-timing.ts';
import { childToTerm } from './child-term.ts';
import { type At, type Global, type RoutedAddress, withKey } from './destination.ts';
import { NumberTable } from './number-table.ts';
import type { Once } from './once.ts';
import type { PlainCallOptions } from './options.ts';
import type { Deadline } from './overload.ts';
import type { Process } from './process.ts';

export interface CallOrigin {
  readonly pid: Pid;
  /** True while a step or a stream runs. A drain waits for that code, and so lets it make calls. */
  readonly lasts?: boolean;
  callEnded(call: PendingCall, hasFailed: boolean, outcome: unknown): void;
}

/** Returns a copy of an answer that its receiver sends to another thread later. */
export type Snapshot = (answer: unknown) => unknown;

/** A process, or the code outside of all processes. */
export interface Caller {
  readonly pid: Pid;
  /** The caller's first pending call. `nextOfCaller` leads to the others. */
  pendingCalls: PendingCall | undefined;
  /** Set if the caller passes its answers on to another thread. */
  readonly snapshot?: Snapshot | undefined;
}

export type CallFailure = 'exited' | 'refused' | 'unreachable';

/** A call without an answer yet. In the mailbox of a local process, this object is also the message. */
export class PendingCall {
  readonly promise: Promise<unknown>;
  resolve!: (value: unknown) => void;
  reject!: (error: unknown) => void;
  readonly caller: Caller;
  /** The process, or its address on another node. For a routed address, it changes with each move. */
  target: Process | Pid | At | RoutedAddress | Global;
  /** The global name by which the caller has addressed the process. */
  global: Global | undefined = undefined;
  /** Whether it is addressed to an entity or a global name. Its `args` are then a copy. */
  isClusterWide = false;
  readonly method: string | undefined;
  args: readonly unknown[];
  /** The request, if `method` is undefined. */
  request: unknown;
  /**
   * The process whose code has made this call, even if that code has called `node` and not `self`. It gets an
   * unhandled rejection of the call. Without `asyncContext`, it is unknown if the code has called `node`
   * after an `await`.
   */
  readonly owner: RejectionOwner | undefined;
  /** The number in the call's reference, and so in the answer. 0 while the call has no reference. */
  number = 0;
  settled = false;
  /** The address for which a router found the target. Undefined if the caller named the process itself. */
  routed: RoutedAddress | undefined = undefined;
  /** This call's place among all messages of the router. It stays the same when the call is sent again. */
  order = 0;
  trace: TraceContext | undefined = undefined;
  context: CallContext | undefined = undefined;
  /** The result of `AddressRouter.origin()` when the call began. */
  origin: CallOrigin | undefined = undefined;
  options: PlainCallOptions | undefined = undefined;
  /** Whether the caller's timeout or signal has ended the call: see `cancel.ts`. */
  isCancelled = false;
  onCancel: (() => void) | undefined = undefined;
  /** Set when a handler takes the call, and while it is sent to another node that has not refused it. */
  mayHaveRun = false;
  once: Once | undefined = undefined;
  /** Whether its method has returned a run, for whose end it waits. */
  awaitsRun = false;
  /** If this call passes on another one: the deadline of that one. */
  relayed: Deadline | undefined = undefined;
  /** Whether we monitor the target. Only used for targets on other nodes. */
  monitors = true;
  timeoutMs = -1;
  /** When the timeout ends the call. Without a timeout: when the call began, or 0 if nothing measures it. */
  deadlineMs = 0;
  /** Set while this node measures the call for the process that has it: see `method-meter.ts`. */
  timing: CallTiming | undefined = undefined;
  unlisten: (() => void) | undefined = undefined;
  previousDue: PendingCall | undefined = undefined;
  nextDue: PendingCall | undefined = undefined;
  previousOfCaller: PendingCall | undefined = undefined;
  nextOfCaller: PendingCall | undefined = undefined;

  constructor(
    caller: Caller,
    target: Process | Pid | At | RoutedAddress | Global,
    method: string | undefined,
    args: readonly unknown[],
    request: unknown,
    owner: RejectionOwner | undefined,
  ) {
    this.promise = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
    this.caller = caller;
    this.target = target;
    this.method = method;
    this.args = args;
    this.request = request;
    this.owner = owner;
  }

  /** Undefined if the call must run whenever it has its turn. */
  get deadline(): Deadline | undefined {
    return this.timeoutMs > 0 && canCancel(this) ? this : this.relayed;
  }

  /** Whether its process on this node must answer with a copy, and has not made one by itself. */
  get needsCopy(): boolean {
    return this.isClusterWide && (this.target as Partial<Process>).behaviour?.copiesAnswers !== true;
  }

  /** Whether this attempt may have run, or an earlier one. */
  get hasMaybeRun(): boolean {
    return this.mayHaveRun || this.once?.mayHaveRun === true;
  }

  /** The listener runs before `onCancel`. */
  whenSettled(listener: () => void): void {
    const { unlisten } = this;
    this.unlisten = () => {
      unlisten?.();
      listener();
    };
  }

  /** What the process gets. */
  toRequest(): unknown {
    const request = this.method === undefined ? this.request : requestTerm(this.method, this.args);
    return this.once === undefined ? request : this.once.wrap(request);
  }

  /** What another node gets. */
  toTerm(): unknown {
    const request = this.toRequest();
    return this.routed === undefined ? request : withKey(this.routed, request);
  }
}

recognise(PendingCall, 'PendingCall');

export class Cast {
  readonly method: string;
  args: readonly unknown[];
  /** Absent in most casts, which keeps them small. */
  declare readonly context?: CallContext;

  constructor(method: string, args: readonly unknown[], context?: CallContext) {
    this.method = method;
    this.args = args;
    if (context !== undefined) this.context = context;
  }

  toTerm(): unknown {
    return requestTerm(this.method, this.args);
  }
}

recognise(Cast, 'Cast');

/** The message of an entity's `sendAfter()`. It does not move to the next process of the key. */
export class Tick {
  readonly message: unknown;

  constructor(message: unknown) {
    this.message = message;
  }
}

export const withoutTick = (message: unknown): unknown =>
  message instanceof Tick ? message.message : message;

/** With about twice as many arguments, the call of a function overflows the stack. */
const MAX_ARGUMENTS = 65_535;

export const GEN_CALL = atom('$gen_call');
export const GEN_CAST = atom('$gen_cast');

/** Returns what to tell the sender of a request that has too many arguments, and otherwise undefined. */
export function tooManyArguments(request: unknown): string | undefined {
  if (!(request instanceof Tuple) || request.length - 1 <= MAX_ARGUMENTS) return undefined;
  return `it has ${request.length - 1} arguments. Pass at most ${MAX_ARGUMENTS}, or an array`;
}

export function methodOf(request: unknown): string | undefined {
  if (request instanceof Tuple && (request.length === 0 || request.length - 1 > MAX_ARGUMENTS))
    return undefined;
  const head = request instanceof Tuple ? request.elements[0] : request;
  if (head instanceof Atom) return head.name;
  // Four atoms arrive as JavaScript values.
  if (head === null) return 'nil';
  if (head === undefined || typeof head === 'boolean') return String(head);
  // Errors and traces contain the name as an atom.
  return typeof head === 'string' && fitsAtom(head) && head.isWellFormed() ? head : undefined;
}

export function requestTerm(method: string, args: readonly unknown[]): Atom | Tuple {
  if (method === 'startChild' && args.length === 1) return new Tuple([atom(method), childToTerm(args[0])]);
  return args.length === 0 ? atom(method) : new Tuple([atom(method), ...args]);
}

/** Hears of all calls and casts of a node, and of the states that its entities save. */
export interface CallListener {
  began(call: PendingCall): void;
  /**
   * It may replace `call.resolve`, to hold the answer back.
   * @param result - the answer or the error
   */
  ended(call: PendingCall, hasFailed: boolean, result: unknown): void;
  cast(caller: Caller, target: PendingCall['target'], method: string, args: readonly unknown[]): void;
  saved(process: Process, state: unknown): void;
  /** A reference that has outlived its handler has changed the state of an entity. */
  strayed(text: string): void;
  task?(event: TaskEvent): void;
  /** A run has recorded a new step or scope, or the end of a step. `record` is a `StepRecord`. */
  recorded?(entity: string, task: string, record: object): void;
  /** Returns an error if a call that has begun must fail with it, and not be sent. */
  refuses?(call: PendingCall): Error | undefined;
  /**
   * An attempt of a step begins, with this origin. Returns the function to run in place of `run`.
   * @param to - the receiver, if the step is a `call()`
   */
  attempts?(origin: CallOrigin, run: () => Promise<unknown>, to: string | undefined): () => Promise<unknown>;
  /** Returns a promise if this attempt of a send must wait for it. */
  delays?(send: OutboxSend, node: string): Promise<void> | undefined;
  /** Whether only the test ends OS processes, so that no step or alarm is to blame. */
  readonly causesAllCrashes?: boolean;
  /** Returns true if the node crashes at this point. The caller must then do nothing more. */
  crashesAt(point: WritePoint, process: Process): boolean;
}

/** A message of `self.outbox()`. */
export interface OutboxSend {
  /** The same in each attempt. */
  readonly id: string;
  /** The whole key of the receiver, as in `order/42`. */
  readonly to: string;
  readonly method: string;
  readonly args: readonly unknown[];
}

/** The moment before or after a write of an entity with `state`. */
export interface WritePoint {
  /** The whole key, as in `order/42`. */
  readonly key: string;
  readonly side: 'before' | 'after';
  /** The tasks in the written value. */
  readonly tasks: readonly {
    readonly name: string;
    readonly status: string;
    readonly step?: string;
    readonly error?: string;
  }[];
}

/** What a task has done. It may still be lost in a crash, except for `attempt`. */
export interface TaskEvent {
  /** The whole key, as in `order/42`. */
  readonly key: string;
  readonly task: string;
  /** `began`, `ended` and `failure` (of an attempt) are about a step. `attempt`: its function is called. */
  readonly type:
    | 'started'
    | 'began'
    | 'attempt'
    | 'failure'
    | 'ended'
    | 'cancelled'
    | 'stuck'
    | 'done'
    | 'failed';
  /** The name of the step, without its number. */
  readonly step?: string | undefined;
  readonly error?: string | undefined;
}

/** Explains why a call has no answer. */
interface LateTexts {
  /** Called once or more, shortly before the time of the call is up. */
  ask(call: PendingCall): void;
  /** Returns the text of the error. */
  describe(call: PendingCall): string;
}

/**
 * `LateTexts.ask` is called for this part of a timeout before its end, or earlier, but at most `MAX_ASK_MS`
 * before.
 */
const ASK_PART = 0.2;
const MAX_ASK_MS = 1_000;
/** A call with a shorter timeout ends before another node could answer a question. */
const MIN_ASKED_MS = 500;

/** Pending calls with the same timeout, in the order of their deadlines. */
interface TimeoutQueue {
  readonly timeoutMs: number;
  /** How long before its deadline a call is late. */
  readonly askMs: number;
  first: PendingCall | undefined;
  last: PendingCall | undefined;
  timer: TimerHandle | undefined;
}

/** Calls with the same timeout share one timer, because a timer for each call would make all calls slower. */
export class PendingCalls {
  readonly #clock: Clock;
  readonly #rejections: Rejections | undefined;
  readonly #settled: (call: PendingCall) => void;
  readonly #late: LateTexts;
  readonly #queues = new Map<number, TimeoutQueue>();
  readonly #byNumber = new NumberTable<PendingCall>();
  /** Set by `admin/`. */
  measure: ((durationMs: number, failed: boolean) => void) | undefined = undefined;
  /** Set by `simulation/`. */
  listener: CallListener | undefined = undefined;
  /** The next call usually needs the queue of the last call, because nearly all have the same timeout. */
  #lastQueue: TimeoutQueue | undefined;

  /** @param settled - called just before the promise of a call is settled, if the call has a number */
  constructor(
    clock: Clock,
    rejections: Rejections | undefined,
    settled: (call: PendingCall) => void,
    late: LateTexts,
  ) {
    this.#clock = clock;
    this.#rejections = rejections;
    this.#settled = settled;
    this.#late = late;
  }

  add(call: PendingCall, timeoutMs: number, signal: AbortSignal | undefined): void {
    this.listener?.began(call);
    const { caller } = call;
    call.nextOfCaller = caller.pendingCalls;
    if (caller.pendingCalls !== undefined) caller.pendingCalls.previousOfCaller = call;
    caller.pendingCalls = call;
    if (timeoutMs !== Number.POSITIVE_INFINITY) this.#startTimeout(call, timeoutMs);
    else if (this.measure !== undefined) call.deadlineMs = this.#clock.nowMs();
    if (signal !== undefined) this.#listen(call, signal);
    const refusal = this.listener?.refuses?.(call);
    if (refusal !== undefined) this.reject(call, refusal);
  }

  #listen(call: PendingCall, signal: AbortSignal): void {
    call.unlisten = limitWait([signal], (reason) => {
      call.isCancelled = canCancel(call);
      this.reject(call, reason);
    });
  }

  /** Cancels a call that passes on another call, which was cancelled. */
  cancel(call: PendingCall, reason: unknown): void {
    if (call.settled) return;
    call.isCancelled = true;
    this.reject(call, reason);
  }

  setNumber(call: PendingCall, number: number): void {
    call.number = number;
    this.#byNumber.set(number, call);
  }

  /** Prepares a call that will be sent again: it gets a new number then. */
  forgetNumber(call: PendingCall): void {
    this.#byNumber.delete(call.number);
    call.number = 0;
  }

  /** The call has its answer, but goes on waiting, and is no longer at its target. */
  detach(call: PendingCall, keepsTimeout: boolean): void {
    call.timing?.meter.ended(call, false);
    if (call.number !== 0) this.#settled(call);
    this.forgetNumber(call);
    if (keepsTimeout || call.timeoutMs < 0) return;
    this.#stopTimeout(call);
    call.deadlineMs -= call.timeoutMs;
    call.timeoutMs = -1;
  }

  byNumber(number: number): PendingCall | undefined {
    return this.#byNumber.get(number);
  }

  resolve(call: PendingCall, value: unknown): void {
    if (call.settled) return;
    this.#remove(call, false);
    this.listener?.ended(call, false, value);
    call.origin?.callEnded(call, false, value);
    call.resolve(value);
  }

  reject(call: PendingCall, error: unknown): void {
    if (call.settled) return;
    this.#remove(call, true);
    this.listener?.ended(call, true, error);
    call.origin?.callEnded(call, true, error);
    if (this.#rejections === undefined) call.reject(error);
    else this.#rejections.run(call.owner, call.reject, error);
  }

  /** Rejects a call with a new error, whose stack then shows the code that awaits the call. */
  fail(call: PendingCall, error: BeamishError): void {
    if (call.settled) return;
    this.#remove(call, true);
    this.listener?.ended(call, true, error);
    call.origin?.callEnded(call, true, error);
    const reject = (): void => call.resolve(rejection(error));
    if (this.#rejections === undefined) reject();
    else this.#rejections.run(call.owner, reject, undefined);
  }

  /** These rejections never count as unhandled. */
  rejectAllOf(caller: Caller, error: unknown): void {
    for (let call = caller.pendingCalls; call !== undefined; call = caller.pendingCalls) {
      call.promise.catch(ignore);
      this.reject(call, error);
    }
  }

  /** Cancels the timers for which no call waits. */
  dropIdleTimers(): void {
    for (const queue of this.#queues.values()) {
      if (queue.first !== undefined) continue;
      this.#clock.clearTimeout(queue.timer);
      this.#dropQueue(queue);
    }
  }

  /** Call it when no call is pending. */
  stop(): void {
    for (const queue of this.#queues.values()) this.#clock.clearTimeout(queue.timer);
    this.#queues.clear();
    this.#lastQueue = undefined;
  }

  /** A call began at its deadline minus its timeout, so no other time is stored. */
  #report(
    { deadlineMs, timeoutMs }: PendingCall,
    measure: NonNullable<PendingCalls['measure']>,
    failed: boolean,
  ) {
    // The call has no timeout and began before `measure` was set. So its start is unknown.
    if (deadlineMs === 0) return;
    measure(this.#clock.nowMs() - deadlineMs + Math.max(0, timeoutMs), failed);
  }

  #remove(call: PendingCall, hasFailed: boolean): void {
    call.settled = true;
    const { previousOfCaller, nextOfCaller } = call;
    if (previousOfCaller !== undefined) previousOfCaller.nextOfCaller = nextOfCaller;
    else call.caller.pendingCalls = nextOfCaller;
    if (nextOfCaller !== undefined) nextOfCaller.previousOfCaller = previousOfCaller;
    call.previousOfCaller = undefined;
    call.nextOfCaller = undefined;
    if (call.timeoutMs >= 0) this.#stopTimeout(call);
    call.unlisten?.();
    if (call.number !== 0) {
      this.#byNumber.delete(call.number);
      this.#settled(call);
    }
    if (call.isCancelled) call.onCancel?.();
    if (this.measure !== undefined) this.#report(call, this.measure, hasFailed);
    call.timing?.meter.ended(call, hasFailed);
  }

  #startTimeout(call: PendingCall, timeoutMs: number): void {
    let queue = this.#lastQueue;
    if (queue === undefined || queue.timeoutMs !== timeoutMs) {
      queue = this.#queues.get(timeoutMs);
      if (queue === undefined) {
        const askMs = timeoutMs < MIN_ASKED_MS ? 0 : Math.min(ASK_PART * timeoutMs, MAX_ASK_MS);
        queue = { timeoutMs, askMs, first: undefined, last: undefined, timer: undefined };
        this.#queues.set(timeoutMs, queue);
      }
      this.#lastQueue = queue;
    }
    call.timeoutMs = timeoutMs;
    call.deadlineMs = this.#clock.nowMs() + timeoutMs;
    call.previousDue = queue.last;
    if (queue.last !== undefined) queue.last.nextDue = call;
    else queue.first = call;
    queue.last = call;
    if (queue.timer === undefined) this.#startTimer(queue, timeoutMs - queue.askMs);
  }

  #stopTimeout(call: PendingCall): void {
    const { previousDue, nextDue } = call;
    // The queue and its timer stay, because the next call with this timeout usually follows soon.
    const queue = this.#queues.get(call.timeoutMs);
    if (previousDue !== undefined) previousDue.nextDue = nextDue;
    else if (queue !== undefined) queue.first = nextDue;
    if (nextDue !== undefined) nextDue.previousDue = previousDue;
    else if (queue !== undefined) queue.last = previousDue;
    call.previousDue = undefined;
    call.nextDue = undefined;
  }

  #startTimer(queue: TimeoutQueue, afterMs: number): void {
    queue.timer = this.#clock.setTimeout(() => this.#rejectLate(queue), afterMs);
  }

  #rejectLate(queue: TimeoutQueue): void {
    const nowMs = this.#clock.nowMs();
    for (let call = queue.first; call !== undefined && call.deadlineMs <= nowMs; call = queue.first) {
      if (this.#extends(call, nowMs)) continue;
      call.isCancelled = canCancel(call);
      const error = new CallTimeoutError(this.#late.describe(call), call.timeoutMs);
      this.fail(call, ofCall(error, call.hasMaybeRun || !call.isCancelled));
    }
    if (queue.first !== undefined) {
      this.#startTimer(queue, this.#askLate(queue, queue.first, nowMs));
      return;
    }
    this.#dropQueue(queue);
  }

  /** The timeout of a loop is meant for its items. If its call is repeated, that must outlast a failover. */
  #extends(call: PendingCall, nowMs: number): boolean {
    if (call.once === undefined || call.timeoutMs >= OPENING_MS || !isIterated(call.promise)) return false;
    this.#stopTimeout(call);
    this.#startTimeout(call, OPENING_MS);
    call.once.untilMs = nowMs + OPENING_MS;
    return true;
  }

  #dropQueue(queue: TimeoutQueue): void {
    this.#queues.delete(queue.timeoutMs);
    if (this.#lastQueue === queue) this.#lastQueue = undefined;
  }

  /** Returns how long the queue can wait until a call is late or its time is up. */
  #askLate({ askMs }: TimeoutQueue, first: PendingCall, nowMs: number): number {
    const leftMs = first.deadlineMs - nowMs;
    if (leftMs > askMs) return leftMs - askMs;
    if (askMs === 0) return leftMs;
    for (
      let call: PendingCall | undefined = first;
      call !== undefined && call.deadlineMs <= nowMs + askMs;
      call = call.nextDue
    )
      this.#late.ask(call);
    return Math.min(leftMs, askMs / 2);
  }
}

/** A request without a method follows the rules of Erlang, where nothing is cancelled. */
const canCancel = ({ method, options }: PendingCall): boolean =>
  method !== undefined && options?.cancels !== false;

function ignore(): void {}
