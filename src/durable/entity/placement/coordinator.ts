/**
 * Decides which host owns which shard. The host machine of the coordinator calls `renew` with each report.
 * That records what the host owns, settles conflicts, and answers with leases, free shards and orders to
 * move.
 *
 * The coordinator stores nothing. Another node that takes its place learns everything from the next reports.
 * `members.ts` keeps the reports, `owners.ts` the shards, and `term.ts` counts the votes for a quorum.
 */

import { strict as assert } from 'node:assert';
import { BEAT_MS, HEARD_MS, LEASE_MS, LOST_MS } from './failure-detector.ts';
import { isBarred } from './holdings.ts';
import { hasDroppedOut, type Member, Members } from './members.ts';
import { Owners } from './owners.ts';
import { releaseIn, versionIn } from './release.ts';
import type { Give, Reply, Report, TableData } from './reports.ts';
import { type Rights, Term } from './term.ts';

/** How long a new coordinator waits for unknown hosts. Then `host-machine.ts` asks all hosts to report. */
export const SETTLE_MS = 500;
/** How many shards of one entity may move at the same time. Few, so that only few callers wait. */
const MOVES = 64;
const WITHOUT_QUORUM: Rights = { leaseMs: LEASE_MS, mayGain: true };

export interface Surroundings {
  readonly nowMs: number;
  readonly heard: readonly string[];
  /** The hosts whose reports may wait behind other bytes (`backlogs.ts`). */
  readonly backlogged?: readonly string[];
  /** See `Backlogs.inheritable`. */
  inheritable?(entity: string): readonly (string | undefined)[];
  /** When a host last became silent. A host whose program has certainly ended does not count. */
  readonly lostAtMs: number;
  /** Whether a node that has not answered yet, or is still connecting, may run keys. */
  readonly mayGrow: boolean;
}

/** A silent host could not take over any shard. */
const isFresh = ({ atMs }: Member, nowMs: number): boolean => nowMs - atMs < 3 * BEAT_MS;

/**
 * Each run of a host numbers its reports anew. So the later run is the one that knows a later heartbeat of
 * the coordinator, which sends one to each node that connects. That can fail for a host behind a relay, and
 * when the coordinator's clock begins anew: see `EntityOptions.onPartition`.
 */
const isOvertaken = (report: Report, known: Report): boolean =>
  report.creation === known.creation
    ? report.number <= known.number
    : report.coordinatorMs <= known.coordinatorMs;

/** Negative if the first host has older code. The option `version` counts only within one release. */
function compareCode(one: Report, other: Report, entity: string): number {
  const ours = one.entities[entity]!;
  const theirs = other.entities[entity]!;
  return releaseIn(ours) - releaseIn(theirs) || versionIn(ours) - versionIn(theirs);
}

export class Coordinator {
  private readonly id: string;
  private readonly sinceMs: number;
  private readonly members = new Members();
  private readonly entities = new Map<string, Owners>();
  /** Hosts whose programs have ended, each with the time until which other reports may still name it. */
  private readonly gone = new Map<string, number>();
  /** Whether all hosts that may own shards have reported, so that free shards can get owners. */
  isSettled = false;
  /** From the first report with an entity that needs a quorum. */
  private term: Term | undefined;
  private version = 0;
  private table: TableData | undefined;

  /** `id` is a text that no other coordinator has or had. */
  constructor(id: string, nowMs: number) {
    this.id = id;
    this.sinceMs = nowMs;
  }

  /** The program of this host has ended. */
  forget(name: string, nowMs: number): void {
    this.gone.set(name, nowMs + HEARD_MS);
    this.free(name);
  }

  private free(name: string): void {
    if (this.members.delete(name)) for (const owners of this.entities.values()) owners.free(name);
  }

