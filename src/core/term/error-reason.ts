import { recognise } from '../copies.ts';
import { messageOf, nameOf } from '../errors.ts';
import { atom } from './atom.ts';
import { Tuple } from './tuple.ts';

export const JS_ERROR = atom('js_error');

/**
 * A thrown error inside an exit reason. Erlang nodes receive `{js_error, Name, Message}`. Beamish nodes also
 * receive the error itself, so that a caller can read its `code`.
 */
export class ErrorReason extends Tuple {
  readonly #error: Error;

  constructor(error: Error, name: unknown = nameOf(error)) {
    super([JS_ERROR, name, messageOf(error)]);
    this.#error = error;
  }

  get error(): Error {
    return this.#error;
  }
}

recognise(ErrorReason, 'ErrorReason');
// Test libraries compare constructors. An `ErrorReason` must equal a plain tuple with the same elements.
Object.defineProperty(ErrorReason.prototype, 'constructor', { value: Tuple });
