/** Describes the form that a value from another node must have, and finds where it differs. */

import { isPlain } from '../checks.ts';
import { showTerm } from './value-text.ts';

/** Returns undefined if the value fits, or else a fault such as `.hears[0]: expected a list, got 1`. */
export interface Shape<T = unknown> {
  (value: unknown): string | undefined;
  /** Never set. It carries the type for `TypeOf`. */
  readonly type?: readonly [T];
}

/** The type of the values that fit a shape. With it, a message is declared once. */
export type TypeOf<S extends Shape> = NonNullable<S['type']>[0];

type Shapes = Readonly<Record<string, Shape>>;
type Optional<S extends Shapes> = { [K in keyof S]: undefined extends TypeOf<S[K]> ? K : never }[keyof S];
export type Fields<S extends Shapes> = {
  readonly [K in keyof S as Exclude<K, Optional<S>>]: TypeOf<S[K]>;
} & {
  readonly [K in keyof S as Extract<K, Optional<S>>]?: TypeOf<S[K]>;
};

const SHOWN_CHARACTERS = 60;

const differs = (expected: string, value: unknown): string =>
  `: expected ${expected}, got ${showTerm(value, SHOWN_CHARACTERS)}`;

export const shape =
  <T>(expected: string, fits: (value: unknown) => boolean): Shape<T> =>
  (value) =>
    fits(value) ? undefined : differs(expected, value);

export const anything: Shape = () => undefined;
export const string = shape<string>('a string', (value) => typeof value === 'string');
export const number = shape<number>('a number', (value) => typeof value === 'number' && !Number.isNaN(value));
export const boolean = shape<boolean>('true or false', (value) => typeof value === 'boolean');

export const integer = (least: number, most: number): Shape<number> =>
  shape(
    `an integer from ${least} to ${most}`,
    (value) => Number.isInteger(value) && (value as number) >= least && (value as number) <= most,
  );

export const oneOf = <const T extends readonly unknown[]>(...values: T): Shape<T[number]> =>
  shape(values.join(' or '), (value) => values.includes(value));

export const optional =
  <T>(inner: Shape<T>): Shape<T | undefined> =>
  (value) =>
    value === undefined ? undefined : inner(value);

export const listOf =
  <T>(element: Shape<T>): Shape<readonly T[]> =>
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
  <S extends readonly Shape[]>(...elements: S): Shape<{ readonly [At in keyof S]: TypeOf<S[At]> }> =>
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
  <T>(field: Shape<T>): Shape<Readonly<Record<string, T>>> =>
  (value) => {
    if (!isPlain(value)) return differs('an object', value);
    for (const [key, inner] of Object.entries(value)) {
      const fault = field(inner);
      if (fault !== undefined) return `[${showTerm(key, SHOWN_CHARACTERS)}]${fault}`;
    }
    return undefined;
  };

/** An object with one shape for each field. A later release may add fields. */
export function fields<S extends Shapes>(shapes: S): Shape<Fields<S>> {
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
