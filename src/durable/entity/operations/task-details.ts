/**
 * Turns the stored tasks, steps and ended runs of a key into the rows that `task-view.ts` sends to the tools.
 * It changes nothing. Times are milliseconds since 1970, and addresses are `escaped`.
 */

import { cut } from '../../../core/term/print.ts';
import { valueText } from '../../../core/term/value-text.ts';
import {
  argsFeedOf,
  type EndedRun,
  hasEnded,
  historyOf,
  isUnstored,
  kindOf,
  labelOf,
  type StepEnd,
  type StepKind,
  type StepRecord,
  type StoredArgs,
  type StoredTask,
  type Succeeded,
  type Unstored,
} from '../../storage/formats/stored-tasks.ts';
import { effectsOfEnded } from '../tasks/recovery/repeats.ts';
import { hasAttempts, phaseOf } from '../tasks/steps/step-machine.ts';
import { escaped } from './escapes.ts';
import { countEvents, eventsOf, feedIn, latestSteps, type Value } from './stored-value.ts';
import type { ListedStatus, ScopeRow, ScopeState, TaskRow } from './work.ts';

const ERROR_CHARACTERS = 1_000;
const VALUE_CHARACTERS = 10_000;
/** The results in one timeline share this many characters. */
const TIMELINE_CHARACTERS = 1_000_000;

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
  /** `stopped`: the task is stuck elsewhere, or the run has ended before the step. `open`: only a scope. */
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

/** For a send from SQL, `value` has an empty envelope. */
export async function detailsOf(value: Value, task: StoredTask, limit: number): Promise<Details> {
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

/** Lists use this, so it may show no argument or result. `key` must be `escaped` already. */
export function rowOf(entity: string, key: string, task: StoredTask): TaskRow {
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

type Receiver = Pick<StepRecord, 'awaits' | 'givesUp' | 'end'> & { readonly to?: string | undefined };

function receiverOf({ to, awaits, givesUp, end }: Receiver): Pick<TaskRow, 'to' | 'awaits' | 'givesUp'> {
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
  const { index, beganMs, dueMs, failures = 0, thrown, end } = step;
  const kind = kindOf(step);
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
      number: stepCount - length + at + 1,
      step: label,
      kind,
      status: PAST_STATUSES[outcome],
      startedAt,
      endedAt,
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
