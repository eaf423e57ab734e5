/** The statements of the index read few pages of 100,000 rows, with and without statistics. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Database } from '../../../../../src/durable/storage/backends/postgres/connection/database.ts';
import { pack } from '../../../../../src/durable/storage/formats/envelope.ts';
import { needs } from '../../../../support/needs.ts';
import { Job, orderWith, searchOf, startWith } from '../../../entity/operations/search/where-cases.ts';
import { DETAILS, newSchema, storageAt, useServer } from './server.ts';

const ROWS = 100_000;
const Order = orderWith({ index: [['status', 'customer'], 'customer'] });
const SHIPPED = { where: { status: 'shipped' }, orderBy: 'customer', limit: 50 } as const;

describe('the index of postgres() with 100,000 rows', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer({ settings: { autovacuum: 'off' } });

  it('is built by the first query, and then each query reads only the rows of its page', async () => {
    const schema = newSchema();
    const storage = storageAt(running.server.url, { schema });
    const put = async (key: string, value: unknown) =>
      storage.save(key, value, (await storage.open(key)).token, DETAILS);
    for (let from = 0; from < ROWS; from += 1_000) {
      const stateOf = (at: number) => ({
        status: at % 1_000 === 0 ? 'waiting' : 'shipped',
        customer: at % 5_000,
      });
      await Promise.all(
        Array.from({ length: 1_000 }, (_, at) => put(`order/${from + at}`, stateOf(from + at))),
      );
    }
    const tasks = [{ name: 'one', run: '1', status: 'waiting', startedMs: 0, args: [], steps: [] } as const];
    const lists = { feeds: [], events: [], receipts: [], receiptsUntilMs: 0, savedMs: 0, tasks };
    await put('job/a', pack({ state: {}, version: 1, alarms: {}, lists }));
    const node = await startWith(storage, Job);
    expect(await node.entityKeys(Order, { where: { status: 'waiting' } })).toHaveLength(100);
    expect(await storage.keys('order')).toHaveLength(ROWS);

    const { byIndex } = Database.prototype;
    let pages = 0;
    const spy = vi.spyOn(Database.prototype, 'byIndex').mockImplementation(async function (
      this: Database,
      sql,
      values,
    ) {
      const rows = await byIndex.call(this, sql, values);
      const [row] = await byIndex.call(this, `EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) ${sql}`, values);
      const [{ Plan }] = (row as { 'QUERY PLAN': [{ Plan: Record<string, number> }] })['QUERY PLAN'];
      expect(JSON.stringify(Plan)).not.toContain('Seq Scan');
      pages += Plan['Shared Hit Blocks']! + Plan['Shared Read Blocks']!;
      return rows;
    });
    onTestFinished(() => spy.mockRestore());
    const queries = [
      [100, () => node.entityKeys(Order, { where: { status: 'waiting' } })],
      [100, () => node.entityKeys(Order, { where: { status: 'shipped' }, after: '7', limit: 100 })],
      [20, () => node.entityKeys(Order, { where: { status: 'shipped', customer: 7 } })],
      [0, () => node.entityKeys(Order, { where: { status: 'none' } })],
      [100, () => node.entityKeys(Order, { limit: 100 })],
      [100, () => node.entityKeys(Order, { after: '7', limit: 100 })],
      [50, () => node.entityStates(Order, { reverse: true, limit: 50 })],
      [50, () => node.entityStates(Order, { ...SHIPPED, reverse: true })],
      [50, () => node.entityStates(Order, { ...SHIPPED, from: 2_500 })],
      [1, () => searchOf(node).tasks('job', { statuses: ['waiting', 'stuck'] })],
    ] as const;
    for (const statement of ['SELECT', 'VACUUM', 'ANALYZE']) {
      await running.server.query(statement);
      for (const [length, query] of queries) {
        pages = 0;
        expect(await query()).toHaveLength(length);
        // Until the first VACUUM, an index still has the entries from before the build: about 900 pages
        // for each statement, and the first page of a sorted query takes four.
        expect(pages).toBeLessThan(statement === 'SELECT' ? 5_000 : 600);
      }
    }
  });
});
