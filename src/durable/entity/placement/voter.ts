/**
 * A host's part in the quorum of entities with `onPartition: 'stop'`: its votes and promises, and which
 * shards it holds. `term.ts` tells the protocol. The host machine calls `lapse` before each `vote` and each
 * `answered`.
 */

import { strict as assert } from 'node:assert';
import { LEASE_MS, LOST_MS } from './failure-detector.ts';
import type { Holdings, Seat } from './holdings.ts';
import type { Reply, Roster, Vote } from './reports.ts';

function assertNoGap({ leaseMs }: Holdings, { members, held }: Seat, nowMs: number): void {
  const hasGap = members !== 1 && nowMs >= leaseMs;
  assert(!hasGap || held.size === 0, 'a host holds no shard after a gap in its lease');
}

export class Voter {
  private readonly entities: ReadonlyMap<string, Holdings>;
  private readonly startMs: number;
  /** The last answer of a term: its time on the clock of the coordinator, and its arrival on ours. */
  private last:
    | {
        readonly coordinator: string;
        readonly roster: Roster;
        readonly atMs: number;
        readonly arrivedMs: number;
      }
    | undefined;
  /** Each answer allows one vote. Votes for a lost coordinator would only prolong the wait for its shards. */
  private mayVote = false;
  /** For each term: the roster of our last vote. */
  private readonly promises = new Map<string, { readonly roster: Roster; readonly castMs: number }>();
  private readonly ended = new Map<string, { readonly creation: number; readonly atMs: number }>();
  /** Entities without a lease because too few hosts are connected, each with the time when this began. */
  private readonly refusedMs = new Map<string, number>();

  constructor(entities: ReadonlyMap<string, Holdings>, nowMs: number) {
    this.entities = entities;
    this.startMs = nowMs;
  }

  private seats(): (readonly [entity: string, holdings: Holdings, seat: Seat])[] {
    return [...this.entities].flatMap(([entity, holdings]) =>
      holdings.seat === undefined ? [] : [[entity, holdings, holdings.seat] as const],
    );
  }

  /** This run of a host holds no shards any more. */
  hasEnded(name: string, creation: number | undefined, nowMs: number): void {
    if (creation !== undefined && this.last !== undefined) this.ended.set(name, { creation, atMs: nowMs });
  }

  /**
   * Gives up the shards whose lease has had a gap, because other hosts may have run them. Returns the
   * entities whose processes must stop.
   */
  lapse(nowMs: number): string[] {
    return this.seats().flatMap(([entity, { leaseMs, owned }, { members, held }]) => {
      // The only member loses nothing in a pause.
      if (nowMs < leaseMs || held.size === 0 || members === 1) return [];
      held.clear();
      owned.clear();
      return [entity];
    });
  }

  /**
   * Returns the vote for the next report, or undefined if no entity needs a quorum. Call this after `lapse`
   * and before `Holdings.report`, because it also stops holding the shards that the host has given away.
   */
  vote(coordinator: string, nowMs: number): Vote | undefined {
    const seats = this.seats();
    if (seats.length === 0) return undefined;
    for (const [, holdings, seat] of seats) {
      assertNoGap(holdings, seat, nowMs);
      assert(seat.held.size === 0 || seat.tenure !== 'new', 'a host that holds shards is no longer new');
      for (const shard of seat.held) if (!holdings.has(shard)) seat.held.delete(shard);
      if (nowMs - seat.firstLeaseMs > LOST_MS) seat.tenure = 'veteran';
      else if (nowMs - this.startMs > LOST_MS) seat.tenure = 'admitted';
    }
    const { promises, ended } = this;
    for (const [term, { castMs }] of promises) if (nowMs - castMs > LOST_MS) promises.delete(term);
    for (const [name, { atMs }] of ended) if (nowMs - atMs > LOST_MS) ended.delete(name);
    assert(!this.mayVote || this.last !== undefined, 'only the answer of a term allows a vote');
    const last = this.mayVote && this.last?.coordinator === coordinator ? this.last : undefined;
    this.mayVote = false;
    const earlier = [...promises.values()].filter(({ roster }) => roster.term !== last?.roster.term);
    if (last !== undefined) promises.set(last.roster.term, { roster: last.roster, castMs: nowMs });
    return {
      cast: last && {
        term: last.roster.term,
        number: last.roster.number,
        // The clock of the coordinator may be slower than ours by a tenth.
        atMs: last.atMs + (nowMs - last.arrivedMs) * 0.9,
      },
      promises: earlier.map(({ roster }) => roster),
      ended: [...ended].map(([name, { creation, atMs }]) => [name, creation, nowMs - atMs]),
    };
  }

  /**
   * Records the roster and the confirmed shards of an answer. Call this after `lapse`, and before the answer
   * extends the lease, because the new lease would hide a gap.
   */
  answered(coordinator: string, { quorum, leases }: Reply, nowMs: number): void {
    if (quorum !== undefined) {
      const { term, number, hosts = this.last?.roster.hosts ?? {}, atMs } = quorum;
      this.last = { coordinator, roster: { term, number, hosts }, atMs, arrivedMs: nowMs };
      this.mayVote = true;
    }
    for (const [entity, holdings, seat] of this.seats()) {
      assertNoGap(holdings, seat, nowMs);
      if (leases[entity] === undefined) continue;
      seat.firstLeaseMs = Math.min(seat.firstLeaseMs, nowMs);
      const shards = quorum?.confirmed[entity];
      if (shards === undefined) continue;
      for (const shard of shards) seat.held.add(shard);
      if (seat.tenure === 'new') seat.tenure = 'admitted';
    }
  }

  /** Comes for each answer. A short time without a lease is normal while nodes start or reconnect. */
  lacksQuorum(entity: string, { leases, partSize }: Reply, nowMs: number): boolean {
    const members = this.entities.get(entity)!.seat?.members;
    // If another entity gets a lease and this entity does not, too few hosts are connected.
    const isRefused =
      members !== undefined &&
      leases[entity] === undefined &&
      (Object.keys(leases).length > 0 || 2 * partSize <= members);
    if (!isRefused) this.refusedMs.delete(entity);
    else if (!this.refusedMs.has(entity)) this.refusedMs.set(entity, nowMs);
    return isRefused && nowMs - this.refusedMs.get(entity)! > LEASE_MS;
  }
}
