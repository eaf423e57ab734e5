/**
 * What the log says about a run that ends, or should have ended. Most lines point to a body that does not do
 * what its author expects, such as a swallowed cancellation or a step that the end of the run aborts. Nothing
 * here changes a run, or may throw, because most of it runs during a commit.
 *
 * `hiddenAt` is the first step that has thrown the cancellation into the body. It is undefined once the body
 * has tested that error's class or code.
 */
import { messageOf, ReplyError, StepFailedError } from '../../../../core/errors.ts';
import type { WarningCode } from '../../../../core/platform/logger.ts';
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import { short } from '../../outbox/retry.ts';
import type { Body } from '../body/body.ts';
import type { NewStep } from '../body/replay.ts';
import type { TaskOwner } from '../owner.ts';
import { hidingOf } from '../scopes/cancellation.ts';
import { isShielded } from '../scopes/scope-machine.ts';
import { awaitsChild, hasAttempts } from '../steps/step-machine.ts';
import type { Problem } from './results.ts';
import type { Run } from './run.ts';

/** A cleanup may take so long without a warning. */
const CLEANUP_MS = 600_000;

const hasFailed = ({ end }: StepRecord): boolean => end?.outcome === 'error' || end?.outcome === 'exhausted';

/** Returns a step that has failed while this one was open, as in `Promise.all`. */
const failedBeside = (run: Run, open: StepRecord): StepRecord | undefined =>
  run.steps.find((step) => hasFailed(step) && step.end!.order >= open.given);

/** Returns the last step whose error the body had got when it began this one. */
const failedBefore = (run: Run, later: StepRecord): StepRecord | undefined =>
  run.steps.findLast((step) => hasFailed(step) && step.end!.order < later.given);

/** @param text - continues the name of the task */
export function warnOfRun(
  { parts }: TaskOwner,
  { head }: Run,
  code: WarningCode,
  text: string,
  step: StepRecord,
  per?: string,
): void {
  const line = `the task "${head.name}" of ${parts.fullKey} ${text}`;
  parts.life.report(code, line, { task: head.name, step: labelOf(step), per });
}

/** Call this between the body's end and the run's. Any error not named here is a cancellation. */
export function logEnd(owner: TaskOwner, run: Run, body: Body): void {
  const { error } = body.end!;
  if (error === undefined) logDone(owner, run, body);
  else if (error instanceof ReplyError || error instanceof StepFailedError)
    logFailed(owner, run, error, body.results.thrownBy);
  else if (body.scopes !== undefined && run.cancelPhase === 'none') logEscaped(owner, run, error);
  else logCancelled(owner, run, body);
  logOpenChild(owner, run);
}

/** For a cancelled run that ends without the outcome of its body. */
export function logLostResult({ parts }: TaskOwner, { head }: Run, { text, step, cause }: Problem): void {
  const line = `the task "${head.name}" of ${parts.fullKey} counts as cancelled, although its body has run to its end: ${text}: ${short(messageOf(cause))}`;
  parts.life.report('CANCELLED_RUN_RESULT_LOST', line, { task: head.name, step, thrown: cause });
}

/**
 * Warns if a run goes on long after a cancellation that it has not recognized. If it is too early for that,
 * returns the time at which to call this again.
 */
export function watchCancellation(owner: TaskOwner, run: Run, { cancelled }: Body): number | undefined {
  const { hiddenAt } = cancelled;
  if (hiddenAt === undefined) return undefined;
  // A shield may take any time, so the ten minutes begin again at its end.
  if (run.openShields > 0) return undefined;
  const dueMs = Math.max(hiddenAt.end!.atMs, run.lastShieldEndMs) + CLEANUP_MS;
  if (dueMs > owner.parts.nowMs) return dueMs;
  const [open] = run.open;
  const what = open === undefined ? 'goes on' : `waits at "${labelOf(run.steps[open]!)}"`;
  warnOfRun(owner, run, 'CANCELLATION_SWALLOWED', `${what} ${hidingOf(hiddenAt)}`, hiddenAt);
  return undefined;
}

/** For a running step whose key's process ends. */
export function logAborted(owner: TaskOwner, run: Run, index: number): void {
  const step = run.steps[index]!;
  const why = owner.deathWatch.isLeaving()
    ? 'its node stops. Give stop() a drain time that is longer than your steps'
    : `the process of its key ends (${owner.parts.life.order})`;
  const text = `aborts its step "${labelOf(step)}", which will run again, because ${why}`;
  warnOfRun(owner, run, 'STEP_ABORTED', text, step);
}

/** Warns if the body acts on a condition that no longer holds. */
export function logStaleCondition(
  owner: TaskOwner,
  run: Run,
  stale: StepRecord | undefined,
  begun: readonly NewStep[],
): void {
  if (stale === undefined) return;
  const acts = begun.some(({ step }) => step.kind === 'update' || hasAttempts(step.kind));
  // A body that has noticed the change waits again.
  if (!acts || begun.some(({ step }) => step.kind === 'until' && step.name === stale.name)) return;
  const text = `goes on after "${labelOf(stale)}", but another task or branch has changed the state, and that condition no longer holds. If it must hold, check it again in the next update(), and wait again if it is false`;
  warnOfRun(owner, run, 'CONDITION_STALE', text, stale);
}

