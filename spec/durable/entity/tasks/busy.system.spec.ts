/** On a real clock, because in a simulation each turn of a task lasts until the next turn of the event loop. */
import { expect, it } from 'vitest';
import { entity, memory, startNode } from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';

const JOBS = 20;

it.each([
  ['a plain', (start: () => unknown) => start()],
  ['an async', async (start: () => unknown) => start()],
])('on a busy node, a job that %s method starts has one save before its first step', async (_, method) => {
  const saved: string[] = [];
  const storage = memory();
  const { save } = storage;
  storage.save = (key, ...rest) => {
    saved.push(key);
    return save(key, ...rest);
  };
  const Job = entity('job', { state: {} }, (self, key) => {
    const task = self.task('send', ({ step }) =>
      step('send', () => saved.filter((one) => one === `job/${key}`).length),
    );
    const start = (): unknown => {
      // Other work has used up this turn of the event loop.
      while (!runtimeOf(node).processes.scheduler.spend());
      return task.run();
    };
    return { add: () => method(start) };
  });
  await using node = await startNode({
    name: 'busy@127.0.0.1',
    cookie: 'only-for-this-test',
    listen: { host: '127.0.0.1', port: 0 },
    epmd: { mode: 'off' },
    entities: [Job],
    storage,
  });
  const jobs = Array.from({ length: JOBS }, (_, at) => node.call(Job(`${at}`), 'add'));
  expect(await Promise.all(jobs)).toEqual(Array(JOBS).fill(1));
});
