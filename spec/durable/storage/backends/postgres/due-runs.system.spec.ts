/** Runs that are due have no terms in `postgres()`. Lists and counts of tasks find them all the same. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Database } from '../../../../../src/durable/storage/backends/postgres/connection/database.ts';
import { SHORT_QUEUE } from '../../../../../src/durable/storage/backends/postgres/search/due-runs.ts';
import { indexOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import type { StoredTask } from '../../../../../src/durable/storage/formats/stored-tasks.ts';
import { taskTerm } from '../../../../../src/durable/storage/formats/task-terms.ts';
import { entity } from '../../../../../src/index.ts';
import { needs } from '../../../../support/needs.ts';
import { searchOf, startWith } from '../../../entity/operations/search/where-cases.ts';
import { APPEND, written } from '../../storage-appends.ts';
import { SOON } from '../../sweep-cases.ts';
import { newSchema, storageAt, useServer } from './server.ts';

type Status = 'running' | 'waiting';
const RUN = { name: 'send', run: '1', startedMs: 0, args: [], steps: [] };
const RUNS = {
  running: { ...RUN, status: 'running' },
  queued: { ...RUN, status: 'waiting', awaitsSlot: true },
  sleeping: { ...RUN, status: 'waiting' },
} satisfies Record<string, StoredTask>;

describe('due runs in postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer({ settings: { autovacuum: 'off' } });
  const query = (sql: string) => running.server.query(sql);

  function newPlace() {
    const schema = newSchema();
    const storage = storageAt(running.server.url, { schema });
    const index = indexOf(storage)!;
    const termsOf = (statuses: readonly Status[]) => statuses.map((status) => taskTerm('job', status));
    return {
      ...{ schema, storage, index },
      /** Makes one write for each list of runs. */
      async put(key: string, queueLength: number, ...writes: (keyof typeof RUNS)[][]) {
        const { token } = await storage.open(`job/${key}`, true);
        for (const runs of writes) {
          const value = { ...written({}), tasks: runs.map((run) => RUNS[run]) };
          await storage.save(`job/${key}`, value, token, { ...APPEND, queueLength });
        }
      },
      async list(statuses: readonly Status[], limit = 50, after?: string) {
        const found = await index.find({
          entity: 'job',
          needs: 'any',
          terms: termsOf(statuses),
          after,
          limit,
        });
        return found.flatMap(({ key, matches }) => (matches ? key : []));
      },
      async count() {
        const terms = termsOf(['running', 'waiting']);
        const rows = await index.count(terms, 'job');
        return terms.map((one) => rows.reduce((sum, row) => sum + (row.term === one ? row.count : 0), 0));
      },
    };
  }

  it('are listed in order among the keys with terms, and counted once, also after a new index', async () => {
    const { schema, index, put, list, count } = newPlace();
    await put('a', 0, ['running']);
    await put('b', 0, ['queued']);
    await put('c', 0, ['sleeping']);
    await put('d', 0, ['queued'], ['running']);
    await put('e', SHORT_QUEUE + 1, ['queued']);
    await put('f', 0, ['running', 'running', 'queued', 'sleeping']);
    await put('g', 0, ['running'], []);
    await put('h', 0, ['running']);
    // As 0.3.0 writes it.
    await query(`UPDATE ${schema}.states SET running = NULL, queued = NULL,
      terms = '{${taskTerm('job', 'running')}}' WHERE key = 'h'`);
    for (const signature of ['', 'new']) {
      expect(await query(`SELECT FROM ${schema}.index_terms`)).toHaveLength(3);
      expect(await list(['running'])).toEqual([...'adfh']);
      expect(await list(['waiting'])).toEqual([...'bcef']);
      expect(await list(['running', 'waiting'], 4)).toEqual([...'abcd']);
      expect(await list(['running', 'waiting'], 4, 'd')).toEqual([...'efh']);
      expect(await count()).toEqual([5, 5]);
      await index.rebuild('job', signature, () => ({ signature: 'new', terms: [] }));
    }
  });

  it('a node lists and counts its jobs, whether their queue is short or long', async () => {
    const Job = entity('job', { state: {} }, (self) => {
      const task = self.task(
        'send',
        ({ step }) =>
          step('hang', ({ signal }) => new Promise((end) => signal.addEventListener('abort', end))),
        { perNode: 2 },
      );
      return { add: () => task.start() };
    });
    const schema = newSchema();
    const node = await startWith(storageAt(running.server.url, { schema, lease: 10_000 }), Job);
    const keys = Array.from({ length: SHORT_QUEUE + 50 }, (_, at) => `${1_000 + at}`);
    for (const some of [keys.slice(0, 2), keys.slice(2, 100), keys.slice(100)])
      await Promise.all(some.map((key) => node.client(Job(key), { timeout: 60_000 }).add()));
    const listed = async (status: Status) =>
      (await node.tasks(Job, { status, limit: 999 })).map(({ key }) => key);
    expect([await listed('running'), await listed('waiting')]).toEqual([keys.slice(0, 2), keys.slice(2)]);
    expect((await searchOf(node).taskCounts('job')).counts).toEqual({
      running: 2,
      waiting: keys.length - 2,
      stuck: 0,
    });
    const next = (await query(`SELECT FROM ${schema}.states WHERE has_slot IS NOT NULL`)).length;
    expect(next).toBeGreaterThanOrEqual(98);
    expect(next).toBeLessThanOrEqual(SHORT_QUEUE);
    await (await node.tasks(Job, { status: 'running' }))[0]!.cancel({ force: true });
    await expect.poll(() => listed('running'), SOON).toEqual([keys[1], expect.any(String)]);
    expect(await query(`SELECT FROM ${schema}.states WHERE has_slot`)).toHaveLength(1);
    for (const status of ['waiting', 'running'] as const)
      await Promise.all(
        (await node.tasks(Job, { status, limit: 999 })).map((one) => one.cancel({ force: true })),
      );
  });

  it('among 100,000 keys, lists and counts read about as many blocks as with terms', {
    tags: 'slow',
  }, async () => {
    const { schema, storage, list, count } = newPlace();
    await storage.keys('job');
    // The backlog has a full short queue, ten runs with slots, and the rest behind them.
    const [isNext, hasSlot] = [`n <= ${SHORT_QUEUE + 10}`, 'n <= 10'];
    const fill = (columns: string, values: string) =>
      query(`INSERT INTO ${schema}.states (entity, key, saved_at, shard, id, token, number, bytes, ${columns})
        SELECT 'job', md5(n::text), now(), n % 256, sha256(int4send(n)), gen_random_uuid(), 1, repeat('x', 300)::bytea,
          ${values} FROM generate_series(1, 100000) n`);
    const { byIndex } = Database.prototype;
    let blocks = 0;
    const spy = vi.spyOn(Database.prototype, 'byIndex').mockImplementation(async function (
      this: Database,
      sql,
      values,
    ) {
      const [row] = await byIndex.call(this, `EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) ${sql}`, values);
      const [{ Plan }] = (row as { 'QUERY PLAN': [{ Plan: Record<string, number> }] })['QUERY PLAN'];
      blocks = Plan['Shared Hit Blocks']! + Plan['Shared Read Blocks']!;
      return await byIndex.call(this, sql, values);
    });
    onTestFinished(() => spy.mockRestore());
    async function measure() {
      const results: { what: string; result: unknown; blocks: number }[] = [];
      for (const statement of ['SELECT', 'VACUUM', 'ANALYZE']) {
        await query(statement);
        for (const [what, run] of Object.entries({
          running: () => list(['running']),
          waiting: () => list(['waiting'], 50, '8'),
          both: () => list(['running', 'waiting']),
          count,
        }))
          results.push({ what: `${what} after ${statement}`, result: await run(), blocks });
      }
      return results;
    }

    await fill(
      'running, queued, has_slot',
      `0, (NOT ${isNext})::int, CASE WHEN ${isNext} THEN ${hasSlot} END`,
    );
    const counted = await measure();
    await query(
      `TRUNCATE ${schema}.states, ${schema}.index_terms; ALTER TABLE ${schema}.states DISABLE TRIGGER add_terms`,
    );
    const terms = (['running', 'waiting'] as const).map((status) => `'${taskTerm('job', status)}'::uuid`);
    await fill('terms', `ARRAY[CASE WHEN ${hasSlot} THEN ${terms[0]} ELSE ${terms[1]} END]`);
    await query(`INSERT INTO ${schema}.index_terms SELECT terms[1], shard, 1, key, id FROM ${schema}.states`);
    for (const [at, { what, result, blocks: before }] of (await measure()).entries()) {
      expect(counted[at]!.result, what).toEqual(result);
      expect(counted[at]!.blocks, what).toBeLessThan(1.1 * before + 2 * SHORT_QUEUE);
    }
  });
});
