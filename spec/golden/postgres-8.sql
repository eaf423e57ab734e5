-- Version 8 of the schema of postgres(), from pg_dump, without its comments. spec/storage/golden-trip.ts
-- describes the keys. The host of the singleton desk was running. Of the sends to bank, two are ready, one
-- waits for a retry, one has no retries left, one was refused, two are held, and one has been committed.

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

CREATE SCHEMA golden8;

CREATE FUNCTION golden8.check_send() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
DECLARE
  flaw text := CASE
    WHEN (NEW.entity ~ '^[^/]+$' AND length(NEW.entity) <= 255) IS NOT TRUE
      THEN format('entity must be a name without a slash, such as ''order'', got %L', left(NEW.entity, 80))
    WHEN NEW.key IS NULL THEN 'key must not be NULL. For a singleton, pass '''''
    WHEN (length(NEW.method) BETWEEN 1 AND 255 AND NOT starts_with(NEW.method, '$beamish:')) IS NOT TRUE
      THEN format('method must be the name of a method, got %L', left(NEW.method, 80))
    WHEN jsonb_typeof(NEW.args) IS DISTINCT FROM 'array'
      THEN format('args must be a JSON array, got %s. Use jsonb_build_array(), or in JavaScript JSON.stringify(): pg sends [] as {}',
        coalesce(left(NEW.args::text, 80), 'NULL'))
    WHEN jsonb_array_length(NEW.args) > 65535 OR octet_length(NEW.args::text) > 8000000
      THEN 'args may have at most 65,535 elements and 8 MB. Send the id of a row instead'
    WHEN jsonb_typeof(NEW.context) IS DISTINCT FROM 'object'
      THEN format('context must be a JSON object, got %s', coalesce('a JSON ' || jsonb_typeof(NEW.context), 'NULL'))
    WHEN length(NEW.context::text) > 16384 THEN 'context may have at most 16,384 characters'
  END;
  letter text;
  point integer;
  h bigint := 2166136261;
BEGIN
  IF flaw IS NOT NULL THEN
    RAISE invalid_parameter_value USING MESSAGE = format('%I.send(): %s', TG_TABLE_SCHEMA, flaw);
  END IF;
  FOREACH letter IN ARRAY string_to_array(NEW.key, NULL) LOOP
    point := ascii(letter);
    IF point > 65535 THEN
      h := ((h # (55232 + (point >> 10))) * 16777619) & 4294967295;
      point := 56320 + (point & 1023);
    END IF;
    h := ((h # point) * 16777619) & 4294967295;
  END LOOP;
  h := CASE NEW.key WHEN '' THEN 0 ELSE (((h # (h >> 15)) * 739982445) >> 8) & 1023 END;
  NEW.lane := int2send(h::smallint) || substr(sha256(convert_to(NEW.entity || '/' || NEW.key, 'UTF8')), 1, 14);
  NEW.turn := NEW.lane;
  RETURN NEW;
END
$_$;

CREATE FUNCTION golden8.clear_terms() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'golden8', 'pg_temp'
    AS $$
BEGIN
  DELETE FROM index_terms;
  RETURN NULL;
END
$$;

CREATE FUNCTION golden8.copy_places() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'golden8', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
BEGIN
  IF TG_OP = 'TRUNCATE' THEN
    DELETE FROM index_places;
    RETURN NULL;
  END IF;
  IF current_setting('beamish.in_write', true) = 'on' AND pg_trigger_depth() = 1 THEN
    RETURN NULL;
  END IF;
  IF OLD.places IS NOT NULL THEN DELETE FROM index_places WHERE ctid = ANY (ARRAY(
      SELECT (SELECT ctid FROM index_places WHERE stem = substr(p, 1, 1500) AND id = c.id)
      FROM (
        SELECT coalesce(NEW.id, OLD.id) AS id, coalesce(NEW.key, OLD.key) AS key, NEW.shard,
          OLD.places AS had, NEW.places AS has OFFSET 0) c, unnest(c.had) p WHERE p <> ALL (coalesce(c.has, '{}'))));
  END IF;
  IF NEW.places IS NOT NULL THEN INSERT INTO index_places (stem, id, rest)
    SELECT substr(p, 1, 1500), c.id, substr(p, 1501)
    FROM (
        SELECT coalesce(NEW.id, OLD.id) AS id, coalesce(NEW.key, OLD.key) AS key, NEW.shard,
          OLD.places AS had, NEW.places AS has OFFSET 0) c, unnest(c.has) p WHERE p <> ALL (coalesce(c.had, '{}'))
    ON CONFLICT DO NOTHING;
  END IF;
  RETURN NULL;
END
$$;

CREATE FUNCTION golden8.copy_terms() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'golden8', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
BEGIN
  IF current_setting('beamish.in_write', true) = 'on' AND pg_trigger_depth() = 1 THEN
    RETURN NULL;
  END IF;
  IF OLD.terms IS NOT NULL THEN DELETE FROM index_terms WHERE ctid = ANY (ARRAY(
      SELECT (SELECT ctid FROM index_terms WHERE term = t AND prefix = coalesce(left(c.key, 200), '') AND id = c.id)
      FROM (
        SELECT coalesce(NEW.id, OLD.id) AS id, coalesce(NEW.key, OLD.key) AS key, NEW.shard,
          OLD.terms AS had, NEW.terms AS has OFFSET 0) c, unnest(c.had) t WHERE t <> ALL (coalesce(c.has, '{}'))));
  END IF;
  IF NEW.terms IS NOT NULL THEN INSERT INTO index_terms (term, shard, times, prefix, id)
    SELECT t, c.shard, count, coalesce(left(c.key, 200), ''), c.id FROM (
        SELECT coalesce(NEW.id, OLD.id) AS id, coalesce(NEW.key, OLD.key) AS key, NEW.shard,
          OLD.terms AS had, NEW.terms AS has OFFSET 0) c, LATERAL (
      SELECT t, count(*) FROM unnest(c.has) t
      GROUP BY t HAVING count(*) IS DISTINCT FROM cardinality(array_positions(c.had, t))) counts
    ON CONFLICT (term, prefix, id) DO UPDATE SET times = excluded.times;
  END IF;
  RETURN NULL;
END
$$;

CREATE FUNCTION golden8.delete_lists() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'golden8', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
BEGIN
  IF current_setting('beamish.in_write', true) = 'on' AND pg_trigger_depth() = 1 THEN
    RETURN NULL;
  END IF;
  IF NOT EXISTS (SELECT FROM states WHERE id = OLD.id)
    AND NOT EXISTS (SELECT FROM absent WHERE id = OLD.id) THEN
    DELETE FROM events WHERE id = OLD.id;
    DELETE FROM receipts WHERE id = OLD.id;
    INSERT INTO absent (id, token, number, opened_at) VALUES (OLD.id, gen_random_uuid(), 0, now())
    ON CONFLICT (id) DO NOTHING;
    UPDATE entity_tables SET id = NULL WHERE id = OLD.id;
  END IF;
  RETURN NULL;
END
$$;

CREATE FUNCTION golden8.drop_tables() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'golden8', 'pg_temp'
    AS $$
BEGIN
  UPDATE entity_tables t SET id = NULL WHERE id IS NOT NULL
    AND NOT EXISTS (SELECT FROM states WHERE id = t.id)
    AND NOT EXISTS (SELECT FROM absent WHERE id = t.id AND bytes IS NOT NULL);
  DELETE FROM events t WHERE NOT EXISTS (SELECT FROM states WHERE id = t.id)
    AND NOT EXISTS (SELECT FROM absent WHERE id = t.id AND bytes IS NOT NULL);
  DELETE FROM receipts t WHERE NOT EXISTS (SELECT FROM states WHERE id = t.id)
    AND NOT EXISTS (SELECT FROM absent WHERE id = t.id AND bytes IS NOT NULL);
  RETURN NULL;
END
$$;

CREATE FUNCTION golden8.due_sends(own_run text, revives boolean) RETURNS jsonb
    LANGUAGE plpgsql
    SET search_path TO 'golden8', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_sort TO 'off'
    SET lock_timeout TO '5ms'
    AS $$
DECLARE
  began timestamptz := clock_timestamp();
  hosted text[] := ARRAY(SELECT jsonb_array_elements_text(entities) FROM hosts WHERE run = own_run);
  is_lead boolean := (SELECT id FROM hosts WHERE run = own_run) = (SELECT min(id) FROM "golden8".hosts
  WHERE delivers AND (SELECT true FROM "golden8".shards WHERE host = id LIMIT 1));
  names text[];
  last text := '';
BEGIN
  names := ARRAY(SELECT e FROM unnest(hosted) e
    WHERE (SELECT true FROM entity_sends WHERE entity = e AND turn IS NOT NULL ORDER BY turn LIMIT 1)
      OR revives AND (SELECT true FROM entity_sends WHERE due = 'infinity' AND entity = e LIMIT 1))
    || ARRAY(SELECT entity FROM (SELECT entity FROM entity_sends WHERE due <= now() ORDER BY due LIMIT 100) d
      WHERE is_lead OR entity = ANY (hosted));
  FOR step IN 1..CASE WHEN is_lead THEN 100 ELSE 0 END LOOP
    SELECT entity INTO last FROM entity_sends WHERE entity > last AND turn IS NOT NULL ORDER BY entity, turn LIMIT 1;
    EXIT WHEN last IS NULL;
    names := names || last;
  END LOOP;
  RETURN jsonb_build_object('entities', ARRAY(SELECT DISTINCT unnest(names)),
    'isSlow', clock_timestamp() - began > '200 ms');
END
$$;

CREATE FUNCTION golden8.open(ids bytea[], with_receipts boolean[]) RETURNS TABLE(n bigint, new_token uuid, head text, event_list json, receipt_list json, rest text)
    LANGUAGE plpgsql
    SET search_path TO 'golden8', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
  added bytea[];
  overtaken bytea[];
BEGIN
  new_token := gen_random_uuid();
  added := ARRAY(SELECT k.id FROM unnest(ids) k (id)
    WHERE (SELECT true FROM states WHERE id = k.id) IS NULL AND (SELECT true FROM absent WHERE id = k.id) IS NULL);
  IF added <> '{}' THEN
    WITH inserted AS (
      INSERT INTO absent (id, token, number, opened_at) SELECT k.id, new_token, 0, now() FROM unnest(added) k (id)
      ORDER BY 1 ON CONFLICT (id) DO NOTHING RETURNING id)
    SELECT coalesce(array_agg(id), '{}') INTO added FROM inserted;
    -- The first write of a key may have committed meanwhile.
    overtaken := ARRAY(SELECT id FROM states WHERE id = ANY (added));
    IF overtaken <> '{}' THEN
      DELETE FROM absent WHERE id = ANY (overtaken);
      added := ARRAY(SELECT unnest(added) EXCEPT SELECT unnest(overtaken));
    END IF;
    RETURN QUERY SELECT k.n, new_token, NULL::text, NULL::json, NULL::json, NULL::text
    FROM unnest(ids) WITH ORDINALITY k (id, n) WHERE k.id = ANY (added);
  END IF;

  IF cardinality(added) < cardinality(ids) THEN
    RETURN QUERY WITH wanted AS (
      SELECT k.*, (SELECT true FROM states WHERE id = k.id) AS is_present
      FROM unnest(ids, with_receipts) WITH ORDINALITY k (id, wants_receipts, n) WHERE k.id <> ALL (added)),
    present AS (
      UPDATE states s SET token = new_token, number = 0 FROM wanted k
      WHERE is_present AND s.ctid = (SELECT ctid FROM states WHERE id = k.id FOR NO KEY UPDATE SKIP LOCKED)
      RETURNING k.*, bytes),
    others AS (
      UPDATE absent a SET token = new_token, number = 0, opened_at = now() FROM wanted k
      WHERE is_present IS NULL AND a.ctid = (SELECT ctid FROM absent WHERE id = k.id FOR NO KEY UPDATE SKIP LOCKED)
      RETURNING k.*, bytes)
    SELECT k.n, new_token, encode(coalesce((
        SELECT substr(k.bytes, 1, tail.number::integer) || tail.bytes FROM events tail
        WHERE tail.id = k.id AND tail.feed = -1), k.bytes), 'base64'), lists.*
    FROM (TABLE present UNION ALL TABLE others) k
    LEFT JOIN LATERAL (
      SELECT * FROM read_lists(k.id, NULL, wants_receipts, 32000)
      WHERE (SELECT true FROM events WHERE id = k.id AND feed >= 0 LIMIT 1)
        OR wants_receipts AND (SELECT true FROM receipts WHERE id = k.id LIMIT 1)
      OFFSET 0) lists ON true;
  ELSIF added <> '{}' THEN
    SET LOCAL synchronous_commit = off;
  END IF;

  DELETE FROM absent WHERE id = ANY (ARRAY(
    SELECT id FROM absent WHERE bytes IS NULL AND opened_at < now() - interval '24 hours'
    ORDER BY opened_at LIMIT 64 + cardinality(ids) FOR UPDATE SKIP LOCKED));
END
$$;

CREATE FUNCTION golden8.read_lists(key_id bytea, start jsonb, with_receipts boolean, max_bytes integer, OUT event_list json, OUT receipt_list json, OUT rest text) RETURNS record
    LANGUAGE plpgsql STABLE
    SET search_path TO 'golden8', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_sort TO 'off'
    AS $$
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

CREATE FUNCTION golden8.read_rows(key_id bytea, wanted text, first bytea, beyond bytea, backwards boolean, max_rows integer, OUT row_list json, OUT is_last boolean) RETURNS record
    LANGUAGE plpgsql STABLE
    SET search_path TO 'golden8', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_sort TO 'off'
    AS $$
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
      EXIT WHEN total > 1000000;
    END LOOP;
  ELSE
    FOR r IN SELECT key, bytes FROM entity_rows WHERE number = table_number AND key >= first AND key < beyond
      ORDER BY key ASC LIMIT max_rows
    LOOP
      found_rows := found_rows || encode(r.key, 'hex') || encode(r.bytes, 'base64');
      total := total + length(r.bytes);
      EXIT WHEN total > 1000000;
    END LOOP;
  END IF;
  row_list := to_json(found_rows);
  is_last := total <= 1000000 AND cardinality(found_rows) < 2 * max_rows;
END
$$;

CREATE FUNCTION golden8.refuse_update() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  RAISE 'entity, key and state are read-only copies: Beamish would not see this change'
  USING HINT = 'Change a state with "npx beamish states put".';
END
$$;

CREATE FUNCTION golden8.release_sends() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'golden8', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_sort TO 'off'
    AS $$
DECLARE
  own bytea;
  s record;
BEGIN
  FOR own IN SELECT DISTINCT lane FROM deleted LOOP
    SELECT number, turn, due, stuck_at INTO s FROM entity_sends WHERE lane = own ORDER BY number LIMIT 1 FOR UPDATE;
    IF FOUND AND num_nonnulls(s.turn, s.due, s.stuck_at) = 0 THEN
      UPDATE entity_sends SET turn = lane WHERE lane = own AND number = s.number;
    END IF;
  END LOOP;
  RETURN NULL;
END
$$;

CREATE FUNCTION golden8.renew(r jsonb) RETURNS text
    LANGUAGE plpgsql
    SET search_path TO 'golden8', 'pg_temp'
    SET lock_timeout TO '1s'
    AS $$
DECLARE
  own bigint;
  names text[];
  numbers smallint[];
  claimed jsonb;
  sends jsonb;
BEGIN
  IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
    SET LOCAL synchronous_commit = on;
  END IF;
  IF r->'host' IS NOT NULL THEN
    INSERT INTO hosts (run, node, creation, port, entities, number, renewed_at)
    SELECT r->>'run', h.*, 0, now()
    FROM jsonb_to_record(r->'host') h (node text, creation bigint, port integer, entities jsonb)
    ON CONFLICT DO NOTHING;
    DELETE FROM hosts WHERE id IN (
      SELECT id FROM hosts
      WHERE run = r->>'replaces' OR (entities = '[]' AND renewed_at < now() - interval '1 minute')
      FOR UPDATE SKIP LOCKED);
  END IF;
  UPDATE hosts SET number = (r->>'number')::bigint, renewed_at = now(),
    lease_ms = (r->>'leaseMs')::integer, cookies = r->'cookies', problem = r->>'problem',
    stamp = concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), current_database(), tableoid), delivers = (r->'delivers')::boolean
  WHERE run = r->>'run' AND number >= (r->>'after')::bigint AND number < (r->>'number')::bigint
  RETURNING id INTO own;
  IF own IS NULL THEN RETURN NULL; END IF;
  IF r->>'type' = 'evict' THEN
    DELETE FROM hosts WHERE id IN (
      SELECT id FROM hosts JOIN jsonb_to_recordset(r->'rows') e (run text, number bigint) USING (run, number)
      FOR UPDATE OF hosts SKIP LOCKED);
  ELSIF r->>'type' IS NOT NULL THEN
    SELECT array_agg(list->>0), array_agg(one::smallint) INTO names, numbers
    FROM jsonb_array_elements(r->'shards') list, jsonb_array_elements(list->1) one;
    IF r->>'type' = 'release' THEN
      DELETE FROM shards WHERE (entity, shard) IN (SELECT * FROM unnest(names, numbers)) AND host = own;
    ELSE
      INSERT INTO shards SELECT *, own FROM unnest(names, numbers) ORDER BY 1, 2 ON CONFLICT DO NOTHING;
      SELECT jsonb_agg(jsonb_build_array(entity, list)) INTO claimed FROM (
        SELECT entity, jsonb_agg(shard) list FROM shards
        WHERE (entity, shard) IN (SELECT * FROM unnest(names, numbers)) AND host = own GROUP BY entity) c;
    END IF;
  END IF;
  IF r ? 'revives' THEN
    BEGIN
      sends := due_sends(r->>'run', (r->'revives')::boolean);
    EXCEPTION WHEN OTHERS THEN NULL;
    END;
  END IF;
  RETURN jsonb_build_object('claimed', coalesce(claimed, '[]'), 'sends', sends,
    'hosts', (
    SELECT jsonb_agg(jsonb_strip_nulls(to_jsonb(h) - 'id' - 'renewed_at' - 'stamp' - 'delivers' - 'port' || jsonb_build_object(
      CASE WHEN stamp = concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), current_database(), tableoid) THEN 'port' ELSE 'formerPort' END, port,
      'ageMs', 1000 * extract(epoch FROM now() - renewed_at))) ORDER BY id)
    FROM "golden8".hosts h));
END
$$;

CREATE FUNCTION golden8.send(entity text, key text, method text, args jsonb DEFAULT '[]'::jsonb, context jsonb DEFAULT '{}'::jsonb) RETURNS void
    LANGUAGE plpgsql
    AS $_$
BEGIN
  INSERT INTO "golden8".entity_sends (entity, key, method, args, context) VALUES ($1, $2, $3, $4, $5);
END
$_$;

CREATE FUNCTION golden8.settle_sends(changes jsonb) RETURNS integer
    LANGUAGE plpgsql
    SET search_path TO 'golden8', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_sort TO 'off'
    SET lock_timeout TO '500ms'
    AS $$
DECLARE
  c record;
  changed integer := 0;
BEGIN
  FOR c IN SELECT * FROM jsonb_to_recordset(changes) x (lane text, number bigint, id text, ready boolean,
    "nextId" text, "sinceMs" float8, failures integer, error text, "pauseMs" float8, "isStuck" boolean, host text)
  LOOP
    IF c.failures IS NULL THEN
      DELETE FROM entity_sends WHERE lane = decode(c.lane, 'hex') AND number = c.number AND id = c.id
        AND (c.ready OR turn IS NULL);
    ELSE
      UPDATE entity_sends SET id = c."nextId", since = c."sinceMs", failures = c.failures, error = c.error,
        turn = CASE WHEN c."pauseMs" IS NULL AND NOT c."isStuck" THEN lane END,
        due = CASE WHEN c.host IS NULL THEN now() + c."pauseMs" * interval '1 ms' ELSE 'infinity' END,
        stuck_at = CASE WHEN c."isStuck" THEN now() END, stuck_by = c.host
      WHERE lane = decode(c.lane, 'hex') AND number = c.number AND id = c.id AND (turn IS NOT NULL) = c.ready;
    END IF;
    changed := changed + FOUND::integer;
  END LOOP;
  RETURN changed;
END
$$;

CREATE FUNCTION golden8.take_sends(r jsonb) RETURNS jsonb
    LANGUAGE plpgsql
    SET search_path TO 'golden8', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_sort TO 'off'
    SET lock_timeout TO '500ms'
    AS $$
DECLARE
  wanted text := r->>'entity';
  own bigint := (SELECT id FROM hosts WHERE run = r->>'run');
  lead bigint := (SELECT min(id) FROM "golden8".hosts
  WHERE delivers AND (SELECT true FROM "golden8".shards WHERE host = id LIMIT 1));
  busy text := r->>'busy';
  place bytea := decode(r->>'after', 'hex');
  room integer := r->'count';
  retries integer := r->'retries';
  bytes integer := r->'bytes';
  holds integer := r->'holds';
  changed integer;
  revived integer := 0;
  s record;
  sends jsonb[] := '{}';
BEGIN
  PERFORM settle_sends(r->'outcomes');
  UPDATE entity_sends SET turn = lane, due = NULL WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM entity_sends WHERE due <= now() ORDER BY due LIMIT 1000 FOR UPDATE SKIP LOCKED));
  IF r->'revives' THEN
    UPDATE entity_sends SET turn = lane, due = NULL, stuck_at = NULL, stuck_by = NULL WHERE ctid = ANY (ARRAY(
      SELECT ctid FROM entity_sends WHERE due = 'infinity' AND entity = wanted AND stuck_by <> r->>'host'
        AND (substr(lane, 1, 2) IN (SELECT int2send(shard) FROM shards WHERE entity = wanted AND host = own)) IS TRUE
      LIMIT 1000 FOR UPDATE SKIP LOCKED));
    GET DIAGNOSTICS revived = ROW_COUNT;
  END IF;
  FOR step IN 1..3000 LOOP
    EXIT WHEN room <= 0 OR bytes <= 0;
    SELECT turn INTO place FROM entity_sends WHERE entity = wanted AND turn > place ORDER BY turn LIMIT 1;
    EXIT WHEN place IS NULL;
    CONTINUE WHEN strpos(busy, encode(place, 'hex')) > 0;
    IF (own = coalesce((SELECT (SELECT id FROM hosts WHERE id = host AND delivers) FROM shards
      WHERE entity = wanted AND shard = 256 * get_byte(place, 0) + get_byte(place, 1)), lead)) IS NOT TRUE THEN
      place := substr(place, 1, 2) || decode(repeat('ff', 15), 'hex');
      CONTINUE;
    END IF;
    SELECT * INTO s FROM entity_sends WHERE lane = place
      AND number = (SELECT number FROM entity_sends WHERE lane = place ORDER BY number LIMIT 1)
    FOR UPDATE SKIP LOCKED;
    CONTINUE WHEN NOT FOUND;
    IF s.due IS NOT NULL OR s.stuck_at IS NOT NULL THEN
      UPDATE entity_sends SET turn = NULL WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM entity_sends WHERE entity = wanted AND turn = place AND number + 0 > s.number
        LIMIT holds FOR UPDATE SKIP LOCKED));
      GET DIAGNOSTICS changed = ROW_COUNT;
      holds := holds - changed;
    ELSIF s.failures = 0 OR retries > 0 THEN
      IF s.since IS NULL THEN
        UPDATE entity_sends SET since = (r->'nowMs')::float8 WHERE lane = place AND number = s.number;
      END IF;
      sends := array_append(sends,
        jsonb_strip_nulls(jsonb_build_object('entity', s.entity, 'key', s.key,
  'method', s.method, 'id', s.id, 'lane', encode(s.lane, 'hex'), 'number', s.number, 'sentMs', s.sent_at,
  'sinceMs', s.since, 'failures', nullif(s.failures, 0), 'error', s.error, 'dueMs', nullif(s.due, 'infinity'),
  'atMs', s.stuck_at, 'host', s.stuck_by)) || jsonb_build_object('args', s.args::text, 'context', s.context::text));
      room := room - 1;
      retries := retries - least(s.failures, 1);
      bytes := bytes - octet_length(s.key) - octet_length(s.args::text) - octet_length(s.context::text);
    END IF;
  END LOOP;
  RETURN jsonb_build_object('sends', sends, 'after', encode(place, 'hex'), 'revives', revived = 1000);
END
$$;

CREATE FUNCTION golden8.write(ids bytea[], tokens uuid[], afters bigint[], numbers bigint[], entities text[], keys text[], presents boolean[], heads bytea[], copies text[], shard_list integer[], alarms double precision[], list_changes text[], signatures text[] DEFAULT NULL::text[], term_lists text[] DEFAULT NULL::text[]) RETURNS TABLE(n bigint, refusal text)
    LANGUAGE plpgsql
    SET search_path TO 'golden8', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $_$
DECLARE
  changes jsonb[];
BEGIN
  -- A lone write usually needs one small statement for its key. That would store an unchanged head again.
  IF cardinality(ids) = 1 AND presents[1] AND afters[1] > 0
    AND (list_changes[1] IS NULL OR length(heads[1]) <= 1000) THEN
    UPDATE states SET number = numbers[1], bytes = heads[1], state = copies[1]::jsonb, shard = shard_list[1],
      alarm = alarms[1], saved_at = now(), signature = coalesce(signatures[1], '')
    WHERE ctid = (
      SELECT ctid FROM states WHERE id = ids[1] AND token = tokens[1] AND number BETWEEN afters[1] AND numbers[1]
        AND terms IS NOT DISTINCT FROM nullif(split_part(term_lists[1], ' ', 1), '')::uuid[] AND places IS NOT DISTINCT FROM nullif(split_part(term_lists[1], ' ', 2), '')::bytea[]
      FOR NO KEY UPDATE SKIP LOCKED);
    IF FOUND THEN changes := list_changes::jsonb[]; END IF;
  END IF;
  IF changes IS NULL THEN
  DECLARE
    batch record;
  BEGIN
    -- Locks the row of each write that applies. The arrays have an element for each write, like the arguments.
    -- The booleans say which of the later statements have work.
    SELECT array_agg(in_states) AS in_states, array_agg(in_absent) AS in_absent, array_agg(applies) AS applied,
      array_agg(is_same) AS unchanged, array_agg(to_absent) AS to_absent, array_agg(reindexes) AS reindexed,
      array_agg(change) AS changes,
      array_agg(in_states) FILTER (WHERE in_states IS NOT NULL AND NOT present) AS leave_states,
      array_agg(in_absent) FILTER (WHERE in_absent IS NOT NULL AND NOT to_absent) AS leave_absent,
      bool_or(NOT applies) AS refuses, bool_or(to_absent) AS fills_absent,
      bool_or(present AND in_states IS NOT NULL) AS updates, bool_or(present AND in_absent IS NOT NULL) AS creates,
      bool_or(reindexes AND had_terms IS NOT NULL) AS had_terms, bool_or(reindexes AND terms IS NOT NULL) AS has_terms,
      bool_or(reindexes AND had_places IS NOT NULL) AS had_places, bool_or(reindexes AND places IS NOT NULL) AS has_places
    INTO batch FROM (
      SELECT *, applies AND (had_terms, had_places) IS DISTINCT FROM (terms, places) AS reindexes,
        applies AND NOT present AND NOT (is_removal AND was_blank IS TRUE) AS to_absent,
        CASE WHEN NOT applies THEN NULL WHEN is_removal THEN '{"clears": true, "tables": []}' ELSE lists::jsonb END AS change
      FROM (
        SELECT present, lists, head IS NULL AS is_removal, coalesce(kept.ctid, removed.ctid) AS in_states,
          a.ctid AS in_absent, coalesce(kept.ctid, removed.ctid, a.ctid) IS NOT NULL AS applies,
          length(head) > 1000 AND kept.bytes = head AS is_same, a.was_blank,
          coalesce(kept.terms, removed.terms) AS had_terms, CASE WHEN present THEN nullif(split_part(entry, ' ', 1), '')::uuid[] END AS terms,
          coalesce(kept.places, removed.places) AS had_places, CASE WHEN present THEN nullif(split_part(entry, ' ', 2), '')::bytea[] END AS places
        FROM unnest(ids, tokens, afters, numbers, presents, heads, list_changes, term_lists)
          WITH ORDINALITY u (id, token, after, number, present, head, lists, entry, n)
        LEFT JOIN LATERAL (SELECT ctid, bytes, terms, places FROM states WHERE id = u.id AND token = u.token AND number BETWEEN u.after AND u.number AND present
          FOR NO KEY UPDATE SKIP LOCKED) kept ON true
        LEFT JOIN LATERAL (SELECT ctid, terms, places FROM states WHERE id = u.id AND token = u.token AND number BETWEEN u.after AND u.number AND NOT present
          FOR UPDATE SKIP LOCKED) removed ON true
        LEFT JOIN LATERAL (SELECT ctid, bytes IS NULL AS was_blank FROM absent WHERE id = u.id AND token = u.token AND number BETWEEN u.after AND u.number
          AND coalesce(kept.ctid, removed.ctid) IS NULL FOR UPDATE SKIP LOCKED) a ON true
        ORDER BY u.n) locked) w;
    changes := batch.changes;

    IF batch.refuses THEN
      RETURN QUERY SELECT u.n, (
        SELECT CASE bool_or(id = u.id AND token = u.token AND number BETWEEN u.after AND u.number) WHEN true THEN 'locked' WHEN false THEN 'fenced' ELSE 'missing' END
        FROM (SELECT id, token, number FROM states WHERE id = u.id
          UNION ALL SELECT id, token, number FROM absent WHERE id = u.id) r)
      FROM unnest(ids, tokens, afters, numbers, batch.applied) WITH ORDINALITY u (id, token, after, number, applied, n)
      WHERE NOT applied;
    END IF;

    IF batch.had_terms THEN DELETE FROM index_terms WHERE ctid = ANY (ARRAY(
      SELECT (SELECT ctid FROM index_terms WHERE term = t AND prefix = coalesce(left(c.key, 200), '') AND id = c.id)
      FROM (
        SELECT u.id, coalesce(s.key, u.key) AS key, u.shard, s.terms AS had, CASE WHEN present THEN nullif(split_part(entry, ' ', 1), '')::uuid[] END AS has
        FROM unnest(ids, keys, shard_list, presents, term_lists, batch.reindexed, batch.in_states)
          u (id, key, shard, present, entry, reindexed, in_states)
        LEFT JOIN LATERAL (SELECT key, terms FROM states WHERE ctid = in_states OFFSET 0) s ON true
        WHERE reindexed OFFSET 0) c, unnest(c.had) t WHERE t <> ALL (coalesce(c.has, '{}'))));
    END IF;
    IF batch.has_terms THEN INSERT INTO index_terms (term, shard, times, prefix, id)
    SELECT t, c.shard, count, coalesce(left(c.key, 200), ''), c.id FROM (
        SELECT u.id, coalesce(s.key, u.key) AS key, u.shard, s.terms AS had, CASE WHEN present THEN nullif(split_part(entry, ' ', 1), '')::uuid[] END AS has
        FROM unnest(ids, keys, shard_list, presents, term_lists, batch.reindexed, batch.in_states)
          u (id, key, shard, present, entry, reindexed, in_states)
        LEFT JOIN LATERAL (SELECT key, terms FROM states WHERE ctid = in_states OFFSET 0) s ON true
        WHERE reindexed OFFSET 0) c, LATERAL (
      SELECT t, count(*) FROM unnest(c.has) t
      GROUP BY t HAVING count(*) IS DISTINCT FROM cardinality(array_positions(c.had, t))) counts
    ON CONFLICT (term, prefix, id) DO UPDATE SET times = excluded.times;
    END IF;
    IF batch.had_places THEN DELETE FROM index_places WHERE ctid = ANY (ARRAY(
      SELECT (SELECT ctid FROM index_places WHERE stem = substr(p, 1, 1500) AND id = c.id)
      FROM (
        SELECT u.id, coalesce(s.key, u.key) AS key, u.shard, s.places AS had, CASE WHEN present THEN nullif(split_part(entry, ' ', 2), '')::bytea[] END AS has
        FROM unnest(ids, keys, shard_list, presents, term_lists, batch.reindexed, batch.in_states)
          u (id, key, shard, present, entry, reindexed, in_states)
        LEFT JOIN LATERAL (SELECT key, places FROM states WHERE ctid = in_states OFFSET 0) s ON true
        WHERE reindexed OFFSET 0) c, unnest(c.had) p WHERE p <> ALL (coalesce(c.has, '{}'))));
    END IF;
    IF batch.has_places THEN INSERT INTO index_places (stem, id, rest)
    SELECT substr(p, 1, 1500), c.id, substr(p, 1501)
    FROM (
        SELECT u.id, coalesce(s.key, u.key) AS key, u.shard, s.places AS had, CASE WHEN present THEN nullif(split_part(entry, ' ', 2), '')::bytea[] END AS has
        FROM unnest(ids, keys, shard_list, presents, term_lists, batch.reindexed, batch.in_states)
          u (id, key, shard, present, entry, reindexed, in_states)
        LEFT JOIN LATERAL (SELECT key, places FROM states WHERE ctid = in_states OFFSET 0) s ON true
        WHERE reindexed OFFSET 0) c, unnest(c.has) p WHERE p <> ALL (coalesce(c.had, '{}'))
    ON CONFLICT DO NOTHING;
    END IF;

    PERFORM set_config('beamish.in_write', 'on', true);
    IF batch.updates THEN
      UPDATE states s SET number = u.number, shard = u.shard, alarm = u.alarm, saved_at = now(),
        bytes = CASE WHEN is_same THEN s.bytes ELSE head END,
        state = CASE WHEN is_same THEN s.state
          WHEN length(head) > 1000 AND copy IS NOT NULL THEN coalesce(nullif(copy::jsonb, s.state), s.state)
          ELSE copy::jsonb END,
        signature = coalesce(u.signature, ''), terms = nullif(split_part(entry, ' ', 1), '')::uuid[], places = nullif(split_part(entry, ' ', 2), '')::bytea[]
      FROM unnest(batch.in_states, batch.unchanged, presents, numbers, heads, copies, shard_list, alarms, signatures,
        term_lists) u (in_states, is_same, present, number, head, copy, shard, alarm, signature, entry)
      WHERE present AND s.ctid = in_states;
    END IF;
    IF batch.fills_absent THEN
      INSERT INTO absent (id, token, number, opened_at, entity, key, alarm, shard, bytes)
      SELECT id, coalesce(kept.token, gen_random_uuid()), coalesce(kept.number, 0),
        CASE WHEN c->'isFinished' = 'true' THEN 'infinity'::timestamptz ELSE now() END,
        kept.entity, kept.key, kept.alarm, kept.shard, head
      FROM unnest(batch.to_absent, ids, tokens, numbers, entities, keys, alarms, shard_list, heads, changes)
        u (to_absent, id, token, number, entity, key, alarm, shard, head, c)
      LEFT JOIN LATERAL (SELECT token, number, entity, key, alarm, shard WHERE head IS NOT NULL) kept ON true
      WHERE to_absent ORDER BY id
      ON CONFLICT (id) DO UPDATE SET token = excluded.token, number = excluded.number, opened_at = excluded.opened_at,
        entity = excluded.entity, key = excluded.key, alarm = excluded.alarm, shard = excluded.shard, bytes = excluded.bytes;
    END IF;
    IF batch.creates THEN
      INSERT INTO states (entity, key, state, saved_at, alarm, shard, id, token, number, bytes, signature, terms, places)
      SELECT entity, key, copy::jsonb, now(), alarm, shard, id, token, number, head, coalesce(signature, ''),
        nullif(split_part(entry, ' ', 1), '')::uuid[], nullif(split_part(entry, ' ', 2), '')::bytea[]
      FROM unnest(batch.in_absent, presents, ids, tokens, numbers, entities, keys, heads, copies, shard_list, alarms,
        signatures, term_lists) u (in_absent, present, id, token, number, entity, key, head, copy, shard, alarm, signature, entry)
      WHERE present AND in_absent IS NOT NULL;
    END IF;
    IF batch.leave_absent IS NOT NULL THEN DELETE FROM absent WHERE ctid = ANY (batch.leave_absent); END IF;
    IF batch.leave_states IS NOT NULL THEN DELETE FROM states WHERE ctid = ANY (batch.leave_states); END IF;
    PERFORM set_config('beamish.in_write', '', true);
  END;
  END IF;
  IF array_remove(changes, NULL) <> '{}' THEN
  DECLARE
    all_changes jsonb := to_jsonb(changes);
    gone tid[];
    lacking text;
  BEGIN
    -- "clears" deletes all events and receipts. "firsts" has for each feed the first event that stays.
    gone := ARRAY(SELECT e.ctid FROM unnest(ids, changes) u (id, c), LATERAL (
      SELECT ctid FROM events WHERE id = u.id AND (c->'clears' = 'true' OR c->'firsts' = '[]')
      UNION ALL
      SELECT ctid FROM events WHERE id = u.id AND feed = -1 AND c->'firsts' <> '[]'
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
      FROM unnest(ids, changes) u (id, c), jsonb_array_elements(c->'events') e
      ON CONFLICT (id, feed, number) DO UPDATE SET bytes = excluded.bytes;
    END IF;

    -- Each write also deletes some expired receipts of its key.
    gone := ARRAY(SELECT r.ctid FROM unnest(ids, changes) u (id, c), LATERAL (
      SELECT ctid FROM receipts WHERE id = u.id
        AND until <= CASE c->'clears' WHEN 'true' THEN 'Infinity' ELSE (c->'savedMs')::double precision END
      ORDER BY until LIMIT CASE c->'clears' WHEN 'true' THEN NULL ELSE 256 + jsonb_array_length(c->'receipts') END) r
      WHERE c IS NOT NULL);
    IF gone <> '{}' THEN DELETE FROM receipts WHERE ctid = ANY (gone); END IF;
    IF all_changes @? '$[*].receipts[0]' THEN
      INSERT INTO receipts (id, receipt, until, bytes)
      SELECT u.id, decode(r->>0, 'base64'), (r->1)::double precision, decode(r->>2, 'base64')
      FROM unnest(ids, changes) u (id, c), jsonb_array_elements(c->'receipts') r
      ON CONFLICT (id, receipt) DO UPDATE SET until = excluded.until, bytes = excluded.bytes;
    END IF;

    -- "needs" has the tables that the key must have already. Releases before version 7 send none.
    -- The error undoes the whole batch, and the node sends the other writes again.
    IF all_changes @? '$[*].needs' THEN
      SELECT concat(entity, '/', key) INTO lacking
      FROM unnest(ids, entities, keys, changes) u (id, entity, key, c)
      WHERE c ? 'needs' AND NOT c->'needs' <@ to_jsonb(ARRAY(SELECT table_id FROM entity_tables WHERE id = u.id));
      IF FOUND THEN
        RAISE 'a table of % is missing in entity_tables', lacking USING ERRCODE = 'ZB001';
      END IF;
    END IF;
    -- "tables" is there if the tables of the key have changed.
    IF all_changes @? '$[*].tables' THEN
      UPDATE entity_tables SET id = NULL WHERE ctid = ANY (ARRAY(SELECT t.ctid FROM unnest(ids, changes) u (id, c), LATERAL (
        SELECT ctid FROM entity_tables WHERE id = u.id AND NOT c->'tables' ? table_id OFFSET 0) t));
      INSERT INTO entity_tables (id, table_id) SELECT u.id, jsonb_array_elements_text(c->'tables') FROM unnest(ids, changes) u (id, c)
      ON CONFLICT (id, table_id) DO NOTHING;
    END IF;
    -- A row without bytes is deleted.
    IF all_changes @? '$[*].rows' THEN
      WITH given AS MATERIALIZED (
        SELECT (SELECT number FROM entity_tables WHERE id = u.id AND table_id = r->>0) AS number,
          decode(r->>1, 'hex') AS key, decode(r->>2, 'base64') AS bytes
        FROM unnest(ids, changes) u (id, c), jsonb_array_elements(c->'rows') r),
      deleted AS (
        DELETE FROM entity_rows WHERE ctid = ANY (ARRAY(
          SELECT (SELECT ctid FROM entity_rows WHERE number = g.number AND key = g.key)
          FROM given g WHERE g.bytes IS NULL)))
      INSERT INTO entity_rows SELECT * FROM given WHERE bytes IS NOT NULL
      ON CONFLICT (number, key) DO UPDATE SET bytes = excluded.bytes;
    END IF;
  END;
  END IF;
END
$_$;

SET default_tablespace = '';

SET default_table_access_method = heap;

CREATE TABLE golden8.absent (
    entity text COLLATE pg_catalog."C",
    key text COLLATE pg_catalog."C",
    opened_at timestamp with time zone,
    alarm double precision,
    shard integer,
    id bytea NOT NULL,
    token uuid NOT NULL,
    number bigint NOT NULL,
    bytes bytea
);

CREATE TABLE golden8.beamish_version (
    version integer NOT NULL,
    compatible_with integer NOT NULL,
    salt uuid
);

CREATE TABLE golden8.entity_rows (
    number bigint NOT NULL,
    key bytea NOT NULL,
    bytes bytea NOT NULL
);

CREATE TABLE golden8.entity_sends (
    entity text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    method text NOT NULL,
    args jsonb DEFAULT '[]'::jsonb NOT NULL,
    context jsonb DEFAULT '{}'::jsonb NOT NULL,
    sent_at timestamp with time zone DEFAULT now() NOT NULL,
    lane bytea NOT NULL,
    number bigint NOT NULL,
    id text DEFAULT gen_random_uuid() NOT NULL,
    turn bytea,
    since double precision,
    failures integer DEFAULT 0 NOT NULL,
    error text,
    due timestamp with time zone,
    stuck_at timestamp with time zone,
    stuck_by text
);

ALTER TABLE golden8.entity_sends ALTER COLUMN number ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME golden8.entity_sends_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE golden8.entity_tables (
    number bigint NOT NULL,
    id bytea,
    table_id text NOT NULL COLLATE pg_catalog."C"
);

ALTER TABLE golden8.entity_tables ALTER COLUMN number ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME golden8.entity_tables_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE golden8.events (
    id bytea NOT NULL,
    feed integer NOT NULL,
    number bigint NOT NULL,
    bytes bytea NOT NULL
);

CREATE TABLE golden8.hosts (
    id bigint NOT NULL,
    run text NOT NULL,
    node text NOT NULL,
    creation bigint NOT NULL,
    port integer,
    entities jsonb NOT NULL,
    number bigint NOT NULL,
    renewed_at timestamp with time zone NOT NULL,
    lease_ms integer,
    cookies jsonb,
    problem text,
    stamp text,
    delivers boolean
)
WITH (fillfactor='20');

ALTER TABLE golden8.hosts ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME golden8.hosts_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE golden8.index_places (
    stem bytea NOT NULL,
    id bytea NOT NULL,
    rest bytea NOT NULL
);

CREATE TABLE golden8.index_terms (
    term uuid NOT NULL,
    shard integer NOT NULL,
    times integer NOT NULL,
    prefix text NOT NULL COLLATE pg_catalog."C",
    id bytea NOT NULL
);

CREATE TABLE golden8.receipts (
    id bytea NOT NULL,
    receipt bytea NOT NULL,
    until double precision NOT NULL,
    bytes bytea NOT NULL
);

CREATE TABLE golden8.shards (
    entity text NOT NULL COLLATE pg_catalog."C",
    shard smallint NOT NULL,
    host bigint NOT NULL
);

CREATE TABLE golden8.states (
    entity text NOT NULL COLLATE pg_catalog."C",
    key text COLLATE pg_catalog."C",
    state jsonb,
    saved_at timestamp with time zone NOT NULL,
    alarm double precision,
    shard integer NOT NULL,
    id bytea NOT NULL,
    token uuid NOT NULL,
    number bigint NOT NULL,
    bytes bytea NOT NULL,
    signature text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    terms uuid[],
    places bytea[]
)
WITH (fillfactor='70');

COMMENT ON COLUMN golden8.states.state IS 'A read-only copy for queries. Beamish loads the column bytes.';

COPY golden8.absent (entity, key, opened_at, alarm, shard, id, token, number, bytes) FROM stdin;
bank	refused	2027-01-04 13:01:34.255044+00	4921131694231	183	\\x98f6b5934658877a2f72797f8839d6718c39da33e82669ab73e781f2c5bd9614	7a19a89c-1034-490c-b239-365f9ff79303	1	\\xc188b06265616d6973682e656e76656c6f7065a6616273656e74a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a57374617465c70000a6616c61726d7380af7265636569707473556e74696c4d73cf00000479ca4e7897a773617665644d73cf0000019b8919489ea5666565647390
\.

COPY golden8.beamish_version (version, compatible_with, salt) FROM stdin;
8	1	b7396308-f8c3-4d4d-b698-bd702378f605
\.

COPY golden8.entity_rows (number, key, bytes) FROM stdin;
1	\\x0765633461363362356164356661636237313532663734343831626161313531352d302d3100	\\xc100
2	\\x048000000000000000	\\xc182a6686f6c64657286a761646472657373ad6f726465722f6c696d69746564a47461736ba46d61696ea372756ed9206563346136336235616435666163623731353266373434383162616131353135a5696e64657800a5636f756e7401a56c6162656ca4776f726ba773696e63654d73cf0000019b89193209
\.

COPY golden8.entity_sends (entity, key, method, args, context, sent_at, lane, number, id, turn, since, failures, error, due, stuck_at, stuck_by) FROM stdin;
bank	exhausted	add	["failing"]	{}	2027-01-04 13:01:34.02346+00	\\x03e7b9abb137545f953c4b34a8674751	4	65477e6d-d51b-4ed5-b7d6-10b9a76235fe	\N	1767531694217	11	call of add failed: <a-c6336260@127.0.0.1:21.0> (bank/exhausted) threw an error, and has undone its changes since the last commit point ({undone, Error: down})	infinity	2027-01-04 13:01:34.238497+00	a-c6336260@127.0.0.1 259015563
bank	refused	add	["refused"]	{}	2027-01-04 13:01:33.993796+00	\\x00b7803601bf95e7aed58cc63836ad71	2	6e8734e5-ab1c-4b6b-ab87-c227c7570665	\N	1767531694217	1	closed	\N	2027-01-04 13:01:34.296702+00	\N
bank	refused	add	["held"]	{}	2027-01-04 13:01:34.008807+00	\\x00b7803601bf95e7aed58cc63836ad71	3	e6cade88-37eb-467e-b5f5-30560ccc8a58	\N	\N	0	\N	\N	\N	\N
bank	waiting	add	["held"]	{}	2027-01-04 13:01:34.065705+00	\\x02dacdf9edd562caa2e58fa9e609a501	6	bc2546ac-02d0-4f69-bdc9-9143c64f0697	\N	\N	0	\N	\N	\N	\N
bank	waiting	add	["failing"]	{}	2027-01-04 13:01:34.05419+00	\\x02dacdf9edd562caa2e58fa9e609a501	5	773699f2-126e-4ccf-a0f2-b364e9953ab3	\N	1767531694217	2	call of add failed: <a-c6336260@127.0.0.1:19.0> (bank/waiting) threw an error, and has undone its changes since the last commit point ({undone, Error: down})	2026-01-04 13:01:38.201669+00	\N	\N
bank	committed	add	["once"]	{}	2027-01-04 13:01:37.453518+00	\\x02e43cf1557e25a05ec9a63f663fefec	7	2e9e246c-e52f-4f7b-88cf-d293f63671cc	\\x02e43cf1557e25a05ec9a63f663fefec	1767531694073	0	\N	\N	\N	\N
bank	ready	add	["context"]	{"user": "ada"}	2027-01-04 13:01:37.453518+00	\\x011b252a595bcde62d5013f17636e737	8	f932392c-170b-4e23-85c5-f5a2b711a008	\\x011b252a595bcde62d5013f17636e737	\N	0	\N	\N	\N	\N
bank	ready	add	[{"list": [1.5, null]}]	{}	2027-01-04 13:01:37.453518+00	\\x011b252a595bcde62d5013f17636e737	9	d2be72a3-e80b-4ba7-8988-ff6975c49094	\\x011b252a595bcde62d5013f17636e737	\N	0	\N	\N	\N	\N
\.

COPY golden8.entity_tables (number, id, table_id) FROM stdin;
1	\\x796601ab71c39f469cde477af9284428b95a8ec34fd7e1edf7d677597fe409cc	c9a7f13336e840bb
2	\\x796601ab71c39f469cde477af9284428b95a8ec34fd7e1edf7d677597fe409cc	7579e1c58033fb2f
\.

COPY golden8.events (id, feed, number, bytes) FROM stdin;
\\xe8ee0973288be2b93b5f867135de9ca73b8acd318522528c275e092841ed908a	0	1	\\xc194000101ac713937776c61357438647873
\\xe8ee0973288be2b93b5f867135de9ca73b8acd318522528c275e092841ed908a	1	1	\\xc194010101ae31347a30303937316a6e34307632
\\xe8ee0973288be2b93b5f867135de9ca73b8acd318522528c275e092841ed908a	0	2	\\xc193000202
\\xe8ee0973288be2b93b5f867135de9ca73b8acd318522528c275e092841ed908a	1	2	\\xc193010202
\\xe8ee0973288be2b93b5f867135de9ca73b8acd318522528c275e092841ed908a	0	3	\\xc193000303
\\xe8ee0973288be2b93b5f867135de9ca73b8acd318522528c275e092841ed908a	1	3	\\xc193010303
\\xe8ee0973288be2b93b5f867135de9ca73b8acd318522528c275e092841ed908a	0	4	\\xc193000404
\\xe8ee0973288be2b93b5f867135de9ca73b8acd318522528c275e092841ed908a	1	4	\\xc193010404
\\xe8ee0973288be2b93b5f867135de9ca73b8acd318522528c275e092841ed908a	0	5	\\xc193000505
\\xe8ee0973288be2b93b5f867135de9ca73b8acd318522528c275e092841ed908a	1	5	\\xc193010505
\\xe8ee0973288be2b93b5f867135de9ca73b8acd318522528c275e092841ed908a	-1	2175	\\x7265636569707473556e74696c4d7300a773617665644d73cf0000019b89193158a566656564739283a46e616d65a573686f7274a5666972737404a677726974657292ac713937776c613574386478730183a46e616d65a46c6f6e67a5666972737401a46b656570cdc350
\\x148492f8688675ef6a34ffc4d038d8722c7db4a7a34cf07de71c1b3921afb74b	0	1	\\xc194000186a372756ed9203962626533303166303162353533616663636537333630383033396537363964a9737461727465644d73cf0000019b89193178a973756363656564656482a5737465707393a772657365727665a6636861726765a3656e64a5636f756e7403a973746f707065644d73cf0000019b89193185a973746570436f756e7403a4706173749396a772657365727665a473746570cf0000019b89193178cf0000019b8919317e01a576616c756596a6636861726765a473746570cf0000019b8919317ecf0000019b8919318501a576616c756596a3656e64a6757064617465cf0000019b89193185cf0000019b8919318500a576616c7565ad316174666b6e3179646e363871
\\x3f9165977456caf34731f0b6f37506368b012a0e9334a75b643895dd49d73691	0	1	\\xc194000181a46172677391da044c6161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161ad3173327763756a6a6476347178
\\x97740c1f2f1e83d07e12bce0f809ae5d9d9cffd3df92c061c112247fd4d345c6	0	2	\\xc19300028ba372756ed9206134323161366337626466323161616364643466353565636230373237393330a9737461727465644d73cf0000019b89193172a973746f707065644d73cf0000019b89193176a56572726f72a86465636c696e6564a473746570a6636861726765a4636f6465a84445434c494e4544a5737461636bda012e6174202f746d702f67372f6265616d6973682f737065632f73746f726167652f676f6c64656e2d747269702e74733a3138393a35300a6174202f746d702f67372f6265616d6973682f7372632f656e746974792f7461736b732f617474656d7074732e74733a3238313a35330a617420446561746857617463682e72756e20282f746d702f67372f6265616d6973682f7372632f656e746974792f6b65792f6465617468732f77617463682e74733a3230333a3435290a61742072756e20282f746d702f67372f6265616d6973682f7372632f656e746974792f7461736b732f617474656d7074732e74733a3238313a3336290a6174204173796e635265736f757263652e72756e496e4173796e6353636f706520286e6f64653a6173796e635f686f6f6b733a3232373a313429a5696e70757483a461726773911ea7636f6e74657874ae7b2275736572223a22616461227da973756363656564656482a5737465707391a772657365727665a5636f756e7401a973746570436f756e7402a4706173749296a772657365727665a473746570cf0000019b89193172cf0000019b8919317401a576616c756596a6636861726765a473746570cf0000019b89193174cf0000019b8919317601a56572726f72a7726572756e4173d9203061376366613865393438343532386465666465383965386263346136643137
\\x97740c1f2f1e83d07e12bce0f809ae5d9d9cffd3df92c061c112247fd4d345c6	0	3	\\xc19300038aa372756ed9203061376366613865393438343532386465666465383965386263346136643137a9737461727465644d73cf0000019b891932b4a973746f707065644d73cf0000019b891932bca56572726f72a86465636c696e6564a473746570a6636861726765a4636f6465a84445434c494e4544a5737461636bda012e6174202f746d702f67372f6265616d6973682f737065632f73746f726167652f676f6c64656e2d747269702e74733a3138393a35300a6174202f746d702f67372f6265616d6973682f7372632f656e746974792f7461736b732f617474656d7074732e74733a3238313a35330a617420446561746857617463682e72756e20282f746d702f67372f6265616d6973682f7372632f656e746974792f6b65792f6465617468732f77617463682e74733a3230333a3435290a61742072756e20282f746d702f67372f6265616d6973682f7372632f656e746974792f7461736b732f617474656d7074732e74733a3238313a3336290a6174204173796e635265736f757263652e72756e496e4173796e6353636f706520286e6f64653a6173796e635f686f6f6b733a3232373a313429a5696e70757483a461726773911ea7636f6e74657874ae7b2275736572223a22616461227da973756363656564656482a5737465707391a772657365727665a5636f756e7401a973746570436f756e7402a4706173749296a772657365727665a473746570cf0000019b891932b4cf0000019b891932b701a576616c756596a6636861726765a473746570cf0000019b891932b7cf0000019b891932bc01a56572726f72
\.

COPY golden8.hosts (id, run, node, creation, port, entities, number, renewed_at, lease_ms, cookies, problem, stamp, delivers) FROM stdin;
4	1jepkyu1abq87l1ptkg3g-1	a-5360440b@127.0.0.1	3291654426	37407	["desk"]	2	2027-01-04 13:01:37.379462+00	2000	[53053]	\N	1799067687.803840 postgres 16425	t
\.

COPY golden8.index_places (stem, id, rest) FROM stdin;
\.

COPY golden8.index_terms (term, shard, times, prefix, id) FROM stdin;
959563bb-3a88-b998-04d8-0b58fa3e85d5	552	1	slot	\\xb003b3369fcd9e29b7d1f9ad1dc0d286dad369c24ee7e8f9d37419ac82a0c7a5
fd20ad47-4dcb-8aa1-a912-6fc69e4df220	353	1	named	\\x3f9165977456caf34731f0b6f37506368b012a0e9334a75b643895dd49d73691
2d39437f-ce34-7159-f85f-d700d34a8708	787	1	timeout	\\xaba1a4c5e1c95f44fad52dbe8692aee854f4f29111edc3e70b0bf409b27c1f86
2d39437f-ce34-7159-f85f-d700d34a8708	515	1	nested	\\x72cc94b8b9711cb8aa5c2ab049d1f75d9f83d5b589927ea18a84a4b58c5227d7
2d39437f-ce34-7159-f85f-d700d34a8708	593	1	shield	\\xcbd4a67c53f71264c7e41e0f3ce47b8c412d2f89bcb50e9ca17103304496ef67
2d39437f-ce34-7159-f85f-d700d34a8708	618	1	cleanup	\\x63b781b445bca7d65befac3f241ae3e7c98c09df6a2a3add40578ed896d8fbe4
2d39437f-ce34-7159-f85f-d700d34a8708	667	1	cancelled	\\xd2c21af83f7a17f12e1ce5eecf3f590dbc214ea58269724930fad479e13333d2
959563bb-3a88-b998-04d8-0b58fa3e85d5	604	1	race	\\x5cae9583e2a7d63aae2e081512ef50ff41f91d8217185e86bdebd4323881241a
959563bb-3a88-b998-04d8-0b58fa3e85d5	214	1	closing	\\xec8b0b44429df2b73137e71e62ac84bbc7ef8638650463021af8d392370232b8
2d39437f-ce34-7159-f85f-d700d34a8708	407	1	unstored	\\x5e4cb8bbae3fb29913b5bb8f8833cfaf40cc895e2a577e420bf92f1588ee9465
c298d911-136e-5efb-cc0a-bcfc450a2fb5	589	1	used	\\x4972886c6f5a7456e5a4d157c53279627901baa5feb4477bed97ed13d80a36b7
df5a4eb8-dd2f-f069-1c08-4632c33db63e	817	1	asks	\\x16ba70d8828d590fc101f76777ba581870be26d6db3379c98d16683c858bb7a2
fd20ad47-4dcb-8aa1-a912-6fc69e4df220	193	1	limited	\\xf9a8d00ed7d2ff51655bc64ed0709ab5bf667c31527333544996335e79949ab0
fd20ad47-4dcb-8aa1-a912-6fc69e4df220	743	1	child	\\x9afbf79c53680bf4014f027af483a0d6c75b33390a5d3526b37f55b1f8f6985e
2d39437f-ce34-7159-f85f-d700d34a8708	145	1	reopened	\\xfb220231d795bfb3bb289597b0ac55359793357b91b27dc8ee8e67552d679a92
220b4c62-a6b0-2536-74dc-2dc67424d798	486	1	failed	\\x97740c1f2f1e83d07e12bce0f809ae5d9d9cffd3df92c061c112247fd4d345c6
fd20ad47-4dcb-8aa1-a912-6fc69e4df220	904	1	parent	\\xcfbe47c3908813e6a8f80c64c64bfd6c45d427329a5b4d2f498badb7e2cc58fa
2d39437f-ce34-7159-f85f-d700d34a8708	16	1	queued	\\xe949698776ac81a46f4c0ff6df22fbf9cba5b127ae0db58d54ee8be8f28d317d
fd20ad47-4dcb-8aa1-a912-6fc69e4df220	817	1	asks	\\x16ba70d8828d590fc101f76777ba581870be26d6db3379c98d16683c858bb7a2
b836bb37-2012-fec2-ed63-308cbf7218f1	485	1	asked	\\xb744e7e3270f7ea77772aef2b27622d0a4ede11df81b534b8e3f71c02b7da6c3
\.

COPY golden8.receipts (id, receipt, until, bytes) FROM stdin;
\\xb744e7e3270f7ea77772aef2b27622d0a4ede11df81b534b8e3f71c02b7da6c3	\\x021442a3d7a566cbe80f7d2e213eb0df2293d062dd81aa6f031407088dba0280	4921131692913	\\xc185a26964d93964757261626c653a30396130663562613630313866373363353936666336346365616264343633312d37386366346237623330323437323562a7756e74696c4d73cf00000479ca4e7371a463616c6cb07643432f6333467a7a2f4d716e6a7847a76f7574636f6d65a6616e73776572a576616c756501
\\x98f6b5934658877a2f72797f8839d6718c39da33e82669ab73e781f2c5bd9614	\\x95b48020aa4198d0dd79f2b6c4fb40893345baf37176882a75eff4657d375963	4921131694231	\\xc185a26964d92c64757261626c653a36653837333465352d616231632d346236622d616238372d633232376337353730363635a7756e74696c4d73cf00000479ca4e7897a463616c6cb0724a786d493943733530677333457657a76f7574636f6d65a56572726f72a576616c756582a76d657373616765a6636c6f736564a464617461c70000
\\xf001e8174567f4ed6c13bbdf1f682743659a1fbc1ab1dfd125463df193709a4b	\\xb4324a0a45e057f6026cb75a0c2a2251af3950c6c5dfc30392bd327aa4f3d01a	4921131694234	\\xc185a26964d92c64757261626c653a32653965323436632d653532662d346637622d383863662d643239336636333637316363a7756e74696c4d73cf00000479ca4e789aa463616c6cb06451526f6f4b496f5436344a61707335a76f7574636f6d65a6616e73776572a576616c7565c70000
\.

COPY golden8.shards (entity, shard, host) FROM stdin;
desk	0	4
\.

COPY golden8.states (entity, key, state, saved_at, alarm, shard, id, token, number, bytes, signature, terms, places) FROM stdin;
trip	free	{"keys": {}, "isOpen": false, "result": [0, null]}	2027-01-04 13:01:28.32669+00	\N	121	\\x148492f8688675ef6a34ffc4d038d8722c7db4a7a34cf07de71c1b3921afb74b	63c81513-7ec8-4769-be37-98454f25e0bf	3	\\xc189b06265616d6973682e656e76656c6f706503a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797380a6726573756c749200c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b89193186a566656564739182a46e616d65ba6265616d6973682e7461736b2f2f686973746f72792f6b657074a5666972737401a57461736b739187a46e616d65a46b657074a372756ed9203962626533303166303162353533616663636537333630383033396537363964a6737461747573a4646f6e65a9737461727465644d73cf0000019b89193178a46172677390a973746f707065644d73cf0000019b89193185a5737465707390		\N	\N
log	large	{"text": "ssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssssss"}	2027-01-04 13:01:28.281608+00	\N	1002	\\xe8ee0973288be2b93b5f867135de9ca73b8acd318522528c275e092841ed908a	6d47534a-c8f0-4a80-9d61-92a1c99010e4	5	\\xc188b06265616d6973682e656e76656c6f706503a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746581a474657874da0834737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373737373a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b8917d880a566656564739283a46b65657001a46e616d65a573686f7274a566697273740183a46b656570cdc350a46e616d65a46c6f6e67a5666972737401		\N	\N
trip	shield	{"keys": {}, "isOpen": false}	2027-01-04 13:01:28.501139+00	\N	593	\\xcbd4a67c53f71264c7e41e0f3ce47b8c412d2f89bcb50e9ca17103304496ef67	2fbfe1f2-d5cc-498c-89dc-454db04735d5	2	\\xc189b06265616d6973682e656e76656c6f706507a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797380a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b89193234a5666565647390a57461736b739188a46e616d65a46d61696ea9737461727465644d73cf0000019b891931a9a372756ed9203235643730326438633638623835623061633637613132363563343135393736a46172677391c70000a6666f726d617407a6737461747573a777616974696e67a663616e63656c82a561736b656402a869735468726f776ec2a573746570739287a5696e64657801a46b696e64a5756e74696ca46e616d65a46f70656ea5636f756e7401a7626567616e4d73cf0000019b891931a9a5676976656e00a573636f70650087a5696e64657800a46b696e64a573636f7065a46e616d65a3706179a5636f756e7401a7626567616e4d73cf0000019b891931a9a5676976656e00a86973536869656c64c3		{2d39437f-ce34-7159-f85f-d700d34a8708}	\N
quota	acme	{"next": 1, "movedMs": 1767531688457, "waiting": 1, "isPaused": true}	2027-01-04 13:01:28.463696+00	1767531748286	642	\\x796601ab71c39f469cde477af9284428b95a8ec34fd7e1edf7d677597fe409cc	2c12c010-7f81-4392-9db9-21d3fdababf9	2	\\xc18ab06265616d6973682e656e76656c6f706507a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746584a46e65787401a777616974696e6701a76d6f7665644d73cf0000019b89193209a86973506175736564c3a6616c61726d7381a76c696d69746572cf0000019b891a1bbeaf7265636569707473556e74696c4d7300a773617665644d73cf0000019b8919320aa5666565647390a67461626c65739282a46e616d65a6706c61636573a26964b06339613766313333333665383430626282a46e616d65a57175657565a26964b037353739653163353830333366623266a6666f726d617407		\N	\N
order	named	{"keys": {"item": "980cd8619361e8870a21f8cb2faf7b5a-278949d2f26c817e"}, "isOpen": false}	2027-01-04 13:01:28.855103+00	1767618088340	353	\\x3f9165977456caf34731f0b6f37506368b012a0e9334a75b643895dd49d73691	fb5c1709-f3c7-4c95-b65c-3ddd08b1c1c4	5	\\xc189b06265616d6973682e656e76656c6f706507a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797381a46974656dd93139383063643836313933363165383837306132316638636232666166376235612d32373839343964326632366338313765a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b89193396a566656564739182a46e616d65b76265616d6973682e7461736b2f2f617267732f6d61696ea5666972737401a57461736b73918aa46e616d65a46d61696ea9737461727465644d73cf0000019b89193184a372756ed9203938306364383631393336316538383730613231663863623266616637623561a46172677390ac6861734e616d65644b657973c3ac686173417267734170617274c3a6666f726d617407a6737461747573a777616974696e67a677616b654d73cf0000019b8e3f8d94a573746570739287a5696e64657800a46b696e64a473746570a46e616d65a46974656da5636f756e7401a7626567616e4d73cf0000019b89193184a5676976656e00a3656e6484a56f7264657200a461744d73cf0000019b8919318ca76f7574636f6d65a576616c7565a576616c7565a46974656d8aa5696e64657801a46b696e64a473746570a46e616d65a46974656da5636f756e7402a7626567616e4d73cf0000019b8919318ca5676976656e01a86661696c7572657301a56572726f72ab646f776e3a207265736574a67468726f776e84a46e616d65a54572726f72a4636f6465a4444f574ea76d657373616765a4646f776ea5737461636bda012c617420646f776e20282f746d702f67372f6265616d6973682f737065632f73746f726167652f676f6c64656e2d747269702e74733a3136373a3432290a6174202f746d702f67372f6265616d6973682f737065632f73746f726167652f676f6c64656e2d747269702e74733a3137343a36310a6174202f746d702f67372f6265616d6973682f737065632f73746f726167652f676f6c64656e2d747269702e74733a3136333a33300a61742070726f636573732e70726f636573735469636b73416e6452656a656374696f6e7320286e6f64653a696e7465726e616c2f70726f636573732f7461736b5f7175657565733a3130343a35290a6174202f746d702f67372f6265616d6973682f7372632f656e746974792f7461736b732f617474656d70742e74733a39393a3436a56475654d73cf0000019b8e3f8d94		{fd20ad47-4dcb-8aa1-a912-6fc69e4df220}	\N
trip	failed	{"keys": {}, "isOpen": false}	2027-01-04 13:01:28.639453+00	\N	486	\\x97740c1f2f1e83d07e12bce0f809ae5d9d9cffd3df92c061c112247fd4d345c6	5968dcd8-de83-44a7-9981-43b1ee98a755	6	\\xc189b06265616d6973682e656e76656c6f706503a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797380a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b891932bda566656564739183a46e616d65ba6265616d6973682e7461736b2f2f686973746f72792f6b657074a5666972737402a677726974657292ac38747a36797a79717233366401a57461736b73918ba46e616d65a46b657074a372756ed9203061376366613865393438343532386465666465383965386263346136643137a6737461747573a66661696c6564a9737461727465644d73cf0000019b891932b4a46172677390a973746f707065644d73cf0000019b891932bca56572726f72a86465636c696e6564a4636f6465a84445434c494e4544a473746570a6636861726765a8686173496e707574c3a5737465707390		{220b4c62-a6b0-2536-74dc-2dc67424d798}	\N
trip	slot	{"keys": {"work": "adfccd8c39b8279c425f03ec11fa4b0a-0"}, "isOpen": false}	2027-01-04 13:01:32.935466+00	1767531688291	552	\\xb003b3369fcd9e29b7d1f9ad1dc0d286dad369c24ee7e8f9d37419ac82a0c7a5	950661f2-d468-4219-8355-89587bd9457d	3	\\xc189b06265616d6973682e656e76656c6f706503a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797381a4776f726bd92261646663636438633339623832373963343235663033656331316661346230612d30a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b89194382a5666565647390a57461736b739187a46e616d65a46d61696ea6737461747573a772756e6e696e67a9737461727465644d73cf0000019b89193163a372756ed9206164666363643863333962383237396334323566303365633131666134623061a46172677391c70000a677616b654d73cf0000019b89193163a573746570739186a5696e64657800a46b696e64a473746570a46e616d65a4776f726ba5636f756e7401a7626567616e4d73cf0000019b89193163a5676976656e00		{959563bb-3a88-b998-04d8-0b58fa3e85d5}	\N
trip	nested	{"keys": {"car": "db4f8889cbb70ca00b78021b5f388907-3"}, "isOpen": false}	2027-01-04 13:01:29.852671+00	1767618088355	515	\\x72cc94b8b9711cb8aa5c2ab049d1f75d9f83d5b589927ea18a84a4b58c5227d7	e9015452-347b-4b13-a816-03653031a995	5	\\xc189b06265616d6973682e656e76656c6f706507a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797381a3636172d92264623466383838396362623730636130306237383032316235663338383930372d33a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b8919377ca5666565647390a57461736b739188a46e616d65a46d61696ea9737461727465644d73cf0000019b8919318ea372756ed9206462346638383839636262373063613030623738303231623566333838393037a46172677391c70000a6666f726d617407a6737461747573a777616974696e67a677616b654d73cf0000019b8e3f8da3a573746570739488a5696e64657802a46b696e64a473746570a46e616d65a4726f6f6da5636f756e7401a7626567616e4d73cf0000019b8919318ea5676976656e00a573636f706501a3656e6484a56f7264657200a461744d73cf0000019b89193191a76f7574636f6d65a576616c7565a576616c7565a4726f6f6d89a5696e64657801a46b696e64a573636f7065a46e616d65a5696e6e6572a5636f756e7401a7626567616e4d73cf0000019b8919318ea5676976656e00a573636f706500a663616e63656c81a869735468726f776ec3a3656e6483a56f7264657201a461744d73cf0000019b89193191a76f7574636f6d65a576616c75658ba5696e64657803a46b696e64a473746570a46e616d65a3636172a5636f756e7401a7626567616e4d73cf0000019b89193191a5676976656e01a573636f706500a86661696c7572657301a56572726f72ab646f776e3a207265736574a67468726f776e84a46e616d65a54572726f72a4636f6465a4444f574ea76d657373616765a4646f776ea5737461636bda012c617420646f776e20282f746d702f67372f6265616d6973682f737065632f73746f726167652f676f6c64656e2d747269702e74733a3136373a3432290a6174202f746d702f67372f6265616d6973682f737065632f73746f726167652f676f6c64656e2d747269702e74733a3137343a36310a6174202f746d702f67372f6265616d6973682f737065632f73746f726167652f676f6c64656e2d747269702e74733a3136333a33300a61742070726f636573732e70726f636573735469636b73416e6452656a656374696f6e7320286e6f64653a696e7465726e616c2f70726f636573732f7461736b5f7175657565733a3130343a35290a6174202f746d702f67372f6265616d6973682f7372632f656e746974792f7461736b732f617474656d70742e74733a39393a3436a56475654d73cf0000019b8e3f8da387a5696e64657800a46b696e64a573636f7065a46e616d65a56f75746572a5636f756e7401a7626567616e4d73cf0000019b8919318ea5676976656e00a56475654d73cf00000479ca4e618e		{2d39437f-ce34-7159-f85f-d700d34a8708}	\N
trip	timeout	{"keys": {}, "isOpen": false}	2027-01-04 13:01:28.351455+00	1767618088348	787	\\xaba1a4c5e1c95f44fad52dbe8692aee854f4f29111edc3e70b0bf409b27c1f86	045e4276-e3fd-41d9-8f75-424a7bf709c3	1	\\xc189b06265616d6973682e656e76656c6f706507a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797380a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b8919319ca5666565647390a57461736b739188a46e616d65a46d61696ea9737461727465644d73cf0000019b8919319ba372756ed9203136396136303964336131633236623838643630393838656635623237623163a46172677391c70000a6666f726d617407a6737461747573a777616974696e67a677616b654d73cf0000019b8e3f8d9ca573746570739287a5696e64657801a46b696e64a5756e74696ca46e616d65a56e65766572a5636f756e7401a7626567616e4d73cf0000019b8919319ca5676976656e00a573636f70650087a5696e64657800a46b696e64a573636f7065a46e616d65a4626f6f6ba5636f756e7401a7626567616e4d73cf0000019b8919319ca5676976656e00a56475654d73cf0000019b8e3f8d9c		{2d39437f-ce34-7159-f85f-d700d34a8708}	\N
trip	unstored	{"keys": {}, "isOpen": false}	2027-01-04 13:01:28.412077+00	\N	407	\\x5e4cb8bbae3fb29913b5bb8f8833cfaf40cc895e2a577e420bf92f1588ee9465	b9cc4c84-53b2-4069-9e3c-04c8cadd6cca	2	\\xc189b06265616d6973682e656e76656c6f706503a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797380a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b891931d8a5666565647390a57461736b739186a46e616d65a46d61696ea9737461727465644d73cf0000019b891931d3a372756ed9203464376130313238376630613366646632323963646439336238356466393034a46172677391c70000a6737461747573a777616974696e67a573746570739287a5696e64657800a46b696e64a8756e73746f726564a46e616d65a57175657279a5636f756e7401a7626567616e4d73cf0000019b891931d3a5676976656e00a3656e6484a56f7264657200a461744d73cf0000019b891931d8a76f7574636f6d65a576616c7565a576616c756582a3776879d949616e20696e7374616e6365206f6620556e73746f7261626c652063616e6e6f742062652073746f7265642e2055736520706c61696e20646174612028617420726573756c745b305d29a769734172726179c386a5696e64657801a46b696e64a5756e74696ca46e616d65a46f70656ea5636f756e7401a7626567616e4d73cf0000019b891931d8a5676976656e01		{2d39437f-ce34-7159-f85f-d700d34a8708}	\N
trip	cancelled	{"keys": {}, "isOpen": false}	2027-01-04 13:01:28.378301+00	\N	667	\\xd2c21af83f7a17f12e1ce5eecf3f590dbc214ea58269724930fad479e13333d2	b2191b87-1a5c-4113-8238-877dc9ffa03a	1	\\xc189b06265616d6973682e656e76656c6f706507a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797380a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b891931b9a5666565647390a57461736b739187a46e616d65a46d61696ea9737461727465644d73cf0000019b891931b8a372756ed9206363336537626130376538386437373437343437363231326163386130346230a46172677391c70000a6666f726d617407a6737461747573a777616974696e67a573746570739488a5696e64657801a46b696e64a5756e74696ca46e616d65a56e65766572a5636f756e7401a7626567616e4d73cf0000019b891931b8a5676976656e00a573636f706500a3656e6484a56f7264657200a461744d73cf0000019b891931b9a76f7574636f6d65a963616e63656c6c6564a576616c75650087a5696e64657803a46b696e64a5756e74696ca46e616d65a46f70656ea5636f756e7401a7626567616e4d73cf0000019b891931b9a5676976656e01a573636f70650287a5696e64657800a46b696e64a573636f7065a46e616d65a4626f6f6ba5636f756e7401a7626567616e4d73cf0000019b891931b8a5676976656e00a663616e63656c81a869735468726f776ec388a5696e64657802a46b696e64a573636f7065a46e616d65a4756e646fa5636f756e7401a7626567616e4d73cf0000019b891931b9a5676976656e01a573636f706500a86973536869656c64c3		{2d39437f-ce34-7159-f85f-d700d34a8708}	\N
trip	cleanup	{"keys": {}, "isOpen": false}	2027-01-04 13:01:28.534145+00	\N	618	\\x63b781b445bca7d65befac3f241ae3e7c98c09df6a2a3add40578ed896d8fbe4	927134e9-900c-4411-a852-13969de02f00	2	\\xc189b06265616d6973682e656e76656c6f706507a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797380a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b89193255a5666565647390a57461736b739188a46e616d65a46d61696ea9737461727465644d73cf0000019b891931aea372756ed9206635383437623731356335373831393237393731656534306261393366636532a46172677391c70000a6666f726d617407a663616e63656c82a561736b656402a869735468726f776ec3a6737461747573a777616974696e67a573746570739488a5696e64657801a46b696e64a5756e74696ca46e616d65a56e65766572a5636f756e7401a7626567616e4d73cf0000019b891931aea5676976656e00a573636f706500a3656e6483a56f7264657200a461744d73cf0000019b89193254a76f7574636f6d65a963616e63656c6c656487a5696e64657803a46b696e64a5756e74696ca46e616d65a46f70656ea5636f756e7401a7626567616e4d73cf0000019b89193255a5676976656e01a573636f70650287a5696e64657800a46b696e64a573636f7065a46e616d65a4626f6f6ba5636f756e7401a7626567616e4d73cf0000019b891931aea5676976656e00a663616e63656c82a869735468726f776ec3a769734f6652756ec388a5696e64657802a46b696e64a573636f7065a46e616d65a4756e646fa5636f756e7401a7626567616e4d73cf0000019b89193255a5676976656e01a573636f706500a86973536869656c64c3		{2d39437f-ce34-7159-f85f-d700d34a8708}	\N
trip	race	{"keys": {"slow": "995c736a1fa032bebf385bfa250f71aa-1"}, "isOpen": false}	2027-01-04 13:01:32.935466+00	1767531688386	604	\\x5cae9583e2a7d63aae2e081512ef50ff41f91d8217185e86bdebd4323881241a	6b5c477d-ee92-45e6-87fa-4c282a2f5210	3	\\xc189b06265616d6973682e656e76656c6f706507a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797381a4736c6f77d92239393563373336613166613033326265626633383562666132353066373161612d31a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b89194383a5666565647390a57461736b739188a46e616d65a46d61696ea6737461747573a772756e6e696e67a9737461727465644d73cf0000019b891931c2a372756ed9203939356337333661316661303332626562663338356266613235306637316161a46172677391c70000a677616b654d73cf0000019b891931c2a6666f726d617407a573746570739388a5696e64657802a46b696e64a5756e74696ca46e616d65a5626567756ea5636f756e7401a7626567616e4d73cf0000019b891931c2a5676976656e00a573636f706500a3656e6484a56f7264657200a461744d73cf0000019b891931c4a76f7574636f6d65a576616c7565a576616c7565c387a5696e64657801a46b696e64a473746570a46e616d65a4736c6f77a5636f756e7401a7626567616e4d73cf0000019b891931c2a5676976656e00a573636f70650087a5696e64657800a46b696e64a573636f7065a46e616d65a472616365a5636f756e7401a7626567616e4d73cf0000019b891931c2a5676976656e00a663616e63656c82a869735468726f776ec2ab6b65657073526573756c74c3		{959563bb-3a88-b998-04d8-0b58fa3e85d5}	\N
trip	closing	{"keys": {"slow": "41b60527e8100a93f3f3323461c59599-1"}, "isOpen": false, "result": true}	2027-01-04 13:01:32.935466+00	1767531688394	214	\\xec8b0b44429df2b73137e71e62ac84bbc7ef8638650463021af8d392370232b8	e44a18b1-943b-4d8b-952f-25e3b732f23d	3	\\xc189b06265616d6973682e656e76656c6f706507a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797381a4736c6f77d92234316236303532376538313030613933663366333332333436316335393539392d31a6726573756c74c3a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b89194383a5666565647390a57461736b739189a46e616d65a46d61696ea6737461747573a772756e6e696e67a9737461727465644d73cf0000019b891931caa372756ed9203431623630353237653831303061393366336633333233343631633539353939a46172677391c70000a677616b654d73cf0000019b891931caa6666f726d617407a96973436c6f73696e67c3a573746570739487a5696e64657802a46b696e64a5756e74696ca46e616d65a5626567756ea5636f756e7401a7626567616e4d73cf0000019b891931caa5676976656e00a3656e6484a56f7264657200a461744d73cf0000019b891931cca76f7574636f6d65a576616c7565a576616c7565c387a5696e64657803a46b696e64a6757064617465a46e616d65a3656e64a5636f756e7401a7626567616e4d73cf0000019b891931cca5676976656e01a3656e6484a56f7264657201a461744d73cf0000019b891931cea76f7574636f6d65a576616c7565a576616c7565c387a5696e64657801a46b696e64a473746570a46e616d65a4736c6f77a5636f756e7401a7626567616e4d73cf0000019b891931caa5676976656e00a573636f70650086a5696e64657800a46b696e64a573636f7065a46e616d65a46c656674a5636f756e7401a7626567616e4d73cf0000019b891931caa5676976656e00		{959563bb-3a88-b998-04d8-0b58fa3e85d5}	\N
trip	used	{"keys": {}, "isOpen": false}	2027-01-04 13:01:28.419451+00	1767531688417	589	\\x4972886c6f5a7456e5a4d157c53279627901baa5feb4477bed97ed13d80a36b7	8165483c-b17d-43b0-acca-8f08de6f958c	2	\\xc189b06265616d6973682e656e76656c6f706503a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797380a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b891931e1a5666565647390a57461736b73918ba46e616d65a46d61696ea9737461727465644d73cf0000019b891931dda372756ed9203263633939363831333231376436623837356264313137363434633837653935a46172677391c70000a6737461747573a5737475636ba973746f707065644d73cf0000019b891931e1a7737475636b4f6ebf612d3036623037373431403132372e302e302e312031333337393632343632a56572726f72da00e17468652072756e20757365732074686520726573756c74206f6620227175657279222c20776869636820697320646f6e652c2062757420636f756c64206e6f742062652073746f7265642e204c65742074686520737465702072657475726e20706c61696e20646174612c20616e64207468656e20726570656174206974207769746820606265616d697368207461736b73207265747279603a20616e20696e7374616e6365206f6620556e73746f7261626c652063616e6e6f742062652073746f7265642e2055736520706c61696e20646174612028617420726573756c7429a473746570a57175657279ac75736573556e73746f726564c3a573746570739187a5696e64657800a46b696e64a8756e73746f726564a46e616d65a57175657279a5636f756e7401a7626567616e4d73cf0000019b891931dda5676976656e00a3656e6484a56f7264657200a461744d73cf0000019b891931e0a76f7574636f6d65a576616c7565a576616c756582a3776879d946616e20696e7374616e6365206f6620556e73746f7261626c652063616e6e6f742062652073746f7265642e2055736520706c61696e20646174612028617420726573756c7429a769734172726179c2		{c298d911-136e-5efb-cc0a-bcfc450a2fb5}	\N
trip	reopened	{"keys": {}, "isOpen": false}	2027-01-04 13:01:29.852671+00	1767618088589	145	\\xfb220231d795bfb3bb289597b0ac55359793357b91b27dc8ee8e67552d679a92	3df31183-70c3-4393-949a-fd64dd34caa8	5	\\xc189b06265616d6973682e656e76656c6f706503a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797380a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b8919377ca5666565647390a57461736b739187a46e616d65a46d61696ea9737461727465644d73cf0000019b891931eba372756ed9203838323333636163616537646631323162356466613034316533393338653332a46172677391c70000a6737461747573a777616974696e67a677616b654d73cf0000019b8e3f8e8da57374657073918ba5696e64657800a46b696e64a473746570a46e616d65a57175657279a5636f756e7401a7626567616e4d73cf0000019b891931eca5676976656e00a8756e73746f72656482a3776879d946616e20696e7374616e6365206f6620556e73746f7261626c652063616e6e6f742062652073746f7265642e2055736520706c61696e20646174612028617420726573756c7429a769734172726179c2a86661696c7572657301a56572726f72a4646f776ea67468726f776e82a46e616d65a54572726f72a5737461636bda0136617420717565727920282f746d702f67372f6265616d6973682f737065632f73746f726167652f676f6c64656e2d747269702e74733a3132373a3334290a6174202f746d702f67372f6265616d6973682f7372632f656e746974792f7461736b732f617474656d7074732e74733a3238313a35330a617420446561746857617463682e72756e20282f746d702f67372f6265616d6973682f7372632f656e746974792f6b65792f6465617468732f77617463682e74733a3230333a3435290a61742072756e20282f746d702f67372f6265616d6973682f7372632f656e746974792f7461736b732f617474656d7074732e74733a3238313a3336290a6174204173796e635265736f757263652e72756e496e4173796e6353636f706520286e6f64653a6173796e635f686f6f6b733a3232373a313429a56475654d73cf0000019b8e3f8e8d		{2d39437f-ce34-7159-f85f-d700d34a8708}	\N
trip	queued	{"keys": {}, "isOpen": false}	2027-01-04 13:01:30.862806+00	1767531688439	16	\\xe949698776ac81a46f4c0ff6df22fbf9cba5b127ae0db58d54ee8be8f28d317d	346ea337-1657-4680-8d88-ec0d38ae210c	1	\\xc189b06265616d6973682e656e76656c6f706503a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797380a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b89193b6da5666565647390a57461736b739188a46e616d65a46d61696ea9737461727465644d73cf0000019b891931f7a372756ed9203436366532386363396532356231653861333735346433383065663764393531a46172677391c70000a6737461747573a777616974696e67a677616b654d73cf0000019b891931f7aa617761697473536c6f74c3a573746570739187a5696e64657800a46b696e64a473746570a46e616d65a4776f726ba5636f756e7401a7626567616e4d73cf0000019b891931f7a5676976656e00a56475654d73cf0000019b891931f7		{2d39437f-ce34-7159-f85f-d700d34a8708}	\N
order	child	{"keys": {}, "isOpen": false}	2027-01-04 13:01:28.520468+00	\N	743	\\x9afbf79c53680bf4014f027af483a0d6c75b33390a5d3526b37f55b1f8f6985e	8e98b6a9-30a5-47cf-936b-675d32f6d4f7	1	\\xc189b06265616d6973682e656e76656c6f706507a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797380a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b89193244a5666565647390a57461736b739189a46e616d65a46d61696ea9737461727465644d73cf0000019b89193243a372756ed9203734316262313837343061366463393435343635393930383264383363663434a46172677390a663616c6c657284a67469636b6574d93964757261626c653a36396635356366366135343831396165643166323733636132643132386365382d39343533626562353736633262336339a463616c6cb056734a7a36507663425178316b594759a66b6565704d73cf000002de41353000a6706172656e7486a761646472657373ac6f726465722f706172656e74a47461736ba46d61696ea372756ed9203639663535636636613534383139616564316632373363613264313238636538a5696e64657801a9616e636573746f727391ac363966353563663661353438ae61776169746564556e74696c4d73cf0000019b891a1c6dac6861734e616d65644b657973c3a6666f726d617407a6737461747573a777616974696e67a573746570739186a5696e64657800a46b696e64a5756e74696ca46e616d65a46f70656ea5636f756e7401a7626567616e4d73cf0000019b89193244a5676976656e00		{fd20ad47-4dcb-8aa1-a912-6fc69e4df220}	\N
order	limited	{"keys": {}, "isOpen": false}	2027-01-04 13:01:29.370495+00	1767535288451	193	\\xf9a8d00ed7d2ff51655bc64ed0709ab5bf667c31527333544996335e79949ab0	4e68d81a-6114-4cb0-9684-5a660f176e0f	2	\\xc189b06265616d6973682e656e76656c6f706507a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797380a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b89193599a5666565647390a57461736b739189a46e616d65a46d61696ea9737461727465644d73cf0000019b89193203a372756ed9206563346136336235616435666163623731353266373434383162616131353135a46172677391c70000ac6861734e616d65644b657973c3a6666f726d617407a6737461747573a777616974696e67a677616b654d73cf0000019b89502083a57374657073918aa56475654d73cf0000019b89193203a5696e64657800a46b696e64a473746570a46e616d65a4776f726ba5636f756e7401a7626567616e4d73cf0000019b89193203a5676976656e00a76c696d69746572aa71756f74612f61636d65a77065726d69747301a661736b734d73cf0000019b89502083		{fd20ad47-4dcb-8aa1-a912-6fc69e4df220}	\N
order	parent	{"keys": {}, "isOpen": false}	2027-01-04 13:01:29.422566+00	1767535288521	904	\\xcfbe47c3908813e6a8f80c64c64bfd6c45d427329a5b4d2f498badb7e2cc58fa	26942c50-daa2-45eb-b08f-707fa20d431d	2	\\xc189b06265616d6973682e656e76656c6f706507a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797380a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b891935cda5666565647390a57461736b73918ba46e616d65a46d61696ea9737461727465644d73cf0000019b8919320ba372756ed9203639663535636636613534383139616564316632373363613264313238636538a46172677390a663616c6c657283a67469636b6574d9203639663535636636613534383139616564316632373363613264313238636538a463616c6ca0a66b6565704d73ce000927c0ac6861734e616d65644b657973c3a6666f726d617407a661736b734d73cf0000019b895020c9a6737461747573a777616974696e67a677616b654d73cf0000019b895020c9a57374657073928ba5696e64657801a46b696e64a463616c6ca46e616d65a56368696c64a5636f756e7401a7626567616e4d73cf0000019b8919320da5676976656e00a573636f706500a2746fab6f726465722f6368696c64a773696e63654d73cf0000019b8919320da86861644368696c64c3a6617761697473c386a5696e64657800a46b696e64a573636f7065a46e616d65a3616c6ca5636f756e7401a7626567616e4d73cf0000019b8919320da5676976656e00		{fd20ad47-4dcb-8aa1-a912-6fc69e4df220}	\N
order	asks	{"keys": {}, "isOpen": false}	2027-01-04 13:01:31.877413+00	1	817	\\x16ba70d8828d590fc101f76777ba581870be26d6db3379c98d16683c858bb7a2	7025ca59-11ef-414d-82ef-0908eb4614bb	3	\\xc18ab06265616d6973682e656e76656c6f706507a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746583a669734f70656ec2a46b65797380a6726573756c74c70000a6616c61726d7380af7265636569707473556e74696c4d7300a773617665644d73cf0000019b89193f64a5666565647390a57461736b73928aa46e616d65a46d61696ea9737461727465644d73cf0000019b89193200a372756ed9203039613066356261363031386637336335393666633634636561626434363331a46172677391c70000ac6861734e616d65644b657973c3a6666f726d617407a661736b734d73cf0000019b89502c3ca6737461747573a777616974696e67a677616b654d73cf0000019b89502c3ca57374657073918da5696e64657800a46b696e64a463616c6ca46e616d65a3706179a5636f756e7401a7626567616e4d73cf0000019b89193200a5676976656e00a2746faa62616e6b2f61736b6564a86661696c7572657301a56572726f72da00a763616c6c206f6620616464206661696c65643a206e6f20616e737765722066726f6d2062616e6b2f61736b656420617420612d3036623037373431403132372e302e302e312077697468696e2033303030206d733b20697420686173206265656e2072756e6e696e672061646420666f7220332e3020732e20546f2077616974206c6f6e6765722c20676976652063616c6c282920746865206f7074696f6e2074696d656f7574a67468726f776e82a46e616d65b043616c6c54696d656f75744572726f72a4636f6465b043616c6c54696d656f75744572726f72a773696e63654d73cf0000019b89193200a6617761697473c3a767697665735570c38aa6666f726d617406a869734f7574626f78c3a372756ea0a46172677390a46e616d65a86f7574626f783a2aa9737461727465644d73cf0000019b89193dbca671756575656401a5737465707390a6737461747573a772756e6e696e67a677616b654d7301a46b6570749193b36265616d6973682e6b6570742f6f7574626f780084a2746faa62616e6b2f61736b6564a66d6574686f64af246265616d6973683a63616e63656ca46172677393d93964757261626c653a30396130663562613630313866373363353936666336346365616264343633312d3738636634623762333032343732356285a761646472657373aa6f726465722f61736b73a47461736ba46d61696ea372756ed9203039613066356261363031386637336335393666633634636561626434363331a5696e64657800a9616e636573746f727390cf0000019b89193200a673656e744d73cf0000019b89193dbc		{fd20ad47-4dcb-8aa1-a912-6fc69e4df220,df5a4eb8-dd2f-f069-1c08-4632c33db63e}	\N
bank	committed	{"got": ["once"]}	2027-01-04 13:01:34.255044+00	\N	740	\\xf001e8174567f4ed6c13bbdf1f682743659a1fbc1ab1dfd125463df193709a4b	7a19a89c-1034-490c-b239-365f9ff79303	1	\\xc188b06265616d6973682e656e76656c6f706503a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746581a3676f7491a46f6e6365a6616c61726d7380af7265636569707473556e74696c4d73cf00000479ca4e789aa773617665644d73cf0000019b8919489fa5666565647390		\N	\N
bank	asked	{"got": ["slow"]}	2027-01-04 13:01:32.915222+00	1	485	\\xb744e7e3270f7ea77772aef2b27622d0a4ede11df81b534b8e3f71c02b7da6c3	5f874193-d05f-4507-a0d6-a47cb7b6de8e	0	\\xc18ab06265616d6973682e656e76656c6f706506a776657273696f6ecf001fffffffffffffac737461746556657273696f6e01a5737461746581a3676f7491a4736c6f77a6616c61726d7380af7265636569707473556e74696c4d73cf00000479ca4e7371a773617665644d73cf0000019b89194372a5666565647390a57461736b73918aa6666f726d617406a869734f7574626f78c3a372756ea0a46172677390a46e616d65a86f7574626f783a2aa9737461727465644d73cf0000019b89194372a671756575656401a5737465707390a6737461747573a772756e6e696e67a677616b654d7301a46b6570749193b36265616d6973682e6b6570742f6f7574626f780084a2746faa6f726465722f61736b73a66d6574686f64ae246265616d6973683a656e646564a46172677395a46d61696ed92030396130663562613630313866373363353936666336346365616264343633310082a76f7574636f6d65a576616c7565a576616c756501d93964757261626c653a30396130663562613630313866373363353936666336346365616264343633312d37386366346237623330323437323562a673656e744d73cf0000019b89194372		{b836bb37-2012-fec2-ed63-308cbf7218f1}	\N
desk	\N	{"count": 1}	2027-01-04 13:01:37.404351+00	\N	0	\\x8dd9eb39c08f415cb0b2eb9865c7138305ce0d35c97ef11240e28f1c5d0e7f1e	329f7573-0bfb-45df-8fbc-b551415a70eb	1	\\xc181a5636f756e7401		\N	\N
\.

SELECT pg_catalog.setval('golden8.entity_sends_number_seq', 9, true);

SELECT pg_catalog.setval('golden8.entity_tables_number_seq', 2, true);

SELECT pg_catalog.setval('golden8.hosts_id_seq', 4, true);

ALTER TABLE ONLY golden8.absent
    ADD CONSTRAINT absent_pkey PRIMARY KEY (id);

ALTER TABLE ONLY golden8.beamish_version
    ADD CONSTRAINT beamish_version_pkey PRIMARY KEY (version);

ALTER TABLE ONLY golden8.entity_rows
    ADD CONSTRAINT entity_rows_pkey PRIMARY KEY (number, key);

ALTER TABLE ONLY golden8.entity_sends
    ADD CONSTRAINT entity_sends_pkey PRIMARY KEY (lane, number);

ALTER TABLE ONLY golden8.entity_tables
    ADD CONSTRAINT entity_tables_id_table_id_key UNIQUE (id, table_id);

ALTER TABLE ONLY golden8.entity_tables
    ADD CONSTRAINT entity_tables_pkey PRIMARY KEY (number);

ALTER TABLE ONLY golden8.events
    ADD CONSTRAINT events_pkey PRIMARY KEY (id, feed, number);

ALTER TABLE ONLY golden8.hosts
    ADD CONSTRAINT hosts_pkey PRIMARY KEY (id);

ALTER TABLE ONLY golden8.hosts
    ADD CONSTRAINT hosts_run_key UNIQUE (run);

ALTER TABLE ONLY golden8.index_places
    ADD CONSTRAINT index_places_pkey PRIMARY KEY (stem, id);

ALTER TABLE ONLY golden8.index_terms
    ADD CONSTRAINT index_terms_pkey PRIMARY KEY (term, prefix, id) INCLUDE (shard, times);

ALTER TABLE ONLY golden8.receipts
    ADD CONSTRAINT receipts_pkey PRIMARY KEY (id, receipt);

ALTER TABLE ONLY golden8.shards
    ADD CONSTRAINT shards_pkey PRIMARY KEY (entity, shard);

ALTER TABLE ONLY golden8.states
    ADD CONSTRAINT states_pkey PRIMARY KEY (id);

CREATE INDEX absent_alarm ON golden8.absent USING btree (shard, alarm) WHERE (alarm IS NOT NULL);

CREATE INDEX absent_unused ON golden8.absent USING btree (opened_at) WHERE (bytes IS NULL);

CREATE INDEX entity_sends_due ON golden8.entity_sends USING btree (due, entity) WHERE (due IS NOT NULL);

CREATE INDEX entity_sends_failed ON golden8.entity_sends USING btree (entity, "left"(key, 200)) WHERE (failures > 0);

CREATE INDEX entity_sends_ready ON golden8.entity_sends USING btree (entity, turn) WHERE (turn IS NOT NULL);

CREATE INDEX receipts_expiry ON golden8.receipts USING btree (until) WHERE (until >= (0)::double precision);

CREATE INDEX receipts_until ON golden8.receipts USING btree (id, until);

CREATE INDEX shards_host ON golden8.shards USING btree (host);

CREATE INDEX states_alarm ON golden8.states USING btree (shard, alarm) WHERE (alarm IS NOT NULL);

CREATE INDEX states_entity ON golden8.states USING btree (entity, signature, id) WHERE (entity >= ''::text);

CREATE INDEX states_key ON golden8.states USING hash (key);

CREATE INDEX states_order ON golden8.states USING btree (((decode(replace((entity || '/'::text), chr(92), repeat(chr(92), 2)), 'escape'::text) ||
CASE
    WHEN (strpos(key, (chr(65533) || 'd'::text)) > 0) THEN decode('ff'::text, 'hex'::text)
    ELSE substr(decode(replace(replace(replace(replace(key, chr(1), (chr(1) || chr(2))), (chr(65533) || '0000'::text), (chr(1) || chr(1))), (chr(65533) || 'fffd'::text), chr(65533)), chr(92), repeat(chr(92), 2)), 'escape'::text), 1, 800)
END)));

CREATE TRIGGER add_places AFTER INSERT ON golden8.states FOR EACH ROW WHEN ((new.places IS NOT NULL)) EXECUTE FUNCTION golden8.copy_places();

CREATE TRIGGER add_terms AFTER INSERT ON golden8.states FOR EACH ROW WHEN ((new.terms IS NOT NULL)) EXECUTE FUNCTION golden8.copy_terms();

CREATE TRIGGER change_places AFTER UPDATE OF places ON golden8.states FOR EACH ROW WHEN ((old.places IS DISTINCT FROM new.places)) EXECUTE FUNCTION golden8.copy_places();

CREATE TRIGGER change_terms AFTER UPDATE OF terms ON golden8.states FOR EACH ROW WHEN ((old.terms IS DISTINCT FROM new.terms)) EXECUTE FUNCTION golden8.copy_terms();

CREATE TRIGGER check_send BEFORE INSERT ON golden8.entity_sends FOR EACH ROW EXECUTE FUNCTION golden8.check_send();

CREATE TRIGGER clear_places AFTER TRUNCATE ON golden8.states FOR EACH STATEMENT EXECUTE FUNCTION golden8.copy_places();

CREATE TRIGGER clear_terms AFTER TRUNCATE ON golden8.states FOR EACH STATEMENT EXECUTE FUNCTION golden8.clear_terms();

CREATE TRIGGER delete_lists AFTER DELETE ON golden8.absent FOR EACH ROW WHEN ((old.bytes IS NOT NULL)) EXECUTE FUNCTION golden8.delete_lists();

CREATE TRIGGER delete_lists AFTER DELETE ON golden8.states FOR EACH ROW EXECUTE FUNCTION golden8.delete_lists();

CREATE TRIGGER delete_places AFTER DELETE ON golden8.states FOR EACH ROW WHEN ((old.places IS NOT NULL)) EXECUTE FUNCTION golden8.copy_places();

CREATE TRIGGER delete_terms AFTER DELETE ON golden8.states FOR EACH ROW WHEN ((old.terms IS NOT NULL)) EXECUTE FUNCTION golden8.copy_terms();

CREATE TRIGGER drop_tables AFTER TRUNCATE ON golden8.absent FOR EACH STATEMENT EXECUTE FUNCTION golden8.drop_tables();

CREATE TRIGGER drop_tables AFTER TRUNCATE ON golden8.states FOR EACH STATEMENT EXECUTE FUNCTION golden8.drop_tables();

CREATE TRIGGER refuse_update AFTER UPDATE ON golden8.states FOR EACH ROW WHEN (((old.number = new.number) AND (old.bytes = new.bytes) AND (((old.entity IS DISTINCT FROM new.entity) OR (old.key IS DISTINCT FROM new.key)) OR (old.state IS DISTINCT FROM new.state)))) EXECUTE FUNCTION golden8.refuse_update();

CREATE TRIGGER release_sends AFTER DELETE ON golden8.entity_sends REFERENCING OLD TABLE AS deleted FOR EACH STATEMENT EXECUTE FUNCTION golden8.release_sends();

ALTER TABLE ONLY golden8.shards
    ADD CONSTRAINT shards_host_fkey FOREIGN KEY (host) REFERENCES golden8.hosts(id) ON DELETE CASCADE;
