/**
 * The SQL function `write`, which saves and removes keys.
 *
 * A key that exists has a row in `states`. A key that was only opened, or has only an outbox or *receipts*
 * (the records of calls with an idempotency key), has a row in `absent`. The row holds the fencing *token* of
 * the last `open`, the `number` of the last write with that token, and in `bytes` the *head*: the stored
 * value without its events, receipts and table rows. When a key loses its row, a trigger deletes those too.
 *
 * `open` and `write` serve many keys in one transaction. They skip rows that others have locked, and the
 * caller tries these again. They wait only for inserts of each other, in the order of `id`, so they cannot
 * deadlock.
 */
import { settings } from './settings.ts';

/** Our own SQLSTATE: a write needs a table of its key that `entity_tables` lacks. */
export const MISSING_TABLE = 'ZB001';

/**
 * SQL expressions for the two parts of an element of `term_lists`. `entryText` in `../columns.ts` makes it.
 */
export const termsIn = (text: string): string => `nullif(split_part(${text}, ' ', 1), '')::uuid[]`;
export const placesIn = (text: string): string => `nullif(split_part(${text}, ' ', 2), '')::bytea[]`;

/**
 * Each argument is an array with one element for each write:
 *
 * - `ids`: the hash of the key. `entities`, `keys` and `copies` are the key and its state in readable form.
 * - `tokens`, `afters`, `numbers`: a write applies if the row has its token, and a number from `after` (the
 *   last acknowledged write) to its own. So it can be repeated, and cannot replace a newer one.
 * - `presents`, `heads`: a present key goes to `states`, and another key with a head to `absent`. A write
 *   without a head removes its key.
 * - `shard_list`, `alarms`: the key's shard, and the time of its next alarm.
 * - `list_changes`: NULL, or JSON with the changes of events, receipts and tables (`ListChange` in
 *   `../states.ts`). `clears` first deletes all events and receipts. `firsts` has for each feed the number of
 *   the first event that stays.
 * - `signatures`, `term_lists`: the key's index entry. The signature says which fields are indexed. An
 *   element of `term_lists` has the *terms* (hashes of facts that queries look for) and, after a space, the
 *   *places* (sort keys). Releases before schema version 6 send no places, and those of version 1 omit both
 *   arguments. Their writes empty these columns.
 *
 * The function returns a row for each write that it has not applied. `n` is its position, from 1. `refusal`
 * is `locked` (try again), `fenced` (the token or the number does not match) or `missing` (the key has no
 * row).
 */
export const write = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.write(
  ids bytea[], tokens uuid[], afters bigint[], numbers bigint[], entities text[], keys text[],
  presents boolean[], heads bytea[], copies text[], shard_list integer[], alarms double precision[],
  list_changes text[], signatures text[] DEFAULT NULL, term_lists text[] DEFAULT NULL
) RETURNS TABLE (n bigint, refusal text) ${settings(schema)} AS $$
DECLARE
  updated bigint[];
  w record;
  lists jsonb;
