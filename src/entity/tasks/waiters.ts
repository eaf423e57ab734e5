/** How a step enters and leaves the queue of a limiter. `limiter.ts` has the story. */
import { labelOf, type StepRecord } from '../../storage/stored-tasks.ts';
import type { KeyParts } from './owner.ts';
import { ASK, type Holder, RELEASE, ticketOf } from '../limiters/permit.ts';
import type { Head } from './run.ts';

/** A limiter may have lost its queue, so a step asks again after this, and whenever its wait has doubled. */
const ASKS_AGAIN_MS = 3_600_000;

/**
 * For a commit point. Returns the new record of the step.
 * @param isRepeat - whether it waits already
 */
export function ask(
  { outbox, fullKey: address, nowMs }: KeyParts,
  { name: task, run }: Head,
  step: StepRecord,
  limiter: string,
  isRepeat: boolean,
): StepRecord {
  const count = (step.permits ?? 0) + Number(!isRepeat);
  const holder: Holder = { address, task, run, index: step.index, count, label: labelOf(step) };
  outbox.signal(limiter, ASK, [holder, isRepeat]);
  const asksMs = nowMs + Math.max(ASKS_AGAIN_MS, isRepeat ? nowMs - (step.dueMs ?? step.beganMs) : 0);
  // Only a step without `dueMs` may have begun, and is repeated after a cancellation.
  return { ...(count === 1 && { dueMs: nowMs }), ...step, limiter, permits: count, asksMs };
}

/** For a commit point. If the limiter does not hear of it, the step releases the grant that comes. */
export function leaveQueue(parts: KeyParts, run: string, step: StepRecord): void {
  if (step.asksMs === undefined) return;
  // Its first use makes it, and keeps the entity from hosts with 0.1.0.
  const { outbox } = parts;
  const ticket = ticketOf({ run, index: step.index, count: step.permits! });
  outbox.signal(step.limiter!, RELEASE, [ticket, false]);
  outbox.makeOptional(ticket);
}
