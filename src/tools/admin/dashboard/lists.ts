/**
 * Makes the lists of the page from what the nodes answer. The report of a simulation makes them from what was
 * recorded.
 */

import { folded } from '../../../core/plain-text.ts';
import type { EntitiesSnapshot } from '../../../index.ts';
import type { GroupRow, NameRow, Place } from '../../inspect/index.ts';
import type { EntityList, GroupList, GroupView, NameList } from './messages.ts';

export const MAX_ROWS = 500;
/** Without a search, the page shows at most this many members of a group. */
export const SHOWN_MEMBERS = 50;
const SHOWN_MOVES = 50;
/** Names of groups and global names may have any length. The page shows the beginning. */
const NAME_CHARACTERS = 200;

/** All nodes know the same global names. The list has each of them once. */
export function nameList(rows: readonly NameRow[], search: string, onlyGlobal: boolean): NameList {
  const different = new Map(rows.map((row) => [`${row.scope} ${row.name} ${row.node}`, row]));
  const wanted = folded(search);
  const found = [...different.values()]
    .filter(({ scope }) => !onlyGlobal || scope === 'global')
    .filter(({ name, pid, node }) => folded(`${name} ${pid} ${node}`).includes(wanted))
    .sort((a, b) => (a.scope === b.scope ? a.name.localeCompare(b.name) : a.scope === 'global' ? -1 : 1));
  const names = found.slice(0, MAX_ROWS).map((row) => ({ ...row, name: row.name.slice(0, NAME_CHARACTERS) }));
  return { total: found.length, names };
}

/**
 * Finds groups by their own name, or by the title, pid or node of a member.
 * @param titleOf - returns the name or the actor of a process, if it is known
 */
export function groupList(
  rows: readonly GroupRow[],
  search: string,
  titleOf: (place: Place) => string | undefined,
): GroupList {
  const wanted = folded(search);
  const has = (...texts: readonly string[]): boolean => folded(texts.join(' ')).includes(wanted);
  const found = rows.flatMap(({ scope, group, members }): GroupView[] => {
    const titled = members.map((place) => ({ ...place, title: titleOf(place) }));
    const shown = has(scope, group)
      ? titled
      : titled.filter(({ title = '', pid, node }) => has(title, pid, node));
    return shown.length === 0
      ? []
      : [
          {
            scope,
            group: group.slice(0, NAME_CHARACTERS),
            total: members.length,
            members: shown.slice(0, SHOWN_MEMBERS),
          },
        ];
  });
  return { total: found.length, groups: found.slice(0, MAX_ROWS) };
}

/** Returns undefined if all nodes have answered. */
export function problemOf(
  what: string,
  answers: readonly { readonly node: string; readonly error?: string | undefined }[],
): string | undefined {
  const failed = answers.find(({ error }) => error !== undefined);
  return failed && `${what} may be missing. ${failed.node}: ${failed.error}`;
}

export function entityList(
  answers: readonly { readonly node: string; readonly answer: EntitiesSnapshot | undefined }[],
): EntityList {
  const names = [...new Set(answers.flatMap(({ answer }) => Object.keys(answer?.hosted ?? {})))].sort();
  const memory = answers.flatMap(({ node, answer }) => (answer?.memory ? [{ node, ...answer.memory }] : []));
  return {
    ...(memory.length > 0 && { memory }),
    coordinators: [...new Set(answers.flatMap(({ answer }) => answer?.coordinator ?? []))],
    moves: answers
      .flatMap(({ answer }) => answer?.moves ?? [])
      .sort((a, b) => b.atMs - a.atMs)
      .slice(0, SHOWN_MOVES),
    entities: names.map((name) => {
      const hosts = answers.flatMap(({ node, answer }) => {
        const numbers = answer?.hosted[name];
        return numbers === undefined ? [] : [{ node, ...numbers }];
      });
      return { name, isSingleton: hosts[0]?.isSingleton === true, hosts };
    }),
  };
}
