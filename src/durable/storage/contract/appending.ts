/**
 * What the built-in storages add to `Storage`, so that the cost of a write does not grow with its key. Each
 * write replaces the head, and *appends* only the new events, receipts and rows. Receipts are looked up by
 * id, so no process loads them. Use this interface only if the storage has the ability `appends`.
 */
import type { Receipt } from '../formats/appended.ts';
import type { IndexEntry } from '../formats/index-entry.ts';
import type { Opened, SaveDetails, Storage } from '../index.ts';
import type { Owner } from './new-keys.ts';
import type { RowPage, RowRange } from './rows.ts';

/** The idempotency keys of the calls that wait behind the one that is looked up. */
export interface Lookahead {
  /** Called at most once. The later it is called, the more calls have arrived. */
  ids(): readonly string[];
  /** Tells what the storage has for one of them. It may leave any out. */
  found(id: string, receipt: Receipt | undefined): void;
}

/** A storage that needs a round trip uses `ahead`, before it answers. The others ignore it. */
export type FindReceipt = (
  id: string,
  ahead?: Lookahead,
) => Receipt | undefined | Promise<Receipt | undefined>;

export interface OpenedToAppend extends Opened {
  /** If it is given, `state` has no receipts, and saves with this token may append. */
  readonly findReceipt?: FindReceipt | undefined;
  /** Whether the rows of saves that append are kept apart, for `readRows`. */
  readonly keepsApart?: boolean | undefined;
}

export interface AppendDetails extends SaveDetails {
  /** Whether the value has only the events, receipts and rows that the storage lacks. */
  readonly appends?: boolean;
  /** Only for a key with indexed fields or a failed task, in a storage that has an index. */
  readonly entry?: IndexEntry;
  /** If a run waits for a slot: how many keys of this host wait for one of that task. */
  readonly queueLength?: number | undefined;
}

/** `../backends/local.ts` passes on each method and argument by name, so add new ones there too. */
export interface AppendingStorage extends Storage {
  /** @param owner - only a host gives it, and only to an arbiter with a sweeper */
  open(key: string, toAppend?: boolean, owner?: Owner): Promise<OpenedToAppend>;
  save(key: string, state: unknown, token: unknown, details: AppendDetails): Promise<void>;
  /** Only after `keepsApart`. @throws FencedError if the token is invalid @throws DamagedError */
  readRows?(key: string, token: unknown, range: RowRange): Promise<RowPage>;
}
