/**
 * `beamish/postgres`: PostgreSQL as the storage backend, the arbiter of ownership, and the way in which nodes
 * find each other. `../../index.ts` defines the terms of all backends.
 *
 * The first statement checks the version of the schema, and creates or migrates it if need be (`schema/`).
 * Each `open` and `save` becomes a request (`states/`), and the requests of many keys go out as one call of
 * an SQL function (`functions/`). `connection/` has the pool, the batches and the time limits. A node renews
 * its lease on a connection of its own (`hosts/`). `search/` lists and finds keys, `sends/` has the sends
 * that programs commit with SQL, and `tools/` reads without a token.
 *
 * A key has at most one row, whose `id` is the hash of the key (`schema/tables.ts`):
 *
 * | row | the key |
 * |---|---|
 * | in `states` | exists |
 * | in `absent`, with its head in `bytes` | is absent |
 * | in `absent`, without `bytes` | was only opened, or was removed. This is a blank row |
 * | none | is unknown, or a host has only read it (`functions/open-owned.ts`) |
 *
 * The row has the `token` of the last `open`, and the `number` of the last write with that token. Short lists
 * are *inline*, in the head, and long ones are rows of `events` and `receipts` (`states/inline.ts`).
 *
 * Nothing depends on the state of a session, so all of it works through PgBouncer in transaction mode.
 */

import type { Strategy } from '../../../../core/discovery/index.ts';
import type { EntityAddress } from '../../../../core/process/index.ts';
import { withAbilities } from '../../contract/abilities.ts';
import type { AppendingStorage } from '../../contract/appending.ts';
import type { Owner } from '../../contract/new-keys.ts';
import type { Storage } from '../../index.ts';
import { Database } from './connection/database.ts';
import { Health } from './connection/health.ts';
import { perProcess } from './connection/per-process.ts';
import { hostRows } from './hosts/host-session.ts';
import { Hosts } from './hosts/hosts.ts';
import { Locks } from './hosts/locks.ts';
import type { PostgresOptions, PostgresPool } from './options.ts';
import { searchIn } from './search/keys.ts';
import { keyWithSend } from './sends/inbox.ts';
import { type SendQueries, sendQueries } from './sends/send.ts';
import { States } from './states/states.ts';
import { sweeperIn } from './states/sweep.ts';
import { backupCommands } from './tools/backup-commands.ts';
import { inspectionIn } from './tools/inspect.ts';

export type { PostgresOptions, PostgresPool } from './options.ts';
export type { SendQueries, SendQuery } from './sends/send.ts';

