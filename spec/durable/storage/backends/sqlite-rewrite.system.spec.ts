/** The rewrite of SQLite's tables erases stray copies, and changes nothing else. */
import fs, { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { DATA_TABLES, load } from '../../../../src/durable/storage/backends/sqlite/file.ts';
import { COPY, TRASH } from '../../../../src/durable/storage/backends/sqlite/rewrite-names.ts';
import { writeBackup } from '../../../../src/durable/storage/backup/index.ts';
import { abilitiesOf } from '../../../../src/durable/storage/contract/abilities.ts';
import { entity, type Storage, sqlite } from '../../../../src/index.ts';
import { Nodes } from '../../../support/nodes.ts';
import { slowExcept } from '../../../support/slow.ts';

const DAY_MS = 86_400_000;

function newStorage() {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-rewrite-'));
  const file = join(folder, 'app.db');
  const storage = sqlite(file);
  onTestFinished(async () => {
    await storage.close!();
    rmSync(folder, { recursive: true });
  });
  return { file, storage };
}

function using<T>(file: string, work: (database: DatabaseSync) => T): T {
  const database = new (load().DatabaseSync)(file);
  try {
    database.exec('PRAGMA synchronous = OFF');
    return work(database);
  } finally {
    database.close();
  }
}

const rowsOf = (file: string, sql: string) => using(file, (database) => database.prepare(sql).all());
const has = (file: string, name: string) =>
  rowsOf(file, `SELECT 1 FROM sqlite_master WHERE name = '${name}'`).length > 0;

async function save(storage: Storage, key: string, state: unknown): Promise<void> {
  await storage.save(key, state, (await storage.open(key)).token, { shard: 1, alarm: undefined });
}

const fill = (storage: Storage, count: number) =>
  Promise.all(Array.from({ length: count }, (_, at) => save(storage, `note/${1_000 + at}x`, at)));

/** One pass of the sweep, so many days from now. It ends early if `between` returns true. */
async function sweep(storage: Storage, days: number, between?: () => unknown): Promise<void> {
  const ms = Date.now() + days * (DAY_MS + 1);
  const host = { nowMs: () => ms, slowestClock: async () => ({ ms: 0, hosts: 1 }), holderOf: () => ({}) };
  for await (const _ of abilitiesOf(storage).sweeper!.sweep(host)) if ((await between?.()) === true) return;
}

describe('the rewrite of tables in SQLite', () => {
  slowExcept(it, 0).each([
    ['while the node runs', (storage: Storage) => sweep(storage, 1)],
    ['at a stop', (storage: Storage) => abilitiesOf(storage).sweeper!.finish!()],
  ])("erases stray copies in a large database with the app's tables, %s", async (_, erase) => {
    const { file, storage } = newStorage();
    await save(storage, 'note/kept', 1);
    using(file, (database) =>
      database.exec(`CREATE TABLE orders (note REFERENCES entities (key) ON DELETE CASCADE, scan);
        INSERT INTO orders (rowid, note, scan) VALUES (7, 'note/kept', zeroblob(65000000));
        CREATE VIEW notes AS SELECT key FROM entities`),
    );
    const appSchema = "SELECT * FROM sqlite_master WHERE tbl_name IN ('orders', 'notes')";
    const schema = rowsOf(file, appSchema);
    await sweep(storage, 0);
    for (const [round, text] of ['secret', 'secret', 'secret', 'public'].entries())
      await Promise.all(
        Array.from({ length: 1_500 }, (_, at) =>
          save(storage, `note/${(at * 611) % 1_500}`, text.repeat(((at * (round + 7)) % 53) + 1)),
        ),
      );
    const hasSecret = async () => {
      await storage.close!();
      return readFileSync(file).includes('secret');
    };
    expect(await hasSecret()).toBe(true);
    await save(storage, 'note/kept', 2);
    // A stop has a time limit, which a busy machine could exceed.
    const clock = vi.spyOn(performance, 'now').mockReturnValue(0);
    await erase(storage).finally(() => clock.mockRestore());
    expect(await hasSecret()).toBe(false);
    expect(rowsOf(file, 'SELECT rowid, note FROM orders')).toEqual([{ rowid: 7, note: 'note/kept' }]);
    expect(rowsOf(file, appSchema)).toEqual(schema);
    expect(rowsOf(file, 'SELECT * FROM notes')).toHaveLength(1_501);
  });

  slowExcept(it, 0).each([1, 2, 3])(
    'keeps each write of another program between its steps: seed %i',
    async (seed) => {
      const { file, storage } = newStorage();
      const Customer = entity('customer', { state: { city: '' }, index: ['city'] }, (self) => {
        const [notes, visits] = [self.table<string, string>('notes'), self.feed<string>('visits')];
        return {
          set: (city: string) => {
            self.state.city = city;
            notes.set('city', city);
            visits.push(city);
          },
        };
      });
      const nodes = await Nodes.open();
      const node = await nodes.start({ entities: [Customer], storage });
      await node.client(Customer('ada')).set('Oslo');
      await nodes.close();

      let state = seed;
      const next = (below: number) => {
        state = (state * 48_271) % 0x7fffffff;
        return state % below;
      };
      const change = (): string => {
        const [key, n] = [`'note/${next(1_500)}'`, next(1_000)];
        return [
          `INSERT INTO entities (key, state, shard) VALUES (${key}, x'01', 1) ON CONFLICT DO UPDATE SET state = '${n}'`,
          `INSERT OR IGNORE INTO entities (key, state, shard, alarm) VALUES (${key}, x'02', 1, ${n})`,
          `UPDATE entities SET terms = '["${n}","a"]', places = '["${n}"]', signature = 's' WHERE key = ${key}`,
          `DELETE FROM entities WHERE key = ${key} AND ${n} < 300`,
          `INSERT OR REPLACE INTO entity_receipts VALUES (${key}, '${n % 2}', 1e15 + ${n}, x'03')`,
          `DELETE FROM entity_receipts WHERE key = ${key}`,
          `INSERT OR REPLACE INTO entity_events VALUES (${key}, 0, ${n % 3}, '${n}')`,
          `DELETE FROM entity_events WHERE key = ${key} AND number < 2`,
          `INSERT OR REPLACE INTO entity_rows VALUES (1, CAST(${key} AS BLOB), '${n}')`,
        ][next(9)]!;
      };
      const model = `${file}.model`;
      using(file, (database) => database.exec(`VACUUM INTO '${model}'`));
      const write = (count: number): void => {
        const sql = `BEGIN; ${Array.from({ length: count }, change).join(';')}; COMMIT`;
        for (const one of [file, model]) using(one, (database) => database.exec(sql));
      };
      const contentOf = (one: string) =>
        DATA_TABLES.map((table) =>
          rowsOf(one, `SELECT * FROM ${table} ORDER BY 1, 2, 3`.replace(/(places.*), 3/, '$1')),
        );
      const namesOf = () =>
        rowsOf(file, "SELECT replace(name, '_2', '') AS name, tbl_name FROM sqlite_master ORDER BY 1");
      write(15_000);
      await sweep(storage, 0);
      const names = namesOf();
      let copies = 0;
      for (const day of [1, 2]) {
        await sweep(storage, day, async () => {
          if (has(file, COPY)) copies += 1;
          write(300);
          if (next(4) === 0) await storage.close!();
        });
        expect(contentOf(file)).toEqual(contentOf(model));
        expect(namesOf()).toEqual(names);
      }
      expect(copies).toBeGreaterThan(3 * DATA_TABLES.length);
      expect(rowsOf(file, 'PRAGMA integrity_check')).toEqual([{ integrity_check: 'ok' }]);
    },
  );

  it('goes on after a restart, and then waits for a day', async () => {
    const { file, storage } = newStorage();
    await fill(storage, 1_200);
    await sweep(storage, 0);
    await sweep(storage, 1, () => has(file, COPY) && rowsOf(file, `SELECT 1 FROM ${COPY}`).length > 0);
    await storage.close!();
    expect(rowsOf(file, `SELECT 1 FROM ${COPY}`)).toHaveLength(500);
    await sweep(storage, 1);
    expect([has(file, COPY), has(file, TRASH)]).toEqual([false, false]);
    await sweep(storage, 1.9, () => expect(has(file, COPY)).toBe(false));
    expect(await storage.keys!('note')).toHaveLength(1_200);
  });

  it('keeps a column that the table gets meanwhile', async () => {
    const { file, storage } = newStorage();
    await fill(storage, 10);
    await sweep(storage, 0);
    await sweep(storage, 1, () => has(file, COPY));
    using(file, (database) => database.exec('ALTER TABLE entities ADD more; UPDATE entities SET more = 1'));
    for (const day of [1, 2]) await sweep(storage, day);
    expect(rowsOf(file, 'SELECT 1 FROM entities WHERE more = 1')).toHaveLength(10);
  });

  it('accepts an index that another program has created again under its first name', async () => {
    const { file, storage } = newStorage();
    await fill(storage, 10);
    for (const day of [0, 1]) await sweep(storage, day);
    using(file, (database) =>
      database.exec('CREATE INDEX entities_alarms ON entities (shard, alarm) WHERE alarm IS NOT NULL'),
    );
    await sweep(storage, 2);
    expect(rowsOf(file, "SELECT 1 FROM sqlite_master WHERE name GLOB 'entities_alarms*'")).toHaveLength(1);
  });

  it("leaves the app's tables alone, also if their names are like ours", async () => {
    const { file, storage } = newStorage();
    const names = ['entity_copy', 'entity_trash', 'entity_rewrites'];
    for (const name of names)
      using(file, (database) =>
        database.exec(`CREATE TABLE ${name} (id PRIMARY KEY); INSERT INTO ${name} VALUES (1)`),
      );
    await fill(storage, 10);
    for (const day of [0, 1]) await sweep(storage, day);
    for (const name of names) expect(rowsOf(file, `SELECT id FROM ${name}`)).toEqual([{ id: 1 }]);
  });

  it.each([
    [
      'trigger',
      'CREATE TRIGGER tidy AFTER DELETE ON Entities BEGIN DELETE FROM orders WHERE note = OLD.key; END',
    ],
    ['index', 'CREATE INDEX orders_of ON entities (shard); CREATE UNIQUE INDEX orders_of_2 ON orders (note)'],
    ['partial index', 'CREATE INDEX "orders (due)" ON entities (alarm) WHERE entities.shard = 1'],
  ])("keeps the app's %s on our table as it is", async (_, sql) => {
    const { file, storage } = newStorage();
    await fill(storage, 10);
    using(file, (database) =>
      database.exec(`CREATE TABLE orders AS SELECT key AS note FROM entities; ${sql}`),
    );
    const appSchema = "SELECT name, sql FROM sqlite_master WHERE sql LIKE '%orders%' ORDER BY name";
    const schema = rowsOf(file, appSchema);
    for (const day of [0, 1]) await sweep(storage, day);
    expect(rowsOf(file, 'SELECT 1 FROM orders')).toHaveLength(10);
    expect(rowsOf(file, appSchema)).toEqual(schema);
    expect(has(file, 'entities_alarms_2')).toBe(true);
  });

  it.each([`TRIGGER ${COPY}_update`, `TABLE ${COPY}`])('recovers from DROP %s by a tool', async (what) => {
    const { file, storage } = newStorage();
    await fill(storage, 600);
    await sweep(storage, 0);
    await sweep(storage, 1, () => has(file, COPY) && rowsOf(file, `SELECT 1 FROM ${COPY}`).length > 0);
    await storage.close!();
    using(file, (database) => database.exec(`DROP ${what}`));
    await save(storage, 'note/1000x', 'new');
    await sweep(storage, 1);
    expect((await storage.open('note/1000x')).state).toBe('new');
  });

  it('finds the next rows without reading those that it has copied', async () => {
    const { file, storage } = newStorage();
    await fill(storage, 1);
    using(file, (database) =>
      database.exec(`CREATE TABLE entity_terms (term TEXT, key TEXT, PRIMARY KEY (term, key)) WITHOUT ROWID;
        INSERT INTO entity_terms VALUES ('active', 'a')`),
    );
    await sweep(storage, 0);
    const { prototype } = load().DatabaseSync;
    const { prepare } = prototype;
    const plans = new Set<unknown>();
    const spy = vi.spyOn(prototype, 'prepare').mockImplementation(function (this: DatabaseSync, sql) {
      if (String(sql).includes('FROM entity_terms WHERE'))
        plans.add(prepare.call(this, `EXPLAIN QUERY PLAN ${sql}`).get().detail);
      return prepare.call(this, sql);
    });
    await sweep(storage, 1).finally(() => spy.mockRestore());
    expect([...plans]).toEqual([expect.stringContaining('(term,key)>')]);
  });

  it.each([COPY, TRASH])('keeps %s out of a backup', async (table) => {
    const { file, storage } = newStorage();
    await fill(storage, 600);
    await save(storage, 'note/zoe', 'secret');
    await sweep(storage, 0);
    await sweep(storage, 1, () => has(file, table));
    await storage.remove('note/zoe', (await storage.open('note/zoe')).token);
    const backup = `${file}.backup`;
    await writeBackup(abilitiesOf(storage).onDisk!, backup);
    expect(readFileSync(backup).includes('secret')).toBe(false);
    expect(rowsOf(backup, `SELECT name FROM sqlite_master WHERE sql LIKE '%${table}%'`)).toEqual([]);
    expect(rowsOf(backup, 'SELECT 1 FROM entities')).toHaveLength(600);
  });

  it('rewrites only if some program has written since the last time', async () => {
    const { file, storage } = newStorage();
    const rewrites = async (day: number): Promise<boolean> => {
      let hasCopied = false;
      await sweep(storage, day, () => {
        hasCopied ||= has(file, COPY);
      });
      return hasCopied;
    };
    await fill(storage, 10);
    expect([await rewrites(0), await rewrites(1), await rewrites(2)]).toEqual([false, true, false]);
    await save(storage, 'note/ada', 1);
    expect([await rewrites(3), await rewrites(4)]).toEqual([true, false]);
    using(file, (database) => database.exec("DELETE FROM entities WHERE key = 'note/ada'"));
    expect([await rewrites(5), await rewrites(6)]).toEqual([true, false]);
  });

  it('leaves a table with a damaged key as it is', async () => {
    const { file, storage } = newStorage();
    await fill(storage, 1_200);
    await sweep(storage, 0);
    await storage.close!();
    const sound = readFileSync(file);
    const content = 'SELECT rowid, * FROM entities NOT INDEXED';
    let failures = 0;
    for (const name of ['1000x', '1499x', '1500x', '2199x'])
      for (let at = sound.indexOf(name); at >= 0; at = sound.indexOf(name, at + 1))
        for (const digit of '09') {
          writeFileSync(file, Buffer.from(sound).fill(digit, at, at + 1));
          const before = rowsOf(file, content);
          await sweep(storage, 1).catch((error) => {
            expect(error.message).toContain('restore a backup');
            failures += 1;
          });
          await sweep(storage, 1);
          await storage.close!();
          expect(rowsOf(file, content)).toEqual(before);
        }
    expect(failures).toBeGreaterThanOrEqual(16);
  });

  it('does not begin on a disk that is nearly full', async () => {
    const { file, storage } = newStorage();
    await fill(storage, 10);
    await sweep(storage, 0);
    const space = vi.spyOn(fs, 'statfsSync').mockReturnValue({ ...fs.statfsSync(file), bavail: 1 });
    syncBuiltinESMExports();
    onTestFinished(() => {
      space.mockRestore();
      syncBuiltinESMExports();
    });
    await expect(sweep(storage, 1)).rejects.toThrow('needs 1 MB of free space');
    await save(storage, 'note/ada', 1);
  });
});
