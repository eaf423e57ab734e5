/** A subscriber gets each published value, or counts it in `missed`. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  actor,
  atom,
  entity,
  memory,
  type NodeOptions,
  phoenixPubSub,
  topic,
  tuple,
} from '../../../src/index.ts';
import { runtimeOf } from '../../../src/node.ts';
import { converged } from '../../../src/testing/index.ts';
import { connected } from '../../bridges/web/connected.ts';
import { useNodes } from '../../support/nodes.ts';
import { openCluster } from '../../support/simulated.ts';

const MIB = 2 ** 20;
const news = topic<unknown>('news');
const Desk = actor('desk', (self) => ({
  all: (keep?: number) => self.subscribe(news, keep ? { keep } : {}),
  none: () => self.subscribe(news, { keep: 5 }).filter(() => false),
  mapped: () => self.subscribe(news, { keep: 5 }).map((value) => value),
  work: () => new Promise((resolve) => setTimeout(resolve, 10_000)),
}));
const Room = entity('room', { state: {} }, (self) => ({ all: () => self.subscribe(news) }));

/** Reads in the background. */
function read(values: AsyncIterable<unknown>): unknown[] {
  const got: unknown[] = [];
  (async () => {
    for await (const value of values) got.push(value);
  })().catch(() => {});
  return got;
}

