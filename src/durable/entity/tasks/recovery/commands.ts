/**
 * What the commands of `beamish tasks` and the dashboard do to a task. `../tasks.ts` passes them on. `repeat`
 * is `retry --force`, `confirm` is `retry --committed`, and `end` is `cancel --force`. A command is checked
 * in its handler, and carried out during the commit, where nothing may throw.
 */
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import type { TaskCommand } from '../../key/task-commands.ts';
import type { TaskChanges } from '../changes.ts';
import { takeOutcome } from '../children/call-outcome.ts';
import { hasNoOutcome, retryLostChildren } from '../children/children.ts';
import { cancelled } from '../run/outcome.ts';
import { scopeAround } from '../scopes/scope-machine.ts';
import { awaitsPermit, isFailing, mayHaveChild } from '../steps/step-machine.ts';
import type { Task } from '../task.ts';
import { resumeByCommand, stepThatNeedsRetry } from './stuck.ts';

/** Whether the run is stuck at a call that only `--force` or `--committed` gets it past. */
export function needsForce({ run }: Task, runId = run?.head.run): boolean {
  const step = run?.head.status === 'stuck' && run.head.run === runId && run.findOpen(run.head.step);
  return step ? hasNoOutcome(step) : false;
}

/**
 * Adds a command to the changes of the running handler. Returns false if the command would change nothing.
 * @param runId - the only run that the command may change. Undefined means whichever run is open
 */
export function addCommand(task: Task, changes: TaskChanges, command: TaskCommand, runId?: string): boolean {
  if (task.hasEnded) return false;
  const { head, cancelPhase } = task.run!;
  if (runId !== undefined && runId !== head.run) return false;
  switch (command) {
    case 'retry':
    case 'repeat':
      if (!canRetry(task) || (command === 'retry' && needsForce(task))) return false;
      changes.add(task, () => retry(task, command === 'repeat'));
      return true;
    case 'confirm': {
      const step = task.run!.openSteps().find((one) => mayHaveChild(one) && labelOf(one) === head.step);
      if (step === undefined || head.status !== 'stuck') return false;
      if (isFailing(step) && step.thrown?.isUndone) return false;
      changes.add(task, () => takeOutcome(task, step, { outcome: 'value' }));
      return true;
    }
    case 'cancel':
      // A second cancellation would drop the run that waits to replace the named one.
      if ((runId !== undefined && cancelPhase !== 'none') || !changes.canCancel(task)) return false;
      changes.addCancel(task);
      return true;
    default: {
      const error = 'it was ended by beamish tasks cancel --force';
      const outcome = cancelled(
        `the task "${task.name}" of ${task.owner.parts.fullKey} was cancelled: ${error}`,
      );
      changes.add(task, () => task.finish(outcome, { error, code: 'TaskCancelledError', step: head.step }));
      return true;
    }
  }
}

function canRetry(task: Task): boolean {
  const run = task.run!;
  return run.head.status === 'stuck' || run.openSteps().some((step) => isFailing(step) || awaitsPermit(step));
}

/**
 * Gives failing steps all their attempts again, the first one now. Steps ask their limiters again.
 * @param isForced - whether the step at which the run is stuck is repeated even if it has had its effect
 */
function retry(task: Task, isForced: boolean): void {
  const run = task.run!;
  const { nowMs } = task.owner.parts;
  const isStuckAt = (step: StepRecord): boolean => labelOf(step) === run.head.step;
  if (isForced) {
    reopenUnstored(task);
    retryLostChildren(run, nowMs);
  }
  for (const { index } of run.openSteps().filter(awaitsPermit))
    run.changeStep(index, { type: 'retry permit', nowMs });
  for (const step of run.openSteps().filter(isFailing))
    run.changeStep(step.index, { type: 'retry attempt', nowMs, isForced: isForced && isStuckAt(step) });
  resumeByCommand(task);
}

/** If the run is stuck because it uses the unstored result of a step, makes that step due again. */
function reopenUnstored(task: Task): void {
  const run = task.run!;
  const { nowMs } = task.owner.parts;
  const step = run.head.usesUnstored && stepThatNeedsRetry(task);
  if (step === undefined) return;
  let scope = scopeAround(run, step);
  while (scope?.end !== undefined) scope = scopeAround(run, scope);
  // Whether the body has begun further steps since it got that result.
  const isPassed = run.steps.some(({ given }) => given > step.end!.order);
  run.changeStep(step.index, { type: 'reopen', nowMs, isPassed, scope: scope?.index });
}
