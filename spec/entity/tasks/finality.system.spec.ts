/** A cancellation or a failure is final, and a task acts on no stale fact. */
import { describe, expect, it } from 'vitest';
import { entity, TaskCancelledError } from '../../../src/index.ts';
import { HOUR, play } from './sagas.ts';
import { type Any, DAY, MINUTE, SECOND, world } from './world.ts';

describe("a cancelled run's own start()", () => {
  /** Returns the answers of that `start()`, and the arguments of all runs. */
  async function restart(
    overlap: string,
    stop: unknown[],
    body: (context: Any, again: () => void) => unknown,
  ) {
    const [answers, runs] = [[] as boolean[], [] as string[]];
    let own: Any;
    using w = await world(
      (context, name) => {
        runs.push(name);
        return name === 'first' && body(context, () => void answers.push(own.start('own')));
      },
      { options: { overlap } },
    );
    await w.run((_, task) => {
      own = task;
      task.start('first');
    });
    await w.advance(SECOND);
    await w.call(...stop);
    await w.advance(MINUTE);
    return [...answers, ...runs];
  }

  it.each(
    Object.entries({
      'an update': ({ step, update, pause }, again) =>
        step('bill', () => pause(2 * SECOND)).then(() => update('again', again)),
      'a step': ({ step, pause }, again) => step('bill', () => pause(2 * SECOND).then(again)),
      'the commit of a step': ({ step, pause, self }, again) =>
        step('bill', () => pause(2 * SECOND).then(() => self.commit(again))),
    }),
  )('returns false in %s', async (_, body) => {
    expect(await restart('queue', ['cancel'], body)).toEqual([false, 'first']);
    expect(await restart('replace', ['start', 'new'], body)).toEqual([false, 'first', 'new']);
  });

  it('works once the body has got the cancellation, unless a replacement waits', async () => {
    const body = ({ sleep, update }, again) =>
      sleep('long', DAY).catch((error) => error instanceof TaskCancelledError && update('again', again));
    expect(await restart('queue', ['cancel'], body)).toEqual([true, 'first', 'own']);
    expect(await restart('replace', ['cancel'], body)).toEqual([true, 'first', 'own']);
    expect(await restart('replace', ['start', 'new'], body)).toEqual([false, 'first', 'new']);
  });
});

describe('a child that catches its cancellation', () => {
  it('counts as cancelled for the parent that has cancelled it, whose look at the code is no mistake', async () => {
    expect(await play((c) => c.tell(c.child('quiet', HOUR)), { cancel: SECOND })).toMatchObject({
      story: 'undo-quiet TaskCancelledError done',
      codes: [],
    });
  });

  it('gives its result to a parent that has not cancelled it', async () => {
    const Child = entity('child', { state: {} }, (self) => {
      const work = self.task('work', ({ sleep }) => sleep('long', DAY).catch(({ code }) => `caught ${code}`));
      return { work: () => work.run(), cancel: () => work.cancel() };
    });
    using w = await world(({ call }) => call('child', Child('1')).work(), { more: [Child] });
    await w.look();
    const result = w.send('result');
    await w.advance(SECOND);
    await w.cluster.run(w.node.client(Child('1')).cancel());
    expect(await w.cluster.run(result)).toBe('caught TaskCancelledError');
  });
});

describe('a call that gives up', () => {
  const ONCE = { retries: 0, onExhausted: 'throw', timeout: SECOND };

  it('returns the result if its receiver has committed after all', async () => {
    expect(await play(async (c) => c.say(await c.supplier(ONCE).order(4 * SECOND)))).toMatchObject({
      story: '1 done',
      codes: [],
    });
  });

  it('throws if its receiver has not committed', async () => {
    expect((await play((c) => c.tell(c.supplier(ONCE).crash()))).story).toBe('StepFailedError done');
    expect((await play((c) => c.tell(c.supplier(ONCE).order(9 * SECOND)), { crash: 2 * SECOND })).story).toBe(
      'StepFailedError done',
    );
  });

  it('waits with a warning while its receiver hangs', async () => {
    const { story, lines } = await play((c) => c.tell(c.supplier(ONCE).order(3 * MINUTE)));
    expect(story).toBe('ok done');
    expect(lines).toContainEqual(
      expect.stringMatching(/"supplier".*supplier\/plain.*CALL_AWAITS_CONFIRMATION/),
    );
  });

  it('is stuck if its receiver may have forgotten it', async () => {
    const { story, codes } = await play((c) => c.tell(c.supplier(ONCE).order(9 * SECOND)), {
      crash: 2 * SECOND,
      downMs: 2 * DAY,
    });
    expect([story, codes]).toEqual(['stuck', ['CHILD_RUN_MISSING']]);
  });
});

describe('two branches that wait for one deposit', () => {
  const hasFunds = ({ cents }) => cents >= 100;
  const pay = (state) => (state.cents -= 100);
  async function deposit(branch: (context: Any) => unknown) {
    const program = (context) => Promise.all([branch(context), branch(context), context.sleep('stay', DAY)]);
    using w = await world(program, { state: { cents: 0 }, nodeOptions: {} });
    await w.call('start');
    await w.call('set', 'cents', 100);
    await w.advance(SECOND);
    await w.deploy(program);
    return [(await w.look()).state.cents, ...w.lines];
  }

  it('are logged if both spend it', async () => {
    expect(
      await deposit(({ until, update }) => until('funds', hasFunds).then(() => update('pay', pay))),
    ).toEqual([-100, expect.stringMatching(/"funds#2".*CONDITION_STALE/)]);
  });

  it('are not logged if the second one waits again', async () => {
    const branch = async ({ until, update }) => {
      do await until('funds', hasFunds);
      while (!update('pay', (state) => hasFunds(state) && pay(state) >= 0));
    };
    expect(await deposit(branch)).toEqual([0]);
  });
});
