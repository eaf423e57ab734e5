/** The methods of `Storage` that find keys by their alarm or their entity. */

import { shardsOf } from '../../../contract/shards.ts';
import type { Storage } from '../../../index.ts';
import type { Database } from '../connection/database.ts';
import { fromText, fullKeyOf, type KeyColumns, toText } from '../states/columns.ts';
import { withSignatures } from './order.ts';

/** Keys are listed in pages, so that the time limit of a statement does not limit their number. */
const PAGE = 5_000;

export function searchIn(database: Database): Required<Pick<Storage, 'due' | 'dueShards' | 'keys'>> {
  const { schema } = database;
  // An absent key has an alarm for the time when its receipts expire.
  const tables = [`${schema}.states`, `${schema}.absent`];
  const due = tables.map((table) => `SELECT entity, key FROM ${table} WHERE shard = $1 AND alarm < $2`);
  // One look into the index for each shard, however many alarms there are.
  const isDue = tables.map(
    (table) =>
      `(SELECT alarm FROM ${table} WHERE shard = n AND alarm IS NOT NULL ORDER BY alarm LIMIT 1) < $1`,
  );
  const dueShards = `SELECT n FROM generate_series(0, ${shardsOf(false) - 1}) n WHERE ${isDue.join(' OR ')}`;
  // The index `states_entity` has the ids in order only within one signature, so a page merges all of them.
  const page = `${withSignatures(schema)}
    SELECT key, encode(id, 'hex') AS last FROM signatures s, LATERAL (
      SELECT key, id FROM ${schema}.states WHERE entity = $1 AND signature = s.signature AND id > $2
      ORDER BY id LIMIT ${PAGE}) page
    ORDER BY id LIMIT ${PAGE}`;
  return {
    due: async (shard, until) =>
      (await database.query<KeyColumns>(due.join(' UNION ALL '), [shard, until])).map(fullKeyOf),
    dueShards: async (until) => (await database.query<{ n: number }>(dueShards, [until])).map(({ n }) => n),
    keys: async (name) => {
      const keys: string[] = [];
      for (let after = ''; ;) {
        const values = [toText(name), Buffer.from(after, 'hex')];
        const rows = await database.byIndex<{ key: string | null; last: string }>(page, values);
        for (const { key } of rows) if (key !== null) keys.push(fromText(key));
        if (rows.length < PAGE) return keys;
        after = rows.at(-1)!.last;
      }
    },
  };
}
