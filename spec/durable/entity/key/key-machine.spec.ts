import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  type Answer,
  type KeyEvent,
  KeyMachine,
  type Traits,
} from '../../../../src/durable/entity/key/key-machine.ts';
import { type Envelope, ONLY_IF_STORED } from '../../../../src/durable/storage/formats/envelope.ts';
import { runs } from '../../../support/seeds.ts';

const stateOf = (state: unknown): Envelope => ({ state, version: 1, alarms: {} });

function key(traits: Traits = { storage: 'none', merges: true }) {
  const machine = new KeyMachine();
  const around = { nowMs: 0, hasLease: true, isStopping: false, traits };
  const step = (...events: KeyEvent[]) => events.flatMap((event) => machine.step(event, around));
  return { machine, around, step };
}

const RUN: KeyEvent[] = [{ type: 'needed' }, { type: 'opened' }];
const MOVE: KeyEvent = { type: 'order', why: 'moved', newOwner: 'c' };

describe('a key that moves away', () => {
  it('says that it sends its state until the state is sent', () => {
    const { machine, step } = key();
    step(...RUN, MOVE);
    expect([machine.sends('c'), machine.sends('b')]).toEqual(['sends', 'runs']);
    expect(step({ type: 'left', state: stateOf(1) })).toEqual([
      { type: 'send', to: 'c', states: [stateOf(1)] },
    ]);
    expect([machine.phase, machine.sends('c'), machine.sends('b')]).toEqual(['sending', 'sends', 'none']);
    step({ type: 'sent', to: 'c' });
    expect([machine.phase, machine.sends('c')]).toEqual(['absent', 'none']);
  });

  it('answers its new owner if its process crashes', () => {
    const { step } = key();
    step(...RUN, MOVE);
    expect(step({ type: 'crashed' })).toEqual([{ type: 'send', to: 'c', states: [ONLY_IF_STORED] }]);
  });

  it('passes on a state that arrives after its process has crashed, and starts no process', () => {
    const { step } = key();
    step({ type: 'expected', from: 'b' }, MOVE);
    expect(step({ type: 'crashed' })).toEqual([]);
    expect(step({ type: 'arrived', from: 'b', state: stateOf(1) })).toEqual([
      { type: 'send', to: 'c', states: [ONLY_IF_STORED, stateOf(1)] },
    ]);
  });
});

describe('a state that another host should send', () => {
  it('goes to the next process if the waiting one crashes', () => {
    const { step } = key();
    step({ type: 'expected', from: 'b' });
    expect(step({ type: 'crashed' })).toEqual([{ type: 'start' }]);
    expect(step({ type: 'arrived', from: 'b', state: stateOf(1) })).toEqual([
      { type: 'open', states: [ONLY_IF_STORED, stateOf(1)] },
    ]);
  });

  /** Returns the second in which the process stops waiting. */
  function waiting(answer: Answer, ...events: KeyEvent[]): number | undefined {
    const { machine, around, step } = key();
    step({ type: 'expected', from: 'b' }, ...events);
    for (around.nowMs = 1_000; around.nowMs <= 60_000; around.nowMs += 1_000) {
      step({ type: 'answered', from: 'b', answer });
      if (machine.phase !== 'awaiting state') return around.nowMs / 1_000;
    }
    return undefined;
  }

  it('is not waited for if that host says twice that it has no process of the key', () => {
    expect(waiting('none')).toBe(4);
  });

  it('is waited for as long as that host runs the key, unless our process ends anyway', () => {
    expect(waiting('runs')).toBeUndefined();
    expect(waiting('runs', MOVE)).toBe(4);
  });

  it('is waited for if that host will send it', () => {
    expect(waiting('sends')).toBeUndefined();
  });

  it('is waited for as long as a lease lasts if that host does not answer', () => {
    expect(waiting('no answer')).toBe(10);
  });

  it('is waited for also if the state of a second host arrives first', () => {
    const { step } = key({ storage: 'none', merges: false });
    step({ type: 'expected', from: 'b' }, { type: 'expected', from: 'c' });
    expect(step({ type: 'arrived', from: 'c', state: undefined })).toEqual([]);
    expect(step({ type: 'arrived', from: 'b', state: stateOf(1) })).toEqual([
      { type: 'open', states: [stateOf(1)] },
    ]);
  });
});

