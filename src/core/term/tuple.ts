import { recognise } from '../copies.ts';
import { INSPECT, inspectTerm, PRINT, printAll } from './print.ts';

/** An Erlang tuple. It can be destructured like an array: `const [tag, value] = message`. */
export class Tuple<T extends readonly unknown[] = readonly unknown[]> implements Iterable<T[number]> {
  /** The elements, as an array. */
  readonly elements: T;

  constructor(elements: T) {
    this.elements = elements;
  }

  /** The number of elements. */
  get length(): T['length'] {
    return this.elements.length;
  }

  /**
   * Returns an element by its position from 0, or from the end if negative. Returns undefined outside the
   * tuple.
   */
  at<I extends number>(index: I): T[I] {
    return this.elements.at(index) as T[I];
  }

  /** Iterates over the elements. */
  [Symbol.iterator](): Iterator<T[number]> {
    return this.elements[Symbol.iterator]();
  }

  [PRINT](print: (value: unknown) => string): string {
    return `{${printAll(this.elements, print)}}`;
  }

  toString(): string {
    return inspectTerm(this);
  }

  [INSPECT](): string {
    return inspectTerm(this);
  }
}

recognise(Tuple, 'Tuple');

/** Makes an Erlang tuple: `tuple(atom('ok'), 1)` is `{ok, 1}`. */
export function tuple<const T extends readonly unknown[]>(...elements: T): Tuple<T> {
  return new Tuple(elements);
}

/**
 * Returns an array for `count` elements, which the caller sets in order. An empty array would grow to 17
 * places at once. But a large count may be a lie of the sender, so it gets no memory in advance.
 */
export function elementsFor(count: number): unknown[] {
  return count <= 16 ? new Array(count) : [];
}
