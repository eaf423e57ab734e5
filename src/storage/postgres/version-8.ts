/**
 * Version 8 of the schema: a copy of the database does not lead its nodes to the nodes of the original.
 *
 * A dump, a snapshot and replication copy the table `hosts`. So each renewal stamps its row with the place
 * where it ran, and only a row with the present stamp shows its `port`. The server does both, so they also
 * protect nodes of earlier releases.
 *
 * A restart or a failover changes the stamp too, and the migration leaves it NULL. Running nodes keep their
 * connections and leases through that, and their next renewals make their ports visible again.
 */

/**
 * An SQL expression for a row of `hosts`. The server's start tells snapshots and replicas apart, which share
 * all identifiers. A `CREATE DATABASE … TEMPLATE` differs only in the database, and a dump that is restored
 * under another schema's name only in the table.
 */
export const STAMP =
  "concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), current_database(), tableoid)";

/** An SQL expression: all rows of the table `hosts` as JSON, the oldest first. */
export const listOfHosts = (schema: string): string => `(
    SELECT jsonb_agg(jsonb_strip_nulls(to_jsonb(h) - 'id' - 'renewed_at' - 'stamp' - 'port' || jsonb_build_object(
      CASE WHEN stamp = ${STAMP} THEN 'port' ELSE 'formerPort' END, port,
      'ageMs', 1000 * extract(epoch FROM now() - renewed_at))) ORDER BY id)
    FROM ${schema}.hosts h)`;

/** Carries out a `Renewal` of `../arbiter.ts`. `version-1-hosts.ts` explains why renewals cannot deadlock. */
const renew = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.renew(r jsonb) RETURNS text LANGUAGE plpgsql
SET search_path = ${schema}, pg_temp SET lock_timeout = '1s' AS $renew$
DECLARE
  own bigint;
  names text[];
  numbers smallint[];
  claimed jsonb;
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
    stamp = ${STAMP}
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
  RETURN jsonb_build_object('claimed', coalesce(claimed, '[]'), 'hosts', ${listOfHosts(schema)});
END
$renew$;
`;

/** The column has no default, which would put a subscriber's own stamp on the rows of its publisher. */
export const version8 = (schema: string): string => `
ALTER TABLE ${schema}.hosts ADD IF NOT EXISTS stamp text;${renew(schema)}`;
