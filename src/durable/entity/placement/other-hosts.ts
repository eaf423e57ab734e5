/**
 * What one host has watched in the rows of an arbiter: which other hosts live, and whose row it may delete.
 * `arbitration.ts` feeds it. All times are on this host's monotonic clock.
 */
import { strict as assert } from 'node:assert';
import { type HostRow, MIN_GRANT_MS } from '../../storage/contract/arbiter.ts';
import { BEAT_MS, LOST_MS, SILENT_MS } from './failure-detector.ts';

/**
 * A host whose number has stood still for this time has no lease, also if its clock is slower by a tenth. So
 * it is always safe to delete its row then. A host that may only be slow gets `LOST_MS`, to avoid needless
 * moves.
 */
export const stillMsOf = (leaseMs = MIN_GRANT_MS): number => leaseMs + leaseMs / 10;
/** A number that stands still for longer has missed a renewal. One may take half of the lease. */
const lateMsOf = ({ leaseMs = MIN_GRANT_MS }: HostRow): number => (leaseMs + BEAT_MS) / 2;

export interface Reach {
  /**
   * `heard`: heartbeats, or the bytes before them, pass in both directions. `ended`: that run of the node has
   * left, or another run has its name.
   */
  reach(node: string, creation: number): 'heard' | 'silent' | 'ended';
}

export interface Watched {
  readonly row: HostRow;
  readonly isOlder: boolean;
  /** Whether it hosts one of our entities. */
  readonly isRival: boolean;
  readonly foundMs: number;
  /** When an answer has last shown a new number, after the first one. */
  readonly renewedMs: number | undefined;
  /** Since when this host has watched this number. */
  sinceMs: number;
  /** How old the row was when it was found, by the arbiter's clock. 0 after any sign of life. */
  ageMs: number;
  /** When its port has refused a connection. */
  refusedMs: number | undefined;
}

/** When the row may be deleted. The arbiter's clock can shorten the wait, but never below the safe time. */
export const expiryOf = ({ row, sinceMs, ageMs, refusedMs }: Watched): number =>
  sinceMs + Math.max(stillMsOf(row.leaseMs), refusedMs === undefined ? LOST_MS - ageMs : 0);

/** One node has a row for each of its storage backends, but then with different entities. */
const areTwoNodes = (one: HostRow, other: HostRow): boolean =>
  one.creation !== other.creation || one.entities.some((entity) => other.entities.includes(entity));

export class OtherHosts {
  private readonly entities: ReadonlyMap<string, unknown>;
  private watched = new Map<string, Watched>();
  private updatedMs = Number.NEGATIVE_INFINITY;
  /** Whether a renewal has failed since the last update. The age of a row may then be that of the outage. */
  private hadOutage = false;

  constructor(entities: ReadonlyMap<string, unknown>) {
    this.entities = entities;
  }

  /** The oldest row is the first. */
  all(): Watched[] {
    return [...this.watched.values()];
  }

  /** Returns whether a row is gone. `rows` has the oldest first, which breaks a tie in `outnumber`. */
  update(rows: readonly HostRow[], ownRun: string, nowMs: number): boolean {
    const before = this.watched;
    const ownAt = rows.findIndex(({ run }) => run === ownRun);
    this.watched = new Map();
    this.updatedMs = nowMs;
    for (const [at, row] of rows.entries()) {
      if (at === ownAt) continue;
      const known = before.get(row.run);
      const hasMoved = known?.row.number !== row.number;
      // The last renewal of a program may show only after its end. A later one shows that a firewall refuses.
      const isAlive = hasMoved && nowMs - (known?.refusedMs ?? nowMs) > lateMsOf(row) - BEAT_MS / 2;
      const ageMs = known === undefined ? Math.max(0, row.ageMs ?? 0) : hasMoved ? 0 : known.ageMs;
      this.watched.set(row.run, {
        row,
        isOlder: at < ownAt,
        isRival: known?.isRival ?? row.entities.some((entity) => this.entities.has(entity)),
        foundMs: known?.foundMs ?? nowMs,
        renewedMs: known !== undefined && hasMoved ? nowMs : known?.renewedMs,
        sinceMs: hasMoved ? nowMs : known.sinceMs,
        ageMs: this.hadOutage ? 0 : ageMs,
        refusedMs: isAlive ? undefined : known?.refusedMs,
      });
    }
    this.hadOutage = false;
    return [...before.keys()].some((run) => !this.watched.has(run));
  }

