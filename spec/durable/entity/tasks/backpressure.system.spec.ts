/** Many sends and calls to one slow key, and runs with many calls. */
import { describe, expect, it } from 'vitest';
import { entity, hosts, memory } from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { warningsTo } from '../../../support/output.ts';
import { slowExcept } from '../../../support/slow.ts';
import { type Any, MINUTE, SECOND, world } from './world.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'];
const list = (count: number) => Array.from({ length: count }, (_, at) => `${at}`);

/** The senders are on one node, and the printer is on another one, unless `isLocal`. */
async function shop({
  ms = 2 * SECOND,
  hangsAt = Infinity,
  isLocal = false,
  options = {},
  call = {},
  storage = memory(),
}) {
  const cluster = new SimCluster({ seed: 1, record: false });
  const pause = (time: number) => new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, time));
  const Printer = entity('printer', { state: { labels: 0 }, ...options }, (self) => ({
    async print() {
      await (self.state.labels === hangsAt ? new Promise(() => {}) : pause(ms));
      printed.count = ++self.state.labels;
    },
  }));
  const Order = entity('order', { state: {} }, (self) => {
    const task = self.task('print', (context) => context.call('print', Printer('p'), call).print());
    return {
      idle: () => {},
      send: () => self.outbox(Printer('p')).print(),
      call: () => task.start(),
    };
  });
  const [printed, codes] = [{ count: 0 }, new Set<string>()];
  const note = (_: string, { code }: Any) => codes.add(code);
  const common = {
    storage,
    discovery: hosts([A, B]),
    log: warningsTo(note),
  };
  const node = await cluster.start(A, { ...common, entities: isLocal ? [Order, Printer] : [Order] });
  await cluster.start(B, { ...common, entities: isLocal ? [] : [Printer] });
  await cluster.advance(5 * SECOND);
  const order = (key: string): Any => node.client(Order(key), { timeout: MINUTE });
  return {
    cluster,
    printed,
    order,
    failures: () => [...codes].filter((code) => /FAILED|STUCK/.test(code)),
    async burst(count: number, method: string) {
      for (let at = 0; at < count; at += 500)
        await cluster.run(
          Promise.all(
            list(count)
              .slice(at, at + 500)
              .map((key) => order(key)[method]()),
          ),
        );
    },
    stuck: async () =>
      (await cluster.run(runtimeOf(node).entities.tasks.list('order', ['stuck'], undefined, 100))).length,
    [Symbol.dispose]: () => cluster.dispose(),
  };
}

describe('a busy receiver costs its senders no retry', () => {
  it.each([
    ['sends', 'send', {}],
    ['sends on its own node', 'send', { isLocal: true }],
    ['sends to a bounded mailbox', 'send', { options: { mailbox: { max: 5 } } }],
    ['sends to a method of 15 s', 'send', { ms: 15 * SECOND }],
    ['calls without retries', 'call', { call: { retries: 0 } }],
  ])('%s', async (_, method, options) => {
    using w = await shop(options);
    await w.burst(40, method);
    await w.cluster.advance(12 * MINUTE);
    expect([w.printed.count, w.failures()]).toEqual([40, []]);
  });

  it('10,000 sends to a key that takes 2 s for each', { tags: 'slow', timeout: 1_800_000 }, async () => {
    using w = await shop({ isLocal: true });
    await w.burst(10_000, 'send');
    await w.cluster.advance(6 * 60 * MINUTE);
    expect([w.printed.count, w.failures()]).toEqual([10_000, []]);
  });
});

describe('senders become stuck', () => {
  slowExcept(it, 1).each([0, 15])('if the receiver hangs after %i messages', async (hangsAt) => {
    using w = await shop({ hangsAt });
    await w.burst(20, 'send');
    await w.cluster.advance(15 * MINUTE);
    expect([w.printed.count, await w.stuck()]).toEqual([hangsAt, 20 - hangsAt]);
  });

  it.each(['open', 'save'])('if each %s of the receiver fails, while other keys work', async (method) => {
    const inner: Any = memory();
    const broken = (key: string, ...rest: unknown[]) =>
      key === 'printer/p' ? Promise.reject(new Error('the row is damaged')) : inner[method](key, ...rest);
    using w = await shop({ isLocal: true, ms: 0, storage: { ...inner, [method]: broken } });
    await w.burst(1, 'send');
    for (const key of list(40))
      await w.cluster.run(w.order(`other ${key}`).idle()).then(() => w.cluster.advance(20 * SECOND));
    expect(await w.stuck()).toBe(1);
  });
});

it('a call whose body handles its own timeout does not wait for a busy receiver', async () => {
  using w = await shop({ call: { retries: 0, timeout: 5 * SECOND, onExhausted: 'throw' } });
  await w.burst(20, 'call');
  await w.cluster.advance(2 * MINUTE);
  expect(w.printed.count).toBeLessThan(5);
});

it('a run has at most 1,000 attempts of calls, and children that have started do not count', async () => {
  let [arrived, started, release] = [0, 0, () => {}];
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const Item = entity('item', { state: {} }, (self) => {
    const work = self.task('work', ({ until }) => until('never', () => false));
    return {
      async work() {
        arrived += 1;
        await released;
        started += 1;
        return work.run();
      },
    };
  });
  using job = await world(({ call }) => Promise.all(list(1_200).map((key) => call(key, Item(key)).work())), {
    more: [Item],
  });
  await job.call('start');
  await job.advance(10 * SECOND);
  expect(arrived).toBe(1_000);
  release();
  await job.advance(5 * SECOND);
  expect(started).toBe(1_200);
});

it('a run makes fewer calls while messages wait for its key', async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const pause = (ms: number) => new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, ms));
  let arrived = 0;
  const Item = entity('item', { state: {} }, () => ({ work: () => new Promise(() => arrived++) }));
  const Batch = entity('batch', { state: {} }, (self) => {
    const all = self.task('all', ({ call }) =>
      Promise.all(list(5).map((key) => call(key, Item(key)).work())),
    );
    return { start: () => all.start(), slow: () => pause(5) };
  });
  const node = await cluster.start(A, { entities: [Item, Batch], storage: memory() });
  await cluster.advance(5 * SECOND);
  const batch = node.client(Batch('b'), { timeout: MINUTE });
  const calls = [batch.slow(), batch.start(), ...list(1_500).map(() => batch.slow())];
  await cluster.advance(SECOND);
  expect(arrived).toBe(1);
  await cluster.run(Promise.all(calls));
  expect(arrived).toBe(5);
});

it('a call that keeps ending its OS process makes its run stuck', async () => {
  let calls = 0;
  const Bomb = entity('bomb', { state: {} }, () => ({ go: () => new Promise(() => calls++) }));
  const program = ({ call }: Any) => call('go', Bomb('b')).go();
  using job = await world(program, { more: [Bomb] });
  await job.call('start');
  for (let deaths = 1; deaths <= 5; deaths += 1) {
    await job.cluster.until(() => calls === deaths, { withinMs: 5 * MINUTE });
    await job.deploy(program);
  }
  await job.advance(MINUTE);
  expect([calls, await job.look()]).toMatchObject([
    5,
    { status: 'stuck', error: expect.stringContaining('died 5 times') },
  ]);
});
