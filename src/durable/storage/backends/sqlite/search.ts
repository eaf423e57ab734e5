/** The `TermIndex` of `sqlite()`. It decodes the keys and heads that the SQL of `terms.ts` has found. */
import { DamagedError } from '../../contract/reader.ts';
import type { Listed, TermIndex } from '../../contract/term-index.ts';
import { hasFields } from '../../formats/index-entry.ts';
import type { StateCodec } from '../../formats/state-codec.ts';
import { termsOf } from '../../formats/task-terms.ts';
import { decodeHead, type HeadRow } from './checksums.ts';
import type { Ask } from './home.ts';
import { fromText, toText } from './key-text.ts';
import type { Entries, IndexRequests, Invalidated, NewEntry } from './terms.ts';

export function sqliteIndex(ask: Ask<IndexRequests>, codec: StateCodec, file: string): TermIndex {
  const decode = (text: string, row: HeadRow | undefined): unknown => decodeHead(codec, text, row, file);
  const keyOf = (entity: string, text: string): string => fromText(text).slice(entity.length + 1);
  const listed = (entity: string, text: string): Listed => ({
    key: keyOf(entity, text),
    read: async () => decode(text, await ask('head', [text])),
  });

  return {
    signatures: (entity) => ask('signatures', [entity, true]),
    rebuild: async (entity, signature, entryOf, rest) => {
      for (let after: string | undefined = toText(`${entity}/`); after !== undefined;) {
        const { rows, next }: Entries = await ask('entries', [entity, signature, after]);
        const entries: NewEntry[] = [];
        let failure: unknown;
        for (const row of rows)
          try {
            const head = decode(row.text, row);
            const entry = entryOf(keyOf(entity, row.text), head, row.entry);
            if (entry) entries.push([row.text, row.state, { ...entry, terms: termsOf(entity, head, entry) }]);
          } catch (error) {
            if (!(error instanceof DamagedError)) failure = error;
          }
        if (entries.length > 0) await ask('setEntries', [signature, entries]);
        if (failure !== undefined) throw failure;
        after = next;
        if (after !== undefined) await rest?.();
      }
    },
    invalidate: async (entity) => {
      let total = 0;
      for (const signature of (await ask('signatures', [entity, false])).filter(hasFields))
        for (let after: string | undefined = toText(`${entity}/`); after !== undefined;) {
          const page: Invalidated = await ask('invalidate', [entity, signature, after]);
          total += page.count;
          after = page.next;
        }
      return total;
    },
    find: async (query) =>
      (await ask('find', [query])).map(([text, matches]) => ({ ...listed(query.entity, text), matches })),
    range: async (query) => {
      const { sorted, untrusted } = await ask('range', [query]);
      return {
        sorted: sorted.map(([text, sortKey]) => ({ ...listed(query.entity, text), sortKey })),
        untrusted: untrusted.map((text) => listed(query.entity, text)),
      };
    },
    keys: async (entity, { after, limit, reverse, compare }) => {
      // A function cannot be sent. Of the two possible orders, only that of UTF-16 has these in this order.
      const isByUnit = compare('\u{10000}', '\uffff') < 0 !== reverse;
      const texts = await ask('keyPage', [entity, { after, limit, reverse, isByUnit }]);
      return texts.map((text) => listed(entity, text));
    },
    count: (terms, _entity, inAll = false) => ask('count', [terms, inAll]),
  };
}
