/**
 * Deletes the expired receipts that are in heads (`inline.ts`). The server cannot decode a head, so a host
 * reads those whose `expiry` has passed, and stores them again without these receipts. That changes no token
 * and no `number`, and it skips a key that was opened or written in between.
 *
 * A finished key (`../../../contract/sweeper.ts`) goes with its last receipt. Only its head says that it is
 * finished. With `FINISHED` in its row, the sweep of the table `receipts` would end it for the expired rows
 * that an earlier key with the same name has left.
 */

import { isFinished } from '../../../contract/sweeper.ts';
import { isAbsent, isAppended } from '../../../formats/appended.ts';
import { StateCodec } from '../../../formats/state-codec.ts';
import type { Database } from '../connection/database.ts';
import { binaryArray, idArray } from '../connection/statement.ts';
import { expiryOf, inlineField, listsIn } from './inline.ts';
import { withLongNames, withShortNames } from './short-names.ts';

const BATCH = 1_000;
/** A head that this release cannot read is left alone for so long. */
const UNREADABLE_MS = 86_400_000;

/** Bytes are in Base64. */
interface Expired {
  readonly id: string;
  readonly token: string;
  readonly number: number;
  readonly head: string;
}

/** SQL: these assignments leave a blank row, like that of a removal, which keeps its token. */
export const AS_BLANK =
  'bytes = NULL, entity = NULL, key = NULL, alarm = NULL, shard = NULL, expiry = NULL, opened_at = now()';

/** An SQL condition: an inline receipt has expired by `$1`. */
export const hasExpiredInline = (schema: string): string =>
  ['states', 'absent']
    .map((table) => `EXISTS (SELECT FROM ${schema}.${table} WHERE expiry <= $1)`)
    .join(' OR ');

/** Without `bytes`, the row becomes blank. */
function swept(
  codec: StateCodec,
  row: Expired,
  untilMs: number,
): { bytes?: Buffer; expiry?: number | undefined } {
  const bytes = Buffer.from(row.head, 'base64');
  try {
    const head = withLongNames(codec.decode(bytes));
    if (isAppended(head)) {
      // A steady head has no inline receipts, so it never gets here. Short names would misplace its tail.
      const { events, receipts } = listsIn(codec, head);
      const left = { events, receipts: receipts?.filter((one) => one[1] > untilMs) };
      const wasOpenedAgain = row.number === 0;
      if (isAbsent(head) && isFinished(head) && !wasOpenedAgain && left.receipts?.length === 0) return {};
      return { bytes: codec.encode(withShortNames(head, inlineField(left))), expiry: expiryOf(left) };
    }
  } catch {
    // Whoever opens or reads the key learns that it is damaged.
  }
  return { bytes, expiry: untilMs + UNREADABLE_MS };
}

/** Yields after each batch. @param untilMs - the time of the slowest host's clock, from `sweep.ts` */
export async function* sweepInline(database: Database, untilMs: number): AsyncGenerator<void> {
  const codec = new StateCodec();
  for (const name of ['states', 'absent']) {
    const table = `${database.schema}.${name}`;
    const read = `SELECT encode(id, 'base64') AS id, token, number, encode(bytes, 'base64') AS head FROM ${table}
      WHERE expiry <= $1 ORDER BY expiry LIMIT ${BATCH}`;
    const write = `WITH locked AS MATERIALIZED (
        SELECT head, next, r.* FROM unnest($1::bytea[], $2::uuid[], $3::bigint[], $4::bytea[], $5::double precision[])
          u (id, token, number, head, next), LATERAL (
          SELECT ctid AS place FROM ${table}
          WHERE id = u.id AND token = u.token AND number = u.number AND bytes IS NOT NULL FOR UPDATE SKIP LOCKED) r),
      kept AS (UPDATE ${table} SET bytes = head, expiry = next FROM locked WHERE ctid = place AND head IS NOT NULL)
      ${name === 'absent' ? `, over AS (UPDATE ${table} SET ${AS_BLANK} FROM locked WHERE ctid = place AND head IS NULL)` : ''}
      SELECT count(*) AS count FROM locked`;
    for (let goesOn = true; goesOn;) {
      const rows = await database.byIndex<Expired>(read, [untilMs]);
      if (rows.length === 0) break;
      const heads = rows.map((row) => swept(codec, row, untilMs));
      const [written] = await database.byIndex(write, [
        idArray(rows.map(({ id }) => id)),
        rows.map(({ token }) => token),
        rows.map(({ number }) => number),
        binaryArray(
          'bytea',
          heads.map(({ bytes }) => bytes),
        ),
        heads.map(({ expiry }) => expiry),
      ]);
      yield;
      goesOn = rows.length === BATCH && written!.count !== 0;
    }
  }
}
