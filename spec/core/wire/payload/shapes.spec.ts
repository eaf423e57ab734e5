/** Compares the fast paths for frequent keys, `shapes.ts` and `rows.ts`, with the general paths. */
import assert from 'node:assert/strict';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { DecodeError, EncodeError, LimitError } from '../../../../src/core/errors.ts';
import { USES_BEFORE_COMPILING } from '../../../../src/core/term/etf/compile.ts';
import { MISSES_PER_SAMPLE, Shape } from '../../../../src/core/term/etf/shapes.ts';
import { HeapGuard } from '../../../../src/core/term/heap-guard.ts';
import { AtomMap, atom, ByteWriter, TermDecoder, tuple } from '../../../../src/core/term/index.ts';
import { MsgpackPayload } from '../../../../src/core/wire/payload/msgpack.ts';
import { EtfPayload, type PayloadCodec } from '../../../../src/core/wire/payload/payload.ts';
import { MIN_ROWS, rowReaders } from '../../../../src/core/wire/payload/rows.ts';
import { runs } from '../../../support/seeds.ts';

/** The first, the middle and the last letter choose the slot, so these keys meet in one. */
const COLLIDING = [...'abcdef'].map((letter) => [`k${letter}eys`, 'id']);
const KNOWN = [
  ['id'],
  ['id', 'name', 'total', 'tags'],
  ['id', 'total'],
  ['name', 'id'],
  ['__struct__', 'is-new', 'valid?', '$ref', 'true', 'class'],
  Array.from({ length: 20 }, (_, i) => `column${i}`),
  ['id', '__proto__'],
  ['constructor', 'toString'],
  ['a"', 'b\\', "c'", 'd\n', '":0,"e'],
  ['7', '3', 'id'],
  ['id', '', 'name'],
  ['id', 'größe', 'name'],
  ['x'.repeat(31), 'x'.repeat(32), 'x'.repeat(33)],
  ...COLLIDING,
];

/** A map as it is sent, which can have a key twice. */
class Pairs {
  readonly pairs: readonly (readonly [key: unknown, value: unknown])[];

  constructor(pairs: Pairs['pairs']) {
    this.pairs = pairs;
  }
}

const anyKey = fc.oneof(fc.constantFrom(...KNOWN.flat()), fc.string({ maxLength: 3 }), fc.nat(3));
const known = fc.constantFrom(...KNOWN);
const keys = fc.oneof(
  { weight: 3, arbitrary: known },
  fc.tuple(known, fc.nat(4), fc.nat(2), fc.array(anyKey, { maxLength: 2 })).map(([list, at, lost, added]) => {
    return (list as unknown[]).toSpliced(at, lost, ...added);
  }),
);
const leaf = fc.constantFrom(0, 300, 7.5, -0, 'new', 'grüße', null, true, undefined, tuple(atom('ok')));
const { tree } = fc.letrec((tie) => ({
  inner: fc.oneof(
    { maxDepth: 2 },
    { weight: 4, arbitrary: leaf },
    tie('tree'),
    fc.array(tie('inner'), { maxLength: 4 }),
  ),
  tree: fc
    .tuple(keys, fc.array(tie('inner'), { minLength: 1, maxLength: 3 }))
    .map(([list, values]) => new Pairs(list.map((key, i) => [key, values[i % values.length]]))),
}));

const MAX_TERM_DEPTH = 4;
const etf = {
  codec: new EtfPayload({ maxTermDepth: MAX_TERM_DEPTH }),
  magic: [],
  map: 116,
  list: 108,
  tail: [106],
};
const FORMATS = {
  MessagePack: {
    codec: new MsgpackPayload({ maxTermDepth: MAX_TERM_DEPTH }),
    magic: [0xc1],
    map: 0xdf,
    list: 0xdd,
    tail: [],
  },
  'external terms with binary keys': etf,
  'external terms with atom keys': etf,
};

function bytesOf(codec: PayloadCodec, value: unknown): Buffer {
  const writer = new ByteWriter(64);
  codec.write(writer, value);
  return Buffer.from(writer.toBytes());
}

