import { describe, expect, it } from 'vitest';
import { type EntityOptions, type EntitySelf, entity, hosts, memory } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { slowExcept } from '../../../support/slow.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'];

/** The alarm `mail` takes 200 ms, changes the state, and fails as long as `mail.isDown`. */
async function world(cluster: SimCluster, options: EntityOptions = { storage: memory() }, log = 'silent') {
  const mail = { isDown: true, how: 'throws' };
  const rings: { name: string; attempt: number; second: number }[] = [];
  let startMs = 0;
  const Order = entity(
    'order',
    (self: EntitySelf<string[]>, _key, log: string[] = []) => {
      self.onSave(() => log);
      self.onAlarm(async (name, { attempt }) => {
        rings.push({ name, attempt, second: Math.round((cluster.nowMs - startMs) / 1_000) });
        log.push(name);
        if (name !== 'mail') return;
        await self.receive(() => false, { timeout: 200 }).catch(() => {});
        if (!mail.isDown) return;
        if (mail.how === 'is killed') node.exit(self.pid, 'kill');
        if (mail.how === 'exits') self.exit('normal');
        if (mail.how === 'removes') await self.remove();
        throw new Error('mail service: 503');
      });
      return {
        remind: (ms: number | undefined, name = 'mail') =>
          self.alarm(ms === undefined ? ms : { in: ms }, name),
        note: (text: string) => void log.push(text),
        read: () => [...log],
        remove: () => self.remove(),
      };
    },
    options,
  );
  const node = await cluster.start(A, { entities: [Order], log });
  const order = node.client(Order('17'));
  await cluster.run(order.read());
  startMs = cluster.nowMs;
  await cluster.run(order.remind(0));
  return { Order, node, order, mail, rings };
}

slowExcept(describe, 0, 2).each([
  ['with a storage', () => ({ storage: memory() })],
  ['with a storage and idle stops', () => ({ storage: memory(), idleTimeout: 500 })],
  ['without a storage', () => ({})],
])('an alarm whose handler fails, %s,', (_, options) => {
  it('is repeated with pauses that double up to a minute, and is told its attempt', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { order, mail, rings } = await world(cluster, options());
    await cluster.advance(200_000);
    expect(rings.map(({ attempt }) => attempt)).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9]);
    expect(rings.map(({ second }) => second)).toEqual([0, 1, 3, 8, 16, 32, 64, 124, 185]);
    mail.isDown = false;
    await cluster.advance(200_000);
    await cluster.run(order.remind(0));
    await cluster.advance(1_000);
    expect(rings.slice(9).map(({ attempt }) => attempt)).toEqual([10, 1]);
  });

  it('fails no call, and is not repeated sooner because of calls', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { order, rings } = await world(cluster, options());
    const reads: Promise<unknown>[] = [];
    for (let at = 0; at < 200; at += 1) {
      reads.push(order.read());
      await cluster.advance(50);
    }
    await cluster.run(Promise.all(reads));
    expect(rings).toHaveLength(4);
  });

  it('does not delay the other alarms of its key', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { order, rings } = await world(cluster, options());
    await cluster.run(order.remind(40_000, 'other'));
    await cluster.advance(50_000);
    expect(rings.filter(({ name }) => name === 'other')).toEqual([{ name: 'other', attempt: 1, second: 40 }]);
  });

  it.each([
    ['postponed', (order) => order.remind(86_400_000)],
    ['cancelled', (order) => order.remind(undefined)],
    ['removed with its key', (order) => order.remove()],
  ])('is over when it is %s', async (_, end) => {
    await using cluster = new SimCluster({ seed: 1 });
    const { node, order, rings } = await world(cluster, options());
    await cluster.advance(2_000);
    await cluster.run(end(order));
    await cluster.advance(120_000);
    expect(rings).toHaveLength(2);
    expect(node.inspect().entities.hosted.order).not.toHaveProperty('keysWithFailingAlarms');
  });
});

