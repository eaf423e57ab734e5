/** The starts of a task that are refused, and the methods that could not keep their promise. */
import { describe, expect, it } from 'vitest';
import { entity, entityAt, memory } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { naming } from '../../../support/messages.ts';
import { beginByOldRules } from './sagas.ts';
import { type Any, DAY, MINUTE, type Program, SECOND, world } from './world.ts';

describe('a cancelled run', () => {
  it.each(['queue', 'replace'])("with overlap: '%s' cannot start its successor", async (overlap) => {
    const starts: boolean[] = [];
    let task: Any;
    await using w = await world(
      async ({ sleep, step, update, effect, self }) => {
        try {
          await sleep('period', DAY);
          await step('charge', effect('charge'));
        } finally {
          await step('next', async () => void starts.push(await self.commit(() => task.start())));
          starts.push(update('next', () => task.start()));
        }
      },
      { options: { overlap } },
    );
    await w.run((_, main) => {
      task = main;
      main.start();
    });
    await w.advance(SECOND);
    await w.call('cancel');
    await w.advance(3 * DAY);
    expect([starts, w.done, (await w.look()).status]).toEqual([[false, false], [], 'failed']);
  });

  it.each([
    ['start', 'update'],
    ['run', 'update'],
    ['start', 'step'],
  ])('cannot %s its successor through the outbox, in its %s', async (method, sender) => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const seen: string[] = [];
    const Plan: Any = entity('plan', { state: {} }, (self: Any) => {
      const renew = () => {
        self.outbox(Plan('1'))[method]();
        self.outbox(Plan('1')).report();
      };
      const body = async ({ sleep, step, update }: Any) => {
        try {
          await sleep('period', DAY);
          await step('charge', () => void seen.push('charge'));
        } finally {
          if (sender === 'step') await step('next', () => self.commit(renew));
          else update('next', renew);
        }
      };
      const bill = self.task('bill', body, { overlap: 'queue' });
      const report = self.task('report', ({ step }: Any) => step('mail', () => void seen.push('report')));
      return {
        start: bill.start,
        run: bill.run,
        cancel: bill.cancel,
        status: () => bill.status,
        report: () => report.start(),
      };
    });
    const node = await cluster.start('a@a.sim', { entities: [Plan], storage: memory() });
    const plan: Any = node.client(Plan('1'));
    await cluster.run(plan.start());
    await cluster.advance(DAY + MINUTE);
    await cluster.run(plan.cancel());
    await cluster.advance(2 * DAY);
    expect([seen, await cluster.run(plan.status())]).toEqual([['charge', 'report', 'report'], 'failed']);
    expect(await cluster.run(plan.start())).toBe(true);
  });
});