describe('on real nodes', () => {
  const nodes = useNodes();
  const warnings = () => nodes.log.filter(({ level }) => level === 'warn').map(({ message }) => message);
  const until = (check: () => boolean) => vi.waitUntil(check, { timeout: 30_000, interval: 5 });

  it('a message that only looks like a notice is a value, and leaves the count a number', async () => {
    const node = await nodes.start();
    const subscription = node.subscribe(news);
    const got = read(subscription);
    await until(() => node.groups.members('news').length === 1);
    for (const parts of [['many'], [1, { toString: 1, valueOf: 2 }]])
      node.send(node.groups.members('news')[0]!, tuple(atom('beamish_missed'), ...parts));
    await until(() => got.length === 2);
    expect(subscription.missed).toBe(0);
  });

  it('readers that keep up get a whole burst of 100,000 values, here and on another node', async () => {
    const [a, b] = await nodes.pair();
    await a.connect(b.name);
    const subscriptions = [a.subscribe(news), b.subscribe(news)];
    const got = subscriptions.map(read);
    await until(() => a.groups.members('news').length === 2);
    for (let id = 0; id <= 100_000; id++) a.publish(news, { id, key: `users/${id}` });
    await until(() => subscriptions.every(({ missed }, i) => got[i]!.length + missed > 100_000));
    for (const values of got)
      expect(values.findIndex((value, id) => (value as { id: number }).id !== id)).toBe(-1);
    expect(warnings()).toEqual([]);
  });

  it('a subscription that nobody reads keeps the newest 32 MiB, and logs that once', async () => {
    const node = await nodes.start();
    const [usual, longer] = [node.subscribe(news), node.subscribe(news, { keep: 90 })];
    const text = 'x'.repeat(MIB);
    for (let id = 0; id < 100; id++) node.publish(news, { id, text });
    expect([usual.missed, longer.missed]).toEqual([69, 10]);
    expect((await usual.next()).value.id).toBe(69);
    expect(warnings()).toEqual([await nodes.logged(/news.*too slow/, 'TOPIC_VALUES_DROPPED')]);
    await Promise.all([usual.return!(), longer.return!()]);
    expect(runtimeOf(node).processes.topics).toMatchObject({ bytes: 0, backlogs: new Set() });
  });

  it('stalled subscriptions share one limit, which costs a short backlog nothing', async () => {
    const node = await nodes.start();
    const short = node.subscribe(topic('short'));
    for (let n = 0; n < 1_000; n++) node.publish(topic('short'), n);
    const topics = Array.from({ length: 200 }, (_, n) => topic(`news/${n}`));
    const stalled = topics.map((one) => node.subscribe(one));
    const waiting = node.subscribe(news).next();
    node.publish(news, 'x'.repeat(20 * MIB));
    const text = 'x'.repeat(MIB);
    for (let n = 0; n < 30; n++) for (const one of topics) node.publish(one, text);
    expect((await waiting).value).toHaveLength(20 * MIB);
    const kept = stalled.reduce((sum, { missed }) => sum + 30 - missed, 0);
    expect(kept).toBeLessThanOrEqual(512);
    expect(short.missed).toBe(0);
    expect(warnings()).toEqual([expect.stringContaining('take too much memory')]);
  });

  it('subscriptions of one topic share the values that wait, and each reads its own copy', async () => {
    const node = await nodes.start();
    const all = Array.from({ length: 200 }, () => node.subscribe(news));
    const text = 'x'.repeat(MIB);
    for (let n = 0; n < 30; n++) node.publish(news, { text, readers: [] });
    for (const one of all) expect([(await one.next()).value.readers.push(1), one.missed]).toEqual([1, 0]);
    await Promise.all(all.map((one) => one.return!()));
    expect(runtimeOf(node).processes.topics.bytes).toBe(0);
  });

  it.each([{}, { payload: 'etf', binaries: 'bytes' }] as const)(
    'a value crosses a connection once for all members of the group, in order with other messages: %j',
    async (options) => {
      const [a, b] = [await nodes.start(options), await nodes.start(options)];
      await a.connect(b.name);
      const got = Array.from({ length: 10 }, () => read(b.subscribe(news)));
      const seen: unknown[] = [];
      const Member = actor('member', (self) => {
        self.onMessage((numbers) => void seen.push((numbers as number[]).shift()));
        return {};
      });
      const members = [b.spawn(Member), b.spawn(Member)];
      await b.groups.join('news', members);
      await until(() => a.groups.members('news').length === 12);
      const connection = runtimeOf(b).connections.up(a.name)!;
      const before = connection.stats.readBytes;
      a.publish(news, [1, new Uint8Array(MIB)]);
      for (const member of members) a.send(member, [2]);
      a.publish(news, [3]);
      await until(() => seen.length === 6 && got.every(({ length }) => length === 2));
      expect(connection.stats.readBytes - before).toBeLessThan(1.1 * MIB);
      for (const values of got) expect(values.map((value) => (value as number[])[0])).toEqual([1, 3]);
      expect([seen[0], seen.toSorted(), seen[5]]).toEqual([1, [1, 1, 2, 2, 3, 3], 3]);
    },
  );

  it('a loop that keeps one value is not starved by an actor that publishes in each turn', async () => {
    const node = await nodes.start();
    const subscription = node.subscribe(news, { keep: 1 });
    const got = read(subscription);
    const Ticker = actor('ticker', (self) => ({
      tick(id: number) {
        self.publish(news, id);
        if (id < 20_000) self.cast(self.pid, 'tick', id + 1);
      },
    }));
    node.cast(node.spawn(Ticker), 'tick', 1);
    await until(() => got.at(-1) === 20_000);
    expect(got.length).toBeGreaterThan(1);
    expect(got.length + subscription.missed).toBe(20_000);
  });

  it('loops that publish to each other let timers run', async () => {
    const node = await nodes.start();
    const subscription = node.subscribe(news);
    setImmediate(() => subscription.return!());
    node.publish(news, 0);
    let count = 0;
    for await (const _ of subscription) if (++count < 1_000_000) node.publish(news, count);
    expect(count).toBeLessThan(1_000_000);
  });

  it('a browser does not set a timer for each value of a burst', async () => {
    const node = await nodes.start();
    const { live } = await connected(nodes, node, { desk: { actor: node.spawn(Desk), methods: ['all'] } });
    const stream = await live.desk().all();
    const spies = [vi.spyOn(globalThis, 'setTimeout'), vi.spyOn(Date, 'now').mockReturnValue(Date.now())];
    onTestFinished(() => {
      for (const spy of spies) spy.mockRestore();
    });
    for (let n = 0; n < 1_000; n++) node.publish(news, n);
    for await (const n of stream) if (n === 999) break;
    expect(spies[0]!.mock.calls.length).toBeLessThan(500);
  });

  it('a browser counts what its subscription drops, and each lost connection as one more', async () => {
    const node = await nodes.start();
    const { live, cut } = await connected(nodes, node, {
      desk: { actor: node.spawn(Desk), methods: ['all'] },
    });
    const stream = await live.desk().all(5);
    const got = read(stream);
    for (let n = 0; n < 100; n++) node.publish(news, n);
    await until(() => got.includes(99));
    expect(got.length + stream.missed).toBe(100);
    const before = stream.missed;
    cut();
    await until(() => stream.missed > before);
    node.publish(news, 100);
    await until(() => got.includes(100));
    expect(stream.missed).toBe(before + 1);
  });
});

