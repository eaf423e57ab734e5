-- Version 9 of the schema of postgres(), from pg_dump, without its comments.
-- spec/durable/storage/formats/golden-bank.ts describes the keys.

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

CREATE SCHEMA golden9;

CREATE FUNCTION golden9.check_send() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $_$
DECLARE
  args jsonb := CASE WHEN NEW.args->>'$beamish:tagged' IS NOT NULL THEN '[]'
    ELSE coalesce((NEW.args->>'$beamish:json')::jsonb, NEW.args) END;
  context jsonb := coalesce((NEW.context->>'$beamish:json')::jsonb, NEW.context);
  flaw text := CASE
    WHEN (NEW.entity ~ '^[^/]+$' AND length(NEW.entity) <= 255) IS NOT TRUE
      THEN format('entity must be a name without a slash, such as ''order'', got %L', left(NEW.entity, 80))
    WHEN NEW.key IS NULL THEN 'key must not be NULL. For a singleton, pass '''''
    WHEN (length(NEW.method) BETWEEN 1 AND 255 AND NOT starts_with(NEW.method, '$beamish:')) IS NOT TRUE
      THEN format('method must be the name of a method, got %L', left(NEW.method, 80))
    WHEN jsonb_typeof(args) IS DISTINCT FROM 'array'
      THEN format('args must be a JSON array, got %s. Use jsonb_build_array(), or in JavaScript JSON.stringify(): pg sends [] as {}',
        coalesce(left(args::text, 80), 'NULL'))
    WHEN jsonb_array_length(args) > 65535 OR octet_length(coalesce(NEW.args->>'$beamish:json', NEW.args::text)) > 8000000
      THEN 'args may have at most 65,535 elements and 8 MB. Send the id of a row instead'
    WHEN jsonb_typeof(context) IS DISTINCT FROM 'object'
      THEN format('context must be a JSON object, got %s', coalesce('a JSON ' || jsonb_typeof(context), 'NULL'))
    WHEN length(coalesce(NEW.context->>'$beamish:json', NEW.context::text)) > 16384 THEN 'context may have at most 16,384 characters'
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

CREATE FUNCTION golden9.clear_terms() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'golden9', 'pg_temp'
    AS $$
BEGIN
  DELETE FROM index_terms;
  RETURN NULL;
END
$$;

CREATE FUNCTION golden9.copy_places() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'golden9', 'pg_temp'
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

CREATE FUNCTION golden9.copy_terms() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'golden9', 'pg_temp'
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

CREATE FUNCTION golden9.delete_lists() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'golden9', 'pg_temp'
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

CREATE FUNCTION golden9.drop_tables() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'golden9', 'pg_temp'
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

CREATE FUNCTION golden9.due_sends(own_run text, revives boolean) RETURNS jsonb
    LANGUAGE plpgsql
    SET search_path TO 'golden9', 'pg_temp'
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
  is_lead boolean := (SELECT id FROM hosts WHERE run = own_run) = (SELECT min(id) FROM "golden9".hosts
  WHERE delivers AND (SELECT true FROM "golden9".shards WHERE host = id LIMIT 1));
  names text[];
BEGIN
  names := ARRAY(SELECT e FROM unnest(hosted) e
    WHERE (SELECT true FROM entity_sends WHERE entity = e AND turn IS NOT NULL ORDER BY turn LIMIT 1)
      OR revives AND (SELECT true FROM entity_sends WHERE due = 'infinity' AND entity = e LIMIT 1))
    || ARRAY(SELECT entity FROM (SELECT entity FROM entity_sends WHERE due <= now() ORDER BY due LIMIT 100) d
      WHERE is_lead OR entity = ANY (hosted));
  names := names || ARRAY(WITH RECURSIVE search (step, name) AS (
      SELECT 0, '' COLLATE "C" WHERE is_lead
      UNION ALL
      SELECT step + 1, s.entity FROM search, LATERAL (
        SELECT entity FROM entity_sends WHERE entity > name AND turn IS NOT NULL ORDER BY entity, turn LIMIT 1) s
      WHERE step < 100)
    SELECT name FROM search WHERE step > 0);
  RETURN jsonb_build_object('entities', ARRAY(SELECT DISTINCT unnest(names)),
    'heldBack', ARRAY(WITH RECURSIVE search (name, passed) AS (
        SELECT e, '' FROM unnest(hosted) e
        UNION ALL
        SELECT name, s.method FROM search, LATERAL (
          SELECT method FROM entity_sends WHERE held_back AND entity = name AND method > passed
          ORDER BY method LIMIT 1) s)
      SELECT jsonb_build_array(name, passed) FROM search WHERE passed <> ''),
    'isSlow', clock_timestamp() - began > '200 ms');
END
$$;

CREATE FUNCTION golden9.keep_locks(resources bytea[], requesters bytea[], holders bytea[], leases_ms double precision[], sweeps boolean) RETURNS jsonb
    LANGUAGE plpgsql
    SET search_path TO 'golden9', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
  bucket integer;
  r record;
  kept uuid;
  tokens uuid[] := '{}';
BEGIN
  FOR bucket IN SELECT DISTINCT get_byte(one, 0) % 32 FROM unnest(resources) one ORDER BY 1 LOOP
    PERFORM pg_advisory_xact_lock('beamish_locks'::regclass::integer, bucket);
  END LOOP;
  FOR r IN SELECT * FROM unnest(resources, requesters, holders, leases_ms) u (resource, requester, holder, ms) LOOP
    kept := NULL;
    IF r.ms IS NULL THEN
      DELETE FROM beamish_locks WHERE (resource, requester, holder) = (r.resource, r.requester, r.holder);
    ELSE
      UPDATE beamish_locks SET renewed_at = clock_timestamp(), lease_ms = r.ms
      WHERE (resource, requester, holder) = (r.resource, r.requester, r.holder) RETURNING token INTO kept;
      IF NOT FOUND THEN
        UPDATE beamish_locks SET renewed_at = clock_timestamp()
        WHERE resource = r.resource AND renewed_at > clock_timestamp();
        IF NOT EXISTS (SELECT FROM beamish_locks
          WHERE resource = r.resource AND requester <> r.requester AND renewed_at + lease_ms * interval '1 millisecond' > clock_timestamp())
        THEN
          DELETE FROM beamish_locks WHERE resource = r.resource AND requester <> r.requester;
          INSERT INTO beamish_locks
          VALUES (r.resource, r.requester, r.holder, gen_random_uuid(), clock_timestamp(), r.ms)
          RETURNING token INTO kept;
        END IF;
      END IF;
    END IF;
    tokens := array_append(tokens, kept);
  END LOOP;
  IF sweeps THEN
    DELETE FROM beamish_locks WHERE ctid = ANY (ARRAY(
      SELECT ctid FROM beamish_locks WHERE renewed_at + lease_ms * interval '1 millisecond' < now() - interval '1 hour' FOR UPDATE SKIP LOCKED));
  END IF;
  RETURN to_jsonb(tokens);
END
$$;

CREATE FUNCTION golden9.open(ids bytea[], with_receipts boolean[]) RETURNS TABLE(n bigint, new_token uuid, head text, event_list json, receipt_list json, rest text)
    LANGUAGE plpgsql
    SET search_path TO 'golden9', 'pg_temp'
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
    WHERE CASE WHEN (SELECT true FROM states WHERE id = k.id) IS NULL AND (SELECT true FROM absent WHERE id = k.id) IS NULL THEN pg_try_advisory_xact_lock(
      ('x' || encode(substr(k.id, 1, 8), 'hex'))::bit(64)::bigint # 'states'::regclass::oid::bigint) END);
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
      RETURNING k.*, bytes, inline),
    others AS (
      UPDATE absent a SET token = new_token, number = 0, opened_at = now() FROM wanted k
      WHERE is_present IS NULL AND a.ctid = (SELECT ctid FROM absent WHERE id = k.id FOR NO KEY UPDATE SKIP LOCKED)
      RETURNING k.*, bytes, inline)
    SELECT k.n, new_token, encode(CASE WHEN k.bytes IS NOT NULL AND coalesce(k.inline, 0) & 1 = 0
      THEN coalesce((
        SELECT substr(k.bytes, 1, tail.number::integer) || tail.bytes FROM events tail
        WHERE tail.id = k.id AND tail.feed = -1), k.bytes) ELSE k.bytes END, 'base64'), lists.*
    FROM (TABLE present UNION ALL TABLE others) k
    LEFT JOIN LATERAL (
      SELECT * FROM read_lists(k.id, NULL, wants_receipts AND k.bytes IS NOT NULL AND coalesce(k.inline, 0) & 2 = 0, 32000)
      WHERE k.bytes IS NOT NULL AND coalesce(k.inline, 0) & 1 = 0 AND (SELECT true FROM events WHERE id = k.id AND feed >= 0 LIMIT 1)
        OR wants_receipts AND k.bytes IS NOT NULL AND coalesce(k.inline, 0) & 2 = 0 AND (SELECT true FROM receipts WHERE id = k.id LIMIT 1)
      OFFSET 0) lists ON true;
  ELSIF added <> '{}' AND NOT EXISTS (SELECT FROM hosts WHERE id > 0 AND version IS NULL AND entities <> '[]') THEN
    SET LOCAL synchronous_commit = off;
  END IF;

  DELETE FROM absent WHERE id = ANY (ARRAY(
    SELECT id FROM absent WHERE bytes IS NULL AND opened_at < now() - interval '24 hours'
    ORDER BY opened_at LIMIT 64 + cardinality(ids) FOR UPDATE SKIP LOCKED));
END
$$;

CREATE FUNCTION golden9.open_owned(ids bytea[], with_receipts boolean[], runs text[], entity_list text[], shard_list integer[], must_write boolean[]) RETURNS TABLE(n bigint, new_token uuid, head text, event_list json, receipt_list json, rest text, claim text)
    LANGUAGE plpgsql
    SET search_path TO 'golden9', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
  level text := current_setting('synchronous_commit');
  held boolean[];
  claims text[];
  others record;
  may_read boolean;
BEGIN
  held := ARRAY(SELECT pg_try_advisory_xact_lock(
      ('x' || encode(substr(id, 1, 8), 'hex'))::bit(64)::bigint # 'states'::regclass::oid::bigint) FROM unnest(ids) id);
  -- A standby would answer from old rows. There, open fails.
  may_read := current_setting('transaction_read_only') = 'off' AND NOT EXISTS (SELECT FROM hosts WHERE id > 0 AND version IS NULL AND entities <> '[]');
  claims := ARRAY(SELECT CASE WHEN is_held AND (SELECT true FROM states WHERE id = k.id) IS NULL AND (SELECT true FROM absent WHERE id = k.id) IS NULL THEN (
      SELECT concat_ws('/', s.shard, s.host, s.xmin) || ' ' || extract(epoch FROM now())::bigint FROM shards s
      WHERE s.entity = k.entity AND s.shard = k.shard AND (SELECT run FROM hosts WHERE id = s.host) = k.run) END
    FROM unnest(ids, held, runs, entity_list, shard_list) k (id, is_held, run, entity, shard));
  RETURN QUERY SELECT k.n, NULL::uuid, NULL::text, NULL::json, NULL::json, NULL::text, k.claim
  FROM unnest(claims, must_write) WITH ORDINALITY k (claim, writes, n)
  WHERE may_read AND k.claim IS NOT NULL AND NOT writes;

  SELECT array_agg(k.n) AS places, array_agg(id) AS ids, array_agg(wants_receipts) AS with_receipts INTO others
  FROM unnest(ids, with_receipts, held, claims, must_write) WITH ORDINALITY k (id, wants_receipts, is_held, claim, writes, n)
  WHERE is_held AND NOT (may_read AND k.claim IS NOT NULL AND NOT writes);
  IF others.ids IS NOT NULL THEN
    RETURN QUERY SELECT others.places[o.n], o.new_token, o.head, o.event_list, o.receipt_list, o.rest,
      claims[others.places[o.n]]
    FROM open(others.ids, others.with_receipts) o;
    PERFORM set_config('synchronous_commit', level, true);
  END IF;
END
$$;

CREATE FUNCTION golden9.read_lists(key_id bytea, start jsonb, with_receipts boolean, max_bytes integer, OUT event_list json, OUT receipt_list json, OUT rest text) RETURNS record
    LANGUAGE plpgsql STABLE
    SET search_path TO 'golden9', 'pg_temp'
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

CREATE FUNCTION golden9.read_rows(key_id bytea, wanted text, first bytea, beyond bytea, backwards boolean, max_rows integer, OUT row_list json, OUT is_last boolean) RETURNS record
    LANGUAGE plpgsql STABLE
    SET search_path TO 'golden9', 'pg_temp'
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

CREATE FUNCTION golden9.refuse_release(version integer, known integer) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
  RAISE 'it has version %, and this release of Beamish knows version %', version, known USING ERRCODE = 'ZB002';
END
$$;

CREATE FUNCTION golden9.refuse_update() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  RAISE 'entity, key and state are read-only copies: Beamish would not see this change'
  USING HINT = 'Change a state with "npx beamish states put".';
END
$$;

CREATE FUNCTION golden9.release_sends() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'golden9', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_sort TO 'off'
    AS $$
DECLARE
  held tid[] := ARRAY(SELECT s.ctid FROM (SELECT DISTINCT lane FROM deleted) d, LATERAL (
      SELECT ctid, turn, due, stuck_at FROM entity_sends WHERE lane = d.lane ORDER BY number LIMIT 1 FOR UPDATE) s
    WHERE num_nonnulls(s.turn, s.due, s.stuck_at) = 0);
BEGIN
  IF held <> '{}' THEN UPDATE entity_sends SET turn = lane WHERE ctid = ANY (held); END IF;
  RETURN NULL;
END
$$;

CREATE FUNCTION golden9.renew(r jsonb) RETURNS text
    LANGUAGE plpgsql
    SET search_path TO 'golden9', 'pg_temp'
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
    stamp = concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), current_database(), tableoid), delivers = (r->'delivers')::boolean, version = (r->>'version')::integer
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
    SELECT jsonb_agg(jsonb_strip_nulls(to_jsonb(h) - 'id' - 'renewed_at' - 'stamp' - 'delivers' - 'version' - 'port' || jsonb_build_object(
      CASE WHEN stamp = concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), current_database(), tableoid) THEN 'port' ELSE 'formerPort' END, port,
      'ageMs', 1000 * extract(epoch FROM now() - renewed_at))) ORDER BY id)
    FROM "golden9".hosts h));
END
$$;

CREATE FUNCTION golden9.send(entity text, key text, method text, args jsonb DEFAULT '[]'::jsonb, context jsonb DEFAULT '{}'::jsonb) RETURNS void
    LANGUAGE plpgsql
    AS $_$
DECLARE
  earlier bigint := 0;
BEGIN
  BEGIN
    earlier := pg_catalog.lastval();
  EXCEPTION WHEN object_not_in_prerequisite_state OR insufficient_privilege THEN
  END;
  INSERT INTO "golden9".entity_sends (entity, key, method, args, context) VALUES ($1, $2, $3, $4, $5);
  PERFORM pg_catalog.nextval('"golden9".beamish_lastval');
  PERFORM pg_catalog.setval('"golden9".beamish_lastval', earlier);
END
$_$;

CREATE FUNCTION golden9.settle_sends(changes jsonb) RETURNS integer
    LANGUAGE plpgsql
    SET search_path TO 'golden9', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_sort TO 'off'
    SET lock_timeout TO '500ms'
    AS $$
DECLARE
  deleted integer;
  updated integer := 0;
BEGIN
  DELETE FROM entity_sends s USING jsonb_to_recordset(changes) c (lane text, number bigint, id text, ready boolean,
  "nextId" text, "sinceMs" float8, failures integer, error text, "pauseMs" float8, "isStuck" boolean, host text,
  "needsForce" boolean)
  WHERE c.failures IS NULL AND s.lane = ANY (ARRAY[decode(c.lane, 'hex')]) AND s.number = c.number AND s.id = c.id AND (c.ready OR s.turn IS NULL);
  GET DIAGNOSTICS deleted = ROW_COUNT;
  IF deleted < jsonb_array_length(changes) THEN
    UPDATE entity_sends s SET id = c."nextId", since = c."sinceMs", failures = c.failures, error = c.error,
      turn = CASE WHEN c."pauseMs" IS NULL AND NOT c."isStuck" THEN s.lane END,
      due = CASE WHEN c.host IS NULL THEN now() + c."pauseMs" * interval '1 ms'
        WHEN c.host <> '*' THEN 'infinity' END,
      stuck_at = CASE WHEN c."isStuck" THEN now() END, stuck_by = c.host, needs_force = c."needsForce",
      marks = CASE WHEN c.ready THEN s.marks END
    FROM jsonb_to_recordset(changes) c (lane text, number bigint, id text, ready boolean,
  "nextId" text, "sinceMs" float8, failures integer, error text, "pauseMs" float8, "isStuck" boolean, host text,
  "needsForce" boolean) WHERE c.failures IS NOT NULL AND s.lane = ANY (ARRAY[decode(c.lane, 'hex')]) AND s.number = c.number AND s.id = c.id AND (s.turn IS NOT NULL) = c.ready;
    GET DIAGNOSTICS updated = ROW_COUNT;
  END IF;
  RETURN deleted + updated;
END
$$;

CREATE FUNCTION golden9.take_sends(r jsonb) RETURNS jsonb
    LANGUAGE plpgsql
    SET search_path TO 'golden9', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_sort TO 'off'
    SET lock_timeout TO '500ms'
    AS $_$
DECLARE
  wanted text := r->>'entity';
  own bigint;
  lead bigint;
  delivering bigint[];
  holds integer := r->'holds';
  mark text[] := CASE WHEN r->'marks' IS NOT NULL THEN ARRAY[r->>'host'] END;
  held boolean := (r->'isHeld')::boolean AND (SELECT true FROM shards WHERE entity = wanted LIMIT 1);
  revived integer := 0;
  retried tid[];
  taken tid[];
  failed tid[];
  last bytea;
  sends jsonb;
  busy bytea[] := ARRAY(SELECT decode(string_to_table(r->>'busy', ','), 'hex'));
  spare integer := r->'bytes';
  holding text[] := ARRAY(SELECT jsonb_array_elements_text(r->'backlog'->'held'));
  kept tid[];
  chosen tid[];
  wish jsonb;
  found_head record;
  one record;
  reached bigint;
  missing integer;
  afters bigint[] := '{}';
  up_tos bigint[] := '{}';
BEGIN
  IF r->'outcomes' <> '[]' THEN PERFORM settle_sends(r->'outcomes'); END IF;
  IF r->'marks' <> '[]' THEN
    UPDATE entity_sends s SET marks = nullif(c.marks, '{}')
    FROM jsonb_to_recordset(r->'marks') c (lane text, number bigint, id text, marks text[]) WHERE s.lane = ANY (ARRAY[decode(c.lane, 'hex')]) AND s.number = c.number AND s.id = c.id;
  END IF;
  SELECT min(id) FILTER (WHERE run = r->>'run'), (SELECT min(id) FROM "golden9".hosts
  WHERE delivers AND (SELECT true FROM "golden9".shards WHERE host = id LIMIT 1)), array_agg(id) FILTER (WHERE delivers)
  INTO own, lead, delivering FROM hosts;
  retried := ARRAY(SELECT ctid FROM entity_sends WHERE due <= now() ORDER BY due LIMIT 1000 FOR UPDATE SKIP LOCKED);
  IF retried <> '{}' THEN UPDATE entity_sends SET turn = lane, due = NULL WHERE ctid = ANY (retried); END IF;
  IF r->'revives' THEN
    UPDATE entity_sends SET turn = lane, due = NULL, stuck_at = NULL, stuck_by = NULL WHERE ctid = ANY (ARRAY(
      SELECT ctid FROM entity_sends WHERE due = 'infinity' AND entity = wanted AND stuck_by <> r->>'host'
        AND (substr(lane, 1, 2) IN (SELECT int2send(shard) FROM shards WHERE entity = wanted AND host = own)) IS TRUE
      LIMIT 1000 FOR UPDATE SKIP LOCKED));
    GET DIAGNOSTICS revived = ROW_COUNT;
  END IF;
  IF r ? 'backlog' THEN
    FOR wish IN SELECT c.value FROM jsonb_array_elements(r->'backlog'->'awaited') c LOOP
      SELECT lane, number, failures, method, held_back INTO found_head FROM entity_sends
      WHERE lane = decode(wish->>'lane', 'hex') ORDER BY number LIMIT 1;
      reached := NULL;
      IF found_head.failures = 0 AND coalesce(found_head.number <= (wish->'upTo')::bigint,
        found_head.held_back OR r->'backlog'->'jobs' ? found_head.method) THEN
        reached := coalesce((wish->'upTo')::bigint,
          (SELECT number FROM entity_sends WHERE lane = found_head.lane ORDER BY number DESC LIMIT 1));
        FOR one IN SELECT ctid, CASE WHEN pg_column_size(h.args) > 250000 THEN 16000000
  ELSE octet_length(h.key) + octet_length(h.args::text) + octet_length(h.context::text) END AS size FROM entity_sends h
          WHERE lane = found_head.lane AND number = found_head.number AND failures + 0 = 0
            AND lane <> ALL (busy) AND spare > -8000000 LIMIT 1 FOR UPDATE SKIP LOCKED
        LOOP
          chosen := chosen || one.ctid;
          busy := busy || found_head.lane;
          spare := spare - one.size;
        END LOOP;
      END IF;
      up_tos := up_tos || reached;
    END LOOP;
    FOR wish IN SELECT c.value FROM jsonb_array_elements(r->'backlog'->'resumes') c LOOP
      reached := wish->'after';
      missing := wish->'count';
      FOR one IN SELECT ctid, lane, number, key, args, context FROM entity_sends s
        WHERE held_back AND entity = wanted AND method = wish->>'method' AND number > reached
          AND lane NOT IN (SELECT unnest(busy))
          AND (SELECT host + 0 = own FROM shards
            WHERE entity = wanted AND shard = 256 * get_byte(lane, 0) + get_byte(lane, 1))
          AND number + 0 = (SELECT number FROM entity_sends WHERE lane = s.lane ORDER BY number LIMIT 1)
        ORDER BY number LIMIT missing FOR UPDATE SKIP LOCKED
      LOOP
        EXIT WHEN spare <= 0;
        chosen := chosen || one.ctid;
        busy := busy || one.lane;
        spare := spare - CASE WHEN pg_column_size(one.args) > 250000 THEN 16000000
  ELSE octet_length(one.key) + octet_length(one.args::text) + octet_length(one.context::text) END;
        reached := one.number;
        missing := missing - 1;
      END LOOP;
      afters := afters || CASE WHEN missing = 0 OR spare <= 0 THEN reached END;
    END LOOP;
  END IF;
  WITH RECURSIVE search (step, place, head, has_failed, is_kept, is_taken, room, retries, bytes) AS (
    SELECT 0, decode(r->>'after', 'hex'), NULL::tid, false, false, false,
      (r->'count')::integer, (r->'retries')::integer, spare
    UNION ALL
    SELECT step + 1, CASE WHEN l.is_own THEN l.turn ELSE substr(l.turn, 1, 2) || decode(repeat('ff', 15), 'hex') END,
      h.ctid, h.has_failed, k.is_kept, t.size IS NOT NULL,
      room - num_nonnulls(t.size), retries - coalesce(t.retry, 0), bytes - coalesce(t.size, 0)
    FROM search
    LEFT JOIN LATERAL (
      SELECT turn, own = coalesce((SELECT host FROM shards WHERE entity = wanted
        AND shard = 256 * get_byte(turn, 0) + get_byte(turn, 1) AND host + 0 = ANY (delivering)), lead) AS is_own
      FROM entity_sends WHERE entity = wanted AND turn > place ORDER BY turn LIMIT 1) l ON true
    LEFT JOIN LATERAL (
      SELECT ctid, key, method, args, context, since, failures, due IS NOT NULL OR stuck_at IS NOT NULL AS has_failed
      FROM entity_sends
      WHERE l.is_own AND l.turn NOT IN (SELECT unnest(busy))
        AND lane = l.turn AND number = (SELECT number FROM entity_sends WHERE lane = l.turn ORDER BY number LIMIT 1)
      LIMIT 1 FOR UPDATE SKIP LOCKED) h ON true
    LEFT JOIN LATERAL (
      SELECT CASE WHEN h.method = ANY (holding) AND h.since IS NULL AND h.failures = 0 THEN (
        SELECT bool_and(method = ANY (holding)) FROM (
          SELECT method FROM entity_sends WHERE entity = wanted AND turn = l.turn LIMIT 100) ready)
      ELSE false END AS is_kept OFFSET 0) k ON true
    LEFT JOIN LATERAL (
      SELECT least(h.failures, 1) AS retry, CASE WHEN pg_column_size(h.args) > 250000 THEN 16000000
  ELSE octet_length(h.key) + octet_length(h.args::text) + octet_length(h.context::text) END AS size
      WHERE NOT h.has_failed AND NOT k.is_kept AND (h.failures = 0 OR retries > 0)
        AND (h.args->>'$beamish:tagged' IS NULL OR r->'readsTagged' IS NOT NULL) OFFSET 0) t ON true
    WHERE place IS NOT NULL AND step < 3000 AND room > 0 AND bytes > 0)
  SELECT chosen || array_agg(head) FILTER (WHERE is_taken), array_agg(head) FILTER (WHERE has_failed),
    array_agg(head) FILTER (WHERE is_kept), (array_agg(place ORDER BY step DESC))[1]
  INTO taken, failed, kept, last FROM search;
  IF kept IS NOT NULL THEN
    UPDATE entity_sends SET turn = NULL WHERE ctid = ANY (ARRAY(
      SELECT behind.ctid FROM entity_sends h, LATERAL (
        SELECT ctid FROM entity_sends WHERE entity = wanted AND turn = h.lane AND number + 0 > h.number
          AND method = ANY (holding) AND since IS NULL LIMIT 100 FOR UPDATE SKIP LOCKED) behind
      WHERE h.ctid = ANY (kept) LIMIT 5000));
    UPDATE entity_sends SET turn = NULL, held_back = true WHERE ctid = ANY (kept);
  END IF;
  IF failed IS NOT NULL THEN
    UPDATE entity_sends SET turn = NULL WHERE ctid = ANY (ARRAY(
      SELECT behind.ctid FROM entity_sends h, LATERAL (
        SELECT ctid FROM entity_sends WHERE entity = wanted AND turn = h.lane AND number + 0 > h.number
        LIMIT holds FOR UPDATE SKIP LOCKED) behind
      WHERE h.ctid = ANY (failed) LIMIT holds));
  END IF;
  IF taken IS NOT NULL THEN
    WITH begun AS (UPDATE entity_sends SET since = coalesce(since, (r->'nowMs')::float8), marks = coalesce(marks, mark),
        is_held = held AND (since IS NULL OR is_held), turn = lane, held_back = NULL
      WHERE ctid = ANY (taken) AND (since IS NULL OR marks IS NULL OR is_held AND held IS NOT TRUE))
    SELECT jsonb_agg(jsonb_strip_nulls(jsonb_build_object('entity', s.entity, 'key', s.key,
  'method', s.method, 'id', s.id, 'lane', encode(s.lane, 'hex'), 'number', s.number, 'sentMs', s.sent_at,
  'sinceMs', s.since, 'failures', nullif(s.failures, 0), 'error', s.error, 'dueMs', nullif(s.due, 'infinity'),
  'atMs', s.stuck_at, 'host', s.stuck_by, 'needsForce', s.needs_force, 'marks', s.marks,
  'isHeld', nullif(s.is_held, false))) || jsonb_strip_nulls(jsonb_build_object('args', coalesce(s.args->>'$beamish:json', s.args::text),
      'context', coalesce(s.context->>'$beamish:json', s.context::text), 'isHeld', held AND (s.since IS NULL OR s.is_held),
      'wasHeldBack', s.held_back)))
    INTO sends FROM entity_sends s WHERE ctid = ANY (taken);
  END IF;
  RETURN jsonb_build_object('sends', coalesce(sends, '[]'), 'after', encode(last, 'hex'), 'revives', revived = 1000)
    || CASE WHEN r ? 'backlog' THEN jsonb_build_object('backlog',
      jsonb_build_object('afters', afters, 'upTos', up_tos, 'hasHeldBack', kept IS NOT NULL)) ELSE '{}' END;
END
$_$;

CREATE FUNCTION golden9.write(ids bytea[], tokens uuid[], afters bigint[], numbers bigint[], entities text[], keys text[], presents boolean[], heads bytea[], copies text[], shard_list integer[], alarms double precision[], list_changes text[], signatures text[] DEFAULT NULL::text[], term_lists text[] DEFAULT NULL::text[]) RETURNS TABLE(n bigint, refusal text)
    LANGUAGE plpgsql
    SET search_path TO 'golden9', 'pg_temp'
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
      alarm = alarms[1], saved_at = now(), signature = coalesce(signatures[1], ''),
      (inline, expiry, running, queued, has_slot) = (nullif(split_part(term_lists[1], ' ', 3), '')::smallint, nullif(split_part(term_lists[1], ' ', 4), '')::float8,
        nullif(split_part(term_lists[1], ' ', 5), '')::integer, nullif(split_part(term_lists[1], ' ', 6), '')::integer, nullif(split_part(term_lists[1], ' ', 7), '')::boolean)
    WHERE ctid = (
      SELECT ctid FROM states WHERE id = ids[1] AND token = tokens[1] AND number BETWEEN afters[1] AND numbers[1]
        AND terms IS NOT DISTINCT FROM nullif(split_part(term_lists[1], ' ', 1), '')::uuid[] AND places IS NOT DISTINCT FROM nullif(split_part(term_lists[1], ' ', 2), '')::bytea[]
      FOR NO KEY UPDATE SKIP LOCKED);
    IF FOUND THEN changes := list_changes::jsonb[]; END IF;
  END IF;
  IF changes IS NULL THEN
  DECLARE
    batch record;
    held boolean[] := ARRAY(SELECT CASE WHEN nullif(split_part(entry, ' ', 8), '')::text IS NOT NULL THEN pg_try_advisory_xact_lock(
      ('x' || encode(substr(id, 1, 8), 'hex'))::bit(64)::bigint # 'states'::regclass::oid::bigint) END
      FROM unnest(ids, term_lists) u (id, entry));
  BEGIN
    -- Locks the row of each write that applies. The arrays have an element for each write, like the arguments.
    -- The booleans say which of the later statements have work.
    SELECT array_agg(in_states) AS in_states, array_agg(in_absent) AS in_absent, array_agg(applies) AS applied,
      array_agg(is_same) AS unchanged, array_agg(reindexes) AS reindexed,
      array_agg(to_absent AND NOT has_absent) AS joins_absent, array_agg(to_absent AND has_absent) AS changes_absent,
      array_agg(change) AS changes, array_agg(creates) AS created,
      array_agg(in_states) FILTER (WHERE in_states IS NOT NULL AND NOT present) AS leave_states,
      array_agg(in_absent) FILTER (WHERE in_absent IS NOT NULL AND NOT to_absent) AS leave_absent,
      bool_or(NOT applies) AS refuses,
      bool_or(present AND in_states IS NOT NULL) AS updates, bool_or(creates) AS creates,
      bool_or(reindexes AND had_terms IS NOT NULL) AS had_terms, bool_or(reindexes AND terms IS NOT NULL) AS has_terms,
      bool_or(reindexes AND had_places IS NOT NULL) AS had_places, bool_or(reindexes AND places IS NOT NULL) AS has_places
    INTO batch FROM (
      SELECT *, applies AND (had_terms, had_places) IS DISTINCT FROM (terms, places) AS reindexes,
        applies AND present AND in_states IS NULL AS creates,
        applies AND NOT present AND NOT (is_removal AND needs_no_row) AS to_absent,
        CASE WHEN NOT applies THEN NULL WHEN is_removal AND lists IS NULL THEN '{"clears": true, "tables": []}'
          ELSE nullif(lists, '{}')::jsonb END AS change
      FROM (
        SELECT present, lists, head IS NULL AS is_removal, coalesce(kept.ctid, removed.ctid) AS in_states,
          a.ctid AS in_absent, coalesce(kept.ctid, removed.ctid, a.ctid) IS NOT NULL OR is_new AS applies,
          length(head) > 1000 AND kept.bytes = head AS is_same,
          is_new AND u.number = 1 AS needs_no_row,
          NOT present AND (SELECT true FROM absent WHERE id = u.id) IS NOT NULL AS has_absent,
          coalesce(kept.terms, removed.terms) AS had_terms, CASE WHEN present THEN nullif(split_part(entry, ' ', 1), '')::uuid[] END AS terms,
          coalesce(kept.places, removed.places) AS had_places, CASE WHEN present THEN nullif(split_part(entry, ' ', 2), '')::bytea[] END AS places
        FROM unnest(ids, tokens, afters, numbers, presents, heads, list_changes, term_lists, held, entities)
          WITH ORDINALITY u (id, token, after, number, present, head, lists, entry, is_held, entity, n)
        CROSS JOIN LATERAL (SELECT CASE WHEN is_held AND nullif(split_part(entry, ' ', 8), '')::text = (SELECT concat_ws('/', s.shard, s.host, s.xmin) FROM shards s
          WHERE s.entity = u.entity AND s.shard = split_part(nullif(split_part(entry, ' ', 8), '')::text, '/', 1)::integer) AND to_timestamp(nullif(split_part(entry, ' ', 9), '')::bigint) > now() - interval '12 hours'
          THEN (SELECT true FROM states WHERE id = u.id) IS NULL AND (SELECT true FROM absent WHERE id = u.id) IS NULL ELSE false END AS is_new OFFSET 0) first
        LEFT JOIN LATERAL (SELECT ctid, bytes, terms, places FROM states WHERE id = u.id AND token = u.token AND number BETWEEN u.after AND u.number AND present AND NOT is_new
          FOR NO KEY UPDATE SKIP LOCKED) kept ON true
        LEFT JOIN LATERAL (SELECT ctid, terms, places FROM states WHERE id = u.id AND token = u.token AND number BETWEEN u.after AND u.number AND NOT present
          FOR UPDATE SKIP LOCKED) removed ON true
        LEFT JOIN LATERAL (SELECT ctid FROM absent WHERE id = u.id AND token = u.token AND number BETWEEN u.after AND u.number
          AND coalesce(kept.ctid, removed.ctid) IS NULL AND NOT is_new FOR UPDATE SKIP LOCKED) a ON true
        ORDER BY u.n) locked) w;
    changes := batch.changes;

    IF batch.refuses THEN
      RETURN QUERY SELECT u.n, (
        SELECT CASE bool_or(id = u.id AND token = u.token AND number BETWEEN u.after AND u.number) WHEN true THEN 'locked' WHEN false THEN 'fenced' ELSE
          CASE WHEN NOT is_held THEN 'locked' WHEN is_held AND (nullif(split_part(entry, ' ', 8), '')::text = (SELECT concat_ws('/', s.shard, s.host, s.xmin) FROM shards s
          WHERE s.entity = u.entity AND s.shard = split_part(nullif(split_part(entry, ' ', 8), '')::text, '/', 1)::integer)) IS NOT TRUE THEN 'fenced' ELSE 'missing' END END
        FROM (SELECT id, token, number FROM states WHERE id = u.id
          UNION ALL SELECT id, token, number FROM absent WHERE id = u.id) r)
      FROM unnest(ids, tokens, afters, numbers, batch.applied, term_lists, held, entities)
        WITH ORDINALITY u (id, token, after, number, applied, entry, is_held, entity, n)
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
        signature = coalesce(u.signature, ''), terms = nullif(split_part(entry, ' ', 1), '')::uuid[], places = nullif(split_part(entry, ' ', 2), '')::bytea[],
        (inline, expiry, running, queued, has_slot) = (nullif(split_part(entry, ' ', 3), '')::smallint, nullif(split_part(entry, ' ', 4), '')::float8,
        nullif(split_part(entry, ' ', 5), '')::integer, nullif(split_part(entry, ' ', 6), '')::integer, nullif(split_part(entry, ' ', 7), '')::boolean)
      FROM unnest(batch.in_states, batch.unchanged, presents, numbers, heads, copies, shard_list, alarms, signatures,
        term_lists) u (in_states, is_same, present, number, head, copy, shard, alarm, signature, entry)
      WHERE present AND s.ctid = in_states;
    END IF;
    -- ON CONFLICT writes one more record to the log for each new row.
    IF true = ANY (batch.joins_absent) THEN 
      INSERT INTO absent (id, token, number, opened_at, entity, key, alarm, shard, bytes, inline, expiry)
      SELECT id, CASE WHEN head IS NOT NULL OR u.number = 0 THEN token ELSE gen_random_uuid() END, coalesce(kept.number, 0),
        CASE WHEN c->'isFinished' = 'true' THEN 'infinity'::timestamptz ELSE now() END,
        kept.entity, kept.key, kept.alarm, kept.shard, head, nullif(split_part(entry, ' ', 3), '')::smallint, nullif(split_part(entry, ' ', 4), '')::float8
      FROM unnest(batch.joins_absent, ids, tokens, numbers, entities, keys, alarms, shard_list, heads, changes, term_lists)
        u (is_chosen, id, token, number, entity, key, alarm, shard, head, c, entry)
      LEFT JOIN LATERAL (SELECT number, entity, key, alarm, shard WHERE head IS NOT NULL) kept ON true
      WHERE is_chosen ORDER BY id;
    END IF;
    IF true = ANY (batch.changes_absent) THEN 
      INSERT INTO absent (id, token, number, opened_at, entity, key, alarm, shard, bytes, inline, expiry)
      SELECT id, CASE WHEN head IS NOT NULL OR u.number = 0 THEN token ELSE gen_random_uuid() END, coalesce(kept.number, 0),
        CASE WHEN c->'isFinished' = 'true' THEN 'infinity'::timestamptz ELSE now() END,
        kept.entity, kept.key, kept.alarm, kept.shard, head, nullif(split_part(entry, ' ', 3), '')::smallint, nullif(split_part(entry, ' ', 4), '')::float8
      FROM unnest(batch.changes_absent, ids, tokens, numbers, entities, keys, alarms, shard_list, heads, changes, term_lists)
        u (is_chosen, id, token, number, entity, key, alarm, shard, head, c, entry)
      LEFT JOIN LATERAL (SELECT number, entity, key, alarm, shard WHERE head IS NOT NULL) kept ON true
      WHERE is_chosen ORDER BY id
      ON CONFLICT (id) DO UPDATE SET token = excluded.token, number = excluded.number, opened_at = excluded.opened_at,
        entity = excluded.entity, key = excluded.key, alarm = excluded.alarm, shard = excluded.shard, bytes = excluded.bytes,
        inline = excluded.inline, expiry = excluded.expiry;
    END IF;
    IF batch.creates THEN
      INSERT INTO states (entity, key, state, saved_at, alarm, shard, id, token, number, bytes, signature, terms, places,
        inline, expiry, running, queued, has_slot)
      SELECT entity, key, copy::jsonb, now(), alarm, shard, id, token, number, head, coalesce(signature, ''),
        nullif(split_part(entry, ' ', 1), '')::uuid[], nullif(split_part(entry, ' ', 2), '')::bytea[],
        nullif(split_part(entry, ' ', 3), '')::smallint, nullif(split_part(entry, ' ', 4), '')::float8,
        nullif(split_part(entry, ' ', 5), '')::integer, nullif(split_part(entry, ' ', 6), '')::integer, nullif(split_part(entry, ' ', 7), '')::boolean
      FROM unnest(batch.created, ids, tokens, numbers, entities, keys, heads, copies, shard_list, alarms,
        signatures, term_lists) u (creates, id, token, number, entity, key, head, copy, shard, alarm, signature, entry)
      WHERE creates;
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
    -- Without both, the key has no rows in events, and none is looked for.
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

    -- A write with "savedMs" also deletes some expired receipts of its key.
    gone := ARRAY(SELECT r.ctid FROM unnest(ids, changes) u (id, c), LATERAL (
      SELECT ctid FROM receipts WHERE id = u.id
        AND until <= CASE WHEN (c->'clears' = 'true' OR c ? 'clearsReceipts') THEN 'Infinity' ELSE (c->'savedMs')::double precision END
      ORDER BY until LIMIT CASE WHEN (c->'clears' = 'true' OR c ? 'clearsReceipts') THEN NULL ELSE 256 + jsonb_array_length(c->'receipts') END) r
      WHERE c ?| '{clears, clearsReceipts, savedMs}');
    IF gone <> '{}' THEN DELETE FROM receipts WHERE ctid = ANY (gone); END IF;
    IF all_changes @? '$[*].receipts[0]' THEN
      INSERT INTO receipts (id, receipt, until, bytes)
      SELECT u.id, decode(r->>0, 'base64'), (r->1)::double precision, decode(r->>2, 'base64')
      FROM unnest(ids, changes) u (id, c), jsonb_array_elements(c->'receipts') r
      ON CONFLICT (id, receipt) DO UPDATE SET until = excluded.until, bytes = excluded.bytes;
    END IF;

    -- "needs" has the tables that the key must have already.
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

CREATE TABLE golden9.absent (
    entity text COLLATE pg_catalog."C",
    key text COLLATE pg_catalog."C",
    opened_at timestamp with time zone,
    alarm double precision,
    shard integer,
    id bytea NOT NULL,
    token uuid NOT NULL,
    number bigint NOT NULL,
    bytes bytea,
    expiry double precision,
    inline smallint
);

CREATE SEQUENCE golden9.beamish_lastval
    START WITH -9223372036854775808
    INCREMENT BY 1
    MINVALUE -9223372036854775808
    NO MAXVALUE
    CACHE 1
    CYCLE;

CREATE TABLE golden9.beamish_locks (
    resource bytea NOT NULL,
    requester bytea NOT NULL,
    holder bytea NOT NULL,
    token uuid NOT NULL,
    renewed_at timestamp with time zone NOT NULL,
    lease_ms double precision NOT NULL
)
WITH (fillfactor='50');

CREATE TABLE golden9.beamish_version (
    version integer NOT NULL,
    compatible_with integer NOT NULL,
    salt uuid
);

CREATE TABLE golden9.entity_rows (
    number bigint NOT NULL,
    key bytea NOT NULL,
    bytes bytea NOT NULL
);

CREATE TABLE golden9.entity_sends (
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
    stuck_by text,
    marks text[],
    is_held boolean,
    needs_force boolean,
    held_back boolean
);

ALTER TABLE golden9.entity_sends ALTER COLUMN number ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME golden9.entity_sends_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE golden9.entity_tables (
    number bigint NOT NULL,
    id bytea,
    table_id text NOT NULL COLLATE pg_catalog."C"
);

ALTER TABLE golden9.entity_tables ALTER COLUMN number ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME golden9.entity_tables_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE golden9.events (
    id bytea NOT NULL,
    feed integer NOT NULL,
    number bigint NOT NULL,
    bytes bytea NOT NULL
);

CREATE TABLE golden9.hosts (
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
    delivers boolean,
    version integer
)
WITH (fillfactor='20');

ALTER TABLE golden9.hosts ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME golden9.hosts_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE golden9.index_places (
    stem bytea NOT NULL,
    id bytea NOT NULL,
    rest bytea NOT NULL
);

CREATE TABLE golden9.index_terms (
    term uuid NOT NULL,
    shard integer NOT NULL,
    times integer NOT NULL,
    prefix text NOT NULL COLLATE pg_catalog."C",
    id bytea NOT NULL
);

CREATE TABLE golden9.receipts (
    id bytea NOT NULL,
    receipt bytea NOT NULL,
    until double precision NOT NULL,
    bytes bytea NOT NULL
);

CREATE TABLE golden9.shards (
    entity text NOT NULL COLLATE pg_catalog."C",
    shard smallint NOT NULL,
    host bigint NOT NULL
);

CREATE TABLE golden9.states (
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
    places bytea[],
    expiry double precision,
    inline smallint,
    running integer,
    queued integer,
    has_slot boolean
)
WITH (fillfactor='70');

COMMENT ON COLUMN golden9.states.state IS 'A read-only copy for queries. Beamish loads the column bytes.';

COPY golden9.absent (entity, key, opened_at, alarm, shard, id, token, number, bytes, expiry, inline) FROM stdin;
account	refused	2027-01-10 03:33:26.338046+00	1768102405336	183	\\x90a80a61d223a99ddb1ed1d617be5fe8cf510bd091d790497a76dfaf86afed1b	0adf311c-6b5e-4bea-9820-23134668ba12	2	\\xc189b06265616d6973682e656e76656c6f7065a8616273656e742038a776657273696f6ecf001fffffffffffffa17601a57374617465c70000a6616c61726d7380a152ce05265817a173cf0000019ba5f74cc1a16690a169929091c75f0ec185a169be64757261626c653a3661466c5054664d4e766931696b73794a7a5a625167a175cf0000019bab1da4d8a163a12aa14f02a17683a76d657373616765a86465636c696e6564a464617461c70000a4636f6465a84445434c494e4544	1768102405336	3
account	sql refused	2027-01-10 03:33:29.912453+00	1768102407861	60	\\xae3bf1d15eb6dec737ba8adf410a1c258105e8039562787645e130915f566aec	2ac3430e-dda6-4458-afb6-70a980283d42	2	\\xc189b06265616d6973682e656e76656c6f7065a8616273656e742038a776657273696f6ecf001fffffffffffffa17601a57374617465c70000a6616c61726d7380a152ce052653fda173cf0000019ba5f75ab8a16690a169929091c76e0ec185a169d92c64757261626c653a61363930333361352d393361622d343731302d383731352d326231323964353366393234a175cf0000019bab1daeb5a163a12aa14f02a17683a76d657373616765a86465636c696e6564a464617461c70000a4636f6465a84445434c494e4544	1768102407861	3
\.

COPY golden9.beamish_locks (resource, requester, holder, token, renewed_at, lease_ms) FROM stdin;
\\xbefadc47f5ee63825d215ebf8ec6b7583095036d97abc754892950e14bc97282	\\x4aba6f6717ab791795f8a3a736d77fc0d89620b9286b92f82b7a28b971e4c8dc	\\x0aa5168482c86a19ebc110cf3fb32f45b84257b8e7c8031a538a2f6269ca45ad	d30d15df-b22e-42bf-a042-76b1a79f01bc	2027-01-10 03:33:31.848781+00	60000
\.

COPY golden9.beamish_version (version, compatible_with, salt) FROM stdin;
9	8	c00bd464-1c1a-469f-b134-6f213e2ec4f7
\.

COPY golden9.entity_rows (number, key, bytes) FROM stdin;
2	\\x076100	\\xc101
1	\\x076100	\\xc102
\.

COPY golden9.entity_sends (entity, key, method, args, context, sent_at, lane, number, id, turn, since, failures, error, due, stuck_at, stuck_by, marks, is_held, needs_force, held_back) FROM stdin;
account	sql refused	add	["refused"]	{}	2027-01-10 03:33:27.63599+00	\\x003c6f7de10f41d6a5dca1eea9c38465	1	a69033a5-93ab-4710-8715-2b129d53f924	\N	\N	1	declined	\N	2027-01-10 03:33:27.878118+00	\N	\N	t	f	\N
account	sql saved	add	["saved"]	{}	2027-01-10 03:33:27.958264+00	\\x0148c7a0d95793e20ee85cb76a61a5fc	2	b5de4ca0-5d78-4d58-9d7d-605a20e09546	\N	1768016008783	2	call of add failed: its method has committed changes in account/sql saved, and has then failed or left no answer. Look at its state. `beamish tasks retry --committed` goes on without the answer, and --force runs the method again	\N	2027-01-10 03:33:30.799355+00	\N	\N	t	t	\N
account	sql refused	add	{"$beamish:tagged": "[{\\"$date\\":\\"1970-01-01T00:00:00.005Z\\"}]"}	{}	2027-01-10 03:33:30.825106+00	\\x003c6f7de10f41d6a5dca1eea9c38465	3	c586ddf2-0dae-4cd2-bb5a-b8af233cf40c	\N	\N	0	\N	\N	\N	\N	\N	\N	\N	\N
account	sql refused	add	{"$beamish:json": "[{\\"zebra\\":1,\\"ant\\":2}]"}	{}	2027-01-10 03:33:30.827248+00	\\x003c6f7de10f41d6a5dca1eea9c38465	4	6d76917e-1aac-4e53-a813-9ec65cb7a6d3	\N	\N	0	\N	\N	\N	\N	\N	\N	\N	\N
account	sql held	add	["slow"]	{}	2027-01-10 03:33:30.828209+00	\\x022feb2c57c18bc44c3c4e8fe664a1ad	5	cd4d8fd0-aa8d-4a59-97c4-d6c946520b8c	\\x022feb2c57c18bc44c3c4e8fe664a1ad	1768016011788	0	\N	\N	\N	\N	{"a-0a37f8e5@127.0.0.1 3928777230"}	t	\N	\N
elsewhere	1	add	["job"]	{}	2027-01-10 03:33:31.814928+00	\\x0051567d6ba2206ec3112b7ab8fd2e74	6	6a052647-0d32-45cb-80f6-8756df231a8a	\N	\N	0	\N	\N	\N	\N	\N	\N	\N	t
\.

COPY golden9.entity_tables (number, id, table_id) FROM stdin;
1	\\xf7679c32bbe30afbeab9136e7ee08d20a4ff84a93b4d8d524f3d64f79e347f34	c211884ae64c7d87
2	\\xf1d7f7d0f3d8d7907e710e82224013b1db7ba5ed207ea4eb8697888e824ccad7	4678ff254f91fcff
\.

COPY golden9.events (id, feed, number, bytes) FROM stdin;
\.

COPY golden9.hosts (id, run, node, creation, port, entities, number, renewed_at, lease_ms, cookies, problem, stamp, delivers, version) FROM stdin;
4	1l0pgdm1w94y9xdk7c3x-1	a-0a37f8e5@127.0.0.1	3928777230	42569	["account"]	6	2027-01-10 03:33:31.784807+00	2000	[9915]	\N	1799551988.989729 postgres 16462	t	9
\.

COPY golden9.index_places (stem, id, rest) FROM stdin;
\\x5ffc0a9dd127d0bd43f82b1204c279ba5f74824000646f75627466756c	\\x75504e4ca19bdc87d70354b3301ec0170fcf0f68ca94d69ed7cbe2c09c5a3c3a	\\x
\\x5ffc0a9dd127d0bd43f82b1204c279ba5f749f400063616e63656c6c6564	\\x2e4835e9d8994c2bd3ed32a714b20a5544fc6376c7f5e2dec2377bb07bd4646f	\\x
\.

COPY golden9.index_terms (term, shard, times, prefix, id) FROM stdin;
169b26c8-b86d-38c5-944f-f44aee45a053	347	1	interrupted	\\xb60d57843b4d4c6d5c6ded13ecc782b7dad45f097ee2d62c8bd639e6dd4cc72a
169b26c8-b86d-38c5-944f-f44aee45a053	964	1	browser	\\xf1d7f7d0f3d8d7907e710e82224013b1db7ba5ed207ea4eb8697888e824ccad7
548d92e2-8170-441e-31b7-885a89fbb835	54	1	doubtful	\\x75504e4ca19bdc87d70354b3301ec0170fcf0f68ca94d69ed7cbe2c09c5a3c3a
1e26bbd2-0f84-74e3-c534-9c8375b78724	54	1	doubtful	\\x75504e4ca19bdc87d70354b3301ec0170fcf0f68ca94d69ed7cbe2c09c5a3c3a
169b26c8-b86d-38c5-944f-f44aee45a053	39	1	updates	\\x51abac293b80ebc6373d956c9c1806f3ea7cbd61a9a53e2d9da1c1bd42e104ba
169b26c8-b86d-38c5-944f-f44aee45a053	48	1	fields	\\xea8f06a5881a4340710b01a5f2b15ee3a2f9742b2af697dc5d41ec8baaf16fd4
169b26c8-b86d-38c5-944f-f44aee45a053	667	1	cancelled	\\x2e4835e9d8994c2bd3ed32a714b20a5544fc6376c7f5e2dec2377bb07bd4646f
169b26c8-b86d-38c5-944f-f44aee45a053	818	1	reads	\\xf7679c32bbe30afbeab9136e7ee08d20a4ff84a93b4d8d524f3d64f79e347f34
a698f3cb-4a0d-a2bc-9dd1-7b2b84074ce2	256	1	undone	\\x6845a787f65ed2abc4a0b41be2f54f6dc6c970daa7d479cdfce91f2eb8886be4
169b26c8-b86d-38c5-944f-f44aee45a053	743	1	child	\\x4b6e9dd690407259d525106cb13f3f18036d8a9a1a71afef75b0ca5d2c50d3b4
59b60514-7e2b-a2fc-d453-6f23a8266bc9	183	1	refused	\\xccbee96340705a1b82b21e47a658140bc2df12cd1b818b664673d99b05dba134
1e26bbd2-0f84-74e3-c534-9c8375b78724	667	1	cancelled	\\x2e4835e9d8994c2bd3ed32a714b20a5544fc6376c7f5e2dec2377bb07bd4646f
239c5c0d-7526-5180-0f99-484e6a3f10c1	667	1	cancelled	\\x2e4835e9d8994c2bd3ed32a714b20a5544fc6376c7f5e2dec2377bb07bd4646f
169b26c8-b86d-38c5-944f-f44aee45a053	904	1	parent	\\x3210580982db27e0ca93e9c3d2a4050b3ddd11e70011125706e650f09cb66347
59b60514-7e2b-a2fc-d453-6f23a8266bc9	513	1	saved	\\x0352e113d56d4939e948731da2d6533c8234c668a06a7cc99cd42f9856b8d38f
\.

COPY golden9.receipts (id, receipt, until, bytes) FROM stdin;
\\x7925fece203908f7eb56f83b7d9efa3178dd9f731e5dbf8c16b4c87fd934a137	\\x32eda8990470d760404a4140e429248d5f5e99f5ba0a9d3201af49a6c1296422	1768102407524	\\xc185a169d93964757261626c653a37303637303735326535393265373932313533356539656235343437383163382d37386366346237623330323437323562a175cf0000019bab1dad64a163a12aa14f01a176da0bb8616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161
\.

COPY golden9.shards (entity, shard, host) FROM stdin;
account	0	4
account	1	4
account	2	4
account	3	4
account	4	4
account	5	4
account	6	4
account	7	4
account	8	4
account	9	4
account	10	4
account	11	4
account	12	4
account	13	4
account	14	4
account	15	4
account	16	4
account	17	4
account	18	4
account	19	4
account	20	4
account	21	4
account	22	4
account	23	4
account	24	4
account	25	4
account	26	4
account	27	4
account	28	4
account	29	4
account	30	4
account	31	4
account	32	4
account	33	4
account	34	4
account	35	4
account	36	4
account	37	4
account	38	4
account	39	4
account	40	4
account	41	4
account	42	4
account	43	4
account	44	4
account	45	4
account	46	4
account	47	4
account	48	4
account	49	4
account	50	4
account	51	4
account	52	4
account	53	4
account	54	4
account	55	4
account	56	4
account	57	4
account	58	4
account	59	4
account	60	4
account	61	4
account	62	4
account	63	4
account	64	4
account	65	4
account	66	4
account	67	4
account	68	4
account	69	4
account	70	4
account	71	4
account	72	4
account	73	4
account	74	4
account	75	4
account	76	4
account	77	4
account	78	4
account	79	4
account	80	4
account	81	4
account	82	4
account	83	4
account	84	4
account	85	4
account	86	4
account	87	4
account	88	4
account	89	4
account	90	4
account	91	4
account	92	4
account	93	4
account	94	4
account	95	4
account	96	4
account	97	4
account	98	4
account	99	4
account	100	4
account	101	4
account	102	4
account	103	4
account	104	4
account	105	4
account	106	4
account	107	4
account	108	4
account	109	4
account	110	4
account	111	4
account	112	4
account	113	4
account	114	4
account	115	4
account	116	4
account	117	4
account	118	4
account	119	4
account	120	4
account	121	4
account	122	4
account	123	4
account	124	4
account	125	4
account	126	4
account	127	4
account	128	4
account	129	4
account	130	4
account	131	4
account	132	4
account	133	4
account	134	4
account	135	4
account	136	4
account	137	4
account	138	4
account	139	4
account	140	4
account	141	4
account	142	4
account	143	4
account	144	4
account	145	4
account	146	4
account	147	4
account	148	4
account	149	4
account	150	4
account	151	4
account	152	4
account	153	4
account	154	4
account	155	4
account	156	4
account	157	4
account	158	4
account	159	4
account	160	4
account	161	4
account	162	4
account	163	4
account	164	4
account	165	4
account	166	4
account	167	4
account	168	4
account	169	4
account	170	4
account	171	4
account	172	4
account	173	4
account	174	4
account	175	4
account	176	4
account	177	4
account	178	4
account	179	4
account	180	4
account	181	4
account	182	4
account	183	4
account	184	4
account	185	4
account	186	4
account	187	4
account	188	4
account	189	4
account	190	4
account	191	4
account	192	4
account	193	4
account	194	4
account	195	4
account	196	4
account	197	4
account	198	4
account	199	4
account	200	4
account	201	4
account	202	4
account	203	4
account	204	4
account	205	4
account	206	4
account	207	4
account	208	4
account	209	4
account	210	4
account	211	4
account	212	4
account	213	4
account	214	4
account	215	4
account	216	4
account	217	4
account	218	4
account	219	4
account	220	4
account	221	4
account	222	4
account	223	4
account	224	4
account	225	4
account	226	4
account	227	4
account	228	4
account	229	4
account	230	4
account	231	4
account	232	4
account	233	4
account	234	4
account	235	4
account	236	4
account	237	4
account	238	4
account	239	4
account	240	4
account	241	4
account	242	4
account	243	4
account	244	4
account	245	4
account	246	4
account	247	4
account	248	4
account	249	4
account	250	4
account	251	4
account	252	4
account	253	4
account	254	4
account	255	4
account	256	4
account	257	4
account	258	4
account	259	4
account	260	4
account	261	4
account	262	4
account	263	4
account	264	4
account	265	4
account	266	4
account	267	4
account	268	4
account	269	4
account	270	4
account	271	4
account	272	4
account	273	4
account	274	4
account	275	4
account	276	4
account	277	4
account	278	4
account	279	4
account	280	4
account	281	4
account	282	4
account	283	4
account	284	4
account	285	4
account	286	4
account	287	4
account	288	4
account	289	4
account	290	4
account	291	4
account	292	4
account	293	4
account	294	4
account	295	4
account	296	4
account	297	4
account	298	4
account	299	4
account	300	4
account	301	4
account	302	4
account	303	4
account	304	4
account	305	4
account	306	4
account	307	4
account	308	4
account	309	4
account	310	4
account	311	4
account	312	4
account	313	4
account	314	4
account	315	4
account	316	4
account	317	4
account	318	4
account	319	4
account	320	4
account	321	4
account	322	4
account	323	4
account	324	4
account	325	4
account	326	4
account	327	4
account	328	4
account	329	4
account	330	4
account	331	4
account	332	4
account	333	4
account	334	4
account	335	4
account	336	4
account	337	4
account	338	4
account	339	4
account	340	4
account	341	4
account	342	4
account	343	4
account	344	4
account	345	4
account	346	4
account	347	4
account	348	4
account	349	4
account	350	4
account	351	4
account	352	4
account	353	4
account	354	4
account	355	4
account	356	4
account	357	4
account	358	4
account	359	4
account	360	4
account	361	4
account	362	4
account	363	4
account	364	4
account	365	4
account	366	4
account	367	4
account	368	4
account	369	4
account	370	4
account	371	4
account	372	4
account	373	4
account	374	4
account	375	4
account	376	4
account	377	4
account	378	4
account	379	4
account	380	4
account	381	4
account	382	4
account	383	4
account	384	4
account	385	4
account	386	4
account	387	4
account	388	4
account	389	4
account	390	4
account	391	4
account	392	4
account	393	4
account	394	4
account	395	4
account	396	4
account	397	4
account	398	4
account	399	4
account	400	4
account	401	4
account	402	4
account	403	4
account	404	4
account	405	4
account	406	4
account	407	4
account	408	4
account	409	4
account	410	4
account	411	4
account	412	4
account	413	4
account	414	4
account	415	4
account	416	4
account	417	4
account	418	4
account	419	4
account	420	4
account	421	4
account	422	4
account	423	4
account	424	4
account	425	4
account	426	4
account	427	4
account	428	4
account	429	4
account	430	4
account	431	4
account	432	4
account	433	4
account	434	4
account	435	4
account	436	4
account	437	4
account	438	4
account	439	4
account	440	4
account	441	4
account	442	4
account	443	4
account	444	4
account	445	4
account	446	4
account	447	4
account	448	4
account	449	4
account	450	4
account	451	4
account	452	4
account	453	4
account	454	4
account	455	4
account	456	4
account	457	4
account	458	4
account	459	4
account	460	4
account	461	4
account	462	4
account	463	4
account	464	4
account	465	4
account	466	4
account	467	4
account	468	4
account	469	4
account	470	4
account	471	4
account	472	4
account	473	4
account	474	4
account	475	4
account	476	4
account	477	4
account	478	4
account	479	4
account	480	4
account	481	4
account	482	4
account	483	4
account	484	4
account	485	4
account	486	4
account	487	4
account	488	4
account	489	4
account	490	4
account	491	4
account	492	4
account	493	4
account	494	4
account	495	4
account	496	4
account	497	4
account	498	4
account	499	4
account	500	4
account	501	4
account	502	4
account	503	4
account	504	4
account	505	4
account	506	4
account	507	4
account	508	4
account	509	4
account	510	4
account	511	4
account	512	4
account	513	4
account	514	4
account	515	4
account	516	4
account	517	4
account	518	4
account	519	4
account	520	4
account	521	4
account	522	4
account	523	4
account	524	4
account	525	4
account	526	4
account	527	4
account	528	4
account	529	4
account	530	4
account	531	4
account	532	4
account	533	4
account	534	4
account	535	4
account	536	4
account	537	4
account	538	4
account	539	4
account	540	4
account	541	4
account	542	4
account	543	4
account	544	4
account	545	4
account	546	4
account	547	4
account	548	4
account	549	4
account	550	4
account	551	4
account	552	4
account	553	4
account	554	4
account	555	4
account	556	4
account	557	4
account	558	4
account	559	4
account	560	4
account	561	4
account	562	4
account	563	4
account	564	4
account	565	4
account	566	4
account	567	4
account	568	4
account	569	4
account	570	4
account	571	4
account	572	4
account	573	4
account	574	4
account	575	4
account	576	4
account	577	4
account	578	4
account	579	4
account	580	4
account	581	4
account	582	4
account	583	4
account	584	4
account	585	4
account	586	4
account	587	4
account	588	4
account	589	4
account	590	4
account	591	4
account	592	4
account	593	4
account	594	4
account	595	4
account	596	4
account	597	4
account	598	4
account	599	4
account	600	4
account	601	4
account	602	4
account	603	4
account	604	4
account	605	4
account	606	4
account	607	4
account	608	4
account	609	4
account	610	4
account	611	4
account	612	4
account	613	4
account	614	4
account	615	4
account	616	4
account	617	4
account	618	4
account	619	4
account	620	4
account	621	4
account	622	4
account	623	4
account	624	4
account	625	4
account	626	4
account	627	4
account	628	4
account	629	4
account	630	4
account	631	4
account	632	4
account	633	4
account	634	4
account	635	4
account	636	4
account	637	4
account	638	4
account	639	4
account	640	4
account	641	4
account	642	4
account	643	4
account	644	4
account	645	4
account	646	4
account	647	4
account	648	4
account	649	4
account	650	4
account	651	4
account	652	4
account	653	4
account	654	4
account	655	4
account	656	4
account	657	4
account	658	4
account	659	4
account	660	4
account	661	4
account	662	4
account	663	4
account	664	4
account	665	4
account	666	4
account	667	4
account	668	4
account	669	4
account	670	4
account	671	4
account	672	4
account	673	4
account	674	4
account	675	4
account	676	4
account	677	4
account	678	4
account	679	4
account	680	4
account	681	4
account	682	4
account	683	4
account	684	4
account	685	4
account	686	4
account	687	4
account	688	4
account	689	4
account	690	4
account	691	4
account	692	4
account	693	4
account	694	4
account	695	4
account	696	4
account	697	4
account	698	4
account	699	4
account	700	4
account	701	4
account	702	4
account	703	4
account	704	4
account	705	4
account	706	4
account	707	4
account	708	4
account	709	4
account	710	4
account	711	4
account	712	4
account	713	4
account	714	4
account	715	4
account	716	4
account	717	4
account	718	4
account	719	4
account	720	4
account	721	4
account	722	4
account	723	4
account	724	4
account	725	4
account	726	4
account	727	4
account	728	4
account	729	4
account	730	4
account	731	4
account	732	4
account	733	4
account	734	4
account	735	4
account	736	4
account	737	4
account	738	4
account	739	4
account	740	4
account	741	4
account	742	4
account	743	4
account	744	4
account	745	4
account	746	4
account	747	4
account	748	4
account	749	4
account	750	4
account	751	4
account	752	4
account	753	4
account	754	4
account	755	4
account	756	4
account	757	4
account	758	4
account	759	4
account	760	4
account	761	4
account	762	4
account	763	4
account	764	4
account	765	4
account	766	4
account	767	4
account	768	4
account	769	4
account	770	4
account	771	4
account	772	4
account	773	4
account	774	4
account	775	4
account	776	4
account	777	4
account	778	4
account	779	4
account	780	4
account	781	4
account	782	4
account	783	4
account	784	4
account	785	4
account	786	4
account	787	4
account	788	4
account	789	4
account	790	4
account	791	4
account	792	4
account	793	4
account	794	4
account	795	4
account	796	4
account	797	4
account	798	4
account	799	4
account	800	4
account	801	4
account	802	4
account	803	4
account	804	4
account	805	4
account	806	4
account	807	4
account	808	4
account	809	4
account	810	4
account	811	4
account	812	4
account	813	4
account	814	4
account	815	4
account	816	4
account	817	4
account	818	4
account	819	4
account	820	4
account	821	4
account	822	4
account	823	4
account	824	4
account	825	4
account	826	4
account	827	4
account	828	4
account	829	4
account	830	4
account	831	4
account	832	4
account	833	4
account	834	4
account	835	4
account	836	4
account	837	4
account	838	4
account	839	4
account	840	4
account	841	4
account	842	4
account	843	4
account	844	4
account	845	4
account	846	4
account	847	4
account	848	4
account	849	4
account	850	4
account	851	4
account	852	4
account	853	4
account	854	4
account	855	4
account	856	4
account	857	4
account	858	4
account	859	4
account	860	4
account	861	4
account	862	4
account	863	4
account	864	4
account	865	4
account	866	4
account	867	4
account	868	4
account	869	4
account	870	4
account	871	4
account	872	4
account	873	4
account	874	4
account	875	4
account	876	4
account	877	4
account	878	4
account	879	4
account	880	4
account	881	4
account	882	4
account	883	4
account	884	4
account	885	4
account	886	4
account	887	4
account	888	4
account	889	4
account	890	4
account	891	4
account	892	4
account	893	4
account	894	4
account	895	4
account	896	4
account	897	4
account	898	4
account	899	4
account	900	4
account	901	4
account	902	4
account	903	4
account	904	4
account	905	4
account	906	4
account	907	4
account	908	4
account	909	4
account	910	4
account	911	4
account	912	4
account	913	4
account	914	4
account	915	4
account	916	4
account	917	4
account	918	4
account	919	4
account	920	4
account	921	4
account	922	4
account	923	4
account	924	4
account	925	4
account	926	4
account	927	4
account	928	4
account	929	4
account	930	4
account	931	4
account	932	4
account	933	4
account	934	4
account	935	4
account	936	4
account	937	4
account	938	4
account	939	4
account	940	4
account	941	4
account	942	4
account	943	4
account	944	4
account	945	4
account	946	4
account	947	4
account	948	4
account	949	4
account	950	4
account	951	4
account	952	4
account	953	4
account	954	4
account	955	4
account	956	4
account	957	4
account	958	4
account	959	4
account	960	4
account	961	4
account	962	4
account	963	4
account	964	4
account	965	4
account	966	4
account	967	4
account	968	4
account	969	4
account	970	4
account	971	4
account	972	4
account	973	4
account	974	4
account	975	4
account	976	4
account	977	4
account	978	4
account	979	4
account	980	4
account	981	4
account	982	4
account	983	4
account	984	4
account	985	4
account	986	4
account	987	4
account	988	4
account	989	4
account	990	4
account	991	4
account	992	4
account	993	4
account	994	4
account	995	4
account	996	4
account	997	4
account	998	4
account	999	4
account	1000	4
account	1001	4
account	1002	4
account	1003	4
account	1004	4
account	1005	4
account	1006	4
account	1007	4
account	1008	4
account	1009	4
account	1010	4
account	1011	4
account	1012	4
account	1013	4
account	1014	4
account	1015	4
account	1016	4
account	1017	4
account	1018	4
account	1019	4
account	1020	4
account	1021	4
account	1022	4
account	1023	4
\.

COPY golden9.states (entity, key, state, saved_at, alarm, shard, id, token, number, bytes, signature, terms, places, expiry, inline, running, queued, has_slot) FROM stdin;
booking	interrupted	{"isOpen": false, "result": null}	2027-01-10 03:33:25.029424+00	\N	347	\\xb60d57843b4d4c6d5c6ded13ecc782b7dad45f097ee2d62c8bd639e6dd4cc72a	fe05cef5-ada2-4881-832b-bf57c09bf930	2	\\xc18ab06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746582a669734f70656ec2a6726573756c74c0a6616c61726d7380a17200a173cf0000019ba5f747a3a16690a1749187a16ea46d61696ea142d1f954a152c7100e6610df5667e7035d9e4d0bafa1b67df3a16190a17602a15401a1539287a16900a14b00a16ea6636861726765a16301a142d1f959a16700a3656e6485a56f7264657200a461744d73cf0000019ba5f747a3a76f7574636f6d65a56572726f72a576616c756583a76d657373616765a86465636c696e6564a464617461c70000a4636f6465a84445434c494e4544ae776173496e746572727570746564c386a16901a14b03a16ea46f70656ea16301a14200a16701a169929090		{169b26c8-b86d-38c5-944f-f44aee45a053}	\N	\N	3	\N	\N	\N
beamish.fields	booking	"[{\\"version\\":1,\\"fields\\":{\\"isOpen\\":\\"Boolean\\",\\"result\\":\\"Null\\"},\\"isRecent\\":true}]"	2027-01-10 03:33:23.067366+00	\N	0	\\x1254b399cf9d83e685dc1b7b974ed15ceabf0a3fd29796356b860029755b3b8e	69bcb826-cb8c-4ea6-9f58-544db80b77f4	0	\\xc1d94d5b7b2276657273696f6e223a312c226669656c6473223a7b2269734f70656e223a22426f6f6c65616e222c22726573756c74223a224e756c6c227d2c226973526563656e74223a747275657d5d		\N	\N	\N	3	\N	\N	\N
beamish.fields	payer	"[{\\"version\\":1,\\"fields\\":{},\\"isRecent\\":true}]"	2027-01-10 03:33:24.553647+00	\N	0	\\x31929a9d67128dd3ebabaa61d6aa2047d2a7f4122156774dfac89860b46460d5	69bcb826-cb8c-4ea6-9f58-544db80b77f4	1	\\xc1d92b5b7b2276657273696f6e223a312c226669656c6473223a7b7d2c226973526563656e74223a747275657d5d		\N	\N	\N	3	\N	\N	\N
account	exact	{"got": [{"half": "�", "zero": 0}]}	2027-01-10 03:33:24.867755+00	\N	22	\\x5645e743dbd70d064ec51b4e159de0966b466d5554dd9f6401067888f3be11ed	65a5d582-112c-49e6-a9ac-6ae807d3875e	1	\\xc181a3676f749183a47a65726fcb8000000000000000a76d697373696e67c70000a468616c66c702113dd8		\N	\N	\N	3	\N	\N	\N
booking	alarms	{"isOpen": false, "result": null}	2027-01-10 03:33:25.005119+00	1768102404995	817	\\xf0fd4b84c21759727bd84b5d00dd2471da2a3efa389b5cc2a70b94a6050f6412	9078c308-e4d5-4e5b-a6ef-35953705c4b3	1	\\xc185b06265616d6973682e656e76656c6f706501a5737461746582a669734f70656ec2a6726573756c74c0a776657273696f6e01a6616c61726d73de0014a672656d696e64cf0000019bab1da383a7616c61726d2031cf0000019bab1da383a7616c61726d2032cf0000019bab1da383a7616c61726d2033cf0000019bab1da383a7616c61726d2034cf0000019bab1da383a7616c61726d2035cf0000019bab1da383a7616c61726d2036cf0000019bab1da383a7616c61726d2037cf0000019bab1da383a7616c61726d2038cf0000019bab1da383a7616c61726d2039cf0000019bab1da383a8616c61726d203130cf0000019bab1da383a8616c61726d203131cf0000019bab1da383a8616c61726d203132cf0000019bab1da383a8616c61726d203133cf0000019bab1da383a8616c61726d203134cf0000019bab1da383a8616c61726d203135cf0000019bab1da383a8616c61726d203136cf0000019bab1da383a8616c61726d203137cf0000019bab1da383a8616c61726d203138cf0000019bab1da383a8616c61726d203139cf0000019bab1da383a8616c61726d496473dc001492a82272656d696e6422b051724f44506934315758424566716c7592a922616c61726d203122b06756654744504675654854725658543792a922616c61726d203222b068745339376e72706e634f3863345f4d92a922616c61726d203322b03779626268374b66497143776870363892a922616c61726d203422b052637a51364d556f6476574254765a6392a922616c61726d203522b04d656c6c327370395a6d486738694c7692a922616c61726d203622b076333948573679356c6b6d597a435f5f92a922616c61726d203722b06864716763483477672d68364b42646392a922616c61726d203822b0566e5331674c4c6a434359443878625892a922616c61726d203922b04e7a78734b377077356b32356c76747392aa22616c61726d20313022b0446e467243626577694b694a6f5a766692aa22616c61726d20313122b070506d475748746a65715167365a367292aa22616c61726d20313222b03037586b3365447a78557043644a597692aa22616c61726d20313322b0464f51383561575845734c725842314992aa22616c61726d20313422b0663751516f4b50365372337a4658783892aa22616c61726d20313522b064415a34746c6f454879644d6876474692aa22616c61726d20313622b03977796947625563646270326666743992aa22616c61726d20313722b0686f7a703254645f4c324d79546d657992aa22616c61726d20313822b058654d324972494a37566777472d543092aa22616c61726d20313922b06e637337697051333268625a5453476b		\N	\N	\N	3	\N	\N	\N
booking	browser	{"isOpen": false, "result": null}	2027-01-10 03:33:25.115371+00	\N	964	\\xf1d7f7d0f3d8d7907e710e82224013b1db7ba5ed207ea4eb8697888e824ccad7	c5f84b6e-bd67-411b-af37-bc60d72d9876	2	\\xc18bb06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746582a669734f70656ec2a6726573756c74c0a6616c61726d7380a152ce05265bdba173cf0000019ba5f747f8a16690a1749188a16ea46d61696ea142f3a152c7100e9fbbf72bef75bacd211fb457d78b230ca16190a663616c6c657284a67469636b6574af70616765205b6e756c6c5d3a72756ea463616c6cb056734a7a36507663425178316b594759a66b6565704d73ce000927c0a86c696e6765724d73ce051d3440a17602a15401a1539186a16900a14b03a16ea46f70656ea16301a142ffa16700a67461626c65739182a46e616d65a57365617473a26964b034363738666632353466393166636666a169929091c74e0ec186a169b070616765205b6e756c6c5d3a73656174a175cf0000019bab1da3d3a9657870697265734d73cf0000019ba6006f93a163b07876506b43757452625632726f373474a14f01a176c70000		{169b26c8-b86d-38c5-944f-f44aee45a053}	\N	1768102405075	3	\N	\N	\N
booking	shield	{"isOpen": false, "result": null}	2027-01-10 03:33:26.461678+00	1768016003344	593	\\x73b75e9be23d30df21941d3d9242d46f1be2ced91875ef6dbb0ed41b07e28a8f	23990baa-8535-47de-a60f-2e8590775013	2	\\xc18ab06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746582a669734f70656ec2a6726573756c74c0a6616c61726d7380a17200a173cf0000019ba5f74d3ba16690a1749188a16ea46d61696ea15400a142d1f3d5a152c7100e2e5188f369ccecee1dfc88b75e3762d2a16190a17602a157d1f3d5a1539287a16901a14b00a16ea6726566756e64a16301a142d1f3d5a16700a573636f70650089a16900a14b05a16ea4756e646fa16301a142d1f3d5a16700a144ce0526565fa86973536869656c64c3a974696d656f75744d73ce05265c00a169929090		\N	\N	\N	3	1	0	\N
beamish.fields	account	"[{\\"version\\":1,\\"fields\\":{\\"got\\":\\"Array\\"},\\"isRecent\\":true}]"	2027-01-10 03:33:24.453282+00	\N	0	\\xa4bd789b5c4c37e00fa44152d2dacb8a3b4f3b4e7c736593bceb678b22bc0657	090ca55f-af65-492c-8098-c4803209098d	0	\\xc1d9385b7b2276657273696f6e223a312c226669656c6473223a7b22676f74223a224172726179227d2c226973526563656e74223a747275657d5d		\N	\N	\N	3	\N	\N	\N
booking	done	{"isOpen": false, "result": "work"}	2027-01-10 03:33:25.133948+00	\N	944	\\xfa50a8b80933fec1cd9dc5c95dadbf217e97e65e9401773472a6ac696508c839	1251d64a-ff57-4adc-a76a-75c864d02c8f	2	\\xc18ab06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746582a669734f70656ec2a6726573756c74a4776f726ba6616c61726d7380a17200a173cf0000019ba5f7480ca1669182a46e616d65ba6265616d6973682e7461736b2f2f686973746f72792f6d61696ea5666972737401a1749187a16ea46d61696ea152c7100e7ddaf1956061148dc118ad3f08396e48a15403a142eca16190a14500a15390a1699291c7dc0ec194000186a372756ed9203764646166313935363036313134386463313138616433663038333936653438a9737461727465644d73cf0000019ba5f747f8a973756363656564656482a5737465707392a4776f726ba3656e64a5636f756e7402a973746f707065644d73cf0000019ba5f7480ca973746570436f756e7402a4706173749296a4776f726ba473746570cf0000019ba5f747f8cf0000019ba5f7480b01a576616c756596a3656e64a6757064617465cf0000019ba5f7480bcf0000019ba5f7480c00a576616c7565ae316865626d676d3161723373767490		\N	\N	\N	3	\N	\N	\N
account	saved	{"got": ["saved"]}	2027-01-10 03:33:27.537607+00	1768016400000	513	\\xfb06b1e229a9587640cc110f7a249845d741d268144cdb53d33412befc763d17	8cb5e31c-c1e8-4b43-8e2b-50679ced455a	2	\\xc18bb06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746581a3676f7491a57361766564a6616c61726d7380a152ce05265383a173cf0000019ba5f7516ca16690a46b6570749193b56265616d6973682e6b6570742f72656365697074730098be64757261626c653a365759526b414a6270775a5f356366344a784a725067ab70617965722f7361766564cf0000019ba5f748efce05265c00a12aa5626567756ec70000c70000a661736b734d73cf0000019ba5fd4e80a169929091c7350ec184a169be64757261626c653a365759526b414a6270775a5f356366344a784a725067a175cf0000019bab1da4efa163a12aa14f00		\N	\N	1768102405359	3	\N	\N	\N
booking	reads	{"isOpen": false, "result": null}	2027-01-10 03:33:25.56368+00	\N	818	\\xf7679c32bbe30afbeab9136e7ee08d20a4ff84a93b4d8d524f3d64f79e347f34	800b37b5-c9b4-460f-9076-d625193efb46	5	\\xc18bb06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746582a669734f70656ec2a6726573756c74c0a6616c61726d7380a17200a173cf0000019ba5f749b5a1669182a46e616d65b86265616d6973682e7461736b2f2f72656164732f6d61696ea5666972737401a1749187a16ea46d61696ea142d1feb3a152c7100e4d3aa348f76c9a4277a58c33254c86fca16190a17602a15401a1539387a16900a14b00a16ea3676574a16301a142d1feb4a16700a3656e6484a56f7264657200a461744d73cf0000019ba5f7487ba76f7574636f6d65a576616c7565a576616c75650187a16901a14b00a16ea46c697374a16301a142d1fec6a16701a3656e6484a56f7264657201a461744d73cf0000019ba5f74884a76f7574636f6d65a576616c7565a576616c75659086a16902a14b03a16ea46f70656ea16301a142d1fecfa16702a67461626c65739182a46e616d65a57365617473a26964b063323131383834616536346337643837a1699293c7390ec19400019184a57461626c65a57365617473a473746570a3676574a36b6579a6303736313030a46765747301ac7031796d3061343330617739c72e0ec19300029184a57461626c65a57365617473a473746570a46c697374a466726f6da6303736323030a2746fa26666c7360ec19300039185a57461626c65a57365617473a473746570a3676574a36b6579a6303736313030a46765747301a573696e6365a373657490		{169b26c8-b86d-38c5-944f-f44aee45a053}	\N	\N	3	\N	\N	\N
booking	parent	{"isOpen": false, "result": null}	2027-01-10 03:33:26.224895+00	1768019605323	904	\\x3210580982db27e0ca93e9c3d2a4050b3ddd11e70011125706e650f09cb66347	e7c152ce-5ed3-402f-be34-94541cca09bd	2	\\xc18ab06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746582a669734f70656ec2a6726573756c74c0a6616c61726d7380a17200a173cf0000019ba5f74c50a16690a1749189a16ea46d61696ea142d1fc50a152c7100ee76c4d691ed076f6036e242b031fa6aea16190a17602a661736b734d73cf0000019ba62e374ba15401a157ce0036eafba153918ba16900a14b04a16ea56368696c64a16301a142d1fc50a16700a2746fad626f6f6b696e672f6368696c64a773696e63654d73cf0000019ba5f748a0a6697348656c64c3a86861644368696c64c3a6617761697473c3a169929090		{169b26c8-b86d-38c5-944f-f44aee45a053}	\N	\N	3	\N	\N	\N
booking	undone	{"isOpen": false, "result": null}	2027-01-10 03:33:26.461678+00	1768016005282	256	\\x6845a787f65ed2abc4a0b41be2f54f6dc6c970daa7d479cdfce91f2eb8886be4	6324a4a2-2b46-4b90-b39f-52cb04c88c43	3	\\xc18ab06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746582a669734f70656ec2a6726573756c74c0a6616c61726d7380a17200a173cf0000019ba5f74d3ca16690a174918ca16ea46d61696ea142d1fb54a152c7100e318249f2949fd9e87472c6dadf48d153a16190a17602a15402a145d1fb66a7737475636b4f6ebf612d6438323935656462403132372e302e302e312031303435323635333136a56572726f72da00c1746865207374657020227061792220686173206661696c656420696e20617474656d707420313a2063616c6c206f6620616464206661696c65643a206163636f756e742f756e646f6e6520617420612d3034393932336334403132372e302e302e3120746872657720616e206572726f722c20616e642068617320756e646f6e6520697473206368616e6765732073696e636520746865206c61737420636f6d6d697420706f696e7420287b756e646f6e652c204572726f723a20646f776e7d29a473746570a3706179ab6973457868617573746564c3a153918da16900a14b04a16ea3706179a16301a142d1fb54a16700a2746fae6163636f756e742f756e646f6e65a6697348656c64c3a86661696c7572657301a56572726f72da009963616c6c206f6620616464206661696c65643a206163636f756e742f756e646f6e6520617420612d3034393932336334403132372e302e302e3120746872657720616e206572726f722c20616e642068617320756e646f6e6520697473206368616e6765732073696e636520746865206c61737420636f6d6d697420706f696e7420287b756e646f6e652c204572726f723a20646f776e7d29a67468726f776e83a46e616d65a9457869744572726f72a4636f6465a9457869744572726f72a86973556e646f6e65c3a144d1fb66a773696e63654d73cf0000019ba5f74891a169929090		{a698f3cb-4a0d-a2bc-9dd1-7b2b84074ce2}	\N	\N	3	\N	\N	\N
booking	doubtful	{"isOpen": false, "result": null}	2027-01-10 03:33:25.164683+00	\N	54	\\x75504e4ca19bdc87d70354b3301ec0170fcf0f68ca94d69ed7cbe2c09c5a3c3a	233b5812-c50a-4d60-a0ed-cb0011f40f22	2	\\xc18ab06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746582a669734f70656ec2a6726573756c74c0a6616c61726d7380a17200a173cf0000019ba5f7482ba1669182a46e616d65ba6265616d6973682e7461736b2f2f686973746f72792f6d61696ea5666972737401a174918ba16ea46d61696ea152c7100eb42928baf0b484d3640d983fbd56d1e4a15404a142f0a16190a145f9a56572726f72a86465636c696e6564a4636f6465a84445434c494e4544a473746570a6636861726765a8686173496e707574c3a15390a1699291c801110ec194000189a372756ed9206234323932386261663062343834643336343064393833666264353664316534a9737461727465644d73cf0000019ba5f7481ba973746f707065644d73cf0000019ba5f74824a56572726f72a86465636c696e6564a473746570a6636861726765a4636f6465a84445434c494e4544a5696e70757482a46172677390a46b6579739192a6636861726765d93162343239323862616630623438346433363430643938336662643536643165342d32626363616238333033343836353036a973746570436f756e7401a4706173749196a6636861726765a473746570cf0000019ba5f7481bcf0000019ba5f7482401a9657868617573746564ad7977356c316c3136346a75686c90	:	{548d92e2-8170-441e-31b7-885a89fbb835,1e26bbd2-0f84-74e3-c534-9c8375b78724}	{"\\\\x5ffc0a9dd127d0bd43f82b1204c279ba5f74824000646f75627466756c"}	\N	3	\N	\N	\N
booking	updates	{"isOpen": false, "result": null}	2027-01-10 03:33:25.204139+00	1768102405189	39	\\x51abac293b80ebc6373d956c9c1806f3ea7cbd61a9a53e2d9da1c1bd42e104ba	3ce87a56-3db4-470a-9207-86f0ffd3c1e8	1	\\xc18bb06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746582a669734f70656ec2a6726573756c74c0a6616c61726d7381a672656d696e64cf0000019bab1da445a17200a173cf0000019ba5f74853a16690a1749187a16ea46d61696ea142f2a152c7100e0f8becaa71a404a175fa2a20e14a28c2a16190a17602a15401a1539287a16900a14b01a16ea672656d696e64a16301a142f2a16700a3656e6484a56f7264657200a461744d73cf0000019ba5f74852a76f7574636f6d65a576616c7565a768617353656e74c386a16901a14b03a16ea46f70656ea16301a142ffa16700a8616c61726d4964739192a82272656d696e6422b17e437145344339754674746a6274445235a169929090		{169b26c8-b86d-38c5-944f-f44aee45a053}	\N	\N	3	\N	\N	\N
booking	fields	{"isOpen": false, "result": null}	2027-01-10 03:33:25.226247+00	\N	48	\\xea8f06a5881a4340710b01a5f2b15ee3a2f9742b2af697dc5d41ec8baaf16fd4	56bae183-05bf-4b9f-89b4-70b3721bb589	2	\\xc18ab06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746582a669734f70656ec2a6726573756c74c0a6616c61726d7380a17200a173cf0000019ba5f74869a16690a1749187a16ea46d61696ea142f7a152c7100e8fdc2cc4f8cd4e51c510ea20de58dccaa16190a17602a15401a1539287a16900a16ba8756e73746f726564a16ea57175657279a16301a142faa16700a3656e6484a56f7264657200a461744d73cf0000019ba5f74869a76f7574636f6d65a576616c7565a576616c756583a3776879d942616e20696e7374616e6365206f6620526573756c742063616e6e6f742062652073746f7265642e2055736520706c61696e20646174612028617420726573756c7429a769734172726179c2a66669656c647381a4726f777392010286a16901a14b03a16ea46f70656ea16301a14200a16701a169929090		{169b26c8-b86d-38c5-944f-f44aee45a053}	\N	\N	3	\N	\N	\N
booking	child	{"isOpen": false, "result": null}	2027-01-10 03:33:25.313504+00	\N	743	\\x4b6e9dd690407259d525106cb13f3f18036d8a9a1a71afef75b0ca5d2c50d3b4	e5030b96-5556-4bfb-8936-560ef9ce7044	1	\\xc18ab06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746582a669734f70656ec2a6726573756c74c0a6616c61726d7380a17200a173cf0000019ba5f748c0a16690a1749188a16ea46d61696ea14200a152c7100efb37e96d23aebfea9589f5e6be36c07ca16190a663616c6c657285a67469636b6574d93964757261626c653a65373663346436393165643037366636303336653234326230333166613661652d39343533626562353736633262336339a463616c6ca12aa66b6565704d73ce000927c0a6706172656e7485a761646472657373ae626f6f6b696e672f706172656e74a47461736ba46d61696ea372756ed9206537366334643639316564303736663630333665323432623033316661366165a5696e64657800a9616e636573746f727391ac653736633464363931656430a6697348656c64c3a17602a15401a1539186a16900a14b03a16ea46f70656ea16301a14200a16700a169929090		{169b26c8-b86d-38c5-944f-f44aee45a053}	\N	\N	3	\N	\N	\N
payer	refused	{}	2027-01-10 03:33:25.344231+00	1768016005341	183	\\xccbee96340705a1b82b21e47a658140bc2df12cd1b818b664673d99b05dba134	87ac73f8-f600-4110-b051-b4f4e86b2898	2	\\xc18bb06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746580a6616c61726d7380a17200a173cf0000019ba5f748dea16690a174918ca869734f7574626f78c3a172b63661466c5054664d4e766931696b73794a7a5a625167a16190a16eb66f7574626f783a6163636f756e742f72656675736564a142d0dda86172677354657874ab5b2272656675736564225da671756575656401a1539188a16900a14b00a16ea3616464a16301a142d0dda16700a86661696c7572657301a56572726f72a86465636c696e6564a15402a145ffa56572726f72a86465636c696e6564a473746570a3616464a46b6570749293b36265616d6973682e6b6570742f6f7574626f780088a2746faf6163636f756e742f72656675736564a66d6574686f64a3616464a46172677391a772656675736564a26964b63661466c5054664d4e766931696b73794a7a5a625167a673656e744d73cf0000019ba5f748bba86661696c7572657301a56572726f72a86465636c696e6564a5737475636b82a461744d73cf0000019ba5f748ddaa6e65656473466f726365c293b36265616d6973682e6b6570742f6f7574626f780185a2746faf6163636f756e742f72656675736564a66d6574686f64a3616464a46172677391a6626568696e64a26964b64c5259525162623877637a6a63337957655f58486777a673656e744d73cf0000019ba5f748bba169929090		{59b60514-7e2b-a2fc-d453-6f23a8266bc9}	\N	\N	3	\N	\N	\N
booking	cancelled	{"isOpen": false, "result": null}	2027-01-10 03:33:25.626801+00	\N	667	\\x2e4835e9d8994c2bd3ed32a714b20a5544fc6376c7f5e2dec2377bb07bd4646f	ce6c0d3c-9781-4bc9-9e28-18b799d55928	2	\\xc18ab06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746582a669734f70656ec2a6726573756c74c0a6616c61726d7380a17200a173cf0000019ba5f749f5a1669182a46e616d65ba6265616d6973682e7461736b2f2f686973746f72792f6d61696ea5666972737401a174928ba16ea46d61696ea152c7100ea70646409736bc48d981b0c917e7f183a15404a142d1fe87a16190a145ffa56572726f72bd746865207461736b20226d61696e22207761732063616e63656c6c6564a4636f6465b25461736b43616e63656c6c65644572726f72a473746570a56e65766572a8686173496e707574c3a1539088a16ea56f74686572a142ffa152c7100ec1b465a5ad36c9ab3c00745ff859781da16190ae63616e63656c6c65645461736b7391a46d61696ea17602a15401a1539186a16900a14b03a16ea46f70656ea16301a14200a16700a1699291c801420ec194000189a372756ed9206137303634363430393733366263343864393831623063393137653766313833a9737461727465644d73cf0000019ba5f7487ca973746f707065644d73cf0000019ba5f749f4a56572726f72bd746865207461736b20226d61696e22207761732063616e63656c6c6564a473746570a56e65766572a4636f6465b25461736b43616e63656c6c65644572726f72a5696e70757483a46172677390a46b65797390a973756363656564656482a5737465707391a968616e64206f766572a5636f756e7401a973746570436f756e7402a4706173749296a56e65766572a5756e74696ccf0000019ba5f7487ccf0000019ba5f749f300a963616e63656c6c656496a968616e64206f766572a6757064617465cf0000019ba5f749f4cf0000019ba5f749f400a576616c7565ad31736e7375343133373233327590	:	{239c5c0d-7526-5180-0f99-484e6a3f10c1,1e26bbd2-0f84-74e3-c534-9c8375b78724,169b26c8-b86d-38c5-944f-f44aee45a053}	{"\\\\x5ffc0a9dd127d0bd43f82b1204c279ba5f749f400063616e63656c6c6564"}	\N	3	\N	\N	\N
booking	rerun	{"isOpen": false, "result": null}	2027-01-10 03:33:26.461678+00	1768016005843	385	\\x911061048a93a3d342a2fca1ae9ede9aa353ed306e9c790bf6e70a9495611cea	41b009af-ff0c-4878-93bb-e3f51d682c76	4	\\xc18ab06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746582a669734f70656ec2a6726573756c74c0a6616c61726d7380a17200a173cf0000019ba5f74d3ca1669183a46e616d65ba6265616d6973682e7461736b2f2f686973746f72792f6d61696ea5666972737402a677726974657292ac396832336537376439686a6901a1749189a16ea46d61696ea15400a142d1fd97a152c7100e0afbfe8d4afff9b2708e72d0e2e3fd43a16190a46b6579739192a6636861726765d93162633436356539313465386365633765643463623338303433663466363363392d32626363616238333033343836353036a17602a157d1fd97a1539186a16900a14b00a16ea6636861726765a16301a142d1fd9da16700a1699291c8012d0ec19300028aa372756ed9206263343635653931346538636563376564346362333830343366346636336339a9737461727465644d73cf0000019ba5f7482fa973746f707065644d73cf0000019ba5f74842a56572726f72a86465636c696e6564a473746570a6636861726765a4636f6465a84445434c494e4544a5696e70757482a46172677390a46b6579739192a6636861726765d93162633436356539313465386365633765643463623338303433663466363363392d32626363616238333033343836353036a973746570436f756e7401a4706173749196a6636861726765a473746570cf0000019ba5f7482fcf0000019ba5f7484201a9657868617573746564a7726572756e4173d920306166626665386434616666663962323730386537326430653265336664343390		\N	\N	\N	3	1	0	\N
booking	called	{"isOpen": false, "result": null}	2027-01-10 03:33:26.461678+00	1768016006391	852	\\xaf17a8f3b21feeb79523dff10c2f7c7d79d64c826dc8289ef6da53392d82b229	4279b8a8-e030-4d49-9bbb-8700abc48df7	2	\\xc18ab06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746582a669734f70656ec2a6726573756c74c0a6616c61726d7380a17200a173cf0000019ba5f74d3ca16690a1749188a16ea46d61696ea15400a142d0bba152c7100e70670752e592e7921535e9eb544781c8a16190a17602a157d0bba1539189a16900a14b04a16ea3706179a16301a142d0c0a16700a2746fae6163636f756e742f63616c6c6564a773696e63654d73cf0000019ba5f74cfda6697348656c64c3a169929090		\N	\N	\N	3	1	0	\N
payer	saved	{}	2027-01-10 03:33:26.377344+00	1768016006373	513	\\x0352e113d56d4939e948731da2d6533c8234c668a06a7cc99cd42f9856b8d38f	90f8cbcd-37e8-4c69-ac3e-fb6ed69eb2ca	4	\\xc18bb06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746580a6616c61726d7380a17200a173cf0000019ba5f74ce6a16690a174918ca869734f7574626f78c3a172b6365759526b414a6270775a5f356366344a784a725067a16190a16eb46f7574626f783a6163636f756e742f7361766564a142d1fbeaa86172677354657874a95b227361766564225da671756575656401a1539188a16900a14b00a16ea3616464a16301a142d1fbeaa16700a86661696c7572657302a56572726f72da00f863616c6c206f6620616464206661696c65643a20697473206d6574686f642068617320636f6d6d6974746564206368616e67657320696e206163636f756e742f736176656420617420612d3034393932336334403132372e302e302e312c20616e6420686173207468656e206661696c6564206f72206c656674206e6f20616e737765722e204c6f6f6b206174206974732073746174652e20606265616d697368207461736b73207265747279202d2d636f6d6d69747465646020676f6573206f6e20776974686f75742074686520616e737765722c20616e64202d2d666f7263652072756e7320746865206d6574686f6420616761696ea15402a145ffa56572726f72da00f863616c6c206f6620616464206661696c65643a20697473206d6574686f642068617320636f6d6d6974746564206368616e67657320696e206163636f756e742f736176656420617420612d3034393932336334403132372e302e302e312c20616e6420686173207468656e206661696c6564206f72206c656674206e6f20616e737765722e204c6f6f6b206174206974732073746174652e20606265616d697368207461736b73207265747279202d2d636f6d6d69747465646020676f6573206f6e20776974686f75742074686520616e737765722c20616e64202d2d666f7263652072756e7320746865206d6574686f6420616761696ea473746570a3616464a46b6570749293b36265616d6973682e6b6570742f6f7574626f78008aa2746fad6163636f756e742f7361766564a66d6574686f64a3616464a46172677391a57361766564a26964b6365759526b414a6270775a5f356366344a784a725067a673656e744d73cf0000019ba5f748d0a86661696c7572657302a56572726f72da00f863616c6c206f6620616464206661696c65643a20697473206d6574686f642068617320636f6d6d6974746564206368616e67657320696e206163636f756e742f736176656420617420612d3034393932336334403132372e302e302e312c20616e6420686173207468656e206661696c6564206f72206c656674206e6f20616e737765722e204c6f6f6b206174206974732073746174652e20606265616d697368207461736b73207265747279202d2d636f6d6d69747465646020676f6573206f6e20776974686f75742074686520616e737765722c20616e64202d2d666f7263652072756e7320746865206d6574686f6420616761696ea773696e63654d73cf0000019ba5f748d0a6697348656c64c3a5737475636b82a461744d73cf0000019ba5f74ce5aa6e65656473466f726365c393b36265616d6973682e6b6570742f6f7574626f780185a2746fad6163636f756e742f7361766564a66d6574686f64a3616464a46172677391a6626568696e64a26964b66b545047384b6f7330447164476b44623959416b7951a673656e744d73cf0000019ba5f748d0a169929090		{59b60514-7e2b-a2fc-d453-6f23a8266bc9}	\N	\N	3	\N	\N	\N
beamish.place.beamish.stamps	\N	"2 a-d8295edb@127.0.0.1 1045265316 1768016004467\\n2 a-049923c4@127.0.0.1 492712075 1768016004383"	2027-01-10 03:33:27.479429+00	\N	0	\\x6a51207bdaf47398ceaa6f986618f2b69ab18a79ca3a2de4aa11ce81aace14c0	9fcff417-f931-4c49-8720-70da0218ebd2	1	\\xc1da005e3220612d6438323935656462403132372e302e302e31203130343532363533313620313736383031363030343436370a3220612d3034393932336334403132372e302e302e31203439323731323037352031373638303136303034333833		\N	\N	\N	3	\N	\N	\N
account	held	{"got": ["slow"]}	2027-01-10 03:33:27.528091+00	1768016400000	1002	\\xcd93c32c61869bc599f75b594507dbf5c2e2f0b08f12961a1167c18c71657dd8	9f34276b-af62-4bcc-8ab3-2557c7592250	1	\\xc18bb06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746581a3676f7491a4736c6f77a6616c61726d7380a152ce05265bffa173cf0000019ba5f75165a16690a46b6570749193b56265616d6973682e6b6570742f72656365697074730098be64757261626c653a4d6b3048504375724a79316f6747497a6c366f2d6241aa70617965722f68656c64cf0000019ba5f75164ce05265c00a12aa6616e73776572c70000c70000a661736b734d73cf0000019ba5fd4e80a169929091c73a0ec185a169be64757261626c653a4d6b3048504375724a79316f6747497a6c366f2d6241a175cf0000019bab1dad64a163a12aa14f01a176c70000		\N	\N	1768102407524	3	\N	\N	\N
account	called	{"got": ["slow"]}	2027-01-10 03:33:27.528091+00	1768016400000	852	\\x7925fece203908f7eb56f83b7d9efa3178dd9f731e5dbf8c16b4c87fd934a137	e3f3f189-c57e-4f5f-a35b-477cca934bb0	1	\\xc18bb06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746581a3676f7491a4736c6f77a6616c61726d7380a152ce05265bffa173cf0000019ba5f75165a16690a46b6570749193b56265616d6973682e6b6570742f72656365697074730098d93964757261626c653a37303637303735326535393265373932313533356539656235343437383163382d37386366346237623330323437323562ae626f6f6b696e672f63616c6c6564cf0000019ba5f75164ce05265c00a12aa6616e7377657281a47374657093a46d61696ed920373036373037353265353932653739323135333565396562353434373831633800da0bb8616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161616161a661736b734d73cf0000019ba5fd4e80a1699290c0		\N	\N	\N	1	\N	\N	\N
payer	held	{}	2027-01-10 03:33:26.406554+00	1	1002	\\xc6f79129b9591ba0192e130e81c5f3f339be0d774bf5f941d610e8437a9aac99	1e707148-c4ea-49c8-87c0-ceac81a4a36e	1	\\xc18bb06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746580a6616c61726d7380a17200a173cf0000019ba5f74d05a16690a1749189a869734f7574626f78c3a172a0a16190a16ea86f7574626f783a2aa142fda671756575656401a15390a15400a17701a46b6570749193b36265616d6973682e6b6570742f6f7574626f780087a2746fac6163636f756e742f68656c64a66d6574686f64a3616464a46172677391a4736c6f77a26964b64d6b3048504375724a79316f6747497a6c366f2d6241a673656e744d73cf0000019ba5f74d02a773696e63654d73cf0000019ba5f74d02a6697348656c64c3a169929090		\N	\N	\N	3	1073741824	0	\N
account	sql saved	{"got": ["saved"]}	2027-01-10 03:33:28.80074+00	1768016400000	328	\\x6ca7388b4376024f8622b7b7dc0e977fef4f191d6e7fc80606050ad4aa744734	677363aa-f61d-4824-8ac9-a63d1fb044c3	1	\\xc18bb06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746581a3676f7491a57361766564a6616c61726d7380a152ce05265c00a173cf0000019ba5f75660a16690a46b6570749193b56265616d6973682e6b6570742f72656365697074730098d92c64757261626c653a62356465346361302d356437382d346435382d396437642d363035613230653039353436a9696e626f783a73716ccf0000019ba5f75660ce05265c00a12aa5626567756e81a3726f7702c70000a661736b734d73cf0000019ba5fd4e80a169929091c7440ec184a169d92c64757261626c653a62356465346361302d356437382d346435382d396437642d363035613230653039353436a175cf0000019bab1db260a163a12aa14f00		\N	\N	1768102408800	3	\N	\N	\N
account	sql held	{"got": ["slow"]}	2027-01-10 03:33:31.802567+00	1768016400000	559	\\xf42e850d2a3f97e8b674444cd436aeed6b7f7caeaa21320a541944a1573befad	8bfd84f6-c535-47f6-ba97-a247e5697a2e	1	\\xc18bb06265616d6973682e656e76656c6f706508a776657273696f6ecf001fffffffffffffa17601a5737461746581a3676f7491a4736c6f77a6616c61726d7380a152ce05265bffa173cf0000019ba5f7621aa16690a46b6570749193b56265616d6973682e6b6570742f72656365697074730098d92c64757261626c653a63643464386664302d616138642d346135392d393763342d643663393436353230623863a9696e626f783a73716ccf0000019ba5f76219ce05265c00a12aa6616e7377657281a3726f7705c70000a661736b734d73cf0000019ba5fd4e80a169929091c7490ec185a169d92c64757261626c653a63643464386664302d616138642d346135392d393763342d643663393436353230623863a175cf0000019bab1dbe19a163a12aa14f01a176c70000		\N	\N	1768102411801	3	\N	\N	\N
\.

SELECT pg_catalog.setval('golden9.beamish_lastval', 0, true);

SELECT pg_catalog.setval('golden9.entity_sends_number_seq', 6, true);

SELECT pg_catalog.setval('golden9.entity_tables_number_seq', 2, true);

SELECT pg_catalog.setval('golden9.hosts_id_seq', 4, true);

ALTER TABLE ONLY golden9.absent
    ADD CONSTRAINT absent_pkey PRIMARY KEY (id);

ALTER TABLE ONLY golden9.beamish_locks
    ADD CONSTRAINT beamish_locks_pkey PRIMARY KEY (resource, requester, holder);

ALTER TABLE ONLY golden9.beamish_version
    ADD CONSTRAINT beamish_version_pkey PRIMARY KEY (version);

ALTER TABLE ONLY golden9.entity_rows
    ADD CONSTRAINT entity_rows_pkey PRIMARY KEY (number, key);

ALTER TABLE ONLY golden9.entity_sends
    ADD CONSTRAINT entity_sends_pkey PRIMARY KEY (lane, number);

ALTER TABLE ONLY golden9.entity_tables
    ADD CONSTRAINT entity_tables_id_table_id_key UNIQUE (id, table_id);

ALTER TABLE ONLY golden9.entity_tables
    ADD CONSTRAINT entity_tables_pkey PRIMARY KEY (number);

ALTER TABLE ONLY golden9.events
    ADD CONSTRAINT events_pkey PRIMARY KEY (id, feed, number);

ALTER TABLE ONLY golden9.hosts
    ADD CONSTRAINT hosts_pkey PRIMARY KEY (id);

ALTER TABLE ONLY golden9.hosts
    ADD CONSTRAINT hosts_run_key UNIQUE (run);

ALTER TABLE ONLY golden9.index_places
    ADD CONSTRAINT index_places_pkey PRIMARY KEY (stem, id);

ALTER TABLE ONLY golden9.index_terms
    ADD CONSTRAINT index_terms_pkey PRIMARY KEY (term, prefix, id) INCLUDE (shard, times);

ALTER TABLE ONLY golden9.receipts
    ADD CONSTRAINT receipts_pkey PRIMARY KEY (id, receipt);

ALTER TABLE ONLY golden9.shards
    ADD CONSTRAINT shards_pkey PRIMARY KEY (entity, shard);

ALTER TABLE ONLY golden9.states
    ADD CONSTRAINT states_pkey PRIMARY KEY (id);

CREATE INDEX absent_alarm ON golden9.absent USING btree (shard, alarm) WHERE (alarm IS NOT NULL);

CREATE INDEX absent_expiry ON golden9.absent USING btree (expiry) WHERE (expiry IS NOT NULL);

CREATE INDEX absent_unused ON golden9.absent USING btree (opened_at) WHERE (bytes IS NULL);

CREATE INDEX entity_sends_due ON golden9.entity_sends USING btree (due, entity) WHERE (due IS NOT NULL);

CREATE INDEX entity_sends_failed ON golden9.entity_sends USING btree (entity, "left"(key, 200)) WHERE (failures > 0);

CREATE INDEX entity_sends_held_back ON golden9.entity_sends USING btree (entity, method, number) WHERE held_back;

CREATE INDEX entity_sends_ready ON golden9.entity_sends USING btree (entity, turn) WHERE (turn IS NOT NULL);

CREATE INDEX receipts_expiry ON golden9.receipts USING btree (until) WHERE (until >= (0)::double precision);

CREATE INDEX receipts_until ON golden9.receipts USING btree (id, until);

CREATE INDEX shards_host ON golden9.shards USING btree (host);

CREATE INDEX states_alarm ON golden9.states USING btree (shard, alarm) WHERE (alarm IS NOT NULL);

CREATE INDEX states_due ON golden9.states USING btree (entity, (((LEAST(running, 1) * 1) + (LEAST(queued, 1) * 2))), COALESCE("left"(key, 200), ''::text), (
CASE
    WHEN (length(key) < 200) THEN '\x'::bytea
    ELSE id
END)) INCLUDE (shard, running, queued) WHERE (running IS NOT NULL);

CREATE INDEX states_entity ON golden9.states USING btree (entity, signature, id) WHERE (entity >= ''::text);

CREATE INDEX states_expiry ON golden9.states USING btree (expiry) WHERE (expiry IS NOT NULL);

CREATE INDEX states_key ON golden9.states USING hash (key);

CREATE INDEX states_order ON golden9.states USING btree (((decode(replace((entity || '/'::text), chr(92), repeat(chr(92), 2)), 'escape'::text) ||
CASE
    WHEN (strpos(key, (chr(65533) || 'd'::text)) > 0) THEN decode('ff'::text, 'hex'::text)
    ELSE substr(decode(replace(replace(replace(replace(key, chr(1), (chr(1) || chr(2))), (chr(65533) || '0000'::text), (chr(1) || chr(1))), (chr(65533) || 'fffd'::text), chr(65533)), chr(92), repeat(chr(92), 2)), 'escape'::text), 1, 800)
END)));

CREATE TRIGGER add_places AFTER INSERT ON golden9.states FOR EACH ROW WHEN ((new.places IS NOT NULL)) EXECUTE FUNCTION golden9.copy_places();

CREATE TRIGGER add_terms AFTER INSERT ON golden9.states FOR EACH ROW WHEN ((new.terms IS NOT NULL)) EXECUTE FUNCTION golden9.copy_terms();

CREATE TRIGGER change_places AFTER UPDATE OF places ON golden9.states FOR EACH ROW WHEN ((old.places IS DISTINCT FROM new.places)) EXECUTE FUNCTION golden9.copy_places();

CREATE TRIGGER change_terms AFTER UPDATE OF terms ON golden9.states FOR EACH ROW WHEN ((old.terms IS DISTINCT FROM new.terms)) EXECUTE FUNCTION golden9.copy_terms();

CREATE TRIGGER check_send BEFORE INSERT ON golden9.entity_sends FOR EACH ROW EXECUTE FUNCTION golden9.check_send();

CREATE TRIGGER clear_places AFTER TRUNCATE ON golden9.states FOR EACH STATEMENT EXECUTE FUNCTION golden9.copy_places();

CREATE TRIGGER clear_terms AFTER TRUNCATE ON golden9.states FOR EACH STATEMENT EXECUTE FUNCTION golden9.clear_terms();

CREATE TRIGGER delete_lists AFTER DELETE ON golden9.absent FOR EACH ROW WHEN ((old.bytes IS NOT NULL)) EXECUTE FUNCTION golden9.delete_lists();

CREATE TRIGGER delete_lists AFTER DELETE ON golden9.states FOR EACH ROW EXECUTE FUNCTION golden9.delete_lists();

CREATE TRIGGER delete_places AFTER DELETE ON golden9.states FOR EACH ROW WHEN ((old.places IS NOT NULL)) EXECUTE FUNCTION golden9.copy_places();

CREATE TRIGGER delete_terms AFTER DELETE ON golden9.states FOR EACH ROW WHEN ((old.terms IS NOT NULL)) EXECUTE FUNCTION golden9.copy_terms();

CREATE TRIGGER drop_tables AFTER TRUNCATE ON golden9.absent FOR EACH STATEMENT EXECUTE FUNCTION golden9.drop_tables();

CREATE TRIGGER drop_tables AFTER TRUNCATE ON golden9.states FOR EACH STATEMENT EXECUTE FUNCTION golden9.drop_tables();

CREATE TRIGGER refuse_update AFTER UPDATE ON golden9.states FOR EACH ROW WHEN (((old.number = new.number) AND (old.bytes = new.bytes) AND (((old.entity IS DISTINCT FROM new.entity) OR (old.key IS DISTINCT FROM new.key)) OR (old.state IS DISTINCT FROM new.state)))) EXECUTE FUNCTION golden9.refuse_update();

CREATE TRIGGER release_sends AFTER DELETE ON golden9.entity_sends REFERENCING OLD TABLE AS deleted FOR EACH STATEMENT EXECUTE FUNCTION golden9.release_sends();

ALTER TABLE ONLY golden9.shards
    ADD CONSTRAINT shards_host_fkey FOREIGN KEY (host) REFERENCES golden9.hosts(id) ON DELETE CASCADE;

GRANT USAGE,UPDATE ON SEQUENCE golden9.beamish_lastval TO PUBLIC;
