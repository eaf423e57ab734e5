/** Runs the manual's fragments about tables and queries. */
import { expect, it } from 'vitest';
import { entity } from '../../src/index.ts';
import { runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

const scoresOf = (self) => runFragment('scores.list({ after', { self });

it('a table lists its rows by key, in pages', async () => {
  const Game = entity('game', { state: {} }, scoresOf);
  const { cluster, node } = await simulate({ entities: [Game] });
  const chess = node.client(Game('chess'));

  await cluster.run(Promise.all([chess.add('ben', 5), chess.add('ada', 1), chess.add('ada', 2)]));

  expect(await cluster.run(chess.page())).toEqual([
    { key: 'ada', value: 3 },
    { key: 'ben', value: 5 },
  ]);
  expect(await cluster.run(chess.page('ada'))).toEqual([{ key: 'ben', value: 5 }]);
});

it('a task changes rows through a method, and loses no change of another call', async () => {
  const Game = entity('game', { state: {} }, (self) => {
    const { bonus } = runFragment('Game(self.key)).add(', { self, Game });
    return { ...scoresOf(self), bonus: (players) => bonus.run(players) };
  });
  const { cluster, node } = await simulate({ entities: [Game] });
  const chess = node.client(Game('chess'));

  await cluster.run(Promise.all([chess.bonus(['ada', 'ben']), chess.add('ada', 1)]));

  expect(await cluster.run(chess.page())).toEqual([
    { key: 'ada', value: 11 },
    { key: 'ben', value: 10 },
  ]);
});

it('only set() changes a row', async () => {
  const List = entity('list', { state: {} }, (self) => {
    const todos = self.table('todos');
    return {
      finish: async (id) => todos.set(id, { ...(await todos.get(id)), done: true }),
      add: (id) => todos.set(id, { text: 'tea', done: false }),
      async changeCopy(id) {
        (await todos.get(id)).done = true;
      },
      get: (id) => todos.get(id),
    };
  });
  const { cluster, node } = await simulate({ entities: [List] });
  const list = node.client(List('ada'));

  await cluster.run(Promise.all([list.add('1'), list.changeCopy('1')]));
  expect(await cluster.run(list.get('1'))).toEqual({ text: 'tea', done: false });
  await cluster.run(list.finish('1'));
  expect(await cluster.run(list.get('1'))).toEqual({ text: 'tea', done: true });
});

it('array keys sort players by score', async () => {
  const Game = entity('game', { state: {} }, (self) => runFragment("self.table('ranks')", { self }));
  const { cluster, node } = await simulate({ entities: [Game] });
  const game = node.client(Game('chess'));

  await cluster.run(Promise.all([game.move('ada', 0, 3), game.move('ben', 0, 5), game.move('ada', 3, 10)]));

  expect((await cluster.run(game.topTen())).map(({ key }) => key)).toEqual([
    [10, 'ada'],
    [5, 'ben'],
  ]);
});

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

it('a range leaves out null', async () => {
  const Invoice = entity('invoice', { state: { dueAt: null, total: 0 }, index: ['dueAt'] }, (self) => ({
    set: (dueAt) => (self.state = { dueAt, total: 1 }),
  }));
  const { cluster, node } = await simulate({ entities: [Invoice] });
  const now = 1_000;
  for (const [key, dueAt] of Object.entries({ draft: null, late: now - 1, today: now }))
    await cluster.run(node.client(Invoice(key)).set(dueAt));

  const { overdue } = await cluster.run(runFragment("orderBy: 'dueAt'", { node, Invoice, now }));

  expect(keysOf(overdue)).toEqual(['late']);
});
