import { expect, it } from 'vitest';
import { ioFormat } from '../../src/erlang/io-lib.ts';
import { atom } from '../../src/index.ts';

// `spec/interop/group-leader.spec.ts` compares the other formats with a real Erlang node. The modifier K needs OTP 26. The expected text is
// what OTP 27 has printed.
it('ioFormat ignores the argument of the modifier K, which says how to order the keys of maps', () => {
  expect(ioFormat('~Kp|~5Kw|~p', [atom('reversed'), [1], atom('undefined'), atom('x'), 2])).toBe(
    '[1]|    x|2',
  );
});
