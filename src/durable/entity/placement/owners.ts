/** What a coordinator knows about the shards of one entity: their owners, their moves, and conflicts. */

import { strict as assert } from 'node:assert';
import { BEAT_MS } from './failure-detector.ts';
import type { EntityReport, TableData } from './reports.ts';

/** A host that has died since it was given a shard must not become its owner. */
type IsMember = (name: string) => boolean;

export class Owners {
  /** The owner of each shard. Change it only through `own`, which keeps the counts. */
  readonly list: (string | undefined)[];
  /** The new owners of moving shards. They may report a shard before its old owner reports the move. */
  readonly moving = new Map<number, string>();
  /** Whether an owner has changed since `encode`. */
  hasChanged = true;
  /** The number of shards of each host. Free shards count for `undefined`. */
  private readonly counts = new Map<string | undefined, number>();
  /**
   * Shards that have just got a new owner, each with a time. Until then, reports may arrive that the new
   * owner sent before the move. They do not list the shard, but the host stays its owner.
   */
  private readonly expected = new Map<number, number>();
  /** Shards in conflict, each with the hosts that must still stop running it. Such a shard must not move. */
  private readonly disputed = new Map<number, Set<string>>();

  constructor(shards: number) {
    this.list = new Array<undefined>(shards).fill(undefined);
    this.counts.set(undefined, shards);
  }

  get hasFree(): boolean {
    return this.counts.has(undefined);
  }

  /** Includes shards that are on their way to the host. */
  count(host: string): number {
    let count = this.counts.get(host) ?? 0;
    for (const [shard, to] of this.moving) count += Number(to === host) - Number(this.list[shard] === host);
    return count;
  }

  mayMove(shard: number, from: string): boolean {
    return this.list[shard] === from && !this.moving.has(shard) && !this.disputed.has(shard);
  }

  /** Gives a host up to `count` free shards, and returns them. */
  grant(host: string, count: number, among?: ReadonlySet<number>): number[] {
    const granted: number[] = [];
    for (let shard = 0; granted.length < count && shard < this.list.length; shard += 1) {
      if (this.list[shard] !== undefined || among?.has(shard) === false) continue;
      assert(!this.disputed.has(shard), 'a shard is not free while a rival may still run it');
      this.own(shard, host);
      granted.push(shard);
    }
    return granted;
  }

  /** Releases all shards of a host that runs nothing any more. */
  free(name: string): void {
    for (const [shard, owner] of this.list.entries()) {
      this.settle(shard, name);
      if (owner === name) this.release(shard);
    }
    assert(!this.counts.has(name), 'a host that runs nothing owns no shard');
  }

  /**
   * Records which shards a host owns. If another host owns the same shard, one of the two must give it up.
   *
   * @param keeps - whether `host` wins against that owner. `hasRivals`: a third host runs the shard too
   * @returns the shards that `host` must give up, each with its owner
   */
  claim(
    host: string,
    report: EntityReport,
    nowMs: number,
    keeps: (owner: string, hasRivals: boolean) => boolean,
    isMember: IsMember,
  ): [shard: number, owner: string][] {
    const { shards, owned, giving, given, losing = [] } = report;
    const { list, moving, expected, disputed } = this;
    const isAtRest = giving.length + given.length + moving.size + expected.size + disputed.size === 0;
    // Nearly all reports end here, and then cost only as much as the host has shards.
    if (isAtRest && owned.length === this.count(host) && owned.every((shard) => list[shard] === host))
      return [];
    // First the moves, so that only real differences are left.
    this.endMoves(host, given, nowMs, isMember);
    const claimed = this.followMoves(host, report);
    const lost: [number, string][] = [];
    for (let shard = 0; shard < shards; shard += 1) {
      const owner = list[shard];
      if (claimed[shard] !== 1) {
        if (owner === host && (expected.get(shard) ?? 0) <= nowMs) this.release(shard);
      } else if (owner === host) continue;
      else if (owner === undefined || moving.get(shard) === host) this.own(shard, host);
      else if (!giving.some(([moved]) => moved === shard)) {
        // A conflict: both hosts run the shard.
        const hasRivals = [...(disputed.get(shard) ?? [])].some((rival) => rival !== host);
        const isKept = keeps(owner, hasRivals);
        this.dispute(shard, isKept ? owner : host);
        if (isKept) this.own(shard, host);
        else lost.push([shard, owner]);
      }
    }
    // An earlier coordinator may have decided these conflicts.
    for (const shard of losing) this.dispute(shard, host);
    return lost;
  }

