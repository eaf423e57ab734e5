/** Runs the manual's fragments about actors. */
import { expect, it } from 'vitest';
import { actor } from '../../src/index.ts';
import { runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

const Counter = actor('counter', (_self, count: number) => ({ add: (by: number) => (count += by) }));

it('a cast and a call from another actor both run the method', async () => {
  const { Checkout } = runFragment('self.client(Counter, salesPid)', { Counter });
  const { cluster, node } = await simulate();
  const pid = node.spawn(Counter, [10]);

  runFragment("node.cast(pid, 'add'", { node, pid });

  expect(await cluster.run(node.client(Checkout, node.spawn(Checkout, [pid])).pay(5))).toBe(17);
});

it('an actor takes the next call while a reply is deferred', async () => {
  const { Kitchen } = runFragment('self.deferReply()');
  const { cluster, node } = await simulate();
  const kitchen = node.client(Kitchen, node.spawn(Kitchen));

  const order = kitchen.order();
  await cluster.run(kitchen.serve('soup'));

  expect(await cluster.run(order)).toBe('soup');
});

it('a caller on the same node can change shared state, but not a copy', async () => {
  const { Cart } = runFragment('structuredClone(items)');
  const Shared = actor('shared', (_self, items) => ({ items: () => items }));
  const { cluster, node } = await simulate({ encodeLocal: false });
  const afterChange = async (kind) => {
    const cart = node.client(kind, node.spawn(kind, [['tea']]));
    (await cluster.run(cart.items())).push('cake');
    return cluster.run(cart.items());
  };

  expect(await afterChange(Cart)).toEqual(['tea']);
  expect(await afterChange(Shared)).toEqual(['tea', 'cake']);
});

it('a timeout aborts the running method, and a cancelled call in the mailbox never runs', async () => {
  const requests = [];
  const fetch = (url, { signal }) => {
    requests.push({ url, signal });
    return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
  };
  const { Reports } = runFragment('signal: self.callSignal', { fetch });
  const { cluster, node } = await simulate();
  const pid = node.spawn(Reports);
  const controller = new AbortController();
  const { signal } = controller;
  const { reports } = runFragment('node.client(Reports, pid', { node, Reports, pid, signal });

  const running = reports.load('/may').catch((error) => error);
  const waiting = node.call(pid, 'load', '/june').catch((error) => error);
  expect(await cluster.run(waiting)).toMatchObject({ code: 'CallTimeoutError', timeoutMs: 5_000 });
  expect(requests[0].signal.aborted).toBe(false);
  expect(await cluster.run(running)).toMatchObject({ timeoutMs: 60_000, mayHaveRun: true });

  const cancelled = reports.load('/july').catch((error) => error);
  await cluster.advance(100);
  controller.abort();
  expect(await cluster.run(cancelled)).toBe(signal.reason);
  await cluster.advance(100);
  expect(requests.map(({ url, signal }) => [url, signal.aborted])).toEqual([
    ['/may', true],
    ['/july', true],
  ]);
});
