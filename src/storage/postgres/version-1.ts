/**
 * Version 1 of the schema. Databases have it, so a change needs a new version in `schema.ts`.
 *
 * A key has a row in `states` if it exists, and in `absent` if it was only opened or has only receipts. It
 * never has both. `id` is the SHA-256 of the key, because an index cannot hold long keys. `token` is that of
 * the last `open`, and `number` counts the writes with it. `bytes` is the stored value, without its events
 * and receipts.
 *
 * `open` and `write` serve many keys in one transaction. They skip rows that others have locked, and the
 * caller tries these again. They wait only for inserts of each other, in the order of `id`, so they cannot
 * deadlock.
 */
import { hostTables } from './version-1-hosts.ts';

/** How long `absent` keeps a key that was only read. */
export const UNUSED_HOURS = 24;
/** How much of the events and receipts of a key comes with its head. */
export const FIRST_PAGE_BYTES = 32_000;

/** A plan is kept while a table grows, so it must use the index even if the table is empty now. */
export const settings = (schema: string): string => `LANGUAGE plpgsql SET search_path = ${schema}, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off SET plan_cache_mode = force_generic_plan`;

const tables = (schema: string): string => `
CREATE TABLE ${schema}.states (
  entity text COLLATE "C" NOT NULL,
  key text COLLATE "C",
  state jsonb,
  saved_at timestamptz NOT NULL,
  alarm double precision,
  shard integer NOT NULL,
  id bytea PRIMARY KEY,
  token uuid NOT NULL,
  number bigint NOT NULL,
  bytes bytea NOT NULL
) WITH (fillfactor = 70);
COMMENT ON COLUMN ${schema}.states.state IS 'A read-only copy for queries. Beamish loads the column bytes.';
-- The condition is always true. Without it, a plan for a small table may search this whole index for an id.
CREATE INDEX states_entity ON ${schema}.states (entity, id) WHERE entity >= '';
CREATE INDEX states_key ON ${schema}.states USING hash (key);
CREATE INDEX states_alarm ON ${schema}.states (shard, alarm) WHERE alarm IS NOT NULL;
CREATE TABLE ${schema}.absent (
  entity text COLLATE "C",
  key text COLLATE "C",
  opened_at timestamptz,
  alarm double precision,
  shard integer,
  id bytea PRIMARY KEY,
  token uuid NOT NULL,
  number bigint NOT NULL,
  bytes bytea
);
CREATE INDEX absent_unused ON ${schema}.absent (opened_at) WHERE bytes IS NULL;
CREATE INDEX absent_alarm ON ${schema}.absent (shard, alarm) WHERE alarm IS NOT NULL;
CREATE TABLE ${schema}.events (
  id bytea,
  feed integer,
  number bigint,
  bytes bytea NOT NULL,
  PRIMARY KEY (id, feed, number)
);
CREATE TABLE ${schema}.receipts (
  id bytea,
  receipt bytea,
  until double precision NOT NULL,
  bytes bytea NOT NULL,
  PRIMARY KEY (id, receipt)
);
CREATE INDEX receipts_until ON ${schema}.receipts (id, until);
`;

/** @param more - the SQL that later versions add */
export const deleteLists = (schema: string, more = ''): string =>
  `CREATE FUNCTION ${schema}.delete_lists() RETURNS trigger ${settings(schema)} AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM states WHERE id = OLD.id) AND NOT EXISTS (SELECT FROM absent WHERE id = OLD.id) THEN
    DELETE FROM events WHERE id = OLD.id;
    DELETE FROM receipts WHERE id = OLD.id;${more}
  END IF;
  RETURN NULL;
END
$$;`;

