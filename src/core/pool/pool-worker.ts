/** Starts one worker of a pool, sends it tasks, and has a stand-in for each of its processes. */
import { ExitError } from '../errors.ts';
import type { Worker, Workers } from '../platform/index.ts';
import { atMost } from '../platform/wait.ts';
import {
  type AnyActor,
  type Caller,
  describeReason,
  exitError,
  KILLED,
  type Process,
  type ProcessSystem,
  reasonOf,
  SHUTDOWN,
} from '../process/index.ts';
import { STOP_MS } from '../process/shutdown.ts';
import type { Pid } from '../term/identifiers.ts';
import {
  type FromWorker,
  inTrace,
  largeBuffersIn,
  NUMBERS,
  type Packed,
  pack,
  packAnyway,
  sendable,
  type ToWorker,
  trySnapshot,
  unpack,
} from './messages.ts';
import { operate } from './operations.ts';
import type { ResolvedPoolOptions } from './options.ts';
import { type Answered, StandIn, type StandInWorker, standInFor } from './stand-in.ts';
import type { Task } from './task.ts';
import { Tickets } from './tickets.ts';
import { takeTransfers } from './transfer.ts';
import { WaitingCopies } from './waiting-copies.ts';

export interface WorkerOwner {
  /** The actor's `setup` is done. */
  ready(worker: PoolWorker): void;
  /** The actor has gone on to its next message, and answers this task later. */
  deferred(worker: PoolWorker, task: Task): void;
  /**
   * The actor has ended, but the thread or the operating system process still runs.
   * @param wasReady - false if `setup` has failed
   */
  actorEnded(worker: PoolWorker, error: unknown, wasReady: boolean): void;
  /**
   * The thread or the operating system process has ended or could not load the module, or another process has
   * killed the actor. Not called if the pool itself has ended the worker.
   * @param wasReady - whether the actor has ever been ready there
   */
  lost(worker: PoolWorker, error: unknown, wasReady: boolean): void;
}

/** A request to a process of the worker, without an answer yet. */
interface Sent {
  readonly answered: Answered;
  readonly process: number;
  readonly method: string;
  readonly sinceMs: number;
}

interface PoolWorkerOptions {
  readonly system: ProcessSystem;
  readonly workers: Workers;
  readonly url: string;
  readonly options: ResolvedPoolOptions;
  readonly owner: WorkerOwner;
  /** Process numbers that earlier workers have got, but not used. Each is the first of `NUMBERS` numbers. */
  readonly freeNumbers: number[];
}

export class PoolWorker implements StandInWorker {
  /** The stand-in of the actor. Undefined before it starts, and after it has ended. */
  actor: Process | undefined = undefined;
  /** Whether the actor's `setup` is done. */
  isReady = false;
  #wasReady = false;
  /** How many tasks it has not answered yet. */
  running = 0;
  /** How many streams of its tasks are open. */
  streams = 0;
  idleSinceMs = 0;
  readonly tickets: Tickets;
  readonly copies: WaitingCopies;
  readonly #o: PoolWorkerOptions;
  readonly #worker: Worker;
  readonly #answers = new Map<number, Sent>();
  #lastCall = 0;
  readonly #processes = new Map<number, Process>();
  /** Aborts the operations that the worker waits for. */
  readonly #operations = new Map<number, AbortController>();
  /** The first of the numbers that the worker has got for its processes. */
  #numbers: number | undefined = undefined;
  #hasSpawned = false;
  /** Set when the module is loaded. */
  #program: AnyActor | undefined = undefined;
  #shouldStart = false;
  #hasEnded = false;
  #end: Promise<void> | undefined = undefined;

