import { describe, expect, it } from 'vitest';
import { fromTerm, toTerm } from '../../../src/core/term/json.ts';
import { atom, atoms, float, Pid, tuple } from '../../../src/index.ts';

const struct = (name: string, fields: object) => atoms({ __struct__: atom(`Elixir.${name}`), ...fields });
const day = { calendar: atom('Elixir.Calendar.ISO'), year: 2026, month: 1, day: 2 };
const noon = { hour: 12, minute: 5, second: 7, microsecond: tuple(0, 0) };
const zone = (time_zone: string, utc_offset: number, std_offset = 0) => ({
  time_zone,
  utc_offset,
  std_offset,
});

describe('received terms as JSON', () => {
  it.each([
    ['an atom', atom('ok'), 'ok'],
    ['a tuple', tuple(atom('ok'), 1), ['ok', 1]],
    ['nil', null, null],
    ['a map with atom keys', atoms({ id: 1, deep: atoms({ on: true }) }), { id: 1, deep: { on: true } }],
    [
      'a map with other keys',
      new Map<unknown, unknown>([
        [1, atom('a')],
        [tuple(1, 2), 'b'],
      ]),
      { 1: 'a', '{1,2}': 'b' },
    ],
    ['bytes that are text', new TextEncoder().encode('日本'), '日本'],
    ['a large integer', 2n ** 64n, '18446744073709551616'],
    ['a whole float', float(2), 2],
    ['a date', struct('Date', day), '2026-01-02'],
    ['a date before our era', struct('Date', { ...day, year: -44 }), '-0044-01-02'],
    ['a time', struct('Time', { ...noon, microsecond: tuple(250_000, 3) }), '12:05:07.250'],
    ['a naive time', struct('NaiveDateTime', { ...day, ...noon }), '2026-01-02T12:05:07'],
    ['a time in UTC', struct('DateTime', { ...day, ...noon, ...zone('Etc/UTC', 0) }), '2026-01-02T12:05:07Z'],
    [
      'summer time',
      struct('DateTime', { ...day, ...noon, ...zone('Europe/Berlin', 3600, 3600) }),
      '2026-01-02T12:05:07+02:00',
    ],
    [
      'a zone in the west',
      struct('DateTime', { ...day, ...noon, ...zone('America/St_Johns', -12600) }),
      '2026-01-02T12:05:07-03:30',
    ],
    ['a decimal', struct('Decimal', { sign: 1, coef: 1250, exp: -2 }), '12.50'],
    ['a small decimal', struct('Decimal', { sign: -1, coef: 5, exp: -3 }), '-0.005'],
    ['a large decimal', struct('Decimal', { sign: 1, coef: 5, exp: 3 }), '5000'],
    ['a decimal that is no number', struct('Decimal', { sign: 1, coef: atom('NaN'), exp: 0 }), 'NaN'],
    [
      'a set of numbers',
      struct('MapSet', {
        map: new Map([
          [1, []],
          [2, []],
        ]),
      }),
      [1, 2],
    ],
    ['a set of atoms', struct('MapSet', { map: atoms({ a: [] }) }), ['a']],
    [
      'a decimal with a large exponent',
      struct('Decimal', { sign: 1, coef: 5, exp: 10 ** 9 }),
      '5E+1000000000',
    ],
    [
      'a decimal with a low exponent',
      struct('Decimal', { sign: 1, coef: 5, exp: -(10 ** 9) }),
      '5E-1000000000',
    ],
    ['a range', struct('Range', { first: 5, last: 1, step: -2 }), [5, 3, 1]],
    ['an empty range', struct('Range', { first: 1, last: 0, step: 1 }), []],
    [
      'a range that is too long for an array',
      struct('Range', { first: 1, last: 10 ** 9, step: 1 }),
      { first: 1, last: 10 ** 9, step: 1 },
    ],
    ['a time without its fields', struct('Time', { hour: 1 }), { hour: 1 }],
    ['another struct', struct('Shop.Item', { id: 1, on: struct('Date', day) }), { id: 1, on: '2026-01-02' }],
  ])('fromTerm converts %s', (_, term, expected) => {
    expect(fromTerm(term)).toEqual(expected);
  });

  it('bytes, pids and plain objects stay as they are, and the received term does not change', () => {
    const term = { bytes: new Uint8Array([255]), pid: new Pid('a@b', 1, 0, 1), list: [atom('x')] };
    expect(fromTerm(term)).toEqual({ ...term, list: ['x'] });
    expect(term.list).toEqual([atom('x')]);
  });

  it('a key named __proto__ is an ordinary key', () => {
    const term = atoms(JSON.parse('{"__proto__": {"admin": true}}'));
    expect(JSON.stringify(fromTerm(term))).toBe('{"__proto__":{"admin":true}}');
    expect((fromTerm(term) as { admin?: boolean }).admin).toBeUndefined();
  });
});

describe('results as JSON', () => {
  it.each([
    [{ a: undefined, b: [undefined, () => 1], c: Number.NaN }],
    [new Date(0)],
    [[{ toJSON: (key: string) => `key ${key}` }]],
    [[new String('text'), new Number(1), new Boolean(false)]],
    [new Map([[1, 2]])],
    [null],
    ['half of a pair: \ud800'],
  ])('%o is sent as JSON.stringify writes it', (value) => {
    expect(toTerm(value)).toEqual(JSON.parse(JSON.stringify(value).replace('\\ud800', '\ufffd')));
  });

  it('undefined is sent as null, a bigint as an integer, and an ArrayBuffer as bytes', () => {
    expect(toTerm(undefined)).toBeNull();
    expect(toTerm([2n, new Uint8Array([1]), new Uint8Array([2]).buffer])).toEqual([
      2n,
      new Uint8Array([1]),
      new Uint8Array([2]),
    ]);
  });

  it('an object may appear twice in a result, but not inside of itself', () => {
    const twice = { x: 1 };
    expect(toTerm([twice, twice])).toEqual([twice, twice]);
    const circle: Record<string, unknown> = {};
    circle.deep = [circle];
    expect(() => toTerm({ circle })).toThrow('the result contains itself (at circle.deep.0)');
  });

  it('a value that is nested too deeply cannot be sent', () => {
    let deep: unknown = 1;
    for (let i = 0; i < 100_000; i += 1) deep = [deep];
    expect(() => toTerm(deep)).toThrow('nested too deeply');
  });
});
