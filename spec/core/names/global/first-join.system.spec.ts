import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { actor, child, global, gossip, hosts, type Node, supervisor } from '../../../../src/index.ts';
import { SimCluster, type SimNodeOptions } from '../../../../src/testing/index.ts';
import { startEach } from '../../../support/simulated.ts';
import { slowExcept } from '../../../support/slow.ts';

const [A, B, C] = ['a@a.sim', 'b@b.sim', 'c@c.sim'] as const;
const List = actor('list', () => {
  const items: unknown[] = [];
  return { add: (item: unknown) => items.push(item), read: () => items };
});

let cluster: SimCluster;
let warnings: string[];
beforeEach(() => {
  cluster = new SimCluster({ seed: 1, latencyMs: 5 });
  warnings = [];
});
afterEach(() => cluster.dispose());

const gossiping = (name: string): SimNodeOptions => ({
  discovery: gossip({ secret: 'sim' }),
  log: { debug() {}, info() {}, error() {}, warn: (line: string) => warnings.push(`${name} ${line}`) },
});

/** Starts a node that has the name `list` and the lock `migration`. */
async function holder(name: string, options?: SimNodeOptions): Promise<Node> {
  const node = await cluster.start(name, { ...gossiping(name), ...options });
  await cluster.run(node.global.register('list', node.spawn(List)));
  await cluster.run(node.global.setLock('migration'));
  return node;
}

type Limits = { timeout?: number; signal?: AbortSignal };
const CHANGES = {
  register: (node: Node, limits: Limits): Promise<unknown> =>
    node.global.register('new', node.spawn(List), limits),
  trans: (node: Node, limits: Limits): Promise<unknown> => node.global.trans('new', () => {}, limits),
};
const WAITS = Object.entries({
  ...CHANGES,
  call: (node: Node, limits: Limits): Promise<unknown> => node.client(List, global('list'), limits).add(1),
});

describe('a starting node', () => {
  it('gets neither a taken name nor a held lock', async () => {
    await holder(B);
    const a = await cluster.start(A, gossiping(A));
    const named = a.global.register('list', a.spawn(List), { ifTaken: 'false' });
    const locked = a.global.setLock('migration', { retries: 0 });
    expect(await cluster.run(Promise.all([named, locked]))).toEqual([false, false]);
  });

  it('frees a name that it does not know yet', async () => {
    const b = await holder(B);
    expect(await cluster.run((await cluster.start(A, gossiping(A))).global.unregister('list'))).toBe(true);
    expect(b.global.registered()).toEqual([]);
  });

  it('delivers calls to a name in order, with the arguments as they were, but not those that have timed out', async () => {
    await holder(B);
    const a = await cluster.start(A, gossiping(A));
    const list = a.client(List, global('list'));
    const late = a
      .client(List, global('list'), { timeout: 1 })
      .add('late')
      .catch((error: unknown) => error);
    const item = { count: 1 };
    void list.add(item);
    item.count = 2;
    const read = a.global.whenRegistered('list').then(() => list.read());
    expect(await cluster.run(read)).toEqual([{ count: 1 }]);
    expect(await late).toMatchObject({ code: 'CallTimeoutError', mayHaveRun: false });
  });

  it('fails a call with noproc if the cluster does not have the name, beside a dead address too', async () => {
    await holder(B);
    cluster.partition([A], [B]);
    const a = await cluster.start(A, { ...gossiping(A), discovery: hosts([B]) });
    await expect(cluster.run(a.call(global('other'), 'read'))).rejects.toThrow('noproc');
  });

  it('lets a call wait for a name that this node itself is about to register', async () => {
    const a = await cluster.start(A, gossiping(A));
    a.spawn(supervisor('top', () => [child(List, [], { name: global('list') })]));
    const other = a.call(global('other'), 'read').catch((error: unknown) => error);
    expect(await cluster.run(a.client(List, global('list')).add('item'))).toBe(1);
    expect(await cluster.run(other)).toMatchObject({ code: 'ExitError' });
  });

  it('passes a child spec to a supervisor whose name it does not know yet', async () => {
    const Top = supervisor('top', () => []);
    const b = await cluster.start(B, { ...gossiping(B), actors: [List] });
    await cluster.run(b.global.register('top', b.spawn(Top)));
    const top = (await cluster.start(A, gossiping(A))).client(Top, global('top'));
    expect(await cluster.run(top.startChild(child(List)))).toMatchObject({ node: B });
  });

  it('waits for nothing without discovery', async () => {
    const a = await cluster.start(A, { ...gossiping(A), discovery: {} });
    for (const change of Object.values(CHANGES)) await cluster.run(change(a, { timeout: 1 }));
    await expect(a.call(global('list'), 'read')).rejects.toThrow('noproc');
  });

  it('does not wait for the names of a node that has none', async () => {
    await cluster.start(B, { ...gossiping(B), registry: false });
    expect(
      await cluster.run(CHANGES.register(await cluster.start(A, gossiping(A)), { timeout: 1_000 })),
    ).toBe(true);
  });

  it.each(WAITS)(
    'ends the wait of %s at its timeout, its signal, and the stop of the node',
    async (_, wait) => {
      const a = await cluster.start(A, gossiping(A));
      await expect(cluster.run(wait(a, { timeout: 100 }))).rejects.toThrow(
        /100 ms: this node is still starting/,
      );
      const controller = new AbortController();
      const aborted = wait(a, { signal: controller.signal });
      controller.abort(new Error('enough'));
      await expect(aborted).rejects.toThrow('enough');
      const stopped = wait(a, {}).catch((error: unknown) => error);
      await cluster.run(a.stop());
      expect(await stopped).toMatchObject({ code: 'ExitError' });
    },
  );

  it.each(WAITS)('names the frozen member that delays its %s', async (_, wait) => {
    await holder(B);
    await cluster.run(CHANGES.trans(await cluster.start(C, gossiping(C)), {}));
    cluster.pause(C);
    await expect(
      cluster.run(wait(await cluster.start(A, gossiping(A)), { timeout: 10_000 })),
    ).rejects.toThrow(C);
  });
});

