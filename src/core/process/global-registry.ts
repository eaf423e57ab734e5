/** The interface of `self.global`, declared here because processes have it. `names/global/` implements it. */
import type { Pid } from '../term/identifiers.ts';
import type { AnyPid, GlobalName, GlobalNames } from './destination.ts';

/**
 * Names that are unique in the whole cluster, and locks: `node.global` and `self.global`.
 *
 * Beamish nodes send each other a heartbeat each second, and reopen a broken connection at once. Only names
 * and locks use these heartbeats: links, monitors and calls wait for `netTickTime`.
 *
 * The common faults are in node_modules/beamish/docs/actors/names.md. These cases can occur too:
 *
 * - Of two nodes, only the alphabetically first is a majority on its own. If that node loses power, new names
 *   and locks on the other wait for `netTickTime`, and the signals of its locks abort. The other node avoids
 *   this only if it learns within 11 seconds that the first has ended.
 * - A node that starts during a fault does not count towards a majority.
 * - If two nodes lose only each other, they keep their names and locks, but cannot call each other's names. A
 *   registration or lock that is under way then waits for 11 seconds on these two, and about 5 seconds on
 *   other nodes.
 * - A frozen node that resumes keeps the names that nobody has taken, and its actors answer their waiting
 *   calls.
 * - If a firewall rejects connections to a running node, the other nodes conclude that it has ended, and free
 *   its names. Without `postgres()`, they also free its locks, and a key can have two processes for up to 10
 *   seconds. So let firewalls drop packets instead.
 */
export interface GlobalRegistry {
  // ---- names

  /**
   * Gives a process a name that is unique in the cluster. When the promise resolves, `whereis` finds the name
   * on every node that answers. The name is free again after `unregister`, and when the process or its node
   * ends. A silent node loses its names after 11 seconds, or after `netTickTime` if the others are no
   * majority. Registrations wait that long too.
   *
   * A starting node first waits for its first lookup, or for the earlier OS processes on its folder, and then
   * for the names of the nodes that it finds. If it loses a node before it has joined any other, it waits up
   * to 90 seconds for that node. These waits count towards `timeout`, and `signal` ends them. `reRegister()`,
   * `unregister()` and `trans()` wait in the same way.
   *
   * ```ts
   * import { startNode } from 'beamish';
   *
   * const node = await startNode();
   * const pid = node.spawn(async (self) => void (await self.receive()));
   * await node.global.register('stock', pid);
   * console.log(node.global.whereis('stock') === pid); // true, on every node of the cluster
   * await node.stop();
   * ```
   *
   * @param name - any value that can be sent. Erlang sees a string as a binary, and `atom('x')` as an atom.
   * @param pid - a process of any node
   * @returns true, or false if the name is taken and `ifTaken` is `'false'`
   * @throws NameTakenError if the name is taken
   * @throws ExitError if the process belongs to this node and has ended
   * @throws OptionsError if this node has no global names, as a hidden node
   * @throws CallTimeoutError after `timeout` ms. The message says which node or lock has caused the delay
   */
  register(name: GlobalName | unknown, pid: AnyPid, options?: RegisterOptions): Promise<boolean>;

  /**
   * Gives a process a global name, even if another process has the name. The other process then loses the
   * name.
   */
  reRegister(
    name: GlobalName | unknown,
    pid: AnyPid,
    options?: Omit<RegisterOptions, 'ifTaken'>,
  ): Promise<true>;

  /**
   * Frees a name on all connected nodes, whichever process has it. A supervisor then restarts a child that
   * has lost its name, so stop a child with `terminateChild()` instead.
   *
   * @returns false if the name was free already
   */
  unregister(name: GlobalName | unknown, options?: ChangeOptions): Promise<boolean>;

  /**
   * Returns the process with this name, or undefined. Reads this node's copy of the table, so it needs no
   * message. The type of the process is declared in `GlobalNames`, or given by the caller.
   *
   * A node that is still joining its cluster may not know the name yet. On such a node, await
   * `whenRegistered()`.
   */
  whereis<N extends keyof GlobalNames>(name: N): Pid<GlobalNames[N]> | undefined;
  whereis<T = unknown>(name: GlobalName | unknown): Pid<T> | undefined;

