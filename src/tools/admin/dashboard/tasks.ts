/** What the page can ask and change about tasks. As states, results and arguments never reach a log line. */
import {
  checkBoolean,
  checkInteger,
  checkOneOf,
  checkText,
  isPlain,
  show,
  wrongOption,
} from '../../../checks.ts';
import { sumCounts } from '../../../entity/operations/work.ts';
import type { Clock } from '../../../platform/clock.ts';
import { cut } from '../../../term/print.ts';
import { addressOf } from '../../inspect/actions.ts';
import {
  addChildren,
  addressText,
  type ClusterTasks,
  changeMany,
  findFailures,
  outcomeText,
  type RunId,
  rerunText,
  SCANNED_KEYS,
  STATUSES,
  UNFINISHED,
} from '../../inspect/tasks.ts';
import type { Action, Wish } from './actions.ts';
import { problemOf } from './lists.ts';
import type { FailureList, KeyTasks, TaskAnswer, TaskCounts, TaskList } from './messages.ts';

const PAGE_KEYS = 50;
const MAX_STEPS = 10_000;
const MAX_TIME = Number.MAX_SAFE_INTEGER;
const VERBS = {
  retry: 'retries',
  repeat: 'forces a retry of',
  confirm: 'confirms the message of',
  cancel: 'cancels',
  end: 'ends',
} as const;

/** For log lines. */
export const quoted = (text: string): string => JSON.stringify(cut(text, 200));

/** @param query - its values are texts, and an empty one means no restriction */
function failuresOf(cluster: ClusterTasks, query: Wish, limit: number) {
  const text = (name: string): string | undefined =>
    (query[name] ?? '') === '' ? undefined : checkText(name, query[name] as string, 'a text');
  const time = (name: string): number | undefined =>
    text(name) === undefined ? undefined : checkInteger(name, Number(text(name)), -MAX_TIME, MAX_TIME);
  const filter = { match: text('match'), since: time('since'), until: time('until') };
  return findFailures(cluster, text('entity'), filter, limit);
}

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
      const found = await failuresOf(cluster, Object.fromEntries(query), end);
      return {
        ...found,
        ...aboutAnswer(cluster),
        tasks: found.tasks.slice(end - PAGE_KEYS),
        next: found.total > end ? String(end) : undefined,
        entities: cluster.entities,
        scanned: SCANNED_KEYS,
        latestAt: found.tasks[0]?.stoppedAt ?? 0,
      };
    },
    'key-tasks': async (query: URLSearchParams): Promise<KeyTasks> => {
      const limit = checkInteger('limit', Number(query.get('limit')), 0, MAX_STEPS);
      const [address, cluster] = [query.get('key') ?? '', await tasks()];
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
  const entityOf = ({ entity }: Wish): string =>
    checkText('entity', entity as string, 'the name of an entity');
  const idOf = (wish: Wish): RunId => ({
    entity: entityOf(wish),
    key: wish.key === '' ? '' : checkText('key', wish.key as string, 'a key'),
    task: checkText('task', wish.task as string, 'the name of a task'),
    ...(wish.run !== undefined && {
      run: wish.run === '' ? '' : checkText('run', wish.run as string, 'the id of a run'),
    }),
  });
  const titleOf = (id: RunId): string => `the task ${quoted(id.task)} of ${quoted(addressText(id))}`;
  const changeSelected = async (command: 'rerun' | 'cancel', { runs }: Wish) => {
    if (!Array.isArray(runs) || !runs.every(isPlain))
      throw wrongOption('runs', 'an array of runs', show(runs));
    const ids = (runs as Wish[]).map(idOf);
    for (const id of ids) log(`${command}s ${titleOf(id)}`);
    return await changeMany(await tasks(), command, [ids]);
  };
  const send = async (wish: Wish, command: keyof typeof VERBS): Promise<TaskAnswer> => {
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
    'rerun-task': async (wish): Promise<TaskAnswer> => {
      const [id, isForced] = [idOf(wish), checkBoolean('force', wish.force as boolean)];
      const seen = wish.seen === undefined ? undefined : checkText('seen', wish.seen as string, 'a text');
      log(`reruns ${titleOf(id)}${isForced ? ', although steps had succeeded' : ''}`);
      const result = await (await tasks()).rerun(id, { run: id.run, isForced, seen });
      const outcome = `The task ${rerunText(result)}.`;
      if (result.outcome === 'started') return { outcome };
      log(`has not changed ${titleOf(id)}`);
      throw new Error(outcome);
    },
    'cancel-tasks': (wish) => changeSelected('cancel', wish),
    'rerun-tasks': async (wish) => {
      if (!isPlain(wish.filter)) return await changeSelected('rerun', wish);
      const cluster = await tasks();
      const { tasks: rows, failed } = await failuresOf(cluster, wish.filter as Wish, Infinity);
      if (failed.length > 0)
        throw new Error(`cannot list the tasks of ${failed[0]!.entity}: ${failed[0]!.error}`);
      log(`reruns up to ${rows.length} failed runs that match ${cut(JSON.stringify(wish.filter), 400)}`);
      return await changeMany(cluster, 'rerun', [rows.toReversed()]);
    },
    'retry-tasks': async (wish) => {
      const entity = entityOf(wish);
      log(`retries all stuck tasks of ${quoted(entity)}`);
      return await (await tasks()).retryStuck(entity, undefined);
    },
  };
}

/** Adds up what the nodes have counted, and leaves out entities without tasks. */
export const sumTasks = (counts: readonly TaskCounts[]): TaskCounts[] =>
  sumCounts(counts)
    .filter(({ entity: _, ...sum }) => Object.values(sum).some(Boolean))
    .sort((one, other) => (one.entity < other.entity ? -1 : 1));
