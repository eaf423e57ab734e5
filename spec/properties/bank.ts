/**
 * A bank whose transfers go by outbox, `call()`, children and SQL, through crashes, cancellations, outages of
 * days, whole restores, and each retry and rerun that needs no `force`. No money may appear or vanish, each
 * outside effect has one idempotency key, and no receipt is held at the end.
 */

import { withAbilities } from '../../src/durable/storage/contract/abilities.ts';
import { entity, hosts, type ListedTask, type Node, ReplyError, type Storage } from '../../src/index.ts';
import { BankDatabase } from './bank-database.ts';
import { assert, names, randomOf, simulate } from './common.ts';

// biome-ignore lint/suspicious/noExplicitAny: the bodies take what the bank gives them
type Any = any;

const MINUTE = 60_000;
const DAY = 24 * 60 * MINUTE;
export const ACCOUNTS = ['ada', 'ben', 'cy'];
export const OPENING = 1_000;

/** A service outside of the cluster. It does each piece of work once for each idempotency key. */
export class Service {
  readonly keys = new Map<string, Set<string>>();
  /** Whether the answer to a request is lost. */
  loses = (): boolean => false;

  request(work: string, key: string): void {
    this.keys.getOrInsert(work, new Set()).add(key);
    if (this.loses()) throw new Error('504');
  }

  get repeated(): string[] {
    return [...this.keys].flatMap(([work, keys]) => (keys.size > 1 ? work : []));
  }
}

export function bankOf(service: Service) {
  const once = { retries: 1, backoff: 100, onExhausted: 'throw', keepInput: true } as const;
  // Each deposit causes a letter, which is a run in a key of its own.
  const Letter = entity('letter', { state: {} }, (self, id) => {
    const mail = self.task(
      'mail',
      ({ step }) => step('post', ({ idempotencyKey }) => service.request(`letter ${id}`, idempotencyKey)),
      once,
    );
    return { send: () => void mail.start() };
  });
  // A subscription bills each day until it is cancelled. Its `finally` tries to go on even then.
  const Plan = entity('plan', { state: { bills: 0, billsAtCancel: -1 } }, (self) => {
    const bill: Any = self.task(
      'bill',
      async ({ sleep, update }) => {
        try {
          await sleep('day', DAY);
          update('bill', (state) => (state.bills += 1));
        } finally {
          update('next', () => void bill.start());
        }
      },
      { overlap: 'queue' },
    );
    return {
      begin: () => void (self.state.billsAtCancel < 0 && bill.start()),
      cancel() {
        bill.cancel();
        if (self.state.billsAtCancel < 0) self.state.billsAtCancel = self.state.bills;
      },
      look: () => self.state,
    };
  });
  const Account: Any = entity('account', { state: { balance: OPENING } }, (self) => {
    const credit = (id: string, amount: number): void => {
      self.state.balance += amount;
      self.outbox(Letter(id)).send();
    };
    const clear = self.task(
      'clear',
      async ({ step, update }, id: string, amount: number) => {
        await step('check', ({ idempotencyKey }) => service.request(`check ${id}`, idempotencyKey));
        update('credit', () => credit(id, amount));
      },
      { overlap: 'queue' },
    );
    const move = self.task(
      'move',
      async ({ call, update }: Any, method: string, to: string, id: string, amount: number) => {
        update('debit', (state: Any) => (state.balance -= amount));
        try {
          await call('pay', Account(to))[method](id, amount);
        } catch (error) {
          update('refund', (state: Any) => (state.balance += amount));
          throw error;
        }
      },
      { overlap: 'queue' },
    );
    return {
      byOutbox(to: string, id: string, amount: number) {
        self.state.balance -= amount;
        (self.outbox(Account(to)) as Any).deposit(id, amount);
      },
      byCall: (to: string, id: string, amount: number) => void move.start('deposit', to, id, amount),
      byChild: (to: string, id: string, amount: number) => void move.start('clear', to, id, amount),
      cancel: () => void move.cancel(),
      deposit: credit,
      // This method causes no letter, because a restore may change whether it refuses, and so its id.
      async wire(_id: string, amount: number) {
        if (service.loses()) throw new ReplyError('the account is frozen');
        if (service.loses()) throw new Error('the method has failed before its commit');
        self.state.balance += amount;
        await self.save();
        if (service.loses()) throw new Error('the method has failed after its commit');
      },
      clear: (id: string, amount: number) => clear.run(id, amount),
      balance: () => self.state.balance,
    };
  });
  return { Account, Letter, Plan, entities: [Account, Letter, Plan] };
}

/** Only `wire` commits without an answer. Any other message that needs force fails the bank. */
const retry = (row: ListedTask): Promise<unknown> =>
  row
    .retry()
    .catch(({ code }) => code === 'RetryNeedsForce' && row.step === 'wire' && row.retry({ committed: true }));

/** Does what the tools offer without `force`. */
export async function operate(node: Node, entities: readonly Any[]): Promise<void> {
  for (const one of entities) {
    for (const row of await node.tasks(one, { status: 'stuck' })) await retry(row).catch(() => {});
    for (const row of await node.tasks(one, { status: 'failed' })) await row.rerun().catch(() => {});
  }
}

