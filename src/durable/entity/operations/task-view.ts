/**
 * What a host answers about tasks, for `beamish tasks`, the dashboard and the page `/metrics`. Only `command`
 * starts a key. Times are milliseconds since 1970. All keys that come and go are `escaped`.
 */

import type { Clock } from '../../../core/platform/clock.ts';
import { atMost } from '../../../core/platform/wait.ts';
import { cut } from '../../../core/term/print.ts';
import { valueText } from '../../../core/term/value-text.ts';
import { INBOX_TASK } from '../../storage/contract/inbox.ts';
import { fullKey } from '../../storage/contract/shards.ts';
import { OTHER_SENDS, taskOfSends } from '../../storage/formats/stored-sends.ts';
import {
  argsFeedOf,
  type EndedRun,
  hasEnded,
  historyOf,
  isUnstored,
  kindOf,
  labelOf,
  type RunStatus,
  type StepEnd,
  type StepKind,
  type StepRecord,
  type StoredArgs,
  type StoredTask,
  type Succeeded,
  type Unstored,
} from '../../storage/formats/stored-tasks.ts';
import { taskIn, taskOfAlarm, whyStuck } from '../key/deaths/work.ts';
import type { Rerun, RerunOutcome, TaskCommand, TaskCommanded } from '../key/task-commands.ts';
import { effectsOfEnded } from '../tasks/recovery/repeats.ts';
import { hasAttempts, phaseOf } from '../tasks/steps/step-machine.ts';
import { commandAlarm, commandKey, commandTask } from './commands.ts';
import { escaped, unescaped } from './escapes.ts';
import type { Host } from './host.ts';
import { InboxView } from './inbox-view.ts';
import type { Counted, LatestFailures, Search } from './search/index.ts';
import { countEvents, eventsOf, feedIn, latestSteps, type Value } from './stored-value.ts';
import { type ScopeRow, type ScopeState, sumCounts, type TaskCounts, type TaskRow } from './work.ts';

export type { TaskCounts };

const ERROR_CHARACTERS = 1_000;
const VALUE_CHARACTERS = 10_000;
/** The results in one timeline share this many characters. */
const TIMELINE_CHARACTERS = 1_000_000;
/** If counting takes longer, the previous counts are the answer. */
const COUNT_MS = 1_000;
/** Counts that are older say their age. */
const FRESH_MS = 5_000;

export type ListedStatus = Exclude<RunStatus, 'done'>;

/** A step or a scope. */
export interface StepRow
  extends ScopeState,
    Pick<TaskRow, 'attempts' | 'error' | 'dueAt' | 'to' | 'awaits' | 'limiter' | 'givesUp'> {
  /** Its position in the run, from 1. */
  readonly number: number;
  readonly step: string;
  readonly kind: StepKind;
  /** The `number` of the innermost scope in which it began. */
  readonly scope?: number;
  /**
   * `stopped`: the task is stuck at another place, or the run has ended before the step. `open`: a scope that
   * has not ended.
   */
  readonly status: ListedStatus | 'done' | 'cancelled' | 'skipped' | 'timeout' | 'stopped' | 'open';
  readonly startedAt: number;
  readonly endedAt: number | undefined;
  /** The beginning of the result, in the syntax of JavaScript. */
  readonly result: string | undefined;
  /** The first frames of the last failed attempt's stack, one in each line. Absent once the step succeeds. */
  readonly stack?: string;
}

/** Its steps have no results and no errors. */
export interface RunRow
  extends Pick<TaskRow, 'startedAt' | 'step' | 'error' | 'code'>,
    Pick<Details, 'run' | 'stepCount' | 'steps'> {
  readonly status: 'done' | 'failed';
  readonly stoppedAt: number;
  /** The first frames of the error, one in each line. */
  readonly stack?: string;
  /** The beginning of the arguments that the option `keepInput` has kept, in the syntax of JavaScript. */
  readonly args?: string;
  /** Set with `args`: the steps of this run for which a rerun needs force. */
  readonly succeeded?: Succeeded;
  /** The id of the run that has repeated this one. */
  readonly rerunAs?: string;
  /** The key whose run has waited for this one. */
  readonly parent?: string;
}

