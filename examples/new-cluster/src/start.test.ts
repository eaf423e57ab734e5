import { test } from 'node:test';
import { checkConvergence, converged, faultPlan, namesAgree, type Predicate } from 'beamish/testing';
import * as fc from 'fast-check';
import { start } from './start.ts';

const hasTickets: Predicate = (cluster) =>
  cluster.nodes().every((node) => node.global.whereis('tickets')) || 'nobody hands out tickets';

test('some node hands out tickets after any faults', async () => {
  const recovers = fc.property(faultPlan({ nodes: 3 }), (plan) =>
    checkConvergence(plan, { started: start, eventually: [converged, namesAgree, hasTickets] }),
  );
  // Without a seed, each run tries other plans.
  await fc.assert(recovers, { numRuns: 20, seed: 6 });
});
