/** The option `index`, and `entityKeys()` with the storage backends that it scans. */
import { describe, expect, expectTypeOf, it } from 'vitest';
import {
  copies,
  type Entity,
  entity,
  type KeyQuery,
  memory,
  type Node,
  type Storage,
  singleton,
} from '../../../../../src/index.ts';
import { errorNaming, naming } from '../../../../support/messages.ts';
import { startAll, useCluster } from '../../../../support/simulated.ts';
import { jsonStorage } from '../../../storage/storage-backends.ts';
import { counts, Job, Order, searchOf, setAll, startWith, WAITING, whereCases } from './where-cases.ts';

describe('a search in memory()', () => whereCases(memory));
describe('a search in copies()', () => whereCases(() => copies(), { lasts: false }));
describe("a search in a user's storage", () => whereCases(jsonStorage, { isRich: false }));

describe('a mistake', () => {
  const state = { status: 'new', tags: [] as string[], total: 0 };
  const setup = () => ({});

  it('in the option index is an error of the compiler and of entity()', () => {
    // @ts-expect-error a typo
    expect(() => entity('a', { state, index: ['staus'] }, setup)).toThrow('(status, tags, total)');
    // @ts-expect-error an array cannot be compared
    expect(() => entity('a', { state, index: ['tags'] }, setup)).toThrow(
      'index[0]: expected a field with a string',
    );
    // @ts-expect-error no array
    expect(() => entity('a', { state, index: 'status' }, setup)).toThrow("as in ['status']");
    // @ts-expect-error no state
    expect(() => entity('a', { index: ['status'] }, setup)).toThrow('only for an entity with state');
    // @ts-expect-error a singleton
    expect(() => singleton('a', { state, index: ['status'] }, setup)).toThrow('a singleton has no keys');
  });

  it('in a query is an error of the compiler and of entityKeys()', async () => {
    const Cart = entity('cart', { state, index: ['status'] }, setup).with({ idleTimeout: 1_000 });
    const Plain = entity('plain', setup);
    const node = await startWith(memory(), Cart);
    const refuses = (query: KeyQuery<typeof Cart>, ...facts: string[]) =>
      expect(node.entityKeys(Cart, query)).rejects.toThrow(errorNaming('OptionsError', ...facts));
    // @ts-expect-error not indexed
    await refuses({ where: { total: 0 } }, 'option index: ["status", "total"]');
    // @ts-expect-error a typo
    await refuses({ where: { staus: 'new' } }, 'no such field', 'has status');
    // @ts-expect-error no operators
    await refuses({ where: { status: { in: ['new'] } } }, 'tests only for equality');
    await refuses({ where: { status: undefined as never } }, 'Leave the field out');
    await refuses({ where: { status: Number.NaN as never } }, 'got NaN');
    await refuses({ where: 'status' as never }, 'where');
    await refuses({ limit: 0 }, 'limit');
    await refuses({ after: 7 as never }, 'after', 'previous batch');
    await refuses({ offset: 7 } as never, 'offset');
    // @ts-expect-error no index
    await expect(node.entityKeys(Plain, WAITING)).rejects.toThrow(
      errorNaming('OptionsError', 'state and index'),
    );
    // @ts-expect-error a number is no string
    expect(await node.entityKeys(Cart, { where: { status: 1 } })).toEqual([]);
    expectTypeOf(Cart).toExtend<Entity<'cart', object>>();
  });
});

it('a storage that fails makes the query fail, and gives no short result', async () => {
  const inner = jsonStorage();
  await inner.save('order/a', {}, (await inner.open('order/a')).token, { shard: 0, alarm: undefined });
  const node = await startWith({ ...inner, open: () => Promise.reject(new Error('offline')) }, Order);
  await expect(node.entityKeys(Order, WAITING)).rejects.toThrow('cannot read order/a: offline');
});

