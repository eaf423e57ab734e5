/**
 * A pool of `pg`, with time limits on our side. It knows nothing about the schema.
 *
 * If the user has given us the app's pool, a *spare* pool of our own stands in whenever that one cannot
 * serve: while the app's queries fill it, and if it hands out a client that the app has left in a query or in
 * a transaction. No statement on the app's pool may be a COMMIT, which would commit what the app has
 * abandoned.
 */
import type { Pool, PoolClient } from 'pg';
import { Diagnosed, Failure, isOfPreparedStatement, Occupied, READ_ONLY, Unanswered } from './failure.ts';
import { mayLeaveSocket, tryLogin } from './login.ts';
import { RoundTrip, type Row, type Statement, type TripOptions } from './statement.ts';

export const ignore = (): void => {};

/** A connection that the server has closed fails within this time. */
const STALE_MS = 500;
/** If a timer is so late, the OS process has not run, and the server is not to blame. */
const BLOCKED_MS = 1_000;

export interface Sending {
  /** Whether to repeat the statements if a connection that was idle turns out to be closed. */
  readonly repeats?: boolean;
  /** Whether the program may end before the answer. */
  readonly isBackground?: boolean;
  /** Whether to use prepared statements, as long as the sessions keep them. */
  readonly isPrepared?: boolean;
}

/**
 * Rejects after `timeoutMs`, but only when the program has read what has arrived by then. The timer does not
 * keep the program alive: a socket does that.
 */
function within<T>(work: Promise<T>, timeoutMs: number, what: () => Unanswered['what']): Promise<T> {
  const endMs = performance.now() + timeoutMs;
  return new Promise((resolve, reject) => {
    const late = (): void =>
      reject(new Unanswered(performance.now() - endMs > BLOCKED_MS ? 'blocked' : what(), timeoutMs));
    const timer = setTimeout(() => setImmediate(late), timeoutMs).unref();
    work.then(resolve, reject).then(() => clearTimeout(timer));
  });
}

/**
 * `pg` throws the error of a client without a listener, which ends the program. The end of a connection can
 * arrive together with its login, before a promise would resolve. So the listener is added in the callback.
 */
function checkOut(pool: Pool): Promise<PoolClient> {
  return new Promise((resolve, reject) =>
    pool.connect((error, client) => (error ? reject(error) : resolve(client!.on('error', ignore)))),
  );
}

/** Whether the next request must wait in the queue of the pool. */
const isFull = (pool: Pool): boolean =>
  pool.totalCount >= pool.options.max && pool.waitingCount >= pool.idleCount;

const isBusy = (client: PoolClient): boolean =>
  (client as { readyForQuery?: boolean }).readyForQuery === false;

const checkIn = (client: PoolClient): void => client.off('error', ignore).release();

function run(client: PoolClient, statements: readonly Statement[], options: TripOptions): Promise<Row[]> {
  return new Promise((resolve, reject) => {
    // If somebody cancels the wait for a synchronous replica, the server only warns, and reports success.
    const notice = (message: { readonly routine?: string | undefined }): void => {
      if (message.routine === 'SyncRepWaitForLSN')
        reject(
          new Diagnosed('the wait for the synchronous replica was canceled, so a failover may lose this'),
        );
    };
    const trip = new RoundTrip(statements, options, (error, rows) => {
      client.off('notice', notice);
      if (error) reject(error);
      else resolve(rows!);
    });
    client.on('notice', notice).query(trip as never);
  });
}

export class Connections {
  /** False once a prepared statement was lost, as behind a pooler that does not keep track of them. */
  keepsPrepared = true;
  readonly #place: string;
  readonly #connectMs: number;
  readonly #newPool: () => Pool;
  readonly #given: Pool | undefined;
  readonly #running = new Set<Promise<unknown>>();
  #own: Pool | undefined;
  /** How many connections run our statements now. */
  #inUse = 0;
  /** How many of our statements have, or wait for, a connection of the user's pool. */
  #atGiven = 0;
  /** Set while logins fail in the way that `login.ts` describes. */
  #badLogin: { trial?: Promise<void> | undefined } | undefined;

  /** @param given - the app's pool */
  constructor(newPool: () => Pool, place: string, connectMs: number, given?: Pool) {
    this.#newPool = newPool;
    this.#given = given;
    this.#place = place;
    this.#connectMs = connectMs;
  }

  /** Whether a connection is open that is free, or runs a statement of ours. */
  get isConnected(): boolean {
    return this.#inUse + (this.#own?.idleCount ?? 0) + (this.#given?.idleCount ?? 0) > 0;
  }

