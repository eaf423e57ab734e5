/**
 * The methods that each entity with `state` has for Beamish itself. They are handlers like any other, but
 * `aroundCall` does not see them, and a key that does not exist answers them without its setup.
 */
import type { Method } from '../../actor/behaviour.ts';
import { AWAIT_RUN, methodOf, OWN_METHOD, PendingCall } from '../../process/index.ts';
import type { Parent } from '../../storage/stored-sends.ts';
import type { KeyParts } from './parts.ts';
import { DAY_MS } from './receipts.ts';
import {
  CANCEL_CHILD,
  CHILD_ENDED,
  cancelled,
  HAS_RUN,
  outcomeIn,
  type RunOutcome,
} from './tasks/callers.ts';
import type { Tasks } from './tasks/index.ts';

export type OwnParts = KeyParts & { readonly tasks: Tasks | undefined };

export const isOwnCall = (message: unknown): boolean =>
  message instanceof PendingCall &&
  (message.method ?? methodOf(message.request))?.startsWith(OWN_METHOD) === true;

/**
 * Cancels the run of a `call()`. If that call has not come yet, a receipt refuses it.
 * @param parent - null if it waits for no outcome
 */
async function cancelChild(parts: OwnParts, ticket: string, parent: Parent | null): Promise<void> {
  const { callers } = parts;
  const open = callers.find(ticket);
  if (open !== undefined) return open.owner.cancelRunOf(ticket, parent !== null);
  const receipt = await parts.receiptOf(ticket);
  if (receipt?.value === HAS_RUN && receipt.outcome === 'begun') return;
  const none = cancelled(`the call was cancelled before it had a result in ${parts.fullKey}`);
  const untilMs = parts.nowMs + (parts.life.definition.options.idempotencyTtl ?? 0) + DAY_MS;
  if (receipt === undefined)
    parts.write({ id: ticket, untilMs, call: '', outcome: 'error', value: none.value });
  // A receipt without a call is that of an earlier copy of this signal.
  if (parent !== null) callers.tell(parent, (receipt?.call && outcomeIn(receipt)) || none);
}

export function ownMethodOf(parts: OwnParts, name: string): Method | undefined {
  const methods: Record<string, (...args: never[]) => unknown> = {
    [AWAIT_RUN]: (ticket: string) => parts.callers.follow(String(ticket)),
    [CANCEL_CHILD]: (ticket: string, parent: Parent | null) => cancelChild(parts, ticket, parent),
    [CHILD_ENDED]: (task: string, run: string, index: number, outcome: RunOutcome) => {
      if (!parts.tasks?.childEnded(task, run, index, outcome)) parts.callers.confirmUnknown();
    },
  };
  return Object.hasOwn(methods, name) ? (methods[name] as Method) : undefined;
}
