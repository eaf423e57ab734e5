/** Compares the change detection and the undo of `self.state` with `structuredClone`, under random changes. */
import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { EncodeError } from '../../../../src/core/errors.ts';
import { AtomMap, setOwn } from '../../../../src/core/term/atom-map.ts';
import { copyOf } from '../../../../src/core/term/copy.ts';
import { BitString, ImproperList, Tuple } from '../../../../src/core/term/index.ts';
import { capture, copyFrom, isEqual, isSame, restore } from '../../../../src/durable/entity/state/shadow.ts';
import { StateCodec } from '../../../../src/durable/storage/formats/state-codec.ts';
import { anyTerm } from '../../../../src/testing/index.ts';
import { runs } from '../../../support/seeds.ts';

const codec = new StateCodec();
const PATH = 'self.state';

/** Makes a new value each time, because the tests change it, and fast-check uses it again when it shrinks. */
type Make = () => unknown;
type Fields = Record<string, unknown>;

const anyKey = fc.constantFrom('a', 'b', 'c', '0', '7', '', '__proto__', 'constructor', 'length');
/** Few values, so that a change often writes the value that is there, or one that only looks the same. */
const anyPrimitive = fc.oneof(
  fc.constantFrom<unknown>(0, -0, 0n, '0', '', Number.NaN, undefined, null, false, 1, 1n, Infinity),
  fc.oneof(fc.double(), fc.bigInt(), fc.string({ unit: 'grapheme', maxLength: 3 })),
);
const VIEWS = [
  ...[Uint8Array, Int8Array, Uint8ClampedArray, Uint16Array, Int16Array, Uint32Array, Int32Array],
  ...[Float32Array, Float64Array, BigInt64Array, BigUint64Array, DataView],
] as (new (
  buffer: ArrayBuffer,
  offset: number,
) => unknown)[];
const anyBytes = fc
  .tuple(fc.nat(VIEWS.length + 3), fc.constantFrom(0, 8), fc.constantFrom(8, 16), fc.nat(2))
  .map(
    ([type, offset, length, byte]): Make =>
      () => {
        const { buffer } = new Uint8Array(length).fill(byte);
        if (type < VIEWS.length) return new VIEWS[type]!(buffer, offset);
        return type === VIEWS.length ? buffer : Buffer.from(buffer, offset);
      },
  );

function recordOf(prototype: object | null, fields: readonly (readonly [string, Make])[]): Fields {
  const record = Object.create(prototype);
  for (const [key, make] of fields) setOwn(record, key, make());
  return record;
}

const { value: anyValue, record: anyState } = fc.letrec<{ value: Make; record: Make }>((tie) => {
  const few = { maxLength: 4 };
  const values = fc.array(tie('value'), few);
  return {
    record: fc
      .tuple(fc.constantFrom(Object.prototype, null), fc.array(fc.tuple(anyKey, tie('value')), few))
      .map(
        ([prototype, fields]) =>
          () =>
            recordOf(prototype, fields),
      ),
    value: fc.oneof(
      { maxDepth: 3 },
      { arbitrary: anyPrimitive.map((value) => () => value), weight: 3 },
      fc.constantFrom(0, 1, -1e12, Number.NaN).map((ms) => () => new Date(ms)),
      anyBytes,
      tie('record'),
      values.map((all) => () => all.map((make) => make())),
      values.map((all) => () => new Set(all.map((make) => make()))),
      fc
        .array(fc.tuple(tie('value'), tie('value')), few)
        .map((all) => () => new Map(all.map(([key, value]) => [key(), value()]))),
    ),
  };
});

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;
const isRecord = (value: object): value is Fields =>
  [null, Object.prototype, AtomMap.prototype].includes(Object.getPrototypeOf(value));

function bytesOf(value: unknown): Uint8Array | undefined {
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  return value instanceof ArrayBuffer ? new Uint8Array(value) : undefined;
}

function partsOf(value: object): unknown[] {
  if (value instanceof Map) return [...value].flat();
  if (value instanceof Set || Array.isArray(value)) return [...value];
  return isRecord(value) ? Object.entries(value).flat() : [];
}

/** Returns all objects in a value, and the value itself. */
const objectsIn = (value: unknown, parts = partsOf): object[] =>
  isObject(value) ? [value, ...parts(value).flatMap((part) => objectsIn(part, parts))] : [];

/** Returns nested arrays, so that a comparison also sees the order of fields and members. */
function ordered(value: unknown): unknown {
  if (!isObject(value)) return value;
  if (value instanceof Date) return [value.getTime()];
  return [...(bytesOf(value) ?? partsOf(value).map(ordered))];
}

/** The oracle. `structuredClone` forgets that an object is a `Buffer` or has no prototype, so that is added. */
const cloneOf = (value: unknown): unknown => ({
  content: ordered(structuredClone(value)),
  classes: objectsIn(value).map((object) => Object.getPrototypeOf(object)?.constructor.name),
});

function expectSameObjects(actual: readonly object[], expected: readonly object[]): void {
  expect(actual.map((object, at) => object === expected[at])).toEqual(expected.map(() => true));
}

