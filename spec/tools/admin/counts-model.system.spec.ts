/** The counts that the page gets equal those of a model, under random jobs, pauses and crashes. */
import { expect, it } from 'vitest';
import { entity, hosts, limiter, memory, ReplyError } from '../../../src/index.ts';
import { sumTasks } from '../../../src/tools/admin/dashboard/tasks.ts';
import { randomOf, simulate } from '../../properties/common.ts';
import { overSeeds, seedsFor, timeoutFor } from '../../support/seeds.ts';
import { storeOf } from '../recovery-cases.ts';

const NAMES = ['a@a.sim', 'b@b.sim', 'c@c.sim'];
const TENANTS = ['acme', 'zeta'];
const KINDS = [...TENANTS, ...TENANTS, 'slot', 'retry', 'sleep', 'child', 'stuck', 'refused send'];
const CONCURRENCY = 2;
const DAY = 86_400_000;
/** After a crash, keys move and permits expire within this time. */
const RECOVERY_MS = 100_000;
const SEEDS = seedsFor(40);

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
  const storage = memory();
  const start = (name: string) =>
    cluster.start(name, {
      entities: [Quota, Peer, jobOn(name)],
      storage,
      discovery: hosts(NAMES),
      log: 'silent',
    });
  for (const name of NAMES) await start(name);
  await cluster.advance(20_000);

  const keysOf = (...kinds: string[]) => [...jobs.keys()].filter((key) => kinds.includes(jobs.get(key)!));
  /** Asks and adds up as the server of the dashboard does. */
  const shown = async () => {
    const asker = pick(cluster.nodes());
    const ask = ({ name }) => asker.rpc<Parameters<typeof sumTasks>[0]>(name, 'beamish', 'taskCounts', []);
    return sumTasks((await cluster.run(Promise.all(cluster.nodes().map(ask)))).flat());
  };
  const expected = () => {
    const stuck = keysOf('stuck', 'refused send').length;
    return [
      { entity: 'job', running: steps.size, waiting: jobs.size - steps.size - stuck, stuck },
      { entity: 'peer', running: 0, waiting: keysOf('child').length, stuck: 0 },
    ].filter(({ running, waiting, stuck }) => running + waiting + stuck > 0);
  };
  const client = (address) => pick(cluster.nodes()).client<Record<string, (kind?) => unknown>>(address);
  let made = 0;
  const actions = {
    async add() {
      const kind = pick(KINDS);
      for (let left = pick([1, 2, 5]); left > 0; left -= 1) {
        jobs.set(`${++made}`, kind);
        await cluster.run(client(Job(`${made}`)).add!(kind));
      }
      // The requests of the new runs are still in their outboxes.
      const { running = 0, waiting = 0 } = (await shown()).find(({ entity }) => entity === 'job') ?? {};
      expect(running + waiting).toBeLessThanOrEqual(jobs.size - keysOf('refused send').length);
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
      const name = down ?? pick(NAMES);
      if (down) await start(name);
      else cluster.crash(name);
      for (const [key, { node }] of steps) if (!down && node === name) steps.delete(key);
      await cluster.advance(RECOVERY_MS);
    },
  };
  const story: string[] = [];
  for (let turn = 0; turn < 16; turn += 1) {
    story.push(pick(['add', 'add', ...Object.keys(actions)]));
    await actions[story.at(-1)!]();
    await cluster.advance(2_000);
    expect(await shown(), story.join(', ')).toEqual(expected());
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
