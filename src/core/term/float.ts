import { recognise } from '../copies.ts';
import { EncodeError } from '../errors.ts';
import { INSPECT, PRINT, printFloat } from './print.ts';

/** A number that is sent as an Erlang float even if it is whole. */
export class Float {
  /** The number. */
  readonly value: number;

  /** @throws EncodeError for NaN and infinities: Erlang has no such floats */
  constructor(value: number) {
    if (!Number.isFinite(value)) throw new EncodeError(`${value} is not an Erlang float`);
    this.value = value;
  }

  valueOf(): number {
    return this.value;
  }

  [PRINT](): string {
    return printFloat(this.value);
  }

  [INSPECT](): string {
    return printFloat(this.value);
  }
}

recognise(Float, 'Float');

/** Makes an Erlang float: `2` is sent as the integer 2, `float(2)` as 2.0. */
export function float(value: number): Float {
  return new Float(value);
}
