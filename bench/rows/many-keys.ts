/** More keys than fit into the heap, and alarms while new keys overload the storage. */
import { postgresFolder } from '../../spec/support/needs.ts';
import type { Fleet } from '../fleet.ts';
import type { Row } from '../row.ts';
import { measured } from './entity-load.ts';

const KEYS = 1_000_000;

async function ask(fleet: Fleet, flag: string, operation: string, args: object): Promise<number> {
  const worker = fleet.worker('many-keys', [flag]);
  return await worker.ask<number>(operation, { ...args, bin: postgresFolder() }).finally(() => worker.end());
}

const sizeRows = (['sqlite', 'postgres'] as const).flatMap((kind): Row[] => {
  const needs = ['beamish', kind, 'linux'] as const;
  return [
    {
      name: `idle entity with state, ${kind}()`,
      unit: 'bytes',
      needs,
      once: true,
      goals: [{ atMost: 3_072 }],
      measure: (fleet) => ask(fleet, '--expose-gc', 'idle', { kind, count: 20_000 }),
    },
    {
      name: `keys that a node answers under a heap of 256 MB, ${kind}()`,
      unit: 'keys',
      needs,
      once: true,
      limitMs: 1_800_000,
      goals: [{ atLeast: KEYS }],
      measure: (fleet) => ask(fleet, '--max-old-space-size=256', 'crawl', { kind, count: KEYS }),
    },
  ];
});

const orderRows = Object.entries({ fill: 'a state of 1 KB', ship: 'a sleeping task' }).map(
  ([ofOrder, what]): Row => ({
    name: `idle entity with ${what}, sqlite()`,
    unit: 'bytes',
    needs: ['beamish', 'sqlite', 'linux'],
    once: true,
    measure: (fleet) => ask(fleet, '--expose-gc', 'idle', { kind: 'sqlite', count: 10_000, ofOrder }),
  }),
);

const busy = measured('busy', {}, 'many-keys');

export const manyKeysRows: readonly Row[] = [
  ...sizeRows,
  ...orderRows,
  busy('overloaded storage, delay of alarms', 'delay', '% of the overload', { atMost: 3 }),
  busy('overloaded storage, keys that still run', 'live', 'keys', { atMost: 1_000 }),
];
