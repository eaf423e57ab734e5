/** Runs the manual's fragments about backpressure. */
import { expect, it, vi } from 'vitest';
import { actor, entity, memory } from '../../src/index.ts';
import { SimCluster } from '../../src/testing/index.ts';
import { runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

it('a full mailbox drops a cast, and rejects a call at once', async () => {
  const Printer = actor('printer', () => ({ print: (_text) => new Promise(() => {}) }));
  const { cluster, node } = await simulate();
  const { pid } = runFragment('node.spawn(Printer, [], { mailbox', { node, Printer });
  node.cast(pid, 'print', 'paper jam');
  await cluster.advance(1);
  const accepted = Array.from({ length: 101 }, () => node.cast(pid, 'print', 'invoice'));
  const response = { writeHead: vi.fn(() => response), end: vi.fn() };

  await cluster.run(runFragment("atom('mailbox_full')", { node, Printer, pid, response }), { withinMs: 1 });

  expect(accepted.indexOf(false)).toBe(100);
  expect(response.writeHead).toHaveBeenCalledWith(503);
});

it('a sender waits for a slow connection, and loses nothing', async () => {
  let printed = 0;
  const Printer = actor('printer', () => ({ print: (_invoice) => printed++ }));
  const { cluster, node } = await simulate();
  const office = await cluster.start('office');
  await cluster.run(node.connect(office.name));
  const pid = office.spawn(Printer);
  const invoices = Array.from({ length: 4 }, () => new Uint8Array(600_000));
  const drained = vi.spyOn(node, 'drained');

  await cluster.run(runFragment('node.drained(', { node, pid, invoices }));
  await cluster.advance(1_000);

  expect(drained).toHaveBeenCalledWith(office.name);
  expect(printed).toBe(4);
});

it('a batch job is shed with the default timeout, and finishes with a long timeout', async () => {
  const Account = entity('account', { state: { balance: 0 } }, (self) => ({
    deposit: (amount) => (self.state.balance += amount),
  }));
  await using cluster = new SimCluster({ seed: 1 });
  const states = memory();
  let loaded = Promise.resolve();
  // Loads five keys a second. A node admits 64 starts at once, so the burst must be larger.
  const open = (key) => {
    loaded = loaded.then(() => new Promise((resolve) => cluster.clock.setTimeout(resolve, 200)));
    return loaded.then(() => states.open(key));
  };
  const node = await cluster.start('bank', { entities: [Account], storage: { ...states, open } });
  const many = (name) => Array.from({ length: 120 }, (_, at) => `${name} ${at}`);
  const job = async (customers) => {
    const { accounts } = await runFragment('customers.map(', { node, Account, customers });
    return Promise.all(accounts.map((account) => account.deposit(0)));
  };

  // The node learns how long a start takes without load.
  await cluster.run(node.client(Account('ada')).deposit(10));

  const hasty = many('hasty').map((id) => node.client(Account(id)).deposit(10));
  const outcomes = await cluster.run(Promise.allSettled(hasty));
  await cluster.advance(30_000);
  const balances = await cluster.run(job(many('patient')));

  expect(outcomes.at(-1)).toMatchObject({
    reason: {
      code: 'CallTimeoutError',
      message: expect.stringContaining('overloaded'),
      mayHaveRun: false,
    },
  });
  expect(balances).toEqual(Array(120).fill(10));
});
