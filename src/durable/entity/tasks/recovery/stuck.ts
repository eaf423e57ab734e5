/**
 * Makes a run stuck, and lets it go on again. A stuck run has no body, no attempt and no place at a limiter.
 * It resumes for an operator's command (`commands.ts`), a cancellation, the timeout of a scope, the outcome
 * of a child, or another start of a node.
 *
 * Call these functions only for a task with an open run, and only where `../task.ts` allows changes.
 */
import { describeThrown } from '../../../../core/process/index.ts';
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import { taskIn, type Work, whyStuck as whyCrashLoop } from '../../key/deaths/work.ts';
import { short } from '../../outbox/retry.ts';
import { withdraw } from '../admission/step-permits.ts';
import { type RunningTask, workOf } from '../owner.ts';
import type { Problem } from '../run/results.ts';
import { textOfThrown } from '../run/thrown.ts';
import { deadlineOf } from '../scopes/scope-machine.ts';
import { awaitsPermit, isFailing } from '../steps/step-machine.ts';

/**
 * For `Task.markStuck` alone. Aborts the attempts of an active run, and gives up its places at limiters.
 * @param crashingWork - set if a step has ended its OS process too often
 */
export function makeStuck(task: RunningTask, problem: Problem, crashingWork?: Work): void {
  const run = task.run!;
  const { parts, deathWatch } = task.owner;
  const { text, step, cause, isExhausted, usesUnstored } = problem;
  const error = short(cause === undefined ? text : `${text}: ${textOfThrown(cause)}`);
  task.close(() => new Error(`the task "${task.name}" is stuck`));
  for (const waiting of run.openSteps().filter(awaitsPermit)) {
    withdraw(parts, run, waiting);
    run.changeStep(waiting.index, { type: 'leave queue' });
  }
  const exhausted = isExhausted && run.findOpen(step);
  run.changeHead({
    type: 'get stuck',
    nowMs: parts.nowMs,
    host: deathWatch.mark,
    error,
    step,
    isExhausted,
    usesUnstored,
    wakeMs: exhausted && deadlineOf(run, exhausted),
  });
  task.count('entity.task_stuck');
  task.tell('stuck', step, error);
  logStuck(task, problem, crashingWork);
}

function logStuck(task: RunningTask, problem: Problem, crashingWork: Work | undefined): void {
  const { text, step, cause, code = 'TASK_STUCK', per } = problem;
  const { parts, deathWatch } = task.owner;
  const why = cause === undefined ? text : `${text}: ${describeThrown(cause)}`;
  const line = `the task "${task.name}" of ${parts.fullKey} is stuck, and \`beamish tasks\` can retry or cancel it: ${why}`;
  if (crashingWork !== undefined) deathWatch.logStuck(crashingWork, parts.fullKey, line);
  else parts.life.report(code, line, { task: task.name, step, thrown: cause, per });
}

/** Lets a stuck run go on. This does nothing for other runs. */
export function resume(task: RunningTask): void {
  if (task.run!.head.status === 'stuck') task.run!.changeHead({ type: 'resume' });
}

/** A new node may have new code, so it resumes a stuck run, unless a step of that run ends OS processes. */
export function resumeOnNewNode(task: RunningTask): void {
  const run = task.run!;
  const { deaths, parts } = task.owner;
  const crashing = Array.from(run.open, (index) => workOf(run, index)).find((one) => deaths.holds(one));
  if (crashing === undefined) resume(task);
  else logStuck(task, { text: whyCrashLoop(crashing, parts.fullKey), step: run.head.step }, crashing);
}

/**
 * Resumes a stuck run for a retry or a cancellation, which also give a step in a crash loop a fresh count.
 * Call it last: it clears `head.step` and `head.usesUnstored`, which say where and why the run was stuck.
 */
export function resumeByCommand(task: RunningTask): void {
  if (task.run!.head.status === 'stuck') forgetCrashCounts(task);
  resume(task);
}

export function forgetCrashCounts(task: RunningTask): void {
  task.owner.deaths.forget((id) => taskIn(id) === task.name);
}

/** Returns the step at which the run is stuck, if that step has failed, or has an unstored result. */
export function stepThatNeedsRetry(task: RunningTask): StepRecord | undefined {
  const { head, steps } = task.run!;
  if (head.status !== 'stuck') return undefined;
  const needsRetry = (step: StepRecord): boolean =>
    head.usesUnstored ? step.kind === 'unstored' : isFailing(step);
  return steps.find((step) => needsRetry(step) && labelOf(step) === head.step);
}
