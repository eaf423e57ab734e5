/** The `Reader` of `sqlite()`. It decodes what the connections of `reader.ts` have read. */

import {
  DamagedError,
  KEYS_PER_PAGE,
  type KeyHead,
  type Reader,
  withoutLists,
} from '../../contract/reader.ts';
import { missingTable, type RowPage, type RowRange } from '../../contract/rows.ts';
import { type Head, isAppended } from '../../formats/appended.ts';
import type { StateCodec } from '../../formats/state-codec.ts';
import { decodeLists } from './appends.ts';
import type { Session } from './channel.ts';
import { decodeHead } from './checksums.ts';
import { type Ask, askOf, type Home } from './home.ts';
import { fromText, toText } from './key-text.ts';
import { decoding, listReads, type Select } from './list-reads.ts';
import type { ReaderRequests, ReadKey } from './reader.ts';
import { pageOf } from './rows.ts';

export function sqliteReader(home: Home, codec: StateCodec, file: string): Reader {
  const session: Session = { setup: { kind: 'reader', file } };
  const ask = askOf<ReaderRequests>(home.channel, session);
  let snapshots = 0;

  const missing = (key: string): never => {
    throw new DamagedError(missingTable(key, file));
  };
  const headOf = (key: string, found: ReadKey | undefined): KeyHead => {
    const head = decodeHead(codec, toText(key), found?.row, file);
    if (!isAppended(head)) return { value: head, hasLists: true };
    const { lists } = found!;
    if (lists === 'long') return { value: withoutLists(head), hasLists: false };
    const decoded = decoding(key, file, () => decodeLists(codec, head, lists));
    return { value: { ...head, ...decoded }, hasLists: true };
  };
  const rowsOf = async (
    through: Ask<ReaderRequests>,
    key: string,
    range: RowRange,
    snapshot?: number,
  ): Promise<RowPage> => {
    const { found, limit } = (await through('rows', [key, range, snapshot])) ?? missing(key);
    return pageOf(codec, found, { key, file, limit });
  };

  return {
    // Each page has its own transaction, so a slow caller does not let the log of the database grow.
    async *keyPages({ entity, withAbsent }) {
      const name = entity && toText(entity);
      if (name !== undefined) yield (await ask('singletons', [name, withAbsent])).map(fromText);
      for (let after = name === undefined ? '' : `${name}/`; ;) {
        const texts = await ask('keys', [name, after, withAbsent]);
        yield texts.map(fromText);
        if (texts.length < KEYS_PER_PAGE) return;
        after = texts.at(-1)!;
      }
    },
    head: async (key) => headOf(key, await ask('read', [key])),
    rows: (key, range) => rowsOf(ask, key, range),
    snapshot: async (key, work) => {
      // The transaction stays where it has begun.
      const channel = home.channel();
      const id = ++snapshots;
      const within = askOf<ReaderRequests>(() => channel, session);
      const found = (await within('begin', [id, key])) ?? missing(key);
      try {
        const { value, hasLists } = headOf(key, found);
        const select: Select = (sql, ...values) => within('select', [id, sql, values]);
        return await work({
          value,
          lists: hasLists ? undefined : listReads(select, codec, { key, file }, value as Head),
          rows: (range) => rowsOf(within, key, range, id),
          count: async (table) => (await within('count', [id, key, table])) ?? missing(key),
        });
      } finally {
        await within('end', [id]);
      }
    },
    close: () => home.close(session),
  };
}
