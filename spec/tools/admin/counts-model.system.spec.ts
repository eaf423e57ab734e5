/** The counts that the page shows equal those of a model, under random jobs, pauses and crashes. */
import { expect, it } from 'vitest';
import { entity, hosts, limiter, memory, ReplyError } from '../../../src/index.ts';
import type { SimNodeOptions } from '../../../src/testing/index.ts';
import { ClusterWatch } from '../../../src/tools/admin/dashboard/cluster-watch.ts';
import { EntityQuestions } from '../../../src/tools/admin/dashboard/entity-questions.ts';
import type { Snapshot, TaskCounts } from '../../../src/tools/admin/dashboard/messages.ts';
import { limiterFacts, otherWorkText, taskFacts } from '../../../src/tools/admin/page/task-numbers.ts';
import { Inspector } from '../../../src/tools/inspect/index.ts';
import { jsonStorage } from '../../durable/storage/storage-backends.ts';
import { randomOf, simulate } from '../../properties/common.ts';
import { overSeeds, seedsFor, timeoutFor } from '../../support/seeds.ts';
import { startEach } from '../../support/simulated.ts';
import { storeOf } from '../recovery-cases.ts';

const NAMES = ['a@a.sim', 'b@b.sim', 'c@c.sim'];
const TOOL = 'tool@t.sim';
const TENANTS = ['acme', 'zeta'];
const KINDS = [...TENANTS, ...TENANTS, 'slot', 'retry', 'sleep', 'child', 'stuck', 'refused send'];
const CONCURRENCY = 2;
const DAY = 86_400_000;
/** After a node has come or gone, keys move and permits expire within this time. */
const RECOVERY_MS = 40_000;
/** The other nodes need this much longer to notice a crash that closes no connection. */
const SILENCE_MS = 60_000;
/** A node keeps a count that was this slow for two minutes, which outlasts a recovery. */
const SLOW_COUNT_MS = 12_000;
/** A change takes effect, the server asks for counts every 3 s, and it sends a snapshot every second. */
const SHOWN_MS = 6_000;
const SEEDS = seedsFor(15);

/** Opens the Tasks view of the dashboard that `node` serves. One watch lives as long as the view. */
function openTasks(cluster, node) {
  const inspector = new Inspector(node, 5_000);
  const failures: string[] = [];
  const watch = new ClusterWatch({
    inspector,
    clock: cluster.clock,
    peer: NAMES[0]!,
    isAlwaysOn: false,
    failed: (message) => failures.push(message),
    findAbsent: async () => [],
  });
  const questions = new EntityQuestions(inspector, () => watch.members());
  let snapshot: Snapshot;
  const close = watch.listen((text) => (snapshot = JSON.parse(text)));
  const read = async () => {
    const { limiters, idle, failed } = await cluster.run(questions.limiters());
    return {
      failures: [...failures, ...failed],
      tasks: snapshot.tasks.map((one) => ({
        Entity: one.entity,
        ...Object.fromEntries(taskFacts(one)),
        other: otherWorkText(one),
      })),
      limiters: [...limiters, ...idle]
        .map((load) => ({ Key: load.key, ...Object.fromEntries(limiterFacts(load)) }))
        .filter(({ Status }) => Status !== 'idle')
        .sort((one, other) => one.Key.localeCompare(other.Key)),
    };
  };
  return { read, [Symbol.dispose]: close };
}

