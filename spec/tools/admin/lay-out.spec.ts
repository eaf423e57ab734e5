import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { valueText } from '../../../src/core/term/value-text.ts';
import { atom, inspectTerm, tuple } from '../../../src/index.ts';
import { layOut } from '../../../src/tools/admin/page/lay-out.ts';

describe('a long value', () => {
  it('has one line for each field, and several elements of a list in a line', () => {
    const value = {
      name: 'Ada',
      orders: [{ id: 1 }, { id: 2 }],
      codes: Array.from({ length: 12 }, (_, i) => i),
    };
    expect(layOut(JSON.stringify(value), 24)).toBe(`{
  "name":"Ada",
  "orders":[
    {"id":1},{"id":2}
  ],
  "codes":[
    0,1,2,3,4,5,6,7,8,9,
    10,11
  ]
}`);
    expect(layOut(inspectTerm(tuple(atom('ok'), 'a, {b}', new Map([[atom('a'), 'b}']]))), 20)).toBe(`{
  ok,
  <<"a, {b}">>,
  #{a => <<"b}">>}
}`);
    expect(layOut('%{name: Shop.Till, prices: %{"tea" => 3.5}, "x" => 1}', 30)).toBe(`%{
  name: Shop.Till,
  prices: %{"tea" => 3.5},
  "x" => 1
}`);
    expect(layOut(valueText(value, 1_000), 24)).toBe(`{
  name: "Ada",
  orders: [
    { id: 1 },
    { id: 2 }
  ],
  codes: [
    0, 1, 2, 3, 4, 5, 6,
    7, 8, 9, 10, 11
  ]
}`);
    expect(layOut('{}', 1)).toBe('{}');
  });

  it('gets other line breaks and spaces, but no other changes, also if its end is missing', async () => {
    const value = fc.oneof(
      fc.jsonValue().map((json) => JSON.stringify(json)),
      fc.jsonValue().map(inspectTerm),
      fc.jsonValue().map((json) => valueText(json, 1_000)),
    );
    await fc.assert(
      fc.property(value, fc.nat(), fc.nat(80), (text, end, width) => {
        const cut = text.slice(0, end);
        expect(layOut(cut, width).replaceAll(/\s/g, '')).toBe(cut.replaceAll(/\s/g, ''));
      }),
    );
  });
});
