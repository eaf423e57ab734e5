/**
 * The SQL functions of the table `entity_sends`. All of them run with the rights of their caller. Programs
 * call `send`, and hosts call the others. `../../../contract/inbox.ts` defines lanes and their heads, and
 * `../schema/tables.ts` has the columns and states of a send. Three terms sound alike:
 *
 * - A *held* send waits behind the head of its lane, and no search sees it.
 * - A head that is `held_back` waits until its job can get a slot.
 * - `is_held` is not about the send: it says that the receiver holds the send's receipt.
 *
 * **Who delivers.** The owner of a key's shard does, if its renewals say that it `delivers`. A host that
 * drains does not. The *lead* delivers for such a host, and for shards and entities without an owner. It is
 * the oldest host that delivers and has a shard.
 *
 * **No head stays held.** `take_sends` holds sends only while it has a lock on the head before them. Whoever
 * deletes that head waits for the lock, and then `release_sends` makes the next send ready.
 *
 * **No plan reads a backlog.** A session keeps the plan that it has made for an empty table. So each
 * statement leaves a plan only one way to its rows, such as a `LATERAL` lookup with a `LIMIT`, or their
 * `ctid`s. A head is locked by one statement and changed by the next, because the lock may be on a version of
 * the row that the first statement cannot see. A `+ 0` keeps a plan from using an index on that column.
 */
import { EVERY_HOST } from '../../../contract/inbox.ts';
import { LASTVAL } from '../schema/tables.ts';
import { settings } from './settings.ts';

/** An SQL expression: the `id` of the lead. */
export const leadIn = (schema: string): string => `(SELECT min(id) FROM ${schema}.hosts
  WHERE delivers AND (SELECT true FROM ${schema}.shards WHERE host = id LIMIT 1))`;

/** An SQL expression: the row `s` as JSON, without its arguments and context. */
export const SEND_JSON = `jsonb_strip_nulls(jsonb_build_object('entity', s.entity, 'key', s.key,
  'method', s.method, 'id', s.id, 'lane', encode(s.lane, 'hex'), 'number', s.number, 'sentMs', s.sent_at,
  'sinceMs', s.since, 'failures', nullif(s.failures, 0), 'error', s.error, 'dueMs', nullif(s.due, 'infinity'),
  'atMs', s.stuck_at, 'host', s.stuck_by, 'needsForce', s.needs_force, 'marks', s.marks,
  'isHeld', nullif(s.is_held, false)))`;

/**
 * `jsonb` sorts fields, and has no -0. So for such values, `db.send()` passes an object whose only field has
 * this name, and holds their JSON as a string.
 */
export const VERBATIM = '$beamish:json';

/**
 * For arguments that are no JSON, the only field has this name, and holds them in the JSON of `beamish
 * states`. Such a send waits for a host that says `readsTagged`, which one of 0.3.0 does not.
 */
export const TAGGED = '$beamish:tagged';

export const MAX_ARGS = 65_535;

/** An SQL expression: the JSON text that was sent in this column. */
export const sentText = (column: string): string => `coalesce(${column}->>'${VERBATIM}', ${column}::text)`;

/** A sort would read a whole lane to find its head. */
const byIndex = (schema: string): string => `${settings(schema)} SET enable_sort = off`;

const lastvalIn = (schema: string): string => `'${schema.replaceAll("'", "''")}.${LASTVAL}'`;

/**
 * The send's number would replace the app's `lastval()`, which returns this session's last value of the
 * sequence that `nextval()` touched last. `setval()` sets that value for this session alone, so a second
 * sequence can carry the app's value. If the caller can read none, it carries 0, which passes for no id.
 */
export const send = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.send(
  entity text, key text, method text, args jsonb DEFAULT '[]', context jsonb DEFAULT '{}'
) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  earlier bigint := 0;
BEGIN
  BEGIN
    earlier := pg_catalog.lastval();
  EXCEPTION WHEN object_not_in_prerequisite_state OR insufficient_privilege THEN
  END;
  INSERT INTO ${schema}.entity_sends (entity, key, method, args, context) VALUES ($1, $2, $3, $4, $5);
  PERFORM pg_catalog.nextval(${lastvalIn(schema)});
  PERFORM pg_catalog.setval(${lastvalIn(schema)}, earlier);