async function countsEqualModel(seed: number): Promise<void> {
  using cluster = simulate(seed, { latencyMs: 1, record: false });
  const random = randomOf(seed, 'counts');
  const pick = <T>(all: readonly T[]): T => all[Math.floor(random.fraction() * all.length)]!;
  /** The model: the kind of each job that has not ended, and the steps whose functions run now. */
  const jobs = new Map<string, string>();
  const steps = new Map<string, { readonly node: string; finish(): void }>();
  const paused = new Set<string>();
  const Quota = limiter('quota', { concurrency: CONCURRENCY });
  const Peer = entity('peer', { state: {} }, (self) => {
    const work = self.task('work', ({ sleep }) => sleep('rest', DAY));
    return { work: () => work.run(), refuse: () => Promise.reject(new ReplyError('no')) };
  });
  const jobOn = (node: string) =>
    entity('job', { state: {} }, (self, key) => {
      const work = ({ signal }) =>
        new Promise<void>((resolve) => {
          const step = { node, finish: () => resolve(void (steps.get(key) === step && steps.delete(key))) };
          steps.set(key, step);
          signal.addEventListener('abort', step.finish);
        });
      const fail = () => Promise.reject(new Error('down'));
      const limited = (tenant: string) =>
        self.task(tenant, ({ step }) => step('work', work, { limiter: Quota(tenant) }));
      const tasks = {
        ...Object.fromEntries(TENANTS.map((tenant) => [tenant, limited(tenant)])),
        slot: self.task('slot', ({ step }) => step('work', work), { perNode: 1 }),
        retry: self.task('retry', ({ step }) => step('work', fail, { backoff: DAY, maxBackoff: DAY })),
        sleep: self.task('sleep', ({ sleep }) => sleep('rest', DAY)),
        child: self.task('child', ({ call }) => call('work', Peer(key)).work()),
        stuck: self.task('stuck', fail),
      };
      return {
        add: (kind: string) => void (tasks[kind] ? tasks[kind].start() : self.outbox(Peer(key)).refuse()),
        cancel: (kind: string) => tasks[kind].cancel(),
      };
    });
  const Job = jobOn('');
  const inner = jsonStorage();
  let isSlow = false;
  const storage: typeof inner = {
    ...inner,
    async keys(...args) {
      if (isSlow) await new Promise((resolve) => setTimeout(resolve, SLOW_COUNT_MS));
      return await inner.keys(...args);
    },
  };
  const optionsOf = (name: string): SimNodeOptions => ({
    entities: [Quota, Peer, jobOn(name)],
    storage,
    discovery: hosts(NAMES),
    log: 'silent',
  });
  await startEach(cluster, NAMES, optionsOf);
  await cluster.advance(20_000);
  // `beamish dashboard` outlives the crash of any node. A node that serves the page itself must not crash.
  const server =
    seed % 2 === 1 ? await cluster.start(TOOL, { hidden: true, discovery: {} }) : cluster.node(NAMES[0]!);
  using page = openTasks(cluster, server);
  await cluster.advance(SHOWN_MS);
  const members = () => cluster.nodes().filter(({ name }) => name !== TOOL);

  const keysOf = (...kinds: string[]) => [...jobs.keys()].filter((key) => kinds.includes(jobs.get(key)!));
  const expected = () => {
    const stuck = keysOf('stuck', 'refused send').length;
    const row = (Entity: string, running: number, waiting: number, stuck: number) =>
      running + waiting + stuck === 0
        ? []
        : [{ Entity, Running: `${running}`, Waiting: `${waiting}`, Stuck: `${stuck}`, other: '' }];
    return {
      failures: [],
      tasks: [
        ...row('job', steps.size, jobs.size - steps.size - stuck, stuck),
        ...row('peer', 0, keysOf('child').length, 0),
      ],
      limiters: TENANTS.filter((tenant) => paused.has(tenant) || keysOf(tenant).length > 0).map((tenant) => ({
        Key: tenant,
        Running: `${keysOf(tenant).filter((key) => steps.has(key)).length}`,
        'Waiting steps': `${keysOf(tenant).filter((key) => !steps.has(key)).length}`,
        'Oldest wait': expect.any(String),
        Status: paused.has(tenant) ? 'paused' : 'active',
      })),
    };
  };
  const client = (address) => pick(members()).client<Record<string, (kind?) => unknown>>(address);
  let made = 0;
  const actions = {
    async add() {
      const kind = pick(KINDS);
      for (let left = pick([1, 2, 5]); left > 0; left -= 1) {
        jobs.set(`${++made}`, kind);
        await cluster.run(client(Job(`${made}`)).add!(kind));
      }
      // The requests of the new runs are still in their outboxes. The watch rarely asks in this moment.
      const ask = (node) => node.rpc(node.name, 'beamish', 'taskCounts', []);
      const counts: TaskCounts[] = (await cluster.run(Promise.all(members().map(ask)))).flat();
      const active = counts
        .filter(({ entity }) => entity === 'job')
        .reduce((sum, { running, waiting }) => sum + running + waiting, 0);
      expect(active).toBeLessThanOrEqual(jobs.size - keysOf('refused send').length);
    },
    async pauseOrResume() {
      const tenant = pick(TENANTS);
      const method = paused.delete(tenant) || !paused.add(tenant) ? 'resume' : 'pause';
      await cluster.run(client(Quota(tenant))[method]!());
    },
    finish() {
      const key = pick([...steps.keys()]);
      jobs.delete(key);
      steps.get(key)?.finish();
    },
    async cancel() {
      const key = pick(keysOf('retry', 'sleep', 'child'));
      if (key !== undefined) await cluster.run(client(Job(key)).cancel!(jobs.get(key)));
      jobs.delete(key);
    },
    async crashOrRestart() {
      const down = NAMES.find((name) => !cluster.isRunning(name));
      if (down) return await cluster.start(down, optionsOf(down)).then(() => cluster.advance(RECOVERY_MS));
      // The survivors keep their slow counts, which lack the keys that they take over.
      isSlow = true;
      await cluster.advance(SHOWN_MS + SLOW_COUNT_MS);
      isSlow = false;
      const name = pick(NAMES.filter((one) => one !== server.name));
      const silently = pick([true, false, false]);
      cluster.crash(name, { silently });
      for (const [key, { node }] of steps) if (node === name) steps.delete(key);
      await cluster.advance(RECOVERY_MS + (silently ? SILENCE_MS : 0));
    },
  };
  const story: string[] = [];
  for (let turn = 0; turn < 16; turn += 1) {
    story.push(pick(['add', 'add', ...Object.keys(actions)]));
    await actions[story.at(-1)!]();
    await cluster.advance(SHOWN_MS);
    expect(await page.read(), story.join(', ')).toEqual(expected());
    for (const tenant of TENANTS.filter((one) => !paused.has(one))) {
      const keys = keysOf(tenant);
      const running = keys.filter((key) => steps.has(key));
      expect(running, story.join(', ')).toHaveLength(Math.min(CONCURRENCY, keys.length));
    }
  }
}

