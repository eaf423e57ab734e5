/**
 * Handles the system messages between a parent and its child. The parent may ask whether the child still
 * exists, or cancel it (`children.ts`). The child's key sends the outcome (`../callers/callers.ts`), or says
 * that none will come.
 *
 * The call id names one call at both keys. The child's key has a receipt under that id once the call has
 * committed. But an open or queued child has no receipt, and `callers.find` finds it instead.
 *
 * Each message may come twice, late, or before the answer to the call. The handlers change runs and the
 * outbox directly, which nothing can undo, so they must not throw after a change. Outboxes store the
 * messages, so keep their names and arguments, and give a new argument a default.
 */
import { Once, OWN_METHOD } from '../../../../core/process/index.ts';
import type { Parent, StoredSend } from '../../../storage/formats/stored-sends.ts';
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import { DELIVERY_MS } from '../../outbox/delivery.ts';
import type { MessageRules } from '../../outbox/index.ts';
import { textOf } from '../../outbox/retry.ts';
import type { Asker, SystemSender } from '../../outbox/system-messages.ts';
import type { KeyParts } from '../../state/index.ts';
import { DAY_MS, Keyed } from '../../state/keyed-calls.ts';
import { CHILD_ENDED, tellParent } from '../callers/callers.ts';
import type { TaskParts } from '../owner.ts';
import { cancelled, outcomeIn, type RunOutcome } from '../run/outcome.ts';
import type { Problem } from '../run/results.ts';
import type { Run } from '../run/run.ts';
import { warnOfRun } from '../run/run-warnings.ts';
import { isCancelled } from '../scopes/scope-machine.ts';
import { hasNamedKeys } from '../steps/step-keys.ts';
import { awaitsChild, mayHaveChild } from '../steps/step-machine.ts';
import type { Tasks } from '../tasks.ts';
import { takeOutcome } from './call-outcome.ts';
import { ASK_CHILD, CANCEL_CHILD, callIdOf } from './children.ts';

/** To a parent's key: `(task, index, callId, loss)`. */
const CHILD_LOST = `${OWN_METHOD}lost`;

/**
 * Why a parent gets no outcome. The child is `unknown` to its key, or it has `ended` and its outcome is gone.
 * With an `error`, the child has an outcome, and goes on trying to send it.
 */
type Loss = { readonly child: 'unknown' | 'ended' } | { readonly error: string };

type Parts = TaskParts & { readonly tasks: Tasks | undefined };

// ---- At the child's key ----

function sendLoss(outbox: SystemSender, { parent, ticket: callId }: Asker, loss: Loss): void {
  outbox.addSystemMessage(parent.address, CHILD_LOST, [parent.task, parent.index, callId, loss]);
}

/** Answers only if no outcome will come. A parent that has got the outcome meanwhile ignores the answer. */
async function onAskChild(parts: Parts, callId: string, parent: Parent): Promise<void> {
  const asker = { parent, ticket: callId };
  // The arguments of that message are `(task, runId, index, outcome, callId)`.
  const isOutcome = ({ method, args: [, run, index] }: StoredSend): boolean =>
    method === CHILD_ENDED && run === parent.run && index === parent.index;
  if (parts.callers.find(callId) !== undefined) return;
  // If the outcome is still in the outbox, it is sent again now. The parent is told if that fails.
  if (parts.outbox.hurry(isOutcome, asker)) return;
  const child = (await parts.receiptOf(callId)) === undefined ? 'unknown' : 'ended';
  sendLoss(parts.outbox, asker, { child });
}

/** Whether this key would refuse a call from that time, because its receipt may have expired. */
function isTooOld({ life }: Parts, sinceMs: number): boolean {
  const { clock } = life;
  const isExplicit = true;
  const once = Once.of('durable', '', isExplicit, DELIVERY_MS, clock.nowMs());
  once.durable = { sinceMs };
  return new Keyed(once, '', clock, life.definition.options.idempotencyTtl).mayBeForgotten();
}

