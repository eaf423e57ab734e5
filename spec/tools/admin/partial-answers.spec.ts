import { expect, it } from 'vitest';
import { entity, memory } from '../../../src/index.ts';
import { callList } from '../../../src/tools/admin/dashboard/calls.ts';
import { EntityQuestions } from '../../../src/tools/admin/dashboard/entity-questions.ts';
import { taskQuestions } from '../../../src/tools/admin/dashboard/tasks.ts';
import { Inspector } from '../../../src/tools/inspect/index.ts';
import { openCluster } from '../../support/simulated.ts';

it('the lists of entities and tasks name a host that does not answer', async () => {
  const cluster = openCluster({ seed: 1 });
  const Order = entity('order', { state: {} }, () => ({}));
  const node = await cluster.start('a@a.sim');
  const host = await cluster.start('b@b.sim', { entities: [Order], storage: memory() });
  await cluster.run(node.connect(host.name));
  await cluster.advance(3_000);
  const entities = new EntityQuestions(new Inspector(node, 5_000), async () => [node.name]);
  const tasks = taskQuestions(() => entities.tasks(), cluster.clock);
  const query = new URLSearchParams({ key: 'order/1', limit: '10' });
  const problems = async () =>
    (await cluster.run(Promise.all([entities.list(), tasks.tasks(query), tasks['key-tasks'](query)]))).map(
      ({ problem }) => problem,
    );
  expect(await problems()).toEqual([undefined, undefined, undefined]);
  cluster.pause(host.name);
  expect(await problems()).toEqual(Array(3).fill(expect.stringContaining('may be missing. b@b.sim')));
});

it('the rate of calls takes the time for which each node has counted', () => {
  const numbers = (calls: number) => ({ calls, failed: 0, totalMs: calls, longestMs: 1 });
  const answer = (forMs: number, keys: [string, number][]) => ({
    forMs,
    methods: [{ actor: 'room', method: 'get', ...numbers(600) }],
    keys: keys.map(([key, calls]) => ({ key, missed: 0, ...numbers(calls) })),
  });
  const many = Array.from({ length: 20 }, (_, at): [string, number] => [`room/${at}`, 30]);
  const { methods, keys } = callList([answer(60_000, many), answer(2_000, [['room/hot', 20]])]);
  expect(methods).toMatchObject([{ calls: 1_200, perSecond: 310 }]);
  expect(keys).toContainEqual(expect.objectContaining({ key: 'room/hot', perSecond: 10 }));
  expect(keys).toContainEqual(expect.objectContaining({ key: 'room/0', perSecond: 0.5 }));
});
