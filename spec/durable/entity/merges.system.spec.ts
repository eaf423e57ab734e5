/** Two hosts have run a key, and its states move while its methods still run. */
import { beforeEach, expect, it } from 'vitest';
import { copies, type EntityOptions, type EntitySelf, entity, memory } from '../../../src/index.ts';
import type { SimCluster } from '../../../src/testing/index.ts';
import { variants } from '../../support/seeds.ts';
import { openCluster } from '../../support/simulated.ts';
import { slowExcept } from '../../support/slow.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;
const KEYS = Array.from({ length: 10 }, (_, i) => `k${i}`);
const PATIENT = { timeout: 60_000 };
const CONNECTED_MS = 20_000;

let cluster: SimCluster;
beforeEach(() => {
  cluster = openCluster({ seed: 4, latencyMs: [1, 3] });
});

const List = entity(
  'list',
  (self: EntitySelf<string[]>, _key: string, saved: string[] = []) => {
    let all = saved;
    self.onSave(() => all);
    return {
      add: async (item: string) => {
        all = [...all, item];
        await self.save();
      },
      wait: (ms: number) =>
        new Promise<void>((resolve) => void cluster.clock.setTimeout(() => resolve(), ms)),
      read: () => all,
    };
  },
  { merge: (mine, theirs) => [...new Set([...mine, ...theirs])] },
);

const STORAGES: [string, () => EntityOptions][] = [
  ['without a storage', () => ({})],
  ['with copies()', () => ({ storage: copies(2) })],
  ['with memory()', () => ({ storage: memory() })],
];

/** Splits the cluster, and lets each part save its own list for each key. */
async function savedInBothParts(options: EntityOptions) {
  const entities = [List.with(options)];
  const nodes = [await cluster.start(A, { entities }), await cluster.start(B, { entities })];
  await cluster.advance(CONNECTED_MS);
  cluster.partition([A], [B]);
  await cluster.advance(CONNECTED_MS);
  const lists = nodes.flatMap((node) =>
    KEYS.map((key) => ({ on: node.name, list: node.client(List(key), PATIENT) })),
  );
  await cluster.run(Promise.all(lists.map(({ on, list }) => list.add(on))));
  return lists;
}

/** Both parts of a split have saved their own list. Methods still run when the parts connect again, and meanwhile keys move. */
slowExcept(it, 0).each(
  variants(
    STORAGES.slice(0, 2).flatMap(([storage, options]) =>
      [A, B, 'both'].map((where) => [storage, where, options] as const),
    ),
    2,
  ),
)(
  'after a split, %s, a key merges both states and answers, although methods still run on %s',
  async (_, where, options) => {
    const lists = await savedInBothParts(options());
    const busy = lists.filter(({ on }) => where === 'both' || on === where);
    const waiting = busy.map(({ list }) => list.wait(8_000));
    cluster.heal();
    await cluster.run(Promise.allSettled(waiting));
    await cluster.advance(CONNECTED_MS);
    const states = await cluster.run(Promise.all(lists.map(({ list }) => list.read())));
    for (const state of states) expect([...state].sort()).toEqual([A, B]);
  },
);

it.each(STORAGES)('%s, a key answers if the host that takes it over answers too late', async (_, options) => {
  const entities = [List.with(options())];
  const a = await cluster.start(A, { entities });
  const lists = KEYS.map((key) => a.client(List(key), PATIENT));
  await cluster.run(Promise.all(lists.map((list) => list.add(A))));
  await cluster.start(B, { entities });
  await cluster.advance(500);
  cluster.link(B, A, { latencyMs: 2_200 });
  await cluster.advance(8_000);
  cluster.link(B, A, { latencyMs: [1, 3] });
  await cluster.advance(CONNECTED_MS);
  const states = await cluster.run(Promise.all(lists.map((list) => list.read())));
  for (const state of states) expect(state).toEqual([A]);
});
it('with copies(), what one part has saved is merged although its process was replaced before the hosts agreed', {
  tags: 'slow',
}, async () => {
  const lists = await savedInBothParts({ storage: copies(2) });
  cluster.heal();
  for (let i = 0; i < 100; i += 1) {
    for (const { on, list } of lists) list.add(on).catch(() => {});
    await cluster.advance(100);
  }
  await cluster.advance(CONNECTED_MS);
  const states = await cluster.run(Promise.all(lists.map(({ list }) => list.read())));
  for (const state of states) expect([...new Set(state)].sort()).toEqual([A, B]);
});

it('after a split, a process goes on with the saved state, also if a third process has saved it meanwhile', async () => {
  const kept = memory();
  const others = new Set<string>();
  const storage = {
    ...kept,
    // As soon as a process has saved its last state, another program opens the key and adds to it.
    save: async (...args: Parameters<typeof kept.save>) => {
      await kept.save(...args);
      const [key, , , details] = args;
      if (!others.delete(key)) return;
      const { state, token } = await kept.open(key);
      await kept.save(key, [...(state as string[]), 'third'], token, details);
    },
  };
  const entities = [List.with({ storage, merge: undefined as never })];
  const a = await cluster.start(A, { entities });
  const b = await cluster.start(B, { entities });
  await cluster.advance(CONNECTED_MS);
  cluster.partition([A], [B]);
  await cluster.advance(CONNECTED_MS);
  for (const node of [b, a])
    await cluster.run(Promise.all(KEYS.map((key) => node.client(List(key), PATIENT).add(node.name))));
  for (const key of KEYS) others.add(`list/${key}`);
  cluster.heal();
  await cluster.advance(CONNECTED_MS);
  const changed = KEYS.filter((key) => !others.has(`list/${key}`));
  expect(changed).not.toEqual([]);
  for (const key of changed)
    expect(await cluster.run(a.call(List(key), 'read')), key).toEqual([B, A, 'third']);
});
