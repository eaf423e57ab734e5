/**
 * Brings the schema to the version of this release. If it has that version, this only reads, so it needs no
 * rights to create anything and takes no lock that others notice.
 *
 * A migration locks tables that running nodes use. So an attempt blocks them for under a second, and the
 * pause after a failed attempt grows.
 */
import { OptionsError } from '../../../../../core/errors.ts';
import { backoffMs } from '../../../../../core/platform/wait.ts';
import { CANCELED, DEADLOCK, Failure, LOCKED } from '../connection/failure.ts';
import type { Row, Statement } from '../connection/statement.ts';
import { lacksLateIndex } from './indexes.ts';
import { quoted } from './names.ts';
import {
  hasVersion,
  LAST_ALTERED,
  migrationLocks,
  migrationScript,
  OLDEST_SERVER,
  VACUUM_WAIT_MS,
  VERSION,
} from './schema.ts';

const FIRST_PAUSE_MS = 200;
const LONGEST_PAUSE_MS = 30_000;
/** How long the creation of a schema may run, and how long a caller waits for further attempts. */
const PATIENCE_MS = 10_000;
/** How long the migration of an existing schema may run. */
const BLOCKS_MS = 900;
/** The errors that are worth another attempt. A concurrent build of an index can cause the deadlock. */
const TRANSIENT: readonly unknown[] = [LOCKED, CANCELED, DEADLOCK];

interface Target {
  readonly schemaName: string;
  readonly place: string;
  readonly timeoutMs: number;
}

/** Runs statements in one transaction, and returns the rows of the last one. */
type Send = (statements: readonly Statement[], timeoutMs: number) => Promise<Row[]>;

export class Preparation {
  /** Turns on the check of the version in each transaction. That check fails on an old or missing schema. */
  isDone = false;
  readonly #target: Target;
  readonly #onLateIndex: () => void;
  /** By their connections: a lease must not wait for a pool that is full. */
  readonly #running = new Map<object, Promise<void>>();
  /** The attempts to migrate that a lock or the time limit has ended. */
  #setback: { readonly count: number; readonly retryMs: number; readonly failure: Failure } | undefined;

  /** @param onLateIndex - is called if the schema lacks an index of `late-index.ts` */
  constructor(target: Target, onLateIndex: () => void) {
    this.#target = target;
    this.#onLateIndex = onLateIndex;
  }

  async run(connections: object, send: Send): Promise<void> {
    if (this.isDone) return;
    if (!this.#running.has(connections))
      this.#running.set(
        connections,
        this.#prepare(send).finally(() => this.#running.delete(connections)),
      );
    await this.#running.get(connections);
  }

  async #prepare(send: Send): Promise<void> {
    const exists = await this.#checkServer(send);
    let state = exists ? await this.#stateOf(send) : 'old';
    for (const endMs = performance.now() + PATIENCE_MS; state === 'old';) {
      const setback = this.#setback;
      if (setback !== undefined) {
        if (setback.retryMs > endMs) throw setback.failure;
        await new Promise((resolve) => setTimeout(resolve, Math.max(0, setback.retryMs - performance.now())));
      }
      // A newer release may have been faster, so the version is read again.
      if (await this.#migrate(send, exists)) state = await this.#stateOf(send, true);
    }
    if (state === 'lacks index' && !this.isDone) this.#onLateIndex();
    this.isDone = true;
  }

  #refusal(why: string): Error {
    return new OptionsError('storage', `postgres() cannot use ${this.#target.place}: ${why}`);
  }

  /** Returns whether the schema exists. */
  async #checkServer(send: Send): Promise<boolean> {
    const { schemaName, timeoutMs } = this.#target;
    const sql = `SELECT current_setting('server_encoding') AS encoding,
      current_setting('server_version_num')::int / 10000 AS release, ${hasVersion(schemaName)} AS found`;
    const { encoding, release, found } = (await send([[sql]], timeoutMs))[0]!;
    if (Number(release) < OLDEST_SERVER)
      throw this.#refusal(`the server is PostgreSQL ${release}. Update it to ${OLDEST_SERVER} or later`);
    if (encoding !== 'UTF8')
      throw this.#refusal(`the database has the encoding ${encoding}. Create one with ENCODING 'UTF8'`);
    return found === true;
  }

  async #stateOf(send: Send, isMigrated = false): Promise<'old' | 'lacks index' | 'current'> {
    const { schemaName, timeoutMs } = this.#target;
    const sql = `SELECT *, ${lacksLateIndex(schemaName)} AS lacks_index FROM ${quoted(schemaName)}.beamish_version`;
    const [row] = await send([[sql]], timeoutMs);
    if (Number(row?.compatible_with) > VERSION)
      throw this.#refusal(
        `it has version ${row!.version}, and this release of Beamish knows version ${VERSION}. Update Beamish on this node`,
      );
    if (Number(row?.version) >= VERSION) return row!.lacks_index ? 'lacks index' : 'current';
    if (isMigrated) throw this.#refusal('its table beamish_version has no valid row. Restore it');
    return 'old';
  }

  /** Returns false if it is worth another attempt. */
  async #migrate(send: Send, exists: boolean): Promise<boolean> {
    const { schemaName, place, timeoutMs } = this.#target;
    const limit: Statement[] = exists
      ? [[`SELECT set_config('statement_timeout', '${BLOCKS_MS}', true)`]]
      : [];
    try {
      const [vacuum] = await send([[`SELECT ${VACUUM_WAIT_MS} AS ms`]], timeoutMs);
      const locksMs = LAST_ALTERED.size * Number(vacuum!.ms);
      // The script takes these locks too, but its time limit is too short to wait for them.
      const locks: Statement = [`DO $$${migrationLocks(schemaName)}$$`];
      await send([locks, ...limit, [migrationScript(schemaName)]], Math.max(PATIENCE_MS, locksMs));
      return true;
    } catch (error) {
      if (!(error instanceof Failure && TRANSIENT.includes(error.code))) throw error;
      const count = (this.#setback?.count ?? 0) + 1;
      const advice = `This delays the migration to version ${VERSION}, which is tried again. Look for a backup, a VACUUM or a long transaction in pg_stat_activity, or run the SQL that "npx beamish schema" prints`;
      this.#setback = {
        count,
        retryMs: performance.now() + backoffMs(count, FIRST_PAUSE_MS, LONGEST_PAUSE_MS),
        failure: new Failure(place, error.cause, error.code, advice),
      };
      return false;
    }
  }
}
