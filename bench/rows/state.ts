/** What reads, feed events and rows cost in an entity with `state`. */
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

const tableRows = (['sqlite', 'postgres'] as const).flatMap((kind) => {
  const pair = (operation: string, name: string, field: string, unit: string) => {
    const row = measured(operation, { kind, sizes: [100, 100_000] }, 'tables');
    const small = row(`${name}, of 100`, `${field}100`, unit);
    return [small, row(`${name}, of 100,000`, `${field}100000`, unit, { against: small.name, atMost: 1.5 })];
  };
  return [
    ...pair('row', `one row of a table, ${kind}(), CPU`, 'us', 'µs'),
    ...pair('row', `one row of a table, ${kind}(), written`, 'bytes', 'bytes'),
    ...pair('page', `cold page of a paged feed, ${kind}(), CPU`, 'us', 'µs'),
    ...pair('page', `cold page of a paged feed, ${kind}(), time`, 'waitUs', 'µs'),
  ].map((one) => ({ ...one, needs: [...one.needs, 'linux' as const] }));
});

export const stateRows: readonly Row[] = [
  read(PLAIN, 'plain', 'calls/s'),
  read('state reads, 1 KB', 'small', 'calls/s', { against: PLAIN, atLeast: 0.25 }),
  read(STRINGIFY, 'json', 'calls/s'),
  read('state reads, 100 KB', 'large', 'calls/s', { against: STRINGIFY, atLeast: 1 }),
  ...feedRows,
  ...tableRows,
];
