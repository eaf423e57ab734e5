/**
 * Cancellation: a caller's timeout or signal aborts `callSignal`, and a call that still waits is not run. A
 * caller that ends or loses its connection cancels nothing, as in Erlang.
 *
 * On one node, the `PendingCall` has the flag `isCancelled`. To another node, the caller sends DEMONITOR_P
 * with a variant of the call's reference (`refs.ts`). Nodes that do not know this variant ignore it.
 */
import { isError } from '../errors.ts';
import type { Pid, Ref } from '../term/identifiers.ts';
import { Tuple } from '../term/tuple.ts';
import { GEN_CALL } from './pending-calls.ts';
import type { Monitor } from './process.ts';
import { isOfCall } from './refs.ts';
import type { ProcessSystem } from './system.ts';

/** The reason of an aborted `callSignal`. Libraries know this name from `fetch`. */
export const abortError = (): Error => new DOMException('the caller no longer waits', 'AbortError');

/** Whether an error only says that some work was aborted. */
export function isAbort(error: unknown): boolean {
  if (!isError(error)) return false;
  const { name, code, constructor: type } = error as Error & { readonly code?: unknown };
  return /abort/i.test(`${name} ${type?.name}`) || code === 'ERR_STREAM_PREMATURE_CLOSE';
}

/** Calls the listener if a caller on another Beamish node cancels the call with this tag. */
export function whenCancelled(system: ProcessSystem, caller: Pid, tag: unknown, listener: () => void): void {
  const monitor = isOfCall(tag) ? system.signals.watcherOf(caller, tag) : undefined;
  if (monitor !== undefined) monitor.onCancel = listener;
}

/** A caller on another node has cancelled the call that this monitor belongs to. */
export function cancelFrom({ onCancel, target, ref }: Monitor): void {
  const { mailbox } = target!;
  if (onCancel !== undefined) onCancel();
  else if (mailbox !== undefined)
    for (let at = 0; at < mailbox.length; at += 1)
      if (isCallWith(mailbox.at(at), ref)) {
        target!.takeAt(at);
        return;
      }
}

function isCallWith(message: unknown, ref: Ref): boolean {
  if (!(message instanceof Tuple) || message.elements[0] !== GEN_CALL) return false;
  const from = message.elements[1];
  const tag = from instanceof Tuple ? from.elements[1] : undefined;
  return isOfCall(tag) && tag.key === ref.key;
}
