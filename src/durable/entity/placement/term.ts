/**
 * The quorum of entities with `onPartition: 'stop'`, as one coordinator counts it. A *term* lasts from when a
 * host becomes coordinator until it follows another one, pauses or ends. `voter.ts` is the side of the hosts.
 *
 * For these entities, the rest of the coordinator only proposes owners, as it does with an arbiter. A host
 * runs a shard only if it *holds* it: a term has confirmed it, and the host's lease has had no gap since.
 *
 * **Votes.** The answers of a term contain its *roster*: the hosts that have reported in the last 11 s. The
 * next report is a vote: "these hosts may have leases for 10 s from now". The voter keeps that *promise* for
 * 11 s, and tells it to each other term that it reports to. That term *closes* the promise when all hosts of
 * it have voted there since, or have ended. A voter's report that casts no vote here is an *arrival*, because
 * it may have voted elsewhere. Each arrival makes a new roster.
 *
 * **The rule.** A host has a right only while a majority of votes supports that right, and for 10 s from the
 * oldest of these votes. Each vote supports each right, unless one of these cases applies (`Objection`):
 *
 * | case | the vote | it supports no |
 * |---|---|---|
 * | `early roster` | is for a roster that lacks the host or the coordinator | lease or confirmation |
 * | `new voter` | is from a host that has restarted, and so has forgotten its promises | lease or confirmation |
 * | `promised away` | has an open promise to a roster that lacks the host | lease or confirmation |
 * | `unclear` | has any open promise, or is for a roster with a host that has dropped out | confirmation |
 *
 * An `unclear` vote still supports a lease, so the hosts keep their shards when their coordinator is lost.
 * A voter is `new` for 11 s, or until a majority could confirm shards to it. `trustsNew` has the two cases
 * in which its vote counts earlier.
 *
 * **A confirmation** has three more conditions: the host's own vote is not `unclear`, the whole roster has
 * voted since the last arrival (`isSettled`), and no other host of the roster holds the shard (`unheld`).
 *
 * **Why no two hosts run a shard.** Suppose that term T confirms a shard to host G, while host H has a lease.
 *
 * 1. G has not ended or left, because such a host takes no shards. G has not voted elsewhere since the last
 *    arrival, because only the report after an answer is a vote.
 * 2. The promises on which T relies all have G in their rosters. By step 1, no other term has closed them.
 *    (The argument needs G, and not T's own node. That node may report late, and it counts as ended before
 *    its drain is over.)
 * 3. If H is in T's roster, T knows all shards that H holds. H has voted for T in the last 10 s, and while
 *    that promise is open, no other term confirms a shard to H.
 * 4. H cannot be missing from T's roster. Its lease would be from another term U, so some host would have
 *    voted in the majorities of both terms. If that host voted for U first, T has closed the promise to U, so
 *    H is in T's roster or has ended. If it voted for T first, U has counted the vote only because the
 *    promise to T has H, so H is in T's roster too.
 *
 * The assertions here, in `voter.ts` and in `holdings.ts` check the parts of this argument that one node can
 * see. No report or answer may make one of them fail, because that ends the program.
 *
 * **The argument assumes four things.** If one fails, two hosts can run a shard for up to a lease.
 * - *Memory*: a majority that looks like a starting cluster reaches a host that remembers the votes of each
 *   restarted voter.
 * - *Size*: at most `members` hosts vote. Otherwise two majorities need not have a host in common.
 * - *Ports*: the port of a running host does not refuse connections. Otherwise the host seems to have ended.
 * - *Order*: no late report from before a host's restart knows a later heartbeat than the restarted host.
 *   That would need a relay between that host and the coordinator, or a restart of the coordinator too.
 */

import { strict as assert } from 'node:assert';
import { BEAT_MS, LEASE_MS, LOST_MS } from './failure-detector.ts';
import { hasDroppedOut } from './members.ts';
import type { Reply, Report, Roster } from './reports.ts';

/** What a host may do with one entity. */
export interface Rights {
  /** From now on. Not above 0 without a majority. */
  readonly leaseMs: number;
  /** Whether shards can be confirmed to it. */
  readonly mayGain: boolean;
}

/** Why a vote does not support a right of a host. See the table above. */
type Objection = 'early roster' | 'new voter' | 'promised away' | 'unclear';

