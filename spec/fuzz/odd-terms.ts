/** Terms that no service expects, and ways to put them into a well-formed message. */
import * as fc from 'fast-check';
import {
  atom,
  atoms,
  BitString,
  ExternalFun,
  float,
  ImproperList,
  Pid,
  Ref,
  Tuple,
  tuple,
} from '../../src/index.ts';
import { anyTerm } from '../../src/testing/index.ts';

const nested = (depth: number, wrap: (inner: unknown) => unknown): unknown =>
  Array.from({ length: depth }).reduce(wrap, []);

/** Some of them, such as `NaN`, reach a node only from a Beamish node, and cannot be sent on to Erlang. */
export const ODD_TERMS: readonly unknown[] = [
  undefined,
  null,
  true,
  -1,
  0.5,
  2 ** 32,
  2 ** 53 - 1,
  2n ** 2_000n,
  Number.NaN,
  float(1),
  '',
  'x'.repeat(300),
  '__proto__',
  'constructor',
  atom(''),
  atom('toString'),
  new Uint8Array([0xff, 0xfe]),
  new BitString(new Uint8Array([0x80]), 1),
  [],
  [undefined],
  [0xd800],
  [[1, 2]],
  new ImproperList([1], 2),
  tuple(),
  tuple(1, 2),
  {},
  { toString: 1, valueOf: 2, length: 2 ** 32 },
  atoms({ __struct__: atom('Elixir.DateTime'), year: [] }),
  new Map([[tuple(1), 2]]),
  new Date(0),
  new Set([1]),
  new Error('odd'),
  new ExternalFun(atom('erlang'), atom('halt'), 0),
  new Pid('absent@absent.sim', 1, 0, 1),
  new Pid('no node name', 1, 0, 1),
  new Ref('absent@absent.sim', 1, [1, 2, 3]),
  nested(1_015, (inner) => [inner]),
  nested(1_015, (inner) => tuple(inner)),
];

/** More elements than a function can have arguments. */
export const WIDE = new Array(200_000).fill(0);

export const oddTerm = (): fc.Arbitrary<unknown> => fc.oneof(fc.constantFrom(...ODD_TERMS), anyTerm());

export type Change = (term: unknown) => unknown;

const isRecord = (term: unknown): term is Record<string, unknown> =>
  typeof term === 'object' &&
  term !== null &&
  [Object.prototype, Object.getPrototypeOf(atoms({}))].includes(Object.getPrototypeOf(term));

/**
 * Returns one function for each place in a term, the term itself included. It returns a copy with its
 * argument at that place. Of a long list, only the first elements count, because the others are alike.
 */
export function placesIn(term: unknown): Change[] {
  const within = (part: unknown, put: Change): Change[] =>
    placesIn(part).map((change) => (odd) => put(change(odd)));
  const inList = (list: readonly unknown[], make: (list: unknown[]) => unknown, most: number): Change[] => [
    ...list
      .slice(0, most)
      .flatMap((part, index) => within(part, (odd) => make(list.map((old, i) => (i === index ? odd : old))))),
    (odd) => make([...list, odd]),
    () => make(list.slice(0, -1)),
  ];
  const places: Change[] = [(odd) => odd];
  if (term instanceof Tuple) places.push(...inList(term.elements, (list) => new Tuple(list), term.length));
  else if (Array.isArray(term)) places.push(...inList(term, (list) => list, term.length > 6 ? 1 : 6));
  else if (isRecord(term)) {
    const copy = (fields: object) => Object.setPrototypeOf(fields, Object.getPrototypeOf(term));
    for (const [key, part] of Object.entries(term)) {
      const { [key]: _, ...others } = term;
      places.push(...within(part, (odd) => copy({ ...others, [key]: odd })));
      if (typeof part === 'object')
        places.push((odd) => copy({ ...others, [typeof odd === 'string' ? odd : 'odd']: part }));
    }
  }
  return places;
}

/** The same string for messages that differ only in their values. */
export function kindOf(term: unknown): string {
  if (term instanceof Tuple) return `{${term.elements.map(kindOf)}}`;
  if (Array.isArray(term)) return `[${term.length === 0 ? '' : kindOf(term[0])}]`;
  if (isRecord(term)) return `#{${Object.entries(term).map(([key, part]) => `${key}:${kindOf(part)}`)}}`;
  return term?.constructor?.name === 'Atom' ? String(term) : typeof term;
}
