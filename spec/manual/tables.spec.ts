/** Runs the manual's fragments about tables. */
import { expect, it } from 'vitest';
import { entity } from '../../src/index.ts';
import { runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

it('only set() changes a row', async () => {
  const List = entity('list', { state: {} }, (self) => {
    const todos = self.table('todos');
    return {
      ...runFragment('todos.get(id)', { todos }),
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

it('a paged feed is read backwards in pages, each with its oldest event first', async () => {
  const Room = entity('room', { state: {} }, (self) => runFragment('messages.read({ before', { self }));
  const { cluster, node } = await simulate({ entities: [Room] });
  const room = node.client(Room('tea'));
  await cluster.run(Promise.all(Array.from({ length: 52 }, (_, n) => room.say(n))));

  const { newest, older } = await cluster.run(runFragment('newest[0].position', { room }));

  expect([newest.length, newest[0].event, older.map(({ event }) => event)]).toEqual([50, 2, [0, 1]]);
});
