/** `beamish tasks`: reads its command line. `entity/operations/cluster-tasks.ts` asks the cluster. */

import { clock } from '../../core/platform/node/clock.ts';
import { tidy } from '../../core/settings.ts';
import { BulkAction, type BulkCommand } from '../inspect/bulk.ts';
import { Inspector, isUndefined } from '../inspect/index.ts';
import {
  addChildren,
  addressText,
  ClusterTasks,
  cursorOf,
  findFailures,
  hasEnded,
  type ListedStatus,
  outcomeText,
  type RunFilter,
  rerunText,
  rerunWarning,
  runsOf,
  SCANNED_KEYS,
  STATUSES,
  type TaskId,
  type TaskPage,
  UNFINISHED,
} from '../inspect/tasks.ts';
import { CLIENT_FLAGS, NODE_NAME, withClient } from './client.ts';
import type { Command, Flag, Input, Io, Terminal } from './command.ts';
import { messageOf, UsageError } from './errors.ts';
import { localNode } from './identify.ts';
import { print, printable, printableKey } from './output.ts';
import { bulkLines, failureLines, listLines, timelineLines } from './tasks-view.ts';

const DEFAULT_LIMIT = 50;
const LIMIT_RANGE = { min: 1, max: 100_000 } as const;
const PROGRESS_MS = 1_000;
/** A run that `--all` leaves unchanged for one of these reasons still needs attention. */
const STILL_FAILED = ['no input', 'no task', 'busy', 'needs force', 'request failed'];
const UNITS_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };

const OWN_FLAGS = {
  status: {
    type: 'string',
    value: 'S',
    multiple: true,
    help: 'list, cancel --all: only stuck, running, waiting or failed tasks; may be repeated (default: all but failed)',
  },
  limit: {
    type: 'string',
    value: 'N',
    help: `list: at most this many keys; failures: this many runs; show: this many of the latest steps and runs (default: ${DEFAULT_LIMIT})`,
  },
  after: { type: 'string', value: 'PLACE', help: 'list: go on where the previous page has ended' },
  since: {
    type: 'string',
    value: 'TIME',
    help: 'failures, rerun --all: only failures from this time on, such as 2027-01-31T08:00Z, or 30m, 12h or 2d ago',
  },
  until: { type: 'string', value: 'TIME', help: 'failures, rerun --all: only failures up to this time' },
  match: {
    type: 'string',
    value: 'TEXT',
    help: 'failures, rerun --all, cancel --all: only runs whose key, task, step, code or error contains this text',
  },
  scan: {
    type: 'string',
    value: 'N',
    help: `failures: read at most this many failed keys of each entity (default: ${SCANNED_KEYS})`,
  },
  run: { type: 'string', value: 'ID', help: 'rerun: this run from show (default: the last run)' },
  all: { type: 'boolean', help: 'retry, rerun, cancel: all stuck, failed or open runs of an ENTITY' },
  yes: {
    type: 'boolean',
    help: 'cancel --all: cancel the runs, instead of counting them; rerun: do not ask',
  },
  force: {
    type: 'boolean',
    short: 'f',
    help: 'cancel: end the run at once, so that it cannot compensate; retry, rerun: repeat what may have had its effect, or a cancelled run',
  },
  committed: { type: 'boolean', help: 'retry: the call at which the run is stuck has committed, so go on' },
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
  /** The flags with `--all`, if the action has that. */
  readonly bulkFlags?: Action['flags'];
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
  failures: {
    synopsis: '[NODE] [ENTITY] [TASK]',
    summary: 'lists the tasks whose last run has failed, the latest first',
    count: [0, 2],
    flags: ['since', 'until', 'match', 'limit', 'scan'],
    run: failures,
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
    flags: ['force', 'committed'],
    bulkFlags: ['all'],
    run: (context) => (context.input.on('all') ? changeAll(context, 'retry') : retry(context)),
  },
  rerun: {
    ...ONE_TASK,
    summary: 'starts a new run with the input of a failed one, which needs the task option keepInput',
    flags: ['run', 'force', 'yes'],
    bulkFlags: ['all', 'since', 'until', 'match'],
    run: (context) => (context.input.on('all') ? changeAll(context, 'rerun') : rerun(context)),
  },
  cancel: {
    ...ONE_TASK,
    summary: 'cancels the task. Its body goes on, so it can compensate',
    flags: ['force'],
    bulkFlags: ['all', 'yes', 'force', 'status', 'match'],
    run: (context) =>
      (context.input.on('all') ? changeAll : change)(context, context.input.on('force') ? 'end' : 'cancel'),
  },
};

