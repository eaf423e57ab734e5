/**
 * The SQL function `open`, which loads keys and gives them a new *token*. A write needs the latest token of
 * its key, so this fences off earlier openers. `number` counts the writes with that token.
 *
 * A key that exists has a row in `states`. Any other key gets a row in `absent`, to hold its token. `id` is
 * the hash of the key. The column `bytes` has the key's *head*: its stored value without its *lists*, which
 * are the events of its feeds and its *receipts* (the records of calls with an idempotency key). A row of
 * `absent` has `bytes` only while the key still has receipts or an outbox.
 */
import { settings } from './settings.ts';

/** How long `absent` keeps a row without `bytes`: that of a key that was only read, or was removed. */
export const UNUSED_HOURS = 24;
/** How much of the events and receipts of a key comes with its head. */
export const FIRST_PAGE_BYTES = 32_000;

/**
 * The SQL function returns a row for each key that it has opened. `n` is the position in `ids`, from 1, and
 * bytes are in Base64. The row has the first page of the lists, and `rest` says where the next page starts.
 * `with_receipts` says for each key whether the lists include receipts.
 *
 * A key that another transaction has locked gets no row, and the caller tries it again. Keys are taken in the
 * order of `id`, as in `write`, so that their inserts cannot deadlock. Each call also deletes unused rows of
 * `absent`: up to 64 more than it can add, so that they do not pile up.
 *
 * A *sync* is the wait of a commit for the disk and the standby (`synchronous_commit`). A commit is visible
 * before a standby has it, if that wait was cut off. The sync of `open` makes durable what it has read, so
 * `open` skips it only if none of its keys had a row. A crash may lose the row of an `open` without a sync,
 * which makes its token invalid. A second `open` finds that row and syncs, so the last opener still wins.
 */
export const open = (schema: string): string => `
CREATE OR REPLACE FUNCTION ${schema}.open(ids bytea[], with_receipts boolean[])
RETURNS TABLE (n bigint, new_token uuid, head text, event_list json, receipt_list json, rest text)
${settings(schema)} AS $$
DECLARE
  k record;
  is_new boolean;
  new_keys integer := 0;
BEGIN
  new_token := gen_random_uuid();
  FOR k IN SELECT * FROM unnest(ids) WITH ORDINALITY k (id, n) ORDER BY id LOOP
    UPDATE states SET token = new_token, number = 0
    WHERE id = (SELECT id FROM states WHERE id = k.id FOR NO KEY UPDATE SKIP LOCKED)
    RETURNING encode(bytes, 'base64') INTO head;
    IF NOT FOUND THEN
      CONTINUE WHEN EXISTS (SELECT FROM states WHERE id = k.id);
      -- xmax is 0 in a row that was inserted, and not updated.
      INSERT INTO absent (id, token, number, opened_at) VALUES (k.id, new_token, 0, now())
      ON CONFLICT (id) DO UPDATE SET token = new_token, number = 0, opened_at = now()
      RETURNING encode(bytes, 'base64'), xmax = 0 INTO head, is_new;
      IF is_new THEN new_keys := new_keys + 1; END IF;
      -- The first write of the key may have committed meanwhile.
      IF EXISTS (SELECT FROM states WHERE id = k.id) THEN
        DELETE FROM absent WHERE id = k.id;
        CONTINUE;
      END IF;
    END IF;
    n := k.n;
    SELECT * INTO event_list, receipt_list, rest
    FROM read_lists(k.id, NULL, with_receipts[k.n], ${FIRST_PAGE_BYTES})
    WHERE EXISTS (SELECT FROM events WHERE id = k.id)
      OR with_receipts[k.n] AND EXISTS (SELECT FROM receipts WHERE id = k.id);
    RETURN NEXT;
  END LOOP;
  DELETE FROM absent WHERE id = ANY (ARRAY(
    SELECT id FROM absent WHERE bytes IS NULL AND opened_at < now() - interval '${UNUSED_HOURS} hours'
    ORDER BY opened_at LIMIT 64 + cardinality(ids) FOR UPDATE SKIP LOCKED));
  IF new_keys = cardinality(ids) AND new_keys > 0 THEN SET LOCAL synchronous_commit = off; END IF;
END
$$;
`;
