/** What users of other queues and limiters have reported, as tests of `limiter()`. */
import { expect, it, vi } from 'vitest';
import { entity, hosts, limiter, memory } from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { explore } from '../../../../src/testing/index.ts';
import { simulate } from '../../../properties/common.ts';
import { ONE_SEED, PATIENT } from '../../../testing/explore/support.ts';
import { readKey } from '../operations/search/read-key.ts';
import { type Any, MINUTE, SECOND, warnings } from '../tasks/world.ts';

const [JOBS, OTHER, LIMITS] = ['a@a.sim', 'b@b.sim', 'c@c.sim'];
const HOUR = 60 * MINUTE;
const ONE = limiter('model', { concurrency: 1 });

/** `a` hosts the entity `job`, `b` the entity `other` with the same code, and `c` the limiters. */
async function world(limiters: Any[], body?: Any) {
  const cluster = simulate(1, { record: false, latencyMs: 1 });
  const [inner, { log, lines }] = [memory(), warnings()];
  const hooks = { save: (_key: string, save: () => Promise<void>) => save() };
  const storage: Any = {
    ...inner,
    save: (key: string, ...rest: [Any, Any, Any]) => hooks.save(key, () => inner.save(key, ...rest)),
  };
  const [began, running] = [[] as string[], new Set<string>()];
  const code = { limiter: limiters[0]('acme') as unknown };
  const work = (id: string, ms: number) => async (context: Any) => {
    began.push(id);
    running.add(id);
    await new Promise((resolve) => {
      const timer = setTimeout(resolve, ms);
      context.signal.addEventListener('abort', () => resolve(clearTimeout(timer)));
    });
    running.delete(id);
    return id;
  };
  const define = (name: string) =>
    entity(name, { state: {} }, (self, key) => {
      const task = self.task('work', (context, ms: number) => {
        const ask = () => context.step('ask', work(key, ms), code as Any);
        return body ? body({ ...context, ask, work, key }) : ask();
      });
      return {
        start: (ms: number) => task.start(ms),
        cancel: () => task.cancel(),
        status: () => task.status,
      };
    });
  const [Job, Other] = [define('job'), define('other')];
  const hostOf = (entities: Any[], own = storage) => ({
    entities,
    storage: own,
    discovery: hosts([JOBS, OTHER, LIMITS]),
    log,
  });
  await cluster.start(JOBS, hostOf([Job]));
  await cluster.start(OTHER, hostOf([Other]));
  await cluster.start(LIMITS, hostOf(limiters));
  await cluster.advance(3 * SECOND);
  const call = (key: string, method: string, ...args: unknown[]): Promise<Any> =>
    cluster.run((cluster.node(OTHER).client((key === 'other' ? Other : Job)(key)) as Any)[method](...args));
  return {
    ...{ cluster, hooks, began, running, code, lines, call, Job, [Symbol.dispose]: cluster[Symbol.dispose] },
    async add(ms: number, ...keys: string[]) {
      for (const key of keys) await call(key, 'start', ms);
      await cluster.advance(100);
    },
    async deploy(name: string, entities: Any[], own = storage) {
      await cluster.stop(name);
      await cluster.start(name, hostOf(entities, own));
    },
    read: (name: string, key: string): Promise<Any> =>
      cluster.run(
        readKey(runtimeOf(cluster.node(name === 'job' ? JOBS : LIMITS)).entities.search, name, key),
      ),
  };
}

// https://github.com/OptimalBits/bull/issues/2665
it('a deploy that raises or lowers the limits applies to the steps that wait', async () => {
  using w = await world([ONE]);
  await w.add(MINUTE, ...'123456');
  await w.deploy(LIMITS, [limiter('model', { concurrency: 3 })]);
  await w.cluster.advance(10 * SECOND);
  expect([...w.running]).toEqual([...'123']);
  await w.deploy(LIMITS, [ONE]);
  await w.cluster.advance(70 * SECOND);
  expect([w.began, [...w.running]]).toEqual([[...'1234'], ['4']]);
});

