/** Reads the database of `sqlite()` on a connection of its own, which cannot write. */
import { isAppended } from '../appended.ts';
import { DamagedError, type Reader } from '../reader.ts';
import { missingTable, type RowPage, type RowRange } from '../rows.ts';
import { StateCodec } from '../state-codec.ts';
import { AppendedRows, type Database, IS_NOT_ABSENT } from './appends.ts';
import { pageOf, TableRows } from './rows.ts';

export interface SqliteFile {
  readonly file: string;
  /** Opens the database without creating it. Undefined if it has no table of states yet. */
  connect(): Database | undefined;
  explained(error: unknown): unknown;
}

/** Only a save gives a row a shard. */
const IS_SAVED = '(state IS NOT NULL OR shard IS NOT NULL)';

/** Returns a key as JSON writes it, without the quotes. SQLite cannot keep 0 or half of a surrogate pair. */
export function toText(key: string): string {
  return JSON.stringify(key).slice(1, -1);
}

export function fromText(text: unknown): string {
  return JSON.parse(`"${text}"`) as string;
}

interface Opened {
  readonly database: Database;
  readonly lists: AppendedRows;
  readonly tables: TableRows;
}

export function sqliteReader({ file, connect, explained }: SqliteFile): Reader {
  const codec = new StateCodec();
  /** The connections that have no transaction. */
  const free: Opened[] = [];

  const explaining = <T>(work: () => T): T => {
    try {
      return work();
    } catch (error) {
      throw error instanceof DamagedError ? error : explained(error);
    }
  };
  const begin = (): Opened | undefined => {
    const database = free.length > 0 ? undefined : connect();
    const opened = database
      ? { database, lists: new AppendedRows(database, codec), tables: new TableRows(database) }
      : free.pop();
    opened?.database.exec('BEGIN');
    return opened;
  };
  const end = (opened: Opened): void => {
    free.push(opened);
    if (opened.database.isTransaction !== false) opened.database.exec('ROLLBACK');
  };
  /** One transaction, so that a head and its rows belong to the same save. */
  const reading = <T>(work: (opened: Opened) => T): T | undefined =>
    explaining(() => {
      const opened = begin();
      try {
        return opened && work(opened);
      } finally {
        if (opened !== undefined) end(opened);
      }
    });

  const valueIn = ({ database, lists }: Opened, key: string): unknown => {
    const text = toText(key);
    const row = database.prepare(`SELECT state FROM entities WHERE key = ? AND ${IS_SAVED}`).get(text);
    if (row === undefined) return undefined;
    if (!(row.state instanceof Uint8Array)) throw new Error(`the state of ${key} is not a BLOB`);
    const head = codec.decode(row.state);
    return isAppended(head) ? { ...head, ...lists.read(text, head, true)() } : head;
  };
  const pageIn = ({ tables }: Opened, key: string, wanted: RowRange): RowPage => {
    const range = tables.bounded(toText(key), wanted);
    return pageOf(codec, tables.read(toText(key), range), { key, file, limit: range.limit });
  };
  const missing = (key: string): never => {
    throw new DamagedError(missingTable(key, file));
  };

  return {
    keys: async ({ entity, withAbsent }) => {
      const conditions = [IS_SAVED, ...(withAbsent ? [] : [IS_NOT_ABSENT])];
      if (entity !== undefined) conditions.push(`(key = ? OR (key >= ? || '/' AND key < ? || '0'))`);
      const values = entity === undefined ? [] : Array(3).fill(toText(entity));
      const sql = `SELECT key FROM entities WHERE ${conditions.join(' AND ')}`;
      return (reading(({ database }) => database.prepare(sql).all(...values)) ?? []).map(({ key }) =>
        fromText(key),
      );
    },
    read: async (key) => reading((opened) => valueIn(opened, key)),
    rows: async (key, range) => reading((opened) => pageIn(opened, key, range)) ?? missing(key),
    snapshot: async (key, work) => {
      const opened = explaining(begin) ?? missing(key);
      try {
        return await work({
          value: explaining(() => valueIn(opened, key)),
          rows: async (range) => explaining(() => pageIn(opened, key, range)),
          count: async (table) => explaining(() => opened.tables.count(toText(key), table)) ?? missing(key),
        });
      } finally {
        end(opened);
      }
    },
    close: async () => {
      for (const { database } of free.splice(0)) database.close();
    },
  };
}
