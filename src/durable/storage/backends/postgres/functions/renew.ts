/**
 * The SQL function `renew`, which makes the database the arbiter. `../hosts/host-session.ts` calls it. Each
 * run has a row in `hosts`. Deleting that row frees the run's rows of `shards`, by ON DELETE CASCADE.
 */
import { STAMP } from '../schema/tables.ts';

/**
 * An SQL expression: all rows of the table `hosts` as JSON, the oldest first.
 *
 * `STAMP` identifies this database and this start of its server. A row with another stamp may have been
 * copied from another cluster, so its port is listed as `formerPort`, which no node joins.
 */
export const listOfHosts = (schema: string): string => `(
    SELECT jsonb_agg(jsonb_strip_nulls(to_jsonb(h) - 'id' - 'renewed_at' - 'stamp' - 'delivers' - 'version' - 'port' || jsonb_build_object(
      CASE WHEN stamp = ${STAMP} THEN 'port' ELSE 'formerPort' END, port,
      'ageMs', 1000 * extract(epoch FROM now() - renewed_at))) ORDER BY id)
    FROM ${schema}.hosts h)`;

/**
 * Carries out one renewal. Its argument `r` is a `Renewal` of `../../../contract/arbiter.ts`, with the fields
 * of its `change` at the top level:
 *
 * 1. `host` is set until a renewal of the run was answered. The function then creates the run's row. It
 *    deletes the row of the run that this one `replaces`, and rows without entities that were not renewed for
 *    a minute.
 * 2. The row gets the new `number`, if its present one is at least `after` (the last that was answered) and
 *    less than the new one. Otherwise the renewal is refused, and the result is NULL.
 * 3. With the `type` `evict`, it deletes those of `rows` that have not been renewed since the caller saw
 *    them. `release` frees `shards`, a list of `[entity, numbers]`. `claim` takes those that have no owner.
 * 4. If `revives` is true or false, it looks for due sends (`sends.ts`). A lock on their table, or any other
 *    failure of that look, leaves the renewal valid.
 *
 * The result is JSON: `hosts`, after a claim in `claimed` those of `shards` that the run owns now, and in
 * `sends` the result of the look, or null.
 *
 * This is a function, so that one statement has a lock timeout of its own, even through PgBouncer. It raises
 * `synchronous_commit`, because a lower level can lose a claim in a failover.
 *
 * Renewals cannot deadlock: each locks its own row, skips the locked rows of others, and either claims
 * shards, in order, or frees them.
 *
 * `renewed_at` is for people and for discovery. Ownership never depends on the clock of the server.
 */
export const renew = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.renew(r jsonb) RETURNS text LANGUAGE plpgsql
SET search_path = ${schema}, pg_temp SET lock_timeout = '1s' AS $renew$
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
    stamp = ${STAMP}, delivers = (r->'delivers')::boolean, version = (r->>'version')::integer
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
    'hosts', ${listOfHosts(schema)});
END
$renew$;
`;
