/** A pool of `pg`, with time limits on our side. It knows nothing about the schema. */
import type { Pool, PoolClient } from 'pg';
import { Failure, READ_ONLY } from './failure.ts';
import { RoundTrip, type Row, type Statement } from './statement.ts';

export const ignore = (): void => {};

/** A connection that the server has closed fails within this time. */
const STALE_MS = 500;

/** Rejects after `timeoutMs`, but only when the program has read what has arrived by then. */
function within<T>(work: Promise<T>, timeoutMs: number, what: string): Promise<T> {
  return new Promise((resolve, reject) => {
    const late = (): void => reject(new Error(`${what} within ${Math.round(timeoutMs)} ms`));
    const timer = setTimeout(() => setImmediate(late), timeoutMs);
    work.then(resolve, reject).then(() => clearTimeout(timer));
  });
}

export class Connections {
  readonly #place: string;
  readonly #connectMs: number;
  readonly #source: Pool | (() => Pool);
  readonly #running = new Set<Promise<unknown>>();
  #own: Pool | undefined;

  /** @param source - the user's pool, or a function that makes one of ours */
  constructor(source: Pool | (() => Pool), place: string, connectMs: number) {
    this.#source = source;
    this.#place = place;
    this.#connectMs = connectMs;
  }

  /**
   * @param repeats - whether to repeat the statements if a connection that was idle turns out to be closed
   * @throws Failure
   */
  send(statements: readonly Statement[] | string, timeoutMs: number, repeats = false): Promise<Row[]> {
    const result = this.#send(statements, timeoutMs, repeats);
    const forget = (): unknown => this.#running.delete(result);
    this.#running.add(result);
    result.then(forget, forget);
    return result;
  }

  /** Ends our pool when its statements have ended. A later `send` makes a new one. */
  async close(): Promise<void> {
    const pool = this.#own;
    this.#own = undefined;
    await Promise.allSettled(this.#running);
    await pool?.end();
  }

  async #send(
    statements: readonly Statement[] | string,
    timeoutMs: number,
    repeats: boolean,
  ): Promise<Row[]> {
    const pool = this.#pool();
    for (let idle = pool.idleCount; ; idle -= 1) {
      const client = await this.#connect(pool);
      const sentMs = performance.now();
      // The statement fails with the same error.
      client.on('error', ignore);
      try {
        const answer = new Promise<Row[]>((resolve, reject) => {
          client.query(
            new RoundTrip(statements, (error, rows) => (error ? reject(error) : resolve(rows!))) as never,
          );
        });
        const rows = await within(answer, timeoutMs, 'no answer');
        client.off('error', ignore).release();
        return rows;
      } catch (error) {
        const failure = new Failure(this.#place, error);
        // After a failover, only a new connection reaches the new primary.
        if (failure.code === undefined || failure.code === READ_ONLY) {
          client.connection.stream.destroy();
          client.release(true);
        } else client.off('error', ignore).release();
        const wasStale = failure.code === undefined && idle > 0 && performance.now() - sentMs < STALE_MS;
        if (!(repeats && wasStale)) throw failure;
      }
    }
  }

  #pool(): Pool {
    if (typeof this.#source === 'function') this.#own ??= this.#source();
    const pool = this.#own ?? (this.#source as Pool);
    // The pool reports here that an idle connection was lost. Without a listener, that would end the program.
    if (pool.listenerCount('error') === 0) pool.on('error', ignore);
    return pool;
  }

  async #connect(pool: Pool): Promise<PoolClient> {
    const connecting = pool.connect();
    try {
      const client = await within(connecting, this.#connectMs, 'no connection');
      if (client.connection === undefined || (client as { pipeline?: boolean }).pipeline)
        throw new Error('the Pool uses pg-native or the option pipeline. Pass the URL instead');
      return client;
    } catch (error) {
      connecting.then((client) => client.release(), ignore);
      throw new Failure(this.#place, error);
    }
  }
}
