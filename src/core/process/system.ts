/**
 * The processes of one node: which exist, their names, how they start, and how they end when the node stops.
 * All other parts of this folder belong to a `ProcessSystem` and find each other through it.
 */

import { show, wrongOption } from '../checks.ts';
import { ConnectionError, ExitError, ofCall } from '../errors.ts';
import { detachedScope } from '../platform/call-context.ts';
import type { Clock } from '../platform/clock.ts';
import type { Telemetry } from '../platform/events.ts';
import type { Random, Rejections, Watch, WhenCollected } from '../platform/index.ts';
import { DEFAULT_LIMITS, type Limits } from '../platform/limits.ts';
import type { Logger } from '../platform/logger.ts';
import type { Scope } from '../platform/scope.ts';
import type { Tracing } from '../platform/tracing.ts';
import { addLocalNode, internPid, Pid, type Ref } from '../term/identifiers.ts';
import { tuple } from '../term/tuple.ts';
import { Answers } from './answers.ts';
import type { AroundCall } from './around-call.ts';
import { checkMethod } from './call-errors.ts';
import { Calls } from './calls.ts';
import type { AnyDestination } from './destination.ts';
import { finishWork, isOfProgram } from './drain.ts';
import { Exits, stoppedError } from './exits.ts';
import { FailedSetups } from './failed-setups.ts';
import { LongMailboxes } from './long-mailboxes.ts';
import { Messages } from './messages.ts';
import { type MeasuredMethods, MethodMeter } from './method-meter.ts';
import { NameHandovers } from './name-handovers.ts';
import { NamedInDrain } from './named-in-drain.ts';
import { Names } from './names.ts';
import {
  type CallOptions,
  checkProgram,
  checkSpawnOptions,
  checkWaiting,
  type PlainCallOptions,
  type SpawnOptions,
} from './options.ts';
import { type Caller, GEN_CAST } from './pending-calls.ts';
import { BUSY, Process, type ProcessInfo, runningProcess } from './process.ts';
import { type Body, BodyBehaviour } from './program.ts';
import { describePid, describeReason, NOPROC, SHUTDOWN, toReason, withOwnReplies } from './reasons.ts';
import { RefSource } from './refs.ts';
import { Scheduler } from './scheduler.ts';
import type {
  AddressRouter,
  GlobalResolver,
  Output,
  Registry,
  RemoteCaller,
  RemoteSpawner,
  SignalSink,
} from './services.ts';
import { StopTime, stopAll, stopRoots } from './shutdown.ts';
import { Signals } from './signals.ts';
import { NodeMonitors } from './system-messages.ts';
import { TopicDelivery } from './topic-delivery.ts';
import type { AnyActor } from './types.ts';

/** Assumed where the platform does not tell the limit of its heap. */
const USUAL_HEAP_BYTES = 2 ** 30;

const NO_ARGS: readonly unknown[] = [];

export interface ProcessSystemOptions {
  readonly node: string;
  readonly creation: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly sink: SignalSink;
  readonly telemetry: Telemetry;
  readonly logger: Logger;
  /** A mailbox that is longer or larger than this causes a warning in the log. @default DEFAULT_LIMITS */
  readonly limits?: Pick<Limits, 'mailboxMessages' | 'mailboxBytes'>;
  /** The limit of the heap, if it is known. */
  readonly heapBytes?: number | undefined;
  /** Reports unhandled rejections to the process that they belong to. Without it, they end the program. */
  readonly rejections?: Rejections | undefined;
  /** The same for the bodies of tasks, also without the option `asyncContext`. */
  readonly taskRejections?: Rejections | undefined;
  /** The watchdog. It runs each process, so that it can name the process that blocks the event loop. */
  readonly watch?: Watch | undefined;
  /** Continues traces in the handlers of calls. */
  readonly tracing?: Tracing | undefined;
  readonly aroundCall?: AroundCall | undefined;
  /** Ends the streams that the program has dropped unread. */
  readonly whenCollected?: WhenCollected | undefined;
  /** Copies each message between two processes of this node. Without it, only cluster-wide ones are. */
  readonly encodeLocal?: ((value: unknown) => unknown) | undefined;
  /** The worker of a pool has its own source, whose references differ from those that its node makes. */
  readonly refs?: RefSource;
}

