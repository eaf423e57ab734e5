/** The parts of one key with `state` on which its outbox and the callers of its runs are built. */
import type { Receipt } from '../../storage/appended.ts';
import type { KeyAlarms } from '../key/key-alarms.ts';
import type { StateOwner } from '../key/life.ts';
import type { Access } from './access/index.ts';
import type { AccessOwner } from './access/rules.ts';
import type { Feeds } from './feeds.ts';
import type { KeptLists } from './kept-lists.ts';

export interface BaseParts extends AccessOwner {
  readonly owner: StateOwner;
  readonly alarms: KeyAlarms;
  readonly access: Access;
  /** These two are made at their first use. */
  readonly feeds: Feeds;
  readonly kept: KeptLists;
  readonly key: string;
  readonly fullKey: string;
  /** In milliseconds since 1970. */
  readonly nowMs: number;
  /** Asks for a write of the last commit point, and of this receipt. It does not make the key exist. */
  write(receipt?: Receipt): void;
  /** Returns none that has expired. If the storage fails, it rejects, and the process restarts. */
  receiptOf(id: string): Promise<Receipt | undefined>;
  /** @param what - for the error @throws OptionsError if the entity has the option `merge` */
  refuseMerge(what: string): void;
}
