/** Rows in SQLite: `states()`, backups and the sweep. */
import { copyFileSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import { afterAll, describe, expect, it } from 'vitest';
import { local, memory, sqlite, states } from '../../../../../src/index.ts';
import { Board, boards, expectBoards, LARGE, MANY, onNode, withBoards } from './boards.ts';
import { done } from './cases.ts';
import { keptCases } from './kept-cases.ts';
import { pagedRowCases, rowCases, sweepAll } from './row-cases.ts';

const top = mkdtempSync(join(tmpdir(), 'beamish-rows-'));
afterAll(() => rmSync(top, { recursive: true }));
const newPath = (): string => join(mkdtempSync(join(top, 'sqlite-')), 'data');

function query(file: string, sql: string) {
  const { DatabaseSync } = process.getBuiltinModule('node:sqlite' as never) as never;
  const database = new (DatabaseSync as new (file: string) => DatabaseSync)(file);
  try {
    return database.prepare(sql).all();
  } finally {
    database.close();
  }
}

describe('rows in local()', () => rowCases(() => local(newPath())));

describe('rows in sqlite()', () => {
  pagedRowCases(() => sqlite(newPath()));
  keptCases(() => sqlite(newPath()));

  it('a copy of the closed file has the rows', async () => {
    const [file, backup] = [newPath(), newPath()];
    await withBoards(sqlite(file));
    copyFileSync(file, backup);
    await expectBoards(sqlite(backup));
  });

  it('VACUUM INTO has the rows, and a process notices at a read that it was restored', async () => {
    const [file, backup] = [newPath(), newPath()];
    await onNode(await withBoards(sqlite(file)), async (node) => {
      await node.call(Board('large'), 'look');
      query(file, `VACUUM INTO '${backup}'`);
      await node.call(Board('large'), 'play', 5);
      for (const end of ['-wal', '-shm']) rmSync(file + end);
      renameSync(backup, file);
      await expect(node.call(Board('large'), 'look')).rejects.toThrow('board/large');
      expect(await node.call(Board('large'), 'look')).toEqual(LARGE);
    });
  });

  it('a damaged row fails its key, which keeps its value in the target, and overwrite repairs it', async () => {
    const [file, target] = [newPath(), memory()];
    const storage = await withBoards(sqlite(file));
    query(
      file,
      `UPDATE entity_rows SET value = x'c1c1' WHERE key = (SELECT max(key) FROM entity_rows WHERE key < x'05')`,
    );
    await states(target).put('board/large', 'old');
    expect(await states(storage).copy(target, { overwrite: true })).toEqual({
      ...done(1),
      failed: [{ key: 'board/large', error: expect.stringContaining('a row of board/large') }],
    });
    expect((await states(target).show('board/large'))?.state).toBe('old');
    expect(await states(await boards()).copy(storage, { overwrite: true })).toEqual(done(1, 1));
    await expectBoards(storage);
  });

  it('the sweep deletes the rows of cleared tables and removed keys in batches, and no others', async () => {
    const file = newPath();
    const storage = await withBoards(sqlite(file));
    const counts = () =>
      query(file, 'SELECT (SELECT count(*) FROM entity_tables), count(*) FROM entity_rows');
    // Either connection may be the one that finds the rows.
    const both = [storage, sqlite(file)];
    const batches = async () => (await Promise.all(both.map(sweepAll))).reduce((sum, one) => sum + one);
    const [before, idle] = [counts(), await batches().then(batches)];
    await onNode(storage, async (node) => {
      for (const key of ['a', 'b', 'c', 'd']) await node.call(Board(key), 'play', MANY);
      await node.call(Board('a'), 'clear');
      await node.call(Board('b'), 'remove');
    });
    query(file, "DELETE FROM entities WHERE key IN ('board/a', 'board/c')");
    expect(await batches()).toBeGreaterThan(idle);
    await states(storage).remove('board/d');
    expect(counts()).toEqual(before);
    await expectBoards(storage);
    query(file, 'DELETE FROM entities');
    await sweepAll(storage);
    expect(Object.values(counts()[0]!)).toEqual([0, 0]);
  });
});
