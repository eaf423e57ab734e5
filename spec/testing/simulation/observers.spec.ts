import { AsyncLocalStorage, AsyncResource, createHook } from 'node:async_hooks';
import { channel, subscribe } from 'node:diagnostics_channel';
import { createServer } from 'node:http';
import { expect, it } from 'vitest';
import { SimCluster } from '../../../src/testing/index.ts';

it('a subscriber hears only the requests of its own start of its program', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const heard: string[] = [];
  let starts = 0;
  for (const name of ['a', 'b'])
    await cluster.program(name, () => {
      const start = `${name}${++starts}`;
      subscribe('http.server.request.start', () => heard.push(start));
      createServer((_, response) => response.end()).listen(80);
    });
  cluster.crash('a');
  await cluster.restart('a');
  await cluster.as('user', () => fetch('http://a.sim/').then((response) => response.text()));
  expect(heard).toEqual(['a3']);
});

it('stores and subscribers serve only their program, and end with the simulation', async () => {
  const orders = channel('orders');
  const seen: unknown[] = [];
  {
    await using cluster = new SimCluster({ seed: 1 });
    const store = new AsyncLocalStorage();
    const publish = () => orders.runStores('tea', () => seen.push(store.getStore()));
    await cluster.program('a', () => {
      orders.bindStore(store, () => 'replaced');
      orders.bindStore(store, (order) => `${order} of a`);
      const removed = () => seen.push('removed');
      orders.subscribe(removed);
      orders.subscribe(() => seen.push('heard'));
      seen.push(orders.unsubscribe(removed), orders.unsubscribe(removed));
      publish();
    });
    await cluster.program('b', () => void publish());
  }
  expect(seen).toEqual([true, false, 'heard', 'tea of a', undefined]);
  expect(orders.hasSubscribers).toBe(false);
});

it('an async hook sees only the resources of its program', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const seen: string[] = [];
  const ids = new Set<number>();
  const work = (name: string) => new AsyncResource(`job ${name}`).runInAsyncScope(() => {});
  await cluster.program('a', () => {
    createHook({
      init: (id, type) => void (type.startsWith('job') && ids.add(id) && seen.push(type)),
      before: (id) => void (ids.has(id) && seen.push('before')),
    }).enable();
    work('a');
  });
  await cluster.program('b', () => work('b'));
  work('test');
  expect(seen).toEqual(['job a', 'before']);
});

it('each program has its own performance marks', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const seen: unknown[] = [];
  for (const [name, ms] of [
    ['a', 100],
    ['b', 300],
  ] as const)
    await cluster.program(name, () => {
      setTimeout(() => performance.mark('begin'), ms);
      setTimeout(() => {
        seen.push(performance.getEntriesByName('begin').length);
        seen.push(Math.round(performance.measure('work', 'begin').duration));
        performance.clearMarks();
        seen.push(performance.getEntries().map((entry) => entry.name));
      }, 1_000);
    });
  await cluster.advance(2_000);
  expect(seen).toEqual([1, 900, ['work'], 1, 700, ['work']]);
});
