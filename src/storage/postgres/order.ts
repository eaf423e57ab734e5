/** The queries of the indexes in `version-6.ts`. */
import type { Listed, TermIndex } from '../term-index.ts';
import { toText } from './columns.ts';
import type { Database } from './database.ts';
import { isValidIndex } from './schema.ts';
import { stemOfKey, stemOfPlace } from './version-6.ts';

export interface KeyRow {
  /** Null for a singleton. */
  readonly key: string | null;
  readonly size: number;
}

/**
 * The table `signatures` has those of the entity `$1`, and a NULL. It takes one look into the index for each.
 */
export const withSignatures = (schema: string): string => `WITH RECURSIVE signatures (signature) AS (
  SELECT min(signature) FROM ${schema}.states WHERE entity = $1
  UNION ALL
  SELECT (SELECT min(signature) FROM ${schema}.states WHERE entity = $1 AND signature > s.signature)
  FROM signatures s WHERE signature IS NOT NULL)`;

const KEY_ROW = 'key, length(bytes) AS size';

/** The values are the entity, the bounds, the limit, the trusted signatures, and the limit for the others. */
const rangeSql = (schema: string, order: string): string => `${withSignatures(schema)}
  SELECT encode(place, 'hex') AS place, r.* FROM (
    SELECT * FROM (
      SELECT stem || rest AS place, id FROM ${schema}.index_places
      WHERE stem BETWEEN ${stemOfPlace('$2::bytea')} AND ${stemOfPlace('$3::bytea')}
        AND stem || rest >= $2 AND stem || rest < $3
      ORDER BY stem ${order} FETCH FIRST $4 ROWS WITH TIES) stems
    ORDER BY place ${order} LIMIT $4) p
  LEFT JOIN LATERAL (SELECT ${KEY_ROW} FROM ${schema}.states WHERE id = p.id LIMIT 1) r ON true
  UNION ALL
  SELECT NULL, r.* FROM (SELECT * FROM signatures WHERE signature <> ALL ($5::text[])) s, LATERAL (
    SELECT ${KEY_ROW} FROM ${schema}.states WHERE entity = $1 AND signature = s.signature ORDER BY id LIMIT $6) r`;

/** The values are the entity, the limit, and perhaps the last key. "0" comes directly after "/". */
function keysSql(schema: string, reverse: boolean, hasAfter: boolean): string {
  const [stem, last] = [stemOfKey('entity', 'key'), stemOfKey('$1::text', '$3::text COLLATE "C"')];
  const rows = `SELECT ${KEY_ROW} FROM ${schema}.states WHERE ${stem}`;
  const low = hasAfter && !reverse ? `> ${last}` : ">= $1::text || '/'";
  const high = hasAfter && reverse ? last : "$1::text || '0'";
  const page = `${rows} ${low} AND ${stem} < ${high}
    ORDER BY ${stem} ${reverse ? 'DESC' : ''} FETCH FIRST $2 ROWS WITH TIES`;
  return hasAfter ? `${rows} = ${last} UNION ALL (${page})` : page;
}

export function orderIn(
  database: Database,
  listed: (entity: string, row: KeyRow) => Listed,
): Pick<TermIndex, 'range' | 'keys'> {
  const { schema } = database;
  let hasKeyIndex = false;
  return {
    range: async ({ entity, from, to, reverse, limit, trusted, maxUntrusted }) => {
      const bounds = [from, to].map((bound) => Buffer.from(bound, 'hex'));
      const values = [toText(entity), ...bounds, limit, trusted, maxUntrusted];
      const sql = rangeSql(schema, reverse ? 'DESC' : '');
      const rows = await database.byIndex<KeyRow & { readonly place: string | null }>(sql, values);
      return {
        placed: rows
          .flatMap((row) => (row.place === null ? [] : { ...listed(entity, row), place: row.place }))
          .sort((one, other) => (one.place < other.place === reverse ? 1 : -1)),
        untrusted: rows.flatMap((row) => (row.place === null ? listed(entity, row) : [])),
      };
    },
    keys: async (entity, { after, limit, reverse }) => {
      const isBuilt = `SELECT 1 WHERE ${isValidIndex(database.schemaName, 'states_order')}`;
      hasKeyIndex ||= (await database.query(isBuilt)).length > 0;
      if (!hasKeyIndex) return undefined;
      const values = [toText(entity), limit, ...(after === undefined ? [] : [toText(after)])];
      const rows = await database.byIndex<KeyRow>(keysSql(schema, reverse, after !== undefined), values);
      return rows.map((row) => listed(entity, row));
    },
  };
}
