import type { Telemetry } from '../platform/events.ts';
import type { Env, NetworkInterface } from '../platform/index.ts';
import type { Logger } from '../platform/logger.ts';

/**
 * A discovery strategy. `gossip()`, `hosts()`, `dns()`, `kubernetes()` and `epmd()` return strategies. You
 * can write your own:
 *
 * ```ts
 * import { readFile, writeFile } from 'node:fs/promises';
 * import { type Strategy, startNode } from 'beamish';
 *
 * // Reads node names from a file every 5 seconds.
 * const fromFile = (path: string): Strategy => ({
 *   kind: 'file',
 *   async start({ env, found, failed }) {
 *     let timer: unknown;
 *     const look = async () => {
 *       try {
 *         for (const name of (await readFile(path, 'utf8')).split('\n')) if (name !== '') found(name);
 *       } catch (error) {
 *         failed(error);
 *       }
 *       timer = env.clock.setTimeout(look, 5_000);
 *     };
 *     await look();
 *     return { stop: () => env.clock.clearTimeout(timer) };
 *   },
 * });
 *
 * const shop = await startNode();
 * await writeFile('nodes.txt', shop.name);
 * const office = await startNode({ discovery: fromFile('nodes.txt') });
 * office.on('nodeup', async (name) => {
 *   console.log(`${name} is connected`);
 *   await office.stop();
 *   await shop.stop();
 * });
 * ```
 *
 * A strategy only reports the names of nodes. Discovery connects to them, with a backoff after failures and
 * within the node's limits. Repeat a name as long as the node is wanted: discovery retries a failed
 * connection only if the name is found again.
 *
 * Await the first lookup in `start`. The node takes no keys while `start` is pending, or while the strategy
 * fails before it has found a node, for up to 30 seconds. A failure that cannot pass ends this wait: an error
 * whose `status` is 403, for instance, or whose `code` is `ENOTFOUND`. After `start`, a strategy has 2
 * seconds to find a node.
 */
export interface Strategy {
  /** Short name for log lines and counters. */
  readonly kind: string;
  /**
   * Returns an address to which the strategy sends, or 127.0.0.1 if it finds only nodes of this machine. If
   * the options give the node no name, the host in its name becomes the address of the network interface that
   * leads to the returned address.
   * @default the interface of the default route
   */
  towards?(interfaces: readonly NetworkInterface[]): string | undefined;
  /** The network interface that the options of the strategy name. @internal */
  readonly interfaceName?: string | undefined;
  /**
   * Starts to look for nodes. It is called again, with a new context, after the strategy has failed.
   * @throws OptionsError if an option is impossible on this machine. Then the node does not start. After any
   *   other error, the strategy is started again with a growing backoff.
   */
  start(context: StrategyContext): StrategyHandle | Promise<StrategyHandle>;
}

/** A strategy that runs. Its `start` returns this object. */
export interface StrategyHandle {
  /**
   * Stops the strategy. This function need not clear the timers or close the datagram sockets of `env`:
   * discovery does that.
   */
  stop(): void | Promise<void>;
  /**
   * Discovery calls this function when the strategy has found a node that has just started, and at most once
   * a second for other nodes that are not connected. A strategy that sends the name of this node to others
   * sends it soon, because that node may not have found any node yet.
   *
   * A strategy that waits before it sends can call `isNeeded` after the wait. The result is false if enough
   * other nodes have answered in the meantime.
   */
  announce?(isNeeded?: () => boolean): void;
}

/**
 * What a strategy gets when it starts. After the strategy has ended, `found`, `gone` and `failed` do nothing.
 */
