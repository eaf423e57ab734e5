import { expect, it } from 'vitest';
import { FormatError, ioFormat } from '../../../src/core/erlang/io-lib.ts';
import { atom } from '../../../src/index.ts';

// `spec/interop/group-leader.spec.ts` compares the other formats with a real Erlang node. The modifier K needs OTP 26. The expected text is
// what OTP 27 has printed.
it('ioFormat ignores the argument of the modifier K, which says how to order the keys of maps', () => {
  expect(ioFormat('~Kp|~5Kw|~p', [atom('reversed'), [1], atom('undefined'), atom('x'), 2])).toBe(
    '[1]|    x|2',
  );
});

// `user` answers a FormatError. After another error, the process that prints would wait forever.
it.each([
  ['~*n', [-1]],
  ['~.*s', [-1, 'a']],
  ['~.*c', [-1, 97]],
  ['~.*w', [-1, 1]],
  ['~5..*s', [' ', 'a']],
])('ioFormat throws a FormatError for %s with %j', (format, args) => {
  expect(() => ioFormat(format, args)).toThrow(FormatError);
});

it('ioFormat accepts a negative width for ~~ and a negative precision for ~p, as Erlang does', () => {
  expect(ioFormat('~-3~|~.*p', [-1, 1])).toBe('~~~|1');
});
