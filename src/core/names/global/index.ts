/**
 * Global names, `node.global`: one table of process names that all nodes of a cluster share. Erlang's module
 * `global` speaks the same protocol, so Erlang and Elixir nodes share the table.
 *
 * Each node has a *name server*, the process `global_name_server`, with a copy of the table. A lookup only
 * reads this copy. To change a name, the name server sets a *lock* on all nodes, sends them the change, and
 * frees the lock. So two nodes cannot give the same name to different processes.
 *
 * Nodes with the same table form a *partition*, and all of them are connected to each other. When nodes of
 * two partitions connect, their name servers *join* the partitions: they lock both, exchange their names, and
 * send the result to all nodes of both. If both partitions have the same name for different processes, a
 * *resolver* decides which process keeps it: the function that the name was registered with.
 *
 * A starting node has an empty table, so its changes, locks and calls wait (`first-join.ts`). Beamish nodes
 * watch each other, and do not wait as long as OTP for a silent one (`lost-peers.ts`).
 *
 * This file is the API. `server.ts` is the name server, and `machine.ts` decides what the name server does.
 * Connections belong to `cluster/`: the name server only asks for them (`Net`, `new-members.ts`).
 * `runtime/` creates the one `GlobalRegistry` of a node.
 */

import { checkMs, checkOneOf, checkOptions, wrongOption } from '../../checks.ts';
import { CallTimeoutError, ExitError, NameTakenError, OptionsError } from '../../errors.ts';
import { tellEach } from '../../platform/listeners.ts';
import type { LockRows } from '../../platform/lock-rows.ts';
import type { Logger } from '../../platform/logger.ts';
import { waitFor, within } from '../../platform/wait.ts';
import type * as api from '../../process/global-registry.ts';
import type {
  ChangeOptions,
  GlobalEvents,
  LockOptions,
  RegisterOptions,
  Resolve,
  WaitOptions,
} from '../../process/global-registry.ts';
import {
  type AnyActor,
  type AnyPid,
  At,
  describePid,
  Global,
  type GlobalName,
  type GlobalNames,
  type GlobalResolver,
  NOPROC,
  type ProcessSystem,
  stoppedError,
} from '../../process/index.ts';
import { atom } from '../../term/atom.ts';
import { Pid } from '../../term/identifiers.ts';
import { copyTerm } from '../../term/index.ts';
import { equalTerms } from '../../term/order.ts';
import { isTerm } from '../../term/term-map.ts';
import { type Tuple, tuple } from '../../term/tuple.ts';
import { showTerm } from '../../term/value-text.ts';
import { absentNameServer, GLOBAL_ABSENCE } from './absence.ts';
import type { Outcome } from './actions.ts';
import { Claims } from './claims.ts';
import { Deadlines } from './deadlines.ts';
import { FirstJoin, JOIN_WAIT_MS, type Search } from './first-join.ts';
import { KeptNames } from './kept-names.ts';
import type { MachineView } from './machine.ts';
import { GLOBAL_NAME_SERVER } from './messages.ts';
import { NameTable } from './names.ts';
import type { Net } from './net.ts';
import { Patience } from './patience.ts';
import type { Change } from './registrar.ts';
import { Resolvers } from './resolvers.ts';
import { globalNameServer } from './server.ts';
import { checkNodes, UserLocks } from './user-locks.ts';

export { GLOBAL_ABSENCE, GLOBAL_NAME_SERVER };

const CHANGE_OPTIONS = ['timeout', 'signal'] as const;
/** A join can keep the lock on names for half a minute. */
const DEFAULT_CHANGE_TIMEOUT_MS = 60_000;

const withTimeout = (options: ChangeOptions): ChangeOptions => ({
  ...options,
  timeout: options.timeout ?? DEFAULT_CHANGE_TIMEOUT_MS,
});

export interface GlobalRegistryOptions {
  readonly processes: ProcessSystem;
  readonly logger: Logger;
  readonly net: Net;
  readonly preventOverlappingPartitions: boolean;
  readonly netTickTimeMs: number;
  /** Set if the node's storage has rows for locks. */
  readonly openRows: (() => LockRows) | undefined;
  /** Why this node has no global names. Undefined if it has them. */
  readonly absence: string | undefined;
}