slowExcept(describe, 0).each([
  ['a port mapper', { secret: 'sim' }],
  ['sealed gossip', { secret: 'sim', seal: 'secretbox' }],
] as const)('a starting node that has found a node through %s, and loses it', (_, options) => {
  /** The discovery of A opens the connection. Returns before the names are exchanged. */
  async function meet(): Promise<Node> {
    await cluster.startEpmd('b.sim');
    await holder(B, { discovery: { passive: { strategy: gossip(options), connect: () => false } } });
    const a = await cluster.start(A, { ...gossiping(A), discovery: gossip(options) });
    await cluster.until(() => a.nodes().includes(B), { withinMs: 5_000 });
    return a;
  }

  it.each([
    ['has stopped', () => cluster.stop(B)],
    ['was killed', () => cluster.crash(B, { silently: false })],
  ])('does not wait for a node that %s', async (_, end) => {
    const a = await meet();
    await end();
    expect(await cluster.run(a.global.setLock('migration', { retries: 0 }))).toBe(true);
    expect(warnings.join()).not.toContain('GLOBAL_JOIN_TIMEOUT');
  });

  it.each([
    ['runs', () => {}],
    ['is frozen', () => cluster.pause(B)],
    ['is cut off', () => cluster.partition(A, B)],
    [
      'is frozen, and has lost its port mapper',
      () => {
        cluster.crashEpmd('b.sim');
        cluster.pause(B);
      },
    ],
  ])('gets neither the name nor the lock of a node that %s', async (_, fault) => {
    const a = await meet();
    cluster.reset(A, B);
    fault();
    const named = a.global.register('list', a.spawn(List), { ifTaken: 'false' });
    const locked = a.global.setLock('migration', { retries: 0 });
    await cluster.advance(30_000);
    cluster.heal();
    if (cluster.isPaused(B)) cluster.resume(B);
    expect(await cluster.run(Promise.all([named, locked]))).toEqual([false, false]);
  });
});

describe('a starting node that loses a connection which the holder has opened', () => {
  /** A finds nobody by itself. Returns before the names are exchanged. */
  async function meet(): Promise<Node> {
    const b = await holder(B, { discovery: {} });
    const a = await cluster.start(A, gossiping(A));
    await cluster.run(b.connect(A));
    await cluster.until(() => a.nodes().includes(B), { withinMs: 5_000 });
    return a;
  }

  it('gets neither the name nor the lock, and goes on when the holder is back', async () => {
    const a = await meet();
    cluster.reset(A, B);
    const named = a.global.register('list', a.spawn(List), { ifTaken: 'false' });
    const locked = a.global.setLock('migration', { retries: 0 });
    await cluster.advance(30_000);
    await cluster.run(cluster.node(B).connect(A));
    expect(await cluster.run(Promise.all([named, locked]))).toEqual([false, false]);
    expect(warnings.join()).not.toContain('GLOBAL_JOIN_TIMEOUT');
  });

  it.each([
    ['has stopped', () => cluster.stop(B)],
    ['was killed', () => cluster.crash(B, { silently: false })],
    ['has disconnected', () => cluster.node(B).disconnect(A)],
    ['it has disconnected', () => cluster.node(A).disconnect(B)],
    [
      'is killed later',
      async () => {
        cluster.reset(A, B);
        await cluster.advance(10_000);
        await cluster.crash(B, { silently: false });
      },
    ],
  ])('does not wait for a holder that %s', async (_, end) => {
    const a = await meet();
    await end();
    expect(await cluster.run(a.global.setLock('migration', { retries: 0 }))).toBe(true);
    expect(warnings.join()).not.toContain('GLOBAL_JOIN_TIMEOUT');
  });

  it('waits netTickTime for a silent holder, because no other node knows its locks', async () => {
    const a = await meet();
    cluster.reset(A, B);
    cluster.crash(B, { silently: true });
    const fromMs = cluster.nowMs;
    expect(await cluster.run(a.global.setLock('migration', { retries: 0 }), { withinMs: 65_000 })).toBe(true);
    expect(cluster.nowMs - fromMs).toBeGreaterThan(60_000);
    expect(warnings.join()).not.toContain('GLOBAL_JOIN_TIMEOUT');
  });
});

