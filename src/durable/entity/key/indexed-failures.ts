/**
 * Gives each failed task a sort key (`../../storage/formats/index-entry.ts`), by the time of its
 * failure. So the latest failures can be listed without a read of the others.
 *
 * Such a task also gets one of two terms, which count the sort keys. If more tasks have failed than that,
 * older code or `states()` has written some, and the sort keys are incomplete.
 */
import { type Envelope, exists } from '../../storage/formats/envelope.ts';
import { type IndexEntry, SORT_KEY_MARK, type Term, termOf } from '../../storage/formats/index-entry.ts';
import { bytesOfKey, encodePart, type Ordered } from '../../storage/formats/key-order.ts';
import { type StoredTask, whyNoBulkRerun } from '../../storage/formats/stored-tasks.ts';

export const hasFailed = ({ status }: StoredTask): boolean => status === 'failed';

/** These texts, and that of `startOfFailures`, are hashed into stored entries, so they must not change. */
export const failureTermsOf = (entity: string): [rerunnable: Term, other: Term] => [
  termOf(entity, 'failed, with input'),
  termOf(entity, 'failed, without rerun'),
];

export const startOfFailures = (entity: string): Ordered => termOf(entity, 'failures').slice(0, 24);

export const sortKeyOfFailure = (entity: string, key: string, { stoppedMs = 0 }: StoredTask): Ordered =>
  startOfFailures(entity) + encodePart(stoppedMs)! + bytesOfKey(key);

/**
 * Each write and the background indexer call this. An error would fail the write.
 * @param entry - that of the indexed fields, if there are any
 */
export function withFailures(
  entity: string,
  key: string,
  envelope: Envelope | undefined,
  entry: IndexEntry | undefined,
): IndexEntry | undefined {
  if (!exists(envelope) || !envelope.lists?.tasks?.some(hasFailed)) return entry;
  const failed = envelope.lists.tasks.filter(hasFailed);
  const { signature = '', terms = [], sortKeys = [] } = entry ?? {};
  const [rerunnable, other] = failureTermsOf(entity);
  return {
    signature: signature.includes(SORT_KEY_MARK) ? signature : `${signature} ${SORT_KEY_MARK}`.trim(),
    terms: [...terms, ...failed.map((task) => (whyNoBulkRerun(task) ? other : rerunnable))],
    sortKeys: [...new Set([...sortKeys, ...failed.map((task) => sortKeyOfFailure(entity, key, task))])],
  };
}
