/** The tools tell the kinds of work apart in the rows that hosts send. */
import { expect, it } from 'vitest';
import { outcomeText } from '../../../../src/durable/entity/operations/task-text.ts';
import { commandedOf, sumCounts, workOf } from '../../../../src/durable/entity/operations/work.ts';

const ROW = {
  ...{ entity: 'order', key: '1', status: 'stuck', isCancelled: false, startedAt: 0, stoppedAt: 0 },
  ...{ step: 'charge', kind: 'call', attempts: 1, error: 'down', dueAt: undefined },
} as const;

it.each([
  ['alarm:remind', { isAlarm: true }, { kind: 'alarm' }],
  ['outbox:account/ada', { isOutbox: true }, { kind: 'sends', source: 'outbox' }],
  ['inbox:sql', { isOutbox: true }, { kind: 'sends', source: 'sql' }],
  ['outbox:*', { isOutbox: true }, { kind: 'other sends' }],
  ['receipts:till/1', { isOutbox: true }, { kind: 'receipts' }],
] as const)('%s has its own kind, but a task with that name is a run', (task, marks, fields) => {
  expect(workOf({ ...ROW, task, ...marks })).toEqual({ ...ROW, task, ...fields });
  expect(workOf({ ...ROW, task })).toEqual({ ...ROW, task, kind: 'run', stepKind: 'call' });
  const result = { isApplied: true, status: 'failed' } as const;
  expect(commandedOf(task, { ...result, ...marks })).toEqual({ ...result, kind: fields.kind });
  expect(outcomeText('cancel', commandedOf(task, result))).toBe('was cancelled. Its status is failed');
});

it('a sum of counts is as old as its oldest part', () => {
  const parts = [{ ageMs: 9_000 }, { ageMs: 6_000 }, {}].map((age) => ({
    entity: 'mail',
    waiting: 1,
    ...age,
  }));
  expect(sumCounts(parts)).toEqual([{ entity: 'mail', running: 0, waiting: 3, stuck: 0, ageMs: 9_000 }]);
});
