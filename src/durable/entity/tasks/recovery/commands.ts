/** What the commands of `beamish tasks` and the dashboard do to a task. */

import { labelOf } from '../../../storage/formats/stored-tasks.ts';
import type { TaskCommand } from '../../key/task-commands.ts';
import type { TaskChanges } from '../changes.ts';
import { takeOutcome } from '../children/call-outcome.ts';
import { cancelled } from '../children/callers.ts';
import { hasNoOutcome } from '../children/children.ts';
import { isFailing, mayHaveChild } from '../steps/step-machine.ts';
import type { Task } from '../task.ts';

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
      if (!task.canRetry || (command === 'retry' && needsForce(task))) return false;
      changes.add(task, () => task.retry(command === 'repeat'));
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