/** The last report of one host of the roster. */
interface Entry {
  readonly report: Report;
  readonly arrivedMs: number;
  /** The number of the first roster that has this run of the host. */
  readonly joined: number;
  /** The number of the roster for which it has voted. */
  readonly number: number;
  /** The vote was cast at this time or later. Negative infinity if the report is no vote. */
  readonly castMs: number;
  /** For each entity, the shards that the answer has confirmed. */
  readonly confirmed: Map<string, readonly number[]>;
  /** For each entity, what the answer could not give. */
  readonly lacks: Map<string, 'lease' | 'right to gain' | 'shards'>;
  /** Whether it was asked to report again. */
  isAsked: boolean;
}

const runOf = (name: string, creation: number): string => `${name} ${creation}`;
const keyOf = ({ term, number }: Roster): string => `${term} ${number}`;
const isRecent = ({ castMs }: Entry, nowMs: number): boolean => nowMs - castMs < LEASE_MS;
const isNew = ({ report }: Entry, entity: string): boolean =>
  report.entities[entity]!.quorum?.tenure === 'new';

/** What is left of the lease that the newest majority of these votes gives. */
function leaseBy(votes: readonly Entry[], members: number, nowMs: number): number {
  const majorityMs = votes.map(({ castMs }) => castMs).sort((one, other) => other - one)[members >> 1];
  return majorityMs === undefined ? 0 : Math.max(0, majorityMs + LEASE_MS - nowMs);
}

export class Term {
  private readonly id: string;
  /** The coordinator. */
  private readonly node: string;
  private readonly entries = new Map<string, Entry>();
  /** Of the current roster. */
  private number = 0;
  /** The number of the first roster without the last host that has dropped out and may still run. */
  private dropped = 0;
  /** The number of the roster that the last arrival has made. */
  private lastArrival = 0;
  /** The runs of hosts that have ended, each with the time when that was noticed. */
  private readonly ended = new Map<string, number>();
  /** The promises to other terms that the votes mention, each with the time of the first mention. */
  private promises = new Map<string, { readonly sinceMs: number; readonly isClosed: boolean }>();

  constructor(id: string, node: string) {
    this.id = id;
    this.node = node;
  }

  // ---- The roster and the promises ----

  /** Updates the roster and the promises. Call this for each report, before the other methods. */
  receive(report: Report, nowMs: number): void {
    for (const [name, creation, ageMs] of report.vote?.ended ?? [])
      this.ended.set(runOf(name, creation), nowMs - ageMs);
    for (const [name, { report, arrivedMs }] of this.entries)
      if (this.isOver(report, arrivedMs)) this.remove(name);
      else if (hasDroppedOut(arrivedMs, nowMs)) this.dropped = this.remove(name);
    for (const [run, atMs] of this.ended) if (nowMs - atMs > LOST_MS) this.ended.delete(run);
    if (!this.isOver(report, nowMs)) this.record(report, nowMs);
    // Remove the old entry of this run, or `answer` would repeat the answer to an earlier report.
    else if (this.entries.get(report.host)?.report.creation === report.creation) this.remove(report.host);
    this.closePromises(nowMs);
    const recorded = this.entries.get(report.host)?.report;
    assert(
      recorded === report || recorded?.creation !== report.creation,
      'the roster keeps no earlier report of the run that has just reported',
    );
  }

  /**
   * Whether the run that sent this report has ended. A report that arrives after the supposed end shows that
   * the host still runs, unless the host is leaving. The coordinator's own run is never over: it coordinates
   * until its drain ends, and no vote counts for a roster without the coordinator.
   */
  private isOver({ host, creation, isLeaving }: Report, arrivedMs: number): boolean {
    const endedMs = this.ended.get(runOf(host, creation));
    return endedMs !== undefined && host !== this.node && (isLeaving || arrivedMs < endedMs);
  }

  /** Returns the number of the new roster. */
  private remove(name: string): number {
    assert(this.entries.has(name), 'only a host of the roster can be removed from it');
    this.entries.delete(name);
    this.number += 1;
    return this.number;
  }

