import { expect, it } from 'vitest';
import { Claim } from '../../../../../src/durable/entity/operations/states/claim.ts';
import type { Arbiter, Change } from '../../../../../src/durable/storage/contract/arbiter.ts';
import { FencedError } from '../../../../../src/index.ts';
import { ArbiterTable } from '../../../../../src/testing/explore/arbiter-table.ts';
import { SimCluster } from '../../../../../src/testing/index.ts';
import { naming } from '../../../../support/messages.ts';

const ONE_SHARD: Change = { type: 'claim', shards: [['cart', [7]]] };

function setUp(cluster: SimCluster) {
  const table = new ArbiterTable();
  const link = { isUp: true };
  const arbiter: Arbiter = (host) => ({
    renew: async (renewal) =>
      link.isUp ? table.renew(host, renewal) : Promise.reject(new Error('no route')),
    close: async (run) => table.delete(run),
  });
  /** Starts a host, which claims a shard. Returns a function that freezes it. */
  const host = (entity: string, change?: Change): (() => void) => {
    let [number, timer] = [0, undefined as unknown];
    const info = { node: `${entity}@host`, creation: 1, port: 1, entities: [entity] };
    const renew = (): void => {
      table.renew(info, { run: entity, after: number, number: ++number, change });
      timer = cluster.clock.setTimeout(renew, 1_000);
    };
    renew();
    return () => cluster.clock.clearTimeout(timer);
  };
  const said: string[] = [];
  const claim = (run = 'ours') => new Claim(arbiter, cluster.clock, run, (line) => said.push(line));
  return { table, link, host, claim, said };
}

it('a live host of the entity is in the way, also without shards, and a host of another entity is not', async () => {
  await using cluster = new SimCluster();
  const { host, claim, table, said } = setUp(cluster);
  host('cart');
  expect(await cluster.run(claim().take(['till', 'cart']))).toBe('cart@host hosts cart');
  expect(table.owners.size).toBe(0);
  expect(await cluster.run(claim('next').take(['till']))).toBeUndefined();
  expect(said).toEqual([]);
});

it('a host that stalls for 10 s keeps its row, and is in the way when it goes on', async () => {
  await using cluster = new SimCluster();
  const { host, claim, table } = setUp(cluster);
  host('cart', ONE_SHARD)();
  const taken = claim().take(['cart']);
  await cluster.advance(10_000);
  expect(table.renew(table.rows[0]!, { run: 'cart', after: 1, number: 2 })).not.toBe('refused');
  expect(await cluster.run(taken)).toBe('cart@host hosts cart');
  expect(table.owners.get('cart 7')).toBe('cart');
});

it('a host is evicted when it has stood still for 11 s, and the wait is explained once', async () => {
  await using cluster = new SimCluster();
  const { host, claim, table, said } = setUp(cluster);
  host('cart', ONE_SHARD)();
  const taken = claim().take(['cart']);
  await cluster.advance(10_950);
  expect(said).toEqual([expect.stringMatching(/^cart@host .* 11 s/)]);
  expect(table.owners.get('cart 7')).toBe('cart');
  expect(await cluster.run(taken)).toBeUndefined();
  expect(table.owners.get('cart 7')).toBe('ours');
});

it('a host that starts during a change gets its shard after the change', async () => {
  await using cluster = new SimCluster();
  const { host, claim, table } = setUp(cluster);
  const ours = claim();
  await cluster.run(ours.take(['cart']));
  host('cart', ONE_SHARD);
  await cluster.advance(30_000);
  await ours.held();
  expect(table.owners.get('cart 7')).toBe('ours');
  expect(table.rows[0]!.number).toBeGreaterThan(28);
  await ours.release();
  await cluster.advance(1_000);
  expect(table.owners.get('cart 7')).toBe('cart');
});

it('a starting host tells a change that goes on from one that was killed', async () => {
  await using cluster = new SimCluster();
  const { claim, table } = setUp(cluster);
  const change = claim('change');
  await cluster.run(change.take(['cart']));
  expect(await cluster.run(claim().findsRival())).toBe(true);
  const { rows } = table;
  await change.release();
  Object.assign(table, { rows });
  expect(await cluster.run(claim().findsRival())).toBe(false);
  expect(table.rows.map(({ run }) => run)).toEqual(['change']);
});

it('a second change is refused while the first runs, and takes over when the first was killed', async () => {
  await using cluster = new SimCluster();
  const { claim, table } = setUp(cluster);
  const [first, second] = [claim('first'), claim('second')];
  await cluster.run(first.take(['cart']));
  expect(await cluster.run(second.take(['cart']))).toMatch(naming('another OS process', 'cart'));
  await second.release();
  const { rows, owners } = table;
  const left = { rows, owners: new Map(owners) };
  await first.release();
  Object.assign(table, left);
  expect(await cluster.run(claim().take(['cart']))).toBeUndefined();
});

it('changes pause without the arbiter, and end when it stays away or has evicted them', async () => {
  await using cluster = new SimCluster();
  const { claim, table, link } = setUp(cluster);
  const ours = claim();
  await cluster.run(ours.take(['cart']));
  link.isUp = false;
  await cluster.advance(2_000);
  await expect(cluster.run(ours.held())).rejects.toThrow('no route');
  link.isUp = true;
  await cluster.run(ours.held());
  table.delete('ours');
  await cluster.advance(1_000);
  await expect(ours.held()).rejects.toThrow(FencedError);
});
