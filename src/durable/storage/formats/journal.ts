/**
 * A value with lists as bytes that grow at their end, for `memory()`, `copies()` and `files()`. Each write
 * adds a head, and then its events, receipts and rows. Each of these entries has a kind (1 byte), the length
 * of its content (4), a tag (4), a number (8, a float), and the content. Numbers are big-endian.
 *
 * | kind | tag | number | content |
 * |---|---|---|---|
 * | 1, head; 2, head of an absent key | shard | next alarm, or NaN | the `Head` |
 * | 3, event | position of its feed | number of the event | the `StoredEvent` |
 * | 4, receipt | hash of its id | when it expires | the `Receipt` |
 * | 5, frame | 0 | 0 | see `../backends/files/frames.ts` |
 * | 6, row; 7, its deletion | length of its address | 0 | its address, `table/key` in ASCII, and for a row its value |
 *
 * The last head counts. When a journal has grown to three times its size, it is written anew without what
 * no longer counts. So the average cost of a write does not depend on the size.
 */
import { hash } from 'node:crypto';
import type { SaveDetails } from '../index.ts';
import { type Appended, type Head, headOf, isAbsent, type Receipt, type StoredEvent } from './appended.ts';
import type { StateCodec } from './state-codec.ts';
import { isDeletion, type StoredRow } from './stored-rows.ts';

const HEAD = 1;
const ABSENT = 2;
export const EVENT = 3;
export const RECEIPT = 4;
export const FRAME = 5;
export const ROW = 6;
const DELETION = 7;
export const ENTRY_BYTES = 17;

const GROWTH = 3;
const SLACK_BYTES = 32_768;
/** A large journal is swept when this share of its receipts has expired. */
const SWEPT_SHARE = 1 / 8;

/** An encoded state begins with 0xC1. */
export const isJournal = (bytes: Uint8Array): boolean => bytes[0]! <= FRAME;
/** A journal is rewritten when its key begins or ceases to exist, so its first head tells. Pass no frames. */
export const isOfAbsentKey = (bytes: Uint8Array): boolean => bytes[0] === ABSENT;

export function entry(kind: number, tag: number, number: number, content: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(ENTRY_BYTES + content.length);
  bytes[0] = kind;
  bytes.writeUInt32BE(content.length, 1);
  bytes.writeUInt32BE(tag, 5);
  bytes.writeDoubleBE(number, 9);
  bytes.set(content, ENTRY_BYTES);
  return bytes;
}

/** In this file, `at` is the position of an entry's first byte. */
export const endOf = (bytes: Buffer, at: number): number => at + ENTRY_BYTES + bytes.readUInt32BE(at + 1);
export const tagOf = (bytes: Buffer, at: number): number => bytes.readUInt32BE(at + 5);
export const numberOf = (bytes: Buffer, at: number): number => bytes.readDoubleBE(at + 9);
/** Files have this hash in their tags. With another one, no stored receipt would be found. */
const hashOf = (id: string): number => Number.parseInt(hash('sha1', id).slice(0, 8), 16);

export function contentAt<T>(codec: StateCodec, bytes: Buffer, at: number): T {
  return codec.decode(bytes.subarray(at + ENTRY_BYTES, endOf(bytes, at))) as T;
}

export const addressAt = (bytes: Buffer, at: number): string =>
  bytes.toString('latin1', at + ENTRY_BYTES, at + ENTRY_BYTES + tagOf(bytes, at));

function entryOfRow(codec: StateCodec, row: StoredRow): Buffer {
  const address = Buffer.from(`${row[0]}/${row[1]}`, 'latin1');
  if (isDeletion(row)) return entry(DELETION, address.length, 0, address);
  return entry(ROW, address.length, 0, Buffer.concat([address, codec.encode(row[2])]));
}

export function rowAt(codec: StateCodec, bytes: Buffer, at: number): StoredRow {
  const [table, key] = addressAt(bytes, at).split('/');
  return [table!, key!, codec.decode(bytes.subarray(at + ENTRY_BYTES + tagOf(bytes, at), endOf(bytes, at)))];
}

