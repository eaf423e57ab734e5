import { describe, expect, it } from 'vitest';
import type { Clock } from '../../../src/core/platform/clock.ts';

export interface ClockWorld {
  readonly clock: Clock;
  /** With a virtual clock, time passes only during this call. */
  until<T>(promise: Promise<T>): Promise<T>;
}

export function clockSuite(title: string, makeWorld: () => ClockWorld): void {
  describe(title, () => {
    it('fires a timer once, and not too early', async () => {
      const { clock, until } = makeWorld();
      const startedMs = clock.nowMs();
      let fired = 0;
      await until(
        new Promise<void>((resolve) => {
          clock.setTimeout(() => {
            fired++;
            resolve();
          }, 20);
        }),
      );
      await until(new Promise<void>((resolve) => void clock.setTimeout(resolve, 30)));
      expect(fired).toBe(1);
      // The two timers take 50 ms. Each may fire up to 1 ms early, because Node.js rounds to whole milliseconds.
      expect(clock.nowMs() - startedMs).toBeGreaterThanOrEqual(48);
    });

    it('fires timers in the order of their deadlines', async () => {
      const { clock, until } = makeWorld();
      const order: number[] = [];
      await until(
        new Promise<void>((resolve) => {
          clock.setTimeout(() => {
            order.push(40);
            resolve();
          }, 40);
          clock.setTimeout(() => order.push(5), 5);
          clock.setTimeout(() => order.push(20), 20);
        }),
      );
      expect(order).toEqual([5, 20, 40]);
    });

    it('never fires a timer that was cleared, even if it was cleared twice', async () => {
      const { clock, until } = makeWorld();
      let fired = false;
      const handle = clock.setTimeout(() => {
        fired = true;
      }, 5);
      clock.clearTimeout(handle);
      clock.clearTimeout(handle);
      clock.clearTimeout(undefined);
      await until(new Promise<void>((resolve) => void clock.setTimeout(resolve, 20)));
      expect(fired).toBe(false);
    });

    it('does not fire a timer too early if its delay is longer than 2^31 ms', async () => {
      const { clock, until } = makeWorld();
      let fired = false;
      const handle = clock.setTimeout(() => {
        fired = true;
      }, 2 ** 32);
      await until(new Promise<void>((resolve) => void clock.setTimeout(resolve, 20)));
      clock.clearTimeout(handle);
      expect(fired).toBe(false);
    });

    it('runs the callbacks of setImmediate in order, after the current code', async () => {
      const { clock, until } = makeWorld();
      const order: string[] = [];
      await until(
        new Promise<void>((resolve) => {
          clock.setImmediate(() => order.push('first'));
          clock.setImmediate(() => {
            order.push('second');
            resolve();
          });
          order.push('now');
        }),
      );
      expect(order).toEqual(['now', 'first', 'second']);
    });

    it('never goes back', () => {
      const { clock } = makeWorld();
      let lastMs = clock.nowMs();
      for (let index = 0; index < 1_000; index++) {
        const nowMs = clock.nowMs();
        expect(nowMs).toBeGreaterThanOrEqual(lastMs);
        lastMs = nowMs;
      }
      expect(clock.wallMs()).toBeGreaterThan(0);
    });
  });
}
