// This program is compiled but does not run. It checks the types of the package.
import { actor, global, type Pid, startNode } from 'beamish';
import { postgres } from 'beamish/postgres';
import type * as testing from 'beamish/testing';

export type Testing = typeof testing;

// This project has neither pg nor @types/pg.
const db = postgres('postgres://localhost/shop', { schema: 'shop' });
export const startHost = () => startNode({ storage: db, discovery: db.discovery() });

const Counter = actor('counter', (_self, start: number) => {
  let n = start;
  return {
    get: () => n,
    add: (by: number) => {
      n += by;
      return n;
    },
  };
});

export async function main(): Promise<number> {
  const node = await startNode({ name: 'user@127.0.0.1', cookie: 'user', epmd: { mode: 'off' } });
  const pid: Pid<typeof Counter> = node.spawn(Counter, [40]);
  const sum: number = await node.call(pid, 'add', 2);
  // @ts-expect-error a counter adds numbers
  await node.call(pid, 'add', 'two');
  await node.global.register('tally', pid);
  await node.groups.join('counters', pid);
  const found: number = await node.client(Counter, global<typeof Counter>('tally')).get();
  await node.stop();
  return sum + found;
}