/** What `postgres()` returns. */
export interface PostgresStorage extends Storage {
  /**
   * Returns a strategy with which the nodes that use this schema find each other. It needs neither multicast
   * nor seed nodes. Each node renews its row once a second, even if it hosts no entities. Elixir nodes do not
   * read these rows, so they need a libcluster strategy.
   *
   * Each renewal stamps the row with the server's start time, the database and the table, and no node joins a
   * row with another stamp. So nodes on a copy of the database form their own cluster, whatever their cookie
   * is. That includes a copy from `CREATE DATABASE … TEMPLATE`.
   */
  discovery(): Strategy;
  /**
   * Returns the methods of an entity with `state`, to send it a message as a part of your own transaction. A
   * method returns a statement, which you run with any driver. Nothing is sent until that statement commits,
   * whereas an ordinary call takes effect even if you then roll back.
   *
   * ```js
   * await client.query('BEGIN');
   * await client.query('INSERT INTO orders (id, total) VALUES ($1, $2)', [id, total]);
   * await client.query(db.send(Order(id)).start(total));
   * await client.query('COMMIT');
   * ```
   *
   * If a `ROLLBACK` fails, as it can with the option `query_timeout` of `pg`, close the connection with
   * `client.release(true)`. Otherwise the client returns to the pool inside its transaction, and its next
   * user commits the abandoned send.
   *
   * The statement calls
   * `beamish.send(entity, key, method, args jsonb DEFAULT '[]', context jsonb DEFAULT '{}')`, with the values
   * of `withContext()` as its context. That function needs the schema, but no running node, so it also serves
   * a script that cannot reach the nodes. The key of a singleton is `''`. `args` must be a `jsonb` array of
   * at most 8 MB, and `context` a `jsonb` object. Anything else fails your transaction. The function keeps
   * `lastval()` and `currval()`. If `lastval()` is undefined, or the calling role may not read its sequence,
   * it is 0 afterwards.
   *
   * `db.send()` takes any plain data as arguments. A `jsonb` that you build yourself has sorted its fields,
   * so pass an object as text if their order matters. With `pg`, pass `JSON.stringify(args)`, because `pg`
   * turns `[]` into `{}`. If JavaScript would round a number, cast it to `text`, or the send gets stuck. The
   * key is `text` too, so cast an integer or a UUID. The function runs with the rights of its caller, even in
   * a trigger.
   *
   * The receiver commits the send once, as it does a send of `self.outbox()`, and nobody gets the result. The
   * send passes through `aroundCall`. If the method returns `task.run()`, the send is done when the run has
   * started. A send commits once, however long it waits. If its entity is in another storage, an outage of
   * more than `idempotencyTtl` in the middle of a delivery makes it stuck.
   *
   * Sends to one key keep their order, unless their transactions overlap. An ordinary call can overtake them,
   * so a method that cancels a job may not find that job yet. To keep the order, cancel with a send too.
   *
   * A send that the receiver refuses is stuck, and holds back the later sends to that key: `beamish tasks`
   * shows it as the task `inbox:sql`. Sends to other keys go on. A send to an unknown entity or method
   * appears in that list at once, and is retried ten times. If the entity is in another storage, `beamish
   * tasks` may miss a failed send, so query `entity_sends`. If you delete rows of that table, a send that a
   * node is already delivering may still arrive.
   *
   * Nodes notice new sends when they renew their leases, so they need no `LISTEN`, and an idle node makes no
   * additional query. A node attempts at most 1,000 sends or 16 MB for each entity at a time, and one send
   * for each key. So each full batch of sends that hang delays the entity's others by about 20 seconds: let a
   * slow method start a task. A node also takes only as many long sends as fit into its heap. A send that
   * does not fit alone is stuck until the next start of a node.
   *
   * During a long transaction or a `pg_dump`, the rows of delivered sends cannot be vacuumed. A batch of many
   * thousands then slows the delivery to all keys, most of all if it goes to one key. So send large batches
   * at another time.
   *
   * While the sends to a method are held back for `perNode`, sends to other methods go on. The node delivers
   * the held-back sends oldest first, as its slots become free. `beamish tasks`, the dashboard and the
   * metrics count them, but lists of keys and tasks lack their jobs.
   *
   * A call or message to a key first delivers that key's held-back sends, so that `cancel()` finds its run.
   * Such a call deadlocks if one of these sends calls the caller. The check for them costs each call to the
   * entity one more statement, which waits while a transaction locks `entity_sends`. On a node that starts
   * during such a lock, all calls wait, because it cannot know which sends are held back. No sends are
   * delivered during the lock, but the nodes keep their leases.
   *
   * @throws OptionsError if `to` is no entity. The methods throw an `EncodeError` for an argument that is not
   *   plain data, and for U+0000 or half of a surrogate pair in the key or the context
   */
  send<T>(to: EntityAddress<T>): SendQueries<T>;
}