  /** Returns undefined if a newer report of the same host has already arrived. */
  renew(report: Report, around: Surroundings): Reply | undefined {
    const { host, isLeaving, isExpired } = report;
    const { nowMs } = around;
    const names = Object.keys(report.entities);
    if (names.length === 0) return this.reply(report, nowMs, { leases: {}, take: {}, give: [], stay: [] });
    const known = this.members.byName.get(host)?.report;
    if (known !== undefined && isOvertaken(report, known)) return undefined;
    if (known !== undefined && known.creation !== report.creation) this.free(host);
    this.gone.delete(host);
    this.members.record(report, nowMs);
    for (const { report, atMs } of this.members.byName.values())
      if (hasDroppedOut(atMs, nowMs)) this.free(report.host);
    if (names.some((entity) => report.entities[entity]!.members !== undefined))
      this.term ??= new Term(this.id, report.coordinator);
    this.term?.receive(report, nowMs);

    const give: Give[] = [];
    for (const entity of names) this.claim(report, entity, nowMs, give);
    this.settle(around);
    // A host whose lease is over must first give up the shards that other hosts own now. Only then may it run
    // processes again.
    if (isExpired && (!this.isSettled || give.length > 0))
      return { ...this.reply(report, nowMs, { leases: {}, take: {}, give, stay: [] }), isAnswer: false };

    const leases: Record<string, number> = {};
    const take: Record<string, number[]> = {};
    const stay: string[] = [];
    // A host that leaves cannot wait for lost hosts. It need not, because it has a lease for what it gives.
    const mayPlace = (this.isSettled || isLeaving) && this.isComplete(around);
    // A backlogged host still runs shards that look free here. It stops only those that need a quorum.
    const mayBeTaken = around.backlogged?.some((name) => !this.members.byName.has(name));
    for (const entity of names) {
      const { members, standing } = report.entities[entity]!;
      const term = members === undefined ? undefined : this.term;
      assert(members === undefined || term !== undefined, 'a term decides each lease that needs a quorum');
      const { leaseMs, mayGain } = term?.rights(host, entity, nowMs) ?? WITHOUT_QUORUM;
      if (leaseMs > 0) leases[entity] = leaseMs;
      if (!mayGain) continue;
      if (mayPlace && (isLeaving || !isBarred(standing))) {
        const among = mayBeTaken && term === undefined ? this.orphans(entity, around) : undefined;
        if (!isLeaving) take[entity] = this.grant(report, entity, among);
        this.giveUnreadable(report, entity, nowMs, give);
        this.balance(report, entity, nowMs, give);
        // A silent host counts too: it may take shards soon.
        const hasNewOwner = this.members.takers(entity).members.some((other) => other.report.host !== host);
        if (!hasNewOwner && this.isSettled && !around.mayGrow) stay.push(entity);
      }
      term?.confirm(host, entity, take[entity] ?? []);
    }
    const evicted = names.filter((entity) => this.isEvicted(report, entity, nowMs));
    return {
      ...this.reply(report, nowMs, { leases, take, give, stay }),
      ...(evicted.length > 0 && { evicted }),
    };
  }

  /** The hosts that should report again at once. It may be the coordinator's own. */
  due(nowMs: number): string[] {
    return this.term?.due(nowMs) ?? [];
  }

  /** If no host reaches the arbiter, as during its restart, all keep their shards. */
  private isEvicted({ entities }: Report, entity: string, nowMs: number): boolean {
    const { standing, owned } = entities[entity]!;
    const isSteady = (other: Member): boolean =>
      other.report.entities[entity]?.standing === 'steady' && isFresh(other, nowMs);
    return standing === 'lost' && owned.length > 0 && [...this.members.byName.values()].some(isSteady);
  }

  private claim({ host, entities, isExpired }: Report, entity: string, nowMs: number, give: Give[]): void {
    const reported = entities[entity]!;
    if (!this.entities.has(entity)) this.entities.set(entity, new Owners(reported.shards));
    // The losers cannot give a shard to a winner that is lost, and must not both run it until its lease ends.
    const isLost = (owner: string): boolean => nowMs - this.members.byName.get(owner)!.atMs > HEARD_MS;
    const keeps = (owner: string, hasRivals: boolean): boolean =>
      this.keeps(host, owner) || (hasRivals && !isExpired && isLost(owner));
    const isMember = (name: string): boolean => this.members.byName.has(name);
    const lost = this.entities.get(entity)!.claim(host, reported, nowMs, keeps, isMember);
    for (const [shard, to] of lost) give.push({ entity, shard, to, isConflict: true });
  }

