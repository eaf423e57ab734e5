/** What reads and feed events cost in an entity with `state`. */
import type { Row } from '../row.ts';
import { measured } from './entity-load.ts';

const read = measured('reads', {}, 'state');
const PLAIN = 'state reads, entity without state';
const STRINGIFY = 'state reads, JSON.stringify of 100 KB';

const feedRows = (['sqlite', 'postgres', 'files'] as const).flatMap((kind) => {
  const row = measured('feed', { kind, keeps: [10, 10_000] }, 'state');
  const pair = (what: string, field: string, unit: string) => {
    const name = `feed event, ${kind}(), ${what}`;
    const short = row(`${name}, keep 10`, `${field}10`, unit);
    return [short, row(`${name}, keep 10,000`, `${field}10000`, unit, { against: short.name, atMost: 2 })];
  };
  return [...pair('written', 'bytes', 'bytes'), ...pair('CPU', 'us', 'µs')].map((one) => ({
    ...one,
    needs: [...one.needs, 'linux' as const],
  }));
});

export const stateRows: readonly Row[] = [
  read(PLAIN, 'plain', 'calls/s'),
  read('state reads, 1 KB', 'small', 'calls/s', { against: PLAIN, atLeast: 0.25 }),
  read(STRINGIFY, 'json', 'calls/s'),
  read('state reads, 100 KB', 'large', 'calls/s', { against: STRINGIFY, atLeast: 1 }),
  ...feedRows,
];
