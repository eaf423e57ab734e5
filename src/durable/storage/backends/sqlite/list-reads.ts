/** Reads the events and receipts of one key by page, for `inspection.ts`. */

import { damagedKey, ENTRIES_PER_PAGE, type ListReads, PAGE_BYTES } from '../../contract/reader.ts';
import type { Head, Receipt, StoredEvent } from '../../formats/appended.ts';
import type { StateCodec } from '../../formats/state-codec.ts';
import { unsealed } from './checksums.ts';
import { toText } from './key-text.ts';
import type { Row } from './reader.ts';

/** Runs a query in the transaction of a reader. Bind all values, because it keeps a statement per text. */
export type Select = (sql: string, ...values: readonly unknown[]) => Promise<readonly Row[]>;

const EVENTS = 'FROM entity_events WHERE key = ? AND feed = ? AND number >= ?';

/** Turns an error of `decode` into a `DamagedError`. */
export function decoding<T>(key: string, file: string, decode: () => T): T {
  try {
    return decode();
  } catch (cause) {
    throw damagedKey(key, file, cause, 'an event or reply');
  }
}

export function listReads(
  select: Select,
  codec: StateCodec,
  of: { readonly key: string; readonly file: string },
  { savedMs }: Head,
): ListReads {
  const key = toText(of.key);
  /** Reads the sizes first, so that a page of large entries is short. */
  const page = async (
    blob: string,
    id: string,
    from: string,
    values: unknown[],
    limit: number,
  ): Promise<readonly Row[]> => {
    let count = 0;
    let total = 0;
    for (const { size } of await select(`SELECT length(${blob}) AS size ${from} LIMIT ?`, ...values, limit)) {
      if (total <= PAGE_BYTES) count += 1;
      total += Number(size);
    }
    return select(`SELECT ${id}, ${blob} AS bytes ${from} LIMIT ?`, ...values, count);
  };
  const decode = <T>({ bytes }: Row): T =>
    decoding(of.key, of.file, () => codec.decode(unsealed(bytes)) as T);
  const count = async (from: string, ...values: unknown[]): Promise<number> =>
    Number((await select(`SELECT count(*) AS count ${from}`, ...values))[0]!.count);

  return {
    events: async ({ feed, from, to, reverse, limit }) => {
      const sql = `${EVENTS} AND number < ? ORDER BY number ${reverse ? 'DESC' : ''}`;
      return (await page('event', 'number', sql, [key, feed, from, to], limit)).map(decode<StoredEvent>);
    },
    countEvents: (feed, from) => count(EVENTS, key, feed, from),
    async *receipts() {
      // The plus keeps SQLite from the index of `until`, with which each page would sort all receipts.
      const sql = 'FROM entity_receipts WHERE key = ? AND id > ? AND +until > ? ORDER BY id';
      for (let after: unknown = ''; ;) {
        const rows = await page('receipt', 'id', sql, [key, after, savedMs], ENTRIES_PER_PAGE);
        if (rows.length === 0) return;
        yield rows.map(decode<Receipt>);
        after = rows.at(-1)!.id;
      }
    },
    countReceipts: () => count('FROM entity_receipts WHERE key = ? AND until > ?', key, savedMs),
  };
}