/**
 * Keeps states in PostgreSQL 14 or later. The database also decides which node runs a key, so no key runs
 * twice in a network partition. This backend needs the package `pg`.
 *
 * ```js
 * import { startNode } from 'beamish';
 * import { postgres } from 'beamish/postgres';
 *
 * const db = postgres(process.env.DATABASE_URL);
 * const node = await startNode({ entities: [Account], storage: db, discovery: db.discovery() });
 * ```
 *
 * It connects at the first use, and creates its schema if that is missing. A node can start while the
 * database is down, and reconnects by itself. A node that finds the schema current only reads its version,
 * and blocks nobody. `npx beamish schema` prints the SQL. The database must use UTF-8.
 *
 * The database records the owner of each shard, and grants leases of 2 seconds by default. A node starts
 * handlers only in its own shards, and only while it has a lease. A frozen node that wakes up after the
 * failover of its keys ends their processes without saving. Neither the nodes' time of day nor the database's
 * clock matters for leases. But while a machine is suspended, its monotonic clock or its wall clock must
 * advance.
 *
 * A new key gets its row with its first save, so a call that only reads it writes nothing. The database
 * accepts that save only from the node that runs the key, or that is handing it over in a planned move. If
 * that node cannot write for 10 seconds, the move goes on, and the save fails. For this, loads and first
 * saves take up to 64 advisory locks in a transaction, so `max_locks_per_transaction` must be at least its
 * default of 64.
 *
 * A node that is too old for a migrated schema commits nothing and is not ready. The other nodes take its
 * keys after about 11 seconds.
 *
 * Each lock of `node.global` is also a row in the table `beamish_locks`, unless it has the option `nodes`.
 * Global names stay out of the database. The holder of a lock renews its row, and deletes it at the end. If
 * the holder is killed or loses the database, the row expires after `netTickTime`, by the database's clock.
 * So does a row in a restored backup or a copy.
 *
 * Nodes never use a read-only replica. Saves commit with `synchronous_commit` on, even if the default is
 * `off`, `local` or `remote_write`.
 *
 * If the database fails over to an asynchronous replica or a logical subscriber that lacks the last writes,
 * each key loses its own last writes. Beamish cannot repair that, and outside systems keep their effects. A
 * debit can be lost while its payment stays, a finished step or compensation can run again, and a retried
 * call can commit twice. So use a synchronous replica, or reconcile your data afterwards. A running key shows
 * its lost state until its next write fails, or its node loses its lease.
 *
 * Loads and saves use prepared statements, whose names begin with `beamish_`. If a pooler or `DISCARD ALL`
 * loses one, PostgreSQL reports `prepared statement … does not exist`. No call fails: the node sends the
 * statement again, and prepares no more statements until its next start.
 *
 * The table `states` has a row for each key that has state. Its column `state` has a `jsonb` copy of each
 * state of up to 8 MB. In it, a `Date`, a `bigint` and an atom are strings, a `Set` and a tuple are arrays, a
 * `Map` is an object or an array of pairs, and bytes are Base64. Nodes load the exact values from another
 * column, so the table refuses an `UPDATE` of `state`. After a `DELETE` or `TRUNCATE`, the other rows of the
 * deleted keys are swept. A running key notices its deletion only when it next writes, or reads one of its
 * tables. So to delete a key, stop the nodes, and use `beamish states remove`. Rows whose `entity` begins
 * with `beamish.` are Beamish's own.
 *
 * A small key needs only its row in `states`, which also holds up to four small events, and the replies for
 * up to four idempotency keys. Longer lists move to the tables `events` and `receipts`, so back up and
 * replicate all tables of the schema, even empty ones. A new event of a feed does not rewrite the state, so a
 * small event adds about 1 KB to the write-ahead log.
 *
 * A node checks that it can load and save at its start, after a failure, and after 11 seconds without
 * traffic. The check finds an expired password, a server without free connections, and read-only sessions. It
 * writes no row, so it does not find a full disk.
 *
 * | parameters of the URL | what happens |
 * |---|---|
 * | `host`, `port`, `user`, `password`, `options`, `application_name`, `sslmode`, `sslrootcert`, `sslcert`, `sslkey`, `channel_binding` | followed. `sslmode=no-verify` encrypts without a check of the certificate |
 * | `statement_timeout`, `lock_timeout`, `query_timeout`, `idle_in_transaction_session_timeout` | followed, but the option `timeout` limits the reads and writes of keys |
 * | other time limits, pool sizes and labels, such as `connect_timeout`, `connection_limit`, `pool_size`, `pgbouncer`, `TimeZone` and `supa` | ignored, because `postgres()` has its own options |
 * | a schema other than `public`, in `schema`, in `currentSchema`, or first in a `search_path` (after `$user`) | refused without the option `schema` |
 * | `dbname`, `hostaddr` | refused if they differ from the URL's path or host |
 * | a path with an escape that `pg` does not decode, such as `/a%23b` | refused, because `psql` would use another database |
 * | demands for protection, such as `channel_binding=require`, `sslaccept=strict` and `PGSSLROOTCERT=system` | refused without TLS. `sslaccept=strict` also needs a check of the certificate |
 * | `ssl_min_protocol_version=TLSv1.3` | refused unless Node.js runs with `--tls-min-v1.3`, or your `Pool` has that `ssl.minVersion` |
 * | demands that `pg` cannot enforce: `require_auth`, `gssencmode=require`, `sslcertmode=require`, and `requirepeer` on a Unix socket | refused |
 * | several hosts, `service`, `passfile`, `sslcrl`, a `target_session_attrs` that asks for a replica, and unknown names | refused |
 *
 * The same rules hold for a `Pool`, for the commands, and for variables such as `PGOPTIONS`. A private CA or
 * a self-signed server needs `sslrootcert`. With `channel_binding=require`, Beamish refuses a server that
 * does not offer channel binding.
 *
 * With your own `Pool`, channel binding needs `enableChannelBinding: true`, and is used only if the server
 * offers it. For short-lived passwords, pass a `Pool` whose `password` is a function. Each new connection
 * calls it, also that of the lease:
 *
 * ```js
 * // With connectionString, pg ignores the function.
 * const login = { host, user, database, ssl, password: readCachedPassword };
 * const db = postgres(new Pool({ ...login, connectionTimeoutMillis: 5000 }));
 * ```
 *
 * A backup also lists the nodes of its time. After a restore, new nodes treat them as killed, and delete
 * their rows. A dump from before an upgrade of Beamish is migrated again.
 *
 * In a simulation, give it the URL of a `pglite()`, such as `postgres://postgres@db.sim/app`.
 *
 * @param database - a URL with one host, or a `Pool` of `pg`. `pg` reads `sslmode` and `sslrootcert` in the
 *   URL, and variables such as `PGPASSWORD`. Unlike `psql`, `pg` 8 checks the certificate and the host name
 *   even if `sslmode` is `allow`, `prefer`, `require` or `verify-ca`. `node.stop()` does not end a pool that
 *   you pass. While your own queries fill that pool, or a released client still runs a query or is in a
 *   transaction, Beamish opens up to three more connections with the pool's settings. It never commits such a
 *   transaction, but closes its connection, which rolls it back
 * @throws OptionsError if the URL is missing or malformed, if it has a parameter that is refused, or if
 *   an option is wrong
 */
