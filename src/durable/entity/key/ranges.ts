/**
 * Queries and tables sort values by their type first, and `null` lowest. That order is no answer to whether
 * an invoice without a due date is overdue, or a number is before a `Date`. This file finds the parts of the
 * order that a bound cannot be compared with. In arrays, the first element that differs decides, as in SQL.
 */
import {
  ALL,
  type Bounds,
  encodeValue,
  type Ordered,
  startingWith,
} from '../../storage/formats/key-order.ts';

const NULL = encodeValue(null)!;
const AFTER_NULL = startingWith(NULL).to;

/** The positions of all values but null. */
export const NOT_NULL: Bounds = { ...ALL, from: AFTER_NULL };

export const isIn = ({ from, to }: Bounds, key: Ordered): boolean => key >= from && key < to;

/** Returns each element of an array, with the encoding of all that precedes it. */
function elementsOf(bound: unknown): { readonly start: Ordered; readonly value: unknown }[] {
  if (!Array.isArray(bound)) return [];
  return bound.map((value, at) => ({ start: encodeValue(bound.slice(0, at))!.slice(0, -2), value }));
}

/**
 * Returns the parts of the order that only a `null` puts below `to`, such as `['open', null]` below
 * `['open', 10]`. A range leaves these gaps out, unless its lower bounds have a value in that place.
 */
export function nullGaps(to: unknown, ...lower: readonly unknown[]): Bounds[] {
  if (to === undefined || lower.includes(null)) return [];
  const isGiven = (at: number): boolean => lower.some((bound) => Array.isArray(bound) && at < bound.length);
  const inArrays = elementsOf(to).flatMap(({ start, value }, at) =>
    value === null || isGiven(at) ? [] : startingWith(start + NULL),
  );
  return [{ ...ALL, to: AFTER_NULL }, ...inArrays];
}

/** Moves each end of the bounds out of the gaps, so that a reader need not pass their rows. */
export function outsideOf(gaps: readonly Bounds[], { from, to }: Bounds): Bounds {
  return {
    from: gaps.find((gap) => isIn(gap, from))?.to ?? from,
    to: gaps.find((gap) => to > gap.from && to <= gap.to)?.from ?? to,
  };
}

/** The first byte of the lowest value of each type, in their order. */
const TYPES = [false, 0, 0n, new Date(0), '', []].map((value) => encodeValue(value)!.slice(0, 2));
const BIGINT = encodeValue(0n)!.slice(0, 2);

/** A part of the order whose values have another type than a bound. */
export interface OtherType extends Bounds {
  readonly option: 'from' | 'to';
}

/** Returns the parts of the order that these bounds cannot be compared with. `null` is in none of them. */
export function otherTypes(from: unknown, to: unknown): OtherType[] {
  // No value is below `null`, so such a bound is a missing one by mistake.
  const ofTo: OtherType[] = to === null ? [{ option: 'to', ...NOT_NULL }] : unlike('to', to);
  return [...unlike('from', from), ...ofTo];
}

/** A bound that stands for no limit, as `from: 0` and `to: '\uffff'` do, suits each type that it keeps. */
function isOpenEnd(option: OtherType['option'], value: unknown): boolean {
  if (typeof value === 'string') return option === 'from' ? value === '' : value.codePointAt(0)! >= 0xffff;
  return option === 'from' && !Array.isArray(value) && [0, -Infinity].includes(Number(value));
}

function unlike(option: OtherType['option'], bound: unknown): OtherType[] {
  return [{ start: '', value: bound }, ...elementsOf(bound)].flatMap(({ start, value }) => {
    if (value === null || value === undefined) return [];
    const own = TYPES.findLastIndex((type) => type <= encodeValue(value)!);
    const below = { option, from: start + TYPES[0], to: start + TYPES[own] };
    const above = { option, from: start + (TYPES[own + 1] ?? ALL.to), to: start + ALL.to };
    const parts = isOpenEnd(option, value) ? [option === 'from' ? below : above] : [below, above];
    // All bigints are sorted above a number, also those that are less.
    if (parts.length === 1 && Number.isFinite(value))
      parts.push({
        option,
        from: start + BIGINT,
        to: start + encodeValue(BigInt(Math.ceil(value as number))),
      });
    return parts.filter(({ from, to }) => from < to);
  });
}
