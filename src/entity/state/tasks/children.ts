/**
 * The steps that `call()` makes. An attempt delivers the call (`delivery.ts`). If the method returns a run,
 * the step then *awaits* it, without an attempt or a process, until the child's signal ends it.
 *
 * From `sinceMs` on, a child may exist, whatever the attempts have said. So a step that has this time and is
 * given up sends a cancellation, which also refuses the call if that comes later.
 */
import { isHookError, isRefusal, Once, type ProcessSystem } from '../../../process/index.ts';
import type { Parent } from '../../../storage/stored-sends.ts';
import type { StepRecord } from '../../../storage/stored-tasks.ts';
import { atom } from '../../../term/atom.ts';
import type { KeyParts } from '../parts.ts';
import { Undelivered } from './attempt.ts';
import { CANCEL_CHILD } from './callers.ts';
import { callerOn, deliver, isFinal, type Message } from './delivery.ts';
import type { Head } from './run.ts';

/** The answer to a `call()` whose method has returned a run. */
export const STARTED = atom('$beamish:started');

/** A longer circle of calls is not found. */
const MAX_ANCESTORS = 1_000;
export const markOf = (run: string): string => run.slice(0, 12);

const idOf = ({ run }: Head, { index, refusals }: StepRecord): string =>
  `${run}-${index}${refusals === undefined ? '' : `-${refusals}`}`;

function parentOf(address: string, { name, run, caller }: Head, { index }: StepRecord): Parent {
  const ancestors = [...(caller?.parent?.ancestors ?? []), markOf(run)].slice(-MAX_ANCESTORS);
  return { address, task: name, run, index, ancestors };
}

/** Returns the function of an attempt. Only the `ReplyError` of the method is an answer. */
export function attemptOf(
  { life, fullKey }: KeyParts,
  head: Head,
  step: StepRecord,
  { timeout, ...message }: Message & { readonly timeout: number },
): (context: { readonly signal: AbortSignal }) => Promise<unknown> {
  const system: ProcessSystem = life.process.system;
  const delivery = {
    id: idOf(head, step),
    sinceMs: step.sinceMs!,
    parent: parentOf(fullKey, head, step),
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
  const parent = awaits ? { ...parentOf(fullKey, head, step), ancestors: [] } : null;
  outbox.signal(step.to!, CANCEL_CHILD, [Once.idOf('durable', idOf(head, step)), parent]);
}
