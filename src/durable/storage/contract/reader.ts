/**
 * How `entity/operations/` looks into a built-in storage. Unlike `open`, a reader makes no token
 * invalid, and creates or migrates nothing.
 *
 * Tools list keys with `keyPages`, and read a key with `head`. If they need lists or rows that the head
 * lacks, they take a `snapshot`, and read counts and pages from it.
 */
import { recognise } from '../../../core/copies.ts';
import { LimitError, messageOf, OptionsError } from '../../../core/errors.ts';
import type { Appended, Head, Receipt, StoredEvent } from '../formats/appended.ts';
import type { Storage } from '../index.ts';
import type { RowPage, RowRange } from './rows.ts';
import type { TermIndex } from './term-index.ts';

/**
 * The value of one key cannot be read, though the storage works. Never throw it for a passing failure: a
 * search skips such a key, and `openFieldRecord` deletes such a record.
 */
export class DamagedError extends Error {
  /** Set if the command must not add `beamish states put --repair`: the message has it, or better advice. */
  declare namesRepair?: true;
  /** Set if the value only lacks room in the heap. It may be sound, so nothing may replace it unasked. */
  declare isTooLarge?: true;
}

const advising = (message: string, cause: unknown): DamagedError =>
  Object.assign(new DamagedError(message, { cause }), { namesRepair: true } as const);

/** Returns the error for a value that has not fit into the heap. */
export const ifTooLarge = (what: string, cause: unknown): DamagedError | undefined =>
  cause instanceof LimitError && cause.limit === 'max-old-space-size'
    ? Object.assign(advising(`${what} does not fit into the heap. Raise --max-old-space-size`, cause), {
        isTooLarge: true,
      } as const)
    : undefined;

export const damagedKey = (key: string, place: string, cause: unknown, part = 'the state'): DamagedError =>
  ifTooLarge(`${part} of ${key} in ${place}`, cause) ??
  advising(
    `${part} of ${key} in ${place} cannot be read: ${messageOf(cause)}. Restore a backup, replace the key with "beamish states put --repair", or remove it with "beamish states remove"`,
    cause,
  );

export const damagedRow = (key: string, place: string, cause: unknown): DamagedError =>
  ifTooLarge(`a row of ${key} in ${place}`, cause) ??
  new DamagedError(
    `a row of ${key} in ${place} cannot be read: ${messageOf(cause)}. Restore a backup, or set or delete that row`,
    { cause },
  );

/** The file, folder or schema of a storage does not exist yet. Its first write creates it. */
export class MissingStorageError extends OptionsError {
  constructor(message: string) {
    super('storage', message);
  }
}

// Another copy of the package may have made the storage.
recognise(DamagedError, 'DamagedError');
recognise(MissingStorageError, 'MissingStorageError');

/** If the events and receipts of a key have no more bytes, they come with its head. */
export const SMALL_LISTS_BYTES = 32_000;
/** A page of events or receipts ends with the entry that exceeds this. */
export const PAGE_BYTES = 500_000;
export const ENTRIES_PER_PAGE = 1_000;
export const KEYS_PER_PAGE = 5_000;

export interface KeyFilter {
  /** Undefined means all entities. */
  readonly entity: string | undefined;
  /** Whether removed keys count that still have idempotency keys. */
  readonly withAbsent: boolean;
  /**
   * Set if the keys of `Storage.keys` are enough, and may come twice. Then `files()` trusts its list of
   * removed keys, and need not open each file.
   */
  readonly asHost?: true;
  /** Called for stored data that is so damaged that its key is not known. */
  unknown(place: string, error: unknown): void;
}

export interface KeyHead {
  readonly value: unknown;
  /** If false, the `events` and `receipts` of the value are empty, whatever is stored. */
  readonly hasLists: boolean;
  /** Set if the storage had to fetch all bytes of the key, so that a snapshot needs no second read. */
  readonly snapshot?: () => Snapshot;
}

interface EventRange {
  /** A position in `feeds`. */
  readonly feed: number;
  /** Numbers of events. `to` is excluded. */
  readonly from: number;
  readonly to: number;
  readonly reverse: boolean;
  readonly limit: number;
}

/** The events of a key, and the receipts that had not expired at its last write. */
export interface ListReads {
  /** Returns the first events of the range. Only an empty page shows the end of the range. */
  events(range: EventRange): Promise<readonly StoredEvent[]>;
  countEvents(feed: number, from: number): Promise<number>;
  /** Yields pages in any order. */
  receipts(): AsyncIterable<readonly Receipt[]>;
  countReceipts(): Promise<number>;
}

/** One key at one commit, whatever is written meanwhile. */
export interface Snapshot {
  readonly value: unknown;
  /** Set if the value lacks its events and receipts. */
  readonly lists?: ListReads | undefined;
  rows(range: RowRange): Promise<RowPage>;
  /** @param table - its id */
  count(table: string): Promise<number>;
}

export interface Reader {
  /** Yields whole keys in any order, also of singletons and of unreadable values. A page may be empty. */
  keyPages(query: KeyFilter): AsyncIterable<readonly string[]>;
  /** Leaves out long lists, and the rows that are kept apart (`rows.ts`). */
  head(key: string): Promise<KeyHead>;
  /** Reads rows that are kept apart. @throws DamagedError also if the table has been dropped */
  rows?(key: string, range: RowRange): Promise<RowPage>;
  /** Set if `head` can leave something out. A snapshot holds a connection until the work has ended. */
  snapshot?<T>(key: string, work: (snapshot: Snapshot) => Promise<T>): Promise<T>;
  close?(): Promise<void>;
}

export type BackupCommands = Readonly<Record<'backup' | 'restore', string>>;

export interface Inspection {
  reader(): Reader;
  /** Deletes a value for which `open` fails, so that there is no token to remove it with. */
  discard?(key: string): Promise<void>;
  /** Set if the database has its own tools for backups. Returns shell commands without a password. */
  readonly backupCommands?: (path: string) => BackupCommands;
  /** Why tools cannot change this storage. */
  readonly whyReadOnly?: string;
  readonly index?: TermIndex | undefined;
}

export const withoutLists = (head: Head): Appended => ({ ...head, events: [], receipts: [] });

export const entityOf = (key: string): string => (key.includes('/') ? key.slice(0, key.indexOf('/')) : key);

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
