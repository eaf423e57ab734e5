/**
 * Turns the value of a key into the bytes of its rows, and back. It knows no tokens and sends nothing.
 * Events, receipts and table rows travel in Base64. A value that cannot be decoded gives a `DamagedError`.
 */
import { DamagedError, damagedKey, damagedRow } from '../../../contract/reader.ts';
import { missingTable, type RowPage } from '../../../contract/rows.ts';
import { type Appended, headOf, isAppended, type StoredEvent } from '../../../formats/appended.ts';
import { StateCodec } from '../../../formats/state-codec.ts';
import {
  encodedReceipt,
  type Given,
  inlineEvents,
  inlineField,
  inlineOf,
  inlineReceipts,
  type Lists,
  type StoredHead,
} from './inline.ts';
import type { Stored } from './reads.ts';
import type { FoundRows } from './row-reads.ts';
import { receiptIn, shortReceipt, withLongNames, withShortNames } from './short-names.ts';
import { type EncodedEvent, LARGE_BYTES, steadyHead } from './steady-head.ts';

export class ValueCodec {
  readonly codec = new StateCodec();
  readonly #place: string;

  constructor(place: string) {
    this.#place = place;
  }

  /** Returns the decoded column `bytes`, and the value with its lists, wherever they are. */
  decodeAll(key: string, stored: Stored, withReceipts: boolean): { head: unknown; value: unknown } {
    try {
      const head = stored.head === null ? undefined : withLongNames(this.decode(stored.head));
      if (!isAppended(head)) return { head, value: head };
      const { inline: _inline, ...value } = head as StoredHead;
      const rows = <T>(list: readonly string[] | null) => (list ?? []).map((one) => this.decode(one) as T);
      // Beside a large head, 0.3.0 leaves events in the table that its feeds have dropped.
      const events = (inlineEvents(this.codec, head) ?? rows<StoredEvent>(stored.event_list)).filter(
        ([feed, number]) => number >= (head.feeds[feed]?.first ?? 0),
      );
      const receipts = (inlineReceipts(this.codec, head) ?? rows(stored.receipt_list).map(receiptIn))
        .filter(({ untilMs }) => withReceipts && untilMs > head.savedMs)
        .sort((one, other) => one.untilMs - other.untilMs);
      return { head, value: { ...value, events, receipts } };
    } catch (cause) {
      throw damagedKey(key, this.#place, cause);
    }
  }

  pageIn(key: string, { row_list: list, is_last: isLast }: Pick<FoundRows, 'row_list' | 'is_last'>): RowPage {
    if (list === null) throw new DamagedError(missingTable(key, this.#place));
    try {
      const rowAt = (_: unknown, at: number) => ({
        key: list[2 * at]!,
        value: this.decode(list[2 * at + 1]!),
      });
      return { rows: Array.from({ length: list.length / 2 }, rowAt), isLast };
    } catch (cause) {
      throw damagedRow(key, this.#place, cause);
    }
  }

  encodeLists({ feeds, savedMs, events, receipts }: Appended): Given {
    const latest =
      receipts.length > 1 ? [...new Map(receipts.map((one) => [one.id, one])).values()] : receipts;
    return {
      feeds,
      savedMs,
      events: events.map((event) => [event[0], event[1], this.encode(event)]),
      receipts: latest.map((one) => encodedReceipt(one, this.encode(shortReceipt(one)))),
    };
  }

  /**
   * Also returns the lists that have gone into the head.
   * @param whole - the lists after this write, as far as the token knows them
   * @param isSteady - whether the head is so large that it gets a tail (`steady-head.ts`)
   */
  encodeHead(
    head: Appended,
    whole: Lists,
    isSteady: boolean,
    isChecked: boolean | undefined,
  ): { head: Buffer; inline: Lists; tail?: EncodedEvent } {
    if (isSteady) {
      // The tail is a row of `events`.
      const inline = { ...inlineOf(whole, true), events: undefined };
      // This head keeps its long names, because `steadyHead` finds the tail by a name.
      const { bytes, tail } = steadyHead(this.codec, { ...headOf(head), inline: inlineField(inline) });
      return { head: bytes, inline, tail };
    }
    let inline = inlineOf(whole, false);
    const encode = (): Buffer => this.codec.encode(withShortNames(head, inlineField(inline)), isChecked);
    const bytes = encode();
    if (bytes.length <= LARGE_BYTES || !(inline.events?.length || inline.receipts?.length))
      return { head: bytes, inline };
    inline = inlineOf(whole, true);
    return { head: encode(), inline };
  }

  encode(value: unknown): string {
    return this.codec.encode(value).toString('base64');
  }

  decode(base64: string): unknown {
    return this.codec.decode(Buffer.from(base64, 'base64'));
  }
}