/** @param hasSql - without it, the storage is no arbiter either, like `local()` */
export async function bankBalances(seed: number, hasSql = true): Promise<void> {
  using cluster = simulate(seed, { record: false });
  const random = randomOf(seed, 'bank');
  const pick = <T>(all: readonly T[]): T => all[random.between(0, all.length - 1)]!;
  const service = new Service();
  service.loses = () => random.chance(1 / 3);
  const { Account, Plan, entities } = bankOf(service);
  const all = names(2);
  let database = new BankDatabase(() => cluster.clock.wallMs());
  let backup: BankDatabase | undefined;
  let nodes: Node[] = [];
  /** The power fails just after so many further writes. */
  let writesLeft = Infinity;
  const keys = new Set<string>();

  const crashAll = (): void => {
    for (const { name } of nodes.splice(0)) cluster.crash(name);
  };
  const afterWrite = async (): Promise<void> => {
    if (--writesLeft !== 0) return;
    crashAll();
    await new Promise(() => {});
  };
  const openBank = async (): Promise<void> => {
    const real = database.states;
    const storage: Storage = {
      ...real,
      async save(key, value: Any, ...rest) {
        await real.save(key, value, ...rest);
        keys.add(key);
        await afterWrite();
      },
    };
    if (hasSql) withAbilities(storage, { arbiter: database.arbiter(afterWrite) });
    writesLeft = Infinity;
    const options = { entities, storage, discovery: hosts(all), log: 'silent' } as const;
    nodes = await Promise.all(all.map((name) => cluster.start(name, options)));
    await cluster.advance(10_000);
  };
  const client = (address: Any): Any => pick(nodes).client(address);
  const attempt = (work: Promise<unknown>): void => void work.catch(() => {});

  await openBank();
  await cluster.run(client(Plan('1')).begin());
  let transfers = 0;
  for (let round = 0; round < 4; round += 1) {
    database.refusesOutcomes = hasSql && random.chance(1 / 5);
    if (!database.refusesOutcomes) writesLeft = random.between(1, 25);
    for (let left = 6; left > 0 && nodes.length > 0; left -= 1) {
      const [from, way] = [
        client(Account(pick(ACCOUNTS))),
        pick(['byOutbox', 'byCall', 'byChild', 'cancel']),
      ];
      attempt(from[way](pick(ACCOUNTS), `t${transfers++}`, random.between(1, 50)));
      if (hasSql && random.chance(1 / 3))
        database.pay(
          `account/${pick(ACCOUNTS)}`,
          pick(['deposit', 'wire']),
          `t${transfers++}`,
          random.between(1, 50),
        );
      if (random.chance(1 / 12)) attempt(client(Plan('1')).cancel());
      await cluster.advance(pick([0, 1, 3, 200, 3_000]));
    }
    // The receivers ask for the rows, and store what they have learned.
    if (database.refusesOutcomes) await cluster.advance(8_000);
    database.refusesOutcomes = false;
    crashAll();
    if (backup !== undefined && random.chance(1 / 3)) [database, backup] = [backup, undefined];
    else if (random.chance(1 / 2)) backup = await cluster.run(database.backup());
    await cluster.advance(pick([1_000, 3 * DAY]));
    await openBank();
    await cluster.run(operate(nodes[0]!, entities));
    await cluster.advance(pick([0, 5_000]));
  }

  service.loses = () => false;
  await cluster.advance(MINUTE);
  await cluster.run(operate(nodes[0]!, entities));
  await cluster.advance(MINUTE);
  crashAll();
  await cluster.advance(2 * DAY);
  await openBank();
  await cluster.advance(MINUTE);

  const balances: number[] = await cluster.run(
    Promise.all(ACCOUNTS.map((key) => client(Account(key)).balance())),
  );
  const open = await cluster.run(nodes[0]!.tasks(Account));
  assert(open.length === 0, () => `work is left: ${JSON.stringify(open)}`);
  const { sends, paid } = database;
  assert(sends.size === 0, () => `sends from SQL are left: ${JSON.stringify([...sends.values()])}`);
  const total = balances.reduce((sum, one) => sum + one);
  assert(
    total === ACCOUNTS.length * OPENING + paid,
    () => `the accounts have ${balances}, and SQL has paid ${paid}`,
  );
  assert(service.repeated.length === 0, () => `these had several idempotency keys: ${service.repeated}`);
  const { bills, billsAtCancel } = await cluster.run<Any>(client(Plan('1')).look());
  // A sleep that has ended before the cancellation may still bill.
  assert(
    billsAtCancel < 0 || bills <= billsAtCancel + 1,
    () => `${bills} bills, ${billsAtCancel} before cancel()`,
  );
  const plans = await cluster.run(nodes[0]!.tasks(Plan));
  assert(billsAtCancel < 0 || plans.length === 0, () => 'a cancelled subscription goes on');
  for (const key of keys) {
    const { state }: Any = await database.states.open(key);
    assert(state?.asksMs === undefined && state?.kept === undefined, () => `${key} holds receipts`);
  }
}
