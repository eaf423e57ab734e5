/**
 * Makes a failed assertion of `src/durable/entity/placement/` fail a property. By itself it may not: in a request of another
 * host, it only fails that request or restarts the process that serves it, and the cluster recovers. The log does not
 * help either, because some properties replace it or switch it off.
 */
import { AssertionError } from 'node:assert';
import { Arbitration } from '../../src/durable/entity/placement/arbitration.ts';
import { HostMachine } from '../../src/durable/entity/placement/host-machine.ts';
import { type Property, replayOf } from './common.ts';

interface Machine {
  step(event: never, around: never): readonly unknown[];
}

/** Each transition of placement happens in a step of one of these. */
const MACHINES: readonly Machine[] = [HostMachine.prototype, Arbitration.prototype];

/** A step that fails returns no actions. If it threw, it could end as an unhandled rejection, outside of any test. */
function watch(machine: Machine, failed: (error: AssertionError) => void): () => void {
  const { step } = machine;
  machine.step = function (event, around) {
    try {
      return step.call(this, event, around);
    } catch (error) {
      if (!(error instanceof AssertionError)) throw error;
      failed(error);
      return [];
    }
  };
  return () => {
    machine.step = step;
  };
}

async function run(property: Property, seed: number): Promise<void> {
  let first: AssertionError | undefined;
  const undos = MACHINES.map((machine) =>
    watch(machine, (error) => {
      first ??= error;
    }),
  );
  try {
    await property(seed);
  } catch (error) {
    // Otherwise the failed assertion is the likely cause of this error.
    if (first === undefined) throw error;
  } finally {
    for (const undo of undos) undo();
  }
  if (first !== undefined)
    throw new Error(`an assertion fails: ${first.message}\nreplay: ${replayOf(seed)}`, { cause: first });
}

/** Run the returned properties one at a time, because each replaces methods of the machines while it runs. */
export function noticingAssertions<Name extends string>(
  properties: Readonly<Record<Name, Property>>,
): Readonly<Record<Name, Property>> {
  const entries = Object.entries<Property>(properties).map(([name, property]) => [
    name,
    (seed: number) => run(property, seed),
  ]);
  return Object.fromEntries(entries);
}
