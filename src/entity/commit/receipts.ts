/** The idempotency keys of one key of an entity, and the answers of their calls. */
import { hash } from 'node:crypto';
import { kindOf } from '../../term/copy.ts';
import type { FindReceipt, Receipt } from '../storage/appended.ts';
import { StateCodec } from '../storage/state-codec.ts';

const codec = new StateCodec();

function sorted(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(sorted);
  if (kindOf(value) !== 'record') return value;
  const entries = Object.entries(value).sort(([one], [other]) => (one < other ? -1 : 1));
  // A browser leaves out the fields that are undefined.
  return Object.fromEntries(entries.flatMap(([key, one]) => (one === undefined ? [] : [[key, sorted(one)]])));
}

/** The order of fields does not count. @throws EncodeError */
export const hashOfCall = (method: string, args: readonly unknown[]): string =>
  hash('sha256', codec.encode([method, sorted(args)]), 'base64').slice(0, 16);

export class Receipts {
  /** When the last one expires. */
  untilMs: number;
  /** If the storage finds receipts, only those that it does not have yet. */
  readonly #known: Map<string, Receipt>;
  readonly #find: FindReceipt | undefined;

  constructor(stored: readonly Receipt[], untilMs: number, find: FindReceipt | undefined) {
    this.#known = new Map(stored.map((receipt) => [receipt.id, receipt]));
    this.untilMs = untilMs;
    this.#find = find;
  }

  /** It may return a receipt that has expired. */
  find(id: string): ReturnType<FindReceipt> {
    return this.#known.get(id) ?? this.#find?.(id);
  }

  add(receipt: Receipt): void {
    this.#known.set(receipt.id, receipt);
    this.untilMs = Math.max(this.untilMs, receipt.untilMs);
  }

  /** Returns those that the next write needs. */
  toWrite(nowMs: number): Receipt[] {
    for (const { id, untilMs } of this.#known.values()) if (untilMs <= nowMs) this.#known.delete(id);
    return [...this.#known.values()];
  }

  written(receipts: readonly Receipt[]): void {
    if (this.#find === undefined) return;
    for (const receipt of receipts)
      if (this.#known.get(receipt.id) === receipt) this.#known.delete(receipt.id);
  }
}
