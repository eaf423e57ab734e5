import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { FRESH_WINDOW_MS, Freshness, MAX_SENDERS } from '../../../../src/core/wire/gossip/freshness.ts';
import type { SealedHeartbeat } from '../../../../src/core/wire/gossip/sealed.ts';

const WALL_MS = 1_700_000_000_000;
const HOUR_MS = 3_600_000;
const beat = (sequence: number, wallMs: number, more: Partial<SealedHeartbeat> = {}): SealedHeartbeat => ({
  node: 'a@x',
  port: 1,
  creation: 1,
  sequence,
  wallMs,
  ...more,
});

describe('the check for replayed datagrams', () => {
  it('accepts each sequence number once', () => {
    const freshness = new Freshness();
    expect(freshness.judge(beat(5, WALL_MS), 0, WALL_MS)).toBe('fresh');
    expect(freshness.judge(beat(5, WALL_MS), 1, WALL_MS)).toBe('replayed');
    expect(freshness.judge(beat(6, WALL_MS), 1, WALL_MS)).toBe('fresh');
    expect(freshness.judge(beat(5, WALL_MS), 2, WALL_MS)).toBe('replayed');
  });

  it('accepts the last 32 numbers in any order, but no older numbers', () => {
    const freshness = new Freshness();
    freshness.judge(beat(100, WALL_MS), 0, WALL_MS);
    expect(freshness.judge(beat(140, WALL_MS), 0, WALL_MS)).toBe('fresh');
    expect(freshness.judge(beat(109, WALL_MS), 0, WALL_MS)).toBe('fresh');
    expect(freshness.judge(beat(109, WALL_MS), 0, WALL_MS)).toBe('replayed');
    expect(freshness.judge(beat(108, WALL_MS), 0, WALL_MS)).toBe('replayed');
  });

  it('never accepts a datagram twice, in any order', async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat(100)), (sequences) => {
        const freshness = new Freshness();
        const taken = new Set<number>();
        for (const sequence of sequences)
          if (freshness.judge(beat(sequence, WALL_MS), 0, WALL_MS) === 'fresh') {
            expect(taken.has(sequence)).toBe(false);
            taken.add(sequence);
          }
        if (sequences.length > 0) expect(taken.has(Math.max(...sequences))).toBe(true);
      }),
    );
  });

  it('refuses the first datagram of a sender if the clocks of both machines differ too much', () => {
    for (const [offMs, judgement] of [
      [-FRESH_WINDOW_MS - 1, 'late'],
      [-FRESH_WINDOW_MS, 'fresh'],
      [FRESH_WINDOW_MS, 'fresh'],
      [FRESH_WINDOW_MS + 1, 'early'],
    ] as const)
      expect(new Freshness().judge(beat(1, WALL_MS + offMs), 0, WALL_MS)).toBe(judgement);
  });

  it('still accepts a known sender after the clock of one machine was changed', () => {
    const ours = new Freshness();
    ours.judge(beat(1, WALL_MS), 0, WALL_MS);
    expect(ours.judge(beat(2, WALL_MS + 5_000), 5_000, WALL_MS + HOUR_MS)).toBe('fresh');
    expect(ours.judge(beat(3, WALL_MS + 10_000), 10_000, WALL_MS - HOUR_MS)).toBe('fresh');
    const theirs = new Freshness();
    theirs.judge(beat(1, WALL_MS - 250_000), 0, WALL_MS);
    expect(theirs.judge(beat(2, WALL_MS + 5_000 + 200_000), 5_000, WALL_MS + 5_000)).toBe('fresh');
  });

  it('still accepts a known sender if the clocks stay an hour apart for hours', () => {
    const freshness = new Freshness();
    freshness.judge(beat(1, WALL_MS), 0, WALL_MS);
    for (let count = 1; count <= 1_000; count++) {
      const atMs = count * 10_000;
      expect(freshness.judge(beat(1 + count, WALL_MS + atMs), atMs, WALL_MS + atMs + HOUR_MS)).toBe('fresh');
    }
  });

  it('refuses a delayed datagram with a new number, even if the clock of this machine was changed', () => {
    const freshness = new Freshness();
    freshness.judge(beat(1, WALL_MS), 0, WALL_MS);
    const heldBack = beat(2, WALL_MS + 5_000);
    expect(freshness.judge(heldBack, 5_000 + FRESH_WINDOW_MS + 1, WALL_MS + HOUR_MS)).toBe('late');
    expect(freshness.judge(heldBack, 5_000 + FRESH_WINDOW_MS + 1, WALL_MS - HOUR_MS)).toBe('early');
  });

  it('accepts a restarted sender, and none of its datagrams from before the restart', () => {
    const freshness = new Freshness();
    freshness.judge(beat(10, WALL_MS), 0, WALL_MS);
    expect(freshness.judge(beat(20, WALL_MS + 10, { creation: 2 }), 10, WALL_MS + 10)).toBe('fresh');
    expect(freshness.judge(beat(11, WALL_MS + 5), 20, WALL_MS + 20)).toBe('replayed');
  });

  it('forgets a silent sender only when all its datagrams are too old to be accepted again', () => {
    const freshness = new Freshness();
    const last = beat(10, WALL_MS + FRESH_WINDOW_MS);
    expect(freshness.judge(last, 0, WALL_MS)).toBe('fresh');
    for (let passedMs = 0; passedMs <= 4 * FRESH_WINDOW_MS; passedMs += 1_000)
      expect(freshness.judge(last, passedMs, WALL_MS + passedMs)).not.toBe('fresh');
  });

  it('remembers a limited number of senders', () => {
    const freshness = new Freshness();
    for (let i = 0; i < MAX_SENDERS + 100; i++)
      freshness.judge(beat(1, WALL_MS, { node: `n${i}@x` }), 0, WALL_MS);
    expect(freshness.size).toBe(MAX_SENDERS);
  });
});
