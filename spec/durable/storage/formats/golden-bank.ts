/**
 * The entities of the golden files of format 8 and of PostgreSQL's schema 9. Their keys have what 0.4.0 has
 * added to stored values. `record-format-8.ts` writes those files, and runs without Vitest.
 *
 * `fillBank` works with a clock that is a year behind, so each receipt that is not held has expired for
 * `finishBank`. Never change a body so that the stored runs no longer fit it.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../../src/bridges/browser/index.ts';
import { serve } from '../../../../src/bridges/web/index.ts';
import { postgres } from '../../../../src/durable/storage/backends/postgres/index.ts';
import { entity, type Node, ReplyError, type Storage } from '../../../../src/index.ts';
import { Nodes } from '../../../support/nodes.ts';
import type { PostgresServer } from '../../../support/postgres.ts';
import type { Any } from '../../entity/state/lab.ts';
import { SOON, yearBehind } from './golden-files.ts';

const DAY_MS = 86_400_000;
/** An answer that is too large for the head of a key. */
const LARGE = 'a'.repeat(3_000);
/** Earlier releases have changed or dropped these. */
export const EXACT = { zero: -0, missing: undefined, half: '\ud83d' };

/** What the entities do while the golden files are recorded. */
export interface Recording {
  /** Holds the answers to the messages whose receipts stay held. */
  readonly gate: Promise<void>;
}

/** The idempotency keys of the attempts of each step, which has the name `ENTITY/KEY STEP`. */
export type Attempts = Record<string, string[]>;

class Result {
  readonly rows = [1, 2];
}

const hang = () => new Promise<never>(() => {});
const down = () => Promise.reject(new Error('down'));
const decline = () => Promise.reject(new ReplyError('declined', { code: 'DECLINED' }));

export function bankOf(recording?: Recording) {
  const attempts: Attempts = {};
  /** The keys of `account` that wait at the gate. */
  const gated: string[] = [];

  /** Returns a step whose attempts, while they are recorded, do `recorded` one after the other. */
  const stepOf =
    (address: string, { step }: Any) =>
    (name: string, recorded: (() => unknown)[] = [], options = {}) =>
      step(
        name,
        ({ idempotencyKey }: Any) => {
          attempts[`${address} ${name}`] ??= [];
          const count = attempts[`${address} ${name}`]!.push(idempotencyKey);
          return (recording && recorded[count - 1]?.()) ?? name;
        },
        options,
      );

  const accountOf = (name: string) =>
    entity(name, { state: { got: [] as unknown[] } }, (self, key) => {
      // The idempotency key of this step shows the id that a message has given to the run.
      const book = self.task('book', (context) => stepOf(`${name}/${key}`, context)('book'), {
        overlap: 'queue',
      });
      return {
        async add(value: unknown) {
          if (!recording) book.start();
          if (recording && value === 'refused') await decline();
          if (recording && value === 'failing') await down();
          if (recording && value === 'slow') {
            gated.push(key);
            await recording.gate;
          }
          self.state.got.push(value);
          if (recording && value === 'saved') await self.save().then(decline);
          return key === 'called' ? LARGE : self.state.got.length;
        },
        got: () => self.state.got,
      };
    });

  const [Account, Elsewhere] = [accountOf('account'), accountOf('elsewhere')];

  const Payer = entity('payer', { state: {} }, (self, key) => ({
    send(values: unknown[]) {
      for (const value of values) self.outbox(Account(key)).add(value);
    },
  }));

  const STATE = { isOpen: false, result: null as unknown };
  const Booking: Any = entity('booking', { state: STATE, idempotencyTtl: 600_000 }, (self, key) => {
    const seats = self.table<number>('seats');
    const opened = ({ until }: Any) => until('open', ({ isOpen }: Any) => isOpen);
    const doubtful = (step: Any) =>
      step('charge', [down, hang], { retries: 0, onExhausted: 'throw' }).then(() => step('next'), decline);

    const bodies: Record<string, (step: Any, context: Any) => Promise<unknown>> = {
      done: (step) => step('work'),
      /** The run has failed, and its rerun will keep the idempotency key of `charge`. */
      doubtful,
      /** That rerun is open. */
      rerun: doubtful,
      /** A restart has interrupted the first attempt, and the second was refused. */
      interrupted: (step, context) =>
        step('charge', [hang, decline]).catch(() => opened(context).then(decline)),
      /** A restart has made the timeout begin anew. */
      shield: (step, { scope }) =>
        scope('undo', () => step('refund', [hang, hang]), { shield: true, timeout: DAY_MS }),
      /** Each update is the cause of some work. */
      async updates(_, context) {
        context.update('remind', () => void self.alarm({ in: DAY_MS }, 'remind'));
        await opened(context);
        context.update('send', () => self.outbox(Account(key)).add('caused'));
        return 'sent';
      },
      async fields(step, context) {
        const result = await step('query', [() => new Result()]);
        await opened(context);
        return result.rows;
      },
      /** The row has changed since the steps read it. */
      async reads(_, context) {
        const seat = await context.step('get', () => seats.get('a'));
        await context.step('list', () => seats.list({ from: 'b', limit: 5 }));
        await opened(context);
        context.update('set', () => void seats.set('a', seat + 1));
      },
      /** The cancelled run has started `other`, which must not start `main` again. */
      async cancelled(_, { until, update }) {
        await until('never', () => false).finally(() => update('hand over', () => other.start()));
      },
      /** The receiver has committed the call, and holds its receipt. */
      called: async (_, { call }) => (await call('pay', Account(key)).add('slow')).length,
      undone: (_, { call }) => call('pay', Account(key), { retries: 0 }).add('failing'),
      parent: (_, { call }) => call('child', Booking('child')).run(),
      child: (step, context) => opened(context).then(() => step('work')),
      browser: (_, context) => opened(context),
    };

    const main = self.task(
      'main',
      async (context) => {
        const result = await bodies[key]!(stepOf(`booking/${key}`, context), context);
        return context.update('end', (state) => (state.result = result));
      },
      { keepInput: true },
    );
    const other = self.task('other', async (context) => {
      if (key !== 'cancelled') return await stepOf(`booking/${key}`, context)('remind');
      await opened(context);
      context.update('restart', (state) => (state.result = main.start()));
    });
    self.onAlarm((name) => void (name === 'remind' && other.start()));
    return {
      start: () => main.start(),
      run: () => main.run(),
      cancel: () => main.cancel(),
      open: () => (self.state.isOpen = true),
      seat: (number: number) => void seats.set('a', number),
      /** So many alarms become a kept list. */
      setAlarms() {
        for (let at = 0; at < 20; at++) void self.alarm({ in: DAY_MS }, at === 0 ? 'remind' : `alarm ${at}`);
      },
      look: () => [main.status, self.state.result],
    };
  });
  return { Account, Elsewhere, Payer, Booking, attempts, gated };
}