describe('in a cluster', () => {
  async function pair(ofA: NodeOptions = {}, ofB: NodeOptions = {}) {
    const cluster = openCluster({ seed: 1 });
    const [a, b] = [await cluster.start('a', ofA), await cluster.start('b', ofB)];
    await cluster.until(converged, { withinMs: 10_000 });
    return { cluster, a, b };
  }

  it.each(['all', 'mapped', 'none'] as const)('a caller of %s() sees each loss', async (method) => {
    const { cluster, a, b } = await pair();
    const stream = await cluster.run(b.client(a.spawn(Desk))[method](5));
    const got = read(stream);
    await cluster.advance(100);
    for (let n = 0; n < 100; n++) a.publish(news, n);
    await cluster.advance(1_000);
    expect([got.length, stream.missed]).toEqual([method === 'none' ? 0 : 5, 95]);
  });

  it('each member on a node without the capability TOPICS gets a message of its own', async () => {
    const { cluster, a, b } = await pair();
    const { sink } = runtimeOf(a).processes;
    const got = [read(b.subscribe(news)), read(b.subscribe(news))];
    await cluster.advance(100);
    sink.hasTopics = () => false;
    const send = vi.spyOn(sink, 'send');
    a.publish(news, 1);
    expect(send).toHaveBeenCalledTimes(2);
    await cluster.advance(100);
    expect(got).toEqual([[1], [1]]);
  });

  it('filter() shows a loss before the next value', async () => {
    const { a } = await pair();
    const filtered = a.subscribe(news, { keep: 2 }).filter(() => true);
    for (let n = 0; n < 5; n++) a.publish(news, n);
    expect(filtered.missed).toBe(3);
  });

  it('a lost connection counts as one, also for a caller, but a peer that stops does not', async () => {
    const { cluster, a, b } = await pair();
    const c = await cluster.start('c');
    await cluster.until(converged, { withinMs: 10_000 });
    const own = a.subscribe(news);
    const stream = await cluster.run(a.client(a.spawn(Desk)).all());
    read(stream);
    await cluster.run(c.stop());
    await cluster.advance(1_000);
    expect([own.missed, stream.missed]).toEqual([0, 0]);
    cluster.crash(b.name);
    await cluster.advance(90_000);
    expect([own.missed, stream.missed]).toEqual([1, 1]);
  });

  it('a loop that has gone on during a partition learns of the loss again when the peer is back', async () => {
    const { cluster, a, b } = await pair();
    const [busy, idle] = [a.subscribe(news), a.subscribe(topic('quiet'))];
    read(busy);
    read(idle);
    await cluster.advance(1_000);
    cluster.partition([a.name], [b.name]);
    await cluster.advance(90_000);
    // At this value, a loop sees `missed` and starts afresh.
    a.publish(news, 'own');
    await cluster.advance(100);
    expect([busy.missed, idle.missed]).toEqual([1, 1]);
    b.publish(news, 'lost');
    cluster.heal();
    await cluster.until(converged, { withinMs: 60_000 });
    await cluster.advance(1_000);
    expect([busy.missed, idle.missed]).toEqual([2, 1]);
  });

  it('a loop that has begun during a partition learns of the loss when the peer is back', async () => {
    const { cluster, a, b } = await pair();
    await cluster.advance(1_000);
    cluster.partition([a.name], [b.name]);
    await cluster.advance(90_000);
    const late = a.subscribe(news);
    read(late);
    b.publish(news, 'lost');
    cluster.heal();
    await cluster.until(converged, { withinMs: 60_000 });
    await cluster.advance(1_000);
    expect(late.missed).toBe(1);
  });

  it('a peer that is back has the subscribers before a loop last starts afresh', async () => {
    const { cluster, a, b } = await pair();
    const counts = a.subscribe(topic<number>('counts'));
    let [published, known, missed] = [0, 0, 0];
    void (async () => {
      for await (const count of counts) {
        if (counts.missed > missed) known = published;
        missed = counts.missed;
        if (count === known + 1) known = count;
      }
    })();
    await cluster.advance(1_000);
    cluster.partition([a.name], [b.name]);
    await cluster.advance(90_000);
    cluster.heal();
    await cluster.until(
      () => {
        a.publish(topic('counts'), 0);
        b.publish(topic('counts'), ++published);
        return b.groups.members('counts').length === 1;
      },
      { withinMs: 60_000 },
    );
    await cluster.advance(1_000);
    b.publish(topic('counts'), ++published);
    await cluster.advance(100);
    expect(known).toBe(published);
  });

  it('a caller counts it as one when the key with its subscription has moved', async () => {
    const entities = [Room.with({ storage: memory() })];
    const { cluster, a, b } = await pair({ entities }, { entities });
    const c = await cluster.start('c');
    await cluster.advance(10_000);
    const stream = await cluster.run(c.client(Room('tea')).all());
    const got = read(stream);
    await cluster.advance(100);
    await cluster.run((a.groups.localMembers('news').length > 0 ? a : b).stop({ drain: 5_000 }));
    await cluster.advance(5_000);
    expect(stream.missed).toBe(1);
    c.publish(news, 'later');
    await cluster.advance(100);
    expect([got, stream.missed]).toEqual([['later'], 1]);
  });

  it('a value that is too long for the receiving node counts', async () => {
    const { cluster, a, b } = await pair({}, { limits: { frameBytes: 8_192 } });
    const subscription = b.subscribe(news);
    const got = read(subscription);
    await cluster.advance(100);
    for (const value of ['x'.repeat(10_000), 'x'.repeat(MIB), 'short']) a.publish(news, value);
    await cluster.advance(1_000);
    expect([got, subscription.missed]).toEqual([['short'], 2]);
  });

  it.each([100, 200_000])('a full connection stays open, and values of %d bytes count', async (bytes) => {
    const { cluster, a, b } = await pair({ limits: { highWaterBytes: 20_000, unsentBytes: MIB } });
    const subscription = b.subscribe(news);
    const got = read(subscription);
    await cluster.advance(100);
    const count = Math.ceil((3 * MIB) / bytes);
    cluster.hold([a.name], [b.name]);
    for (let n = 0; n < count; n++) a.publish(news, 'x'.repeat(bytes));
    const answer = a.client(b.spawn(actor('echo', () => ({ echo: () => 1 })))).echo();
    cluster.release();
    expect(await cluster.run(answer)).toBe(1);
    await cluster.advance(5_000);
    expect(subscription.missed).toBeGreaterThan(0);
    expect(got.length + subscription.missed).toBe(count);
  });

  it('subscriptions receive during a drain, also new ones and those of Phoenix.PubSub', async () => {
    const { cluster, a, b } = await pair();
    const [sender, orders] = [phoenixPubSub(a, 'Shop.PubSub'), [] as unknown[]];
    phoenixPubSub(b, 'Shop.PubSub').subscribe('orders', (order) => orders.push(order));
    const early = read(b.subscribe(news));
    const unread = b.subscribe(news);
    b.cast(b.spawn(Desk), 'work');
    await cluster.advance(1_000);
    const stopped = b.stop({ drain: 20_000 });
    await cluster.advance(1_000);
    const late = read(b.subscribe(news));
    await cluster.advance(1_000);
    a.publish(news, 1);
    void sender.broadcast('orders', 2);
    await cluster.run(stopped);
    expect([early, late, orders, unread.missed]).toEqual([[1], [1], [2], 1]);
  });

  it('a stop logs the values that a loop has not read yet', async () => {
    const { cluster, b } = await pair();
    const slow = b.subscribe(news);
    for (let n = 0; n < 10; n++) b.publish(news, n);
    await cluster.run(slow.next());
    await cluster.run(b.stop());
    expect(String(cluster.timeline)).toContain('missed values (9 so far): the node has stopped');
  });
});
