import { expect, test } from 'vitest';
import { atom, atoms, float, internPid, tuple } from '../../../src/core/term/index.ts';
import { requestText, valueText } from '../../../src/core/term/value-text.ts';

class Account {
  readonly password = 'secret';
}
class Price {
  toJSON = () => '12 €';
}

test.each([
  [
    { apples: 10, 'two words': [1, 'a "b"'], none: {} },
    '{ apples: 10, "two words": [1, "a \\"b\\""], none: {} }',
  ],
  [
    atoms({ sold: new Date(0), never: new Date(Number.NaN) }),
    '{ sold: 1970-01-01T00:00:00.000Z, never: Invalid Date }',
  ],
  [
    [null, undefined, true, -0, 1.5, Number.NaN, 2n ** 70n],
    '[null, undefined, true, -0, 1.5, NaN, 1180591620717411303424n]',
  ],
  [new Map([['a', new Set([1])]]), 'Map { "a" => Set { 1 } }'],
  [
    [Uint8Array.of(1, 2), new TypeError("can't"), () => 1],
    '[Uint8Array [1, 2], TypeError("can\'t"), [Function]]',
  ],
  [[new Account(), new Price()], '[[Account], "12 €"]'],
  [tuple(atom('ok'), { id: 1 }, float(2), internPid('a@h', 1, 0, 1)), '{ok,{ id: 1 },2.0,#Pid<a@h.1.0>}'],
])('%# a value is shown in the syntax of JavaScript', (value, expected) => {
  expect(valueText(value, 1_000)).toBe(expected);
});

test('a request is shown as the call of a method', () => {
  expect(requestText(tuple(atom('add'), 1, { twice: true }), 100)).toBe('add(1, { twice: true })');
  expect(requestText(atom('sell'), 100)).toBe('sell()');
  expect(requestText(tuple(1, 2), 100)).toBe('{1,2}');
});

test('only the beginning of a large value is read', () => {
  let read = 0;
  const large = Object.defineProperties(
    {},
    Object.fromEntries(
      Array.from({ length: 1_000 }, (_, i) => [
        `key${i}`,
        {
          enumerable: true,
          get: () => {
            read += 1;
            return 'x'.repeat(10);
          },
        },
      ]),
    ),
  );
  expect(valueText(large, 100)).toMatch(/^\{ key0: "xxxxxxxxxx", .*\.\.\.$/);
  expect(read).toBeLessThan(10);
  const cycle: unknown[] = [];
  cycle.push(cycle, cycle);
  expect(valueText(cycle, 1_000).length).toBeLessThan(1_100);
  const broken = {
    get id(): number {
      throw new Error('no');
    },
  };
  expect(valueText(broken, 100)).toBe('[unreadable]');
});
