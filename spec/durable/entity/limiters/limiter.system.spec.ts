/** Limiters in their ordinary use, and through a crash. */
import { expect, it } from 'vitest';
import { entity, hosts, limiter, memory } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { warningsTo } from '../../../support/output.ts';
import { startEach } from '../../../support/simulated.ts';
import { slowExcept } from '../../../support/slow.ts';
import { type Any, sleep } from '../state/lab.ts';

const NAMES = ['jobs@a.sim', 'limits@b.sim'];

async function world(limits: Any, { ms = 300, count = 60, hasHost = true } = {}) {
  const Model = limiter('model', limits);
  const seen = { starts: [] as number[], order: [] as string[], now: 0, most: 0 };
  const Job = entity('job', { state: {} }, (self, key) => {
    const work = async ({ signal }: Any) => {
      seen.starts.push(Date.now());
      seen.order.push(key);
      seen.most = Math.max(seen.most, ++seen.now);
      await Promise.race([sleep(ms), new Promise((resolve) => signal.addEventListener('abort', resolve))]);
      seen.now -= 1;
    };
    const task = self.task('work', ({ step }) => step('ask', work, { limiter: Model('acme'), retries: 0 }));
    return { start: () => task.start(), remove: () => self.remove(), status: () => task.status };
  });
  const cluster = new SimCluster({ record: false });
  const [storage, log] = [memory(), [] as string[]];
  const write = (line: unknown) => void log.push(String(line));
  const entities = [[Job], hasHost ? [Model] : []];
  const shared = () => ({ storage, discovery: hosts(NAMES), log: warningsTo(write) });
  await startEach(cluster, NAMES, (_, at) => ({ entities: entities[at]!, ...shared() }), 3_000);
  const keys = Array.from({ length: count }, (_, at) => `${at}`);
  const job = (key: string) => cluster.node(NAMES[0]!).client(Job(key));
  for (const key of keys) await cluster.run(job(key).start());
  const statuses = async () => new Set(await cluster.run(Promise.all(keys.map((key) => job(key).status()))));
  return { cluster, seen, keys, job, log, statuses, [Symbol.asyncDispose]: () => cluster.dispose() };
}

const mostWithin = (times: number[], per: number) =>
  Math.max(...times.map((from) => times.filter((ms) => ms >= from && ms < from + per).length));

it('steps take turns in order, and their wait uses no attempt', async () => {
  await using w = await world({ concurrency: 3 });
  await w.cluster.advance(10_000);
  expect([w.seen.most, w.seen.order, await w.statuses()]).toEqual([3, w.keys, new Set(['done'])]);
});

slowExcept(it, 1).each(['pause', 'crash'] as const)(
  'no window has too many starts, also after a %s',
  async (fault) => {
    await using w = await world({ rate: { count: 5, per: 1_000 } });
    await w.cluster.advance(1_000);
    const name = NAMES[fault === 'pause' ? 0 : 1]!;
    w.cluster[fault](name);
    await w.cluster.advance(4_000);
    await (fault === 'pause' ? w.cluster.resume(name) : w.cluster.restart(name));
    await w.cluster.advance(60_000);
    expect([mostWithin(w.seen.starts, 1_000), await w.statuses()]).toEqual([5, new Set(['done'])]);
  },
);

it('an attempt whose limiter is gone is aborted, and repeated without counting', async () => {
  await using w = await world({ concurrency: 1 }, { ms: 100_000, count: 2 });
  await w.cluster.advance(5_000);
  w.cluster.crash(NAMES[1]!);
  await w.cluster.advance(21_000);
  expect(w.seen.now).toBe(0);
  await w.cluster.restart(NAMES[1]!);
  await w.cluster.advance(300_000);
  expect([w.seen.most, w.seen.order.length, await w.statuses()]).toEqual([1, 3, new Set(['done'])]);
});

it('removed waiters take no turn', async () => {
  await using w = await world({ concurrency: 1 }, { ms: 10_000, count: 20 });
  for (const key of w.keys.slice(1, -1)) await w.cluster.run(w.job(key).remove());
  await w.cluster.advance(11_000);
  expect(w.seen.order).toEqual(['0', '19']);
});

it('the log names the holder of a queue that stands still, and a limiter without a host', {
  tags: 'slow',
}, async () => {
  await using w = await world({ concurrency: 1 }, { ms: 3_600_000, count: 2 });
  await w.cluster.advance(700_000);
  expect(w.log).toEqual([expect.stringMatching(/model\/acme .*"ask".*job\/0.*\[LIMITER_STALLED\]/)]);
  await using other = await world({ concurrency: 1 }, { count: 1, hasHost: false });
  await other.cluster.advance(30_000);
  expect(other.log).toEqual([expect.stringMatching(/model\/acme.*option entities.*\[LIMITER_NOT_HOSTED\]/)]);
});