/** What the view of one key adds to a row. */
export interface Details {
  /** The idempotency keys of the steps begin with it. Of a send, its id. Empty for signals and alarms. */
  readonly run: string;
  /** The beginning of the list of arguments, in the syntax of JavaScript. Undefined after the run. */
  readonly args: string | undefined;
  readonly stepCount: number;
  /** The latest steps, and all open ones. */
  readonly steps: readonly StepRow[];
  /** The run that waits for this one. */
  readonly parent?: { readonly address: string; readonly task: string };
  /** The history, the latest run first. Absent for an alarm or a send. */
  readonly endedRuns?: readonly RunRow[];
  readonly endedRunCount?: number;
}

export class TaskView {
  readonly inbox: InboxView;
  readonly #clock: Clock;
  readonly #hosted: Host['hosted'];
  readonly #search: Search;
  readonly #counting = new Map<string, Promise<void>>();
  readonly #counts = new Map<string, Counted>();

  constructor(host: Host, search: Search) {
    this.inbox = new InboxView(host);
    this.#clock = host.system.clock;
    this.#hosted = host.hosted;
    this.#search = search;
  }

  /** The entities of this node that can have tasks. */
  get entities(): string[] {
    return [...this.#hosted.values()].flatMap(({ name, hasState }) => (hasState ? name : []));
  }

  /** Returns one list of tasks for each of the first `limit` keys after `after`, in the whole cluster. */
  async list(
    entity: string,
    statuses: readonly ListedStatus[],
    after: string | undefined,
    limit: number,
  ): Promise<TaskRow[][]> {
    const query = { statuses, after: after && unescaped(after), limit };
    const stored = this.#hosted.has(entity) ? await this.#search.tasks(entity, query) : [];
    const found = await this.inbox.addTo(stored, { entity, ...query });
    return found.map(({ key, tasks }) =>
      tasks
        .filter(({ status }) => statuses.includes(status as never))
        .map((one) => rowOf(entity, escaped(key), one)),
    );
  }

  /** As that of `Search`. An entity that this node does not host has only sends, which are no failed runs. */
  async latestFailures(entity: string, limit: number): Promise<LatestFailures<TaskRow> | undefined> {
    const found = this.#hosted.has(entity) ? await this.#search.latestFailures(entity, limit) : undefined;
    return (
      found && { ...found, tasks: found.tasks.map(({ key, task }) => rowOf(entity, escaped(key), task)) }
    );
  }

  /** Returns those in the shards of this node. Entities without `state` have them too. */
  stuckAlarms(entity: string): TaskRow[] {
    return [...(this.#hosted.get(entity)?.alarms.stuckAlarms ?? [])].flatMap(([key, alarms]) =>
      alarms.map(({ name, dueMs }) => ({
        ...{
          entity,
          key: escaped(key),
          task: taskOfAlarm(name),
          status: 'stuck' as const,
          isCancelled: false,
        },
        ...{ startedAt: dueMs, stoppedAt: undefined, step: undefined, kind: undefined, attempts: 0 },
        error: whyStuck({ alarm: name }, fullKey(entity, escaped(key))).toWellFormed(),
        dueAt: undefined,
        isAlarm: true as const,
      })),
    );
  }

  /** Like `list`, for the removed keys in the shards of this node. No index has them. */
  stuckSends(entity: string, after: string | undefined, limit: number): TaskRow[][] {
    return [...(this.#hosted.get(entity)?.alarms.stuckSends ?? [])]
      .map(([key, tasks]) => ({ key: escaped(key), tasks }))
      .filter(({ key }) => after === undefined || key > after)
      .sort((one, other) => (one.key < other.key ? -1 : 1))
      .slice(0, limit)
      .map(({ key, tasks }) => tasks.map((one) => rowOf(entity, key, one)));
  }

  /** Returns the tasks of these keys that have a step which waits for its turn on this node. */
  queued(entity: string, keys: readonly string[]): [key: string, task: string][] {
    return keys.flatMap((key) => {
      const ids = this.#hosted.get(entity)?.keyProcessOf(unescaped(key))?.state.deaths.counts?.queued() ?? [];
      return ids.flatMap((id) => taskIn(id) ?? []).map((task): [string, string] => [key, task]);
    });
  }

  /** Returns the last run of each task of a key, and its history: the latest `limit` steps and runs. */
  async timelines(entity: string, key: string, limit: number): Promise<(TaskRow & Details)[]> {
    const sends: (TaskRow & Details)[] = [];
    for (const task of await this.inbox.tasksOf(entity, unescaped(key)))
      sends.push({
        ...rowOf(entity, key, task),
        ...(await detailsOf({ envelope: {} } as Value, task, limit)),
      });
    if (!this.#hosted.get(entity)?.hasState) return sends;
    return await this.#search.look(entity, unescaped(key), 'lists', async (value) => {
      const timelines: (TaskRow & Details)[] = [];
      for (const task of value?.envelope.lists?.tasks ?? [])
        timelines.push({ ...rowOf(entity, key, task), ...(await detailsOf(value!, task, limit)) });
      return [...timelines, ...sends];
    });
  }

  /** Returns undefined if this node does not own the key. */
  async command(
    entity: string,
    keyText: string,
    task: string,
    command: TaskCommand,
    run?: string,
  ): Promise<TaskCommanded | undefined> {
    const key = unescaped(keyText);
    const ofSend = task === INBOX_TASK ? await this.inbox.command(entity, key, command, run) : undefined;
    if (ofSend !== undefined) return ofSend;
    const hosted = this.#hosted.get(entity);
    if (!hosted?.owns(key)) return undefined;
    const alarm = hosted.alarms.stuckAlarms.get(key)?.find(({ name }) => taskOfAlarm(name) === task);
    if (alarm !== undefined && command === 'confirm')
      return { isApplied: false, status: 'stuck', isAlarm: true };
    if (alarm !== undefined) return await commandAlarm(hosted, key, alarm.name, command);
    if (hosted.backlog.isOn) await new Promise<void>((resolve) => hosted.backlog.afterSends(key, resolve));
    // A mistyped key must not start, because its setup may save a state.
    const tasks = await this.#search.tasksOf(entity, key);
    const named = (wanted: string) => tasks.find(({ name }) => name === wanted);
    // The head names only some of the receivers.
    const found = named(task) ?? (task.startsWith(taskOfSends('')) ? named(OTHER_SENDS) : undefined);
    if (found === undefined && run !== undefined) return { isApplied: false, status: 'idle', isLate: true };
    if (found === undefined || hasEnded(found)) return { isApplied: false, status: found?.status ?? 'idle' };
    if (!hosted.owns(key)) return undefined;
    const result = await commandTask(hosted, key, task, command, run);
    return { ...result, ...(found.isOutbox && { isOutbox: true }) };
  }

  /** Returns undefined if this node does not own the key. */
  async rerun(
    entity: string,
    keyText: string,
    task: string,
    rerun: Rerun,
  ): Promise<RerunOutcome | undefined> {
    const key = unescaped(keyText);
    const hosted = this.#hosted.get(entity);
    if (!hosted?.owns(key)) return undefined;
    if (!hosted.hasState) return { outcome: 'no task' };
    return (
      (await commandKey(hosted, key, (state) => state.rerunTask!(task, rerun))) ?? { outcome: 'no task' }
    );
  }

  /**
   * Counts the tasks, sends and stuck alarms in this node's shards. An entity whose storage fails is left
   * out.
   */
  async counts(): Promise<TaskCounts[]> {
    const { entities } = this;
    await atMost(
      this.#clock,
      COUNT_MS,
      Promise.all([this.inbox.count(), ...entities.map((entity) => this.#count(entity))]),
    );
    const unindexed = [...this.#hosted].flatMap(([entity, { alarms }]) => {
      const stuck = [...alarms.stuckAlarms.values(), ...alarms.stuckSends.values()].flat().length;
      return stuck === 0 ? [] : { entity, stuck };
    });
    const nowMs = this.#clock.nowMs();
    const indexed = Array.from(this.#counts, ([entity, { counts, countedMs = nowMs }]) => {
      const ageMs = Math.round(nowMs - countedMs);
      return { entity, ...counts, ...(ageMs > FRESH_MS && { ageMs }) };
    });
    return sumCounts([...indexed, ...unindexed, ...this.inbox.counts]);
  }

  #count(entity: string): Promise<void> {
    const counting =
      this.#counting.get(entity) ??
      this.#search
        .taskCounts(entity)
        .then(
          (counted) => void this.#counts.set(entity, counted),
          () => void this.#counts.delete(entity),
        )
        .finally(() => this.#counting.delete(entity));
    this.#counting.set(entity, counting);
    return counting;
  }
}

async function detailsOf(value: Value, task: StoredTask, limit: number): Promise<Details> {
  const { count, steps } = await latestSteps(value, task, limit);
  const characters = Math.min(VALUE_CHARACTERS, Math.ceil(TIMELINE_CHARACTERS / steps.length));
  const history = feedIn(value, historyOf(task.name));
  const endedRuns: RunRow[] = [];
  for await (const page of eventsOf(value, history, { reverse: true, limit }))
    for (const [, , run] of page) endedRuns.push(runRowOf(run as EndedRun, limit));
  let { args } = task;
  if (task.hasArgsApart)
    for await (const page of eventsOf(value, feedIn(value, argsFeedOf(task.name))))
      for (const [, , event] of page) ({ args } = event as StoredArgs);
  const parent = task.caller?.parent;
  return {
    run: task.run,
    args: hasEnded(task) ? undefined : (task.argsText ?? valueText(args, VALUE_CHARACTERS)),
    stepCount: count,
    steps: steps.map((step) => stepRowOf(task, step, characters)),
    ...(parent && { parent: { address: escaped(parent.address), task: parent.task } }),
    endedRuns,
    endedRunCount: await countEvents(value, history),
  };
}

function rowOf(entity: string, key: string, task: StoredTask): TaskRow {
  const isActive = task.status === 'running' || task.status === 'waiting';
  const step = isActive ? currentStep(task) : task.steps.find((one) => isStoppedAt(task, one));
  const scopes = step === undefined ? [] : scopesAround(task, step);
  // The error of the task would repeat the step and its attempts.
  const isOfStep = task.error === undefined || (task.isExhausted && step?.error !== undefined);
  return {
    entity,
    key,
    task: task.name,
    run: task.run,
    status: task.status,
    isCancelled: task.cancel !== undefined,
    startedAt: task.startedMs,
    stoppedAt: task.stoppedMs,
    step: step === undefined ? task.step : labelOf(step),
    kind: step && kindOf(step),
    attempts: step?.failures ?? 0,
    error: isOfStep ? step?.error : task.error,
    dueAt: isActive && !step?.asksMs ? step?.dueMs : undefined,
    ...(task.code && { code: task.code }),
    ...(task.hasInput && { hasInput: true }),
    ...(task.awaitsSlot && task.status === 'waiting' && { awaitsSlot: true }),
    ...(task.isOutbox && { isOutbox: true }),
    ...(task.queued ? { queued: task.queued } : {}),
    ...receiverOf(step ?? {}),
    ...limiterOf(step),
    ...(scopes.length > 0 && { scopes }),
  };
}

/** A run is stuck at a scope whose function has thrown. But a step with the same label comes first. */
function isStoppedAt(task: StoredTask, record: StepRecord): boolean {
  if (labelOf(record) !== task.step) return false;
  if (record.kind !== 'scope') return true;
  const isOpenStep = (one: StepRecord): boolean => one.kind !== 'scope' && one.end === undefined;
  const hasStep =
    task.usesUnstored || task.steps.some((one) => isOpenStep(one) && labelOf(one) === task.step);
  return record.end === undefined && !hasStep;
}

function scopesAround(task: StoredTask, step: StepRecord): ScopeRow[] {
  const byIndex = new Map<number | undefined, StepRecord>(task.steps.map((one) => [one.index, one]));
  const rows: ScopeRow[] = [];
  for (let scope = byIndex.get(step.scope); scope !== undefined; scope = byIndex.get(scope.scope))
    if (scope.end === undefined) rows.push({ name: labelOf(scope), ...scopeStateOf(task, scope) });
  return rows.reverse();
}

function scopeStateOf(
  { status, wakeMs = Infinity }: StoredTask,
  { dueMs, isShield, cancel }: StepRecord,
): ScopeState {
  // In a stuck run, no timeout comes before the run wakes.
  const timesOut = Number.isFinite(dueMs) && (status !== 'stuck' || dueMs! >= wakeMs);
  return {
    ...(timesOut && { timeoutAt: dueMs! }),
    ...(isShield && { isShield }),
    ...(cancel && { isCancelling: true }),
  };
}

function receiverOf({
  to,
  awaits,
  givesUp,
  end,
}: Pick<StepRecord, 'awaits' | 'givesUp' | 'end'> & { readonly to?: string | undefined }): Pick<
  TaskRow,
  'to' | 'awaits' | 'givesUp'
> {
  if (to === undefined) return {};
  return { to: escaped(to), ...(awaits && { awaits }), ...(givesUp && end === undefined && { givesUp }) };
}

const limiterOf = (step: StepRecord | undefined): Pick<TaskRow, 'limiter'> =>
  step?.asksMs !== undefined ? { limiter: escaped(step.limiter!) } : {};

/** A step says more than the sleep that it races with. */
function currentStep({ steps }: StoredTask): StepRecord | undefined {
  const rank = ({ kind, awaits, asksMs, failures = 0 }: StepRecord): number =>
    awaits || asksMs ? 2 : hasAttempts(kind) ? 3 + failures : kind === 'until' ? 1 : 0;
  return steps
    .filter(({ kind, end }) => kind !== 'scope' && end === undefined)
    .sort((one, other) => rank(other) - rank(one))[0];
}

function stepRowOf(task: StoredTask, step: StepRecord, characters: number): StepRow {
  const [kind, { index, beganMs, dueMs, failures = 0, thrown, end }] = [kindOf(step), step];
  const status = end === undefined ? openStatus(task, step) : endStatus(kind, end);
  const hasResult = status === 'done' && (hasAttempts(kind) || kind === 'update') && end!.value !== undefined;
  const stack = end?.stack ?? thrown?.stack;
  const hasOwnError = end?.outcome === 'error' && kind !== 'scope';
  const error = hasOwnError ? (end!.value as { readonly message: string }).message : step.error;
  return {
    number: index + 1,
    step: labelOf(step),
    kind,
    status,
    startedAt: beganMs,
    endedAt: end?.atMs,
    attempts: failures,
    error: error && cut(error, ERROR_CHARACTERS),
    dueAt: status === 'waiting' && !step.asksMs ? dueMs : undefined,
    result: hasResult ? resultText(step, characters) : undefined,
    ...(stack && { stack }),
    ...receiverOf(step),
    ...limiterOf(step),
    ...(step.scope !== undefined && { scope: step.scope + 1 }),
    ...(status === 'open' && scopeStateOf(task, step)),
  };
}

function resultText(step: StepRecord, characters: number): string {
  const { value } = step.end!;
  return isUnstored(step) ? `not stored: ${(value as Unstored).why}` : valueText(value, characters);
}

const PAST_STATUSES = {
  value: 'done',
  error: 'failed',
  exhausted: 'failed',
  open: 'stopped',
  cancelled: 'cancelled',
  skipped: 'skipped',
  timeout: 'timeout',
} as const;

function runRowOf(ended: EndedRun, limit: number): RunRow {
  const { run, startedMs, stoppedMs, step, error, code, stack, input, rerunAs, stepCount, past, parent } =
    ended;
  const succeeded = input && effectsOfEnded(ended);
  const steps = past.slice(-limit).map(
    ([label, kind, startedAt, endedAt, attempts, outcome, to], at, { length }): StepRow => ({
      ...{
        number: stepCount - length + at + 1,
        step: label,
        kind,
        status: PAST_STATUSES[outcome],
        startedAt,
        endedAt,
      },
      // The history also counts the attempt that has ended the step.
      attempts: Math.max(0, attempts - Number(outcome === 'value' || outcome === 'error')),
      ...{ error: undefined, dueAt: undefined, result: undefined, ...receiverOf({ to }) },
    }),
  );
  const status = error === undefined ? 'done' : 'failed';
  const times = { startedAt: startedMs, stoppedAt: stoppedMs };
  return {
    ...{ run, status, ...times, step, error, stepCount, steps },
    ...(code && { code }),
    ...(stack && { stack }),
    ...(input && { args: valueText(input.args, VALUE_CHARACTERS) }),
    ...(succeeded && { succeeded }),
    ...(rerunAs && { rerunAs }),
    ...(parent && { parent: escaped(parent) }),
  };
}

function openStatus(task: StoredTask, step: StepRecord): StepRow['status'] {
  if (step.kind === 'scope') return task.status === 'stuck' && isStoppedAt(task, step) ? 'stuck' : 'open';
  if (task.status === 'stuck') return isStoppedAt(task, step) ? 'stuck' : 'stopped';
  return phaseOf(step) === 'running' ? 'running' : 'waiting';
}

function endStatus(kind: StepKind, { outcome, value }: StepEnd): StepRow['status'] {
  if (outcome === 'value') return kind === 'until' && value === false ? 'timeout' : 'done';
  return outcome === 'error' || outcome === 'exhausted' ? 'failed' : outcome;
}
