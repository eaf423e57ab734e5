/** The entities of the golden files of format 6. */
import { expect } from 'vitest';
import { entity, type Node, type Storage } from '../../../../src/index.ts';
import { Nodes } from '../../../support/nodes.ts';
import type { Any } from '../../entity/state/lab.ts';

const SOON = { timeout: 30_000 };
/** The receiver would refuse the sends of a golden file after a day. */
const CENTURY_MS = 100 * 365 * 86_400_000;

function defineShops() {
  const Bank = entity('bank', { state: { got: [] as unknown[] }, idempotencyTtl: CENTURY_MS }, (self) => ({
    add: (value: unknown) => self.state.got.push(value),
    got: () => self.state.got,
  }));
  const Shop: Any = entity('shop', { state: { isOpen: false, ran: [] as unknown[] } }, (self, key) => {
    const work = self.task(
      'work',
      async ({ call, until, update }, value: number): Promise<unknown> => {
        if (key === 'parent') return ['child', await (call('child', Shop('child')) as Any).work(value)];
        await until('open', ({ isOpen }) => isOpen);
        update('note', ({ ran }) => void ran.push(value));
        return -value;
      },
      { overlap: 'queue' },
    );
    return {
      send(values: unknown[], removes = false) {
        for (const value of values) self.outbox(Bank(key)).add(value);
        if (removes) void self.remove();
      },
      pay: (value: unknown) => self.outbox(Bank(key)).add(value),
      work: (value: number) => work.run(value),
      open: () => (self.state.isOpen = true),
      look: () => [work.status, self.state.ran],
    };
  });
  return { Bank, Shop };
}

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at + 1);
/** By key. Four entries fit the head, and the others are rows. */
const SENDS = { head: [new Date(5), 2n], rows: numbers(10), removed: numbers(6), stuck: ['refused', 1] };
const QUEUED = numbers(7);
const RUNS = [...QUEUED.map((value) => ['queue', value] as const), ['parent', 9] as const];
export const SHOPS = [...Object.keys(SENDS), 'queue', 'parent', 'child'];

const { Bank, Shop } = defineShops();
const shop = (node: Node, key: string, options = {}): Any => node.client(Shop(key), { ...SOON, ...options });
const runOf = (node: Node, key: string, value: number): Promise<unknown> =>
  shop(node, key, { idempotencyKey: `run ${value}` }).work(value);

/** Lets all work end, except the stuck send. No call starts the keys that have sends. */
export async function expectGoldenShops(storage: Storage): Promise<void> {
  const nodes = await Nodes.open();
  try {
    const node = await nodes.start({ entities: [Bank, Shop], storage });
    for (const [key, values] of Object.entries({ ...SENDS, stuck: [] }))
      await expect.poll(() => node.call(Bank(key), 'got'), SOON).toEqual(values);
    for (const key of ['queue', 'child']) await shop(node, key).open();
    const results = await Promise.all(RUNS.map(([key, value]) => runOf(node, key, value)));
    expect(results).toEqual([...QUEUED.map((value) => -value), ['child', -9]]);
    expect(await shop(node, 'queue').look()).toEqual(['done', QUEUED]);
    expect(await shop(node, 'child').look()).toEqual(['done', [9]]);
    expect(await node.call(Bank('stuck'), 'got')).toEqual([]);
    expect(await storage.keys!('shop')).not.toContain('removed');
  } finally {
    await nodes.close();
  }
}