  /**
   * Sends a message to the process with this name, and returns its pid. While a supervisor restarts the
   * process, the message waits for the new one.
   *
   * @throws ExitError with the reason `noproc` if no process has the name. (Erlang's `global:send/2` exits
   * with `badarg`.)
   */
  send(name: GlobalName | unknown, message: unknown): Pid;

  /** Returns all global names that this node knows. */
  registered(): unknown[];

  /** Returns the names of the other nodes that share these global names. */
  members(): string[];

  /**
   * Waits until other nodes have the same names as this node, or disconnect. A node in `nodes` that has not
   * connected yet is awaited too.
   *
   * @param options.nodes - names of nodes; by default all connected visible nodes
   */
  sync(options?: ChangeOptions & { readonly nodes?: readonly string[] }): Promise<void>;

  // ---- events

  /** Calls the listener for each event. Returns a function that removes the listener. */
  on<E extends keyof GlobalEvents>(event: E, listener: GlobalEvents[E]): () => void;

  /**
   * Waits until a process has this name, and returns its pid.
   *
   * @throws CallTimeoutError after `timeout` ms
   * @throws ExitError if this node stops
   * @throws OptionsError if this node has no global names, as a hidden node
   */
  whenRegistered<N extends keyof GlobalNames>(name: N, options?: WaitOptions): Promise<Pid<GlobalNames[N]>>;
  whenRegistered<T = unknown>(name: GlobalName | unknown, options?: WaitOptions): Promise<Pid<T>>;

  // ---- locks

  /**
   * Sets a lock on several nodes, as Erlang's `global:set_lock/3` does. While it is set, no other requester
   * can lock the same resource. The other nodes free it if this node is silent for `netTickTime`. Only
   * `delLock()` tells you of that, so prefer `trans()`.
   *
   * @param id - `tuple(resource, requester)`, two values of your choice. Any other value is the resource.
   * Then the process that holds the lock is the requester.
   * @returns false if a node refused the lock after the last retry
   * @throws EncodeError if the id cannot be sent to other nodes
   */
  setLock(id: unknown, options?: LockOptions): Promise<boolean>;

  /**
   * Frees a lock that was set with the same id and the same holder.
   * @throws NameTakenError or ExitError afterwards, as `trans()` does, if the lock may have been lost
   */
  delLock(id: unknown, options?: LockOptions): Promise<void>;

  /**
   * Runs a function while a lock is set, as Erlang's `global:trans/4` does, and resolves to the function's
   * result. The lock is freed when the function returns or throws. `node.stop()` waits for a function that
   * has begun: during the drain, and then for up to 4 seconds. So do not await `stop()` inside the function.
   *
   * ```ts
   * import { startNode } from 'beamish';
   *
   * const node = await startNode();
   * await node.global.trans('migration', async () => console.log('no other node migrates now'));
   * await node.stop();
   * ```
   *
   * @param id - as for `setLock`. Calls with the same `tuple(resource, requester)` hold the lock together, so
   * they can be nested. To lock one room, write `'room 7'`, because `tuple('room', 7)` locks `'room'`
   * @param fn - gets a signal, which aborts if another process has got the lock, if the holder ends or the
   * node stops, or if no majority of the nodes has confirmed the lock for two thirds of `netTickTime`. With
   * `postgres()`, the database must confirm it too. After a pause, `signal.aborted` is true at once
   * @throws NameTakenError if the lock was refused after the last retry. Also after the function has ended,
   * if another process has got the lock meanwhile
   * @throws ExitError with the reason `noconnection` after the function has ended, if the lock was not
   * confirmed in time and may have been lost. Also if the database has failed at the last retry
   * @throws EncodeError if the id cannot be sent to other nodes
   */
  trans<T>(id: unknown, fn: (signal: AbortSignal) => T | Promise<T>, options?: LockOptions): Promise<T>;
}

