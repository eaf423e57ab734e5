/**
 * Messages and calls between an Erlang node (BEAM) and libraries that speak its protocol: Jinterface for Java
 * and `ei` for C. Their calls are simpler than ours: they do not notice if the called process ends (they set
 * no monitor).
 */
import { beamName, type Fleet } from '../fleet.ts';
import { type ForeignKind, foreignName } from '../foreign-node.ts';
import type { Need, Row } from '../row.ts';

const KINDS: readonly ForeignKind[] = ['Jinterface', 'C node'];
const MESSAGES = 100_000;
const CALLS = 8_000;

export const oneWayOf = (pair: string): string => `one-way small, ${pair}`;
export const callsOf = (pair: string): string => `sequential calls, ${pair}`;

const needs = (kind: ForeignKind): readonly Need[] => ['erl', kind === 'Jinterface' ? 'jinterface' : 'ei'];

/** Returns the time in microseconds. */
async function ask(fleet: Fleet, kind: ForeignKind, command: string, count: number): Promise<number> {
  await fleet.beam(2);
  return Number(await (await fleet.foreignNode(kind)).ask(`${command} ${beamName(2)} ${count}`));
}

export const foreignRows: readonly Row[] = KINDS.flatMap((kind): readonly Row[] => [
  {
    name: oneWayOf(`${kind} to BEAM`),
    unit: 'messages/s',
    needs: needs(kind),
    measure: async (fleet) => (MESSAGES * 1_000_000) / (await ask(fleet, kind, 'one_way', MESSAGES)),
  },
  {
    name: oneWayOf(`BEAM to ${kind}`),
    unit: 'messages/s',
    needs: needs(kind),
    async measure(fleet) {
      const [beam, node] = [await fleet.beam(1), await fleet.foreignNode(kind)];
      await node.ask('sink');
      const counted = node.nextLine('sink');
      const sent = beam.eval(`bench_beam:one_way({sink, '${foreignName(kind)}'}, ${MESSAGES}, 0)`);
      const [us] = await Promise.all([sent, counted]);
      await node.ask('close');
      return (MESSAGES * 1_000_000) / Number(us);
    },
  },
  {
    name: callsOf(`${kind} to BEAM`),
    unit: 'calls/s',
    needs: needs(kind),
    measure: async (fleet) => (CALLS * 1_000_000) / (await ask(fleet, kind, 'calls', CALLS)),
  },
]);
