/** One schema in one PostgreSQL database: its settings, its connections, and statements with time limits. */
import pg from 'pg';
import { checkInteger, checkNumber, checkOptions, show, wrongOption } from '../checks.ts';
import { messageOf, OptionsError } from '../errors.ts';
import { Connections } from './connections.ts';
import { type Failure, NOT_SERIALIZABLE } from './failure.ts';
import type { PostgresOptions, PostgresPool } from './options.ts';
import { perProcess } from './per-process.ts';
import { prepareSchema } from './prepare.ts';
import { checkName, quoted } from './schema.ts';
import type { Row, Statement } from './statement.ts';

export interface OwnConnection {
  /** Integers, booleans and JSON are parsed. Columns of other types, also arrays, are strings. */
  query<R = Row>(sql: string, values: readonly unknown[], timeoutMs: number): Promise<R[]>;
  close(): Promise<void>;
}

/** We wait this much longer than the server, so that we usually learn that a statement has not committed. */
const GRACE_MS = 1_000;
const MAX_MS = 3_600_000;

/** These hold for one transaction, whatever the defaults of the server and the role are. */
const ISOLATION: Statement = ["SET transaction_isolation = 'read committed'"];
/**
 * `statement_timeout` does not end a statement whose rows nobody receives, so its locks would stay. On other
 * systems than Linux, the server would log each time that it lacks `tcp_user_timeout`.
 */
const SETTINGS = `SELECT set_config('statement_timeout', $1, true),
  CASE WHEN version() LIKE '%linux%' THEN set_config('tcp_user_timeout', $2, true) END,
  CASE current_setting('synchronous_commit') WHEN 'off' THEN set_config('synchronous_commit', 'on', true) END`;

/**
 * Statistics are wrong after many rows have changed, and a sort of all rows of a page would then look cheap.
 */
const BY_INDEX: Statement = [
  `SELECT set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
    set_config('jit', 'off', true)`,
];