export type Bank = ReturnType<typeof bankOf>;

/** Waits until `get` returns at least what `expected` has. */
export async function reaches(get: () => unknown, expected: unknown): Promise<void> {
  for (const untilMs = Date.now() + SOON.timeout; ; await sleep(50)) {
    const got = await get();
    try {
      return assert.partialDeepStrictEqual(got, expected);
    } catch (error) {
      if (Date.now() > untilMs) throw error;
    }
  }
}

/** Returns the row of the tools for a task or an outbox. */
async function rowOf(node: Node, of: Any, key: string, task = 'main'): Promise<Any> {
  const rows = await node.tasks(of, { status: ['running', 'waiting', 'stuck', 'failed'] });
  return rows.find((row) => row.key === key && row.task === task);
}

/** A browser's receipts stay for longer than `idempotencyTtl`. */
async function callFromBrowser(nodes: Nodes, node: Node, { Booking }: Bank): Promise<void> {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const actors = { booking: { actor: Booking, methods: ['seat', 'run'] } } as Any;
  serve(node, server, { actors, authorize: () => true, allow: () => true });
  const live: Any = connect(`ws://127.0.0.1:${(server.address() as AddressInfo).port}/live`, SOON);
  nodes.atEnd(() => {
    live.close();
    server.close();
  });
  await live.booking('browser', { idempotencyKey: 'seat' }).seat(1);
  live
    .booking('browser', { idempotencyKey: 'run' })
    .run()
    .catch(() => {});
}

