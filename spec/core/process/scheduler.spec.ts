import { describe, expect, it } from 'vitest';
import type { Clock } from '../../../src/core/platform/clock.ts';
import { Scheduler } from '../../../src/core/process/scheduler.ts';

/** The clock advances only in `work`. `turn` starts the next turn of the event loop. */
function scene() {
  const state = { nowMs: 0, looks: 0 };
  const turns: (() => void)[] = [];
  const clock: Clock = {
    wallMs: () => 0,
    nowMs: () => {
      state.looks++;
      return state.nowMs;
    },
    setTimeout: () => undefined,
    clearTimeout: () => {},
    setImmediate: (fn) => void turns.push(fn),
  };
  const scheduler = new Scheduler(clock);
  /** Does up to `count` pieces of work. Returns how many were done when the turn was over. */
  const work = (count: number, ms: number): number => {
    for (let done = 1; done <= count; done++) {
      state.nowMs += ms;
      if (scheduler.spend()) return done;
    }
    return count;
  };
  const turn = (): void => {
    for (const fn of turns.splice(0)) fn();
  };
  return { state, work, turn };
}

describe('a turn of the scheduler', () => {
  it('ends after 4 ms and a few more pieces of work, because the clock is not read after each piece', () => {
    const { work, turn } = scene();
    for (const [ms, most] of [
      [0.1, 40 + 16],
      [1, 4 + 16],
      [50, 16],
    ] as const) {
      expect(work(1_000, ms)).toBeLessThanOrEqual(most);
      turn();
    }
  });

  it('ends after one or two pieces of slow work, also if some of the work is quick', () => {
    const { work, turn } = scene();
    work(1_000, 50);
    turn();
    for (let i = 0; i < 100; i++) {
      work(1, i % 2 === 0 ? 0.001 : 50);
      expect(work(1_000, 50)).toBeLessThanOrEqual(2);
      turn();
    }
  });

  it('reads the clock only after every 16 pieces of quick work', () => {
    const { work, state } = scene();
    expect(work(5_000, 0.0001)).toBe(5_000);
    expect(state.looks).toBeLessThan(5_000 / 14);
    expect(work(1_000, 2)).toBeLessThanOrEqual(16 + 2);
  });

  it('ends after 10,000 pieces of work that take no time', () => {
    const { work, turn } = scene();
    for (let i = 0; i < 3; i++) {
      const done = work(20_000, 0);
      expect(done).toBeGreaterThanOrEqual(10_000);
      expect(done).toBeLessThan(10_020);
      expect(work(1, 0)).toBe(1);
      turn();
    }
  });
});
