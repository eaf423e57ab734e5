/**
 * One schema in one PostgreSQL database. All other files of the backend send their statements through it. It
 * checks the options, migrates the schema before the first statement, and gives each transaction our
 * settings, the check of the schema's version, and a time limit. `connections.ts` has the pools.
 *
 * A statement on a connection that turns out to be closed is sent again, so make each statement idempotent.
 * Use `query` by default, `call` for loads and saves, and `look` if nothing may be migrated. Work that must
 * not wait for the pool has its own connection: `ownConnection` for leases, `sideConnection` for locks, and
 * `snapshots` for tools.
 */

import pg from 'pg';
import { checkInteger, checkNumber, checkOptions } from '../../../../../core/checks.ts';
import { OptionsError } from '../../../../../core/errors.ts';
import type { WarningCode } from '../../../../../core/platform/logger.ts';
import type { StorageWarning } from '../../../contract/abilities.ts';
import { MAX_GRANT_MS, MIN_GRANT_MS } from '../../../contract/arbiter.ts';
import type { PostgresOptions, PostgresPool } from '../options.ts';
import { finishIndexes } from '../schema/late-index.ts';
import { checkName, quoted } from '../schema/names.ts';
import { Preparation } from '../schema/prepare.ts';
import { versionCheck } from '../schema/schema.ts';
import { Connections, ignore } from './connections.ts';
import { Failure, isOfRowSecurity, NOT_SERIALIZABLE } from './failure.ts';
import { followParameters } from './parameters.ts';
import { perProcess } from './per-process.ts';
import { BY_INDEX, ISOLATION, seesAllRows, settingsWith } from './settings.ts';
import { configOf, isPool, serverOf } from './source.ts';
import type { Row, Statement } from './statement.ts';

export interface OwnConnection {
  /** Integers, booleans and JSON are parsed. Columns of other types, also arrays, are strings. */
  query<R = Row>(sql: string, values: readonly unknown[], timeoutMs: number): Promise<R[]>;
  close(): Promise<void>;
}

export type Query = <R = Row>(sql: string, values: readonly unknown[]) => Promise<R[]>;

export interface SideConnection {
  /** Like `Database.query`. */
  readonly query: Query;
  close(): Promise<void>;
}

/** A connection outside the pool, for one transaction at a time. */
export interface Snapshots {
  /** All queries of the work see the same commits, or fail. */
  run<T>(work: (query: Query) => Promise<T>): Promise<T>;
  close(): Promise<void>;
}

/** We wait this much longer than the server, so that we usually learn that a statement has not committed. */
const GRACE_MS = 1_000;
/** How many connections we open beside the app's pool, for when that cannot serve us (`connections.ts`). */
const SPARE_CONNECTIONS = 3;
/** How long an unused `SideConnection` stays open. */
const IDLE_MS = 10_000;
const NO_TRANSACTION = '25P01';
const MAX_MS = 3_600_000;
/** The longest time that a timer takes. */
const ENDLESS_MS = 2 ** 31 - 1;

export class Database {
  /** As a quoted identifier. */
  readonly schema: string;
  readonly schemaName: string;
  /** Has no password. `states()` takes two storages with the same place for one. */
  readonly place: string;
  /** Of the server. Undefined for a Unix socket. */
  readonly host: string | undefined;
  readonly timeoutMs: number;
  readonly leaseMs: number;
  readonly poolSize: number;
  /** From `close()` until the next statement. */
  isClosed = false;
  readonly #connectMs: number;
  readonly #given: pg.Pool | undefined;
  readonly #config: pg.PoolConfig;
  readonly #own: () => { readonly pool: Connections; readonly preparation: Preparation };
  /** An SQL condition for `row_security`. */
  #appliesPolicies = 'false';
  #settings = settingsWith(this.#appliesPolicies);
  readonly #versionCheck: Statement;
  /** By their texts, so that a repeated warning is kept once. */
  readonly #warnings = new Map<string, StorageWarning>();

