import { readFileSync } from 'node:fs';
import { inspect } from 'node:util';
import { describe, expect, test } from 'vitest';
import {
  atom,
  atoms,
  BitString,
  charlist,
  ExternalFun,
  float,
  ImproperList,
  inspectTerm,
  internPid,
  Port,
  Ref,
  tuple,
} from '../../../src/core/term/index.ts';
import { inspectStart, toText, writeTerm } from '../../../src/core/term/print.ts';
import { decodeExactly } from './etf/simple-decoder.ts';

describe('inspectTerm', () => {
  test.each([
    [tuple(atom('ok'), { id: 1 }), '{ok,#{<<"id">> => 1}}'],
    [atoms({ id: [1, 2], 'two words': null }), "#{id => [1,2],'two words' => nil}"],
    [new Map([[tuple(1), 'x']]), '#{{1} => <<"x">>}'],
    [
      [atom('Upper'), atom(''), atom("it's"), atom('end'), atom('a@h_1'), atom('ж')],
      "['Upper','','it\\'s','end',a@h_1,'ж']",
    ],
    [['', 'say "hi"\n', 'é', Uint8Array.of(255, 0)], '[<<>>,<<"say \\"hi\\"\\n">>,<<"é"/utf8>>,<<255,0>>]'],
    [charlist('abc'), '"abc"'],
    [[97, 1], '[97,1]'],
    [[true, false, null, undefined], '[true,false,nil,undefined]'],
    [new ImproperList([1, 2], atom('t')), '[1,2|t]'],
    [new BitString(Uint8Array.of(1, 0xa0), 3), '<<1,5:3>>'],
    [
      [float(2), 1.5, -0, 1e22, 2n ** 70n, 5e-324, 0.001],
      '[2.0,1.5,-0.0,1.0e22,1180591620717411303424,5.0e-324,0.001]',
    ],
    [internPid('a@h', 10, 2, 1), '#Pid<a@h.10.2>'],
    [new Ref('a@h', 1, [1, 2, 3]), '#Ref<a@h.3.2.1>'],
    [new Port('a@h', 7n, 1), '#Port<a@h.7>'],
    [new ExternalFun(atom('lists'), atom('map'), 2), 'fun lists:map/2'],
    [[() => 1, new Date(0), Number.NaN], '[#JS<function>,#JS<Date>,#JS<NaN>]'],
  ])('%# prints %s', (value, expected) => {
    expect(inspectTerm(value)).toBe(expected);
  });

  test('prints floats as OTP does', () => {
    const golden = JSON.parse(readFileSync(new URL('../../golden/etf.json', import.meta.url), 'utf8'));
    for (const { name, hex, text } of golden.encode)
      if (name.startsWith('float')) expect(inspectTerm(decodeExactly(Buffer.from(hex, 'hex')))).toBe(text);
  });

  test('is used by console.log and util.inspect', () => {
    expect(inspect({ reply: tuple(atom('ok'), [internPid('a@h', 1, 0, 1)]) })).toBe(
      '{ reply: {ok,[#Pid<a@h.1.0>]} }',
    );
    expect(inspect([atoms({ a: 1 }), float(1), atom('A b')])).toBe("[ #{a => 1}, 1.0, 'A b' ]");
  });

  test('is used when a term is converted to a string', () => {
    expect(`${internPid('a@h', 1, 0, 1)} ${new Ref('a@h', 1, [1, 2])} ${new Port('a@h', 5n, 1)}`).toBe(
      '#Pid<a@h.1.0> #Ref<a@h.2.1> #Port<a@h.5>',
    );
    expect(`${tuple(atom('ok'), 1)} ${new ImproperList([1], 2)}`).toBe('{ok,1} [1|2]');
  });

  test('has a variant, writeTerm, that prints text as the numbers of its bytes or characters', () => {
    expect(writeTerm(['ab', [97, 98], atom('a b'), tuple(new Uint8Array([255]), 1)])).toBe(
      "[<<97,98>>,[97,98],'a b',{<<255>>,1}]",
    );
  });

  test('also ends if a value contains itself or is very large', () => {
    let shared: unknown[] = [];
    for (let i = 0; i < 60; i++) shared = [shared, shared];
    expect(inspectTerm(shared).length).toBeLessThan(1_000_000);
    const cycle: unknown[] = [];
    cycle.push(cycle, cycle);
    expect(inspectTerm(cycle)).toContain('...');
    expect(inspectTerm(new Uint8Array(10_000_000)).length).toBeLessThan(1_000_000);
  });

  test('has a variant, inspectStart, that reads and prints only the beginning of a large value', () => {
    // V8 would end the program if it had to escape this whole text.
    const text = '"'.repeat(70_000_000);
    expect(inspectStart({ text }, 30)).toBe(`#{<<"text">> => <<"${'\\"'.repeat(5)}\\...`);
    let read = 0;
    const row = {
      get value() {
        read += 1;
        return [1];
      },
    };
    expect(inspectStart(Array(1_000).fill(row), 100)).toHaveLength(103);
    expect(read).toBeLessThan(100);
    expect(inspectStart('👍👍', 6)).toBe('<<"👍\ufffd...');
  });

  test('has a variant, toText, that prints JSON if the value is neither too large nor contains itself', () => {
    const order = { apples: [1, null, { ripe: true }] };
    expect(toText(order)).toBe(JSON.stringify(order));
    expect(toText(order, 10)).toBe('#{<<"apple...');
    expect(
      toText({
        order,
        get price() {
          throw new Error('unknown');
        },
      }),
    ).toContain('#JS<unreadable>');
    const cycle: unknown[] = [];
    cycle.push(cycle);
    expect(toText(cycle)).toContain('...');
  });
});
