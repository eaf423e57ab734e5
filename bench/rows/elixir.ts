/**
 * Calls from Elixir to JavaScript, compared with the way of the hex package `nodejs`: one line of JSON for
 * each call and for each answer (called "line port" here). Both ways use two Node.js processes. The programs
 * are in `bench/elixir/`. The last rows call an entity from an Elixir node.
 */
import type { Fleet } from '../fleet.ts';
import type { Need, Row } from '../row.ts';

const NEEDS: readonly Need[] = ['elixir'];

const KINDS = [
  { kind: 'small', title: 'small calls', atLeast: 1 },
  { kind: 'large', title: '100 KB results', atLeast: 6 },
  { kind: 'waiting', title: '16 callers of a 20 ms function', atLeast: 7 },
] as const;

const nameOf = (title: string, way: string): string => `Elixir to JavaScript, ${title}, ${way}`;

const HOST = 'entity-host@127.0.0.1';

async function callEntity(fleet: Fleet, what: 'signals' | 'median'): Promise<number> {
  const elixir = await fleet.once('Elixir and a host', async () => {
    await fleet.worker('entities').ask('start', await fleet.nodeOptions(HOST));
    return fleet.freshElixirNode();
  });
  return Number(await elixir.ask(`${what} ${HOST}`));
}

export const elixirRows: readonly Row[] = [
  ...KINDS.flatMap(({ kind, title, atLeast }): readonly Row[] => [
    {
      name: nameOf(title, 'Beamish'),
      unit: 'calls/s',
      needs: NEEDS,
      goals: [{ against: nameOf(title, 'line port'), atLeast }],
      measure: async (fleet) => Number(await (await fleet.elixir()).ask(`beamish ${kind}`)),
    },
    {
      name: nameOf(title, 'line port'),
      unit: 'calls/s',
      needs: NEEDS,
      measure: async (fleet) => Number(await (await fleet.elixir()).ask(`port ${kind}`)),
    },
  ]),
  {
    name: 'Elixir to JavaScript, p99 while another call blocks its process',
    unit: 'ms',
    needs: NEEDS,
    goals: [{ atMost: 5 }],
    measure: async (fleet) => Number(await (await fleet.elixir()).ask('beamish blocked')),
  },
  {
    name: 'Elixir to an entity, signals for a call through Beamish.Entity',
    unit: 'signals',
    needs: ['elixir', 'beamish'],
    goals: [{ atMost: 4 }],
    measure: (fleet) => callEntity(fleet, 'signals'),
  },
  {
    name: 'Elixir to an entity, median time through Beamish.Entity, against a plain call to the host',
    unit: 'times',
    needs: ['elixir', 'beamish'],
    goals: [{ atMost: 1.5 }],
    measure: (fleet) => callEntity(fleet, 'median'),
  },
];
