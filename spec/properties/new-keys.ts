import { entity, gossip, type Node } from '../../src/index.ts';
import { Database } from '../../src/testing/explore/database.ts';
import { converged, type SimNodeOptions } from '../../src/testing/index.ts';
import { pick } from '../durable/storage/keys.ts';
import { assert, names, randomOf, simulate } from './common.ts';

const CLIENT = 'z@z.sim';

/**
 * With an arbiter, hosts join and drain while new keys make their first writes: at once, late in a handler,
 * long after a read, after a removal, and at their stop. No call fails, and each write is stored.
 */
export async function plannedMovesKeepNewKeys(seed: number): Promise<void> {
  const random = randomOf(seed, 'new keys');
  using cluster = simulate(seed, { record: false, latencyMs: [1, pick(random, [2, 10, 50])] });
  const database = new Database(cluster.network);
  const sleep = (ms: number) => new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, ms));
  const WithState = entity('state', { state: { count: 0 } }, (self) => ({
    get: () => self.state.count,
    async add(afterMs: number) {
      if (afterMs > 0) await sleep(afterMs);
      self.state.count += 1;
    },
  }));
  const WithOnSave = entity('saved', {}, (self, _key, count: number = 0) => {
    self.onSave(() => count);
    return {
      get: () => count,
      async add(afterMs: number, how?: string) {
        if (how === 'after a removal') await self.remove();
        if (afterMs > 0) await sleep(afterMs);
        count += 1;
        if (how !== 'at the stop') await self.save();
      },
    };
  });
  const problems: string[] = [];
  const warn = (line: unknown, { area }: { area?: string } = {}): void => {
    if (area === 'process') problems.push(String(line));
  };
  const optionsOf = (name: string): SimNodeOptions => ({
    ...(name !== CLIENT && { entities: [WithState, WithOnSave], storage: database.storageOf(name) }),
    discovery: gossip({ secret: 'sim' }),
    log: { debug: () => {}, info: () => {}, warn, error: warn },
  });
  const all = names(3);
  await cluster.start(all[0]!, optionsOf(all[0]!));
  const client: Node = await cluster.start(CLIENT, optionsOf(CLIENT));
  await cluster.until(converged, { withinMs: 60_000 });
  cluster.always(() => problems[0] ?? true);

  const keys: { get(): Promise<number> }[] = [];
  const calls: Promise<unknown>[] = [];
  let isOver = false;
  const useKey = async (): Promise<void> => {
    const how = pick(random, ['state', 'state', 'saved', 'after a removal', 'at the stop']);
    const Entity = how === 'state' ? (WithState as never) : WithOnSave;
    const key = client.client(Entity(`${keys.length}`), { timeout: 60_000 });
    const afterMs = pick(random, [0, random.between(1, 300), random.between(300, 3_000)]);
    keys.push(key);
    if (random.chance(0.3)) await key.get().then(() => sleep(random.between(0, 10_000)));
    await key.add(afterMs, how);
  };
  const traffic = (): void => {
    if (isOver) return;
    calls.push(useKey().catch((error: Error) => problems.push(error.message)));
    cluster.clock.setTimeout(traffic, random.between(1, 60));
  };
  traffic();
  let host = all[0]!;
  for (const next of all.slice(1)) {
    await cluster.advance(random.between(0, 3_000));
    await cluster.start(next, optionsOf(next));
    await cluster.advance(random.between(1_000, 6_000));
    // If the newcomer leaves, the shards go back.
    const [stays, leaves] = random.chance(0.5) ? [host, next] : [next, host];
    await cluster.run(cluster.node(leaves).stop({ drain: 20_000 }));
    host = stays;
  }
  isOver = true;
  await cluster.run(Promise.all(calls));
  assert(problems.length === 0, () => problems[0]!);
  // A new host has only what is stored.
  await cluster.run(cluster.node(host).stop({ drain: 20_000 }));
  await cluster.start('y@y.sim', optionsOf('y@y.sim'));
  await cluster.advance(10_000);
  const counts = await cluster.run(Promise.all(keys.map((key) => key.get())));
  const wrong = counts.findIndex((count) => count !== 1);
  assert(wrong < 0, () => `key ${wrong} has the count ${counts[wrong]} after one call`);
}
