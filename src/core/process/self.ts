/**
 * `self`: what the code inside a process can do. Each method checks that the process still lives, and passes
 * the request on to the `ProcessSystem`, with the process as the sender or caller. `actor/actor-self.ts` adds
 * the methods that only actors have.
 */

import { checkDelay, checkOneOf, checkOptions } from '../checks.ts';
import { ExitError, NotSpawnableError, withFrames } from '../errors.ts';
import { iterable } from '../inbox.ts';
import { activeContext, type CallContext, NO_CONTEXT } from '../platform/call-context.ts';
import { atom } from '../term/atom.ts';
import { copyArgs } from '../term/copy.ts';
import type { Pid, Ref } from '../term/identifiers.ts';
import { makeClient } from './client.ts';
import {
  type AnyDestination,
  type AnyPid,
  At,
  type ClientTarget,
  type Destination,
  entranceOf,
  Global,
  isRouted,
  type LooseAddress,
  Mfa,
  refuseDefinition,
} from './destination.ts';
import { deadError } from './exits.ts';
import type { GlobalRegistry } from './global-registry.ts';
import type { Groups } from './groups.ts';
import { Io } from './io.ts';
import {
  type CallOptions,
  type ClientOptions,
  checkEndless,
  checkSpawnOn,
  localOptions,
  type ReceiveOptions,
  type SpawnFromSelfOptions,
  type SpawnMonitorOnOptions,
  type SpawnMonitorOptions,
  type SpawnOnFromSelfOptions,
  type SpawnOnOptions,
} from './options.ts';
import { Tick } from './pending-calls.ts';
import { DEAD, type Process } from './process.ts';
import type { Program, ProgramArgs, ProgramPid, SpawnRest } from './program.ts';
import { describePid, describeReason, NOPROC, NORMAL, toReason } from './reasons.ts';
import type { SpawnTies } from './services.ts';
import { Down, type NodeType } from './system-messages.ts';
import { nameOfTopic, type SubscribeOptions, Subscriber, type Subscription, type Topic } from './topics.ts';
import type {
  AnyActor,
  CallArgs,
  CallResult,
  Client,
  MethodArgs,
  MethodName,
  MethodResult,
  Reply,
} from './types.ts';
import { type WatchOptions, watch } from './watch.ts';

const NO_ARGS: readonly unknown[] = Object.freeze([]);

/**
 * What the code inside a process uses to send, call, spawn, link and monitor. After the end of the process,
 * every method except `whereis` throws an `ExitError`, or returns a promise that rejects with it.
 */
export class Self {
  readonly #process: Process;

  /** @internal */
  constructor(process: Process) {
    this.#process = process;
  }

  /** The address of this process. Send it to other processes, so that they can answer. */
  get pid(): Pid {
    return this.#process.pid;
  }

