import { beamishName, beamName, type Fleet } from '../fleet.ts';
import type { Goal, Need, Row } from '../row.ts';
import { callsOf, oneWayOf } from './foreign.ts';
import { longGoals, SEQUENTIAL_GOALS } from './rpc.ts';
import { SOCKET_ROUND_TRIPS } from './socket.ts';

type Kind = 'BEAM' | 'Beamish';

interface Size {
  readonly label: string;
  readonly bytes: number;
  /**
   * The number of messages for each kind of sender. With these numbers, each measurement takes about a
   * second.
   */
  readonly count: Readonly<Record<Kind, number>>;
}

const SMALL: Size = { label: 'small', bytes: 0, count: { BEAM: 150_000, Beamish: 600_000 } };
const KIB_64: Size = { label: '64 KiB', bytes: 64 * 1024, count: { BEAM: 20_000, Beamish: 20_000 } };
const MIB_1: Size = { label: '1 MiB', bytes: 1024 * 1024, count: { BEAM: 1_500, Beamish: 1_500 } };
const CALLS = 8_000;
const FOREIGN = ['Jinterface', 'C node'];

const PAIRS: readonly (readonly [from: Kind, to: Kind])[] = [
  ['BEAM', 'BEAM'],
  ['Beamish', 'Beamish'],
  ['Beamish', 'BEAM'],
  ['BEAM', 'Beamish'],
];

/** The goals for small messages per second, compared with BEAM to BEAM: 2 means at least twice as many. */
const SMALL_AT_LEAST: Readonly<Record<string, number>> = {
  'Beamish to Beamish': 3,
  'Beamish to BEAM': 1.5,
  'BEAM to Beamish': 1,
};

const oneWayName = (size: Size, pair: string) => `one-way ${size.label}, ${pair}`;

export const remoteRows: readonly Row[] = [
  ...[SMALL, KIB_64, MIB_1].flatMap((size) => PAIRS.map(([from, to]) => oneWayRow(size, from, to))),
  ...PAIRS.map(([from, to]) => callsRow(from, to)),
];

function oneWayRow(size: Size, from: Kind, to: Kind): Row {
  const pair = `${from} to ${to}`;
  const count = size.count[from];
  return {
    name: oneWayName(size, pair),
    unit: 'messages/s',
    needs: needs(from, to),
    messages: count,
    goals: oneWayGoals(size, pair),
    async measure(fleet) {
      const peer = await receiver(fleet, to);
      if (from === 'Beamish') {
        const ms = await (await fleet.beamish(1)).ask<number>('oneWay', { peer, count, bytes: size.bytes });
        return (count * 1000) / ms;
      }
      const us = await (await fleet.beam(1)).eval(
        `bench_beam:one_way({sink, '${peer}'}, ${count}, ${size.bytes})`,
      );
      return (count * 1_000_000) / Number(us);
    },
  };
}

function oneWayGoals(size: Size, pair: string): readonly Goal[] {
  if (pair === 'BEAM to BEAM') return [];
  const against = oneWayName(size, 'BEAM to BEAM');
  const small = SMALL_AT_LEAST[pair];
  if (size === SMALL)
    return small === undefined ? [] : [{ against, atLeast: small }, ...foreignGoals(pair, oneWayOf)];
  if (pair !== 'Beamish to Beamish') return [{ against, atLeast: pair === 'BEAM to Beamish' ? 0.5 : 0.8 }];
  return [{ against, atLeast: 0.8 }, ...longGoals(size.label)];
}

function foreignGoals(pair: string, name: (pair: string) => string): readonly Goal[] {
  if (pair === 'Beamish to Beamish') return [];
  return FOREIGN.map((kind) => ({ against: name(pair.replace('Beamish', kind)) }));
}

function callsRow(from: Kind, to: Kind): Row {
  return {
    name: `sequential calls, ${from} to ${to}`,
    unit: 'calls/s',
    messages: CALLS,
    needs: needs(from, to),
    goals:
      from === 'BEAM' && to === 'BEAM'
        ? []
        : [
            { against: SOCKET_ROUND_TRIPS, ...(from === to && { atLeast: 0.7 }) },
            ...(from === 'Beamish' ? foreignGoals(`${from} to ${to}`, callsOf) : []),
            ...(from === 'Beamish' && to === 'Beamish' ? SEQUENTIAL_GOALS : []),
          ],
    async measure(fleet) {
      const peer = await receiver(fleet, to);
      if (from === 'Beamish') {
        const ms = await (await fleet.beamish(1)).ask<number>('calls', { peer, count: CALLS });
        return (CALLS * 1000) / ms;
      }
      const us = await (await fleet.beam(1)).eval(`bench_beam:calls({adder, '${peer}'}, ${CALLS})`);
      return (CALLS * 1_000_000) / Number(us);
    },
  };
}

async function receiver(fleet: Fleet, kind: Kind): Promise<string> {
  if (kind === 'BEAM') {
    await fleet.beam(2);
    return beamName(2);
  }
  await fleet.beamish(2);
  return beamishName(2);
}

function needs(...kinds: readonly Kind[]): readonly Need[] {
  return [...new Set(kinds)].map((kind) => (kind === 'BEAM' ? 'erl' : 'beamish'));
}