END
$$;
`;

/**
 * Refuses a malformed send, and computes its lane. This is a trigger, because a sender may also insert rows
 * itself. Methods whose names begin with `$beamish:` would bypass `aroundCall`.
 *
 * The loop is `shardOf` of `../../../contract/shards.ts`, which hashes UTF-16 units. `laneOf` in
 * `../sends/send-rows.ts` must compute the same lane.
 */
export const checkSend = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.check_send() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  args jsonb := CASE WHEN NEW.args->>'${TAGGED}' IS NOT NULL THEN '[]'
    ELSE coalesce((NEW.args->>'${VERBATIM}')::jsonb, NEW.args) END;
  context jsonb := coalesce((NEW.context->>'${VERBATIM}')::jsonb, NEW.context);
  flaw text := CASE
    WHEN (NEW.entity ~ '^[^/]+$' AND length(NEW.entity) <= 255) IS NOT TRUE
      THEN format('entity must be a name without a slash, such as ''order'', got %L', left(NEW.entity, 80))
    WHEN NEW.key IS NULL THEN 'key must not be NULL. For a singleton, pass '''''
    WHEN (length(NEW.method) BETWEEN 1 AND 255 AND NOT starts_with(NEW.method, '$beamish:')) IS NOT TRUE
      THEN format('method must be the name of a method, got %L', left(NEW.method, 80))
    WHEN jsonb_typeof(args) IS DISTINCT FROM 'array'
      THEN format('args must be a JSON array, got %s. Use jsonb_build_array(), or in JavaScript JSON.stringify(): pg sends [] as {}',
        coalesce(left(args::text, 80), 'NULL'))
    WHEN jsonb_array_length(args) > ${MAX_ARGS} OR octet_length(${sentText('NEW.args')}) > 8000000
      THEN 'args may have at most 65,535 elements and 8 MB. Send the id of a row instead'
    WHEN jsonb_typeof(context) IS DISTINCT FROM 'object'
      THEN format('context must be a JSON object, got %s', coalesce('a JSON ' || jsonb_typeof(context), 'NULL'))
    WHEN length(${sentText('NEW.context')}) > 16384 THEN 'context may have at most 16,384 characters'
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
$$;
IF 8 = ANY (applied) THEN
  CREATE TRIGGER check_send BEFORE INSERT ON ${schema}.entity_sends FOR EACH ROW
  EXECUTE FUNCTION ${schema}.check_send();
END IF;
`;

/** Makes the new head of a lane ready if it was held, even after a DELETE by hand. */
export const releaseSends = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.release_sends() RETURNS trigger ${byIndex(schema)} AS $$
DECLARE
  held tid[] := ARRAY(SELECT s.ctid FROM (SELECT DISTINCT lane FROM deleted) d, LATERAL (
      SELECT ctid, turn, due, stuck_at FROM entity_sends WHERE lane = d.lane ORDER BY number LIMIT 1 FOR UPDATE) s
    WHERE num_nonnulls(s.turn, s.due, s.stuck_at) = 0);
BEGIN
  IF held <> '{}' THEN UPDATE entity_sends SET turn = lane WHERE ctid = ANY (held); END IF;
  RETURN NULL;
END
$$;
IF 8 = ANY (applied) THEN
  CREATE TRIGGER release_sends AFTER DELETE ON ${schema}.entity_sends REFERENCING OLD TABLE AS deleted
  EXECUTE FUNCTION ${schema}.release_sends();