describe('a start with other arguments than those of the open run', () => {
  const send: Program = async ({ sleep, step, effect }, text) => {
    await sleep('rest', 3 * SECOND);
    await step('send', effect(text));
  };

  it('throws TaskBusy to a caller, who can repeat the call under its idempotency key', async () => {
    using w = await world(send);
    const job: Any = w.node.client(entityAt('job', '1'), { idempotencyKey: 'invoice' });
    await w.call('start', 'welcome');
    const refusal = { code: 'TaskBusy', message: expect.stringContaining("overlap: 'queue'") };
    await expect(w.cluster.run(job.start('invoice'))).rejects.toMatchObject(refusal);
    await w.advance(MINUTE);
    expect(await w.cluster.run(job.start('invoice'))).toBe(true);
  });

  it('undoes a handler that has started that run itself', async () => {
    using w = await world(send);
    await expect(w.run((_, task) => [task.start('a'), task.start('b')])).rejects.toThrow(/other arguments/);
    expect((await w.look()).status).toBe('idle');
  });

  it("advises overlap: 'replace' if that run is cancelled, also by the same handler", async () => {
    using w = await world(({ step, effect }) => step('send', effect('send', MINUTE)));
    await w.call('start', 'a');
    await w.advance(SECOND);
    await expect(w.run((_, task) => [task.cancel(), task.start('b')])).rejects.toThrow(/overlap: 'replace'/);
    await w.call('cancel');
    await expect(w.call('start', 'b')).rejects.toThrow(/overlap: 'replace'/);
  });

  it('differs from one with equal arguments, also after a restart', async () => {
    const args = [{ at: new Date(0), note: undefined, tags: new Map([[1, -0]]) }, Buffer.from('a'), 1n];
    using w = await world(({ sleep }) => sleep('rest', DAY));
    await w.call('start', ...args);
    await w.deploy(({ sleep }) => sleep('rest', DAY));
    expect(await w.call('start', ...args)).toBe(false);
  });

  it("is skipped with an explicit overlap: 'skip'", async () => {
    using w = await world(send, { options: { overlap: 'skip' }, nodeOptions: {} });
    expect([await w.call('start', 'a'), await w.call('start', 'b'), w.lines]).toEqual([true, false, []]);
  });

  it('is retried if a stored message or an alarm makes it', async () => {
    const Sender = entity('sender', { state: {} }, (self: Any) => ({
      send: () => void self.outbox(entityAt('job', '1')).start('invoice'),
    }));
    using w = await world(send, { more: [Sender] });
    await w.call('start', 'welcome');
    await w.cluster.run(w.node.client(Sender('1')).send());
    await w.advance(10 * MINUTE);
    await w.run((self, task) => {
      task.start('reminder');
      self.onAlarm(() => task.start('last reminder'));
      self.alarm({ in: 0 });
    });
    await w.advance(MINUTE);
    expect(w.done).toEqual(['welcome', 'invoice', 'reminder', 'last reminder']);
  });

  it('makes a run stuck if its update makes it', async () => {
    let task: Any;
    using w = await world(({ update }) => update('next', () => task.start(2)));
    await w.run((_, main) => {
      task = main;
      main.start(1);
    });
    await w.advance(SECOND);
    expect(await w.look()).toMatchObject({
      status: 'stuck',
      error: expect.stringContaining('other arguments'),
    });
  });

  it('is skipped in the setup and in a cron alarm', async () => {
    const starts: boolean[] = [];
    const Poller = entity('poller', { state: {} }, (self: Any) => {
      const poll = self.task('poll', ({ sleep }: Any) => sleep('rest', DAY));
      starts.push(poll.start(1), poll.start(2));
      self.onAlarm(() => starts.push(poll.start(3)));
      return { plan: () => self.alarm({ cron: '* * * * *' }) };
    });
    using w = await world(send, { more: [Poller] });
    await w.cluster.run(w.node.client(Poller('1')).plan());
    await w.advance(MINUTE);
    expect(starts).toEqual([true, false, false]);
  });
});

describe('a start with the arguments of an open run that will not do the work', () => {
  it('throws TaskBusy if that run is cancelled, also by the same handler', async () => {
    using w = await world(({ step, effect }) => step('send', effect('send', MINUTE)), { nodeOptions: {} });
    await w.call('start');
    await w.advance(SECOND);
    const refusal = { code: 'TaskBusy', message: expect.stringContaining("overlap: 'replace'") };
    await expect(w.run((_, task) => [task.cancel(), task.start()])).rejects.toMatchObject(refusal);
    expect(await w.call('cancel')).toBe(true);
    await expect(w.call('start')).rejects.toMatchObject(refusal);
    expect(w.lines.join()).not.toContain('TASK_START_BLOCKED');
  });

  it('is retried after the cleanup of that run if an alarm makes it', async () => {
    using w = await world(({ sleep, step, effect }) =>
      sleep('rest', MINUTE).then(
        () => step('send', effect('send')),
        ({ code }: Any) => code && step('undo', effect('undo', 3 * SECOND)),
      ),
    );
    await w.call('start');
    await w.run((self, task) => {
      self.onAlarm(() => task.start());
      self.alarm({ in: SECOND });
      task.cancel();
    });
    await w.advance(2 * MINUTE);
    expect(w.done).toEqual(['undo', 'send']);
  });

  async function runOf(body: (context: Any, task: Any) => unknown, options = {}) {
    let task: Any;
    using w = await world((context) => body(context, task), { options });
    await w.run((_, main) => {
      task = main;
      main.start();
    });
    await w.advance(SECOND);
    return await w.look();
  }
  const renews = ({ update }: Any, task: Any) => update('next', () => task.start());

  it('makes that run stuck if its last update makes it', async () => {
    const error = expect.stringMatching(naming('"next"', "overlap: 'queue'"));
    expect(await runOf(renews)).toMatchObject({ status: 'stuck', error });
  });

  it('is skipped there in a run of 0.3.0', async () => {
    using _ = beginByOldRules();
    expect((await runOf(renews)).status).toBe('done');
  });

  it("is skipped there with overlap: 'skip', and in an earlier update", async () => {
    expect((await runOf(renews, { overlap: 'skip' })).status).toBe('done');
    const drains = (context: Any, task: Any) => renews(context, task) || context.update('more', () => false);
    expect((await runOf(drains)).status).toBe('done');
  });
});

