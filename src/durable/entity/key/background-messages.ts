/**
 * Tells which messages of a key are background work (`../../../core/process/background.ts`): its alarms, and
 * the deliveries of outboxes, of `call()` and of sends from SQL. A key with only such messages waits for a
 * time slice. Any other message ends that wait, because it must not overtake them.
 */
import { type Mailbox, OWN_METHOD, PendingCall } from '../../../core/process/index.ts';
import { Due, isNoteToSelf } from './own-messages.ts';

/** A longer mailbox would take too long to search. Its key shares the run queue with all others. */
const MAX_MESSAGES = 256;

/** Beamish's own methods, such as those of a limiter, are quick, and running work waits for them. */
const isBackground = (message: unknown): boolean =>
  message instanceof PendingCall
    ? message.once?.durable !== undefined && !message.method?.startsWith(OWN_METHOD)
    : message instanceof Due && message.isHandler;

/** Returns whether the first message may wait for a time slice. */
export function mayWait(mailbox: Mailbox): boolean {
  if (!isBackground(mailbox.at(0)) || mailbox.length > MAX_MESSAGES) return false;
  for (let at = 1; at < mailbox.length; at += 1)
    if (!isBackground(mailbox.at(at)) && !isNoteToSelf(mailbox.at(at))) return false;
  return true;
}

/**
 * Moves the key's oldest note to itself to the front, so that the result of a step, for example, is stored
 * without delay. Returns false if there is none. Call this only if `mayWait` is true.
 */
export function advanceOwn(mailbox: Mailbox): boolean {
  for (let at = 1; at < mailbox.length; at += 1) {
    if (isBackground(mailbox.at(at))) continue;
    mailbox.unshift(mailbox.takeAt(at));
    return true;
  }
  return false;
}