export const tasks: Command = {
  name: 'tasks',
  summary: 'Lists the tasks of entities, shows their steps, and retries, reruns or cancels them.',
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
    'For an entity with the name of an action, such as failures, write list ENTITY.',
    'NODE may be any Beamish node of the cluster. The key of a singleton is its name.',
    'TASK may be left out if the key has only one task that has not ended.',
    'show gives the code and the stack of each failed run, and its input and id if the task has keepInput.',
    '',
    'In failures, "kept" means that the input is stored for a rerun:',
    '  $ beamish tasks failures --since 2d',
    '  failed                    key         task    step    code        input  error',
    '  2027-01-04T09:12:40.118Z  order/1043  fulfil  ship    BadAddress  kept   no such street',
    '  2027-01-03T17:05:02.731Z  order/1042  fulfil  charge  Declined    kept   the card was declined',
    '',
    'The list shows stuck tasks first. retry and cancel act on the current run, send or stuck alarm, and exit with 1 if they have changed nothing.',
    'retry refuses a call or send that may have committed, unless you add --committed or --force.',
    'rerun repeats all steps. A step whose outcome is unknown keeps its idempotency key, unless later work may have undone it: a step, a call, or an update that has sent a message, started a run or set an alarm.',
    'A cancelled run needs --force for a rerun. So does a step that could have its effect twice, in that run or in another run of the same task and key.',
    'On a terminal, rerun asks first if it needs --force, cancels an open run, or other runs have had effects. It is refused if the runs change meanwhile.',
    '',
    '--all prints the outcome of each run:',
    '  finished       the run is done, or has ended after its cancellation',
    '  failed         the run has failed, or a step of its cleanup has',
    '  stuck again    the run needs another retry',
    '  skipped        nothing was changed, for example because an effect could happen twice. Check the run, and change it by itself',
    '  still at work  the run has not ended after 2 seconds',
    '  unknown        a node has not answered',
    '--all never forces a retry or a rerun, and reruns no cancelled run. It exits with 1 if it has left out other work that needs attention.',
    'cancel ENTITY --all only counts the runs until you add --yes. It leaves sends and alarms alone, and queued runs begin.',
    '',
    "With overlap: 'replace', cancel without --force also drops the run that waits.",
    'A task is stuck if a step has used up its attempts, or if its body has thrown. The column attempts counts those that have failed.',
    'The step "room in trip > book" is in the scope book, which is in the scope trip. show lists each open scope with its timeout.',
    "A parent shows no status of a child that is queued, has the key and task of a sibling, or is not among the first 100. To see that status, show the child's key.",
    'A step or alarm that keeps ending its OS process is stuck too. An alarm is the TASK alarm:NAME; cancel skips this time of it.',
    'Failed sends are the TASK outbox:ENTITY/KEY; retry sends the first one again, and cancel drops it. outbox:* stands for all other receivers, but its count and its retry can include the listed ones.',
    'Failed sends from SQL are the TASK inbox:sql of their receiver; retry repeats the first one, after a refusal under a new idempotency key, and cancel drops it.',
    'Receipts that a key has held for over an hour are the TASK receipts:SENDER; cancel --force releases them. Do that only if the sender is gone for good, because its messages could then commit twice:',
    '  $ beamish tasks cancel account/ada receipts:order/42 --force',
    '  task receipts:order/42 of account/ada was released',
  ],
  async run(input, io) {
    const args = [...input.positionals];
    const given = Object.hasOwn(ACTIONS, args[0] ?? '') ? args.shift() : undefined;
    const named = NODE_NAME.test(args[0] ?? '') ? args.shift() : undefined;
    const action = checked(given ?? (args[0]?.includes('/') ? 'show' : 'list'), args, input);
    const isChange = given === 'retry' || given === 'rerun' || given === 'cancel';
    const peer = named ?? (await localNode(input, io, isChange));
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
  if (args.length < fewest || args.length > most || (fewest === 0 && hasKey))
    throw new UsageError(
      `tasks: usage: beamish tasks ${name} ${action.synopsis} [flags]; the actions are ${Object.keys(ACTIONS).join(', ')}`,
    );
  const { flags, bulkFlags = flags } = action;
  const [allowed, others] = input.on('all') ? [bulkFlags, flags] : [flags, bulkFlags];
  for (const flag of Object.keys(OWN_FLAGS) as (keyof typeof OWN_FLAGS)[]) {
    const isGiven = input.on(flag) || input.text(flag) !== undefined || input.texts(flag).length > 0;
    const when = others.includes(flag) ? ` ${input.on('all') ? 'with' : 'without'} --all` : '';
    if (isGiven && !allowed.includes(flag))
      throw new UsageError(`tasks: ${name} has no flag --${flag}${when}`);
  }
  if (input.on('all') && hasKey)
    throw new UsageError(`tasks: --all needs an ENTITY without a KEY: beamish tasks ${name} order --all`);
  if (name === 'cancel' && statusesOf(input).includes('failed'))
    throw new UsageError('tasks: a failed run has ended, so cancel has no --status failed');
  filterOf(input, undefined);
  scanOf(input);
  limitOf(input);
  statusesOf(input);
  afterOf(input);
  return action;
}

