import { describe, expect, it } from 'vitest';
import { type Any, DAY, MINUTE, type Program, SECOND, world } from './world.ts';

/** Runs steps of these names, waits for `go` at the name `wait`, and goes on. */
const steps =
  (names: string[], options: Record<string, object> = {}): Program =>
  async ({ step, until, effect }) => {
    for (const name of names)
      await (name === 'wait'
        ? until('wait', (state: Any) => state.go)
        : step(name, effect(name), options[name]));
  };

async function deployed(next: Program | undefined) {
  const w = await world(steps(['a', 'b', 'wait', 'z']));
  await w.call('start');
  await w.advance(SECOND);
  await w.deploy(next);
  await w.call('set', 'go', true);
  await w.advance(SECOND);
  return w;
}

describe('a deploy while a run waits', () => {
  it.each([
    ['adds a step after its place', steps(['a', 'b', 'wait', 'new', 'z']), ['a', 'b', 'new', 'z']],
    ['swaps two steps', steps(['b', 'a', 'wait', 'z']), ['a', 'b', 'z']],
    [
      'adds a step that it skips',
      steps(['a', 'new', 'b', 'wait', 'z'], { new: { oldRuns: 'skip' } }),
      ['a', 'b', 'z'],
    ],
    [
      'adds a step that it runs',
      steps(['a', 'new', 'b', 'wait', 'z'], { new: { oldRuns: 'run' } }),
      ['a', 'b', 'new', 'z'],
    ],
    [
      'adds a step to skip after its place',
      steps(['a', 'b', 'wait', 'new'], { new: { oldRuns: 'skip' } }),
      ['a', 'b', 'new'],
    ],
  ])('%s', async (_, program, done) => {
    using w = await deployed(program);
    expect([(await w.look()).status, w.done]).toEqual(['done', done]);
  });

  it.each([
    [
      'adds a step without a word',
      steps(['a', 'new', 'b', 'wait']),
      /new step "new".*recorded step "b".*oldRuns/,
    ],
    ['renames a step', steps(['a', 'c', 'wait', 'z']), /new step "c".*recorded step "b"/],
    ['removes a step', steps(['a', 'wait', 'z']), /new step "z".*recorded step "b"/],
    ['removes the end', steps(['a']), /ends, but has not reached the recorded step "b"/],
    ['makes a sleep of a step', ({ sleep }: Any) => sleep('a', 1), /"a" was recorded by step\(\)/],
    ['removes the task', undefined, /no task "main"/],
  ])('%s: it is stuck, and the old code continues it without a call', async (_, program, message) => {
    using w = await deployed(program);
    expect((await w.stored()).lists.tasks[0]).toMatchObject({
      status: 'stuck',
      error: expect.stringMatching(message),
    });
    expect(w.done).toEqual(['a', 'b']);
    await w.deploy(steps(['a', 'b', 'wait', 'z']));
    await w.advance(5 * SECOND);
    expect(w.done).toEqual(['a', 'b', 'z']);
  });

  it('adds a step to one branch, and the other one waits until the body has caught up', async () => {
    const program =
      (isNew: boolean): Program =>
      ({ step, sleep, until, effect }) =>
        Promise.all([
          sleep('pause', 2 * SECOND).then(() => step('late', effect('late'))),
          Promise.resolve(isNew && step('new', effect('new', 5 * SECOND), { oldRuns: 'run' }))
            .then(() => step('a', effect('a')))
            .then(() => until('wait', (state: Any) => state.go)),
        ]);
    using w = await world(program(false));
    await w.call('start');
    await w.advance(100);
    await w.deploy(program(true));
    await w.advance(10 * SECOND);
    await w.deploy(program(true));
    await w.call('set', 'go', true);
    expect([(await w.look()).status, w.done]).toEqual(['done', ['a', 'new', 'late']]);
  });
});

describe('a deploy while a step runs', () => {
  it('that renames it makes the task stuck, and does not charge twice', async () => {
    using w = await world(({ step, effect }) => step('charge', effect('charge', SECOND)));
    await w.call('start');
    await w.advance(10);
    await w.deploy(({ step, effect }) => step('bill', effect('charge')));
    await w.advance(5 * SECOND);
    expect([(await w.look()).status, w.done]).toEqual(['stuck', ['charge']]);
  });

  it.each([
    ['lets a quick one end', 500, ['1', 'whole']],
    [
      'repeats a slow one with the same attempt, and drops what it returns after the abort',
      9_000,
      ['1', '1', 'whole'],
    ],
  ])('%s', async (_, ms, expected) => {
    const log: string[] = [];
    const program: Program = async ({ step, pause }) => {
      const work = ({ attempt, signal }: Any) => {
        log.push(`${attempt}`);
        const part = new Promise((resolve) => signal.addEventListener('abort', () => resolve('part')));
        return Promise.race([part, pause(ms).then(() => 'whole')]);
      };
      log.push(await step('work', work, { retries: 0 }).catch(() => 'caught'));
    };
    using w = await world(program);
    await w.call('start');
    await w.advance(10);
    await w.deploy(program, 'stop');
    await w.advance(20 * SECOND);
    expect(log).toEqual(expected);
  });
});