export function entriesOf(codec: StateCodec, value: Appended, { shard, alarm }: SaveDetails): Buffer {
  return Buffer.concat([
    entry(isAbsent(value) ? ABSENT : HEAD, shard, alarm ?? Number.NaN, codec.encode(headOf(value))),
    ...value.events.map((event) => entry(EVENT, event[0], event[1], codec.encode(event))),
    ...value.receipts.map((one) => entry(RECEIPT, hashOf(one.id), one.untilMs, codec.encode(one))),
    ...(value.rows ?? []).map((row) => entryOfRow(codec, row)),
  ]);
}

export function lastHead(bytes: Buffer): number {
  let last = 0;
  for (let at = 0; at < bytes.length; at = endOf(bytes, at)) if (bytes[at]! <= ABSENT) last = at;
  return last;
}

export function detailsIn(bytes: Buffer): SaveDetails {
  const at = lastHead(bytes);
  const alarm = numberOf(bytes, at);
  return { shard: tagOf(bytes, at), alarm: Number.isNaN(alarm) ? undefined : alarm };
}

/** Returns the last head, and the positions of the entries that count, first that of the head. */
export function liveIn(
  codec: StateCodec,
  bytes: Buffer,
  untilMs = 0,
): { readonly head: Head; readonly positions: number[] } {
  const positions = [lastHead(bytes)];
  const head = contentAt<Head>(codec, bytes, positions[0]!);
  const rows = new Map<string, number>();
  for (let at = 0; at < bytes.length; at = endOf(bytes, at)) {
    if (bytes[at] === ROW) rows.set(addressAt(bytes, at), at);
    else if (bytes[at] === DELETION) rows.delete(addressAt(bytes, at));
    const number = numberOf(bytes, at);
    const isKept = bytes[at] === EVENT && number >= (head.feeds[tagOf(bytes, at)]?.first ?? Number.NaN);
    if (isKept || (bytes[at] === RECEIPT && number > Math.max(head.savedMs, untilMs))) positions.push(at);
  }
  const tables = new Set(head.tables?.map(({ id }) => id));
  for (const [address, at] of rows)
    if (tables.has(address.slice(0, address.indexOf('/')))) positions.push(at);
  return { head, positions };
}

export function valueIn(codec: StateCodec, bytes: Buffer, withReceipts: boolean): Appended {
  const { head, positions } = liveIn(codec, bytes);
  const all = <T>(kind: number): T[] =>
    positions.filter((at) => bytes[at] === kind).map((at) => contentAt<T>(codec, bytes, at));
  const rows =
    head.tables && positions.filter((at) => bytes[at] === ROW).map((at) => rowAt(codec, bytes, at));
  const receipts = withReceipts ? all<Receipt>(RECEIPT) : [];
  return { ...head, events: all<StoredEvent>(EVENT), receipts, ...(rows && { rows }) };
}

/**
 * Returns when a sweep should write the journal anew: when its first receipt has expired, or in a large
 * journal when a share of them has. Infinity if it has none.
 */
export function expiryIn(bytes: Buffer): number {
  const times: number[] = [];
  for (let at = 0; at < bytes.length; at = endOf(bytes, at))
    if (bytes[at] === RECEIPT) times.push(numberOf(bytes, at));
  const at = bytes.length > SLACK_BYTES ? Math.floor(times.length * SWEPT_SHARE) : 0;
  return Float64Array.from(times).sort()[at] ?? Number.POSITIVE_INFINITY;
}

/** @param untilMs - receipts that have expired by then are left out too */
export function compacted(codec: StateCodec, bytes: Buffer, untilMs?: number): Buffer {
  const { positions } = liveIn(codec, bytes, untilMs);
  const live = Buffer.allocUnsafeSlow(positions.reduce((sum, at) => sum + endOf(bytes, at) - at, 0));
  let length = 0;
  for (const at of positions) length += bytes.copy(live, length, at, endOf(bytes, at));
  return live;
}

/** What the owner of a journal keeps in memory: its size, and where its receipts are. */
export class JournalIndex {
  size = 0;
  readonly #compactsAt: number;
  readonly #isAbsent: boolean;
  /** A hash table of pairs: the hash of an id, and the position of its entry. Position 0 is a free slot. */
  #slots = new Uint32Array(8);
  #receipts = 0;
  #heads = 0;