/**
 * Cancels the run of a `call()`. If that call has not come yet, this stores a receipt that refuses it.
 *
 * | This key has | A parent that waits gets |
 * |---|---|
 * | an open or queued child | the outcome of that child, when the cancellation has ended it |
 * | the receipt of an ended child, or of a method that has committed without an answer | what `onAskChild` sends |
 * | the receipt of a method that has answered without a run | that answer |
 * | no receipt, but one may have expired | what `onAskChild` sends |
 * | another receipt, or none | the refusal |
 *
 * @param parent - null if the parent waits for no outcome
 * @param sinceMs - since when this key may have the call, or the earliest possible time if the parent knows
 *   that it had. A stored message may lack it
 * @param isSure - whether this key would still hold the receipt, if the call had committed
 */
function onCancelChild(
  parts: Parts,
  callId: string,
  parent: Parent | null,
  sinceMs = Infinity,
  isSure = false,
): unknown {
  const open = parts.callers.find(callId);
  if (open !== undefined) return open.owner.cancelRunOf(callId, parent !== null);
  const isHeld = isSure && parts.life.definition.options.merge === undefined;
  return cancelByReceipt(parts, callId, parent, isHeld ? Infinity : sinceMs);
}

async function cancelByReceipt(
  parts: Parts,
  callId: string,
  parent: Parent | null,
  sinceMs: number,
): Promise<void> {
  const isAwaited = parent !== null;
  const receipt = await parts.receiptOf(callId);
  // A child has ended, and its outcome is in the outbox, has arrived, or is lost. Or the method has
  // committed, and has then failed or deferred its reply.
  const hasBegun = receipt?.outcome === 'begun';
  // This key cannot say that such an old call has not committed. A late copy is refused for its age.
  const mayBeForgotten = receipt === undefined && isTooOld(parts, sinceMs);
  if (hasBegun || mayBeForgotten) return isAwaited ? await onAskChild(parts, callId, parent) : undefined;
  const refusal = cancelled(`the call was cancelled before it had a result in ${parts.fullKey}`);
  // The refusal must outlast any late copy of the call.
  const untilMs = parts.nowMs + (parts.life.definition.options.idempotencyTtl ?? 0) + DAY_MS;
  if (receipt === undefined)
    parts.write({ id: callId, untilMs, call: '', outcome: 'error', value: refusal.value });
  if (!isAwaited) return;
  // A receipt with an empty `call` is the refusal above, from an earlier copy of this message, and must not
  // reach the parent as an error of the method.
  const answer = receipt?.call ? outcomeIn(receipt) : undefined;
  tellParent(parts, parent, callId, answer ?? refusal);
}

// ---- At the parent's key ----

/** Returns the step of a call. After a restore, a call with a named key can have another index. */
function stepOfCall(
  run: Run | undefined,
  id: string,
  index: number,
  callId?: string,
): StepRecord | undefined {
  if (run?.head.run !== id) return undefined;
  const step = run.steps[index];
  if (!hasNamedKeys(run.head) || callId === undefined) return step;
  const isMeant = (one: StepRecord): boolean => callIdOf(run.head, one) === callId;
  return step !== undefined && isMeant(step) ? step : run.openSteps().find(isMeant);
}

/** Whether a run may still make this call, or ask about it. */
export function isOpenCall(
  tasks: Tasks | undefined,
  callId: string,
  name: string,
  runId: string,
  index: number,
): boolean {
  const step = stepOfCall(tasks?.named(name)?.run, runId, index, callId);
  return step !== undefined && step.end === undefined;
}

function onChildEnded(
  parts: Parts,
  name: string,
  runId: string,
  index: number,
  outcome: RunOutcome,
  callId?: string,
): void {
  const task = parts.tasks?.named(name);
  const step = stepOfCall(task?.run, runId, index, callId);
  // The outcome may come before the answer to the call. So `awaitsChild` would be too strict here.
  const isAwaited = step !== undefined && step.end === undefined && mayHaveChild(step);
  if (isAwaited) takeOutcome(task!, step, outcome);
  // No step awaits the outcome here, but a newer process of this key may have the run. `confirmUnknown` makes
  // sure that a replaced process fails instead of acknowledging the message, so the child sends it again.
  else parts.callers.confirmUnknown();
}

/**
 * No outcome will come. The run becomes stuck, which leaves it to an operator. That holds for a cancelled run
 * too, whose body would otherwise compensate a call that may have had its effect.
 */
