/**
 * Version 5 of the schema: the rows of format 5 (`../rows.ts`). Databases have it, so a change needs a new
 * version in `schema.ts`.
 *
 * `entity_tables` gives each table of a key a short number. A dropped table has no `id` there, and the sweep
 * deletes it. The removal of a key drops its tables, also by hand or by an earlier release.
 */

/** The role of a running node removes keys, which now touches the new tables. */
export function grantsOn(schema: string, names: readonly string[]): string {
  const inText = schema.replaceAll("'", "''");
  return `
DECLARE
  g record;
BEGIN
  FOR g IN SELECT * FROM pg_class, aclexplode(relacl) WHERE oid = '${inText}.events'::regclass LOOP
    EXECUTE 'GRANT ' || g.privilege_type || ' ON ${names.map((name) => `${inText}.${name}`).join(', ')} TO '
      || CASE g.grantee WHEN 0 THEN 'PUBLIC' ELSE g.grantee::regrole::text END;
  END LOOP;
END;`;
}

export const version5 = (schema: string): string => `
CREATE TABLE ${schema}.entity_tables (
  number bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  id bytea,
  table_id text COLLATE "C" NOT NULL,
  UNIQUE (id, table_id)
);
CREATE TABLE ${schema}.entity_rows (
  number bigint,
  key bytea,
  bytes bytea NOT NULL,
  PRIMARY KEY (number, key)
);${grantsOn(schema, ['entity_tables', 'entity_rows'])}`;
