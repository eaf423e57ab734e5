import { expect, it } from 'vitest';
import { copyOf } from '../../src/term/copy.ts';
import { ImproperList, MAX_TERM_DEPTH, tuple } from '../../src/term/index.ts';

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
