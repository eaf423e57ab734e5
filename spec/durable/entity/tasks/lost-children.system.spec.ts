/** A parent whose child, or whose child's outcome, will never come. */
import { expect, it } from 'vitest';
import { entity, hosts, memory, states } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { naming } from '../../../support/messages.ts';
import { warningsTo } from '../../../support/output.ts';
import { startEach } from '../../../support/simulated.ts';
import type { Any } from '../state/lab.ts';

const [PARENTS, CHILDREN] = ['parents@a.sim', 'children@b.sim'];
const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];

async function world({
  workMs = 10 * MINUTE,
  result = 'done',
  keys = ['1'],
  storage = memory(),
  beside = () => {},
}: Any = {}) {
  const [cluster, log] = [new SimCluster({ record: false }), [] as string[]];
  const seen = { calls: 0, starts: 0, results: [] as unknown[] };
  const Child = entity('child', { state: {} }, (self) => {
    const work = self.task('work', ({ sleep }) => sleep('work', workMs).then(() => result));
    return {
      run() {
        seen.calls += 1;
        return work.run();
      },
    };
  });
  const Parent = entity('parent', { state: {} }, (self) => {
    seen.starts += 1;
    const work = self.task('work', async ({ call, update, ...context }) => {
      const children = keys.map((key: string) => call('child', Child(key)).run());
      const [results] = await Promise.all([Promise.all(children), beside(context)]);
      update('note', () => void seen.results.push(...results));
    });
    return {
      start: () => work.start(),
      run: () => work.run(),
      cancel: () => work.cancel(),
      peek: () => `${work.status}: ${work.error}`,
    };
  });
  const write = (line: unknown) => void log.push(String(line));
  const stored: Any = { [PARENTS]: storage, [CHILDREN]: memory() };
  const host = (name: string, options: Any = {}) => ({
    discovery: hosts([PARENTS, CHILDREN]),
    log: warningsTo(write),
    entities: [name === PARENTS ? Parent : Child],
    storage: stored[name],
    ...options,
  });
  await startEach(cluster, [PARENTS, CHILDREN], (name) => host(name), 3_000);
  const client = (): Any => cluster.node(PARENTS).client(Parent('1'));
  const after = async (ms: number) => {
    await cluster.advance(ms);
    return await cluster.run<string>(client().peek());
  };
  await cluster.run(client().start());
  await cluster.advance(1_000);
  const command = (name: string) =>
    cluster.run(cluster.node(PARENTS).rpc(PARENTS, 'beamish', 'commandTask', ['parent', '1', 'work', name]));
  return {
    ...{ cluster, log, seen, stored, host, after },
    cancel: () => cluster.run(client().cancel()),
    retry: () => command('retry'),
    repeat: () => command('repeat'),
    force: () => command('end'),
    async restart(name: string, options?: Any, meanwhile?: () => Promise<unknown>) {
      await cluster.stop(name);
      if (meanwhile !== undefined) await cluster.run(meanwhile());
      await cluster.start(name, host(name, options));
      await cluster.advance(3_000);
    },
    [Symbol.asyncDispose]: () => cluster.dispose(),
  };
}