  constructor(source: string | PostgresPool | undefined, options: PostgresOptions = {}) {
    checkOptions('', options, ['schema', 'poolSize', 'timeout', 'connectTimeout', 'lease']);
    const { poolSize, timeout = 3_000, connectTimeout = 3_000 } = options;
    const schema = checkName('schema', options.schema ?? 'beamish');
    this.schemaName = schema;
    this.schema = quoted(schema);
    this.#versionCheck = [versionCheck(schema)];
    this.timeoutMs = checkNumber('timeout', timeout, 1, MAX_MS);
    this.#connectMs = checkNumber('connectTimeout', connectTimeout, 1, MAX_MS);
    this.leaseMs = checkInteger('lease', options.lease ?? MIN_GRANT_MS, MIN_GRANT_MS, MAX_GRANT_MS);
    this.#given = isPool(source) ? source : undefined;
    if (this.#given !== undefined && poolSize !== undefined)
      throw new OptionsError(
        'poolSize',
        'poolSize has no effect on a Pool that you pass: set its option max',
      );
    const config = configOf(source);
    this.poolSize = config.max ?? checkInteger('poolSize', poolSize ?? 10, 1, 1_000);
    const server = serverOf(config);
    this.#config = followParameters(config, server, options.schema !== undefined);
    const { host, port, database } = server;
    this.host = host.startsWith('/') ? undefined : host;
    this.place = `schema ${schema} of ${host}:${port}/${database ?? ''}`;
    const max = this.#given === undefined ? this.poolSize : Math.min(this.poolSize, SPARE_CONNECTIONS);
    const newPool = (): pg.Pool => this.#newPool({ max, ...(this.#given && { min: 0 }) });
    this.#own = perProcess(() => ({
      pool: new Connections(newPool, this.place, this.#connectMs, this.#given),
      preparation: new Preparation(this, () => void this.#finishIndex()),
    }));
  }

  /** Whether the server is a `pglite()` in a simulation. */
  get isSimulated(): boolean {
    return this.host?.endsWith('.sim') === true;
  }

  /** Whether the pool has an open connection that our statements can get. */
  get isConnected(): boolean {
    return this.#own().pool.isConnected;
  }

  /** Whether `call` saves the server from planning its statement each time. */
  get keepsPrepared(): boolean {
    return this.#own().pool.keepsPrepared;
  }

  /**
   * Runs one statement, which must be idempotent. The server cancels it after `timeoutMs`. Rows are parsed as
   * by `OwnConnection`.
   *
   * @param waitMs - how long the answer may take. It includes the commit, which the server never cancels
   * @throws Failure, or OptionsError if the database cannot be used at all
   */
  query<R = Row>(
    sql: string,
    values: readonly unknown[] = [],
    timeoutMs = this.timeoutMs,
    waitMs = timeoutMs,
  ): Promise<R[]> {
    return this.transaction([[sql, values]], timeoutMs, waitMs);
  }

