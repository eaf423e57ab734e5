import { runInNewContext } from 'node:vm';
import { Decoder, decode, Encoder, ExtData } from '@msgpack/msgpack';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { EncodeError } from '../../../../src/core/errors.ts';
import { ByteWriter } from '../../../../src/core/term/bytes/writer.ts';
import {
  AtomMap,
  atom,
  type Float,
  float,
  ImproperList,
  Tuple,
  tuple,
} from '../../../../src/core/term/index.ts';
import { EXTENSION } from '../../../../src/core/wire/payload/extension-types.ts';
import { MSGPACK_MAGIC } from '../../../../src/core/wire/payload/heads.ts';
import { MsgpackPayload } from '../../../../src/core/wire/payload/msgpack.ts';
import { naming } from '../../../support/messages.ts';
import { runs } from '../../../support/seeds.ts';
import { codec, payload, read, trip, written } from './round-trip.ts';
import { anyValue, plain, SURVIVES } from './values.ts';

/** `MsgpackPayload` encodes the messages between Beamish nodes. It carries a value if the receiver decodes an equal value. */
describe('MsgpackPayload', () => {
  it.each(SURVIVES)('carries %s', (_title, value) => {
    expect(plain(trip(value))).toStrictEqual(plain(value));
  });

  it('carries any value', async () => {
    await fc.assert(
      fc.property(anyValue, (value) => {
        expect(plain(trip(value))).toStrictEqual(plain(value));
      }),
      { numRuns: runs(1_000) },
    );
  });

  it.each(SURVIVES)('reads each field once, also beside %s', (_title, value) => {
    let reads = 0;
    const counted = {
      get field() {
        return ++reads;
      },
    };
    expect((trip([counted, value]) as unknown[])[0]).toEqual({ field: 1 });
    expect(reads).toBe(1);
  });

  it('refuses a cycle before it has written its content very often', () => {
    const cycle: Record<string, unknown> = { bytes: new Uint8Array(10_000) };
    cycle.again = [cycle];
    const writer = new ByteWriter(16);
    expect(() => codec.write(writer, cycle)).toThrow('cannot contain itself');
    expect(writer.buffer.length).toBeLessThan(200_000);
  });

  it('carries a tuple even if its getter returns fewer bytes when they are written than when they were counted', () => {
    let reads = 0;
    const elements = new Proxy([0, 'end'], {
      get: (target, key, receiver) => {
        if (key !== '0') return Reflect.get(target, key, receiver);
        return reads++ === 0 ? new Uint8Array(1_000) : 7;
      },
    });
    const changing = new Proxy(tuple(0, 'end'), {
      get: (target, key) => (key === 'elements' ? elements : Reflect.get(target, key, target)),
    });
    expect(trip([changing, 'behind'])).toEqual([tuple(7, 'end'), 'behind']);
  });

  it('still limits the depth of a value if a getter in it encodes another value', () => {
    const nested = (depth: number, inside: unknown): unknown => {
      let value = inside;
      for (let i = 0; i < depth; i++) value = tuple(value);
      return value;
    };
    const chatty = {
      get inner() {
        written(1n);
        return nested(600, 1n);
      },
    };
    expect(() => written(nested(600, chatty))).toThrow(EncodeError);
  });

  it('keeps the class of an atom map, and an own key named __proto__', () => {
    expect(trip(new AtomMap())).toBeInstanceOf(AtomMap);
    const odd = trip(JSON.parse('{"__proto__": {"x": 1}, "a": 2}')) as object;
    expect(Object.keys(odd)).toEqual(['__proto__', 'a']);
    expect(Object.getPrototypeOf(odd)).toBe(Object.prototype);
  });

  it('carries errors as instances of the built-in classes', () => {
    const back = trip(new TypeError('outer', { cause: new Error('inner') })) as TypeError;
    expect(back).toBeInstanceOf(TypeError);
    expect((back.cause as Error).message).toBe('inner');
    expect('cause' in (trip(new Error('x')) as Error)).toBe(false);
    expect((trip(Object.assign(new Error('x'), { name: 5 })) as Error).name).toBe(5);
  });

  it('carries an error of an unknown class as an instance of its base class', () => {
    class SoldOut extends RangeError {
      override readonly name = 'SoldOut';
      readonly left = 0;
    }
    const back = trip(new SoldOut('no tea')) as SoldOut;
    expect([back.constructor, String(back), back.left]).toEqual([RangeError, 'SoldOut: no tea', 0]);
  });

  it('carries the list of errors of an AggregateError', () => {
    const back = trip(new AggregateError([new TypeError('one'), 'two'], 'all')) as AggregateError;
    expect([back.constructor, back.errors[0].constructor, back.errors[1]]).toEqual([
      AggregateError,
      TypeError,
      'two',
    ]);
    expect(Object.getOwnPropertyDescriptor(back, 'errors')?.enumerable).toBe(false);
    expect('cause' in back).toBe(false);
    const odd = trip(Object.assign(new AggregateError([1], 'all'), { errors: 'none' })) as AggregateError;
    expect(odd.errors).toBe('none');
    const mixed = trip(new AggregateError([1, () => 1, new Error('kept')])) as AggregateError;
    expect(mixed.errors).toEqual([1, undefined, new Error('kept')]);
  });

  it('carries both errors of a SuppressedError', () => {
    const back = trip(new SuppressedError(new Error('close failed'), new TypeError('declined'), 'both'));
    expect([back.constructor, back.error, back.suppressed]).toEqual([
      SuppressedError,
      new Error('close failed'),
      new TypeError('declined'),
    ]);
  });

  it('advises the text of a Temporal object', () => {
    expect(() => trip(Temporal.PlainDate.from('2027-01-08'))).toThrow('send toString() of it');
  });

  it('leaves out properties of errors that cannot be sent', () => {
    class Socket {}
    const error = Object.assign(new Error('refused', { cause: new Socket() }), {
      code: 'ECONNREFUSED',
      socket: new Socket(),
      retry: () => 1,
      options: { host: 'db', agent: new Socket() },
    });
    Object.defineProperty(error, 'broken', {
      enumerable: true,
      get: () => {
        throw new Error('in a getter');
      },
    });
    const back = trip({ error }) as { readonly error: Error };
    expect(back.error.message).toBe('refused');
    expect({ ...back.error }).toEqual({ code: 'ECONNREFUSED' });
    expect('cause' in back.error).toBe(false);
  });

  it('carries errors that refer to each other, without the cycles', () => {
    const batch: { errors: Error[]; name: string } = { errors: [], name: 'batch' };
    for (let i = 0; i < 200; i++) batch.errors.push(Object.assign(new Error(`${i}`), { code: i, batch }));
    const back = trip(batch.errors) as (Error & { code: number })[];
    expect(back.map(({ message, code }) => [message, code])).toEqual(batch.errors.map((_, i) => [`${i}`, i]));
    const loop = new Error('loop');
    loop.cause = loop;
    expect((trip(loop) as Error).message).toBe('loop');
    const around: unknown[] = [];
    around.push(Object.assign(new Error('inside'), { around }));
    expect(Object.keys((trip(around) as Error[])[0]!)).toEqual([]);
    const shared = new Error('why');
    const both = trip([new Error('a', { cause: shared }), new Error('b', { cause: shared })]) as Error[];
    expect(both.map(({ cause }) => (cause as Error).message)).toEqual(['why', 'why']);
  });

  it('carries errors and objects from another realm (another global object), which tests in Jest use', () => {
    expect(trip(runInNewContext('[[1n], { a: 1 }]'))).toEqual([[1n], { a: 1 }]);
    const back = trip(runInNewContext('Object.assign(new TypeError("far"), { code: 1 })')) as Error;
    expect([back.constructor, back.message, { ...back }]).toEqual([TypeError, 'far', { code: 1 }]);
  });

  it('distinguishes the number -0 from float(-0)', () => {
    const back = trip([-0, float(-0), new Set([-0])]) as [number, Float, Set<number>];
    expect([back[0], back[1], [...back[2]]]).toEqual([-0, float(-0), [0]]);
    expect(Object.is(read(payload('c7080c8000000000000000')), -0)).toBe(true);
  });

  it('refuses values that cannot be sent, with an error that names the part', () => {
    class Point {}
    class Stack extends Array<number> {}
    class Cache extends Map<string, number> {}
    const forUtf8 = new MsgpackPayload({ takesHalves: false });
    const refused = (value: unknown, payload = codec): string => {
      const writer = new ByteWriter(16);
      writer.u8(7);
      try {
        payload.write(writer, value);
      } catch (error) {
        expect(error).toBeInstanceOf(EncodeError);
        // The writer contains only the byte that was there before.
        expect(writer.position).toBe(1);
        return (error as Error).message;
      }
      return 'written';
    };
    const cycle: unknown[] = [];
    cycle.push(cycle);
    const loop = new Map();
    loop.set('self', loop);
    const holes = [1];
    holes[2] = 3;
    expect({
      function: refused({ a: [() => 1] }),
      symbol: refused(tuple(Symbol('x'))),
      instance: refused(new Map([['k', new Point()]])),
      inSet: refused(new Set([1, new Point()])),
      array: refused({ undo: Stack.of(1) }),
      map: refused([new Cache()]),
      url: refused({ home: new URL('http://localhost/') }),
      pattern: refused([/x/]),
      memory: refused(new SharedArrayBuffer(1)),
      boxed: refused({ n: Object(1) }),
      inherits: refused([Object.create({ a: 1 })]),
      surrogate: refused({ a: '\ud800' }, forUtf8),
      key: refused({ '\ud800': 1n }, forUtf8),
      named: refused({ found: /a/.exec('a') }),
      long: refused([Object.assign(Array(1_000).fill(0), { total: 1 })]),
      cycle: refused(cycle),
      loop: refused(loop),
      holes: refused({ date: new Date(), holes }),
    }).toEqual({
      function: expect.stringMatching(/^a function cannot be sent.*\(at value\.a\[0\]\)$/),
      symbol: expect.stringMatching(/^a symbol cannot be sent.*\(at value\[0\]\)$/),
      instance: expect.stringMatching(/^an instance of Point .*\(at value\.get\("k"\)\)$/),
      inSet: expect.stringMatching(/^an instance of Point .*\(at value\.member\(1\)\)$/),
      array: expect.stringMatching(/^a Stack cannot be sent, .*\(at value\.undo\)$/),
      map: expect.stringMatching(/^a Cache cannot be sent, .*\(at value\[0\]\)$/),
      url: expect.stringMatching(/send its href \(at value\.home\)$/),
      pattern: expect.stringMatching(/send its source \(at value\[0\]\)$/),
      memory: expect.stringMatching(/^a SharedArrayBuffer cannot be sent.*\(at value\)$/),
      boxed: expect.stringMatching(/^a boxed Number .*\(at value\.n\)$/),
      inherits: expect.stringMatching(/\(at value\[0\]\)$/),
      surrogate: expect.stringMatching(/half of a surrogate pair.*\(at value\.a\)$/),
      key: expect.stringMatching(naming(/^a key/, 'surrogate pair')),
      named: expect.stringMatching(/named property "index".*\(at value\.found\)$/),
      long: expect.stringMatching(/named property "total".*\(at value\[0\]\)$/),
      cycle: expect.stringMatching(/cannot contain itself.*\(at value\[0\]\)$/),
      loop: expect.stringMatching(/cannot contain itself.*\(at value\.get\("self"\)\)$/),
      holes: expect.stringMatching(/holes.*\(at value\.holes\[1\]\)$/),
    });
  });
});

