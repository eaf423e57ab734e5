/** The values that `postgres()` stores, and what people see of them with SQL. */
import { randomInt } from 'node:crypto';
import { inspect } from 'node:util';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Storage } from '../../../../../src/durable/storage/index.ts';
import {
  actor,
  atom,
  atoms,
  entity,
  entityAt,
  FencedError,
  float,
  memory,
  startNode,
  tuple,
} from '../../../../../src/index.ts';
import { needs } from '../../../../support/needs.ts';
import { APPEND, receipt, written } from '../../storage-appends.ts';
import { DETAILS, fill, newSchema, storageAt, useServer } from './server.ts';

const chinese = (length: number): string =>
  Array.from({ length }, () => String.fromCharCode(0x4e00 + randomInt(20_000))).join('');

const nested = (depth: number, inner: unknown): unknown => (depth === 0 ? inner : [nested(depth - 1, inner)]);

class Money {
  cents = 995;
}

describe('a value in postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  function newPlace() {
    const schema = newSchema();
    const query = (sql: string, ...values: unknown[]) =>
      running.server.query(sql.replaceAll('$.', `${schema}.`), values);
    return { query, storage: storageAt(running.server.url, { schema }) };
  }

  it('comes back as from memory(), or is refused as there, and has a copy as jsonb', async () => {
    const { storage, query } = newPlace();
    const node = await startNode({ epmd: { mode: 'off' }, listen: false });
    onTestFinished(() => node.stop());
    const any = expect.anything();
    const cases: [value: unknown, copy: unknown][] = [
      [
        { text: 'ä"\\u0000😀', list: [1.5, true, null, undefined], none: undefined },
        { text: 'ä"\\u0000😀', list: [1.5, true, null, null] },
      ],
      [{ 'a\0': 'b\0' }, { 'a\ufffd': 'b\ufffd' }],
      ['\ud800', '\ufffd'],
      [
        [Number.NaN, -Infinity, 1e308, 5e-324, 2n ** 80n],
        ['NaN', '-Infinity', 1e308, 5e-324, `${2n ** 80n}`],
      ],
      [
        [new Date(0), new Set([1]), Buffer.from('a')],
        ['1970-01-01T00:00:00.000Z', [1], 'YQ=='],
      ],
      [
        [new Map([['a', 1]]), new Map([[1, 2]])],
        [{ a: 1 }, [[1, 2]]],
      ],
      [
        [atom('paid'), tuple(1, 2), float(1), atoms({ a: 1 })],
        ['paid', [1, 2], 1, { a: 1 }],
      ],
      [JSON.parse('{"__proto__":1,"toJSON":2}'), JSON.parse('{"__proto__":1,"toJSON":2}')],
      [node.spawn(actor('helper', () => ({}))), any],
      [nested(400, 1), nested(100, null)],
      [entityAt('box', 'map'), undefined],
      [new Money(), undefined],
    ];
    for (const [at, [value, copy]] of cases.entries()) {
      const roundTrip = async (place: Storage): Promise<string> => {
        await place.save(`box/${at}`, value, (await place.open(`box/${at}`)).token, DETAILS);
        return inspect((await place.open(`box/${at}`)).state, { depth: 500 });
      };
      expect(await roundTrip(storage).catch(String)).toBe(await roundTrip(memory()).catch(String));
      expect((await query('SELECT state FROM $.states WHERE key = $1', at))[0]?.state).toEqual(copy);
    }
  });

  it('has no copy if it is huge, and is saved all the same', async () => {
    const { storage, query } = newPlace();
    await fill(storage, ['box/1'], 'x'.repeat(8_000_001));
    expect(await query('SELECT state, length(bytes) > 8e6 AS saved FROM $.states')).toEqual([
      { state: null, saved: true },
    ]);
  });

  it('is in the same place for SQL with alarms, versions, feeds and idempotency keys', async () => {
    const { storage, query } = newPlace();
    const order = (name: string, options = {}) =>
      entity(name, { state: { status: 'new' }, ...options }, (self) => {
        const log = self.feed<string>('log');
        self.onAlarm(() => {});
        return {
          place(how: string) {
            self.state.status = 'open';
            if (how === 'alarm') void self.alarm({ in: 3_600_000 });
            if (how === 'feed') log.push('placed');
          },
          read: () => self.state.status,
          remove: () => void self.remove(),
        };
      });
    const [Order, Order2] = [order('order'), order('order2', { version: 2, upgrade: (old: unknown) => old })];
    const node = await startNode({ entities: [Order, Order2], storage, epmd: { mode: 'off' } });
    onTestFinished(() => node.stop());
    for (const how of ['plain', 'alarm', 'feed']) await node.client(Order(how)).place(how);
    for (const key of ['once', 'removed'])
      await node.client(Order(key), { idempotencyKey: 'a' }).place('plain');
    await node.client(Order2('version')).place('plain');
    await node.client(Order('removed')).remove();
    await node.client(Order('read')).read();
    expect(
      await query("SELECT key, state FROM $.states WHERE entity NOT LIKE 'beamish.%' ORDER BY key"),
    ).toEqual(
      ['alarm', 'feed', 'once', 'plain', 'version'].map((key) => ({ key, state: { status: 'open' } })),
    );
  });

  it('has its receipts looked up together, except the large ones of calls that wait', async () => {
    const { storage } = newPlace();
    const lookUp = async (key: string, id: string, ids: string[]) => {
      const { token, findReceipt } = await storage.open(key, true);
      const receipts = [receipt('small', 9, key), receipt('large', 9, 'x'.repeat(5_000))];
      await storage.save(key, written({ state: 1, receipts }), token, APPEND);
      return async () => {
        const ahead: Record<string, unknown> = {};
        const first = await findReceipt!(id, {
          ids: () => ids,
          found: (one, found) => Object.assign(ahead, { [one]: found?.value ?? 'none' }),
        });
        return [first?.id, ahead];
      };
    };
    const lookups = await Promise.all([
      lookUp('note/a', 'new', ['large', 'small', 'other']),
      lookUp('note/b', 'large', []),
      lookUp('note/c', 'small', ['other', 'small']),
    ]);
    expect(await Promise.all(lookups.map((run) => run()))).toEqual([
      [undefined, { small: 'note/a', other: 'none' }],
      ['large', {}],
      ['small', { other: 'none', small: 'note/c' }],
    ]);
  });

  it('is found by its key as it is, however long the key and its idempotency keys are', async () => {
    const { storage, query } = newPlace();
    const [key, id] = [`"it's" \\ 😀/${chinese(4_000)}`, chinese(4_000)];
    const { token, findReceipt } = await storage.open(`note/${key}`, true);
    const receipts = [receipt(`${id}\0`, 9, 1), receipt(`${id}b`, 9, 2), receipt(`${id}b`, 9, 3)];
    await storage.save(`note/${key}`, written({ state: 1, receipts }), token, APPEND);
    const found = await Promise.all(['\0', 'b', '', ''].map((end) => findReceipt!(id + end)));
    expect(found).toEqual([receipts[0], receipts[2], undefined, undefined]);
    expect(await query("SELECT state FROM $.states WHERE entity = 'note' AND key = $1", key)).toEqual([
      { state: 1 },
    ]);
  });

  it('cannot be changed by hand in its copy', async () => {
    const { storage, query } = newPlace();
    await fill(storage, ['room/1']);
    for (const change of [`state = '"new"'`, 'state = NULL', "key = '2'", "entity = 'hall'"])
      await expect(query(`UPDATE $.states SET ${change}`)).rejects.toMatchObject({
        message: expect.stringContaining('read-only copies'),
        hint: expect.stringContaining('beamish states put'),
      });
  });

  it('can be deleted by hand, with its events and idempotency keys, and its process is then fenced', async () => {
    const { storage, query } = newPlace();
    // Beside a large state, both lists are rows.
    const value = written({ state: 'x'.repeat(3_000), events: [[0, 1, 'a']], receipts: [receipt('id', 9)] });
    const save = await fill(storage, ['room/1', 'room/2'], value);
    await query("DELETE FROM $.states WHERE key = '1'");
    expect(await query('SELECT FROM $.events UNION ALL SELECT FROM $.receipts')).toHaveLength(2);
    await expect(save('room/1', 2)).rejects.toThrow(FencedError);
    await save('room/2', 2);
    expect(await query('SELECT FROM $.events UNION ALL SELECT FROM $.receipts')).toEqual([]);
  });

  it('does not depend on the type parsers and the binary format that a program has chosen for pg', async () => {
    const types = { getTypeParser: () => () => 'wrong' };
    const pool = new pg.Pool({ connectionString: running.server.url, types, binary: true } as pg.PoolConfig);
    onTestFinished(() => pool.end());
    const storage = storageAt(pool, { schema: newSchema() });
    await storage.save('room/1', [1], (await storage.open('room/1')).token, { shard: 5, alarm: 1 });
    expect([(await storage.open('room/1')).state, await storage.dueShards!(2)]).toEqual([[1], [5]]);
  });
});
