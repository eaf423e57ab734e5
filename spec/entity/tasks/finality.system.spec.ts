/** A cancellation or a failure is final, and a task acts on no stale fact. */
import { describe, expect, it } from 'vitest';
import { entity, memory, ReplyError, TaskCancelledError } from '../../../src/index.ts';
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

describe('a cancelled call that its receiver may have forgotten', () => {
  const transfer = (c: Any) => c.tell(c.supplier().order(9 * SECOND));
  const faults = { crash: 2 * SECOND, downMs: 2 * DAY, cancel: 2 * DAY + MINUTE };

  it('makes the run stuck, and throws nothing into the body', async () => {
    const { story, codes } = await play(transfer, faults);
    expect([story, codes]).toEqual(['stuck', ['TASK_STUCK', 'CANCELLED_CHILD_MISSING']]);
  });

  it('throws the cancellation after a retry, and does not run the method', async () => {
    const { story } = await play(transfer, { ...faults, retry: 2 * DAY + HOUR });
    expect(story).toBe('TaskCancelledError done');
  });
});

describe('a call whose method has committed without an answer', () => {
  const ONCE = { retries: 0, onExhausted: 'throw', timeout: SECOND };

  it.each(['defer', 'crashLate'])('is stuck if it gives up (%s)', async (method) => {
    const { story, lines } = await play((c) => c.tell(c.supplier(ONCE)[method](1)));
    expect(story).toBe('stuck');
    expect(lines).toContainEqual(expect.stringMatching(/supplier\/plain has committed/));
  });

  it.each(['defer', 'crashLate'])('is stuck if it is cancelled, until a retry (%s)', async (method) => {
    const body = (c: Any) => c.tell(c.supplier()[method](1));
    const { story, codes } = await play(body, { cancel: 5 * SECOND });
    expect(story).toBe('stuck');
    expect(codes).toContain('CANCELLED_CHILD_MISSING');
    expect((await play(body, { cancel: 5 * SECOND, retry: HOUR })).story).toBe('TaskCancelledError done');
  });

  it('is left alone by a retry of all stuck tasks if it is cancelled, also by a timeout', async () => {
    const order = (c: Any) => c.supplier().defer(1);
    const timed = (c: Any) => c.scope('order', () => order(c), { timeout: 2 * SECOND });
    const error = expect.stringMatching(/^job\/1 was not changed.*may have committed in supplier\/plain/);
    const left = { story: 'stuck', report: { retried: 0, failed: [{ key: '1', error }] } };
    expect(await play((c) => c.tell(order(c)), { cancel: SECOND, retryAll: HOUR })).toMatchObject(left);
    expect(await play((c) => c.tell(timed(c)), { retryAll: HOUR })).toMatchObject(left);
    const { report } = await play((c) => c.tell(c.supplier(ONCE).defer(1)), { retryAll: HOUR });
    expect(report).toEqual({ retried: 1, unchanged: 0, failed: [] });
  });

  it('stays stuck after a retry that was meant for another call', async () => {
    const order = (c: Any, options?: object) => c.supplier(options).defer(1);
    const two = (c: Any) => Promise.all([c.tell(order(c)), c.tell(order(c))]);
    expect((await play(two, { cancel: SECOND, retry: HOUR })).story).toBe('stuck');
    expect((await play(two, { cancel: SECOND, retry: HOUR, retryAgain: 2 * HOUR })).story).toBe(
      'TaskCancelledError TaskCancelledError done',
    );
  });

  it('tells the operator that a retry runs the method again', async () => {
    const { story, lines } = await play((c) => c.tell(c.supplier().crashLate()));
    expect(story).toBe('stuck');
    expect(lines.at(-1)).toMatch(/left no answer.*`beamish tasks retry`.* runs the method again/);
  });

  it('gets a deferred reply that comes after it was cancelled or has given up', async () => {
    const order = (c: Any, options?: object) => c.supplier(options).defer(1, 30 * SECOND);
    const timed = (c: Any) => c.scope('order', () => order(c), { timeout: 2 * SECOND });
    expect((await play((c) => c.tell(order(c)), { cancel: SECOND })).story).toBe('ok done');
    expect((await play((c) => c.tell(order(c, ONCE)))).story).toBe('ok done');
    expect((await play((c) => c.tell(timed(c)))).story).toBe('ok done');
  });

  it('differs from a deferred call that has changed nothing, which throws', async () => {
    const wait = (options?: object) => (c: Any) => c.tell(c.supplier(options).defer(0));
    expect((await play(wait(), { cancel: 5 * SECOND })).story).toBe('TaskCancelledError done');
    expect((await play(wait(ONCE))).story).toBe('StepFailedError done');
  });
});

