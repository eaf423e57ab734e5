/**
 * `pglite()`: a PostgreSQL server for a simulated machine.
 *
 * PGlite is PostgreSQL in WebAssembly, with one session and no network. `engine.ts` starts it once for each
 * OS process, from the data directory of `library.ts`, and takes a snapshot (`snapshot.ts`). Each simulated
 * machine gets a database that begins as this snapshot.
 *
 * `server.ts` accepts connections, and gives the session to one of them at a time, as PgBouncer does in
 * transaction mode. `connection.ts` cuts the bytes of a client into requests, and `session.ts` runs them.
 * When another connection gets the session, `session-state.ts` exchanges settings, advisory locks and
 * temporary tables. `functions.ts` replaces the SQL functions that must know of time or of other connections.
 */
import { checkOptions, checkPlain, show, wrongOption } from '../../core/checks.ts';
import { simulatedProcess } from '../../durable/storage/backends/postgres/connection/per-process.ts';
import { currentGuest, type Guest, outside, untilDone } from '../simulation/functions/index.ts';
import { type Database, newDatabase, type Recipe } from './engine.ts';
import { library } from './library.ts';
import { Server } from './server.ts';

/** Options of `pglite()`. */
export interface PgliteOptions {
  /** Statements that fill the new database, such as `create table`. They do not run again at a restart. */
  readonly sql?: string | undefined;
  /** PGlite's extensions, such as `{ pgcrypto }`. `create extension` can then install them. */
  readonly extensions?: Readonly<Record<string, object>> | undefined;
}

/** By the disk of the machine. */
const databases = new WeakMap<object, Database>();

/**
 * Returns a PostgreSQL server as a program for a simulation. It needs the package `@electric-sql/pglite`.
 *
 * ```js
 * await cluster.program('db', pglite({ sql: 'create table orders (product text)' }));
 * await cluster.program('shop', 'shop.ts', { env: { DATABASE_URL: 'postgres://postgres@db.sim/shop' } });
 * ```
 *
 * It listens on port 5432, without TLS. Every user, password and database name leads to the same database, as
 * its superuser. Each machine of each cluster has a database of its own. A crash drops the open transaction,
 * and keeps what was committed. `now()` and `pg_sleep()` use the clock of the machine. `random()` and
 * `gen_random_uuid()` follow the seed. The SQL function `beamish.send()` works once a simulated node has
 * created Beamish's schema.
 *
 * PGlite has one session, so transactions run one after the other, and a test finds no bugs of row locks or
 * isolation levels. If a transaction is idle for 5 seconds while another connection waits, it is rolled back:
 * its next statement fails with the code 40P01, and the timeline says why. So test overlapping transactions
 * against a real PostgreSQL that has your tables: run a step twice at once with the same idempotency key, and
 * repeat an HTTP request or a Kafka record with its key.
 *
 * A query that commits after a `pg_sleep()`, or uses advisory locks beside it, counts as a transaction:
 * others wait until it ends, also to call `pg_cancel_backend()`. A crash or a cancel request drops what comes
 * after.
 *
 * Recursion in PL/pgSQL and in triggers fails with the code 54001 at about 250 levels. Other endless
 * recursion, as in a function of the language SQL, can crash the server. With PGlite 0.3, each kind can.
 *
 * Each connection has its own prepared statements, settings, channels of `LISTEN`, advisory locks and
 * temporary tables. All share `lastval()`, `currval()` and cursors `WITH HOLD`, and `pg_stat_activity` has
 * one row.
 *
 * `DISCARD` drops the temporary tables of all connections. Unlogged tables keep their rows in a crash.
 *
 * `COPY FROM STDIN` does not work with the first releases of PGlite 0.3.
 *
 * The first start takes seconds, and saves an empty database in `node_modules/.cache/beamish`.
 *
 * @throws OptionsError if an option is wrong. The program fails to start if the package is missing or `sql`
 *   fails
 */
export function pglite(options: PgliteOptions = {}): () => Promise<void> {
  const { sql = '', extensions = {} } = checkOptions('', options, ['sql', 'extensions']);
  if (typeof sql !== 'string') throw wrongOption('sql', 'a string of SQL statements', show(sql));
  for (const [name, extension] of Object.entries(checkPlain('extensions', extensions)))
    if (!(extension instanceof URL) && typeof (extension as { setup?: unknown })?.setup !== 'function')
      throw wrongOption(`extensions.${name}`, 'an extension of PGlite', show(extension));
  // Each process has its own generator, which the variants of its guest share.
  simulatedProcess.current = () => currentGuest()?.random;

  return async () => {
    const guest = currentGuest();
    if (guest?.process === undefined)
      throw new Error("pglite() runs only as a simulated program. Write: cluster.program('db', pglite())");
    const kept = databases.get(guest.disk);
    const database = kept?.exists() ? kept : await create(guest, { sql, extensions });
    await new Server(guest, database).listen();
  };
}

/** In two steps, because each has a limit of real time, and takes long on a busy machine. */
async function create(guest: Guest, recipe: Recipe): Promise<Database> {
  const { disk } = guest;
  const { path } = disk;
  const loaded = await untilDone(guest, 'the first database of PGlite', outside(library));
  const starting = outside(() => newDatabase(loaded, recipe, () => disk.has(path)));
  const database = await untilDone(guest, 'the start of PGlite', starting);
  databases.set(disk, database);
  return database;
}
