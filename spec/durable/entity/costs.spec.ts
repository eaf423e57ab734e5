/** What entities ask of their storage, and how that grows. Counts do not depend on the machine. */
import { serialize } from 'node:v8';
import { expect, it } from 'vitest';
import { entity, memory } from '../../../src/index.ts';
import { simulate } from '../../properties/common.ts';
import { SEED } from '../../support/seeds.ts';

const range = (length: number): number[] => Array.from({ length }, (_, at) => at);

/** One node, whose storage notes each call of a method. */
async function hostOf(...entities) {
  const cluster = simulate(SEED, { record: false });
  const calls: { method: string; args: unknown[] }[] = [];
  const storage = memory();
  // A wrapper around the storage would get whole values, so the methods are replaced in place.
  for (const [method, real] of Object.entries(storage))
    if (typeof real === 'function')
      storage[method] = (...args) => calls.push({ method, args }) && real(...args);
  const node = await cluster.start('a@a.sim', { entities, storage });
  await cluster.advance(5_000);
  return { cluster, node, calls, [Symbol.dispose]: () => cluster.dispose() };
}

const counter = (name: string) =>
  entity(name, { state: { count: 0 } }, (self) => ({ add: () => ++self.state.count }));

it('the first change of a new key costs one open and one save', async () => {
  const Counter = counter('counter');
  using host = await hostOf(Counter);
  await host.cluster.run(host.node.call(Counter('new'), 'add'));
  const ofKey = host.calls.filter(({ args }) => args[0] === 'counter/new');
  expect(ofKey.map(({ method }) => method)).toEqual(['open', 'save']);
});

it('an idle node asks its storage no more often with 10 entities than with one', async () => {
  const callsWith = async (count: number): Promise<number> => {
    using host = await hostOf(...range(count).map((at) => counter(`type${at}`)));
    await host.cluster.advance(60_000);
    host.calls.length = 0;
    await host.cluster.advance(300_000);
    return host.calls.length;
  };
  const withOne = await callsWith(1);
  expect(withOne).toBeGreaterThan(0);
  expect(withOne).toBeLessThanOrEqual(10);
  expect(await callsWith(10)).toBeLessThanOrEqual(withOne);
});

it('a step among 300 open steps writes at most twice as much as one among 10', async () => {
  const bytesAmong = async (width: number): Promise<number> => {
    const ends: (() => void)[] = [];
    const Batch = entity('batch', { state: {} }, (self) => {
      const task = self.task('branches', ({ step }) => {
        const branch = async () => {
          for (;;) await step('work', () => new Promise<void>((end) => ends.push(end)));
        };
        return Promise.all(range(width).map(branch));
      });
      return { start: () => task.start() };
    });
    using host = await hostOf(Batch);
    await host.cluster.run(host.node.call(Batch('all'), 'start'));
    await host.cluster.advance(5_000);
    host.calls.length = 0;
    for (const _ of range(30)) {
      ends.shift()!();
      await host.cluster.advance(10);
    }
    expect(ends).toHaveLength(width);
    const saves = host.calls.filter(({ method }) => method === 'save');
    return saves.reduce((sum, { args }) => sum + serialize(args[1]).length, 0);
  };
  const amongFew = await bytesAmong(10);
  expect(amongFew).toBeGreaterThan(0);
  expect(await bytesAmong(300)).toBeLessThanOrEqual(2 * amongFew);
});

it('alarms of 100 keys without a process, all due at once, each ring once and cost one save', async () => {
  const rung: number[] = [];
  const Reminder = entity('reminder', { state: {}, idleTimeout: 1_000 }, (self, key) => {
    self.onAlarm(() => void rung.push(Number(key)));
    return { plan: () => self.alarm({ in: 100_000 }) };
  });
  using host = await hostOf(Reminder);
  await host.cluster.run(Promise.all(range(100).map((at) => host.node.call(Reminder(`${at}`), 'plan'))));
  await host.cluster.advance(10_000);
  host.calls.length = 0;
  await host.cluster.advance(200_000);
  expect(rung.toSorted((a, b) => a - b)).toEqual(range(100));
  const count = (wanted: string) => host.calls.filter(({ method }) => method === wanted).length;
  expect(count('save')).toBe(100);
  expect(count('open')).toBeLessThanOrEqual(200);
});
