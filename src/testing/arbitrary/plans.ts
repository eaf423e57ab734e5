import { checkPlanOptions, type FaultPlan, type FaultPlanOptions, randomPlan, shrinkPlan } from '../plan.ts';
import { SeededRandom } from '../simulation/seeded-random.ts';
import { type Arbitrary, fastCheck } from './library.ts';

/**
 * Generates fault plans for `checkConvergence`. If a plan makes the test fail, fast-check shrinks it to the
 * few faults and nodes that are needed for the failure.
 *
 * ```ts
 * import * as fc from 'fast-check';
 * import { checkConvergence, faultPlan } from 'beamish/testing';
 *
 * const plans = faultPlan({ nodes: 3, steps: 5 });
 * await fc.assert(fc.property(plans, (plan) => checkConvergence(plan)), { numRuns: 5 });
 * ```
 *
 * @throws OptionsError for invalid options, and if the package fast-check is not installed
 */
export function faultPlan(options: FaultPlanOptions = {}): Arbitrary<FaultPlan> {
  const fc = fastCheck();
  checkPlanOptions(options);

  class Plans extends fc.Arbitrary<FaultPlan> {
    override generate(random: InstanceType<typeof fc.Random>): InstanceType<typeof fc.Value<FaultPlan>> {
      const seed = random.nextInt(0, 0x7fff_ffff);
      return new fc.Value(randomPlan(new SeededRandom(seed), options), undefined);
    }

    override canShrinkWithoutContext(value: unknown): value is FaultPlan {
      return typeof value === 'object' && value !== null && 'steps' in value && 'nodes' in value;
    }

    override shrink(plan: FaultPlan): IteratorObject<InstanceType<typeof fc.Value<FaultPlan>>> {
      const values = shrinkPlan(plan).map((smaller) => new fc.Value(smaller, undefined));
      // fast-check 4 needs the iterator as a `Stream` of its own.
      return (fc as { stream?(all: typeof values): typeof values }).stream?.(values) ?? values;
    }
  }

  return new Plans();
}
