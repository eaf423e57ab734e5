/**
 * Beamish's own messages between keys with `state`: the handlers that each such key has, and what its outbox
 * must know to send them. The handlers run like any other. But the middleware `aroundCall` does not see them,
 * and a key that does not exist answers them without running the user's setup, which could create it.
 */

import type { Method } from '../../../core/actor/behaviour.ts';
import { activeContext } from '../../../core/platform/call-context.ts';
import { AWAIT_RUN, methodOf, PendingCall, partsOfTicket } from '../../../core/process/index.ts';
import type { Question } from '../../storage/formats/stored-sends.ts';
import { GRANTED, LIMITER_MESSAGES } from '../limiters/index.ts';
import type { Outbox, SystemMessages } from '../outbox/index.ts';
import type { Writer } from '../state/writer.ts';
import { onGranted } from '../tasks/admission/grants.ts';
import { CHILD_MESSAGES, CHILD_METHODS, isOpenCall } from '../tasks/children/child-messages.ts';
import type { Tasks } from '../tasks/index.ts';
import type { TaskParts } from '../tasks/owner.ts';
import { type DueQuestions, MAY_REPEAT } from './held-receipts.ts';
import { filterFor } from './late-answer.ts';

/** The key on which these handlers work. */
export interface OwnParts extends TaskParts {
  /** Undefined unless the code or the storage has a task. */
  readonly tasks: Tasks | undefined;
  useTasks(): Tasks;
  /** Unlike `outbox`, a read of this does not create an outbox. */
  readonly usedOutbox: Outbox | undefined;
  readonly store: { readonly writer: Writer };
  readonly dueQuestions: DueQuestions | undefined;
}

function mayRepeat(
  { usedOutbox, tasks, store, dueQuestions }: OwnParts,
  to: string,
  questions: readonly Question[],
): string[] {
  dueQuestions?.came(questions.length);
  // The answer must wait until the storage knows of each outcome that it is based on.
  if (questions.some(({ id, step }) => step !== undefined || usedOutbox?.messages.hasArrived(id)))
    store.writer.flushSoon();
  const sends = usedOutbox?.messages.openIdsTo(to) ?? [];
  const isOpen = ({ id, step }: Question): boolean =>
    step === undefined ? sends.includes(id) : isOpenCall(tasks, id, ...step);
  return questions.filter(isOpen).map(({ id }) => id);
}

/** `core/process/runs.ts` describes the arguments. */
function followRun(
  { callers, life }: OwnParts,
  ticket: string,
  method?: string,
  ...args: unknown[]
): unknown {
  const { isFiltered, call, callId } = partsOfTicket(String(ticket));
  if (!isFiltered) return callers.streams.follow(callId, call);
  if (method === undefined)
    throw new TypeError(
      "the run's result must pass aroundCall, which needs the first call. Upgrade the caller",
    );
  const filter = filterFor(life.process, String(method), args, activeContext());
  return callers.streams.follow(callId, call, filter);
}

/** The outbox's rules for these messages, by the name of the method. */
export const SYSTEM_MESSAGES: SystemMessages = new Map(
  Object.entries({ ...CHILD_MESSAGES, ...LIMITER_MESSAGES }),
);

/**
 * The handlers, by the name of the method:
 *
 * - `AWAIT_RUN`: a client waits for the outcome of a task's run.
 * - `GRANTED`: a limiter gives a step its permit.
 * - `MAY_REPEAT`: a receiver asks whether it must still hold the receipts of this key's messages.
 * - `CHILD_METHODS`: the messages between a parent run and its child.
 *
 * The methods of a limiter are not here, because they need the limiter's setup. These handlers get no
 * receipts, so they must tolerate duplicates, and they must leave the state alone, which their commit points
 * do not compare. Other releases send these names and arguments too.
 */
const OWN_METHODS: Readonly<Record<string, (parts: OwnParts, ...args: never[]) => unknown>> = {
  [AWAIT_RUN]: followRun,
  [GRANTED]: onGranted,
  [MAY_REPEAT]: mayRepeat,
  ...CHILD_METHODS,
};

export const isOwnMethod = (name: string): boolean => Object.hasOwn(OWN_METHODS, name);

export function isOwnCall(message: unknown): boolean {
  const method = message instanceof PendingCall ? (message.method ?? methodOf(message.request)) : undefined;
  return method !== undefined && isOwnMethod(method);
}

export const ownMethodOf = (parts: OwnParts, name: string): Method | undefined =>
  isOwnMethod(name) ? (OWN_METHODS[name]!.bind(undefined, parts) as Method) : undefined;