export class ProcessSystem {
  /** For each node that has expelled this node, the end of the error message that explains why. */
  readonly lossCauses = new Map<string, string>();
  readonly node: string;
  readonly creation: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly sink: SignalSink;
  readonly telemetry: Telemetry;
  readonly logger: Logger;
  readonly rejections: Rejections | undefined;
  /** For the bodies of tasks. Reports begin with the first call, so programs without tasks pay nothing. */
  readonly watchRejections: () => Rejections | undefined;
  /** The stores with which the node has started. Processes run with them, never with a caller's. */
  readonly startScope: Scope;
  readonly watch: Watch | undefined;
  readonly tracing: Tracing | undefined;
  readonly encodeLocal: ((value: unknown) => unknown) | undefined;
  readonly aroundCall: AroundCall | undefined;
  /** Only the node's layer sets and reads this. */
  isStrict = false;
  readonly whenCollected: WhenCollected | undefined;
  readonly scheduler: Scheduler;
  readonly refs: RefSource;
  readonly signals: Signals;
  readonly messages: Messages;
  readonly calls: Calls;
  readonly answers: Answers;
  readonly topics: TopicDelivery;
  /** The limit of the heap. */
  readonly heapBytes: number;
  /** The memory of the copies that wait for the workers of all pools: see `pool/waiting-copies.ts`. */
  copiedBytes = 0;
  readonly nodeMonitors = new NodeMonitors();
  readonly stopTime: StopTime;
  readonly failedSetups = new FailedSetups();
  readonly handovers: NameHandovers;
  /** The caller and sender for code outside of all processes. Its pid receives only answers to calls. */
  readonly outside: Caller;
  stopping = false;
  /** Set if the node has stopped itself, because it cannot work. */
  failure: ExitError | undefined;
  /** Ends what has outlasted the processes, such as the timer of a permit. */
  readonly atStop = new Set<() => void>();
  /** Why the program is not ready for work, by the name of the supervisor whose children do not run. */
  readonly notReady = new Map<string, string>();
  /** Whether the node will stop soon. See `refusesCalls`. */
  draining = false;
  /** Whether that is for a plain `stop()`. No key moves then, so entities refuse new calls too. */
  refusesKeys = false;
  /** Set when a node with global names begins to drain. */
  namedInDrain: NamedInDrain | undefined = undefined;
  /** Set while somebody watches how long methods take. */
  meter: MethodMeter | undefined = undefined;
  /** The process that ends all processes without a supervisor when the node stops. Set by `erlang/`. */
  rootKeeper: Pid | undefined = undefined;

  // The runtime sets these six. See `services.ts`.
  registry!: Registry;
  globals: GlobalResolver | undefined = undefined;
  router: AddressRouter | undefined = undefined;
  output: Output | undefined = undefined;
  remoteCaller: RemoteCaller | undefined = undefined;
  remoteSpawner: RemoteSpawner | undefined = undefined;

  readonly #drainBegins = new AbortController();
  readonly #exits: Exits;
  /** The live processes by number, which is also the order in which they were started. */
  readonly #processes = new Map<number, Process>();
  readonly #names = new Names();
  /** Number 1 is `outside`. */
  #lastNumber = 1;

  constructor(options: ProcessSystemOptions) {
    this.node = options.node;
    this.creation = options.creation;
    this.clock = options.clock;
    this.random = options.random;
    this.sink = options.sink;
    this.telemetry = options.telemetry;
    this.logger = options.logger;
    this.rejections = options.rejections;
    this.watch = options.watch;
    options.rejections?.listen();
    let isListening = options.rejections !== undefined;
    this.watchRejections = () => {
      if (!isListening) options.taskRejections?.listen();
      isListening = true;
      return options.taskRejections;
    };
    this.startScope = detachedScope(options.tracing, options.rejections);
    const copy = options.encodeLocal;
    this.encodeLocal = copy && ((value) => withOwnReplies(value, copy(value)));
    this.tracing = options.tracing;
    this.aroundCall = options.aroundCall;
    this.whenCollected = options.whenCollected;
    this.scheduler = new Scheduler(options.clock);
    this.handovers = new NameHandovers(this);
    this.stopTime = new StopTime(options.clock);
    this.refs = options.refs ?? new RefSource(options.node, options.creation);
    this.signals = new Signals(this);
    this.messages = new Messages(this, new LongMailboxes(this, options.limits ?? DEFAULT_LIMITS));
    this.calls = new Calls(this);
    this.answers = new Answers(this);
    this.heapBytes = options.heapBytes ?? USUAL_HEAP_BYTES;
    this.topics = new TopicDelivery(this);
    this.#exits = new Exits(this);
    this.outside = { pid: new Pid(options.node, 1, 0, options.creation), pendingCalls: undefined };
    addLocalNode(options.node, this);
  }

