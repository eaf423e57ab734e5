import { argsOf } from '../actor/behaviour.ts';
import { BeamishError, messageOf, ofCall, ReplyError } from '../errors.ts';
import { type CallContext, inContext, toHeader } from '../platform/call-context.ts';
import { runAround } from '../process/around-call.ts';
import {
  type AnyActor,
  abortError,
  type Behaviour,
  BUFFER_BYTES,
  Cast,
  Down,
  Exit,
  GEN_CALL,
  GEN_CAST,
  isNotice,
  isUnsendable,
  MISSED,
  methodOf,
  NodeDown,
  NodeUp,
  PendingCall,
  type Process,
  unsendableReason,
  Waiting,
  whenCancelled,
} from '../process/index.ts';
import { messageToJson } from '../process/json-messages.ts';
import { Pid, type Ref } from '../term/identifiers.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { type Packed, pack, packAnyway, type ToWorker } from './messages.ts';
import type { Copy, WaitingCopies } from './waiting-copies.ts';

/** After so many bytes of a topic, a stand-in asks whether its worker has received them. */
const CONFIRM_BYTES = 2 ** 20;
const BLOCKED = 'the thread of its worker is blocked. Let the code there await more often';

type Request = Pick<PendingCall, 'method' | 'args' | 'request' | 'trace' | 'context'>;

/** Gets the answer to a call. */
export interface Answered {
  resolve(value: unknown): void;
  /**
   * Called instead if the process had ended before the call arrived. If this is undefined, the call fails
   * when the stand-in ends.
   * @param data - the arguments or the request, as they were sent
   */
  missed?(data: unknown): void;
  /** @param why - text for an error message. Given if the whole worker has ended */
  reject(error: unknown, why?: string): void;
}

export interface StandInWorker {
  readonly copies: WaitingCopies;
  snapshot(values: readonly unknown[]): readonly unknown[];
  /** What a process of the worker does: the oldest request without an answer. `waiting` counts the others. */
  work(
    process: number,
  ): { readonly method: string; readonly sinceMs: number; readonly waiting: number } | undefined;
  send(message: ToWorker): void;
  /** Resolves when the worker has received all earlier messages, or has ended. */
  isAlive(): Promise<void>;
  /** Sends a call, and returns its id. */
  ask(
    process: number,
    method: string | undefined,
    data: Packed,
    answered: Answered,
    from: Packed,
    trace?: string,
  ): number;
}

/**
 * Represents a process of a worker on the node. It passes on what reaches its mailbox. When the process in
 * the worker ends, the stand-in ends with the same reason.
 */
export class StandIn implements Behaviour {
  readonly hasTerminate = false;
  /** The monitors that the process has asked for. The keys are those of the references. */
  readonly monitors = new Map<string, { readonly ref: Ref; readonly number: number }>();
  readonly #process: Process;
  readonly #worker: StandInWorker;
  /** Set until `aroundCall` has passed on or refused a request. The next message waits, to keep the order. */
  #undecided: Promise<void> | undefined = undefined;
  #answeredMs = 0;
  /** Of a subscriber: the bytes of the values that may still wait in the worker's port. */
  #portBytes = 0;
  #dropped = 0;
  /** By call. A copy counts until the worker has answered. */
  readonly #copies = new Map<unknown, Copy>();

  constructor(process: Process, worker: StandInWorker) {
    this.#process = process;
    this.#worker = worker;
    // Exit signals must reach the process in the worker, which decides what they do.
    process.trapExit = true;
    process.extra.keep = (message) => this.#keep(message);
    process.extra.snapshot = (answer) => worker.snapshot([answer])[0];
    process.system.whenEnded(process, () => {
      for (const message of this.#copies.keys()) this.#release(message);
    });
  }

  /** Only a call can be refused, so other messages do not count. */
  #keep(message: unknown): unknown {
    if (message instanceof Cast) message.args = this.#worker.snapshot(message.args);
    else if (message instanceof PendingCall) {
      const { method, args, request } = message;
      const copy = this.#worker.copies.add(method, method === undefined ? [request] : args);
      if (method === undefined) message.request = copy.args[0];
      else message.args = copy.args;
      this.#copies.set(message, copy);
    } else return this.#worker.snapshot([message])[0];
    return message;
  }

