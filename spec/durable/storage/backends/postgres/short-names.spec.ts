import { expect, it } from 'vitest';
import {
  withLongNames,
  withShortNames,
} from '../../../../../src/durable/storage/backends/postgres/states/short-names.ts';
import { type Head, MARK } from '../../../../../src/durable/storage/formats/appended.ts';
import { StateCodec } from '../../../../../src/durable/storage/formats/state-codec.ts';

const NOW = 1_800_000_000_000;
const codec = new StateCodec();

function headWith(savedMs: number, ms: number | undefined, run = 'ab'.repeat(16), kind = 'step'): Head {
  const steps = [{ index: 0, kind, name: 'send', count: 1, beganMs: ms, dueMs: ms }];
  const tasks = [{ name: 'send', run, status: 'waiting', startedMs: ms, wakeMs: ms, steps }];
  return { [MARK]: 8, state: {}, savedMs, receiptsUntilMs: ms, feeds: [], tasks } as unknown as Head;
}

const stored = (head: Head): unknown => withLongNames(codec.decode(codec.encode(withShortNames(head))));

it('a head keeps each time exactly, whenever it is saved', () => {
  const times = [0, -0, -5, 1, NOW - 1, NOW, NOW + 0.1, Number.MAX_SAFE_INTEGER, 1e300, Infinity];
  for (const savedMs of times)
    for (const ms of [...times, undefined])
      expect(stored(headWith(savedMs, ms))).toStrictEqual(headWith(savedMs, ms));
});

it.each(['', 'AB'.repeat(16), 'ab'.repeat(17), `${'ab'.repeat(16)}\n`])('a head keeps the run %j', (run) => {
  expect(stored(headWith(NOW, NOW, run, 'unstored'))).toStrictEqual(headWith(NOW, NOW, run, 'unstored'));
});

it('the head of a job takes less than half as much with short names', () => {
  const head = headWith(NOW, NOW - 10);
  expect(codec.encode(withShortNames(head)).length).toBeLessThan(codec.encode(head).length / 2);
});

it('the letters of a stored head stay readable', () => {
  const run = { n: 'send', R: Buffer.alloc(16, 0xab), T: 1, B: -10, W: -10 };
  const steps = [{ i: 0, K: 0, n: 'send', c: 1, B: -10, D: -10 }];
  const short = { [MARK]: 8, state: {}, s: NOW, R: -10, f: [], t: [{ ...run, S: steps }] };
  expect(withLongNames(short)).toEqual(headWith(NOW, NOW - 10));
});
