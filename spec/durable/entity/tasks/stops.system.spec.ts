/** Steps, permits and the callers of runs, when nodes stop and writes fail. */
import { expect, it } from 'vitest';
import { entity, limiter, memory, ReplyError } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { startEach } from '../../../support/simulated.ts';
import { slowExcept } from '../../../support/slow.ts';
import { type Any, sleep } from '../state/lab.ts';

const One = limiter('one', { concurrency: 1 });

/** Its step takes `ms`, or 20 ms more than its abort. */
function jobs(ms: number) {
  const [begun, running] = [[] as string[], { now: 0, most: 0 }];
  const Job = entity('job', { state: {} }, (self, key) => {
    const work = async ({ signal }: Any) => {
      const isFirst = !begun.includes(key);
      begun.push(key);
      running.most = Math.max(running.most, ++running.now);
      await new Promise((resolve) => {
        setTimeout(resolve, isFirst && key === 'a' ? ms : 100);
        signal.onabort = () => setTimeout(resolve, 20);
      });
      running.now -= 1;
    };
    const task = self.task('work', ({ step }) => step('work', work, { limiter: One('all') }));
    return { start: () => task.start() };
  });
  return { Job, begun, running };
}

slowExcept(it, 0).each([1, 2])(
  'a host that starts while all %i hosts drain repeats no step',
  async (hosts) => {
    for (const seed of [1, 2, 3]) {
      await using cluster = new SimCluster({ seed, record: false });
      const { Job, begun } = jobs(900);
      const options = { entities: [One, Job], storage: memory() };
      const old = await startEach(cluster, ['n1@h1.sim', 'n2@h2.sim'].slice(0, hosts), options);
      await startEach(cluster, ['n3@client.sim'], {}, 5_000);
      for (const key of 'ab') await cluster.run(old[0]!.client(Job(key)).start());
      await cluster.advance(10);
      for (const node of old) void node.stop({ drain: 5_000 });
      await cluster.start('n4@new.sim', options);
      await cluster.advance(15_000);
      expect(begun.toSorted(), `seed ${seed}`).toEqual(['a', 'b']);
    }
  },
);

const STOPS = [0, 5_000].flatMap((drain) =>
  ['alone', 'one of two', 'both'].flatMap((who) => [500, 60_000].map((ms) => ({ drain, who, ms }))),
);

it.each(STOPS)('permits return long before they expire after a stop: %o', async ({ drain, who, ms }) => {
  await using cluster = new SimCluster({ record: false });
  const { Job, begun, running } = jobs(ms);
  const options = { entities: [One, Job], storage: memory() };
  const names = who === 'alone' ? ['a@a.sim'] : ['a@a.sim', 'b@b.sim'];
  await startEach(cluster, names, options, 5_000);
  const first = cluster.node('a@a.sim');
  const holder = (await cluster.run(first.locate(Job('a'))))!.node;
  for (const key of 'abc') await cluster.run(first.client(Job(key)).start());
  await cluster.advance(50);
  const stopped = who === 'both' ? names : [holder];
  await cluster.run(Promise.all(stopped.map((name) => cluster.node(name).stop({ drain }))));
  for (const name of stopped) await cluster.restart(name);
  await cluster.advance(15_000);
  expect([begun.toSorted().join(''), running]).toEqual([ms < 1_000 ? 'abc' : 'aabc', { now: 0, most: 1 }]);
});

const ENDS = { value: 'result', refusal: 'no funds', cancel: /was cancelled/, bug: /is stuck.*a bug/ };

it.each(Object.entries(ENDS))(
  'the caller of a run gets its %s, whichever write fails',
  { tags: 'slow' },
  async (end, wanted) => {
    // The first write starts the run.
    for (let failing = 2, most = 2; failing <= most; failing += 1)
      for (const [isStored, from] of [
        [false, 'a@a.sim'],
        [true, 'a@a.sim'],
        [false, 'web@web.sim'],
        [true, 'web@web.sim'],
      ] as const) {
        await using cluster = new SimCluster({ record: false });
        const inner: Any = memory();
        let [starts, writes, touches] = [0, 0, 0];
        let touch = () => {};
        const save = async (...args: unknown[]) => {
          if (args[0] !== 'job/1') return await inner.save(...args);
          const fails = ++writes === failing;
          if (touches-- > 0) touch();
          await sleep(50);
          const token = fails && !isStored ? undefined : await inner.save(...args);
          if (fails) throw new Error('down');
          return token;
        };
        const Job = entity(
          'job',
          {
            state: { touches: 0 },
            storage: { open: inner.open, remove: inner.remove, due: inner.due, keys: inner.keys, save },
          },
          (self) => {
            const task = self.task('work', async ({ step, sleep: rest, update }) => {
              await step('work', () => sleep(100));
              if (end === 'cancel') update('cancel', () => task.cancel());
              await rest('rest', 100).finally(() => (touches = 3));
              if (end === 'refusal') throw new ReplyError('no funds');
              if (end === 'bug') throw new Error('a bug');
              return 'result';
            });
            return {
              run(): unknown {
                starts += 1;
                return task.run();
              },
              touch: () => (self.state.touches += 1),
            };
          },
        );
        await cluster.start('a@a.sim', { entities: [Job] });
        if (from !== 'a@a.sim') await cluster.start(from);
        await cluster.advance(3_000);
        const answer = cluster.node(from).client(Job('1')).run();
        // So the outcome waits behind another write.
        touch = () =>
          void cluster
            .node(from)
            .client(Job('1'))
            .touch()
            .catch(() => {});
        const outcome = await cluster.run(answer.catch((error) => error.message));
        await cluster.advance(1_000);
        if (failing === 2) most = writes;
        expect([outcome, starts], `write ${failing}, stored: ${isStored}, from ${from}`).toEqual([
          expect.stringMatching(wanted),
          1,
        ]);
      }
  },
);
