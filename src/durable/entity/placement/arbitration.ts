/**
 * Decides what one host asks of a storage that is an arbiter (`src/durable/storage/contract/arbiter.ts`).
 * `../index.ts` tells the protocol.
 *
 * The coordinator only proposes owners. This machine makes the arbiter's table follow the proposal, and lets
 * keys start only where the two agree. So no mistake of the coordinator can give a key two processes.
 *
 * Like `host-machine.ts`, it does no I/O, and all of its state is in plain fields. One renewal is in flight
 * at a time, and each carries at most one change: a claim, a release, or the eviction of other hosts' rows.
 * Each step handles its event, judges the host's standing, and then sends a renewal if one is due.
 */
import { strict as assert } from 'node:assert';
import {
  type Change,
  type HostRow,
  MIN_GRANT_MS,
  type Renewal,
  type Renewed,
  type ShardLists,
} from '../../storage/contract/arbiter.ts';
import { Admission } from './admission.ts';
import { BEAT_MS, HEARD_MS, LOST_MS } from './failure-detector.ts';
import type { Claims, Holdings, Standing } from './holdings.ts';
import type { HostAction } from './host-events.ts';
import { OtherHosts, type Reach, stillMsOf } from './other-hosts.ts';

/** The pause after a renewal that has failed, or has left this host outside for now. */
const RETRY_MS = 250;
/** The pause before it tries again to release a busy shard, or to delete a locked row. */
const SOON_MS = 50;
/** How long after a split the smaller side keeps its shards. */
const OUTNUMBERED_MS = 15_000;
/** How long its processes then have to save. */
const SAVE_MS = 3_000;
/** More would delay the renewal. */
const SHARDS_PER_CHANGE = 4_096;

export type ArbitrationEvent =
  /** `timer` comes at the start and at `wakeMs`, `look` after each event of the host. */
  | { readonly type: 'timer' | 'look' }
  | { readonly type: 'answered'; readonly answer: Renewed | 'refused' | 'failed' }
  /** The host has got or given shards, or another host may have released some. */
  | { readonly type: 'shards changed' }
  | { readonly type: 'port refuses'; readonly node: string; readonly creation: number }
  /** The coordinator says that other hosts reach the arbiter, so they have deleted our row. */
  | { readonly type: 'evicted' };

export type ArbitrationAction =
  | { readonly type: 'renew'; readonly renewal: Renewal }
  /** `wakeMs` has changed. */
  | { readonly type: 'wake' }
  | Extract<HostAction, { type: 'probe' }>
  | { readonly type: 'lease'; readonly entity: string; readonly wasOver: false }
  /** Keys of these shards may start now. */
  | { readonly type: 'claimed'; readonly entity: string; readonly shards: readonly number[] }
  /** Other hosts may be waiting for the shards. */
  | { readonly type: 'released' }
  | { readonly type: 'stop processes'; readonly entity: string }
  /** The processes must end at once, without a save. */
  | { readonly type: 'run ends'; readonly entity: string }
  /** The coordinator must learn it. */
  | { readonly type: 'standing changed' };

interface ArbitrationAround extends Reach {
  readonly nowMs: number;
  readonly wallMs: number;
  /** Returns those of the shards that their processes still need. */
  busy(entity: string, shards: ReadonlySet<number>): ReadonlySet<number>;
}

interface Sent {
  readonly renewal: Renewal;
  readonly atMs: number;
  readonly wallMs: number;
}

const probe = ({ node, creation, formerPort, port = formerPort }: HostRow): ArbitrationAction[] =>
  port ? [{ type: 'probe', node, creation, port, mayBeForeign: formerPort !== undefined }] : [];

