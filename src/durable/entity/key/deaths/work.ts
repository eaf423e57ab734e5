/**
 * The ids, the stored form and the log texts of crash-loop detection.
 *
 * A key stores a list of `[id, marks]`. Other releases read it, so these forms of an id must not change:
 *
 * | id | stands for |
 * |---|---|
 * | `"daily"`, with the quotes | the alarm `daily` |
 * | `3 ship` | the step with the index 3 of the task `ship` |
 * | `*3:BQ== ship` | steps 3 and 5 of `ship`: bit i of the Base64 bytes, lowest first, is step 3 + i |
 */
import type { StoredDeaths } from '../../../storage/formats/envelope.ts';
import { FATAL_DEATHS } from './rules.ts';

/** `step` is the label of the step, and only for texts. */
export type Work =
  { readonly task: string; readonly index: number; readonly step: string } | { readonly alarm: string };

/** An alarm's name is written as JSON, because it may have half of a surrogate pair. */
export const idOf = (work: Work): string =>
  'alarm' in work ? JSON.stringify(work.alarm) : `${work.index} ${work.task}`;

const isOfAlarm = (id: string): boolean => id[0] === '"';

/** Returns the name of the alarm, or undefined for the id of a step. */
export const alarmIn = (id: string): string | undefined => (isOfAlarm(id) ? JSON.parse(id) : undefined);

/** Returns the name of the task, or undefined for the id of an alarm. */
export const taskIn = (id: string): string | undefined =>
  isOfAlarm(id) ? undefined : id.slice(id.indexOf(' ') + 1);

/** Each write of a key has the marks of all running steps. Above this many ids, bit sets keep it small. */
const MAX_UNPACKED = 4;

/** Returns the `*` id of these steps of one task. `indexes` must not be empty. */
function idOfSteps(task: string, indexes: readonly number[]): string {
  // Unlike an array, a typed array sorts by number.
  const sorted = Uint32Array.from(indexes).sort();
  const first = sorted[0]!;
  const bits = Buffer.alloc(((sorted.at(-1)! - first) >> 3) + 1);
  for (const at of sorted.map((index) => index - first)) bits[at >> 3]! |= 1 << (at & 7);
  return `*${first}:${bits.toString('base64')} ${task}`;
}

/** Returns the stored form of marks by id. Steps of one task that have the same marks may share a `*` id. */
export function packed(all: ReadonlyMap<string, readonly string[]>): StoredDeaths {
  if (all.size <= MAX_UNPACKED) return [...all];
  const alarms: StoredDeaths[number][] = [];
  const sets = new Map<string, { task: string; marks: readonly string[]; indexes: number[] }>();
  for (const [id, marks] of all) {
    const task = taskIn(id);
    if (task === undefined) alarms.push([id, marks]);
    else {
      const name = `${marks.join()} ${task}`;
      if (!sets.has(name)) sets.set(name, { task, marks, indexes: [] });
      // The id of a step begins with its index.
      sets.get(name)!.indexes.push(Number.parseInt(id, 10));
    }
  }
  const ofSteps = Array.from(
    sets.values(),
    ({ task, marks, indexes }) => [idOfSteps(task, indexes), marks] as const,
  );
  return [...alarms, ...ofSteps];
}

/** The reverse of `packed`: yields one entry for each step or alarm. */
export function* unpacked(stored: StoredDeaths): Generator<StoredDeaths[number]> {
  for (const [id, marks] of stored) {
    const [, first, base64] = /^\*(\d+):(\S+) /.exec(id) ?? [];
    if (base64 === undefined) {
      yield [id, marks];
      continue;
    }
    const bits = Buffer.from(base64, 'base64');
    for (let at = 0; at < 8 * bits.length; at += 1)
      if ((bits[at >> 3]! >> (at & 7)) & 1) yield [`${Number(first) + at} ${taskIn(id)}`, marks];
  }
}

/** The tools show a stuck alarm as a task with this name, and their commands find the alarm by it. */
export const taskOfAlarm = (name: string): string => `alarm:${name.toWellFormed()}`;

const nameOf = (work: Work): string =>
  'alarm' in work ? `the alarm "${work.alarm}"` : `the step "${work.step}"`;

export const describeWork = (work: Work, fullKey: string): string =>
  `${nameOf(work)} of ${'alarm' in work ? '' : `the task "${work.task}" of `}${fullKey}`;

/** Quotes an argument for a shell, because people paste the command of `whyStuck` there. */
const quoted = (text: string): string =>
  /^[\w/:.@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;

/** This text is stored, and is the field `error` of `beamish tasks --json`, so scripts may match it. */
export function whyStuck(work: Work, fullKey: string): string {
  const task = 'alarm' in work ? taskOfAlarm(work.alarm) : work.task;
  const otherCause =
    'A restart without node.stop() is a death too, as by Ctrl+C, kill -9 or process.exit(): use the option stopOnSignals';
  return `the OS process has died ${FATAL_DEATHS} times within a minute of the start of ${nameOf(work)}. Look for an uncaught error, an exit or too much memory there. ${otherCause}. A deploy does not resume it: run \`beamish tasks retry ${quoted(fullKey)} ${quoted(task)}\``;
}