/** Call this only for a run that has had a wait. */
const endsWithCleanup = (run: Run): boolean =>
  isShielded(run, run.steps.findLast(({ kind }) => kind !== 'update')!);

function logDone(owner: TaskOwner, run: Run, { cancelled: { hiddenAt }, results }: Body): void {
  const [unawaited] = results.unawaited.waits;
  if (unawaited !== undefined) {
    const text = `is done, but has never waited for "${labelOf(unawaited)}". Write await ${unawaited.kind}(…), or call it only where it is needed`;
    warnOfRun(owner, run, 'STEP_NOT_AWAITED', text, unawaited, 'wait');
  }
  if (hiddenAt !== undefined && !endsWithCleanup(run))
    warnOfRun(owner, run, 'CANCELLATION_SWALLOWED', `is done ${hidingOf(hiddenAt)}`, hiddenAt);
  // An open step has lost a race, or belongs to an async function that nobody awaits. Nothing tells these
  // apart. But after an error beside it, as in a `Promise.all` that the body has caught, it is no mistake.
  const step = run.openSteps().find(({ kind }) => kind === 'step');
  if (step === undefined || failedBeside(run, step) !== undefined) return;
  const text = `is done, and has aborted its step "${labelOf(step)}". Unless that has lost a race, await it: write await Promise.all(items.map(…)) instead of forEach(async …)`;
  warnOfRun(owner, run, 'STEP_NOT_AWAITED', text, step);
}

/** For a run that nobody has cancelled, and that has ended by the cancellation of one of its scopes. */
function logEscaped({ parts }: TaskOwner, { head }: Run, error: Error): void {
  const line = `the task "${head.name}" of ${parts.fullKey} has failed, because it awaits a step outside of the scope that has cancelled this step. Begin shared steps before the scope: ${error.message}`;
  parts.life.report('TASK_FAILED', line, { task: head.name });
}

/** A cancellation is ordinary. But at a step that began after an error, it may have cut a cleanup. */
function logCancelled(
  owner: TaskOwner,
  run: Run,
  { cancelled: { hiddenAt }, results: { thrownBy } }: Body,
): void {
  const ended = `has ended by cancel()${thrownBy === undefined ? '' : ` at "${thrownBy}"`}`;
  // Only a `step` or a `call` can be a cleanup. A body with shields has said where it cleans up, and a scope
  // without a shield says that its steps may be cancelled.
  const mayCleanUp =
    hiddenAt &&
    hasAttempts(hiddenAt.kind) &&
    hiddenAt.scope === undefined &&
    !run.steps.some(({ isShield }) => isShield);
  const failed = mayCleanUp ? failedBefore(run, hiddenAt) : undefined;
  if (hiddenAt === undefined || failed === undefined) {
    owner.system.logger.info('process', `the task "${run.head.name}" of ${owner.parts.fullKey} ${ended}`);
    return;
  }
  const text = `${ended}, after an error of "${labelOf(failed)}". If that step compensates, this is not done, and Beamish will not repeat the step. Put it into scope(name, fn, { shield: true })`;
  warnOfRun(owner, run, 'COMPENSATION_CANCELLED', text, hiddenAt);
}

/** Warns if a sibling's error cancels a child. A child that has lost a race to a later winner is ordinary. */
function logOpenChild(owner: TaskOwner, run: Run): void {
  const child = run.openSteps().find(awaitsChild);
  const failed = child && failedBeside(run, child);
  if (child === undefined || failed === undefined) return;
  const { order } = failed.end!;
  // A step that was open at the error, and succeeded afterwards, shows a race, as in `Promise.any`.
  const hasWon = ({ given, end }: StepRecord): boolean =>
    given <= order && end?.outcome === 'value' && end.order > order;
  if (run.steps.some(hasWon)) return;
  const text = `has ended after an error of "${labelOf(failed)}", and cancels its child "${labelOf(child)}" in ${child.to}, which may be half done. Unless that is meant, let all children end, as with Promise.allSettled`;
  warnOfRun(owner, run, 'CHILD_CANCELLED_BY_ERROR', text, child);
}

function logFailed({ parts }: TaskOwner, run: Run, error: ReplyError | StepFailedError, step?: string): void {
  const after = step === undefined ? '' : ` after an error of "${step}"`;
  // The default code says nothing.
  const code = error.code === 'ReplyError' ? '' : ` (code ${messageOf(error.code)})`;
  const line = `the task "${run.head.name}" of ${parts.fullKey} has failed${after}: ${short(messageOf(error))}${code}`;
  // A caller gets the error, which may be an everyday refusal.
  const warning = run.head.caller === undefined ? 'TASK_FAILED' : 'TASK_FAILED_WITH_CALLER';
  parts.life.report(warning, line, { task: run.head.name, step, thrown: error });
}
