/** Steps, alarms and deliveries on a real event loop. Each piece of work outlasts a time slice. */
import { describe, expect, it, vi } from 'vitest';
import { entity, memory } from '../../../../src/index.ts';
import { useNodes } from '../../../support/nodes.ts';

const COUNT = 40;
const KEYS = Array.from({ length: COUNT }, (_, at) => `k${at}`);

const nodes = useNodes();

async function world() {
  const seen = { done: [] as string[], inTurn: 0, mostInTurn: 0 };
  const begun = Promise.withResolvers<void>();
  const compute = async (key: string): Promise<void> => {
    for (let hops = 0; hops < 20; hops += 1) await undefined;
    if (seen.inTurn++ === 0) setImmediate(() => (seen.inTurn = 0));
    seen.mostInTurn = Math.max(seen.mostInTurn, seen.inTurn);
    for (const endMs = performance.now() + 11; performance.now() < endMs;);
    if (seen.done.push(key) === 3) begun.resolve();
  };
  const Job = entity('job', { state: { count: 0 } }, (self, key) => {
    const bulk = self.task('bulk', ({ step }) =>
      Promise.all(KEYS.map((one) => step(one, () => compute(one)))),
    );
    const quick = self.task('quick', ({ step }) => step('quick', () => seen.done.length));
    self.onAlarm(() => compute(key));
    return {
      steps: () => bulk.start(),
      quick: () => quick.run(),
      plan: (atMs: number) => self.alarm(atMs),
      async work() {
        self.state.count += 1;
        await compute(key);
      },
      count: () => self.state.count,
    };
  });
  const Boss = entity('boss', { state: {} }, (self) => {
    const calls = self.task('calls', ({ call }) =>
      Promise.all(KEYS.map((key) => call(key, Job(key)).work())),
    );
    return {
      calls: () => calls.start(),
      sends: () => void KEYS.map((key) => self.outbox(Job(key)).work()),
      ping: () => seen.done.length,
    };
  });
  const node = await nodes.start({ entities: [Job, Boss], storage: memory() });
  const boss = node.client(Boss('boss'));
  const job = (key: string) => node.client(Job(key));
  await Promise.all([boss.ping(), ...KEYS.map((key) => job(key).count())]);
  const start = {
    steps: () => job('bulk').steps(),
    alarms: (atMs = Date.now() + 50) => Promise.all(KEYS.map((key) => job(key).plan(atMs))),
    sends: () => boss.sends(),
    calls: () => boss.calls(),
  };
  const finished = () => vi.waitFor(() => expect(seen.done).toHaveLength(COUNT), { timeout: 30_000 });
  return { seen, begun: begun.promise, boss, job, start, finished };
}

describe.each(['steps', 'alarms', 'sends', 'calls'] as const)('slow %s in bulk', (kind) => {
  it('let the event loop turn, and a call overtakes them', async () => {
    const { seen, begun, boss, start, finished } = await world();
    const answer = begun.then(() => boss.ping());
    await start[kind]();
    expect(await answer).toBeLessThan(8);
    await finished();
    expect(seen.mostInTurn).toBeLessThanOrEqual(3);
    expect(seen.done.toSorted()).toEqual(KEYS.toSorted());
  });

  it('go on while users keep the run queue full', async () => {
    const { seen, boss, start } = await world();
    const users = Array.from({ length: 50 }, async () => {
      while (seen.done.length < COUNT) await boss.ping();
    });
    await Promise.all([start[kind](), ...users]);
    expect(seen.done).toHaveLength(COUNT);
  });
});

it('a call to a key takes the delivery that waits there out of the line, and does not overtake it', async () => {
  const { seen, begun, job, start } = await world();
  const answer = begun.then(async () => [await job(KEYS.at(-1)!).count(), seen.done.length < 10]);
  await start.sends();
  expect(await answer).toEqual([1, true]);
});

it('a step for whose run a caller waits overtakes the jobs of its entity', async () => {
  const { begun, job, start } = await world();
  await Promise.all([start.steps(), begun]);
  expect(await job(KEYS[0]!).quick()).toBeLessThan(COUNT / 2);
});
