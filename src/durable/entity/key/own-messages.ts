/** The messages that the process of a key gets from its host or from itself. No caller waits for them. */

/** An empty message. It makes a process without other messages notice that it must end. */
export const WAKE = Symbol('wake');

/**
 * A function that a process posts to itself. A process that leaves drops it without notice, so whoever awaits
 * it must also watch for that end. With `state`, it is no handler until it calls `handlers.run`.
 */
export class Due {
  readonly run: () => unknown;
  /** Whether it runs a user's handler, as for an alarm. Then it is background work, and delays a stop. */
  readonly isHandler: boolean;

  constructor(run: () => unknown, isHandler = false) {
    this.isHandler = isHandler;
    this.run = run;
  }
}

export const isNoteToSelf = (message: unknown): boolean => message === WAKE || message instanceof Due;