describe('a deferred call that waits in a list of its receiver', () => {
  async function waitingList() {
    const Stock = entity('stock', { state: { listed: 0, reserved: 0 } }, (self) => {
      let restock: () => void;
      const restocked = new Promise<void>((resolve) => (restock = resolve));
      let waiting: Any;
      return {
        reserve(listed: number) {
          self.state.listed += listed;
          waiting = self.deferReply();
          void restocked.then(() => waiting.reply('ok'));
          return waiting;
        },
        hand(reserved: number) {
          self.state.reserved += reserved;
          waiting.reply('ok');
        },
        restock: () => restock(),
        count: (ms: number) => w.pause(ms),
      };
    });
    const program = ({ call }: Any, listed: number) => call('reserve', Stock('1')).reserve(listed);
    const w = await world(program, { more: [Stock], nodeOptions: {} });
    return Object.assign(w, { stock: w.node.client(Stock('1')) });
  }

  it.each([
    ['is logged if a change answers it after its cancellation', true, 1, ['CANCELLED_CALL_ANSWERED']],
    ['is not logged if its late answer changes nothing', true, 0, []],
    ['is not logged if it was not cancelled', false, 1, []],
  ])('%s', async (_, cancels, reserved, codes) => {
    using w = await waitingList();
    await w.call('start', 0);
    await w.advance(SECOND);
    if (cancels) await w.call('cancel');
    await w.advance(SECOND);
    await w.cluster.run(w.stock.hand(reserved));
    await w.advance(SECOND);
    expect(w.lines).toEqual(codes.map((code) => expect.stringMatching(`stock/1 .*reserve\\(\\).*${code}`)));
  });

  it('gets a reply that is given just as the cancellation arrives, and nothing is undone', async () => {
    using w = await waitingList();
    await w.call('start', 1);
    await w.advance(SECOND);
    const ahead = Promise.all([w.stock.count(2 * SECOND), w.stock.restock()]);
    await w.call('cancel');
    await w.cluster.run(ahead);
    await w.advance(MINUTE);
    expect([(await w.look()).status, ...w.lines]).toEqual(['done']);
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

  it.each([
    ['returns false', () => false],
    [
      'throws',
      () => {
        throw new ReplyError('no funds');
      },
    ],
  ])('are not logged if the update of the second one %s, and it gives up', async (_, refuse) => {
    const branch = async ({ until, update, step }) => {
      await until('funds', hasFunds);
      const payOrRefuse = async () =>
        update('pay', (state) => (hasFunds(state) ? pay(state) >= 0 : refuse()));
      if (!(await payOrRefuse().catch(() => false))) await step('apologize', () => {});
    };
    expect(await deposit(branch)).toEqual([0]);
  });
});

it('a cancelled run cannot start its successor through a call to its own key', async () => {
  let bills = 0;
  const Plan: Any = entity('plan', { state: { isDue: false } }, (self, id) => {
    const body = async ({ step, until, update, call }: Any) => {
      await step('bill', () => (bills += 1));
      await until('due', ({ isDue }: Any) => isDue);
      update('paid', (state: Any) => (state.isDue = false));
      await call('next', Plan(id)).renew();
    };
    const month = self.task('month', body, { overlap: 'replace' });
    return {
      renew: () => month.start(),
      due: () => (self.state.isDue = true),
      busy: () => w.pause(100),
      cancel: () => month.cancel(),
      status: () => month.status,
    };
  });
  using w = await world(() => {}, { storage: memory(), more: [Plan] });
  const plan: Any = w.node.client(Plan('1'));
  await w.cluster.run(plan.renew());
  await w.advance(SECOND);
  await w.cluster.run(Promise.all([plan.due(), plan.busy(), plan.cancel()]));
  await w.advance(MINUTE);
  expect([bills, await w.cluster.run(plan.status())]).toEqual([1, expect.stringMatching(/done|failed/)]);
});

it('after an outage, the tasks of a key go on in the order of their times', async () => {
  const order: number[] = [];
  const Two = entity('two', { state: {} }, (self) => {
    const tasks = [MINUTE, 5 * SECOND].map((ms) =>
      self.task(`after ${ms}`, async ({ sleep, update }) => {
        await sleep('rest', ms);
        update('note', () => order.push(ms));
      }),
    );
    return { start: () => tasks.map((task) => task.start()) };
  });
  using w = await world(() => {}, { storage: memory(), more: [Two] });
  await w.cluster.run(w.node.client(Two('1')).start());
  await w.advance(SECOND);
  await w.deploy(() => {}, 'crash', HOUR);
  await w.advance(2 * MINUTE);
  expect(order).toEqual([5 * SECOND, MINUTE]);
});

it('a condition that was met while the run was stuck wins against the later timeout of its scope', async () => {
  const remind = () => Promise.reject(new Error('down'));
  const body = ({ scope, step, until }: Any) =>
    scope('ask', () => Promise.race([until('approval', ({ ok }: Any) => ok), step('remind', remind)]), {
      timeout: HOUR,
    });
  using w = await world(body, { state: { ok: false }, options: { retries: 0 } });
  await w.call('start');
  await w.advance(MINUTE);
  await w.call('set', 'ok', true);
  expect((await w.look()).status).toBe('stuck');
  await w.advance(HOUR);
  expect((await w.look()).status).toBe('done');
});

it('a retry goes on although the turn that became stuck had begun more steps', async () => {
  const body = ({ update, step, effect }: Any) =>
    Promise.all(
      update('take', ({ items }: Any) => items).map(({ to }: Any) => step(to.name, effect(to.name))),
    );
  const [ada, ...others] = ['ada', 'ben', 'cy'].map((name) => ({ to: { name } }));
  using w = await world(body, { state: { items: [ada, ...others, {}] } });
  await w.call('start');
  expect((await w.look()).status).toBe('stuck');
  await w.call('set', 'items', [ada]);
  await w.command('retry');
  await w.advance(SECOND);
  expect([(await w.look()).status, w.done]).toEqual(['done', ['ada']]);
});

it('the steps of a loop have different idempotency keys', async () => {
  const body = async ({ step, effect }: Any) => {
    for (const who of ['ada', 'ben', 'cy']) await step('pay', effect(who));
  };
  using w = await world(body);
  await w.call('result');
  expect([w.done, w.keys[0]]).toEqual([['ada', 'ben', 'cy'], expect.stringMatching(/-[\da-f]{16}$/)]);
});
