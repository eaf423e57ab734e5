/** Moves money between the accounts of `accounts.ts`, and checks that the total stays. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { SeededRandom } from '../../../src/testing/simulation/seeded-random.ts';
import type { Database } from '../database.ts';
import { pick } from './load.ts';
import { eventually, type Nodes } from './nodes.ts';
import { OPENING_BALANCE, WAYS } from './protocol.ts';
import type { Report } from './report.ts';

const ACCOUNTS = 20;
const TICK_MS = 100;
/** A retry may wait for a minute, and then has a queue behind it. */
const SETTLE_LIMIT_MS = 180_000;
const sumOf = (field: string): string => `coalesce(sum((state->>'${field}')::int), 0)`;
const SUMS = `SELECT concat_ws(' ', count(*), ${['balance', 'begun', 'ended'].map(sumOf)})
  FROM beamish.states WHERE key LIKE 'account-%'`;

/** Returns a function that ends the transfers, and resolves when no call is open. */
export function moveMoney(nodes: Nodes, random: SeededRandom): () => Promise<unknown> {
  const open = new Set<Promise<unknown>>();
  const account = (): string => `account-${random.between(1, ACCOUNTS)}`;
  const timer = setInterval(() => {
    const transfer = {
      way: pick(random, WAYS)!,
      from: account(),
      to: account(),
      amount: random.between(1, 20),
    };
    const call = nodes.transfer(pick(random, nodes.serving) ?? 0, transfer).then(() => open.delete(call));
    open.add(call);
  }, TICK_MS);
  return () => {
    clearInterval(timer);
    return Promise.all(open);
  };
}

/** Asks the database, because a call would start the key, and so deliver what the hosts have forgotten. */
export async function checkMoney(database: Database, report: Report): Promise<void> {
  let [accounts, total, begun, ended] = [0, 0, 0, 0];
  await eventually(SETTLE_LIMIT_MS, async () => {
    await sleep(2_000);
    [accounts = 0, total = 0, begun = 0, ended = 0] = (await database.sql(SUMS))[0]!.split(' ').map(Number);
    return begun === ended;
  });
  const wanted = accounts * OPENING_BALANCE;
  report.result(
    `${ended} of ${begun} transfers have ended, and the accounts have ${total} of ${wanted}`,
    begun > 0 && begun === ended && total === wanted,
  );
}
