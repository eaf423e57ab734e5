/**
 * Starts the tree that observer, a monitoring tool of Erlang, shows. The supervisor `beamish_sup` has these
 * children, in the order of their start:
 *
 * - `epmd`: the client of the port mapper
 * - `net_kernel`, `beamish`, `user`, `rex` and other processes that remote nodes call by name
 * - `net_connections`: one process for each connection
 * - `discovery`
 * - `user_sup`: the processes of the program
 *
 * Each process for `epmd`, a connection or discovery owns an object with sockets or timers, which does the
 * work. The object stops when the process ends. So if you kill such a process in observer, a new process
 * starts that part of the node again. Only connections have no restart: the next message to the other node,
 * or discovery, connects again.
 */

import { actor } from '../actor/actor.ts';
import { child } from '../actor/child.ts';
import { supervisor } from '../actor/supervisor.ts';
import { show, wrongOption } from '../checks.ts';
import { ExitError, messageOf } from '../errors.ts';
import type { Clock } from '../platform/clock.ts';
import type { Logger, WarningCode } from '../platform/logger.ts';
import { delay } from '../platform/wait.ts';
import {
  type AnyActor,
  asService,
  describeReason,
  type Process,
  type ProcessSystem,
  SHUTDOWN,
} from '../process/index.ts';
import { STOP_MS } from '../process/shutdown.ts';
import { atom } from '../term/atom.ts';
import { beamishProcess, type NodeView } from './beamish.ts';
import { USER_SUPERVISOR, userSupervisor } from './user-supervisor.ts';

/** A part of the node with sockets or timers that one process owns. */
export interface Driver {
  start(): Promise<unknown>;
  /** Idempotent. Also called when `start` has failed or has not finished. */
  stop(): Promise<void>;
}

export interface Link {
  readonly peerName: string;
  close(error: undefined, reason: string): void;
}

/** A process that other nodes call by its name. */
export interface Service {
  readonly name: string;
  readonly actor: AnyActor;
  readonly args: readonly unknown[];
}

interface SystemTreeOptions {
  readonly processes: ProcessSystem;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly view: NodeView;
  /** Started after `net_kernel` and `beamish`, in this order. */
  readonly services: readonly Service[];
  /**
   * Returns a client of the port mapper. The client that the first call returns has already registered the
   * node.
   */
  readonly makeEpmd: () => Driver;
  readonly makeDiscovery: (() => Driver) | undefined;
  readonly linkTo: (nodeName: string) => Link | undefined;
  readonly gaveUp: () => void;
}

export const SYSTEM_SUPERVISOR = 'beamish_sup';
const LINK_SUPERVISOR = 'net_connections';

/** Allowed restarts of system processes within `PERIOD_MS`. After more restarts, the whole tree restarts. */
const INTENSITY = 20;
const PERIOD_MS = 10_000;
/** Allowed restarts of the whole tree within `TREE_PERIOD_MS`. After more restarts, the node stops. */
const TREE_INTENSITY = 3;
const TREE_PERIOD_MS = 60_000;
const RETRY_MS = 1_000;

/** Answers `net_adm:ping/1`, which asks whether the caller has the cookie. The handshake has proven that. */
const netKernel = actor('net_kernel', () => ({
  is_auth: (_node: unknown) => atom('yes'),
}));

export class SystemTree {
  readonly #options: SystemTreeOptions;
  readonly #root: AnyActor;
  readonly #names: readonly string[];
  readonly #linkProcesses = new Map<Link, Process>();
  /** The times at which the whole tree ended, for the limit of restarts. */
  #endsMs: readonly number[] = [];
  #failure: { readonly error: unknown } | undefined;
  #started = false;
  #stopping = false;

  constructor(options: SystemTreeOptions) {
    this.#options = options;
    const { view, services, makeEpmd, makeDiscovery } = options;
    const link = this.#linkActor();
    const links = supervisor(LINK_SUPERVISOR, { strategy: 'simple_one_for_one' }, () => [
      child(asService(link), [], { restart: 'temporary', shutdown: 'brutal_kill' }),
    ]);
    const epmd = this.#driverActor('epmd', 'EPMD_REGISTRATION_FAILED', makeEpmd);
    const discovery =
      makeDiscovery && this.#driverActor('discovery', 'DISCOVERY_STRATEGY_FAILED', makeDiscovery);
    const users = userSupervisor(options.processes);
    const children = [
      child(asService(epmd), [], { name: 'epmd' }),
      child(asService(netKernel), [], { name: 'net_kernel' }),
      child(asService(beamishProcess), [view], { name: 'beamish' }),
      ...services.map(({ name, actor, args }) => child(actor, args, { id: name, name })),
      child(links, [], { name: LINK_SUPERVISOR }),
      ...(discovery === undefined ? [] : [child(asService(discovery), [], { name: 'discovery' })]),
      child(asService(users), [], { name: USER_SUPERVISOR }),
    ];
    this.#names = children.map(({ name }) => name!);
    // For each entity, one of these children has the entity's name.
    const taken = this.#names.find((name, index) => this.#names.indexOf(name) !== index);
    if (taken !== undefined)
      throw wrongOption(
        'entities',
        'names that the node itself does not use, because it registers a process with the name of each entity. Rename the entity',
        show(taken),
      );
    this.#root = supervisor(SYSTEM_SUPERVISOR, { intensity: INTENSITY, period: PERIOD_MS }, () => children);
  }