  // ---- Processes ----

  /**
   * Starts a process. It runs soon, but not before this method returns. Messages wait in its mailbox until
   * then.
   * @throws OptionsError for wrong arguments or options; NameTakenError if the name is in use; ExitError
   *   while the node stops
   */
  spawn<Args extends readonly unknown[]>(
    what: Body<Args> | AnyActor,
    args: Args,
    options?: SpawnOptions,
  ): Pid {
    return this.start(what, args, options).pid;
  }

  /**
   * @param byProcess - whether a process starts the new one. Then the options may contain `link` and
   * `monitor`
   * @param number - a number from `reserveNumbers`. @default the next one
   */
  start<Args extends readonly unknown[]>(
    what: Body<Args> | AnyActor,
    args: Args,
    options?: SpawnOptions,
    byProcess = false,
    number?: number,
  ): Process {
    if (this.stopping)
      throw this.failure ?? new ExitError(SHUTDOWN, this.node, `${this.node} is stopping and spawns nothing`);
    checkProgram(what, args);
    const name = options?.name;
    if (options !== undefined) {
      checkSpawnOptions(options, byProcess);
      if (name !== undefined) this.#names.check(name);
    }
    const process = new Process(this, number ?? this.reserveNumbers(1), what);
    // The process runs later, when the caller may have refilled its array.
    const given = args.length === 0 ? NO_ARGS : args.slice();
    process.behaviour =
      typeof what === 'function'
        ? new BodyBehaviour(process, what as Body<readonly unknown[]>, given)
        : what.behave(process, given);
    if (options?.mailbox !== undefined) process.extra.limit = { ...options.mailbox };
    this.#processes.set(process.number, process);
    process.pid.process = process;
    if (name !== undefined) this.#addName(name, process);
    this.scheduler.enqueue(process);
    return process;
  }

  /** Reserves `count` process numbers in a row, and returns the first. */
  reserveNumbers(count: number): number {
    const first = this.#lastNumber + 1;
    this.#lastNumber += count;
    return first;
  }

  /** Whether this node has made a pid since its last start. The process may have ended. */
  isLocal(pid: Pid): boolean {
    return pid.node === this.node && pid.creation === this.creation;
  }

  lookup(pid: Pid): Process | undefined {
    // Fast path: the pid object knows its process. Only copies and proxies of a pid need the table.
    const { process } = pid;
    if (process?.system === this) return process as Process;
    if (pid.node !== this.node || pid.creation !== this.creation) return undefined;
    return this.#processes.get(pid.serial * 0x8000 + pid.id);
  }

  pidOf(id: number, serial: number, creation: number): Pid | undefined {
    if (creation !== this.creation) return undefined;
    const pid = this.#processes.get(serial * 0x8000 + id)?.pid;
    // If the id has more than 15 bits, the number belongs to another process.
    return pid?.id === id ? pid : undefined;
  }

  /**
   * A pid from a user may be a copy or a proxy. Returns the one object that represents this pid. Do this
   * before you keep a pid, because pids are compared with `===`.
   * @throws OptionsError if the value is not a pid
   */
  genuine(pid: Pid): Pid {
    if (!(pid instanceof Pid)) throw wrongOption('pid', 'the pid of a process', show(pid));
    if (pid.isGenuine) return pid;
    return this.lookup(pid)?.pid ?? internPid(pid.node, pid.id, pid.serial, pid.creation);
  }

  isAlive(pid: Pid): boolean {
    return this.lookup(pid) !== undefined;
  }

  processes(): Pid[] {
    return this.all().map((process) => process.pid);
  }

  get count(): number {
    return this.#processes.size;
  }

