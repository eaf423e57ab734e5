/**
 * Converts between a key with `state` in memory and its envelope. Stored envelopes must open in every later
 * release. An envelope has the state and the alarms. Its `lists` have the receipts and the other parts, and
 * `DurableKey.loadParts` reads them.
 *
 * | The key | `transaction.existence` | What a write stores |
 * |---|---|---|
 * | A state was loaded, or a commit has changed something | `exists` | an envelope with the state |
 * | No state was loaded, and no commit has changed anything | `new` | an absent envelope |
 * | `self.remove()` has committed, and the process leaves | `removed` | an absent envelope, or none |
 */
import { isPlain, show } from '../../../core/checks.ts';
import { copyOf } from '../../../core/term/copy.ts';
import type { Envelope, Lists } from '../../storage/formats/envelope.ts';
import type { StoredTask } from '../../storage/formats/stored-tasks.ts';
import type { KeyAlarms } from '../key/key-alarms.ts';
import { strictChecksOf } from '../key/strict-hooks.ts';
import { deletedFrom, upgraded, withDefaults } from '../key/upgrade.ts';
import type { Outbox } from '../outbox/index.ts';
import type { Feeds } from '../state/feeds.ts';
import type { KeyParts, WorkingPart } from '../state/index.ts';
import type { KeptLists } from '../state/kept-lists.ts';
import type { Receipts } from '../state/receipts.ts';
import type { Rows } from '../state/rows.ts';
import type { HeldReceipts } from './held-receipts.ts';

const NONE = [] as const;

/** What a key has to store. `durable-key.ts` implements this. */
export interface StoredParts extends KeyParts {
  readonly exists: boolean;
  readonly alarms: KeyAlarms;
  /** These are undefined until the key uses them. A read of `feeds` or `kept` would make that part. */
  readonly usedFeeds: Feeds | undefined;
  readonly usedReceipts: Receipts | undefined;
  readonly usedRows: Rows | undefined;
  readonly usedKept: KeptLists | undefined;
  readonly usedOutbox: Outbox | undefined;
  readonly usedHeld: HeldReceipts | undefined;
  readonly working: readonly WorkingPart[];
}

/**
 * Gives the key its first state: the stored one, upgraded to the version of the code, with the defaults.
 * @param loaded - undefined if the key does not exist
 */
export function openState(key: StoredParts, loaded: Envelope | undefined): void {
  const { options } = key.life.definition;
  const isOld = loaded !== undefined && loaded.version !== (options.version ?? 1);
  // `upgrade` may change its argument.
  const before = isOld && isPlain(loaded.state) ? { ...loaded.state } : undefined;
  const { state: saved, deleted } = upgraded(loaded, options, key.fullKey) ?? {};
  if (saved !== undefined && !isPlain(saved))
    throw new Error(
      `the saved state of ${key.fullKey} is ${show(saved)}, and the option state needs an object. Raise the option version, and let upgrade return an object`,
    );
  // `upgrade` and `merge` may have used one object twice, or one of the program.
  const state = withDefaults(copyOf(saved), options, deleted);
  if (before !== undefined)
    strictChecksOf(key.life.system)?.afterUpgrade(key.life, { before, after: { ...saved } });
  key.transaction.open(state, isOld);
}

/**
 * Returns the envelope of the last commit, or undefined to remove the key from the storage. The feeds and
 * rows count what they return as handed over, so do not discard the result. A handler may be awaiting
 * meanwhile, so read only what is committed, and never `transaction.value`.
 * @param isWhole - false if the storage appends, and so needs only the new events and rows
 */
export function envelopeOf(key: StoredParts, isWhole: boolean): Envelope | undefined {
  const savedMs = key.nowMs;
  const { version = 1 } = key.life.definition.options;
  const { untilMs = 0 } = key.usedReceipts ?? {};
  const receiptsUntilMs = untilMs > savedMs ? untilMs : 0;
  const receipts = key.usedReceipts?.toWrite(savedMs) ?? [];
  const rows = key.usedRows?.take(isWhole);
  // The stored field `tasks` has the records of all that is `working`: tasks, and the outbox's summary.
  const workRecords: StoredTask[] = [];
  for (const part of key.working) for (const record of part.stored()) workRecords.push(record);
  const hasWorkRecords = workRecords.length > 0;
  const asksMs = key.usedHeld?.storedWakeMs;
  key.usedHeld?.taken();
  key.usedOutbox?.messages.taken();
  const hasReceipts = receiptsUntilMs > 0 || asksMs !== undefined;
  const feeds = key.exists ? key.usedFeeds?.stored(isWhole) : undefined;
  const lists: Lists = {
    receipts,
    receiptsUntilMs,
    savedMs,
    feeds: feeds?.feeds ?? NONE,
    events: feeds?.events ?? NONE,
    isAbsent: !key.exists,
    ...(hasWorkRecords && { tasks: workRecords }),
    ...key.usedKept?.stored(),
    ...(asksMs && { asksMs }),
    ...rows,
  };
  // A key that does not exist can still have receipts and an outbox.
  if (!key.exists) {
    // A removal from the storage ends this process's right to write. So a `new` key, whose process goes on,
    // stores an absent envelope even if that is empty.
    if (!hasReceipts && !hasWorkRecords && key.transaction.isRemoved) return undefined;
    return { state: undefined, version, alarms: {}, lists };
  }
  const state = key.transaction.committedState();
  // A key without lists has a smaller shape. A new list needs a test here, and above if it outlives a
  // removal. Kept lists need none: they come with a work record or `asksMs`, and kept alarms with rows.
  const hasLists = hasReceipts || key.usedFeeds?.hasEvents || hasWorkRecords || rows?.tables !== undefined;
  return {
    state,
    version,
    alarms: {},
    ...deletedFrom(state, key.life.definition.options),
    ...key.alarms.saved(),
    ...key.deaths.saved(),
    ...(hasLists && { lists }),
  };
}