export interface StrategyContext {
  /** The node for which the strategy looks for others: its name, its port and its `creation`. */
  readonly self: SelfNode;
  /** The key of this strategy in the node's option `discovery`. */
  readonly topology: string;
  /**
   * Clock, randomness, sockets and DNS lookups. An error thrown in a callback of `env.clock` or
   * `env.datagrams` has the same effect as `failed`.
   */
  readonly env: Env;
  /**
   * Counts what happens: `telemetry.count('file.read')`. The counters are in `node.inspect()` and in the
   * metrics.
   */
  readonly telemetry: Telemetry;
  /** Writes lines to the log of the node: `logger.warn('discovery', text)`. */
  readonly logger: Logger;
  /** Reports a node. Discovery ignores this node's own name and nodes that are connected. */
  found(nodeName: string, whereabouts?: Whereabouts): void;
  /**
   * Reports that a node is no longer wanted. Discovery disconnects it, and does not retry it until it is
   * found again.
   */
  gone(nodeName: string): void;
  /**
   * Reports a node that runs, but that this strategy cannot use. `beamish top` shows it with the reason.
   * @param nodeName - `?@address` if only the address of its machine is known
   */
  ignored(nodeName: string, reason: string): void;
  /** The longest datagram to read, in bytes: `limits.datagramBytes`. */
  readonly datagramBytes: number;
  /** Returns the number of connected nodes. In a large cluster, a strategy can send less often. */
  connectedNodes(): number;
  /**
   * Returns the names and ports that a port mapper knows. The names have no `@` and no host.
   * Rejects if the port mapper does not answer.
   * @param host - the machine of the port mapper. By default, this machine
   */
  names(host?: string): Promise<readonly { readonly name: string; readonly port: number }[]>;
  /** As `names`, and calls `accepted` when the port mapper has accepted the connection. @internal */
  namesAt?(host: string, accepted: () => void): ReturnType<StrategyContext['names']>;
  /** Makes a node that is still starting await a lookup. @internal */
  firstLookup?(): FirstLookup;
  /** Asks the port mapper of a host whether one of its `names` is a hidden node. @internal */
  isHidden(name: string, host: string): Promise<boolean>;
  /** The cookies of the node, by which a database tells clusters apart. @internal */
  readonly cookies?: { all(): readonly string[]; readonly isConfigured: boolean } | undefined;
  /** Returns the connected nodes, each with the IP address of its connection. @internal */
  peers(): readonly { readonly name: string; readonly address: string }[];
  /**
   * Reports that the strategy cannot continue. Discovery stops it, and starts it again with a growing
   * backoff.
   */
  failed(error: unknown): void;
}

/** The node takes no keys while it awaits a first lookup. @internal */
export interface FirstLookup {
  isAwaited(): boolean;
  /** If the failure may pass, the node awaits the next attempt. */
  failed(error: unknown): void;
  answered(): void;
  /** Ends the lookup without an answer. From now on, the strategy has 2 seconds to find a node. */
  listens(): void;
}

/** This node, which looks for other nodes. */
export interface SelfNode {
  /** The full name: `shop@10.0.0.5`. */
  readonly name: string;
  /** TCP port where the node accepts connections, or 0 if it accepts none. */
  readonly port: number;
  /** Number that changes with each start of the node. */
  readonly creation: number;
}

/** What a strategy can know about a node besides its name. */
export interface Whereabouts {
  /** TCP port where the node accepts connections. @default the port mapper on the node's machine is asked */
  readonly port?: number;
  /** Address of that port. @default the part of the node's name after the `@` */
  readonly host?: string;
  /**
   * Whether `port` is always right, as in a configuration. Otherwise every second attempt asks the port
   * mapper. Without `creation`, the port may be that of a tunnel or a proxy, so no connection bypasses it.
   * @default false
   */
  readonly certain?: boolean;
  /**
   * The node's `SelfNode.creation`. If it has changed, the node has restarted, and is tried at once without a
   * backoff.
   */
  readonly creation?: number;
  /**
   * Address that sent the name. Each such address gets an equal share of the attempts to connect, so that no
   * address can block the others.
   */
  readonly from?: string;
  /** Whether `from` has answered a request of this node, so that nobody can have forged it. @internal */
  readonly wasAsked?: boolean;
  /** Other names of which one may be the real name of the node. They are tried in this order. @internal */
  readonly aliases?: readonly string[];
}

/**
 * A strategy with its own way to connect, for instance through a tunnel or after a check. The functions
 * correspond to `connect`, `disconnect` and `list_nodes` of libcluster.
 */
export interface Topology {
  /** The strategy that finds the nodes. */
  readonly strategy: Strategy;
  /**
   * Connects to a node. If it rejects or returns `false`, it is called again after a backoff. @default the
   * node connects
   */
  connect?(nodeName: string): unknown;
  /** Disconnects a node that is no longer wanted. @default the node disconnects */
  disconnect?(nodeName: string): unknown;
  /**
   * Returns the names of the nodes that are connected. It is called each time a strategy finds a name. If it
   * throws, the node's own connections count. @default the nodes that are connected to this node
   */
  listNodes?(): readonly string[];
}
