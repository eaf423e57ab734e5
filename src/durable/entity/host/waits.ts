/** Finds work that is due and does not begin, for the dashboard. A sleep or a later alarm is not due. */
import { limiterLoads } from '../limiters/limiter.ts';
import { escaped } from '../operations/escapes.ts';
import type { Wait } from '../operations/host.ts';
import type { HostCore } from './core.ts';
import { type OldWork, OVERDUE_MS } from './old-work.ts';

const MAX_LIMITER_KEYS = 100;

/** The result is sent to other nodes. Each `reason` has its text in `tools/admin/dashboard/problems.ts`. */
export function waitsOf({ system, hosted }: HostCore, oldWork: OldWork): Wait[] {
  const limiters = limiterLoads(system)
    .filter(
      ({ waiters, isPaused, longestWaitMs }) => waiters > 0 && (isPaused || longestWaitMs >= OVERDUE_MS),
    )
    .sort((a, b) => b.longestWaitMs - a.longestWaitMs)
    .slice(0, MAX_LIMITER_KEYS);
  const waits = limiters.map(
    ({ name, key, isPaused, waiters, longestWaitMs }): Wait => ({
      reason: isPaused ? 'pause' : 'permit',
      entity: name,
      name: escaped(key),
      count: waiters,
      waitMs: longestWaitMs,
    }),
  );
  for (const [entity, { slots }] of hosted)
    for (const [name, { queueLength: count, longestWaitMs: waitMs }] of slots)
      if (waitMs >= OVERDUE_MS) waits.push({ reason: 'slot', entity, name, count, waitMs });
  for (const { entity, kind, count } of oldWork.counts())
    if (kind === 'unhosted') waits.push({ reason: 'host', entity, name: '', count, waitMs: OVERDUE_MS });
  return waits;
}
