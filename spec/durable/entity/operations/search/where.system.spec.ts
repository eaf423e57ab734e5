/** `entityKeys()` and `entityStates()` with the storage backends on a disk. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { indexOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import { files, type Storage, sqlite, states } from '../../../../../src/index.ts';
import { indexedCases, putAll } from './indexed-cases.ts';
import { Item, itemWith, openAt, orderedCases, setItems } from './ordered-cases.ts';
import { log, Order, orderWith, searchOf, setAll, startWith, WAITING, whereCases } from './where-cases.ts';

const root = mkdtempSync(join(tmpdir(), 'beamish-where-'));
afterAll(() => rmSync(root, { recursive: true }));
let paths = 0;
const newPath = (): string => join(root, `${++paths}`);

async function expectRefusalOfDamage(storage: Storage, damage: () => void): Promise<void> {
  for (const key of 'abc') await states(storage).put(`order/${key}`, WAITING.where);
  damage();
  const node = await startWith(storage, Order);
  await expect(node.entityKeys(Order, WAITING)).rejects.toThrow('a query has stopped at order/b');
  await expect(node.entityStates(Order, WAITING)).rejects.toThrow('a query has stopped at order/b');
  expect(await node.entityKeys(Order, { ...WAITING, after: 'b' })).toEqual(['c']);
  expect(await searchOf(node).tasks('order', { statuses: ['stuck'] })).toEqual([]);
}

describe('a search in files()', () => {
  whereCases(() => files(newPath()));
  describe('in order', { tags: 'slow' }, () => orderedCases(() => files(newPath())));

  it('fails at a damaged key, unless it looks for tasks', async () => {
    const folder = newPath();
    await expectRefusalOfDamage(files(folder), () => writeFileSync(join(folder, 'keys/order/b'), 'junk'));
    expect(log.at(-1)).toMatch(/order\/b\b.*\[SEARCH_SKIPPED_KEY\]/);
  });
});

describe('a search in sqlite()', () => {
  whereCases(() => sqlite(newPath()));
  orderedCases(() => sqlite(newPath()));
  indexedCases(() => sqlite(newPath()));

  function connect(file: string): DatabaseSync {
    const { DatabaseSync } = process.getBuiltinModule('node:sqlite') as {
      DatabaseSync: new (file: string) => DatabaseSync;
    };
    const database = new DatabaseSync(file);
    onTestFinished(() => database.close());
    return database;
  }

  it('fails at a damaged key, unless it looks for tasks', async () => {
    const file = newPath();
    const sql = "UPDATE entities SET state = x'c1' WHERE key = 'order/b'";
    await expectRefusalOfDamage(sqlite(file), () => connect(file).exec(sql));
  });

  it('adds nothing to a database without an index and tasks', async () => {
    const file = newPath();
    const node = await startWith(sqlite(file), orderWith({}));
    await setAll(node, { a: WAITING.where });
    expect(await node.entityKeys(Order, { limit: 1 })).toEqual(['a']);
    expect((await searchOf(node).taskCounts('order')).counts).toEqual({ running: 0, waiting: 0, stuck: 0 });
    const names = connect(file).prepare("SELECT name FROM sqlite_master WHERE name NOT LIKE 'sqlite%'").all();
    expect(names.map(({ name }) => name)).toEqual(['entities', 'entities_alarms']);
  });

  it('changes only the places whose values change, and leaves none behind', async () => {
    const file = newPath();
    const storage = sqlite(file);
    const node = await startWith(storage, itemWith([['status', 'at']]));
    await setItems(node, openAt({ a: 1, b: 1, c: 1 }));
    const database = connect(file);
    const count = (table: string) => database.prepare(`SELECT count(*) AS n FROM ${table}`).get()!.n;
    database.exec(`CREATE TABLE added (n);
      CREATE TRIGGER adds AFTER INSERT ON entity_places BEGIN INSERT INTO added VALUES (1); END`);
    await setItems(node, { a: { owner: 1 } });
    expect(count('added')).toBe(0);
    await setItems(node, { a: { at: 2 } });
    expect([count('added'), count('entity_places')]).toEqual([1, 6]);
    await node.call(Item('a'), 'remove');
    vi.spyOn(indexOf(storage)!, 'rebuild').mockResolvedValue();
    await putAll(storage, { b: {} });
    expect(count('entity_places')).toBe(2);
  });

  it('uses terms that are written with the state, and notices what other programs write', async () => {
    const [file, other] = [newPath(), newPath()];
    const storage = sqlite(file);
    const node = await startWith(storage, Order);
    await setAll(node, { a: WAITING.where, b: { note: 'new' }, c: WAITING.where });
    const database = connect(file);
    expect(database.prepare('SELECT count(*) AS n FROM entity_terms').get()!.n).toBe(6);
    expect(await indexOf(storage)!.signatures('order')).not.toContain('');
    database.exec(`UPDATE entities SET token = randomblob(16),
        state = (SELECT state FROM entities WHERE key = 'order/a') WHERE key = 'order/b';
      DELETE FROM entities WHERE key = 'order/c'; VACUUM INTO '${other}'`);
    expect(await node.entityKeys(Order, WAITING)).toEqual(['a', 'b']);
    expect(await indexOf(storage)!.signatures('order')).not.toContain('');
    expect(database.prepare('SELECT count(*) AS n FROM entity_terms').get()!.n).toBe(4);
    expect(await (await startWith(sqlite(other))).entityKeys(Order, WAITING)).toEqual(['a', 'b']);
  });
});