/** Options of `global.unregister()` and `global.sync()`. */
export interface ChangeOptions {
  /** Milliseconds until the promise rejects with CallTimeoutError. @default 60000 */
  readonly timeout?: number;
  /** Aborts the wait. The promise rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** Options of `global.register()`. */
export interface RegisterOptions extends ChangeOptions {
  /**
   * Which process keeps the name when a network partition heals and both sides have it. @default
   * 'random_exit'
   */
  readonly resolve?: Resolve;
  /**
   * If the name is taken: `throw` rejects with NameTakenError, `false` resolves to false. @default 'throw'
   */
  readonly ifTaken?: 'throw' | 'false';
}

/** Options of `global.whenRegistered()`. */
export interface WaitOptions {
  /** Milliseconds until the promise rejects with CallTimeoutError. @default Infinity */
  readonly timeout?: number;
  /** Aborts the wait. The promise rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** The events of `node.global.on`, with the arguments of their listeners. */
export interface GlobalEvents {
  /** A process has got a global name, on any node. */
  registered: (name: unknown, pid: Pid) => void;
  /** A process has lost its global name. */
  unregistered: (name: unknown, pid: Pid) => void;
  /** Two processes had the same name, and the conflict is resolved. */
  conflict: (conflict: GlobalConflict) => void;
}

/**
 * Decides which of two processes keeps a global name. It runs on the node of one of the two processes: once,
 * or again if a connection breaks before all nodes know the answer.
 *
 * @returns the process that keeps the name, or undefined if neither does. The function itself may end or
 * notify the other process.
 */
export type ResolverFunction = (
  name: unknown,
  pid1: Pid,
  pid2: Pid,
) => Pid | undefined | Promise<Pid | undefined>;

/**
 * What happens when a network partition heals and both sides have the same global name:
 *
 * - `random_exit`: one process is killed. A frozen node loses to a side that had given it up. Otherwise the
 *   larger side wins, then the older registration, then the smaller node name. Against an Erlang node, only
 *   the node name counts.
 * - `random_notify`: the same, but the other process gets the message `{global_name_conflict, Name}` instead.
 * - `notify_all`: neither process keeps the name. Both get `{global_name_conflict, Name, OtherPid}`.
 * - a function: it decides.
 *
 * Only one side's `resolve` is used, so give both the same.
 *
 * These are the functions `random_exit_name/3`, `random_notify_name/3` and `notify_all_name/3` of Erlang's
 * module `global`.
 *
 * If a connection breaks while a conflict is resolved, a notified process can keep the name, and the conflict
 * is resolved again at the next connection. So let a loser end.
 *
 * After a partition, two Erlang nodes of OTP 25 occasionally miss each other's names, with or without Beamish
 * in the cluster. One may also keep the lock on names. Beamish nodes then disconnect again and again, and log
 * "it takes too long to exchange global names". Restart one of the two Erlang nodes.
 */
export type Resolve = 'random_exit' | 'random_notify' | 'notify_all' | ResolverFunction;

/** Options of `global.setLock()`, `global.delLock()` and `global.trans()`. */
export interface LockOptions {
  /**
   * The nodes on which the lock is set or freed. Those that stay silent are skipped. If none answers, the
   * call rejects with an `ExitError`. With this option, the lock has no row in PostgreSQL, and a starting
   * node does not wait for its cluster.
   * @default this node and all connected visible nodes; for `delLock` all nodes on which the lock is set
   */
  readonly nodes?: readonly string[];
  /** How often to try again after a refusal, or a failure of PostgreSQL. @default Infinity */
  readonly retries?: number;
  /**
   * Milliseconds until the wait for the lock rejects with CallTimeoutError. The function of `trans` may run
   * longer. `delLock` waits for no lock.
   * @default Infinity
   */
  readonly timeout?: number;
  /** Aborts the wait for the lock. The promise rejects with the signal's reason, and no lock stays set. */
  readonly signal?: AbortSignal;
  /**
   * The process that holds the lock. It must belong to this node. The lock is freed when it ends.
   * @default a process that ends with the transaction (`trans`) or with the node (`setLock`)
   */
  readonly holder?: AnyPid;
}

/** Two processes had the same global name when a network partition healed. */
export interface GlobalConflict {
  /** The global name. */
  readonly name: unknown;
  /** The processes that had the name, as far as this node knows them. */
  readonly pids: readonly Pid[];
  /** The process that keeps the name, or undefined if neither does. */
  readonly winner: Pid | undefined;
}
