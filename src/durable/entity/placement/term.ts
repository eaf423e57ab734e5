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
 * **A lease** for a host needs the votes of a majority, and ends 10 s after the oldest of them. A vote counts
 * if its roster has the host and the coordinator, and each promise to another term is closed or has the host
 * too. So the hosts keep their shards when their coordinator is lost.
 *
 * **A confirmation** also needs that these votes, and the host's own, have only closed promises and no host
 * that has dropped out of the roster; that all hosts have voted for a roster from the last arrival or later;
 * and that no other host of the roster holds the shard.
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
 * **A host that restarts forgets its promises.** So for 11 s it is `new`, and its votes do not count. That
 * ends earlier when a majority could confirm shards to it, or when all `members` have voted for it. It also
 * counts at once if no voter has been in a quorum for 11 s, because that is how each cluster starts.
 *
 * **Two hosts can still run a shard, for up to a lease,**
 * - if a voter has restarted, and the hosts that remember its votes are all out of reach of a majority that
 *   looks like a starting cluster;
 * - if more than `members` hosts vote, because then two majorities need not have a host in common;
 * - if the port of a running host refuses connections, so that it seems to have ended;
 * - if a late report from before a host's restart knows a later heartbeat than the restarted host, which
 *   needs a relay between that host and the coordinator, or a restart of the coordinator too.
 */

import { strict as assert } from 'node:assert';
import { BEAT_MS, LEASE_MS, LOST_MS } from './failure-detector.ts';
import { hasDroppedOut } from './members.ts';
import type { Report, Roster, TermAnswer } from './reports.ts';

/** What a host may do with one entity. */
export interface Rights {
  /** From now on. Not above 0 without a majority. */
  readonly leaseMs: number;
  /** Whether shards can be confirmed to it. */
  readonly mayGain: boolean;
}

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
    const { host, creation, vote, coordinatorMs } = report;
    const before = this.entries.get(host);
    const isKnown = before?.report.creation === creation;
    if (!isKnown || (vote !== undefined && vote.cast?.term !== this.id)) {
      this.number += 1;
      this.lastArrival = this.number;
    }
    const joined = isKnown ? before.joined : this.number;
    assert(joined <= this.lastArrival, 'each host has joined the roster by the last arrival');
    // A host without such entities supports the coordinator that it hears.
    const { number, atMs } =
      vote === undefined
        ? { number: Number.POSITIVE_INFINITY, atMs: coordinatorMs }
        : vote.cast?.term === this.id
          ? vote.cast
          : { number: 0, atMs: 0 };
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
    const votes = this.votesFor(entry, entity, members, nowMs);
    const clearVotes = votes.filter((one) => this.isClear(one));
    const leaseMs = leaseBy(votes, members, nowMs);
    assert(leaseMs === 0 || votes.length > members >> 1, 'a lease needs the votes of a majority');
    return {
      leaseMs,
      mayGain:
        this.isClear(entry) &&
        // The promise of an older vote may be closed or over, so its host may have gained shards elsewhere.
        [...this.entries.values()].every((one) => one.number >= this.lastArrival && isRecent(one, nowMs)) &&
        // A host stops its processes in the last second of a lease.
        leaseBy(clearVotes, members, nowMs) > BEAT_MS,
    };
  }

  /** The votes that count for the lease of a host. */
  private votesFor({ report, joined }: Entry, entity: string, members: number, nowMs: number): Entry[] {
    const voters = [...this.entries.values()].filter((one) => Object.hasOwn(one.report.entities, entity));
    const tenureOf = (one: Entry) => one.report.entities[entity]!.quorum?.tenure;
    const isStarting = !voters.some((one) => tenureOf(one) === 'veteran');
    const lastJoined = Math.max(0, ...voters.map((one) => (tenureOf(one) === 'new' ? one.joined : 0)));
    const admits = (one: Entry): boolean =>
      one.number >= lastJoined && isRecent(one, nowMs) && this.isClear(one);
    const countsNew = isStarting || voters.filter(admits).length >= members;
    // The first roster that has both the host and the coordinator.
    const first = Math.max(joined, this.entries.get(this.node)?.joined ?? Number.POSITIVE_INFINITY);
    return voters.filter(
      (one) =>
        one.number >= first &&
        (countsNew || tenureOf(one) !== 'new') &&
        this.openPromises(one).every(({ hosts }) => hosts[report.host] === report.creation),
    );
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

  /** Undefined for a host that does not vote. */
  answer(host: string, nowMs: number): TermAnswer | undefined {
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
