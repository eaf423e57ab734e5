/** Counts by V8's coverage which files a run uses. That would slow down other specs in the same process. */
import { Session } from 'node:inspector/promises';
import { expect, it } from 'vitest';
import { entity, limiter, memory } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';

const OPTIONAL =
  /\/src\/durable\/entity\/(limiters\/.*|tasks\/\w+\/(?:children|child-messages|step-permits|grants)\.ts)/;

const Quota = limiter('quota', { concurrency: 1 });
const Job = entity('job', { state: {} }, (self) => {
  const plain = self.task('plain', async ({ step, sleep }) => {
    await step('fail once', ({ attempt }) => attempt > 1 || Promise.reject(new Error('down')));
    await sleep('pause', 10);
  });
  const composed = self.task('composed', async ({ step, call }) => {
    await step('limited', () => {}, { limiter: Quota('a') });
    await call('child', Job('child')).plain();
  });
  return { plain: () => plain.run(), composed: () => composed.run() };
});

it('a plain step runs no code of children or limiters', async () => {
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.startPreciseCoverage', { callCount: true });
  await using cluster = new SimCluster({ seed: 1 });
  const node = await cluster.start('a@a.sim', { entities: [Job, Quota], storage: memory() });
  const filesOf = async (method: 'plain' | 'composed'): Promise<string[]> => {
    await session.post('Profiler.takePreciseCoverage');
    await cluster.run(node.client(Job(method))[method]());
    const { result } = await session.post('Profiler.takePreciseCoverage');
    const used = result.filter(({ functions }) => functions.some(({ ranges }) => ranges[0].count > 0));
    return used.flatMap(({ url }) => OPTIONAL.exec(url)?.[1] ?? []);
  };

  expect(await filesOf('plain')).toEqual([]);
  expect(await filesOf('composed')).toEqual(
    expect.arrayContaining(['tasks/children/children.ts', 'limiters/permit.ts']),
  );
  session.disconnect();
});
