/** Cancellations that reach a body at a bad moment, or that it hides. */
import { describe, expect, it } from 'vitest';
import { entity, limiter, ReplyError, TaskCancelledError } from '../../../../src/index.ts';
import { slowExcept } from '../../../support/slow.ts';
import { type Any, DAY, MINUTE, type Program, SECOND, world } from './world.ts';

const LOGGED = { nodeOptions: {} };
const refuse = () => Promise.reject(new ReplyError('no funds'));
const untilAborted = ({ signal }: Any) =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));

const Rare = limiter('rare', { rate: { count: 1, per: DAY } });
const Child = entity('child', { state: {} }, (self) => {
  const work = self.task('work', ({ sleep }) => sleep('long', DAY).finally(() => sleep('clean', MINUTE)));
  return { work: () => work.run(), status: () => work.status };
});

/** Cancels the run after a second. */
async function cancel(program: Program) {
  using w = await world(program, LOGGED);
  await w.call('start');
  await w.advance(SECOND);
  await w.call('cancel');
  await w.advance(12 * MINUTE);
  return [(await w.look()).status, ...w.lines];
}

describe('a cancellation that the body never recognizes', () => {
  it.each<[string, Program]>([
    ['Promise.allSettled', ({ step }) => Promise.allSettled([step('row', untilAborted)])],
    ['a catch for all errors', ({ step }) => step('row', untilAborted).catch(String)],
    ['forEach(async …)', ({ step }) => [1].forEach(async () => void (await step('row', untilAborted)))],
  ])('is logged if the run is done: %s', async (_, program) => {
    expect(await cancel(program)).toEqual([
      'done',
      expect.stringMatching(/"main" of job\/1 is done although it was cancelled.*"row".*allSettled.*rethrow/),
    ]);
  });

  it('is logged once if an endless loop goes on', async () => {
    const program: Program = async ({ step, sleep, pause }) => {
      for (let round = 0; ; round += 1) {
        await Promise.allSettled([step(`poll ${round}`, round === 1 ? untilAborted : () => pause(1))]);
        await sleep('pause', round === 0 ? 1 : MINUTE);
      }
    };
    expect(await cancel(program)).toEqual([
      'waiting',
      expect.stringMatching(/waits at "pause#1\d" although it was cancelled.*"poll 1"/),
    ]);
  });

  it('is logged if a loop begins after it', async () => {
    const program: Program = async ({ sleep }) => {
      await Promise.allSettled([sleep('first', DAY)]);
      for (let round = 0; ; round += 1) await sleep(`pause ${round}`, 3 * MINUTE);
    };
    expect(await cancel(program)).toEqual([
      'waiting',
      expect.stringMatching(/waits at "pause 3" although it was cancelled.*"first"/),
    ]);
  });

  slowExcept(describe, 0, 2).each<[string, Program]>([
    ['a sleep', ({ sleep }) => sleep('next', DAY)],
    ['a condition', ({ until }) => until('next', () => false)],
    ['a slow step', ({ step, pause }) => step('next', () => pause(DAY), { timeout: 2 * DAY })],
    ['retries', ({ step }) => step('next', () => Promise.reject(new Error('down')), { retries: Infinity })],
    ['a child', ({ call }) => call('next', Child('1')).work()],
    [
      'a limiter',
      async ({ step }) => {
        for (const name of ['early', 'next']) await step(name, () => {}, { limiter: Rare('a') });
      },
    ],
  ])('is logged after ten minutes of waiting for %s', (what, wait) => {
    it.each(['in the same process', 'after a deploy'])('%s', async (when) => {
      const program: Program = (context) => context.sleep('first', DAY).catch(() => wait(context));
      using w = await world(program, { ...LOGGED, more: [Child, Rare] });
      await w.call('start');
      await w.call('cancel');
      await w.advance(MINUTE);
      if (when === 'after a deploy') await w.deploy(program, 'stop');
      await w.advance(8 * MINUTE);
      const logged = () => w.lines.filter((line) => line.includes('cancelled'));
      expect(logged()).toEqual([]);
      await w.advance(2 * MINUTE);
      expect(logged()).toEqual([expect.stringMatching(/waits at "next" although it was cancelled.*"first"/)]);
      expect((await w.look()).status).toBe(what === 'a slow step' ? 'running' : 'waiting');
    });
  });

  it('is no mistake if it passes a finally, or a last step has succeeded', async () => {
    const cleans: Program = ({ step, sleep }) =>
      sleep('a', DAY).finally(async () => {
        for (const _ of [1, 2, 3]) await sleep('settle', MINUTE);
        await step('release', () => {});
      });
    expect(await cancel(cleans)).toEqual(['failed']);
    expect(await cancel(({ step, effect }) => step('last', effect('last', 2 * SECOND)))).toEqual(['done']);
  });
});

