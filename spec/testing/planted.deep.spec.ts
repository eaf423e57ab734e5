/** `explore()` with its default settings finds ten mistakes that real services have. */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { type Exploration, ExploreError, explore } from '../../src/testing/index.ts';

const file = (name: string) => fileURLToPath(new URL(`planted/${name}.mjs`, import.meta.url));
const SHOPS = ['left', 'right'];

async function ask(host: string, method: string, path = '') {
  const answer = await fetch(`http://${host}.sim/${path}`, { method, signal: AbortSignal.timeout(10_000) });
  const body = await answer.json();
  if (!answer.ok) throw new Error(`${host} does not work: ${body}`);
  return body as string[];
}

/** Returns the orders that the shop has confirmed. */
async function customer(shop: string) {
  const confirmed: string[] = [];
  for (let at = 0; at < 4; at++) {
    await sleep(1_500 * Math.random());
    await ask(shop, 'POST', `${shop}-${at}`).then(
      () => confirmed.push(`${shop}-${at}`),
      () => {},
    );
    await ask(shop, 'GET').catch(() => {});
  }
  return confirmed;
}

const shops = (BUG: string): Exploration<string[]> => ({
  programs: {
    store: [file('store'), { env: { BUG } }],
    ...Object.fromEntries(SHOPS.map((NAME) => [NAME, [file('shop'), { env: { BUG, NAME } }]])),
  },
  client: async () => (await Promise.all(SHOPS.map(customer))).flat(),
  check: async (confirmed) => {
    const compare = async () => {
      const stored = Object.values(await ask('store', 'GET'));
      if (new Set(stored).size < stored.length) throw new Error('an order exists twice');
      if (confirmed.some((order) => !stored.includes(order))) throw new Error('an order is lost');
      for (const shop of SHOPS)
        if (String(await ask(shop, 'GET')) !== String(stored)) throw new Error(`${shop} lists old orders`);
    };
    await compare();
    for (const shop of SHOPS) await ask(shop, 'POST', `${shop}-last`);
    await sleep(1_000);
    await compare();
  },
});

it.each([
  ['stale cache', 'lists old orders'],
  ['retry without an id', 'an order exists twice'],
  ['no error listener', 'uncaught error'],
  ['unhandled rejection', 'uncaught error'],
  ['answer before write', 'an order is lost'],
  ['ids from a counter', 'an order is lost'],
  ['read, then write', 'an order is lost'],
  ['no timeout on a connection', 'lists old orders'],
  ['no reconnect', 'no connection to the store'],
  ['lock kept after an error', 'busy'],
])('explore finds the planted bug: %s', async (bug, symptom) => {
  const error = await explore(shops(bug), { processes: 1 }).catch((thrown) => thrown);
  expect(error).toBeInstanceOf(ExploreError);
  expect(error.message.split('\n')[0], error.message).toContain(symptom);
});

it('explore finds nothing in the same shops without a bug', async () => {
  await expect(explore(shops('none'), { seeds: 100, processes: 1 })).resolves.toBeUndefined();
});