const limitOf = (input: Input): number => input.integer('limit', LIMIT_RANGE) ?? DEFAULT_LIMIT;

const scanOf = (input: Input): number | undefined => input.integer('scan', { min: 1, max: 10_000_000 });

function filterOf(input: Input, task: string | undefined): RunFilter {
  const timeOf = (flag: string): number | undefined => {
    const text = input.text(flag);
    if (text === undefined) return undefined;
    const [, count, unit = ''] = /^(\d+)([smhd])$/.exec(text) ?? [];
    // `Date.parse` alone would also accept `2`.
    const ms = /^\d{4}-\d\d-\d\d/.test(text)
      ? Date.parse(text)
      : Date.now() - Number(count) * UNITS_MS[unit]!;
    if (!Number.isNaN(ms)) return ms;
    throw new UsageError(
      `tasks: --${flag} needs a time such as 2027-01-31T08:00Z, or an age such as 30m, 12h or 2d, got ${JSON.stringify(text)}`,
    );
  };
  return { task, since: timeOf('since'), until: timeOf('until'), match: input.text('match') };
}

function statusesOf(input: Input): readonly ListedStatus[] {
  const given = input.texts('status').flatMap((text) => tidy(text.split(',')));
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
  await addChildren(cluster, page.tasks);
  const heldBack = statuses.includes('waiting') ? await cluster.heldBack(entity) : [];
  print(input, io, { ...shownPage(page), ...(heldBack.length > 0 && { heldBack }) }, () => [
    ...listLines(io, page, statuses),
    ...heldBack.map(
      (one) =>
        `${one.sends} sends from SQL to ${printable(one.entity)} are held back until their jobs can get slots`,
    ),
  ]);
  checkRead(page);
}

const shownPage = (page: Pick<TaskPage, 'failed'>): object => ({
  ...page,
  failed: page.failed.map(({ entity, error }) => ({ entity, error })),
});

function checkRead({ failed }: Pick<TaskPage, 'failed'>): void {
  if (failed.length === 0) return;
  const lines = failed.map(({ entity, error }) => `cannot list the tasks of ${entity}: ${error}`);
  const isLate = failed.some((one) => one.isLate);
  throw new Error(`${lines.join('; ')}${isLate ? '. To wait longer, add --timeout' : ''}`);
}

