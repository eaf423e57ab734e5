import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  LinearizableError,
  linearizable,
  type RecordedCall,
  type SequentialModel,
} from '../../src/testing/index.ts';

type Call = RecordedCall<string, string>;

/** `+` adds one, a digit sets, `?` reads. */
const counter: SequentialModel<number, string, string> = {
  init: 0,
  step: (state, input, output) => {
    const next = input === '+' ? state + 1 : input === '?' ? state : Number(input);
    return output === undefined || output === String(next) ? next : undefined;
  },
};
/** `!` takes the oldest item, everything else adds one. */
const queue: SequentialModel<string[], string, string> = {
  init: [],
  step: (items, input, output) => {
    if (input !== '!') {
      items.push(input);
      return output === undefined || output === 'ok' ? items : undefined;
    }
    const taken = items.shift() ?? 'none';
    return output === undefined || output === taken ? items : undefined;
  },
};

/** Tries all orders of all calls, with and without those that have no answer. */
function isExplained<S>(
  history: readonly Call[],
  { init, step }: SequentialModel<S, string, string>,
): boolean {
  const go = (left: readonly Call[], state: S): boolean =>
    left.every(({ end }) => end === undefined) ||
    left.some((call) => {
      if (left.some(({ end }) => end !== undefined && end < call.start)) return false;
      const next = step(structuredClone(state), call.input, call.output);
      return (
        next !== undefined &&
        go(
          left.filter((other) => other !== call),
          next,
        )
      );
    });
  return go(history, init);
}

const histories = (inputs: readonly string[], outputs: readonly string[]) =>
  fc.array(
    fc
      .record({
        start: fc.integer({ min: 0, max: 12 }),
        lasts: fc.option(fc.integer({ min: 0, max: 6 }), { nil: undefined, freq: 3 }),
        input: fc.constantFrom(...inputs),
        output: fc.constantFrom(...outputs),
      })
      .map(
        ({ start, lasts, input, output }): Call =>
          lasts === undefined ? { start, input } : { start, end: start + lasts, input, output },
      ),
    { maxLength: 6 },
  );

it.each([
  ['a counter', histories(['+', '?', '5'], ['0', '1', '2', '5', '6']), counter],
  ['a counter that gets equal calls', histories(['+', '+', '+', '?'], ['1', '2', '3']), counter],
  ['a queue', histories(['a', 'b', '!'], ['ok', 'a', 'b', 'none']), queue],
] as const)(
  'linearizable agrees with a search through all orders of %s',
  { tags: 'slow' },
  async (_, arbitrary, model) => {
    const verdicts = [0, 0];
    await fc.assert(
      fc.property(arbitrary, (history) => {
        let error: unknown;
        try {
          linearizable(history, model as SequentialModel<unknown, string, string>);
        } catch (thrown) {
          error = thrown;
        }
        const expected = isExplained(history, model as SequentialModel<unknown, string, string>);
        verdicts[Number(expected)]! += 1;
        if (expected) {
          expect(error).toBeUndefined();
          return;
        }
        expect(error).toBeInstanceOf(LinearizableError);
        // The smallest part is wrong by itself, and right as soon as one of its answers is forgotten.
        const calls = (error as LinearizableError).calls as Call[];
        const any = model as SequentialModel<unknown, string, string>;
        expect(isExplained(calls, any)).toBe(false);
        const others = history
          .filter((call) => !calls.includes(call))
          .map(({ start, input }) => ({ start, input }));
        for (const { start, input } of calls) {
          const rest = calls.filter((call) => call.start !== start || call.input !== input);
          expect(
            isExplained([...rest, ...others, { start, input }], any) || rest.length < calls.length - 1,
          ).toBe(true);
        }
      }),
      { numRuns: 2_000 },
    );
    expect(Math.min(...verdicts)).toBeGreaterThan(100);
  },
);

