/** Reads states without changing a token or creating the schema, and deletes rows that cannot be read. */

import {
  DamagedError,
  type Inspection,
  type KeyFilter,
  MissingStorageError,
  type Reader,
} from '../reader.ts';
import { missingTable, type RowPage, type RowRange } from '../rows.ts';
import { fullKeyOf, idOf, type KeyColumns, toText } from './columns.ts';
import type { Database, Query, Snapshots } from './database.ts';
import { Reads } from './reads.ts';
import type { FoundRows } from './row-reads.ts';
import { hasVersion } from './schema.ts';
import type { States } from './states.ts';
import { termIndexIn } from './terms.ts';

/** Keys are listed in pages, so that the time limit of a statement does not limit their number. */
const PAGE = 5_000;
/** Rows are counted in pages too. */
const COUNTED = 20_000;

const bytesOf = (key: string): Buffer => Buffer.from(idOf(key), 'base64');

export function inspectionIn(database: Database, states: () => States): Inspection {
  const { schema } = database;

  const checkSchema = async (): Promise<void> => {
    if (database.isPrepared) return;
    const [row] = await database.look(`SELECT ${hasVersion(database.schemaName)} AS found`);
    if (row!.found !== true)
      throw new MissingStorageError(`there is no ${database.place}. Check the URL and the schema`);
  };

  const keys = async ({ entity, withAbsent }: KeyFilter): Promise<string[]> => {
    await checkSchema();
    const pages = ['states', ...(withAbsent ? ['absent'] : [])].map(
      (table) => `(SELECT id, entity, key FROM ${schema}.${table}
        WHERE id > $1 AND bytes IS NOT NULL AND ($2::text IS NULL OR entity = $2) ORDER BY id LIMIT ${PAGE})`,
    );
    const sql = `SELECT entity, key, encode(id, 'hex') AS last FROM (${pages.join(' UNION ALL ')}) k
      ORDER BY id LIMIT ${PAGE}`;
    const found: string[] = [];
    for (let after = ''; ; ) {
      const values = [Buffer.from(after, 'hex'), entity && toText(entity)];
      const rows = await database.query<KeyColumns & { last: string }>(sql, values);
      found.push(...rows.map(fullKeyOf));
      if (rows.length < PAGE) return found;
      after = rows.at(-1)!.last;
    }
  };

  const read = async (key: string): Promise<unknown> => {
    await checkSchema();
    return await states().read(key);
  };

  const rows = async (query: Query, key: string, range: RowRange): Promise<RowPage> => {
    const bounds = [range.from, range.to].map((bound) => Buffer.from(bound, 'hex'));
    const values = [bytesOf(key), range.table, ...bounds, range.reverse, range.limit];
    const [found] = await query<FoundRows>(
      `SELECT * FROM ${schema}.read_rows($1, $2, $3, $4, $5, $6)`,
      values,
    );
    return states().pageIn(key, found!);
  };

  const count = async (query: Query, key: string, table: string): Promise<number> => {
    const sql = `SELECT page.* FROM ${schema}.entity_tables t, LATERAL (
        SELECT count(*) AS count, max(encode(key, 'hex') COLLATE "C") AS last FROM (
          SELECT key FROM ${schema}.entity_rows WHERE number = t.number AND key > $3 ORDER BY key LIMIT ${COUNTED}) r
      ) page WHERE id = $1 AND table_id = $2`;
    for (let [total, after] = [0, '']; ; ) {
      const values = [bytesOf(key), table, Buffer.from(after, 'hex')];
      const [page] = await query<{ count: number; last: string }>(sql, values);
      if (page === undefined) throw new DamagedError(missingTable(key, database.place));
      [total, after] = [total + page.count, page.last];
      if (page.count < COUNTED) return total;
    }
  };

  const reader = (): Reader => {
    const free: Snapshots[] = [];
    return {
      keys,
      read,
      rows: (key, range) => rows((sql, values) => database.query(sql, values), key, range),
      snapshot: (key, work) => {
        const connection = free.pop() ?? database.snapshots();
        const done = connection.run(async (query) =>
          work({
            value: await states().read(key, new Reads(database, query)),
            rows: (range) => rows(query, key, range),
            count: (table) => count(query, key, table),
          }),
        );
        return done.finally(() => free.push(connection));
      },
      close: async () => void (await Promise.all(free.splice(0).map((one) => one.close()))),
    };
  };

  return {
    index: termIndexIn(database, states),
    reader,
    // Triggers delete the events and receipts.
    discard: async (key) => {
      const sql = `WITH s AS (DELETE FROM ${schema}.states WHERE id = $1) DELETE FROM ${schema}.absent WHERE id = $1`;
      await database.query(sql, [bytesOf(key)]);
    },
  };
}
