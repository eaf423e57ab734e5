/**
 * The code that runs inside a worker of a pool. It starts the actor, passes tasks and messages to it, and
 * sends the answers back. The module of the actor loads this code, because it imports this package: see
 * `platform/node/workers.ts`.
 */
import { ExitError, OptionsError } from '../errors.ts';
import { contextIn } from '../platform/call-context.ts';
import { Telemetry } from '../platform/events.ts';
import type { WorkerPort } from '../platform/index.ts';
import { Logger, type LogRecord } from '../platform/logger.ts';
import { platformEnv } from '../platform/node/index.ts';
import type { Tracing } from '../platform/tracing.ts';
import { waitFor } from '../platform/wait.ts';
import {
  type AnyActor,
  type Caller,
  Cast,
  KILLED,
  NodeDown,
  NodeUp,
  type PendingCall,
  type Process,
  type SignalSink,
} from '../process/index.ts';
import { RefSource } from '../process/refs.ts';
import { internPid, type Pid } from '../term/identifiers.ts';
import {
  activeTrace,
  type FromWorker,
  type Isolation,
  inTrace,
  NUMBERS,
  pack,
  packAnyway,
  sendable,
  type ToWorker,
  trySnapshot,
  unpack,
} from './messages.ts';
import { takeTransfers } from './transfer.ts';
import { Turns } from './turns.ts';
import { type Parent, WorkerSystem } from './worker-system.ts';

/** How many references a worker can make. */
const REFERENCES = 2 ** 22;

/** Runs the actor that a module exports. @throws OptionsError if it exports none */
export async function runWorker(module: { readonly default?: unknown }, port: WorkerPort): Promise<void> {
  const actor = actorIn(module);
  const tracing = await platformEnv().tracing?.();
  let worker: Worker | undefined;
  port.listen((message) => {
    const received = message as ToWorker;
    if (received.kind === 'start') {
      worker ??= new Worker(port, received, tracing);
      worker.start(actor, received);
    } else worker?.receive(received);
  });
  port.send({ kind: 'loaded', name: actor.name, isJson: actor.fromBeam !== undefined } satisfies FromWorker);
}

function actorIn(module: { readonly default?: unknown }): AnyActor {
  // A module that was bundled as CommonJS has its exports in `default`.
  for (const found of [
    module.default,
    (module.default as { readonly default?: unknown } | undefined)?.default,
  ])
    if (typeof (found as Partial<AnyActor> | undefined)?.behave === 'function') return found as AnyActor;
  throw new OptionsError('url', "the default export is no actor. Write: export default actor('name', …)");
}

type Start = Extract<ToWorker, { kind: 'start' }>;
type Call = Extract<ToWorker, { kind: 'call' }>;

/** What a worker needs from the network: nothing, because the node sends for it. */
const NO_NETWORK = new Proxy({} as SignalSink, { get: () => undefined });

class Worker implements Parent {
  readonly #port: WorkerPort;
  readonly #isolation: Isolation;
  readonly #system: WorkerSystem;
  readonly #asked = new Map<number, { resolve(value: unknown): void; reject(error: unknown): void }>();
  /** The calls of the node that have no answer yet. */
  readonly #calls = new Map<number, PendingCall>();
  readonly #turns: Turns;
  #lastAsked = 0;
  /** The process number of the actor, until the actor has taken it. */
  #actorNumber: number | undefined;
  #nextNumber: number;
  #endOfNumbers: number;
  /** The first of the process numbers that the pool has sent in advance. */
  #moreNumbers: number | undefined;

  constructor(
    port: WorkerPort,
    { node, creation, process, numbers, user, asyncContext, isolation, tickets }: Start,
    tracing: Tracing | undefined,
  ) {
    this.#port = port;
    this.#isolation = isolation;
    this.#turns = new Turns(tickets, (id) => this.#send({ kind: 'deferred', id }));
    this.#nextNumber = numbers;
    this.#endOfNumbers = numbers + NUMBERS;
    const { clock, random, rejections, whenCollected, host } = platformEnv();
    const telemetry = new Telemetry(node);
    const log = { write: (record: LogRecord) => this.#send({ kind: 'log', record }) };
    this.#system = new WorkerSystem(
      {
        node,
        creation,
        clock,
        random,
        telemetry,
        sink: NO_NETWORK,
        logger: new Logger(log, clock, node, telemetry),
        rejections: asyncContext ? rejections : undefined,
        tracing,
        whenCollected,
        heapBytes: host.heap?.limitBytes,
        // The number of the process is unique, so the references are unique too.
        refs: new RefSource(node, creation, process * REFERENCES),
      },
      this,
      unpack(user) as Pid,
    );
  }

  start(actor: AnyActor, { process: number, args }: Start): void {
    this.#actorNumber = number;
    const process = this.#system.start(actor, unpack(args) as unknown[]);
    this.#turns.watch(process);
    process.extra.onReady = () => this.#send({ kind: 'ready', process: number });
  }

