/** The messages that the process of a key gets from its host or from itself. No caller waits for them. */

/**
 * The host sends this message to a process that must end, because a process without messages would not notice
 * it.
 */
export const WAKE = Symbol('wake');

/**
 * A message that a process sends to itself when a timer ends. It does not move to the next process of the
 * key, which sets its own timers.
 */
export class Due {
  readonly run: () => unknown;
  /** Whether it runs a handler of the user, such as that of an alarm. */
  readonly isHandler: boolean;

  constructor(run: () => unknown, isHandler = false) {
    this.isHandler = isHandler;
    this.run = run;
  }
}

export const isNoteToSelf = (message: unknown): boolean => message === WAKE || message instanceof Due;
