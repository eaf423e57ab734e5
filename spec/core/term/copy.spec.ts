// biome-ignore-all lint/suspicious/noExplicitAny: the same checks run on values of many types
import { types } from 'node:util';
import { expect, it } from 'vitest';
import { copyOf } from '../../../src/core/term/copy.ts';
import { ErrorReason } from '../../../src/core/term/error-reason.ts';
import { ImproperList, MAX_TERM_DEPTH, tuple } from '../../../src/core/term/index.ts';

it.each([
  ['tuples', (inner: unknown) => tuple(inner)],
  ['improper lists', (inner: unknown) => new ImproperList([inner], 0)],
])('copies %s down to the greatest depth, and refuses deeper ones', (_, wrap) => {
  const core = [1];
  let term: unknown = core;
  for (let depth = 0; depth < MAX_TERM_DEPTH; depth += 1) term = wrap(term);
  let copy = copyOf(term);
  while (!Array.isArray(copy)) [copy] = (copy as ImproperList).elements;
  expect(copy).toEqual(core);
  expect(copy).not.toBe(core);
  expect(() => copyOf(wrap(term))).toThrow('nested too deeply');
});

it('copies URLs, and errors of built-in classes with their stacks and properties', () => {
  const error = Object.assign(new TypeError('no', { cause: new AggregateError([{}]) }), {
    detail: { id: 1 },
  });
  const url = new URL('https://example.com/a');
  const copy = copyOf({ error, url });
  expect(copy).toStrictEqual({ error, url });
  expect(types.isNativeError(copy.error) && copy.error.stack).toBe(error.stack);
  expect(Object.keys(copy.error)).toEqual(['detail']);
  for (const pick of [
    (of: any) => of.url,
    (of: any) => of.error.detail,
    (of: any) => of.error.cause.errors[0],
  ])
    expect(pick(copy)).not.toBe(pick({ error, url }));
});

it('copies an error that refers to itself, or has cyclic data', () => {
  const circle: unknown[] = [];
  circle.push(circle);
  const error = Object.assign(new Error('no'), { circle });
  error.cause = error;
  const copy = copyOf(error);
  expect(copy).not.toBe(error);
  expect(copy.cause).toBe(copy);
  expect(copy.circle).toBe(circle);
});

it('shares errors of other classes, and makes a plain tuple of an exit reason', () => {
  const own = new (class Own extends Error {})();
  expect(copyOf(own)).toBe(own);
  expect(copyOf(new ErrorReason(own)).error).toBeUndefined();
});

it('leaves out symbol keys, keeps the key __proto__, and shares no memory', () => {
  const bytes = new Int32Array(new SharedArrayBuffer(4));
  const copy = copyOf({ ...JSON.parse('{"__proto__":[1]}'), [Symbol.for('mark')]: 1, bytes });
  bytes[0] = 1;
  expect(Reflect.ownKeys(copy)).toEqual(['__proto__', 'bytes']);
  expect(copy.bytes).toEqual(new Int32Array(1));
});
