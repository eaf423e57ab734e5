/** Steps with a limiter under cancellations, failed writes, deploys and a lost queue. */
import { expect, it } from 'vitest';
import { entity, hosts, limiter, memory } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { warningsTo } from '../../../support/output.ts';
import { controlled } from '../controlled.ts';
import { type Any, sleep } from '../state/lab.ts';

const [JOBS, LIMITS] = ['jobs@a.sim', 'limits@b.sim'];
const One = limiter('model', { concurrency: 1 });
const options = { limiter: One('acme') };

const taskOf = (name: string, body: Any) =>
  entity(name, { state: {} }, (self) => {
    const work = self.task('work', body);
    return {
      start: () => work.start(),
      run: () => work.run(),
      cancel: () => work.cancel(),
      status: () => work.status,
    };
  });

async function world(body: Any, { limits = [One], more = [], storage = memory() }: Any = {}) {
  const [cluster, Job, log] = [new SimCluster({ record: false }), taskOf('job', body), [] as string[]];
  const write = (line: unknown) => void log.push(String(line));
  const shared = {
    discovery: hosts([JOBS, LIMITS]),
    log: warningsTo(write),
  };
  const stored = memory();
  const limitsHost = (entities: Any, own = stored) => ({ ...shared, entities, storage: own });
  await cluster.start(JOBS, { ...shared, entities: [Job, ...more], storage });
  await cluster.start(LIMITS, limitsHost(limits));
  await cluster.advance(3_000);
  const call = async (method: string, key = '1', thenMs = 0) => {
    const answer = await cluster.run((cluster.node(JOBS).client(Job(key)) as Any)[method]());
    await cluster.advance(thenMs);
    return answer;
  };
  return { cluster, log, call, limitsHost, [Symbol.asyncDispose]: () => cluster.dispose() };
}

it('after cancel(), no waiting step begins', async () => {
  let starts = 0;
  const work = () => sleep(1_000 + 10 * starts++);
  await using w = await world(
    ({ step }: Any) => Promise.all(Array.from({ length: 20 }, () => step('work', work, options))),
    { limits: [limiter('model', { concurrency: 3 })] },
  );
  await w.call('start', '1', 500);
  await w.call('cancel', '1', 20_000);
  expect([starts, await w.call('status')]).toEqual([3, 'failed']);
});

it('a step that loses its permit to a pause before it begins is cancelled at once, and never runs', async () => {
  const [disk, begun] = [controlled(), [] as string[]];
  await using w = await world(({ step }: Any) => step('mail', () => begun.push('mail'), options), disk);
  const quota = w.cluster.node(JOBS).client(One('acme'));
  await w.cluster.run(quota.pause());
  await w.call('start', '1', 500);
  // The write that precedes the attempt lasts until a renewal of the permit has met the second pause.
  disk.hold();
  expect(await w.cluster.run(quota.resume())).toBe(true);
  await w.cluster.run(quota.pause());
  await w.cluster.advance(3_000);
  disk.release();
  await w.cluster.advance(500);
  await w.call('cancel', '1', 500);
  expect(await w.call('status')).toBe('failed');
  await w.cluster.run(quota.resume());
  await w.cluster.advance(5_000);
  expect(begun).toEqual([]);
});

it('a step that ran at its cancellation is repeated after a crash', async () => {
  const events: string[] = [];
  await using w = await world(async ({ step, sleep: rest }: Any) => {
    await step('charge', () => sleep(5_000 * events.push('charge')), options);
    await rest('rest', 1e6).catch(() => step('refund', () => events.push('refund')));
  });
  await w.call('start', '1', 500);
  await w.call('cancel', '1', 100);
  w.cluster.crash(JOBS);
  await w.cluster.restart(JOBS);
  await w.cluster.advance(60_000);
  expect(events).toEqual(['charge', 'charge', 'refund']);
});

it('two results that were not stored make no step stuck', async () => {
  const inner = memory();
  let [runs, fails] = [0, false];
  const save = (...args: Any[]) => {
    if (!fails) return (inner.save as Any)(...args);
    fails = false;
    return Promise.reject(new Error('down'));
  };
  const work = async () => {
    await sleep(100);
    fails = ++runs <= 2;
  };
  const { open, remove, due, keys } = inner;
  const storage = { open, remove, due, keys, save };
  await using w = await world(({ step }: Any) => step('work', work, options), { storage });
  await w.call('start', '1', 100_000);
  expect([runs, await w.call('status')]).toEqual([3, 'done']);
});