function onChildLost(parts: Parts, name: string, index: number, callId: string, loss: Loss): void {
  const task = parts.tasks?.named(name);
  const run = task?.run;
  const step = run?.steps[index];
  // A late message may be about an earlier run, or about the call before a retry. Its call id then differs.
  if (!task || !run || !step || !awaitsChild(step) || callId !== callIdOf(run.head, step)) return;
  // After an `error`, the outcome may still come, so the step goes on awaiting it.
  if ('child' in loss) run.changeStep(index, { type: 'child lost', how: loss.child });
  // Whatever resumes the stuck run, the run then asks its children again at once.
  run.changeHead({ type: 'plan question', atMs: parts.nowMs });
  // A run that is stuck already keeps its reason.
  if (task.isActive) task.markStuck(problemOf(run, step, loss));
}

const LOSSES = {
  unknown:
    'knows nothing of it: that key was removed by a tool, was not copied, or one of the two comes from a backup. The call may have had its effect. Restore that key, or check it',
  ended:
    'no longer has its outcome: that was dropped by force, or this key comes from a backup or an older copy. The child has run',
};

const GO_ON = '`beamish tasks retry --committed` goes on after the call';

function problemOf(run: Run, step: StepRecord, loss: Loss): Problem {
  const problem = (per: string, text: string): Problem => ({
    text: `"${labelOf(step)}" ${text}`,
    step: labelOf(step),
    code: 'error' in loss ? 'CHILD_OUTCOME_UNDELIVERABLE' : 'CHILD_RUN_MISSING',
    per,
  });
  if ('error' in loss)
    return problem(
      'error',
      `waits for a child, but ${step.to} cannot deliver its outcome. If that is too large, raise limits.frameBytes or the limit of this storage. ${GO_ON}, without its result: ${loss.error}`,
    );
  // Force makes the step due, and a cancelled step that is due gets its cancellation instead of an attempt.
  if (isCancelled(run, step))
    return problem(
      'cancelled',
      `is cancelled, but ${step.to} cannot say how that call has ended: its record is lost, or its method has committed without an answer. Check that key. ${GO_ON}, and with --force instead, the call counts as cancelled`,
    );
  if (step.givesUp && loss.child === 'ended')
    return problem(
      loss.child,
      `has no retries left, but ${step.to} has committed that call, and has no answer for it. ${GO_ON}, and --force runs the method again`,
    );
  const what = step.givesUp ? 'asks whether its call has committed' : 'waits for a child';
  return problem(
    loss.child,
    `${what}, but ${step.to} ${LOSSES[loss.child]}. ${GO_ON}, and --force runs the method again, like that of each other lost child`,
  );
}

function logUnreachable({ life, fullKey }: KeyParts, { to }: StoredSend, error: unknown): void {
  const line = `a task of ${fullKey} waits for a child in ${to}, which it cannot reach. Check that a node hosts that key and can start it: ${textOf(error)}`;
  life.report('CHILD_UNREACHABLE', line);
}

/** Warns if a step waits for a receiver that does not answer its cancellation. */
function logUnanswered(parts: KeyParts, { to, args, failures }: StoredSend, error: unknown): void {
  const parent = args[1] as Parent | null;
  // A single failure is ordinary, for example during a failover.
  if (parent === null || failures === 1) return;
  // The outbox passes its whole key, but knows only the lower parts of it.
  const task = (parts as Parts).tasks?.named(parent.task);
  const step = task?.run?.head.run === parent.run ? task.run.steps[parent.index] : undefined;
  if (step === undefined || !awaitsChild(step)) return;
  const text = `gives up its call "${labelOf(step)}", and waits until ${to} says how that call has ended. Check that a node hosts that key, and that its methods answer: ${textOf(error)}`;
  warnOfRun(task!.owner, task!.run!, 'CALL_AWAITS_CONFIRMATION', text, step);
}

export const CHILD_METHODS = {
  [ASK_CHILD]: onAskChild,
  [CANCEL_CHILD]: onCancelChild,
  [CHILD_ENDED]: onChildEnded,
  [CHILD_LOST]: onChildLost,
};

export const CHILD_MESSAGES: Readonly<Record<string, MessageRules>> = {
  [ASK_CHILD]: { givenUp: logUnreachable },
  [CANCEL_CHILD]: { failed: logUnanswered },
  [CHILD_ENDED]: {
    undeliverable: (outbox, asker, error) => sendLoss(outbox, asker, { error: textOf(error) }),
  },
};
