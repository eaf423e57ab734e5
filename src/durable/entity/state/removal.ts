/** Checks a handler that goes on after `self.remove()`. It runs just before the commit, which it may fail. */
import { isDeepStrictEqual } from 'node:util';
import type { Life } from '../key/life.ts';
import { copyFrom, isEqual, type Shadow } from './shadow.ts';

/** A key can have 1,000 tables, but an error names only this many. */
const MAX_NAMED = 5;

type Fields = Readonly<Record<string, unknown>>;

/** What a key had at `self.remove()`, and what it has got since. */
export interface SinceRemoval {
  /** A snapshot of the state at the removal. Undefined if that state could not be stored. */
  readonly shadow: Shadow | undefined;
  /** Names the tables and feeds that have got new data. */
  readonly added: readonly string[];
}

const listed = (names: readonly string[]): string =>
  names.slice(0, MAX_NAMED).join(', ') + (names.length > MAX_NAMED ? ' and more' : '');

/** Throws if a removal would delete data that is newer than itself. @param last - the state at the commit */
export function refuseDiscarded(life: Life, { shadow, added }: SinceRemoval, last: Shadow): void {
  const lost = [...(shadow === undefined ? [] : lostFields(life, shadow, last)), ...added];
  if (lost.length === 0) return;
  throw new TypeError(
    `${life.fullKey} has changed ${listed(lost)} after self.remove(), which would delete those changes. To reset the key, assign self.state and clear() its tables instead. To delete the key, call self.remove() last`,
  );
}

/** A field that was deleted, or set to its default, is not lost: a new key has the defaults. */
function lostFields({ definition }: Life, atRemoval: Shadow, last: Shadow): string[] {
  if (isEqual(atRemoval, last)) return [];
  const harmless = [copyFrom(atRemoval), definition.options.state] as Fields[];
  return Object.entries(copyFrom(last) as Fields)
    .filter(([field, value]) => !harmless.some((state) => isDeepStrictEqual(state[field], value)))
    .map(([field]) => `self.state.${field}`);
}