it('a cancelled parent keeps no permit from the compensation of its child', async () => {
  const events: string[] = [];
  const Child = taskOf('child', async ({ step, sleep: rest }: Any) => {
    await step('work', () => sleep(3_000), options);
    await rest('rest', 1e6).catch(() => step('undo', () => events.push('undo'), options));
  });
  const body = ({ step, call, sleep: rest }: Any) =>
    Promise.all([
      call('child', Child('1')).run(),
      rest('rest', 500).then(() => step('own', () => events.push('own'), options)),
    ]);
  await using w = await world(body, { more: [Child] });
  await w.call('start', '1', 1_000);
  await w.call('cancel', '1', 5_000);
  expect(events).toEqual(['undo']);
});

it('the permit of a dead holder returns, also with a short idleTimeout', async () => {
  let runs = 0;
  await using w = await world(({ step }: Any) => step('work', () => sleep(5_000 * ++runs), options), {
    limits: [One.with({ idleTimeout: 10_000 })],
  });
  await w.call('start', '1', 500);
  w.cluster.crash(JOBS);
  await w.cluster.restart(JOBS);
  await w.cluster.advance(60_000);
  expect(await w.call('status')).toBe('done');
});

it.each(['another', 'the same'])(
  'a graceful stop returns its permits to a limiter on %s node',
  async (which) => {
    let runs = 0;
    const work = async ({ signal }: Any) => {
      if (++runs === 1) await new Promise((resolve) => signal.addEventListener('abort', resolve));
      await sleep(20);
    };
    await using w = await world(
      ({ step }: Any) => step('work', work, options),
      which === 'another' ? {} : { limits: [], more: [One] },
    );
    await w.call('start', '1', 500);
    await w.cluster.run(w.cluster.node(JOBS).stop());
    await w.cluster.restart(JOBS);
    await w.cluster.advance(15_000);
    expect(runs).toBe(2);
  },
);

it('a shorter period counts at once', async () => {
  let runs = 0;
  const withPeriod = (per: number) => [limiter('model', { rate: { count: 2, per } })];
  await using w = await world(({ step }: Any) => step('work', () => ++runs, options), {
    limits: withPeriod(86_400_000),
  });
  await w.call('start', '0', 1_000);
  await w.cluster.stop(LIMITS);
  await w.cluster.start(LIMITS, w.limitsHost(withPeriod(1_000)));
  await w.cluster.advance(5_000);
  for (const key of '123456') await w.call('start', key);
  await w.cluster.advance(10_000);
  expect(runs).toBe(7);
});

it('waiters ask again if the limiter has lost its queue, and otherwise keep their places', async () => {
  const order: number[] = [];
  let next = 0;
  const Slow = limiter('model', { rate: { count: 1, per: 50 * 60_000 } });
  const body = ({ step, update }: Any) => {
    const number = update('number', () => next++);
    return step('work', () => order.push(number), options);
  };
  await using w = await world(body, { limits: [Slow] });
  for (const key of '0123') await w.call('start', key, 1_000);
  await w.cluster.advance(105 * 60_000);
  expect(order).toEqual([0, 1, 2]);
  w.cluster.crash(LIMITS);
  await w.cluster.start(LIMITS, w.limitsHost([Slow], memory()));
  await w.cluster.advance(20 * 60_000);
  expect(order).toEqual([0, 1, 2, 3]);
});

it('a retry lets a waiter ask at once if the limiter has lost its queue', async () => {
  let count = 0;
  const Slow = limiter('model', { rate: { count: 1, per: 50 * 60_000 } });
  await using w = await world(({ step }: Any) => step('work', () => count++, options), { limits: [Slow] });
  for (const key of '01') await w.call('start', key, 1_000);
  w.cluster.crash(LIMITS);
  await w.cluster.start(LIMITS, w.limitsHost([Slow], memory()));
  await w.cluster.advance(60_000);
  expect(count).toBe(1);
  await w.cluster.run(
    w.cluster.node(JOBS).rpc(JOBS, 'beamish', 'commandTask', ['job', '1', 'work', 'retry']),
  );
  await w.cluster.advance(60_000);
  expect(count).toBe(2);
});

it('the wait for a limiter that nobody hosts ends with its run', async () => {
  await using w = await world(({ step }: Any) => step('work', () => {}, options), { limits: [] });
  await w.call('start', '1', 30_000);
  await w.call('cancel', '1', 100_000);
  w.log.length = 0;
  await w.cluster.advance(400_000);
  expect([
    w.log,
    await w.cluster.run(w.cluster.node(JOBS).locate(taskOf('job', () => {})('1'))),
  ]).toMatchObject([[], { isRunning: false }]);
});
