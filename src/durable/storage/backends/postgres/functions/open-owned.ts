/**
 * The SQL function `open_owned`, with which hosts open keys. It only reads a new key
 * (`../../../contract/new-keys.ts`), and passes all others on to `open`.
 *
 * In place of a token, a new key gets the *claim* of its shard: a text that changes whenever the shard is
 * claimed, also by the same host. `write` inserts the key's row only while the shard has that claim.
 *
 * That check alone would let a former owner commit after the next owner's read. So whoever finds that a key
 * has no row, or adds one, first takes the *lock of the key*, and looks in a later statement. If the insert
 * has the lock first, the read waits and finds the row. If the read has it first, the insert sees the new
 * claim. A lock on the row of `shards` would write to the log, and a transaction that hangs would keep all
 * keys of its host from moving.
 *
 * Hosts of 0.3.0 know nothing of this, so all opens write while one is listed.
 */
import { settings } from './settings.ts';

/**
 * An SQL condition that takes the lock of a key until the end of the transaction, unless another one has it.
 * The table's number keeps schemas apart.
 */
export const lockKey = (id: string): string => `pg_try_advisory_xact_lock(
      ('x' || encode(substr(${id}, 1, 8), 'hex'))::bit(64)::bigint # 'states'::regclass::oid::bigint)`;

/** The server has room for so many locks of each connection, unless `max_locks_per_transaction` is lower. */
export const MAX_LOCKS = 64;

/** An SQL condition. */
export const hasNoRow = (id: string): string =>
  `(SELECT true FROM states WHERE id = ${id}) IS NULL AND (SELECT true FROM absent WHERE id = ${id}) IS NULL`;

/**
 * An SQL expression for a row `s` of `shards`, which only a claim inserts and nothing updates. `write` needs
 * the shard before the first slash, and no space.
 */
export const CLAIM = "concat_ws('/', s.shard, s.host, s.xmin)";

/** An SQL condition: a host of 0.3.0 is listed. Its renewals have no `version`. */
export const HAS_OLD_HOST = `EXISTS (SELECT FROM hosts WHERE id > 0 AND version IS NULL AND entities <> '[]')`;

/**
 * The result is that of `open`, with a `claim` if the key had no row and the run owns its shard. The claim is
 * followed by a space and the time. A key that was only read has no `new_token`.
 *
 * Whatever this function writes, it syncs. The row may have to keep a late insert out.
 */
export const openOwned = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.open_owned(
  ids bytea[], with_receipts boolean[], runs text[], entity_list text[], shard_list integer[], must_write boolean[]
) RETURNS TABLE (n bigint, new_token uuid, head text, event_list json, receipt_list json, rest text, claim text)
${settings(schema)} AS $$
DECLARE
  level text := current_setting('synchronous_commit');
  held boolean[];
  claims text[];
  others record;
  may_read boolean;
BEGIN
  held := ARRAY(SELECT ${lockKey('id')} FROM unnest(ids) id);
  -- A standby would answer from old rows. There, open fails.
  may_read := current_setting('transaction_read_only') = 'off' AND NOT ${HAS_OLD_HOST};
  claims := ARRAY(SELECT CASE WHEN is_held AND ${hasNoRow('k.id')} THEN (
      SELECT ${CLAIM} || ' ' || extract(epoch FROM now())::bigint FROM shards s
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
`;