it('the counts of the page equal those of a model', { timeout: timeoutFor(SEEDS) }, () =>
  overSeeds(SEEDS, countsEqualModel),
);

it('40 jobs for a paused limiter only wait, even while their requests are in their outboxes', async () => {
  using cluster = simulate(1);
  const { Mail, Mails, entities } = storeOf();
  const node = await cluster.start(NAMES[0]!, { entities, storage: memory() });
  await cluster.run(node.client(Mails('acme')).pause());
  for (let key = 0; key < 40; key += 1) await cluster.run(node.client(Mail(`${key}`)).send('acme'));
  await cluster.advance(100);
  expect(await cluster.run(node.rpc(node.name, 'beamish', 'taskCounts', []))).toContainEqual({
    entity: 'mail',
    running: 0,
    waiting: 40,
    stuck: 0,
  });
});

it('a send counts as failing also while its retry is under way', async () => {
  using cluster = simulate(1);
  let attempts = 0;
  const Peer = entity('peer', { state: {} }, () => ({
    note: () => (++attempts === 1 ? Promise.reject(new Error('down')) : new Promise<void>(() => {})),
  }));
  const Job = entity('job', { state: {} }, (self) => ({ send: () => self.outbox(Peer('1')).note() }));
  const node = await cluster.start(NAMES[0]!, { entities: [Job, Peer], storage: memory(), log: 'silent' });
  await cluster.run(node.client(Job('1')).send());
  while (attempts < 2) await cluster.advance(100);
  expect(await cluster.run(node.rpc(node.name, 'beamish', 'taskCounts', []))).toContainEqual({
    entity: 'job',
    running: 0,
    waiting: 0,
    stuck: 0,
    failingSends: 1,
  });
  expect(await cluster.run(node.tasks(Job))).toMatchObject([
    { kind: 'other sends' },
    { task: 'outbox:peer/1', status: 'running', attempts: 1, error: expect.stringContaining('down') },
  ]);
});

/** Starts hosts of `mail` whose limiter is paused, and whose counts take `slow.ms` from then on. */
async function slowCounts(cluster, names) {
  const { Mail, Mails, entities } = storeOf();
  const inner = jsonStorage();
  const slow = { ms: 0, counts: 0 };
  const storage: typeof inner = {
    ...inner,
    async keys(...args) {
      if (slow.ms > 0 && String(args[0]).startsWith('mail') && !String(args[0]).startsWith('mails')) {
        slow.counts += 1;
        await new Promise((resolve) => setTimeout(resolve, slow.ms));
      }
      return await inner.keys(...args);
    },
  };
  await startEach(cluster, names, () => ({ entities, storage, discovery: hosts(names) }), 20_000);
  const node = cluster.node(names[0]);
  await cluster.run(node.client(Mails('acme')).pause());
  return {
    slow,
    async add(from, to) {
      for (let key = from; key < to; key += 1) await cluster.run(node.client(Mail(`${key}`)).send('acme'));
      await cluster.advance(100);
    },
    count: async () =>
      (await cluster.run(node.rpc(node.name, 'beamish', 'taskCounts', []))).find(
        ({ entity }) => entity === 'mail',
      ),
  };
}

it('a slow count is renewed within seconds, but not for each question', async () => {
  using cluster = simulate(1);
  const { slow, add, count } = await slowCounts(cluster, NAMES.slice(0, 1));
  await add(0, 37);
  slow.ms = 300;
  expect(await count()).toMatchObject({ waiting: 37 });
  await add(37, 40);
  for (let asked = 0; asked < 20; asked += 1) await count();
  expect(slow.counts).toBe(1);
  await cluster.advance(3_000);
  expect(await count()).toEqual({ entity: 'mail', running: 0, waiting: 40, stuck: 0 });
});

it('a very slow count says its age, and is renewed when the node gets more shards', async () => {
  using cluster = simulate(1);
  const { slow, add, count } = await slowCounts(cluster, NAMES.slice(0, 2));
  await add(0, 40);
  slow.ms = 20_000;
  await count();
  await cluster.advance(29_000);
  slow.ms = 0;
  const { waiting, ageMs } = await count();
  expect([waiting < 40, Math.round(ageMs / 1_000)]).toEqual([true, 30]);
  await cluster.run(cluster.node(NAMES[1]!).stop());
  await cluster.advance(RECOVERY_MS);
  expect(await count()).toEqual({ entity: 'mail', running: 0, waiting: 40, stuck: 0 });
});
