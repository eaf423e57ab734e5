/** Generated values for `values.system.spec.ts`, each with what the manual's table says of it. */
import { inspect, isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { atom, tuple } from '../../src/index.ts';

/** The rows of the table, from the most widely accepted. A value has the last row of any of its parts. */
export const RULES = ['everywhere', 'not to browsers', 'only shared', 'nowhere'] as const;
export type Rule = (typeof RULES)[number];

export interface Sample {
  readonly value: unknown;
  readonly rule: Rule;
}

const PIECES = ['', 'a', 'é', '😀', '\ud83d', '\ude00', '\ufffd', '\0', '"', '/', 'x'.repeat(40)];
export const text = fc.array(fc.constantFrom(...PIECES), { maxLength: 3 }).map((pieces) => pieces.join(''));

const name = fc.oneof(text, fc.constantFrom('__proto__', 'constructor', '$', '$date', 'length', '1'));

class Money {
  readonly cents = 5;
}
class Rows extends Array {}

const VIEWS = [
  ...[Int8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array].map((type) =>
    type.of(1, -2),
  ),
  Float16Array.of(-0, 1.5),
  Float32Array.of(-0, 1.5),
  Float64Array.of(1, 2, 3).subarray(1),
  BigInt64Array.of(-1n),
  BigUint64Array.of(),
  new DataView(Uint8Array.of(1, 2).buffer),
];

const LEAVES: Readonly<Record<Rule, fc.Arbitrary<unknown>>> = {
  everywhere: fc.oneof(
    text,
    fc.constantFrom(undefined, null, true, -0, 0, Number.NaN, -Infinity, 2 ** 53, 1e21),
    fc.double(),
    fc.bigInt(),
    fc.date({ noInvalidDate: true }),
    fc.uint8Array({ maxLength: 4 }),
    fc.constantFrom(...VIEWS).map((view) => structuredClone(view)),
  ),
  'not to browsers': fc.constantFrom(atom('ok'), tuple('\ud83d', undefined)),
  'only shared': fc.constantFrom(new Money(), Rows.of(1), () => 1, Symbol('one')),
  nowhere: fc.constantFrom(
    Array(2),
    Object.assign([1], { 2: 3 }),
    Object.assign([], { ada: 1 }),
    Object.assign(Array(600).fill(0), { total: undefined }),
    // As many properties as its length.
    Object.assign(Array(1), { ada: 1 }),
    /b/.exec('abc'),
  ),
};

const record = (prototype: object | null, fields: readonly (readonly [string, unknown])[]): object =>
  Object.setPrototypeOf(Object.fromEntries(fields), prototype);

/** A container with this value among others that arrive everywhere. */
function around(inner: fc.Arbitrary<unknown>, other: fc.Arbitrary<unknown>): fc.Arbitrary<unknown> {
  const parts = fc.tuple(fc.array(fc.tuple(name, other), { maxLength: 3 }), name, inner);
  return fc.tuple(fc.nat(5), parts).map(([kind, [others, key, value]]) => {
    const fields = [...others, [key, value] as const];
    if (kind === 0) return fields.map(([, one]) => one);
    if (kind === 1) return new Map(fields);
    if (kind === 2) return new Set(fields.map(([, one]) => one));
    return record(kind === 3 ? null : Object.prototype, fields);
  });
}

function samplesOf(rule: Rule): fc.Arbitrary<Sample> {
  const leaf = LEAVES[rule];
  const other = fc.oneof(LEAVES.everywhere, around(LEAVES.everywhere, LEAVES.everywhere));
  return fc
    .oneof(leaf, around(leaf, other), around(around(leaf, other), other))
    .map((value) => ({ value, rule }));
}

/** The cases that no seed may miss. */
const KNOWN: readonly Sample[] = [
  ...[
    'Well done \ud83d',
    { '\ude00': '\0' },
    -0,
    { due: undefined },
    [undefined],
    JSON.parse('{"__proto__":{"isAdmin":true}}'),
    Object.create(null),
    VIEWS,
  ].map((value) => ({ value, rule: 'everywhere' as const })),
  ...[Array(1), /b/.exec('abc')].map((value) => ({ value, rule: 'nowhere' as const })),
  { value: [atom('ok')], rule: 'not to browsers' },
  { value: { price: new Money() }, rule: 'only shared' },
];

export async function samples(seed: number, count: number): Promise<Sample[]> {
  const any = fc.oneof({ weight: 4, arbitrary: samplesOf('everywhere') }, ...RULES.slice(1).map(samplesOf));
  return [...KNOWN, ...(await fc.sample(any, { seed, numRuns: count }))];
}

export const shown = (value: unknown): string => inspect(value, { depth: null, maxArrayLength: null });

/** The text shows the order of fields and entries too. */
export const isEqual = (one: unknown, other: unknown): boolean =>
  isDeepStrictEqual(one, other) && shown(one) === shown(other);
