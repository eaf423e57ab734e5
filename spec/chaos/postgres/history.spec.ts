import { describe, expect, it } from 'vitest';
import { type Call, History, type Write } from './history.ts';

type Step = (history: History) => string | undefined | void;

const sent =
  (number: number, sentMs: number, more: Partial<Write> = {}): Step =>
  (history) =>
    history.sent({ number, sentMs, hasAlarm: false, isRefused: false, ...more });
const ended =
  (add: number | undefined, startMs: number, endMs: number, more: Partial<Call>): Step =>
  (history) =>
    history.ended({ label: 'host 0', add, startMs, endMs, ...more });
const read = (startMs: number, endMs: number, numbers: number[]) =>
  ended(undefined, startMs, endMs, { numbers });
const added = (add: number, startMs: number, endMs: number, numbers: number[]) =>
  ended(add, startMs, endMs, { numbers });
const failed = (add: number, mayHaveRun: boolean) => ended(add, 0, 1, { error: 'timeout', mayHaveRun });
const started =
  (process: string, atMs: number, add?: number): Step =>
  (history) =>
    history.started({ process, atMs, add });

function problems(steps: readonly Step[], history = new History()): string[] {
  return steps.flatMap((step) => step(history) ?? []);
}

const [one, two, alarm] = [sent(1, 0), sent(2, 0), sent(1, 0, { hasAlarm: true })];

describe('the history of a key with an arbiter', () => {
  it.each<[string, Step[]]>([
    ['reads during a write see either state', [one, read(1, 5, [1]), read(2, 6, []), added(1, 0, 9, [1])]],
    ['a failed write takes effect much later', [one, failed(1, true), read(2, 3, []), read(8, 9, [1])]],
    ['a frozen node reports an old read late', [one, added(1, 2, 3, [1]), read(0, 1, [])]],
    ['a repetition gets the first answer', [one, two, added(2, 2, 3, [1, 2]), added(1, 0, 9, [1])]],
    ['an alarm rings once', [alarm, added(1, 0, 1, [1]), read(2, 3, [1, -1])]],
    ['one process follows another', [started('a', 1), started('b', 3), started('a', 2), started('b', 4)]],
  ])('is right if %s', (_, steps) => {
    expect(problems(steps)).toEqual([]);
  });

  it.each<[string, Step[], string]>([
    ['a read misses an acknowledged write', [one, added(1, 0, 1, [1]), read(2, 3, [])], 'a stale read'],
    ['a stale read is reported first', [one, read(2, 3, []), added(1, 0, 1, [1])], 'a stale read'],
    ['a read sees less than an earlier read', [one, read(1, 2, [1]), read(3, 4, [])], 'a stale read'],
    ['a write is lost', [one, two, added(1, 0, 1, [1]), added(2, 2, 3, [2])], 'two histories'],
    ['a write is seen before its call', [one, read(1, 2, [1]), added(1, 3, 4, [1])], 'on a stale state'],
    ['a number is seen before it is sent', [sent(1, 5), read(1, 2, [1])], 'before it was added'],
    ['an answer lacks its number', [one, added(1, 0, 1, [])], 'the answer to add(1)'],
    ['a write commits twice', [one, added(1, 0, 1, [1, 1])], '1 was committed twice'],
    ['an alarm commits twice', [alarm, read(1, 2, [1, -1, -1])], 'the alarm of 1 was committed twice'],
    ['an alarm rings without its write', [alarm, read(1, 2, [-1])], 'was not set'],
    ['a number comes from nowhere', [read(0, 1, [7])], 'never added'],
    ['a handler that threw has changed it', [sent(1, 0, { isRefused: true }), read(1, 2, [1])], 'threw'],
    ['a call that has not run commits', [one, failed(1, false), read(2, 3, [1])], 'has not run'],
    ['a committed call says it has not run', [one, read(0, 1, [1]), failed(1, false)], 'has run'],
    ['a started call says it has not run', [one, started('a', 0, 1), failed(1, false)], 'has run'],
    ['a call that has not run starts later', [one, failed(1, false), started('a', 5, 1)], 'never would'],
    ['a replaced process goes on', [started('a', 1), started('b', 2), started('a', 3)], 'in turns'],
    ['the other process reports late', [started('a', 1), started('a', 3), started('b', 2)], 'in turns'],
  ])('is wrong if %s', (_, steps, text) => {
    expect(problems(steps)).toEqual([expect.stringContaining(text)]);
  });

  it('names the alarms that were set and have not rung', () => {
    const history = new History();
    const others = [2, 3].map((number) => sent(number, 0, { hasAlarm: true }));
    problems([alarm, ...others, sent(4, 0), read(1, 2, [1, 2, 4, -1])], history);
    expect(history.silentAlarms).toEqual([2]);
  });
});
