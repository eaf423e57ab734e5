import pg from 'pg';
import { expect, it } from 'vitest';
import { pglite, SimCluster } from '../../../src/testing/index.ts';

async function session(...queries) {
  const client = new pg.Client('postgres://anna:secret@db.sim/shop').on('error', () => {});
  await client.connect();
  const results = [];
  for (const query of queries) results.push(await client.query(query));
  return results.at(-1).rows;
}

it('pglite() serves two connections, and a crash keeps only what they have committed', {
  tags: 'slow',
}, async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program('db', pglite({ sql: 'create table orders (product text)' }));
  await cluster.as('shop', () =>
    Promise.all(
      ['tea', 'milk'].map((name) => session('begin', `insert into orders values ('${name}')`, 'commit')),
    ),
  );
  await cluster.as('shop', () => session('begin', "insert into orders values ('cake')"));
  await cluster.restart('db');
  const rows = await cluster.as('shop', () => session('select product from orders order by 1'));
  expect(rows).toEqual([{ product: 'milk' }, { product: 'tea' }]);
});