  private record(report: Report, nowMs: number): void {
    const { host, creation, vote } = report;
    const before = this.entries.get(host);
    const isKnown = before?.report.creation === creation;
    if (!isKnown || (vote !== undefined && vote.cast?.term !== this.id)) {
      this.number += 1;
      this.lastArrival = this.number;
    }
    const joined = isKnown ? before.joined : this.number;
    assert(joined <= this.lastArrival, 'each host has joined the roster by the last arrival');
    const { number, atMs } = this.castIn(report);
    this.entries.set(host, {
      report,
      arrivedMs: nowMs,
      joined,
      number,
      castMs: number >= joined ? Math.min(atMs, nowMs) : Number.NEGATIVE_INFINITY,
      confirmed: new Map(),
      lacks: new Map(),
      isAsked: false,
    });
  }

  /** The roster that a report votes for, and when. No roster has the number 0. */
  private castIn({ vote, coordinatorMs }: Report): { readonly number: number; readonly atMs: number } {
    // A host without such entities supports the coordinator that it hears.
    if (vote === undefined) return { number: Number.POSITIVE_INFINITY, atMs: coordinatorMs };
    return vote.cast?.term === this.id ? vote.cast : { number: 0, atMs: 0 };
  }

  private promisesOf({ report }: Entry): readonly Roster[] {
    return report.vote?.promises.filter(({ term }) => term !== this.id) ?? [];
  }

  private closePromises(nowMs: number): void {
    const before = this.promises;
    this.promises = new Map();
    for (const entry of this.entries.values())
      for (const promise of this.promisesOf(entry)) {
        const key = keyOf(promise);
        if (this.promises.has(key)) continue;
        const sinceMs = before.get(key)?.sinceMs ?? nowMs;
        const isClosed = Object.entries(promise.hosts).every(
          ([name, creation]) =>
            this.ended.has(runOf(name, creation)) ||
            (this.entries.get(name)?.castMs ?? Number.NEGATIVE_INFINITY) >= sinceMs,
        );
        this.promises.set(key, { sinceMs, isClosed });
      }
  }

  /** The promises to other terms that are not closed. */
  private openPromises(entry: Entry): Roster[] {
    return this.promisesOf(entry).filter((promise) => {
      const known = this.promises.get(keyOf(promise));
      assert(known !== undefined, 'a term tracks each promise that a host of its roster has made');
      return !known.isClosed;
    });
  }

  // ---- The rule ----

  /** Returns the rights for the answer to the host's report, and notes what it lacks for `due`. */
  rights(host: string, entity: string, nowMs: number): Rights {
    const entry = this.entries.get(host);
    if (entry === undefined) return { leaseMs: 0, mayGain: false };
    const rights = this.rightsOf(entry, entity, nowMs);
    assert(
      !rights.mayGain || rights.leaseMs > BEAT_MS,
      'a host that may gain shards has a lease to run them',
    );
    if (!rights.mayGain) entry.lacks.set(entity, rights.leaseMs > BEAT_MS ? 'right to gain' : 'lease');
    return rights;
  }

  private rightsOf(entry: Entry, entity: string, nowMs: number): Rights {
    const members = entry.report.entities[entity]!.members!;
    const voters = [...this.entries.values()].filter(({ report }) => Object.hasOwn(report.entities, entity));
    const trustsNew = this.trustsNew(voters, entity, members, nowMs);
    const objections = voters.map((voter) =>
      this.objection(voter, entry, !trustsNew && isNew(voter, entity)),
    );
    const forLease = voters.filter((_, at) => objections[at] === undefined || objections[at] === 'unclear');
    const forShards = voters.filter((_, at) => objections[at] === undefined);
    const leaseMs = leaseBy(forLease, members, nowMs);
    assert(leaseMs === 0 || forLease.length > members >> 1, 'a lease needs the votes of a majority');
    // A host stops its processes in the last second of a lease.
    const hasMajority = leaseBy(forShards, members, nowMs) > BEAT_MS;
    return { leaseMs, mayGain: hasMajority && this.isClear(entry) && this.isSettled(nowMs) };
  }

  /** Returns the first case in which the vote does not support a right of the host. */
  private objection(vote: Entry, { report, joined }: Entry, isDistrusted: boolean): Objection | undefined {
    const coordinatorJoined = this.entries.get(this.node)?.joined ?? Number.POSITIVE_INFINITY;
    if (vote.number < Math.max(joined, coordinatorJoined)) return 'early roster';
    if (isDistrusted) return 'new voter';
    const lacksHost = ({ hosts }: Roster): boolean => hosts[report.host] !== report.creation;
    if (this.openPromises(vote).some(lacksHost)) return 'promised away';
    return this.isClear(vote) ? undefined : 'unclear';
  }

