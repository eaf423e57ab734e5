/**
 * What one host has of one entity: its shards, and the right to run their processes. Only the machines of
 * this folder add shards and extend leases. `../key/keys.ts` reads both before it opens a key.
 */

import { strict as assert } from 'node:assert';
import { codeFields } from './release.ts';
import type { EntityReport } from './reports.ts';

/**
 * What a host with an arbiter tells the coordinator.
 * - `able`: it has a lease, and is not on the smaller side of a split. `steady`: and it has reached the
 *   arbiter for as long as it takes to delete the row of a silent host.
 * - `barred`: it takes no shards. `lost`: and it has not reached the arbiter for that long.
 *
 * Without an arbiter, a host is `barred` until it has joined the earlier hosts of its storage, and has no
 * standing otherwise.
 */
export type Standing = NonNullable<EntityReport['standing']>;

export const isBarred = (standing: Standing | undefined): boolean =>
  standing === 'barred' || standing === 'lost';

/** The place of a host in the quorum of one entity. `voter.ts` keeps it. */
export interface Seat {
  readonly members: number;
  /** The shards that a coordinator has confirmed. Only their keys may start. */
  readonly held: Set<number>;
  /**
   * - `new`: the host has just started, and may have forgotten promises. `admitted`: those no longer matter.
   * - `veteran`: its first lease is older than any promise, so the cluster is not starting.
   */
  tenure: NonNullable<EntityReport['quorum']>['tenure'];
  firstLeaseMs: number;
}

/** What running steps mean for the moves of a host (`../host/moves/steps.ts`). */
export type StepsReport = Pick<EntityReport, 'busy' | 'pausing'>;

/** The shards of one entity in the table of an arbiter. */
export interface Claims {
  /** Certainly ours. */
  readonly held: Set<number>;
  /** The held shards, and the shards whose claim or release has had no answer. */
  readonly possible: Set<number>;
  /** Asked for since anything has last changed. */
  readonly tried: Set<number>;
}

export class Holdings {
  readonly shards: number;
  readonly owned = new Set<number>();
  /** Shards on their way to another host. Calls to their keys wait, unless a process still runs here. */
  readonly giving = new Map<number, string>();
  /** The shards in `giving` that this host has lost in a conflict. Only `moves.ts` changes the two. */
  readonly losing = new Set<number>();
  /** Ended moves that the coordinator does not know yet. Only append: a reply removes them by count. */
  given: (readonly [shard: number, to: string])[] = [];
  /** Shards of which this host has refused a key, because newer code has stored it. */
  readonly unreadable = new Set<number>();
  /** When the lease ends, on the clock `upkeep`. */
  leaseMs = Number.NEGATIVE_INFINITY;
  /** The same on the wall clock, which goes on while the machine is suspended. Only an arbiter sets it. */
  leaseWallMs = Number.POSITIVE_INFINITY;
  /** Undefined unless the storage is an arbiter. Then the lease comes from there. */
  readonly claims: Claims | undefined;
  standing: Standing | undefined;
  /** Whether the host takes no shards and opens no key, because it may have the wrong storage. */
  isHeldBack = false;
  /** The option `version` of the entity. New code may change it. */
  version: number;
  /** Only with `onPartition: 'stop'`, and without an arbiter. */
  readonly seat: Seat | undefined;

  constructor(
    { shards, version, members }: Pick<EntityReport, 'shards' | 'members' | 'version'>,
    hasArbiter = false,
  ) {
    this.shards = shards;
    this.version = version;
    this.seat =
      hasArbiter || members === undefined
        ? undefined
        : { members, held: new Set(), tenure: 'new', firstLeaseMs: Number.POSITIVE_INFINITY };
    this.claims = hasArbiter ? { held: new Set(), possible: new Set(), tried: new Set() } : undefined;
    this.standing = hasArbiter ? 'barred' : undefined;
  }

  /** Whether the coordinator has proposed this host for the shard, and no other host has taken it over. */
  has(shard: number): boolean {
    return this.owned.has(shard) || this.giving.has(shard);
  }

  /** The shards that must be released at the arbiter. */
  unwanted(): Set<number> {
    const { claims } = this;
    assert(claims !== undefined, 'only an entity with an arbiter has claims to release');
    assert(claims.held.size <= claims.possible.size, 'the possible claims include the held ones');
    return new Set([...claims.possible].filter((shard) => !this.has(shard)));
  }

  /** Call `Voter.vote` first. A value that changes often would keep each report from being a short one. */
  report({ busy = [], pausing = [] }: StepsReport = {}): EntityReport {
    const { seat } = this;
    const standing = this.isHeldBack && !isBarred(this.standing) ? 'barred' : this.standing;
    // A term would confirm an unlisted shard to a second host.
    if (seat !== undefined)
      for (const shard of seat.held) assert(this.has(shard), 'a report lists each shard that its host holds');
    const awaited = seat && [...this.owned, ...this.giving.keys()].filter((shard) => !seat.held.has(shard));
    return {
      shards: this.shards,
      ...codeFields(this.version),
      members: seat?.members,
      ...(awaited && { quorum: { tenure: seat.tenure, awaited } }),
      ...(standing && { standing }),
      ...(this.unreadable.size > 0 && { unreadable: [...this.unreadable] }),
      ...(busy.length > 0 && { busy }),
      ...(pausing.length > 0 && { pausing }),
      owned: [...this.owned],
      giving: [...this.giving],
      ...(this.losing.size > 0 && { losing: [...this.losing] }),
      // A copy, because moves that end while the report is sent belong to the next report.
      given: [...this.given],
    };
  }
}
