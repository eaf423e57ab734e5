/** Browsers of one node share a relay, and each keeps its own rights, position and pace. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/bridges/browser/index.ts';
import { Relay } from '../../../src/bridges/web/relay.ts';
import { runtimeOf } from '../../../src/node.ts';
import { Dice } from '../../fuzz/mutate.ts';
import { overSeeds, SEED, seedsFor, timeoutFor } from '../../support/seeds.ts';
import { type Event, type Reader, type ReadOptions, type World, worldOf } from './rooms-world.ts';

const range = (first: number, last: number): number[] =>
  Array.from({ length: last - first + 1 }, (_, at) => first + at);

async function crowd(world: World, count: number, method: string, args: unknown[], options?: ReadOptions) {
  const readers: Reader[] = [];
  for (const at of range(1, count))
    readers.push(await world.read(method, args, { user: `u${at}`, ...options }));
  await world.cluster.advance(200);
  return readers;
}

async function say(world: World, ...args: unknown[]): Promise<void> {
  await world.call('say', args);
  await world.cluster.advance(500);
}

const bytesFromHost = ({ nodes }: World): number => nodes.web!.inspect().connections[0]!.readBytes;

describe('a feed', () => {
  it('sends an event once to a node, also after the reader that asked for the stream has left', async () => {
    using world = await worldOf(SEED, ['host', 'web']);
    const readers = await crowd(world, 12, 'all', ['red']);
    // The first reader has begun alone, and gets one more event on its own.
    await say(world, 'red', 1);
    for (const first of [2, 12]) {
      const before = bytesFromHost(world);
      await say(world, 'red', 10, 5_000);
      expect(Math.floor((bytesFromHost(world) - before) / 50_000)).toBe(1);
      for (const reader of readers) expect(reader.numbers).toEqual(range(1, first + 9));
      await world.act(() => readers.splice(0, 3).map((reader) => reader.cancel()));
    }
  });

  it('goes on if that reader leaves before the answer', async () => {
    using world = await worldOf(SEED, ['host', 'web']);
    const readers = await crowd(world, 3, 'all', ['red'], { wants: 0 });
    await world.act(() => {
      readers[0]!.more();
      readers[0]!.cancel();
    });
    await world.act(() => readers.slice(1).map((reader) => reader.more()));
    await say(world, 'red', 3);
    expect(readers.map(({ numbers }) => numbers)).toEqual([[], [1, 2, 3], [1, 2, 3]]);
  });

  it('hides what came before the position that the method chose, though the relay has it', async () => {
    using world = await worldOf(SEED, ['host', 'web']);
    await crowd(world, 2, 'all', ['red']);
    await crowd(world, 1, 'all', ['red'], { wants: 0 });
    await say(world, 'red', 5);
    await world.call('join', ['red', 'eve']);
    await say(world, 'red', 2);
    const readers: Reader[] = [];
    for (const options of [{}, { from: '0' }, { from: '2' }, { from: '2@other' }, { from: '99' }])
      readers.push(await world.read('sinceJoin', ['red', 'eve'], options));
    const fresh = await world.read('fresh', ['red'], { from: '1' });
    await say(world, 'red', 1);
    for (const { numbers } of readers) expect(numbers).toEqual([6, 7, 8]);
    expect(fresh.numbers).toEqual([8]);
  });

  it('does not wait for a slow reader, which learns what the feed has dropped', async () => {
    using world = await worldOf(SEED, ['host', 'web'], 20);
    const fast = await crowd(world, 2, 'all', ['red']);
    const slow = await world.read('all', ['red'], { wants: 2 });
    for (let round = 0; round < 5; round += 1) await say(world, 'red', 10, 10_000);
    for (const reader of fast) expect([reader.numbers, reader.progress.missed]).toEqual([range(1, 50), 0]);
    expect(slow.numbers).toEqual([1, 2]);
    await world.act(() => slow.more());
    await world.cluster.advance(500);
    const first = slow.numbers[2]!;
    expect(first).toBeGreaterThan(3);
    expect(first).toBeLessThanOrEqual(31);
    expect([slow.numbers, slow.progress.missed]).toEqual([[1, 2, ...range(first, 50)], first - 3]);
  });

  it('checks the rights of each reader after a move, and disconnects only one', async () => {
    using world = await worldOf(SEED, ['host', 'web']);
    const readers = await crowd(world, 4, 'all', ['red']);
    await say(world, 'red', 1);
    world.banned.add('u2');
    await world.call('restart').catch(() => {});
    await say(world, 'red', 1);
    await world.cluster.as('web', () => world.servings.web!.disconnect('u1'));
    await say(world, 'red', 1);
    expect(readers.map(({ numbers, end }) => [numbers, end])).toEqual([
      [[1, 2], 'closed'],
      [[1], 'forbidden'],
      [[1, 2, 3], undefined],
      [[1, 2, 3], undefined],
    ]);
  });

  it.each([[['host', 'web']], [['webhost']]])(
    'ends where its signal or its key ends, on %s',
    async (names) => {
      using world = await worldOf(SEED, names);
      const readers = await crowd(world, 4, 'untilKick', ['red']);
      await say(world, 'red', 1);
      await world.call('kick', ['u3']);
      await world.cluster.advance(100);
      await world.call('say', ['red', 3]);
      await world.call('remove');
      await world.cluster.advance(500);
      const all = range(1, 5);
      expect(readers.map(({ numbers }) => numbers)).toEqual([all, all, [1], all]);
      for (const { end } of readers) expect(end).toBe('done');
    },
  );

  it.each([0, 40_000])('gives the last events, of %i bytes, before its key is removed', async (load) => {
    using world = await worldOf(SEED, ['host', 'web']);
    const readers = await crowd(world, 3, 'all', ['red']);
    await say(world, 'red', 2);
    await world.call('sayAndRemove', [load]);
    await world.cluster.advance(500);
    for (const { numbers, end } of readers) expect([numbers, end]).toEqual([range(1, 5), 'done']);
  });

  it.each([1, 5])(
    'gives the %i events before a kick and no later one, if all arrive at once',
    async (count) => {
      using world = await worldOf(SEED, ['host', 'web']);
      const { cluster } = world;
      const readers = await crowd(world, 3, 'untilKick', ['red']);
      await say(world, 'red', 1);
      // In a large room, each event fills a turn, and the relay lets the other processes go first.
      vi.spyOn(runtimeOf(world.nodes.web!).processes.scheduler, 'spend').mockReturnValue(count > 1);
      cluster.pause('web');
      await cluster.as('host', async () => {
        const room = world.nodes.host!.client(world.actors.room('tea'));
        for (let at = 0; at < count; at += 1) await room.say('red', 1);
        await room.kick('u3');
      });
      await cluster.advance(100);
      cluster.resume('web');
      await cluster.advance(100);
      expect(readers.map(({ numbers, end }) => [numbers, end])).toEqual([
        [range(1, count + 2), undefined],
        [range(1, count + 2), undefined],
        [range(1, count + 1), 'done'],
      ]);
    },
  );

  it.each([1, 3])('skips and counts events that cannot be sent, with %i readers', async (count) => {
    using world = await worldOf(SEED, ['host', 'web']);
    const readers = await crowd(world, count, 'all', [], { actor: 'hall' });
    for (const load of [0, 'code', 0, 'deep', 0, 'code']) await world.call('say', ['', 1, load], 'hall');
    readers.push(await world.read('all', [], { actor: 'hall' }));
    await world.cluster.advance(500);
    for (const { numbers, missedAt, progress, end } of readers)
      expect([numbers, missedAt, progress.missed, end]).toEqual([[1, 3, 5], [0, 1, 2], 3, undefined]);
    expect(world.log.filter((line) => line.includes('browsers miss an item'))).toHaveLength(2);
  });
});

describe('a list of users', () => {
  it('travels as changes', async () => {
    using world = await worldOf(SEED, ['host', 'web']);
    const [reader] = await crowd(world, 12, 'people', [1_000]);
    const late = await world.read('people', [1_000], { user: 'late' });
    await world.cluster.advance(500);
    const before = [bytesFromHost(world), reader!.bytes] as const;
    await world.read('people', [1_000], { user: 'new' });
    await world.cluster.advance(500);
    expect(bytesFromHost(world) - before[0]).toBeLessThan(2_000);
    expect(reader!.bytes - before[1]).toBeLessThan(1_200);
    const list = await world.call('list');
    expect(list).toHaveLength(14);
    expect([reader!.list, late.list]).toEqual([list, list]);
  });

  it.each([
    ['hall', 'code'],
    ['hall', 'deep'],
    ['room', 'code'],
    ['room', 'deep'],
  ] as const)('of a %s leaves out a user with %s, who cannot be sent', async (actor, load) => {
    using world = await worldOf(SEED, ['host', 'web']);
    const readers = await crowd(world, 2, 'people', [], { actor });
    await world.read('people', [load], { actor, user: 'eve' });
    readers.push(await world.read('people', [], { actor, user: 'late' }));
    await world.cluster.advance(500);
    for (const { list, progress, end } of readers)
      expect([list, progress.missed, end]).toEqual([['u1', 'u2', 'late'], 1, undefined]);
  });

  it('stays right in a large room where many come and go, for slow readers too', {
    tags: 'slow',
  }, async () => {
    using world = await worldOf(SEED, ['host', 'web']);
    const slow = await crowd(world, 2, 'people', [], { user: 'tabs', wants: 1 });
    let seen: unknown;
    await world.act(() => {
      const room = connect<World['actors']>('ws://web.sim/live?ada', { WebSocket }).room('tea');
      (async () => {
        for await (seen of room.people());
      })().catch(() => {});
    });
    const readers = await crowd(world, 20, 'people', []);
    const dice = new Dice(SEED);
    for (let step = 0; step < 100; step += 1) {
      const [gone] = readers.splice(dice.roll(readers.length), 1);
      await world.act(() => {
        gone!.socket.terminate();
        if (step % 30 === 0) slow[0]!.more(1);
      });
      readers.push(await world.read('people', [], { user: `u${dice.roll(200)}` }));
    }
    await world.cluster.advance(500);
    await world.act(() => slow.map((reader) => reader.more()));
    await world.cluster.advance(500);
    const list = await world.call('list');
    for (const reader of [...slow, ...readers]) expect(reader.list).toEqual(list);
    expect(seen).toEqual(list);
    expect(slow[1]!.items).toHaveLength(2);
  });

  it('keeps a slow reader after a move', async () => {
    using world = await worldOf(SEED, ['host', 'web']);
    const slow = await world.read('people', [], { user: 'slow', wants: 1 });
    const [fast] = await crowd(world, 1, 'people', []);
    await world.read('people', [], { user: 'never reads', wants: 0 });
    await world.call('restart').catch(() => {});
    await world.cluster.advance(2_000);
    expect([slow.items, fast!.list.toSorted()]).toEqual([[['slow']], ['slow', 'u1']]);
  });
});

interface Follower {
  readonly reader: Reader;
  readonly user: string;
  /** Undefined for a list of users. */
  readonly feed?: 'red' | 'blue';
  /** The number of the last event that it must not get. */
  readonly floor: number;
}