  constructor(options: PoolWorkerOptions) {
    this.#o = options;
    const { isolation, memoryMb, tasksPerWorker } = options.options;
    this.tickets = new Tickets(tasksPerWorker, isolation === 'thread');
    this.copies = new WaitingCopies(options.system, this.snapshot);
    this.#worker = options.workers.start({
      url: options.url,
      isolation,
      memoryMb,
      received: (message) => this.#receive(message as FromWorker | undefined),
      ended: (why, error) => this.#ended(why, error),
    });
  }

  /** Only the arguments of a task can be transferred. */
  readonly snapshot = (values: readonly unknown[]) => trySnapshot(values, this.#o.options.isolation, false);

  /** The name of the actor. Undefined until the module is loaded. */
  get name(): string | undefined {
    return this.#program?.name;
  }

  /** Starts the actor as soon as the module is loaded. */
  startActor(): void {
    this.#shouldStart = true;
    const { system, options, freeNumbers } = this.#o;
    if (this.#program === undefined || this.#hasEnded || system.stopping) return;
    // If the actor starts again in this worker, the worker still has numbers, and ignores these.
    this.#numbers ??= freeNumbers.pop() ?? system.reserveNumbers(NUMBERS);
    const process = system.start(this.#program, []);
    this.actor = process;
    this.#add(process);
    this.send({
      kind: 'start',
      node: system.node,
      creation: system.creation,
      asyncContext: system.rejections !== undefined,
      isolation: options.isolation,
      process: process.number,
      numbers: this.#numbers,
      user: pack(system.groupLeaderOf(process)),
      args: pack(options.args),
      tickets: this.tickets.memory,
    });
  }

  /** @throws EncodeError if an argument cannot be sent. Then nothing is sent. */
  run(task: Task): void {
    const process = this.actor!;
    const id = this.#lastCall + 1;
    const { method, args, trace } = task;
    const seen = new Set<object>();
    const data = pack(args, seen);
    const call = { kind: 'call', id, process: process.number, method, data, trace } as const;
    const ticket = this.#o.options.tasksPerWorker > 1 || this.streams > 0 ? this.tickets.take() : undefined;
    let moved = takeTransfers(args, seen);
    // The pool may withdraw a task with a ticket, and needs its arguments then.
    if (task.ownsArgs && ticket === undefined) moved = [...new Set([...moved, ...largeBuffersIn(seen)])];
    try {
      this.send(ticket === undefined ? call : { ...call, ticket }, moved);
    } catch (error) {
      this.tickets.giveBack(ticket);
      throw error;
    }
    this.#lastCall = id;
    this.#remember(id, task, process.number, method);
    this.running += 1;
    task.begin(this, id, ticket);
  }

  ask(
    process: number,
    method: string | undefined,
    data: Packed,
    answered: Answered,
    from: Packed,
    trace?: string,
  ): number {
    const id = ++this.#lastCall;
    this.#remember(id, answered, process, method);
    this.send({ kind: 'call', id, process, method, data, from, trace });
    return id;
  }

  #remember(id: number, answered: Answered, process: number, method = 'a request'): void {
    this.#answers.set(id, { answered, process, method, sinceMs: this.#o.system.clock.nowMs() });
  }

  work(process: number | undefined) {
    const sent = [...this.#answers.values()].filter((one) => one.process === process);
    return sent[0] && { method: sent[0].method, sinceMs: sent[0].sinceMs, waiting: sent.length - 1 };
  }

  send(message: ToWorker, transfer?: readonly ArrayBuffer[]): void {
    sendable(() => this.#worker.send(message, transfer));
  }

  /** Ends the stream of a task whose caller has given up. */
  endStream(producer: Pid): void {
    const { signals, outside } = this.#o.system;
    signals.exit(outside, producer, SHUTDOWN);
  }

  /** Resolves as soon as the code of the worker yields. */
  isAlive(): Promise<void> {
    // No process has the number 0.
    return new Promise((resolve) => {
      const answered = { resolve: () => {}, missed: () => resolve(), reject: () => resolve() };
      this.ask(0, 'ping', pack([]), answered, pack(undefined));
    });
  }

  /** Lets the actor clean up (`onStop`), and ends the worker. */
  async stop(): Promise<void> {
    const { system } = this.#o;
    const process = this.actor;
    if (process?.alive === true) {
      process.extra.parent = system.outside.pid;
      system.signals.receiveExit(process, system.outside.pid, SHUTDOWN, 'exit2');
      await this.#within(system.ended(process.pid));
    }
    // A native function that blocks its thread can delay the end of the thread for any time.
    await this.#within(this.end(SHUTDOWN));
  }

  /** Resolves when `ended` has, or when it takes too long. */
  #within(ended: Promise<unknown>): Promise<void> {
    return atMost(this.#o.system.clock, STOP_MS.inOrder, ended);
  }

  /**
   * Ends the worker at once, whatever it does.
   * @param reason - the exit reason of its processes
   * @param why - for the errors of its tasks
   */
  end(reason: unknown, why?: string): Promise<void> {
    this.#end ??= this.#worker.end();
    this.#close(reason, undefined, why);
    return this.#end;
  }

  #receive(message: FromWorker | undefined): void {
    // The user's code may also call `parentPort.postMessage()` or `process.send()`, with any value.
    if (this.#hasEnded || message?.kind === undefined) return;
    switch (message.kind) {
      case 'answer':
      case 'missed': {
        const answered = this.#answers.get(message.id)?.answered;
        this.#answers.delete(message.id);
        if (message.kind === 'missed') answered?.missed?.(unpack(message.data));
        else if (message.error !== undefined) answered?.reject(unpack(message.error));
        else answered?.resolve(unpack(message.result!));
        return;
      }
      case 'deferred': {
        const task = this.#answers.get(message.id)?.answered;
        if (task !== undefined) this.#o.owner.deferred(this, task as Task);
        return;
      }
      case 'loaded':
        this.#program = standInFor(this, message.name, message.isJson);
        if (this.#shouldStart) this.startActor();
        return;
      case 'failed':
        void this.#worker.end();
        this.#lost(Object.assign(new Error(message.error.message), message.error));
        return;
      case 'ready':
        if (message.process !== this.actor?.number) return;
        this.isReady = true;
        this.#wasReady = true;
        this.#o.owner.ready(this);
        return;
      case 'spawned':
        this.#spawned(message);
        return;
      case 'ended':
        this.#processEnded(message);
        return;
      case 'do':
        void this.#operate(message);
        return;
      case 'cancel':
        this.#operations.get(message.id)?.abort();
        return;
      case 'log':
        this.#o.system.logger.forward(message.record);
        return;
      default:
        message satisfies never;
    }
  }

  #spawned({ process: number, label, name }: Extract<FromWorker, { kind: 'spawned' }>): void {
    // The pool itself has started the actor.
    if (this.#processes.has(number)) return;
    this.#hasSpawned = true;
    const { system } = this.#o;
    if (system.stopping) {
      this.send({ kind: 'kill', process: number });
      return;
    }
    const program = standInFor(this, label, false);
    try {
      this.#add(system.start(program, [], name === undefined ? {} : { name }, false, number));
    } catch (error) {
      // Another process of the node has this name.
      this.#add(system.start(program, [], {}, false, number));
      this.#fail(number, error);
    }
  }

  /** Ends a process of the worker, as if its code had thrown an error. */
  #fail(number: number, error: unknown): void {
    const process = this.#processes.get(number);
    if (process === undefined) return;
    const { system } = this.#o;
    system.reportCrash(process, error);
    // Without its stand-in, a process of the worker is killed. The actor must not be, because that would end
    // the whole worker.
    if (process !== this.actor) {
      system.end(process, reasonOf(error), error);
      return;
    }
    this.send({
      kind: 'exit',
      process: number,
      from: pack(process.pid),
      reason: packAnyway(reasonOf(error)),
      order: true,
    });
  }

  #add(process: Process): void {
    this.#processes.set(process.number, process);
    this.#o.system.whenEnded(process, (reason) => this.#standInEnded(process, reason));
  }

  #processEnded({ process: number, reason, error }: Extract<FromWorker, { kind: 'ended' }>): void {
    const process = this.#processes.get(number);
    if (process === undefined) return;
    this.#processes.delete(number);
    const why = unpack(reason);
    const cause = error && unpack(error);
    this.#o.system.end(process, why, cause);
    if (process === this.actor)
      this.#actorEnded(cause ?? exitError(why, process.describe(), describeReason(why)));
  }

  /** A stand-in has ended. If its process still runs, it was killed on this node. */
  #standInEnded(process: Process, reason: unknown): void {
    if (!this.#processes.delete(process.number)) return;
    if (process === this.actor) {
      // The actor may be in an endless loop, so the whole worker ends.
      const why = `its worker has ended (${describeReason(reason)})`;
      void this.end(reason, why);
      this.#o.owner.lost(this, new ExitError(reason, process.describe(), why), this.#wasReady);
    } else this.send({ kind: 'kill', process: process.number });
  }

  #actorEnded(error: unknown): void {
    const { isReady } = this;
    this.actor = undefined;
    this.isReady = false;
    this.#o.owner.actorEnded(this, error, isReady);
  }

  async #operate({
    process: number,
    what,
    args,
    id,
    trace,
  }: Extract<FromWorker, { kind: 'do' }>): Promise<void> {
    const { system } = this.#o;
    if (what === 'numbers') {
      this.send({ kind: 'numbers', first: system.reserveNumbers(NUMBERS) });
      return;
    }
    const process = this.#processes.get(number);
    const controller = id === undefined ? undefined : new AbortController();
    if (id !== undefined) this.#operations.set(id, controller!);
    const caller: Caller = process ?? system.outside;
    const monitors = process?.behaviour instanceof StandIn ? process.behaviour.monitors : new Map();
    let answer: { readonly result?: Packed; readonly error?: Packed };
    try {
      const operation = { system, caller, signal: controller?.signal, monitors };
      const result = inTrace(system.tracing, trace, () =>
        operate(operation, what, unpack(args) as unknown[]),
      );
      if (id === undefined) return;
      answer = { result: pack(await result) };
    } catch (error) {
      if (id === undefined) {
        this.#fail(number, error);
        return;
      }
      answer = { error: packAnyway(error) };
    }
    if (this.#operations.delete(id) && !this.#hasEnded) this.send({ kind: 'done', id, ...answer });
  }

  #ended(why: string, error: Error | undefined): void {
    if (this.#hasEnded) return;
    if (error !== undefined)
      this.#o.system.logger.report(
        'POOL_WORKER_LOST',
        `a worker of ${this.#o.url} was lost: ${why}\n${error.stack}`,
      );
    this.#lost(error, why);
  }

  #lost(error: Error | undefined, why?: string): void {
    this.#close(KILLED, error, why);
    this.#o.owner.lost(this, error ?? new ExitError(KILLED, this.#o.url, why ?? ''), this.#wasReady);
  }

  #close(reason: unknown, error: unknown, why = `its worker has ended (${describeReason(reason)})`): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.isReady = false;
    if (this.#numbers !== undefined && !this.#hasSpawned) this.#o.freeNumbers.push(this.#numbers);
    const processes = [...this.#processes.values()];
    this.#processes.clear();
    for (const process of processes) this.#o.system.end(process, reason, error);
    for (const controller of this.#operations.values()) controller.abort();
    const answers = [...this.#answers.values()];
    this.#answers.clear();
    const options = error === undefined ? {} : { cause: error };
    for (const { answered } of answers)
      answered.reject(new ExitError(reason, this.#o.url, why, options), why);
  }
}
