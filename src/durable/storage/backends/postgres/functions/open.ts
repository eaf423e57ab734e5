/**
 * The SQL function `open`, which loads keys and gives them a new token. A write needs the latest token of its
 * key, so this fences off earlier openers. A key without a row gets a blank one, to hold its token.
 */
import { INLINE_EVENTS, INLINE_RECEIPTS } from '../states/inline.ts';
import { exactHead } from '../states/steady-head.ts';
import { HAS_OLD_HOST, hasNoRow, lockKey } from './open-owned.ts';
import { settings } from './settings.ts';

/** How long `absent` keeps a blank row. `write.ts` and `../states/states.ts` trust an open for half of it. */
export const UNUSED_HOURS = 24;
/** How much of the events and receipts of a key comes with its head. */
const FIRST_PAGE_BYTES = 32_000;

/** An SQL condition: this list of the key `k` may have rows. */
const mayHaveRows = (bit: number): string => `k.bytes IS NOT NULL AND coalesce(k.inline, 0) & ${bit} = 0`;

/**
 * The SQL function returns a row for each key that it has opened. `n` is the position in `ids`, from 1, and
 * bytes are in Base64. The row has the first page of the lists, and `rest` says where the next page starts.
 * `with_receipts` says for each key whether the lists include receipts. An open sets `number` to 0, on which
 * `../states/states.ts` and `../states/inline-sweep.ts` rely.
 *
 * A key that another transaction has locked gets no row, and the caller tries it again. `write.ts` explains
 * why calls cannot deadlock. Each call also deletes unused rows of `absent`: up to 64 more than it can add,
 * so that they do not pile up.
 *
 * An UPDATE by `ctid` misses a row that has changed since the start of its statement. So that statement sees
 * the latest lists of each key that it opens.
 *
 * A *sync* is the wait of a commit for the disk and the standby (`synchronous_commit`). A commit is visible
 * before a standby has it, if that wait was cut off. The sync of `open` makes durable what it has read, so
 * `open` skips it only if none of its keys had a row. A crash may lose the row of an `open` without a sync,
 * which makes its token invalid. A second `open` finds that row and syncs, so the last opener still wins.
 * A host of 0.3.0 would add a lost row again even after its lease, so while one is listed, each call syncs.
 */
export const open = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.open(ids bytea[], with_receipts boolean[])
RETURNS TABLE (n bigint, new_token uuid, head text, event_list json, receipt_list json, rest text)
${settings(schema)} AS $$
DECLARE
  added bytea[];
  overtaken bytea[];
BEGIN
  new_token := gen_random_uuid();
  added := ARRAY(SELECT k.id FROM unnest(ids) k (id)
    WHERE CASE WHEN ${hasNoRow('k.id')} THEN ${lockKey('k.id')} END);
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
    SELECT k.n, new_token, encode(CASE WHEN ${mayHaveRows(INLINE_EVENTS)}
      THEN ${exactHead('events', 'k.id', 'k.bytes')} ELSE k.bytes END, 'base64'), lists.*
    FROM (TABLE present UNION ALL TABLE others) k
    LEFT JOIN LATERAL (
      SELECT * FROM read_lists(k.id, NULL, wants_receipts AND ${mayHaveRows(INLINE_RECEIPTS)}, ${FIRST_PAGE_BYTES})
      WHERE ${mayHaveRows(INLINE_EVENTS)} AND (SELECT true FROM events WHERE id = k.id AND feed >= 0 LIMIT 1)
        OR wants_receipts AND ${mayHaveRows(INLINE_RECEIPTS)} AND (SELECT true FROM receipts WHERE id = k.id LIMIT 1)
      OFFSET 0) lists ON true;
  ELSIF added <> '{}' AND NOT ${HAS_OLD_HOST} THEN
    SET LOCAL synchronous_commit = off;
  END IF;

  DELETE FROM absent WHERE id = ANY (ARRAY(
    SELECT id FROM absent WHERE bytes IS NULL AND opened_at < now() - interval '${UNUSED_HOURS} hours'
    ORDER BY opened_at LIMIT 64 + cardinality(ids) FOR UPDATE SKIP LOCKED));
END
$$;
`;
