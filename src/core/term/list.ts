import { recognise } from '../copies.ts';
import { EncodeError } from '../errors.ts';
import { INSPECT, inspectTerm, PRINT, printAll } from './print.ts';

/** An Erlang list that does not end with the empty list: `[a, b | tail]`. It has at least one element. */
export class ImproperList {
  /** The elements before the tail, at least one. */
  readonly elements: readonly unknown[];
  /** What follows the last element: any value but a list. */
  readonly tail: unknown;

  constructor(elements: readonly unknown[], tail: unknown) {
    if (elements.length === 0) throw new EncodeError('an improper list needs at least one element');
    if (Array.isArray(tail))
      throw new EncodeError(
        'the tail of an improper list cannot be an array; use a plain array for the whole list',
      );
    this.elements = elements;
    this.tail = tail;
  }

  [PRINT](print: (value: unknown) => string): string {
    return `[${printAll(this.elements, print)}|${print(this.tail)}]`;
  }

  toString(): string {
    return inspectTerm(this);
  }

  [INSPECT](): string {
    return inspectTerm(this);
  }
}

recognise(ImproperList, 'ImproperList');

/**
 * Converts text to a charlist, Erlang's older form of strings: a list of code points. `text()` converts it
 * back.
 */
export function charlist(characters: string): number[] {
  const list: number[] = [];
  for (const character of characters) list.push(character.codePointAt(0)!);
  return list;
}