export class GlobalRegistry implements api.GlobalRegistry, GlobalResolver {
  readonly #o: GlobalRegistryOptions;
  readonly #table = new NameTable();
  readonly #kept: KeptNames;
  readonly #claims: Claims;
  readonly #patience: Patience;
  readonly #resolvers: Resolvers;
  readonly #answerLimitMs: number;
  readonly #locks: UserLocks;
  readonly #listeners: { readonly [E in keyof GlobalEvents]: Set<GlobalEvents[E]> } = {
    registered: new Set(),
    unregistered: new Set(),
    conflict: new Set(),
  };
  /** Visible nodes that did not join in time. Later changes of names do not wait for them. */
  readonly #notJoining = new Set<string>();
  /** Rejects the waits for a name and for the first join when the node stops. */
  readonly #waiting = new Set<(error: unknown) => void>();
  readonly #deadlines: Deadlines;
  /** Changes and locks that wait for the first join. */
  readonly #afterFirstJoin = new Set<() => void>();
  /** Calls that wait until `whyStarting` is undefined. */
  readonly #afterStart = new Set<() => void>();
  /** How many of the changes that began during the first join have not ended. */
  #earlyChanges = 0;
  /** Undefined unless this node is starting. */
  #firstJoin: FirstJoin | undefined;
  #machine: MachineView | undefined;
  #lastRequest = 0;
  #isStopped = false;

  /** @internal */
  constructor(options: GlobalRegistryOptions) {
    this.#o = options;
    const { processes, logger, net, netTickTimeMs, openRows } = options;
    // A silent Erlang node is detected after at most 1.25 times netTickTime. We must wait longer than that.
    const answerLimitMs = 1.5 * netTickTimeMs;
    this.#answerLimitMs = answerLimitMs;
    this.#claims = new Claims(processes, net, this.#table);
    this.#patience = new Patience(processes.node, net.watch);
    this.#resolvers = new Resolvers(processes, logger, this.#claims);
    this.#kept = new KeptNames(this.#table, {
      registered: (name, pid) => {
        if (pid.node === processes.node) this.#claims.registered(name, pid);
        this.#emit('registered', name, pid);
      },
      unregistered: (name, pid) => {
        if (pid.node === processes.node) this.#resolvers.unregistered(name);
        this.#emit('unregistered', name, pid);
      },
    });
    this.#deadlines = new Deadlines(processes, net, () => this.#whyJoining() ?? this.#whyIncomplete());
    this.#locks = new UserLocks({
      processes,
      net,
      deadlines: this.#deadlines,
      patience: this.#patience,
      started: (signal) => this.#started(signal),
      answerLimitMs,
      netTickTimeMs,
      openRows,
    });
  }

  /** @internal */
  get isPresent(): boolean {
    return this.#o.absence === undefined;
  }

  // ---- names

  async register(name: GlobalName | unknown, pid: AnyPid, options: RegisterOptions = {}): Promise<boolean> {
    checkOptions('', options, ['resolve', 'ifTaken', ...CHANGE_OPTIONS]);
    const { resolve = 'random_exit', ifTaken = 'throw' } = options;
    checkOneOf('ifTaken', ifTaken, ['throw', 'false']);
    const { done, holder } = await this.#register('register', plainName(name), pid, resolve, options);
    if (done || ifTaken === 'false') return done;
    const by = holder === undefined ? '' : ` by ${describePid(holder)}`;
    throw new NameTakenError(name, `the global name ${showTerm(name)} is taken${by}`);
  }

  async reRegister(
    name: GlobalName | unknown,
    pid: AnyPid,
    options: Omit<RegisterOptions, 'ifTaken'> = {},
  ): Promise<true> {
    checkOptions('', options, ['resolve', ...CHANGE_OPTIONS]);
    await this.#register('re_register', plainName(name), pid, options.resolve ?? 'random_exit', options);
    return true;
  }

  async unregister(name: GlobalName | unknown, options: ChangeOptions = {}): Promise<boolean> {
    this.#requirePresence();
    checkOptions('', options, CHANGE_OPTIONS);
    const kept = copyTerm(name);
    if (this.#firstJoin === undefined && this.#kept.whereis(kept) === undefined) return false;
    const { done } = await this.#change({ kind: 'unregister', name: kept }, options);
    return done;
  }

  whereis<N extends keyof GlobalNames>(name: N): Pid<GlobalNames[N]> | undefined;
  whereis<T = unknown>(name: GlobalName | unknown): Pid<T> | undefined;
  whereis(name: unknown): Pid | undefined {
    const pid = this.#kept.whereis(plainName(name));
    const { processes } = this.#o;
    return pid?.node === processes.node && !processes.isAlive(pid) ? undefined : pid;
  }

  send(name: GlobalName | unknown, message: unknown): Pid {
    const { processes } = this.#o;
    const handover = isTerm(name) ? processes.handovers.of(name as GlobalName) : undefined;
    if (handover !== undefined) {
      processes.send(new Global(name as GlobalName), message);
      return handover.pid;
    }
    const pid = this.whereis(name);
    if (pid === undefined) {
      const text = showTerm(name);
      throw new ExitError(NOPROC, `global ${text}`, `no process has the global name ${text}`);
    }
    processes.messages.sendCopy(processes.outside, pid, message);
    return pid;
  }

  registered(): unknown[] {
    return this.#kept.names();
  }

  members(): string[] {
    return this.#machine?.known ?? [];
  }

  /** The connected nodes with which this one has not exchanged names and members yet. @internal */
  get unsynced(): readonly string[] {
    return this.#machine?.unsynced ?? [];
  }

  async sync(options: ChangeOptions & { readonly nodes?: readonly string[] } = {}): Promise<void> {
    this.#requirePresence();
    checkOptions('', options, ['nodes', ...CHANGE_OPTIONS]);
    const { net } = this.#o;
    const heard = net.visible().filter((node) => !net.watch.isSilent(node));
    const nodes = options.nodes === undefined ? heard : checkNodes(options.nodes, 0);
    const describe = (): [string, string] => {
      const open = nodes.filter(
        (node) => node !== this.#o.processes.node && !this.#machine?.synced.includes(node),
      );
      return [
        `exchange global names with ${open.join(', ')}`,
        'check that all nodes can connect to each other',
      ];
    };
    await this.#deadlines.run(withTimeout(options), describe, (signal) =>
      this.#request('beamish_sync', [nodes.map(atom)], { signal }),
    );
  }

  // ---- events

  on<E extends keyof GlobalEvents>(event: E, listener: GlobalEvents[E]): () => void {
    checkOneOf('event', event, Object.keys(this.#listeners));
    const listeners = this.#listeners[event];
    listeners.add(listener);
    return () => listeners.delete(listener);
  }

  whenRegistered<N extends keyof GlobalNames>(name: N, options?: WaitOptions): Promise<Pid<GlobalNames[N]>>;
  whenRegistered<T = unknown>(name: GlobalName | unknown, options?: WaitOptions): Promise<Pid<T>>;
  async whenRegistered(name: unknown, options: WaitOptions = {}): Promise<Pid> {
    this.#requirePresence();
    checkOptions('', options, CHANGE_OPTIONS);
    const { timeout = Number.POSITIVE_INFINITY, signal } = options;
    checkMs('timeout', timeout, Number.POSITIVE_INFINITY);
    signal?.throwIfAborted();
    const holder = this.whereis(name);
    if (holder !== undefined) return holder;
    const { clock, stopping } = this.#o.processes;
    if (stopping) throw stoppedError(this.#o.processes);
    const begin = (resolve: (pid: Pid) => void, reject: (error: unknown) => void) => {
      this.#waiting.add(reject);
      const unlisten = this.on('registered', (other, pid) => {
        if (equalTerms(other, name)) resolve(pid);
      });
      return () => {
        this.#waiting.delete(reject);
        unlisten();
      };
    };
    const text = `no process has the global name ${showTerm(name)} after ${timeout} ms`;
    const late = () => new CallTimeoutError(text, timeout);
    return await waitFor([signal], begin, { clock, timeoutMs: timeout, late });
  }

  // ---- locks

  async setLock(id: unknown, options: LockOptions = {}): Promise<boolean> {
    this.#requirePresence();
    return await this.#locks.set(id, options);
  }

  async delLock(id: unknown, options: LockOptions = {}): Promise<void> {
    this.#requirePresence();
    await this.#locks.delete(id, options);
  }

  async trans<T>(
    id: unknown,
    fn: (signal: AbortSignal) => T | Promise<T>,
    options: LockOptions = {},
  ): Promise<T> {
    this.#requirePresence();
    return await this.#locks.trans(id, fn, options);
  }

  // ---- the start of the node

  /** Makes changes, locks and calls wait until this node has joined the nodes that it finds. @internal */
  awaitCluster(search: Search): void {
    const { processes, logger, net } = this.#o;
    this.#firstJoin = new FirstJoin({
      clock: processes.clock,
      logger,
      net,
      search,
      machine: () => this.#machine,
      limitMs: this.#answerLimitMs,
      ended: () => this.#endFirstJoin(),
    });
  }

  /** A call also waits for this node's own first registrations, which may bring its name. @internal */
  get whyStarting(): string | undefined {
    if (this.#isStopped) return undefined;
    const whyChanging = 'this node is still starting, and has not registered its own names yet';
    return this.#whyJoining() ?? (this.#earlyChanges > 0 ? whyChanging : undefined);
  }

  /** Whether this node, while it starts, no longer waits for a node that was watched. @internal */
  hasGivenUp(node: string): boolean {
    return !this.#o.net.watch.isWatched(node) || this.#firstJoin?.hasGivenUp(node) !== false;
  }

  /** @internal */
  isLost(node: string): boolean {
    const { watch } = this.#o.net;
    return watch.isWatched(node) && !watch.mayLive(node);
  }

  /** @internal */
  isAwaited(node: string): boolean {
    const { watch } = this.#o.net;
    return watch.isAwaited(node) && !watch.hasParted(node);
  }

  /** @internal */
  mayLive(node: string): boolean {
    return this.#o.net.watch.mayLive(node);
  }

  #whyJoining(): string | undefined {
    return this.#firstJoin && `this node is still starting, and ${this.#firstJoin.why}`;
  }

  /** @internal */
  whenKnown(name: unknown, listener: () => void): () => void {
    const known = (): void => {
      stop();
      listener();
    };
    const unlisten = this.on('registered', (other) => {
      if (equalTerms(other, name)) known();
    });
    const stop = (): void => {
      unlisten();
      this.#afterStart.delete(known);
    };
    this.#afterStart.add(known);
    return stop;
  }

  #started(signal: AbortSignal): Promise<void> | undefined {
    if (this.#firstJoin === undefined) return undefined;
    if (this.#isStopped) return Promise.reject(stoppedError(this.#o.processes));
    return waitFor<void>([signal], (resolve, reject) => {
      this.#waiting.add(reject);
      this.#afterFirstJoin.add(resolve);
      return () => {
        this.#waiting.delete(reject);
        this.#afterFirstJoin.delete(resolve);
      };
    });
  }

  #endFirstJoin(): void {
    this.#firstJoin = undefined;
    for (const node of this.unsynced) this.#notJoining.add(node);
    for (const listener of this.#afterFirstJoin) listener();
    this.#releaseCalls();
  }

  #releaseCalls(): void {
    if (this.whyStarting === undefined) for (const listener of this.#afterStart) listener();
  }

  // ---- for the runtime

  /** @internal */
  server(): AnyActor {
    const { processes, logger, net, preventOverlappingPartitions } = this.#o;
    return globalNameServer({
      processes,
      logger,
      net,
      table: this.#table,
      resolvers: this.#resolvers,
      preventOverlappingPartitions,
      kept: this.#kept,
      claims: this.#claims,
      patience: this.#patience,
      answerLimitMs: this.#answerLimitMs,
      listener: {
        nodeUp: (node) => this.#locks.nodeUp(node),
        checked: () => this.#locks.check(),
        conflict: (conflict) => {
          processes.telemetry.emit('global.conflict', () => ({ ...conflict }));
          this.#emit('conflict', conflict);
        },
        started: (machine) => {
          this.#machine = machine;
        },
      },
    });
  }

  /** Runs instead of the name server on a visible node without global names. @internal */
  absence(): AnyActor {
    return absentNameServer(this.#o.net);
  }

  /** @internal */
  stop(): void {
    this.#isStopped = true;
    this.#firstJoin?.stop();
    this.#locks.beginStop();
    for (const reject of [...this.#waiting]) reject(stoppedError(this.#o.processes));
    this.#releaseCalls();
  }

  /** Waits for the functions that hold a lock, and frees all locks. @internal */
  close(): Promise<void> {
    return this.#locks.finishStop();
  }

  /** Functions that Erlang and Elixir nodes call on this node. @internal */
  exports() {
    return {
      global: {
        resolve_it: (resolver: unknown, name: unknown, pid1: unknown, pid2: unknown) =>
          this.#resolvers.run(resolver, name, pid1, pid2),
      },
    };
  }

  // ---- requests to the name server

  async #register(
    kind: 'register' | 're_register',
    name: unknown,
    given: AnyPid,
    resolve: Resolve,
    options: ChangeOptions,
  ): Promise<Outcome> {
    this.#requirePresence();
    const kept = copyTerm(name);
    const { processes } = this.#o;
    const pid = processes.genuine(given);
    const isLocal = pid.node === processes.node;
    if (isLocal && !processes.isAlive(pid)) {
      const text = describePid(pid);
      throw new ExitError(NOPROC, text, `cannot register ${text}: the process has ended`);
    }
    const resolver = this.#resolvers.toTerm(resolve, pid);
    const before = this.#table.get(kept);
    try {
      const outcome = await this.#change({ kind, name: kept, pid, resolver }, options);
      if (outcome.done && isLocal) this.#resolvers.registered(kept, pid, resolve);
      return outcome;
    } catch (error) {
      // A change that has reached this node's table is finished without its caller.
      const entry = this.#table.get(kept);
      if (typeof resolve === 'function' && entry !== before && entry?.pid === pid)
        this.#resolvers.registered(kept, pid, resolve);
      throw error;
    }
  }

  #requirePresence(): void {
    const { absence, processes } = this.#o;
    if (absence !== undefined)
      throw new OptionsError('global', `${processes.node} has no global names: ${absence}`);
  }

  #change(change: Change, options: ChangeOptions): Promise<Outcome> {
    const { kind, name } = change;
    const { pid, resolver } = change.kind === 'unregister' ? {} : change;
    const describe = (): [string, string] => [
      `${kind === 'unregister' ? kind : 'register'} the global name ${showTerm(name)}`,
      'the lock that protects the global names was not free. Retry later, or give a longer timeout',
    ];
    return this.#deadlines.run(withTimeout(options), describe, async (signal) => {
      const isEarly = this.#firstJoin !== undefined;
      if (isEarly) this.#earlyChanges += 1;
      try {
        await this.#started(signal);
        // The wait for silent nodes outlasts a short timeout, so that the next change need not wait for them.
        const joining = this.#joining();
        if (joining.length > 0) await within([signal], () => this.#joined(joining));
        return await this.#request('beamish_change', [atom(kind), name, pid, resolver], { signal });
      } finally {
        if (isEarly) this.#earlyChanges -= 1;
        this.#releaseCalls();
      }
    });
  }

  #whyIncomplete(): string | undefined {
    const awaited = this.#machine?.awaited ?? [];
    if (awaited.length > 0)
      return `this node has lost ${awaited.join(', ')}, and still waits for an answer. Check the network`;
    const unconnected = this.members().filter((node) => !this.#o.net.isConnected(node));
    const joining = [...unconnected, ...this.unsynced.filter((node) => !this.#notJoining.has(node))];
    return joining.length === 0
      ? undefined
      : `this node has not exchanged names with ${joining.join(', ')} yet`;
  }

  /** Connected nodes must join first, so that they also get the next change of a name. */
  #joining(): string[] {
    const { unsynced } = this;
    for (const node of this.#notJoining) if (!unsynced.includes(node)) this.#notJoining.delete(node);
    return unsynced.filter((node) => !this.#notJoining.has(node));
  }

  async #joined(joining: readonly string[]): Promise<void> {
    try {
      await this.#request('beamish_sync', [joining.map(atom)], { timeout: JOIN_WAIT_MS });
    } catch (error) {
      if (!(error instanceof CallTimeoutError)) throw error;
      for (const node of this.unsynced) if (joining.includes(node)) this.#notJoining.add(node);
    }
  }

  async #request(method: string, args: readonly unknown[], options: ChangeOptions): Promise<Outcome> {
    const { processes } = this.#o;
    const { timeout = Number.POSITIVE_INFINITY, signal } = options;
    this.#lastRequest += 1;
    const request = this.#lastRequest;
    const to = new At(processes.node, atom(GLOBAL_NAME_SERVER));
    const message: Tuple = tuple(atom(method), request, ...args);
    try {
      const answer = await processes.askTerm(to, message, {
        timeout,
        ...(signal === undefined ? {} : { signal }),
      });
      const [done, holder] = (answer as Tuple).elements;
      return { done: done === true, holder: holder instanceof Pid ? holder : undefined };
    } catch (error) {
      // If the name server has already begun to change the name, it still finishes the change.
      processes.tellTerm(to, tuple(atom('beamish_withdraw'), request));
      throw error;
    }
  }

  #emit<E extends keyof GlobalEvents>(event: E, ...args: Parameters<GlobalEvents[E]>): void {
    const listeners = this.#listeners[event] as ReadonlySet<(...args: unknown[]) => unknown>;
    const { logger, processes } = this.#o;
    const who = `a listener for ${event} global names`;
    processes.startScope.run(() => tellEach(logger, who, listeners, ...args));
  }
}

/** `global('x')` is an address for calls, and easy to mistake for the name itself. */
function plainName(name: unknown): unknown {
  if (name instanceof Global) throw wrongOption('name', 'the name itself, without global()', 'global(…)');
  return name;
}
