/** What PostgreSQL's catalog says about a schema. */
import type { PostgresServer } from '../../../../support/postgres.ts';

const PARTS = `
  WITH relations AS (SELECT * FROM pg_class WHERE relnamespace = $1::regnamespace)
  SELECT 'relation ' || relname AS name,
    concat_ws(' ', relkind, relpersistence, reloptions, relowner::regrole, relacl) AS definition
  FROM relations
  UNION ALL
  SELECT concat('column ', relname, '.', attname), concat_ws(' ', attnum, format_type(atttypid, atttypmod),
    attcollation::regcollation, attnotnull, attidentity, pg_get_expr(adbin, adrelid), col_description(r.oid, attnum))
  FROM relations r JOIN pg_attribute ON attrelid = r.oid LEFT JOIN pg_attrdef ON (adrelid, adnum) = (r.oid, attnum)
  WHERE relkind = 'r' AND attnum > 0 AND NOT attisdropped
  UNION ALL
  SELECT 'index ' || relname, concat_ws(' ', pg_get_indexdef(r.oid), indisvalid)
  FROM relations r JOIN pg_index ON indexrelid = r.oid
  UNION ALL
  SELECT concat('constraint ', relname, '.', conname), pg_get_constraintdef(c.oid)
  FROM relations r JOIN pg_constraint c ON conrelid = r.oid
  UNION ALL
  SELECT concat('trigger ', relname, '.', tgname), concat_ws(' ', pg_get_triggerdef(t.oid, true), tgenabled)
  FROM relations r JOIN pg_trigger t ON tgrelid = r.oid WHERE NOT tgisinternal
  UNION ALL
  SELECT 'function ' || oid::regprocedure, concat_ws(' ', pg_get_functiondef(oid), proowner::regrole, proacl)
  FROM pg_proc WHERE pronamespace = $1::regnamespace`;

/**
 * Returns the definition of each part by its name. Both omit the schema's name, so schemas can be compared.
 */
export async function catalogOf(server: PostgresServer, schema: string): Promise<Record<string, string>> {
  const unnamed = (text: unknown) => String(text).replaceAll(schema, 'SCHEMA');
  const parts = await server.query(PARTS, [schema]);
  return Object.fromEntries(parts.map(({ name, definition }) => [unnamed(name), unnamed(definition)]));
}