export class Arbitration {
  /** Each entity adds itself before the first step. They all get the same lease, which `Leases` relies on. */
  readonly entities = new Map<string, Holdings>();
  wakeMs = Number.POSITIVE_INFINITY;
  /** How long handlers may start after a renewal was sent. */
  grantMs = MIN_GRANT_MS;
  readonly others = new OtherHosts(this.entities);
  readonly admission = new Admission();
  private readonly id: string;
  /** After a refusal, the next run replaces the row. */
  private runs = 1;
  private replaces: string | undefined;
  private number = 0;
  /** Of the last renewal of this run that was answered. */
  private answeredNumber = 0;
  private sent: Sent | undefined;
  private answeredMs = Number.NEGATIVE_INFINITY;
  /** No renewal is sent before this time. */
  private pausesUntilMs = Number.NEGATIVE_INFINITY;
  /** When the next renewal is due, unless there is a change before. */
  private dueMs = Number.NEGATIVE_INFINITY;
  /** When to compare the claims with the proposal. */
  private comparesMs = Number.POSITIVE_INFINITY;
  /** When the last lease has ended or will end. Before the first lease, the start of the host. */
  private leaseMs: number;
  /** Since when each renewal has been answered. */
  private contactMs = Number.POSITIVE_INFINITY;
  /** Whether this host can load and save, and since when that is so. */
  private storage = { works: true, sinceMs: Number.NEGATIVE_INFINITY };
  /** Since when this host is on the smaller side of a split. */
  outnumberedMs = Number.POSITIVE_INFINITY;
  /** After it has given up its shards: until when their processes may save. */
  private savesUntilMs = Number.POSITIVE_INFINITY;
  private standing: Standing = 'barred';

  /** @param id - a text that no other host has or had */
  constructor(id: string, nowMs: number) {
    this.id = id;
    this.leaseMs = nowMs;
  }

  get run(): string {
    return `${this.id}-${this.runs}`;
  }

  get isOutnumbered(): boolean {
    return Number.isFinite(this.outnumberedMs);
  }

  step(event: ArbitrationEvent, around: ArbitrationAround): ArbitrationAction[] {
    const actions = [...this.handle(event, around), ...this.judge(around), ...this.send(around)];
    const atMs = this.nextMs(around.nowMs);
    if (atMs !== this.wakeMs || event.type === 'timer') actions.push({ type: 'wake' });
    this.wakeMs = atMs;
    return actions;
  }

  private handle(event: ArbitrationEvent, around: ArbitrationAround): readonly ArbitrationAction[] {
    const { nowMs } = around;
    switch (event.type) {
      case 'timer':
      case 'look':
        return [];
      case 'answered':
        return this.answered(event.answer, around);
      case 'shards changed':
        this.compareAgain(nowMs);
        return [];
      case 'port refuses':
        // The wait for the row's deletion counts from the answer that shows its last number.
        if (this.others.portRefuses(event.node, event.creation, nowMs)) this.dueMs = nowMs;
        return [];
      case 'evicted':
        return this.standing === 'lost' ? this.endRun(nowMs) : [];
      default:
        return event satisfies never;
    }
  }

  private *claims(): Generator<readonly [string, Holdings, Claims]> {
    for (const [entity, holdings] of this.entities) {
      assert(holdings.claims !== undefined, 'each entity of an arbiter has claims');
      yield [entity, holdings, holdings.claims];
    }
  }

  // ---- Answers ----

  private answered(answer: Renewed | 'refused' | 'failed', around: ArbitrationAround): ArbitrationAction[] {
    const { nowMs } = around;
    assert(this.sent !== undefined, 'each renewal gets one answer');
    const { renewal, atMs, wallMs } = this.sent;
    assert(renewal.number === this.number, 'a host has one renewal in flight at a time');
    this.sent = undefined;
    if (renewal.run !== this.run) return [];
    assert(renewal.after === this.answeredNumber, 'a renewal names the last answered renewal of its run');
    if (answer === 'refused') {
      // After a restore or a failover, other hosts may have leases of which the arbiter knows nothing.
      this.pausesUntilMs = nowMs + Math.max(stillMsOf(this.grantMs), this.others.stillMs);
      return this.endRun(nowMs);
    }
    if (answer === 'failed') {
      this.admission.doubt();
      this.others.renewalFailed();
      this.contactMs = Number.POSITIVE_INFINITY;
      this.pausesUntilMs = this.dueMs = nowMs + RETRY_MS;
      return [];
    }
    // While this host could not reach the arbiter, the others may not have reached it either.
    if (!Number.isFinite(this.contactMs) || !this.hasRecentAnswer(nowMs)) {
      this.contactMs = nowMs;
      this.others.restartWaits(nowMs);
    }
    this.answeredMs = nowMs;
    if (this.others.update(answer.hosts, this.run, nowMs)) this.compareAgain(nowMs);
    const probes = this.others.toProbe(around, nowMs).flatMap(probe);
    if (answer.isOutside) {
      this.admission.leftOutside(this.others.all(), around, nowMs);
      const { joins, seen } = this.admission;
      this.dueMs = nowMs + (joins ? 0 : seen === undefined ? RETRY_MS : BEAT_MS);
      return probes;
    }
    this.admission.joined();
    this.answeredNumber = renewal.number;
    this.replaces = undefined;
    this.leaseMs = atMs + this.grantMs;
    const works = answer.problem === undefined;
    if (works !== this.storage.works) this.storage = { works, sinceMs: nowMs };
    const actions = this.applied(renewal.change, answer.claimed);
    for (const [entity, holdings] of this.entities) {
      holdings.leaseMs = this.leaseMs;
      holdings.leaseWallMs = wallMs + this.grantMs;
      actions.push({ type: 'lease', entity, wasOver: false });
    }
    return [...actions, ...probes];
  }

