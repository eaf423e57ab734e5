import * as beamish from '../../src/index.ts';
import { Database } from '../../src/testing/explore/database.ts';
import { converged, type SimNodeOptions } from '../../src/testing/index.ts';
import { pick } from '../durable/storage/keys.ts';
import { assert, names, randomOf, simulate } from './common.ts';
import { planOf, steadyJobs } from './workloads/steady-jobs.ts';

const CLIENT = 'z@z.sim';
const LONGEST_STEP_MS = 20_000;
const DRAIN_MS = 30_000;

/**
 * Hosts are replaced one by one, with a drain, while jobs of 1 to 20 s arrive: with children, a limiter, and
 * handlers that await short runs. No step runs twice, no call fails, all jobs end, and nothing is logged.
 */
export async function deploysRepeatNothing(seed: number): Promise<void> {
  const random = randomOf(seed, 'deploys');
  using cluster = simulate(seed, { record: false, latencyMs: [1, pick(random, [2, 10])] });
  const count = random.between(2, 3);
  const all = names(2 * count);
  const states = beamish.memory();
  const database = random.chance(0.5) ? new Database(cluster.network, states) : undefined;
  const [begun, problems] = [new Set<string>(), [] as string[]];
  const { entities, Job, Desk } = steadyJobs(
    beamish,
    (step) => void (begun.has(step) ? problems.push(`${step} runs twice`) : begun.add(step)),
    (ms) => new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, ms)),
  );
  // Discovery misses the hosts that have not started yet, or are gone.
  const warn = (line: unknown, { area }: { area?: string } = {}): void => {
    if (area === 'process') problems.push(String(line));
  };
  const optionsOf = (name: string): SimNodeOptions => ({
    ...(name !== CLIENT && { entities, storage: database?.storageOf(name) ?? states }),
    discovery: beamish.gossip({ secret: 'sim' }),
    log: { debug: () => {}, info: () => {}, warn, error: warn },
  });
  for (const name of all.slice(0, count)) await cluster.start(name, optionsOf(name));
  const client = await cluster.start(CLIENT, optionsOf(CLIENT));
  await cluster.until(converged, { withinMs: 60_000 });
  await cluster.advance(3_000);
  cluster.always(() => problems[0] ?? true);

  let [jobs, desks, open, isOver] = [0, 0, 0, false];
  const call = (work: () => Promise<unknown>): void =>
    void client.spawn(async () => {
      open += 1;
      await work().catch((error: Error) => problems.push(error.message));
      open -= 1;
    });
  const addJob = () => {
    const [key, plan] = [`${jobs++}`, planOf(() => random.between(0, 999) / 1_000, LONGEST_STEP_MS)];
    call(() => client.client(Job(key)).start(plan));
  };
  const traffic = (): void => {
    if (isOver) return;
    const key = `${desks++}`;
    addJob();
    call(() => client.client(Desk(key)).ask());
    cluster.clock.setTimeout(traffic, random.between(100, 1_000));
  };
  // With many jobs, awaited runs often share their shards with long steps.
  for (let left = pick(random, [0, 400]); left > 0; left -= 1) addJob();
  traffic();

  for (const [at, old] of all.slice(0, count).entries()) {
    await cluster.advance(random.between(0, 8_000));
    const next = all[count + at]!;
    const startsFirst = random.chance(0.5);
    if (startsFirst) await cluster.start(next, optionsOf(next));
    if (startsFirst) await cluster.advance(pick(random, [0, 1_000, 6_000]));
    await cluster.run(cluster.node(old).stop({ drain: DRAIN_MS }), { withinMs: 2 * DRAIN_MS });
    if (!startsFirst) await cluster.start(next, optionsOf(next));
    await cluster.advance(2_000);
  }
  isOver = true;
  await cluster.advance(600_000);
  assert(open === 0, () => `${open} calls have not ended`);
  const statusOf = (_: unknown, key: number) => client.client(Job(`${key}`), { timeout: 60_000 }).status();
  const statuses = await cluster.run(Promise.all(Array.from({ length: jobs }, statusOf)));
  const late = statuses.findIndex((status) => status !== 'done');
  assert(late < 0, () => `job/${late} is ${statuses[late]}`);
}
