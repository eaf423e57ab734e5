/** The lines that `beamish tasks` prints without `--json`. */

import type { BulkReport } from '../inspect/bulk.ts';
import {
  addressText,
  durationText,
  type Failures,
  type ListedStatus,
  nextText,
  pathText,
  type RunRow,
  scopeNamer,
  statusText,
  stepNextText,
  stepStatusText,
  succeededText,
  type TaskPage,
  type Timeline,
  tookText,
  type Work,
} from '../inspect/tasks.ts';
import type { Io } from './command.ts';
import { boldTable, columns, printable, printableKey } from './output.ts';

/** One long text must not make all lines of a table long. Keys stay whole, because people copy them. */
const NAME_CHARACTERS = 40;
const TEXT_CHARACTERS = 100;

const short = (text = '', characters = TEXT_CHARACTERS): string =>
  printable(text.length <= characters ? text : `${text.slice(0, characters - 1).toWellFormed()}…`);

/** Returns `room in book` for a step in a scope. */
const stepText = (step: string | undefined, scope: string | undefined): string =>
  short(step, NAME_CHARACTERS) + (scope === undefined ? '' : ` in ${short(scope, NAME_CHARACTERS)}`);

const scopeText = (work: Work): string | undefined =>
  work.kind === 'run' ? work.scopes && pathText(work.scopes) : undefined;

const tableOf = (...args: Parameters<typeof boldTable>): string[] =>
  boldTable(...args).map((line) => line.trimEnd());

export function listLines(
  io: Io,
  { tasks, next, failed }: TaskPage,
  statuses: readonly ListedStatus[],
): string[] {
  if (tasks.length === 0)
    return failed.length > 0 ? [] : [`no ${statuses.join(', ').replace(/, (\w+)$/, ' or $1')} tasks`];
  const nowMs = Date.now();
  const rows = tasks.map((row) => [
    printableKey(addressText(row)),
    row.kind === 'run' ? short(row.task, NAME_CHARACTERS) : printable(row.task),
    statusText(row),
    stepText(row.step, scopeText(row)),
    row.attempts || '',
    printable(nextText(row, nowMs)),
    short(row.error),
  ]);
  return [
    ...tableOf(io, ['key', 'task', 'status', 'step', 'attempts', 'next', 'last error'], rows),
    ...(next === undefined ? [] : ['', `There are more tasks. To list them, add --after=${next}`]),
  ];
}

export function failureLines(io: Io, { tasks, total, failed }: Failures): string[] {
  if (total === 0) return failed.length > 0 ? [] : ['no failed tasks'];
  const rows = tasks.map((row) => [
    new Date(row.stoppedAt!).toJSON(),
    printableKey(addressText(row)),
    ...[row.task, row.step, row.code].map((name) => short(name, NAME_CHARACTERS)),
    row.hasInput ? 'kept' : '',
    short(row.error),
  ]);
  return [
    ...tableOf(io, ['failed', 'key', 'task', 'step', 'code', 'input', 'error'], rows),
    ...(total > rows.length
      ? ['', `These are the latest ${rows.length} of ${total}. To see more, add --limit`]
      : []),
  ];
}

export function timelineLines(io: Io, timeline: Timeline): string[] {
  const {
    task,
    startedAt,
    stoppedAt,
    step,
    error,
    args,
    parent,
    endedRuns = [],
    endedRunCount = 0,
  } = timeline;
  const nowMs = Date.now();
  const moment = (ms: number): string => `${new Date(ms).toJSON()}, ${durationText(nowMs - ms)} ago`;
  const facts = Object.entries({
    key: printableKey(addressText(timeline)),
    task: printable(task),
    status: statusText(timeline),
    step: step && printable(step),
    scope: printable(scopeText(timeline) ?? ''),
    next: printable(nextText(timeline, nowMs)),
    parent: parent && printable(`${parent.address} ${parent.task}`),
    error: error && printable(error),
    started: moment(startedAt),
    stopped: stoppedAt && moment(stoppedAt),
    arguments: args !== '[]' && args && printable(args),
  }).filter((fact): fact is [string, string] => Boolean(fact[1]));
  const more = (shown: number, count: number, what: string): string[] =>
    shown < count ? ['', `These are ${shown} of ${count} ${what}. To see all, add --limit ${count}`] : [];
  return [
    ...columns(facts),
    ...(timeline.steps.length === 0 ? [] : ['', ...stepLines(io, timeline, nowMs)]),
    ...more(timeline.steps.length, timeline.stepCount, 'steps'),
    ...stackLines(timeline),
    ...endedRuns.flatMap((run) => ['', runLine(run), ...failureFacts(run), ...stepLines(io, run, nowMs)]),
    ...more(endedRuns.length, endedRunCount, 'ended runs'),
  ];
}

/** Shows one stack: that of the step at which the task stands, or else that of the last step with one. */
function stackLines({ step: current, steps }: Timeline): string[] {
  const failed = steps.filter(({ stack }) => stack !== undefined);
  const { step, stack } = failed.find((one) => one.step === current) ?? failed.at(-1) ?? {};
  if (step === undefined) return [];
  const frames = stack!.split('\n').map((frame) => `    ${printable(frame)}`);
  return ['', `The last failed attempt of ${printable(step)} has thrown`, ...frames];
}

function runLine({ status, startedAt, stoppedAt, error, steps, stepCount }: RunRow): string {
  const part = steps.length < stepCount ? `, the last ${steps.length} of ${stepCount} steps` : '';
  const end = `${status} after ${durationText(stoppedAt - startedAt)}${part}`;
  return `ended run of ${new Date(startedAt).toJSON()}: ${end}${error === undefined ? '' : `: ${printable(error)}`}`;
}

function failureFacts({ run, code, args, succeeded, rerunAs, stack }: RunRow): string[] {
  const facts = Object.entries({
    code,
    run: args && run,
    input: args,
    succeeded: succeeded && succeededText(succeeded),
    'rerun as': rerunAs,
  }).flatMap(([title, text]) => (text ? [[`  ${title}`, printable(text)]] : []));
  return [...columns(facts), ...(stack?.split('\n') ?? []).map((frame) => `    ${printable(frame)}`)];
}

function stepLines(io: Io, { steps }: Pick<Timeline, 'steps'>, nowMs: number): string[] {
  const scopeOf = scopeNamer(steps);
  const rows = steps.map(({ to, ...one }) => [
    one.number,
    new Date(one.startedAt).toJSON(),
    one.kind,
    stepText(one.step, scopeOf(one)) + (to === undefined ? '' : ` to ${printable(to)}`),
    stepStatusText(one),
    tookText(one) || stepNextText(one, nowMs),
    one.attempts || '',
    short(one.status === 'done' ? one.result : one.error),
  ]);
  const heads = ['#', 'started', 'kind', 'step', 'status', 'time', 'attempts', 'result or last error'];
  return rows.length === 0 ? [] : tableOf(io, heads, rows);
}

/** The summary comes last, because a terminal shows only the end of a long table. */
export function bulkLines(io: Io, { summary, runs }: BulkReport): string[] {
  if (runs.length === 0) return [summary];
  const rows = runs.map((run) => [
    printableKey(addressText(run)),
    printable(run.task),
    run.outcome,
    printable(run.detail),
  ]);
  return [...tableOf(io, ['key', 'task', 'outcome', 'detail'], rows), '', summary];
}
