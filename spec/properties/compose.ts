import { withAbilities } from '../../src/durable/storage/contract/abilities.ts';
import type { AppendingStorage } from '../../src/durable/storage/contract/appending.ts';
import { hosts, type Storage } from '../../src/index.ts';
import { Database } from '../../src/testing/explore/database.ts';
import { converged, type SimNodeOptions } from '../../src/testing/index.ts';
import { pick } from '../durable/storage/keys.ts';
import { assert, names, randomOf, simulate, TICK_MS } from './common.ts';
import { JobHistory } from './workloads/job-history.ts';
import { JobWorkload } from './workloads/jobs.ts';

/** It hosts no entity and never crashes. */
const CLIENT = 'z@z.sim';
/** Without an arbiter, a key runs on both sides of a split, and only a write shows which process is stale. */
const KINDS = ['arbiter', 'appending', 'arbiter', 'whole'] as const;
const FAULTS = ['crash', 'move', 'deploy', 'reset', 'hold', 'split', 'pause'] as const;
const WRITE_FAULTS = ['crash', 'fail', 'lose answers', 'delay answers'] as const;
/** For each key. With more, a run may be stuck, because the storage seems to refuse its result. */
const MAX_FAILED_WRITES = 3;
const ROUNDS = 8;
const MINUTE = 60_000;

/**
 * Random trees of tasks, with cancellations and removals, under crashes and failures at writes, lost and late
 * answers, splits, moves and rolling deploys. Each send and call commits once and in order, each caller gets
 * the outcome of its run, no child outlives its parent, and in the end nothing waits.
 */
export const tasksCompose = (seed: number): Promise<void> =>
  runTrees(seed).catch((error: unknown) => {
    // One seed in a hundred crashes a step five times. Then it is rightly stuck, and proves nothing more.
    if (!String(error).includes('the OS process has died 5 times')) throw error;
  });