  /** Whether `host` keeps a shard that `owner` has too. It must not matter which host reports first. */
  private keeps(host: string, owner: string): boolean {
    assert(host !== owner, 'a conflict is between two hosts');
    const ours = this.members.byName.get(host)?.report;
    assert(ours !== undefined, 'a host is a member before its claims count');
    const theirs = this.members.byName.get(owner)?.report;
    if (theirs === undefined) return true;
    if (ours.isExpired !== theirs.isExpired) return theirs.isExpired;
    // The younger part has started its processes without the states of the older part.
    if (ours.part?.id !== theirs.part?.id) return this.startOf(host) < this.startOf(owner);
    if (ours.isLeaving !== theirs.isLeaving) return theirs.isLeaving;
    if (ours.partSize !== theirs.partSize) return ours.partSize > theirs.partSize;
    return host < owner;
  }

  private startOf(host: string): number {
    return this.members.byName.get(host)!.partStartMs;
  }

  /** No host gets a free shard before all hosts that may own it have reported. */
  private settle(around: Surroundings): void {
    if (this.isSettled) return;
    const { nowMs, heard, lostAtMs, mayGrow } = around;
    this.isSettled =
      this.isComplete(around) &&
      nowMs - lostAtMs > LOST_MS &&
      !mayGrow &&
      (heard.length === 0 || nowMs - this.sinceMs >= SETTLE_MS);
  }

  /**
   * Whether all known hosts have reported. A host is known if its heartbeats reach this node, or another host
   * whose heartbeats reach this node. A host that has not reported may run any shard.
   */
  isComplete({ heard, nowMs }: Pick<Surroundings, 'heard' | 'nowMs'>): boolean {
    const isKnown = (name: string): boolean =>
      this.members.byName.has(name) || (this.gone.get(name) ?? 0) > nowMs;
    return heard.every(isKnown) && this.members.unreported.every(isKnown);
  }

  /** The shards of lost hosts that no backlogged host runs or takes. */
  private orphans(entity: string, { inheritable }: Surroundings): Set<number> {
    const isLost = (owner: string | undefined): boolean =>
      owner !== undefined && !this.members.byName.has(owner);
    return new Set(inheritable?.(entity).flatMap((owner, shard) => (isLost(owner) ? shard : [])));
  }

  private grant({ host, weight, isLeaving }: Report, entity: string, among?: ReadonlySet<number>): number[] {
    assert(this.isSettled, 'no host gets a free shard before all hosts that may own it have reported');
    assert(!isLeaving, 'a host that leaves gets no free shard');
    const owners = this.entities.get(entity)!;
    if (!owners.hasFree) return [];
    // The shards of a lost host go to hosts that can read all their keys, if there are any.
    const readers = this.members.readers(entity);
    if (!readers.members.some(({ report }) => report.host === host)) return [];
    const share = Math.ceil((owners.list.length * weight) / readers.weight);
    return owners.grant(host, share - owners.count(host), among);
  }

  /** The other hosts to which a host can give shards now. */
  private takersNear(report: Report, entity: string, nowMs: number): Report[] {
    const neighbours = new Set(report.neighbours);
    return this.members
      .takers(entity)
      .members.filter((other) => isFresh(other, nowMs))
      .map((other) => other.report)
      .filter((other) => other.host !== report.host && !other.isExpired && neighbours.has(other.host));
  }

  /** Orders a host to give the shards whose keys it cannot read to the newest code, even beyond its share. */
  private giveUnreadable(report: Report, entity: string, nowMs: number, give: Give[]): void {
    const { unreadable } = report.entities[entity]!;
    if (unreadable === undefined) return;
    const owners = this.entities.get(entity)!;
    const newer = this.takersNear(report, entity, nowMs).filter(
      (other) => compareCode(other, report, entity) > 0,
    );
    const loadOf = ({ host, weight }: Report): number => owners.count(host) / weight;
    for (const shard of unreadable) {
      if (newer.length === 0 || owners.moving.size >= MOVES) return;
      if (!owners.mayMove(shard, report.host)) continue;
      const { host: to } = newer.reduce((best, other) =>
        (compareCode(other, best, entity) || loadOf(best) - loadOf(other)) > 0 ? other : best,
      );
      give.push(this.orderMove(report, entity, shard, to));
    }
  }

