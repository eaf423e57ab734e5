/** The lines that `beamish tasks` prints without `--json`. */
import { addressText, durationText, nextText, statusText, tookText } from '../inspect/task-text.ts';
import type { ListedStatus, RetryReport, TaskPage, Timeline } from '../inspect/tasks.ts';
import type { Io } from './command.ts';
import { boldTable, columns, printable } from './output.ts';

/** One long text must not make all lines of a table long. Keys stay whole, because people copy them. */
const NAME_CHARACTERS = 40;
const TEXT_CHARACTERS = 100;
const NAMED_FAILURES = 20;

const short = (text = '', characters = TEXT_CHARACTERS): string =>
  printable(text.length <= characters ? text : `${text.slice(0, characters - 1).toWellFormed()}…`);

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
    printable(addressText(row)),
    short(row.task, NAME_CHARACTERS),
    statusText(row),
    short(row.step, NAME_CHARACTERS),
    row.attempts || '',
    nextText(row, nowMs),
    short(row.error),
  ]);
  return [
    ...tableOf(io, ['key', 'task', 'status', 'step', 'attempts', 'next', 'last error'], rows),
    ...(next === undefined ? [] : ['', `There are more tasks. To list them, add --after=${next}`]),
  ];
}

export function timelineLines(io: Io, timeline: Timeline): string[] {
  const { task, startedAt, stoppedAt, step, error, args, steps, stepCount } = timeline;
  const nowMs = Date.now();
  const moment = (ms: number): string => `${new Date(ms).toJSON()}, ${durationText(nowMs - ms)} ago`;
  const facts = Object.entries({
    key: printable(addressText(timeline)),
    task: printable(task),
    status: statusText(timeline),
    step: step && printable(step),
    next: nextText(timeline, nowMs),
    error: error && printable(error),
    started: moment(startedAt),
    stopped: stoppedAt && moment(stoppedAt),
    arguments: args !== '[]' && args && printable(args),
  }).filter((fact): fact is [string, string] => Boolean(fact[1]));
  if (steps.length === 0) return columns(facts);
  const rows = steps.map((one) => [
    one.number,
    new Date(one.startedAt).toJSON(),
    one.kind,
    short(one.step, NAME_CHARACTERS),
    one.status,
    tookText(one) || nextText(one, nowMs),
    one.attempts || '',
    short(one.status === 'done' ? one.result : one.error),
  ]);
  return [
    ...columns(facts),
    '',
    ...tableOf(
      io,
      ['#', 'started', 'kind', 'step', 'status', 'time', 'attempts', 'result or last error'],
      rows,
    ),
    ...(steps.length < stepCount
      ? ['', `These are ${steps.length} of ${stepCount} steps. To see all, add --limit ${stepCount}`]
      : []),
  ];
}

export function retryLines({ retried, unchanged, failed }: RetryReport): string[] {
  if (retried + unchanged + failed.length === 0) return ['no stuck tasks'];
  const others = unchanged > 0 ? `, and found ${unchanged} no longer stuck` : '';
  const more = failed.length - NAMED_FAILURES;
  return [
    `retried ${retried} ${retried === 1 ? 'task' : 'tasks'}${others}`,
    ...failed.slice(0, NAMED_FAILURES).map(({ task, error }) => `${printable(task)}: ${printable(error)}`),
    ...(more > 0 ? [`and ${more} more, which --json lists`] : []),
  ];
}
