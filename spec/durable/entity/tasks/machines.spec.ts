import { readFileSync } from 'node:fs';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  cancelPhaseOf,
  firstHead,
  nextHead,
  RUN_EVENTS,
} from '../../../../src/durable/entity/tasks/run/run-machine.ts';
import {
  mayBeInterrupted,
  nextStep,
  phaseOf,
  STEP_EVENTS,
} from '../../../../src/durable/entity/tasks/steps/step-machine.ts';

const begin = (kind: string) => ({ index: 0, kind, name: 'pay', count: 1, beganMs: 1, given: 0 });
const FAILURE = { type: 'failure', error: 'down', retryAtMs: 9, isLost: false, isRefused: false };
const CALL = { type: 'call', to: 'bank/1', attempted: { sinceMs: 2 } };
const REQUEST = { type: 'request permit', limiter: 'quota/a', nowMs: 2 };
const END = { type: 'end', end: { order: 0, atMs: 5, outcome: 'value' } };
const after = (step, ...events) => events.reduce((last, event) => nextStep(Object.freeze(last), event), step);

describe('the step machine', () => {
  const withoutData = ['attempt', 'leave queue', 'await child', 'child cancelled', 'ask child', 'revoked'];
  const retries = ['retry attempt', 'retry permit', 'retry child', 'reopen', 'postpone', 'granted'];
  const events = [
    ...withoutData.map((type) => ({ type })),
    ...retries.map((type) => ({ type, nowMs: 3 })),
    { ...FAILURE, sinceMs: 2 },
    { type: 'crash loop', error: 'it crashes', nowMs: 3 },
    { type: 'child lost', how: 'ended' },
    { type: 'give up' },
    { type: 'note child' },
    { type: 'wrap', scope: 0 },
    CALL,
    REQUEST,
    END,
    { ...END, isUnstored: true },
  ];

  /** Returns each change of the phase that any order of events can cause. */
  function transitions(): Set<string> {
    // Most events are refused, and their stack traces would take seconds.
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    onTestFinished(() => void Object.assign(Error, { stackTraceLimit }));
    const found = new Set<string>();
    const seen = new Set<string>();
    const steps = ['step', 'call', 'sleep'].map(begin);
    for (const step of steps)
      for (const event of events) {
        let next: typeof step;
        try {
          next = after(step, event);
        } catch (error) {
          if (error.code !== 'ERR_ASSERTION') throw error;
          continue;
        }
        if (phaseOf(next) !== phaseOf(step)) found.add(`${phaseOf(step)} --> ${phaseOf(next)}`);
        const shape = `${next.kind} ${Object.keys(next).sort()}`;
        // After its child has confirmed a cancellation, a step only waits for its end.
        if (event.type === 'child cancelled') continue;
        if (!seen.has(shape)) steps.push(next);
        seen.add(shape);
      }
    return found;
  }

  it('the diagram in ARCHITECTURE.md has exactly the transitions of the machine', () => {
    expect(new Set(events.map(({ type }) => type))).toEqual(new Set(Object.keys(STEP_EVENTS)));
    const text = readFileSync(new URL('../../../../ARCHITECTURE.md', import.meta.url), 'utf8');
    const drawn = Array.from(text.matchAll(/^ {2}(\w+ --> \w+):/gm), ([, arrow]) =>
      arrow.replaceAll('_', ' '),
    );
    expect([...transitions()].sort()).toEqual(drawn.sort());
  });

  it('an event in the wrong phase fails, and names both', () => {
    expect(() => after(begin('step'), END, FAILURE)).toThrow('the event "failure" in the phase "ended"');
    expect(() => after(begin('sleep'), REQUEST)).toThrow('"request permit" in the phase "waiting"');
    expect(() => after(begin('call'), CALL, { ...CALL, to: 'bank/2' })).toThrow('keeps its receiver');
  });

  it('a step that asks for a permit may have run, unless it was postponed and has had no attempt', () => {
    expect(mayBeInterrupted(after(begin('step'), REQUEST))).toBe(true);
    const waiting = after(begin('step'), { type: 'postpone', nowMs: 2 }, REQUEST);
    expect(mayBeInterrupted(waiting)).toBe(false);
    const repeated = after(waiting, { type: 'leave queue' }, { type: 'attempt' }, REQUEST);
    expect(repeated.permits).toBe(2);
    expect(mayBeInterrupted(repeated)).toBe(true);
  });

  it('only force gives a call a new idempotency key, and only if the receiver has refused the old one', () => {
    const retried = (isRefused: boolean, isForced = true) =>
      after(
        begin('call'),
        CALL,
        { ...FAILURE, sinceMs: 2, isRefused },
        { type: 'retry attempt', nowMs: 3, isForced },
      );
    expect(retried(true, false)).not.toHaveProperty('refusals');
    expect(retried(false)).toMatchObject({ sinceMs: 2, forgiven: 1, dueMs: 3 });
    expect(retried(false)).not.toHaveProperty('refusals');
    expect(retried(true)).toMatchObject({ refusals: 1 });
    expect(retried(true)).not.toHaveProperty('sinceMs');
  });
});

describe('the run machine', () => {
  const head = Object.freeze(firstHead('ship', { run: 'id', args: ['secret'] }, 7));
  const STUCK = { type: 'get stuck', nowMs: 8, host: 'a', error: 'down', step: 'pay', isExhausted: true };
  const play = (...events) => events.reduce(nextHead, head);

  it('an event that changes nothing returns the same head, so nothing is written', () => {
    expect(play({ type: 'run' }, { type: 'queue', length: 0 })).toBe(head);
  });

  it('a resumed run keeps no trace of having been stuck', () => {
    expect(play(STUCK)).toMatchObject({ status: 'stuck', stuckOn: 'a' });
    expect(play(STUCK)).not.toHaveProperty('wakeMs');
    expect(play(STUCK, { type: 'resume' })).toStrictEqual({ ...head });
    expect(() => play(STUCK, { type: 'run' })).toThrow('the event "run" in the phase "stuck"');
  });

  it('a cancellation is requested once, and then thrown once', () => {
    const [cancel, thrown] = [{ type: 'cancel', steps: 2 }, { type: 'throw cancellation' }];
    expect([head, play(cancel), play(cancel, thrown)].map(cancelPhaseOf)).toEqual([
      'none',
      'requested',
      'thrown',
    ]);
    for (const events of [[thrown], [cancel, cancel], [cancel, thrown, thrown]])
      expect(() => play(...events)).toThrow('only once');
  });

  it('a run that has ended has lost its arguments, and takes no event', () => {
    const finish = { type: 'finish', nowMs: 9, error: 'no' };
    const ended = {
      name: 'ship',
      run: 'id',
      status: 'failed',
      startedMs: 7,
      stoppedMs: 9,
      error: 'no',
      args: [],
    };
    expect(play(finish)).toStrictEqual(ended);
    for (const type of Object.keys(RUN_EVENTS))
      expect(() => play(finish, { type })).toThrow('phase "failed"');
  });
});
