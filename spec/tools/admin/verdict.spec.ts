import { describe, expect, it } from 'vitest';
import { entity, gossip, limiter, memory, type Node } from '../../../src/index.ts';
import type { SimNodeOptions } from '../../../src/testing/index.ts';
import { ClusterWatch } from '../../../src/tools/admin/dashboard/cluster-watch.ts';
import { EntityQuestions } from '../../../src/tools/admin/dashboard/entity-questions.ts';
import type { Snapshot } from '../../../src/tools/admin/dashboard/messages.ts';
import { AbsentNodes } from '../../../src/tools/doctor/absent.ts';
import { Inspector } from '../../../src/tools/inspect/index.ts';
import { jsonStorage } from '../../durable/storage/storage-backends.ts';
import { openCluster } from '../../support/simulated.ts';

const [A, B, C, D] = ['a@a.sim', 'b@b.sim', 'c@c.sim', 'd@d.sim'] as const;
const TOOL = 'tool@t.sim';
const MINUTE = 60_000;

async function shop(options: SimNodeOptions = {}, names: readonly string[] = [A, B, C]) {
  const cluster = openCluster({ seed: 1 });
  const drained = new Set<string>();
  const join = async (name: string): Promise<Node> => {
    const others = cluster.nodes().filter((one) => one.name !== TOOL && !drained.has(one.name));
    const node = await cluster.start(name, options);
    for (const other of others) await cluster.run(node.connect(other.name));
    return node;
  };
  for (const name of names) await join(name);
  await cluster.advance(2_000);
  /** The dashboard of `node`. If `peer` is another node, that of the command line. */
  const dashboard = (node: Node, peer = node.name) => {
    const inspector = new Inspector(node, 5_000);
    const watch = new ClusterWatch({
      inspector,
      clock: cluster.clock,
      peer,
      isAlwaysOn: false,
      failed: (message) => expect.fail(message),
      findAbsent: async (nodes) => new AbsentNodes(node).found(nodes),
    });
    const questions = new EntityQuestions(inspector, () => watch.members());
    const snapshots: Snapshot[] = [];
    const look = async (ms = 3_000) => {
      await cluster.advance(ms);
      const { problems, left = [], nodes } = snapshots.at(-1)!;
      return {
        problems,
        titles: problems.map(({ title }) => title),
        left: left.map(({ name, cause }) => `${name} ${cause}`),
        nodes: nodes.map(({ name }) => name),
      };
    };
    const close = watch.listen((text) => snapshots.push(JSON.parse(text)));
    return {
      look,
      close,
      snapshots,
      entities: async () => watch.withPast(await cluster.run(questions.list())),
    };
  };
  /** What a person sees who opens the dashboard of this node now. */
  const open = async (name: string = A) => {
    const { look, close } = dashboard(cluster.node(name));
    return await look().finally(close);
  };
  const tool = async (peer: string) =>
    dashboard(await cluster.start(TOOL, { hidden: true, discovery: {} }), peer);
  const kill = (name: string): void => cluster.crash(name, { silently: false });
  const drain = (name: string, ms = 10_000) => {
    drained.add(name);
    return cluster.run(cluster.node(name).stop({ drain: ms }));
  };
  return { cluster, join, dashboard, open, tool, kill, drain };
}

