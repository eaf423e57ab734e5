/** Makes a storage from an argument of `beamish states`. */

import { tidy } from '../../core/settings.ts';
import { files, local, type Storage, sqlite } from '../../index.ts';
import { hasPg, isPostgresUrl } from '../doctor/database.ts';
import { checkStorage, copiesAt } from '../inspect/states.ts';
import { withClient } from './client.ts';
import type { Input } from './command.ts';
import { UsageError } from './errors.ts';
import { importFile } from './load.ts';

export const isModule = (text: string): boolean => /\.[cm]?[jt]s$/.test(text) && !text.includes('://');

/** @param table - of the storage in `examples/`, from which the states are read instead of a schema */
export async function withStorage<T>(
  input: Input,
  text: string,
  table: string | undefined,
  work: (storage: Storage) => Promise<T>,
): Promise<T> {
  const [, kind, rest = ''] = /^(local|files|sqlite|copies):(.+)$/s.exec(text) ?? [];
  if (kind === 'local') return await work(local(rest));
  if (kind === 'files') return await work(files(rest));
  if (kind === 'sqlite') return await work(sqlite(rest));
  if (kind === 'copies')
    return await withClient(input, tidy(rest), async (client) => work(await copiesAt(client)));
  if (isPostgresUrl(text)) return await work(await postgresAt(text, input.text('schema'), table));
  if (isModule(text)) return await work(await exportedBy(text));
  // A mistyped URL or a connection string may have a password.
  const got = /[:=@]/.test(text) ? 'something else' : JSON.stringify(text);
  throw new UsageError(
    `states: expected a storage: local:FOLDER, files:FOLDER, sqlite:FILE, postgres://…, copies:NODE or MODULE.js, got ${got}`,
  );
}

/** Only this loads `pg`, which is an optional dependency. */
async function postgresAt(
  url: string,
  schema: string | undefined,
  table: string | undefined,
): Promise<Storage> {
  if (!hasPg()) throw new Error('a postgres:// URL needs the package pg. Run: npm install pg');
  if (table !== undefined)
    return (await import('../../durable/storage/backends/postgres/tools/example-table.ts')).exampleTable(
      url,
      table,
    );
  return (await import('../../durable/storage/backends/postgres/index.ts')).postgres(url, { schema });
}

async function exportedBy(file: string): Promise<Storage> {
  const exports = await importFile(file);
  try {
    return checkStorage(file, (exports.storage ?? exports.default) as Storage);
  } catch {
    throw new UsageError(`${file} exports no storage. Write: export const storage = yourStorage(…)`);
  }
}
