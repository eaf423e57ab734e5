import { afterEach, describe, expect, it, vi } from 'vitest';
import { clock } from '../../../../src/core/platform/node/clock.ts';
import { clockSuite } from '../../../support/platform/clock-suite.ts';

clockSuite("the platform's clock", () => ({ clock, until: (promise) => promise }));

describe('a very long timer', () => {
  afterEach(() => {
    vi.useRealTimers();
  });

  it('fires at the right time, although Node.js has no timers of this length', () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
    const delayMs = 3 * 2 ** 31;
    let fired = 0;
    clock.setTimeout(() => fired++, delayMs);
    vi.advanceTimersByTime(delayMs - 10);
    expect(fired).toBe(0);
    vi.advanceTimersByTime(20);
    expect(fired).toBe(1);
    expect(vi.getTimerCount()).toBe(0);
  });
});

describe('under fake timers', () => {
  afterEach(() => {
    vi.useRealTimers();
  });

  it('work that waits for no time goes on', async () => {
    vi.useFakeTimers({ toFake: ['setImmediate', 'queueMicrotask'] });
    await new Promise<void>(clock.setImmediate);
    await new Promise<void>(clock.afterMicrotasks!);
    expect(vi.getTimerCount()).toBe(0);
  });

  it('work that waits for the microtasks goes on under a fake nextTick', async () => {
    // Vitest refuses to fake this function in a child process. Its fake, like Jest's, has a `clock`.
    const { nextTick } = process;
    process.nextTick = Object.assign(() => {}, { clock: {} });
    const done = new Promise<void>(clock.afterMicrotasks!);
    await undefined;
    process.nextTick = nextTick;
    await done;
  });

  it('the time never goes back, and a timer outlives the fake clock', async () => {
    const times = [clock.nowMs()];
    vi.useFakeTimers();
    const fired = new Promise<void>((resolve) => clock.setTimeout(resolve, 3_600_001));
    times.push(clock.nowMs());
    vi.advanceTimersByTime(3_600_000);
    times.push(clock.nowMs());
    vi.useRealTimers();
    times.push(clock.nowMs());
    expect(times).toEqual(times.toSorted((one, other) => one - other));
    await fired;
  });

  it('a real timer can be cleared', async () => {
    const fired = vi.fn();
    const timer = clock.setTimeout(fired, 1);
    const later = new Promise<void>((resolve) => clock.setTimeout(resolve, 1));
    vi.useFakeTimers({ shouldClearNativeTimers: false });
    clock.clearTimeout(timer);
    await later;
    expect(fired).not.toHaveBeenCalled();
  });
});
