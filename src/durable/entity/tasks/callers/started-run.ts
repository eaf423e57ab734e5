/** What `task.run()` in `../task-api.ts` shares with the call of the method that uses it. */
import type { ReplyError } from '../../../../core/errors.ts';
import type { StoredCaller } from '../../../storage/formats/stored-sends.ts';
import type { Handler } from '../../state/handlers.ts';

/**
 * What `task.run()` returns. A method that returns it gives its caller the outcome of that run.
 *
 * The object has no `then`, so it passes `await` and `return` unchanged. It extends `Promise` only so that
 * `onAwait` sees a mistaken `await`: that reads the `constructor` of a promise, and `return` does not. The
 * method then gets a warning, and fails if it changes anything afterwards.
 */
export class StartedRun extends (Promise as new (executor: () => void) => object) {
  /** Undefined if nobody waits, as in a cast. */
  readonly callId: string | undefined;
  /** The task. Undefined for a run that an earlier call has started. */
  readonly task: string | undefined;
  /** Set by `../changes.ts` or `../task-api.ts` if the start was taken back, so that the run never begins. */
  isUndone = false;
  /** Set only until the method has returned, because middleware may rightly await the result. */
  onAwait: (() => void) | undefined;

  constructor(callId: string | undefined, task?: string) {
    super(() => {});
    this.callId = callId;
    this.task = task;
  }
}

// This cuts `Promise.prototype`, with its `then`, out of the chain. The objects are still native promises.
Object.setPrototypeOf(StartedRun.prototype, Object.prototype);
Object.defineProperty(StartedRun.prototype, 'constructor', {
  get(this: StartedRun): unknown {
    this.onAwait?.();
    return StartedRun;
  },
});

/** The handler of a call, a cast or a message. `../../stateful/call.ts` implements this. */
export interface MethodCall extends Handler {
  readonly kind: 'call';
  /** Whether anybody gets the answer. False for a cast, a message, or a send of an outbox. */
  readonly isAwaited: boolean;
  /** The id of the run that has made this call with `call()`, if one has. */
  readonly callingRun: string | undefined;
  /** What `task.run()` has thrown because its task was busy. */
  busyError: ReplyError | undefined;
  /** For `task.run()`. Returns who waits for the run with this id, and what the method must return. */
  startsRun(task: string, id: string): readonly [StoredCaller | undefined, StartedRun];
}

export const isCall = (handler: Handler | undefined): handler is MethodCall => handler?.kind === 'call';
