import { get } from 'node:http';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { actor, entity, memory, ReplyError } from '../../../src/index.ts';
import { type ConvergenceError, converged, SimCluster } from '../../../src/testing/index.ts';
import { recordedRun } from '../../../src/testing/simulation/report.ts';
import { eventText, levelOf, Run } from '../../../src/tools/admin/page/run.ts';

const SHOP = fileURLToPath(new URL('shop/main.ts', import.meta.url));
const SHOP_NAME = 'shop@shop.sim';
const KINDS = ['call', 'call_failed', 'cast', 'save', 'request', 'request_failed'];

const storyOf = ({ timeline }: SimCluster): string[] =>
  timeline.events
    .filter(({ event }) => KINDS.includes(event))
    .map(({ event, detail }) => `${event} ${detail}`);

const Till = actor('till', () => {
  const paid: number[] = [];
  return {
    pay(amount: number) {
      paid.push(amount);
      return paid.length;
    },
    take(all: number[]) {
      return all.splice(0).length;
    },
    refuse(why: string): void {
      throw new ReplyError(why);
    },
  };
});

const Cart = entity(
  'cart',
  (self, _key, saved: string[] = []) => {
    self.onSave(() => saved);
    return {
      async add(item: string) {
        saved.push(item);
        await self.save();
        return saved.length;
      },
      pay: () => self.call('till', 'pay', saved.length),
    };
  },
  { storage: memory() },
);

async function shopWithCart() {
  const cluster = new SimCluster({ seed: 1 });
  const customer = await cluster.start('customer@c.sim', { entities: [Cart] });
  const other = await cluster.start('other@other.sim');
  await cluster.until(converged, { withinMs: 30_000 });
  const till = customer.spawn(Till, [], { name: 'till' });
  return { cluster, customer, other, till };
}

it('the timeline has the calls of actors and entities with their answers or errors, and saved states', async () => {
  const { cluster, customer, other, till } = await shopWithCart();
  await using _ = cluster;
  await cluster.run(customer.call(Cart('42'), 'add', 'tea'));
  await cluster.run(customer.call(Cart('42'), 'pay'));
  await cluster.run(other.call(till, 'take', [1, 2]));
  await expect(cluster.run(other.call(till, 'refuse', 'sold\nout'))).rejects.toThrow('sold\nout');
  other.cast(till, 'pay', 3);
  cluster.crash('customer@c.sim');
  await expect(cluster.run(other.call(till, 'pay', 4))).rejects.toThrow();
  expect(storyOf(cluster)).toEqual([
    'save cart/42: ["tea"]',
    'call customer@c.sim -> cart/42 add("tea"): 1',
    'call cart/42 -> till pay(1): 1',
    'call customer@c.sim -> cart/42 pay(): 1',
    'call other -> till at customer@c.sim take([1,2]): 2',
    'call_failed other -> till at customer@c.sim refuse("sold\\nout"): ReplyError: sold out',
    'cast other -> till at customer@c.sim pay(3)',
    expect.stringMatching(/^call_failed other -> till at customer@c\.sim pay\(4\): CallTimeoutError: /),
  ]);
});

it('long values are cut, and the texts of a program cannot change the terminal', async () => {
  const { cluster, customer } = await shopWithCart();
  await using _ = cluster;
  const text = '\u001b[31m\u202e'.padEnd(1_000_000, 'x');
  await cluster.run(customer.call(Cart(text.slice(0, 20)), 'add', text));
  for (const { detail } of cluster.timeline.events) expect(detail.length).toBeLessThan(1_000);
  expect(storyOf(cluster).at(-1)).toMatch(/xxx\.\.\.\): 1$/);
  const shown = cluster.timeline.toString();
  expect(shown).toContain('cart/\\u001b[31m\\u202e');
  for (const unsafe of ['\u001b', '\u202e']) expect(shown).not.toContain(unsafe);
});

it('an error shows what the programs did last, and the page marks what has failed', async () => {
  const { cluster, customer, till } = await shopWithCart();
  await using _ = cluster;
  await cluster.run(customer.call(till, 'pay', 1));
  await cluster.run(customer.call(till, 'refuse', 'no')).catch(() => {});
  const failure = (await cluster
    .until(() => 'no tea', { withinMs: 1 })
    .catch((error) => error)) as ConvergenceError;
  const lines = failure.message.split('\n');
  const start = lines.indexOf('last calls, requests, saves and output:');
  expect(lines[start + 1]).toMatch(/customer@c\.sim {2}call customer@c\.sim -> till pay\(1\): 1$/);
  expect(failure.message.slice(failure.message.indexOf('last events of'))).not.toContain('till');
  const shown = recordedRun(cluster).events.filter(([, , event]) => KINDS.includes(event));
  expect(shown.map((event) => `${eventText(event)} ${levelOf(event)}`)).toEqual([
    '-> till pay(1): 1 ',
    '-> till refuse("no"): ReplyError: no warn',
  ]);
});

it('the page does not expect that ordinary programs connect to nodes', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.start('a@a.sim');
  await cluster.program(SHOP_NAME, SHOP);
  await cluster.as('customer', () => fetch('http://shop.sim/'));
  expect(new Run(recordedRun(cluster)).scene.snapshot.problems).toEqual([]);
  await cluster.as('customer', () => fetch('http://shop.sim/crash'));
  await cluster.advance(100);
  expect(cluster.timeline.toString()).toMatch(/crash uncaught error: SyntaxError/);
  expect(cluster.timeline.toString()).not.toContain('/src/testing/simulation/');
});

it('the timeline has the HTTP requests of each program, and one seed gives one text', async () => {
  const run = async () => {
    await using cluster = new SimCluster({ seed: 3, latencyMs: [1, 20] });
    await cluster.program(SHOP_NAME, SHOP, { env: { PORT: '80' } });
    await cluster.as('customer', async () => {
      await fetch('http://shop.sim/orders', { method: 'POST' });
      await new Promise((resolve) =>
        get('http://shop.sim/?q=tea', (response) => response.resume().on('end', resolve)),
      );
      await new Promise((resolve) => get('http://shop.sim:81/').on('error', resolve));
      await fetch('http://shop.sim:81/').catch(() => {});
    });
    cluster.partition(SHOP_NAME, 'customer@customer.sim');
    const late = cluster.as('customer', () =>
      fetch('http://shop.sim/', { signal: AbortSignal.timeout(500) }),
    );
    await expect(late).rejects.toThrow('timeout');
    expect(storyOf(cluster)).toEqual([
      'request customer -> shop POST /orders: 200',
      'request customer -> shop GET /?q=tea: 200',
      expect.stringMatching(/^request_failed customer -> shop:81 GET \/: connect ECONNREFUSED/),
      expect.stringMatching(/^request_failed customer -> shop:81 GET \/: connect ECONNREFUSED/),
      'request_failed customer -> shop GET /: The operation was aborted due to timeout',
    ]);
    return cluster.timeline.toString();
  };
  expect(await run()).toBe(await run());
});
