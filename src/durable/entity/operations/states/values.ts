/** Checks, compares and saves the stored values of keys. */
import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { isPlain, show } from '../../../../core/checks.ts';
import type { AppendingStorage } from '../../../storage/contract/appending.ts';
import { entityOf } from '../../../storage/contract/reader.ts';
import { shardOf, shardsOf } from '../../../storage/contract/shards.ts';
import type { FeedHead, Receipt, StoredEvent } from '../../../storage/formats/appended.ts';
import {
  deathsIn,
  deletedIn,
  type Envelope,
  open,
  pack,
  unknownFormatOf,
  wakeMsOf,
} from '../../../storage/formats/envelope.ts';
import { alarmsIn } from '../../../storage/formats/stored-alarms.ts';
import { isTaskFeed, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import { toJson } from '../../../storage/formats/tagged-json.ts';

/** For this class, the command line advises a repair. So never use it for the value of a newer release. */
export class DamagedHeadError extends Error {}

/**
 * Returns the same envelope for a value from each storage. They differ in the order of events and receipts,
 * and in when they delete those that no longer count.
 *
 * @throws Error if the value is damaged, or a newer release has written it
 */
export const envelopeOf = (stored: unknown): Envelope | undefined => normalized(open(stored));

export function normalized(envelope: Envelope | undefined): Envelope | undefined {
  if (envelope === undefined) return undefined;
  const format = unknownFormatOf(envelope);
  if (format !== undefined)
    throw new Error(`it has format ${show(format)}, which needs a newer release of Beamish`);
  const { state, version, alarms, lists } = envelope;
  if (!Number.isInteger(version) || !isPlain(alarms))
    throw new DamagedHeadError('its version or its alarms are damaged');
  // `copy` and `put` save this, so they lose each field of an envelope that is missing here.
  const head = { state, version, ...alarmsIn(envelope), ...deathsIn(envelope), ...deletedIn(envelope) };
  if (lists === undefined) return head;
  const events = lists.events
    .filter(([feed, number]) => number >= (lists.feeds[feed]?.first ?? Number.NaN))
    .sort((one, other) => one[0] - other[0] || one[1] - other[1]);
  const live = lists.receipts.filter(({ untilMs }) => untilMs > lists.savedMs);
  const receipts = [...new Map(live.map((receipt) => [receipt.id, receipt])).values()];
  receipts.sort((one, other) => one.untilMs - other.untilMs || (one.id < other.id ? -1 : 1));
  return { ...head, lists: { ...lists, events, receipts } };
}

/** A user's storage may leave out our fields that are undefined, and change the order of all fields. */
function contentOf({ lists, ...head }: Envelope): unknown {
  if (lists === undefined) return toJson([head]);
  const tasks = lists.tasks?.map((task) => ({ ...definedIn(task), steps: task.steps.map(contentOfStep) }));
  const { rows: _rows, events: _events, receipts: _receipts, tables, ...rest } = lists;
  return toJson([head, { ...rest, tasks, tables: tables?.map(({ name }) => name) }]);
}

const withSortedFields = (_name: string, value: unknown): unknown =>
  isPlain(value) ? { fields: Object.entries(value).sort(([one], [other]) => (one < other ? -1 : 1)) } : value;

const hashOf = (content: unknown): bigint =>
  BigInt(`0x${hash('sha256', JSON.stringify(toJson(content), withSortedFields))}`);

/** Adds up a hash of each entry. The sum does not depend on their order, in which storages differ. */
export function sumOf(
  feeds: readonly FeedHead[],
  events: readonly StoredEvent[],
  receipts: readonly Receipt[],
): bigint {
  let sum = 0n;
  for (const [feed, number, event, ...writer] of events) {
    const isStep = isTaskFeed(feeds[feed]!.name);
    sum += hashOf([feed, number, isStep ? contentOfStep(event as StepRecord) : event, ...writer]);
  }
  for (const { value, ...receipt } of receipts) sum += hashOf([receipt, value]);
  return sum;
}

const definedIn = (fields: object): object =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));

const contentOfStep = (step: StepRecord): object =>
  definedIn({ ...step, end: step.end && definedIn(step.end) });

/** Compares all but the events, the receipts, the rows and the ids of tables. */
export const hasSameHead = (one: Envelope, other: Envelope): boolean =>
  isDeepStrictEqual(contentOf(one), contentOf(other));

/** Saves with the details that a host would give, so that the alarms ring. */
export function save(
  storage: AppendingStorage,
  fullKey: string,
  envelope: Envelope,
  token: unknown,
  appends: boolean,
): Promise<void> {
  const key = fullKey.slice(entityOf(fullKey).length + 1);
  // There is no index entry, which needs the code of the entity. `../search/indexer.ts` adds it later.
  const details = {
    shard: shardOf(key, shardsOf(key === '')),
    alarm: wakeMsOf(envelope),
    ...(appends && { appends }),
  };
  return storage.save(fullKey, pack(envelope), token, details);
}
