import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { checkConvergence, type FaultPlan, faultPlan } from '../../src/testing/index.ts';
import { runs, SEED } from '../support/seeds.ts';
import { slowExcept } from '../support/slow.ts';
import { APPS } from './planted-faults.ts';

slowExcept(describe, 2, 3).each(Object.entries(APPS))('an app with %s', (_name, app) => {
  const property = (isCorrect: boolean) =>
    fc.property(faultPlan(), (plan) => checkConvergence(plan, app(plan, isCorrect)));

  it('works without faults, and fails within 30 default plans', async () => {
    const calm: FaultPlan = { seed: 1, nodes: ['a@a.sim', 'b@b.sim'], link: {}, steps: [] };
    await checkConvergence(calm, app(calm, false));
    await expect(
      fc.assert(property(false), { seed: SEED, numRuns: 30, endOnFailure: true }),
    ).rejects.toHaveProperty('cause.message', expect.stringMatching(/a node (knows no|has missed)/));
  });

  it('passes default plans once it is cured', async () => {
    await fc.assert(property(true), { seed: SEED, numRuns: runs(30, 2), endOnFailure: true });
  });
});