/** They also cover what people do by hand. */
const triggers = (schema: string): string => `
CREATE FUNCTION ${schema}.refuse_update() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  RAISE 'entity, key and state are read-only copies: Beamish would not see this change'
  USING HINT = 'Change a state with "npx beamish states put".';
END
$$;
CREATE TRIGGER refuse_update AFTER UPDATE ON ${schema}.states FOR EACH ROW
WHEN (OLD.number = NEW.number AND OLD.bytes = NEW.bytes
  AND (OLD.entity, OLD.key, OLD.state) IS DISTINCT FROM (NEW.entity, NEW.key, NEW.state))
EXECUTE FUNCTION ${schema}.refuse_update();
${deleteLists(schema)}
CREATE TRIGGER delete_lists AFTER DELETE ON ${schema}.states FOR EACH ROW
EXECUTE FUNCTION ${schema}.delete_lists();
CREATE TRIGGER delete_lists AFTER DELETE ON ${schema}.absent FOR EACH ROW WHEN (OLD.bytes IS NOT NULL)
EXECUTE FUNCTION ${schema}.delete_lists();
`;

/**
 * Returns a page of the events of a key, and then of its receipts. `rest` is the `start` of the next page.
 * Only a page with a `start` can exceed `max_bytes`, with a single entry. It sees the snapshot of its caller.
 */
const readLists = (schema: string): string => `
CREATE FUNCTION ${schema}.read_lists(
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
 * Returns a row for each key that it has opened, with the first page of its lists. `n` is the position in
 * `ids`, and bytes are in Base64.
 *
 * @param more - the SQL in which later versions differ
 */
export const open = (schema: string, more = { variables: '', inserted: ' INTO head', end: '' }): string => `
CREATE FUNCTION ${schema}.open(ids bytea[], with_receipts boolean[])
RETURNS TABLE (n bigint, new_token uuid, head text, event_list json, receipt_list json, rest text)
${settings(schema)} AS $$
DECLARE
  k record;${more.variables}
BEGIN
  new_token := gen_random_uuid();
  FOR k IN SELECT * FROM unnest(ids) WITH ORDINALITY k (id, n) ORDER BY id LOOP
    UPDATE states SET token = new_token, number = 0
    WHERE id = (SELECT id FROM states WHERE id = k.id FOR NO KEY UPDATE SKIP LOCKED)
    RETURNING encode(bytes, 'base64') INTO head;
    IF NOT FOUND THEN
      CONTINUE WHEN EXISTS (SELECT FROM states WHERE id = k.id);
      INSERT INTO absent (id, token, number, opened_at) VALUES (k.id, new_token, 0, now())
      ON CONFLICT (id) DO UPDATE SET token = new_token, number = 0, opened_at = now()
      RETURNING encode(bytes, 'base64')${more.inserted};
      -- The first write of the key may have committed meanwhile.
      IF EXISTS (SELECT FROM states WHERE id = k.id) THEN
        DELETE FROM absent WHERE id = k.id;
        CONTINUE;
      END IF;
    END IF;
    n := k.n;
    SELECT * INTO event_list, receipt_list, rest FROM read_lists(k.id, NULL, with_receipts[k.n], ${FIRST_PAGE_BYTES})
    WHERE EXISTS (SELECT FROM events WHERE id = k.id)
      OR with_receipts[k.n] AND EXISTS (SELECT FROM receipts WHERE id = k.id);
    RETURN NEXT;
  END LOOP;
  DELETE FROM absent WHERE id = ANY (ARRAY(
    SELECT id FROM absent WHERE bytes IS NULL AND opened_at < now() - interval '${UNUSED_HOURS} hours'
    ORDER BY opened_at LIMIT 64 + cardinality(ids) FOR UPDATE SKIP LOCKED));${more.end}