/** Shows the order of keys, the prototypes and the attributes of properties. */
function exactly(value: unknown): unknown {
  if (value instanceof Map) return ['Map', [...value].map(exactly)];
  if (typeof value !== 'object' || value === null) return value;
  const properties = Object.entries(Object.getOwnPropertyDescriptors(value));
  const prototype = Object.getPrototypeOf(value);
  return [
    prototype === Object.prototype || prototype.constructor.name,
    properties.map(([key, property]) => [key, { ...property, value: exactly(property.value) }]),
  ];
}

/** Runs `use` with some methods replaced. A spy would take long to record all calls. */
function replaced<T>(target: object, methods: Record<string, unknown>, use: () => T): T {
  const before = Object.keys(methods).map((name) => [name, Reflect.get(target, name)]);
  Object.assign(target, methods);
  try {
    return use();
  } finally {
    Object.assign(target, Object.fromEntries(before));
  }
}

const nothing = () => undefined;
const ROWS = Object.getPrototypeOf(rowReaders);

function withoutShapes<T>(use: () => T): T {
  const methods = { withText: nothing, withAtom: nothing, learn: (record: object) => record };
  return replaced(Shape.prototype, methods, () => replaced(ROWS, { find: nothing }, use));
}

describe.each(Object.entries(FORMATS))('a decoder of %s', (title, { codec, magic, map, list, tail }) => {
  const hasAtoms = title.includes('atom');

  function encode(value: unknown): number[] {
    const head = (tag: number, fix: number, count: number) =>
      magic.length > 0 && count < 16 ? [fix | count] : [tag, 0, 0, 0, count];
    if (Array.isArray(value)) return [...head(list, 0x90, value.length), ...value.flatMap(encode), ...tail];
    if (!(value instanceof Pairs)) return [...bytesOf(codec, value).subarray(magic.length)];
    const fields = value.pairs.flatMap(([key, inner]) => [
      ...encode(hasAtoms && typeof key === 'string' ? atom(key) : key),
      ...encode(inner),
    ]);
    return [...head(map, 0x80, value.pairs.length), ...fields];
  }

  const message = (value: unknown) => Buffer.from([...magic, ...encode(value)]);

  function outcome(bytes: Buffer, end = bytes.length): unknown {
    try {
      return exactly(codec.read(bytes, 0, end));
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      return { ...error, message: error.message };
    }
  }

  const rowOf = (names: readonly string[]) => new Pairs(names.map((key, i) => [key, i]));
  const rowsOf = (names: readonly string[]) => new Array<unknown>(MIN_ROWS).fill(rowOf(names));

  function train(names: readonly string[]): Buffer {
    const rows = message(rowsOf(names));
    for (let i = 0; i <= USES_BEFORE_COMPILING; i += MIN_ROWS) codec.read(rows, 0, rows.length);
    const bytes = message(rowOf(names));
    for (let i = 0; i <= 2 * MISSES_PER_SAMPLE + USES_BEFORE_COMPILING; i++)
      codec.read(bytes, 0, bytes.length);
    return bytes;
  }

  it('gives the same values and errors with shapes, also for damaged and truncated bytes', async () => {
    for (const names of KNOWN) {
      const bytes = train(names);
      expect(outcome(bytes)).toEqual(withoutShapes(() => outcome(bytes)));
    }
    await fc.assert(
      fc.property(tree, fc.nat(), fc.nat(255), (value, place, byte) => {
        const bytes = message(value);
        const at = place % bytes.length;
        const damaged = Buffer.from(bytes).fill(byte, at, at + 1);
        const outcomes = () => [outcome(bytes), outcome(bytes, at), outcome(damaged)];
        assert.deepEqual(outcomes(), withoutShapes(outcomes));
      }),
      { numRuns: runs(5_000, 100) },
    );
  });

  it('gives the same values and errors for long lists, whose last rows differ', async () => {
    for (const names of KNOWN) train(names);
    await fc.assert(
      fc.property(known, tree, fc.nat(3), fc.nat(60), fc.nat(255), (names, last, depth, back, byte) => {
        let value: unknown = rowsOf(names).with(-2, last);
        for (let i = 0; i < depth; i++) value = [value];
        const bytes = message(value);
        const at = bytes.length - 1 - back;
        const damaged = Buffer.from(bytes).fill(byte, at, at + 1);
        const outcomes = () => [outcome(bytes), outcome(bytes, at), outcome(damaged)];
        assert.deepEqual(outcomes(), withoutShapes(outcomes));
      }),
      { numRuns: runs(2_000, 30) },
    );
  });

  it('does not read beyond the end of a message whose keys it knows', () => {
    const names = ['id', 'name', 'total', 'tags'];
    const { length } = train(names);
    for (const bytes of [message(rowOf(names)), message(rowsOf(names))])
      for (let end = bytes.length - length + 1; end < bytes.length; end++)
        expect(outcome(bytes, end)).toEqual(withoutShapes(() => outcome(bytes, end)));
  });

  it('makes a frequent object by compiled code', () => {
    const bytes = train(['id', 'name', 'total', 'tags']);
    const begin = () => expect.unreachable();
    const record = replaced(Shape.prototype, { begin }, () => codec.read(bytes, 0, bytes.length) as object);
    expect({ ...record }).toEqual({ id: 0, name: 1, total: 2, tags: 3 });
    expect(Object.getPrototypeOf(record)).toBe(hasAtoms ? AtomMap.prototype : Object.prototype);
  });
});

