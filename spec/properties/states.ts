import { gossip, hosts, type Node, type Self } from '../../src/index.ts';
import {
  all,
  checkConvergence,
  converged,
  type FaultKind,
  type FaultPlan,
  randomPlan,
  type SeededRandom,
} from '../../src/testing/index.ts';
import { assert, idOf, randomOf, replayOf, TICK_MS } from './common.ts';
import { LedgerStorage, STORAGE_KINDS } from './workloads/ledger-storage.ts';
import { LedgerWorkload, METHODS, REPEATABLE } from './workloads/ledgers.ts';

/** It hosts no entity and never crashes, so each of its calls with `retry` must get an answer. */
const CLIENT = 'z@z.sim';
const RETRY_KEYS = ['one', 'two'];
/** Its calls have no `retry`, and may end its process. */
const PLAIN_KEY = 'plain';
const MOVES: readonly FaultKind[] = ['crash', 'stop', 'restart', 'restart'];
const SPLITS: readonly FaultKind[] = ['partition', 'partitionOneWay', 'hold', 'heal', 'pause', 'reset'];

const pick = <T>(random: SeededRandom, list: readonly T[]): T => list[random.between(0, list.length - 1)]!;

/** In a split, the client is on one side or reaches both. */
function withClient(plan: FaultPlan, random: SeededRandom): FaultPlan {
  const steps = plan.steps.map((step) =>
    'to' in step && random.chance(0.5) ? { ...step, to: [...step.to, CLIENT] } : step,
  );
  return { ...plan, nodes: [...plan.nodes, CLIENT], steps };
}

/**
 * Under crashes, moves, splits and failing writes, nothing that leaves an entity with `state` shows a state that is not durable.
 * Calls with `retry` get an answer, commit once, and are linearizable.
 */
export async function onlyDurableStatesShow(seed: number, planner = randomPlan): Promise<void> {
  const random = randomOf(seed, 'states');
  const hasSplits = seed % 2 === 0;
  const faults = hasSplits ? [...MOVES, ...SPLITS] : MOVES;
  const restMs = pick(random, [3_000, 15_000]);
  const plan = planner(random, { nodes: [2, 3], steps: [3, 6], faults, restMs, weather: false });
  const disk = random.fork('storage');
  const slowestMs = pick(random, [20, 200]);
  const storage = new LedgerStorage(STORAGE_KINDS[seed % 3]!, () => disk.between(2, slowestMs));
  const failureRate = pick(random, [0, 0.03, 0.1]);
  const workload = new LedgerWorkload(storage);
  const feeds = new Map<string, readonly string[]>();
  let isOver = false;
  storage.hook = (when) => {
    if (!isOver && disk.chance(failureRate)) throw new Error(`the disk has failed ${when} the write`);
  };
  storage.readHook = () => {
    if (!isOver && disk.chance(failureRate)) throw new Error('the disk has failed in a read');
  };
  const traffic = async (node: Node, self: Self): Promise<void> => {
    const own = random.fork(idOf(node));
    while (!isOver) {
      const key = pick(own, [...RETRY_KEYS, PLAIN_KEY]);
      const retry = key !== PLAIN_KEY;
      if (own.chance(0.3)) void workload.stream(node, key);
      // A burst lets handlers run while the write of an earlier one is on its way.
      for (let left = own.between(1, 5); left > 0; left -= 1)
        void workload.call(node, key, pick(own, retry ? REPEATABLE : METHODS), retry);
      self.sendAfter(own.between(0, restMs / (node.name === CLIENT ? 10 : 3)), 'next');
      await self.receive();
    }
  };
  await checkConvergence(withClient(plan, random), {
    cluster: { replay: replayOf(seed) },
    node: (name) => ({
      // With gossip, a node that starts may run keys before it has found the others. That is a short split.
      discovery: hasSplits ? gossip() : hosts([...plan.nodes, CLIENT]),
      netTickTime: seed % 5 === 0 ? 60_000 : TICK_MS,
      entities: name === CLIENT ? [] : [workload.Ledger],
    }),
    started: async (node, cluster) => {
      storage.cluster = cluster;
      workload.start(node);
      if (node.name === CLIENT) await cluster.until(converged, { withinMs: 30_000 });
      node.spawn(async (self) => {
        if (node.name === CLIENT) for (const key of RETRY_KEYS) feeds.set(key, workload.follow(node, key));
        await traffic(node, self);
      });
    },
    // `eventually` ends the workload, which the restarted nodes must still take part in.
    survivors: false,
    always: workload.onlyDurableStatesShow,
    eventually: all(converged, () => {
      isOver = true;
      return true;
    }),
    finally: async (cluster) => {
      await cluster.until(workload.callsEnd, { withinMs: 120_000 });
      await cluster.advance(15_000);
      for (const key of RETRY_KEYS) {
        await cluster.run(workload.call(cluster.node(CLIENT), key, 'add', true));
        await cluster.run(workload.call(cluster.node(CLIENT), key, 'read', true));
        workload.checkHistory(key, cluster.nodes(), !hasSplits);
        workload.checkFeed(key, feeds.get(key)!, hasSplits);
      }
      assert(workload.exits.size >= 7, () => `only ${[...workload.exits]} were seen, which proves little`);
    },
  });
}