describe('the verdict on nodes that have left', () => {
  it('names a killed node for an hour, and lists it for longer', async () => {
    const { cluster, open, kill } = await shop();
    kill(C);
    await cluster.advance(55 * MINUTE);
    expect(await open()).toMatchObject({ titles: [`${C} is lost`], left: [`${C} lost`], nodes: [A, B] });
    await cluster.advance(5 * MINUTE);
    expect(await open()).toMatchObject({ titles: [], left: [`${C} lost`] });
  });

  it.for(['is back', 'stays away'])('explains permits for a minute if a killed node %s', async (fate) => {
    const { cluster, dashboard, join, kill } = await shop();
    const { look, snapshots } = dashboard(cluster.node(A));
    const isExplained = (ms: number) => look(ms).then(() => snapshots.at(-1)!.hasFreshLoss);
    expect(await isExplained(3_000)).toBe(false);
    kill(C);
    await cluster.advance(500);
    if (fate === 'is back') await join(C);
    expect([await isExplained(5_000), await isExplained(MINUTE)]).toEqual([true, false]);
  });

  it('is green after a drain and after a plain stop, and tells them apart for ten minutes', async () => {
    const { cluster, open, drain } = await shop();
    await drain(B);
    await cluster.run(cluster.node(C).stop());
    expect(await open()).toMatchObject({ titles: [], left: [`${C} stopped`, `${B} drained`] });
    await cluster.advance(10 * MINUTE);
    expect(await open()).toMatchObject({ left: [] });
  });

  it('stays green while gossip still tries to reach a drained node', async () => {
    const { cluster, dashboard, drain } = await shop({ discovery: gossip() });
    const page = dashboard(cluster.node(A));
    await page.look();
    await drain(B);
    expect(await page.look(5_000)).toMatchObject({ titles: [], left: [`${B} drained`] });
  });

  it('stays green while a node drains', async () => {
    const { promise, resolve } = Promise.withResolvers<void>();
    const Slow = entity('slow', () => ({ work: () => promise }));
    const { cluster, join, dashboard, open } = await shop({ entities: [Slow] }, [B]);
    const worked = cluster.node(B).client(Slow('1'), { timeout: MINUTE }).work();
    await cluster.advance(100);
    await join(A);
    const page = dashboard(cluster.node(A));
    const stopped = cluster.node(B).stop({ drain: MINUTE });
    expect(await page.look(5_000)).toMatchObject({ titles: [], nodes: [A, B] });
    resolve();
    await cluster.run(Promise.all([worked, stopped]));
    expect(await open()).toMatchObject({ left: [`${B} drained`] });
  });

  it.for([A, B])('sees a drain end in time although %s keeps asking the node', async (asker) => {
    const { cluster, open, drain } = await shop({}, [A, B]);
    // Each of these questions takes half a second.
    const ask = () =>
      void cluster
        .node(asker)
        .rpc(B, 'beamish', 'links', [])
        .then(ask, () => {});
    ask();
    await cluster.advance(250);
    ask();
    await drain(B);
    expect(await open()).toMatchObject({ left: [`${B} drained`] });
  });

  it('says that a drain has run out of time', async () => {
    const Slow = entity('slow', () => ({ hang: () => new Promise<void>(() => {}) }));
    const { cluster, join, open, drain } = await shop({ entities: [Slow] }, [B]);
    void cluster
      .node(B)
      .call(Slow('1'), 'hang')
      .catch(() => {});
    await cluster.advance(100);
    await join(A);
    await drain(B, 500);
    expect(await open()).toMatchObject({ left: [`${B} overdue`] });
  });

  it('says that a frozen node does not answer, and after its connections have ended that it is lost', async () => {
    const { cluster, open, dashboard } = await shop();
    const page = dashboard(cluster.node(A));
    await page.look();
    cluster.pause(C);
    expect(await page.look(8_000)).toMatchObject({ titles: [`${C} does not answer`], left: [] });
    page.close();
    await cluster.advance(2 * MINUTE);
    expect(await open(B)).toMatchObject({ titles: [`${C} is lost`], left: [`${C} silent`] });
  });

  it('forgets the loss of a node that is back, and no other loss', async () => {
    const { cluster, join, open, kill } = await shop();
    for (const name of [B, C]) {
      kill(name);
      await cluster.advance(1_000);
    }
    await join(B);
    expect((await open()).titles).toEqual([`${C} is lost`]);
    await join(C);
    expect(await open()).toMatchObject({ titles: [], left: [], nodes: [A, B, C] });
  });

  it('lets one new node replace one lost node, also if another is drained later', async () => {
    const { cluster, join, open, kill, drain } = await shop();
    for (const name of [B, C]) {
      kill(name);
      await cluster.advance(1_000);
    }
    await join(D);
    expect((await open()).titles).toEqual([`${B} is lost`]);
    await join('e@e.sim');
    await drain(D);
    expect(await open()).toMatchObject({ titles: [], left: [`${C} lost`, `${B} lost`, `${D} drained`] });
  });

  it('is green after a rolling deploy with new names, seen from the command line', async () => {
    const { join, tool, drain } = await shop();
    const page = await tool(A);
    await page.look();
    for (const [index, old] of [A, B, C].entries()) {
      await join(`new-${index}@n${index}.sim`);
      await page.look();
      await drain(old);
    }
    expect(await page.look()).toMatchObject({
      titles: [],
      left: [`${C} drained`, `${B} drained`, `${A} drained`],
      nodes: ['new-0@n0.sim', 'new-1@n1.sim', 'new-2@n2.sim'],
    });
  });

  it('is the same in a command that starts after the loss, and outlasts the node that it was given', async () => {
    const { cluster, tool, kill } = await shop();
    kill(C);
    await cluster.advance(MINUTE);
    const page = await tool(A);
    expect((await page.look()).titles).toEqual([`${C} is lost`]);
    kill(A);
    expect(await page.look(5_000)).toMatchObject({ titles: [`${A} is lost`, `${C} is lost`], nodes: [B] });
    expect((await page.entities()).problem).toBe(undefined);
    kill(B);
    expect((await page.look(8_000)).titles).toContain(`${B} does not answer`);
  });

  it('ignores hidden nodes', async () => {
    const { cluster, open, kill } = await shop();
    const hidden = await cluster.start(TOOL, { hidden: true, discovery: {} });
    await cluster.run(hidden.connect(A));
    kill(hidden.name);
    expect(await open()).toMatchObject({ titles: [], left: [] });
  });
});

