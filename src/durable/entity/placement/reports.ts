/** What a host reports to the coordinator each second, and what the coordinator answers. */

import type { EntityReport } from './holdings.ts';

export interface Report {
  readonly host: string;
  readonly creation: number;
  readonly number: number;
  readonly weight: number;
  readonly isLeaving: boolean;
  /** Whether the host wants only shards that are free, or whose host leaves. */
  readonly isStandby?: boolean | undefined;
  /** Whether the host's lease is over, because the host was paused or had no connection. */
  readonly isExpired: boolean;
  /**
   * The number of hosts that this host's last coordinator knew. When two parts of a split cluster connect,
   * the larger part keeps its processes.
   */
  readonly partSize: number;
  readonly coordinator: string;
  /**
   * When the coordinator sent the last heartbeat that this host knows of, on the clock of the coordinator.
   */
  readonly coordinatorMs: number;
  readonly neighbours: readonly string[];
  readonly entities: Readonly<Record<string, EntityReport>>;
  readonly table: string;
  /** Undefined until the host opens. */
  readonly part?: Part | undefined;
  /** Only if an entity has `onPartition: 'stop'`. */
  readonly vote?: Vote | undefined;
}

/** The hosts that report to one term of a coordinator (`term.ts`), each with its creation. */
export interface Roster {
  readonly term: string;
  /** Grows with each change, and when a host comes back. */
  readonly number: number;
  readonly hosts: Readonly<Record<string, number>>;
}

export interface Vote {
  /**
   * The roster that the host supports, and a time on the clock of the coordinator that is not after the vote.
   * Undefined unless the coordinator has answered the report before.
   */
  readonly cast?: { readonly term: string; readonly number: number; readonly atMs: number } | undefined;
  /** The other rosters that it has supported in the last 11 s. */
  readonly promises: readonly Roster[];
  /** The runs of hosts whose end it has noticed in that time. */
  readonly ended: readonly (readonly [name: string, creation: number, ageMs: number])[];
}

export interface TermAnswer extends Omit<Roster, 'hosts'> {
  /** Undefined if the vote was for this roster. */
  readonly hosts?: Roster['hosts'] | undefined;
  readonly atMs: number;
  /** For each entity of which the host may gain shards now: the shards that it holds from now on. */
  readonly confirmed: Readonly<Record<string, readonly number[]>>;
}

/**
 * The part of the cluster to which a host belongs. A new host is a part of its own until it joins others.
 * After a split, both parts keep the same `id`.
 */
export interface Part {
  readonly id: string;
  readonly ageMs: number;
}

/** `isConflict`: the other host has run the shard too. */
export interface Give {
  readonly entity: string;
  readonly shard: number;
  readonly to: string;
  readonly isConflict: boolean;
}

export interface Reply {
  /**
   * False if the host's lease was over, and it gets no new one yet. It must first give up shards that other
   * hosts own now, or the coordinator does not know yet what other hosts own.
   */
  readonly isAnswer: boolean;
  /**
   * For each entity: how long the host may run its processes, in milliseconds from the time of the host's
   * report.
   */
  readonly leases: Readonly<Record<string, number>>;
  readonly partSize: number;
  /** Undefined if no host that has opened has reported. */
  readonly part?: Part | undefined;
  readonly take: Readonly<Record<string, readonly number[]>>;
  readonly give: readonly Give[];
  /** Entities that no other host can take over. */
  readonly stay: readonly string[];
  /** Entities whose arbiter the host has lost, while other hosts reach it. It must give up their shards. */
  readonly evicted?: readonly string[] | undefined;
  /** The answer to a vote. */
  readonly quorum?: TermAnswer | undefined;
  /** Undefined if the host already has the current version. */
  readonly table: TableData | undefined;
}

/** Each number in `owners` is a position in `hosts`, or -1 if the shard has no owner. */
export interface TableData {
  readonly version: string;
  readonly entities: Readonly<
    Record<string, { readonly hosts: readonly string[]; readonly owners: readonly number[] }>
  >;
}
