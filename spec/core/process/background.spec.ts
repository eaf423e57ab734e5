import { describe, expect, it } from 'vitest';
import type { Clock } from '../../../src/core/platform/clock.ts';
import { Background } from '../../../src/core/process/background.ts';

/** Only the pieces and `pass` advance the clock. */
function scene() {
  let nowMs = 0;
  const [immediates, ticks] = [[], []] as (() => void)[][];
  const timers = new Map<() => void, number>();
  const clock: Clock = {
    wallMs: () => 0,
    nowMs: () => nowMs,
    setTimeout: (fn, ms) => timers.set(fn, nowMs + ms),
    clearTimeout: () => {},
    setImmediate: (fn) => void immediates!.push(fn),
    afterMicrotasks: (fn) => void ticks!.push(fn),
  };
  const runQueue = { length: 0 };
  const background = new Background(clock, runQueue);
  const done: string[] = [];
  const settle = (): void => {
    while (ticks!.length > 0) ticks!.shift()!();
  };
  const add = (lane: string, count: number, ms: number): void => {
    const piece = (): void => {
      done.push(lane);
      nowMs += ms;
    };
    for (let at = 0; at < count; at += 1)
      if (background.begin()) piece();
      else background.add(lane, piece);
    settle();
  };
  /** Lets time pass, and runs one turn of the event loop. Returns the pieces since the last turn. */
  const turn = (ms = 0): string[] => {
    nowMs += ms;
    const due = [...timers].flatMap(([fn, atMs]) => (atMs <= nowMs && timers.delete(fn) ? fn : []));
    for (const fn of [...due, ...immediates!.splice(0)]) {
      fn();
      settle();
    }
    return done.splice(0);
  };
  return { background, runQueue, done, add, turn };
}

describe('background work', () => {
  it('begins at once if it is alone, and quick pieces stay in one turn', () => {
    const { add, done } = scene();
    add('a', 1, 0.01);
    expect(done).toHaveLength(1);
    add('a', 300, 0.01);
    expect(done).toHaveLength(301);
  });

  it('begins as soon as the piece before it has ended, and a late end of an earlier piece counts for nothing', () => {
    const { background, done } = scene();
    expect(background.begin()).toBe(true);
    const first = background.piece;
    for (const name of ['second', 'third']) background.add('a', () => done.push(name));
    expect(done).toEqual([]);
    background.ended(first);
    background.ended(first);
    expect(done).toEqual(['second']);
    background.ended(background.piece);
    expect(done).toEqual(['second', 'third']);
  });

  it('gets a slice in each turn, however long the run queue is', () => {
    const { add, done, turn, runQueue } = scene();
    runQueue.length = 10_000;
    add('a', 100, 1);
    expect([done.splice(0).length, turn(50).length, turn(50).length]).toEqual([10, 10, 10]);
  });

  it('leaves the run queue after a slow piece, so that the processes behind it can run', () => {
    const { background, add, turn, runQueue } = scene();
    add('a', 1, 30);
    turn();
    runQueue.length = 1;
    expect(background.begin()).toBe(false);
    add('a', 1, 30);
    expect(turn()).toEqual(['a']);
  });

  it('of one lane does not wait for the backlog of another', () => {
    const { add, turn } = scene();
    add('bulk', 100, 1);
    turn();
    add('other', 2, 1);
    expect(turn().slice(0, 4)).toEqual(['bulk', 'other', 'bulk', 'other']);
  });

  it('rests for a tenth of the time of a long piece', () => {
    const { add, turn } = scene();
    add('a', 3, 300);
    expect([turn(), turn(29), turn(1), turn(29), turn(1)]).toEqual([['a'], [], ['a'], [], ['a']]);
  });

  it('rests until an urgent request has its answer, but not for ever', async () => {
    const { background, add, turn } = scene();
    const { promise, resolve } = Promise.withResolvers<void>();
    background.yieldTo(promise);
    add('a', 3, 300);
    expect([turn(), turn(30), turn(260), turn(10), turn(30)]).toEqual([['a'], [], [], ['a'], []]);
    resolve();
    await promise;
    expect(turn(2)).toEqual(['a']);
  });
});
