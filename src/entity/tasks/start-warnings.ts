/**
 * Warnings about a `start()` or `run()` of a task that will not do what its code expects. They change
 * nothing. `changes` has the starts, cancellations and removals of the running handler, which are not applied
 * yet.
 */
import { isDeepStrictEqual } from 'node:util';
import type { WarningCode } from '../../platform/logger.ts';
import type { Life } from '../key/life.ts';
import { here, warn } from '../key/warnings.ts';
import { DEFAULT_POLICY } from '../outbox/retry.ts';
import type { KeyParts } from '../state/index.ts';
import { isCall } from './callers.ts';
import type { TaskChanges } from './changes.ts';
import type { Task } from './task.ts';

export const TWO_METHODS = 'Start it in one method, and return self.latest(() => task.status) from another';
const USE_QUEUE =
  "To run it afterwards, give the task { overlap: 'queue' }. To drop it, check the task's status first";
const USE_TOOL = '`beamish tasks` can retry or cancel it';

/** @param text - continues the name of the task */
function logStart({ name, owner }: Task, code: WarningCode, text: string): void {
  const line = `start() of the task "${name}" of ${owner.parts.fullKey} ${text}`;
  owner.system.logger.report(code, line, { key: owner.parts.fullKey, task: name });
}

/** Warns if a start is skipped or must wait because the open run is unhealthy. Returns whether it is. */
export function warnIfBlocked(task: Task, changes: TaskChanges): boolean {
  const why = whyUnhealthy(task, changes);
  const fate = task.code!.overlap === 'skip' ? 'is skipped' : 'has to wait';
  if (why !== undefined) logStart(task, 'TASK_START_BLOCKED', `${fate}, because ${why}`);
  return why !== undefined;
}

function whyUnhealthy(task: Task, changes: TaskChanges): string | undefined {
  const last = changes.lastOf(task);
  // The open run is one that this handler has just started.
  if (last === 'start') return undefined;
  if (changes.statusOf(task) === 'stuck')
    return `its last run is stuck. ${USE_TOOL}: ${task.run!.head.error}`;
  if (last === 'cancel' || task.run!.cancelPhase !== 'none')
    return "its last run is cancelled, and has not ended yet. Give the task { overlap: 'replace' } or { overlap: 'queue' }";
  // With the default options, a run with so many failures would be stuck.
  const failing = task.run!.openSteps().find(({ failures = 0 }) => failures > DEFAULT_POLICY.retries);
  return (
    failing &&
    `the step "${failing.name}" of its last run has failed ${failing.failures} times. ${USE_TOOL}: ${failing.error}`
  );
}

/**
 * Warns if a skipped start loses work. A start with equal arguments is ordinary, for example after a double
 * click. And a method with a caller can pass on the result of `start()`.
 */
export function warnIfLost(task: Task, changes: TaskChanges, args: readonly unknown[]): void {
  const { running } = task.owner.parts.handlers;
  if (isCall(running) && running.isAwaited) return;
  const log = (why: string): void =>
    logStart(task, 'TASK_START_SKIPPED', `is skipped, because ${why}. ${USE_QUEUE}`);
  if (task.steps?.body.isUpdating) log('it comes from the run itself');
  else if (!isDeepStrictEqual(args, (changes.lastStartOf(task) ?? task.run!.head).args))
    log('a run with other arguments has not ended');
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

/** Called for `self.remove()`. The caller of a `run()` gets a cancellation, so that needs no warning. */
export function warnOfRemovedStarts(life: Life, changes: TaskChanges): void {
  for (const { task, started } of changes.starts)
    if (started === undefined)
      warn(life, {
        code: 'TASK_STARTED_BEFORE_REMOVAL',
        task: task.name,
        what: `removes itself, so the task "${task.name}" that it has just started never runs`,
        cure: 'Call self.remove() in the last update() of that new run',
        site: here(),
      });
}

/**
 * Called when a method returns a stream that resumes by running that method again. Returns whether the method
 * has started a task.
 */
export function warnOfResumingStart({ life, handlers }: KeyParts, { lastStarted }: TaskChanges): boolean {
  if (lastStarted === undefined || lastStarted.origin !== handlers.origin) return false;
  const what = `has started the task "${lastStarted.name}" in a method whose stream resumes. That method runs again after each move or lost connection, and may then start the task again`;
  warn(life, { code: 'RESUMING_STREAM_STARTS_TASK', task: lastStarted.name, what, cure: TWO_METHODS });
  return true;
}
