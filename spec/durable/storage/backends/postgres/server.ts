/** One server for the tests of a file. Each test gets schemas of its own. */
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest';
import {
  type PostgresOptions,
  type PostgresPool,
  postgres,
} from '../../../../../src/durable/storage/backends/postgres/index.ts';
import type { AppendingStorage } from '../../../../../src/durable/storage/contract/appending.ts';
import type { NodeOptions } from '../../../../../src/index.ts';
import { freePort } from '../../../../support/ports.ts';
import {
  type PgBouncer,
  PostgresServer,
  type ServerOptions,
  startPgBouncer,
} from '../../../../support/postgres.ts';

export const DETAILS = { shard: 0, alarm: undefined };

let schemas = 0;
export const newSchema = (): string => `test${++schemas}`;

/** Call it in `describe`. The fields are set when its tests run. */
export function useServer(options?: ServerOptions): { server: PostgresServer; bouncer: PgBouncer } {
  const running = {} as ReturnType<typeof useServer>;
  beforeAll(async () => {
    running.server = await PostgresServer.create(options);
    running.bouncer = await startPgBouncer(running.server);
  });
  afterAll(async () => {
    await running.bouncer?.close();
    await running.server?.close();
  });
  return running;
}

/** It is closed at the end of the test. Its time limits are long, because the machine may be busy. */
export function storageAt(database: string | PostgresPool, options: PostgresOptions): AppendingStorage {
  const storage = postgres(database, { timeout: 60_000, connectTimeout: 60_000, ...options });
  onTestFinished(() => storage.close!());
  return storage;
}

/** Returns the options of a node that finds others only through `db`, because it has its own port mapper. */
export async function foundThrough(db: ReturnType<typeof postgres>): Promise<NodeOptions> {
  return { storage: db, discovery: db.discovery(), epmd: { port: await freePort() } };
}

/** Saves a state for each key, and returns a function that saves another one with the same token. */
export async function fill(
  storage: AppendingStorage,
  keys: readonly string[],
  state: unknown = 'old',
): Promise<(key: string, state: unknown, via?: AppendingStorage) => Promise<void>> {
  const tokens = new Map<string, unknown>();
  const save = (key: string, next: unknown, via = storage) => via.save(key, next, tokens.get(key), DETAILS);
  await Promise.all(keys.map(async (key) => tokens.set(key, (await storage.open(key)).token)));
  await Promise.all(keys.map((key) => save(key, state)));
  return save;
}

/** Returns a storage with a short time limit, which has a connection. */
export async function impatientAt(url: string, options: PostgresOptions): Promise<AppendingStorage> {
  const storage = storageAt(url, { timeout: 400, ...options });
  await expect.poll(() => storage.keys('none')).toEqual([]);
  return storage;
}

export const roomKeys = (count: number): string[] => Array.from({ length: count }, (_, at) => `room/${at}`);

/** Runs SQL in a transaction that stays open. The returned function commits it. */
export async function holding(server: PostgresServer, sql: string): Promise<() => Promise<unknown>> {
  const session = await server.session();
  onTestFinished(() => session.end());
  await session.query(`BEGIN; ${sql}`);
  return () => session.query('COMMIT');
}

export async function waitingForLocks(server: PostgresServer): Promise<number> {
  return (await server.query("SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock'")).length;
}

/** Returns the message of each rejection, by key. */
export async function failuresOf(
  keys: readonly string[],
  call: (key: string) => Promise<unknown>,
): Promise<Record<string, string>> {
  const failures: Record<string, string> = {};
  await Promise.all(keys.map((key) => call(key).catch((error) => (failures[key] = error.message))));
  return failures;
}

export const containing = (text: string): string => expect.stringContaining(text);
