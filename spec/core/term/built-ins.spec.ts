import { runInNewContext, runInThisContext } from 'node:vm';
import { expect, it, onTestFinished, vi } from 'vitest';
import { copyOf } from '../../../src/core/term/copy.ts';
import { encodeTerm } from '../../../src/core/term/index.ts';
import { capture, isSame, restore } from '../../../src/durable/entity/state/shadow.ts';
import { StateCodec } from '../../../src/durable/storage/formats/state-codec.ts';
import { storable } from '../../../src/durable/storage/formats/storable.ts';

const codec = new StateCodec();

it.each([
  'new Date(5)',
  'new Map([[new Date(5), new Set([{ a: 1 }])]])',
  'new Set([1])',
  'Uint8Array.of(1)',
  'Uint8Array.of(1).buffer',
  'Float64Array.of(0.5)',
  'new DataView(new ArrayBuffer(2))',
])('%s of another realm is copied and stored like that of this realm', (code) => {
  const foreign = runInNewContext(code);
  for (const value of [foreign, storable(foreign, 'state')])
    expect(codec.decode(codec.encode(value))).toStrictEqual(runInThisContext(code));
  expect(copyOf(foreign)).not.toBe(foreign);
});

it('a change in a value of another realm is found and undone', () => {
  const state = runInNewContext('({ at: new Date(5), map: new Map(), set: new Set() })');
  const shadow = capture(state, undefined, 'state');
  for (const change of [() => state.at.setTime(6), () => state.map.set(1, 2), () => state.set.add(1)]) {
    change();
    expect(isSame(shadow)).toBe(false);
    restore(shadow);
    expect([+state.at, state.map.size, state.set.size]).toEqual([5, 0, 0]);
  }
});

it.each(['Date', 'Map', 'Set', 'Uint8Array'])('a subclass of %s is refused in each realm', (name) => {
  for (const run of [runInNewContext, runInThisContext])
    expect(() => storable(run(`new (class Own extends ${name} {})()`), 'state')).toThrow(
      'an instance of Own',
    );
});

it('a Map and bytes of another realm have an Erlang term', () => {
  const code = 'new Map([[1, Uint8Array.of(2)]])';
  expect(encodeTerm(runInNewContext(code))).toEqual(encodeTerm(runInThisContext(code)));
});

it.each(['useFakeTimers', 'setSystemTime'])('real and fake dates are stored after vi.%s()', (fake) => {
  const real = new Date(5);
  onTestFinished(() => void vi.useRealTimers());
  if (fake === 'useFakeTimers') vi.useFakeTimers();
  vi.setSystemTime(5);
  expect(codec.decode(codec.encode(storable([real, new Date()], 'state')))).toEqual([real, real]);
});
