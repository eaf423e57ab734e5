/**
 * Queries and tables sort `null` below all other values. So a range with only an upper bound includes `null`,
 * unlike in SQL, and an invoice without a due date counts as overdue. This file finds that case for the log.
 */
import { encodePart, type KeyPart, type TableKey } from '../../storage/formats/key-order.ts';

const partsOf = (key: unknown): readonly KeyPart[] => (Array.isArray(key) ? key : [key as KeyPart]);

export const NULL_CURE =
  'To leave null out, give the lowest real value in from, such as 0 or new Date(0). If you want these rows, give null there';

/**
 * Whether a `null` is the reason why a value is below `to`, and `from` does not ask for that `null`. In
 * arrays, the first element that differs from `to` decides, as in `['open', null]` below `['open', 10]`.
 * @param lowest - the lowest value that the range has returned
 */
export function isBelowByNull(lowest: TableKey, from: unknown, to: unknown): boolean {
  if (to === undefined || from === null) return false;
  const parts = partsOf(lowest);
  const bound = partsOf(to);
  if (!parts.includes(null)) return false;
  const at = parts.findIndex((part, index) => encodePart(part) !== encodePart(bound[index]));
  return parts[at] === null && partsOf(from)[at] === undefined;
}
