/** Runs the manual's fragments about queries. */
import { expect, it } from 'vitest';
import { entity } from '../../src/index.ts';
import { runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

const keysOf = (rows) => rows.map(({ key }) => key);

it('a cursor gives the next page', async () => {
  const state = { status: 'new', createdAt: 0 };
  const Order = entity('order', { state, index: [['status', 'createdAt']] }, (self) => ({
    set: (status, createdAt) => (self.state = { status, createdAt }),
  }));
  const { cluster, node } = await simulate({ entities: [Order] });
  const set = (n) => node.client(Order(`${n}`)).set(n === 2 ? 'shipped' : 'open', n);
  await cluster.run(Promise.all(Array.from({ length: 53 }, (_, n) => set(n))));

  const { page, next } = await cluster.run(runFragment('page.at(-1)?.cursor', { node, Order }));

  expect([page.length, page[0].key, keysOf(next)]).toEqual([50, '52', ['1', '0']]);
});

it('a range without from includes null', async () => {
  const Invoice = entity('invoice', { state: { dueAt: null, total: 0 }, index: ['dueAt'] }, (self) => ({
    set: (dueAt) => (self.state = { dueAt, total: 1 }),
  }));
  const { cluster, node } = await simulate({ entities: [Invoice] });
  const now = 1_000;
  for (const [key, dueAt] of Object.entries({ draft: null, late: now - 1, today: now }))
    await cluster.run(node.client(Invoice(key)).set(dueAt));

  const { wrong, overdue } = await cluster.run(runFragment("orderBy: 'dueAt'", { node, Invoice, now }));

  expect([keysOf(wrong), keysOf(overdue)]).toEqual([['draft', 'late'], ['late']]);
});
