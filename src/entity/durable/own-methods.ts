/**
 * Beamish's own messages between keys with `state`: the handlers that each such key has, and what its outbox
 * must know to send them. The handlers run like any other. But `aroundCall` does not see them, and a key that
 * does not exist answers them without its setup.
 */
import type { Method } from '../../actor/behaviour.ts';
import { AWAIT_RUN, methodOf, PendingCall } from '../../process/index.ts';
import { GRANTED, LIMITER_MESSAGES } from '../limiters/index.ts';
import type { SystemMessages } from '../outbox/index.ts';
import { CHILD_MESSAGES, CHILD_METHODS } from '../tasks/child-messages.ts';
import { onGranted } from '../tasks/grants.ts';
import type { Tasks } from '../tasks/index.ts';
import type { TaskParts } from '../tasks/owner.ts';

export interface OwnParts extends TaskParts {
  /** Undefined unless the code or the storage has a task. */
  readonly tasks: Tasks | undefined;
}

export const SYSTEM_MESSAGES: SystemMessages = new Map(
  Object.entries({ ...CHILD_MESSAGES, ...LIMITER_MESSAGES }),
);

/** The methods of a limiter are not here, because they need the limiter's setup. */
const OWN_METHODS: Readonly<Record<string, (parts: OwnParts, ...args: never[]) => unknown>> = {
  [AWAIT_RUN]: ({ callers }, callId: string) => callers.follow(String(callId)),
  [GRANTED]: onGranted,
  ...CHILD_METHODS,
};

export function isOwnCall(message: unknown): boolean {
  const method = message instanceof PendingCall ? (message.method ?? methodOf(message.request)) : undefined;
  return method !== undefined && Object.hasOwn(OWN_METHODS, method);
}

export const ownMethodOf = (parts: OwnParts, name: string): Method | undefined =>
  Object.hasOwn(OWN_METHODS, name) ? (OWN_METHODS[name]!.bind(undefined, parts) as Method) : undefined;
