import { afterEach, beforeAll, beforeEach, expect } from 'vitest';
import {
  actor,
  child,
  type EntitySelf,
  entity,
  hosts,
  memory,
  type Node,
  supervisor,
} from '../../../src/index.ts';
import { buildDashboard } from '../../support/dashboard.ts';
import { Nodes } from '../../support/nodes.ts';

export const Stock = actor('stock', (_self, apples: number = 0) => ({
  apples,
  sell() {
    throw new Error('sold out');
  },
}));
/** This actor handles its first message until the test ends. So all later messages wait in its mailbox. */
export const Printer = actor('printer', () => ({ print: (_page: number) => new Promise<void>(() => {}) }));
export const Shop = supervisor('shop', {}, () => [
  child(Stock, [10], { name: 'stock' }),
  child(Printer, [], { name: 'printer' }),
]);

export const POOL_MODULE = new URL('../../support/pool/worker.ts', import.meta.url);

export let nodes: Nodes;
/** The nodes have their own port mapper, so these names are free. The picture in the guide shows them. */
export async function pair(): Promise<[Node, Node]> {
  const depot = await nodes.start({ name: 'depot@127.0.0.1' });
  const shop = await nodes.start({
    name: 'shop@127.0.0.1',
    admin: {},
    discovery: hosts([{ name: depot.name, port: depot.port! }]),
  });
  await shop.joined();
  return [shop, depot];
}

/** Two nodes with the entities `cart`, which saves its state, and `room`. */
export async function withCarts(keys: readonly string[], admin = {}) {
  const Cart = entity(
    'cart',
    (self: EntitySelf, key) => ({
      save: () => self.save(),
      name: () => key,
      sleep: () => self.exit('normal'),
    }),
    { storage: memory() },
  );
  const entities = [Cart, entity('room', (_self, key) => ({ name: () => key }))];
  const other = await nodes.start({ name: 'depot@127.0.0.1', entities });
  const node = await nodes.start({
    name: 'shop@127.0.0.1',
    admin,
    entities,
    discovery: hosts([{ name: other.name, port: other.port! }]),
  });
  // Half of the keys move to the second node.
  await expect.poll(() => node.inspect().entities.hosted.cart?.shards).toBe(512);
  for (const key of keys) await node.call(Cart(key), 'save');
  return { node, Cart };
}

/** Registers the hooks of a spec file. */
export function setUp(): void {
  beforeAll(buildDashboard);
  beforeEach(async () => {
    nodes = await Nodes.open();
  });
  afterEach(() => nodes.close());
}