async function failures({ input, io, cluster, args: [entity, task] }: Context): Promise<void> {
  const found = await findFailures(cluster, entity, filterOf(input, task), limitOf(input), scanOf(input));
  print(input, io, shownPage(found), () => failureLines(io, found));
  for (const name of found.cutOff)
    io.err(
      `beamish: the list is cut off: only the first ${scanOf(input) ?? SCANNED_KEYS} failed keys of ${name} were read, so even the latest failures may be missing. To read more, raise --scan`,
    );
  checkRead(found);
}

async function show({ input, io, cluster, args: [address = '', task] }: Context): Promise<void> {
  const timelines = await cluster.timelines(address, task, limitOf(input));
  await addChildren(cluster, timelines);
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
    const found = all.find(
      (one) => one.task === name || (one.kind === 'other sends' && name.startsWith('outbox:')),
    );
    return found ? { ...found, task: name } : (await cluster.timelines(address, name, 0))[0]!;
  }
  const own = all.filter(({ kind }) => kind !== 'other sends' && kind !== 'receipts');
  const unfinished = own.filter((one) => !hasEnded(one));
  // A cancel that comes too late for its task must not drop a send, or skip an alarm.
  const choices = command !== 'retry' && (unfinished[0]?.kind ?? 'run') !== 'run' ? own : unfinished;
  if (choices.length > 1)
    throw new UsageError(
      `tasks: ${address} has several tasks. Name one of them: ${choices.map(({ task }) => task).join(', ')}`,
    );
  if (own.length === 0 && all[0]!.kind === 'receipts')
    throw new UsageError(`tasks: ${address} has no task. To release receipts, name them: ${all[0]!.task}`);
  return choices[0] ?? own[0] ?? all[0]!;
}

function retry(context: Context): Promise<void> {
  const {
    input,
    cluster,
    args: [address = ''],
  } = context;
  if (cluster.hasKeys(address))
    throw new UsageError(
      `tasks: to retry all stuck tasks of ${address}, add --all. Or name a key: ${address}/42`,
    );
  if (!input.on('committed')) return change(context, input.on('force') ? 'repeat' : 'retry');
  if (input.on('force'))
    throw new UsageError('tasks: --force repeats a call, and --committed goes on after it. Give only one');
  return change(context, 'confirm');
}

async function change(context: Context, command: Parameters<ClusterTasks['command']>[1]): Promise<void> {
  const { input, io, cluster, args } = context;
  const [address = '', name] = args;
  const { entity, key, task, queued } = await chosen(cluster, address, name, command);
  const result = await cluster.command({ entity, key, task }, command);
  const line = `task ${printable(task)} of ${printableKey(addressText({ entity, key }))} ${outcomeText(command, result)}`;
  const mayForce =
    command === 'cancel' && result.status !== 'idle' && !hasEnded(result) && result.kind === 'run';
  if (!result.isApplied) throw new Error(`${line}${mayForce ? '. To end it now, add --force' : ''}`);
  const hasNext = queued && (command === 'cancel' || command === 'end') && result.kind === 'run';
  const next = `Look again before the next cancel, which may hit a run that was queued${command === 'cancel' ? ". With overlap: 'replace', that run is dropped already" : ''}`;
  print(input, io, { entity, key, task, status: result.status }, () => (hasNext ? [line, next] : [line]));
}

