/**
 * Finds the receipts of one key, and keeps the new ones until they are written. `keyed-calls.ts` makes them.
 *
 * If the storage cannot look a receipt up (`#find` is undefined), all are in memory, and each write has all.
 * Otherwise a written receipt is forgotten here, and two things save lookups: the ids of the few that this
 * process has written (`#listed`), and one lookup for all calls that wait in the mailbox (`#ahead`).
 */
import { type Once, PendingCall, type Process } from '../../../core/process/index.ts';
import type { FindReceipt, Lookahead } from '../../storage/contract/appending.ts';
import type { Receipt } from '../../storage/formats/appended.ts';

/** A process remembers the ids of this many receipts that it has written. */
const MAX_LISTED = 32;
/** A lookup also asks for the calls among this many waiting messages. */
const MAX_AHEAD = 255;
const ASKED = Symbol('asked');

/**
 * Only the process of a key adds receipts to it: if another process has opened the key, this one commits
 * nothing more. So what the storage has said about an id holds until `add` gets that id.
 */
export class Receipts {
  /** When the last receipt of the key expires, in milliseconds since 1970. */
  untilMs: number;
  /** If the storage finds receipts, only those that it does not have yet. */
  #known: Map<string, Receipt> | undefined;
  readonly #find: FindReceipt | undefined;
  /** From `#unlistedUntilMs` on, the storage has no valid receipt with another id than these. */
  #listed: Set<string> | undefined;
  #unlistedUntilMs: number;
  /** What the storage has for the calls that were waiting at the last lookup. */
  #ahead: Map<string, Receipt | undefined | typeof ASKED> | undefined;

  constructor(stored: readonly Receipt[], untilMs: number, find: FindReceipt | undefined) {
    if (stored.length > 0) this.#known = new Map(stored.map((receipt) => [receipt.id, receipt]));
    this.untilMs = untilMs;
    this.#unlistedUntilMs = untilMs;
    this.#find = find;
  }

  /** Returns the receipt of a call, perhaps an expired one. A call that `isUnseen` cannot have one yet. */
  find(once: Once, nowMs: number, process: Process): ReturnType<FindReceipt> {
    const { id, isUnseen } = once;
    once.isUnseen = false;
    return isUnseen ? undefined : (this.#known?.get(id) ?? this.#findStored(id, nowMs, process));
  }

  /** As `find`, outside of the call that has this id. */
  byId(id: string, nowMs: number): ReturnType<FindReceipt> {
    return this.#known?.get(id) ?? (this.#mayBeStored(id, nowMs) ? this.#find?.(id) : undefined);
  }

  #findStored(id: string, nowMs: number, process: Process): ReturnType<FindReceipt> {
    const early = this.#ahead?.has(id) ? this.#ahead.get(id) : ASKED;
    this.#forgetAhead(id);
    if (early !== ASKED) return early;
    return this.#mayBeStored(id, nowMs) ? this.#find?.(id, this.#lookahead(nowMs, process)) : undefined;
  }

  #mayBeStored(id: string, nowMs: number): boolean {
    return nowMs < this.#unlistedUntilMs || this.#listed?.has(id) === true;
  }

  #lookahead(nowMs: number, process: Process): Lookahead {
    return {
      ids: () => {
        const { mailbox } = process;
        const ahead = new Map<string, typeof ASKED>();
        for (let at = 0; at < Math.min(mailbox?.length ?? 0, MAX_AHEAD); at += 1) {
          const call = mailbox!.at(at);
          const once = call instanceof PendingCall && !call.isCancelled ? call.once : undefined;
          const id = once?.isUnseen ? undefined : once?.id;
          // A known receipt may reach the storage just after the lookup.
          if (id !== undefined && !this.#known?.has(id) && this.#mayBeStored(id, nowMs)) ahead.set(id, ASKED);
        }
        this.#ahead = ahead.size > 0 ? ahead : undefined;
        return [...ahead.keys()];
      },
      found: (id, receipt) => {
        if (this.#ahead?.has(id)) this.#ahead.set(id, receipt);
      },
    };
  }

  #forgetAhead(id: string): void {
    if (this.#ahead?.delete(id) && this.#ahead.size === 0) this.#ahead = undefined;
  }

  /** No undo takes this back, and the caller must ask for the write. */
  add(receipt: Receipt): void {
    this.#known ??= new Map();
    this.#known.set(receipt.id, receipt);
    this.#forgetAhead(receipt.id);
    this.untilMs = Math.max(this.untilMs, receipt.untilMs);
  }

  /** Returns the receipts that the next write needs. Pass them to `written` afterwards. */
  toWrite(nowMs: number): Receipt[] {
    if (this.#known === undefined) return [];
    for (const { id, untilMs } of this.#known.values()) if (untilMs <= nowMs) this.#known.delete(id);
    return [...this.#known.values()];
  }

  written(receipts: readonly Receipt[]): void {
    if (this.#find === undefined || receipts.length === 0) return;
    for (const receipt of receipts)
      if (this.#known?.get(receipt.id) === receipt) this.#known.delete(receipt.id);
    if (this.#known?.size === 0) this.#known = undefined;
    this.#listed ??= new Set();
    for (const { id } of receipts) this.#listed.add(id);
    if (this.#listed.size <= MAX_LISTED) return;
    this.#listed = undefined;
    this.#unlistedUntilMs = this.untilMs;
  }
}