// https://github.com/run-llama/llama-agents/pull/732
it('a step that waits goes on when a deploy has removed its limiter', async () => {
  const Daily = limiter('model', { rate: { count: 1, per: 24 * HOUR } });
  using w = await world([Daily]);
  await w.add(0, '1', '2');
  await w.cluster.stop(LIMITS);
  w.code.limiter = undefined;
  await w.deploy(JOBS, [w.Job]);
  await w.cluster.advance(HOUR + MINUTE);
  expect(w.began).toEqual(['1', '2']);
});

it('a permit of the former limiter of a step does not let it pass the new one', async () => {
  const Next = limiter('next', { concurrency: 1 });
  using w = await world([ONE, Next]);
  await w.add(20 * SECOND, 'other', '1');
  w.code.limiter = Next('acme');
  await w.deploy(JOBS, [w.Job]);
  await w.add(MINUTE, '2');
  await w.cluster.advance(30 * SECOND);
  expect(w.began).toEqual(['other', '2']);
  await w.cluster.advance(MINUTE);
  expect(w.began).toEqual(['other', '2', '1']);
});

it('a step that a deploy interrupts is repeated under the limiter that the deploy adds', async () => {
  using w = await world([ONE]);
  w.code.limiter = undefined;
  await w.add(MINUTE, '1', '2');
  w.code.limiter = ONE('acme');
  await w.deploy(JOBS, [w.Job]);
  await w.cluster.advance(30 * SECOND);
  expect([w.began.length, w.running.size]).toEqual([3, 1]);
});

// https://github.com/rails/solid_queue/issues/735
it('a node that stops returns its permits at once', async () => {
  using w = await world([ONE]);
  await w.add(HOUR, '1', 'other');
  await w.cluster.stop(JOBS);
  await w.cluster.advance(SECOND);
  expect([...w.running]).toEqual(['other']);
});

// https://github.com/rails/solid_queue/issues/546, https://github.com/SGrondin/bottleneck/issues/197,
// https://github.com/firecrawl/firecrawl/pull/1197
it.each([0, 10 * MINUTE])(
  'the permit of a dead node returns, for a step that asks %i ms later',
  async (ms) => {
    using w = await world([ONE.with({ idleTimeout: SECOND })]);
    await w.add(HOUR, '1');
    w.cluster.crash(JOBS);
    await w.cluster.advance(ms);
    await w.add(HOUR, 'other');
    await w.cluster.advance(ms === 0 ? 32 * SECOND : SECOND);
    expect(w.began).toEqual(['1', 'other']);
  },
);

// https://github.com/d34ndev/sidekiq-limit_fetch/issues/56
it('a process that could not store its use of a grant leaves the permit to the next process', async () => {
  using w = await world([ONE]);
  await w.add(5 * SECOND, '1', '2', '3');
  let failures = 1;
  w.hooks.save = (key, save) =>
    key === 'job/2' && failures-- > 0 ? Promise.reject(new Error('full')) : save();
  await w.cluster.advance(8 * SECOND);
  expect([failures < 0, [...w.running]]).toEqual([true, ['2']]);
});

it('a second copy of a grant does not release the permit of a function that still runs', async () => {
  const deaf = () => new Promise((resolve) => setTimeout(resolve, MINUTE));
  using w = await world([ONE], ({ ask, step, key }: Any) =>
    key === '2' ? step('deaf', deaf, { limiter: ONE('acme'), timeout: 10, backoff: HOUR }) : ask(),
  );
  await w.add(SECOND, '1', '2', '3');
  w.hooks.save = async (key, save) => {
    await save();
    if (key !== 'job/2') return;
    w.hooks.save = (_, save) => save();
    w.cluster.reset(JOBS, LIMITS);
  };
  await w.cluster.advance(50 * SECOND);
  expect(w.began).toEqual(['1']);
  await w.cluster.advance(15 * SECOND);
  expect(w.began).toEqual(['1', '3']);
});

// https://github.com/rafidahmed870/queue-jobs-worker/issues/25
it('a stuck task holds no permit and no place', async () => {
  const fail = () => new Promise((_, reject) => setTimeout(reject, SECOND, new Error('no')));
  using w = await world([ONE], ({ ask, step, key }: Any) =>
    Promise.all([ask(), key !== 'other' && step('fail', fail, { retries: 0 })]),
  );
  await w.add(HOUR, '1', 'other', '2');
  await w.cluster.advance(2 * SECOND);
  expect([await w.call('1', 'status'), await w.call('2', 'status')]).toEqual(['stuck', 'stuck']);
  expect([[...w.running], (await w.read('model', 'acme')).state.waiting]).toEqual([['other'], 0]);
});

