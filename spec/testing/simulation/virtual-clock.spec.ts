import { describe, expect, it } from 'vitest';
import { VirtualClock } from '../../../src/testing/index.ts';
import { clockSuite } from '../../support/platform/clock-suite.ts';

clockSuite('VirtualClock', () => {
  const clock = new VirtualClock();
  return { clock, until: (promise) => clock.run(promise) };
});

describe('VirtualClock', () => {
  it('fires a repeating timer at each of its times', async () => {
    const clock = new VirtualClock();
    const firedAtMs: number[] = [];
    const repeat = () => {
      firedAtMs.push(clock.nowMs());
      clock.setTimeout(repeat, 100);
    };
    clock.setTimeout(repeat, 100);
    await clock.advance(1_000);
    expect(firedAtMs).toEqual([100, 200, 300, 400, 500, 600, 700, 800, 900, 1_000]);
    expect(clock.nowMs()).toBe(1_000);
  });

  it('lets all promises settle before time advances, however long their chain is', async () => {
    const clock = new VirtualClock();
    const order: string[] = [];
    clock.setTimeout(async () => {
      for (let turn = 0; turn < 1_000; turn++) await undefined;
      order.push(`settled at ${clock.nowMs()}`);
    }, 10);
    clock.setTimeout(() => order.push(`next at ${clock.nowMs()}`), 11);
    await clock.advance(20);
    expect(order).toEqual(['settled at 10', 'next at 11']);
  });

  it('can be advanced by several callers at once, each to its own time', async () => {
    const clock = new VirtualClock();
    const order: string[] = [];
    clock.setTimeout(() => order.push('timer 15'), 15);
    await Promise.all([
      clock.advance(20).then(() => order.push(`advanced to ${clock.nowMs()}`)),
      clock.advance(10).then(() => order.push(`advanced to ${clock.nowMs()}`)),
      clock
        .run(new Promise<void>((resolve) => void clock.setTimeout(resolve, 12)))
        .then(() => order.push(`done at ${clock.nowMs()}`)),
    ]);
    expect(order).toEqual(['advanced to 10', 'done at 12', 'timer 15', 'advanced to 20']);
  });

  it('stops when a callback throws, and rejects with the error', async () => {
    const clock = new VirtualClock();
    clock.setTimeout(() => {
      throw new Error('broken at 5');
    }, 5);
    await expect(clock.advance(10)).rejects.toThrow('broken at 5');
    expect(clock.nowMs()).toBe(5);
    await clock.advance(10);
    expect(clock.nowMs()).toBe(15);
  });

  it('rejects if it waits for a promise that can never settle', async () => {
    const clock = new VirtualClock();
    await expect(clock.run(new Promise(() => {}))).rejects.toThrow('no timer is left at 0 ms');
  });

  it('returns from runUntil whether the condition is true', async () => {
    const clock = new VirtualClock();
    expect(await clock.runUntil(() => clock.nowMs() >= 50, { withinMs: 20 })).toBe(false);
    clock.setTimeout(() => {}, 30);
    expect(await clock.runUntil(() => clock.nowMs() >= 50, { withinMs: 100 })).toBe(true);
    expect(clock.nowMs()).toBe(50);
  });
});