describe('MsgpackPayload and the npm package for MessagePack', () => {
  const library = new Decoder();

  it('read the same values from the same bytes', async () => {
    const encoder = new Encoder();
    await fc.assert(
      fc.property(
        fc.anything({ withNullPrototype: false, withSparseArray: false, maxDepth: 3 }).filter(isJson),
        (value) => {
          const bytes = encoder.encode(value);
          expect(read(Buffer.concat([Buffer.of(MSGPACK_MAGIC), bytes]))).toStrictEqual(library.decode(bytes));
          expect(library.decode(written(value).subarray(1))).toStrictEqual(library.decode(bytes));
        },
      ),
      { numRuns: runs(500) },
    );
  });

  it('agree on the lengths and counts in each extension', () => {
    const { TUPLE, ATOM_MAP, MAP, SET, ERROR, IMPROPER_LIST, OBJECT, BARE_OBJECT, ERROR_REASON } = EXTENSION;
    const sequences: number[] = [
      TUPLE,
      ATOM_MAP,
      MAP,
      SET,
      ERROR,
      IMPROPER_LIST,
      OBJECT,
      BARE_OBJECT,
      ERROR_REASON,
    ];
    const extensionCodec = {
      tryToEncode: (value: unknown) => (value instanceof ExtData ? value : null),
      decode: (bytes: Uint8Array, type: number) =>
        new ExtData(type, sequences.includes(type) ? rewritten(bytes) : bytes),
    };
    const rewritten = (bytes: Uint8Array): Uint8Array =>
      new Encoder({ extensionCodec }).encode(decode(bytes, { extensionCodec }));
    // The library writes -0 as 0.
    const values = SURVIVES.filter(([title]) => title !== 'other numbers' && title !== 'floats');
    for (const [, value] of values) {
      const bytes = Buffer.concat([Buffer.of(MSGPACK_MAGIC), rewritten(written(value).subarray(1))]);
      expect(plain(read(bytes))).toStrictEqual(plain(value));
    }
  });

  it('may write a value in different formats, because MsgpackPayload reads all of them', () => {
    expect(read(payload('ca3fc00000'))).toBe(1.5);
    expect(read(payload('cfffffffffffffffff'))).toBe(2n ** 64n - 1n);
    expect(read(payload('d38000000000000000'))).toBe(-(2n ** 63n));
    expect(read(payload('d3ffffffffffffffff'))).toBe(-1);
    expect(read(payload('cd0001'))).toBe(1);
    expect(read(payload('d60292a16101'))).toEqual(tuple('a', 1));
  });
});

