/** What the page can ask and change about tasks. As states, results and arguments never reach a log line. */
import { checkBoolean, checkInteger, checkOneOf, checkText } from '../../../checks.ts';
import {
  type ClusterTasks,
  STATUSES,
  type TaskCommand,
  UNFINISHED,
} from '../../../entity/operations/cluster-tasks.ts';
import { addressText, outcomeText } from '../../../entity/operations/task-text.ts';
import type { Clock } from '../../../platform/clock.ts';
import { cut } from '../../../term/print.ts';
import { addressOf } from '../../inspect/actions.ts';
import type { Action, Wish } from './actions.ts';
import { problemOf } from './lists.ts';
import type { KeyTasks, TaskAnswer, TaskCounts, TaskList } from './messages.ts';

const PAGE_KEYS = 50;
const MAX_STEPS = 10_000;
const VERBS = { retry: 'retries', cancel: 'cancels', end: 'ends' } as const;

/** For log lines. */
const quoted = (text: string): string => JSON.stringify(cut(text, 200));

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
      return { ...page, entities: cluster.entities, ...aboutAnswer(cluster) };
    },
    'key-tasks': async (query: URLSearchParams): Promise<KeyTasks> => {
      const limit = checkInteger('limit', Number(query.get('limit')), 0, MAX_STEPS);
      const [address, cluster] = [query.get('key') ?? '', await tasks()];
      const canHave = cluster.entities.includes(addressOf(address).entity);
      return { tasks: canHave ? await cluster.allTimelines(address, limit) : [], ...aboutAnswer(cluster) };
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
  const send = async (wish: Wish, command: TaskCommand): Promise<TaskAnswer> => {
    const id = {
      entity: entityOf(wish),
      key: wish.key === '' ? '' : checkText('key', wish.key as string, 'a key'),
      task: checkText('task', wish.task as string, 'the name of a task'),
    };
    const run =
      wish.run === undefined || wish.run === ''
        ? wish.run
        : checkText('run', wish.run as string, 'the id of a run');
    const title = `the task ${quoted(id.task)} of ${quoted(addressText(id))}`;
    log(`${VERBS[command]} ${title}`);
    const result = await (await tasks()).command(id, command, run);
    const outcome = `The task ${outcomeText(id.task, command, result)}.`;
    if (result.isApplied) return { outcome };
    log(`has not changed ${title}`);
    throw new Error(outcome);
  };
  return {
    'retry-task': (wish) => send(wish, 'retry'),
    'cancel-task': (wish) => send(wish, checkBoolean('force', wish.force as boolean) ? 'end' : 'cancel'),
    'retry-tasks': async (wish) => {
      const entity = entityOf(wish);
      log(`retries all stuck tasks of ${quoted(entity)}`);
      return await (await tasks()).retryStuck(entity, undefined);
    },
  };
}

/** Adds up what the nodes have counted, and leaves out entities without tasks. */
export function sumTasks(counts: readonly TaskCounts[]): TaskCounts[] {
  const sums = new Map<string, TaskCounts>();
  for (const one of counts) {
    const { running = 0, waiting = 0, stuck = 0 } = sums.get(one.entity) ?? {};
    if (one.running + one.waiting + one.stuck === 0) continue;
    sums.set(one.entity, {
      entity: one.entity,
      running: running + one.running,
      waiting: waiting + one.waiting,
      stuck: stuck + one.stuck,
    });
  }
  return [...sums.values()].sort((one, other) => (one.entity < other.entity ? -1 : 1));
}
