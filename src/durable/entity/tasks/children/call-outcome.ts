/** Ends a `call()` with an outcome that is no answer to an attempt: a child's, or an operator's. */
import { ReplyError } from '../../../../core/errors.ts';
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import { resume } from '../recovery/stuck.ts';
import type { RunOutcome } from '../run/outcome.ts';
import { checkRoom, type Result } from '../run/results.ts';
import { isCancelled } from '../scopes/scope-machine.ts';
import { awaitsChild } from '../steps/step-machine.ts';
import { resultWithout, unstoredResult, whyUnstorable } from '../steps/unstored.ts';
import type { Task } from '../task.ts';

/**
 * An outcome for which the key has no room stays in the child's outbox, and the run is stuck. Only a
 * cancelled call goes without its value, so that its run can end.
 * @throws ReplyError
 */
function resultOf(task: Task, step: StepRecord, { outcome, value, dropped }: RunOutcome): Result {
  if (dropped !== undefined) return resultWithout(dropped);
  const { transaction } = task.owner.parts;
  try {
    const weight = checkRoom(value, transaction.scale);
    return {
      outcome: outcome === 'value' ? 'value' : 'error',
      ...(value !== undefined && { value, weight }),
    };
  } catch (cause) {
    if (outcome === 'value' && isCancelled(task.run!, step))
      return unstoredResult(value, cause, transaction.scale);
    const text = `"${labelOf(step)}" cannot take the outcome of its child, which ${step.to} keeps`;
    if (task.isActive) task.markStuck({ text, step: labelOf(step), cause });
    // The handler throws next, so only this commit stores that the run is stuck. The code `LimitError` makes
    // the child's outbox pause for long (`../../outbox/message-changes.ts`).
    transaction.commit();
    throw new ReplyError(whyUnstorable(cause), { code: 'LimitError' });
  }
}

/** During a commit, pass only an outcome without a value. @throws ReplyError if the key has no room */
export function takeOutcome(task: Task, step: StepRecord, outcome: RunOutcome): void {
  const run = task.run!;
  const { index } = step;
  // A cancelled step stays open, and gets its cancellation together with the other steps. If the step has not
  // asked for it, the cancellation of a child is an error, and a value that the child has returned counts.
  const hasAsked = isCancelled(run, step) || step.givesUp === true;
  const isUndone = outcome.outcome === 'cancelled' && outcome.dropped === undefined;
  const isConfirmation = hasAsked && (isUndone || outcome.wasCancelled === true);
  const result: Result = isConfirmation ? { outcome: 'exhausted' } : resultOf(task, step, outcome);
  // An attempt of the call may still wait for its answer. `steps` is undefined if no body runs here.
  task.steps?.attempts.drop(index, () => new Error('the child has ended'));
  // Only a child sends an outcome for which the step has not asked. It has overtaken the answer to the call.
  if (!awaitsChild(step)) run.changeStep(index, { type: 'note child' });
  if (isConfirmation && isCancelled(run, step)) run.changeStep(index, { type: 'child cancelled' });
  else task.endStep(index, result);
  // The run may be stuck because of this very step.
  if (run.head.step === labelOf(step)) resume(task);
  // Without a body in this process, no commit point would notice that the run can go on.
  if (task.isActive) run.changeHead({ type: 'run' });
}
