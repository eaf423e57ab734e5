/**
 * The class `Node`: everything that a program can do with a node, and its documentation. The methods pass
 * their work to the parts of the runtime (`runtime.ts`). `start-node.ts` creates a node.
 */

import { show, wrongOption } from './core/checks.ts';
import type { PeerInfo } from './core/cluster/node-events.ts';
import { shared } from './core/copies.ts';
import type { JoinedOptions } from './core/discovery/joined.ts';
import { VERSION } from './core/erlang/tools/applications.ts';
import { OptionsError } from './core/errors.ts';
import { iterable } from './core/inbox.ts';
import type { LogArea } from './core/platform/index.ts';
import { LOG_AREAS } from './core/platform/logger.ts';
import { within } from './core/platform/wait.ts';
import { Pool } from './core/pool/index.ts';
import type { PoolOptions } from './core/pool/options.ts';
import { makeClient } from './core/process/client.ts';
import type { GlobalRegistry } from './core/process/global-registry.ts';
import type { Groups } from './core/process/groups.ts';
import {
  type AnyActor,
  type AnyDestination,
  type AnyPid,
  type CallArgs,
  type CallOptions,
  type CallResult,
  type Client,
  type ClientOptions,
  type ClientTarget,
  checkEndless,
  checkSpawnOn,
  type Destination,
  EntityAddress,
  type LooseAddress,
  type MethodArgs,
  type MethodName,
  type MethodResult,
  type Mfa,
  type Reply,
  type SpawnOnOptions,
  type SpawnOptions,
  toReason,
} from './core/process/index.ts';
import type { Program, ProgramArgs, ProgramPid, SpawnRest } from './core/process/program.ts';
import {
  nameOfTopic,
  type SubscribeOptions,
  Subscriber,
  type Subscription,
  type Topic,
} from './core/process/topics.ts';
import { type WatchOptions, watch } from './core/process/watch.ts';
import { type ConnectOptions, type NodesKind, ping, resolveAddress } from './core/runtime/reach.ts';
import { resolveDrain, type StopOptions } from './core/runtime/stop-options.ts';
import type { Pid, Ref } from './core/term/identifiers.ts';
import {
  type AnyEntity,
  definitionOf,
  type KeyQuery,
  type OrderByOf,
  type StateQuery,
  type StateRow,
} from './durable/entity/key/definition.ts';
import { ClusterTasks } from './durable/entity/operations/cluster-tasks.ts';
import type { EntityPlace } from './durable/entity/operations/entity-view.ts';
import { type ListedTask, listTasks, type TaskQuery } from './durable/entity/operations/task-rows.ts';
import { type NodeSnapshot, snapshotOf } from './node-view.ts';
import type { Runtime } from './runtime.ts';

/** How long `node.tasks()` waits for each answer of a host. A page may have to read many stored keys. */
const TASKS_TIMEOUT_MS = 30_000;

/**
 * Copies of one release, such as those in the bundles of Next.js, can use each other's nodes. A function,
 * because the built package may evaluate this module before that of `VERSION`.
 */
function runtimes(): WeakMap<Node, Runtime> {
  return shared(`runtimes.${VERSION}`, () => new WeakMap<Node, Runtime>());
}

/** Gives simulations and `beamish/web` access to the state behind a node. @internal */
export const runtimeOf = (node: Node): Runtime => runtimes().get(node)!;

/** Whether a copy of this release has started the node. @internal */
export const isNode = (node: Node): boolean => runtimes().has(node);

/** A running node, created by `startNode()`. It runs processes, and other nodes can reach them. */
export class Node {
  readonly #runtime: Runtime;

  /** @internal */
  constructor(runtime: Runtime) {
    this.#runtime = runtime;
    runtimes().set(this, runtime);
  }

  /** The full name: `name@host`. */
  get name(): string {
    return this.#runtime.name;
  }

  /** A number that changes with every start of a node with this name. Every pid contains this number. */
  get creation(): number {
    return this.#runtime.creation;
  }

  /** The port where other nodes connect. Undefined with `listen: false`. */
  get port(): number | undefined {
    return this.#runtime.port;
  }

  /** The port of the port mapper that this node uses. */
  get epmdPort(): number {
    return this.#runtime.options.epmd.port;
  }

