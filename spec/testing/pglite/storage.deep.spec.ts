/** Beamish's own `postgres()` on `pglite()`. */
import { expect, it } from 'vitest';
import { postgres } from '../../../src/durable/storage/backends/postgres/index.ts';
import { entity, type Node, startNode } from '../../../src/index.ts';
import { pglite, SeededRandom, SimCluster } from '../../../src/testing/index.ts';

const Log = entity('log', { state: { items: [] as number[] } }, (self) => ({
  add: (item: number) => self.state.items.push(item),
  items: () => self.state.items,
}));
const NAMES = ['a@a.sim', 'b@b.sim', 'c@c.sim'];
const KEYS = ['x', 'y', 'z'];

function options() {
  const storage = postgres('postgres://beamish@db.sim/app');
  return { entities: [Log], storage, discovery: storage.discovery() };
}

/** All nodes and all their restarts use one value, as in `explore`. */
const SHARED = options();

async function run(kind: string, seed: number) {
  await using cluster = new SimCluster({ seed });
  const nodes = new Map<string, Node>();
  const start = async (name) => {
    if (kind === 'nodes') nodes.set(name, await cluster.start(name, SHARED));
    else
      await cluster.program(name, async () => {
        nodes.set(name, await startNode({ name, cookie: 'secret', ...options() }));
      });
  };
  const on = (name, key, use) => {
    const call = () => use(nodes.get(name)!.client(Log(key)));
    return kind === 'nodes' ? call() : cluster.as(name, call);
  };
  await cluster.program('db', pglite());
  for (const name of NAMES) await start(name);

  const random = new SeededRandom(seed);
  const acknowledged: number[] = [];
  const victims = [NAMES[0]!, 'db', NAMES[1]!, 'db'];
  let item = 0;
  for (const victim of victims) {
    await cluster.advance(10_000);
    for (const name of NAMES)
      for (const _ of KEYS) {
        const own = item++;
        const add = (log) =>
          void log.add(own).then(
            () => acknowledged.push(own),
            () => {},
          );
        await on(name, KEYS[own % 3], add);
        await cluster.advance(random.between(0, 40));
      }
    cluster.crash(victim, { silently: random.chance(0.5) });
    await cluster.advance(random.between(0, 15_000));
    await cluster.restart(victim);
  }
  await cluster.advance(5_000);
  // New nodes know only what the database has.
  for (const name of NAMES) cluster.crash(name);
  await cluster.restart('db');
  for (const name of NAMES) await start(name);
  await cluster.advance(15_000);
  const saved: number[] = [];
  for (const key of KEYS)
    await on(NAMES[0], key, (log) => void log.items().then((items) => saved.push(...items)));
  await cluster.advance(5_000);
  expect(acknowledged.length).toBeGreaterThan(item / 4);
  expect(saved).toEqual(expect.arrayContaining(acknowledged));
  expect(new Set(saved).size).toBe(saved.length);
  return cluster.timeline.toString();
}

it.each(['nodes', 'programs'])(
  '%s lose no acknowledged write when they and the database crash',
  async (kind) => {
    const first = await run(kind, 1);
    await run(kind, 2);
    expect(await run(kind, 1)).toBe(first);
  },
);
