/**
 * How `../entity/operations/` looks into a built-in storage. Unlike `open`, a reader makes no token
 * invalid, and creates nothing.
 */
import { recognise } from '../copies.ts';
import { OptionsError } from '../errors.ts';
import type { Storage } from './index.ts';
import type { RowPage, RowRange } from './rows.ts';
import type { TermIndex } from './term-index.ts';

/** The value of one key cannot be read, though the storage works. */
export class DamagedError extends Error {}

/** The file, folder or schema of a storage does not exist yet. Its first write creates it. */
export class MissingStorageError extends OptionsError {
  constructor(message: string) {
    super('storage', message);
  }
}

// Another copy of the package may have made the storage.
recognise(DamagedError, 'DamagedError');
recognise(MissingStorageError, 'MissingStorageError');

export interface KeyFilter {
  /** Undefined means all entities. */
  readonly entity: string | undefined;
  /** Whether removed keys count that still have idempotency keys. */
  readonly withAbsent: boolean;
  /** Called for stored data that is so damaged that its key is not known. */
  unknown(place: string, error: unknown): void;
}

/** One key at one commit, whatever is written meanwhile. */
export interface Snapshot {
  /** As from `Reader.read`. */
  readonly value: unknown;
  rows(range: RowRange): Promise<RowPage>;
  /** @param table - its id */
  count(table: string): Promise<number>;
}

export interface Reader {
  /** Returns whole keys in any order, also those of singletons and of values that cannot be read. */
  keys(query: KeyFilter): Promise<readonly string[]>;
  /** Returns the whole value, as `open` does, but without the rows that are kept apart (`rows.ts`). */
  read(key: string): Promise<unknown>;
  /** Reads rows that are kept apart. @throws DamagedError also if the table has been dropped */
  rows?(key: string, range: RowRange): Promise<RowPage>;
  /** Set together with `rows`. A snapshot takes a connection of a database until the work has ended. */
  snapshot?<T>(key: string, work: (snapshot: Snapshot) => Promise<T>): Promise<T>;
  close?(): Promise<void>;
}

export interface Inspection {
  reader(): Reader;
  /** Deletes a value for which `open` fails, so that there is no token to remove it with. */
  discard?(key: string): Promise<void>;
  /** Why tools cannot change this storage. */
  readonly whyReadOnly?: string;
  readonly index?: TermIndex | undefined;
}

export const entityOf = (key: string): string => key.split('/', 1)[0]!;

export const isOf = (entity: string | undefined, key: string): boolean =>
  entity === undefined || entityOf(key) === entity;

/** Returns the keys that have an alarm. Absent keys are among them: they wake up when they can be deleted. */
export async function keysWithAlarms(
  storage: Pick<Storage, 'due' | 'dueShards'>,
  shards: number,
): Promise<string[]> {
  const until = Number.MAX_SAFE_INTEGER;
  const found: (readonly string[])[] = [];
  for (const shard of (await storage.dueShards?.(until)) ?? Array(shards).keys())
    found.push(await storage.due(shard, until));
  return found.flat();
}