it('a task without attempts left gets one more from each new node, and no process meanwhile', async () => {
  let attempts = 0;
  const program: Program = ({ step }) => step('a', () => Promise.reject(++attempts), { retries: 1 });
  using w = await world(program);
  await w.call('start');
  await w.advance(5 * SECOND);
  await w.deploy(program);
  await w.advance(15 * MINUTE);
  expect([attempts, w.counts.starts]).toEqual([3, 2]);
});

describe('a step that a deploy inserts', () => {
  it.each(['skip', 'run'])('leaves a race its winner: %s', async (oldRuns) => {
    const code =
      (isNew: boolean): Program =>
      async ({ step, sleep, effect }) => {
        const pay = async () => {
          await step('charge', effect('charge'));
          if (isNew) await step('receipt', effect('receipt'), { oldRuns });
          return true;
        };
        const deadline = isNew ? [sleep('added limit', 30 * DAY, { oldRuns })] : [];
        const isPaid = await Promise.race([
          pay(),
          sleep('deadline', DAY),
          ...(oldRuns === 'run' ? deadline : []),
        ]);
        await sleep('delivery', 7 * DAY);
        await step('end', effect(isPaid ? 'ship' : 'drop'));
      };
    using w = await world(code(false));
    await w.call('start');
    await w.advance(2 * DAY);
    for (let restarts = 0; restarts < 2; restarts += 1) {
      await w.deploy(code(true));
      await w.look();
      await w.advance(DAY);
    }
    await w.advance(7 * DAY);
    expect([(await w.look()).status, w.done.at(-1)]).toEqual(['done', 'ship']);
  });

  it.each([0, 1])('leaves parallel branches their numbered names, at place %i', async (place) => {
    const code =
      (isNew: boolean): Program =>
      ({ step, until, update, effect }) =>
        Promise.all(
          ['ann', 'bob'].map(async (who) => {
            const check = () => step('check', effect('check', who === 'ann' ? 500 : 10), { oldRuns: 'run' });
            if (isNew && place === 0) await check();
            if (isNew && place === 0 && who === 'ann') await step('more', () => {}, { oldRuns: 'run' });
            const loaded = await step('load', effect(who));
            if (isNew && place === 1) await check();
            const paid = await step('pay', effect(who));
            await until('go', (state: Any) => state.go);
            update('note', (state: Any) => (state[who] = [loaded, paid]));
          }),
        );
    using w = await world(code(false));
    await w.call('start');
    for (let restarts = 0; restarts < 2; restarts += 1) {
      await w.advance(5 * SECOND);
      await w.deploy(code(true));
      await w.look();
    }
    await w.call('set', 'go', true);
    await w.advance(5 * SECOND);
    expect((await w.look()).state).toMatchObject({ ann: ['ann', 'ann'], bob: ['bob', 'bob'] });
  });

  it('makes the task stuck if a branch could take the numbered name of another one', async () => {
    const code =
      (isNew: boolean): Program =>
      async ({ step, sleep, effect }) => {
        const buy = async (item: string) => {
          if (isNew && item === 'big') await step('fraud', () => {}, { oldRuns: 'skip' });
          await step('charge', effect(item));
        };
        await Promise.all([buy('big'), buy('small')]);
        await sleep('delivery', DAY);
      };
    using w = await world(code(false));
    await w.call('start');
    await w.advance(SECOND);
    await w.deploy(code(true));
    expect(await w.look()).toMatchObject({ status: 'stuck', error: expect.stringMatching(/"charge".*swap/) });
  });

  it.each<[string, Program]>([
    ['a condition', ({ until }) => until('consent', () => false, { oldRuns: 'run' })],
    ['a step that fails', ({ step }) => step('down', () => Promise.reject(new Error()), { oldRuns: 'run' })],
  ])('neither holds up a cancellation, nor runs after it: %s', async (_, gate) => {
    using w = await world(({ sleep }) => sleep('trial', DAY));
    await w.call('start');
    await w.deploy(async (context) => {
      const { step, sleep, effect } = context;
      await gate(context);
      await step('pay', effect('pay'), { oldRuns: 'run' });
      await sleep('trial', DAY);
    });
    await w.look();
    await w.call('cancel');
    await w.advance(SECOND);
    expect(await w.look()).toMatchObject({ status: 'failed', error: 'the task "main" was cancelled' });
    expect(w.done).toEqual([]);
  });

  it('is not missed after a rollback, if the run has skipped it', async () => {
    using w = await world(steps(['a', 'wait', 'z']));
    await w.call('start');
    await w.advance(SECOND);
    await w.deploy(steps(['new', 'a', 'wait', 'z'], { new: { oldRuns: 'skip' } }));
    await w.look();
    await w.advance(SECOND);
    await w.deploy(steps(['a', 'wait', 'z']));
    await w.call('set', 'go', true);
    await w.advance(SECOND);
    expect([(await w.look()).status, w.done]).toEqual(['done', ['a', 'z']]);
  });
});
