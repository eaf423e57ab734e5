import { describe, expect, it } from 'vitest';
import { Detector, isMajority } from '../../../src/core/cluster/detector.ts';

function detectorOf(self: string, peers: string) {
  const detector = new Detector(self, 60);
  for (const peer of peers) detector.heard(peer);
  return detector;
}

/** Counts the checks until `holds`. In each of them, only the nodes of `heard` show a sign of life. */
function checksUntil(detector: Detector, heard: string, holds: () => boolean): number {
  for (let checks = 1; checks <= 200; checks++) {
    detector.check(heard);
    if (holds()) return checks;
  }
  return Infinity;
}

it.each([
  ['bc', 'abc', true],
  ['a', 'abc', false],
  ['da', 'dcba', true],
  ['bc', 'dcba', false],
  ['a', 'a', true],
])('whether %s is a majority of %s: %s', (some, all, expected) => {
  expect(isMajority([...some], [...all])).toBe(expected);
});

describe('a node with a majority', () => {
  it('has a silent peer on its side for 5 checks, awaits it for 11, and forgets it after 60', () => {
    const after = (holds: (detector: Detector) => boolean) => {
      const detector = detectorOf('a', 'bc');
      return checksUntil(detector, 'b', () => holds(detector));
    };
    expect(after((detector) => !detector.side.includes('c'))).toBe(5);
    expect(after((detector) => !detector.isAwaited('c'))).toBe(11);
    expect(after((detector) => !detector.voters.includes('c'))).toBe(60);
    expect(after((detector) => !detector.has('c'))).toBe(61);
  });

  it('counts from the start after one sign of life', () => {
    const detector = detectorOf('a', 'bc');
    checksUntil(detector, 'b', () => !detector.isAwaited('c'));
    detector.check('bc');
    expect(checksUntil(detector, 'b', () => !detector.isAwaited('c'))).toBe(11);
  });

  it('neither awaits nor forgets a peer that only a witness reaches', () => {
    const detector = detectorOf('a', 'bc');
    for (let left = 100; left > 0; left--) {
      detector.vouched('c', 'b');
      detector.check('b');
    }
    expect([detector.isAwaited('c'), detector.mayLive('c')]).toEqual([false, true]);
    expect(checksUntil(detector, 'b', () => !detector.mayLive('c'))).toBe(10);
  });

  it('awaits such a peer again when the witness ends', () => {
    const detector = detectorOf('a', 'bc');
    checksUntil(detector, 'b', () => !detector.isAwaited('c'));
    detector.vouched('c', 'b');
    detector.remove('b');
    expect(detector.isAwaited('c')).toBe(true);
  });
});

describe('a node without a majority', () => {
  it('awaits its peers for netTickTime, and then goes on alone', () => {
    const detector = detectorOf('a', 'bc');
    expect(checksUntil(detector, '', () => !detector.isAwaited('b'))).toBe(61);
    expect(detector.peers).toEqual([]);
  });

  it('waits from the start when its side shrinks again', () => {
    const detector = detectorOf('a', 'bcde');
    checksUntil(detector, 'b', () => detector.silentChecks('c') === 30);
    expect(checksUntil(detector, '', () => !detector.isAwaited('c'))).toBe(61);
  });

  it('gets no majority from a peer that comes later, unless that one reaches the lost peer', () => {
    const detector = detectorOf('b', 'a');
    checksUntil(detector, '', () => detector.silentChecks('a') === 20);
    detector.heard('c');
    checksUntil(detector, 'c', () => detector.silentChecks('a') === 40);
    expect([detector.isAwaited('a'), detector.isUninformed('c')]).toEqual([true, true]);
    detector.vouched('a', 'c');
    expect(checksUntil(detector, 'c', () => !detector.isAwaited('a'))).toBe(3);
    expect([detector.isAwaited('a'), detector.isUninformed('c')]).toEqual([false, false]);
  });

  it('goes on although a peer on its side stalls again and again', () => {
    const detector = detectorOf('a', 'bcde');
    for (let check = 0; check < 150; check++) detector.check(check % 50 < 43 ? 'b' : '');
    expect(detector.peers).toEqual(['b']);
  });

  it('has a majority when enough peers have ended, after the others have had time to come back', () => {
    const detector = detectorOf('b', 'acd');
    checksUntil(detector, 'c', () => detector.silentChecks('a') === 20);
    expect(detector.isAwaited('a')).toBe(true);
    detector.remove('d');
    expect(checksUntil(detector, 'c', () => !detector.isAwaited('a'))).toBe(5);
  });
});

it('a node of which only a witness has told is awaited, unless it is not wanted', () => {
  const detector = detectorOf('a', 'b');
  detector.vouched('c', 'b');
  detector.vouched('d', 'b', false);
  expect([detector.isAwaited('c'), detector.isAwaited('d'), detector.mayLive('d')]).toEqual([
    true,
    false,
    true,
  ]);
});

it.each([
  ['has just come back, and so may have reached it', 4, true],
  ['has long answered without reaching it', 15, false],
])(
  'a silent peer is awaited again if the deciding voter ends, and %s: %i checks, %s',
  (_, checks, isAwaited) => {
    const detector = detectorOf('c', 'ab');
    checksUntil(detector, '', () => detector.silentChecks('b') === 20);
    for (let left = checks; left > 0; left--) detector.check('b');
    expect(detector.isAwaited('a')).toBe(false);
    detector.remove('b');
    expect(detector.isAwaited('a')).toBe(isAwaited);
  },
);

it('a node that regains a majority gives the other silent peers 3 checks to come back too', () => {
  const detector = detectorOf('c', 'ab');
  checksUntil(detector, '', () => detector.silentChecks('b') === 20);
  expect(checksUntil(detector, 'b', () => !detector.isAwaited('a'))).toBe(3);
});