  /** Resolves when all system processes run. If a driver fails, ends the tree and rejects with its error. */
  start(): Promise<void> {
    return new Promise((resolve, reject) => {
      const process = this.#startRoot();
      process.extra.onReady = () => {
        this.#started = true;
        resolve();
      };
      this.#options.processes.whenEnded(process, (reason) => {
        if (this.#started) return;
        const text = `the system processes ended with ${describeReason(reason)} before they all ran`;
        reject(
          this.#failure === undefined ? new ExitError(reason, SYSTEM_SUPERVISOR, text) : this.#failure.error,
        );
      });
    });
  }

  /** Stops the processes of the program, then those of the node. No process starts or restarts any more. */
  async stop(): Promise<void> {
    const { processes } = this.#options;
    this.#stopping = true;
    processes.stopping = true;
    const root = processes.whereis(SYSTEM_SUPERVISOR);
    if (root === undefined) return;
    const ended = processes.ended(root);
    processes.exit(root, SHUTDOWN);
    await ended;
  }

  linkUp(link: Link): void {
    this.#options.processes.tell(this.#options.processes.outside, LINK_SUPERVISOR, 'startChild', [
      [link.peerName],
    ]);
  }

  linkDown(link: Link): void {
    const process = this.#linkProcesses.get(link);
    this.#linkProcesses.delete(link);
    if (process !== undefined) this.#options.processes.exit(process.pid, 'shutdown');
  }

  #startRoot(): Process {
    const { processes, clock } = this.#options;
    const process = processes.start(this.#root, [], { name: SYSTEM_SUPERVISOR });
    // This process is the root of the tree, so `user_sup` must not list or stop it.
    process.supervised = true;
    processes.whenEnded(process, () => {
      if (this.#started && !this.#stopping) clock.setImmediate(() => void this.#restart());
    });
    return process;
  }

  async #restart(): Promise<void> {
    const { processes, clock, logger, gaveUp } = this.#options;
    // The old processes may still close sockets, and hold their names until they have ended.
    const old = this.#names.map((name) => processes.whereis(name));
    await Promise.all(old.map((pid) => pid && processes.ended(pid)));
    if (this.#stopping) return;
    const nowMs = clock.nowMs();
    this.#endsMs = [...this.#endsMs, nowMs].filter((endMs) => endMs >= nowMs - TREE_PERIOD_MS);
    if (this.#endsMs.length > TREE_INTENSITY) {
      logger.report('SYSTEM_PROCESSES_GAVE_UP', 'the system processes ended too often, so the node stops');
      gaveUp();
      return;
    }
    logger.report('SYSTEM_PROCESSES_RESTARTED', 'the system processes have ended; restarting them');
    this.#startRoot();
    // Connections that were opened during the restart have no process yet.
    for (const name of this.#options.view.nodes()) {
      const link = this.#options.linkTo(name);
      if (link !== undefined && !this.#linkProcesses.has(link)) this.linkUp(link);
    }
  }

  /** The process of one connection. When it ends, the connection closes. */
  #linkActor() {
    const { processes, linkTo } = this.#options;
    return actor('connection', (self, nodeName: string = '') => {
      const link = linkTo(nodeName);
      // The connection was lost or replaced before this process started.
      if (link === undefined || this.#linkProcesses.has(link)) return self.exit('normal');
      this.#linkProcesses.set(link, processes.lookup(self.pid)!);
      self.signal.addEventListener('abort', () => {
        if (this.#linkProcesses.delete(link) && !this.#stopping) link.close(undefined, 'killed');
      });
      return {
        peer: () => nodeName,
      };
    });
  }

  /**
   * A process that owns a driver. If the driver fails while the node starts, the node does not start. If it
   * fails after a restart, the process retries.
   */
  #driverActor(name: string, restartFailed: WarningCode, make: () => Driver) {
    return actor(name, (self) => {
      let driver = make();
      const { processes, clock, logger } = this.#options;
      const { signal } = self;
      // `onStop` does not run when the process is killed.
      signal.addEventListener('abort', () => void driver.stop());
      self.onStop(() => {
        const stopped = driver.stop();
        return this.#stopping ? processes.stopTime.wait(stopped, STOP_MS.discovery) : stopped;
      });
      if (!this.#started) {
        const failed = (error: unknown): never => {
          this.#failure ??= { error };
          return self.exit('shutdown');
        };
        return driver.start().then(() => ({}), failed);
      }
      const startAgain = async (): Promise<void> => {
        for (;;) {
          try {
            await driver.start();
            return;
          } catch (error) {
            if (signal.aborted) return;
            const text = messageOf(error);
            logger.report(restartFailed, `cannot restart, retrying: ${text}`, { per: 'restart' });
          }
          await driver.stop();
          await delay(clock, RETRY_MS, signal).catch(() => {});
          if (signal.aborted) return;
          driver = make();
        }
      };
      const process = processes.lookup(self.pid)!;
      startAgain().catch((error) => processes.fail(process, error));
      return {};
    });
  }
}
