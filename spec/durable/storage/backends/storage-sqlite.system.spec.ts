/** What `sqlite()` does, also when its file is locked, damaged, replaced or of another program. */
import {
  copyFileSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { OtherWriters } from '../../../../src/durable/storage/backends/sqlite/other-writers.ts';
import { losesCommits } from '../../../../src/durable/storage/backends/sqlite/sharing.ts';
import { abilitiesOf } from '../../../../src/durable/storage/contract/abilities.ts';
import {
  type EntitySelf,
  entity,
  FencedError,
  type Storage,
  sqlite,
  startNode,
} from '../../../../src/index.ts';
import { storageCases } from '../../../../src/testing/index.ts';
import {
  appendingCases,
  entityCases,
  expectCostIgnoresKeep,
  expectGoldenRooms,
  once,
  Room,
  startRooms,
} from '../storage-appends.ts';
import { expectKillsLoseNothing } from '../storage-kills.ts';

const folder = mkdtempSync(join(tmpdir(), 'beamish-sqlite-'));
afterAll(() => rmSync(folder, { recursive: true }));
let files = 0;
const newFile = (): string => {
  files += 1;
  return join(folder, `${files}.db`);
};
const open = (file: string): DatabaseSync => new DatabaseSync(file);
const change = (file: string, ...commands: readonly string[]): void => {
  const database = open(file);
  for (const command of commands) database.exec(command);
  database.close();
};
const save = async (storage: Storage, key: string, state: unknown): Promise<void> =>
  storage.save(key, state, (await storage.open(key)).token, { shard: 1, alarm: undefined });

describe('sqlite()', () => {
  for (const { name, run } of storageCases(() => sqlite(join(folder, 'cases.db')), 20)) it(name, run);

  it('loses no acknowledged save of several programs that are killed', () =>
    expectKillsLoseNothing('sqlite', newFile()));

  it('leaves nothing of a removed key in the file', async () => {
    const file = newFile();
    const storage = sqlite(file);
    await save(storage, 'person/lovelace', 'secret-illness');
    await save(storage, 'person/ben', 'none');
    await storage.remove('person/lovelace', (await storage.open('person/lovelace')).token);
    await storage.close!();
    expect(readFileSync(file, 'latin1')).not.toMatch(/lovelace|secret-illness/);
  });

  it('warns once if another process writes the file, and its SQLite can lose commits then', () => {
    expect(['3.44.5', '3.47.2', '3.50.6', '3.51.2'].every(losesCommits)).toBe(true);
    expect(['3.44.6', '3.50.7', '3.51.3', '3.52.0', '4.0.0'].some(losesCommits)).toBe(false);
    const [one, other] = [new OtherWriters('a.db'), new OtherWriters('a.db')];
    for (const sharing of [one, other]) sharing.connected('3.50.4');
    const write = (sharing: OtherWriters, dataVersion: number) => sharing.writes('inode', () => dataVersion);
    // Another connection of this thread is no danger.
    expect([write(one, 1), write(one, 1), write(other, 1), write(one, 2)]).toEqual([
      undefined,
      undefined,
      undefined,
      undefined,
    ]);
    expect(write(one, 3)).toMatch(/another OS process writes a.db too, and SQLite 3.50.4/);
    expect(write(one, 4)).toBeUndefined();
  });

  it('has a warning for its node if its SQLite is unsafe, and another program writes the file', async () => {
    const { prepare } = DatabaseSync.prototype;
    using _ = vi.spyOn(DatabaseSync.prototype, 'prepare').mockImplementation(function (sql) {
      return prepare.call(this, sql.replace('sqlite_version()', "'3.50.4'"));
    });
    const file = newFile();
    const storage = sqlite(file);
    await save(storage, 'note/ada', 'tea');
    expect(abilitiesOf(storage).takeWarning()).toBeUndefined();
    const other = open(file);
    other.exec('CREATE TABLE own (text)');
    other.close();
    await save(storage, 'note/ada', 'milk');
    expect(abilitiesOf(storage).takeWarning()).toEqual({
      code: 'SQLITE_VERSION_UNSAFE',
      text: expect.stringContaining('3.50.4'),
    });
  });

  it('waits for a lock of another program while the event loop goes on', async () => {
    const file = newFile();
    const storage = sqlite(file);
    await save(storage, 'note/ada', 'tea');
    const other = open(file);
    other.exec('BEGIN IMMEDIATE');
    const saved = save(storage, 'note/ada', 'milk');
    // This timer can only end the lock if the program does not wait inside of SQLite.
    setTimeout(() => other.exec('COMMIT'), 100);
    await saved;
    expect((await storage.open('note/ada')).state).toBe('milk');
    other.close();
  });

  it('names the file that another program has locked for too long, and works afterwards', {
    tags: 'slow',
  }, async () => {
    const file = newFile();
    const storage = sqlite(file);
    await save(storage, 'note/ada', 'tea');
    const other = open(file);
    other.exec('BEGIN IMMEDIATE');
    await expect(storage.open('note/ada')).rejects.toThrow(`cannot use ${file}: database is locked. Another`);
    other.exec('COMMIT');
    other.close();
    expect((await storage.open('note/ada')).state).toBe('tea');
  });

  it('has all states in the main file after the node has stopped', async () => {
    const file = newFile();
    const Note = entity(
      'note',
      (self: EntitySelf<string>, _key: string, saved = '') => {
        let text = saved;
        self.onSave(() => text);
        return {
          write: async (what: string) => {
            text = what;
            await self.save();
          },
        };
      },
      { storage: sqlite(file) },
    );
    const node = await startNode({ entities: [Note] });
    await node.call(Note('ada'), 'write', 'tea');
    await node.stop();
    expect(existsSync(`${file}-wal`)).toBe(false);
    const copy = newFile();
    copyFileSync(file, copy);
    expect((await sqlite(copy).open('note/ada')).state).toBe('tea');
  });

  it('refuses a newer format and changes nothing', async () => {
    const file = newFile();
    const storage = sqlite(file);
    await save(storage, 'note/ada', 'tea');
    await storage.close!();
    change(file, 'PRAGMA user_version = 2');
    await expect(storage.open('note/ada')).rejects.toThrow(`${file} has format 2, and this release`);
    change(file, 'PRAGMA user_version = 1');
    expect((await storage.open('note/ada')).state).toBe('tea');
  });

  it('shares a database with tables of the user, whose `user_version` stays', async () => {
    const file = newFile();
    change(file, 'CREATE TABLE users (name TEXT)', 'PRAGMA user_version = 7');
    const storage = sqlite(file);
    await save(storage, 'note/ada', 'tea');
    await storage.close!();
    const database = open(file);
    expect(database.prepare('PRAGMA user_version').all()).toMatchObject([{ user_version: 7 }]);
    database.close();
    expect((await storage.open('note/ada')).state).toBe('tea');
  });

  it('names a file that it cannot use, and what to do', async () => {
    const foreign = newFile();
    change(foreign, 'CREATE TABLE entities (id INTEGER PRIMARY KEY, name TEXT)');
    await expect(sqlite(foreign).open('note/ada')).rejects.toThrow(`${foreign} has a table "entities" of an`);
    const text = newFile();
    writeFileSync(text, 'hello '.repeat(1_000));
    await expect(sqlite(text).open('note/ada')).rejects.toThrow(
      /file is not a database\. .* restore a backup/,
    );
    const missing = join(folder, 'none', 'x.db');
    await expect(sqlite(missing).open('note/ada')).rejects.toThrow(`cannot use ${missing}: unable to open`);
  });

  it('names the key whose state is damaged, and opens the others', async () => {
    const file = newFile();
    const storage = sqlite(file);
    await save(storage, 'note/ada', 'tea');
    await save(storage, 'note/ben', 'milk');
    for (const state of ["'text'", 'NULL']) {
      change(file, `UPDATE entities SET state = ${state} WHERE key = 'note/ada'`);
      await expect(storage.open('note/ada')).rejects.toThrow(
        `the state of note/ada in ${file} cannot be read`,
      );
    }
    expect((await storage.open('note/ben')).state).toBe('milk');
  });

  it('does not save over a backup that was restored into the open file', async () => {
    const file = newFile();
    const storage = sqlite(file);
    const details = { shard: 1, alarm: undefined };
    const { token } = await storage.open('note/ada');
    await storage.save('note/ada', 'old', token, details);
    change(file, 'CREATE TABLE backup AS SELECT * FROM entities');
    await storage.save('note/ada', 'new', token, details);
    change(file, 'REPLACE INTO entities SELECT * FROM backup');
    await expect(storage.save('note/ada', 'newer', token, details)).rejects.toThrow(file);
    expect((await storage.open('note/ada')).state).toBe('old');
  });

  it('does not save an old state into a backup that has replaced the file', async () => {
    const file = newFile();
    const storage = sqlite(file);
    await save(storage, 'note/ada', 'old');
    const { token } = await storage.open('note/ada');
    await storage.close!();
    const backup = newFile();
    copyFileSync(file, backup);
    const details = { shard: 1, alarm: undefined };
    await storage.save('note/ada', 'new', token, details);
    renameSync(backup, file);
    const refused = storage.save('note/ada', 'newer', token, details);
    await expect(refused).rejects.toThrow(FencedError);
    await expect(refused).rejects.toThrow(`another file has replaced ${file}`);
    expect((await storage.open('note/ada')).state).toBe('old');
  });
});

const envelope = (state: unknown, alarms = {}) => ({ 'beamish.envelope': 1, state, version: 2, alarms });
const LATE = 4_102_444_800_000;

it('sqlite() opens a database of format 1 whole, and can save in it', async () => {
  const file = newFile();
  copyFileSync(join(import.meta.dirname, '../../../golden/sqlite-format-1.db'), file);
  const storage = sqlite(file);
  const nested = {
    map: new Map([[1, 'one']]),
    date: new Date(Date.UTC(2026, 0, 1)),
    bytes: new Uint8Array([1, 2, 3]),
    big: 2n ** 70n,
    set: new Set([1]),
  };
  const states: Record<string, unknown> = {
    ada: envelope(['tea', 'milk']),
    'a/b': envelope({ nested }),
    'käse "x"\0\ud83d': envelope(0.1),
    alarm: envelope(7, { reminder: LATE }),
    nothing: envelope(null),
  };
  expect([...(await storage.keys('note'))].sort()).toEqual(Object.keys(states).sort());
  expect(await storage.due(4, LATE + 1)).toEqual(['note/alarm']);
  for (const [key, state] of Object.entries(states)) {
    const opened = await storage.open(`note/${key}`);
    expect(opened.state).toEqual(state);
    await storage.save(`note/${key}`, [state], opened.token, { shard: 1, alarm: undefined });
    expect((await storage.open(`note/${key}`)).state).toEqual([state]);
  }
});

describe('sqlite() with feeds and idempotency keys', () => {
  const newPlace = () => {
    const file = newFile();
    return () => sqlite(file);
  };
  const rowsOf = (file: string, query: string): unknown[] => {
    const database = open(file);
    const rows = database.prepare(query).all();
    database.close();
    return rows.flatMap((row) => Object.values(row as object));
  };

  entityCases(newPlace);
  appendingCases(newPlace, 300);

  it('opens a database of format 3 whole', async () => {
    const file = newFile();
    copyFileSync(join(import.meta.dirname, '../../../golden/sqlite-format-3.db'), file);
    await expectGoldenRooms(sqlite(file));
  });

  it('creates no tables for a state without them', async () => {
    const file = newFile();
    const node = await startRooms(sqlite(file));
    const tables = () => rowsOf(file, "SELECT name FROM sqlite_master WHERE type = 'table' ORDER BY name");
    await node.client(Room('ada')).add();
    await node.client(Room('ada')).remind(LATE);
    await node.client(Room('ada')).remove();
    expect(tables()).toEqual(['entities']);
    await node.client(Room('ada')).say('a');
    expect(tables()).toEqual(['entities', 'entity_events', 'entity_receipts']);
    expect(rowsOf(file, 'PRAGMA user_version')).toEqual([1]);
  });

  it('deletes the rows of old events, of expired idempotency keys and of removed keys', async () => {
    const file = newFile();
    const first = await startRooms(sqlite(file));
    for (const text of ['a', 'b', 'c', 'd', 'e']) await once(first, 'ada', text).say(text);
    await first.client(Room('ben')).say('secret-illness');
    await first.client(Room('ben')).remove();
    await first.stop();
    expect(readFileSync(file, 'latin1')).not.toContain('secret-illness');
    const later = await startRooms(sqlite(file), Date.now() + 2 * 86_400_000);
    await once(later, 'ada', 'f').say('f');
    expect(rowsOf(file, 'SELECT number FROM entity_events')).toEqual([4, 5, 6]);
    expect(rowsOf(file, 'SELECT id FROM entity_receipts')).toEqual(['"key:f"']);
  });

  it.each([
    ['grows', 10_000],
    ['is full', 10],
  ])('writes no unchanged state again for an event of a feed that %s', async (_, keep) => {
    const Chat = entity('chat', { state: { history: '' } }, (self) => {
      const words = self.feed<string>('words', { keep });
      return { fill: (text: string) => (self.state.history = text), say: () => void words.push('word') };
    });
    const file = newFile();
    const node = await startNode({ entities: [Chat], storage: sqlite(file), epmd: { mode: 'off' } });
    onTestFinished(() => node.stop());
    await node.client(Chat('long')).fill('x'.repeat(100_000));
    // While a transaction reads, the -wal file only grows.
    const reader = open(file);
    reader.exec('BEGIN; SELECT * FROM entities');
    const bytesFor = async (key: string): Promise<number> => {
      await node.client(Chat(key)).say();
      const before = statSync(`${file}-wal`).size;
      for (let count = 0; count < 30; count += 1) await node.client(Chat(key)).say();
      return statSync(`${file}-wal`).size - before;
    };
    expect(await bytesFor('long')).toBeLessThan(3 * (await bytesFor('empty')));
    reader.close();
  });

  it('writes at most twice as many bytes for an event at keep 10,000 as at keep 10', async () => {
    const file = newFile();
    const storage = sqlite(file);
    await save(storage, 'note/ada', 'tea');
    // While a transaction reads, the -wal file only grows.
    const reader = open(file);
    reader.exec('BEGIN; SELECT * FROM entities');
    await expectCostIgnoresKeep(storage, 300, () => statSync(`${file}-wal`).size);
    reader.close();
  });
});
