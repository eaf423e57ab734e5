/**
 * What a storage must do to be an arbiter. It keeps a row for each run of a host, and the owner of each
 * shard. It needs no clock. `../../entity/placement/arbitration.ts` has the rules that hosts follow.
 */

/** How long handlers may start after a renewal was sent, unless the session has a longer lease. */
export const MIN_GRANT_MS = 2_000;
/** Every release deletes the row of a host after 11 s of silence, so no lease may be longer than this. */
export const MAX_GRANT_MS = 10_000;

/** How long a node stays out after it has seen a host of another cluster: long enough for that to restart. */
export const ABSENT_MS = 60_000;

/** How long to wait for a renewal. If one is lost, the next must come before others take over. */
export const renewalLimitMs = (leaseMs: number): number => Math.max(MIN_GRANT_MS, leaseMs / 2);

/** Numbers of shards, by the name of their entity. */
export type ShardLists = readonly (readonly [entity: string, shards: readonly number[]])[];

export interface HostInfo {
  readonly node: string;
  readonly creation: number;
  readonly port: number | undefined;
  /** The entities that the host keeps in this storage. Empty for a node that only wants to be found. */
  readonly entities: readonly string[];
}

export interface HostRow extends HostInfo {
  readonly run: string;
  /**
   * Replaces `port` if the last renewal was in another database, or before the server's start. The node may
   * belong to another cluster, so never join it. Use this port only to learn whether the node has ended.
   */
  readonly formerPort?: number | undefined;
  /** Of its last renewal. */
  readonly number: number;
  /** The length of its lease. @default MIN_GRANT_MS */
  readonly leaseMs?: number | undefined;
  /** Since its last renewal, on the clock of the arbiter. That clock may be wrong. */
  readonly ageMs?: number | undefined;
  /** Whether it shares a cookie with the node that asks. Undefined unless it has a configured cookie. */
  readonly sharesCookie?: boolean | undefined;
}

export interface OwnCookies {
  /** All cookies that the node has now. */
  all(): readonly string[];
  /** False if the cookie comes from a file, which may have been generated. Then the row does not show it. */
  readonly isConfigured: boolean;
}

/**
 * - `claim` takes those of the shards that have no owner.
 * - `release` frees those of the shards that the run owns.
 * - `evict` deletes each row that still has the given number, which frees its shards.
 */
export type Change =
  | { readonly type: 'claim' | 'release'; readonly shards: ShardLists }
  | { readonly type: 'evict'; readonly rows: readonly Pick<HostRow, 'run' | 'number'>[] };

/** One atomic step. It is refused unless the row's number is at least `after` and less than `number`. */
export interface Renewal {
  /** Unique among all runs of all hosts. */
  readonly run: string;
  readonly number: number;
  /** The number of the last renewal that was answered. With 0, a missing row is created. */
  readonly after: number;
  /** An earlier run of the same host, whose row is deleted. */
  readonly replaces?: string | undefined;
  readonly change?: Change | undefined;
  /**
   * Whether a missing row may be created (`../../entity/placement/admission.ts`). By default it is, unless a
   * row shares no cookie with the node.
   */
  readonly joins?: boolean | undefined;
}

export interface Renewed {
  /** All rows, the oldest first. */
  readonly hosts: readonly HostRow[];
  /** After `claim`: those of its shards that the run owns now. */
  readonly claimed: ShardLists;
  /** Set if the run has got no row, and so no lease. Nothing has changed. */
  readonly isOutside?: boolean | undefined;
  /** Why the host cannot load or save states, although it reaches the arbiter. */
  readonly problem?: string | undefined;
}

/** One host's connection to the arbiter. Its calls come one after the other. */
export interface Session {
  /** The length of the lease that a renewal gives. @default MIN_GRANT_MS */
  readonly leaseMs?: number;
  /** Rejects within a few seconds if there is no answer. The renewal may then still take effect. */
  renew(renewal: Renewal): Promise<Renewed | 'refused'>;
  /** Deletes the row of the run if it can, and closes the connection. */
  close(run: string): Promise<void>;
}

/** @param cookies - without them, the session gets a row whatever the cookies of the hosts are */
export type Arbiter = (host: HostInfo, cookies?: OwnCookies) => Session;
