/** Ends a `call()` with an outcome that is no answer to an attempt: a child's, or an operator's. */
import { labelOf, type StepRecord } from '../../storage/stored-tasks.ts';
import type { RunOutcome } from './callers.ts';
import { isCancelled } from './scope-machine.ts';
import { awaitsChild } from './step-machine.ts';
import type { Task } from './task.ts';

export function takeOutcome(
  task: Task,
  step: StepRecord,
  { outcome, value, wasCancelled }: RunOutcome,
): void {
  const run = task.run!;
  const { index } = step;
  // An attempt of the call may still wait for its answer. `steps` is undefined if no body runs here.
  task.steps?.attempts.drop(index, () => new Error('the child has ended'));
  // Only a child sends an outcome for which the step has not asked. It has overtaken the answer to the call.
  if (!awaitsChild(step)) run.changeStep(index, { type: 'note child' });
  // A cancelled step stays open, and gets its cancellation together with the other steps. If the step has not
  // asked for it, the cancellation of a child is an error, and a value that the child has returned counts.
  const isConfirmation = outcome === 'cancelled' || wasCancelled === true;
  if (isConfirmation && isCancelled(run, step)) run.changeStep(index, { type: 'child cancelled' });
  else if (isConfirmation && step.givesUp) task.endStep(index, { outcome: 'exhausted' });
  else
    task.endStep(index, {
      outcome: outcome === 'value' ? 'value' : 'error',
      ...(value !== undefined && { value }),
    });
  // The run may be stuck because of this very step. `resume` then makes it active again: open, and not stuck.
  if (run.head.step === labelOf(step)) task.resume();
  // Without a body in this process, no commit point would notice that the run can go on.
  if (task.isActive) run.changeHead({ type: 'run' });
}
