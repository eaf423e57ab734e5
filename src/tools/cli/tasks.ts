/** `beamish tasks`: reads its command line. `entity/operations/cluster-tasks.ts` asks the cluster. */

import {
  ClusterTasks,
  cursorOf,
  type ListedStatus,
  STATUSES,
  type TaskId,
  UNFINISHED,
} from '../../entity/operations/cluster-tasks.ts';
import { addressText, hasEnded, isOtherSends, outcomeText } from '../../entity/operations/task-text.ts';
import { Inspector } from '../inspect/index.ts';
import { CLIENT_FLAGS, withClient } from './client.ts';
import type { Command, Flag, Input, Io } from './command.ts';
import { messageOf, UsageError } from './errors.ts';
import { localNode } from './identify.ts';
import { print, printable } from './output.ts';
import { listLines, retryLines, timelineLines } from './tasks-view.ts';

const DEFAULT_LIMIT = 50;
const LIMIT_RANGE = { min: 1, max: 100_000 } as const;
const PROGRESS_MS = 1_000;
/** A key may contain an @ too, but it has a / before it. */
const NODE_NAME = /^[^@/]+@/;

const OWN_FLAGS = {
  status: {
    type: 'string',
    value: 'S',
    multiple: true,
    help: 'list: only stuck, running, waiting or failed tasks; may be repeated (default: all but failed)',
  },
  limit: {
    type: 'string',
    value: 'N',
    help: `list: at most this many keys; show: this many of the latest steps and runs (default: ${DEFAULT_LIMIT})`,
  },
  after: { type: 'string', value: 'PLACE', help: 'list: go on where the previous page has ended' },
  all: { type: 'boolean', help: 'retry: all stuck tasks of an ENTITY' },
  force: { type: 'boolean', short: 'f', help: 'cancel: end the run at once, so that it cannot compensate' },
} as const satisfies Record<string, Flag>;

interface Context {
  readonly input: Input;
  readonly io: Io;
  readonly cluster: ClusterTasks;
  /** The arguments after the node. */
  readonly args: readonly string[];
}

interface Action {
  readonly synopsis: string;
  readonly summary: string;
  /** The fewest and the most arguments after the node. */
  readonly count: readonly [number, number];
  readonly flags: readonly (keyof typeof OWN_FLAGS)[];
  run(context: Context): Promise<void>;
}

const ONE_TASK = { synopsis: '[NODE] ENTITY/KEY [TASK]', count: [1, 2] } as const;

const ACTIONS: Readonly<Record<string, Action>> = {
  list: {
    synopsis: '[NODE] [ENTITY]',
    summary: 'lists tasks, the stuck ones first',
    count: [0, 1],
    flags: ['status', 'limit', 'after'],
    run: list,
  },
  show: {
    ...ONE_TASK,
    summary: 'prints the steps with their results, and the last ended runs',
    flags: ['limit'],
    run: show,
  },
  retry: {
    ...ONE_TASK,
    summary: 'continues a stuck task, starts the next attempt of a step now, or asks its limiter again',
    flags: ['all'],
    run: (context) => (context.input.on('all') ? retryAll(context) : change(context, 'retry')),
  },
  cancel: {
    ...ONE_TASK,
    summary: 'cancels the task. Its body goes on, so it can compensate',
    flags: ['force'],
    run: (context) => change(context, context.input.on('force') ? 'end' : 'cancel'),
  },
};

export const tasks: Command = {
  name: 'tasks',
  summary: 'Lists the tasks of entities, shows their steps, and retries or cancels them.',
  synopsis: '[ACTION] [NODE] […]',
  words: Object.keys(ACTIONS),
  minArguments: 0,
  maxArguments: 4,
  flags: { ...OWN_FLAGS, ...CLIENT_FLAGS },
  notes: [
    ...Object.entries(ACTIONS).map(
      ([name, { synopsis, summary }]) => `  ${`${name} ${synopsis}`.padEnd(33)}${summary}`,
    ),
    '',
    'Without ACTION, the command lists, or shows an ENTITY/KEY. Both read the storage, and start no key.',
    'NODE may be any Beamish node of the cluster. The key of a singleton is its name.',
    'TASK may be left out if the key has only one task that has not ended.',
    'The list shows stuck tasks first. retry and cancel act on the current run, send or stuck alarm, and exit with 1 if they have changed nothing.',
    "With overlap: 'replace', cancel without --force also drops the run that waits.",
    'A task is stuck if a step has used up its attempts, or if its body has thrown. The column attempts counts those that have failed.',
    'The step "room in trip > book" is in the scope book, which is in the scope trip. show lists each open scope with its timeout.',
    'A step or alarm that keeps ending its OS process is stuck too. An alarm is the TASK alarm:NAME; cancel skips this time of it.',
    'Failed sends are the TASK outbox:ENTITY/KEY; retry sends the first one again, and cancel drops it. outbox:* stands for all other receivers, but its count and its retry can include the listed ones.',
  ],
  async run(input, io) {
    const args = [...input.positionals];
    const given = Object.hasOwn(ACTIONS, args[0] ?? '') ? args.shift() : undefined;
    const named = NODE_NAME.test(args[0] ?? '') ? args.shift() : undefined;
    const action = checked(given ?? (args[0]?.includes('/') ? 'show' : 'list'), args, input);
    const peer = named ?? (await localNode(input));
    await withClient(input, peer, async ({ node, timeoutMs }) => {
      const inspector = new Inspector(node, timeoutMs);
      await inspector.summary(peer);
      if (inspector.isErlang(peer))
        throw new Error(`${peer} is an Erlang node, which has no tasks. Give the name of a Beamish node`);
      const cluster = await ClusterTasks.at(inspector, peer);
      for (const silent of cluster.silent) io.err(`beamish: ${silent.node}: ${silent.error}`);
      await action.run({ input, io, cluster, args });
    });
  },
};