export class Database {
  /** As a quoted identifier. */
  readonly schema: string;
  readonly schemaName: string;
  /** Without the password. */
  readonly place: string;
  /** Of the server. Undefined for a Unix socket. */
  readonly host: string | undefined;
  readonly timeoutMs: number;
  readonly poolSize: number;
  readonly #connectMs: number;
  readonly #given: pg.Pool | undefined;
  readonly #config: pg.PoolConfig;
  readonly #own: () => {
    readonly pool: Connections;
    isPrepared: boolean;
    preparing?: Promise<void> | undefined;
  };

  constructor(source: string | PostgresPool | undefined, options: PostgresOptions = {}) {
    checkOptions('', options, ['schema', 'poolSize', 'timeout', 'connectTimeout']);
    const { schema = 'beamish', poolSize, timeout = 3_000, connectTimeout = 3_000 } = options;
    this.schemaName = checkName('schema', schema);
    this.schema = quoted(schema);
    this.timeoutMs = checkNumber('timeout', timeout, 1, MAX_MS);
    this.#connectMs = checkNumber('connectTimeout', connectTimeout, 1, MAX_MS);
    this.#given = isPool(source) ? source : undefined;
    if (this.#given !== undefined && poolSize !== undefined)
      throw new OptionsError(
        'poolSize',
        'poolSize has no effect on a Pool that you pass: set its option max',
      );
    this.#config = configOf(source);
    this.poolSize = this.#config.max ?? checkInteger('poolSize', poolSize ?? 10, 1, 1_000);
    const { host, port, database } = serverOf(this.#config);
    this.host = host.startsWith('/') ? undefined : host;
    this.place = `schema ${schema} of ${host}:${port}/${database ?? ''}`;
    const pool = this.#given ?? (() => this.#newPool({ max: this.poolSize }));
    this.#own = perProcess(() => ({
      pool: new Connections(pool, this.place, this.#connectMs),
      isPrepared: false,
    }));
  }

  /**
   * Runs one statement, which must be idempotent. The server cancels it after `timeoutMs`. Rows are parsed as
   * by `OwnConnection`.
   *
   * @param waitMs - how long the answer may take. It includes the commit, which the server never cancels
   * @throws Failure, or OptionsError if the database cannot be used at all
   */
  async query<R = Row>(
    sql: string,
    values: readonly unknown[] = [],
    timeoutMs = this.timeoutMs,
    waitMs = timeoutMs,
  ): Promise<R[]> {
    return await this.#send([[sql, values]], timeoutMs, waitMs);
  }

  /** Like `query`, for a statement that must use indexes whatever the statistics say. */
  byIndex<R = Row>(sql: string, values: readonly unknown[]): Promise<R[]> {
    return this.#send([BY_INDEX, [sql, values]], this.timeoutMs, this.timeoutMs);
  }

  async #send<R>(statements: readonly Statement[], timeoutMs: number, waitMs: number): Promise<R[]> {
    if (!this.isPrepared) await this.prepare();
    const settings: Statement = [
      SETTINGS,
      [Math.max(1, Math.round(timeoutMs)), Math.round(waitMs + GRACE_MS)],
    ];
    return (await this.#own().pool.send(
      [ISOLATION, settings, ...statements],
      waitMs + GRACE_MS,
      true,
    )) as R[];
  }

  /** Runs a statement that only reads. Unlike `query`, it needs no schema and creates none. */
  async look<R = Row>(sql: string, values: readonly unknown[] = []): Promise<R[]> {
    const settings: Statement = [
      SETTINGS,
      [Math.round(this.timeoutMs), Math.round(this.timeoutMs + GRACE_MS)],
    ];
    return (await this.#own().pool.send([settings, [sql, values]], this.timeoutMs + GRACE_MS, true)) as R[];
  }

  get isPrepared(): boolean {
    return this.#own().isPrepared;
  }

  /** Resolves when the schema is current. */
  async prepare(): Promise<void> {
    if (this.isPrepared) return;
    const own = this.#own();
    own.preparing ??= this.#prepareWith(own.pool).finally(() => {
      own.preparing = undefined;
    });
    await own.preparing;
  }

  /**
   * Returns a connection outside the pool, so its statements never wait for others. It sends a setting with
   * them only if the server's default isolation has failed one. It connects again after a failure.
   */
  ownConnection(): OwnConnection {
    const pool = (): pg.Pool => this.#newPool({ max: 1, min: 0, idleTimeoutMillis: 0 });
    const own = new Connections(pool, this.place, this.#connectMs);
    const settings: Statement[] = [];
    return {
      query: async <R>(sql: string, values: readonly unknown[], timeoutMs: number) => {
        if (!this.isPrepared) await this.#prepareWith(own);
        const send = () => own.send([...settings, [sql, values]], timeoutMs) as Promise<R[]>;
        return await send().catch((error: Failure) => {
          if (error.code !== NOT_SERIALIZABLE || settings.length > 0) throw error;
          settings.push(ISOLATION);
          return send();
        });
      },
      close: () => own.close(),
    };
  }

  /** Ends our pool, but not the user's. A later statement connects again. */
  close(): Promise<void> {
    return this.#own().pool.close();
  }

  async #prepareWith(connections: Connections): Promise<void> {
    await prepareSchema(this, (script, timeoutMs) => connections.send(script, timeoutMs + GRACE_MS, true));
    this.#own().isPrepared = true;
  }

  #newPool(more: pg.PoolConfig): pg.Pool {
    const limits = { connectionTimeoutMillis: this.#connectMs, allowExitOnIdle: true };
    const pool = new pg.Pool({ ...this.#config, ...limits, ...more });
    // Programs use this event to prepare a connection, as with SET ROLE.
    for (const listener of this.#given?.listeners('connect') ?? [])
      pool.on('connect', listener as () => void);
    return pool;
  }
}

function isPool(source: unknown): source is pg.Pool {
  const { connect, idleCount, options } = (source ?? {}) as Partial<pg.Pool>;
  return typeof connect === 'function' && typeof idleCount === 'number' && typeof options === 'object';
}

/** No error shows the URL, because it has the password. */
function configOf(source: unknown): pg.PoolConfig {
  // The pool hides the password in a property that is not enumerable.
  if (isPool(source)) return { ...source.options, password: source.options.password };
  const expected = 'a URL such as postgres://user:password@host/database, or a Pool of the package pg';
  if (source === undefined || source === '')
    throw wrongOption('postgres', expected, `${show(source)}. Is DATABASE_URL set?`);
  if (typeof source !== 'string') throw wrongOption('postgres', expected, show(source));
  const scheme = /^[a-z][a-z\d+.:-]*:\/\//i.exec(source)?.[0];
  if (scheme !== 'postgres://' && scheme !== 'postgresql://')
    throw wrongOption('postgres', expected, scheme ? `a URL that begins with ${scheme}` : 'another string');
  if (/^\w+:\/\/[^@/?#]*:[^@]*[/?#][^=]*@/.test(source))
    throw wrongOption('postgres', expected, 'a URL with /, ? or # in its password. Use encodeURIComponent()');
  return { connectionString: source, fallback_application_name: 'beamish' };
}

/** Lets `pg` combine the URL, the options and the environment. This does not connect. */
function serverOf(config: pg.PoolConfig): Pick<pg.Client, 'host' | 'port' | 'database'> {
  try {
    return new pg.Client(config);
  } catch (error) {
    throw new OptionsError('postgres', `postgres: the URL cannot be used: ${messageOf(error)}`);
  }
}