it('the error shows only the calls that contradict each other', () => {
  const busy = Array.from({ length: 40 }, (_, at) => ({ start: at, end: at + 3, input: '7', output: '7' }));
  const history = [
    ...busy,
    { start: 50, end: 51, input: '8', output: '8' },
    { start: 52, input: '+' },
    { start: 53, end: 54, input: '?', output: '9' },
    { start: 55, end: 56, input: '?', output: '8' },
    { start: 60, end: 61, input: '5', output: '5' },
  ];
  expect(() => linearizable(history, counter)).toThrow(
    "explains their answers (2 of 45, the others make no difference):\n  53 to 54: '?' answered '9'\n  55 to 56: '?' answered '8'",
  );
});

/** Rounds of three concurrent increments. One call in the middle was counted twice. */
function countedTwice(rounds: number, inputOf: (value: number) => unknown) {
  const history: RecordedCall<unknown, number>[] = [];
  let [time, value] = [0, 0];
  for (let round = 0; round < rounds; round++) {
    for (const start of [time++, time++, time++])
      history.push({ start, end: time++, input: inputOf(value), output: ++value });
    if (round === rounds / 2 - 1) value++;
  }
  return history;
}

function shrunk(history: readonly RecordedCall<unknown, number>[], options = {}) {
  let steps = 0;
  const step = (count: number, _: unknown, output: number | undefined) => {
    steps += 1;
    return output === undefined || output === count + 1 ? count + 1 : undefined;
  };
  try {
    linearizable(history, { init: 0, step }, options);
  } catch (error) {
    if (!(error instanceof LinearizableError)) throw error;
    return { steps, outputs: error.calls.map(({ output }) => output) };
  }
  throw new Error('the history was accepted');
}

it('a counter that has counted a call twice is shrunk to one call in few steps', () => {
  const { steps, outputs } = shrunk(countedTwice(8, () => ({ add: 1 })));
  expect(outputs).toEqual([16]);
  expect(steps).toBeLessThan(2_000);
  expect(shrunk(countedTwice(100, () => 'add')).outputs).toEqual([154]);
});

it('shrinking keeps to maxSteps if the calls that it forgets all differ', () => {
  const history = countedTwice(20, (id) => ({ id }));
  const { steps, outputs } = shrunk(history, { maxSteps: 20_000 });
  expect(steps).toBeLessThan(21_000);
  expect(outputs.length).toBeLessThan(history.length);
  expect(outputs).toContain(34);
});

it('a call without an answer may take effect long after its client has given up', () => {
  const history = [
    { start: 1, input: '5' },
    { start: 10, end: 11, input: '?', output: '0' },
    { start: 20, end: 21, input: '?', output: '5' },
  ];
  linearizable(history, counter);
  expect(() => linearizable([...history, { start: 22, end: 23, input: '?', output: '0' }], counter)).toThrow(
    LinearizableError,
  );
});

it('a long history of a few clients is decided, also with many lost calls', () => {
  const history: Call[] = [];
  let value = '0';
  for (let at = 0; at < 400; at++) {
    if (at % 20 === 0) history.push({ start: 3 * at, input: String(at) });
    if (at % 40 === 0) value = String(at);
    history.push({ start: 3 * at + 1, end: 3 * at + 8, input: '?', output: value });
  }
  linearizable(history, counter);
});

it('a history that is too long to decide says so', () => {
  const history = Array.from({ length: 30 }, (_, at) => ({
    start: 0,
    end: 9,
    input: '+',
    output: String(at + 1),
  }));
  linearizable(history, counter);
  const wrong = [...history, { start: 10, end: 11, input: '?', output: 'never' }];
  expect(() => linearizable(wrong, counter, { maxSteps: 20 })).toThrow('within 20 steps');
});

it('wrong histories and models are refused', () => {
  expect(() => linearizable([{ start: 2, end: 1, input: '' }], counter)).toThrow('history[0].end');
  expect(() => linearizable([{ start: Number.NaN, input: '' }], counter)).toThrow('history[0].start');
  expect(() => linearizable([], {} as typeof counter)).toThrow('model');
  const forgetful: typeof counter = {
    init: 0,
    step: (state, input, output) => (output === undefined ? undefined : counter.step(state, input, output)),
  };
  const history = [
    { start: 1, end: 2, input: '5', output: '5' },
    { start: 3, end: 4, input: '?', output: '4' },
  ];
  expect(() => linearizable(history, forgetful)).toThrow('If output is undefined, return the state');
});
