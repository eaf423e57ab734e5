/** Typed arrays in the messages of browsers. */
import { expect, it } from 'vitest';
import { decode, encode } from '../../../src/bridges/browser/protocol.ts';

it('a typed array arrives in a text frame, without the rest of its buffer', () => {
  const sent = Int16Array.of(1, -2, 3).subarray(1);
  const [, , got] = decode(encode(['result', 1, sent])) as [string, number, Int16Array];
  expect(got).toStrictEqual(Int16Array.of(-2, 3));
  expect(got.buffer.byteLength).toBe(4);
});

it('a Float16Array arrives', () => {
  const sent = Float16Array.of(1.5, -0);
  expect(decode(encode(['result', 1, sent]))).toStrictEqual(['result', 1, sent]);
});

it.each([
  ['a length in place of bytes', '[1,1000]'],
  ['an unknown class', '[99,{"$":"bytes","v":""}]'],
  ['a name in place of a class', '["constructor",{"$":"bytes","v":""}]'],
  ['half an element', '[3,{"$":"bytes","v":"AA=="}]'],
])('a typed array with %s is malformed', (_, content) => {
  expect(() => decode(`{"$":"view","v":${content}}`)).toThrow();
});

it('a subclass of a typed array is refused', () => {
  class Samples extends Float32Array {}
  expect(() => encode(['result', 1, new Samples(1)])).toThrow('Samples cannot be sent');
});
