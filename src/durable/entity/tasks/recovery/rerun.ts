/**
 * Starts a new run with the input of a failed one, which the option `keepInput` has kept in the history.
 * `repeats.ts` says which steps keep their idempotency keys, and which would repeat their effects.
 */
import type { Rerun, RerunOutcome } from '../../key/task-commands.ts';
import { idFrom } from '../../state/ids.ts';
import type { TaskChanges } from '../changes.ts';
import { endedRuns, markRerun } from '../run/history.ts';
import type { Task } from '../task.ts';
import { MAX_QUEUED } from '../task-api.ts';
import { effectsOfRuns, repeatedBy } from './repeats.ts';

/**
 * Adds the rerun to the changes of the running handler, unless the outcome says why not. Change nothing
 * before that: the tools also call this only to show the plan, and send its `seen` back to confirm it.
 */
export function addRerun(
  task: Task | undefined,
  changes: TaskChanges,
  { run, isForced, seen, isDryRun }: Rerun,
): RerunOutcome {
  if (task?.code === undefined) return { outcome: 'no task' };
  const { code, name, owner } = task;
  const wanted = run ?? task.run?.head.run;
  const runs = endedRuns(owner.parts.feeds, name);
  const failed = runs.find((one) => one.run === wanted);
  if (failed?.error === undefined) return { outcome: 'not failed' };
  if (failed.input === undefined) return { outcome: 'no input' };
  if (failed.rerunAs !== undefined) return { outcome: 'rerun before' };
  if (!task.hasEnded && (code.overlap === 'skip' || task.queued >= MAX_QUEUED)) return { outcome: 'busy' };
  const { args, context, keys } = failed.input;
  const { head, steps } = task.run!;
  const succeeded = repeatedBy(failed, runs, steps, code.overlap === 'queue');
  const plan = {
    ...(succeeded && { succeeded }),
    ...(!task.hasEnded && code.overlap === 'replace' && { replaces: true as const }),
    // Without an open run, the history alone decides, and the last run names it. So a listed row can too.
    seen: task.hasEnded
      ? head.run
      : idFrom(JSON.stringify([head.run, steps.length, succeeded])).toString('hex'),
  };
  if (!isForced && failed.code === 'TaskCancelledError') return { outcome: 'cancelled', ...plan };
  if (!isForced && succeeded !== undefined) return { outcome: 'needs force', ...plan };
  const hasChanged = seen !== undefined && seen !== plan.seen;
  if (hasChanged && (isForced || plan.replaces)) return { outcome: 'changed', ...plan };
  if (isDryRun) {
    const others = effectsOfRuns(runs.toSpliced(runs.indexOf(failed), 1), steps);
    return { outcome: 'possible', ...plan, ...(others && { others }) };
  }
  const next = {
    // If a restore takes the rerun back, the next rerun has the same idempotency keys.
    run: idFrom(`rerun ${failed.run}`).toString('hex'),
    args,
    ...(keys !== undefined && keys.length > 0 && { keys }),
    ...(code.keepsContext && context && { context }),
  };
  changes.add(task, () => {
    markRerun(owner.parts.feeds, name, failed.run, next.run);
    task.start(next);
  });
  return { outcome: 'started', run: next.run, ...(succeeded && { succeeded }) };
}
