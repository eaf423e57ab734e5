/** The SQL functions that take and delete sends, without a node. `sends.system.spec.ts` has the rest. */
import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { schemaScript } from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { needs } from '../../../../support/needs.ts';
import { releasedSchema } from './released-schema.ts';
import { holding, newSchema, useServer, waitingForLocks } from './server.ts';

interface Send {
  readonly key: string;
  readonly lane: string;
  readonly number: number;
  readonly id: string;
}

const TAKE = {
  ...{ entity: 'list', run: 'own', host: 'own 1', outcomes: [], busy: '', after: '', nowMs: 1 },
  ...{ count: 250, retries: 500, bytes: 16e6, holds: 0, revives: false },
};
const delivered = ({ lane, number, id }: Send) => ({ lane, number, id, ready: true });

describe('with a server', needs('PostgreSQL'), () => {
  const running = useServer({ settings: { autovacuum: 'off' } });

  /** The host `own` is the lead. `ownerOf` is SQL that chooses the `id` of a host for each `shard`. */
  async function open(script: (schema: string) => string, ownerOf = '1') {
    const schema = newSchema();
    const session = await running.server.session();
    onTestFinished(() => session.end());
    const query = async (sql: string, ...values: unknown[]) => (await session.query(sql, values)).rows;
    await session.query(`${script(schema)} SET search_path = ${schema};
      INSERT INTO hosts (id, run, node, creation, entities, number, renewed_at, delivers) OVERRIDING SYSTEM VALUE
      SELECT id, run, run, 1, '[]', 1, now(), run <> 'drains'
      FROM unnest('{own,other,drains}'::text[]) WITH ORDINALITY h (run, id);
      INSERT INTO shards SELECT 'list', shard, ${ownerOf} FROM generate_series(0, 1023) shard
      WHERE ${ownerOf} IS NOT NULL`);
    return {
      table: `${schema}.entity_sends`,
      query,
      send: (count: number, key: string) =>
        query(`INSERT INTO entity_sends (entity, key, method)
          SELECT 'list', ${key}, 'add' FROM generate_series(1, ${count}) n`),
      take: async (request: object = {}): Promise<{ sends: Send[]; after: string | null }> =>
        (await query('SELECT take_sends($1) AS answer', { ...TAKE, ...request }))[0].answer,
    };
  }

  it('takes, holds, changes and deletes the same rows as schema 8 does', { tags: 'slow' }, async () => {
    const ownerOf = 'nullif(shard % 4, 0)';
    const both = [await open((name) => releasedSchema(8, name), ownerOf), await open(schemaScript, ownerOf)];
    const failed = { nextId: 'next', sinceMs: 2, failures: 1, error: 'no', isStuck: false };
    const step = fc.record({
      keys: fc.array(fc.nat(11), { maxLength: 12, size: 'max' }),
      // What becomes of each send that is under way. With `undefined` its lane stays busy.
      ends: fc.array(
        fc.constantFrom<object | undefined>(
          ...[{}, {}, undefined, { id: 'wrong' }, { ready: false }, failed],
          ...[0, 1e9].map((pauseMs) => ({ ...failed, pauseMs })),
          ...[undefined, 'own 0', 'own 1'].map((host) => ({ ...failed, isStuck: true, host })),
        ),
        { minLength: 12, maxLength: 12 },
      ),
      drops: fc.option(fc.nat(11), { freq: 2 }),
      limits: fc.record({
        run: fc.constantFrom('own', 'own', 'own', 'other', 'drains', 'gone'),
        count: fc.constantFrom(0, 1, 3, 250, 250),
        retries: fc.constantFrom(0, 1, 500),
        bytes: fc.constantFrom(5, 12, 16e6, 16e6),
        holds: fc.constantFrom(0, 2_000),
        revives: fc.boolean(),
      }),
    });
    const property = fc.property(fc.array(step, { minLength: 12, maxLength: 12 }), async (steps) => {
      const histories: unknown[][] = [];
      for (const { query, take } of both) {
        await query(`TRUNCATE entity_sends RESTART IDENTITY;
          INSERT INTO entity_sends (entity, key, method, id) VALUES ('a', '', 'add', ''), ('z', '', 'add', '')`);
        const history: unknown[] = [];
        let [underWay, after] = [[] as Send[], ''];
        for (const [nowMs, { keys, ends, drops, limits }] of steps.entries()) {
          await query(
            `INSERT INTO entity_sends (entity, key, method, id, sent_at)
            SELECT 'list', key, 'add', $2 || '.' || at, 'epoch' FROM unnest($1::text[]) WITH ORDINALITY k (key, at)`,
            keys,
            nowMs,
          );
          await query('DELETE FROM entity_sends WHERE key = $1 AND failures > 0', drops);
          const outcomes = underWay.flatMap((send, at) =>
            ends[at] ? { ...delivered(send), ...ends[at] } : [],
          );
          underWay = underWay.filter((_, at) => ends[at] === undefined);
          const busy = underWay.map(({ lane }) => lane).join();
          const answer = await take({ ...limits, outcomes, busy, after, nowMs });
          underWay.push(...answer.sends.sort((one, other) => one.number - other.number));
          after = answer.after ?? '';
          const rows = await query(`SELECT key, number, id, turn, since, failures, error, stuck_by,
            due IS NULL AS lacks_due, stuck_at IS NULL AS lacks_stuck FROM entity_sends ORDER BY number`);
          const [{ due }] = await query("SELECT due_sends($1, true)->'entities' AS due", limits.run);
          history.push({ answer, rows, due: due.sort() });
        }
        histories.push(history);
      }
      expect(histories[1]).toEqual(histories[0]);
    });
    await fc.assert(property, { numRuns: 40 });
  });

  it('holds no more sends than it may, behind all failed heads together', async () => {
    const { query, send, take } = await open(schemaScript);
    await send(30, 'n % 3');
    await query('UPDATE entity_sends SET turn = NULL, failures = 1, stuck_at = now() WHERE number <= 3');
    expect((await take({ holds: 12 })).sends).toEqual([]);
    expect(await query('SELECT FROM entity_sends WHERE turn IS NULL AND failures = 0')).toHaveLength(12);
  });

  it('skips a lane whose head is locked, and takes no send behind that head', async () => {
    const { table, send, take } = await open(schemaScript);
    await send(4, 'n % 2');
    const commit = await holding(running.server, `SELECT FROM ${table} WHERE number = 1 FOR UPDATE`);
    expect((await take()).sends).toMatchObject([{ number: 2 }]);
    await commit();
  });

  it('waits for a lock on the next head, and releases that head if it was held meanwhile', async () => {
    const { table, query, send, take } = await open(schemaScript);
    await send(2, "'a'");
    const commit = await holding(running.server, `UPDATE ${table} SET turn = NULL WHERE number = 2`);
    const deleting = query('DELETE FROM entity_sends WHERE number = 1');
    await vi.waitFor(async () => expect(await waitingForLocks(running.server)).toBe(1), 20_000);
    await Promise.all([commit(), deleting]);
    expect((await take()).sends).toMatchObject([{ number: 2 }]);
  });

  it.each([
    ['one lane', "'a'", '1', 1, 100],
    ['100 lanes', 'n % 100', '1', 100, 10_000],
    ['as many lanes', 'n', '1', 250, 15_000],
    ["other hosts' shards", 'n', '2', 0, 10_000],
  ])(
    'with 100,000 sends in %s, no plan reads the backlog, whenever it was made',
    { tags: 'slow' },
    async (_, key, ownerOf, count, maxBlocks) => {
      const { query, send, take } = await open(schemaScript, ownerOf);
      /** Takes sends, and counts the blocks of the statement that ends them and takes the next ones. */
      const exchange = async (end: object): Promise<number> => {
        const { sends } = await take();
        const outcomes = sends.map((one) => ({ ...delivered(one), nextId: one.id, ...end }));
        const sql = 'EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) SELECT take_sends($1)';
        const [{ Plan: plan }] = (await query(sql, { ...TAKE, outcomes }))[0]['QUERY PLAN'];
        return plan['Shared Hit Blocks'] + plan['Shared Read Blocks'];
      };
      const ends = [{ failures: 0, isStuck: false }, {}];
      await query('VACUUM ANALYZE entity_sends, hosts, shards');
      await send(1, key);
      for (const end of ends) await exchange(end);
      await send(100_000, key);
      expect((await take()).sends).toHaveLength(count);
      for (const end of ends) expect(await exchange(end)).toBeLessThan(maxBlocks);
      await query('ANALYZE entity_sends');
      // This makes the new plans, which reads the catalog.
      for (const end of ends) await exchange(end);
      for (const end of ends) expect(await exchange(end)).toBeLessThan(maxBlocks);
    },
  );
});