describe('a starting node that loses a holder without heartbeats, and cannot find its port', () => {
  /** A node that does not listen is treated as an Erlang node. */
  async function lose() {
    const b = await holder(B, { discovery: {}, listen: false, hidden: false });
    const a = await cluster.start(A, gossiping(A));
    await cluster.run(b.connect(A));
    await cluster.until(() => a.nodes().includes(B), { withinMs: 5_000 });
    cluster.reset(A, B);
    return { b, locked: a.global.setLock('migration', { retries: 0 }) };
  }

  it('does not get the lock', async () => {
    const { b, locked } = await lose();
    await cluster.advance(55_000);
    await cluster.run(b.connect(A));
    expect(await cluster.run(locked)).toBe(false);
  });

  it('goes on alone in the end, and says so', async () => {
    const { locked } = await lose();
    expect(await cluster.run(locked, { withinMs: 95_000 })).toBe(true);
    expect(warnings.join()).toContain('GLOBAL_JOIN_TIMEOUT');
  });
});

it.each([
  ['stops', 100, (name: string) => cluster.stop(name)],
  ['is killed', 200, (name: string) => cluster.crash(name, { silently: false })],
])('a starting node does not wait for a node that has connected first, and %s', async (_, afterMs, end) => {
  // With these seeds, the connection of A arrives before C has dialled A.
  for (const seed of [7, 12, 21]) {
    await cluster.dispose();
    cluster = new SimCluster({ seed, latencyMs: [1, 15] });
    await startEach(cluster, [A, B], (name) => ({ ...gossiping(name), discovery: gossip() }));
    await cluster.advance(5_000);
    const c = await cluster.start(C, { ...gossiping(C), discovery: gossip() });
    await cluster.advance(afterMs);
    await end(A);
    await cluster.run(c.global.setLock('migration', { timeout: 30_000 }));
  }
});

it.each(['trans', 'setLock'])('a starting node finds a draining node that has a lock of %s', async (kind) => {
  const b = await cluster.start(B, gossiping(B));
  let finish!: () => void;
  const work = new Promise<void>((resolve) => {
    finish = resolve;
  });
  const Migrator = actor('migrator', () => ({ run: () => b.global.setLock('migration').then(() => work) }));
  const done =
    kind === 'trans'
      ? b.global.trans('migration', () => work)
      : b.client(Migrator, b.spawn(Migrator), { timeout: 60_000 }).run();
  await cluster.advance(5_000);
  const stopped = b.stop({ drain: 60_000 });
  await cluster.advance(500);
  const a = await cluster.start(A, gossiping(A));
  expect(await cluster.run(a.global.setLock('migration', { retries: 0 }))).toBe(false);
  finish();
  await cluster.run(Promise.all([done, stopped, a.global.setLock('migration')]));
});

it.each(Object.entries(CHANGES))(
  'a late %s names only the frozen node, and works after its return',
  async (_, change) => {
    const [a, , c] = await startEach(cluster, [A, B, C], gossiping);
    await cluster.advance(3_000);
    cluster.pause(B);
    // This node keeps the lock on names while it waits for the frozen node.
    void c.global.register('other', c.spawn(List));
    await cluster.advance(100);
    await expect(cluster.run(change(a, { timeout: 3_000 }))).rejects.toThrow(
      `3000 ms: no answer from ${B}. `,
    );
    cluster.resume(B);
    await cluster.run(change(c, { timeout: 3_000 }));
  },
);

it.each([
  [A, B],
  [B, A],
])('the node of a killed process logs the conflict once if %s connects', async (from, to) => {
  for (const name of [A, B]) await holder(name, { discovery: {} });
  await cluster.run(cluster.node(from).connect(to));
  await cluster.advance(1_000);
  expect(warnings.filter((line) => line.startsWith(B))).toEqual([expect.stringMatching(/is killed .*list/)]);
});
