/** Ordinary code that loses data or work, and the log line that says so. */
import { expect, it } from 'vitest';
import { entity, memory, states } from '../../../../src/index.ts';
import { naming } from '../../../support/messages.ts';
import { useCluster } from '../../../support/simulated.ts';
import { type Any, accountLab, refuse, type Self, sleep } from './lab.ts';

const job = (self: Self) => (self as never as { job: { start(): boolean } }).job;
const withJob = (self: Self) =>
  Object.assign(self, { job: self.task('job', ({ sleep }) => sleep('long', 9e6)) });

it.each<[string, (self: Self) => unknown]>([
  ['a save', (self) => self.save()],
  ['an alarm', (self) => self.alarm({ in: 9e6 })],
  ['a start', (self) => job(self).start()],
  ['a commit', (self) => self.commit(() => {})],
])('%s after self.remove() fails its method', async (_, use) => {
  const lab = await accountLab(withJob);
  await lab.run((self) => self.state.balance++);
  const error = await lab.run(async (self) => [self.state.balance++, await self.remove(), await use(self)]);
  expect(error).toMatch(/account\/ada cannot .+ after self.remove\(\)/);
  expect(await lab.stored()).toEqual({ balance: 101 });
});

it.each<[string, (self: Self) => unknown]>([
  ['the end of an alarm', (self) => self.alarm(undefined)],
  ['a refusal that the method catches', (self) => (async () => await self.save())().catch(() => {})],
  ["a listener's commit", (self) => void self.commit(() => self.state.balance++)],
])('a removal stays after %s', async (_, use) => {
  const lab = await accountLab();
  await lab.run((self) => self.state.balance++);
  await lab.run(async (self) => [await self.remove(), await use(self), await sleep(10)]);
  expect([await lab.keys(), lab.log]).toEqual([[], []]);
});

it.each<[string, (self: Self) => unknown, string?]>([
  ['a new value is refused', (self) => self.state.list.push(1), 'self.state.list'],
  ['a new state is refused', (self) => (self.state = { balance: 7 }), 'self.state.balance'],
  ['a row is refused', (self) => ['a', 'b'].map((key) => self.table('t').set(key, 2)), 'the table "t"'],
  ['an event is refused', (self) => self.feed('f').push(2), 'the feed "f"'],
  ['a read is allowed', (self) => self.state.balance],
  ['the default state is allowed', (self) => (self.state = { balance: 100, list: [] })],
  ['a deletion is allowed', (self) => [self.table('t').delete('a'), self.table('t').clear()]],
  ['a change before a second removal is allowed', (self) => [self.state.balance++, self.remove()]],
])('after self.remove(), %s', async (_, use, lost) => {
  const lab = await accountLab(undefined, { state: { list: [] } });
  const change = (self: Self) => [self.state.balance++, self.table('t').set('a', 1), self.feed('f').push(1)];
  await lab.run(change);
  const error = await lab.run(async (self) => void [change(self), await self.remove(), use(self)]);
  expect(error).toEqual(lost && expect.stringContaining(`has changed ${lost} after self.remove()`));
  expect(await lab.keys()).toEqual(lost ? ['ada'] : []);
});

it("a task's alarm after its removal of the key makes the run stuck", async () => {
  let task: Any;
  const lab = await accountLab((self) => {
    task = self.task('job', ({ update }) => {
      update('forget', () => void self.remove());
      update('remind', () => void self.alarm({ in: 9e6 }));
    });
  });
  await lab.run(() => task.start());
  await lab.cluster.advance(100);
  expect(await lab.run(() => task.status)).toBe('stuck');
  expect(lab.log).toContainEqual(expect.stringContaining('cannot set an alarm after self.remove()'));
});

it("a task's update after its removal of the key makes the run stuck", async () => {
  let task: Any;
  const lab = await accountLab((self) => {
    task = self.task('job', async ({ update }) => {
      update('forget', () => void self.remove());
      update('late', (state) => state.balance++);
      try {
        update('undone', () => [self.table('t').set('a', 1), refuse()]);
      } catch {}
    });
  });
  await lab.run(() => task.start());
  await lab.cluster.advance(100);
  expect(await lab.run(() => task.status)).toBe('stuck');
  expect(lab.log).toContainEqual(expect.stringContaining('has changed self.state.balance after'));
});

it("a step's feed.state() lacks the events of a running handler", async () => {
  const seen: unknown[] = [];
  const look = (self: Self) => sleep(200).then(() => seen.push(...self.feed('f').state().events));
  const lab = await accountLab((self) =>
    Object.assign(self, { job: self.task('job', ({ step }) => step('look', () => look(self))) }),
  );
  await lab.run((self) => [self.feed('f').push(1), job(self).start()]);
  await lab.cluster.advance(50);
  await lab.run((self) => Promise.all([self.feed('f').push(2), sleep(500)]));
  expect(seen).toEqual([1]);
});

it("a handler's own change through a reference of the setup is undone without a word", async () => {
  let items: number[] = [];
  const lab = await accountLab((self) => ({ items } = self.state), { state: { items: [] } });
  await lab.run(() => Promise.all([items.push(1), sleep(300)]).then(refuse));
  expect([await lab.run((self) => self.state.items), lab.log]).toEqual([[], []]);
});

