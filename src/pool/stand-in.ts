import { argsOf } from '../actor/behaviour.ts';
import { ReplyError } from '../errors.ts';
import type { TraceContext } from '../platform/tracing.ts';
import { messageToJson } from '../process/json-messages.ts';
import { Cast, GEN_CALL, methodOf, PendingCall } from '../process/pending-calls.ts';
import type { Behaviour, Process } from '../process/process.ts';
import { isUnsendable, unsendableReason } from '../process/reasons.ts';
import { Down, Exit, NodeDown, NodeUp } from '../process/system-messages.ts';
import type { AnyActor } from '../process/types.ts';
import { Pid, type Ref } from '../term/identifiers.ts';
import { Tuple } from '../term/tuple.ts';
import { type Packed, pack, packAnyway, type ToWorker } from './messages.ts';

/** Gets the answer to a call. */
export interface Answered {
  resolve(value: unknown): void;
  /**
   * Called instead if the process had ended before the call arrived. If this is undefined, the call fails
   * when the stand-in ends.
   */
  missed?(): void;
  /** @param why - text for an error message. Given if the whole worker has ended */
  reject(error: unknown, why?: string): void;
}

/** The worker whose process a stand-in represents. */
export interface StandInWorker {
  /** What a process of the worker does: the oldest request without an answer. `waiting` counts the others. */
  work(
    process: number,
  ): { readonly method: string; readonly sinceMs: number; readonly waiting: number } | undefined;
  send(message: ToWorker): void;
  /** Sends a call. */
  ask(
    process: number,
    method: string | undefined,
    data: Packed,
    answered: Answered,
    from: Packed,
    trace?: string,
  ): void;
}

/**
 * Represents a process of a worker on the node. The stand-in has the pid that everybody knows. So links,
 * monitors, names, groups and calls work as for any process, and this class passes on what reaches the
 * mailbox. When the process in the worker ends, the stand-in ends with the same reason.
 */
export class StandIn implements Behaviour {
  readonly hasTerminate = false;
  /** The monitors that the process has asked for. The keys are those of the references. */
  readonly monitors = new Map<string, { readonly ref: Ref; readonly number: number }>();
  readonly #process: Process;
  readonly #worker: StandInWorker;

  constructor(process: Process, worker: StandInWorker) {
    this.#process = process;
    this.#worker = worker;
    // Exit signals must reach the process in the worker, which decides what they do.
    process.trapExit = true;
  }

  init(): void {}

  terminate(): void {}

  workInWorker() {
    return this.#worker.work(this.#process.number);
  }

  handle(message: unknown): void {
    const { number } = this.#process;
    if (message instanceof PendingCall) this.#call(message);
    else if (message instanceof Cast)
      this.#worker.send({ kind: 'cast', process: number, method: message.method, args: pack(message.args) });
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
    else this.#worker.send({ kind: 'message', process: number, message: pack(message) });
  }

  #exit({ pid, reason }: Exit): void {
    const { number, extras } = this.#process;
    const order = pid === extras?.parent;
    this.#worker.send({ kind: 'exit', process: number, from: pack(pid), reason: packAnyway(reason), order });
  }

  /** Passes on a call of this node. */
  #call(call: PendingCall): void {
    const process = this.#process;
    const { answers, calls } = process.system;
    const { extra } = process;
    // The call fails if this process ends before it answers.
    extra.unanswered ??= new Set();
    extra.unanswered.add(call);
    const once = (settle: () => void): void => {
      extra.unanswered?.delete(call);
      if (!call.settled) settle();
    };
    const answered: Answered = {
      resolve: (value) => once(() => answers.answer(call, value)),
      reject: (error) =>
        once(() =>
          error instanceof ReplyError
            ? answers.answerError(call, error)
            : calls.fail(call, 'refused', reasonIn(error), error),
        ),
    };
    try {
      const data = pack(call.method === undefined ? call.request : call.args);
      const trace = this.#textOf(call.trace);
      this.#worker.ask(process.number, call.method, data, answered, pack(call.caller.pid), trace);
    } catch (error) {
      once(() => calls.pending.reject(call, error));
    }
  }

  /** Passes on a call of another node, `{'$gen_call', {Pid, Tag}, Request}`. */
  #callOfTerm(message: Tuple): void {
    const process = this.#process;
    const { answers } = process.system;
    const [, from, request] = message.elements;
    const [caller, tag] = (from as Tuple).elements as [Pid, unknown];
    const trace = this.#textOf(answers.traceOf(message));
    // Only the call of a method can be a part of a trace.
    const method = trace === undefined ? undefined : methodOf(request);
    process.extra.deferredReplies += 1;
    const once = (settle: () => void): void => {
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
    this.#worker.ask(
      process.number,
      method,
      pack(method === undefined ? request : argsOf(request)),
      {
        resolve: (value) => once(() => answers.answerTerm(process, caller, tag, value)),
        reject: (error) =>
          once(() =>
            error instanceof ReplyError
              ? answers.answerTermError(process, caller, tag, error)
              : answers.refuseTerm(process, caller, tag, reasonIn(error)),
          ),
      },
      pack(caller),
      trace,
    );
  }

  #textOf(trace: TraceContext | undefined): string | undefined {
    return trace && this.#process.system.tracing?.toText(trace);
  }
}

function isCall(message: unknown): message is Tuple {
  if (!(message instanceof Tuple) || message.elements[0] !== GEN_CALL || message.length !== 3) return false;
  const from = message.elements[1];
  return from instanceof Tuple && from.length === 2 && from.elements[0] instanceof Pid;
}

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
