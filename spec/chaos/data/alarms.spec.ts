import { expect, it } from 'vitest';
import { problemOf } from './alarms.ts';

const call = (rest = {}) => ({ id: 1, key: 'files/1', from: 'a', add: 7, startMs: 0, endMs: 1, ...rest });
const textOf = (remind, remove, numbers: number[]) =>
  problemOf({ storage: 'files', key: '1', remind, remove }, call({ numbers }))?.text;

it('the check of alarms finds one that is lost or has counted twice', () => {
  expect(textOf(call(), undefined, [7, -7])).toBeUndefined();
  for (const numbers of [[], [7], [7, -7, -7]])
    expect(textOf(call(), undefined, numbers)).toContain('and not [7,-7]');
  expect(textOf(call({ error: 'timeout' }), undefined, [])).toBeUndefined();
});

it('the check of removals finds a key that has come back', () => {
  expect(textOf(call(), call(), [])).toBeUndefined();
  expect(textOf(call(), call(), [-7])).toBe('it is there after its removal');
  expect(textOf(call(), call({ error: 'timeout' }), [7, -7])).toBeUndefined();
});
