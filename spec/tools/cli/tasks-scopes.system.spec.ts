/** `beamish tasks` with scopes. */
import { beforeEach, expect, it } from 'vitest';
import type { TaskPage, Timeline } from '../../../src/durable/entity/operations/cluster-tasks.ts';
import { nodeWithTrips } from '../scope-cases.ts';
import { SOON } from '../task-cases.ts';
import { json, nodes, run, setUp, shop } from './run-command.ts';

setUp();

const list = async () =>
  (await json<TaskPage>('tasks', shop.name)).tasks.filter(({ kind }) => kind === 'run');

/** Returns the cells of each line, without dates and short durations. */
async function tasks(action: string, ...args: string[]): Promise<string[]> {
  const { out } = await run(['tasks', action, shop.name, ...args]);
  return out.map((line) =>
    line
      .replace(/\d{4}-\S+Z|[\d.]+ m?s\b/g, '')
      .trim()
      .replace(/ {2,}/g, ' | '),
  );
}
const stepsOf = async (...args: string[]) =>
  (await tasks('show', ...args)).filter((line) => /^\d/.test(line));

beforeEach(async () => {
  const host = await nodeWithTrips(nodes);
  await host.connect(shop.name);
  const isMoving = async () =>
    (await list()).some(({ status, step }) => status === 'running' || step === 'offer');
  await expect.poll(isMoving, SOON).toBe(false);
});

it('the list names the scopes around each step, and only a timeout that will reach the step', async () => {
  expect((await tasks('list')).filter((line) => line.includes('| plan |'))).toEqual([
    'trip/buggy | plan | stuck | book | the scope "book" has thrown: down',
    'trip/exhausted | plan | stuck | room in room | 1 | scope timeout in 12 h | down',
    expect.stringContaining('| room | 1 | asks hotel/ritz whether the call has committed |'),
    'trip/closing | plan | waiting | back in undo',
    'trip/ended | plan | waiting | end',
    'trip/late | plan | waiting | back in trip > undo',
    'trip/nested | plan | waiting | rest in trip > book | wake-up in 2.1 d, scope timeout in 12 h',
    'trip/shielded | plan | waiting | back in trip > undo',
  ]);
  expect((await list()).at(-1)).toMatchObject({
    stepKind: 'until',
    scopes: [
      { name: 'trip', timeoutAt: expect.any(Number) },
      { name: 'undo', isShield: true },
    ],
  });
});

it('`show` has each open scope, whatever the limit', async () => {
  expect(await stepsOf('trip/exhausted')).toEqual([
    '1 | scope | room | open | timeout in 12 h',
    '2 | step | room in room | stuck | 1 | down',
  ]);
  expect(await stepsOf('trip/buggy')).toEqual(['1 | scope | book | stuck', '2 | step | room in book | done']);
  await expect
    .poll(() => stepsOf('trip/late', '--limit', '1'), SOON)
    .toEqual([
      '1 | scope | trip | cancelling',
      '2 | scope | undo in trip | open, shielded',
      '3 | until | back in undo | waiting',
    ]);
  const [nested] = await json<Timeline[]>('tasks', 'show', shop.name, 'trip/nested');
  expect(nested!.steps.map(({ scope }) => scope)).toEqual([undefined, 1, 2]);
});

it('`show` says how scopes have ended, also in the history', async () => {
  const scopes = async () => (await stepsOf('trip/ended')).filter((line) => line.includes('| scope |'));
  const ended = ['1 | scope | book | failed', '3 | scope | book#2 | failed'];
  expect(await scopes()).toEqual(ended);
  await tasks('cancel', 'trip/ended', '--force');
  expect(await scopes()).toEqual(ended);
});

it('a run whose body has ended before its scopes does not count as cancelled', async () => {
  await expect
    .poll(() => stepsOf('trip/closing'), SOON)
    .toContainEqual(expect.stringContaining('first | done'));
  expect((await list()).find(({ key }) => key === 'closing')).toMatchObject({ isCancelled: false });
});
