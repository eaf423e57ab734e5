/**
 * Reads the table of the storage that users have copied from `examples/`, for `beamish states --table`. Its
 * keys are JSON strings without the quotes, and its states have the format of `v8.serialize`.
 */
import { deserialize } from 'node:v8';
import { OptionsError } from '../../../../../core/errors.ts';
import { onlyReadable } from '../../../contract/abilities.ts';
import { isOf, type Reader } from '../../../contract/reader.ts';
import type { Storage } from '../../../index.ts';
import { fromText, toText } from '../../sqlite/key-text.ts';
import { Database } from '../connection/database.ts';
import { Failure } from '../connection/failure.ts';
import { checkName, quoted } from '../schema/names.ts';

const PAGE = 5_000;
/** A hundred reads share ten connections, and each may be large. */
const WAIT_MS = 30_000;

/** @param name - of the table, perhaps after its schema and a dot */
export function exampleTable(url: string, name: string): Storage {
  const table = name
    .split('.')
    .map((part) => quoted(checkName('table', part)))
    .join('.');
  // The table is found by the URL's `search_path`, and no schema of ours is used.
  const database = new Database(url, { schema: 'beamish', timeout: WAIT_MS, connectTimeout: WAIT_MS });
  const place = database.place.replace(/^schema \w+/, () => `table ${name}`);
  // Use only `look`: `query` would create our schema in the user's database.
  const look = <R>(sql: string, ...values: readonly unknown[]): Promise<R[]> =>
    database.look<R>(sql, values).catch((error: unknown) => {
      // No such table, or no such column.
      if (!(error instanceof Failure && /^42(P01|703)/.test(error.code ?? ''))) throw error;
      throw new OptionsError('table', `there is no ${place} with the columns key and state`);
    });

  const reader: Reader = {
    async *keyPages({ entity }) {
      const sql = `SELECT key FROM ${table} WHERE key > $1 AND state IS NOT NULL ORDER BY key LIMIT ${PAGE}`;
      for (let after = ''; ;) {
        const rows = await look<{ key: string }>(sql, after);
        yield rows.map(({ key }) => fromText(key)).filter((key) => isOf(entity, key));
        if (rows.length < PAGE) return;
        after = rows.at(-1)!.key;
      }
    },
    head: async (key) => {
      const sql = `SELECT encode(state, 'base64') AS state FROM ${table} WHERE key = $1 AND state IS NOT NULL`;
      const [row] = await look<{ state: string }>(sql, toText(key));
      return { value: row && deserialize(Buffer.from(row.state, 'base64')), hasLists: true };
    },
    close: () => database.close(),
  };
  return onlyReadable(place, `${place} can only be read`, () => reader);
}
