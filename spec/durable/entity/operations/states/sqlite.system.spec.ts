import { copyFileSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { inspectionOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import { memory, sqlite, states } from '../../../../../src/index.ts';
import { ADA, expectRepair, shop, statesCases } from './cases.ts';

const top = mkdtempSync(join(tmpdir(), 'beamish-states-'));
afterAll(() => rmSync(top, { recursive: true }));
const newFile = (): string => join(mkdtempSync(join(top, 'sqlite-')), 'data.db');

function connect(file: string): { exec(sql: string): void; close(): void } {
  const { DatabaseSync } = process.getBuiltinModule('node:sqlite' as never) as never;
  return new (DatabaseSync as new (file: string) => never)(file);
}

describe('sqlite()', () => {
  statesCases(() => sqlite(newFile()));

  it('a repair during an outage fails, and keeps the sound key', async () => {
    const storage = sqlite(newFile());
    await states(await shop()).copy(storage);
    const before = await states(storage).show('cart/ada');
    const inspection = inspectionOf(storage)!;
    const reader = inspection.reader();
    const failFor =
      (real) =>
      (key, ...more) =>
        key === 'cart/ada' && outages-- > 0 ? Promise.reject(new Error('I/O error')) : real(key, ...more);
    let outages = 2;
    vi.spyOn(inspection, 'reader').mockReturnValue(
      Object.assign(reader, { head: failFor(reader.head.bind(reader)) }),
    );
    storage.open = failFor(storage.open.bind(storage));
    await expect(states(storage).put('cart/ada', { items: [] }, { repair: true })).rejects.toThrow(
      'I/O error',
    );
    vi.restoreAllMocks();
    expect(await states(storage).show('cart/ada')).toEqual(before);
  });

  it('a path with a line break at its end names the same file as a clean one', async () => {
    const file = newFile();
    await states(sqlite(`${file}\n`)).put('cart/ada', { items: ['jam'] });
    expect(readdirSync(dirname(file))).toContain('data.db');
  });

  it('a damaged row is reported, and can be replaced or removed', () => {
    const file = newFile();
    return expectRepair(sqlite(file), () => {
      const database = connect(file);
      database.exec("UPDATE entities SET state = x'c1c1' WHERE key = 'cart/ada'");
      database.close();
    });
  });

  it.each([1, 3])('reads of format %i change no byte, and leave no file', async (format) => {
    const file = newFile();
    copyFileSync(join(import.meta.dirname, `../../../../golden/sqlite-format-${format}.db`), file);
    const [before, target] = [readFileSync(file), memory()];
    const { copied, failed } = await states(sqlite(file)).copy(target);
    expect(await states(sqlite(file)).show('room/unknown')).toBeUndefined();
    expect([readFileSync(file).equals(before), readdirSync(dirname(file))]).toEqual([true, ['data.db']]);
    expect([copied > 0, failed]).toEqual([true, []]);
    expect((await states(target).copy(sqlite(file))).unchanged).toBe(copied);
  });

  it('reads do not wait for a writer', async () => {
    const file = newFile();
    await states(await shop()).copy(sqlite(file));
    const writer = connect(file);
    writer.exec('BEGIN IMMEDIATE; DELETE FROM entities');
    expect(await states(sqlite(file)).show('cart/ada')).toEqual(ADA);
    writer.close();
  });

  it('a mistyped file is an error, and is not created', async () => {
    const file = newFile();
    await expect(states(sqlite(file)).list()).rejects.toThrow(`there is no file ${file}`);
    expect(readdirSync(dirname(file))).toEqual([]);
  });
});