it('a parent whose children were removed by a tool is stuck, and only force runs them again', async () => {
  await using w = await world({ keys: ['1', '2', '3'] });
  await w.restart(CHILDREN, {}, () => states(w.stored[CHILDREN]).remove('child', { all: true }));
  expect(await w.after(HOUR)).toMatch(naming(/^stuck: "child/, /child\/. knows nothing/));
  expect(w.log.join()).toMatch(/parent\/1 is stuck.*knows nothing of it/);
  await w.restart(PARENTS);
  expect([await w.after(MINUTE), w.seen.calls]).toEqual([expect.stringMatching(/^stuck/), 3]);
  await w.retry();
  expect([await w.after(HOUR), w.seen.calls]).toEqual([expect.stringMatching(/^stuck/), 3]);
  await w.repeat();
  expect([await w.after(HOUR), w.seen.calls, w.seen.results.length]).toEqual(['done: undefined', 6, 3]);
});

it('a retry finds a child that was restored meanwhile', async () => {
  await using w = await world({ workMs: 2 * HOUR });
  await w.restart(CHILDREN, { storage: memory() });
  expect(await w.after(HOUR)).toMatch(/^stuck/);
  await w.restart(CHILDREN);
  await w.retry();
  expect([await w.after(HOUR), w.seen.calls]).toEqual(['done: undefined', 1]);
});

it.each([
  ['repeat', /^done/, 2],
  ['force', /^failed/, 1],
] as const)(
  'a parent from a backup, whose child has ended since, is stuck until %s',
  async (how, end, calls) => {
    await using w = await world();
    const backup = memory();
    await w.restart(PARENTS, {}, () => states(w.stored[PARENTS]).copy(backup));
    expect(await w.after(20 * MINUTE)).toMatch(/^done/);
    await w.restart(PARENTS, { storage: backup });
    expect(await w.after(HOUR)).toMatch(/^stuck.*child\/1 no longer has its outcome/);
    await w[how]();
    expect([await w.after(20 * MINUTE), w.seen.calls]).toEqual([expect.stringMatching(end), calls]);
  },
);

it('a retry for another failure runs no lost child again', async () => {
  let isDown = true;
  const mail = () => (isDown ? Promise.reject(new Error('smtp is down')) : undefined);
  const beside = ({ sleep, step }) => sleep('s', 5_000).then(() => step('mail', mail, { retries: 0 }));
  await using w = await world({ beside });
  await w.after(10_000);
  const backup = memory();
  await w.restart(PARENTS, {}, () => states(w.stored[PARENTS]).copy(backup));
  await w.after(2 * HOUR);
  await w.restart(PARENTS, { storage: backup });
  expect(await w.after(MINUTE)).toMatch(/^stuck.*smtp is down/);
  isDown = false;
  await w.retry();
  expect([await w.after(20 * MINUTE), w.seen.calls]).toEqual([
    expect.stringMatching(/^stuck.*no longer has its outcome/),
    1,
  ]);
});

it.each([
  ['repeat', /^failed: the task "work" was cancelled/],
  ['force', /^failed: .*--force/],
] as const)('a parent whose child is lost stays stuck after cancel(), until %s', async (how, end) => {
  await using w = await world();
  await w.restart(CHILDREN, { storage: memory() });
  expect(await w.after(HOUR)).toMatch(/^stuck/);
  await w.cancel();
  expect(await w.after(MINUTE)).toMatch(/^stuck: "child" is cancelled, but child\/1 cannot say/);
  await w.restart(PARENTS);
  expect(await w.after(MINUTE)).toMatch(/^stuck: "child" is cancelled/);
  await w[how]();
  expect([await w.after(MINUTE), w.seen.calls]).toEqual([expect.stringMatching(end), 1]);
});

it('a parent is stuck if its child is lost before the cancellation arrives', { tags: 'slow' }, async () => {
  await using w = await world();
  await w.cluster.stop(CHILDREN);
  await w.cancel();
  await w.cluster.advance(2 * HOUR);
  await w.cluster.start(CHILDREN, w.host(CHILDREN, { storage: memory() }));
  expect(await w.after(2 * MINUTE)).toMatch(/^stuck: "child" is cancelled/);
});

it('a parent is stuck while the result exceeds frameBytes, and then goes on by itself', {
  tags: 'slow',
}, async () => {
  await using w = await world({ result: 'x'.repeat(300_000) });
  await w.restart(CHILDREN, { limits: { frameBytes: 200_000 } });
  expect(await w.after(HOUR + 10 * MINUTE)).toMatch(/^stuck.*child\/1 cannot deliver its outcome/);
  expect(w.log.join()).toMatch(/child\/1 .*frameBytes.*\[CHILD_OUTCOME_UNDELIVERABLE\]/);
  await w.restart(CHILDREN);
  expect([await w.after(2 * MINUTE), w.seen.calls]).toEqual(['done: undefined', 1]);
});

it('a parent whose storage refuses the result is stuck until force', { tags: 'slow' }, async () => {
  const { open, remove, due, keys, save } = memory() as Any;
  const refusing = (...args: Any[]) =>
    JSON.stringify(args[1]).length > 10_000 ? Promise.reject(new Error('too large')) : save(...args);
  const storage = { open, remove, due, keys, save: refusing };
  await using w = await world({ result: 'x'.repeat(20_000), storage });
  expect(await w.after(HOUR + 10 * MINUTE)).toMatch(/^stuck.*child\/1 cannot deliver its outcome/);
  await w.cancel();
  expect(await w.after(10 * MINUTE)).toMatch(/^stuck.*cannot deliver its outcome.*--committed/);
  await w.force();
  expect(await w.after(MINUTE)).toMatch(/^failed/);
  expect(w.seen.starts).toBeLessThan(200);
});

it.each([PARENTS, CHILDREN])('a long outage of %s makes no parent stuck', { tags: 'slow' }, async (name) => {
  await using w = await world();
  await w.cluster.stop(name);
  await w.cluster.advance(2 * HOUR);
  await w.cluster.start(name, w.host(name));
  expect([await w.after(10 * MINUTE), w.seen.calls]).toEqual(['done: undefined', 1]);
  expect(w.log.join()).not.toMatch(/is stuck/);
  if (name === CHILDREN) expect(w.log.join()).toMatch(/child\/1.*\[CHILD_UNREACHABLE\]/);
});

it('a parent that waits for five days starts about once a day', async () => {
  await using w = await world({ workMs: 5 * DAY });
  expect([await w.after(5 * DAY), w.seen.calls, w.log]).toEqual(['done: undefined', 1, []]);
  expect(w.seen.starts).toBeLessThan(15);
});
