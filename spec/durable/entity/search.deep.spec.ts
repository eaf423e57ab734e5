/**
 * Tries every order of a few steps with three hosts and one key: starts, calls, pauses, kills, drains, crashes of the process, cuts of the
 * network, and time that passes. With an arbiter also one-way cuts, firewalls that refuse, and lost databases.
 * It also puts bugs into the source code, and must find each of them.
 */
import { describe, expect, it } from 'vitest';
import { moduleWith } from '../../properties/mutants/build.ts';
import { BUGS, MOVING, OUTNUMBERED, RUNNING, SPLIT, STALLED, THREE, WITHOUT_A } from './search/bugs.ts';
import { type SearchOptions, search } from './search/search.ts';

const SEARCHES: readonly SearchOptions[] = [
  ...[false, true].flatMap((hasStorage) =>
    [5, 500].flatMap((latencyMs) =>
      [RUNNING, WITHOUT_A, SPLIT, MOVING].map((before) => ({ depth: 2, hasStorage, latencyMs, before })),
    ),
  ),
  { depth: 3, hasStorage: false, latencyMs: 500, before: RUNNING },
  { depth: 2, hasStorage: false, latencyMs: 500, before: STALLED },
  // With two steps, `b` may end before `a` has ever heard it. The guarantees then allow a stale read.
  { depth: 1, hasStorage: true, latencyMs: 500, before: STALLED },
  ...[5, 500].flatMap((latencyMs) =>
    [RUNNING, THREE, OUTNUMBERED, SPLIT, MOVING].map((before) => ({
      depth: 2,
      hasStorage: true,
      hasArbiter: true,
      latencyMs,
      before,
    })),
  ),
  { depth: 3, hasStorage: true, hasArbiter: true, latencyMs: 5, before: THREE },
];

describe('three hosts with one key', () => {
  it.each(['without', 'with'])(
    'keep their promises in every order of the next steps, %s an arbiter',
    (how) => {
      for (const options of SEARCHES.filter(({ hasArbiter = false }) => hasArbiter === (how === 'with'))) {
        const { problem, states } = search(options);
        expect(problem).toBeUndefined();
        const { depth, latencyMs, hasStorage, hasArbiter } = options;
        const storage = hasArbiter ? 'an arbiter' : hasStorage ? 'a storage' : 'no storage';
        console.log(`${depth} steps, ${latencyMs} ms, ${storage}: ${states} states`);
      }
    },
  );

  for (const { foundBy, ...bug } of BUGS)
    it(`break a promise with this bug: ${bug.bug}`, async () => {
      const changed = await moduleWith('spec/durable/entity/search/search.ts', bug);
      expect((changed.search as typeof search)(foundBy).problem).toEqual(expect.any(String));
    });
});
