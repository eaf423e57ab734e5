/** The answer of `node.inspect()`. */

import { type PeerInfo, peerInfo } from './core/cluster/node-events.ts';
import type { EntitiesSnapshot } from './durable/entity/operations/entity-view.ts';
import type { Runtime } from './runtime.ts';

/** The state of a node as plain data, from `node.inspect()`. It contains no secrets. */
export interface NodeSnapshot {
  /** The name of the node, `name@host`. */
  readonly name: string;
  /** Number that differs after each start of the node. */
  readonly creation: number;
  /** Whether the node is hidden: see the option `hidden`. */
  readonly hidden: boolean;
  /** The TCP port where the node accepts connections. Undefined if it accepts none. */
  readonly port: number | undefined;
  /**
   * `role`: `owner` if this node runs the port mapper, `guest` if it is registered with another one, `none`
   * if it is not registered.
   */
  readonly epmd: { readonly mode: string; readonly port: number; readonly role: string };
  /** The connections to other nodes. */
  readonly connections: readonly (PeerInfo & {
    /** Whether this node has opened the connection. */
    readonly outgoing: boolean;
    /** The address and port of the other side. */
    readonly address: string;
    /**
     * The format of messages: `msgpack` between two Beamish nodes, unless one of them has `payload: 'etf'`.
     */
    readonly payload: 'msgpack' | 'etf';
    /** Whether the connection uses TLS. */
    readonly encrypted: boolean;
    /** How many bytes have arrived. */
    readonly readBytes: number;
    /** How many bytes wait to be sent, because the other side reads too slowly. */
    readonly unsentBytes: number;
    /** How many bytes were sent. */
    readonly writtenBytes: number;
    /** How many times bytes were given to the operating system. Many small messages share one write. */
    readonly writes: number;
    /** How many messages have arrived. */
    readonly received: number;
  })[];
  /**
   * `held`: how many found nodes discovery remembers. `trying`: to how many of them this node is connecting
   * now.
   */
  readonly discovery: { readonly held: number; readonly trying: number } | undefined;
  /** The entities that this node hosts, and the latest moves of their keys to this node. */
  readonly entities: EntitiesSnapshot;
  /** How many processes run. */
  readonly processes: number;
  /** All local names. */
  readonly registered: readonly string[];
  /** How often each event has happened since the start of the node, by the name of the event. */
  readonly counters: Readonly<Record<string, number>>;
}

/** @internal */
export function snapshotOf(runtime: Runtime): NodeSnapshot {
  const { hidden, epmd } = runtime.options;
  return {
    name: runtime.name,
    creation: runtime.creation,
    hidden,
    port: runtime.port,
    epmd: { mode: epmd.mode, port: epmd.port, role: runtime.ports.epmd.role },
    connections: [...runtime.connections.all()].map((connection) => ({
      ...peerInfo(connection),
      outgoing: connection.outgoing,
      address: connection.remoteAddress,
      payload: connection.payload,
      encrypted: connection.isEncrypted,
      ...connection.stats,
      received: runtime.inbound.get(connection)?.received ?? 0,
    })),
    discovery: runtime.discovery?.state,
    entities: runtime.entities.view.snapshot(),
    processes: runtime.processes.count,
    registered: runtime.processes.registered(),
    counters: runtime.telemetry.counters(),
  };
}
