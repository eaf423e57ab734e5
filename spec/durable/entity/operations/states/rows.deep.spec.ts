/** Rows in the backends that keep them in the value of their key. */
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { abilitiesOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import { copies, files, memory, type Storage, states } from '../../../../../src/index.ts';
import { openNodes } from '../../../../support/nodes.ts';
import { setUp } from '../../../../tools/cli/run-command.ts';
import { runStates, statesJson } from '../../../../tools/cli/run-states.ts';
import { jsonStorage } from '../../../storage/storage-backends.ts';
import { Board, checkBoards, expectBoards, fillBoards, LARGE, onNode, SMALL, withBoards } from './boards.ts';
import { done } from './cases.ts';
import { keptCases } from './kept-cases.ts';
import { rowCases } from './row-cases.ts';

const top = mkdtempSync(join(tmpdir(), 'beamish-rows-'));
afterAll(() => rmSync(top, { recursive: true }));
const newFolder = (): string => mkdtempSync(join(top, 'files-'));

async function cluster() {
  const nodes = await openNodes();
  return (storage: Storage) => nodes.start({ entities: [Board], storage });
}

describe("rows in a user's storage of JSON", () => {
  rowCases(jsonStorage);
  keptCases(jsonStorage);

  it('a query leaves them whole', async () => {
    await onNode(await withBoards(jsonStorage()), async (node) => {
      expect(await node.entityKeys(Board, { where: { round: 4 } })).toEqual(['small']);
      await checkBoards(node);
    });
  });
});

describe('rows in files()', () => {
  rowCases(() => files(newFolder()));
  keptCases(() => files(newFolder()));

  it('a backup of the folder keys has them, also after a sweep of idempotency keys', async () => {
    const [folder, backup] = [newFolder(), newFolder()];
    const storage = await withBoards(files(folder));
    const ms = Date.now() + 1e10;
    const host = { nowMs: () => ms, slowestClock: async () => ({ ms, hosts: 1 }), holderOf: () => ({}) };
    for await (const _ of abilitiesOf(storage).sweeper!.sweep(host));
    cpSync(join(folder, 'keys'), join(backup, 'keys'), { recursive: true });
    expect(await states(files(backup)).show('board/large')).toMatchObject({ idempotencyKeys: 0 });
    expect(await onNode(files(backup), (node) => node.call(Board('large'), 'look'))).toEqual(LARGE);
  });
});

describe('beamish states', () => {
  setUp();

  it('prints tables, and takes its own output', async () => {
    const folder = newFolder();
    await withBoards(files(folder));
    const shown = await statesJson('show', `files:${folder}`, 'board/small');
    expect(shown.tables).toEqual([
      { name: 'notes', rows: 1 },
      { name: 'scores', rows: 2 },
    ]);
    writeFileSync(join(top, 'small.json'), JSON.stringify(shown));
    const put = await runStates('put', `files:${folder}`, 'board/small', join(top, 'small.json'));
    expect(put).toMatchObject({ code: 0, err: '' });
    await expectBoards(files(folder));
  });
});

it('copies() restores rows on a new node, and they can be copied out', async () => {
  const [start, storage, target] = [await cluster(), copies(2), memory()];
  const first = await start(copies(2));
  await fillBoards(first);
  const second = await start(storage);
  await second.connect(first.name);
  await checkBoards(second);
  await first.stop({ drain: 60_000 });
  await checkBoards(second);
  expect(await states(storage).copy(target)).toEqual(done(2));
  await expectBoards(target);
});

it.each([memory, jsonStorage])('rows move with their key to another host of %o', async (make) => {
  const [start, storage] = [await cluster(), make()];
  const first = await start(storage);
  await fillBoards(first);
  const second = await start(storage);
  await second.connect(first.name);
  await expect.poll(() => first.inspect().entities.hosted.board!.shards).toBeLessThan(1_024);
  await first.stop({ drain: 60_000 });
  await checkBoards(second);
  await second.call(Board('small'), 'note', 'a', 1);
  expect(await second.call(Board('small'), 'look')).toEqual(SMALL);
});