export function postgres(
  database: string | PostgresPool | undefined,
  options?: PostgresOptions,
): PostgresStorage {
  return storageIn(new Database(database, options), database);
}

function storageIn(database: Database, source: unknown): PostgresStorage {
  const health = perProcess(() => new Health(database));
  const states = perProcess(() => new States(database, health()));
  const hosts = new Hosts(database, health);
  const storage: AppendingStorage & PostgresStorage = {
    place: database.place,
    open: (key: string, toAppend?: boolean, owner?: Owner) => states().open(key, toAppend, owner),
    save: (key, state, token, details) => states().save(key, state, token, details),
    remove: (key, token) => states().remove(key, token),
    readRows: (key, token, range) => states().readRows(key, token, range),
    ...searchIn(database),
    discovery: () => hosts.discovery(),
    send: (to) => sendQueries(database.schema, to) as never,
    close: async () => {
      await states().idle();
      await database.close();
    },
  };
  return withAbilities(storage, {
    // Simulated nodes may use a simulated server.
    realName: database.isSimulated ? undefined : 'postgres()',
    takeWarning: () => database.takeWarning(),
    arbiter: hosts.arbiter,
    locks: () => new Locks(database),
    hostRows: () => hostRows(database),
    keyWithSend: (entities) => keyWithSend(database, entities),
    appends: true,
    inspection: {
      ...inspectionIn(database, states),
      backupCommands: (path) => backupCommands(source, database.schemaName, path),
    },
    sweeper: sweeperIn(database, states),
  });
}
