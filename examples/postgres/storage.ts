import { randomUUID } from 'node:crypto';
import { deserialize, serialize } from 'node:v8';
import { FencedError, type Storage } from 'beamish';
import type { Pool } from 'pg';

// Without the lock, CREATE TABLE can fail when several programs start at the same time.
const SCHEMA = `
  SELECT pg_advisory_xact_lock(7202511);
  CREATE TABLE IF NOT EXISTS entities (
    key text COLLATE "C" PRIMARY KEY,
    token uuid NOT NULL,
    state bytea,
    shard integer,
    alarm double precision
  );
  CREATE INDEX IF NOT EXISTS entities_alarms ON entities (shard, alarm) WHERE alarm IS NOT NULL;
`;

/** The time limit of one statement. It is shorter than that of a call, so that callers get the error. */
const ANSWER_MS = 3_000;

/**
 * Each `open` writes a new token into the row of its key, and a save needs this token. So a process that was replaced cannot overwrite the
 * state of its successor.
 *
 * A save that got no answer may still reach the database, after newer ones. So the last part of the token counts the saves, and a save
 * replaces only smaller tokens.
 */
class Token {
  readonly #id = randomUUID().slice(0, -12);
  #saves = 0;
  readonly first = this.next();

  next(): string {
    this.#saves += 1;
    return this.#id + this.#saves.toString(16).padStart(12, '0');
  }
}

/** Keeps the states of entities in the table `entities`, which is created at the first use. */
export function postgres(pool: Pool): Storage {
  // The pool reports lost connections here, and then opens new ones. Without a listener, the event would end the program.
  if (pool.listenerCount('error') === 0) pool.on('error', () => {});

  let created: Promise<unknown> | undefined;

  async function query(sql: string, values: readonly unknown[]) {
    created ??= run(SCHEMA).catch((error) => {
      created = undefined;
      throw error;
    });
    await created;
    return await run(sql, [...values]);
  }

  /** A save in a transaction that the app has left open would never commit. Closing the connection rolls that transaction back. */
  async function connect() {
    for (;;) {
      const client = await pool.connect();
      if (client.getTransactionStatus() === 'I') return client;
      client.release(true);
    }
  }

  /** Closes the connection after an error, and if the database does not answer. Such a connection would wait for many minutes. */
  async function run(sql: string, values?: unknown[]) {
    const client = await connect();
    // The statement fails with the same error.
    const ignore = (): void => {};
    client.on('error', ignore);
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<never>((_, reject) => {
      const message = `PostgreSQL has not answered within ${ANSWER_MS / 1_000} s`;
      timer = setTimeout(() => reject(new Error(message)), ANSWER_MS);
    });
    let isBroken = true;
    try {
      const result = await Promise.race([client.query(sql, values), late]);
      // A BEGIN of the app may have been under way. Then this statement has not committed.
      if (client.getTransactionStatus() !== 'I')
        throw new Error('the app has released a client inside a transaction');
      isBroken = false;
      return result;
    } finally {
      clearTimeout(timer);
      client.off('error', ignore);
      client.release(isBroken);
    }
  }

  return {
    async open(key) {
      const token = new Token();
      // One statement writes the new token and reads the state, so no other process can save in between.
      const { rows } = await query(
        `INSERT INTO entities (key, token) VALUES ($1, $2)
         ON CONFLICT (key) DO UPDATE SET token = excluded.token RETURNING state`,
        [toText(key), token.first],
      );
      const [{ state }] = rows;
      return { token, state: state === null ? undefined : deserialize(state) };
    },
    async save(key, state, given, { shard, alarm }) {
      const token = given as Token;
      const { rowCount } = await query(
        `UPDATE entities SET state = $1, shard = $2, alarm = $3, token = $4
         WHERE key = $5 AND token >= $6 AND token < $4`,
        [serialize(state), shard, alarm, token.next(), toText(key), token.first],
      );
      if (rowCount === 0) throw new FencedError(key);
    },
    async remove(key, given) {
      const token = given as Token;
      const { rowCount } = await query('DELETE FROM entities WHERE key = $1 AND token >= $2 AND token < $3', [
        toText(key),
        token.first,
        token.next(),
      ]);
      if (rowCount === 0) throw new FencedError(key);
    },
    async due(shard, until) {
      const { rows } = await query('SELECT key FROM entities WHERE shard = $1 AND alarm < $2', [
        shard,
        until,
      ]);
      return rows.map(({ key }) => fromText(key));
    },
    async dueShards(until) {
      const { rows } = await query(
        `SELECT number FROM generate_series(0, 1023) number
         WHERE (SELECT min(alarm) FROM entities WHERE shard = number AND alarm IS NOT NULL) < $1`,
        [until],
      );
      return rows.map(({ number }) => number);
    },
    async keys(name) {
      const { rows } = await query(
        'SELECT key FROM entities WHERE starts_with(key, $1) AND state IS NOT NULL',
        [toText(`${name}/`)],
      );
      return rows.map(({ key }) => fromText(key).slice(name.length + 1));
    },
  };
}

/** Escapes a key as JSON does, because a text in PostgreSQL cannot contain the character U+0000. */
const toText = (key: string): string => JSON.stringify(key).slice(1, -1);
const fromText = (text: string): string => JSON.parse(`"${text}"`);