  /** The address of the dashboard, with the token that it needs. Undefined without the option `admin`. */
  get adminUrl(): string | undefined {
    return this.#runtime.adminUrl;
  }

  // ---- processes

  /**
   * Starts a process on this node. Returns its pid at once. The arguments of the actor are an array:
   * `node.spawn(Counter, [10], { name: 'sales' })`.
   *
   * @param actor - an actor, or a function. The function gets `self`. The process ends when the function
   *   returns, or when its promise settles
   */
  spawn<P extends Program>(actor: P, ...rest: SpawnRest<ProgramArgs<P>, SpawnOptions>): ProgramPid<P>;
  spawn(what: unknown, args?: unknown, options?: unknown): AnyPid {
    return this.#runtime.processes.spawn(
      what as AnyActor,
      (args ?? []) as readonly unknown[],
      options as SpawnOptions | undefined,
    );
  }

  /**
   * Starts a process on another node: an actor that the node lists in its option `actors`, or, on an Erlang
   * or Elixir node, the function in `mfa(...)`. The arguments of the actor are an array:
   * `node.spawnOn('shop@10.0.0.5', Counter, [10])`. The promise does not wait for the actor's setup. Calls
   * wait in the mailbox until the setup is done. If the setup fails, the first call rejects with its reason.
   * The call can get `noproc` instead if it uses a global name, or if thousands of other setups have failed
   * on that node since. That node's log then has the error. The actor gets a copy of the arguments as they
   * are at this call, also on this node.
   *
   * @throws NotSpawnableError if the other node refuses
   * @throws NameTakenError if another process has the `name`
   * @throws CallTimeoutError after the `timeout`
   * @throws ExitError with the reason `noconnection` if the node cannot be reached, or the connection breaks
   *   before the node has answered. If the node cannot be reached, the `cause` is the error that `connect()`
   *   gives
   * @throws ExitError with the reason `draining` if the other node only finishes its work before it stops
   *   (`stop({ drain })`)
   */
  spawnOn<P extends AnyActor | Mfa>(
    node: string,
    actor: P,
    ...rest: SpawnRest<ProgramArgs<P>, SpawnOnOptions>
  ): Promise<ProgramPid<P>>;
  async spawnOn(
    node: string,
    what: AnyActor | Mfa,
    args: readonly unknown[] = [],
    options: SpawnOnOptions = {},
  ): Promise<AnyPid> {
    checkSpawnOn(what, args, options, []);
    options.signal?.throwIfAborted();
    return await this.#runtime.spawner.spawnOn(node, what, args, options);
  }

  /**
   * Sends a message without a confirmation. If the node of the receiver is not connected, it is connected
   * first.
   *
   * @param to - a pid, a name, `at(node, name)`, `global(name)`, or an alias: a reference that an Erlang
   *   process uses as its address
   * @returns false if more than `limits.highWaterBytes` bytes wait to be sent to that node (then await
   *   `drained()`), or if the message was dropped
   * @throws EncodeError if the message contains a value that cannot be sent
   */
  send(to: AnyDestination | Ref, message: unknown): boolean {
    const { messages, outside } = this.#runtime.processes;
    return messages.send(to, message, outside);
  }

  /**
   * Calls a method of an actor, `await node.call(pid, 'add', 2)`, and waits for the reply for up to 5
   * seconds. To set another timeout, use `client()`. If the method yields, read its items with `for await`.
   * If the actor has no such method, the call fails with an `ExitError`, and the actor keeps running.
   *
   * If the package `@opentelemetry/api` is installed and a span is active here, the method runs in a child
   * span, also on another Beamish node. No option is needed. The span has the attributes `rpc.system.name`,
   * `rpc.method` (such as `stock/take`) and `error.type`, as in OpenTelemetry's conventions for remote
   * procedure calls. The span of a task's step has `beamish.node`, `beamish.entity`, `beamish.key`,
   * `beamish.task`, `beamish.step` and `beamish.attempt`, and that of an entity's method the first three.
   *
   * A browser's call begins a trace. Other calls without an active span start none, and neither do `send` and
   * `cast`.
   *
   * @throws ExitError if the process does not exist (`noproc`), cannot be reached (`noconnection`), or ends
   *   before it replies. If the node cannot be reached, the `cause` is the error that `connect()` gives
   * @throws CallTimeoutError if there is no reply in time
   */
  call<T, M extends MethodName<NoInfer<T>>, A = never>(
    to: Destination<T>,
    method: M,
    ...args: CallArgs<NoInfer<T>, M, A>
  ): Reply<CallResult<T, M, NoInfer<A>>>;
  call(to: AnyDestination, method: string, ...args: unknown[]): Promise<never> {
    const { processes } = this.#runtime;
    return iterable(processes.ask(processes.outside, to, method, args)) as Promise<never>;
  }

  /**
   * Calls a method without waiting for a reply: `node.cast(pid, 'add', 2)`.
   *
   * @returns false if more than `limits.highWaterBytes` bytes wait to be sent to that node (then await
   *   `drained()`), or if the call was dropped
   */
  cast<T, M extends MethodName<NoInfer<T>>>(
    to: Destination<T>,
    method: M,
    ...args: MethodArgs<NoInfer<T>, M>
  ): boolean;
  cast(to: AnyDestination, method: string, ...args: unknown[]): boolean {
    return this.#runtime.processes.tell(this.#runtime.processes.outside, to, method, args);
  }

  /** Sends any value as a request, like Erlang's `gen_server:call/2`, and waits for the reply. */
  request(to: AnyDestination, term: unknown, options?: CallOptions): Promise<unknown> {
    return this.#runtime.processes.request(to, term, options);
  }

  /**
   * Calls a function of another node, like Erlang's `erpc:call/5`. An Erlang or Elixir node runs any
   * function, a Beamish node only the functions in its option `exports`. The call waits for 5 seconds, or for
   * `timeout` ms. After that, the function may still run. The name of an Elixir module begins with `Elixir.`.
   *
   * @throws ExitError if the function fails. The `reason` is `{Reason, Stack}` for a thrown `Error`,
   *   `{nocatch, Value}` for any other thrown value, the exit reason if the function ends its process, and
   *   `noconnection` if the node cannot be reached
   * @throws CallTimeoutError if there is no result in time
   * @throws EncodeError if an argument cannot be sent
   * @throws NotSpawnableError if the node is too old to understand the request (`notsup`)
   * @example
   * ```ts
   * import { startNode } from 'beamish';
   *
   * const shop = await startNode({ exports: { math: { add: (a: number, b: number) => a + b } } });
   * const office = await startNode();
   * console.log(await office.rpc(shop.name, 'math', 'add', [1, 2])); // 3
   * await office.stop();
   * await shop.stop();
   * ```
   */
  rpc<T = unknown>(
    node: string,
    module: string,
    fn: string,
    args: readonly unknown[] = [],
    options: CallOptions = {},
  ): Promise<T> {
    return this.#runtime.rpc.call(node, module, fn, args, options) as Promise<T>;
  }

  /**
   * Calls the same function on several nodes at once. Resolves when every node has answered or failed, with
   * one result for each node, in the order of `nodes`, as `Promise.allSettled()` does.
   */
  multicall<T = unknown>(
    nodes: readonly string[],
    module: string,
    fn: string,
    args: readonly unknown[] = [],
    options: CallOptions = {},
  ): Promise<PromiseSettledResult<T>[]> {
    return this.#runtime.rpc.multicall(nodes, module, fn, args, options) as Promise<
      PromiseSettledResult<T>[]
    >;
  }

  /**
   * Returns an object whose methods call those of an entity's key, as in `node.client(Account('ada'))`, or of
   * a process. `actor` provides the type. If the process is another actor and lacks the method, the error
   * names both actors.
   *
   * A client can be logged, compared and converted to a string or JSON. So it calls the methods `toJSON`,
   * `toString`, `valueOf` and the like of an actor only when their result is awaited.
   *
   * The name of a method is a string of at most 255 characters. A call with any other name fails with an
   * `EncodeError`, even on the same node.
   *
   * @example
   * ```ts
   * import { actor, startNode } from 'beamish';
   *
   * const Greeter = actor('greeter', () => ({ greet: (name: string) => `Hello ${name}` }));
   * const node = await startNode();
   * const greeter = node.client(Greeter, node.spawn(Greeter), { timeout: 1_000 });
   * console.log(await greeter.greet('Ada')); // Hello Ada
   * await node.stop();
   * ```
   */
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
    return makeClient(args, (to, method, callArgs, options) =>
      this.#runtime.processes.ask(this.#runtime.processes.outside, to, method, callArgs, options),
    );
  }

  /**
   * Iterates over the snapshots of a statechart on any node: first the current one, then the latest one after
   * each change. A slow reader skips snapshots. The iteration ends when the statechart has finished. If the
   * statechart is an entity, the iteration goes on when the process moves or its node is lost.
   *
   * @throws ExitError from the iteration if the process fails (any reason but `normal` and `shutdown`), does
   *   not exist, cannot be reached, or has a snapshot that cannot be sent
   * @example
   * ```js
   * for await (const { value, context } of node.watch(pid)) console.log(value, context);
   * ```
   */
  watch<T>(to: Destination<T>, options?: WatchOptions): AsyncIterableIterator<MethodResult<T, 'snapshot'>> {
    return watch(this.#runtime.processes, to, options);
  }

  /**
   * Sends a value to all subscribers of a topic, on all connected nodes. See `topic()`.
   *
   * @throws EncodeError if a subscriber cannot get the value, which then reaches none
   */
  publish<T>(topic: Topic<T>, value: NoInfer<T>): void {
    const { processes } = this.#runtime;
    processes.publish(processes.outside, nameOfTopic(topic), value);
  }

  /**
   * Returns the values that are published to a topic from now on. Other nodes know of the subscription a
   * moment later. It ends with the node.
   */
  subscribe<T>(topic: Topic<T>, options?: SubscribeOptions): Subscription<T> {
    const { processes } = this.#runtime;
    return new Subscriber(processes, processes.outside, topic, options);
  }

  /**
   * Ends a process on any node, like Erlang's `exit/2`. A process that has set `trapExit` gets an `Exit`
   * message instead, unless the reason is `kill`. The reason `normal` ends no process.
   */
  exit(pid: AnyPid, reason: unknown): void {
    this.#runtime.processes.exit(pid as Pid, toReason(reason));
  }

  /**
   * Starts a worker pool, which runs an actor on all cores: one copy in each of several workers, which are
   * threads or operating system processes. Resolves when the workers are ready. They keep your program from
   * exiting until they end with `pool.stop()`, or with the node.
   *
   * A *task* of a pool is one call. Unlike an entity's task, it does not survive a crash. If a worker is
   * killed, calls `process.exit()` or runs out of memory, only its running tasks fail, and the pool starts a
   * new worker.
   *
   * In a worker, `self.global` can only change names and wait for them, and `self.groups` can only join and
   * leave. For anything else, such as `members()` or locks, call an actor of the node.
   *
   * @param url - the module that has the actor as its default export. Each worker loads it
   * @throws OptionsError if an option is wrong
   * @throws ExitError if the module cannot be loaded, or if `setup` fails. The `cause` is the error
   * @example
   * ```ts
   * import { isMainThread } from 'node:worker_threads';
   * import { actor, startNode } from 'beamish';
   *
   * const Adder = actor('adder', () => ({ add: (a: number, b: number) => a + b }));
   * export default Adder; // usually in a module of its own: new URL('./adder.js', import.meta.url)
   *
   * if (isMainThread) {
   *   const node = await startNode();
   *   const alone = node.client(Adder, node.spawn(Adder)); // runs in the node's own thread
   *   const pool = await node.pool<typeof Adder>(import.meta.url, { size: 2 }); // runs on two cores
   *   console.log(await alone.add(1, 2), await pool.client().add(1, 2)); // 3 3
   *   await node.stop();
   * }
   * ```
   */
  async pool<A extends AnyActor>(url: URL | string, options: PoolOptions<A> = {}): Promise<Pool<A>> {
    return await this.#runtime.addPool((...parts) => new Pool<A>(...parts, url, options));
  }

  /** Whether a process of this node is alive. */
  isAlive(pid: AnyPid): boolean {
    return this.#runtime.processes.isAlive(pid as Pid);
  }

  // ---- local names

  /** The process of this node that is registered under a name. */
  whereis(name: string): Pid | undefined {
    return this.#runtime.processes.whereis(name);
  }

  /**
   * Gives a process of this node a name, which is valid on this node. For a name in the whole cluster, use
   * `global.register()`.
   *
   * @throws NameTakenError if another process has this name
   * @throws OptionsError if the pid belongs to another node
   * @throws ExitError if the process has ended
   */
  register(name: string, pid: AnyPid): void {
    this.#runtime.processes.register(name, pid as Pid);
  }

  /** Removes a name. Returns false if no process had it. */
  unregister(name: string): boolean {
    return this.#runtime.processes.unregister(name);
  }

  /** All names of processes of this node. */
  registered(): string[] {
    return this.#runtime.processes.registered();
  }

  /**
   * Names that are unique in the whole cluster, and locks. Erlang and Elixir nodes share both, with their
   * module `global`.
   *
   * After a broken connection, an Erlang node may still share names with this node, which has given it up.
   * This node then reconnects once to exchange names, and the open calls between the two fail. Give the nodes
   * a discovery strategy, and repeat those calls.
   */
  get global(): GlobalRegistry {
    return this.#runtime.processes.registry.global;
  }

  /**
   * Groups of processes on any node. Erlang and Elixir nodes share these groups, with their module `pg`.
   * `groups.scope(name)` opens a separate set of groups.
   *
   * @throws OptionsError if the node was started with `registry: false`
   */
  get groups(): Groups {
    return this.#runtime.processes.registry.groups;
  }

  // ---- other nodes

  /**
   * Connects to a node. An existing connection is kept. Two hosts of one folder are connected from their
   * start, and this call makes them share its keys evenly.
   *
   * Two nodes keep one connection, which encodes their messages, and carries ticks while it is idle. If both
   * connect at the same time, they keep the socket that the node with the greater name has opened. The
   * messages that have waited are sent before `nodeup`. If a connected peer falls silent, this node tries a
   * second socket beside the first one.
   *
   * In one of 256 handshakes, a C node's challenge looks like that of a Beamish node. This node then abandons
   * the handshake, and connects again. So a C node must call `ei_accept` again after a failure.
   *
   * @throws ConnectionError if the node cannot be reached
   * @throws HandshakeError if one of the nodes refuses, for example because the cookies differ
   */
  connect(node: string, options: ConnectOptions = {}): Promise<void> {
    const { connections, addresses, entities } = this.#runtime;
    try {
      const address = resolveAddress(options);
      if (address !== undefined) addresses.set(node, address);
      const share = () => within([options.signal], () => entities.siblings.connectedByHand(node));
      return connections.connect(node, options.signal).then(share);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Closes the connection to a node. Returns false if there was none. Unsent messages get one more second,
   * but those to an Erlang node are dropped.
   *
   * Neither node repairs the connection, even if it has just broken. A later message, `connect()` or
   * discovery can open a new one. So can a new or repaired connection to a third node that shares its global
   * names with that node.
   *
   * If this leaves a node without a majority, the others can take its global names at once. Without
   * `postgres()`, that node also loses its locks, whose signals abort. Its new locks wait for `netTickTime`,
   * or until the other nodes have ended.
   */
  disconnect(node: string): boolean {
    return this.#runtime.connections.dismiss(node);
  }

  /**
   * Replaces the cookie, or the list of cookies, of the running node, like Erlang's `erlang:set_cookie/1`.
   * Open connections stay. The change is not stored: also change the option `cookie` for the next start.
   *
   * ```js
   * await node.setCookie(['old', 'new']); // accepts both
   * await node.setCookie('new');
   * ```
   *
   * @throws OptionsError if the option `cookie` would not accept the value
   */
  setCookie(cookie: string | readonly string[]): Promise<void> {
    return this.#runtime.setCookie(cookie);
  }

  /**
   * Asks whether a node is alive, like Erlang's `net_adm:ping/1`. Connects first if necessary; `timeout`
   * applies to each of the two steps. Returns `'pang'` if the node cannot be reached, refuses the cookie or
   * does not answer.
   */
  ping(node: string, options: CallOptions = {}): Promise<'pong' | 'pang'> {
    return ping(this.#runtime, node, options);
  }

  /**
   * Names of the connected nodes. A connection counts as hidden if either node is hidden.
   *
   * @param kind - `'connected'` lists both kinds. Default: `'visible'`, on a hidden node `'connected'`
   */
  nodes(kind?: NodesKind): string[] {
    return this.#runtime.nodes(kind);
  }

  /**
   * Waits until this node is part of its cluster: enough other nodes are connected, and this node has the
   * same global names as they have.
   *
   * @throws CallTimeoutError after `timeout` ms. Its message lists the nodes that discovery has found but
   *   that are not connected, and why
   * @throws ExitError if this node stops first. The promise then rejects when the node has stopped
   * @throws the reason of `signal` if it is aborted
   * @example
   * ```ts
   * import { hosts, startNode } from 'beamish';
   *
   * const shop = await startNode();
   * const office = await startNode({ discovery: hosts([shop.name]) });
   * await office.joined({ nodes: 1, timeout: 10_000 });
   * console.log(office.nodes()); // the name of shop
   * await office.stop();
   * await shop.stop();
   * ```
   */
  joined(options?: JoinedOptions): Promise<void> {
    return this.#runtime.joined(options);
  }

  /**
   * Calls `listener` when a node is connected or lost, also a hidden node. Each command such as `beamish ps`
   * connects as a hidden node; `info.hidden` is true then. Returns a function that removes the listener.
   *
   * The reason of `nodedown` is one of these:
   *
   * - `connection_closed`: the peer has stopped, crashed or disconnected, or the connection has broken.
   * - `net_tick_timeout`: the peer has sent nothing for `netTickTime`.
   * - `disconnect`: this node has called `disconnect()`, or does so to keep global names consistent.
   * - `replaced`: a new connection to the peer replaces the old one, as after its restart. `nodeup` follows.
   * - `stopping`: this node stops.
   * - `name_lost`: this node has lost the node that gave it its name (`namedBy`), and leaves all peers.
   * - `unsent_limit`: the peer reads too slowly, so twice `limits.unsentBytes` were unsent.
   * - `malformed`: the peer has sent bytes that break the protocol.
   * - `internal`: a bug in this node. The log has its stack.
   *
   * @example
   * ```js
   * const stopListening = node.on('nodedown', (name, reason) => console.log(`${name} is lost: ${reason}`));
   * ```
   */
  on(event: 'nodeup', listener: (node: string, info: PeerInfo) => void): () => void;
  on(event: 'nodedown', listener: (node: string, reason: string) => void): () => void;
  on(event: 'nodeup' | 'nodedown', listener: (node: string, detail: never) => void): () => void {
    return this.#runtime.events.on(event, listener);
  }

  /**
   * Resolves when fewer than `limits.highWaterBytes` bytes wait to be sent to a node, or when the node cannot
   * be reached. Use it for backpressure, when `send()` has returned false. It has nothing to do with a drain
   * in `stop()`.
   *
   * Any bytes from a node are a sign of life. So if a large transfer fills a slow link, both nodes keep their
   * keys and running steps. A frozen host also keeps its keys while its operating system still sends the
   * data. If a host is lost meanwhile, its keys go to one side of that link. This failover may wait for the
   * end of the transfer if the data delays all links between the hosts, or if the host was lost in the
   * transfer's first 11 seconds.
   *
   * Still, do not let your data delay the other messages to an entity's host by over 5 seconds. Calls and
   * failovers can wait behind the data, and a host with `onPartition: 'stop'` stops its keys. If no bytes
   * arrive in one direction for that long, the effect is that of a network partition.
   *
   * @throws the reason of `signal` when it is aborted
   */
  async drained(node: string, options: { readonly signal?: AbortSignal } = {}): Promise<void> {
    checkEndless(options);
    await this.#runtime.connections.drained(node, options.signal);
  }

  /**
   * Asks the port mapper (EPMD) of a host for the nodes on that host and their ports. @param host - default:
   * this machine
   */
  names(host?: string): Promise<readonly { readonly name: string; readonly port: number }[]> {
    return this.#runtime.ports.epmd.names(host);
  }

  // ---- inspection

  /** Turns the debug log lines of one area on or off. @throws OptionsError if there is no such area */
  debug(area: LogArea, on: boolean): void {
    if (!LOG_AREAS.includes(area))
      throw new OptionsError('debug', `debug: expected one of ${LOG_AREAS.join(', ')}, got ${String(area)}`);
    if (typeof on !== 'boolean')
      throw new OptionsError('debug', `debug: expected true or false, got ${String(on)}`);
    this.#runtime.logger.setDebug(area, on);
  }

  /**
   * The state of this node as plain data: connections, names, counters.
   *
   * Each counted event is also published through `node:diagnostics_channel`, on a channel such as
   * `beamish:connection.failed`.
   */
  inspect(): NodeSnapshot {
    return snapshotOf(this.#runtime);
  }

  /**
   * Finds out where a key of an entity lives, or why no node can run it. It asks all connected nodes, and
   * does not start the process.
   *
   * @param to - an address such as `Room('42')`, `Queue()` or `entityAt('room', '42')`
   * @throws OptionsError if `to` is anything else
   * @example
   * ```ts
   * import { entity, startNode } from 'beamish';
   *
   * const Room = entity('room', (_self, key) => ({ name: () => `room ${key}` }));
   * const node = await startNode({ entities: [Room] });
   * await node.call(Room('42'), 'name');
   * const place = await node.locate(Room('42'));
   * console.log(place.node === node.name, place.isRunning); // true true
   * await node.stop();
   * ```
   */
  // biome-ignore lint/suspicious/noExplicitAny: the address of any entity
  async locate(to: EntityAddress<any>): Promise<EntityPlace> {
    if (!(to instanceof EntityAddress))
      throw wrongOption('to', "the address of a key, as in Room('42')", show(to));
    return await this.#runtime.entities.view.locate(to);
  }

  /**
   * Returns the keys of an entity that have a saved state. It starts no key, and sees each write that was
   * acknowledged before. Without options the keys come in any order, and with any option sorted.
   *
   * They come from the `storage` that this node uses for the entity, otherwise from that of the argument. So
   * this works on every node that can reach the storage.
   *
   * `sqlite()` and `postgres()` read only the keys of the page. A query with `where` waits until the states
   * from before the option `index` are indexed. With other storage backends, a query reads states until its
   * page is full. A custom backend is read by the nodes that host the entity, so one of them must be
   * connected. In a network partition, such a read can end the key's process on the other side, as a call
   * would.
   *
   * Take `after` from the end of the previous page: backends differ in the order of emoji, and `postgres()`
   * with `where` does not sort keys that agree in their first 200 characters. Many such keys, or keys with
   * half of a surrogate pair, make a page slower.
   *
   * @throws OptionsError if the entity has no `storage` or is a singleton, or an option is wrong
   * @throws Error if it must read a state that is damaged, has a newer `version`, or fails in `upgrade`
   * @example
   * ```ts
   * import { entity, memory, startNode } from 'beamish';
   *
   * const Order = entity('order', { state: { status: 'new' }, index: ['status'] }, (self) => ({
   *   set: (status: string) => (self.state.status = status),
   * }));
   * const node = await startNode({ entities: [Order], storage: memory() });
   * await node.call(Order('1'), 'set', 'shipped');
   * await node.call(Order('2'), 'set', 'waiting');
   * console.log(await node.entityKeys(Order, { where: { status: 'waiting' }, limit: 100 })); // [ '2' ]
   * await node.stop();
   * ```
   */
  entityKeys<E extends AnyEntity>(entity: E, options?: KeyQuery<NoInfer<E>>): Promise<readonly string[]> {
    return this.#runtime.entities.search.entityKeys(entity, options as never);
  }

  /**
   * Returns the stored states of an entity, filtered and sorted, in pages. The rows and their order are the
   * same with each storage backend. It starts no key, and reads the storage as `entityKeys()` does.
   *
   * @throws OptionsError if the entity lacks the index for the query, which the error shows, or an option is
   *   wrong, such as a cursor of another query
   * @throws Error if it must read a state that is damaged, has a newer `version`, or fails in `upgrade`
   * @example
   * ```ts
   * import { entity, memory, startNode } from 'beamish';
   *
   * const state = { status: 'new', createdAt: 0 };
   * const Order = entity('order', { state, index: [['status', 'createdAt']] }, (self) => ({
   *   open: (createdAt: number) => void Object.assign(self.state, { status: 'open', createdAt }),
   * }));
   * const node = await startNode({ entities: [Order], storage: memory() });
   * for (const n of [1, 2, 3]) await node.client(Order(`o${n}`)).open(n);
   * const newest = { where: { status: 'open' }, orderBy: 'createdAt', reverse: true, limit: 2 } as const;
   * const page = await node.entityStates(Order, newest);
   * const next = await node.entityStates(Order, { ...newest, after: page.at(-1)?.cursor });
   * console.log(next.map(({ key }) => key)); // [ 'o1' ]
   * await node.stop();
   * ```
   */
  entityStates<E extends AnyEntity, Field extends OrderByOf<E> = never>(
    entity: E,
    options?: StateQuery<NoInfer<E>, Field>,
  ): Promise<readonly StateRow<E>[]> {
    return this.#runtime.entities.search.entityStates(entity, options as never) as never;
  }

  /**
   * Returns a page of the tasks of an entity in the whole cluster, as `beamish tasks` lists them: the stuck
   * ones first, and otherwise by key. Each row can retry, cancel or rerun its run. The list starts no key,
   * and works on each node that is connected to a host of the entity.
   *
   * @throws OptionsError if an option is wrong
   * @throws Error if no connected node hosts the entity with `state`, or its storage cannot be read
   * @example
   * ```ts
   * import { entity, memory, ReplyError, startNode } from 'beamish';
   *
   * const Mail = entity('mail', { state: {} }, (self) => {
   *   const refuse = (to: string) => Promise.reject(new ReplyError(`${to} is full`, { code: 'Full' }));
   *   const send = self.task('send', ({ step }, to: string) => step('send', () => refuse(to)), { keepInput: true });
   *   return { send: (to: string) => send.run(to) };
   * });
   * const node = await startNode({ entities: [Mail], storage: memory() });
   * await node.client(Mail('1')).send('ada@example.com').catch(() => {});
   * for (const row of await node.tasks(Mail, { status: 'failed' }))
   *   console.log(row.key, row.code, await row.rerun()); // 1 Full true
   * await node.stop();
   * ```
   */
  async tasks(entity: AnyEntity, options: TaskQuery = {}): Promise<ListedTask[]> {
    const connect = () => ClusterTasks.at({ node: this, timeoutMs: TASKS_TIMEOUT_MS }, this.name);
    const { name } = definitionOf(entity) ?? {};
    if (name === undefined) throw wrongOption('entity', 'the result of entity()', show(entity));
    return await listTasks(connect, name, options);
  }

  // ---- stop

  /**
   * Stops the processes, discovery and the connections of this node, and the port mapper if this node runs
   * it. First the node refuses new calls with the reason `draining`, and gives running and queued handlers
   * and the tasks of pools up to 3 seconds, also under fake timers. It waits for no stream, deferred reply,
   * run or other node, and running steps get one second. Meanwhile, handlers can still call other actors.
   *
   * Then entities with a storage backend save their states. Resolves when the last timer and socket are
   * closed: within 5 more seconds, plus the `shutdown` times that children of supervisors use. Later calls
   * wait for the same stop. In a handler, do not await it: the handler's own answer would be lost.
   *
   * With `drain`, the shutdown is graceful: in place of the 3 seconds, the node finishes all its work and
   * moves its keys, for up to that many milliseconds. (`node.drained()` is something else: it waits until the
   * send buffer for another node has room.)
   *
   * @throws OptionsError if `drain` has a wrong value
   * @example
   * ```ts
   * import { actor, startNode } from 'beamish';
   *
   * const Printer = actor('printer', () => ({
   *   print: async (page: string) => {
   *     await new Promise((resolve) => setTimeout(resolve, 100));
   *     return `${page} is printed`;
   *   },
   * }));
   * const node = await startNode();
   * node.call(node.spawn(Printer), 'print', 'page 1').then(console.log); // page 1 is printed
   * await node.stop();
   * ```
   */
  stop(options: StopOptions = {}): Promise<void> {
    try {
      return this.#runtime.stop(resolveDrain('stop', options));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Calls `stop()`, so `await using node = await startNode()` stops the node at the end of the block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }
}