  /** Whether the votes of `new` voters count. */
  private trustsNew(voters: readonly Entry[], entity: string, members: number, nowMs: number): boolean {
    // No voter has been in a quorum for 11 s. That is how each cluster starts.
    if (voters.every(({ report }) => report.entities[entity]!.quorum?.tenure !== 'veteran')) return true;
    // Or all `members` have voted for a roster with the new voters.
    const joined = Math.max(0, ...voters.map((voter) => (isNew(voter, entity) ? voter.joined : 0)));
    const admits = (vote: Entry): boolean =>
      vote.number >= joined && isRecent(vote, nowMs) && this.isClear(vote);
    return voters.filter(admits).length >= members;
  }

  /** The promise of an older vote may be closed or over, so its host may have gained shards elsewhere. */
  private isSettled(nowMs: number): boolean {
    return this.entries.values().every((vote) => vote.number >= this.lastArrival && isRecent(vote, nowMs));
  }

  /** Whether the host's votes allow no lease to a host outside of the current roster. */
  private isClear(entry: Entry): boolean {
    return entry.number >= this.dropped && this.openPromises(entry).length === 0;
  }

  /**
   * Confirms the shards that a host awaits or gets now, except those that another host holds. Call this only
   * if `rights` has just returned `mayGain`.
   */
  confirm(host: string, entity: string, granted: readonly number[]): void {
    const entry = this.entries.get(host);
    assert(entry !== undefined, 'only a host of the roster gains shards');
    assert(entry.number >= this.lastArrival, 'a host that gains shards has voted since the last arrival');
    assert(entry.number >= this.dropped, 'a host that gains shards supports no host that has dropped out');
    assert(
      this.openPromises(entry).length === 0,
      'a host that gains shards has no open promise to another term',
    );
    const wanted = [...(entry.report.entities[entity]!.quorum?.awaited ?? []), ...granted];
    const shards = this.unheld(entry, entity, wanted);
    entry.confirmed.set(entity, shards);
    if (shards.length < wanted.length) entry.lacks.set(entity, 'shards');
  }

  private unheld(entry: Entry, entity: string, wanted: readonly number[]): number[] {
    if (wanted.length === 0) return [];
    const held = new Set<number>();
    for (const { report, confirmed } of this.entries.values()) {
      if (report === entry.report || !Object.hasOwn(report.entities, entity)) continue;
      const { owned, giving, quorum } = report.entities[entity]!;
      const awaited = new Set(quorum?.awaited);
      for (const shard of [...owned, ...giving.map(([shard]) => shard)])
        if (!awaited.has(shard)) held.add(shard);
      for (const shard of confirmed.get(entity) ?? []) held.add(shard);
    }
    return wanted.filter((shard) => !held.has(shard));
  }

  // ---- Answers ----

  /** Undefined for a host that does not vote. */
  answer(host: string, nowMs: number): Reply['quorum'] {
    const entry = this.entries.get(host);
    if (entry?.report.vote === undefined) return undefined;
    const { number, confirmed } = entry;
    const roster = (): Roster['hosts'] =>
      Object.fromEntries([...this.entries].map(([name, { report }]) => [name, report.creation]));
    return {
      term: this.id,
      number: this.number,
      hosts: number === this.number ? undefined : roster(),
      atMs: nowMs,
      confirmed: Object.fromEntries(confirmed),
    };
  }

  /** Returns the hosts that should report at once, so that no step of a start or a move waits for a tick. */
  due(nowMs: number): string[] {
    const due: string[] = [];
    for (const [name, entry] of this.entries) {
      if (entry.isAsked) continue;
      entry.isAsked =
        entry.number < this.number ||
        [...entry.lacks].some(([entity, what]) => {
          const { leaseMs, mayGain } = this.rightsOf(entry, entity, nowMs);
          if (what === 'lease') return leaseMs > BEAT_MS;
          if (what === 'right to gain' || !mayGain) return mayGain;
          const awaited = entry.report.entities[entity]!.quorum?.awaited ?? [];
          const confirmed = entry.confirmed.get(entity);
          assert(confirmed !== undefined, 'a host lacks shards only after a confirmation has left some out');
          return this.unheld(entry, entity, awaited).length > confirmed.length;
        });
      if (entry.isAsked) due.push(name);
    }
    return due;
  }
}