async function play(seed: number): Promise<void> {
  const dice = new Dice(seed);
  const keep = dice.pick([5, 100, 10_000, 10_000]);
  const isLocal = dice.roll(4) === 0;
  const names = isLocal ? ['webhost', 'web'] : ['host1', 'host2', 'web', 'web2'];
  const joins = vi.spyOn(Relay.prototype, 'join');
  const closes = vi.spyOn(Relay.prototype as unknown as { close(): void }, 'close');
  onTestFinished(() => void vi.restoreAllMocks());
  for (const spy of [joins, closes]) spy.mockClear();
  using world = await worldOf(seed, names, keep);
  const { cluster, nodes, act } = world;
  const webs = names.filter((name) => name.startsWith('web'));
  const ask = async (method: string, ...args: unknown[]): Promise<unknown> => {
    for (let tries = 0; ; tries += 1)
      try {
        return await world.call(method, args);
      } catch (error) {
        if (tries === 20) throw error;
        await cluster.advance(500);
      }
  };
  const processes = (): number => names.reduce((sum, name) => sum + nodes[name]!.inspect().processes, 0);
  await ask('counts');
  const processesBefore = processes();
  const followers: Follower[] = [];
  const open = (): Follower[] => followers.filter(({ reader }) => reader.end === undefined);
  const unsendable = { red: new Set<number>(), blue: new Set<number>() };
  const countOf = async (feed: 'red' | 'blue') => ((await ask('counts')) as Record<string, number>)[feed]!;

  const follow = async (): Promise<void> => {
    const user = `u${'x'.repeat(dice.roll(8))}`;
    const options = { user, at: dice.pick([webs[0]!, ...webs]) };
    const feed = dice.pick(['red', 'red', 'blue'] as const);
    const method = dice.pick(['all', 'fresh', 'sinceJoin', 'people', 'people']);
    const id = String(followers.length);
    const floor = method === 'all' ? 0 : ((await ask('join', feed, id)) as number);
    const wants = dice.pick([undefined, undefined, 1, 5]);
    const reader = await world.read(method, method === 'people' ? [] : [feed, id], { ...options, wants });
    // The first call may meet a fault.
    if (reader.end === undefined)
      followers.push({ reader, user, floor, ...(method !== 'people' && { feed }) });
  };
  const push = async (): Promise<void> => {
    const feed = dice.pick(['red', 'red', 'blue'] as const);
    const [count, load] = dice.pick([
      [1, 0],
      [1, 0],
      [3, 0],
      [90, 0],
      [4, 40_000],
      [2, 'deep'],
    ] as const);
    const before = await countOf(feed);
    await world.call('say', [feed, count, load]).catch(() => {});
    if (load === 'deep') for (const n of range(before + 1, await countOf(feed))) unsendable[feed].add(n);
  };
  const withOne = (run: (reader: Reader) => void) => async (): Promise<void> => {
    if (open().length > 0) await act(() => run(dice.pick(open()).reader));
  };
  const fault = async (): Promise<void> => {
    const kind = isLocal ? 'restart' : dice.pick(['restart', 'crash', 'drain', 'reset']);
    await ask('counts');
    const host = await world.host();
    if (kind === 'restart') await world.call('restart').catch(() => {});
    else if (kind === 'reset') cluster.reset(host, dice.pick(webs));
    else {
      if (kind === 'crash') cluster.crash(host, { silently: false });
      else await cluster.stop(host);
      await world.start(host);
    }
  };
  const steps = [
    ...[follow, follow, follow, follow, push, push, push, push, push],
    ...[1, 3, 70].map((count) => withOne((reader) => reader.more(Math.min(count, 150 - reader.wanted)))),
    withOne((reader) => reader.cancel()),
    withOne((reader) => {
      reader.end = 'cancelled';
      reader.socket.terminate();
    }),
    withOne((reader) => reader.socket.pause()),
    withOne((reader) => reader.socket.resume()),
    () => (dice.roll(2) === 0 ? fault() : push()),
  ];
  for (let step = 0; step < 70; step += 1) {
    await dice.pick(steps)();
    await cluster.advance(dice.pick([0, 0, 0, 1, 3, 60]));
  }
  await act(() => {
    for (const { reader } of open()) {
      reader.socket.resume();
      reader.more();
    }
  });
  await cluster.advance(12_000);

  const list = (await ask('list')) as string[];
  const present = open().flatMap(({ feed, user }) => (feed === undefined ? [user] : []));
  expect(list.toSorted()).toEqual([...new Set(present)].sort());
  for (const { reader, user, feed, floor } of followers) {
    expect([undefined, 'cancelled']).toContain(reader.end);
    if (feed === undefined) {
      for (const users of reader.items as string[][]) {
        expect(users).toContain(user);
        expect(new Set(users).size).toBe(users.length);
      }
      if (reader.end === undefined) expect(reader.list).toEqual(list);
      continue;
    }
    const { numbers, missedAt, progress } = reader;
    expect((reader.items as Event[]).filter((event) => event.feed !== feed)).toEqual([]);
    // Each event after the floor has either come once and in order, or was counted.
    expect(numbers).toEqual(missedAt.map((missed, at) => floor + at + missed + 1));
    expect(missedAt).toEqual(missedAt.toSorted((a, b) => a - b));
    if (reader.end !== undefined) continue;
    const last = await countOf(feed);
    expect(floor + numbers.length + progress.missed).toBe(last);
    const kept = Math.max(floor, last - keep);
    expect(numbers.filter((n) => n > kept)).toEqual(
      range(kept + 1, last).filter((n) => !unsendable[feed].has(n)),
    );
  }

  await act(() => followers.map(({ reader }) => reader.socket.terminate()));
  await cluster.advance(6_000);
  expect(processes()).toBeLessThanOrEqual(processesBefore);
  for (const relay of new Set(joins.mock.contexts))
    expect(closes.mock.contexts.filter((closed) => closed === relay).length).toBe(1);
}

const seeds = seedsFor(30, [83319038]);

it(
  'readers see what the host has, whatever they and the nodes do',
  { tags: 'slow', timeout: timeoutFor(seeds) },
  () => overSeeds(seeds, play),
);
