/** Rows in a real PostgreSQL server: `states()`, backups and the sweep. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { memory, states } from '../../../../../src/index.ts';
import { needs } from '../../../../support/needs.ts';
import {
  Board,
  expectBoards,
  LARGE,
  MANY,
  onNode,
  withBoards,
} from '../../../entity/operations/states/boards.ts';
import { done } from '../../../entity/operations/states/cases.ts';
import { keptCases } from '../../../entity/operations/states/kept-cases.ts';
import { pagedRowCases, rowCases, sweepAll, watched } from '../../../entity/operations/states/row-cases.ts';
import { containing, newSchema, storageAt, useServer } from './server.ts';

describe('rows in postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  const query = (sql: string) => running.server.query(sql);
  const at = (schema: string) => storageAt(running.server.url, { schema });
  const counts = (schema: string) =>
    query(`SELECT (SELECT count(*)::integer FROM ${schema}.entity_tables) AS tables, count(*)::integer AS rows
      FROM ${schema}.entity_rows`);

  rowCases(() => at(newSchema()));
  describe('with open work', { tags: 'slow' }, () => keptCases(() => at(newSchema())));
  describe('through PgBouncer', () =>
    pagedRowCases(() => storageAt(running.bouncer.url, { schema: newSchema() })));

  it('a copy fails the key whose snapshot has lost its connection', async () => {
    const source = await withBoards(at(newSchema()));
    const target = watched(memory(), (key) =>
      key === 'board/large'
        ? query(
            "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE state = 'idle in transaction'",
          )
        : undefined,
    );
    const { failed } = await states(source).copy(target);
    expect(failed).toContainEqual({ key: 'board/large', error: containing('connection') });
    expect(await states(target).list()).not.toContain('board/large');
  });

  it('a role that may only read can copy rows, and counts more of them than a page', async () => {
    const [schema, target] = [newSchema(), memory()];
    await withBoards(at(schema));
    await query(`CREATE ROLE ${schema} LOGIN IN ROLE pg_read_all_data`);
    const saved = states(storageAt(running.server.urlOf('postgres', schema), { schema }));
    expect(await saved.copy(target)).toEqual(done(2));
    await expectBoards(target);
    await query(`INSERT INTO ${schema}.entity_rows SELECT number, int4send(n), ''
      FROM generate_series(1, 20000) n, (SELECT number FROM ${schema}.entity_rows GROUP BY 1 HAVING count(*) = ${MANY}) t`);
    expect((await saved.show('board/large'))?.tables).toMatchObject([{ rows: 1 }, { rows: 20_000 + MANY }]);
  });

  it('pg_dump has the rows, and a process notices at a read that it was restored', async () => {
    const schema = newSchema();
    const run = (program: string, args: string[], input?: Buffer) =>
      execFileSync(join(running.server.bin, program), [...args, '-d', running.server.url], {
        ...(input && { input }),
        maxBuffer: 2 ** 26,
      });
    await onNode(await withBoards(at(schema)), async (node) => {
      await node.call(Board('large'), 'look');
      const dump = run('pg_dump', [
        '-Fc',
        '-n',
        schema,
        `--exclude-table=${schema}.hosts`,
        `--exclude-table=${schema}.shards`,
      ]);
      await node.call(Board('large'), 'play', 5);
      await query(
        `TRUNCATE ${['states', 'absent', 'events', 'receipts', 'entity_tables', 'entity_rows', 'beamish_version'].map((table) => `${schema}.${table}`)}`,
      );
      run('pg_restore', ['--data-only', '-1'], dump);
      await expect(node.call(Board('large'), 'look')).rejects.toThrow('board/large');
      expect(await node.call(Board('large'), 'look')).toEqual(LARGE);
    });
    const dump = run('pg_dump', ['-Fc', '-n', schema]);
    await query(`DROP SCHEMA ${schema} CASCADE`);
    run('pg_restore', ['-1'], dump);
    await onNode(at(schema), (node) => node.call(Board('new'), 'play', 7));
    await expectBoards(at(schema));
  });

  it('several hosts sweep the rows of cleared tables and removed keys in batches, and no others', async () => {
    const schema = newSchema();
    const storage = await withBoards(at(schema));
    const before = await counts(schema);
    await onNode(storage, async (node) => {
      for (const key of ['a', 'b', 'c', 'd']) await node.call(Board(key), 'play', MANY);
      await node.call(Board('a'), 'clear');
      await node.call(Board('b'), 'remove');
    });
    await query(`DELETE FROM ${schema}.states WHERE key IN ('a', 'c'); TRUNCATE ${schema}.absent`);
    const batches = await Promise.all([storage, at(schema), at(schema)].map(sweepAll));
    // Each sweep begins with a batch of blank rows. The hosts may take turns at the others.
    expect(batches.reduce((sum, count) => sum + count - 1, 0)).toBeGreaterThan(1);
    await states(storage).remove('board/d');
    expect(await counts(schema)).toEqual(before);
    await expectBoards(storage);
    await query(`TRUNCATE ${schema}.states`);
    await sweepAll(storage);
    expect(await counts(schema)).toEqual([{ tables: 0, rows: 0 }]);
  });
});