  #release(message: unknown): void {
    this.#copies.get(message)?.release();
    this.#copies.delete(message);
  }

  init(): void {}

  terminate(): void {}

  get delaysStop(): boolean {
    return this.#process.hasHandlers || this.workInWorker() !== undefined;
  }

  workInWorker() {
    const work = this.#worker.work(this.#process.number);
    // Until the previous answer, the request has waited in the worker.
    return work && { ...work, sinceMs: Math.max(work.sinceMs, this.#answeredMs) };
  }

  handle(message: unknown): unknown {
    try {
      this.#pass(message);
    } catch (error) {
      // The sender's mistake must not end the worker, which has the tasks of others.
      this.#process.system.messages.drop(this.#process, message, error);
    }
    if (!this.#process.extra.unanswered?.has(message as PendingCall)) this.#release(message);
    return this.#undecided;
  }

  /** Passes on what a subscriber gets. The port has no limit of its own. */
  takeValue(message: unknown): void {
    // A call to the subscriber may be dropped below.
    this.#release(message);
    if (isNotice(message)) this.handle(message);
    else if (this.#portBytes > BUFFER_BYTES) this.#dropped += 1;
    else {
      const { value, bytes } = Waiting.of(message);
      const isConfirming = this.#portBytes > CONFIRM_BYTES;
      this.#portBytes += bytes;
      this.handle(value);
      if (!isConfirming && this.#portBytes > CONFIRM_BYTES) void this.#confirm();
    }
  }

  async #confirm(): Promise<void> {
    while (this.#portBytes > CONFIRM_BYTES && this.#process.alive) {
      const bytes = this.#portBytes;
      await this.#worker.isAlive();
      this.#portBytes -= bytes;
      if (this.#dropped > 0 && this.#process.alive) this.handle(tuple(MISSED, this.#dropped, BLOCKED));
      this.#dropped = 0;
    }
  }

  #pass(message: unknown): void {
    const { number, system } = this.#process;
    if (message instanceof PendingCall) this.#call(message);
    else if (message instanceof Cast) this.#cast(message.method, message.args, message.context);
    else if (message instanceof Exit) this.#exit(message);
    else if (message instanceof Down && this.monitors.has(message.ref.key)) {
      const ref = this.monitors.get(message.ref.key)!.number;
      this.monitors.delete(message.ref.key);
      this.#worker.send({ kind: 'down', process: number, ref, reason: packAnyway(message.reason) });
    } else if (message instanceof NodeUp)
      this.#worker.send({ kind: 'node', process: number, node: message.node, info: pack(message.info) });
    else if (message instanceof NodeDown)
      this.#worker.send({
        kind: 'node',
        process: number,
        node: message.node,
        reason: packAnyway(message.reason),
      });
    else if (isCall(message)) this.#callOfTerm(message);
    else if (isCast(message) && (system.aroundCall ?? system.answers.contextOf(message)) !== undefined)
      this.#cast(methodOf(message.at(1))!, argsOf(message.at(1)), system.answers.contextOf(message));
    else this.#worker.send({ kind: 'message', process: number, message: pack(message) });
  }

  #exit({ pid, reason }: Exit): void {
    const { number, extras } = this.#process;
    const order = pid === extras?.parent;
    this.#worker.send({ kind: 'exit', process: number, from: pack(pid), reason: packAnyway(reason), order });
  }

  #cast(method: string, args: readonly unknown[], context: CallContext | undefined): void {
    const process = this.#process;
    const send = (): void =>
      this.#worker.send({
        kind: 'cast',
        process: process.number,
        method,
        args: pack(args),
        trace: toHeader(undefined, undefined, context),
      });
    if (process.system.aroundCall === undefined) send();
    else
      this.#around(method, args, context, send).result.catch((error) =>
        process.system.logger.report(
          'ACTOR_ERROR_UNDELIVERED',
          `a cast to ${process.describe()} was refused: ${messageOf(error)}`,
        ),
      );
  }

  #around(
    method: string,
    args: readonly unknown[],
    context: CallContext | undefined,
    send: () => unknown,
  ): { readonly result: Promise<unknown>; readonly decided: () => void } {
    const { promise: undecided, resolve: decide } = Promise.withResolvers<void>();
    this.#undecided = undecided;
    const decided = (): void => {
      if (this.#undecided === undecided) this.#undecided = undefined;
      decide();
    };
    const next = (): unknown => {
      decided();
      return send();
    };
    const result = (async () => inContext(context, () => runAround(this.#process, method, args, next)))();
    result.then(decided, decided);
    return { result, decided };
  }

  /** Passes on a call of this node. */
  #call(call: PendingCall): void {
    if (call.isCancelled) return;
    call.mayHaveRun = true;
    const process = this.#process;
    const { answers, aroundCall, calls } = process.system;
    const { extra } = process;
    // The call fails if this process ends before it answers.
    extra.unanswered ??= new Set();
    extra.unanswered.add(call);
    const once = (settle: () => void): void => {
      this.#answeredMs = process.system.scheduler.roughMs;
      extra.unanswered?.delete(call);
      this.#release(call);
      if (!call.settled) settle();
    };
    const answered: Answered = {
      resolve: (value) =>
        once(() => {
          try {
            answers.answer(call, value);
          } catch (error) {
            if (!isUnsendable(error)) throw error;
            calls.fail(call, 'refused', unsendableReason(error));
          }
        }),
      reject: (error) =>
        once(() => {
          if (error instanceof ReplyError) answers.answerError(call, error);
          else {
            // Middleware may have made several attempts.
            if (error instanceof BeamishError && aroundCall === undefined) call.mayHaveRun = error.mayHaveRun;
            calls.fail(call, 'refused', reasonIn(error), error);
          }
        }),
    };
    try {
      call.onCancel = this.#ask(call.caller.pid, call, answered);
    } catch (error) {
      once(() => calls.pending.reject(call, ofCall(error, false)));
    }
  }

  /** Passes on a call of another node, `{'$gen_call', {Pid, Tag}, Request}`. */
  #callOfTerm(message: Tuple): void {
    const process = this.#process;
    const { answers } = process.system;
    const [, from, request] = message.elements;
    const [caller, tag] = (from as Tuple).elements as [Pid, unknown];
    const once = (settle: () => void): void => {
      this.#answeredMs = process.system.scheduler.roughMs;
      process.extra.deferredReplies -= 1;
      if (!process.alive) return;
      try {
        settle();
      } catch (error) {
        // An Erlang node understands fewer values than a worker.
        if (!isUnsendable(error)) throw error;
        answers.refuseTerm(process, caller, tag, unsendableReason(error));
      }
    };
    const trace = answers.traceOf(message);
    // A request stays the term that it is, unless a trace needs the name of its method.
    const method = trace && methodOf(request);
    const call = { method, args: argsOf(request), request, trace, context: answers.contextOf(message) };
    const cancel = this.#ask(caller, call, {
      resolve: (value) => once(() => answers.answerTerm(process, caller, tag, value)),
      reject: (error) =>
        once(() =>
          error instanceof ReplyError
            ? answers.answerTermError(process, caller, tag, error)
            : answers.refuseTerm(process, caller, tag, reasonIn(error)),
        ),
    });
    // Not before `#ask`, which throws if the request cannot be sent.
    process.extra.deferredReplies += 1;
    whenCancelled(process.system, caller, tag, cancel);
  }

  /** Sends a request to the worker, inside of `aroundCall`. Returns a function that cancels it. */
  #ask(caller: Pid, { method, args, request, trace, context }: Request, answered: Answered): () => void {
    const process = this.#process;
    const { tracing, aroundCall } = process.system;
    let id: number | undefined;
    const send = (to: Answered): void => {
      const data = pack(method === undefined ? request : args);
      id = this.#worker.ask(
        process.number,
        method,
        data,
        to,
        pack(caller),
        toHeader(tracing, trace, context),
      );
    };
    const hooked = aroundCall && (method ?? methodOf(request));
    const abort = (): void => {
      if (id !== undefined && process.alive) this.#worker.send({ kind: 'abort', id });
    };
    if (hooked === undefined) {
      send(answered);
      return abort;
    }
    let isCancelled = false;
    const next = () =>
      new Promise((resolve, reject) => (isCancelled ? reject(abortError()) : send({ resolve, reject })));
    const given = method === undefined ? argsOf(request) : args;
    const { result, decided } = this.#around(hooked, given, context, next);
    result.then(answered.resolve, answered.reject);
    return () => {
      isCancelled = true;
      decided();
      abort();
    };
  }
}

function isCall(message: unknown): message is Tuple {
  if (!(message instanceof Tuple) || message.elements[0] !== GEN_CALL || message.length !== 3) return false;
  const from = message.elements[1];
  return from instanceof Tuple && from.length === 2 && from.elements[0] instanceof Pid;
}

const isCast = (message: unknown): message is Tuple =>
  message instanceof Tuple &&
  message.length === 2 &&
  message.at(0) === GEN_CAST &&
  methodOf(message.at(1)) !== undefined;

function reasonIn(error: unknown): unknown {
  return (error as { readonly reason?: unknown } | undefined)?.reason ?? error;
}

/**
 * Makes the actor that the node starts as a stand-in. @param name - the name of the actor or function that
 * runs in the worker
 */
export function standInFor(worker: StandInWorker, name: string, isJson: boolean): AnyActor {
  return {
    name,
    behave: (process: Process) => new StandIn(process, worker),
    ...(isJson && { fromBeam: messageToJson }),
  } as unknown as AnyActor;
}