  /** The oldest first. */
  all(): Process[] {
    return [...this.#processes.values()];
  }

  /** The same processes as `all()`, but without a new array. */
  each(): IterableIterator<Process> {
    return this.#processes.values();
  }

  /** The processes without a supervisor, the oldest first. */
  roots(): Process[] {
    return this.all().filter((process) => !process.supervised);
  }

  info(pid: Pid): ProcessInfo | undefined {
    return this.lookup(pid)?.info(this.rootKeeper);
  }

  groupLeaderOf(process: Process): Pid {
    return process.extras?.groupLeader ?? this.whereis('user') ?? process.pid;
  }

  /** Works like Erlang's group_leader/2. Both processes may be on other nodes. */
  setGroupLeader(leader: Pid, pid: Pid): void {
    if (pid.node !== this.node) this.sink.groupLeader(leader, pid);
    const process = this.lookup(pid);
    if (process !== undefined) process.extra.groupLeader = leader;
  }

  inheritGroupLeader(child: Process, parent: Process): void {
    const leader = parent.extras?.groupLeader;
    if (leader !== undefined) child.extra.groupLeader = leader;
  }

  // ---- Names ----

  /** @throws OptionsError for a wrong name or a remote pid; NameTakenError; ExitError for an ended process */
  register(name: string, pid: Pid): void {
    this.#names.check(name);
    const process = this.lookup(pid);
    if (process !== undefined) {
      this.#addName(name, process);
      return;
    }
    if (!this.isLocal(pid)) {
      throw wrongOption('pid', `a process of ${this.node}`, describePid(pid));
    }
    throw new ExitError(NOPROC, describePid(pid), `${describePid(pid)} is not alive, so it cannot be named`);
  }

  #addName(name: string, process: Process): void {
    this.#names.add(name, process);
    this.failedSetups.forget(name);
  }

  unregister(name: string): boolean {
    return this.#names.remove(name);
  }

  whereis(name: string): Pid | undefined {
    return this.#names.get(name)?.pid;
  }

  registered(): string[] {
    return this.#names.all();
  }

  named(name: string): Process | undefined {
    return this.#names.get(name);
  }

  // ---- Messages, calls and casts ----

  send(to: AnyDestination | Ref, message: unknown, from: Caller = this.outside): boolean {
    return this.messages.send(to, message, from);
  }

  /** Calls a method. */
  ask(
    caller: Caller,
    to: AnyDestination,
    method: string,
    args: readonly unknown[],
    options?: PlainCallOptions,
  ): Promise<unknown> {
    let name: string;
    try {
      name = checkMethod(method);
    } catch (error) {
      return Promise.reject(ofCall(error, false));
    }
    return this.calls.begin(caller, to, name, args, undefined, options);
  }

  /** Sends any term as a request, as Erlang's gen_server:call/2 does. */
  askTerm(
    to: AnyDestination,
    request: unknown,
    options?: PlainCallOptions,
    caller: Caller = this.outside,
  ): Promise<unknown> {
    return this.calls.begin(caller, to, undefined, [], request, options);
  }

