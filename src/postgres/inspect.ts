/** Reads states without changing a token or creating the schema, and deletes rows that cannot be read. */
import type { Inspection, KeyQuery } from '../entity/storage/reader.ts';
import { OptionsError } from '../errors.ts';
import { type Answer, Batcher, type Request } from './batcher.ts';
import { fullKeyOf, idOf, type KeyColumns, toText } from './columns.ts';
import type { Database } from './database.ts';
import { hasVersion } from './schema.ts';
import { binaryArray } from './statement.ts';
import type { States, Stored } from './states.ts';

/** Keys are listed in pages, so that the time limit of a statement does not limit their number. */
const PAGE = 5_000;

const bytesOf = (id: string): Buffer => Buffer.from(id, 'base64');

export function inspectionIn(database: Database, states: States): Inspection {
  const { schema } = database;
  const inBase64 = "encode(bytes, 'base64')";
  const reads = new Batcher<Request, Answer & Stored>(database, {
    sql: `SELECT n,
        coalesce((SELECT ${inBase64} FROM ${schema}.states WHERE id = k.id),
          (SELECT ${inBase64} FROM ${schema}.absent WHERE id = k.id)) AS head,
        (SELECT json_agg(${inBase64}) FROM ${schema}.events WHERE id = k.id) AS event_list,
        (SELECT json_agg(${inBase64}) FROM ${schema}.receipts WHERE id = k.id) AS receipt_list
      FROM unnest($1::bytea[]) WITH ORDINALITY k (id, n)`,
    values: (requests) => [
      binaryArray(
        'bytea',
        requests.map(({ subject }) => bytesOf(subject)),
      ),
    ],
  });

  const checkSchema = async (): Promise<void> => {
    if (database.isPrepared) return;
    const [row] = await database.look(`SELECT ${hasVersion(database.schemaName)} AS found`);
    if (row!.found !== true)
      throw new OptionsError('storage', `there is no ${database.place}. Check the URL and the schema`);
  };

  const keys = async ({ entity, withAbsent }: KeyQuery): Promise<string[]> => {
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
    return states.valueIn(key, (await reads.add({ subject: idOf(key) }))!);
  };

  return {
    reader: () => ({ keys, read }),
    // Triggers delete the events and receipts.
    discard: async (key) => {
      const sql = `WITH s AS (DELETE FROM ${schema}.states WHERE id = $1) DELETE FROM ${schema}.absent WHERE id = $1`;
      await database.query(sql, [bytesOf(idOf(key))]);
    },
  };
}
