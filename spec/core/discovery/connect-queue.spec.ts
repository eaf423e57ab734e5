import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  ConnectQueue,
  FIRST_BACKOFF_MS,
  FORGET_MS,
  LONGEST_BACKOFF_MS,
  SLOW_MS,
  STABLE_MS,
} from '../../../src/core/discovery/connect-queue.ts';
import { DEFAULT_LIMITS } from '../../../src/core/platform/limits.ts';
import { seeded } from './virtual.ts';

const queueOf = (limits: Partial<typeof DEFAULT_LIMITS> = {}, between = seeded(1).between): ConnectQueue =>
  new ConnectQueue({ ...DEFAULT_LIMITS, ...limits }, between);
const longest = (_min: number, max: number): number => max;

/** The connect queue has the names of nodes that discovery has found. It decides when the node tries to connect to them. */
describe('the connect queue', () => {
  it('returns a new name at once, and does not return it again while the node connects to it', () => {
    const queue = queueOf();
    expect(queue.offer('a@x', 0)).toBe('ready');
    expect(queue.take(0)).toEqual(['a@x']);
    expect(queue.offer('a@x', 1)).toBe('wait');
    expect(queue.take(1)).toEqual([]);
  });

  it('doubles the backoff with each failure, up to a minute', () => {
    const queue = queueOf({}, longest);
    let nowMs = 0;
    const backoffs: number[] = [];
    for (let i = 0; i < 10; i++) {
      queue.offer('a@x', nowMs);
      expect(queue.take(nowMs)).toEqual(['a@x']);
      const pauseMs = queue.failed('a@x', nowMs);
      backoffs.push(pauseMs);
      expect(queue.offer('a@x', nowMs + pauseMs - 1)).toBe('wait');
      expect(queue.take(nowMs + pauseMs - 1)).toEqual([]);
      expect(queue.wakeAtMs()).toBe(nowMs + pauseMs);
      nowMs += pauseMs;
    }
    expect(backoffs.slice(0, 4)).toEqual([500, 1_000, 2_000, 4_000]);
    expect(backoffs.slice(-2)).toEqual([LONGEST_BACKOFF_MS, LONGEST_BACKOFF_MS]);
  });

  it('makes at most half of each backoff random', () => {
    const queue = queueOf({}, (min) => min);
    queue.offer('a@x', 0);
    queue.take(0);
    expect(queue.failed('a@x', 0)).toBe(FIRST_BACKOFF_MS / 2);
  });

  it('does not retry a name that was not found again, and forgets its failures later', () => {
    const queue = queueOf({}, longest);
    queue.offer('a@x', 0);
    queue.take(0);
    queue.failed('a@x', 0);
    expect(queue.wakeAtMs()).toBeUndefined();
    expect(queue.take(FIRST_BACKOFF_MS + FORGET_MS - 1)).toEqual([]);
    expect(queue.failures('a@x')).toBe(1);
    expect(queue.offer('a@x', FIRST_BACKOFF_MS + FORGET_MS)).toBe('ready');
    expect(queue.failures('a@x')).toBe(0);
  });

  it('counts a connection that is lost soon as a failure, and forgets a node after a stable connection', () => {
    const queue = queueOf({}, longest);
    let nowMs = 0;
    for (let failures = 1; failures < 5; failures++) {
      queue.offer('a@x', nowMs);
      queue.take(nowMs);
      queue.succeeded('a@x', nowMs);
      queue.down('a@x', nowMs + 10);
      expect(queue.failures('a@x')).toBe(failures);
      nowMs += 10 + FIRST_BACKOFF_MS * 2 ** (failures - 1);
    }
    queue.offer('a@x', nowMs);
    queue.take(nowMs);
    queue.succeeded('a@x', nowMs);
    queue.down('a@x', nowMs + STABLE_MS);
    expect(queue.size).toBe(0);
    expect(queue.offer('a@x', nowMs + STABLE_MS)).toBe('ready');
  });

  it('does not reconnect to a lost node if no strategy has found it since the connection was made', () => {
    for (const connectedMs of [STABLE_MS - 1, STABLE_MS + 1]) {
      const queue = queueOf();
      queue.offer('a@x', 0);
      queue.take(0);
      expect(queue.offer('a@x', 1)).toBe('wait');
      queue.succeeded('a@x', 2);
      queue.down('a@x', 2 + connectedMs);
      expect(queue.wakeAtMs()).toBeUndefined();
      expect(queue.take(2 + connectedMs + LONGEST_BACKOFF_MS)).toEqual([]);
    }
  });

  /** Each start gives a node another creation, a number that gossip can contain. So the queue notices a restart. */
  describe('when a node has restarted', () => {
    const start = (creation?: number, port = 4_000) => ({
      topology: 'lan',
      whereabouts: creation === undefined ? { from: '10.0.0.1' } : { creation, port },
    });

    it('tries it at once at its new port, without the backoff of earlier failures', () => {
      const queue = queueOf({}, longest);
      queue.offer('a@x', 0, start(1));
      queue.take(0);
      queue.failed('a@x', 0);
      expect(queue.offer('a@x', 10, start(2, 5_000))).toBe('ready');
      expect(queue.failures('a@x')).toBe(0);
      expect(queue.take(10)).toEqual(['a@x']);
      expect(queue.originOf('a@x')?.whereabouts?.port).toBe(5_000);
      expect(queue.failed('a@x', 20)).toBe(FIRST_BACKOFF_MS);
    });

    it('tries it at once after a short connection too, even if the loss of that connection was not reported', () => {
      for (const isReported of [true, false]) {
        const queue = queueOf({}, longest);
        queue.offer('a@x', 0, start(1));
        queue.take(0);
        queue.succeeded('a@x', 0);
        if (isReported) queue.down('a@x', 10);
        expect(queue.offer('a@x', 20, start(2))).toBe('ready');
        expect(queue.failures('a@x')).toBe(0);
      }
    });

    it('retries it at once, but only once, if it has restarted during the failed attempt', () => {
      const queue = queueOf({}, longest);
      queue.offer('a@x', 0, start(1));
      queue.take(0);
      expect(queue.offer('a@x', 10, start(2))).toBe('wait');
      expect(queue.take(10)).toEqual([]);
      expect(queue.failed('a@x', 20)).toBe(0);
      expect(queue.take(20)).toEqual(['a@x']);
      expect(queue.failed('a@x', 30)).toBe(FIRST_BACKOFF_MS);
      expect(queue.take(30)).toEqual([]);
    });

    it('keeps the backoff if the creation is the same or unknown', () => {
      const queue = queueOf({}, longest);
      queue.offer('a@x', 0, start());
      queue.take(0);
      queue.failed('a@x', 0);
      for (const creation of [1, 1, undefined]) expect(queue.offer('a@x', 10, start(creation))).toBe('wait');
      expect(queue.failures('a@x')).toBe(1);
      expect(queue.offer('a@x', 20, start(2))).toBe('ready');
    });
  });

  it('assumes that a connection was lost if the name of its node is found again', () => {
    // The queue gets a name only while the node is not connected.
    const queue = queueOf({}, longest);
    queue.offer('a@x', 0);
    queue.take(0);
    queue.succeeded('a@x', 0);
    expect(queue.offer('a@x', 100)).toBe('wait');
    expect(queue.tryAtMs('a@x')).toBe(100 + FIRST_BACKOFF_MS);
  });

  it('limits the attempts under way, and begins the next attempt when one ends', () => {
    const queue = queueOf({ connectAttempts: 2 });
    for (const name of ['a@x', 'b@x', 'c@x']) queue.offer(name, 0);
    expect(queue.take(0)).toEqual(['a@x', 'b@x']);
    expect(queue.take(0)).toEqual([]);
    queue.succeeded('b@x', 5);
    expect(queue.take(5)).toEqual(['c@x']);
    queue.dropped('a@x');
    expect(queue.trying).toBe(1);
  });

  it('begins further attempts when the current ones take long', () => {
    const queue = queueOf({ connectAttempts: 2 });
    for (const name of ['silent1@x', 'silent2@x', 'real@x']) queue.offer(name, 0);
    expect(queue.take(0)).toEqual(['silent1@x', 'silent2@x']);
    expect(queue.wakeAtMs()).toBe(SLOW_MS);
    expect(queue.take(SLOW_MS - 1)).toEqual([]);
    expect(queue.take(SLOW_MS)).toEqual(['real@x']);
    expect(queue.trying).toBe(3);
  });

  it('tries a limited number of new names per second, and the other names in the next second', () => {
    const queue = queueOf({ newNamesPerSecond: 3 });
    for (const name of ['a@x', 'b@x', 'c@x', 'd@x']) queue.offer(name, 0);
    expect(queue.take(0)).toEqual(['a@x', 'b@x', 'c@x']);
    expect(queue.wakeAtMs()).toBe(1_000);
    expect(queue.offer('d@x', 500)).toBe('wait');
    expect(queue.tryAtMs('d@x')).toBe(1_000);
    expect(queue.take(999)).toEqual([]);
    expect(queue.take(1_000)).toEqual(['d@x']);
  });

  it('when it is full, replaces a failed name with a new name, and a name found once with a name found twice', () => {
    const queue = queueOf({ connectQueueNames: 2, connectAttempts: 1 }, longest);
    queue.offer('failed@x', 0);
    queue.take(0);
    queue.failed('failed@x', 0);
    queue.offer('waiting@x', 0);
    expect(queue.offer('new@x', 1)).toBe('ready');
    expect(queue.failures('failed@x')).toBe(0);
    expect(queue.offer('other@x', 2)).toBe('too_many');
    expect(queue.offer('other@x', 3)).toBe('ready');
    expect(queue.size).toBe(2);
    expect(queue.take(3)).toEqual(['other@x']);
    expect(queue.offer('last@x', 4)).toBe('too_many');
  });

  it('refuses a new name when it is full and all its names have an attempt under way', () => {
    const queue = queueOf({ connectQueueNames: 1 });
    queue.offer('a@x', 0);
    queue.take(0);
    for (let i = 0; i < 3; i++) expect(queue.offer('b@x', i)).toBe('too_many');
  });

  it('tries names that were found twice before names that were found once', () => {
    const queue = queueOf({ connectAttempts: 1 });
    for (let i = 0; i < 100; i++) queue.offer(`forged${i}@x`, 0);
    queue.offer('real@x', 0);
    queue.offer('real@x', 100);
    expect(queue.take(100)).toEqual(['real@x']);
  });

  it('prefers addresses with few attempts under way, and among their names those that were found twice', () => {
    const queue = queueOf({ connectAttempts: 4 });
    const offer = (name: string, from: string) =>
      queue.offer(name, 0, { topology: 'lan', whereabouts: { from } });
    for (const name of ['a1@x', 'a2@x', 'a3@x']) offer(name, '10.0.0.1');
    offer('b@x', '10.0.0.2');
    for (const name of ['a2@x', 'a3@x']) offer(name, '10.0.0.1');
    expect(queue.take(0)).toEqual(['a2@x', 'b@x', 'a3@x', 'a1@x']);
  });

  it('never tries a name twice at a time, too many names at a time, or a name before its backoff is over', async () => {
    const event = fc.oneof(
      { weight: 4, arbitrary: fc.record({ kind: fc.constant('offer' as const), name: fc.nat(12) }) },
      { weight: 2, arbitrary: fc.record({ kind: fc.constant('take' as const), name: fc.nat(12) }) },
      { weight: 2, arbitrary: fc.record({ kind: fc.constantFrom('ok', 'bad', 'drop'), name: fc.nat(12) }) },
      { weight: 1, arbitrary: fc.record({ kind: fc.constant('down' as const), name: fc.nat(12) }) },
    );
    await fc.assert(
      fc.property(fc.array(fc.tuple(event, fc.nat(3_000)), { maxLength: 200 }), fc.nat(), (events, seed) => {
        const queue = queueOf({ connectQueueNames: 8, connectAttempts: 3 }, seeded(seed).between);
        const trying = new Map<string, number>();
        const retryAtMs = new Map<string, number>();
        let nowMs = 0;
        for (const [{ kind, name: number }, passedMs] of events) {
          nowMs += passedMs;
          const name = `n${number}@x`;
          if (kind === 'offer') queue.offer(name, nowMs);
          else if (kind === 'down') queue.down(name, nowMs);
          else if (kind === 'take')
            for (const taken of queue.take(nowMs)) {
              expect(trying.has(taken)).toBe(false);
              if (queue.failures(taken) > 0) expect(nowMs).toBeGreaterThanOrEqual(retryAtMs.get(taken) ?? 0);
              trying.set(taken, nowMs);
            }
          else if (trying.delete(name)) {
            if (kind === 'ok') queue.succeeded(name, nowMs);
            else if (kind === 'drop') queue.dropped(name);
            else retryAtMs.set(name, nowMs + queue.failed(name, nowMs));
          }
          expect(queue.trying).toBe(trying.size);
          const recent = [...trying.values()].filter((atMs) => nowMs - atMs < SLOW_MS);
          expect(recent.length).toBeLessThanOrEqual(3);
          expect(queue.size).toBeLessThanOrEqual(8);
        }
      }),
    );
  });
});