describe('a long list in MessagePack', () => {
  const codec = new MsgpackPayload();
  type Row = Record<string, unknown>;
  const rowOf = (names: readonly string[]): Row => Object.fromEntries(names.map((key, i) => [key, i]));
  const define = (row: Row, key: string, property: PropertyDescriptor) =>
    Object.defineProperty(row, key, { enumerable: true, configurable: true, ...property });

  const errorWith = (around: object) => Object.assign(new Error('e'), { stack: '', around });

  /** Each one changes a row at `key`, or returns another element for its place. */
  const CHANGES: ((row: Row, key: string, list: unknown[]) => unknown)[] = [
    ...[
      7.5,
      -0,
      'grüße',
      '\ud800',
      undefined,
      1n,
      ['a'],
      new Date(1),
      Symbol('s'),
      /a/.exec('a'),
      new Array(2),
    ].map((value) => (row: Row, key: string) => define(row, key, { value })),
    (row, key) =>
      define(row, key, { value: Object.setPrototypeOf([1], class List extends Array {}.prototype) }),
    (row, key) => define(row, key, { value: row }),
    (row, key, list) => define(row, key, { value: [list] }),
    (row, key) => define(row, key, { value: errorWith(row) }),
    // Each read makes a new error, so only the row or the array shows that there is a cycle.
    (row, key) => define(row, key, { get: () => errorWith(row) }),
    (row, key) => {
      const errors: unknown[] = [];
      Object.defineProperty(errors, 0, { enumerable: true, get: () => errorWith(errors) });
      return define(row, key, { value: errors });
    },
    (row, key) => define(row, key, { enumerable: false }),
    (row, key) => define(row, key, { get: () => expect.unreachable() }),
    (row, key) => define(row, key, { get: () => delete row[Object.keys(row).at(-1)!] }),
    (row, key) => define(row, key, { get: () => (row.added = 1) }),
    (row, key, list) => define(row, key, { get: () => list.pop() && 0 }),
    (row, key) => {
      let reads = 0;
      return define(row, key, { get: () => reads++ });
    },
    (row, key) => Reflect.deleteProperty(row, key) && row,
    (row, key) => Reflect.deleteProperty(row, key) && define(row, key, { value: 1 }),
    (row) => define(row, 'more', { value: 1 }),
    (row) => define(row, '1', { value: 1 }),
    (row) => Object.setPrototypeOf(row, null),
    (row) => Object.setPrototypeOf(row, AtomMap.prototype),
    (row) => Object.setPrototypeOf(row, class Order {}.prototype),
    (row) => Object.create(row),
    (row) => new Proxy(row, {}),
    () => undefined,
    () => 'text',
  ];

  function outcome(value: unknown): unknown {
    try {
      return bytesOf(codec, value).toString('latin1');
    } catch (error) {
      if (!(error instanceof EncodeError)) throw error;
      return { path: error.path, message: error.message };
    }
  }

  function train(names: readonly string[]): Buffer {
    const list = new Array(USES_BEFORE_COMPILING).fill(rowOf(names));
    const bytes = bytesOf(codec, list);
    codec.read(bytes, 0, bytes.length);
    return bytesOf(codec, list);
  }

  it('has the bytes or the error of the general path', async () => {
    for (const names of KNOWN) train(names);
    const changes = fc.array(fc.tuple(fc.nat(CHANGES.length - 1), fc.nat(MIN_ROWS - 1), fc.nat()), {
      maxLength: 2,
    });
    const examples = CHANGES.map((_, kind): [string[], [number, number, number][]] => [
      KNOWN[1]!,
      [[kind, 3, 1]],
    ]);
    await fc.assert(
      fc.property(known, changes, (names, chosen) => {
        function send() {
          const list: unknown[] = Array.from({ length: MIN_ROWS }, () => rowOf(names));
          for (const [kind, at, key] of chosen)
            list[at] = CHANGES[kind]!(rowOf(names), names[key % names.length]!, list);
          return outcome(list);
        }
        assert.deepEqual(send(), withoutShapes(send));
      }),
      { numRuns: examples.length + runs(5_000, 60), examples },
    );
  });

  it.each(['before', 'while'])('has no field that rows come to inherit %s they are written', (when) => {
    train(['id', 'total']);
    const list = new Array(MIN_ROWS).fill({ id: 1, total: true }).with(1, { id: 1 });
    const expected = outcome(list);
    const pollute = () => Reflect.set(Object.prototype, 'total', 3);
    if (when === 'before') pollute();
    else list[0] = define({ id: 1 }, 'total', { get: pollute });
    const polluted = outcome(list);
    Reflect.deleteProperty(Object.prototype, 'total');
    expect(polluted).toBe(expected);
  });

  it('keeps the limit of depth, even if its first row is an external term', () => {
    const row = [0x81, 0xa2, ...Buffer.from('id'), 1];
    const term = [0xc7, 14, 1, 116, 0, 0, 0, 1, 109, 0, 0, 0, 2, ...Buffer.from('id'), 97, 1];
    const bytes = Buffer.from([
      0xc1,
      0xdc,
      0,
      MIN_ROWS,
      ...term,
      ...new Array(MIN_ROWS - 1).fill(row).flat(),
    ]);
    train(['id']);
    expect(codec.read(bytes, 0, bytes.length)).toEqual(new Array(MIN_ROWS).fill({ id: 1 }));
    expect(() => new MsgpackPayload({ maxTermDepth: 1 }).read(bytes, 0, bytes.length)).toThrow(
      /nested more than 1/,
    );
  });

  it('is written and read by compiled code', () => {
    const bytes = train(['id', 'total']);
    const { find } = ROWS;
    let rows = 0;
    function counting(this: unknown, ...args: unknown[]) {
      const code = find.apply(this, args);
      return (...given: unknown[]) => {
        const result = code(...given);
        if (result) rows++;
        return result;
      };
    }
    replaced(ROWS, { find: counting }, () => bytesOf(codec, codec.read(bytes, 0, bytes.length)));
    expect(rows).toBe(2 * USES_BEFORE_COMPILING - 1);
  });
});

it('the heap guard stops a list of records whose shape is compiled', () => {
  const terms = new TermDecoder();
  const codec = new MsgpackPayload({ terms });
  const bytes = bytesOf(codec, new Array(20_000).fill({ id: 1, name: 'a' }));
  codec.read(bytes, 0, bytes.length);
  let checks = 0;
  const watch = () => ({ hasRoom: () => ++checks < 5, stop() {} });
  terms.guard = new HeapGuard({ limitBytes: 2 ** 26, watch }, bytes.length);
  expect(() => codec.read(bytes, 0, bytes.length)).toThrow(LimitError);
});
