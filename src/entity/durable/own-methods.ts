/**
 * The methods that each entity with `state` has for Beamish itself. They are handlers like any other, but
 * `aroundCall` does not see them, and a key that does not exist answers them without its setup.
 */
import type { Method } from '../../actor/behaviour.ts';
import { AWAIT_RUN, methodOf, PendingCall } from '../../process/index.ts';
import type { Parent } from '../../storage/stored-sends.ts';
import type { KeyParts } from '../tasks/owner.ts';
import { DAY_MS } from '../state/receipts.ts';
import { cancelled, HAS_RUN, outcomeIn, type RunOutcome } from '../tasks/callers.ts';
import { ASK_CHILD, CANCEL_CHILD, CHILD_ENDED, CHILD_LOST, type Loss } from '../outbox/delivery.ts';
import type { Tasks } from '../tasks/index.ts';
import { GRANTED, type Grant, type Holder, RELEASE, ticketOf } from '../limiters/permit.ts';

export type OwnParts = KeyParts & { readonly tasks: Tasks | undefined };

/** A limiter has more such names, for which its setup must run. */
export function isOwnCall(message: unknown): boolean {
  const method = message instanceof PendingCall ? (message.method ?? methodOf(message.request)) : undefined;
  return method !== undefined && Object.hasOwn(OWN_METHODS, method);
}

/** A parent that has got the outcome meanwhile ignores the answer. */
async function askChild(parts: OwnParts, ticket: string, parent: Parent): Promise<void> {
  if (parts.callers.find(ticket) !== undefined || parts.outbox.hurryOutcome(parent, ticket)) return;
  const child = (await parts.receiptOf(ticket)) === undefined ? 'unknown' : 'ended';
  parts.outbox.signalLoss(parent, ticket, { child });
}

/**
 * Cancels the run of a `call()`. If that call has not come yet, a receipt refuses it.
 * @param parent - null if it waits for no outcome
 */
async function cancelChild(parts: OwnParts, ticket: string, parent: Parent | null): Promise<void> {
  const { callers } = parts;
  const open = callers.find(ticket);
  if (open !== undefined) return open.owner.cancelRunOf(ticket, parent !== null);
  const receipt = await parts.receiptOf(ticket);
  if (receipt?.value === HAS_RUN && receipt.outcome === 'begun')
    return parent === null ? undefined : await askChild(parts, ticket, parent);
  const none = cancelled(`the call was cancelled before it had a result in ${parts.fullKey}`);
  const untilMs = parts.nowMs + (parts.life.definition.options.idempotencyTtl ?? 0) + DAY_MS;
  if (receipt === undefined)
    parts.write({ id: ticket, untilMs, call: '', outcome: 'error', value: none.value });
  // A receipt without a call is that of an earlier copy of this signal.
  if (parent !== null) callers.tell(parent, (receipt?.call && outcomeIn(receipt)) || none);
}

/** An attempt may still run with an earlier copy of a grant. Then its end or its expiry frees the permit. */
function granted(parts: OwnParts, holder: Holder, grant: Grant, isCopy: boolean): void {
  if (parts.tasks?.granted(holder, grant) !== true && !isCopy)
    parts.outbox.signal(grant.limiter, RELEASE, [ticketOf(holder), true]);
}

const OWN_METHODS: Readonly<Record<string, (parts: OwnParts, ...args: never[]) => unknown>> = {
  [AWAIT_RUN]: ({ callers }, ticket: string) => callers.follow(String(ticket)),
  [CANCEL_CHILD]: cancelChild,
  [CHILD_ENDED]: ({ tasks, callers }, task: string, run: string, index: number, outcome: RunOutcome) => {
    if (!tasks?.childEnded(task, run, index, outcome)) callers.confirmUnknown();
  },
  [ASK_CHILD]: askChild,
  [CHILD_LOST]: ({ tasks }, task: string, index: number, ticket: string, loss: Loss) =>
    tasks?.childLost(task, index, ticket, loss),
  [GRANTED]: granted,
};

export const ownMethodOf = (parts: OwnParts, name: string): Method | undefined =>
  Object.hasOwn(OWN_METHODS, name) ? (OWN_METHODS[name]!.bind(undefined, parts) as Method) : undefined;
