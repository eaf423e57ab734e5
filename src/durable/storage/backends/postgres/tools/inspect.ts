/**
 * Reads states, and deletes rows that cannot be read. A reader changes no token, and takes the schema in the
 * version that it finds: it uses `look` and snapshots, because `query` would migrate the schema.
 */

import { OptionsError } from '../../../../../core/errors.ts';
import {
  DamagedError,
  type Inspection,
  KEYS_PER_PAGE,
  type KeyFilter,
  MissingStorageError,
  type Reader,
} from '../../../contract/reader.ts';
import { missingTable, type RowPage, type RowRange } from '../../../contract/rows.ts';
import type { Database, Query, Snapshots } from '../connection/database.ts';
import { Failure, isOfRowSecurity, NOT_PERMITTED } from '../connection/failure.ts';
import { hasVersion, VERSION } from '../schema/schema.ts';
import { termIndexIn } from '../search/terms.ts';
import { fullKeyOf, idOf, type KeyColumns, toText } from '../states/columns.ts';
import type { StoredHead } from '../states/inline.ts';
import { Reads } from '../states/reads.ts';
import type { FoundRows } from '../states/row-reads.ts';
import type { States } from '../states/states.ts';
import { ValueCodec } from '../states/value-codec.ts';
import { COUNTED, listReads } from './list-reads.ts';

const bytesOf = (key: string): Buffer => Buffer.from(idOf(key), 'base64');

export function inspectionIn(database: Database, states: () => States): Inspection {
  const { schema } = database;
  const codec = new ValueCodec(database.place);

  /** The usual advice would let a reader change all states. */
  const adviseGrants = (error: unknown): never => {
    if (!(error instanceof Failure) || error.code !== NOT_PERMITTED || isOfRowSecurity(error)) throw error;
    const advice = `To read states, this role needs: GRANT USAGE ON SCHEMA ${schema} TO NAME; GRANT SELECT ON ALL TABLES IN SCHEMA ${schema} TO NAME. To change them too, it needs the SQL that "npx beamish schema --role NAME" prints`;
    throw new Failure(database.place, error.cause, error.code, advice);
  };
  const look = <R = Record<string, unknown>>(sql: string, values?: readonly unknown[]): Promise<R[]> =>
    database.look<R>(sql, values).catch(adviseGrants);

  const checkSchema = async (): Promise<void> => {
    if (database.isMigrated) return;
    const [row] = await look(`SELECT ${hasVersion(database.schemaName)} AS found`);
    if (row!.found !== true)
      throw new MissingStorageError(`there is no ${database.place}. Check the URL and the schema`);
    const [newer] = await look(
      `SELECT version FROM ${schema}.beamish_version WHERE compatible_with > ${VERSION}`,
    );
    if (newer !== undefined)
      throw new OptionsError(
        'storage',
        `postgres() cannot use ${database.place}: it has version ${newer.version}, and this release of Beamish knows version ${VERSION}. Update Beamish`,
      );
  };

  async function* keyPages({ entity, withAbsent }: KeyFilter): AsyncGenerator<string[]> {
    const pages = ['states', ...(withAbsent ? ['absent'] : [])].map(
      (table) => `(SELECT id, entity, key FROM ${schema}.${table}
        WHERE id > $1 AND bytes IS NOT NULL AND ($2::text IS NULL OR entity = $2) ORDER BY id LIMIT ${KEYS_PER_PAGE})`,
    );
    const sql = `SELECT entity, key, encode(id, 'hex') AS last FROM (${pages.join(' UNION ALL ')}) k
      ORDER BY id LIMIT ${KEYS_PER_PAGE}`;
    for (let after = ''; ;) {
      const values = [Buffer.from(after, 'hex'), entity && toText(entity)];
      const rows = await look<KeyColumns & { last: string }>(sql, values);
      yield rows.map(fullKeyOf);
      if (rows.length < KEYS_PER_PAGE) return;
      after = rows.at(-1)!.last;
    }
  }

  const rows = async (query: Query, key: string, range: RowRange): Promise<RowPage> => {
    const bounds = [range.from, range.to].map((bound) => Buffer.from(bound, 'hex'));
    const values = [bytesOf(key), range.table, ...bounds, range.reverse, range.limit];
    const [found] = await query<FoundRows>(
      `SELECT * FROM ${schema}.read_rows($1, $2, $3, $4, $5, $6)`,
      values,
    );
    return codec.pageIn(key, found!);
  };

  const count = async (query: Query, key: string, table: string): Promise<number> => {
    const sql = `SELECT page.* FROM ${schema}.entity_tables t, LATERAL (
        SELECT count(*) AS count, max(encode(key, 'hex') COLLATE "C") AS last FROM (
          SELECT key FROM ${schema}.entity_rows WHERE number = t.number AND key > $3 ORDER BY key LIMIT ${COUNTED}) r
      ) page WHERE id = $1 AND table_id = $2`;
    let total = 0;
    for (let after = ''; ;) {
      const values = [bytesOf(key), table, Buffer.from(after, 'hex')];
      const [page] = await query<{ count: number; last: string }>(sql, values);
      if (page === undefined) throw new DamagedError(missingTable(key, database.place));
      total += page.count;
      after = page.last;
      if (page.count < COUNTED) return total;
    }
  };

  // A host makes a reader for each read of a key. So it must be cheap, and `close` must leave the pool open.
  const reader = (): Reader => {
    const free: Snapshots[] = [];
    let check: Promise<void> | undefined;
    /** Checks once for all keys. A failure is not kept, because the target of a copy is created later. */
    const checked = (): Promise<void> => {
      check ??= checkSchema().catch((error: unknown) => {
        check = undefined;
        throw error;
      });
      return check;
    };
    return {
      async *keyPages(query) {
        await checked();
        yield* keyPages(query);
      },
      head: async (key) => {
        await checked();
        const { value, hasLists } = await states().head(key);
        return { value, hasLists };
      },
      rows: (key, range) => rows((sql, values) => database.look(sql, values), key, range),
      snapshot: (key, work) => {
        const connection = free.pop() ?? database.snapshots();
        const done = connection.run(async (query) => {
          const reads = new Reads(database, query);
          const { head, value, hasLists } = await states().head(key, reads);
          return await work({
            value,
            lists: hasLists ? undefined : listReads(database, query, key, head as StoredHead),
            rows: (range) => rows(query, key, range),
            count: (table) => count(query, key, table),
          });
        });
        return done.finally(() => free.push(connection));
      },
      close: async () => void (await Promise.all(free.splice(0).map((one) => one.close()))),
    };
  };

  return {
    index: termIndexIn(database),
    reader,
    // Triggers delete the events and receipts.
    discard: async (key) => {
      const sql = `WITH s AS (DELETE FROM ${schema}.states WHERE id = $1) DELETE FROM ${schema}.absent WHERE id = $1`;
      await database.query(sql, [bytesOf(key)]);
    },
  };
}