it('the moves name the lost node, and stay when their target is drained', async () => {
  const Room = entity('room', (self) => ({ where: () => self.node }));
  const { cluster, dashboard, kill, drain } = await shop({ entities: [Room] });
  await cluster.advance(20_000);
  const keys = Array.from({ length: 30 }, (_, index) => String(index));
  const places = await cluster.run(Promise.all(keys.map((key) => cluster.node(A).call(Room(key), 'where'))));
  const { shards } = cluster.node(C).inspect().entities.hosted.room!;
  const page = dashboard(cluster.node(A));
  kill(C);
  await page.look(20_000);
  await drain(B);
  await page.look();
  const { moves, left } = await page.entities();
  const lost = moves.filter(({ from }) => from === undefined);
  expect(lost.map(({ lostNode, to }) => `${lostNode} ${to}`).sort()).toEqual([`${C} ${A}`, `${C} ${B}`]);
  expect(lost[0]!.shards + lost[1]!.shards).toBe(shards);
  const runningKeys = places.filter((node) => node === B).length;
  expect(moves[0]).toMatchObject({ from: B, to: A, shards: 512, runningKeys });
  expect(left).toMatchObject([
    { name: B, cause: 'drained' },
    { name: C, cause: 'lost' },
  ]);
});

it('a move from a lost node counts each key with stored work once', async () => {
  const Room = entity('room', { state: {} }, (self) => {
    const clean = self.task('clean', ({ step }) => step('clean', () => new Promise(() => {})));
    return { where: () => self.node, clean: () => void clean.start() };
  });
  const { cluster, kill } = await shop({ entities: [Room], storage: jsonStorage() }, [A, B]);
  await cluster.advance(20_000);
  const room = (key: string) => cluster.node(A).client(Room(key));
  const lost = [];
  for (let index = 0; index < 20; index += 1)
    if ((await cluster.run(room(`r${index}`).where())) === B) lost.push(`r${index}`);
  const [idle, ...busy] = lost;
  for (const key of busy) await cluster.run(room(key).clean());
  kill(B);
  await cluster.advance(30_000);
  await cluster.run(room(idle!).clean());
  await cluster.advance(3 * MINUTE);
  const move = cluster
    .node(A)
    .inspect()
    .entities.moves.find(({ lostNode }) => lostNode === B)!;
  expect(busy.length).toBeGreaterThan(3);
  expect(move.runningKeys).toBe(busy.length);
  expect(busy).toEqual(expect.arrayContaining([...move.someKeys]));
});

