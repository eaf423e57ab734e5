/**
 * How lists and counts of tasks find the *due* runs: those that are running or wait for a slot. Such a run
 * has no term, because its status soon changes again. The row of its key counts it instead. `dueColumns`
 * computes these columns for each save, and `terms.ts` adds `dueKeys` and `dueCounts` to its queries. The
 * index `states_due` has the keys in *groups*, each in the order of `index_terms`:
 *
 * | the key has | `running` | `queued` | `has_slot` | group |
 * |---|---|---|---|---|
 * | one due run, which is *about to start*, because the queue for its slot is short | 0 | 0 | false | 0 |
 * | that run, in the write that starts it | 0 | 0 | true | 0 |
 * | any other due runs | count | count | | `RUNNING`, `QUEUED` or both |
 * | sends under way, which change as often, but are no runs | count + `SENDING` | count | | with `RUNNING` |
 *
 * Group 0 saves a change of the group, which gives the row a new entry in each index of the table. A query
 * must read its rows to know their status, but each host has only a short queue and its slots there for each
 * task. A key that 0.3.0 has written last has terms instead.
 */

import type { Term } from '../../../formats/index-entry.ts';
import type { StoredTask } from '../../../formats/stored-tasks.ts';
import { classOf, isDue, taskTerm } from '../../../formats/task-terms.ts';
import { DUE_GROUP, IS_DUE, PREFIX_OF_KEY, QUEUED, RUNNING, TIE_BREAK } from '../schema/indexes.ts';

/** To read so many rows costs about as much as a page of tasks. */
export const SHORT_QUEUE = 256;

/** More than the tasks of any key. It is stored in `running`, so it must stay. */
const SENDING = 2 ** 30;

export interface DueColumns {
  readonly running: number;
  readonly queued: number;
  readonly hasSlot?: boolean;
}

/** Returns undefined if no run is due. @param queueLength - as in `AppendDetails` */
export function dueColumns(
  tasks: readonly StoredTask[] | undefined,
  queueLength: number | undefined,
  wasAboutToStart: boolean,
): DueColumns | undefined {
  const due = tasks?.filter(isDue) ?? [];
  if (due.length === 0) return undefined;
  const running = due.filter((task) => classOf(task) === 'running').length;
  const queued = due.filter((task) => classOf(task) === 'waiting').length;
  if (running + queued < due.length) return { running: running + SENDING, queued };
  const isInGroup0 = running === 0 ? (queueLength ?? Infinity) <= SHORT_QUEUE : wasAboutToStart;
  if (due.length === 1 && isInGroup0) return { running: 0, queued: 0, hasSlot: running === 1 };
  return { running, queued };
}

const STATUSES = [
  { status: 'running', count: `running % ${SENDING}`, bit: RUNNING, hasSlot: true },
  { status: 'waiting', count: 'queued', bit: QUEUED, hasSlot: false },
] as const;

const rowsOf = (schema: string, group: number): string =>
  `FROM ${schema}.states WHERE entity = $1 AND ${IS_DUE} AND ${DUE_GROUP} = ${group}`;

/**
 * Returns the parts of a UNION with the keys whose due runs would have one of these terms. `$1` is the
 * entity, and the columns are `prefix`, `id`, the key, the size of the head, and true.
 *
 * @param page - the clauses that choose a page of each part
 */
export function dueKeys(schema: string, entity: string, terms: readonly Term[], page: string): string {
  const wanted = STATUSES.filter(({ status }) => terms.includes(taskTerm(entity, status)));
  if (wanted.length === 0) return '';
  const sources = [
    `${rowsOf(schema, 0)} AND has_slot IN (${wanted.map(({ hasSlot }) => hasSlot)})`,
    ...[...wanted.map(({ bit }) => bit), RUNNING | QUEUED].map((group) => rowsOf(schema, group)),
  ];
  const columns = `${PREFIX_OF_KEY} AS prefix, ${TIE_BREAK} AS id, id AS whole_id, key, length(bytes)`;
  const select = 'SELECT prefix, whole_id, key, length, true';
  return sources
    .map((from) => `UNION ALL (${select} FROM (SELECT ${columns} ${from}) due ${page})`)
    .join(' ');
}

/** Returns the parts of a UNION with a term, a shard and a count for due runs. `$1` is the entity. */
export function dueCounts(schema: string, entity: string): string {
  const parts = STATUSES.flatMap(({ status, count, bit, hasSlot }) => {
    const select = `UNION ALL SELECT '${taskTerm(entity, status)}'::uuid, shard`;
    return [
      `${select}, 1 ${rowsOf(schema, 0)} AND has_slot = ${hasSlot}`,
      ...[bit, RUNNING | QUEUED].map((group) => `${select}, ${count} ${rowsOf(schema, group)}`),
    ];
  });
  return parts.join(' ');
}
