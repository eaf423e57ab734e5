/**
 * The storage `memory()`, and the simplest backend to read. A value with lists is a journal, and any other
 * value is encoded text. A token is a counter. `memory-rows.ts` has the rows of tables.
 */
import { FencedError } from '../../../core/errors.ts';
import { withAbilities } from '../contract/abilities.ts';
import type { AppendingStorage } from '../contract/appending.ts';
import { DamagedError, isOf, type Reader, SMALL_LISTS_BYTES } from '../contract/reader.ts';
import { missingTable } from '../contract/rows.ts';
import { BLANK_MS, type Sweeper, sweepInMemory } from '../contract/sweeper.ts';
import { type Appended, isAppended } from '../formats/appended.ts';
import { compacted, entriesOf, isOfAbsentKey, Journal } from '../formats/journal.ts';
import { StateCodec } from '../formats/state-codec.ts';
import type { SaveDetails, Storage } from '../index.ts';
import { AlarmIndex } from './alarm-index.ts';
import { headOfBytes, snapshotOfBytes } from './journal-reader.ts';
import { allRowsIn, countIn, type MemoryRows, pageIn, rowsAfter } from './memory-rows.ts';

/**
 * What `memory()` keeps for one key. One object without inner objects, and text instead of bytes, take less
 * memory for millions of keys.
 */
class Entry implements SaveDetails {
  token = 0;
  /** A string is the encoded state, with one character per byte. Undefined if nothing is saved. */
  saved: string | Journal | undefined = undefined;
  shard = 0;
  /** If nothing is saved: when a sweep has first seen this token. */
  alarm: number | undefined = undefined;
}

/**
 * Keeps states in memory, for tests and for several nodes in one OS process. The states survive crashes and
 * moves of actors, and the end of a node. They are gone when the OS process ends.
 *
 * ```js
 * const node = await startNode({ entities: [Stock.with({ storage: memory() })] });
 * ```
 */