/** Leaves open work in a storage. All its nodes have stopped at the end. */
export async function fillBank(storageOf: () => Storage): Promise<void> {
  const nodes = await Nodes.open();
  const { promise: gate, resolve: answer } = Promise.withResolvers<void>();
  const bank = bankOf({ gate });
  const { Account, Payer, Booking, attempts, gated } = bank;
  const start = (...entities: Any[]) => nodes.start({ ...yearBehind(nodes), entities, storage: storageOf() });
  const attempted = (step: string, times: number) => reaches(() => attempts[step]?.length, times);
  try {
    const first = await start(Booking);
    for (const key of ['interrupted', 'shield']) await first.client<Any>(Booking(key), SOON).start();
    for (const step of ['interrupted charge', 'shield refund']) await attempted(`booking/${step}`, 1);
    await first.stop();

    const receiver = await start(Account);
    const node = await start(Booking, Payer);
    await node.connect(receiver.name);
    await Promise.all([node.joined(SOON), receiver.joined(SOON)]);
    const at = (key: string): Any => node.client(Booking(key), SOON);
    const shows = (key: string, row: object, task?: string) =>
      reaches(() => rowOf(node, Booking, key, task), row);

    await node.client(Account('exact'), SOON).add(EXACT);
    await at('alarms').setAlarms();
    await at('reads').seat(1);
    await callFromBrowser(nodes, node, bank);
    for (const key of [
      'done',
      'doubtful',
      'rerun',
      'updates',
      'fields',
      'reads',
      'cancelled',
      'undone',
      'parent',
    ])
      await at(key).start();
    for (const key of ['refused', 'saved']) await node.client(Payer(key), SOON).send([key, 'behind']);

    for (const key of ['interrupted', 'updates', 'fields', 'reads', 'child', 'browser'])
      await shows(key, { step: 'open' });
    await at('reads').seat(2);
    await shows('cancelled', { step: 'never' });
    await at('cancelled').cancel();
    await shows('cancelled', { step: 'open' }, 'other');
    for (const key of ['doubtful', 'rerun', 'cancelled']) await shows(key, { status: 'failed' });
    await (await rowOf(node, Booking, 'rerun')).rerun();
    for (const step of ['rerun charge', 'shield refund']) await attempted(`booking/${step}`, 2);
    await shows('undone', { status: 'stuck' });
    await shows('parent', { awaits: true });
    await reaches(at('done').look, ['done']);
    for (const key of ['refused', 'saved'])
      await reaches(() => rowOf(node, Payer, key, `outbox:account/${key}`), { status: 'stuck' });

    // The receiver commits these two messages only when their senders can no longer hear of that.
    await at('called').start();
    await node.client(Payer('held'), SOON).send(['slow']);
    await reaches(() => gated.length, 2);
    await node.stop();
    answer();
    for (const key of gated) await reaches(receiver.client(Account(key), SOON).got, ['slow']);
    await receiver.stop();
  } finally {
    await nodes.close();
  }
}

/**
 * Lets the work of `fillBank` end, and checks the results. The same data must always give the same attempts.
 * @param more - checks more with that node
 */
export async function finishBank(
  storage: Storage,
  more?: (node: Node, bank: Bank) => Promise<void>,
): Promise<Attempts> {
  const [nodes, bank] = [await Nodes.open(), bankOf()];
  const { Account, Elsewhere, Payer, Booking, attempts } = bank;
  try {
    const node = await nodes.start({ entities: [Account, Elsewhere, Payer, Booking], storage });
    const at = (key: string): Any => node.client(Booking(key), SOON);

    for (const key of ['interrupted', 'updates', 'fields', 'reads', 'cancelled', 'child', 'browser'])
      await at(key).open();
    assert.equal(await (await rowOf(node, Booking, 'doubtful')).rerun(), true);
    assert.equal(await (await rowOf(node, Payer, 'refused', 'outbox:account/refused')).retry(), true);
    const saved = await rowOf(node, Payer, 'saved', 'outbox:account/saved');
    await assert.rejects(saved.retry(), { code: 'RetryNeedsForce' });
    await reaches(() => rowOf(node, Booking, 'interrupted'), { status: 'failed' });
    await assert.rejects((await rowOf(node, Booking, 'interrupted')).rerun(), {
      code: 'RerunNeedsForce',
      data: { steps: ['charge'] },
    });

    await reaches(at('reads').look, ['stuck']);
    await reaches(at('cancelled').look, ['failed', false]);
    for (const [key, result] of Object.entries({
      done: 'work',
      doubtful: 'next',
      rerun: 'next',
      shield: 'refund',
      updates: 'sent',
      fields: [1, 2],
      called: LARGE.length,
      undone: 1,
      parent: 'work',
      browser: true,
    }))
      await reaches(at(key).look, ['done', result]);
    await more?.(node, bank);

    for (const key of ['updates', 'alarms'])
      await reaches(() => attempts[`booking/${key} remind`]?.length, 1);
    await reaches(async () => (await node.tasks(Payer)).map(({ key }) => key).join(), 'saved');
    for (const [key, count] of Object.entries({ refused: 2, updates: 1, undone: 1 }))
      await reaches(() => attempts[`account/${key} book`]?.length, count);
    for (const [key, got] of Object.entries({
      exact: [EXACT],
      held: ['slow'],
      called: ['slow'],
      saved: ['saved'],
      refused: ['refused', 'behind'],
    }))
      assert.deepEqual(await node.client(Account(key), SOON).got(), got);
    return attempts;
  } finally {
    await nodes.close();
  }
}