END
$$;
`;

/**
 * Returns a row for each key that it has not written. A write applies if the row has its token, and a number
 * from that of the last acknowledged write to its own. So it can be repeated, and cannot replace a newer one.
 *
 * Without a head, it removes the key. `lists` is the `ListChange` of `states.ts`.
 *
 * @param more - the SQL for columns that later versions add to `states`
 * @param moreLists - the SQL for fields that they add to `lists`
 */
export const write = (
  schema: string,
  more = { parameters: '', arrays: '', columns: '', set: '', values: '' },
  moreLists = '',
): string => `
CREATE FUNCTION ${schema}.write(
  ids bytea[], tokens uuid[], afters bigint[], numbers bigint[], entities text[], keys text[], presents boolean[],
  heads bytea[], copies text[], shard_list integer[], alarms double precision[], list_changes text[]${more.parameters}
) RETURNS TABLE (n bigint, refusal text) ${settings(schema)} AS $$
DECLARE
  updated bigint[];
  w record;
  lists jsonb;
BEGIN
  WITH done AS (
    UPDATE states s
    SET number = u.number, bytes = u.head, state = u.copy::jsonb, shard = u.shard, alarm = u.alarm, saved_at = now()${more.set}
    FROM unnest(ids, tokens, afters, numbers, presents, heads, copies, shard_list, alarms${more.arrays})
      WITH ORDINALITY u (id, token, after, number, present, head, copy, shard, alarm${more.columns}, n)
    WHERE u.present AND s.ctid = (
      SELECT ctid FROM states WHERE id = u.id AND token = u.token AND number BETWEEN u.after AND u.number
      FOR NO KEY UPDATE SKIP LOCKED)
    RETURNING u.n)
  SELECT coalesce(array_agg(done.n), '{}') INTO updated FROM done;
  IF cardinality(updated) = cardinality(ids) AND array_remove(list_changes, NULL) = '{}' THEN RETURN; END IF;
  FOR w IN
    SELECT * FROM unnest(ids, tokens, afters, numbers, entities, keys, presents, heads, copies, shard_list, alarms, list_changes${more.arrays})
      WITH ORDINALITY u (id, token, after, number, entity, key, present, head, copy, shard, alarm, lists${more.columns}, n)
    WHERE u.lists IS NOT NULL OR u.n <> ALL (updated) ORDER BY id
  LOOP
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
        INSERT INTO states (entity, key, state, saved_at, alarm, shard, id, token, number, bytes${more.columns})
        VALUES (w.entity, w.key, w.copy::jsonb, now(), w.alarm, w.shard, w.id, w.token, w.number, w.head${more.values});
      ELSIF w.head IS NOT NULL THEN
        INSERT INTO absent (entity, key, alarm, shard, id, token, number, bytes)
        VALUES (w.entity, w.key, w.alarm, w.shard, w.id, w.token, w.number, w.head)
        ON CONFLICT (id) DO UPDATE
        SET entity = w.entity, key = w.key, alarm = w.alarm, shard = w.shard, number = w.number, bytes = w.head;
      END IF;
      IF w.present OR w.head IS NULL THEN DELETE FROM absent WHERE id = w.id; END IF;
      IF NOT w.present THEN DELETE FROM states WHERE id = w.id; END IF;
    END IF;
    CONTINUE WHEN w.lists IS NULL;
    lists := w.lists::jsonb;
    IF lists->'clears' = 'true' OR lists->'firsts' = '[]' THEN DELETE FROM events WHERE id = w.id; END IF;
    IF lists->'clears' = 'true' THEN DELETE FROM receipts WHERE id = w.id; END IF;
    FOR f IN 0 .. jsonb_array_length(lists->'firsts') - 1 LOOP
      DELETE FROM events WHERE id = w.id AND feed = f AND number < (lists->'firsts'->f)::bigint;
    END LOOP;
    IF lists->'events' <> '[]' THEN
      INSERT INTO events (id, feed, number, bytes)
      SELECT w.id, (e->0)::integer, (e->1)::bigint, decode(e->>2, 'base64') FROM jsonb_array_elements(lists->'events') e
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
    END IF;${moreLists}
  END LOOP;
END
$$;
`;

export const version1 = (schema: string): string =>
  [tables, triggers, readLists, open, write, hostTables].map((part) => part(schema)).join('');
