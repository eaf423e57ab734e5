/**
 * The SQL functions that read pages of the lists and tables of one key. `key_id` is the hash of the key.
 *
 * Both functions are STABLE, so they see the snapshot of the calling statement. Their loops stop when a page
 * is full. `enable_sort = off` makes them follow the index, because a sort would first read all rows.
 * `../tools/` calls them without a migration, and builds a `start` itself, so keep their formats.
 */
import { settings } from './settings.ts';

/** A page of rows ends with the row that exceeds this. */
const PAGE_BYTES = 1_000_000;

/**
 * `read_lists` returns a page of the events of a key, and then of its receipts, as JSON arrays of Base64. An
 * empty list is NULL.
 *
 * `start` is NULL for the first page, and otherwise `{ feed, number }` or `{ receipt }` of the first entry.
 * `rest` is the `start` of the next page, or NULL after the last page.
 *
 * The first page never exceeds `max_bytes`, even if it must stay empty. A later page takes at least one entry
 * of any size, so that the caller makes progress.
 */
export const readLists = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.read_lists(
  key_id bytea, start jsonb, with_receipts boolean, max_bytes integer,
  OUT event_list json, OUT receipt_list json, OUT rest text
) STABLE ${settings(schema)} SET enable_sort = off AS $$
DECLARE
  r record;
  total bigint := 0;
  found_events text[];
  found_receipts text[];
BEGIN
  FOR r IN
    SELECT feed, number, bytes FROM events WHERE id = key_id AND start->'receipt' IS NULL
      AND (feed, number) >= (coalesce((start->'feed')::integer, 0), coalesce((start->'number')::bigint, 0))
    ORDER BY feed, number
  LOOP
    IF total + length(r.bytes) > max_bytes AND (total > 0 OR start IS NULL) THEN
      rest := json_build_object('feed', r.feed, 'number', r.number);
      EXIT;
    END IF;
    total := total + length(r.bytes);
    found_events := array_append(found_events, encode(r.bytes, 'base64'));
  END LOOP;
  FOR r IN
    SELECT receipt, bytes FROM receipts WHERE id = key_id AND with_receipts AND rest IS NULL
      AND receipt >= decode(coalesce(start->>'receipt', ''), 'hex')
    ORDER BY receipt
  LOOP
    IF total + length(r.bytes) > max_bytes AND (total > 0 OR start IS NULL) THEN
      rest := json_build_object('receipt', encode(r.receipt, 'hex'));
      EXIT;
    END IF;
    total := total + length(r.bytes);
    found_receipts := array_append(found_receipts, encode(r.bytes, 'base64'));
  END LOOP;
  event_list := to_json(found_events);
  receipt_list := to_json(found_receipts);
END
$$;
`;

/**
 * `read_rows` returns a page of the rows of the key's table with the id `wanted`. `entity_tables` maps that
 * id to the number under which `entity_rows` has the rows.
 *
 * The range is `first <= key < beyond`, where `key` is the key of a row. `row_list` alternates keys in
 * hexadecimal and values in Base64, or is NULL if the table is missing. `is_last` is true if neither
 * `max_rows` nor `PAGE_BYTES` has ended the page.
 */
export const readRows = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.read_rows(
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
  IF backwards THEN
    FOR r IN SELECT key, bytes FROM entity_rows WHERE number = table_number AND key >= first AND key < beyond
      ORDER BY key DESC LIMIT max_rows
    LOOP
      found_rows := found_rows || encode(r.key, 'hex') || encode(r.bytes, 'base64');
      total := total + length(r.bytes);
      EXIT WHEN total > ${PAGE_BYTES};
    END LOOP;
  ELSE
    FOR r IN SELECT key, bytes FROM entity_rows WHERE number = table_number AND key >= first AND key < beyond
      ORDER BY key ASC LIMIT max_rows
    LOOP
      found_rows := found_rows || encode(r.key, 'hex') || encode(r.bytes, 'base64');
      total := total + length(r.bytes);
      EXIT WHEN total > ${PAGE_BYTES};
    END LOOP;
  END IF;
  row_list := to_json(found_rows);
  is_last := total <= ${PAGE_BYTES} AND cardinality(found_rows) < 2 * max_rows;
END
$$;
`;