  private hasRecentAnswer(nowMs: number): boolean {
    return nowMs - this.answeredMs <= this.grantMs + BEAT_MS;
  }

  private applied(change: Change | undefined, claimed: ShardLists): ArbitrationAction[] {
    if (change === undefined || change.type === 'evict') return [];
    for (const [entity, shards] of change.shards) {
      const { held, possible } = this.entities.get(entity)!.claims!;
      for (const shard of shards) {
        assert(!held.has(shard), 'a host does not hold a shard while its claim or release is in flight');
        possible.delete(shard);
      }
    }
    if (change.type === 'release') return [{ type: 'released' }];
    return claimed.map(([entity, shards]) => {
      const { held, possible } = this.entities.get(entity)!.claims!;
      for (const shard of shards) {
        held.add(shard);
        possible.add(shard);
      }
      return { type: 'claimed', entity, shards };
    });
  }

  /** The next renewal begins a new run, and deletes the row of this one if it is still there. */
  private endRun(nowMs: number): ArbitrationAction[] {
    // A run that has had no answer has claimed nothing. Its predecessor may still own shards, so `replaces`
    // must go on naming the predecessor.
    if (this.answeredNumber > 0) this.replaces = this.run;
    this.runs += 1;
    this.answeredNumber = 0;
    this.dueMs = nowMs;
    this.leaseMs = Math.min(this.leaseMs, nowMs);
    this.contactMs = this.outnumberedMs = Number.POSITIVE_INFINITY;
    return Array.from(this.claims(), ([entity, holdings, { held, possible }]) => {
      holdings.leaseMs = Number.NEGATIVE_INFINITY;
      for (const shards of [holdings.owned, held, possible]) shards.clear();
      return { type: 'run ends', entity };
    });
  }

  // ---- The standing ----

  private judge(around: ArbitrationAround): ArbitrationAction[] {
    const { nowMs } = around;
    // Without a lease, its list of hosts is out of date.
    const actions = nowMs < this.leaseMs ? this.count(around) : [];
    const standing = this.standingAt(nowMs);
    if (standing === this.standing) return actions;
    this.standing = standing;
    for (const holdings of this.entities.values()) holdings.standing = standing;
    return [...actions, { type: 'standing changed' }];
  }

  private count(around: ArbitrationAround): ArbitrationAction[] {
    const { nowMs } = around;
    if (this.others.outnumber(around, nowMs) !== this.isOutnumbered) {
      // A host notices a split when it has heard nothing for this time.
      this.outnumberedMs = this.isOutnumbered ? Number.POSITIVE_INFINITY : nowMs - HEARD_MS;
      this.compareAgain(nowMs);
    }
    if (nowMs >= this.savesUntilMs) {
      this.savesUntilMs = Number.POSITIVE_INFINITY;
      // A handler that hangs must not keep its shard from the other side.
      if ([...this.entities.values()].some((holdings) => holdings.unwanted().size > 0))
        return this.endRun(nowMs);
    }
    return nowMs - this.outnumberedMs >= OUTNUMBERED_MS ? this.giveUp(nowMs) : [];
  }

  private standingAt(nowMs: number): Standing {
    if (nowMs >= this.leaseMs) return nowMs >= this.leaseMs - this.grantMs + LOST_MS ? 'lost' : 'barred';
    const { works, sinceMs } = this.storage;
    if (!works) return nowMs - sinceMs >= LOST_MS ? 'lost' : 'barred';
    if (this.isOutnumbered) return 'barred';
    return nowMs - Math.max(this.contactMs, sinceMs) >= LOST_MS ? 'steady' : 'able';
  }

  private giveUp(nowMs: number): ArbitrationAction[] {
    const owning = [...this.entities].filter(([, { owned }]) => owned.size > 0);
    return owning.map(([entity, { owned }]) => {
      owned.clear();
      this.savesUntilMs = nowMs + SAVE_MS;
      this.compareAgain(nowMs);
      return { type: 'stop processes', entity };
    });
  }