function checked(name: string, args: readonly string[], input: Input): Action {
  const action = ACTIONS[name]!;
  const [fewest, most] = action.count;
  const hasKey = args[0]?.includes('/');
  if (args.length < fewest || args.length > most || (name === 'list' && hasKey))
    throw new UsageError(
      `tasks: usage: beamish tasks ${name} ${action.synopsis} [flags]; the actions are ${Object.keys(ACTIONS).join(', ')}`,
    );
  for (const flag of Object.keys(OWN_FLAGS) as (keyof typeof OWN_FLAGS)[])
    if (
      (input.on(flag) || input.text(flag) !== undefined || input.texts(flag).length > 0) &&
      !action.flags.includes(flag)
    )
      throw new UsageError(`tasks: ${name} has no flag --${flag}`);
  if (input.on('all') && hasKey)
    throw new UsageError('tasks: --all needs an ENTITY without a KEY: beamish tasks retry order --all');
  limitOf(input);
  statusesOf(input);
  afterOf(input);
  return action;
}

const limitOf = (input: Input): number => input.integer('limit', LIMIT_RANGE) ?? DEFAULT_LIMIT;

function statusesOf(input: Input): readonly ListedStatus[] {
  const given = input.texts('status').flatMap((text) => text.split(','));
  const wrong = given.find((text) => !STATUSES.includes(text as ListedStatus));
  if (wrong !== undefined)
    throw new UsageError(`tasks: --status needs one of ${STATUSES.join(', ')}, got ${JSON.stringify(wrong)}`);
  return given.length === 0 ? UNFINISHED : STATUSES.filter((status) => given.includes(status));
}

function afterOf(input: Input): string | undefined {
  const after = input.text('after');
  try {
    if (after !== undefined) cursorOf(after);
    return after;
  } catch (error) {
    throw new UsageError(`tasks: --${messageOf(error)}`);
  }
}

async function list({ input, io, cluster, args: [entity] }: Context): Promise<void> {
  const statuses = statusesOf(input);
  const page = await cluster.list({ entity, statuses, after: afterOf(input), limit: limitOf(input) });
  print(input, io, page, () => listLines(io, page, statuses));
  if (page.failed.length === 0) return;
  const lines = page.failed.map(({ entity, error }) => `cannot list the tasks of ${entity}: ${error}`);
  const isLate = page.failed.some(({ error }) => error.includes('has not answered'));
  throw new Error(`${lines.join('; ')}${isLate ? '. To wait longer, add --timeout' : ''}`);
}

async function show({ input, io, cluster, args: [address = '', task] }: Context): Promise<void> {
  const timelines = await cluster.timelines(address, task, limitOf(input));
  print(input, io, timelines, () => timelines.flatMap((one) => ['', ...timelineLines(io, one)]).slice(1));
}

async function chosen(
  cluster: ClusterTasks,
  address: string,
  name: string | undefined,
  command: string,
): Promise<TaskId & { readonly queued?: number | undefined }> {
  const all = await cluster.timelines(address, undefined, 0);
  if (name !== undefined) {
    // `outbox:*` may stand for this receiver.
    const found = all.find((one) => one.task === name || (isOtherSends(one) && name.startsWith('outbox:')));
    return found ? { ...found, task: name } : (await cluster.timelines(address, name, 0))[0]!;
  }
  const own = all.filter((one) => !isOtherSends(one));
  const unfinished = own.filter((one) => !hasEnded(one));
  // A cancel that comes too late for its task must not drop a send, or skip an alarm.
  const choices =
    command !== 'retry' && (unfinished[0]?.isOutbox || unfinished[0]?.isAlarm) ? own : unfinished;
  if (choices.length > 1)
    throw new UsageError(
      `tasks: ${address} has several tasks. Name one of them: ${choices.map(({ task }) => task).join(', ')}`,
    );
  return choices[0] ?? all[0]!;
}

async function change(context: Context, command: 'retry' | 'cancel' | 'end'): Promise<void> {
  const { input, io, cluster, args } = context;
  const [address = '', name] = args;
  if (command === 'retry' && cluster.hasKeys(address))
    throw new UsageError(
      `tasks: to retry all stuck tasks of ${address}, add --all. Or name a key: ${address}/42`,
    );
  const { entity, key, task, queued } = await chosen(cluster, address, name, command);
  const result = await cluster.command({ entity, key, task }, command);
  const line = `task ${printable(task)} of ${printable(addressText({ entity, key }))} ${outcomeText(task, command, result)}`;
  const mayForce =
    command === 'cancel' &&
    result.status !== 'idle' &&
    !hasEnded(result) &&
    !result.isAlarm &&
    !result.isOutbox;
  if (!result.isApplied) throw new Error(`${line}${mayForce ? '. To end it now, add --force' : ''}`);
  const hasNext = queued && command !== 'retry' && !result.isOutbox;
  const next = `Look again before the next cancel, which may hit a run that was queued${command === 'cancel' ? ". With overlap: 'replace', that run is dropped already" : ''}`;
  print(input, io, { entity, key, task, status: result.status }, () => (hasNext ? [line, next] : [line]));
}

async function retryAll({ input, io, cluster, args: [entity = '', task] }: Context): Promise<void> {
  let shownMs = performance.now();
  const report = await cluster.retryStuck(entity, task, ({ retried, failed }) => {
    if (performance.now() - shownMs < PROGRESS_MS) return;
    shownMs = performance.now();
    io.err(`${retried} retried, ${failed.length} failed`);
  });
  print(input, io, report, retryLines);
  if (report.failed.length > 0)
    throw new Error(`${report.failed.length} of the retries failed. Run it again`);
}
