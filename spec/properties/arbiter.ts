import { entity, hosts } from '../../src/index.ts';
import { ArbiterDatabase } from '../durable/entity/placement/arbiter-database.ts';
import { assert, names, randomOf, simulate, TICK_MS } from './common.ts';
import { DENSE_MS } from './dense.ts';

const KEYS = Array.from({ length: 8 }, (_, at) => `key ${at}`);

/**
 * With an arbiter, no read is stale and no count is given twice, under crashes, splits, pauses and lost databases that overlap, with
 * leases of different lengths and clocks of different speeds. When the faults have ended, all keys answer on all nodes.
 *
 * @param isDense - whether up to three more faults follow the start and each fault at once
 */
export async function arbitratedReadsAreFresh(seed: number, isDense = false): Promise<void> {
  const random = randomOf(seed, 'arbiter');
  const pick = <T>(list: readonly T[]): T => list[random.between(0, list.length - 1)]!;
  using cluster = simulate(seed, { record: false });
  const db = Object.assign(new ArbiterDatabase(), { cluster });
  const lag = random.fork('database');
  let slowShare = pick([0, 0.01]);
  db.latencyMs = () => (lag.chance(slowShare) ? lag.between(0, 4_000) : lag.between(1, 20));
  const all = names(random.between(2, 4));
  const idleTimeout = pick([3_000, 300_000]);
  const WithState = entity('counter', { state: { count: 0 }, idleTimeout }, (self) => ({
    add: () => ++self.state.count,
    get: () => self.state.count,
  }));
  const WithOnSave = entity(
    'counter',
    { idleTimeout, merge: (mine) => mine },
    (self, _key, count: number = 0) => {
      self.onSave(() => count);
      const add = async () => {
        count += 1;
        await self.save();
        return count;
      };
      return { add, get: () => count };
    },
  );
  const Counter = seed % 3 === 0 ? (WithOnSave as never) : WithState;
  const settings = random.fork('settings');
  const nodeWithRandomClocks = async (name: string) => {
    db.leaseMs = settings.chance(0.3) ? settings.between(2_000, 10_000) : 2_000;
    // No promise depends on the clock of the database.
    db.skewMs = settings.chance(0.3) ? settings.between(-60_000, 60_000) : 0;
    const netTickTime = seed % 2 === 0 ? TICK_MS : 60_000;
    await cluster.start(name, {
      entities: [Counter],
      storage: db.for(name),
      discovery: hosts(all),
      netTickTime,
    });
    cluster.clockSkew(name, { rate: pick([0.96, 1, 1.04]) });
  };
  /** For each key: the highest count in any answer so far, and the answers of `add`. */
  const seen = new Map(KEYS.map((key) => [key, { highest: 0, added: new Set<number>() }]));
  let problem: string | undefined;
  const call = async (name: string, key: string, method: 'add' | 'get'): Promise<void> => {
    const known = seen.get(key)!;
    const least = known.highest + (method === 'add' ? 1 : 0);
    const count = await cluster.node(name).client(Counter(key), { timeout: 5_000 })[method]();
    if (count < least || (method === 'add' && known.added.has(count)))
      problem ??= `${method} of ${key} on ${name} gave ${count}, after an answer with ${known.highest}`;
    if (method === 'add') known.added.add(count);
    known.highest = Math.max(known.highest, count);
  };
  const awake = () => all.filter((name) => cluster.isRunning(name) && !cluster.isPaused(name));
  const work = async (ms: number, gapMs = 250) => {
    for (let left = ms; left > 0; left -= gapMs) {
      for (const name of awake()) call(name, pick(KEYS), random.chance(0.3) ? 'add' : 'get').catch(() => {});
      await cluster.advance(Math.min(left, gapMs));
      assert(problem === undefined, () => problem!);
    }
  };
  const resume = () => {
    for (const name of all) if (cluster.isPaused(name)) cluster.resume(name);
  };
  const repair = async () => {
    cluster.heal();
    db.isDown = false;
    for (const set of [db.cut, db.deaf, db.unable]) set.clear();
    resume();
    for (const name of all) if (!cluster.isAlive(name)) await nodeWithRandomClocks(name);
  };
  const others = (name: string) => all.filter((one) => one !== name);
  const faults: ((name: string) => unknown)[] = [
    (name) => cluster.crash(name, { silently: random.chance(0.5) }),
    (name) => cluster.run(cluster.node(name).stop({ drain: 5_000 })).then(() => cluster.stop(name)),
    (name) => cluster.pause(name),
    (name) => cluster.partition(name, others(name)),
    (name) => cluster.partition(name, pick(others(name))),
    (name) => cluster.hold(name, others(name)),
    (name) => cluster.partitionOneWay(name, others(name)),
    (name) => cluster.partitionOneWay(others(name), name),
    (name) => db.cut.add(name),
    (name) => db.deaf.add(name),
    (name) => db.unable.add(name),
    (name) => [db.cut.add(name), cluster.pause(name)],
    () => Object.assign(db, { isDown: true }),
    () => cluster.heal(),
    resume,
    repair,
    repair,
  ];

  const fault = () => (awake().length === 0 ? repair() : pick(faults)(pick(awake())));
  const burst = async () => {
    for (let left = isDense ? random.between(0, 3) : 0; left > 0; left -= 1) {
      await work(random.between(1, DENSE_MS), 50);
      await fault();
    }
  };

  await repair();
  await burst();
  await work(pick([500, 20_000]));
  for (let left = random.between(3, 8); left > 0; left -= 1) {
    await fault();
    await burst();
    await work(pick([250, 2_000, 10_000, 12_000, 16_000, 25_000]));
  }
  slowShare = 0;
  await repair();
  await work(90_000);
  for (const name of all) await cluster.run(Promise.all(KEYS.map((key) => call(name, key, 'add'))));
  assert(problem === undefined, () => problem!);
  const owned = Object.values(db.owners());
  const isWhole =
    owned.length === all.length && db.table.owners.size === 1_024 && db.table.rows.length === all.length;
  assert(isWhole, () => `the database has ${db.table.rows.length} hosts, with these shards: ${owned}`);
}