export function memory(): Storage {
  const entries = new Map<string, Entry>();
  const tables = new WeakMap<Entry, MemoryRows>();
  const alarms = new AlarmIndex();
  // As in other storages, a saved state cannot change by mistake, and only encodable values are accepted.
  const codec = new StateCodec();
  let tokens = 0;
  const entryOf = (key: string, token: unknown): Entry => {
    const entry = entries.get(key);
    if (entry === undefined || entry.token !== token) throw new FencedError(key);
    return entry;
  };
  const decoded = (entry: Entry | undefined, withReceipts: boolean, withRows: boolean): unknown => {
    const { saved } = entry ?? {};
    if (!(saved instanceof Journal)) return saved && codec.decode(Buffer.from(saved, 'latin1'));
    const { rows: _, ...value } = saved.value(withReceipts);
    const rows = tables.get(entry!);
    return withRows && rows !== undefined ? { ...value, rows: allRowsIn(codec, rows) } : value;
  };
  const exists = (saved: Entry['saved']): boolean =>
    saved instanceof Journal ? !isOfAbsentKey(saved.bytes) : saved !== undefined;
  const indexed = (entry: Entry): Entry | undefined => (entry.saved === undefined ? undefined : entry);
  const longJournalOf = (key: string): Buffer | undefined => {
    const saved = entries.get(key)?.saved;
    return saved instanceof Journal && saved.bytes.length > SMALL_LISTS_BYTES ? saved.bytes : undefined;
  };
  const reader: Reader = {
    async *keyPages({ entity, withAbsent }) {
      const keys: string[] = [];
      for (const [key, { saved }] of entries)
        if ((withAbsent ? saved !== undefined : exists(saved)) && isOf(entity, key)) keys.push(key);
      yield keys;
    },
    head: async (key) => {
      const bytes = longJournalOf(key);
      return bytes
        ? { value: headOfBytes(codec, bytes).value, hasLists: false }
        : { value: decoded(entries.get(key), true, false), hasLists: true };
    },
    rows: async (key, range) => {
      const rows = tables.get(entries.get(key)!);
      if (!rows?.has(range.table)) throw new DamagedError(missingTable(key, storage.place!));
      return pageIn(codec, rows, range);
    },
    snapshot: async (key, work) => {
      // A write replaces these maps, and changes none.
      const rows = tables.get(entries.get(key)!)!;
      const bytes = longJournalOf(key);
      return await work({
        ...(bytes ? snapshotOfBytes(codec, bytes) : { value: decoded(entries.get(key), true, false) }),
        rows: async (range) => pageIn(codec, rows, range),
        count: async (table) => countIn(rows, table),
      });
    },
  };
  const storage: AppendingStorage = {
    place: 'memory() of one program',
    open: async (key, toAppend) => {
      const entry = entries.get(key) ?? new Entry();
      entries.set(key, entry);
      tokens += 1;
      entry.token = tokens;
      if (entry.saved === undefined) entry.alarm = undefined;
      const state = decoded(entry, !toAppend, !toAppend);
      if (!toAppend) return { state, token: tokens };
      const findReceipt = (id: string) =>
        entry.saved instanceof Journal ? entry.saved.findReceipt(id) : undefined;
      return { state, token: tokens, findReceipt, keepsApart: true };
    },
    save: async (key, state, token, { shard, alarm, appends }) => {
      const entry = entryOf(key, token);
      const before = indexed(entry);
      let rows: MemoryRows | undefined;
      if (isAppended(state)) {
        rows = rowsAfter(codec, appends || state.rows === undefined ? tables.get(entry) : undefined, state);
        const entries = entriesOf(codec, { ...state, rows: [] } satisfies Appended, { shard, alarm });
        if (appends && entry.saved instanceof Journal) entry.saved.append(entries);
        else entry.saved = new Journal(codec, entries, true);
      } else entry.saved = codec.encode(state, appends).toString('latin1');
      if (rows === undefined) tables.delete(entry);
      else tables.set(entry, rows);
      // `before` is the entry itself, so its shard and alarm change only after this call.
      alarms.replace(key, before, { shard, alarm });
      entry.shard = shard;
      entry.alarm = alarm;
    },
    remove: async (key, token) => {
      alarms.replace(key, indexed(entryOf(key, token)), undefined);
      entries.delete(key);
    },
    readRows: async (key, token, range) => pageIn(codec, tables.get(entryOf(key, token))!, range),
    due: async (shard, until) => alarms.due(shard, until),
    dueShards: async (until) => alarms.dueShards(until),
    keys: async (name) => {
      const prefix = `${name}/`;
      const keys: string[] = [];
      for (const [key, { saved }] of entries)
        if (exists(saved) && key.startsWith(prefix)) keys.push(key.slice(prefix.length));
      return keys;
    },
  };
  const sweeper: Sweeper = {
    sweep: (host) => {
      const nowMs = host.nowMs();
      const expiryOf = ([, entry]: [string, Entry]): number => {
        if (entry.saved instanceof Journal) return entry.saved.expiryMs;
        if (entry.saved !== undefined) return Number.POSITIVE_INFINITY;
        entry.alarm ??= nowMs;
        return entry.alarm + BLANK_MS;
      };
      return sweepInMemory(host, entries, expiryOf, ([key, entry], untilMs) => {
        if (entries.get(key) !== entry || expiryOf([key, entry]) > untilMs) return;
        if (entry.saved instanceof Journal)
          entry.saved = new Journal(codec, compacted(codec, entry.saved.bytes, untilMs), true);
        else entries.delete(key);
      });
    },
    release: async (blanks) => {
      for (const [key, token] of blanks) {
        const entry = entries.get(key);
        if (entry?.token === token && entry?.saved === undefined) entries.delete(key);
      }
    },
    restore: async ([key, token]) => {
      if (!entries.has(key)) entries.set(key, Object.assign(new Entry(), { token }));
    },
  };
  return withAbilities(storage, {
    isVolatile: true,
    appends: true,
    inspection: { reader: () => reader },
    sweeper,
  });
}