describe('a failing alarm', () => {
  it('loses its own changes, but not the unsaved changes of calls', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { order, mail } = await world(cluster);
    await cluster.advance(2_000);
    await cluster.run(order.note('paid'));
    await cluster.advance(3_000);
    mail.isDown = false;
    await cluster.advance(10_000);
    expect(await cluster.run(order.read())).toEqual(['paid', 'mail']);
  });

  it('gets the same pauses if its process is killed', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { mail, rings } = await world(cluster);
    mail.how = 'is killed';
    await cluster.advance(10_000);
    expect(rings.map(({ second }) => second)).toEqual([0, 1, 3, 8]);
  });

  it('is over if its handler ends a key that has no storage', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { order, mail, rings } = await world(cluster, {});
    mail.how = 'exits';
    await cluster.advance(10_000);
    expect([rings.length, await cluster.run(order.read())]).toEqual([1, []]);
  });

  it('runs although only its handler makes the state fit for a save', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const Job = entity(
      'job',
      (self: EntitySelf<{ count: number; done?: () => void }>, _key, state = { count: 0 }) => {
        self.onSave(() => state);
        self.onAlarm(() => void delete state.done);
        return {
          begin: () =>
            self.alarm({ in: 100 }).then(() => void Object.assign(state, { count: 7, done: () => {} })),
          count: () => state.count,
        };
      },
      { storage: memory() },
    );
    const job = (await cluster.start(A, { entities: [Job] })).client(Job('k'));
    await cluster.run(job.begin());
    await cluster.advance(5_000);
    expect(await cluster.run(job.count())).toBe(7);
  });

  it('is over if its handler has removed the key', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { node, mail, rings } = await world(cluster);
    mail.how = 'removes';
    await cluster.advance(10_000);
    expect(rings).toHaveLength(1);
    expect(node.inspect().entities.hosted.order).not.toHaveProperty('keysWithFailingAlarms');
  });

  it('loses no cast, and keeps the order of those that waited', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { Order, node, order } = await world(cluster);
    const notes = Array.from({ length: 100 }, (_, at) => `note ${at}`);
    for (const note of notes) {
      node.cast(Order('17'), 'note', note);
      await cluster.advance(50);
    }
    expect(await cluster.run(order.read())).toEqual(notes);
  });

  it('is repeated by the next node without any call, and once after a long pause', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { Order, mail, rings } = await world(cluster);
    await cluster.advance(2_000);
    cluster.crash(A, { silently: false });
    await cluster.start(B, { entities: [Order], log: 'silent' });
    await cluster.until(() => rings.length === 3, { withinMs: 5_000 });
    await cluster.advance(500);
    cluster.pause(B);
    await cluster.advance(7_200_000);
    mail.isDown = false;
    cluster.resume(B);
    await cluster.advance(120_000);
    expect(rings.map(({ attempt }) => attempt)).toEqual([1, 2, 1, 2]);
  });

  it('shows in `inspect()` and in `locate()` of any node', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { Order, node } = await world(cluster);
    const caller = await cluster.start(B, { discovery: hosts([A]) });
    await cluster.advance(5_000);
    const failingAlarms = [{ key: '17', name: 'mail', attempts: 3, error: 'Error: mail service: 503' }];
    expect(node.inspect().entities.hosted.order).toMatchObject({ keysWithFailingAlarms: 1, failingAlarms });
    expect(await cluster.run(caller.locate(Order('17')))).toMatchObject({ failingAlarms });
  });
});

it('without a storage, the log says that the alarm of a killed process is lost', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const { mail, rings } = await world(cluster, {}, 'info');
  mail.how = 'is killed';
  await cluster.advance(10_000);
  expect(rings).toHaveLength(1);
  expect(cluster.timeline.toString()).toMatch(/order\/17 .*\[ALARMS_LOST\]/);
  expect(cluster.timeline.toString()).not.toContain('is repeated');
});

it.each([
  ['crash', undefined, true],
  ['crash', memory, false],
  ['remove', undefined, false],
  ['read', undefined, false],
])(
  'after %s() with the storage %o, a pending alarm is logged as lost: %s',
  async (method, storage, isLost) => {
    await using cluster = new SimCluster({ seed: 1 });
    const Clock = entity('clock', (self) => {
      self.onSave(() => 0);
      self.onAlarm(() => {});
      self.alarm({ in: 60_000 });
      return { crash: () => self.exit('broken'), remove: () => self.remove(), read: () => {} };
    });
    const node = await cluster.start(A, { entities: [Clock], storage: storage?.() });
    await cluster.run(Promise.allSettled([node.client(Clock('a'))[method]()]));
    await cluster.advance(100);
    expect(cluster.timeline.toString().includes('[ALARMS_LOST]')).toBe(isLost);
  },
);
