/**
 * The steps that `call()` makes. An attempt delivers the call (`delivery.ts`). If the method returns a run,
 * the step then *awaits* it, without an attempt or a process, until the child's signal ends it.
 *
 * From `sinceMs` on, a child may exist, whatever the attempts have said. So a step that has this time and is
 * given up sends a cancellation, which also refuses the call if that comes later.
 *
 * A tool or a restored backup can take the child or its signal away. So a run that waits asks its children
 * now and then. Only one that cannot give an outcome answers, and the run is then stuck. It is no error for
 * the body, because the child may have done its work.
 */
import { isHookError, isRefusal, Once, type ProcessSystem } from '../../process/index.ts';
import type { Parent } from '../../storage/stored-sends.ts';
import { labelOf, type StepRecord } from '../../storage/stored-tasks.ts';
import { atom } from '../../term/atom.ts';
import type { KeyParts } from './owner.ts';
import { Undelivered } from './attempt.ts';
import type { Problem } from './body.ts';
import { ASK_CHILD, CANCEL_CHILD, callerOn, deliver, isFinal, type Loss, type Message } from '../outbox/delivery.ts';
import type { Head, Run } from './run.ts';

/** The answer to a `call()` whose method has returned a run. */
export const STARTED = atom('$beamish:started');

/** A longer circle of calls is not found. */
const MAX_ANCESTORS = 1_000;
/** A run asks its children whenever its wait has doubled, within these bounds. */
const SHORTEST_PAUSE_MS = 3_600_000;
const LONGEST_PAUSE_MS = 86_400_000;

export const markOf = (run: string): string => run.slice(0, 12);

const idOf = ({ run }: Head, { index, refusals }: StepRecord): string =>
  `${run}-${index}${refusals === undefined ? '' : `-${refusals}`}`;

/** Under this, the receiver knows the call. */
export const ticketOfCall = (head: Head, step: StepRecord): string => Once.idOf('durable', idOf(head, step));

function parentOf(address: string, { name, run }: Head, { index }: StepRecord): Parent {
  return { address, task: name, run, index, ancestors: [] };
}

/** Returns the function of an attempt. Only the `ReplyError` of the method is an answer. */
export function attemptOf(
  { life, fullKey }: KeyParts,
  head: Head,
  step: StepRecord,
  { timeout, ...message }: Message & { readonly timeout: number },
): (context: { readonly signal: AbortSignal }) => Promise<unknown> {
  const system: ProcessSystem = life.process.system;
  const ancestors = [...(head.caller?.parent?.ancestors ?? []), markOf(head.run)].slice(-MAX_ANCESTORS);
  const delivery = {
    id: idOf(head, step),
    sinceMs: step.sinceMs!,
    parent: { ...parentOf(fullKey, head, step), ancestors },
    timeout,
  };
  return ({ signal }) =>
    deliver(system, callerOn(system), message, { ...delivery, signal }).catch((error: unknown) => {
      if (isFinal(error)) throw new Undelivered(error, true);
      throw isRefusal(error) || isHookError(error) ? new Undelivered(error, false) : error;
    });
}

/** For a commit point. @param awaits - whether the child's outcome is still wanted */
export function cancelChild(
  { outbox, fullKey }: KeyParts,
  head: Head,
  step: StepRecord,
  awaits: boolean,
): void {
  const parent = awaits ? parentOf(fullKey, head, step) : null;
  outbox.signal(step.to!, CANCEL_CHILD, [ticketOfCall(head, step), parent]);
}

/** For a commit point. Asks the children if that is due, and returns when it is due next. */
export function askChildren(parts: KeyParts, run: Run): number | undefined {
  const [{ head, children }, { nowMs, fullKey }] = [run, parts];
  let asksMs = children.size === 0 ? undefined : (head.asksMs ?? nowMs + SHORTEST_PAUSE_MS);
  if (asksMs !== undefined && asksMs <= nowMs) {
    // A cancellation may wait for a call that has not arrived yet, and asks as well.
    const method = head.cancel?.isThrown === false ? CANCEL_CHILD : ASK_CHILD;
    let pauseMs = SHORTEST_PAUSE_MS;
    for (const index of children) {
      const { lostChild, ...step } = run.steps[index]!;
      if (lostChild !== undefined) run.record(step);
      parts.outbox.signal(step.to!, method, [ticketOfCall(head, step), parentOf(fullKey, head, step)], true);
      pauseMs = Math.max(pauseMs, nowMs - step.sinceMs!);
    }
    asksMs = nowMs + Math.min(pauseMs, LONGEST_PAUSE_MS);
  }
  if (asksMs !== head.asksMs) run.change({ asksMs });
  return asksMs;
}

const LOSSES = {
  unknown:
    'knows nothing of it: that key was removed by a tool, was not copied, or one of the two comes from a backup. The child may have done its work. Restore it, or a retry runs the method again, like that of each other lost child',
  ended:
    'no longer has its outcome: that was dropped by force, or this key comes from a backup or an older copy. The child has run, and a retry runs the method again, like that of each other lost child',
};

export function problemOf(step: StepRecord, loss: Loss): Problem {
  const why =
    'child' in loss
      ? LOSSES[loss.child]
      : `cannot deliver its outcome. If that is too large, raise limits.frameBytes or the limit of this storage, or cancel the run: ${loss.error}`;
  return { text: `"${labelOf(step)}" waits for a child, but ${step.to} ${why}`, step: labelOf(step) };
}

/** For `beamish tasks retry`. With the same idempotency key, a call finds a child that was restored since. */
export function callLostAgain(run: Run, nowMs: number): void {
  const lost = [...run.children].map((index) => run.steps[index]!).filter(({ lostChild }) => lostChild);
  // If the run is stuck for another reason, nobody has been told of them. It asks again, and is stuck again.
  if (!lost.some((step) => labelOf(step) === run.head.step)) return;
  for (const { lostChild, awaits: _, sinceMs: __, ...step } of lost) {
    const refusals = lostChild === 'ended' && { refusals: (step.refusals ?? 0) + 1 };
    run.record({ ...step, ...refusals, dueMs: nowMs });
  }
}