  renewalFailed(): void {
    this.hadOutage = true;
  }

  restartWaits(nowMs: number): void {
    for (const one of this.watched.values()) one.sinceMs = nowMs;
  }

  /** Returns whether that is news. */
  portRefuses(node: string, creation: number, nowMs: number): boolean {
    const found = this.all().filter(
      ({ row, refusedMs }) => row.node === node && row.creation === creation && refusedMs === undefined,
    );
    for (const one of found) one.refusedMs = nowMs;
    return found.length > 0;
  }

  /** Notes what heartbeats say about the late hosts, and returns the silent ones. */
  toProbe({ reach }: Reach, nowMs: number): HostRow[] {
    const rows: HostRow[] = [];
    for (const one of this.watched.values()) {
      if (one.refusedMs !== undefined || nowMs - one.sinceMs < lateMsOf(one.row)) continue;
      const found = reach(one.row.node, one.row.creation);
      if (found === 'ended') one.refusedMs = nowMs;
      else if (found === 'silent') rows.push(one.row);
      else one.ageMs = 0;
    }
    return rows;
  }

  /** When the first row may be deleted. */
  get expiresMs(): number {
    return Math.min(...Array.from(this.watched.values(), expiryOf));
  }

  /** The time after which none of these hosts has a lease that it has got before. */
  get stillMs(): number {
    return Math.max(...this.all().map(({ row }) => stillMsOf(row.leaseMs)));
  }

  expired(nowMs: number): Pick<HostRow, 'run' | 'number'>[] {
    const expired = this.all().filter((one) => expiryOf(one) <= nowMs);
    for (const { row, sinceMs } of expired)
      assert(
        sinceMs + stillMsOf(row.leaseMs) <= nowMs,
        'a row is deleted only after its number has stood still for longer than its lease',
      );
    return expired.map(({ row: { run, number } }) => ({ run, number }));
  }

  /** The names that two nodes had at the same time. `own` is the row of this host. */
  twins(own: HostRow | undefined, nowMs: number): string[] {
    const seen = new Map<string, Pick<Watched, 'row' | 'foundMs' | 'renewedMs'>>();
    if (own !== undefined)
      seen.set(own.node, { row: own, foundMs: Number.NEGATIVE_INFINITY, renewedMs: nowMs });
    return this.all().flatMap((one) => {
      if (one.renewedMs === undefined) return [];
      const other = seen.get(one.row.node);
      seen.set(one.row.node, one);
      if (other === undefined || !areTwoNodes(one.row, other.row)) return [];
      // After a restart, the last renewal of the former node may show a moment after the new row.
      const togetherMs = Math.min(one.renewedMs, other.renewedMs!) - Math.max(one.foundMs, other.foundMs);
      return togetherMs > SILENT_MS ? [one.row.node] : [];
    });
  }

  /** Whether this host hears under half of the live hosts, or half of them without the oldest. */
  outnumber({ reach }: Reach, nowMs: number): boolean {
    let lead = 1;
    let hasOldest: boolean | undefined;
    for (const { row, isOlder, isRival, foundMs, sinceMs, refusedMs } of this.watched.values()) {
      const found = reach(row.node, row.creation);
      const isDead =
        refusedMs !== undefined || found === 'ended' || this.updatedMs - sinceMs >= lateMsOf(row);
      const isJoining = !isOlder && nowMs - foundMs < SILENT_MS;
      if (!isRival || (found !== 'heard' && (isDead || isJoining))) continue;
      lead += found === 'heard' ? 1 : -1;
      hasOldest ??= !isOlder || found === 'heard';
    }
    return lead < 0 || (lead === 0 && hasOldest === false);
  }
}
