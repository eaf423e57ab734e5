/**
 * What one host has watched in the rows of an arbiter: which other hosts live, and whose row it may delete.
 * All times are on this host's monotonic clock.
 */
import type { HostRow } from '../storage/arbiter.ts';
import { BEAT_MS, LOST_MS, SILENT_MS } from './hearing.ts';

/**
 * A host whose number has stood still for this time has no lease, also if its clock is slower by a tenth. So
 * it is always safe to delete its row then. A host that may only be slow gets `LOST_MS`, to avoid needless
 * moves.
 */
export const STILL_MS = 2_200;
/** A number that stands still for longer has missed a renewal. */
const LATE_MS = 1.5 * BEAT_MS;

export interface Reach {
  /**
   * `heard`: heartbeats pass in both directions. `ended`: that run of the node has left, or another run has
   * its name.
   */
  reach(node: string, creation: number): 'heard' | 'silent' | 'ended';
}

interface Watched {
  readonly row: HostRow;
  readonly isOlder: boolean;
  /** Whether it hosts one of our entities. */
  readonly isRival: boolean;
  readonly foundMs: number;
  /** When an answer has first shown this number. */
  sinceMs: number;
  /** When its port has refused a connection. */
  refusedMs: number | undefined;
}

const expiryOf = ({ sinceMs, refusedMs }: Watched): number =>
  sinceMs + (refusedMs === undefined ? LOST_MS : STILL_MS);

export class OtherHosts {
  private readonly entities: ReadonlyMap<string, unknown>;
  private watched = new Map<string, Watched>();
  private updatedMs = Number.NEGATIVE_INFINITY;

  constructor(entities: ReadonlyMap<string, unknown>) {
    this.entities = entities;
  }

  /** Returns whether a row is gone. */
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
      const isAlive = hasMoved && nowMs - (known?.refusedMs ?? nowMs) > BEAT_MS;
      this.watched.set(row.run, {
        row,
        isOlder: at < ownAt,
        isRival: known?.isRival ?? row.entities.some((entity) => this.entities.has(entity)),
        foundMs: known?.foundMs ?? nowMs,
        sinceMs: hasMoved ? nowMs : known.sinceMs,
        refusedMs: isAlive ? undefined : known?.refusedMs,
      });
    }
    return [...before.keys()].some((run) => !this.watched.has(run));
  }

  restartWaits(nowMs: number): void {
    for (const one of this.watched.values()) one.sinceMs = nowMs;
  }

  /** Returns whether that is news. */
  portRefuses(node: string, creation: number, nowMs: number): boolean {
    const found = [...this.watched.values()].filter(
      ({ row, refusedMs }) => row.node === node && row.creation === creation && refusedMs === undefined,
    );
    for (const one of found) one.refusedMs = nowMs;
    return found.length > 0;
  }

  /** Notes the late hosts that have ended, and returns the other late ones. */
  toProbe({ reach }: Reach, nowMs: number): HostRow[] {
    const rows: HostRow[] = [];
    for (const one of this.watched.values()) {
      if (one.refusedMs !== undefined || nowMs - one.sinceMs < LATE_MS) continue;
      const found = reach(one.row.node, one.row.creation);
      if (found === 'ended') one.refusedMs = nowMs;
      else if (found === 'silent') rows.push(one.row);
    }
    return rows;
  }

  /** When the first row may be deleted. */
  get expiresMs(): number {
    return Math.min(...Array.from(this.watched.values(), expiryOf));
  }

  expired(nowMs: number): Pick<HostRow, 'run' | 'number'>[] {
    const expired = [...this.watched.values()].filter((one) => expiryOf(one) <= nowMs);
    return expired.map(({ row: { run, number } }) => ({ run, number }));
  }

  /** Whether this host hears under half of the live hosts, or half of them without the oldest. */
  outnumber({ reach }: Reach, nowMs: number): boolean {
    let lead = 1;
    let hasOldest: boolean | undefined;
    for (const { row, isOlder, isRival, foundMs, sinceMs, refusedMs } of this.watched.values()) {
      const found = reach(row.node, row.creation);
      const isDead = refusedMs !== undefined || found === 'ended' || this.updatedMs - sinceMs >= LATE_MS;
      const isJoining = !isOlder && nowMs - foundMs < SILENT_MS;
      if (!isRival || (found !== 'heard' && (isDead || isJoining))) continue;
      lead += found === 'heard' ? 1 : -1;
      hasOldest ??= !isOlder || found === 'heard';
    }
    return lead < 0 || (lead === 0 && hasOldest === false);
  }
}