export const goldenSchema = ({ url }: PostgresServer, schema = 'golden9') =>
  postgres(url, { schema, ...SOON, connectTimeout: SOON.timeout });

/** JSON lacks the first value, and `jsonb` would sort the fields of the second. */
const NO_JSON = [new Date(5), { zebra: 1, ant: 2 }];
const LOCK = 'migration';

/**
 * Adds sends from SQL and a lock to the schema of `fillBank`.
 * @param dump - runs while a node holds the lock, and the receipt of a send whose row is still there
 */
export async function fillSends<T>(
  server: PostgresServer,
  schema: string,
  dump: () => Promise<T>,
): Promise<T> {
  const [nodes, db, session] = [await Nodes.open(), goldenSchema(server, schema), await server.session()];
  const { promise: gate, resolve: answer } = Promise.withResolvers<void>();
  const { Account, gated } = bankOf({ gate });
  const send = (key: string, value: unknown) => session.query(db.send(Account(`sql ${key}`)).add(value));
  try {
    const node = await nodes.start({ ...yearBehind(nodes), entities: [Account], storage: db });
    for (const key of ['refused', 'saved']) {
      await send(key, key);
      await reaches(() => rowOf(node, Account, `sql ${key}`, 'inbox:sql'), { status: 'stuck' });
    }
    for (const value of NO_JSON) await send('refused', value);

    await send('held', 'slow');
    await reaches(() => gated.length, 1);
    await session.query(`BEGIN; SELECT FROM ${schema}.entity_sends WHERE key = 'sql held' FOR UPDATE`);
    answer();
    await reaches(node.client(Account('sql held'), SOON).got, ['slow']);

    // A host makes this change while a thousand jobs wait, which would make the dump large. Nobody hosts
    // `elsewhere`, so the row stays as it is.
    await server.query(`SELECT ${schema}.send('elsewhere', '1', 'add', '["job"]');
      UPDATE ${schema}.entity_sends SET turn = NULL, held_back = true WHERE entity = 'elsewhere'`);
    return await node.global.trans(LOCK, dump);
  } finally {
    await session.end();
    await nodes.close();
  }
}

/** Like `finishBank`, for the dump of `fillSends`. */
export async function finishSends(server: PostgresServer): Promise<Attempts> {
  // The recordings of releases test the failover from a host in a dump, which takes 11 seconds.
  await server.query('DELETE FROM golden9.hosts');
  await server.query(
    "UPDATE golden9.beamish_locks SET renewed_at = now() + interval '1 day', lease_ms = 3600000",
  );
  return await finishBank(goldenSchema(server), async (node, { Account, Elsewhere, attempts }) => {
    await assert.rejects(node.global.trans(LOCK, () => {}, { retries: 0 }));
    await node.global.trans('another', () => {});

    const stuck = (key: string) => rowOf(node, Account, `sql ${key}`, 'inbox:sql');
    await assert.rejects((await stuck('saved')).retry(), { code: 'RetryNeedsForce' });
    assert.equal(await (await stuck('refused')).retry(), true);
    const left = async () =>
      (await server.query('SELECT key FROM golden9.entity_sends')).map(({ key }) => key);
    await reaches(async () => (await left()).join(), 'sql saved');
    const got = (key: string) => node.client(Account(`sql ${key}`), SOON).got();
    const refused = await got('refused');
    assert.deepEqual(refused, ['refused', ...NO_JSON]);
    assert.deepEqual(Object.keys(refused[2]!), ['zebra', 'ant']);
    assert.deepEqual([await got('held'), await node.client(Elsewhere('1'), SOON).got()], [['slow'], ['job']]);
    for (const [step, count] of Object.entries({ 'account/sql refused book': 3, 'elsewhere/1 book': 1 }))
      await reaches(() => attempts[step]?.length, count);
  });
}