/** Whether Beamish and the npm package can both carry the value, and Beamish uses no extension for it. */
function isJson(value: unknown): boolean {
  if (typeof value === 'number') return !Object.is(value, -0);
  if (value === undefined) return false;
  if (typeof value === 'string') return value.isWellFormed();
  if (typeof value !== 'object' || value === null) return true;
  return Object.entries(value).every(([key, inner]) => key !== '__proto__' && isJson(key) && isJson(inner));
}

describe('an encoded tuple', () => {
  it.each([0, 1, 255, 256, 257, 65_535, 65_536, 65_537])('can contain a tuple of %i bytes', (bytes) => {
    const value = new Tuple([new Uint8Array(Math.max(0, bytes - 6)), atom('a')]);
    expect(plain(trip(tuple(value, 'behind')))).toEqual(plain(tuple(value, 'behind')));
    expect(trip(new ImproperList([1], tuple(2)))).toEqual(new ImproperList([1], tuple(2)));
  });

  // The code says how many bits store the length of the extension: 8 (0xc7), 16 (0xc8) or 32 (0xc9).
  it.each([
    [200, 0xc7],
    [252, 0xc7],
    [253, 0xc8],
    [256, 0xc8],
    [65_531, 0xc8],
    [65_532, 0xc9],
    [65_536, 0xc9],
  ])('with %i bytes begins with the code of the shortest format, %i', (bytes, code) => {
    const long = new Uint8Array(bytes).fill(7);
    const frame = written(tuple(long));
    expect(frame[1]).toBe(code);
    expect(plain(read(frame))).toEqual(plain(tuple(long)));
    const spread = tuple(1, long.subarray(0, bytes / 2), long.subarray(bytes / 2), 'end');
    expect(plain(trip(spread))).toEqual(plain(spread));
  });
});
