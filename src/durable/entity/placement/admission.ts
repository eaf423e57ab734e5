/**
 * Keeps a node of another cluster away from an arbiter, such as a laptop with the URL of production. Two
 * clusters never connect, so each would take all keys as soon as the other one restarts.
 *
 * If a row shows a configured cookie, and this node has none of its cookies, that row belongs to a *foreign
 * host*. Then this node gets no row, and only watches the table:
 *
 * - If a host of its own cluster renews a row too, it joins. That happens in a rotation of cookies.
 * - If a foreign host renews its row or deletes it, this node stays out for a minute from then.
 * - If the foreign rows stand still for as long as a failover takes, it joins. So the rows of killed
 *   nodes, or of a restored backup, delay it by 11 s at most. Their age counts only if it is over that
 *   minute, because after an outage of the arbiter, all rows are old.
 */
import { ABSENT_MS } from '../../storage/contract/arbiter.ts';
import { expiryOf, type Reach, type Watched } from './other-hosts.ts';

export class Admission {
  /** Undefined unless this host is outside. Then it tells the arbiter whether to create the row. */
  joins: boolean | undefined;
  /** The last foreign host that has shown a sign of life. */
  seen: { readonly node: string; readonly atMs: number } | undefined;
  /** Those of the last answer. */
  private foreignHosts: readonly Watched[] = [];

  get isOutside(): boolean {
    return this.joins !== undefined;
  }

  /** The node that keeps this one out. */
  get foreignHost(): string | undefined {
    return this.seen?.node ?? this.foreignHosts[0]?.row.node;
  }

  /** The arbiter has answered with these rows, and has created none. */
  leftOutside(rows: readonly Watched[], { reach }: Reach, nowMs: number): void {
    const numbers = new Map(rows.map(({ row }) => [row.run, row.number]));
    // A host of this node's cluster may have deleted the row of a dead foreign host.
    const mayBeEvicted = rows.some(({ row }) => row.sharesCookie === true);
    const alive = this.foreignHosts.find(({ row }) =>
      numbers.has(row.run) ? numbers.get(row.run) !== row.number : !mayBeEvicted,
    );
    if (alive !== undefined) this.seen = { node: alive.row.node, atMs: nowMs };
    else if (this.seen !== undefined && nowMs - this.seen.atMs >= ABSENT_MS) this.seen = undefined;
    this.foreignHosts = rows.filter(({ row }) => row.sharesCookie === false);
    // If a row does not show the same cookie, the heartbeats of its host can still prove one.
    const isOurs = ({ row, renewedMs }: Watched): boolean =>
      row.sharesCookie === true ? renewedMs !== undefined : reach(row.node, row.creation) === 'heard';
    const hasEnded = (one: Watched): boolean =>
      expiryOf(one.ageMs < ABSENT_MS ? { ...one, ageMs: 0 } : one) <= nowMs;
    this.joins = rows.some(isOurs) || (this.seen === undefined && this.foreignHosts.every(hasEnded));
  }

  /** A renewal has failed. By the next one, the table may be another. */
  doubt(): void {
    if (this.joins) this.joins = false;
  }

  /** The run has a row. */
  joined(): void {
    this.joins = this.seen = undefined;
    this.foreignHosts = [];
  }
}