  /**
   * Writes text to the standard output of this OS process or, if another node has started this process, to
   * the console of that node. The process that writes it there is called the group leader, as in Erlang.
   */
  get io(): Io {
    return new Io(this.#process);
  }

  /**
   * The process that writes the output of this process, and of the processes that this process spawns from
   * now on. Erlang code can also set the group leader, with `group_leader/2`.
   */
  get groupLeader(): Pid {
    return this.#process.system.groupLeaderOf(this.#process);
  }

  set groupLeader(leader: AnyPid) {
    this.#live().system.setGroupLeader(leader, this.#process.pid);
  }

  /** Sets the group leader of another process, on any node. */
  setGroupLeader(leader: AnyPid, pid: AnyPid): void {
    this.#live().system.setGroupLeader(leader as Pid, pid as Pid);
  }

  /** Name of the node. */
  get node(): string {
    return this.#process.system.node;
  }

  /**
   * A signal that is aborted when the process has ended, for any reason. The signal's `reason` is the
   * `ExitError`. A listener must not throw, because Node.js would then end the app with an uncaught
   * exception. So do not call `self.send` in a listener: after the end of the process, it throws. An actor
   * can call it in `onStop`.
   */
  get signal(): AbortSignal {
    const process = this.#process;
    const extra = process.extra;
    if (extra.controller === undefined) {
      extra.controller = new AbortController();
      if (process.state === DEAD) extra.controller.abort(deadError(process));
    }
    return extra.controller.signal;
  }

  /**
   * What the caller of the running method has set with `withContext()`, also after an `await`. For a call
   * from a browser, it has the `user`. Empty for plain messages and alarms. Erlang nodes neither send nor get
   * a context.
   */
  get context(): CallContext {
    return activeContext() ?? NO_CONTEXT;
  }

  /**
   * Whether exit signals arrive as `Exit` messages instead of ending the process. But `exit(pid, 'kill')`
   * always ends it.
   * @default false
   */
  get trapExit(): boolean {
    return this.#process.trapExit;
  }

  set trapExit(on: boolean) {
    this.#live().trapExit = on;
  }

  /**
   * Takes the oldest message out of the mailbox, or waits for one. With a guard, it takes the oldest message
   * for which the guard returns true. All other messages stay in the mailbox. Calls are messages too, so in
   * an actor use a guard. While no handler runs, the handlers get each message that it does not take. In an
   * entity, give it a `timeout`: a move waits for the handler, while the message may wait at the new owner.
   * The handler's own call can then fail, so prefer a task that waits with `until`.
   * @throws CallTimeoutError after `timeout` ms
   */
  receive<M = unknown>(options?: ReceiveOptions): Promise<M>;
  receive<M>(guard: (message: unknown) => message is M, options?: ReceiveOptions): Promise<M>;
  receive<M = unknown>(
    guard: ((message: unknown) => boolean) | undefined,
    options?: ReceiveOptions,
  ): Promise<M>;
  receive(
    guardOrOptions?: ((message: unknown) => boolean) | ReceiveOptions,
    options?: ReceiveOptions,
  ): Promise<unknown> {
    if (this.#process.state === DEAD) return Promise.reject(deadError(this.#process));
    return typeof guardOrOptions === 'function'
      ? this.#process.receive(guardOrOptions, options)
      : this.#process.receive(undefined, guardOrOptions ?? options);
  }

  /** Iterates over the messages as they arrive, until the process ends. */
  async *[Symbol.asyncIterator](): AsyncGenerator<unknown, never, void> {
    for (;;) yield await this.receive();
  }

  /**
   * Sends a message. Returns false if a full mailbox drops it, or if the connection has too much unsent data:
   * then wait for `drained`. `to` can also be an alias: a reference that an Erlang process uses as its
   * address.
   */
  send(to: AnyDestination | Ref, message: unknown): boolean {
    return this.#live().system.send(to, message, this.#process);
  }

  /**
   * Resolves when fewer than `limits.highWaterBytes` bytes wait to be sent to a node, so that `send` returns
   * true again, or when the node cannot be reached any more. This takes at least one turn of the event loop.
   * @throws ExitError if this process ends first; the signal's reason if it is aborted first
   */
  async drained(node: string, options: { readonly signal?: AbortSignal } = {}): Promise<void> {
    checkEndless(options);
    const process = this.#process;
    if (process.state === DEAD) throw deadError(process);
    await process.system.sink.drained?.(node, this.signal, options.signal);
  }

  /** Calls a method, and waits up to 5,000 ms for its answer. */
  call<T, M extends MethodName<NoInfer<T>>, A = never>(
    to: Destination<T>,
    method: M,
    ...args: CallArgs<NoInfer<T>, M, A>
  ): Reply<CallResult<T, M, NoInfer<A>>>;
  call(to: AnyDestination, method: string, ...args: unknown[]): Promise<never> {
    const process = this.#process;
    if (process.state === DEAD) return iterable(Promise.reject(deadError(process)));
    return iterable(process.system.ask(process, to, method, args)) as Promise<never>;
  }

  /**
   * Calls a method without an answer. Returns false if a full mailbox drops the call, or if the connection
   * has too much unsent data.
   */
  cast<T, M extends MethodName<NoInfer<T>>>(
    to: Destination<T>,
    method: M,
    ...args: MethodArgs<NoInfer<T>, M>
  ): boolean;
  cast(to: AnyDestination, method: string, ...args: unknown[]): boolean {
    return this.#live().system.tell(this.#process, to, method, args);
  }

  /** Sends any value as a request, and waits for the answer, as Erlang's `gen_server:call/2` does. */
  request(to: AnyDestination, term: unknown, options?: CallOptions): Promise<unknown> {
    if (this.#process.state === DEAD) return Promise.reject(deadError(this.#process));
    return this.#process.system.request(to, term, options, this.#process);
  }

  /** Returns an object with the methods of a process as functions. `actor` only sets the type. */
  client<A extends AnyActor, T = unknown>(
    actor: A,
    to: Destination<NoInfer<A>> | LooseAddress<T, A>,
    options?: ClientOptions,
  ): Client<A>;
  client<T, Other = never>(
    to: ClientTarget<T, Other>,
    options?: ClientOptions | Exclude<Destination<Other>, string>,
  ): Client<T>;
  client(...args: unknown[]): unknown {
    const process = this.#process;
    return makeClient(args, (to, method, callArgs, options) => {
      if (process.state === DEAD) return Promise.reject(deadError(process));
      return process.system.ask(process, to, method, callArgs, options);
    });
  }

  /**
   * Iterates over the snapshots of a statechart: the current one, then the latest after each change.
   * `watch()` of a node describes the details.
   */
  watch<T>(to: Destination<T>, options?: WatchOptions): AsyncIterableIterator<MethodResult<T, 'snapshot'>> {
    return watch(this.#live().system, to, options, this.signal);
  }

  /** Sends a value to all subscribers of a topic, on all connected nodes. See `topic()`. */
  publish<T>(topic: Topic<T>, value: NoInfer<T>): void {
    this.#live().system.publish(this.#process, nameOfTopic(topic), value);
  }

  /**
   * Returns the values that are published to a topic from now on. Other nodes know of the subscription a
   * moment later. It ends with this process.
   */
  subscribe<T>(topic: Topic<T>, options?: SubscribeOptions): Subscription<T> {
    return new Subscriber(this.#live().system, this.#process, topic, options);
  }

  /**
   * Starts a process on this node. Returns its pid at once. The arguments of the actor are an array:
   * `self.spawn(Counter, [10], { link: true })`.
   *
   * @param actor - an actor, or a function. The function gets a `self` of its own. The process ends when the
   * function returns, or when its promise settles
   */
  spawn<P extends Program>(actor: P, ...rest: SpawnRest<ProgramArgs<P>, SpawnFromSelfOptions>): ProgramPid<P>;
  spawn(what: unknown, args?: readonly unknown[], options?: SpawnFromSelfOptions): AnyPid {
    const process = this.#live();
    const started = this.#start(process, what, args, options);
    if (options?.monitor === true) process.system.signals.monitorStarted(process, started);
    return started.pid;
  }

  /** Starts a process on this node, and monitors it before it runs, as Erlang's `spawn_monitor` does. */
  spawnMonitor<P extends Program>(
    actor: P,
    ...rest: SpawnRest<ProgramArgs<P>, SpawnMonitorOptions>
  ): [pid: ProgramPid<P>, ref: Ref];
  spawnMonitor(what: unknown, args?: readonly unknown[], options?: SpawnMonitorOptions): [AnyPid, Ref] {
    const process = this.#live();
    if (options !== undefined) checkOptions('', options, ['name', 'mailbox', 'link']);
    const started = this.#start(process, what, args, options);
    return [started.pid, process.system.signals.monitorStarted(process, started)];
  }

  #start(
    process: Process,
    what: unknown,
    args: readonly unknown[] = NO_ARGS,
    options: SpawnMonitorOptions | undefined,
  ): Process {
    const started = process.system.start(what as AnyActor, args, options, true);
    process.system.inheritGroupLeader(started, process);
    if (options?.link === true) {
      started.extra.parent = process.pid;
      process.system.signals.link(process, started.pid);
    }
    return started;
  }

  /**
   * Starts an actor on a node that has it in its option `actors`, or a function (`mfa(...)`) on an Erlang or
   * Elixir node.
   * @throws NotSpawnableError if that node refuses; NameTakenError if another process has the `name`;
   * CallTimeoutError after the `timeout`;
   * ExitError (`noconnection`) if the node cannot be reached, or is lost before it answers
   */
  spawnOn<P extends AnyActor | Mfa>(
    node: string,
    actor: P,
    ...rest: SpawnRest<ProgramArgs<P>, SpawnOnFromSelfOptions>
  ): Promise<ProgramPid<P>>;
  async spawnOn(
    node: string,
    what: AnyActor | Mfa,
    args: readonly unknown[] = [],
    options: SpawnOnFromSelfOptions = {},
  ): Promise<AnyPid> {
    const { system } = this.#live();
    checkSpawnOn(what, args, options, ['link', 'monitor']);
    const { signal, link = false, monitor = false } = options;
    signal?.throwIfAborted();
    if (node === system.node && !(what instanceof Mfa) && !(options.name instanceof Global)) {
      const pid = this.spawn(what, copyArgs(args), { ...localOptions(options), link, monitor });
      system.failedSetups.watch(system.lookup(pid as AnyPid)!);
      return pid;
    }
    return await this.#spawnOn(node, what, args, options, { link, monitor });
  }

  /**
   * Starts a process on another node, as `spawnOn` does, and monitors it before it runs. Resolves with its
   * pid and the monitor's reference.
   */
  spawnMonitorOn<P extends AnyActor | Mfa>(
    node: string,
    actor: P,
    ...rest: SpawnRest<ProgramArgs<P>, SpawnMonitorOnOptions>
  ): Promise<[pid: ProgramPid<P>, ref: Ref]>;
  async spawnMonitorOn(
    node: string,
    what: AnyActor | Mfa,
    args: readonly unknown[] = NO_ARGS,
    options: SpawnMonitorOnOptions = {},
  ): Promise<[AnyPid, Ref]> {
    const { system } = this.#live();
    checkSpawnOn(what, args, options, ['link']);
    const { signal, link = false } = options;
    signal?.throwIfAborted();
    if (node === system.node && !(what instanceof Mfa) && !(options.name instanceof Global)) {
      const [pid, ref] = this.spawnMonitor(what, copyArgs(args), { ...localOptions(options), link });
      system.failedSetups.watch(system.lookup(pid as AnyPid)!);
      return [pid, ref];
    }
    let ref: Ref | undefined;
    const monitored = (made: Ref): void => {
      ref = made;
    };
    const pid = await this.#spawnOn(node, what, args, options, { link, monitor: true, monitored });
    // The other node may have started the process without the monitor.
    return [pid, ref ?? this.monitor(pid)];
  }

  async #spawnOn(
    node: string,
    what: AnyActor | Mfa,
    args: readonly unknown[],
    { name, mailbox, signal, timeout }: SpawnOnOptions,
    ties: Omit<SpawnTies, 'parent'>,
  ): Promise<Pid> {
    const parent = this.#live();
    const { remoteSpawner, node: ours } = parent.system;
    if (remoteSpawner === undefined) throw new NotSpawnableError(`${ours} cannot reach other nodes`);
    return await remoteSpawner.spawnOn(node, what, args, {
      name,
      mailbox,
      signal,
      timeout,
      ties: { parent, ...ties },
    });
  }

  /**
   * Links two processes: when one ends, the other gets an exit signal. The signal ends the other process too,
   * unless its reason is `normal` or the process has set `trapExit`. If `pid` has ended already, this process
   * gets an exit signal with the reason `noproc`.
   */
  link(pid: AnyPid): void {
    this.#live().system.signals.link(this.#process, pid);
  }

  /** Removes a link. From now on, this process gets no exit signal from the other one. */
  unlink(pid: AnyPid): void {
    this.#live().system.signals.unlink(this.#process, pid);
  }

  /**
   * Monitors a process: this process gets one `Down` message when the monitored process ends, cannot be
   * reached, or does not exist. Each call makes a new monitor with its own `Down`. If `to` is a name or a key
   * of an entity, only the process that runs now is monitored, and no process that replaces it later.
   */
  monitor(to: AnyDestination): Ref {
    const process = this.#live();
    const system = process.system;
    if (typeof to === 'string') return system.signals.monitor(process, new At(system.node, atom(to)));
    if (isRouted(to)) {
      const found = system.router?.whereis(to) ?? Promise.resolve(undefined);
      return system.signals.monitorLater(process, entranceOf(to, system.node), found);
    }
    refuseDefinition(to);
    if (!(to instanceof Global)) return system.signals.monitor(process, to as Pid | At);
    const pid = system.globals?.whereis(to.name);
    if (pid !== undefined) return system.signals.monitor(process, pid);
    const ref = system.makeRef();
    process.post(new Down(ref, new At(system.node, atom('undefined')), NOPROC));
    return ref;
  }

  /**
   * Removes a monitor. Returns false if the monitor has ended already. Then its `Down` may still be in the
   * mailbox; `flush` removes that message too.
   */
  demonitor(ref: Ref, options: { readonly flush?: boolean } = {}): boolean {
    checkOptions('', options, ['flush']);
    const process = this.#live();
    const existed = process.system.signals.demonitor(process, ref);
    if (!existed && options.flush === true)
      process.receives.discard((m) => m instanceof Down && m.ref.key === ref.key);
    return existed;
  }

  /** Ends this process with a reason, by throwing. */
  exit(reason: unknown): never;
  /**
   * Ends another process, on any node. A process that has set `trapExit` gets an `Exit` message instead,
   * unless the reason is `kill`. The reason `normal` ends no other process.
   */
  exit(pid: AnyPid, reason: unknown): void;
  exit(...args: [unknown] | [AnyPid, unknown]): void {
    const process = this.#live();
    if (args.length === 1) {
      const reason = toReason(args[0]);
      const pid = describePid(process.pid);
      const exit = (): ExitError =>
        new ExitError(reason, pid, `process ${pid} exits with ${describeReason(reason)}`);
      // Nothing logs a normal exit, and its stack would cost as much as the rest of a short process.
      throw reason === NORMAL ? withFrames(0, exit) : exit();
    }
    const [pid, reason] = args;
    process.system.signals.exit(process, pid, toReason(reason));
  }

  /**
   * Sends a message to this process after `ms` milliseconds, unless the process ends before.
   * @returns a function that cancels the message. It returns false if the message was sent already
   */
  sendAfter(ms: number, message: unknown): () => boolean {
    const process = this.#live();
    const { clock, messages, encodeLocal } = process.system;
    checkDelay('ms', ms, clock, 'Subtract Date.now()');
    const { extra } = process;
    extra.timers ??= new Set();
    const timers = extra.timers;
    const timer = clock.setTimeout(() => {
      timers.delete(timer);
      if (process.fullKey === undefined) process.system.send(process.pid, message);
      else messages.post(process, new Tick(encodeLocal ? encodeLocal(message) : message), process.pid);
    }, ms);
    timers.add(timer);
    return () => {
      if (!timers.delete(timer)) return false;
      clock.clearTimeout(timer);
      return process.state !== DEAD;
    };
  }

  /** Registers this process under a local name. */
  register(name: string): void {
    const process = this.#live();
    process.system.register(name, process.pid);
  }

  /** Removes a local name. Returns false if no process has it. */
  unregister(name: string): boolean {
    return this.#live().system.unregister(name);
  }

  /** Returns the process of this node with that name. */
  whereis(name: string): Pid | undefined {
    return this.#process.system.whereis(name);
  }

  /**
   * Names that are unique in the whole cluster, and locks, as in `node.global`.
   *
   * In an entity with `state`, `self.global.send()` waits for the commit, like `self.send()`. To send at
   * once, use `node.global`.
   */
  get global(): GlobalRegistry {
    return this.#live().system.registry.global;
  }

  /**
   * Groups of processes on any node: the same as `node.groups`.
   *
   * ```ts
   * import { actor, startNode } from 'beamish';
   *
   * const Guest = actor('guest', async (self) => {
   *   await self.groups.join('room 42', self.pid);
   *   return { name: () => 'Ada' };
   * });
   *
   * const node = await startNode();
   * const guest = node.client(Guest, node.spawn(Guest));
   * console.log(await guest.name(), node.groups.members('room 42').length); // Ada 1
   * await node.stop();
   * ```
   *
   * @throws OptionsError if the node was started with `registry: false`
   */
  get groups(): Groups {
    return this.#live().system.registry.groups;
  }

  /**
   * From now on, this process gets a message `NodeUp` or `NodeDown` for each node that connects or
   * disconnects. `monitorNodes(false)` ends this. With the `nodeType` `visible`, there are no messages about
   * hidden nodes, as with Erlang's `net_kernel:monitor_nodes/1`. On a hidden node, all other nodes count as
   * hidden. Each call replaces the settings of the previous call.
   * @throws OptionsError
   */
  monitorNodes(on = true, options: { readonly nodeType?: NodeType } = {}): void {
    checkOptions('', options, ['nodeType']);
    const type = checkOneOf('nodeType', options.nodeType ?? 'all', ['visible', 'hidden', 'all']);
    const process = this.#live();
    const { nodeMonitors } = process.system;
    if (on) nodeMonitors.add(process, type);
    else nodeMonitors.remove(process);
  }

  #live(): Process {
    const process = this.#process;
    if (process.state === DEAD) throw deadError(process);
    return process;
  }
}
