/**
 * Plans with dense faults. In a plan of `randomPlan`, most faults meet a cluster that is at rest. Here they come in bursts, while nodes
 * connect, exchange their first messages, or still handle the fault before.
 */
import { type FaultKind, type FaultPlan, type FaultStep, randomPlan } from '../../src/testing/index.ts';
import { FAULT_KINDS, type Fault, randomFault } from '../../src/testing/plan.ts';

/** The longest time between two faults of a burst, and between a connection and a fault. */
export const DENSE_MS = 300;

export type Planner = typeof randomPlan;

/**
 * Takes the options of `randomPlan`, and makes a burst for every two `steps`. A burst lets nodes meet: they start, the
 * network heals, or a node wakes up or joins. One to three faults follow, and then a rest of up to `restMs`.
 */
export const densePlan: Planner = (random, options = {}): FaultPlan => {
  const { faults = FAULT_KINDS, restMs = 40_000, skewMs = 5_000 } = options;
  const plan = randomPlan(random, options);
  const pick = <T>(list: readonly T[]): T => list[random.between(0, list.length - 1)]!;
  const soonMs = (): number => random.between(0, pick([20, DENSE_MS, DENSE_MS]));
  const harms = faults.filter((fault) => fault !== 'heal' && fault !== 'resume');
  // Splits find the most, so they get a third of the faults on top of their share.
  const splits = harms.filter((fault) => ['partition', 'partitionOneWay', 'hold'].includes(fault));
  const steps: FaultStep[] = [];
  // The nodes have just started, so the first burst has nothing to repair.
  let repairs: Fault[] = [{ fault: 'heal' }];
  for (let left = Math.ceil(plan.steps.length / 2); left > 0; left -= 1) {
    const isAll = random.chance(0.6);
    const made = repairs.length === 0 ? [] : isAll ? repairs : [pick(repairs)];
    repairs = repairs.filter((repair) => !made.includes(repair));
    for (const repair of made)
      steps.push({
        ...repair,
        ...(repair === made.at(-1) && random.chance(0.7) && { awaitsConnection: true }),
        thenMs: soonMs(),
      });
    for (let count = random.between(1, 3); count > 0; count -= 1) {
      const kind: FaultKind = pick(splits.length > 0 && random.chance(1 / 3) ? splits : harms);
      const fault = randomFault(random, kind, plan.nodes, skewMs);
      const connects = ['restart', 'restartAll', 'reset'].includes(kind) && random.chance(0.5);
      steps.push({
        ...fault,
        ...(connects && { awaitsConnection: true }),
        thenMs: count > 1 ? soonMs() : random.between(0, restMs),
      });
      const repair = repairOf(fault);
      const text = JSON.stringify(repair);
      if (repair !== undefined && !repairs.some((one) => JSON.stringify(one) === text)) repairs.push(repair);
    }
  }
  return { ...plan, steps };
};

function repairOf(fault: Fault): Fault | undefined {
  if ('from' in fault) return { fault: 'heal' };
  if (fault.fault === 'pause') return { fault: 'resume', node: fault.node };
  if (fault.fault === 'crash' || fault.fault === 'stop' || fault.fault === 'drain')
    return { fault: 'restart', node: fault.node };
  return undefined;
}
