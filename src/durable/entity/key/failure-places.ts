/**
 * Gives each failed task a place in the index (`../../storage/formats/term-index.ts`), by the time of its
 * failure. So the latest failures can be listed without a read of the others.
 *
 * Such a task also gets one of two terms, which count the places. If more tasks have failed than that, older
 * code or `states()` has written some, and the places are incomplete.
 */
import { type Envelope, exists } from '../../storage/formats/envelope.ts';
import { bytesOfKey, encodePart, type Ordered } from '../../storage/formats/key-order.ts';
import { type StoredTask, whyNoBulkRerun } from '../../storage/formats/stored-tasks.ts';
import { type IndexEntry, ORDER_MARK, type Term, termOf } from '../../storage/formats/term-index.ts';

export const hasFailed = ({ status }: StoredTask): boolean => status === 'failed';

export const failureTermsOf = (entity: string): [rerunnable: Term, other: Term] => [
  termOf(entity, 'failed, with input'),
  termOf(entity, 'failed, without rerun'),
];

export const startOfFailures = (entity: string): Ordered => termOf(entity, 'failures').slice(0, 24);

export const placeOfFailure = (entity: string, key: string, { stoppedMs = 0 }: StoredTask): Ordered =>
  startOfFailures(entity) + encodePart(stoppedMs)! + bytesOfKey(key);

/** @param entry - that of the indexed fields, if there are any */
export function withFailures(
  entity: string,
  key: string,
  envelope: Envelope | undefined,
  entry: IndexEntry | undefined,
): IndexEntry | undefined {
  if (!exists(envelope) || !envelope.lists?.tasks?.some(hasFailed)) return entry;
  const failed = envelope.lists.tasks.filter(hasFailed);
  const { signature = '', terms = [], places = [] } = entry ?? {};
  const [rerunnable, other] = failureTermsOf(entity);
  return {
    signature: signature.includes(ORDER_MARK) ? signature : `${signature} ${ORDER_MARK}`.trim(),
    terms: [...terms, ...failed.map((task) => (whyNoBulkRerun(task) ? other : rerunnable))],
    places: [...new Set([...places, ...failed.map((task) => placeOfFailure(entity, key, task))])],
  };
}
