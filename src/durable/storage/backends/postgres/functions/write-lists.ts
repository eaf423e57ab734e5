/**
 * The last part of the SQL function `write`: the events, receipts and tables of all keys in a batch.
 *
 * The variable `changes` has an element for each of `ids`: NULL, or a `ListChange` of `../states/states.ts`.
 * The transaction has locked the keys that have one.
 */
import { TAIL_FEED } from '../states/steady-head.ts';

/** Our own SQLSTATE: a write needs a table of its key that `entity_tables` lacks. */
export const MISSING_TABLE = 'ZB001';

const CHANGES = 'unnest(ids, changes) u (id, c)';
const CLEARS_RECEIPTS = "(c->'clears' = 'true' OR c ? 'clearsReceipts')";

export const writeLists = `
  DECLARE
    all_changes jsonb := to_jsonb(changes);
    gone tid[];
    lacking text;
  BEGIN
    -- "clears" deletes all events and receipts. "firsts" has for each feed the first event that stays.
    -- Without both, the key has no rows in events, and none is looked for.
    gone := ARRAY(SELECT e.ctid FROM ${CHANGES}, LATERAL (
      SELECT ctid FROM events WHERE id = u.id AND (c->'clears' = 'true' OR c->'firsts' = '[]')
      UNION ALL
      SELECT ctid FROM events WHERE id = u.id AND feed = ${TAIL_FEED} AND c->'firsts' <> '[]'
        AND number IS DISTINCT FROM (c->'tailAt')::bigint
      UNION ALL
      SELECT early.ctid FROM jsonb_array_elements(c->'firsts') WITH ORDINALITY f (first, at), LATERAL (
        SELECT ctid FROM events WHERE id = u.id AND feed = at::integer - 1 AND number < first::bigint
        OFFSET 0) early
      OFFSET 0) e);
    IF gone <> '{}' THEN DELETE FROM events WHERE ctid = ANY (gone); END IF;
    IF all_changes @? '$[*].events[0]' THEN
      INSERT INTO events (id, feed, number, bytes)
      SELECT u.id, (e->0)::integer, (e->1)::bigint, decode(e->>2, 'base64')
      FROM ${CHANGES}, jsonb_array_elements(c->'events') e
      ON CONFLICT (id, feed, number) DO UPDATE SET bytes = excluded.bytes;
    END IF;

    -- A write with "savedMs" also deletes some expired receipts of its key.
    gone := ARRAY(SELECT r.ctid FROM ${CHANGES}, LATERAL (
      SELECT ctid FROM receipts WHERE id = u.id
        AND until <= CASE WHEN ${CLEARS_RECEIPTS} THEN 'Infinity' ELSE (c->'savedMs')::double precision END
      ORDER BY until LIMIT CASE WHEN ${CLEARS_RECEIPTS} THEN NULL ELSE 256 + jsonb_array_length(c->'receipts') END) r
      WHERE c ?| '{clears, clearsReceipts, savedMs}');
    IF gone <> '{}' THEN DELETE FROM receipts WHERE ctid = ANY (gone); END IF;
    IF all_changes @? '$[*].receipts[0]' THEN
      INSERT INTO receipts (id, receipt, until, bytes)
      SELECT u.id, decode(r->>0, 'base64'), (r->1)::double precision, decode(r->>2, 'base64')
      FROM ${CHANGES}, jsonb_array_elements(c->'receipts') r
      ON CONFLICT (id, receipt) DO UPDATE SET until = excluded.until, bytes = excluded.bytes;
    END IF;

    -- "needs" has the tables that the key must have already.
    -- The error undoes the whole batch, and the node sends the other writes again.
    IF all_changes @? '$[*].needs' THEN
      SELECT concat(entity, '/', key) INTO lacking
      FROM unnest(ids, entities, keys, changes) u (id, entity, key, c)
      WHERE c ? 'needs' AND NOT c->'needs' <@ to_jsonb(ARRAY(SELECT table_id FROM entity_tables WHERE id = u.id));
      IF FOUND THEN
        RAISE 'a table of % is missing in entity_tables', lacking USING ERRCODE = '${MISSING_TABLE}';
      END IF;
    END IF;
    -- "tables" is there if the tables of the key have changed.
    IF all_changes @? '$[*].tables' THEN
      UPDATE entity_tables SET id = NULL WHERE ctid = ANY (ARRAY(SELECT t.ctid FROM ${CHANGES}, LATERAL (
        SELECT ctid FROM entity_tables WHERE id = u.id AND NOT c->'tables' ? table_id OFFSET 0) t));
      INSERT INTO entity_tables (id, table_id) SELECT u.id, jsonb_array_elements_text(c->'tables') FROM ${CHANGES}
      ON CONFLICT (id, table_id) DO NOTHING;
    END IF;
    -- A row without bytes is deleted.
    IF all_changes @? '$[*].rows' THEN
      WITH given AS MATERIALIZED (
        SELECT (SELECT number FROM entity_tables WHERE id = u.id AND table_id = r->>0) AS number,
          decode(r->>1, 'hex') AS key, decode(r->>2, 'base64') AS bytes
        FROM ${CHANGES}, jsonb_array_elements(c->'rows') r),
      deleted AS (
        DELETE FROM entity_rows WHERE ctid = ANY (ARRAY(
          SELECT (SELECT ctid FROM entity_rows WHERE number = g.number AND key = g.key)
          FROM given g WHERE g.bytes IS NULL)))
      INSERT INTO entity_rows SELECT * FROM given WHERE bytes IS NOT NULL
      ON CONFLICT (number, key) DO UPDATE SET bytes = excluded.bytes;
    END IF;
  END;`;
