import { expect, it } from 'vitest';
import { actor, entity, type OptionsError } from '../../../src/index.ts';

const refusal = (make: () => unknown): string => {
  try {
    make();
  } catch (error) {
    return (error as OptionsError).message;
  }
  return 'none';
};

it('errors of actor() and entity() describe a wrong argument in words of JavaScript, not of Erlang', () => {
  const setup = { hi: 1 } as never;
  expect(refusal(() => entity('', () => ({})))).toBe(
    'name: expected text as first argument of entity(), got ""',
  );
  expect(refusal(() => actor('shop', setup))).toMatch(/, got an object$/);
  expect(refusal(() => actor(['a'] as never, () => ({})))).toMatch(/, got an array of 1$/);
});