it('a removal after the start of a task is refused', async () => {
  const lab = await accountLab(withJob);
  const error = await lab.run((self) => job(self).start() && self.remove());
  expect(error).toMatch(naming('"job"', 'never run'));
});

const cluster = useCluster({ seed: 1 });

async function ordersWith(options: object, stored: object[]) {
  const storage = memory();
  for (const [at, state] of stored.entries()) await states(storage).put(`order/${at}`, state);
  const state = { city: '', cents: 0, at: new Date(0) };
  const Order = entity('order', { state, index: ['at'], ...options }, (self) => ({ read: () => self.state }));
  return { Order, storage, node: await cluster.start('a@a.sim', { entities: [Order], storage }) };
}
const warnings = () => String(cluster.timeline).match(/log warn process.*/g) ?? [];

it.each<[string, (saved: Any) => object]>([
  ['returns only the new field', ({ town }) => ({ city: town })],
  ['deletes it from its argument', (saved) => (delete saved.cents ? { ...saved, city: saved.town } : {})],
])('a key refuses to load, and fails queries, if it has a value and upgrade %s', async (_, upgrade) => {
  const stored = [5, 0].map((cents) => ({ town: 'Ulm', cents, at: new Date(0) }));
  const { node, Order, storage } = await ordersWith({ version: 2, upgrade, index: ['cents'] }, stored);
  await expect(cluster.run(node.client(Order('0')).read())).rejects.toThrow('has omitted cents for order/0');
  expect(await cluster.run(node.client(Order('1')).read())).toMatchObject({ city: 'Ulm', cents: 0 });
  await expect(cluster.run(node.entityKeys(Order, { where: { cents: 0 } }))).rejects.toThrow('order/0');
  expect(await states(storage).show('order/0')).toMatchObject({ version: 1, state: stored[0] });
});

it.each<[string, (saved: Any) => object, boolean]>([
  ['forgets it', ({ cents }) => ({ cents }), true],
  ['misspells it', (saved) => ({ cents: saved.cents, city: saved.twon }), true],
  ['drops it by name', ({ town: _, ...rest }) => rest, true],
  ['only spreads the old state', (saved) => ({ ...saved, at: new Date(0) }), true],
  ['converts it', ({ town, cents }) => ({ cents, city: town.toUpperCase() }), false],
  ['uses it for another field', ({ town, cents }) => ({ cents: cents + 0 * town.length }), false],
  ['gives all new fields', ({ cents }) => ({ cents, city: '', at: new Date(0) }), false],
])(
  'a renamed field fails the start only if it is lost, with an upgrade that %s',
  async (_, upgrade, isLost) => {
    const started = ordersWith({ version: 2, upgrade }, [{ town: 'Ulm', cents: 5 }]);
    if (isLost)
      return await expect(started).rejects.toThrow('town and gained city, for which upgrade returns no');
    const { node, Order } = await started;
    expect(await cluster.run(node.client(Order('0')).read())).toMatchObject({ cents: 5 });
    expect(warnings()).toEqual([]);
  },
);

it('an upgrade without a version is logged', async () => {
  await ordersWith({ upgrade: (saved) => saved }, []);
  expect(warnings()).toEqual([expect.stringMatching(/upgrade of order.*\[UPGRADE_NEVER_RUNS\]/)]);
});

it('a query that reads a string among dates is logged', async () => {
  const { node, Order } = await ordersWith({}, [{ at: '2026-01-01' }]);
  await cluster.run(node.entityStates(Order, { orderBy: 'at' }));
  expect(warnings()).toEqual([expect.stringContaining('sorted by type first')]);
});

it('a cursor is refused after its field has got another type', async () => {
  const { node, Order } = await ordersWith({ state: { at: 0 } }, [{ at: 1 }]);
  const [{ cursor }] = await cluster.run(node.entityStates(Order, { orderBy: 'at' }));
  const Next = entity('order', { state: { at: new Date(0) }, index: ['at'], storage: memory() }, () => ({}));
  const other = await cluster.start('b@b.sim');
  await expect(cluster.run(other.entityStates(Next, { orderBy: 'at', after: cursor }))).rejects.toThrow(
    'cursor',
  );
});

const CRON = { cron: '0 3 1 * *' };
const many = (self, count) => Array.from({ length: count }, (_, at) => self.alarm({ in: 9e6 }, `a${at}`));

it.each([
  [{}, []],
  [{ merge: (mine) => mine }, [expect.stringMatching(/1000 alarms.*\[TOO_MANY_ALARMS\]/)]],
])('1,001 alarms are logged only if each write stores them: %o', async (options, lines) => {
  const lab = await accountLab(undefined, options as never);
  await lab.run((self) => void many(self, 1_001));
  expect(lab.log).toEqual(lines);
});

it.each([
  [
    'one time in place of a schedule',
    (self) => [self.alarm(CRON), self.alarm({ in: 9e6 })],
    '[ALARM_SCHEDULE_REPLACED]',
  ],
  ['one time beside a schedule', (self) => [self.alarm(CRON), self.alarm({ in: 9e6 }, 'other')]],
  ['one time after a schedule', (self) => [CRON, undefined, { in: 9e6 }].map((at) => self.alarm(at))],
])('alarms with %s', async (_, use, line) => {
  const lab = await accountLab();
  await lab.run((self) => void use(self));
  expect(lab.log).toEqual(line ? [expect.stringContaining(line)] : []);
});