END IF;
`;

/**
 * Returns the `entities` for which the host with this run may have work. A renewal calls it, so it reads a
 * bounded number of live rows, and hardly waits for a lock. Only dead rows can make it slow: `isSlow`.
 *
 * An entity counts if it has a ready send or a due retry, and with `revives` if a send has no retries left.
 * The lead also gets entities that it does not host. `heldBack` lists the methods with held-back sends. Each
 * recursive `search` jumps through an index, from one entity or method to the next.
 */
export const dueSends = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.due_sends(own_run text, revives boolean) RETURNS jsonb
${byIndex(schema)} SET lock_timeout = '5ms' AS $$
DECLARE
  began timestamptz := clock_timestamp();
  hosted text[] := ARRAY(SELECT jsonb_array_elements_text(entities) FROM hosts WHERE run = own_run);
  is_lead boolean := (SELECT id FROM hosts WHERE run = own_run) = ${leadIn(schema)};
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
`;

/** The argument of `settle_sends` as a table. */
const CHANGES = `jsonb_to_recordset(changes) c (lane text, number bigint, id text, ready boolean,
  "nextId" text, "sinceMs" float8, failures integer, error text, "pauseMs" float8, "isStuck" boolean, host text,
  "needsForce" boolean)`;

/**
 * An SQL condition: the change `c` is for the send `s`. With `=` instead of `ANY`, a plan could read the
 * whole primary key, and look for each row among the changes.
 */
const IS_CHANGED = "s.lane = ANY (ARRAY[decode(c.lane, 'hex')]) AND s.number = c.number AND s.id = c.id";

/**
 * Stores the outcomes of attempts, or an operator's command, and returns how many rows it has changed.
 *
 * A change applies only to the send with its `id`. An attempt's outcome says `ready`, and a command does not.
 * A command skips a ready send, so an operator cannot drop one that is under way. Without `failures`, the
 * send is deleted. Otherwise it gets a state from the table in `../schema/tables.ts`, and an outcome applies
 * only while the send is ready. An operator's retry deletes the marks.
 */
export const settleSends = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.settle_sends(changes jsonb) RETURNS integer
${byIndex(schema)} SET lock_timeout = '500ms' AS $$
DECLARE
  deleted integer;
  updated integer := 0;
BEGIN
  DELETE FROM entity_sends s USING ${CHANGES}
  WHERE c.failures IS NULL AND ${IS_CHANGED} AND (c.ready OR s.turn IS NULL);
  GET DIAGNOSTICS deleted = ROW_COUNT;
  IF deleted < jsonb_array_length(changes) THEN
    UPDATE entity_sends s SET id = c."nextId", since = c."sinceMs", failures = c.failures, error = c.error,
      turn = CASE WHEN c."pauseMs" IS NULL AND NOT c."isStuck" THEN s.lane END,
      due = CASE WHEN c.host IS NULL THEN now() + c."pauseMs" * interval '1 ms'
        WHEN c.host <> '${EVERY_HOST}' THEN 'infinity' END,
      stuck_at = CASE WHEN c."isStuck" THEN now() END, stuck_by = c.host, needs_force = c."needsForce",
      marks = CASE WHEN c.ready THEN s.marks END
    FROM ${CHANGES} WHERE c.failures IS NOT NULL AND ${IS_CHANGED} AND (s.turn IS NOT NULL) = c.ready;
    GET DIAGNOSTICS updated = ROW_COUNT;
  END IF;
  RETURN deleted + updated;
