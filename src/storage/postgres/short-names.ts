/**
 * Shortens the names of our own fields in a head, its runs, their steps, and in receipts. Each write of a key
 * puts its whole head into the write-ahead log, and in that of a job these names would take a third.
 *
 * A short name is one letter, which no field has. So a field that is not listed keeps its name, and values
 * with long names, as 0.3.0 has written them, are read as they are. The letters are stored: only add to them.
 * The fields by which 0.3.0 refuses a key keep their names.
 */
import { type Head, isAppended, type Receipt } from '../appended.ts';
import type { StoredTask } from '../stored-tasks.ts';

type Names = ReadonlyMap<string, string>;

function namesOf(letters: Readonly<Record<string, string>>): { readonly short: Names; readonly long: Names } {
  const entries = Object.entries(letters);
  return { short: new Map(entries), long: new Map(entries.map(([name, letter]) => [letter, name])) };
}

const HEAD = namesOf({
  stateVersion: 'v',
  receiptsUntilMs: 'r',
  savedMs: 's',
  feeds: 'f',
  tasks: 't',
  deaths: 'd',
  inline: 'i',
  isFinished: 'F',
});
const RUN = namesOf({
  name: 'n',
  run: 'r',
  status: 's',
  startedMs: 'b',
  stoppedMs: 'e',
  wakeMs: 'w',
  awaitsSlot: 'q',
  hasNamedKeys: 'k',
  args: 'a',
  steps: 'S',
});
const STEP = namesOf({ index: 'i', kind: 'k', name: 'n', count: 'c', beganMs: 'b', given: 'g', dueMs: 'd' });
const RECEIPT = namesOf({ id: 'i', untilMs: 'u', call: 'c', outcome: 'o', value: 'v' });

function renamed<T extends object>(record: T, names: Names): T {
  const result: Record<string, unknown> = {};
  for (const name of Object.keys(record)) result[names.get(name) ?? name] = record[name as keyof T];
  return result as T;
}

export function withShortNames(head: Head): object {
  const short = renamed<object>(head, HEAD.short) as Record<string, unknown>;
  if (head.tasks) short[HEAD.short.get('tasks')!] = head.tasks.map(shortRun);
  return short;
}

function shortRun(run: StoredTask): object {
  const short = renamed<object>(run, RUN.short) as Record<string, unknown>;
  short[RUN.short.get('steps')!] = run.steps.map((step) => renamed(step, STEP.short));
  return short;
}

/** @param stored - the decoded column `bytes`, which may be a bare state */
export function withLongNames(stored: unknown): unknown {
  if (!isAppended(stored)) return stored;
  const head = renamed(stored, HEAD.long);
  const tasks = head.tasks?.map((short) => {
    const task = renamed(short, RUN.long);
    return { ...task, steps: task.steps.map((step) => renamed(step, STEP.long)) };
  });
  return tasks ? { ...head, tasks } : head;
}

export const shortReceipt = (receipt: Receipt): object => renamed(receipt, RECEIPT.short);
export const receiptIn = (stored: unknown): Receipt => renamed(stored as Receipt, RECEIPT.long);