interface Change {
  readonly how: 'set' | 'delete' | 'reorder' | 'clear' | 'move' | 'replace by a copy';
  /** Chooses an object, and a place in it. */
  readonly target: number;
  readonly place: number;
  readonly key: string;
  readonly make: Make;
}

const anyChanges = (make: fc.Arbitrary<Make>): fc.Arbitrary<Change[]> =>
  fc.array(
    fc.record({
      how: fc.constantFrom('set', 'set', 'set', 'delete', 'reorder', 'clear', 'move', 'replace by a copy'),
      target: fc.nat(100),
      place: fc.nat(100),
      key: anyKey,
      make,
    }),
    { maxLength: 3 },
  );

type Entry = [key: unknown, value: unknown];

/** Changes the entries of a record, an array, a map or a set. Does nothing with other objects. */
function edit(object: object, change: (entries: Entry[]) => void): void {
  const isCollection = object instanceof Map || object instanceof Set || Array.isArray(object);
  if (!isCollection && !isRecord(object)) return;
  const entries: Entry[] = isCollection ? [...object.entries()] : Object.entries(object);
  change(entries);
  if (Array.isArray(object)) object.splice(0, object.length, ...entries.map(([, value]) => value));
  else if (isCollection) {
    object.clear();
    for (const [key, value] of entries) object instanceof Map ? object.set(key, value) : object.add(value);
  } else {
    for (const key of Object.keys(object)) delete (object as Fields)[key];
    for (const [key, value] of entries) setOwn(object, key as string, value);
  }
}

function apply(state: object, { how, target, place, key, make }: Change, parts = partsOf): void {
  const objects = objectsIn(state, parts);
  const object = objects[target % objects.length]!;
  const bytes = bytesOf(object);
  if (bytes !== undefined && bytes.length > 0) bytes[place % bytes.length] = place % 3;
  if (object instanceof Date) object.setTime([0, 1, Number.NaN][place % 3]!);
  let moved: Entry[] = [];
  edit(object, (entries) => {
    const at = place % (entries.length + 1);
    const [name = key, value] = entries[at] ?? [];
    if (how === 'set') entries[at] = [name, make()];
    else if (how === 'delete') entries.splice(at, 1);
    else if (how === 'reorder') entries.reverse();
    else if (how === 'clear') entries.length = 0;
    else if (how === 'move') moved = entries.splice(at, 1);
    else if (at < entries.length) entries[at] = [name, copyOf(value)];
  });
  for (const [, value] of moved) setOwn(state, key, value);
}

