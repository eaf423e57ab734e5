/**
 * Warnings about a `start()` or `run()` of a task that will not do what its code expects. Only the two
 * refusals of a removal throw. `changes` has the starts, cancellations and removals of the running handler,
 * which are not applied yet.
 */
import type { Life } from '../key/life.ts';
import { here, warn } from '../key/warnings.ts';
import { DEFAULT_POLICY } from '../outbox/retry.ts';
import type { TaskChanges } from './changes.ts';
import type { Task } from './task.ts';

export const TWO_METHODS = 'Start it in one method, and return self.latest(() => task.status) from another';
const USE_TOOL = '`beamish tasks` can retry or cancel it';

/** Each `cause` has its own rate limit in the log. @param text - continues the name of the task */
function logStart({ name, owner }: Task, cause: string, text: string): void {
  const line = `start() of the task "${name}" of ${owner.parts.fullKey} ${text}`;
  owner.parts.life.report('TASK_START_BLOCKED', line, { task: name, per: cause });
}

/**
 * Warns if the open run that holds up a start is unhealthy: stuck, cancelled, or failing again and again.
 * Returns whether it has warned. Call it only if the task has an open run, or this handler has started one.
 */
export function warnIfBlocked(task: Task, changes: TaskChanges): boolean {
  const why = whyUnhealthy(task, changes);
  const fate = task.code!.overlap === 'skip' ? 'is skipped' : 'has to wait';
  if (why !== undefined) logStart(task, 'unhealthy', `${fate}, because ${why}`);
  return why !== undefined;
}

function whyUnhealthy(task: Task, changes: TaskChanges): string | undefined {
  // The open run is one that this handler has just started.
  if (changes.lastOf(task) === 'start') return undefined;
  if (changes.statusOf(task) === 'stuck')
    return `its last run is stuck. ${USE_TOOL}: ${task.run!.head.error}`;
  if (changes.isCancelled(task))
    return "its last run is cancelled, and has not ended yet. Give the task { overlap: 'replace' } or { overlap: 'queue' }";
  // With the default options, a run with so many failures would be stuck.
  const failing = task.run!.openSteps().find(({ failures = 0 }) => failures > DEFAULT_POLICY.retries);
  if (failing === undefined) return undefined;
  const { name, failures, error } = failing;
  return `the step "${name}" of its last run has failed ${failures} times. ${USE_TOOL}: ${error}`;
}

/** Called for a skipped start. Warns if it comes from an `update` of the open run. */
export function warnIfOwn(task: Task): void {
  const text =
    "is skipped, because it comes from the run itself. To run it afterwards, give the task { overlap: 'queue' }";
  if (task.steps?.body.isUpdating) logStart(task, 'own run', text);
}

export function warnOfAwaitedRun(life: Life, task: string): void {
  warn(life, {
    code: 'TASK_RUN_AWAITED',
    task,
    what: `awaits run() of the task "${task}", which does not wait`,
    cure: 'Write return task.run(…), and move the code that needs its outcome into the task',
    site: here(),
  });
}

/** Called by `self.remove()`, before that adds its change. Its caller gets the error. */
export function refuseRemovedStarts(life: Life, changes: TaskChanges): void {
  const [start] = changes.starts;
  if (start !== undefined)
    throw new TypeError(
      `${life.fullKey} cannot be removed, because the task "${start.task.name}" that it has just started would never run. Call self.remove() in the last update() of that new run`,
    );
}

/**
 * For a run that removes its key. Its body cannot know that further runs have been accepted meanwhile. A run
 * without `rules` drops them.
 */
export function refuseRemovedQueue({ name, queued, owner, run }: Task): void {
  if (run!.head.rules === undefined) return;
  throw new TypeError(
    `a run of the task "${name}" cannot remove ${owner.parts.fullKey}, because that would drop ${queued} queued ${queued === 1 ? 'run' : 'runs'}. Call self.alarm({ in: 0 }) instead, and self.remove() in its handler if the task's status is 'done'`,
  );
}
