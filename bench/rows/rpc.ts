/**
 * Calls between two programs, with other libraries and with Beamish. The row for our sequential calls is in
 * `remote.ts`.
 */
import { beamishName } from '../fleet.ts';
import type { Goal, Need, Row } from '../row.ts';

const CALLERS = 64;
const MOLECULER = 'moleculer, TCP';

interface Library {
  readonly name: string;
  /** The name of the library in `workers/rpc.mjs`. */
  readonly kind: 'moleculer' | 'http' | 'grpc';
  readonly needs: readonly Need[];
  /** With these numbers, each measurement takes one or two seconds. */
  readonly counts: readonly [sequential: number, byMany: number];
}

const LIBRARIES: readonly Library[] = [
  { name: MOLECULER, kind: 'moleculer', needs: ['moleculer'], counts: [8_000, 60_000] },
  { name: 'HTTP, keep-alive', kind: 'http', needs: [], counts: [8_000, 20_000] },
  { name: 'gRPC', kind: 'grpc', needs: ['grpc'], counts: [4_000, 8_000] },
];

const sequential = (name: string): string => `sequential calls, ${name}`;
const byMany = (name: string): string => `calls by ${CALLERS} callers, ${name}`;

const goals = (nameOf: (name: string) => string, atLeast: number): readonly Goal[] =>
  LIBRARIES.map(({ name }) => ({ against: nameOf(name), ...(name === MOLECULER ? { atLeast } : {}) }));

export const SEQUENTIAL_GOALS = goals(sequential, 1.2);

const OUR_CALLS = 100_000;

export const rpcRows: readonly Row[] = [
  ...LIBRARIES.map((library) => libraryRow(library, sequential(library.name), library.counts[0], 1)),
  {
    name: byMany('Beamish to Beamish'),
    unit: 'calls/s',
    needs: ['beamish'],
    messages: OUR_CALLS,
    goals: goals(byMany, 2),
    async measure(fleet) {
      await fleet.beamish(2);
      const args = { peer: beamishName(2), count: OUR_CALLS, callers: CALLERS };
      return (OUR_CALLS * 1000) / (await (await fleet.beamish(1)).ask<number>('calls', args));
    },
  },
  ...LIBRARIES.map((library) => libraryRow(library, byMany(library.name), library.counts[1], CALLERS)),
];

function libraryRow({ kind, needs }: Library, name: string, count: number, callers: number): Row {
  return {
    name,
    unit: 'calls/s',
    needs,
    messages: count,
    async measure(fleet) {
      const { client, port } = await fleet.rpc(kind);
      return (count * 1000) / (await client.ask<number>('calls', { kind, port, count, callers }));
    },
  };
}