  /** Orders a host to give its surplus of shards to other hosts, or all its shards if it leaves. */
  private balance(report: Report, entity: string, nowMs: number, give: Give[]): void {
    const { host, isLeaving } = report;
    const owners = this.entities.get(entity)!;
    const { length } = owners.list;
    const takers = this.members.takers(entity);
    // In a rebalance, the other hosts that stand by have no share.
    const unshared = isLeaving ? 0 : takers.standbyWeight - (report.isStandby ? report.weight : 0);
    const shareOf = ({ weight }: Report): number => (length * weight) / (takers.weight - unshared);
    let surplus = owners.count(host) - (isLeaving ? 0 : Math.ceil(shareOf(report)));
    let moves = MOVES - owners.moving.size;
    if (!(surplus > 0 && moves > 0)) return;
    const near = this.takersNear(report, entity, nowMs).filter(({ isStandby }) => isLeaving || !isStandby);
    // Hosts with older code cannot read the stored states. They get shards only from a host that leaves, and
    // only if no other host can take them, because the states of an entity without storage would be lost.
    const newer = near.filter((other) => compareCode(other, report, entity) >= 0);
    const others = (newer.length === 0 && isLeaving ? near : newer).map((other) => ({
      name: other.host,
      share: shareOf(other),
      count: owners.count(other.host),
    }));
    // Begins with another shard each time, so that not always the same keys move.
    const first = Math.floor(nowMs);
    const rotation = Array.from({ length }, (_, i) => (first + i) % length);
    const busy = new Set(report.entities[entity]!.busy);
    const { pausing = [] } = report.entities[entity]!;
    for (const shard of new Set([...pausing, ...rotation.filter((one) => !busy.has(one))])) {
      if (surplus <= 0 || moves <= 0) break;
      if (!owners.mayMove(shard, host)) continue;
      const to = others.reduce<(typeof others)[number] | undefined>(
        (best, other) =>
          best === undefined || other.count / other.share < best.count / best.share ? other : best,
        undefined,
      );
      if (to === undefined || (!isLeaving && to.count >= Math.floor(to.share))) break;
      to.count += 1;
      surplus -= 1;
      // The shard keeps its part of the surplus until its steps have ended. Otherwise only idle shards would
      // move, and a new host would get no work.
      if (busy.has(shard)) continue;
      give.push(this.orderMove(report, entity, shard, to.name));
      moves -= 1;
    }
  }

  /** Records a planned move, and returns the order for the host that gives the shard. */
  private orderMove({ host, isLeaving }: Report, entity: string, shard: number, to: string): Give {
    const owners = this.entities.get(entity)!;
    assert(
      this.isSettled || isLeaving,
      'until all hosts have reported, only a host that leaves gives shards',
    );
    assert(owners.mayMove(shard, host), 'only the owner gives a shard, and not during a move or a conflict');
    assert(owners.moving.size < MOVES, 'no move is ordered beyond the limit of concurrent moves');
    assert(
      to !== host && this.members.byName.get(to)?.report.isLeaving === false,
      'a shard moves to another member that does not leave',
    );
    owners.moving.set(shard, to);
    return { entity, shard, to, isConflict: false };
  }

  private reply(
    report: Report,
    nowMs: number,
    rest: Pick<Reply, 'leases' | 'take' | 'give' | 'stay'>,
  ): Reply {
    // Until all hosts have reported, we send no table. The hosts still have the table of the last
    // coordinator, which is more complete.
    const table = this.isSettled ? this.currentTable() : undefined;
    return {
      ...rest,
      ...(report.vote && { quorum: this.term?.answer(report.host, nowMs) }),
      isAnswer: true,
      partSize: this.members.byName.size,
      part: this.members.oldestPart(nowMs),
      table: table?.version === report.table ? undefined : table,
    };
  }

  private currentTable(): TableData {
    assert(this.isSettled, 'a coordinator sends no table before all hosts have reported');
    const hasChanged = [...this.entities.values()].some((owners) => owners.hasChanged);
    if (this.table !== undefined && !hasChanged) return this.table;
    this.version += 1;
    const entities = Object.fromEntries([...this.entities].map(([name, owners]) => [name, owners.encode()]));
    this.table = { version: `${this.id} ${this.version}`, entities };
    return this.table;
  }
}
