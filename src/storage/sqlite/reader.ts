/** Reads the database of `sqlite()` on a connection of its own, which cannot write. */
import { type Head, isAppended } from '../appended.ts';
import {
  DamagedError,
  KEYS_PER_PAGE,
  type KeyFilter,
  type KeyHead,
  listing,
  type Reader,
  withoutLists,
} from '../reader.ts';
import { missingTable, type RowPage, type RowRange } from '../rows.ts';
import { StateCodec } from '../state-codec.ts';
import { AppendedRows, type Database, IS_NOT_ABSENT, type Statement } from './appends.ts';
import { decoding, hasSmallLists, listReads, pause, type Select } from './list-reads.ts';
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
  readonly select: Select;
}

function selectIn(database: Database): Select {
  const prepared = new Map<string, Statement>();
  return (sql, ...values) => {
    if (!prepared.has(sql)) prepared.set(sql, database.prepare(sql));
    return prepared.get(sql)!.all(...values);
  };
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
      ? {
          database,
          lists: new AppendedRows(database, codec),
          tables: new TableRows(database),
          select: selectIn(database),
        }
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

  const headIn = ({ select, lists }: Opened, key: string, takesPages: boolean): KeyHead => {
    const text = toText(key);
    const [row] = select(`SELECT state FROM entities WHERE key = ? AND ${IS_SAVED}`, text);
    if (row === undefined) return { value: undefined, hasLists: true };
    if (!(row.state instanceof Uint8Array)) throw new Error(`the state of ${key} is not a BLOB`);
    const head = codec.decode(row.state);
    if (!isAppended(head)) return { value: head, hasLists: true };
    if (takesPages && !hasSmallLists(select, text, head))
      return { value: withoutLists(head), hasLists: false };
    return { value: { ...head, ...decoding(text, lists.read(text, head, true)) }, hasLists: true };
  };
  const pageIn = ({ tables }: Opened, key: string, wanted: RowRange): RowPage => {
    const range = tables.bounded(toText(key), wanted);
    return pageOf(codec, tables.read(toText(key), range), { key, file, limit: range.limit });
  };
  const missing = (key: string): never => {
    throw new DamagedError(missingTable(key, file));
  };

  /** Each page has its own transaction, so a slow caller does not let the log of the database grow. */
  async function* keyPages({ entity, withAbsent }: KeyFilter): AsyncGenerator<string[]> {
    const page = (condition: string, ...values: readonly string[]): string[] => {
      const sql = `SELECT key FROM entities WHERE ${condition} AND ${IS_SAVED} AND ${withAbsent ? 1 : IS_NOT_ABSENT}
        ORDER BY key LIMIT ${KEYS_PER_PAGE}`;
      return (reading(({ select }) => select(sql, ...values)) ?? []).map(({ key }) => key as string);
    };
    const name = entity && toText(entity);
    if (name !== undefined) yield page('key IN (?, ?)', name, `${name}/`).map(fromText);
    for (let after = name === undefined ? '' : `${name}/`; ; await pause()) {
      // "0" comes directly after "/".
      const texts =
        name === undefined ? page('key > ?', after) : page('key > ? AND key < ?', after, `${name}0`);
      yield texts.map(fromText);
      if (texts.length < KEYS_PER_PAGE) return;
      after = texts.at(-1)!;
    }
  }

  return {
    ...listing(keyPages),
    head: async (key) =>
      reading((opened) => headIn(opened, key, true)) ?? { value: undefined, hasLists: true },
    read: async (key) => reading((opened) => headIn(opened, key, false).value),
    rows: async (key, range) => reading((opened) => pageIn(opened, key, range)) ?? missing(key),
    snapshot: async (key, work, takesPages) => {
      const opened = explaining(begin) ?? missing(key);
      try {
        const { value, hasLists } = explaining(() => headIn(opened, key, takesPages === true));
        const select: Select = (...args) => explaining(() => opened.select(...args));
        return await work({
          value,
          lists: hasLists ? undefined : listReads(select, codec, toText(key), value as Head),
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
