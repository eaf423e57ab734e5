/**
 * A bank that moves money by the outbox and by child runs, and books each change in a table.
 * `load STORAGE` makes transfers until its stdin ends. `audit STORAGE` finishes the open ones, and prints the sums.
 */

import { randomInt } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { envelopeOf } from '../../../../src/durable/entity/operations/states/values.ts';
import { postgres } from '../../../../src/durable/storage/backends/postgres/index.ts';
import { inspectionOf } from '../../../../src/durable/storage/contract/abilities.ts';
import { OUTBOX } from '../../../../src/durable/storage/formats/stored-sends.ts';
import { hasEnded } from '../../../../src/durable/storage/formats/stored-tasks.ts';
import { entity, files, local, startNode } from '../../../../src/index.ts';
import { wholeValue } from '../whole-value.ts';

const KEYS = Array.from({ length: 20 }, (_, at) => `a${at}`);
const CLIENTS = 4;

const Account = entity('account', { state: { balance: 0, entries: 0 } }, (self) => {
  const ledger = self.table<number, number>('ledger');
  const book = (amount: number): void => {
    self.state.balance += amount;
    ledger.set(++self.state.entries, amount);
  };
  const credit = self.task(
    'credit',
    async ({ update }, amount: number) => update('book', () => book(amount)),
    { overlap: 'queue' },
  );
  const pay = self.task(
    'pay',
    async ({ call, update }, to: string, amount: number) => {
      update('book', () => book(-amount));
      await call('credit', Account(to)).credit(amount);
    },
    { overlap: 'queue' },
  );
  return {
    book,
    credit: (amount: number) => credit.run(amount),
    pay: (to: string, amount: number) => pay.run(to, amount),
    wire(to: string, amount: number) {
      book(-amount);
      self.outbox(Account(to)).book(amount);
    },
    async sums() {
      let booked = 0;
      for (let after = 0; after < self.state.entries; after += 100)
        for (const { value } of await ledger.list({ after, limit: 100 })) booked += value;
      return { ...self.state, booked };
    },
  };
});

const [role, place] = process.argv.slice(2) as [string, string];
const [backend, folder] = place.split(':') as [string, string];
const storage = backend === 'postgres' ? postgres(place) : (backend === 'files' ? files : local)(folder);

/** Counts the accounts that have an open run or an undelivered send. */
async function countOpen(): Promise<number> {
  const reader = inspectionOf(storage)!.reader();
  const all = await Promise.all(
    KEYS.map(async (key) => envelopeOf(await wholeValue(reader, `account/${key}`))!.lists!),
  );
  await reader.close?.();
  return all.filter(
    ({ tasks = [], kept = [] }) => !tasks.every(hasEnded) || kept.some(([list]) => list === OUTBOX),
  ).length;
}

const open = role === 'audit' ? await countOpen() : 0;
const node = await startNode({ entities: [Account], storage });
const account = (key: string) => node.client(Account(key), { timeout: 120_000 });

if (role === 'load') {
  await Promise.all(KEYS.map((key) => account(key).book(1_000)));
  process.stdin.on('end', () => process.exit()).resume();
  const transfer = async (): Promise<void> => {
    const from = randomInt(KEYS.length);
    const to = (from + randomInt(1, KEYS.length)) % KEYS.length;
    await account(KEYS[from]!)[randomInt(2) ? 'pay' : 'wire'](KEYS[to]!, randomInt(1, 100));
  };
  await transfer();
  console.log('busy');
  await Promise.all(
    Array.from({ length: CLIENTS }, async () => {
      for (;;) await Promise.all([transfer(), setTimeout(20)]);
    }),
  );
} else {
  const read = () => Promise.all(KEYS.map((key) => account(key).sums()));
  let all = await read();
  for (let before: unknown; !isDeepStrictEqual(all, before); all = await read()) {
    before = all;
    while ((await countOpen()) > 0) await setTimeout(100);
  }
  const sum = (field: 'balance' | 'booked' | 'entries'): number =>
    all.reduce((total, one) => total + one[field], 0);
  console.log(
    JSON.stringify({ balance: sum('balance'), booked: sum('booked'), entries: sum('entries'), open }),
  );
  await node.stop();
}