  /** Like `askTerm`, but checks the options, because they come from a user. */
  request(
    to: AnyDestination,
    request: unknown,
    options: CallOptions | undefined,
    caller: Caller = this.outside,
  ): Promise<unknown> {
    try {
      if (options !== undefined) checkWaiting(options);
      return this.askTerm(to, request, options, caller);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Calls a method without an answer. */
  tell(from: Caller, to: AnyDestination, method: string, args: readonly unknown[]): boolean {
    return this.calls.sendCast(from, to, method, args);
  }

  /** Sends any term as a request that has no answer, as Erlang's gen_server:cast/2 does. */
  tellTerm(to: AnyDestination, request: unknown, from: Caller = this.outside): boolean {
    return this.send(to, tuple(GEN_CAST, request), from);
  }

  /** Sends a value to all subscribers of a topic. */
  publish(from: Caller, topic: string, value: unknown): void {
    this.topics.publish(from, topic, value);
  }

  subscribe(subscriber: Process, topic: string): Promise<void> {
    return this.topics.join(subscriber, topic);
  }

  /** The first call starts the measurement, which ends ten seconds after the last one. */
  measureMethods(): MeasuredMethods {
    this.meter ??= new MethodMeter(this);
    return this.meter.read();
  }

  /** Reports the duration of each call of an entity on this node from now on. */
  measureEntities(measure: NonNullable<MethodMeter['measure']>): void {
    this.meter ??= new MethodMeter(this);
    this.meter.measure = measure;
  }

  isBeam(pid: Pid): boolean {
    return this.sink.isBeam?.(pid.node) === true;
  }

  // ---- The end of processes: see `exits.ts` ----

  fail(process: Process, error: unknown): void {
    this.#exits.fail(process, error);
  }

  failUnhandled(process: Process, error: unknown): void {
    this.#exits.failUnhandled(process, error);
  }

  reportCrash(process: Process, error: unknown): void {
    this.#exits.reportCrash(process, error);
  }

  terminate(process: Process, reason: unknown, error: unknown): void {
    this.#exits.terminate(process, reason, error);
  }

  end(process: Process, reason: unknown, error: unknown): void {
    this.#exits.end(process, reason, error);
  }

  forget(process: Process): void {
    this.#processes.delete(process.number);
    process.pid.process = undefined;
  }

  forgetNames(process: Process): void {
    this.#names.removeAllOf(process);
    this.nodeMonitors.remove(process);
  }

  /** The reason `kill` always ends the process. Returns false if the process is local and has ended. */
  exit(pid: Pid, reason: unknown): boolean {
    if (pid.node === this.node && this.lookup(pid) === undefined) return false;
    this.signals.exit(this.outside, pid, toReason(reason));
    return true;
  }

  /** Resolves with the exit reason when the process has ended; with `noproc` if it had ended before. */
  ended(pid: Pid): Promise<unknown> {
    const process = this.lookup(pid);
    if (process === undefined) return Promise.resolve(NOPROC);
    return new Promise((resolve) => this.whenEnded(process, resolve));
  }

  whenEnded(process: Process, listener: (reason: unknown) => void): () => void {
    const { extra } = process;
    extra.onEnd ??= [];
    extra.onEnd.push(listener);
    return () => {
      extra.onEnd = extra.onEnd?.filter((other) => other !== listener);
    };
  }

  /** Aborted when the node begins to drain. */
  get drainSignal(): AbortSignal {
    return this.#drainBegins.signal;
  }

  /** Begins a drain or a plain `stop()`. Call it once. */
  refuseNewCalls(): void {
    this.draining = true;
  }

  beginDrain(limitMs: number): void {
    this.refuseNewCalls();
    if (this.globals !== undefined) this.namedInDrain = new NamedInDrain(this, limitMs);
    this.#drainBegins.abort();
  }

  /** The process whose handler has called the running code. After an `await`, that is not always known. */
  get handling(): Process | undefined {
    const origin = this.router?.origin();
    if (this.router?.isOfHandler(origin)) return this.lookup(origin!.pid);
    const owner = runningProcess ?? this.rejections?.current();
    return owner instanceof Process && owner.system === this && owner.state === BUSY ? owner : undefined;
  }

  /** Whether a process gets new calls only from processes of this node, because the node drains. */
  refusesCalls(process: Process): boolean {
    return this.draining && isOfProgram(process) && this.namedInDrain?.takesCalls(process) !== true;
  }

  finishWork(limitMs: number, startedMs = this.clock.nowMs()): Promise<void> {
    return finishWork(this, limitMs, startedMs);
  }

  stopRoots(): Promise<void> {
    return stopRoots(this);
  }

  async stop(): Promise<void> {
    this.stopping = true;
    this.namedInDrain?.close();
    await stopAll(this);
    this.calls.pending.rejectAllOf(this.outside, stoppedError(this));
    this.calls.pending.stop();
    for (const end of this.atStop) end();
  }

  // ---- Other nodes ----

  nodeUp(node: string, info: unknown, hidden = false): void {
    this.nodeMonitors.up(node, info, hidden);
  }

  nodeDown(node: string, reason: unknown, hidden = false): void {
    const why = `the connection to ${node} was lost (${describeReason(reason)})${this.lossCauses.get(node) ?? ''}`;
    this.signals.nodeDown(node, new ConnectionError(why));
    this.nodeMonitors.down(node, reason, hidden);
  }

  /**
   * Ends all calls, links and monitors to a node that we could not connect to. There is no `NodeDown`,
   * because the node was never connected.
   * @param error - why the connection failed
   */
  unreachable(node: string, error: Error): void {
    this.calls.unreachable(node);
    this.signals.nodeDown(node, error);
  }

  makeRef(): Ref {
    return this.refs.ref(this.refs.next());
  }
}
