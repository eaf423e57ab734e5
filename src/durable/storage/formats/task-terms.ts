/**
 * The terms (`index-entry.ts`) by which tools find and count tasks. Each entry in a key's list of tasks
 * counts in one *class*, and gives its row the term of that class, unless the entry is done. These terms need
 * no code of the entity, so each write has them, and queries trust them whatever the row's signature is.
 */
import { isAbsent, isAppended } from './appended.ts';
import { type IndexEntry, type Term, termOf } from './index-entry.ts';
import { kindOfEntry } from './stored-sends.ts';
import type { RunStatus, StoredTask } from './stored-tasks.ts';

/** The entries in a key's list of tasks that are neither runs nor stuck. They are running or waiting. */
export const OTHER_WORK = ['sends', 'other sends', 'receipts'] as const;

export type TaskClass = RunStatus | (typeof OTHER_WORK)[number];

/**
 * Returns the one class in which an entry counts. Stuck work of all kinds has the same class. Rows keep their
 * terms until their next write, so queries would miss them after a change of a class or its name.
 */
export function classOf({ name, status, isOutbox }: StoredTask): TaskClass {
  const kind = kindOfEntry(name, isOutbox);
  return kind === 'run' || status === 'stuck' ? status : kind;
}

/**
 * Whether it is a run that runs or awaits a slot, or sends under way. `postgres()` counts these in columns.
 */
export function isDue(task: StoredTask): boolean {
  if (task.status === 'running') return classOf(task) !== 'sends';
  return task.status === 'waiting' && task.awaitsSlot === true;
}

/** By entity. Each write of a key with a run needs such a term, and a hash takes long. */
const taskTerms = new Map<string, { [Class in TaskClass]?: Term }>();
/** A tool can ask for any number of names. */
const MAX_CACHED_ENTITIES = 1_000;

export function taskTerm(entity: string, name: TaskClass): Term {
  const terms = taskTerms.get(entity) ?? {};
  if (taskTerms.size < MAX_CACHED_ENTITIES) taskTerms.set(entity, terms);
  terms[name] ??= termOf(entity, name);
  return terms[name];
}

/**
 * Returns all terms of a row: those of its entry, and those of its tasks.
 * @param countsDue - whether the row itself counts its due runs, which then get no terms
 */
export function termsOf(
  entity: string,
  stored: unknown,
  entry: IndexEntry | undefined,
  countsDue = false,
): readonly Term[] {
  const terms = entry?.terms ?? [];
  if (!isAppended(stored) || stored.tasks === undefined || isAbsent(stored)) return terms;
  const all = terms.slice();
  for (const task of stored.tasks)
    if (task.status !== 'done' && !(countsDue && isDue(task))) all.push(taskTerm(entity, classOf(task)));
  return all;
}