it('a body that recognizes its cancellation may return, also after a replay', async () => {
  const program: Program = async ({ sleep, update }) => {
    const [first] = await Promise.allSettled([sleep('a', DAY), sleep('b', DAY)]);
    const isStopped = (first as Any).reason instanceof TaskCancelledError;
    await sleep('a', MINUTE);
    update('note', (state: Any) => Object.assign(state, { isStopped }));
  };
  using w = await world(program, LOGGED);
  await w.call('start');
  await w.call('cancel');
  await w.deploy(program, 'stop');
  await w.advance(10 * MINUTE);
  expect([await w.look(), w.lines]).toMatchObject([{ status: 'done', state: { isStopped: true } }, []]);
});

it.each([
  ['has not reached its body', 0],
  ['was caught', DAY],
])('a run that removes its key after a race gives its result, if its cancellation %s', async (_, ms) => {
  const program: Program = async ({ call, sleep, step, update, effect, self }) => {
    await sleep('first', ms).catch((error: unknown) => error instanceof TaskCancelledError);
    const winner = await Promise.race([
      call('slow', Child('1')).work(),
      step('fast', effect('fast', 2 * SECOND)),
    ]);
    update('remove', () => void self.remove());
    return winner;
  };
  using w = await world(program, { more: [Child] });
  await w.look();
  const result = w.send('result').catch(String);
  await w.advance(SECOND);
  await w.call('cancel');
  expect(await w.cluster.run(result)).toBe('fast');
  await w.advance(2 * MINUTE);
  expect(await w.cluster.run(w.node.client(Child('1')).status())).toBe('failed');
  expect(await w.look()).toMatchObject({ status: 'idle' });
});

describe('a cancellation that hits the cleanup after an error', () => {
  const saga =
    (refund: Program): Program =>
    async (context) => {
      try {
        await context.step('ship', refuse);
      } finally {
        await context.step('restock', () => {});
        await refund(context);
      }
    };

  it('is logged with the step that it has left undone', async () => {
    expect(await cancel(saga(({ step }) => step('refund', untilAborted)))).toEqual([
      'failed',
      expect.stringMatching(/"refund".*"ship".*repeat the step.*\[COMPENSATION_CANCELLED\]/),
    ]);
  });

  it('is not logged if the body repeats that step', async () => {
    let refunds = 0;
    const refund: Program = ({ step }) =>
      step('refund', untilAborted).catch(() => step('refund', () => ++refunds));
    expect(await cancel(saga(refund))).toEqual(['failed', expect.stringMatching(/has failed.*no funds/)]);
    expect(refunds).toBe(1);
  });
});

describe('a step that is repeated after its cancellation', () => {
  it('is logged if it waits for an abort that has come before', async () => {
    let attempts = 0;
    const program: Program = ({ step, pause }) =>
      step('listen', (context: Any) => (++attempts === 1 ? pause(DAY) : untilAborted(context)));
    using w = await world(program, LOGGED);
    await w.call('start');
    await w.advance(SECOND);
    await w.call('cancel');
    await w.deploy(program, 'stop');
    await w.advance(10 * MINUTE);
    expect(w.lines).toEqual([
      expect.stringContaining('[STEP_ABORTED]'),
      expect.stringMatching(/"listen".*still runs a minute.*throwIfAborted/),
    ]);
  });

  it('is logged if the cancellation waits for its limiter', async () => {
    const program: Program = ({ step, pause }) => step('ask', () => pause(MINUTE), { limiter: Rare('a') });
    using w = await world(program, { ...LOGGED, more: [Rare] });
    await w.call('start');
    await w.advance(SECOND);
    await w.deploy(program, 'stop');
    await w.advance(MINUTE);
    expect(w.lines.splice(0)).toEqual([expect.stringContaining('[STEP_ABORTED]')]);
    await w.call('cancel');
    await w.advance(10 * MINUTE);
    expect(w.lines).toEqual([
      expect.stringMatching(
        /job\/1 waits.*rare\/a.*"ask".*cancel --force.*\[CANCELLATION_WAITS_FOR_PERMIT\]/,
      ),
    ]);
    expect(await w.command('end')).toEqual({ isApplied: true, status: 'failed' });
  });

  it('is logged with its cure if the timeout of a scope waits for its limiter', async () => {
    const program: Program = ({ scope, step, pause }) =>
      scope('limit', () => step('ask', () => pause(MINUTE), { limiter: Rare('a') }), { timeout: 5 * MINUTE });
    using w = await world(program, { ...LOGGED, more: [Rare] });
    await w.call('start');
    await w.advance(SECOND);
    await w.deploy(program, 'stop');
    await w.advance(10 * MINUTE);
    expect(w.lines).toEqual([
      expect.stringContaining('[STEP_ABORTED]'),
      expect.stringMatching(/job\/1 waits.*rare\/a.*timeout.*paused, resume it/),
    ]);
  });
});
