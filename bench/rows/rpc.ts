/**
 * Calls and long messages between two programs, with other libraries and with Beamish. Our rows for
 * sequential calls and long messages are in `remote.ts`.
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
  /** How much is sent in long messages. */
  readonly mebibytes: number;
}

const LIBRARIES: readonly Library[] = [
  { name: MOLECULER, kind: 'moleculer', needs: ['moleculer'], counts: [8_000, 60_000], mebibytes: 60 },
  { name: 'HTTP, keep-alive', kind: 'http', needs: [], counts: [8_000, 20_000], mebibytes: 300 },
  { name: 'gRPC', kind: 'grpc', needs: ['grpc'], counts: [4_000, 8_000], mebibytes: 100 },
];

const sequential = (name: string): string => `sequential calls, ${name}`;
const byMany = (name: string): string => `calls by ${CALLERS} callers, ${name}`;

const goals = (nameOf: (name: string) => string, atLeast: number): readonly Goal[] =>
  LIBRARIES.map(({ name }) => ({ against: nameOf(name), ...(name === MOLECULER ? { atLeast } : {}) }));

export const SEQUENTIAL_GOALS = goals(sequential, 1.3);

const LONG_BYTES = { '64 KiB': 2 ** 16, '1 MiB': 2 ** 20 };
/** Each message is a call, and this many are on their way at once. */
const SENDERS = 8;
const long = (size: string, name: string): string => `one-way ${size}, ${name}`;

export const longGoals = (size: string): readonly Goal[] =>
  LIBRARIES.map(({ name }) => ({ against: long(size, name), atLeast: 3 }));

const OUR_CALLS = 100_000;

export const rpcRows: readonly Row[] = [
  ...Object.entries(LONG_BYTES).flatMap(([size, bytes]) =>
    LIBRARIES.map((library) =>
      libraryRow(library, long(size, library.name), (library.mebibytes * 2 ** 20) / bytes, SENDERS, bytes),
    ),
  ),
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

function libraryRow({ kind, needs }: Library, name: string, count: number, callers: number, bytes = 0): Row {
  return {
    name,
    unit: bytes === 0 ? 'calls/s' : 'messages/s',
    needs,
    messages: count,
    async measure(fleet) {
      const { client, port } = await fleet.rpc(kind);
      return (count * 1000) / (await client.ask<number>('calls', { kind, port, count, callers, bytes }));
    },
  };
}
