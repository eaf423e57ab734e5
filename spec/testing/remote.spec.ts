/** What still runs after a crash: the services that a node has called, and nothing of the node. */
import { createServer, get } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { actor, entity, startNode } from '../../src/index.ts';
import { remote, SimCluster } from '../../src/testing/index.ts';

const bank = remote({ charge: () => sleep(2_000) });
const WAITS: Readonly<Record<string, () => Promise<unknown>>> = {
  'a timer': () => sleep(2_000),
  'a remote service': () => bank.charge(),
  'the response of fetch': () => fetch('http://slow.sim/response'),
  'the body of fetch': async () => (await fetch('http://slow.sim/body')).text(),
  'the response of node:http': () =>
    new Promise((resolve, reject) => get('http://slow.sim/response', resolve).on('error', reject)),
  'the body of node:http': () =>
    new Promise((resolve) => get('http://slow.sim/body', (response) => resolve(text(response)))),
};

describe.each(['node', 'program'])('a %s', (kind) => {
  it.each(Object.keys(WAITS))('that crashes while it waits for %s runs no more code', async (what) => {
    let ended = 0;
    const Waiter = entity('waiter', () => ({ begin: () => void WAITS[what]!().finally(() => ended++) }));
    await using cluster = new SimCluster({ seed: 1 });
    await cluster.program('slow', () => {
      createServer(({ url }, response) => {
        if (url === '/body') response.write('the start');
        setTimeout(() => response.end(), 2_000);
      }).listen(80);
    });
    if (kind === 'node') await cluster.start('a@a.sim', { entities: [Waiter] });
    else await cluster.program('a', () => startNode({ entities: [Waiter] }));
    const begin = () => cluster.run(cluster.node('a').call(Waiter('1'), 'begin'));
    await begin();
    await cluster.advance(3_000);
    expect(ended).toBe(1);
    await begin();
    await cluster.advance(1_000);
    cluster.crash('a', { silently: false });
    await cluster.advance(10_000);
    expect(ended).toBe(1);
  });
});

it('a remote method goes on after the crash of its caller, which never gets the answer', async () => {
  const seen: string[] = [];
  let approve = (): void => {};
  const service = remote({
    async charge() {
      await sleep(1_000);
      await new Promise<void>((resolve) => {
        approve = resolve;
      });
      seen.push('charged');
    },
  });
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program('shop', () => void service.charge().finally(() => seen.push('answered')));
  cluster.crash('shop');
  await cluster.advance(2_000);
  approve();
  await cluster.advance(2_000);
  expect(seen).toEqual(['charged']);
});

it('a remote object keeps its fields and errors, also outside of a simulation', async () => {
  class Bank {
    #total = 0;
    limit = 10;
    charge(amount: number): number {
      if (amount > this.limit) throw new Error('too much');
      this.#total += amount;
      return this.#total;
    }
  }
  const service = remote(new Bank());
  expect(await service.charge(3)).toBe(3);
  await using cluster = new SimCluster({ seed: 1 });
  await expect(cluster.as('shop', () => service.charge(11))).rejects.toThrow('too much');
  service.limit = 20;
  expect(await cluster.as('shop', () => service.charge(11))).toBe(14);
  expect(await remote(Object.freeze({ one: () => 1 })).one()).toBe(1);
  expect(() => remote((() => {}) as object)).toThrow('service: expected an object with methods');
});

it('the timers of an actor that the test has spawned end with its node, not with the one that ran last', async () => {
  let ticks = 0;
  const Ticker = actor('ticker', () => {
    setInterval(() => ticks++, 500);
    return { ping() {} };
  });
  await using cluster = new SimCluster({ seed: 1 });
  const node = await cluster.start('a@a.sim');
  await cluster.start('b@b.sim');
  await cluster.run(node.call(node.spawn(Ticker), 'ping'));
  await cluster.advance(1_200);
  cluster.crash('a');
  await cluster.advance(3_000);
  expect(ticks).toBe(2);
});
