/** `files()` on a simulated disk that loses what was not synced. */
import { expect, it } from 'vitest';
import type { AppendingStorage } from '../../../src/durable/storage/contract/appending.ts';
import { MARK } from '../../../src/durable/storage/formats/appended.ts';
import { entity, files, startNode } from '../../../src/index.ts';
import { SeededRandom, SimCluster } from '../../../src/testing/index.ts';
import { overSeeds, seedsFor, timeoutFor } from '../../support/seeds.ts';

const SEEDS = seedsFor(100, [6]);
const CRASHES = 12;
const KEYS = ['room/1', 'room/2', 'user/1', 'feed/1', 'feed/2'];
const REMOVED = 0;

/** Each version of a key has its own alarm, or none. */
const alarmOf = (version: number) => (version % 3 === 0 ? undefined : version);
const shardOf = (key: string) => KEYS.indexOf(key) % 2;

const journalOf = (version: number) => ({
  [MARK]: 3,
  version: 1,
  stateVersion: 1,
  state: version,
  feeds: [],
  events: [],
  receipts: [],
  receiptsUntilMs: 0,
  savedMs: 0,
});

/** Ends the program after a random number of callbacks, so between any two calls of `node:fs`. */
async function crashSoon(cluster: SimCluster, random: SeededRandom, callbacks: number) {
  const last = cluster.clock.fired + random.between(0, random.chance(0.5) ? callbacks : callbacks / 8);
  await cluster.clock.runUntil(() => cluster.clock.fired >= last, { withinMs: 1_000 });
  cluster.crash('app', { silently: random.chance(0.7) });
}

it(
  'files() keeps each acknowledged save, append, alarm and removal, and always opens',
  () =>
    overSeeds(SEEDS, async (seed) => {
      const random = new SeededRandom(seed);
      await using cluster = new SimCluster({ seed, loseUnsynced: true, record: false });
      /** The versions that a key may have: the last acknowledged one, and those tried since. */
      const allowed = new Map(KEYS.map((key) => [key, [REMOVED]]));
      let versions = 0;

      async function open(storage: AppendingStorage, key: string) {
        const isJournal = key.startsWith('feed');
        const { state, token } = await storage.open(key, isJournal);
        const version = ((isJournal ? (state as { state: number })?.state : state) ?? REMOVED) as number;
        expect(allowed.get(key), `${key}\n${cluster.timeline}`).toContain(version);
        // Calls that only read show this state.
        if (isJournal && version !== REMOVED) allowed.set(key, [version]);
        return { version, token, isJournal };
      }

      async function verify() {
        const storage = files('data/states') as AppendingStorage;
        for (const key of KEYS) {
          const { version } = await open(storage, key);
          const [name, id] = key.split('/');
          const alarm = alarmOf(version);
          const due = await storage.due(shardOf(key), Number.POSITIVE_INFINITY);
          expect(due.includes(key), `alarm of ${key}`).toBe(alarm !== undefined);
          expect((await storage.keys(name!)).includes(id!), `list of ${key}`).toBe(version !== REMOVED);
        }
        await storage.close!();
      }

      async function change(storage: AppendingStorage, key: string) {
        for (;;) {
          const { token, isJournal } = await open(storage, key);
          for (let saves = 0, version = -1; version !== REMOVED; saves++) {
            version = random.chance(0.2) ? REMOVED : ++versions;
            allowed.get(key)!.push(version);
            const details = { shard: shardOf(key), alarm: alarmOf(version), appends: saves > 0 };
            if (version === REMOVED) await storage.remove(key, token);
            else await storage.save(key, isJournal ? journalOf(version) : version, token, details);
            allowed.set(key, [version]);
          }
        }
      }

      for (let crashes = 0; crashes < CRASHES; crashes++) {
        // With few keys, the syncs for one do not hide a missing sync for another.
        const keys = KEYS.filter(() => random.chance(0.4));
        await cluster.as('app', () => {
          const storage = files('data/states') as AppendingStorage;
          for (const key of keys) void change(storage, key);
        });
        await crashSoon(cluster, random, 160 * keys.length);
        if (random.chance(0.5)) await cluster.as('app', verify);
        if (cluster.isAlive('app') && random.chance(0.5)) cluster.crash('app');
      }
      await cluster.as('app', verify);
    }),
  timeoutFor(SEEDS),
);

const Counter = entity('counter', { state: { count: 0 } }, (self) => ({
  add: () => (self.state.count += 1),
}));

const NODE_SEEDS = seedsFor(40);

it(
  'a node in a program loses no acknowledged call of an entity in files()',
  () =>
    overSeeds(NODE_SEEDS, async (seed) => {
      const random = new SeededRandom(seed);
      await using cluster = new SimCluster({ seed, loseUnsynced: true, record: false });
      const counts = { a: 0, b: 0 };
      for (let crashes = 0; crashes < 4; crashes++) {
        await cluster.as('app', async () => {
          const node = await startNode({ entities: [Counter], storage: files('data') });
          const add = async (key: 'a' | 'b') => {
            const count = await node.client(Counter(key)).add();
            expect(count).toBeGreaterThan(counts[key]);
            counts[key] = count;
          };
          for (const key of ['a', 'b'] as const) await add(key);
          for (const key of ['a', 'b'] as const)
            void (async () => {
              for (;;) await add(key);
            })();
        });
        await crashSoon(cluster, random, 200);
      }
      expect(counts.a).toBeGreaterThanOrEqual(4);
    }),
  timeoutFor(NODE_SEEDS),
);
