/**
 * Knows whether this OS process can load and save. Its lease does not tell: that has a connection of its own,
 * which outlives a changed password and does not wait for a full pool.
 *
 * A failed load or save may be the fault of one key, so it only starts a probe: a statement that needs what
 * loads and saves need, and concerns no key. The verdict is bad if the probe fails, and no load or save has
 * succeeded meanwhile. A host without traffic probes too, so that no keys move to it in vain.
 */
import { messageOf } from '../../../../../core/errors.ts';
import type { Database } from './database.ts';

/** A host probes after this time without a success. A shorter one would keep idle connections open. */
const QUIET_MS = 11_000;
/** The same if the pool has no connection. */
const UNCONNECTED_MS = 3_000;
const WARN_MS = 60_000;

export class Health {
  /** Why loads and saves fail. Each renewal stores it in the row of the host, which then gets no keys. */
  problem: string | undefined;
  readonly #database: Database;
  readonly #probe: string;
  #succeededMs = Number.NEGATIVE_INFINITY;
  #hasFailed = false;
  #probing: Promise<void> | undefined;
  #warnedMs = Number.NEGATIVE_INFINITY;

  constructor(database: Database) {
    const { schema } = database;
    this.#database = database;
    // The numbers of arguments must match `../functions/`. The probe must write no row.
    this.#probe = [
      `PERFORM FROM ${schema}.open('{}', '{}')`,
      `PERFORM FROM ${schema}.open_owned(${Array(6).fill("'{}'")})`,
      `PERFORM FROM ${schema}.write(${Array(14).fill("'{}'")})`,
      // A renewal touches this table only to claim or release shards.
      `PERFORM FROM ${schema}.shards WHERE false`,
      ...['states', 'absent', 'events', 'receipts'].map(
        (table) => `INSERT INTO ${schema}.${table} (id) SELECT NULL WHERE false`,
      ),
    ].join('; ');
  }

  succeeded(): void {
    this.#succeededMs = performance.now();
    this.problem = undefined;
  }

  failed(): void {
    this.#hasFailed = true;
  }

  /** Called if a new connection is useless, while older ones still work. */
  cannotConnect(error: unknown): void {
    if (performance.now() - this.#warnedMs < WARN_MS) return;
    this.#warnedMs = performance.now();
    const line = `loads and saves work only on connections that are still open: ${messageOf(error)}`;
    this.#database.warn('POSTGRES_LOGIN_FAILED', line);
  }

  /**
   * Probes if that is due, and resolves with the end of the probe. It must not reject: each renewal of a
   * lease calls it, and most do not wait.
   * @param isDoubted - whether another host has a problem, which this one may have too
   */
  async check(isDoubted: boolean): Promise<void> {
    const quietMs = performance.now() - this.#succeededMs;
    const isQuiet = quietMs > (this.#database.isConnected ? QUIET_MS : UNCONNECTED_MS);
    if (isDoubted || isQuiet || this.#hasFailed || this.problem !== undefined)
      this.#probing ??= this.#runProbe().finally(() => {
        this.#probing = undefined;
      });
    await this.#probing;
  }

  async #runProbe(): Promise<void> {
    const beforeMs = this.#succeededMs;
    this.#hasFailed = false;
    try {
      await this.#database.block(this.#probe);
      this.succeeded();
    } catch (error) {
      if (this.#succeededMs === beforeMs) this.problem = messageOf(error);
    }
  }
}