  /** Like `query`, for a frequent statement, which each connection prepares once. It scans no whole table. */
  async call<R = Row>(
    sql: string,
    values: readonly unknown[],
    timeoutMs: number,
    waitMs: number,
  ): Promise<R[]> {
    if (!this.isMigrated) await this.prepare();
    return (await this.#send(this.#own().pool, [[sql, values]], timeoutMs, waitMs, true)) as R[];
  }

  /** Like `query`, for a statement that must use indexes whatever the statistics say. */
  byIndex<R = Row>(sql: string, values: readonly unknown[]): Promise<R[]> {
    return this.transaction([BY_INDEX, [sql, values]]);
  }

  /** Like `query`, for several statements. Returns the rows of the last one. */
  async transaction<R = Row>(
    statements: readonly Statement[],
    timeoutMs = this.timeoutMs,
    waitMs = timeoutMs,
  ): Promise<R[]> {
    if (!this.isMigrated) await this.prepare();
    return (await this.#send(this.#own().pool, statements, timeoutMs, waitMs)) as R[];
  }

  /**
   * Runs PL/pgSQL that can wait only for locks. It makes its own settings, so it is one statement instead of
   * three, unless the server's default isolation or row-level security fails it.
   */
  async block(code: string): Promise<void> {
    if (!this.isMigrated) await this.prepare();
    this.isClosed = false;
    const settings = `PERFORM set_config('lock_timeout', '${Math.ceil(this.timeoutMs)}', true),
      set_config('row_security', (${this.#appliesPolicies})::text, true), (${this.#versionCheck[0]})`;
    const alone: Statement = [`DO $$ BEGIN ${settings}; ${code}; END $$`];
    await this.#own()
      .pool.send([alone], this.timeoutMs + GRACE_MS, { repeats: true })
      .catch((error: Failure) => {
        if (error.code !== NOT_SERIALIZABLE && !isOfRowSecurity(error)) throw error;
        return this.query(`DO $$ BEGIN ${code}; END $$`);
      });
  }

  /** Runs a statement that only reads. Unlike `query`, it needs no schema and creates none. */
  async look<R = Row>(
    sql: string,
    values: readonly unknown[] = [],
    timeoutMs = this.timeoutMs,
    waitMs = timeoutMs,
  ): Promise<R[]> {
    return (await this.#send(this.#own().pool, [[sql, values]], timeoutMs, waitMs)) as R[];
  }

  async #send(
    connections: Connections,
    statements: readonly Statement[],
    timeoutMs: number,
    waitMs = timeoutMs,
    isPrepared = false,
  ): Promise<Row[]> {
    this.isClosed = false;
    const limits = [Math.max(1, Math.round(timeoutMs)), Math.round(waitMs + GRACE_MS)];
    const checked = this.isMigrated ? [this.#versionCheck, ...statements] : statements;
    const send = (): Promise<Row[]> => {
      const settings: Statement = [this.#settings[isPrepared ? 'prepared' : 'plain'], limits];
      const how = { repeats: true, isPrepared };
      return connections.send([ISOLATION, settings, ...checked], waitMs + GRACE_MS, how);
    };
    try {
      return await send();
    } catch (error) {
      if (!isOfRowSecurity(error)) throw error;
      // The policies may hide nothing. To check that takes time, so only such databases do it.
      this.#appliesPolicies = seesAllRows(this.schemaName);
      this.#settings = settingsWith(this.#appliesPolicies);
      return await send();
    }
  }

  get isMigrated(): boolean {
    return this.#own().preparation.isDone;
  }

  /** Resolves when the schema is current. */
  prepare(connections = this.#own().pool): Promise<void> {
    return this.#own().preparation.run(connections, (statements, timeoutMs) =>
      this.#send(connections, statements, timeoutMs),
    );
  }

  /** Returns a connection outside the pool, which waits for no other. It reconnects after a failure. */
  ownConnection(): OwnConnection {
    const own = this.#singleConnection();
    return {
      query: async <R>(sql: string, values: readonly unknown[], timeoutMs: number) => {
        if (!this.isMigrated) await this.prepare(own);
        // This makes no settings. The SQL function `renew` makes those that a lease needs.
        return (await own.send([ISOLATION, this.#versionCheck, [sql, values]], timeoutMs)) as R[];
      },
      close: () => own.close(),
    };
  }

  /** Like `ownConnection`, but with the settings and limits of `query`, and open only while it is in use. */
  sideConnection(): SideConnection {
    const own = this.#singleConnection({ idleTimeoutMillis: IDLE_MS });
    return {
      query: async <R>(sql: string, values: readonly unknown[]) => {
        if (!this.isMigrated) await this.prepare(own);
        return (await this.#send(own, [[sql, values]], this.timeoutMs)) as R[];
      },
      close: () => own.close(),
    };
  }

  snapshots(): Snapshots {
    const own = this.#singleConnection();
    const waitMs = Math.round(this.timeoutMs + GRACE_MS);
    const begin: Statement[] = [
      ['BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY'],
      [this.#settings.plain, [Math.round(this.timeoutMs), waitMs]],
      BY_INDEX,
      // With old statistics, each page of a large key could sort all its entries.
      ['SET LOCAL enable_sort = off'],
      ['SAVEPOINT snapshot'],
    ];
    // A lost connection is replaced, and the new one lacks the savepoint.
    const query = <R>(sql: string, values: readonly unknown[]): Promise<R[]> =>
      (own.send([['ROLLBACK TO snapshot'], [sql, values]], waitMs) as Promise<R[]>).catch(
        (error: Failure) => {
          throw error.code === NO_TRANSACTION ? new Failure(this.place, 'the connection was lost') : error;
        },
      );
    return {
      run: async (work) => {
        try {
          await own.send(begin, waitMs, { repeats: true });
          return await work(query);
        } finally {
          await own.send([['ROLLBACK']], waitMs).catch(() => own.close());
        }
      },
      close: () => own.close(),
    };
  }

  /** Ends our pool, but not the user's. A later statement connects again. */
  close(): Promise<void> {
    this.isClosed = true;
    return this.#own().pool.close();
  }

  /** Keeps a line for the log of a host, which takes it within a second. */
  warn(code: WarningCode, text: string): void {
    this.#warnings.set(text, { code, text });
  }

  takeWarning(): StorageWarning | undefined {
    const [warning] = this.#warnings.values();
    if (warning !== undefined) this.#warnings.delete(warning.text);
    return warning;
  }

  /** Nobody waits for this, and it does not keep the program alive. */
  async #finishIndex(): Promise<void> {
    const own = this.#singleConnection({ statement_timeout: undefined, query_timeout: undefined });
    await finishIndexes(this, (sql) => own.send([[sql]], ENDLESS_MS, { isBackground: true }));
    await own.close();
  }

  #singleConnection(more: pg.PoolConfig = {}): Connections {
    const pool = (): pg.Pool => this.#newPool({ max: 1, min: 0, idleTimeoutMillis: 0, ...more });
    return new Connections(pool, this.place, this.#connectMs);
  }

  #newPool(more: pg.PoolConfig): pg.Pool {
    // Our own limit ends the wait first, and names the cause. That of the pool only frees the connection.
    const limits = { connectionTimeoutMillis: this.#connectMs + GRACE_MS, allowExitOnIdle: true };
    const pool = new pg.Pool({ ...this.#config, ...limits, ...more });
    // While the option `verify` of a user's pool runs, a client has no other listener.
    pool.on('connect', (client) => client.on('error', ignore));
    // Programs use this event to prepare a connection, as with SET ROLE.
    for (const listener of this.#given?.listeners('connect') ?? [])
      pool.on('connect', listener as () => void);
    return pool;
  }
}