  /** @param isOwn - whether this owner has written the bytes. Otherwise its first write replaces them */
  constructor(bytes: Buffer, isOwn: boolean) {
    this.#compactsAt = isOwn ? GROWTH * bytes.length + SLACK_BYTES : 0;
    this.#isAbsent = bytes[bytes[0] === FRAME ? endOf(bytes, 0) : 0] === ABSENT;
    this.add(bytes);
  }

  /** Whether a later write has replaced a head, and perhaps rows or events. */
  get hasOverwritten(): boolean {
    return this.#heads > 1;
  }

  /** Whether the entries of a write may be appended. If not, the journal must be compacted with them. */
  takes(entries: Buffer): boolean {
    return this.size + entries.length <= this.#compactsAt && isOfAbsentKey(entries) === this.#isAbsent;
  }

  add(entries: Buffer): void {
    for (let at = 0; at < entries.length; at = endOf(entries, at)) {
      if (entries[at]! <= ABSENT) this.#heads += 1;
      if (entries[at] !== RECEIPT) continue;
      this.#receipts += 1;
      if (3 * this.#receipts > this.#slots.length) this.#grow();
      this.#insert(tagOf(entries, at), this.size + at);
    }
    this.size += entries.length;
  }

  #grow(): void {
    const old = this.#slots;
    this.#slots = new Uint32Array(2 * old.length);
    for (let at = 0; at < old.length; at += 2) if (old[at + 1] !== 0) this.#insert(old[at]!, old[at + 1]!);
  }

  #insert(tag: number, position: number): void {
    const slots = this.#slots;
    let at = (2 * tag) % slots.length;
    while (slots[at + 1] !== 0) at = (at + 2) % slots.length;
    slots[at] = tag;
    slots[at + 1] = position;
  }

  /** Returns the positions of the receipts that may have this id, the latest first. */
  positionsOf(id: string): number[] {
    const slots = this.#slots;
    const tag = hashOf(id);
    const positions: number[] = [];
    for (let at = (2 * tag) % slots.length; slots[at + 1] !== 0; at = (at + 2) % slots.length)
      if (slots[at] === tag) positions.push(slots[at + 1]!);
    return positions.sort((one, other) => other - one);
  }
}

/** How many bytes are in use, of each buffer that `extended` has made. */
const used = new WeakMap<ArrayBufferLike, number>();

/**
 * Like `Buffer.concat`, but leaves room for the next call. Earlier results stay in use, so it changes none.
 */
export function extended(bytes: Uint8Array, more: Uint8Array): Buffer {
  const length = bytes.length + more.length;
  let { buffer } = bytes;
  if (used.get(buffer) !== bytes.length || length > buffer.byteLength) {
    buffer = new ArrayBuffer(Math.ceil(1.5 * length));
    new Uint8Array(buffer).set(bytes);
  }
  used.set(buffer, length);
  const result = Buffer.from(buffer, 0, length);
  result.set(more, bytes.length);
  return result;
}

/** A journal in memory. */
export class Journal {
  bytes: Buffer;
  readonly #codec: StateCodec;
  #index: JournalIndex;
  #expiryMs: number | undefined;

  constructor(codec: StateCodec, bytes: Uint8Array, isOwn: boolean) {
    this.#codec = codec;
    this.bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#index = new JournalIndex(this.bytes, isOwn);
  }

  /** Returns false if the journal was compacted, so that its earlier bytes have changed. */
  append(entries: Buffer): boolean {
    this.#expiryMs = undefined;
    if (this.#index.takes(entries) && this.bytes.length + entries.length <= this.#codec.maxBytes) {
      this.bytes = extended(this.bytes, entries);
      this.#index.add(entries);
      return true;
    }
    this.bytes = compacted(this.#codec, Buffer.concat([this.bytes, entries]));
    this.#index = new JournalIndex(this.bytes, true);
    return false;
  }

  get expiryMs(): number {
    this.#expiryMs ??= expiryIn(this.bytes);
    return this.#expiryMs;
  }

  value(withReceipts: boolean): Appended {
    return valueIn(this.#codec, this.bytes, withReceipts);
  }

  findReceipt(id: string): Receipt | undefined {
    const receipts = this.#index.positionsOf(id).map((at) => contentAt<Receipt>(this.#codec, this.bytes, at));
    return receipts.find((receipt) => receipt.id === id);
  }
}
