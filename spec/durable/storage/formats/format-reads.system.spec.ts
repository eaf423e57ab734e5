/** Tools read what each release has stored, and change none of it. */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { StateCodec } from '../../../../src/durable/storage/formats/state-codec.ts';
import { local, memory, type Storage, sqlite, states } from '../../../../src/index.ts';
import { needs } from '../../../support/needs.ts';
import { DETAILS, newSchema, storageAt, useServer } from '../backends/postgres/server.ts';
import { receipt } from '../storage-appends.ts';

const golden = (name: string): string => join(import.meta.dirname, '../../../golden', name);
const top = mkdtempSync(join(tmpdir(), 'beamish-reads-'));
afterAll(() => rmSync(top, { recursive: true }));
const newFolder = (): string => mkdtempSync(join(top, 'data-'));

/** Lists, shows and copies all keys. */
async function readAll(storage: Storage, open = states): Promise<unknown> {
  const [saved, copy] = [open(storage), memory()];
  // Two golden folders have an empty key, which no entity can have.
  const keys = (await saved.list()).filter((key) => key !== 'room/');
  expect(keys).not.toEqual([]);
  expect(await saved.copy(copy)).toMatchObject({ conflicts: [], failed: [] });
  const shown = await Promise.all(keys.map(saved.show));
  expect(await Promise.all(keys.map(states(copy).show))).toEqual(shown);
  return { keys, shown };
}

/** The file `-shm` of SQLite has only locks and an index of the log. */
const contentsOf = (folder: string) =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => !name.endsWith('-shm'))
    .map((name) => join(folder, name))
    .map((path) => [
      path,
      statSync(path).mtimeMs,
      statSync(path).isFile() && hash('sha256', readFileSync(path)),
    ]);

async function expectUnchanged(folder: string): Promise<void> {
  const before = contentsOf(folder);
  await readAll(local(folder));
  expect(contentsOf(folder)).toEqual(before);
}

it.each([1, 2, 3, '3-tasks', 4, 5, 6, 7])('reading leaves files of format %s as they are', async (format) => {
  const folder = newFolder();
  const { files } = JSON.parse(readFileSync(golden(`files-${format}.json`), 'utf8'));
  for (const [path, content] of Object.entries<string | null>(files)) {
    mkdirSync(join(folder, content === null ? path : dirname(path)), { recursive: true });
    if (content !== null) writeFileSync(join(folder, path), content, 'base64');
  }
  await expectUnchanged(folder);
});

describe('reading SQLite', () => {
  it.each([1, 3, 5, 6, 7])('leaves a database of format %i as it is', async (format) => {
    const folder = newFolder();
    copyFileSync(golden(`sqlite-format-${format}.db`), join(folder, 'keys'));
    await expectUnchanged(folder);
  });

  it('leaves the log of a crashed node as it is', async () => {
    const [live, crashed] = [newFolder(), newFolder()];
    const storage = sqlite(join(live, 'keys'));
    await storage.save('cart/ada', 1, (await storage.open('cart/ada')).token, DETAILS);
    execFileSync('cp', ['keys', 'keys-wal', crashed], { cwd: live });
    await storage.close!();
    await expectUnchanged(crashed);
  });
});

describe('reading PostgreSQL', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  const run = (program: string, ...args: string[]): string =>
    execFileSync(join(running.server.bin, program), [...args, running.server.url], { encoding: 'utf8' });

  it.each([1, 2, 3, 4, 5, 6, 7, 8])(
    'leaves schema %i as it is, and needs no right to write',
    async (version) => {
      const [{ server }, schema] = [running, `golden${version === 1 ? '' : version}`];
      run('psql', '-X', '-v', 'ON_ERROR_STOP=1', '-f', golden(`postgres-${version}.sql`));
      await server.query(`CREATE ROLE ${schema} LOGIN; ALTER ROLE ${schema} SET default_transaction_read_only = on;
      GRANT USAGE ON SCHEMA ${schema} TO ${schema}; GRANT SELECT ON ALL TABLES IN SCHEMA ${schema} TO ${schema}`);
      // A copy is refused while sends from SQL wait.
      if (version >= 8) await server.query(`DELETE FROM ${schema}.entity_sends`);
      // Expired replies make the lists long enough to be read in pages.
      const { length } = await server.query(
        `INSERT INTO ${schema}.receipts SELECT id, int4send(n), -1, $1
      FROM (SELECT id FROM ${schema}.events LIMIT 1) e, generate_series(1, 40) n RETURNING 1`,
        [new StateCodec().encode(receipt('expired', -1, 'x'.repeat(1_000)))],
      );
      expect(length).toBe(40);
      // Each dump has a random key in its commands for psql.
      const dump = () => run('pg_dump', '-n', schema).replace(/^\\(un)?restrict .*/gm, '');
      const before = dump();
      const found = await readAll(storageAt(server.urlOf('postgres', schema), { schema }));
      expect(await readAll(storageAt(server.url, { schema }))).toEqual(found);
      expect(dump()).toBe(before);
    },
  );

  it('refuses a schema that needs a newer release', async () => {
    const schema = newSchema();
    await storageAt(running.server.url, { schema }).keys('cart');
    await running.server.query(`UPDATE ${schema}.beamish_version SET version = 99, compatible_with = 99`);
    const saved = states(storageAt(running.server.url, { schema }));
    for (const read of [saved.list, () => saved.show('cart/ada')])
      await expect(read()).rejects.toThrow('it has version 99');
  });
});
