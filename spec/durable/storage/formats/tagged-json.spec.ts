import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { plainText } from '../../../../src/core/plain-text.ts';
import { StateCodec } from '../../../../src/durable/storage/formats/state-codec.ts';
import { fromJson, toJson } from '../../../../src/durable/storage/formats/tagged-json.ts';
import { atom, atoms, float, ImproperList, tuple } from '../../../../src/index.ts';

const codec = new StateCodec();

function expectSame(value: unknown): void {
  const text = plainText(JSON.stringify(toJson(value)));
  expect(codec.encode(fromJson(JSON.parse(text))), text).toEqual(codec.encode(value));
}

it('each kind of value has the same bytes after it was printed and parsed', () => {
  const values = [
    [undefined, null, -0, Number.NaN, -Infinity, 2 ** 60, 1e300, 1e-300, -(2n ** 80n), '\u009b\u202e\0'],
    [new Date(0), new Date(8.64e15), new Date(Number.NaN), new Set([new Map([[{}, undefined]])])],
    [new Uint8Array([0, 255]), Buffer.from('a'), new Float64Array([1.5]), new ArrayBuffer(2)],
    [atom('ok'), atom(''), tuple(), tuple(1n), atoms({ $date: 1 }), float(2), new ImproperList([1], 2)],
    [{ $date: 'x' }, { $object: { $atom: 1n } }, { $a: 1, b: 2 }, JSON.parse('{"__proto__":1}')],
    [Object.assign(Object.create(null), { a: 1 }), { a: undefined }],
  ];
  for (const value of values.flat()) expectSame(value);
});

it('any value has the same bytes after it was printed and parsed', async () => {
  const key = fc.oneof(fc.string(), fc.constantFrom('$date', '$object', '$map'));
  const kinds = { withBigInt: true, withDate: true, withMap: true, withSet: true, withTypedArray: true };
  await fc.assert(fc.property(fc.anything({ key, ...kinds, withNullPrototype: true }), expectSame));
});

it.each([
  ['9007199254740993', '$bigint'],
  ['{"$dat":"2026-01-01"}', 'is none of'],
  ['{"$date":"tomorrow"}', '$date: expected a time'],
  ['{"$date":"2026-01-01T10:00"}', '$date: expected a time'],
  ['{"$date":"2026-01-01 10:00"}', '$date: expected a time'],
  ['{"$date":"26-01-02"}', '$date: expected a time'],
  ['{"$date":"2026-01-01T25:00Z"}', '$date: expected a time'],
  ['{"$date":"2026-02-30"}', '$date: expected a day that exists'],
  ['{"$date":"2026-04-31T10:00+02:00"}', '$date: expected a day that exists'],
  ['{"$date":"2026-13-01"}', '$date: expected a day that exists'],
  ['{"$bigint":12}', 'digits in quotes'],
  ['{"$map":[[1]]}', '[key, value]'],
  ['{"$bytes":"not base64!"}', 'Base64'],
])('%s is refused', (text, error) => {
  expect(() => fromJson(JSON.parse(text))).toThrow(error);
});

it.each(['2028-02-29 00:30+0100', '2028-02-29 00:30:00.000 +01', '2028-02-28t23:30z'])(
  '%s is a time',
  ($date) => {
    expect(fromJson({ $date })).toEqual(new Date('2028-02-28T23:30:00Z'));
  },
);