  private endMoves(host: string, given: EntityReport['given'], nowMs: number, isMember: IsMember): void {
    for (const [shard, to] of given) {
      this.moving.delete(shard);
      if (this.list[shard] !== host || !isMember(to)) continue;
      this.own(shard, to);
      this.expected.set(shard, nowMs + 3 * BEAT_MS);
    }
  }

  /** Updates the open moves and disputes. Returns 1 for each shard that the host owns or is giving away. */
  private followMoves(host: string, { shards, owned, giving }: EntityReport): Uint8Array {
    const { list, moving, expected, disputed } = this;
    const claimed = new Uint8Array(shards);
    const isAgreed = (shard: number): boolean => claimed[shard] === 1 && list[shard] === host;
    for (const shard of owned) claimed[shard] = 1;
    // If the owner still lists a shard that should move, the move was refused, or the order was lost.
    for (const shard of moving.keys()) if (isAgreed(shard)) moving.delete(shard);
    for (const [shard, to] of giving) {
      claimed[shard] = 1;
      if (list[shard] !== to) moving.set(shard, to);
    }
    for (const shard of disputed.keys())
      if (claimed[shard] === 0 || list[shard] === host) this.settle(shard, host);
    for (const shard of expected.keys()) if (isAgreed(shard)) expected.delete(shard);
    return claimed;
  }

  /** Only for the coordinator's next table, because this resets `hasChanged`. */
  encode(): TableData['entities'][string] {
    this.hasChanged = false;
    const hosts = [...this.counts.keys()].filter((owner) => owner !== undefined).sort();
    const positions = new Map<string | undefined, number>(hosts.map((host, at) => [host, at]));
    return { hosts, owners: this.list.map((owner) => positions.get(owner) ?? -1) };
  }

  /** Frees a shard. But if a rival has lost a conflict over it and still runs it, that rival owns it now. */
  private release(shard: number): void {
    const [rival] = this.disputed.get(shard) ?? [];
    assert(this.list[shard] !== undefined, 'only a shard with an owner can be released');
    assert(this.list[shard] !== rival, 'a released shard does not return to the host that has lost it');
    this.own(shard, rival);
  }

  private own(shard: number, owner: string | undefined): void {
    const { list, counts } = this;
    // The count of free shards may be missing: a report can name a shard beyond the list, if the name is a
    // singleton on one host and an entity on another.
    assert(list[shard] === undefined || counts.has(list[shard]), 'each owner has a count of its shards');
    const left = (counts.get(list[shard]) ?? 0) - 1;
    if (left > 0) counts.set(list[shard], left);
    else counts.delete(list[shard]);
    counts.set(owner, (counts.get(owner) ?? 0) + 1);
    list[shard] = owner;
    this.expected.delete(shard);
    if (this.moving.get(shard) === owner || owner === undefined) this.moving.delete(shard);
    this.hasChanged = true;
  }

  private dispute(shard: number, loser: string): void {
    this.disputed.set(shard, (this.disputed.get(shard) ?? new Set<string>()).add(loser));
  }

  /** Called when `host` has stopped running a disputed shard, or owns it again. */
  private settle(shard: number, host: string): void {
    const losers = this.disputed.get(shard);
    if (losers?.delete(host) === true && losers.size === 0) this.disputed.delete(shard);
  }
}
