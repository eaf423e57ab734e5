/** The SQL function `keep_locks`, which takes, renews and releases the rows of `../hosts/locks.ts`. */
import { settings } from './settings.ts';

/** Bounds the advisory locks of a transaction, for which the server has little room. */
const BUCKETS = 32;
const EXPIRY = "renewed_at + lease_ms * interval '1 millisecond'";

/**
 * Carries out the requests in their order. A request without `leases_ms` is a release. The result is a JSON
 * array with the `token` of each request's row, or null after a refusal or a release.
 *
 * All rows of a resource have the same requester, because a new requester deletes the expired rows of the
 * last one. So a row that is still there can be renewed without a look at others.
 *
 * A free resource has no row to lock. So a transaction first takes the advisory locks of its resources'
 * buckets, in order, which rules out deadlocks. It must be READ COMMITTED, to see what it has waited for. The
 * sweep of long expired rows comes last, and waits for nobody.
 *
 * A row may have been renewed in the future, if it comes from another server or the clock was set back. Its
 * lease then counts from the first attempt of a rival.
 */
export const keepLocks = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.keep_locks(
  resources bytea[], requesters bytea[], holders bytea[], leases_ms double precision[], sweeps boolean
) RETURNS jsonb ${settings(schema)} AS $keep$
DECLARE
  bucket integer;
  r record;
  kept uuid;
  tokens uuid[] := '{}';
BEGIN
  FOR bucket IN SELECT DISTINCT get_byte(one, 0) % ${BUCKETS} FROM unnest(resources) one ORDER BY 1 LOOP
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
          WHERE resource = r.resource AND requester <> r.requester AND ${EXPIRY} > clock_timestamp())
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
      SELECT ctid FROM beamish_locks WHERE ${EXPIRY} < now() - interval '1 hour' FOR UPDATE SKIP LOCKED));
  END IF;
  RETURN to_jsonb(tokens);
END
$keep$;
`;
