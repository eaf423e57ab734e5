/**
 * Version 5 of the schema: the rows of format 5 (`../rows.ts`). Databases have it, so a change needs a new
 * version in `schema.ts`.
 *
 * `entity_tables` gives each table of a key a short number. A dropped table has no `id` there, and the sweep
 * deletes it. The removal of a key drops its tables, also by hand or by an earlier release.
 */
import { deleteLists, settings, write } from './version-1.ts';
import { WITH_TERMS } from './version-2.ts';
import { LEAVES_A_ROW, replacing } from './version-4.ts';

/** A page ends with the row that exceeds this. */
const PAGE_BYTES = 1_000_000;

const tables = (schema: string): string => `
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
);
`;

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
END;
`;
}

const DROPS_TABLES = `
    UPDATE entity_tables SET id = NULL WHERE id = OLD.id;`;

/** TRUNCATE runs no trigger for rows. */
const truncation = (schema: string): string => `
CREATE FUNCTION ${schema}.drop_tables() RETURNS trigger LANGUAGE plpgsql SET search_path = ${schema}, pg_temp AS $$
BEGIN
  UPDATE entity_tables t SET id = NULL WHERE id IS NOT NULL
    AND NOT EXISTS (SELECT FROM states WHERE id = t.id) AND NOT EXISTS (SELECT FROM absent WHERE id = t.id AND bytes IS NOT NULL);
  RETURN NULL;
END
$$;
CREATE TRIGGER drop_tables AFTER TRUNCATE ON ${schema}.states EXECUTE FUNCTION ${schema}.drop_tables();
CREATE TRIGGER drop_tables AFTER TRUNCATE ON ${schema}.absent EXECUTE FUNCTION ${schema}.drop_tables();
`;

/** `tables` is there if the tables of the key have changed. A row without bytes is deleted. */
export const WRITES_ROWS = `
    IF lists ? 'tables' THEN
      UPDATE entity_tables SET id = NULL WHERE id = w.id AND NOT lists->'tables' ? table_id;
      INSERT INTO entity_tables (id, table_id) SELECT w.id, jsonb_array_elements_text(lists->'tables')
      ON CONFLICT (id, table_id) DO NOTHING;
    END IF;
    IF lists ? 'rows' THEN
      WITH changes AS MATERIALIZED (
        SELECT (SELECT number FROM entity_tables WHERE id = w.id AND table_id = r->>0) AS number,
          decode(r->>1, 'hex') AS key, decode(r->>2, 'base64') AS bytes
        FROM jsonb_array_elements(lists->'rows') r),
      deleted AS (
        DELETE FROM entity_rows WHERE ctid = ANY (ARRAY(
          SELECT (SELECT ctid FROM entity_rows WHERE number = c.number AND key = c.key)
          FROM changes c WHERE c.bytes IS NULL)))
      INSERT INTO entity_rows SELECT * FROM changes WHERE bytes IS NOT NULL
      ON CONFLICT (number, key) DO UPDATE SET bytes = excluded.bytes;
    END IF;`;

const pageLoop = (order: string): string => `
    FOR r IN SELECT key, bytes FROM entity_rows WHERE number = table_number AND key >= first AND key < beyond
      ORDER BY key ${order} LIMIT max_rows
    LOOP
      found_rows := found_rows || encode(r.key, 'hex') || encode(r.bytes, 'base64');
      total := total + length(r.bytes);
      EXIT WHEN total > ${PAGE_BYTES};
    END LOOP;`;

/**
 * `row_list` has keys and values in turns, or is NULL if the table is missing. It sees the snapshot of its
 * caller.
 */
const readRows = (schema: string): string => `
CREATE FUNCTION ${schema}.read_rows(
  key_id bytea, wanted text, first bytea, beyond bytea, backwards boolean, max_rows integer,
  OUT row_list json, OUT is_last boolean
) STABLE ${settings(schema)} SET enable_sort = off AS $$
DECLARE
  table_number bigint := (SELECT number FROM entity_tables WHERE id = key_id AND table_id = wanted);
  r record;
  total bigint := 0;
  found_rows text[] := '{}';
BEGIN
  IF table_number IS NULL THEN RETURN; END IF;
  IF backwards THEN${pageLoop('DESC')}
  ELSE${pageLoop('ASC')}
  END IF;
  row_list := to_json(found_rows);
  is_last := total <= ${PAGE_BYTES} AND cardinality(found_rows) < 2 * max_rows;
END
$$;
`;

export const version5 = (schema: string): string =>
  [
    tables(schema),
    grantsOn(schema, ['entity_tables', 'entity_rows']),
    readRows(schema),
    truncation(schema),
    replacing(deleteLists(schema, LEAVES_A_ROW + DROPS_TABLES)),
    replacing(write(schema, WITH_TERMS, WRITES_ROWS)),
  ].join('');
