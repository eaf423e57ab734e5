/** Reads the events and receipts of one key by page, for `inspect.ts`. It needs no migration. */
import { damagedKey, type ListReads, PAGE_BYTES } from '../../../contract/reader.ts';
import type { StoredEvent } from '../../../formats/appended.ts';
import { StateCodec } from '../../../formats/state-codec.ts';
import type { Database, Query } from '../connection/database.ts';
import { idOf } from '../states/columns.ts';
import { inlineEvents, inlineReceipts, type StoredHead } from '../states/inline.ts';
import type { Page } from '../states/reads.ts';
import { receiptIn } from '../states/short-names.ts';

/** One statement counts at most this many entries, so that its time limit does not limit their number. */
export const COUNTED = 20_000;

/** @param query - of a snapshot */
export function listReads(
  { schema, place }: Database,
  query: Query,
  key: string,
  head: StoredHead,
): ListReads {
  const { savedMs } = head;
  const codec = new StateCodec();
  const id = Buffer.from(idOf(key), 'base64');
  const decode = <T>(base64: string): T => {
    try {
      return codec.decode(Buffer.from(base64, 'base64')) as T;
    } catch (cause) {
      throw damagedKey(key, place, cause, 'an event or reply');
    }
  };
  /** @param sql - gets the id, the `last` of the previous page, and `value` */
  const count = async (sql: string, before: unknown, value: number): Promise<number> => {
    let total = 0;
    for (let after = before; after !== null;) {
      const [page] = await query<{ count: number; last: unknown }>(sql, [id, after, value]);
      total += page!.count;
      after = page!.last;
    }
    return total;
  };

  // One list may be in the head while the other is long.
  const events = inlineEvents(codec, head);
  const receipts = inlineReceipts(codec, head)?.filter(({ untilMs }) => untilMs > savedMs);

  return {
    events: async ({ feed, from, to, reverse, limit }) => {
      const found = events?.filter(([at, number]) => at === feed && number >= from && number < to);
      if (found !== undefined) return (reverse ? found.reverse() : found).slice(0, limit);
      // A page may be short, but needs one event of any size: callers take an empty page for the end.
      const order = `ORDER BY number ${reverse ? 'DESC' : ''}`;
      const sql = `SELECT encode(bytes, 'base64') AS event FROM (
          SELECT number, bytes, sum(length(bytes)) OVER (${order}) - length(bytes) AS earlier FROM ${schema}.events
          WHERE id = $1 AND feed = $2 AND number >= $3 AND number < $4 ${order} LIMIT $5) e
        WHERE earlier <= ${PAGE_BYTES} ${order}`;
      const rows = await query<{ event: string }>(sql, [id, feed, from, to, limit]);
      return rows.map(({ event }) => decode<StoredEvent>(event));
    },
    countEvents: async (feed, from) => {
      if (events !== undefined) return events.filter(([at, number]) => at === feed && number >= from).length;
      const sql = `SELECT count(*) AS count, max(number) AS last FROM (
        SELECT number FROM ${schema}.events WHERE id = $1 AND number > $2 AND feed = $3 ORDER BY number LIMIT ${COUNTED}) e`;
      return await count(sql, from - 1, feed);
    },
    async *receipts() {
      if (receipts !== undefined) return yield receipts;
      const sql = `SELECT * FROM ${schema}.read_lists($1, $2::text::jsonb, true, ${PAGE_BYTES})`;
      for (let start: string | null = '{"receipt":""}'; start !== null;) {
        const page: Page = (await query<Page>(sql, [id, start]))[0]!;
        yield (page.receipt_list ?? [])
          .map((one) => receiptIn(decode(one)))
          .filter(({ untilMs }) => untilMs > savedMs);
        start = page.rest;
      }
    },
    countReceipts: async () => {
      if (receipts !== undefined) return receipts.length;
      const sql = `SELECT count(*) FILTER (WHERE until > $3) AS count, max(encode(receipt, 'hex') COLLATE "C") AS last FROM (
        SELECT receipt, until FROM ${schema}.receipts WHERE id = $1 AND receipt > decode($2, 'hex')
        ORDER BY receipt LIMIT ${COUNTED}) r`;
      return await count(sql, '', savedMs);
    },
  };
}