  // ---- Renewals ----

  private compareAgain(nowMs: number): void {
    this.comparesMs = nowMs;
    for (const [, , { tried }] of this.claims()) tried.clear();
  }

  private get evictsMs(): number {
    if (!Number.isFinite(this.contactMs) || this.admission.isOutside) return Number.POSITIVE_INFINITY;
    // If a row stays locked, claims must get their turns too.
    return Math.max(this.others.expiresMs, this.answeredMs + SOON_MS);
  }

  private nextMs(nowMs: number): number {
    const leaseEndsMs = this.leaseMs > nowMs ? this.leaseMs : Number.POSITIVE_INFINITY;
    if (this.sent !== undefined) return leaseEndsMs;
    const sendsMs = Math.max(this.pausesUntilMs, Math.min(this.dueMs, this.comparesMs, this.evictsMs));
    return Math.min(sendsMs, leaseEndsMs);
  }

  private send(around: ArbitrationAround): ArbitrationAction[] {
    const { nowMs, wallMs } = around;
    if (this.sent !== undefined || nowMs < this.pausesUntilMs) return [];
    const isDue = nowMs >= this.dueMs;
    if (isDue) this.compareAgain(nowMs);
    const change = this.nextChange(around);
    if (change === undefined && !isDue) return [];
    if (this.answeredNumber === 0) this.assertRunIsEmpty();
    else assert(this.replaces === undefined, 'a run that has had an answer has replaced its predecessor');
    this.number += 1;
    const { run, number, answeredNumber: after, replaces } = this;
    const renewal = { run, number, after, replaces, change, joins: this.admission.joins };
    this.sent = { renewal, atMs: nowMs, wallMs };
    this.dueMs = nowMs + BEAT_MS;
    return [{ type: 'renew', renewal }];
  }

  private assertRunIsEmpty(): void {
    for (const [, { leaseMs }, { possible }] of this.claims()) {
      assert(leaseMs === Number.NEGATIVE_INFINITY, 'a run has no lease before its first answer');
      assert(possible.size === 0, 'a run claims no shard before its first answer');
    }
  }

  private nextChange(around: ArbitrationAround): Change | undefined {
    const { nowMs } = around;
    if (nowMs >= this.evictsMs && this.hasRecentAnswer(nowMs))
      return { type: 'evict', rows: this.others.expired(nowMs) };
    if (nowMs < this.comparesMs) return undefined;
    this.comparesMs = Number.POSITIVE_INFINITY;
    const change = this.answeredNumber === 0 ? undefined : (this.release(around) ?? this.claim());
    // There may be more to do after the answer.
    if (change !== undefined) this.comparesMs = nowMs;
    return change;
  }

  private release({ nowMs, busy }: ArbitrationAround): Change | undefined {
    const shards = this.select((entity, holdings) => {
      const unwanted = holdings.unwanted();
      const staying = unwanted.size === 0 ? unwanted : busy(entity, unwanted);
      if (staying.size > 0) this.comparesMs = nowMs + SOON_MS;
      return [...unwanted].filter((shard) => !staying.has(shard));
    });
    // Stop holding the shards before the release is sent. The release may take effect even if the renewal
    // seems to fail, and then another host can claim them.
    for (const [entity, list] of shards)
      for (const shard of list) this.entities.get(entity)!.claims!.held.delete(shard);
    return shards.length === 0 ? undefined : { type: 'release', shards };
  }

  private claim(): Change | undefined {
    if (this.isOutnumbered) return undefined;
    const shards = this.select((_, { owned }, { held, tried }) =>
      [...owned].filter((shard) => !held.has(shard) && !tried.has(shard)),
    );
    for (const [entity, list] of shards) {
      const { possible, tried } = this.entities.get(entity)!.claims!;
      for (const shard of list) {
        possible.add(shard);
        tried.add(shard);
      }
    }
    return shards.length === 0 ? undefined : { type: 'claim', shards };
  }

  private select(choose: (entity: string, holdings: Holdings, claims: Claims) => number[]): ShardLists {
    const lists: [string, number[]][] = [];
    let count = 0;
    for (const one of this.claims()) {
      const shards = count < SHARDS_PER_CHANGE ? choose(...one) : [];
      count += shards.length;
      if (shards.length > 0) lists.push([one[0], shards]);
    }
    return lists;
  }
}
