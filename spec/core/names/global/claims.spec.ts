import { expect, it } from 'vitest';
import { compareClaims } from '../../../../src/core/names/global/claims.ts';

const claim = ({ side = 1, wasFrozen = false, hadGivenUp = false, ageMs = 0 }) =>
  [side, wasFrozen, hadGivenUp, ageMs] as const;

it.each([
  [
    'a node that had given up a frozen node wins, whatever the sides and ages',
    { hadGivenUp: true },
    { wasFrozen: true, side: 3, ageMs: 9_000 },
  ],
  ['a frozen node that was not given up keeps its older name', { wasFrozen: true, ageMs: 9_000 }, {}],
  ['a node that was given up, but not frozen, keeps its older name', { ageMs: 9_000 }, { hadGivenUp: true }],
  ['the larger side wins over an older registration', { side: 2 }, { ageMs: 9_000 }],
  ['of equal sides, the older registration wins', { ageMs: 501 }, {}],
  [
    'if both nodes were frozen and given up, the older registration wins',
    { wasFrozen: true, hadGivenUp: true, ageMs: 9_000 },
    { wasFrozen: true, hadGivenUp: true },
  ],
])('%s', (_, winner, loser) => {
  expect(compareClaims(claim(winner), claim(loser))).toBeGreaterThan(0);
  expect(compareClaims(claim(loser), claim(winner))).toBeLessThan(0);
});

it('ages within half a second decide nothing', () => {
  expect(compareClaims(claim({ ageMs: 1_500 }), claim({ ageMs: 1_000 }))).toBe(0);
});
