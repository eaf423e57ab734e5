/** Describes the form that a value from another node must have, and finds where it differs. */

import { isPlain } from '../checks.ts';
import { showTerm } from './value-text.ts';

/** Returns undefined if the value fits, or else a fault such as `.hears[0]: expected a list, got 1`. */
export type Shape = (value: unknown) => string | undefined;

const SHOWN_CHARACTERS = 60;

const differs = (expected: string, value: unknown): string =>
  `: expected ${expected}, got ${showTerm(value, SHOWN_CHARACTERS)}`;

export const shape =
  (expected: string, fits: (value: unknown) => boolean): Shape =>
  (value) =>
    fits(value) ? undefined : differs(expected, value);

export const anything: Shape = () => undefined;
export const string = shape('a string', (value) => typeof value === 'string');
export const number = shape('a number', (value) => typeof value === 'number' && !Number.isNaN(value));
export const boolean = shape('true or false', (value) => typeof value === 'boolean');

export const integer = (least: number, most: number): Shape =>
  shape(
    `an integer from ${least} to ${most}`,
    (value) => Number.isInteger(value) && (value as number) >= least && (value as number) <= most,
  );

export const oneOf = (...values: readonly unknown[]): Shape =>
  shape(values.join(' or '), (value) => values.includes(value));

export const optional =
  (inner: Shape): Shape =>
  (value) =>
    value === undefined ? undefined : inner(value);

export const listOf =
  (element: Shape): Shape =>
  (value) => {
    if (!Array.isArray(value)) return differs('a list', value);
    for (let i = 0; i < value.length; i += 1) {
      const fault = element(value[i]);
      if (fault !== undefined) return `[${i}]${fault}`;
    }
    return undefined;
  };

/** A list with one shape for each position. A later release may add elements. */
export const positions =
  (...elements: readonly Shape[]): Shape =>
  (value) => {
    if (!Array.isArray(value)) return differs('a list', value);
    for (let i = 0; i < elements.length; i += 1) {
      const fault = elements[i]!(value[i]);
      if (fault !== undefined) return `[${i}]${fault}`;
    }
    return undefined;
  };

/** An object with any keys. */
export const recordOf =
  (field: Shape): Shape =>
  (value) => {
    if (!isPlain(value)) return differs('an object', value);
    for (const [key, inner] of Object.entries(value)) {
      const fault = field(inner);
      if (fault !== undefined) return `[${showTerm(key, SHOWN_CHARACTERS)}]${fault}`;
    }
    return undefined;
  };

/** An object with one shape for each field of `T`. A later release may add fields. */
export function fields<T>(shapes: { readonly [Key in keyof T]-?: Shape }): Shape {
  const all = Object.entries<Shape>(shapes);
  return (value) => {
    if (!isPlain(value)) return differs('an object', value);
    for (const [key, field] of all) {
      const fault = field((value as Readonly<Record<string, unknown>>)[key]);
      if (fault !== undefined) return `.${key}${fault}`;
    }
    return undefined;
  };
}