async function rerun({ input, io, cluster, args: [address = '', name] }: Context): Promise<void> {
  if (cluster.hasKeys(address))
    throw new UsageError(
      `tasks: to rerun all failed runs of ${address}, add --all. Or name a key: ${address}/42`,
    );
  const run = input.text('run');
  const all = await cluster.timelines(address, name, run === undefined ? 0 : LIMIT_RANGE.max);
  const choices = all.filter(({ status, endedRuns }) =>
    run === undefined ? status === 'failed' : endedRuns?.some((one) => one.run === run),
  );
  if (choices.length > 1)
    throw new UsageError(
      `tasks: ${address} has several failed tasks. Name one of them: ${choices.map(({ task }) => task).join(', ')}`,
    );
  const { entity, key, task, run: last } = choices[0] ?? all.find(({ kind }) => kind === 'run') ?? all[0]!;
  const id = { entity, key, task, run: run ?? last };
  const title = `task ${printable(task)} of ${printableKey(addressText(id))}`;
  const terminal = input.on('yes') ? undefined : io.terminal;
  // A host that lacks the function still refuses a rerun that would repeat a step.
  const unlessLacking = (error: Error): void => {
    if (!isUndefined(error.cause)) throw error;
  };
  const plan = terminal && id.run && (await cluster.describeRerun(id, id.run).catch(unlessLacking));
  let result = plan || (await cluster.rerun(id, { run: id.run, isForced: false }));
  const isPossible = result.outcome === 'possible';
  const needsForce = !isPossible && (result.succeeded ?? result.seen) !== undefined;
  if (isPossible || (needsForce && input.on('force'))) {
    const hasRisk = needsForce || (result.others ?? result.replaces) !== undefined;
    if (terminal && hasRisk) {
      io.err(`${title}: ${printable(rerunWarning(result))}`);
      if (!(await confirms(terminal, 'Rerun it?'))) throw new Error(`${title} was not rerun`);
    }
    // The key refuses a forced rerun if `seen` is out of date.
    result = await cluster.rerun(id, { run: id.run, isForced: hasRisk, seen: result.seen });
  }
  const line = `${title} ${printable(rerunText(result))}`;
  if (result.outcome !== 'started')
    throw new Error(
      `${line}${needsForce && !input.on('force') ? '. If that does no harm, add --force' : ''}`,
    );
  print(input, io, { ...id, succeeded: result.succeeded }, () => [line]);
}

function confirms(terminal: Terminal, question: string): Promise<boolean> {
  terminal.write(`${question} [y/N] `);
  return new Promise((resolve) => {
    const stop = terminal.listen(
      ({ name, ctrl }) => {
        const isYes = name === 'y' && !ctrl;
        stop();
        terminal.write(isYes ? 'y\n' : 'n\n');
        resolve(isYes);
      },
      () => {},
    );
  });
}

/** Returns a function that prints a line to stderr, at most once a second. */
function progressOf(io: Io): (line: string) => void {
  let shownMs = performance.now();
  return (line) => {
    if (performance.now() - shownMs < PROGRESS_MS) return;
    shownMs = performance.now();
    io.err(line);
  };
}

async function changeAll({ input, io, cluster, args }: Context, command: BulkCommand): Promise<void> {
  const [entity = '', task] = args;
  const statuses = command === 'rerun' ? (['failed'] as const) : statusesOf(input);
  const pages =
    command === 'retry'
      ? cluster.stuck(entity, task)
      : runsOf(cluster, entity, statuses, filterOf(input, task));
  const action = new BulkAction(command, clock);
  const isCancel = command === 'cancel' || command === 'end';
  // Held-back sends are counted first, because their jobs begin in the slots of the cancelled runs.
  for (const { sends } of isCancel && statuses.includes('waiting') ? await cluster.heldBack(entity) : [])
    action.uncovered.push(
      `The command does not cover ${sends} held-back sends from SQL, whose jobs run as slots become free. To stop those, delete their rows from the table entity_sends, and repeat the command`,
    );
  if (isCancel && !input.on('yes')) {
    let count = 0;
    for await (const rows of pages) count += rows.length;
    const text = `nothing was changed. To cancel the matching runs of ${entity} (${count} now), add --yes`;
    throw new Error([text, ...action.uncovered].join('. '));
  }
  const progress = progressOf(io);
  await action.change(cluster, pages, () =>
    progress(`${action.counts.changed} changed, ${action.counts.failed} failed`),
  );
  await action.settle(cluster);
  const report = action.toJSON();
  print(input, io, report, () => bulkLines(io, report));
  const left = report.runs.filter(({ reason }) => STILL_FAILED.includes(reason!)).length;
  const problems = [...(left > 0 ? [`${left} of the runs still need attention`] : []), ...report.uncovered];
  if (problems.length > 0) throw new Error(problems.join('. '));
}
