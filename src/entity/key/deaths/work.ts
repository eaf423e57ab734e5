/** The stored form of the deaths that `rules.ts` counts, and the words for them. */
import type { StoredDeaths } from '../../../storage/envelope.ts';
import { FATAL_DEATHS } from './rules.ts';

export type Work =
  | { readonly task: string; readonly index: number; readonly step: string }
  | { readonly alarm: string };

/** The name of an alarm is written as JSON, because it may have half of a surrogate pair. */
export const idOf = (work: Work): string =>
  'alarm' in work ? JSON.stringify(work.alarm) : `${work.index} ${work.task}`;

export const alarmIn = (id: string): string | undefined => (id[0] === '"' ? JSON.parse(id) : undefined);

export const taskIn = (id: string): string | undefined =>
  id[0] === '"' ? undefined : id.slice(id.indexOf(' ') + 1);

/** Each write has the marks of all running steps. So more of them are stored as sets. */
const MAX_UNPACKED = 4;

/** The steps of a task that have the same marks get one id: `*`, their first index, and a bit for each. */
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
      sets.get(name)!.indexes.push(Number.parseInt(id, 10));
    }
  }
  const ofSteps = Array.from(sets.values(), ({ task, marks, indexes }) => {
    const sorted = Uint32Array.from(indexes).sort();
    const bits = Buffer.alloc(((sorted.at(-1)! - sorted[0]!) >> 3) + 1);
    for (const at of sorted.map((index) => index - sorted[0]!)) bits[at >> 3]! |= 1 << (at & 7);
    return [`*${sorted[0]}:${bits.toString('base64')} ${task}`, marks] as const;
  });
  return [...alarms, ...ofSteps];
}

export function* unpacked(stored: StoredDeaths): Generator<StoredDeaths[number]> {
  for (const [id, marks] of stored) {
    const [, first, set] = /^\*(\d+):(\S+) /.exec(id) ?? [];
    const bits = Buffer.from(set ?? '', 'base64');
    if (set === undefined) yield [id, marks];
    for (let at = 0; at < 8 * bits.length; at += 1)
      if ((bits[at >> 3]! >> (at & 7)) & 1) yield [`${Number(first) + at} ${taskIn(id)}`, marks];
  }
}

/** The tools show a stuck alarm as a task with this name. */
export const taskOfAlarm = (name: string): string => `alarm:${name.toWellFormed()}`;

const nameOf = (work: Work): string =>
  'alarm' in work ? `the alarm "${work.alarm}"` : `the step "${work.step}"`;

export const describeWork = (work: Work, fullKey: string): string =>
  `${nameOf(work)} of ${'alarm' in work ? '' : `the task "${work.task}" of `}${fullKey}`;

/** People paste the command into a shell. */
const quoted = (text: string): string =>
  /^[\w/:.@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;

/** A process that starts cannot know why the last one has ended. */
export const OTHER_CAUSE =
  'A restart without node.stop() is a death too, as by Ctrl+C, kill -9 or process.exit(): use the option stopOnSignals';

export function whyStuck(work: Work, fullKey: string): string {
  const task = 'alarm' in work ? taskOfAlarm(work.alarm) : work.task;
  return `the OS process has died ${FATAL_DEATHS} times within a minute of the start of ${nameOf(work)}. Look for an uncaught error, an exit or too much memory there. ${OTHER_CAUSE}. A deploy does not resume it: run \`beamish tasks retry ${quoted(fullKey)} ${quoted(task)}\``;
}
