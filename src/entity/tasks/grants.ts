/** Handles a limiter's grant at the key of the step that has asked for it. */
import { type Grant, type Holder, releaseUnwanted } from '../limiters/index.ts';
import type { TaskParts } from './owner.ts';
import { phaseOf } from './step-machine.ts';
import { withdraw } from './step-permits.ts';
import type { Task } from './task.ts';
import type { Tasks } from './tasks.ts';

/** The handler of the system message `GRANTED`. It cannot throw, so it may change the run directly. */
export function onGranted(
  parts: TaskParts & { readonly tasks: Tasks | undefined },
  holder: Holder,
  grant: Grant,
  mayBeDuplicate: boolean,
): void {
  const task = parts.tasks?.named(holder.task);
  const isWanted = task !== undefined && takeGrant(task, holder, grant);
  // An attempt may still run with an earlier copy of this grant. Its end or the expiry frees that permit.
  if (!isWanted && !mayBeDuplicate) releaseUnwanted(parts.outbox, holder, grant);
}

/** Returns false if no step has a use for the permit. */
function takeGrant(task: Task, holder: Holder, grant: Grant): boolean {
  const { run, steps } = task;
  if (run?.head.run !== holder.run || !run.open.has(holder.index)) return false;
  const step = run.steps[holder.index]!;
  // The grant answers an earlier request of this step.
  if (step.permits !== holder.count) return false;
  // A duplicate grant. While the attempt may be running, keep the permit. Otherwise it may be released.
  if (phaseOf(step) !== 'awaiting permit') return phaseOf(step) === 'running';
  // Without a body, nothing could run with the permit. The step asks again after the replay.
  if (steps === undefined) withdraw(task.owner.parts, run, step);
  else steps.attempts.usePermits().add(holder, grant);
  run.changeStep(holder.index, { type: 'granted', place: grant.place, nowMs: task.owner.parts.nowMs });
  if (task.isActive) run.changeHead({ type: 'run' });
  return true;
}
