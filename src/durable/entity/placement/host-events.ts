/** What happens to a host, and what it does: the events and actions of `host-machine.ts`. */

import type { Traffic } from './backlogs.ts';
import type { Beat } from './failure-detector.ts';
import type { StepsReport } from './holdings.ts';
import type { DECLARED, PeerState } from './peer-states.ts';
import type { Give, Reply, Report, TableData } from './reports.ts';

/**
 * A reason to expect another host:
 * - a node whose handshake has not ended. Discovery has found it, a peer has named it, or it connects to us.
 * - a peer that has not named the members of its cluster yet. The entry stands for those members, which
 *   may not exist, so its `isAlive` is false.
 */
export interface MissingHost {
  /** Empty if the node has not said its name yet. */
  readonly name: string;
  /** Whether the node has sent a datagram, accepted a connection or begun a handshake, and not failed. */
  readonly isAlive: boolean;
  /** Whether it is alive, and an attempt to connect is under way. */
  readonly isConnecting: boolean;
}

/** What the machine can ask during a step. None of these functions may begin another step. */
export interface Around {
  readonly nowMs: number;
  readonly wallMs: number;
  /** Whether the node searches for other nodes by itself. */
  readonly hasDiscovery: boolean;
  /** The connected Beamish nodes. */
  peers(): readonly string[];
  missing(): readonly MissingHost[];
  /** Undefined unless the node is connected. */
  traffic?(node: string): Traffic | undefined;
  /** The version of the table of owners that this node has. */
  table(): string;
  steps?(entity: string): StepsReport;
  /** Returns those of the shards whose new keys still need them (`../host/storage/unsaved-keys.ts`). */
  prepareRelease?(entity: string, shards: ReadonlySet<number>): Iterable<number>;
}

/** Shards that go to another host together. `isConflict`: the other host has run them too. */
export interface Group {
  readonly entity: string;
  readonly shards: readonly number[];
  readonly to: string;
  readonly isConflict: boolean;
}

export type HostEvent =
  /** Comes often until `open`, so that a long wait for discovery does not look like a pause. */
  | { readonly type: 'awake' }
  /** Discovery has had time to find other nodes. */
  | { readonly type: 'open' }
  /** Comes once a second. */
  | { readonly type: 'tick' }
  /** `state` is what the node has declared in the handshake. */
  | { readonly type: 'nodeup'; readonly node: string; readonly creation: number; readonly state: PeerState }
  | { readonly type: 'nodedown'; readonly node: string }
  /** The answer to the action `probe`. */
  | { readonly type: 'probed'; readonly node: string; readonly creation: number; readonly hasEnded: boolean }
  | { readonly type: 'beat'; readonly beat: Beat }
  /** A heartbeat of a host that has not proven that it shares the storage, or is refused. */
  | {
      readonly type: 'uncounted';
      readonly node: string;
      readonly port: number | undefined;
      readonly isRefused: boolean;
    }
  /** See `Holdings.isHeldBack`. */
  | { readonly type: 'held back' }
  /** These entities have run no key. They are held back, and give up their shards. */
  | { readonly type: 'suspended'; readonly entities: readonly string[] }
  /** From now on, only the entities in `except` are held back. */
  | { readonly type: 'released'; readonly except: readonly string[] }
  /** The action `declare` of another node, or its answer to `ask`. */
  | {
      readonly type: 'declared';
      readonly node: string;
      readonly state: PeerState;
      readonly port?: number | undefined;
    }
  | { readonly type: 'report' }
  | { readonly type: 'report all' }
  /** Another host reports, or passes a report on. The action `answer` with the same `id` answers it. */
  | { readonly type: 'reported'; readonly report: Report; readonly hops: number; readonly id: number }
  /** The coordinator has answered our own report, or has not. */
  | { readonly type: 'replied'; readonly reply: Reply | undefined }
  /** The driver has found out which of the ordered moves would lose no state. */
  | { readonly type: 'move'; readonly orders: readonly Give[] }
  /** The other host has taken some of the shards. */
  | { readonly type: 'moved'; readonly group: Group; readonly taken: readonly number[] }
  /** All ordered moves have ended. */
  | { readonly type: 'moves over'; readonly hasMoved: boolean }
  /** Another host gives shards to this one. The action `taken` answers it. */
  | { readonly type: 'take'; readonly group: Omit<Group, 'to'>; readonly heardMs: number }
  /** Another host stops. It has given all its shards away, unless its time was too short. */
  | { readonly type: 'left'; readonly node: string; readonly hasShards?: boolean }
  /** A host is barred from an entity's shards while an earlier host of that storage is not joined. */
  | { readonly type: 'barred' | 'admitted'; readonly entity: string }
  | { readonly type: 'leave' | 'stop' };

export type HostAction =
  | { readonly type: 'beat'; readonly to: readonly string[]; readonly beat: Beat }
  | { readonly type: 'report now'; readonly to: readonly string[] }
  | { readonly type: 'declare'; readonly to: readonly string[]; readonly state: (typeof DECLARED)[number] }
  /** Asks whether the program of a lost node has ended. */
  | {
      readonly type: 'probe';
      readonly node: string;
      readonly creation: number;
      readonly port: number;
      /** The node may be of another cluster. Report only its end, because hosts connect to living nodes. */
      readonly mayBeForeign?: boolean;
    }
  /** Replaces a connection through which nothing arrives. */
  | { readonly type: 'renew connection'; readonly node: string }
  /** Discovery ignores connected nodes, so it would not answer the next start of a node that has ended. */
  | { readonly type: 'close connection'; readonly node: string }
  /** Sends a report towards the coordinator. Our own has no `id`, and needs exactly one `replied`. */
  | {
      readonly type: 'send report';
      readonly to: string;
      readonly report: Report;
      readonly hops: number;
      readonly id: number | undefined;
    }
  | { readonly type: 'answer'; readonly id: number; readonly reply: Reply | undefined }
  /** Sends the event `report all` after this time. */
  | { readonly type: 'settle'; readonly afterMs: number }
  /** Shards that had no owner belong to this host. */
  | { readonly type: 'got'; readonly entity: string; readonly shards: readonly number[] }
  /** `wasOver`: other hosts may have run the shards since the last lease. */
  | { readonly type: 'lease'; readonly entity: string; readonly wasOver: boolean }
  /** The host may no longer run the entity, so its processes must end before their lease does. */
  | { readonly type: 'stop processes'; readonly entity: string }
  /** For longer than a lease, too few hosts have been connected for the entity. */
  | { readonly type: 'too few'; readonly entity: string }
  /** Other hosts have deleted the row of this one at the arbiter of the entity. */
  | { readonly type: 'evicted'; readonly entity: string }
  /** Answer with `move`, then with `moved` for each action `give`, and at last with `moves over`. */
  | { readonly type: 'order moves'; readonly orders: readonly Give[] }
  /** If this host leaves, it may have given all its shards away by now. */
  | { readonly type: 'check end' }
  | { readonly type: 'give'; readonly group: Group }
  | { readonly type: 'taken'; readonly shards: readonly number[] }
  /** After a split, other hosts may have saved newer states. */
  | { readonly type: 'check states' }
  | { readonly type: 'table'; readonly table: TableData }
  | { readonly type: 'drop owner'; readonly node: string }
  /** Messages that wait for an owner may have one now. */
  | { readonly type: 'retry messages' }
  | { readonly type: 'coordinator'; readonly name: string };
