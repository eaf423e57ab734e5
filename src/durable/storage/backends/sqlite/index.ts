/**
 * The storage that keeps all states in one SQLite database, for `sqlite()` and `local()`. It has two halves:
 *
 * - `client.ts`, `inspection.ts`, `search.ts` and `sweeper.ts` run on the caller's thread. They encode and
 *   decode values, and keep the tokens. A `Channel` takes their requests in batches to a `Service`.
 * - The service runs the SQL of `store.ts`, `reader.ts`, `terms.ts` and `sweep.ts`. The writes of a batch
 *   share a transaction (`transactions.ts`), and get their results after its sync. `connection.ts` opens,
 *   repairs and closes the database.
 *
 * The service of `local()` runs on the thread of SQLite (`thread.ts`), and that of `sqlite()` on the caller's
 * thread. `home.ts` says why. So requests and results must be plain data.
 *
 * A key has one row in `entities`, whose column `state` has its head. The *text* of a key is its escaped form
 * in the column `key` (`key-text.ts`). The *log* is SQLite's write-ahead log.
 */

import { resolve } from 'node:path';
import { withAbilities } from '../../contract/abilities.ts';
import type { Storage } from '../../index.ts';
import { checkPath, type DiskOptions, onDiskAt } from '../on-disk.ts';
import { sqliteAt } from './client.ts';

/**
 * Keeps states in an SQLite database: `startNode({ storage: sqlite('./notes.db') })`. It uses the module
 * `node:sqlite`.
 *
 * `save` resolves when the state is on the disk: it survives a crash and a power failure. Several OS
 * processes of one machine may share the file, unless the runtime uses an SQLite before 3.51.3, which [can
 * lose commits](https://sqlite.org/wal.html#walresetbug). The file must not be on a network volume, because
 * SQLite's locks do not work there: use `files()` or a database server.
 *
 * This backend runs SQLite on the main thread, so each sync blocks the event loop. In return, the app can
 * keep its own tables in the same database, through `node:sqlite`. If the app uses another library, such as
 * better-sqlite3, the two libraries do not see each other's locks. `node.stop()` then deletes the `-wal` file
 * that the app still uses, so the app's later commits can be lost. An app without such tables should use
 * `local()`, which runs SQLite on a worker thread.
 *
 * The backend sets the pragmas `secure_delete` and `fullfsync`. On macOS, `fullfsync` makes saves slower. The
 * backend also uses `user_version` and `application_id`, unless the database has tables of the app.
 *
 * SQLite can leave a stray copy of an overwritten value in an unused part of a page. So a node rewrites
 * Beamish's tables once a day, unless nothing was written. Leave room for the file to double. The rewrite
 * works in short steps between the saves, and leaves your own tables alone. Your own index on a table of
 * Beamish is rebuilt in one step. `node.stop()` and `beamish states remove` rewrite for up to 2 seconds, and
 * a node does the rest after its next start.
 *
 * Saves that are made at the same time are written together. While another OS process has locked the
 * database, only calls of this backend wait, for up to 4 s. A process that freezes during a write blocks all
 * others, until you resume or kill it.
 *
 * Back up a live database with `beamish states backup`: node_modules/beamish/docs/operations/backups.md.
 * **Never copy or read the database's files inside the app**, for example with `fs.cp()`. That drops SQLite's
 * locks. The node takes the locks again, but another program that opens the database in between can damage
 * it, lose an acknowledged write, or crash the node. On macOS, the node notices only a deleted `-wal` file.
 *
 * `node.stop()` closes the database. When nothing uses it, the file alone contains all states, and you can
 * copy it. A file of zero bytes is a new database. If the file is deleted or emptied after its first use,
 * calls fail until it is back, also if another program creates a new database under its name.
 *
 * Each value has a checksum. A damaged value fails only its own key, with an error that names the key. So
 * change states with `beamish states put`, and not with SQL. A damaged name in SQLite's index also fails new
 * keys that sort beside it. No checksum notices a write that the disk has lost.
 *
 * @param file - is created at the first use if it does not exist. Its folder must exist
 * @throws OptionsError if `file` is not a string, or this runtime has no `node:sqlite`. An error of SQLite
 *   rejects all calls of the storage that were made at the same time, because they share one transaction
 */
export function sqlite(file: string, options: DiskOptions = {}): Storage {
  const path = checkPath('file', file, 'the path of a file');
  const onDisk = onDiskAt('sqlite', resolve(path), options);
  return withAbilities(sqliteAt({ file: path }), path === ':memory:' ? {} : { onDisk });
}
