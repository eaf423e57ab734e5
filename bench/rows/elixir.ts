/**
 * Calls from Elixir to JavaScript, compared with the way of the hex package `nodejs`: one line of JSON for
 * each call and for each answer (called "line port" here). Both ways use two Node.js processes. The programs
 * are in `bench/elixir/`.
 */
import type { Need, Row } from '../row.ts';

const NEEDS: readonly Need[] = ['elixir'];

const KINDS = [
  { kind: 'small', title: 'small calls', atLeast: 1 },
  { kind: 'large', title: '100 KB results', atLeast: 6 },
  { kind: 'waiting', title: '16 callers of a 20 ms function', atLeast: 7 },
] as const;

const nameOf = (title: string, way: string): string => `Elixir to JavaScript, ${title}, ${way}`;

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
];