describe('a method that has awaited run()', () => {
  it.each<[string, (self: Any, task: Any) => unknown]>([
    ['changes the state', (self) => (self.state.isPaid = true)],
    ['saves a change', (self) => Object.assign(self.state, { isPaid: true }) && self.save()],
    ['changes a table', (self) => self.table('paid').set('ada', true)],
    ['uses the outbox', (self) => self.outbox(entityAt('job', '2')).start()],
    ['sets an alarm', (self) => self.alarm({ in: DAY })],
    ['removes its key', (self) => self.remove()],
  ])('fails if it then %s', async (_, change) => {
    using w = await world(({ step, effect }) => step('charge', effect('charge')));
    const method = async (self: Any, task: Any) => {
      const receipt = await task.run();
      await change(self, task);
      return receipt;
    };
    await expect(w.run(method)).rejects.toThrow(naming('await of run()', '"main"', 'update()'));
    await w.advance(SECOND);
    expect([await w.look(), w.done]).toEqual([{ status: 'idle', state: {} }, []]);
  });

  it('keeps its earlier changes', async () => {
    using w = await world(({ step, effect }) => step('charge', effect('charge')));
    const method = async (self: Any, task: Any) => {
      self.state.items = [{ name: 'tea' }];
      self.table('orders').set('ada', 1);
      return await task.run();
    };
    expect([await w.run(method), (await w.look()).state]).toEqual(['charge', { items: [{ name: 'tea' }] }]);
  });
});

it('deferReply() throws in a method that a task has called, and in no other', async () => {
  const Stock = entity('stock', { state: {} }, (self: Any) => ({
    reserve: () => self.deferReply().reply('yours'),
  }));
  using w = await world(({ call }) => call('reserve', Stock('tea'), { retries: 0 }).reserve(), {
    more: [Stock],
  });
  await w.call('start');
  await w.advance(SECOND);
  expect(await w.look()).toMatchObject({
    status: 'stuck',
    error: expect.stringMatching(/deferReply.*task\.run/),
  });
  expect(await w.cluster.run(w.node.client(Stock('tea')).reserve())).toBe('yours');
});

it.each(['start', 'run'])('a handler fails if it calls %s() and then removes its key', async (how) => {
  using w = await world(({ sleep }) => sleep('rest', DAY));
  await expect(w.run((self, task) => [task[how](), self.remove()][0])).rejects.toThrow(/would never run/);
});

it.each(['hop', 'refund', 'refundAndSend', 'refundAndCall'])(
  'a cancelled run can start another task, but no successor by way of %s',
  async (way) => {
    const seen: string[] = [];
    const Plan = entity('plan', { state: {} }, (self, key): Any => {
      const own = (): Any => self.outbox(Plan(key));
      const refund = self.task('refund', async ({ step, update, call }) => {
        await step('refund', () => void seen.push('refund'));
        if (way === 'refundAndCall') await (call('next', Plan(key)) as Any).run().catch(() => {});
        else update('next', () => void (way === 'refund' ? bill.start() : own().renew()));
      });
      const bill = self.task(
        'bill',
        async ({ step, sleep, update }) => {
          await step('charge', () => void seen.push('charge'));
          await sleep('month', DAY).finally(() =>
            update('next', () => void (way === 'hop' ? own().hop() : refund.start())),
          );
        },
        { overlap: 'queue' },
      );
      return { renew: bill.start, run: () => bill.run(), hop: () => own().renew(), cancel: bill.cancel };
    });
    using job = await world(() => {}, { more: [Plan] });
    for (const method of ['renew', 'cancel', 'renew']) {
      seen.push(method);
      await job.cluster.run((job.node.client(Plan('1')) as Any)[method]());
      await job.advance(MINUTE);
    }
    expect(seen.join(' ')).toBe(`renew charge cancel ${way === 'hop' ? '' : 'refund '}renew charge`);
  },
);

it.each([
  ['has ended', 'edit', true],
  ['is cancelled too', 'cancel', false],
])('a run that a replaced run has started, if the replacement %s', async (_, last, canStart) => {
  const starts: boolean[] = [];
  const Page = entity('page', { state: {} }, (self): Any => {
    const watch = self.task('watch', async ({ sleep, update }) => {
      await sleep('pause', DAY);
      update('save', () => void starts.push(save.start()));
    });
    const save = self.task(
      'save',
      ({ sleep, update }) => sleep('debounce', MINUTE).finally(() => update('watch', () => watch.start())),
      { overlap: 'replace' },
    );
    return { edit: save.start, cancel: save.cancel };
  });
  using job = await world(() => {}, { more: [Page] });
  for (const method of ['edit', 'edit', last]) {
    await job.cluster.run((job.node.client(Page('1')) as Any)[method]());
    await job.advance(SECOND);
  }
  await job.advance(1.5 * DAY);
  expect(starts).toEqual([canStart]);
});
