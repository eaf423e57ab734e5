import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { load } from '../../../../src/durable/storage/backends/sqlite/file.ts';
import { local, sqlite, states } from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { compiled } from '../../../support/compiled.ts';
import { expectReplyRepair, largeKeyCases } from './large-key-cases.ts';
import { onNode } from './states/boards.ts';

const top = mkdtempSync(join(tmpdir(), 'beamish-large-'));
afterAll(() => rmSync(top, { recursive: true }));
const newPath = (): string => join(mkdtempSync(join(top, 'sqlite-')), 'data');

function run(file: string, sql: string): void {
  const database = new (load().DatabaseSync)(file);
  database.exec(sql);
  database.close();
}

/** Returns a database with the keys `board/1` and so on, each followed by the suffix. */
async function withKeys(count: number, suffix = ''): Promise<string> {
  const file = newPath();
  await states(sqlite(file)).put('other', { round: 1 });
  run(
    file,
    `WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})
    INSERT INTO entities (key, state, shard) SELECT 'board/' || i || '${suffix}', state, 0 FROM n, entities`,
  );
  return file;
}

describe('large keys and storages in SQLite', () => {
  largeKeyCases(() => local(newPath()));

  it('a damaged reply fails a copy, and a repair finds it', () => {
    const file = newPath();
    return expectReplyRepair(sqlite(file), () =>
      run(file, `UPDATE entity_receipts SET receipt = x'c1c1' WHERE id = '"other 999"'`),
    );
  });

  it('a search finds keys on all pages, the exact one first', async () => {
    await onNode(sqlite(await withKeys(11_000)), async (node) => {
      const { view } = runtimeOf(node).entities;
      const keys = ['999', '10999', '1999'].map((key) => ({ key }));
      expect(await view.keys('board', '', 3, '999')).toMatchObject({ keys, hasMore: true });
      expect(await view.keys('board', '9998', 1, '999')).toMatchObject({
        keys: [{ key: '9999' }],
        hasMore: false,
      });
    });
  });

  it('states list prints more keys than its heap can hold, in order', { tags: 'slow' }, async () => {
    const [count, suffix] = [200_000, '-'.repeat(300)];
    const command = [
      compiled('src/tools/cli/main'),
      'states',
      'list',
      `sqlite:${await withKeys(count, suffix)}`,
    ];
    const list = (...args: string[]): unknown =>
      JSON.parse(
        execFileSync(process.execPath, ['--max-old-space-size=48', ...command, '--json', ...args], {
          encoding: 'utf8',
          maxBuffer: 2 ** 27,
        }),
      );
    expect(list()).toEqual([
      { entity: 'board', keys: count },
      { entity: 'other', keys: 1 },
    ]);
    expect(list('board')).toEqual(
      Array.from({ length: count }, (_, at) => `board/${at + 1}${suffix}`).sort(),
    );
  });
});