  /** Runs the statements in one transaction, and returns the rows of the last one. @throws Failure */
  send(statements: readonly Statement[], timeoutMs: number, how: Sending = {}): Promise<Row[]> {
    const result = this.#sendToEither(statements, timeoutMs, how);
    const forget = (): void => void this.#running.delete(result);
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

  async #sendToEither(statements: readonly Statement[], timeoutMs: number, how: Sending): Promise<Row[]> {
    if (this.#given !== undefined && !this.#isTakenByApp(this.#given)) {
      this.#atGiven += 1;
      try {
        return await this.#send(this.#given, statements, timeoutMs, how);
      } catch (error) {
        if (!((error as Error).cause instanceof Occupied)) throw error;
      } finally {
        this.#atGiven -= 1;
      }
    }
    this.#own ??= this.#newPool();
    return await this.#send(this.#own, statements, timeoutMs, how);
  }

  /** Repeats the statements if a prepared one was lost, and with `repeats` after a stale connection. */
  async #send(pool: Pool, statements: readonly Statement[], timeoutMs: number, how: Sending): Promise<Row[]> {
    // The pool reports here that an idle connection was lost. Without a listener, that would end the program.
    if (pool.listenerCount('error') === 0) pool.on('error', ignore);
    // The app's listeners for `connect` also run on the spare connections.
    const isShared = this.#given !== undefined;
    for (let idle = pool.idleCount; ; idle -= 1) {
      const client = await this.#connect(pool);
      const sentMs = performance.now();
      if (how.isBackground) (client as PoolClient & { unref(): void }).unref();
      const isPrepared = how.isPrepared === true && this.keepsPrepared;
      this.#inUse += 1;
      try {
        const trip = run(client, statements, { isPrepared, isShared });
        const rows = await within(trip, timeoutMs, () => 'answer');
        checkIn(client);
        return rows;
      } catch (error) {
        const failure = new Failure(this.#place, error);
        // After a failover, only a new connection reaches the new primary.
        if (failure.code === undefined || failure.code === READ_ONLY) {
          client.connection.stream.destroy();
          client.release(true);
        } else checkIn(client);
        const wasStale = failure.code === undefined && idle > 0 && performance.now() - sentMs < STALE_MS;
        if (error instanceof Occupied) throw failure;
        if (isPrepared && isOfPreparedStatement(failure)) this.keepsPrepared = false;
        else if (!(how.repeats && wasStale)) throw failure;
      } finally {
        this.#inUse -= 1;
      }
    }
  }

  /** A save that waits behind the app's queries times out, and the step whose result it has runs again. */
  #isTakenByApp(pool: Pool): boolean {
    return isFull(pool) && pool.totalCount - pool.idleCount + pool.waitingCount > this.#atGiven;
  }

  /** @param needsNoLogin - whether the pool will use a connection that is open already */
  async #checkOut(pool: Pool, needsNoLogin: boolean): Promise<PoolClient> {
    if (needsNoLogin) return await checkOut(pool);
    if (this.#badLogin !== undefined) await this.#tryLogin(pool);
    try {
      return await checkOut(pool);
    } catch (error) {
      // The error of the trial names the cause better.
      if (mayLeaveSocket(error)) await this.#tryLogin(pool);
      throw error;
    }
  }

  async #tryLogin(pool: Pool): Promise<void> {
    this.#badLogin ??= {};
    const login = this.#badLogin;
    login.trial ??= tryLogin(pool.options, this.#connectMs).finally(() => {
      login.trial = undefined;
    });
    await login.trial;
    this.#badLogin = undefined;
  }

  async #connect(pool: Pool): Promise<PoolClient> {
    const isQueued = isFull(pool);
    const isReused = isQueued || pool.idleCount > 0;
    const connecting = this.#checkOut(pool, isReused);
    try {
      const client = await within(connecting, this.#connectMs, () =>
        isQueued ? 'free connection' : 'connection',
      );
      if (client.connection === undefined || (client as { pipeline?: boolean }).pipeline)
        throw new Diagnosed('the Pool uses pg-native or the option pipeline', 'Pass the URL instead');
      // The app's query may take any time. On a new client, it is only the app's preparation.
      if (pool === this.#given && isReused && isBusy(client)) throw new Occupied();
      return client;
    } catch (error) {
      connecting.then(checkIn, ignore);
      throw new Failure(this.#place, error);
    }
  }
}
