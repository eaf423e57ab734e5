/** What the page can ask and change about tasks. As states, results and arguments never reach a log line. */
import { checkBoolean, checkInteger, checkOneOf, checkText } from '../../../core/checks.ts';
import type { Clock } from '../../../core/platform/clock.ts';
import { cut } from '../../../core/term/print.ts';
import { sumCounts } from '../../../durable/entity/operations/work.ts';
import { addressOf } from '../../inspect/actions.ts';
import {
  addChildren,
  addressText,
  type ClusterTasks,
  findFailures,
  outcomeText,
  type RunId,
  rerunText,
  rerunWarning,
  SCANNED_KEYS,
  STATUSES,
  type TaskCommand,
  UNFINISHED,
} from '../../inspect/tasks.ts';
import type { Action, Wish } from './actions.ts';
import { problemOf } from './lists.ts';
import type { FailureList, KeyTasks, RerunQuestion, TaskAnswer, TaskCounts, TaskList } from './messages.ts';

const PAGE_KEYS = 50;
const MAX_STEPS = 10_000;
const MAX_TIME = Number.MAX_SAFE_INTEGER;
export const VERBS = {
  rerun: 'reruns',
  retry: 'retries',
  repeat: 'forces a retry of',
  confirm: 'confirms the message of',
  cancel: 'cancels',
  end: 'ends',
} as const;

/** For log lines. */
export const quoted = (text: string): string => JSON.stringify(cut(text, 200));

/** @param query - its values are texts, and an empty one means no restriction */
export function failureQueryOf(query: Wish) {
  const text = (name: string): string | undefined =>
    (query[name] ?? '') === '' ? undefined : checkText(name, query[name] as string, 'a text');
  const time = (name: string): number | undefined =>
    text(name) === undefined ? undefined : checkInteger(name, Number(text(name)), -MAX_TIME, MAX_TIME);
  const filter = { search: text('match'), since: time('since'), until: time('until') };
  return { entity: text('entity'), filter };
}

export const idOf = ({ entity, key, task, run }: Wish): RunId => ({
  entity: checkText('entity', entity as string, 'the name of an entity'),
  key: key === '' ? '' : checkText('key', key as string, 'a key'),
  task: checkText('task', task as string, 'the name of a task'),
  ...(run !== undefined && { run: run === '' ? '' : checkText('run', run as string, 'the id of a run') }),
});

export const titleOf = (id: RunId): string => `the task ${quoted(id.task)} of ${quoted(addressText(id))}`;

export function taskQuestions(tasks: () => Promise<ClusterTasks>, clock: Clock) {
  const aboutAnswer = ({ silent }: ClusterTasks) => ({
    atMs: clock.wallMs(),
    problem: problemOf('Tasks', silent),
  });
  return {
    tasks: async (query: URLSearchParams): Promise<TaskList> => {
      const status = query.get('status');
      const cluster = await tasks();
      const page = await cluster.list({
        entity: query.get('entity') || undefined,
        statuses: status ? [checkOneOf('status', status, STATUSES)] : UNFINISHED,
        after: query.get('after') || undefined,
        limit: PAGE_KEYS,
      });
      await addChildren(cluster, page.tasks);
      return { ...page, entities: cluster.entities, ...aboutAnswer(cluster) };
    },
    failures: async (query: URLSearchParams): Promise<FailureList> => {
      const end = checkInteger('after', Number(query.get('after')), 0, 2 ** 32) + PAGE_KEYS;
      const cluster = await tasks();
      const { entity, filter } = failureQueryOf(Object.fromEntries(query));
      const found = await findFailures(cluster, entity, filter, end);
      return {
        ...found,
        ...aboutAnswer(cluster),
        tasks: found.tasks.slice(end - PAGE_KEYS),
        next: found.total > end ? String(end) : undefined,
        entities: cluster.entities,
        scanned: SCANNED_KEYS,
        // A list that is cut off may lack the latest failure.
        latestAt:
          found.cutOff.length > 0
            ? Math.min(filter.until ?? Infinity, clock.wallMs())
            : (found.tasks[0]?.stoppedAt ?? 0),
      };
    },
    'key-tasks': async (query: URLSearchParams): Promise<KeyTasks> => {
      const limit = checkInteger('limit', Number(query.get('limit')), 0, MAX_STEPS);
      const address = query.get('key') ?? '';
      const cluster = await tasks();
      const { entity } = addressOf(address);
      await cluster.findSends(entity);
      const canHave = cluster.entities.includes(entity);
      const timelines = canHave ? await cluster.allTimelines(address, limit) : [];
      await addChildren(cluster, timelines);
      return { tasks: timelines, ...aboutAnswer(cluster) };
    },
  };
}

/** @param log - gets one line before each change, and another if a task refuses it */
export function taskActions(
  tasks: () => Promise<ClusterTasks>,
  log: (line: string) => void,
): Readonly<Record<string, Action>> {
  const send = async (wish: Wish, command: TaskCommand): Promise<TaskAnswer> => {
    const id = idOf(wish);
    const title = titleOf(id);
    log(`${VERBS[command]} ${title}`);
    const result = await (await tasks()).command(id, command, id.run);
    const outcome = `The task ${outcomeText(command, result)}.`;
    if (result.isApplied) return { outcome };
    log(`has not changed ${title}`);
    throw new Error(outcome);
  };
  return {
    'retry-task': (wish) => send(wish, 'retry'),
    'repeat-task': (wish) => send(wish, 'repeat'),
    'confirm-task': (wish) => send(wish, 'confirm'),
    'cancel-task': (wish) => send(wish, checkBoolean('force', wish.force as boolean) ? 'end' : 'cancel'),
    // This changes nothing, but it starts the key, which no question does.
    'describe-rerun': async (wish): Promise<RerunQuestion> => {
      const id = idOf(wish);
      const plan = await (await tasks()).describeRerun(id, checkText('run', id.run!, 'the id of a run'));
      if (plan.seen === undefined) throw new Error(`The task ${rerunText(plan)}.`);
      const label = plan.succeeded ? 'Rerun and repeat steps' : 'Rerun';
      return { label, warning: rerunWarning(plan), seen: plan.seen };
    },
    // Only the `seen` of a description forces a rerun, and the key refuses one that is out of date.
    'rerun-task': async (wish): Promise<TaskAnswer> => {
      const id = idOf(wish);
      const seen = wish.seen === undefined ? undefined : checkText('seen', wish.seen as string, 'a text');
      if (seen !== undefined) checkText('run', id.run!, 'the id of the described run');
      log(`reruns ${titleOf(id)}`);
      const result = await (await tasks()).rerun(id, { run: id.run, isForced: seen !== undefined, seen });
      const outcome = `The task ${rerunText(result)}.`;
      if (result.outcome !== 'started') {
        log(`has not changed ${titleOf(id)}`);
        throw new Error(outcome);
      }
      if (result.succeeded) log(`has rerun ${titleOf(id)}, although steps had succeeded`);
      return { outcome };
    },
  };
}

/** Adds up what the nodes have counted, and leaves out entities whose fresh counts are all zero. */
export const sumTasks = (counts: readonly TaskCounts[]): TaskCounts[] =>
  sumCounts(counts)
    .filter(({ entity: _, ...sum }) => Object.values(sum).some(Boolean))
    .sort((one, other) => (one.entity < other.entity ? -1 : 1));
