import type { DecodeError, LimitError } from '../../errors.ts';
import type { Tuple } from '../../term/tuple.ts';

/**
 * Stands for a payload that cannot be read: for example, it is too long, nested too deeply, or has a value of
 * a type that this release does not know. The receiver refuses this message and keeps the connection.
 */
export class Unreadable {
  readonly error: DecodeError | LimitError;
  /**
   * The elements of the payload before the one that cannot be read. They show whether the message is a call
   * or an answer.
   */
  readonly start: Tuple;

  constructor(error: DecodeError | LimitError, start: Tuple) {
    this.error = error;
    this.start = start;
  }
}