it('an event in the wrong phase fails an assertion that names both', () => {
  expect(() => key().step({ type: 'opened' })).toThrow('the event "opened" in the phase "absent"');
});

it('after any events, a key has at most one process, and comes to rest', { tags: 'slow' }, async () => {
  const host = fc.constantFrom('b', 'c');
  const event = fc.oneof<fc.Arbitrary<KeyEvent>[]>(
    fc.constantFrom<KeyEvent[]>(
      { type: 'needed' },
      { type: 'lease' },
      { type: 'lease over' },
      { type: 'doubted' },
      { type: 'opened' },
      { type: 'not opened', states: [] },
      { type: 'stays' },
      { type: 'crashed' },
      { type: 'left', state: stateOf(0) },
    ),
    host.map((from) => ({ type: 'expected', from })),
    host.map((from) => ({ type: 'arrived', from, state: stateOf(from) })),
    host.map((to) => ({ type: 'sent', to })),
    host.map((newOwner) => ({ type: 'order', why: 'moved', newOwner })),
    fc.constantFrom('idle', 'fenced', 'merge', 'partition').map((why) => ({ type: 'order', why })),
  );
  const traits = fc.record({ storage: fc.constantFrom('none', 'shared', 'copies'), merges: fc.boolean() });
  /** The phases in which a process, or the driver, can cause an event. The events of other hosts come in all phases. */
  const isPossible = ({ phase, hasProcess }: KeyMachine, event: KeyEvent): boolean => {
    if (event.type === 'needed') return !hasProcess;
    if (event.type === 'doubted' || event.type === 'crashed') return hasProcess;
    if (event.type === 'order') return hasProcess || event.newOwner !== undefined;
    const phases = {
      lease: 'awaiting lease',
      'lease over': 'running',
      opened: 'opening',
      'not opened': 'opening',
      stays: 'leaving',
      left: 'leaving',
    };
    return (phases[event.type] ?? phase) === phase;
  };
  const rest: KeyEvent[] = [
    ...['b', 'c'].flatMap((to): KeyEvent[] => [
      { type: 'arrived', from: to, state: undefined },
      { type: 'sent', to },
    ]),
    { type: 'lease' },
    { type: 'opened' },
    { type: 'left', state: undefined },
  ];
  await fc.assert(
    fc.property(traits, fc.array(fc.tuple(event, fc.boolean()), { size: 'medium' }), (given, events) => {
      const { machine, around, step } = key(given);
      let processes = 0;
      const ending = [...rest, ...rest, ...rest].map((one) => [one, true] as const);
      for (const [one, hasLease] of [...events, ...ending]) {
        if (!isPossible(machine, one)) continue;
        around.hasLease = hasLease || one.type === 'lease';
        if (one.type === 'left' || one.type === 'crashed') processes -= 1;
        const actions = step(one).map(({ type }) => type);
        if (actions.includes('start')) processes += 1;
        expect(processes).toBe(machine.hasProcess ? 1 : 0);
        if (!around.hasLease) expect(actions).not.toContain('open');
      }
      expect(['absent', 'running']).toContain(machine.phase);
      expect([machine.sends('b'), machine.sends('c')]).not.toContain('sends');
    }),
    { numRuns: runs(20_000) },
  );
});

it('a key has nothing for a host only while it awaits that host alone, and cannot open by itself', () => {
  const { machine, around, step } = key({ storage: 'shared', merges: false });
  step({ type: 'expected', from: 'b' });
  expect([machine.hasNothingFor('b'), machine.hasNothingFor('c')]).toEqual([true, false]);
  around.nowMs += 3_000;
  step({ type: 'answered', from: 'b', answer: 'none' });
  expect([machine.phase, machine.hasNothingFor('b')]).toEqual(['awaiting state', false]);
});
