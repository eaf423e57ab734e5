import { copies, files, memory, type Storage, startNode } from '../../src/index.ts';
import { Database } from '../../src/testing/explore/database.ts';
import {
  converged,
  type SeededRandom,
  type SimCluster,
  type SimNodeOptions,
} from '../../src/testing/index.ts';
import { pick } from '../durable/storage/keys.ts';
import { jsonStorage } from '../durable/storage/storage-backends.ts';
import { randomOf, simulate, TICK_MS } from './common.ts';
import { TableWorkload, withDelays } from './workloads/tables.ts';

const NAMES = ['a@a.sim', 'b@b.sim'];
const KINDS = ['json', 'memory', 'files', 'database', 'copies', 'memory', 'wrapper'] as const;
const ROUNDS = 25;

/**
 * Each read of a table or a paged feed gives what a sorted map would, while writes and other reads are in
 * flight, and across throws, crashes, moves and splits. `spec/durable/entity/state/tables-backends.system.spec.ts`
 * does the same with `sqlite()` and `postgres()`.
 */
export async function tablesAreSortedMaps(seed: number): Promise<void> {
  using cluster = simulate(seed, { record: false, loseUnsynced: true });
  const random = randomOf(seed, 'tables');
  const kind = KINDS[seed % KINDS.length]!;
  const slowestMs = pick(random, [3, 30]);
  const workload = new TableWorkload(random.fork('workload'), slowestMs);
  const slow = (storage: Storage): Storage => withDelays(storage, random, slowestMs);
  if (kind === 'files') return await inFiles(cluster, workload, random, slow);
  const shared = slow(kind === 'json' ? jsonStorage() : kind === 'wrapper' ? { ...memory() } : memory());
  const database = new Database(cluster.network);
  const storageOf = (name: string): Storage => {
    if (kind === 'database') return slow(database.storageOf(name));
    return kind === 'copies' ? copies(2) : shared;
  };
  const optionsOf = (name: string): SimNodeOptions => ({
    entities: [workload.Tables],
    storage: storageOf(name),
    netTickTime: TICK_MS,
    log: 'silent',
  });
  /** It begins in a timer of the node, so that the timers of local handlers belong to that node too. */
  const burstOn = (name: string, node = cluster.node(name)): Promise<unknown> =>
    new Promise((resolve) =>
      node.spawn(async (self) => {
        self.sendAfter(0, 'begin');
        await self.receive();
        resolve(workload.burst(node));
      }),
    );
  const settle = () => cluster.until(converged, { withinMs: 120_000 });
  for (const name of NAMES) await cluster.start(name, optionsOf(name));
  await settle();

  for (let round = 0; round < ROUNDS; round += 1) {
    const [name, other] = random.chance(0.5) ? NAMES : NAMES.toReversed();
    const calls = burstOn(name!);
    await cluster.advance(random.between(0, 4 * slowestMs));
    const fault = random.chance(0.25) ? pick(random, ['crash', 'move', 'split']) : undefined;
    if (fault === 'crash') cluster.crash(other!);
    else if (fault === 'move') await cluster.stop(other!);
    else if (fault === 'split') {
      cluster.partition([name!], [other!]);
      await cluster.advance(4 * TICK_MS);
      // Without an arbiter the key now runs on both sides, and each process replaces the other.
      for (const side of [...NAMES, ...NAMES]) await cluster.run(burstOn(side));
      cluster.heal();
    }
    await cluster.run(calls);
    if (fault === 'crash' || fault === 'move') await cluster.start(other!, optionsOf(other!));
    if (fault !== undefined) await settle();
  }
  await cluster.advance(15_000);
  await cluster.run(workload.check(cluster.node(NAMES[0]!), kind !== 'copies'));
}

/** Only a program has a simulated disk. Each crash is a loss of power. */
async function inFiles(
  cluster: SimCluster,
  workload: TableWorkload,
  random: SeededRandom,
  slow: (storage: Storage) => Storage,
): Promise<void> {
  const host = () => ({ entities: [workload.Tables], storage: slow(files('data')), log: 'silent' }) as const;
  for (let round = 0; round < ROUNDS; round += 5) {
    await cluster.as('app', async () => {
      const node = await startNode(host());
      for (let left = 4; left > 0; left -= 1) await workload.burst(node);
      void workload.burst(node);
    });
    await cluster.advance(random.between(0, 60));
    cluster.crash('app');
  }
  await cluster.as('app', async () => await workload.check(await startNode(host()), true));
}
