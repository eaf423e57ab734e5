/** The sweep of the backends that need no server. */
import { linkSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import fs, { stat } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { abilitiesOf } from '../../../src/durable/storage/contract/abilities.ts';
import type { Appended } from '../../../src/durable/storage/formats/appended.ts';
import { files, memory, type Storage, sqlite } from '../../../src/index.ts';
import { copyKeepers } from './storage-backends.ts';
import {
  DAY_MS,
  DETAILS,
  hostAt,
  put,
  receiptsOf,
  stored,
  sweep,
  sweepCases,
  withReceipts,
} from './sweep-cases.ts';

const root = mkdtempSync(join(tmpdir(), 'beamish-sweep-'));
afterAll(() => rmSync(root, { recursive: true }));
const newPath = (): string => join(mkdtempSync(join(root, 'place-')), 'data');

function closing(storage: Storage): Storage {
  onTestFinished(() => storage.close!());
  return storage;
}

const sqliteModule = () =>
  process.getBuiltinModule('node:sqlite' as string) as {
    DatabaseSync: { new (file: string): DatabaseSync; prototype: DatabaseSync };
  };

function count(file: string, from: string): number {
  const database = new (sqliteModule().DatabaseSync)(file);
  const { n } = database.prepare(`SELECT count(*) AS n FROM ${from}`).get()!;
  database.close();
  return Number(n);
}
const BLANKS = 'entities WHERE state IS NULL';

describe('the sweep of memory()', () => {
  sweepCases(() => {
    const storage = memory();
    return { storage: () => storage };
  });
});

describe('the sweep of files()', () => {
  sweepCases(() => {
    const folder = newPath();
    const names = (part: string) => {
      mkdirSync(join(folder, part, 'room'), { recursive: true });
      return readdirSync(join(folder, part, 'room'));
    };
    return {
      storage: () => closing(files(folder)),
      blanks: () => names('open').filter((name) => !names('keys').includes(name)).length,
    };
  });

  it('leaves the keys of other hosts and of other programs that run alone', async () => {
    const folder = newPath();
    const storage = closing(files(folder));
    for (const key of ['room/host', 'room/program']) await put(storage, key, withReceipts(10));
    mkdirSync(join(folder, 'open/room/program/9_0123456789abcdef_1_elsewhere'));
    const holderOf = (key: string) => (key === 'room/host' ? undefined : {});
    const left = () => Promise.all(['room/host', 'room/program'].map((key) => receiptsOf(storage, key)));
    await sweep(storage, hostAt(Date.now(), { holderOf }));
    expect(await left()).toEqual([[10], [10]]);
    await sweep(storage, hostAt(Date.now() + 2 * DAY_MS, { holderOf }));
    expect(await left()).toEqual([[10], []]);
  });

  it.each([0, 4, 16])('lets a program win that opens a key %i turns into its sweep', async (turns) => {
    const folder = newPath();
    const [storage, other] = [closing(files(folder)), closing(files(folder))];
    await put(storage, 'room/1', withReceipts(10));
    const open = async () => {
      for (let turn = 0; turn < turns; turn += 1) await stat(folder);
      return await other.open('room/1');
    };
    let [looks, opening] = [0, undefined as ReturnType<typeof open> | undefined];
    const holderOf = () => {
      if (++looks === 2) opening = open();
      return {};
    };
    await sweep(storage, hostAt(20, { holderOf }));
    await other.save('room/1', 'new', (await opening!).token, DETAILS);
    expect(await stored(storage, 'room/1')).toBe('new');
  });

  it('leaves the fence that the next owner of a key has just taken', async () => {
    const folder = newPath();
    const storage = closing(files(folder));
    await put(storage, 'room/1', withReceipts(10));
    let looks = 0;
    const holderOf = () => {
      if (++looks === 2) mkdirSync(join(folder, 'open/room/1/2_0123456789abcdef_1_elsewhere'));
      return {};
    };
    await sweep(storage, hostAt(20, { holderOf }));
    expect(readdirSync(join(folder, 'open/room/1'))).toContain('2_0123456789abcdef_1_elsewhere');
    expect(await receiptsOf(storage, 'room/1')).toEqual([10]);
  });

  it('fails no open of a key whose last token is being released', async () => {
    const folder = newPath();
    const storage = closing(files(folder));
    const reopen = async (key: string) => {
      let { token } = await storage.open(key);
      for (let round = 0; round < 60; round += 1) {
        const released = abilitiesOf(storage).sweeper!.release!([[key, token]]);
        for (let turn = 0; turn < round % 2; turn += 1) await stat(folder);
        [{ token }] = await Promise.all([storage.open(key), released]);
      }
      await storage.save(key, 'saved', token, DETAILS);
    };
    await Promise.all(['room/1', 'room/2', 'room/3', 'room/4'].map(reopen));
    expect(await storage.keys('room')).toHaveLength(4);
  });

  it('holds no list of all keys, and ends although new ones keep coming', async () => {
    const folder = newPath();
    const storage = closing(files(folder));
    await put(storage, 'room/1', withReceipts(10));
    let count = 0;
    const add = (more: number) => {
      for (const end = count + more; count < end; count += 1)
        linkSync(join(folder, 'keys/room/1'), join(folder, `keys/room/other${count}`));
    };
    add(1_100);
    const lists = vi.spyOn(fs, 'readdir');
    syncBuiltinESMExports();
    onTestFinished(() => {
      lists.mockRestore();
      syncBuiltinESMExports();
    });
    const holderOf = vi.fn(() => undefined);
    for await (const _ of abilitiesOf(storage).sweeper!.sweep(hostAt(20, { holderOf }))) add(32);
    expect(holderOf).toHaveBeenCalledTimes(1_101);
    const listed = lists.mock.calls.map(([path]) => path);
    expect(listed).toContain(join(folder, 'keys'));
    expect(listed).not.toContain(join(folder, 'keys/room'));
  });

  it('goes on after a damaged file', async () => {
    const folder = newPath();
    const storage = closing(files(folder));
    await put(storage, 'room/b', withReceipts(10));
    writeFileSync(join(folder, 'keys/room/a'), 'beamish-files 3 0123456789abcdef saved -\nbroken');
    await sweep(storage, hostAt(20));
    expect(await receiptsOf(storage, 'room/b')).toEqual([]);
  });
});

describe('the sweep of sqlite()', () => {
  sweepCases(() => {
    const file = newPath();
    return { storage: () => closing(sqlite(file)), blanks: () => count(file, BLANKS) };
  });

  it('deletes a backlog in one pass of many transactions', async () => {
    const file = newPath();
    const storage = closing(sqlite(file));
    await put(storage, 'room/1', withReceipts(...Array(5_000).fill(10)));
    expect(await sweep(storage, hostAt(20))).toBeGreaterThan(10);
    expect(count(file, 'entity_receipts')).toBe(0);
  });

  it('deletes the undated blank rows of 0.1.0, and no other row', async () => {
    const file = newPath();
    const storage = closing(sqlite(file));
    await put(storage, 'room/saved', 'kept');
    await storage.open('room/dated');
    const database = new (sqliteModule().DatabaseSync)(file);
    onTestFinished(() => database.close());
    // Each other row differs from an undated blank one in one column.
    database.exec(`INSERT INTO entities (key, token, state, shard, alarm) VALUES
      ('room/state', x'01', x'02', NULL, NULL), ('room/shard', x'01', NULL, 3, NULL)`);
    const rows = database.prepare('SELECT * FROM entities ORDER BY key');
    const kept = rows.all();
    expect(kept.map(({ key }) => key)).toEqual(['room/dated', 'room/saved', 'room/shard', 'room/state']);
    // More rows than one transaction reads.
    database.exec(`WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 2500)
      INSERT INTO entities (key, token) SELECT 'room/only read ' || n, x'01' FROM numbers`);
    await sweep(storage, hostAt(Date.now()));
    expect(rows.all()).toEqual(kept);
  });

  it('fails no save beside the release of a token that a replaced open has made', async () => {
    const storage = closing(sqlite(newPath()));
    const { token } = await storage.open('room/1');
    await Promise.all([
      abilitiesOf(storage).sweeper!.release!([['room/2', undefined]]),
      storage.save('room/1', 'saved', token, DETAILS),
    ]);
    expect(await stored(storage, 'room/1')).toBe('saved');
  });

  it('skips the sync of open only for a key without a row', async () => {
    const storage = closing(sqlite(newPath()));
    const { prototype } = sqliteModule().DatabaseSync;
    const [{ exec }, levels] = [prototype, [] as number[]];
    const spy = vi.spyOn(prototype, 'exec').mockImplementation(function (this: DatabaseSync, sql) {
      if (sql === 'COMMIT') levels.push(Number(this.prepare('PRAGMA synchronous').get()!.synchronous));
      return exec.call(this, sql);
    });
    onTestFinished(() => spy.mockRestore());
    const syncs = async (work: Promise<unknown>) => (await work.then(() => levels.at(-1))) === 2;
    // It may read what a recovery has found.
    expect(await syncs(storage.open('room/first'))).toBe(true);
    expect(await syncs(storage.open('room/1'))).toBe(false);
    expect(await syncs(storage.open('room/1'))).toBe(true);
    const { token } = await storage.open('room/2');
    expect(
      await syncs(Promise.all([storage.open('room/3'), storage.save('room/2', 1, token, DETAILS)])),
    ).toBe(true);
    expect(await syncs(Promise.all([storage.open('room/4'), storage.open('room/2')]))).toBe(true);
  });
});

it('copies() deletes expired receipts from each copy, and a process goes on appending', async () => {
  const keepers = copyKeepers(['a', 'b']);
  const storage = keepers[0]!.storage(2, undefined);
  const token = await put(storage, 'room/1', withReceipts(10, 30));
  for (const { sweeper } of keepers) for await (const _ of sweeper.sweep(hostAt(20)));
  const receiptsAt = async (at: number) =>
    ((await keepers[at]!.storage(2, undefined).open('room/1')).state as Appended).receipts;
  const added = { ...(withReceipts(40) as Appended), events: [] };
  await storage.save('room/1', added, token, { ...DETAILS, appends: true });
  for await (const _ of keepers[0]!.sweeper.sweep(hostAt(20)));
  for (const at of [1, 0]) expect((await receiptsAt(at)).map(({ untilMs }) => untilMs)).toEqual([30, 40]);
});
