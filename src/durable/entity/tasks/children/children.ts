/**
 * The parent's side of `call()`: what a run sends to the receivers of its calls. `child-messages.ts` has what
 * arrives. Except for an attempt, all of it goes through the outbox, so call it only during a commit.
 *
 * Once the receiver's method has returned a run, the step waits for that child's outcome, without an attempt
 * or a process. A run's *ancestors* are its parent, that run's parent, and so on.
 *
 * From the first attempt on, a child may exist, whatever the attempts have said. So a run that gives a call
 * up sends a cancellation, which also makes the receiver refuse the call if that arrives later. While a child
 * may exist, the step has `to`, the receiver's address, and `sinceMs`, since when the receiver may have the
 * call. `attemptOfCall`, `cancelChild` and `askChildren` rely on these fields.
 *
 * A tool or a restored backup can take the child or its outcome away. So a run that waits asks its children
 * now and then. Only a receiver that cannot give an outcome answers. That child is then *lost*, and the run
 * is stuck. The body gets no error, not even a cancellation, because the child may have done its work.
 */
import { ReplyError } from '../../../../core/errors.ts';
import { OWN_METHOD } from '../../../../core/process/index.ts';
import { atom } from '../../../../core/term/atom.ts';
import { holderFor, type Parent } from '../../../storage/formats/stored-sends.ts';
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import { isOfLoad, waitInLine } from '../../outbox/backpressure.ts';
import { callerOn, deliver, receiptIdOf } from '../../outbox/delivery.ts';
import type { SendingParts } from '../../outbox/index.ts';
import { hasLostOutcome, kindOfFailure } from '../../outbox/retry.ts';
import type { CallPlan } from '../definition.ts';
import type { StepContext } from '../interface.ts';
import type { TaskParts } from '../owner.ts';
import { Undelivered } from '../run/results.ts';
import type { Run } from '../run/run.ts';
import type { Head } from '../run/run-machine.ts';
import { isCancelled } from '../scopes/scope-machine.ts';
import { stepKeyOf } from '../steps/step-keys.ts';
import { awaitsChild, phaseOf } from '../steps/step-machine.ts';

/** The answer to a `call()` whose method has returned a run. It may come from a node of another release. */
export const STARTED = atom('$beamish:started');

/** Stored system messages to a child's key, both with the arguments `(callId, parent, sinceMs, isSure)`. */
export const CANCEL_CHILD = `${OWN_METHOD}cancel`;
export const ASK_CHILD = `${OWN_METHOD}child`;

/** The `code` that a step stores with an error for which `hasLostOutcome` is true. */
const OUTCOME_LOST = 'OutcomeLost';

/** A call names its ancestors, so that the receiver can refuse a deadlock. A longer circle is not found. */
const MAX_ANCESTORS = 1_000;
/** A run asks its children whenever its wait has doubled, within these bounds. */
const SHORTEST_PAUSE_MS = 3_600_000;
const LONGEST_PAUSE_MS = 86_400_000;

/** Names a run among the ancestors of a call. Other keys store and compare it, so keep its length. */
export const shortRunId = (run: string): string => run.slice(0, 12);

/** The same in each attempt. `refusals` changes it when an operator's retry must run the method anew. */
const idempotencyKeyOf = (head: Head, step: StepRecord): string =>
  `${stepKeyOf(head, step)}${step.refusals === undefined ? '' : `-${step.refusals}`}`;

/** Returns the id under which the receiver knows the call. */
export const callIdOf = (head: Head, step: StepRecord): string => receiptIdOf(idempotencyKeyOf(head, step));

function parentOf(address: string, { name, run }: Head, { index }: StepRecord): Parent {
  return { address, task: name, run, index, ancestors: [] };
}

/** Returns the function for one attempt of a call. Only a `ReplyError` of the method counts as a result. */
export function attemptOfCall(
  { life, fullKey, callers }: TaskParts,
  head: Head,
  step: StepRecord,
  plan: CallPlan,
): (context: StepContext) => Promise<unknown> {
  const { system } = life;
  const ancestors = [...(head.caller?.parent?.ancestors ?? []), shortRunId(head.run)].slice(-MAX_ANCESTORS);
  // Until this time, a caller counts as waiting for the child, so no move of its key pauses its steps.
  const awaitedUntilMs = callers.awaited.awaitedUntilMs();
  const delivery = {
    id: idempotencyKeyOf(head, step),
    sinceMs: step.sinceMs!,
    heldFor: step.isHeld && holderFor(parentOf(fullKey, head, step)),
    parent: { ...parentOf(fullKey, head, step), ancestors, ...(awaitedUntilMs && { awaitedUntilMs }) },
    timeout: plan.retry.timeout,
  };
  // A busy receiver uses up no retry, unless the body has set a timeout and handles its end.
  const call = async (signal: AbortSignal): Promise<unknown> => {
    const caller = callerOn(system);
    const attempt = { ...delivery, signal };
    try {
      return await deliver(system, caller, plan, attempt);
    } catch (error) {
      if (!isOfLoad(error) || plan.hasDeadline) throw error;
      return await waitInLine(system, caller, plan, attempt, error);
    }
  };
  return ({ signal }) =>
    call(signal).catch((error: unknown) => {
      switch (kindOfFailure(error)) {
        case 'answered':
          // The method's own `ReplyError` becomes the step's result.
          throw error;
        case 'final':
          if (hasLostOutcome(error)) Object.assign(error, { code: OUTCOME_LOST });
          throw new Undelivered(error, 'final');
        default:
          // A denial by `aroundCall` is retried too. Unwrapped, its `ReplyError` would be the step's result.
          throw error instanceof ReplyError ? new Undelivered(error, 'transient') : error;
      }
    });
}

