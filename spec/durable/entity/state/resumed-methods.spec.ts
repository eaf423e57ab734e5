/** A stream that resumes calls its method again, and that call must commit nothing twice. */
import { describe, expect, it } from 'vitest';
import { entity, memory, topic } from '../../../../src/index.ts';
import { openCluster, startHosts } from '../../../support/simulated.ts';
import { type Any, accountLab } from './lab.ts';

function follow(stream: AsyncIterable<unknown>) {
  const loop: { items: unknown[]; error?: unknown } = { items: [] };
  void (async () => {
    for await (const item of stream) loop.items.push(item);
  })().catch((error) => {
    loop.error = error;
  });
  return loop;
}

const refusal = expect.objectContaining({
  code: 'ReplyError',
  message: expect.stringMatching(/\(\) cannot resume.*another method/),
});

/** Opens the method's stream, and restarts its key. */
async function resumed(method: (parts: Any) => unknown) {
  let parts: Any;
  let [calls, setups] = [0, 0];
  const lab = await accountLab((self) => {
    setups += 1;
    const mail = () => lab.mail(self, 'hello');
    const task = self.task('work', ({ update }) => void update('pay', () => self.state.balance--));
    const [feed, table, presence] = [self.feed('events'), self.table('rows'), self.presence()];
    parts = { self, mail, task, feed, table, presence, other: self.client(lab.Account('ben')) };
  });
  await lab.run(() => {}, 'ben');
  const stream = await lab.run(() => {
    calls += 1;
    return method(parts);
  }, 'ada');
  const loop = follow(stream);
  await lab.cluster.advance(100);
  await lab.run((self) => self.exit('shutdown'));
  await lab.cluster.advance(5_000);
  expect([calls, setups, lab.log]).toEqual([2, 3, []]);
  return { error: loop.error, balance: await lab.run((self) => self.state.balance), mails: lab.mails.length };
}

const pay = ({ self }: Any) => self.state.balance--;

describe('a resume', () => {
  it.each([
    ['a view', ({ self }) => self.latest(({ balance }) => balance)],
    ['a feed', ({ feed }) => feed.since()],
    ['a subscription', ({ self }) => self.subscribe(topic('news'))],
    ['a presence', ({ presence }) => presence.enter('ada')],
  ])('of %s fails only if it changes the state again', async (_, streamOf) => {
    const paying = await resumed((parts) => pay(parts) && streamOf(parts));
    expect(paying).toMatchObject({ error: refusal, balance: 99 });
    expect(await resumed(streamOf)).toMatchObject({ error: undefined });
  });

  it.each([
    ['pushes an event', ({ feed }) => feed.push(1), 100, 0],
    ['sets a row', ({ table }) => table.set('a', 1), 100, 0],
    ['saves a change', (parts) => pay(parts) && parts.self.save(), 99, 0],
    ['commits a change', (parts) => parts.self.commit(() => pay(parts)), 99, 0],
    ['catches the refusal', (parts) => parts.self.commit(() => pay(parts)).catch(() => {}), 99, 0],
    ['sends a message', ({ mail }) => mail(), 100, 1],
    ['sends and saves', ({ self, mail }) => [mail(), self.save()][1], 100, 1],
    ['sends and calls', ({ mail, other }) => [mail(), other.run(0)][1], 100, 1],
    ['starts a task', ({ task }) => task.start(), 99, 0],
    ['starts a task and saves', ({ self, task }) => task.start() && self.save(), 99, 0],
  ])('fails before its commit if its method %s', async (_, change, balance, mails) => {
    const outcome = await resumed(async (parts) => {
      await change(parts);
      return parts.feed.since();
    });
    expect(outcome).toEqual({ error: refusal, balance, mails });
  });

  it.each([
    ['save', (parts) => pay(parts) && parts.self.save()],
    ['commit', (parts) => parts.self.commit(() => pay(parts))],
  ])('fails also if its method does not await its %s', async (_, change) => {
    const outcome = await resumed((parts) => change(parts) && parts.feed.since());
    expect(outcome).toMatchObject({ error: refusal, balance: 99 });
  });

  it('goes on if its method assigns equal values, saves, commits and calls', async () => {
    const outcome = await resumed(async ({ self, feed, other }) => {
      self.state.members = { ...self.state.members, ada: { role: 'guest' } };
      await self.save();
      await self.commit(() => (self.state.createdAt ??= Date.now()));
      await other.run(0);
      return feed.since();
    });
    expect(outcome).toMatchObject({ error: undefined });
  });

  it('from another node commits nothing twice, and goes on after an upgrade of the state', async () => {
    const cluster = openCluster();
    const storage = memory();
    const room = (options = {}) =>
      entity('room', { state: { visits: 0, member: '' }, storage, ...options }, (self) => {
        const view = () => self.latest(({ visits }) => visits);
        return {
          visit: () => ++self.state.visits && view(),
          join: (member: string) => Object.assign(self.state, { member }) && view(),
          add: () => ++self.state.visits,
        };
      });
    await startHosts(cluster, ['a@a.sim'], { entities: [room()] }, ['reader@reader.sim']);
    const client = cluster.node('reader@reader.sim').client(room()('k'), { timeout: 60_000 }) as Any;
    const loops = [follow(client.visit()), follow(client.join('ada'))];
    await cluster.advance(5_000);
    cluster.crash('a@a.sim');
    const upgraded = room({ version: 2, upgrade: (state: Any) => ({ ...state, visits: 10 }) });
    const next = await cluster.start('b@b.sim', { entities: [upgraded] });
    await cluster.run(next.connect('reader@reader.sim'));
    await cluster.advance(20_000);
    await cluster.run(client.add());
    await cluster.advance(100);
    expect(loops).toEqual([{ items: [1], error: refusal }, { items: [1, 10, 11] }]);
  });
});
