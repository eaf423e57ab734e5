import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { heapOfJson, parseGuarded } from '../../../src/core/term/guarded-json.ts';
import { HeapGuard } from '../../../src/core/term/heap-guard.ts';
import { LimitError } from '../../../src/index.ts';

const guardWith = (hasRoom = () => true) =>
  new HeapGuard({ limitBytes: 2 ** 28, watch: () => ({ hasRoom, stop: () => {} }) }, 0);

it('guarded JSON has the value that JSON.parse gives', async () => {
  const agrees = (text) => void expect(parseGuarded(text, guardWith())).toEqual(JSON.parse(text));
  agrees('[-0, 1e+21, "\\\\", "\\"]", {"__proto__": [], "": {}}]');
  await fc.assert(
    fc.property(fc.jsonValue(), fc.nat(1), async (value, space) =>
      agrees(JSON.stringify(value, null, space)),
    ),
  );
});

it.each(['', '[1', '{"a"', '["a', '[x]', '[}', '['.repeat(100_000)])('malformed JSON throws: %#', (text) => {
  expect(() => parseGuarded(text, guardWith())).toThrow(SyntaxError);
});

it('the guard stops the reading in the middle of a text', () => {
  let checks = 0;
  const guard = guardWith(() => ++checks < 3);
  expect(() => parseGuarded(`[${'[],'.repeat(30_000)}1]`, guard)).toThrow(LimitError);
});

it('brackets weigh more than text, but not inside a string', () => {
  expect(heapOfJson(`[${'[],'.repeat(1_000)}1]`)).toBeGreaterThan(40_000);
  expect(heapOfJson(`["${'[],'.repeat(1_000)}"]`)).toBeLessThan(7_000);
});