describe('for plain data', () => {
  const anyHandlers = fc.array(fc.tuple(anyChanges(anyValue), fc.boolean()), { minLength: 1, maxLength: 5 });

  it('a change is found exactly if structuredClone shows one, and an undo brings back the same objects', async () => {
    await fc.assert(
      fc.property(anyState, anyHandlers, (make, handlers) => {
        const state = make() as object;
        let shadow = capture(state, undefined, PATH);
        const history = [{ shadow, clone: cloneOf(state) }];
        for (const [changes, throws] of handlers) {
          const [before, objects] = [cloneOf(state), objectsIn(state)];
          for (const change of changes) apply(state, change);
          const after = cloneOf(state);
          const isUnchanged = isDeepStrictEqual(before, after);
          const hasSameObjects = objectsIn(state).every((object, at) => object === objects[at]);
          expect(isSame(shadow)).toBe(isUnchanged && hasSameObjects);
          const next = capture(state, shadow, PATH);
          expect(isEqual(next, shadow)).toBe(isUnchanged);
          expect(next.bytes).toBe(capture(state, undefined, PATH).bytes);
          history.push({ shadow: next, clone: after });
          if (throws) {
            expect(restore(shadow)).toBe(state);
            expect(cloneOf(state)).toEqual(before);
            expectSameObjects(objectsIn(state), objects);
          } else shadow = next;
          expect(isSame(shadow)).toBe(true);
        }
        // A write may read a shadow long after its commit point.
        const own = new Set(objectsIn(state));
        for (const { shadow, clone } of history) {
          const copy = copyFrom(shadow);
          expect(cloneOf(copy)).toEqual(clone);
          expect(objectsIn(copy).filter((object) => own.has(object))).toEqual([]);
          expect(cloneOf(codec.decode(codec.encode(copy)))).toEqual(clone);
        }
      }),
      { numRuns: runs(5_000, 60) },
    );
  });

  it('an undo gives the old values also if the handler has frozen an object or set its prototype', async () => {
    const anyDamage = fc.constantFrom<(object: object) => unknown>(
      Object.freeze,
      Object.seal,
      Object.preventExtensions,
      (object) => Object.setPrototypeOf(object, null),
      (object) => Object.setPrototypeOf(object, { inherited: 1 }),
      (object) => Object.freeze(Object.setPrototypeOf(object, {})),
    );
    await fc.assert(
      fc.property(anyState, anyChanges(anyValue), anyDamage, fc.nat(), (make, changes, damage, target) => {
        const state = make() as object;
        const [shadow, before] = [capture(state, undefined, PATH), cloneOf(state)];
        for (const change of changes) apply(state, change);
        const objects = objectsIn(state).filter((object) => isRecord(object) || Array.isArray(object));
        const object = objects[target % objects.length]!;
        (Array.isArray(object) ? Object.freeze : damage)(object);
        expect(cloneOf(copyFrom(shadow))).toEqual(before);
        const restored = restore(shadow) as object;
        expect(cloneOf(restored)).toEqual(before);
        expect(isEqual(capture(restored, shadow, PATH), shadow)).toBe(true);
      }),
      { numRuns: runs(3_000, 60) },
    );
  });

  it('an assignment to the key __proto__ is refused, and is undone', () => {
    const users: Fields = { ada: {} };
    const state = { users };
    const shadow = capture(state, undefined, PATH);
    const name: string = '__proto__';
    users[name] = {};
    expect(isSame(shadow)).toBe(false);
    expect(() => capture(state, shadow, PATH)).toThrow(EncodeError);
    expect(restore(shadow)).toBe(state);
    expect(state.users).toBe(users);
    expect(Object.getPrototypeOf(users)).toBe(Object.prototype);
  });

  it.each<[string, unknown[], (state: { list: unknown[]; count: number }) => unknown]>([
    ['a name on an empty array', [], ({ list }) => Object.assign(list, { ada: 1 })],
    ['a name on an array that grows', [1], ({ list }) => Object.assign(list, { 1: 2, ada: 1 })],
    [
      'a name beside another change',
      [1],
      (state) => Object.assign(state, { count: 1, list: Object.assign(state.list, { ada: 1 }) }),
    ],
    ['a hole in place of undefined', [undefined], ({ list }) => Reflect.deleteProperty(list, 0)],
  ])('%s is refused, and is undone', (_, list, change) => {
    const state = { list: [...list], count: 0 };
    const before = capture(state, undefined, 'state');
    change(state);
    expect(isSame(before)).toBe(false);
    expect(() => capture(state, before, 'state')).toThrow(/an array with .* \(at state\.list\)$/);
    expect(restore(before)).toBe(state);
    expect(isDeepStrictEqual(state, { list, count: 0 })).toBe(true);
  });

  it('one object in two places is refused, wherever a handler has put it', async () => {
    await fc.assert(
      fc.property(anyState, fc.nat(), (make, target) => {
        const state = make() as Fields;
        const shadow = capture(state, undefined, PATH);
        const objects = objectsIn(state);
        state.again = [objects[target % objects.length]];
        expect(() => capture(state, shadow, PATH)).toThrow(/are the same object/);
        restore(shadow);
        expectSameObjects(objectsIn(state), objects);
      }),
      { numRuns: runs(500, 10) },
    );
  });
});

describe('for Erlang terms', () => {
  /** `structuredClone` loses their classes, so the oracle is their encoding. */
  const encoded = (value: unknown): string => codec.encode(value).toString('hex');
  const partsOfTerm = (value: object): unknown[] => {
    if (value instanceof Tuple) return [value.elements];
    if (value instanceof BitString) return [value.bytes];
    return value instanceof ImproperList ? [value.elements] : partsOf(value);
  };
  const anyTerms = anyTerm().map(
    (term): Make =>
      () =>
        codec.decode(codec.encode(term)),
  );

  it('a change is found exactly if the encoding shows one, and an undo takes it back', async () => {
    await fc.assert(
      fc.property(fc.array(anyTerms, { maxLength: 3 }), anyChanges(anyTerms), (terms, changes) => {
        const state = { terms: terms.map((make) => make()) };
        const [shadow, before] = [capture(state, undefined, PATH), encoded(state)];
        expect(isSame(shadow)).toBe(true);
        try {
          for (const change of changes) apply(state, change, partsOfTerm);
        } catch (error) {
          // One change has emptied an improper list, and a later one cannot copy it.
          expect(error).toBeInstanceOf(EncodeError);
        }
        let after: string | undefined;
        try {
          after = encoded(state);
        } catch {
          expect(() => capture(state, shadow, PATH)).toThrow(EncodeError);
        }
        if (after !== before) expect(isSame(shadow)).toBe(false);
        if (after !== undefined) expect(isEqual(capture(state, shadow, PATH), shadow)).toBe(after === before);
        expect(encoded(copyFrom(shadow))).toBe(before);
        expect(restore(shadow)).toBe(state);
        expect(encoded(state)).toBe(before);
      }),
      { numRuns: runs(3_000, 50) },
    );
  });
});

it('records of one shape share the names of their fields, also if they are nested or come later', () => {
  const lineOf = (at: number) => ({ sku: at, size: { width: at }, price: { cents: at } });
  const lines: object[] = [lineOf(0), lineOf(1)];
  const before = capture(lines, undefined, PATH);
  lines.push(lineOf(2), { sku: 3, price: {}, size: {} });
  const [first, second, later, reordered] = capture(lines, before, PATH).inner!;
  for (const line of [second!, later!]) {
    expect(line.keys).toBe(first!.keys);
    expect(line.inner![2]!.keys).toBe(first!.inner![2]!.keys);
  }
  expect(reordered!.keys).toEqual(['sku', 'price', 'size']);
});
