/**
 * Finds a page of keys in the primary key of `entities`, so no write pays for another index.
 *
 * That index has escapes (`toText`) and UTF-8, so its order is not the wanted one. But keys with the same
 * start are neighbours in both. So this walks the keys as a trie: it reads and sorts a small branch, and
 * splits a large one by its next character, with one look into the index for each.
 */

import type { KeyPage } from '../../contract/term-index.ts';
import { byCodePoint, byUnit } from '../../formats/sorted-keys.ts';
import { IS_NOT_ABSENT } from './appends.ts';
import { HEAD_COLUMNS } from './checksums.ts';
import { fromText, toText } from './key-text.ts';
import type { Prepared } from './sql.ts';

/** A branch with fewer keys is small. */
const SMALL = 64;

/** UTF-8 has no byte 0xff. */
const IN_BRANCH = `key < $start || x'ff'`;

/** These statements need only the table `entities`. */
export const KEY_STATEMENTS = {
  branch: `SELECT key FROM entities WHERE key >= $start AND ${IN_BRANCH} ORDER BY key LIMIT $limit`,
  last: `SELECT max(key) AS key FROM entities WHERE ${IN_BRANCH}`,
  next: `SELECT min(key) AS key FROM entities WHERE key > $past || x'ff' AND ${IN_BRANCH}`,
  exists: `SELECT 1 FROM entities WHERE key = ? AND state IS NOT NULL AND ${IS_NOT_ABSENT}`,
  head: `SELECT ${HEAD_COLUMNS} FROM entities WHERE key = ?`,
} as const;

type Statements = Prepared<typeof KEY_STATEMENTS>;

/** A `KeyPage` as plain data. */
export interface SentPage extends Omit<KeyPage, 'compare'> {
  /** Otherwise the order is by code point. */
  readonly isByUnit: boolean;
}

/** One full key, or all that begin with it. */
interface Branch {
  readonly start: string;
  readonly isKey: boolean;
}

function split(sql: Statements, branch: string): Branch[] {
  const start = toText(branch);
  const keysUpTo = (limit: number): Branch[] =>
    sql.branch.all({ start, limit }).map(({ key }) => ({ start: fromText(key), isKey: true }));
  const some = keysUpTo(SMALL);
  if (some.length < SMALL) return some;
  const first = [...some[0]!.start];
  const last = [...fromText(sql.last.get({ start })!.key)];
  const differsAt = first.findIndex((character, at) => character !== last[at]);
  const shared = (differsAt < 0 ? first : first.slice(0, differsAt)).join('');
  const branches = differsAt < 0 ? [some.shift()!] : [];
  for (let key: string | undefined = some[0]!.start; key !== undefined;) {
    const child: string = shared + String.fromCodePoint(key.codePointAt(shared.length)!);
    // In UTF-16, the keys with half of a surrogate pair lie around those with the whole one.
    if (!child.isWellFormed()) return keysUpTo(-1);
    branches.push({ start: child, isKey: false });
    const next = sql.next.get({ start, past: toText(child) })!.key;
    key = next === null ? undefined : fromText(next);
  }
  return branches;
}

/** Returns the texts of the keys. It runs in a transaction with saves, so it must not throw. */
export function pageOfKeys(
  sql: Statements,
  entity: string,
  { after, limit, reverse, isByUnit }: SentPage,
): string[] {
  const forwards = isByUnit ? byUnit : byCodePoint;
  const compare = (one: string, other: string): number =>
    reverse ? forwards(other, one) : forwards(one, other);
  const last = after === undefined ? undefined : `${entity}/${after}`;
  const isAhead = ({ start, isKey }: Branch): boolean =>
    last === undefined || compare(start, last) > 0 || (!isKey && last.startsWith(start));
  const found: string[] = [];
  const stack: Branch[] = [{ start: `${entity}/`, isKey: false }];
  while (stack.length > 0 && found.length < limit) {
    const { start, isKey } = stack.pop()!;
    if (!isKey) {
      const ahead = split(sql, start).filter(isAhead);
      for (const branch of ahead.sort((one, other) => compare(other.start, one.start))) stack.push(branch);
    } else if (sql.exists.get(toText(start)) !== undefined) found.push(toText(start));
  }
  return found;
}
