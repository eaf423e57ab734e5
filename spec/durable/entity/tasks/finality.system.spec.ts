/** A cancellation or a failure is final, and a task acts on no stale fact. */
import { beforeEach, describe, expect, it } from 'vitest';
import { entity, TaskCancelledError } from '../../../../src/index.ts';
import { withOldHost } from './old-host.ts';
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

  it('returns false after the body has got the cancellation', async () => {
    const body = ({ sleep, update }, again) =>
      sleep('long', DAY).catch((error) => error instanceof TaskCancelledError && update('again', again));
    expect(await restart('queue', ['cancel'], body)).toEqual([false, 'first']);
    expect(await restart('replace', ['cancel'], body)).toEqual([false, 'first']);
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

  it('is stuck if an old host may have forgotten it', async () => {
    withOldHost();
    const { story, codes } = await play((c) => c.tell(c.supplier(ONCE).order(9 * SECOND)), {
      crash: 2 * SECOND,
      downMs: 2 * DAY,
    });
    expect([story, codes]).toEqual(['stuck', ['CHILD_RUN_MISSING']]);
  });
});

describe('a cancelled call that an old host may have forgotten', () => {
  beforeEach(withOldHost);
  const transfer = (c: Any) => c.tell(c.supplier().order(9 * SECOND));
  const faults = { crash: 2 * SECOND, downMs: 2 * DAY, cancel: 2 * DAY + MINUTE };

  it('makes the run stuck, and throws nothing into the body', async () => {
    const { story, codes } = await play(transfer, faults);
    expect([story, codes]).toEqual(['stuck', ['TASK_STUCK', 'CHILD_RUN_MISSING']]);
  });

  it('throws the cancellation after a forced retry, and does not run the method', async () => {
    const { story } = await play(transfer, { ...faults, repeat: 2 * DAY + HOUR });
    expect(story).toBe('TaskCancelledError done');
  });
});

describe('a call whose method has committed without an answer', () => {
  const ONCE = { retries: 0, onExhausted: 'throw', timeout: SECOND };

  it('is stuck if it gives up', async () => {
    const { story, lines } = await play((c) => c.tell(c.supplier(ONCE).crashLate()));
    expect(story).toBe('stuck');
    expect(lines).toContainEqual(expect.stringMatching(/supplier\/plain has committed/));
  });

  it('is stuck if it is cancelled, until an operator says how it has ended', async () => {
    const body = (c: Any) => c.tell(c.supplier().crashLate());
    const { story, codes } = await play(body, { cancel: 5 * SECOND });
    expect(story).toBe('stuck');
    expect(codes).toContain('CHILD_RUN_MISSING');
    const after = async (command: string) =>
      (await play(body, { cancel: 5 * SECOND, [command]: HOUR })).story;
    expect(await after('retry')).toBe('stuck');
    expect(await after('repeat')).toBe('TaskCancelledError done');
    expect(await after('confirm')).toBe('ok done');
  });

  it('stays stuck after a retry of all stuck tasks if it is cancelled, also by a timeout', async () => {
    const order = (c: Any) => c.supplier().crashLate();
    const timed = (c: Any) => c.scope('order', () => order(c), { timeout: 2 * SECOND });
    const left = {
      story: 'stuck',
      report: { retried: 0, failed: [{ error: expect.stringContaining('--committed') }] },
    };
    expect(await play((c) => c.tell(order(c)), { cancel: SECOND, retryAll: HOUR })).toMatchObject(left);
    expect(await play((c) => c.tell(timed(c)), { retryAll: HOUR })).toMatchObject(left);
  });

  it('stays stuck after a retry that was meant for another call', async () => {
    const order = (c: Any, options?: object) => c.supplier(options).crashLate();
    const two = (c: Any) => Promise.all([c.tell(order(c)), c.tell(order(c))]);
    expect((await play(two, { cancel: SECOND, repeat: HOUR })).story).toBe('stuck');
    expect((await play(two, { cancel: SECOND, repeat: HOUR, repeatAgain: 2 * HOUR })).story).toBe(
      'TaskCancelledError TaskCancelledError done',
    );
  });

  it('is stuck if its method has then thrown a ReplyError, which the body would compensate', async () => {
    const refused = (options?: object) => (c: Any) => c.tell(c.supplier(options).refuseLate());
    const { story, lines } = await play(refused());
    expect(story).toBe('stuck');
    expect(lines).toContainEqual(expect.stringMatching(/has saved, and then refused: closed/));
    expect((await play(refused(ONCE))).story).toBe('stuck');
    expect((await play(refused(), { confirm: HOUR })).story).toBe('ok done');
  });

  it('tells the operator how to go on', async () => {
    const { story, lines } = await play((c) => c.tell(c.supplier().crashLate()));
    expect(story).toBe('stuck');
    expect(lines.at(-1)).toMatch(/left no answer.*retry --committed.*--force runs the method again/);
  });
});