  receive(message: Exclude<ToWorker, Start>): void {
    switch (message.kind) {
      case 'call':
        this.#call(message);
        return;
      case 'abort': {
        const call = this.#calls.get(message.id);
        if (call !== undefined && this.#turns.stop(call)) this.#system.calls.pending.cancel(call, KILLED);
        return;
      }
      case 'done': {
        const asked = this.#asked.get(message.id);
        this.#asked.delete(message.id);
        if (message.error !== undefined) asked?.reject(unpack(message.error));
        else asked?.resolve(message.result && unpack(message.result));
        return;
      }
      case 'numbers':
        this.#moreNumbers = message.first;
        return;
      case 'down':
        this.#system.signals.down(message.ref, unpack(message.reason));
        return;
      default:
    }
    const process = this.#processOf(message.process);
    if (process === undefined) return;
    if (message.kind === 'message') this.#system.messages.post(process, unpack(message.message), undefined);
    else if (message.kind === 'cast')
      this.#system.messages.post(
        process,
        new Cast(
          message.method,
          unpack(message.args) as unknown[],
          message.trace === undefined ? undefined : contextIn(message.trace),
        ),
        undefined,
      );
    else if (message.kind === 'node') {
      const { node, info, reason } = message;
      process.post(
        reason === undefined ? new NodeUp(node, info && unpack(info)) : new NodeDown(node, unpack(reason)),
      );
    } else if (message.kind === 'kill') this.#system.end(process, KILLED, undefined);
    else {
      const from = unpack(message.from) as Pid;
      if (message.order) process.extra.parent = from;
      this.#system.signals.exitOutside(process, from, unpack(message.reason));
    }
  }

  #call(message: Call): void {
    const { id, ticket } = message;
    const answered = this.#answer(message);
    if (ticket === undefined) return;
    // The actor takes the call in a later microtask.
    const call = this.#calls.get(id);
    if (call !== undefined) this.#turns.add(id, ticket, call, answered);
  }

  async #answer({ id, process, method, data, from, trace, ticket }: Call): Promise<void> {
    const system = this.#system;
    const value = unpack(data);
    let copy: readonly unknown[] | undefined;
    const caller: Caller = {
      pid: from === undefined ? system.outside.pid : (unpack(from) as Pid),
      pendingCalls: undefined,
      // The answer leaves in a later microtask. It needs a copy if the actor's code goes on before that:
      // after a deferred reply, or with the next message, unless `Turns` holds that back.
      snapshot: (answer) => {
        const { current, mailbox } = this.#processOf(process) ?? {};
        if (current === caller.pendingCalls && (ticket !== undefined || !mailbox?.length)) return answer;
        copy = trySnapshot([answer], this.#isolation);
        return copy[0];
      },
    };
    const to = this.#pidOf(process);
    if (!system.isAlive(to)) {
      this.#send({ kind: 'missed', id, data });
      return;
    }
    try {
      const call = () =>
        method === undefined
          ? system.askTerm(to, value, ENDLESS, caller)
          : system.ask(caller, to, method, value as unknown[], ENDLESS);
      const answer = inTrace(system.tracing, trace, call);
      if (caller.pendingCalls !== undefined) this.#calls.set(id, caller.pendingCalls);
      const result = await answer;
      if (from === undefined) system.keepStream(result);
      const seen = new Set<object>();
      this.#send({ kind: 'answer', id, result: pack(result, seen) }, takeTransfers(copy ?? [result], seen));
    } catch (error) {
      this.#send({ kind: 'answer', id, error: packAnyway(error) });
    }
    if (ticket !== undefined) this.#turns.delete(this.#calls.get(id));
    this.#calls.delete(id);
  }

  #processOf(number: number): Process | undefined {
    return this.#system.lookup(this.#pidOf(number));
  }

  #pidOf(number: number): Pid {
    const { node, creation } = this.#system;
    return internPid(node, number % NUMBERS, Math.floor(number / NUMBERS), creation);
  }

  #send(message: FromWorker, transfer?: readonly ArrayBuffer[]): void {
    sendable(() => this.#port.send(message, transfer));
  }

  // ---- what the processes here need from the node

  nextNumber(): number {
    const number = this.#actorNumber;
    this.#actorNumber = undefined;
    if (number !== undefined) return number;
    if (this.#nextNumber === this.#endOfNumbers) {
      if (this.#moreNumbers === undefined)
        throw new ExitError(
          'system_limit',
          this.#system.node,
          `a worker can start at most ${NUMBERS / 2} processes in a row without an await. Add one between them`,
        );
      this.#nextNumber = this.#moreNumbers;
      this.#endOfNumbers = this.#nextNumber + NUMBERS;
      this.#moreNumbers = undefined;
    }
    if (this.#endOfNumbers - this.#nextNumber === NUMBERS / 2) this.tell(this.#system.outside, 'numbers');
    return this.#nextNumber++;
  }

  spawned(process: Process, name: string | undefined): void {
    this.#send({ kind: 'spawned', process: process.number, label: process.label, name });
  }

  ended(process: Process): void {
    const { reason, error } = process.exit!;
    this.#send({
      kind: 'ended',
      process: process.number,
      reason: packAnyway(reason),
      error: error === undefined ? undefined : packAnyway(error),
    });
  }

  tell({ pid }: Caller, what: string, ...args: readonly unknown[]): void {
    this.#do(pid, undefined, what, args);
  }

  #do(pid: Pid, id: number | undefined, what: string, args: readonly unknown[]): void {
    const trace = activeTrace(this.#system.tracing);
    const seen = new Set<object>();
    this.#send(
      { kind: 'do', id, process: numberOf(pid), what, args: pack(args, seen), trace },
      takeTransfers(args, seen),
    );
  }

  ask(
    { pid }: Caller,
    signal: AbortSignal | undefined,
    what: string,
    ...args: readonly unknown[]
  ): Promise<unknown> {
    const id = ++this.#lastAsked;
    return waitFor([signal], (resolve, reject) => {
      this.#asked.set(id, { resolve, reject });
      this.#do(pid, id, what, args);
      return () => {
        if (this.#asked.delete(id)) this.#send({ kind: 'cancel', id });
      };
    });
  }
}

const ENDLESS = { timeout: Number.POSITIVE_INFINITY, relays: true };

const numberOf = ({ id, serial }: Pid): number => serial * NUMBERS + id;