it('a step that was cancelled while it waited never begins, although its run still waits', async () => {
  const slow = () => new Promise((resolve) => setTimeout(resolve, MINUTE));
  using w = await world([ONE], ({ ask, step }: Any) => Promise.all([ask(), step('slow', slow)]));
  await w.add(10 * SECOND, '1', '2', '3');
  await w.call('2', 'cancel');
  await w.cluster.advance(2 * MINUTE);
  expect([w.began, await w.call('2', 'status')]).toEqual([['1', '3'], 'failed']);
});

it('a cancellation waits for the repetition of a step whose outcome is not known', async () => {
  using w = await world([ONE]);
  await w.add(20 * SECOND, '1', 'other');
  await w.deploy(JOBS, [w.Job]);
  await w.cluster.advance(5 * SECOND);
  await w.call('1', 'cancel');
  await w.cluster.advance(MINUTE);
  expect(w.began).toEqual(['1', 'other', '1']);
});

// https://github.com/SGrondin/bottleneck/issues/194
it('steps get their turns when the stored key of their limiter is lost, and the log says so', async () => {
  using w = await world([ONE]);
  await w.add(MINUTE, ...'123');
  await w.deploy(LIMITS, [ONE], memory());
  await w.cluster.advance(HOUR + 5 * MINUTE);
  expect([w.began.toSorted(), await w.call('3', 'status')]).toEqual([[...'1123'], 'done']);
  expect(w.lines.join()).toMatch(/model\/acme .*"ask".*job\/[23].*\[LIMITER_WAITER_UNKNOWN\]/);
});

// https://github.com/OptimalBits/bull/issues/1110
it('steps that wait for hours keep their places, and take only one each', async () => {
  using w = await world([limiter('model', { rate: { count: 1, per: 65 * MINUTE } })]);
  await w.add(0, ...'123');
  await w.cluster.advance(62 * MINUTE);
  expect((await w.read('model', 'acme')).state.waiting).toBe(2);
  await w.cluster.advance(4 * MINUTE);
  expect([w.began, w.lines]).toEqual([[...'12'], []]);
});

// https://github.com/OptimalBits/bull/issues/998
it('a rate without a period is refused', () => {
  expect(() => limiter('model', { rate: { count: 1 } } as Any)).toThrow(/rate\.per/);
});

// https://github.com/taskforcesh/bullmq/issues/1649
it('a rate alone does not limit how many slow steps run', async () => {
  using w = await world([limiter('model', { rate: { count: 2, per: SECOND } })]);
  await w.add(HOUR, ...'123456');
  await w.cluster.advance(3 * SECOND);
  expect(w.running.size).toBe(6);
});

it('a host with older code says that it has no such limiter', async () => {
  using w = await world([entity('model', { state: {} }, () => ({}))]);
  await w.add(0, '1');
  await w.cluster.advance(5 * SECOND);
  expect(w.lines.join()).toMatch(/model is no limiter there/);
});

it('a limiter may be of a second copy of the package', async () => {
  vi.resetModules();
  const second = await import('../../../../src/index.ts');
  using w = await world([second.limiter('model', { concurrency: 1 })]);
  await w.add(SECOND, '1', '2');
  expect(w.began).toEqual(['1']);
  await w.cluster.advance(SECOND);
  expect(w.began).toEqual(['1', '2']);
});

it('the check of explore() waits for steps under a limiter', async () => {
  const setup = () => {
    const done = new Set<string>();
    const Job = entity('job', { state: {} }, (self, key) => {
      const task = self.task('work', ({ step }) =>
        step('ask', () => void done.add(key), { limiter: ONE('a') }),
      );
      return { start: () => task.start() };
    });
    return {
      entities: [Job, ONE],
      client: (node: Any) => Promise.all(['1', '2'].map((key) => node.client(Job(key), PATIENT).start())),
      check: () => expect(done.size).toBe(2),
    };
  };
  expect((await explore(setup, ONE_SEED)).steps).toEqual(['job.work: ask']);
});