describe('the verdict on work that waits', () => {
  const Quota = limiter('quota', { concurrency: 1 });
  let finish = (): void => {};
  const hang = () => new Promise<void>(() => {});
  const Job = entity('job', { state: {} }, (self) => {
    const tasks = {
      limited: self.task('limited', ({ step }) => step('send', hang, { limiter: Quota('acme') })),
      scarce: self.task('scarce', ({ step }) => step('send', hang), { perNode: 1 }),
      brisk: self.task(
        'brisk',
        ({ step }) =>
          step(
            'send',
            () =>
              new Promise<void>((done) => {
                finish = done;
              }),
          ),
        { perNode: 1 },
      ),
      sleepy: self.task('sleepy', ({ sleep }) => sleep('rest', 30 * 24 * 60 * MINUTE)),
    };
    return { start: (task: keyof typeof tasks) => void tasks[task].start() };
  });

  async function jobs(names: readonly string[] = [A]) {
    const storage = memory();
    const made = await shop({ entities: [Job, Quota], storage }, names);
    const node = made.cluster.node(A);
    let keys = 0;
    const add = async (task: 'limited' | 'scarce' | 'brisk' | 'sleepy', count: number) => {
      for (let i = 0; i < count; i++) await made.cluster.run(node.client(Job(String(keys++))).start(task));
    };
    return { ...made, add, storage, quota: node.client(Quota('acme')) };
  }

  it('names a paused limiter only while steps wait for it, and never says that all is well before', async () => {
    const { cluster, open, dashboard, add, quota } = await jobs();
    await cluster.run(quota.pause());
    expect((await open()).titles).toEqual([]);
    await add('limited', 4);
    await cluster.advance(5 * MINUTE);
    const page = dashboard(cluster.node(A));
    expect((await page.look()).problems).toMatchObject([
      { title: 'The limiter quota/acme is paused', text: '4 steps wait until it is resumed.' },
    ]);
    expect(page.snapshots.filter(({ problems, isPartial }) => problems.length === 0 && !isPartial)).toEqual(
      [],
    );
    await cluster.run(quota.resume());
    expect((await page.look()).titles).toEqual([]);
  });

  it('names waits of ten minutes for a permit or a slot, but no sleep', async () => {
    const { cluster, open, add } = await jobs([A, B]);
    await add('limited', 3);
    await add('scarce', 12);
    await add('sleepy', 1);
    await cluster.advance(9 * MINUTE);
    expect((await open()).titles).toEqual([]);
    await cluster.advance(2 * MINUTE);
    expect((await open()).problems.toSorted((a, b) => a.title.localeCompare(b.title))).toMatchObject([
      {
        title: 'Steps wait long for the limiter quota/acme',
        text: expect.stringMatching(/^2 steps wait, the first for at least 11/),
      },
      {
        title: 'The task "scarce" of job waits long for slots',
        text: expect.stringMatching(/^10 keys wait, the first for at least 1[01] minutes/),
        view: { href: '#tasks?entity=job&status=waiting' },
      },
    ]);
  });

  it('is green for a queue that is never empty, as long as it moves', async () => {
    const { cluster, open, add } = await jobs();
    await add('brisk', 4);
    for (let minute = 0; minute < 15; minute++) {
      await add('brisk', 1);
      await cluster.advance(MINUTE);
      finish();
    }
    expect((await open()).titles).toEqual([]);
    await cluster.advance(7 * MINUTE);
    expect((await open()).titles).toEqual(['The task "brisk" of job waits long for slots']);
  });

  it('names overdue work of an entity that no node hosts', async () => {
    const { cluster, open, add, storage } = await jobs();
    await add('scarce', 1);
    await cluster.stop(A);
    await cluster.start(B, { entities: [Quota], storage });
    await cluster.advance(25 * MINUTE);
    expect((await open(B)).titles).toEqual(['No node hosts job']);
  });
});

it('counts the stuck tasks of a lost node again at once, although a slow count is kept', async () => {
  const Job = entity('job', { state: {} }, (self) => {
    const fail = () => Promise.reject(new Error('down'));
    const work = self.task('work', ({ step }) => step('send', fail, { retries: 0 }));
    return { start: () => void work.start() };
  });
  const inner = jsonStorage();
  const pause = () => new Promise((resolve) => setTimeout(resolve, 900));
  const storage: typeof inner = { ...inner, keys: (...args) => pause().then(() => inner.keys(...args)) };
  const { cluster, dashboard, kill } = await shop({ entities: [Job], storage });
  for (let key = 0; key < 12; key++)
    await cluster.run(
      cluster
        .node(A)
        .client(Job(`${key}`))
        .start(),
    );
  const page = dashboard(cluster.node(A));
  expect((await page.look(10_000)).titles).toEqual(['12 tasks of job are stuck']);
  kill(C);
  expect((await page.look(20_000)).titles).toEqual([`${C} is lost`, '12 tasks of job are stuck']);
});

it('the first snapshots have no traffic, and are partial until each node was asked about its tasks', async () => {
  const { cluster, dashboard } = await shop();
  const page = dashboard(cluster.node(A));
  cluster.link([A], [B], { latencyMs: 400 });
  await page.look(10_000);
  const [first, last] = [page.snapshots[0]!, page.snapshots.at(-1)!];
  expect(first.isPartial).toBe(true);
  expect(first.nodes[1]).not.toHaveProperty('bytesPerSecond');
  expect(last).toMatchObject({ isPartial: false, nodes: [{}, { bytesPerSecond: expect.any(Number) }, {}] });
});
