/** The messages that the process of a key gets from its host or from itself. No caller waits for them. */

/** An empty message. It makes a process without other messages notice that it must end. */
export const WAKE = Symbol('wake');

/** A function that a process posts to itself. It does not move to the next process of the key. */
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
