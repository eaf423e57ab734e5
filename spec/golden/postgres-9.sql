-- Version 9 of the schema of postgres(), without keys. Until its release, record it again after each change:
-- run the SQL of "beamish schema --schema golden9", then "pg_dump -O -n golden9", and delete the comments.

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
\.

COPY golden9.beamish_locks (resource, requester, holder, token, renewed_at, lease_ms) FROM stdin;
\.

COPY golden9.beamish_version (version, compatible_with, salt) FROM stdin;
9	8	f71e23fc-63e1-49c8-9c7e-b5ac334e3dcc
\.

COPY golden9.entity_rows (number, key, bytes) FROM stdin;
\.

COPY golden9.entity_sends (entity, key, method, args, context, sent_at, lane, number, id, turn, since, failures, error, due, stuck_at, stuck_by, marks, is_held, needs_force, held_back) FROM stdin;
\.

COPY golden9.entity_tables (number, id, table_id) FROM stdin;
\.

COPY golden9.events (id, feed, number, bytes) FROM stdin;
\.

COPY golden9.hosts (id, run, node, creation, port, entities, number, renewed_at, lease_ms, cookies, problem, stamp, delivers, version) FROM stdin;
\.

COPY golden9.index_places (stem, id, rest) FROM stdin;
\.

COPY golden9.index_terms (term, shard, times, prefix, id) FROM stdin;
\.

COPY golden9.receipts (id, receipt, until, bytes) FROM stdin;
\.

COPY golden9.shards (entity, shard, host) FROM stdin;
\.

COPY golden9.states (entity, key, state, saved_at, alarm, shard, id, token, number, bytes, signature, terms, places, expiry, inline, running, queued, has_slot) FROM stdin;
\.

SELECT pg_catalog.setval('golden9.beamish_lastval', -9223372036854775808, false);

SELECT pg_catalog.setval('golden9.entity_sends_number_seq', 1, false);

SELECT pg_catalog.setval('golden9.entity_tables_number_seq', 1, false);

SELECT pg_catalog.setval('golden9.hosts_id_seq', 1, false);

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
