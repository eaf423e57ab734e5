/** A node without entities beside one of the last release. `spec/durable/entity/host/roll.ts` tests the hosts. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createMachine } from 'xstate';
import * as today from '../../../src/index.ts';
import { at, global, type Node } from '../../../src/index.ts';
import { Nodes } from '../../support/nodes.ts';
import { EarlierRelease, LAST_RELEASE, needsCommit } from '../../support/releases/earlier.ts';

const machine = createMachine({
  initial: 'red',
  states: { red: { on: { press: 'green' } }, green: { on: { press: 'off' } }, off: { type: 'final' } },
});

function spawnWorker({ actor, ReplyError }: typeof today, node: Node) {
  const Worker = actor('worker', () => ({
    add: (a: number, b: number) => a + b,
    echo: (value: unknown) => value,
    refuse: () => {
      throw new ReplyError('closed');
    },
  }));
  return node.spawn(Worker, [], { name: 'worker' });
}

describe('a node of the last release', needsCommit(LAST_RELEASE), () => {
  let built: EarlierRelease;
  let last: typeof today;
  let nodes: Nodes;
  let node: Node;
  let old: Node;
  let pid: ReturnType<typeof spawnWorker>;
  let oldPid: typeof pid;

  beforeAll(async () => {
    built = await EarlierRelease.build(LAST_RELEASE);
    last = await built.load();
    nodes = await Nodes.open();
    node = await nodes.start();
    old = await last.startNode({
      name: nodes.name('old'),
      cookie: nodes.cookie,
      epmd: { port: nodes.epmdPort },
    });
    nodes.atEnd(() => old.stop());
    pid = spawnWorker(today, node);
    oldPid = spawnWorker(last, old);
  });
  afterAll(async () => {
    await nodes?.close();
    built?.remove();
  });

  describe.each([
    ['answers', (method: string, ...args: unknown[]) => node.call(at(old.name, 'worker'), method, ...args)],
    [
      'sends',
      (method: string, ...args: unknown[]) => old.call(last.at(node.name, 'worker'), method, ...args),
    ],
  ])('%s calls', (_, call) => {
    it('with rich values', async () => {
      const value = {
        at: new Date(5),
        big: [1n, -(2n ** 63n), 2n ** 70n],
        map: new Map([[1, undefined]]),
        set: new Set(['a']),
        typed: [new Float64Array([0.5, -1]), new Int16Array([-300]), new BigInt64Array([7n])],
        error: new RangeError('broken', { cause: new Error('inner') }),
      };
      expect(await call('echo', value)).toStrictEqual(value);
    });

    it('with long messages', async () => {
      const long = Buffer.alloc(3_000_000, 'abcdefg');
      // For such a long value, `toEqual` would take a minute.
      expect(long.equals((await call('echo', long)) as Uint8Array)).toBe(true);
    });

    it('that fail', async () => {
      await expect(call('refuse')).rejects.toMatchObject({ name: 'ReplyError', message: 'closed' });
      await expect(call('refund')).rejects.toThrow('{undef, refund}');
    });
  });

  it('gets no half of a surrogate pair, which its sender is told', async () => {
    const to = at(old.name, 'worker');
    const fresh = await nodes.start();
    // The first call waits for the connection.
    for (let count = 0; count < 2; count += 1)
      await expect(fresh.call(to, 'echo', 'cut \ud83d')).rejects.toThrow('half of a surrogate pair');
    expect(await fresh.call(to, 'echo', new Error('cut \ud83d'))).toMatchObject({ message: 'cut \ufffd' });
  });

  it('makes a published value that it cannot read reach no subscriber', async () => {
    const news = today.topic<string>('news');
    const other = await nodes.start();
    for (const peer of [other, old]) await node.connect(peer.name);
    const readers = [node.subscribe(news), other.subscribe(news), old.subscribe(last.topic('news'))];
    await expect.poll(() => node.groups.members('news'), { timeout: 20_000 }).toHaveLength(3);
    expect(() => node.publish(news, 'cut \ud83d')).toThrow(today.EncodeError);
    node.publish(news, 'whole');
    for (const reader of readers) expect((await reader.next()).value).toBe('whole');
  });

  it('shares global names and groups', async () => {
    expect(await node.call(at(old.name, 'worker'), 'add', 0, 1)).toBe(1);
    await node.global.register('new', pid);
    await old.global.register('old', oldPid);
    await expect.poll(() => old.call(last.global('new'), 'add', 1, 1)).toBe(2);
    await expect.poll(() => node.call(global('old'), 'add', 2, 2)).toBe(4);

    await node.groups.join('workers', pid);
    await old.groups.join('workers', oldPid);
    for (const one of [node, old]) await expect.poll(() => one.groups.members('workers')).toHaveLength(2);
  });

  it("has a statechart that today's watch() follows to its end", async () => {
    old.spawn(last.statechart('light', machine), [], { name: 'light' });
    const light = at(old.name, 'light');
    const seen: unknown[] = [];
    for await (const snapshot of node.watch(light)) {
      const { value, status } = snapshot as { value: string; status: string };
      seen.push(value);
      if (status === 'active') await node.call(light, 'send', { type: 'press' });
    }
    expect(seen).toEqual(['red', 'green', 'off']);
  });

  it("reads snapshots() of today's statechart to its end", async () => {
    node.spawn(today.statechart('light', machine), [], { name: 'light' });
    const light = old.client(last.statechart('light', machine), last.at(node.name, 'light'));
    const seen: unknown[] = [];
    for await (const { value, status } of light.snapshots()) {
      seen.push(value);
      if (status === 'active') await light.send({ type: 'press' });
    }
    expect(seen).toEqual(['red', 'green', 'off']);
  });
});
