/** Runs fragments from the docstrings of entities and tasks. */
import { expect, it } from 'vitest';
import { entity, ReplyError } from '../../src/index.ts';
import { DAY, runDocstring } from './pages.ts';
import { simulate, startBody } from './simulation.ts';

const ENTITY = 'src/durable/entity';
const TASKS = `${ENTITY}/tasks/interface.ts`;

/** Starts a node, and returns a client of one key of an entity with this state and setup. */
async function keyWith(state, setup, ...others) {
  const Thing = entity('thing', { state }, setup);
  const { cluster, node } = await simulate({ entities: [Thing, ...others] });
  return { cluster, node, Thing, key: node.client(Thing('1')) };
}

it('a reset replaces the state, and empties the table', async () => {
  const { cluster, key } = await keyWith({ round: 1 }, (self) => ({
    ...runDocstring(`${ENTITY}/key/self.ts`, 'reset(round)', { self }),
    score: () => self.table('scores').set('ada', 3),
    read: async () => [self.state, await self.table('scores').list()],
  }));

  await cluster.run(key.score());
  await cluster.run(key.reset(2));

  expect(await cluster.run(key.read())).toEqual([{ round: 2 }, []]);
});

it('a paged feed has no limit until a call gives it one', async () => {
  const { cluster, key } = await keyWith({}, (self) => {
    const { history, say } = runDocstring(`${ENTITY}/key/feed-interface.ts`, 'say: (text)', { self });
    return {
      history,
      sayAll: (count) => Array.from({ length: count }, (_, at) => say(`${at}`)).length,
      count: async () => (await self.feed('messages').read({ limit: 2_000 })).length,
    };
  });

  await cluster.run(key.history());
  await cluster.run(key.sayAll(60));
  expect(await cluster.run(key.count())).toBe(50);
  await cluster.advance(DAY);
  await cluster.run(key.sayAll(1_100));

  expect(await cluster.run(key.count())).toBe(1_150);
});

it('a generator commits each item before it yields', async () => {
  const { cluster, key } = await keyWith({ items: [] }, (self) => ({
    ...runDocstring(`${ENTITY}/stateful/state-self.ts`, '*addAll', { self }),
    items: () => self.state.items,
  }));

  const lines = await cluster.run(Array.fromAsync(key.addAll(['tea', 'milk'])));

  expect(lines).toEqual(['added tea', 'added milk']);
  expect(await cluster.run(key.items())).toEqual(['tea', 'milk']);
});

it('two payments in two steps have different idempotency keys', async () => {
  const keys = new Set();
  const bank = { pay: (_to, _amount, key) => void keys.add(key) };

  await startBody({}, ({ step }) =>
    runDocstring(TASKS, "'pay seller'", { step, bank, seller: 'ada', courier: 'ben' }),
  );

  expect(keys.size).toBe(2);
});

it('a step stores the id from a row that also has an instance of a class', async () => {
  class Interval {}
  const db = { query: async () => ({ rows: [{ id: 7, age: new Interval() }] }) };

  const job = await startBody({ id: 0 }, async ({ step, update }) => {
    const { id } = await runDocstring(TASKS, "'find customer'", { step, db, sql: '', email: '' });
    update('found', (state) => (state.id = id));
  });

  expect(await job.read()).toEqual({ status: 'done', state: { id: 7 } });
});

it('a deposit that has used up its retries is refunded', async () => {
  const Account = entity('account', { state: { balance: 0 } }, (self, id) => ({
    deposit(amount) {
      self.state.balance += amount;
      if (id === 'ben') throw new Error('broken');
    },
    balance: () => self.state.balance,
  }));
  const body = ({ call, scope }) =>
    runDocstring(TASKS, "call('refund'", { call, scope, Account, from: 'ada', to: 'ben', amount: 5 });
  const setup = (self) => {
    const transfer = self.task('transfer', body);
    return { transfer: () => transfer.run() };
  };
  const { cluster, node, key } = await keyWith({}, setup, Account);
  const balanceOf = (id) => cluster.run(node.client(Account(id)).balance());

  await expect(cluster.run(key.transfer())).rejects.toMatchObject({ code: 'StepFailedError' });

  expect([await balanceOf('ada'), await balanceOf('ben')]).toEqual([5, 0]);
});

it('a repeated call waits for the run that the first call has started', async () => {
  let starts = 0;
  const { cluster, node, Thing } = await keyWith({}, (self) => {
    const write = self.task('write', async ({ sleep, step }, topic) => {
      await step('count', () => ++starts);
      await sleep('think', 90_000);
      return `all about ${topic}`;
    });
    return { write: (topic) => write.run(topic) };
  });

  const waits = runDocstring(TASKS, "'tea report'", { node, Report: Thing });
  await cluster.advance(80_000);
  const { text } = await cluster.run(waits);

  expect([text, starts]).toEqual(['all about tea', 1]);
});

it.each(['done', 'failed'])('a job with the status %s is removed a week after its end', async (status) => {
  const WEEK = 7 * DAY;
  const { cluster, key } = await keyWith({}, (self) => {
    const send = self.task('send', async ({ sleep }) => {
      await sleep('work', 2 * DAY);
      if (status === 'failed') throw new ReplyError('no such address');
    });
    runDocstring(TASKS, 'const leftMs', { self, send, WEEK });
    return {
      async add() {
        await self.alarm({ in: WEEK });
        send.start();
      },
      status: () => send.status,
    };
  });

  await cluster.run(key.add());
  await cluster.advance(8 * DAY);
  expect(await cluster.run(key.status())).toBe(status);
  await cluster.advance(2 * DAY);

  expect(await cluster.run(key.status())).toBe('idle');
});