BEGIN
  -- The usual case takes one statement: the key exists, and stays.
  WITH done AS (
    UPDATE states s
    SET number = u.number, bytes = u.head, state = u.copy::jsonb, shard = u.shard, alarm = u.alarm,
      saved_at = now(), signature = coalesce(u.signature, ''),
      terms = ${termsIn('u.terms')}, places = ${placesIn('u.places')}
    FROM unnest(ids, tokens, afters, numbers, presents, heads, copies, shard_list, alarms,
        signatures, term_lists, term_lists)
      WITH ORDINALITY u (id, token, after, number, present, head, copy, shard, alarm,
        signature, terms, places, n)
    WHERE u.present AND s.ctid = (
      SELECT ctid FROM states WHERE id = u.id AND token = u.token AND number BETWEEN u.after AND u.number
      FOR NO KEY UPDATE SKIP LOCKED)
    RETURNING u.n)
  SELECT coalesce(array_agg(done.n), '{}') INTO updated FROM done;
  IF cardinality(updated) = cardinality(ids) AND array_remove(list_changes, NULL) = '{}' THEN RETURN; END IF;

  FOR w IN
    SELECT * FROM unnest(ids, tokens, afters, numbers, entities, keys, presents, heads, copies, shard_list,
        alarms, list_changes, signatures, term_lists, term_lists)
      WITH ORDINALITY u (id, token, after, number, entity, key, present, head, copy, shard,
        alarm, lists, signature, terms, places, n)
    WHERE u.lists IS NOT NULL OR u.n <> ALL (updated) ORDER BY id
  LOOP
    -- The key is new, is removed or stays absent, or its write must be refused.
    IF w.n <> ALL (updated) THEN
      PERFORM FROM absent WHERE id = w.id AND token = w.token AND number BETWEEN w.after AND w.number
      FOR UPDATE SKIP LOCKED;
      IF NOT FOUND AND NOT w.present THEN
        PERFORM FROM states WHERE id = w.id AND token = w.token AND number BETWEEN w.after AND w.number
        FOR UPDATE SKIP LOCKED;
      END IF;
      IF NOT FOUND THEN
        RETURN QUERY SELECT w.n, CASE bool_or(token = w.token AND number BETWEEN w.after AND w.number)
          WHEN true THEN 'locked' WHEN false THEN 'fenced' ELSE 'missing' END
        FROM (SELECT token, number FROM states WHERE id = w.id
          UNION ALL SELECT token, number FROM absent WHERE id = w.id) r;
        CONTINUE;
      END IF;
      IF w.present THEN
        INSERT INTO states (entity, key, state, saved_at, alarm, shard, id, token, number, bytes,
          signature, terms, places)
        VALUES (w.entity, w.key, w.copy::jsonb, now(), w.alarm, w.shard, w.id, w.token, w.number, w.head,
          coalesce(w.signature, ''), ${termsIn('w.terms')}, ${placesIn('w.places')});
      ELSIF w.head IS NOT NULL THEN
        INSERT INTO absent (entity, key, alarm, shard, id, token, number, bytes)
        VALUES (w.entity, w.key, w.alarm, w.shard, w.id, w.token, w.number, w.head)
        ON CONFLICT (id) DO UPDATE
        SET entity = w.entity, key = w.key, alarm = w.alarm, shard = w.shard, number = w.number,
          bytes = w.head;
      END IF;
      IF w.present OR w.head IS NULL THEN DELETE FROM absent WHERE id = w.id; END IF;
      IF NOT w.present THEN DELETE FROM states WHERE id = w.id; END IF;
    END IF;

    -- Events and receipts. Each write also deletes some expired receipts of its key.
    CONTINUE WHEN w.lists IS NULL;
    lists := w.lists::jsonb;
    IF lists->'clears' = 'true' OR lists->'firsts' = '[]' THEN DELETE FROM events WHERE id = w.id; END IF;
    IF lists->'clears' = 'true' THEN DELETE FROM receipts WHERE id = w.id; END IF;
    FOR f IN 0 .. jsonb_array_length(lists->'firsts') - 1 LOOP
      DELETE FROM events WHERE id = w.id AND feed = f AND number < (lists->'firsts'->f)::bigint;
    END LOOP;
    IF lists->'events' <> '[]' THEN
      INSERT INTO events (id, feed, number, bytes)
      SELECT w.id, (e->0)::integer, (e->1)::bigint, decode(e->>2, 'base64')
      FROM jsonb_array_elements(lists->'events') e
      ON CONFLICT (id, feed, number) DO UPDATE SET bytes = excluded.bytes;
    END IF;
    DELETE FROM receipts WHERE ctid = ANY (ARRAY(
      SELECT ctid FROM receipts WHERE id = w.id AND until <= (lists->'savedMs')::double precision
      ORDER BY until LIMIT 256 + jsonb_array_length(lists->'receipts')));
    IF lists->'receipts' <> '[]' THEN
      INSERT INTO receipts (id, receipt, until, bytes)
      SELECT w.id, decode(r->>0, 'base64'), (r->1)::double precision, decode(r->>2, 'base64')
      FROM jsonb_array_elements(lists->'receipts') r
      ON CONFLICT (id, receipt) DO UPDATE SET until = excluded.until, bytes = excluded.bytes;
    END IF;

    -- "needs" has the tables that the key must have already. Releases before version 7 send none.
    -- The error undoes the whole batch, and the node sends the other writes again.
    IF lists ? 'needs' THEN
      IF NOT lists->'needs' <@ to_jsonb(ARRAY(SELECT table_id FROM entity_tables WHERE id = w.id)) THEN
        RAISE 'a table of %/% is missing in entity_tables', w.entity, w.key
        USING ERRCODE = '${MISSING_TABLE}';
      END IF;
    END IF;
    -- "tables" is there if the tables of the key have changed.
    IF lists ? 'tables' THEN
      UPDATE entity_tables SET id = NULL WHERE id = w.id AND NOT lists->'tables' ? table_id;
      INSERT INTO entity_tables (id, table_id) SELECT w.id, jsonb_array_elements_text(lists->'tables')
      ON CONFLICT (id, table_id) DO NOTHING;
    END IF;
    -- A row without bytes is deleted.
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
    END IF;
  END LOOP;
END
$$;
`;