END
$$;
`;

/**
 * An SQL expression: the size of a row. Long arguments take seconds to print, so they count as enough
 * to end the statement.
 */
const sizeOf = (row: string): string => `CASE WHEN pg_column_size(${row}.args) > 250000 THEN 16000000
  ELSE octet_length(${row}.key) + octet_length(${row}.args::text) + octet_length(${row}.context::text) END`;

/**
 * The part of `take_sends` for a `BacklogRequest`. The first loop serves `awaited` and fills `up_tos`, and
 * the second serves `resumes` and fills `afters`. Both lock heads, add them to `chosen` and their lanes to
 * `busy`, and subtract their size from `spare`. A call waits for each awaited send, so these may exceed the
 * limit of bytes by one send.
 */
const TAKE_BACKLOG = `
    FOR wish IN SELECT c.value FROM jsonb_array_elements(r->'backlog'->'awaited') c LOOP
      SELECT lane, number, failures, method, held_back INTO found_head FROM entity_sends
      WHERE lane = decode(wish->>'lane', 'hex') ORDER BY number LIMIT 1;
      reached := NULL;
      IF found_head.failures = 0 AND coalesce(found_head.number <= (wish->'upTo')::bigint,
        found_head.held_back OR r->'backlog'->'jobs' ? found_head.method) THEN
        reached := coalesce((wish->'upTo')::bigint,
          (SELECT number FROM entity_sends WHERE lane = found_head.lane ORDER BY number DESC LIMIT 1));
        FOR one IN SELECT ctid, ${sizeOf('h')} AS size FROM entity_sends h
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
        spare := spare - ${sizeOf('one')};
        reached := one.number;
        missing := missing - 1;
      END LOOP;
      afters := afters || CASE WHEN missing = 0 OR spare <= 0 THEN reached END;
    END LOOP;`;

/**
 * Carries out a `Take` of `../../../contract/inbox.ts`. The result has the `sends`, and in `after` the lane
 * at which the search has stopped, unless it has reached the end.
 *
 * 1. Retries that are due become ready. With `revives`, so do the sends in the host's shards that another
 *    start has given up. `revives` in the result says that more of those may be left. `IS TRUE` makes
 *    PostgreSQL hash the shards, instead of comparing each row with each shard.
 * 2. `search` locks heads until a limit is reached. It takes one index step for each lane with a ready send,
 *    however long that lane is, and one for each shard that another host delivers to. `OFFSET 0` keeps
 *    PostgreSQL from computing a subquery again for each use of its columns.
 * 3. Up to `holds` sends behind the heads that have failed are held. A lane without ready sends costs no
 *    step, and no longer wakes a host. `number + 0` keeps a plan from reading held sends by the primary key.
 *    Likewise, heads with a method in `holding` are held back, with up to 100 such sends behind each.
 * 4. The other heads are taken. They get their `since` and the host's mark, unless they have one. The result
 *    shows them as they were before that. A host of 0.3.0 passes no `marks`, and leaves none. Only an entity
 *    whose keys are in this database can ask it whether a receipt must still be held.
 *
 * Each row of `search` is one step: `place` is the lane that it has reached, and `room`, `retries` and
 * `bytes` are what is left of the limits. `l` is the next lane with a ready send, and `h` its locked head.
 * `k` says whether that head is to be held back (`is_kept`), and `t` has a row if it is taken.
 */
export const takeSends = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.take_sends(r jsonb) RETURNS jsonb
${byIndex(schema)} SET lock_timeout = '500ms' AS $$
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
    FROM jsonb_to_recordset(r->'marks') c (lane text, number bigint, id text, marks text[]) WHERE ${IS_CHANGED};
  END IF;
  SELECT min(id) FILTER (WHERE run = r->>'run'), ${leadIn(schema)}, array_agg(id) FILTER (WHERE delivers)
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
  IF r ? 'backlog' THEN${TAKE_BACKLOG}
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
      SELECT least(h.failures, 1) AS retry, ${sizeOf('h')} AS size
      WHERE NOT h.has_failed AND NOT k.is_kept AND (h.failures = 0 OR retries > 0)
        AND (h.args->>'${TAGGED}' IS NULL OR r->'readsTagged' IS NOT NULL) OFFSET 0) t ON true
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
    SELECT jsonb_agg(${SEND_JSON} || jsonb_strip_nulls(jsonb_build_object('args', ${sentText('s.args')},
      'context', ${sentText('s.context')}, 'isHeld', held AND (s.since IS NULL OR s.is_held),
      'wasHeldBack', s.held_back)))
    INTO sends FROM entity_sends s WHERE ctid = ANY (taken);
  END IF;
  RETURN jsonb_build_object('sends', coalesce(sends, '[]'), 'after', encode(last, 'hex'), 'revives', revived = 1000)
    || CASE WHEN r ? 'backlog' THEN jsonb_build_object('backlog',
      jsonb_build_object('afters', afters, 'upTos', up_tos, 'hasHeldBack', kept IS NOT NULL)) ELSE '{}' END;
END
$$;
`;
