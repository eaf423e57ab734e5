import { expect, it } from 'vitest';
import { byUnit, SortedKeys } from '../../../../src/durable/storage/formats/sorted-keys.ts';

const STARTS = ['a', '\0', '"', '\ud800', '\u{1f600}', '\uffff', 'é'];

it.each([1, -1])('keys of several runs come once each, in direction %i, and as often as wanted', (sign) => {
  const all = Array.from({ length: 7_000 }, (_, at) =>
    `${STARTS[at % 7]}${(at * 7_919) % 900}`.padEnd(2_000),
  );
  const compare = (one: string, other: string) => sign * byUnit(one, other);
  const keys = new SortedKeys(compare);
  expect([...keys]).toEqual([]);
  for (const key of all) keys.add(key);
  const expected = [...new Set(all)].sort(compare);
  const [first] = keys;
  expect(first).toBe(expected[0]);
  expect([...keys]).toEqual(expected);
});
