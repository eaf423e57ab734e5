/** What the log says about a run that ends, or should have ended. */
import { messageOf, ReplyError, StepFailedError } from '../../errors.ts';
import { labelOf, type StepRecord } from '../../storage/stored-tasks.ts';
import { isTimestamp, YEAR_MS } from '../key/warnings.ts';
import { short } from './attempt.ts';
import type { Body, BodyOwner, Problem } from './body.ts';
import { hidingOf } from './cancellation.ts';
import type { Run } from './run.ts';

/** A cleanup may take so long without a warning. */
const CLEANUP_MS = 600_000;

type Owner = BodyOwner & { readonly entity: string };

const hasFailed = ({ end }: StepRecord): boolean => end?.outcome === 'error' || end?.outcome === 'exhausted';

/** Returns a step that has failed while this one was open, as in `Promise.all`. */
const failedBeside = (run: Run, open: StepRecord): StepRecord | undefined =>
  run.steps.find((step) => hasFailed(step) && step.end!.order >= open.given);

/** @param text - continues the name of the task */
export function warnOfRun(
  { system, state, entity }: Owner,
  { head }: Run,
  topic: string,
  text: string,
): void {
  const line = `the task "${head.name}" of ${state.fullKey} ${text}`;
  system.logger.oncePerHour('process', `${topic} of ${entity} ${head.name}`, line, 'warn');
}

export function logEnd(owner: Owner, run: Run, body: Body): void {
  const { error } = body.end!;
  if (error === undefined) logDone(owner, run, body);
  else if (error instanceof ReplyError || error instanceof StepFailedError)
    logFailed(owner, run, error, body.thrownBy);
  else logCancelled(owner, run, body);
  logOpenCall(owner, run);
  logOpenChild(owner, run);
}

/** For a cancelled run that ends without the outcome of its body. */
export function logLostResult(
  { system, state, entity }: Owner,
  { head }: Run,
  { text, cause }: Problem,
): void {
  const line = `the task "${head.name}" of ${state.fullKey} counts as cancelled, although its body has run to its end: ${text}: ${short(messageOf(cause))}`;
  system.logger.oncePerMinute('process', `lost results of ${entity} ${head.name}`, line, cause);
}

/** For a commit point. Warns if the run has outlasted a hidden cancellation, or returns when that is due. */
export function watchCancellation(owner: Owner, run: Run, { cancelled }: Body): number | undefined {
  const { hiddenAt } = cancelled;
  if (hiddenAt === undefined) return undefined;
  const dueMs = hiddenAt.end!.atMs + CLEANUP_MS;
  if (dueMs > owner.state.nowMs) return dueMs;
  const [open] = run.open;
  const what = open === undefined ? 'goes on' : `waits at "${labelOf(run.steps[open]!)}"`;
  warnOfRun(owner, run, 'hidden cancellations', `${what} ${hidingOf(hiddenAt)}`);
  return undefined;
}

/** For each new step. */
export function logTimestamp(owner: Owner, run: Run, step: StepRecord): void {
  const { kind, beganMs, dueMs = Infinity } = step;
  const ms = dueMs - beganMs;
  if (!isTimestamp(ms, beganMs)) return;
  const text = `waits ${Math.round(ms / YEAR_MS)} years at "${labelOf(step)}": ${kind}() takes a duration, and ${ms} is the time ${new Date(ms).toISOString()}. Cancel this run. Then subtract the current time in an update(), and pass its result`;
  warnOfRun(owner, run, 'timestamps', text);
}

function logDone(owner: Owner, run: Run, { cancelled: { hiddenAt }, unawaited }: Body): void {
  if (unawaited !== undefined) {
    const text = `is done, but has never waited for "${labelOf(unawaited)}". Write await ${unawaited.kind}(…), or call it only where it is needed`;
    warnOfRun(owner, run, 'unawaited waits', text);
  }
  if (hiddenAt !== undefined) warnOfRun(owner, run, 'hidden cancellations', `is done ${hidingOf(hiddenAt)}`);
  // Nothing tells the loser of a race from the step of an async function that nobody awaits.
  const step = run.openSteps().find(({ kind }) => kind === 'step');
  if (step === undefined || failedBeside(run, step) !== undefined) return;
  const text = `is done, and has aborted its step "${labelOf(step)}". Unless that has lost a race, await it: write await Promise.all(items.map(…)) instead of forEach(async …)`;
  warnOfRun(owner, run, 'open steps', text);
}

/** Nothing tells whether a step is in a `finally`. But after an error, it may well compensate. */
function logCancelled(owner: Owner, run: Run, { cancelled: { hiddenAt }, thrownBy }: Body): void {
  const ended = `has ended by cancel()${thrownBy === undefined ? '' : ` at "${thrownBy}"`}`;
  const isBefore = (step: StepRecord): boolean => hasFailed(step) && step.end!.order < hiddenAt!.given;
  const failed =
    hiddenAt?.kind === 'step' || hiddenAt?.kind === 'call' ? run.steps.findLast(isBefore) : undefined;
  if (failed === undefined) {
    owner.system.logger.info('process', `the task "${run.head.name}" of ${owner.state.fullKey} ${ended}`);
    return;
  }
  const text = `${ended}, after an error of "${labelOf(failed)}". If that step compensates, this is not done: catch the TaskCancelledError there, and repeat the step`;
  warnOfRun(owner, run, 'cancelled compensations', text);
}

/** A child is cancelled, but the change of a plain method stays. */
function logOpenCall(owner: Owner, run: Run): void {
  const { system, state, entity } = owner;
  const step = run.openSteps().find(({ sinceMs, awaits }) => sinceMs !== undefined && !awaits);
  if (step === undefined) return;
  const line = `the task "${run.head.name}" of ${state.fullKey} has ended while its call "${labelOf(step)}" had no answer, and ${step.to} may have committed it. If that matters, wait for all calls, as with Promise.allSettled`;
  system.logger.oncePerMinute('process', `open calls of ${entity} ${run.head.name}`, line);
}

/**
 * A child that has lost a race is meant to be cancelled. Then no sibling has failed, or a later one has won.
 */
function logOpenChild(owner: Owner, run: Run): void {
  const child = run.openSteps().find(({ awaits }) => awaits);
  const failed = child && failedBeside(run, child);
  if (child === undefined || failed === undefined) return;
  const { order } = failed.end!;
  const hasWon = ({ given, end }: StepRecord): boolean =>
    given <= order && end?.outcome === 'value' && end.order > order;
  if (run.steps.some(hasWon)) return;
  const text = `has ended after an error of "${labelOf(failed)}", and cancels its child "${labelOf(child)}" in ${child.to}, which may be half done. Unless that is meant, let all children end, as with Promise.allSettled`;
  warnOfRun(owner, run, 'cancelled children', text);
}

function logFailed(
  owner: Owner,
  run: Run,
  error: ReplyError | StepFailedError,
  step: string | undefined,
): void {
  const { system, state } = owner;
  const after = step === undefined ? '' : ` after an error of "${step}"`;
  const code = error.code === 'ReplyError' ? '' : ` (code ${messageOf(error.code)})`;
  const line = `the task "${run.head.name}" of ${state.fullKey} has failed${after}: ${short(messageOf(error))}${code}`;
  // A caller gets the error, which may be an everyday refusal.
  if (run.head.caller === undefined) system.logger.warn('process', line, error);
  else system.logger.oncePerMinute('process', `refusals of ${owner.entity} ${run.head.name}`, line, error);
}
