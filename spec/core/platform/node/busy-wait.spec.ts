import { describe, expect, it } from 'vitest';
import { BusyWait } from '../../../../src/core/platform/node/busy-wait.ts';

const WAIT_MS = 0.2;

/** A simulated event loop whose turns take 0.05 ms each. */
function loop() {
  const state = { nowMs: 1_000, turns: 0 };
  let next: (() => void) | undefined;
  const wait = new BusyWait(
    WAIT_MS,
    () => state.nowMs,
    (fn) => {
      expect(next).toBeUndefined();
      next = fn;
    },
  );
  const turn = (): void => {
    const fn = next;
    next = undefined;
    state.nowMs += 0.05;
    state.turns++;
    fn?.();
  };
  return {
    wait,
    state,
    turn,
    isSpinning: () => next !== undefined,
    pass: (ms: number) => {
      const end = state.nowMs + ms;
      while (next !== undefined && state.nowMs + 0.05 <= end) turn();
      state.nowMs = end;
    },
    read: (count: number, everyMs: number) => {
      for (let i = 0; i < count; i++) {
        const end = state.nowMs + everyMs;
        while (next !== undefined && state.nowMs + 0.05 <= end) turn();
        state.nowMs = end;
        wait.read();
      }
    },
  };
}

describe('busy waiting for the next read', () => {
  it('lasts for the given time if reads follow each other closely', () => {
    const { read, isSpinning, pass } = loop();
    read(60, 0.1);
    expect(isSpinning()).toBe(true);
    pass(WAIT_MS - 0.1);
    expect(isSpinning()).toBe(true);
    pass(0.2);
    expect(isSpinning()).toBe(false);
  });

  it('does not happen for a new stream, or if reads are rare', () => {
    const young = loop();
    young.read(5, 0.01);
    expect(young.isSpinning()).toBe(false);
    const slow = loop();
    for (let i = 0; i < 1_000; i++) {
      slow.read(1, 0.3);
      expect(slow.isSpinning()).toBe(false);
    }
  });

  it('stops when reads become rare, and starts again when they become frequent', () => {
    const { read, isSpinning, state } = loop();
    read(60, 0.1);
    expect(isSpinning()).toBe(true);
    read(60, 0.5);
    expect(isSpinning()).toBe(false);
    const { turns } = state;
    read(100, 0.5);
    expect(state.turns).toBe(turns);
    read(60, 0.1);
    expect(isSpinning()).toBe(true);
  });

  it('starts again soon after a long pause', () => {
    const { read, isSpinning, pass } = loop();
    read(60, 0.1);
    pass(1_000_000);
    read(40, 0.1);
    expect(isSpinning()).toBe(true);
  });

  it('ends when the stream ends', () => {
    const { read, wait, turn, isSpinning } = loop();
    read(60, 0.1);
    wait.end();
    turn();
    expect(isSpinning()).toBe(false);
  });
});
