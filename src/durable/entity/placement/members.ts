/**
 * The hosts that report to a coordinator, each with its last report. What follows from all reports together
 * is computed once, and again only when a report changes it. Otherwise each report would cost as much as all.
 */

import { strict as assert } from 'node:assert';
import { LOST_MS } from './failure-detector.ts';
import { isBarred } from './holdings.ts';
import { releaseIn } from './release.ts';
import type { Part, Report } from './reports.ts';

/** Whether the lease for a report is certainly over. The roster of `term.ts` relies on it too. */
export const hasDroppedOut = (arrivedMs: number, nowMs: number): boolean => nowMs - arrivedMs > LOST_MS;

export interface Member {
  report: Report;
  atMs: number;
  /** When the host's part of the cluster has started, on the clock of the coordinator. */
  partStartMs: number;
}

/** The hosts that can take shards of an entity, and the sum of their weights. */
interface Takers {
  readonly members: readonly Member[];
  readonly weight: number;
  /** The part of `weight` that belongs to hosts that stand by. */
  readonly standbyWeight: number;
}

interface Summary {
  /** The neighbours of members that have not reported themselves. */
  readonly unreported: readonly string[];
  readonly oldest: Member | undefined;
  readonly takers: Map<string, Takers>;
}

/** Whether two reports of a host give the same `Summary`. */
function isAlike(one: Report, other: Report): boolean {
  if (one.isLeaving !== other.isLeaving || one.weight !== other.weight) return false;
  if (one.part?.id !== other.part?.id || one.isStandby !== other.isStandby) return false;
  // A short report shares these with the whole one before it.
  if (one.neighbours === other.neighbours && one.entities === other.entities) return true;
  const textOf = ({ neighbours, entities }: Report): string =>
    `${neighbours} ${Object.entries(entities).map(([name, { standing }]) => name + isBarred(standing))}`;
  return textOf(one) === textOf(other);
}

const takersOf = (members: readonly Member[]): Takers => ({
  members,
  weight: members.reduce((sum, { report }) => sum + report.weight, 0),
  standbyWeight: members.reduce((sum, { report }) => sum + (report.isStandby ? report.weight : 0), 0),
});

export class Members {
  readonly byName = new Map<string, Member>();
  private cached: Summary | undefined;

  record(report: Report, nowMs: number): void {
    const member = this.byName.get(report.host);
    const partStartMs = nowMs - (report.part?.ageMs ?? 0);
    if (member === undefined || !isAlike(member.report, report)) this.cached = undefined;
    if (member === undefined) {
      this.byName.set(report.host, { report, atMs: nowMs, partStartMs });
      return;
    }
    // Reports take different times to arrive, so a part keeps the start that was computed first.
    if (member.report.part?.id !== report.part?.id) member.partStartMs = partStartMs;
    // In place, because the cached summary refers to this object.
    member.report = report;
    member.atMs = nowMs;
  }

  delete(name: string): boolean {
    this.cached = undefined;
    return this.byName.delete(name);
  }

  get unreported(): readonly string[] {
    return this.summary.unreported;
  }

  oldestPart(nowMs: number): Part | undefined {
    const { oldest } = this.summary;
    if (oldest === undefined) return undefined;
    const { part } = oldest.report;
    assert(part !== undefined, 'the summary is computed again when a member reports another part');
    return { id: part.id, ageMs: nowMs - oldest.partStartMs };
  }

  takers(entity: string): Takers {
    const takes = ({ report: { isLeaving, entities } }: Member): boolean =>
      !isLeaving && Object.hasOwn(entities, entity) && !isBarred(entities[entity]!.standing);
    const compute = (): Takers => takersOf([...this.byName.values()].filter(takes));
    return this.summary.takers.getOrInsertComputed(entity, compute);
  }

  /** The takers with the latest release, which alone can read all keys of the entity. */
  readers(entity: string): Takers {
    const { members } = this.takers(entity);
    const releaseOf = ({ report }: Member): number => releaseIn(report.entities[entity]!);
    const latest = Math.max(...members.map(releaseOf));
    return takersOf(members.filter((one) => releaseOf(one) === latest));
  }

  private get summary(): Summary {
    if (this.cached !== undefined) return this.cached;
    const unreported = new Set<string>();
    let oldest: Member | undefined;
    for (const member of this.byName.values()) {
      const { neighbours, part } = member.report;
      for (const name of neighbours) if (!this.byName.has(name)) unreported.add(name);
      if (part !== undefined && (oldest === undefined || member.partStartMs < oldest.partStartMs))
        oldest = member;
    }
    this.cached = { unreported: [...unreported], oldest, takers: new Map() };
    return this.cached;
  }
}