/**
 * Whether the receiver may have committed the call, and has said that no outcome will ever come. A child that
 * its key does not know is different: that key may be restored.
 */
export const hasNoOutcome = (step: StepRecord): boolean =>
  phaseOf(step) === 'child lost' ? step.lostChild === 'ended' : step.thrown?.code === OUTCOME_LOST;

/** Explains why a run is stuck whose code calls another receiver than the recorded one. */
export const otherReceiver = (step: StepRecord, to: string): string =>
  `"${labelOf(step)}" may have called ${step.to}, and the code now calls ${to}. Keep the old call until the old runs have ended. In a loop, name each call after its item`;

/** Whether a replayed call would get the result of another receiver. */
export function hasOtherReceiver(step: StepRecord, to: string): boolean {
  const hasAnswer = awaitsChild(step) || step.end?.outcome === 'value' || step.end?.outcome === 'error';
  return hasAnswer && step.to !== undefined && step.to !== to;
}

/** Returns the arguments of `CANCEL_CHILD` and `ASK_CHILD`. A `parent` of null wants no answer. */
function questionOf(head: Head, step: StepRecord, parent: Parent | null): unknown[] {
  // A receiver without a record of a recent call would say that the call has not committed. If a child has
  // started, that is wrong, so the call counts as too old for this answer.
  const sinceMs = parent !== null && step.hadChild ? Number.MIN_SAFE_INTEGER : step.sinceMs;
  // Whether a receiver without a receipt has surely not committed the call, however old that is.
  const isSure = step.isHeld === true && !step.hadChild;
  return [callIdOf(head, step), parent, sinceMs, isSure];
}

/**
 * Cancels the child of a call, or makes the receiver refuse that call if it has not arrived yet.
 * @param awaits - whether the step goes on waiting, for the child's outcome or a confirmation
 */
export function cancelChild(parts: SendingParts, head: Head, step: StepRecord, awaits: boolean): void {
  const parent = awaits ? parentOf(parts.fullKey, head, step) : null;
  parts.outbox.addSystemMessage(step.to!, CANCEL_CHILD, questionOf(head, step, parent));
}

/** Asks whether the run's children still exist, if that is due. Stores and returns its next time, if any. */
export function askChildren(parts: SendingParts, run: Run): number | undefined {
  const { nowMs } = parts;
  let atMs = run.children.size === 0 ? undefined : (run.head.asksMs ?? nowMs + SHORTEST_PAUSE_MS);
  if (atMs !== undefined && atMs <= nowMs) {
    let pauseMs = SHORTEST_PAUSE_MS;
    for (const index of run.children) {
      askChild(parts, run, index);
      const waitedMs = nowMs - run.steps[index]!.sinceMs!;
      pauseMs = Math.max(pauseMs, waitedMs);
    }
    atMs = nowMs + Math.min(pauseMs, LONGEST_PAUSE_MS);
  }
  run.changeHead({ type: 'plan question', atMs });
  return atMs;
}

function askChild({ outbox, fullKey }: SendingParts, run: Run, index: number): void {
  const step = run.steps[index]!;
  // A lost child may have been restored, so its step waits again until the receiver says otherwise.
  if (phaseOf(step) === 'child lost') run.changeStep(index, { type: 'ask child' });
  // A cancellation may wait for a call that has never arrived. To repeat the cancellation asks as well.
  const method = step.givesUp || isCancelled(run, step) ? CANCEL_CHILD : ASK_CHILD;
  const args = questionOf(run.head, step, parentOf(fullKey, run.head, step));
  // The outbox may drop the question after a few failures, because the run will ask again.
  const isOptional = true;
  outbox.addSystemMessage(step.to!, method, args, isOptional);
}

/**
 * For `beamish tasks retry --force`: repeats each call whose receiver has said that no outcome will come. A
 * cancelled call gets its cancellation instead, but only if the run is stuck at that call.
 */
export function retryLostChildren(run: Run, nowMs: number): void {
  const lost = Array.from(run.children, (index) => run.steps[index]!).filter(
    (step) => phaseOf(step) === 'child lost',
  );
  // If the run is stuck for another reason, the operator has not been told of the lost children. So they are
  // not repeated now. The run asks them again, and becomes stuck with that reason.
  const isStuckAt = (step: StepRecord): boolean => labelOf(step) === run.head.step;
  if (!lost.some(isStuckAt)) return;
  // A retry says that a cancelled call has had no effect, which the operator has checked only for one call.
  for (const { index } of lost.filter((step) => isStuckAt(step) || !isCancelled(run, step)))
    run.changeStep(index, { type: 'retry child', nowMs });
}