describe('in a cluster', () => {
  const [A, B, C] = ['a@a.sim', 'b@b.sim', 'c@c.sim'] as const;
  const KEYS = Array.from({ length: 40 }, (_, at) => `k${at}`).sort();
  const cluster = useCluster({ seed: 5, latencyMs: [1, 3] });

  const sleep = (ms: number) => new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, ms));
  const hostOn = (storage: Storage) => ({ entities: [Order, Job], storage });

  /** A process needs 2 ms for `open`, but a read takes effect only after a second. */
  function slowReads(): {
    readonly storage: Storage;
    readonly slow: Set<string>;
    readonly refused: string[];
  } {
    const [inner, slow, refused] = [jsonStorage(), new Set<string>(), [] as string[]];
    const storage: Storage = {
      ...inner,
      open: (key) => sleep(slow.delete(key) ? 1_000 : 2).then(() => inner.open(key)),
      save: (key, ...rest) =>
        inner.save(key, ...rest).catch((error) => {
          refused.push(key);
          throw error;
        }),
    };
    return { storage, slow, refused };
  }

  it.each([
    ['copies()', () => copies(1)],
    ["a user's storage", jsonStorage],
  ])(
    'each node finds the keys of all in %s, and no process starts or ends',
    { tags: 'slow' },
    async (_, make) => {
      const storage = make();
      const [a, b] = (await startAll(cluster, [A, B], hostOn(storage))) as [Node, Node];
      const client = await cluster.start(C, { storage });
      await cluster.advance(5_000);
      await cluster.run(setAll(a, Object.fromEntries(KEYS.map((key) => [key, WAITING.where]))));
      await cluster.run(Promise.all(KEYS.map((key) => a.call(Job(key), 'start', 'one', 'waiting'))));
      const { setups } = counts;
      for (const node of [a, b, client])
        expect(await cluster.run(node.entityKeys(Order, WAITING))).toEqual(KEYS);
      await cluster.run(setAll(b, Object.fromEntries(KEYS.map((key) => [key, { note: 'saved' }]))));
      expect(counts.setups).toBe(setups);
      await cluster.advance(400_000);
      expect(await cluster.run(client.entityKeys(Order, WAITING))).toEqual(KEYS);
      expect(counts.setups).toBe(setups);
      const [ofA, ofB] = await cluster.run(
        Promise.all(
          [a, b].map((node) =>
            searchOf(node)
              .taskCounts('job')
              .then(({ counts }) => counts),
          ),
        ),
      );
      expect([ofA!.waiting + ofB!.waiting, ofA!.waiting > 0, ofB!.waiting > 0]).toEqual([40, true, true]);
    },
  );

  it.each(['starts', 'moves to a new node', 'moves from a node that stops'])(
    "a slow read of a user's storage does not fence a key that %s meanwhile",
    async (event) => {
      const { storage, slow, refused } = slowReads();
      const keys = KEYS.slice(0, 20);
      const a = await cluster.start(A, hostOn(storage));
      let caller = a;
      if (event.endsWith('stops')) caller = await cluster.start(B, hostOn(storage));
      await cluster.run(setAll(a, Object.fromEntries(keys.map((key) => [key, WAITING.where]))));
      await cluster.advance(400_000);
      let isOver = false;
      const reads = (async () => {
        while (!isOver) {
          for (const key of keys) slow.add(`order/${key}`);
          await a.entityKeys(Order, WAITING).catch(() => sleep(100));
        }
      })();
      await cluster.advance(100);
      if (event.endsWith('new node')) {
        await cluster.start(B, hostOn(storage));
        const shardsOfB = () => cluster.node(B).inspect().entities.hosted.order!.shards;
        await cluster.until(() => shardsOfB() > 0, { withinMs: 60_000 });
      }
      if (event.endsWith('stops')) await cluster.run(a.stop());
      isOver = true;
      slow.clear();
      for (const note of ['first', 'second']) {
        await cluster.run(setAll(caller, Object.fromEntries(keys.map((key) => [key, { note }]))));
        await cluster.advance(2_000);
      }
      await cluster.run(reads);
      expect(refused).toEqual([]);
    },
  );

  it("a node that reaches no host says that it needs one to read a user's storage", async () => {
    const storage = jsonStorage();
    await cluster.run(setAll(await cluster.start(A, hostOn(storage)), { a: WAITING.where }));
    await cluster.stop(A);
    const client = await cluster.start(C, { storage });
    expect(await cluster.run(client.entityKeys(Order, { limit: 5 }))).toEqual(['a']);
    await expect(cluster.run(client.entityKeys(Order, WAITING))).rejects.toThrow(
      naming('Connect', 'hosts order'),
    );
  });
});