async function runTrees(seed: number): Promise<void> {
  const random = randomOf(seed, 'compose');
  using cluster = simulate(seed, { record: false, latencyMs: [1, pick(random, [2, 40])] });
  const kind = KINDS[seed % KINDS.length]!;
  const servers = names(random.between(2, 3));
  const netTickTime = pick(random, [TICK_MS, TICK_MS, MINUTE]);
  const writeFaultRate = pick(random, [0, 0.02, 0.06]);
  const slowestMs = pick(random, [0, 30, 300]);
  const workload = new JobWorkload(random.fork('workload'), {
    idleTimeout: pick(random, [50, 2_000, 10 * MINUTE]),
    timeout: pick(random, [1_000, 20_000]),
    width: pick(random, [1, 2, 4]),
    fanOut: pick(random, [2, 3, 10]),
    refusesSends: random.chance(0.3),
  });
  const history = new JobHistory(workload);
  const database = new Database(cluster.network, history.states);
  const failedWrites = new Map<string, number>();
  let isOver = false;

  const othersOf = (name: string): string[] => [...servers, CLIENT].filter((other) => other !== name);
  const hold = (name: string, others: readonly string[]): void => {
    cluster.hold(name, others);
    cluster.clock.setTimeout(() => cluster.release(name, others), pick(random, [1_500, 5_000, 25_000]));
  };
  const atWrite = async (name: string, key: string): Promise<void> => {
    if (isOver || !random.chance(writeFaultRate)) return;
    const fault = pick(random, WRITE_FAULTS);
    if (fault === 'fail') {
      failedWrites.set(key, (failedWrites.get(key) ?? 0) + 1);
      if (failedWrites.get(key)! > MAX_FAILED_WRITES) return;
      throw new Error('the disk has failed');
    }
    if (fault === 'delay answers') return hold(name, [pick(random, othersOf(name))]);
    if (fault === 'lose answers') return cluster.reset(name, pick(random, othersOf(name)));
    if (cluster.isAlive(name)) cluster.crash(name, { silently: random.chance(0.3) });
    await new Promise(() => {});
  };
  const storageOf = (name: string): Storage => {
    const storage = database.storageOf(name) as AppendingStorage;
    const { open, save, remove } = storage;
    const write = async (key: string, token: unknown, act: () => Promise<void>): Promise<void> => {
      history.removals.set(token, workload.removals.get(`${name} ${key}`));
      await atWrite(name, key);
      await act();
      await atWrite(name, key);
      if (slowestMs > 0) await new Promise((resolve) => setTimeout(resolve, random.between(0, slowestMs)));
    };
    storage.open = (key, ...rest) => {
      workload.removals.delete(`${name} ${key}`);
      return open(key, ...rest);
    };
    storage.save = (key, value, token, details) => write(key, token, () => save(key, value, token, details));
    storage.remove = (key, token) => write(key, token, () => remove(key, token));
    if (kind === 'arbiter') return storage;
    return kind === 'whole' ? { ...storage } : withAbilities({ ...storage }, { appends: true });
  };
  const error = (line: unknown): void => {
    if (/AssertionError|TypeError|is stuck, and `/.test(String(line))) workload.problem ??= String(line);
  };
  const optionsOf = (name: string): SimNodeOptions => ({
    ...(name !== CLIENT && { entities: [workload.Jobs], storage: storageOf(name) }),
    discovery: hosts([...servers, CLIENT]),
    netTickTime,
    log: { debug: () => {}, info: () => {}, warn: error, error },
  });
  // A fault at a write may hit a node while it starts or stops.
  const reviveServers = async (): Promise<void> => {
    for (const name of servers)
      if (!cluster.isAlive(name)) await cluster.start(name, optionsOf(name)).catch(() => {});
  };
  const stop = async (name: string): Promise<void> => {
    if (cluster.isAlive(name)) await cluster.stop(name).catch(() => {});
  };
  const cause = async (fault: (typeof FAULTS)[number], name: string): Promise<void> => {
    if (!cluster.isAlive(name)) return;
    if (fault === 'crash') cluster.crash(name, { silently: random.chance(0.5) });
    else if (fault === 'move') await stop(name);
    else if (fault === 'reset') cluster.reset(name, pick(random, othersOf(name)));
    else if (fault === 'hold') hold(name, othersOf(name));
    else if (fault === 'deploy')
      for (const server of servers) {
        await stop(server);
        await reviveServers();
      }
    else {
      if (fault === 'pause') cluster.pause(name);
      else cluster.partition(name, othersOf(name).slice(0, random.between(1, servers.length)));
      for (let left = pick(random, [1, 4]); left > 0; left -= 1) {
        await cluster.advance(TICK_MS);
        traffic();
      }
      await cluster.advance(1_000);
      cluster.heal();
      if (cluster.isPaused(name)) cluster.resume(name);
    }
  };
  const client = await cluster.start(CLIENT, optionsOf(CLIENT));
  /** It begins in a timer of the client, so that its own timers belong to that node too. */
  const traffic = (): void =>
    void client.spawn(async (self) => {
      for (let left = random.between(1, 3); left > 0; left -= 1) {
        self.sendAfter(pick(random, [0, 10, 200]), 'next');
        await self.receive();
        void (random.chance(0.7) ? workload.runTree(client) : workload.disturb(client));
      }
    });

  cluster.always(() => workload.problem ?? true);
  await reviveServers();
  // A fault at a write of the start can be a silent death, which takes more than a tick time to notice.
  await cluster.until(converged, { withinMs: 5 * MINUTE });
  for (let round = 0; round < ROUNDS; round += 1) {
    traffic();
    await cluster.advance(random.between(0, pick(random, [100, 4_000])));
    if (random.chance(0.6)) await cause(pick(random, FAULTS), pick(random, servers));
    await cluster.advance(random.between(0, pick(random, [100, 4_000])));
    await reviveServers();
  }
  isOver = true;
  await cluster.advance(1_000);
  await reviveServers();
  await cluster.until(history.isAtRest, { withinMs: 30 * MINUTE });
  // A late request must not start anything.
  await cluster.advance(MINUTE);
  await cluster.until(history.isAtRest, { withinMs: MINUTE });
  history.check();
  assert(history.count >= 10, () => `only ${history.count} entries were stored, which proves little`);
}
