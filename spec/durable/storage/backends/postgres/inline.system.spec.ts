/** The few events and receipts that `postgres()` keeps in the head of their key. */
import pg from 'pg';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Database } from '../../../../../src/durable/storage/backends/postgres/connection/database.ts';
import { abilitiesOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import { AS_FINISHED } from '../../../../../src/durable/storage/contract/sweeper.ts';
import {
  headOf,
  type Receipt,
  type StoredEvent,
} from '../../../../../src/durable/storage/formats/appended.ts';
import { StateCodec } from '../../../../../src/durable/storage/formats/state-codec.ts';
import { SeededRandom } from '../../../../../src/testing/index.ts';
import { needs } from '../../../../support/needs.ts';
import { SEED } from '../../../../support/seeds.ts';
import { APPEND, LATE, receipt, written } from '../../storage-appends.ts';
import { DAY_MS, hostAt, put, receiptsOf, stored, sweep, withReceipts } from '../../sweep-cases.ts';
import { holding, newSchema, roomKeys, storageAt, useServer } from './server.ts';

const KEY = 'room/1';
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);
const eventAt = (number: number, text = 'hi'): StoredEvent => [0, number, text];

describe('inline lists in postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer({ settings: { autovacuum: 'off' } });
  const query = (sql: string, values?: unknown[]) => running.server.query(sql, values);

  async function newKey(database: string | pg.Pool = running.server.url) {
    const schema = newSchema();
    const storage = storageAt(database, { schema });
    const { token, findReceipt } = await storage.open(KEY, true);
    const append = (lists: Parameters<typeof written>[0]) => storage.save(KEY, written(lists), token, APPEND);
    const count = async (table: string) => (await query(`SELECT FROM ${schema}.${table}`)).length;
    const rows = async () => [await count('events'), await count('receipts')];
    return { schema, storage, token, findReceipt: findReceipt!, append, count, rows };
  }

  it('each list spills on its own when it gets a fifth entry, and loses none', async () => {
    const { storage, append, rows, findReceipt } = await newKey();
    for (const at of upTo(4)) await append({ events: [eventAt(at)], receipts: [receipt(`${at}`, at)] });
    expect(await rows()).toEqual([0, 0]);
    await append({ events: [eventAt(5)] });
    expect(await rows()).toEqual([5, 0]);
    expect(await findReceipt('1')).toEqual(receipt('1', 1));
    await append({ receipts: [receipt('5', 5)] });
    expect(await rows()).toEqual([5, 5]);
    expect(await findReceipt('1')).toEqual(receipt('1', 1));
    expect(await stored(storage, KEY)).toEqual(
      written({
        events: upTo(5).map((at) => eventAt(at)),
        receipts: upTo(5).map((at) => receipt(`${at}`, at)),
      }),
    );
  });

  it.each([
    ['a large event', { events: [eventAt(2, 'x'.repeat(600))] }, [2, 0]],
    ['a large receipt', { receipts: [receipt('2', 2, 'x'.repeat(600))] }, [0, 2]],
    ['a large state', { state: 'x'.repeat(3_000) }, [1, 1]],
  ])('%s makes a list spill', async (_, lists, expected) => {
    const { append, rows } = await newKey();
    await append({ events: [eventAt(1)], receipts: [receipt('1', 1)] });
    await append(lists);
    expect(await rows()).toEqual(expected);
  });

  it('the next opener finds the receipts, and appends to both lists', async () => {
    const { storage, append, rows } = await newKey();
    await append({ events: [eventAt(1)], receipts: [receipt('1', 1, 'first')] });
    const { state, token, findReceipt } = await storage.open(KEY, true);
    expect(state).toEqual(written({ events: [eventAt(1)] }));
    expect([await findReceipt!('1'), await findReceipt!('2')]).toEqual([receipt('1', 1, 'first'), undefined]);
    await storage.save(KEY, written({ events: [eventAt(2)], receipts: [receipt('2', 2)] }), token, APPEND);
    expect(await stored(storage, KEY)).toMatchObject({ events: { length: 2 }, receipts: { length: 2 } });
    expect(await rows()).toEqual([0, 0]);
  });

  it.each([
    ['events', 1, 100],
    ['receipts', 100, 1],
  ])('the tools read inline %s beside a list that needs pages', async (_, eventCount, receiptCount) => {
    const { storage, append } = await newKey();
    const text = (count: number) => 'x'.repeat(10 * count);
    const lists = {
      events: upTo(eventCount).map((at) => eventAt(at, text(eventCount))),
      receipts: upTo(receiptCount).map((at) => receipt(`${at}`, at, text(receiptCount))),
    };
    await append(lists);
    const reader = abilitiesOf(storage).inspection!.reader();
    onTestFinished(() => reader.close!());
    expect(await reader.head(KEY)).toEqual({ value: written({}), hasLists: false });
    const counts = await reader.snapshot!(KEY, async ({ lists }) => [
      await lists!.countEvents(0, 1),
      await lists!.countReceipts(),
    ]);
    expect(counts).toEqual([eventCount, receiptCount]);
    const { events, receipts } = await stored(storage, KEY);
    expect({ events, receipts: receipts.toSorted((one, other) => one.untilMs - other.untilMs) }).toEqual(
      lists,
    );
  });

  it('a write whose outcome is unknown leaves each list whole, and in one place', async () => {
    const { call } = Database.prototype;
    let loses: 'request' | 'answer' | undefined;
    const spy = vi.spyOn(Database.prototype, 'call').mockImplementation(async function (
      this: Database,
      ...args
    ) {
      const rows = loses === 'request' ? [] : await call.apply(this, args);
      if (loses !== undefined) throw new Error('lost');
      return rows;
    });
    onTestFinished(() => spy.mockRestore());
    const random = new SeededRandom(SEED);
    const { schema, storage } = await newKey();
    for (const key of roomKeys(25)) {
      const { token, findReceipt } = await storage.open(key, true);
      let all = { events: [] as StoredEvent[], receipts: [] as Receipt[] };
      // A caller sends again what the server has never got.
      let lacking = all;
      for (let [savedMs, first] = [1, 1]; savedMs <= 8; savedMs += 1) {
        const events = upTo(random.between(0, 3)).map((at) => eventAt(all.events.length + at));
        const receipts = upTo(random.between(0, 3)).map((at) =>
          receipt(`${savedMs}.${at}`, savedMs + 1.5 + at / 9),
        );
        all = { events: [...all.events, ...events], receipts: [...all.receipts, ...receipts] };
        lacking = { events: [...lacking.events, ...events], receipts: [...lacking.receipts, ...receipts] };
        first = Math.max(first, all.events.length + 1 - random.between(0, 6));
        const outcome = ([undefined, 'request', 'answer'] as const)[random.between(0, 2)];
        loses = outcome;
        const save = storage.save(key, written({ ...lacking, firsts: [first], savedMs }), token, APPEND);
        await (outcome ? expect(save).rejects.toThrow('lost') : save);
        loses = undefined;
        if (outcome === 'request') continue;
        lacking = { events: [], receipts: [] };
        const valid = all.receipts.filter(({ untilMs }) => untilMs > savedMs);
        const value = await stored(storage, key);
        expect([value.events, value.receipts]).toEqual([all.events.slice(first - 1), valid]);
        for (const one of valid) expect(await findReceipt!(one.id)).toEqual(one);
        const twice = `SELECT FROM ${schema}.states JOIN ${schema}.events USING (id) WHERE inline & 1 > 0
          UNION ALL SELECT FROM ${schema}.states JOIN ${schema}.receipts USING (id) WHERE inline & 2 > 0`;
        expect(await query(twice)).toEqual([]);
      }
    }
  });

  it('no open, write, lookup or removal looks for rows that the head knows to be absent', async ({
    skip,
  }) => {
    const [{ server_version_num: version }] = await running.server.query('SHOW server_version_num');
    skip(Number(version) < 150_000, 'PostgreSQL 14 cannot report its counters on demand');
    // With one connection, the counters of the server can be made exact.
    const pool = new pg.Pool({ connectionString: running.server.url, max: 1, idleTimeoutMillis: 0 });
    onTestFinished(() => pool.end());
    const { schema, storage } = await newKey(pool);
    const probes = async (): Promise<Record<string, number>> => {
      await pool.query('SELECT pg_stat_force_next_flush()');
      const sql = `SELECT relname, (idx_scan + seq_scan)::int AS n FROM pg_stat_user_tables
        WHERE schemaname = $1 AND relname IN ('events', 'receipts', 'entity_tables')`;
      return Object.fromEntries((await pool.query(sql, [schema])).rows.map(({ relname, n }) => [relname, n]));
    };
    const live = async (key: string, events: number, removes: boolean): Promise<void> => {
      for (const at of [1, 2]) {
        const { token, findReceipt } = await storage.open(key, true);
        await findReceipt!('other');
        const lists = { events: upTo(events).map((n) => eventAt(n)), receipts: [receipt(`${at}`, LATE)] };
        for (const state of [1, 2]) await storage.save(key, written({ ...lists, state }), token, APPEND);
      }
      if (removes) await storage.remove(key, (await storage.open(key)).token);
    };
    const before = await probes();
    await live('room/short', 1, true);
    expect(await probes()).toEqual(before);
    await live('room/long', 9, false);
    expect(await probes()).toEqual({ ...before, events: expect.toSatisfy((n) => n > before.events!) });
  });

  it('a key whose lists an earlier release has put into rows keeps them, and appends to them', async () => {
    const { schema, storage, rows } = await newKey();
    const codec = new StateCodec();
    const base64 = (value: unknown) => codec.encode(value).toString('base64');
    const [{ hash }] = (await query(`SELECT encode(sha256('"1"'), 'base64') AS hash`)) as [{ hash: string }];
    const change = {
      ...{ clears: true, firsts: [1], savedMs: 0 },
      ...{ events: [[0, 1, base64(eventAt(1))]], receipts: [[hash, 1, base64(receipt('1', 1))]] },
    };
    await query(
      `SELECT FROM ${schema}.absent, ${schema}.write(ARRAY[id], ARRAY[token], '{0}', '{1}', '{room}', '{1}', '{true}',
        ARRAY[$1::bytea], '{1}', '{0}', '{NULL}', ARRAY[$2::text])`,
      [codec.encode({ ...headOf(written({})), 'beamish.envelope': 7 }), JSON.stringify(change)],
    );
    const { token, findReceipt } = await storage.open(KEY, true);
    await storage.save(KEY, written({ events: [eventAt(2)], receipts: [receipt('2', 2)] }), token, APPEND);
    expect(await findReceipt!('1')).toEqual(receipt('1', 1));
    expect(await stored(storage, KEY)).toEqual(
      written({ events: [eventAt(1), eventAt(2)], receipts: [receipt('1', 1), receipt('2', 2)] }),
    );
    await storage.remove(KEY, token);
    expect(await rows()).toEqual([0, 0]);
  });

  it('the head of a job has these stored names', async () => {
    const { schema, storage, token } = await newKey();
    const step = { index: 0, kind: 'step', name: 'mail', count: 1, beganMs: 2, given: 0, dueMs: 3 };
    const run = { name: 'send', run: 'id', status: 'waiting', startedMs: 4, stoppedMs: 5, wakeMs: 6 };
    const tasks = [{ ...run, awaitsSlot: true, hasNamedKeys: true, args: [{ name: 'ada' }], steps: [step] }];
    const value = { ...written({ state: { name: 1 }, receipts: [receipt('a', 7, 8)] }), tasks, deaths: [] };
    await storage.save(KEY, value, token, APPEND);
    const codec = new StateCodec();
    const [{ bytes }] = (await query(`SELECT bytes FROM ${schema}.states`)) as [{ bytes: Buffer }];
    const { i: inline, ...head } = codec.decode(bytes) as { i: Buffer[][] };
    expect(inline.flat().map((one) => codec.decode(one))).toEqual([{ i: 'a', u: 7, c: '', O: 1, v: 8 }]);
    const S = [{ i: 0, K: 0, n: 'mail', c: 1, b: 2, g: 0, d: 3 }];
    expect(head).toEqual({
      ...{ 'beamish.envelope': 8, version: Number.MAX_SAFE_INTEGER, state: { name: 1 }, alarms: {} },
      ...{ v: 1, r: LATE, s: 0, f: [{ name: 'feed0', first: 1 }], d: [] },
      t: [{ n: 'send', r: 'id', T: 1, b: 4, e: 5, w: 6, q: true, k: true, a: [{ name: 'ada' }], S }],
    });
    expect(await stored(storage, KEY)).toEqual(value);
  });

  it('lists that have become empty return to the head', async () => {
    const { storage, token, append, rows } = await newKey();
    await append({
      events: upTo(5).map((at) => eventAt(at)),
      receipts: upTo(5).map((at) => receipt(`${at}`, at)),
    });
    await storage.save(KEY, { ...written({ firsts: [6], savedMs: 9 }), receiptsUntilMs: 0 }, token, APPEND);
    const next = written({ firsts: [6], events: [eventAt(6)], receipts: [receipt('6', 16)], savedMs: 10 });
    await storage.save(KEY, next, (await storage.open(KEY, true)).token, APPEND);
    expect([await stored(storage, KEY), await rows()]).toEqual([next, [0, 0]]);
  });

  it('the sweep erases expired receipts from the heads of keys that nobody opens, past a locked one', async () => {
    const { schema, storage, count } = await newKey();
    const keys = roomKeys(1_100);
    const secret = (untilMs: number) => written({ receipts: [receipt('a', untilMs, 'secret')] });
    await Promise.all(keys.map((key) => put(storage, key, secret(10))));
    await put(storage, 'room/absent', written({ isAbsent: true, receipts: [receipt('a', 10, 'secret')] }));
    const commit = await holding(running.server, `SELECT FROM ${schema}.states WHERE key = '7' FOR UPDATE`);
    const secrets = async () =>
      (await count("states WHERE position('secret' IN bytes) > 0")) +
      (await count("absent WHERE position('secret' IN bytes) > 0"));
    expect(await secrets()).toBe(1_101);
    await sweep(storage, hostAt(10));
    expect(await secrets()).toBe(1);
    await commit();
    await sweep(storage, hostAt(10));
    expect([await secrets(), await count('absent WHERE bytes IS NOT NULL')]).toEqual([0, 1]);
  });

  it('the sweep keeps a receipt that never expires, with all its fields, and so its finished key', async () => {
    const { storage, token } = await newKey();
    const held = { ...receipt('held', Number.POSITIVE_INFINITY), sender: 'order/1' };
    const value = { ...written({ isAbsent: true, receipts: [receipt('old', 10), held] }), ...AS_FINISHED };
    await storage.save(KEY, value, token, { ...APPEND, alarm: LATE });
    await sweep(storage, hostAt(LATE));
    expect((await stored(storage, KEY)).receipts).toEqual([held]);
  });

  it('the expired rows of an earlier key with the same name do not end a finished key', async () => {
    const { schema, storage, token, count } = await newKey();
    const finish = (receipts: Receipt[], given: unknown) => {
      const value = { ...written({ isAbsent: true, receipts }), ...AS_FINISHED };
      return storage.save(KEY, value, given, { ...APPEND, alarm: LATE });
    };
    const old = upTo(5).map((at) => receipt(`${at}`, at));
    await finish(old, token);
    // A sweep ends the key before it has deleted all its rows, as when they fall into two batches.
    const commit = await holding(running.server, `SELECT FROM ${schema}.receipts WHERE until = 5 FOR UPDATE`);
    await sweep(storage, hostAt(10));
    await commit();
    expect([await count('absent WHERE bytes IS NULL'), await count('receipts')]).toEqual([1, 1]);

    await finish([receipt('paid', 30)], (await storage.open(KEY, true)).token);
    await sweep(storage, hostAt(10));
    expect(await count('receipts')).toBe(0);
    expect(await stored(storage, KEY)).toMatchObject({ receipts: [receipt('paid', 30)] });
    // The sweep of 0.3.0 would also end a key with this mark.
    expect(await count("absent WHERE opened_at = 'infinity'")).toBe(0);
    await sweep(storage, hostAt(30));
    expect(await stored(storage, KEY)).toBeUndefined();
  });

  it('the sweep does not undo a write that commits after the sweep has read the head', async () => {
    const { storage, append } = await newKey();
    await append({ state: 'old', receipts: [receipt('old', 10)] });
    const { byIndex } = Database.prototype;
    const spy = vi.spyOn(Database.prototype, 'byIndex').mockImplementation(async function (
      this: Database,
      ...args
    ) {
      const rows = await byIndex.apply(this, args);
      if ('head' in ((rows[0] as object | undefined) ?? {}))
        await append({ state: 'new', receipts: [receipt('new', 30)] });
      return rows;
    });
    onTestFinished(() => spy.mockRestore());
    await sweep(storage, hostAt(20));
    expect(await stored(storage, KEY)).toMatchObject({
      state: 'new',
      receipts: [{ id: 'old' }, { id: 'new' }],
    });
  });

  it('the sweep leaves a damaged head as it is, and goes on', async () => {
    const { schema, storage, count } = await newKey();
    for (const key of roomKeys(2)) await put(storage, key, withReceipts(10, DAY_MS));
    await query(`UPDATE ${schema}.states SET bytes = '\\xc1c1' WHERE key = '0'`);
    await sweep(storage, hostAt(20));
    expect(await receiptsOf(storage, KEY)).toEqual([DAY_MS]);
    expect(await count("states WHERE bytes = '\\xc1c1' AND expiry > 20")).toBe(1);
  });
});
