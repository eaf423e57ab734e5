/** Runs with results, queues, children, the outbox and history, each in its ordinary use. */

import { describe, expect, it, vi } from 'vitest';
import { Run } from '../../../../src/durable/entity/tasks/run/run.ts';
import {
  entity,
  hosts,
  memory,
  ReplyError,
  RetryAfterError,
  StepFailedError,
  TaskCancelledError,
} from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { naming } from '../../../support/messages.ts';
import { warningsTo } from '../../../support/output.ts';
import { startEach } from '../../../support/simulated.ts';
import { type Any, sleep } from '../state/lab.ts';
import { withOldHost } from './old-host.ts';

const NAMES = ['a@a.sim', 'b@b.sim', 'web@web.sim'];
const HOUR = 3_600_000;

/** `a` and `b` host their entities, and `web` makes the calls. */
async function world(onA: Any[], onB: Any[] = []) {
  const cluster = new SimCluster({ record: false });
  const [storage, log] = [memory(), [] as string[]];
  const write = (line: unknown) => void log.push(String(line));
  const shared = () => ({ storage, discovery: hosts(NAMES), log: warningsTo(write) });
  await startEach(cluster, NAMES, (_, at) => ({ entities: [onA, onB, []][at], ...shared() }), 3_000);
  const web = cluster.node('web@web.sim');
  const client = (address: Any, options?: Any): Any => web.client(address, options);
  const run = (call: Promise<Any>) =>
    cluster.run(
      call.catch((error) => error),
      { withinMs: 100 * HOUR },
    );
  const tasks = runtimeOf(cluster.node('a@a.sim')).entities.tasks as Any;
  return { cluster, web, storage, log, client, run, tasks, [Symbol.asyncDispose]: () => cluster.dispose() };
}

const worker = (options: Any = {}, ran: unknown[] = []) =>
  entity('worker', { state: { calls: 0 } }, (self) => {
    const work = self.task(
      'work',
      async ({ sleep, update }, value: Any, ms: number = 60_000) => {
        await sleep('rest', ms);
        update('note', () => void ran.push(value));
        if (value === 'refuse') throw new ReplyError('no', { code: 'NO', data: 1 });
        if (value === 'bug') throw new Error('a bug');
        if (value === 'remove') update('remove', () => void self.remove());
        return value;
      },
      options,
    );
    return {
      run(value: Any, ms?: number) {
        self.state.calls += 1;
        return work.run(value, ms);
      },
      async forget() {
        await work.run(1);
      },
      start: (value: Any) => work.start(value),
      cancel: () => work.cancel(),
      remove: () => self.remove(),
      runs: () => work.runs(),
      peek: () => [self.state.calls, work.status],
    };
  });

describe('run()', () => {
  it('gives its caller the result after a crash of the host, and runs the method once', async () => {
    const Worker = worker();
    await using w = await world([Worker], [Worker]);
    const answer = w.client(Worker('1')).run('tea', HOUR);
    await w.cluster.advance(10_000);
    w.cluster.crash((await w.run(w.web.locate(Worker('1')))).node);
    expect(await w.run(answer)).toBe('tea');
    expect(await w.run(w.client(Worker('1')).peek())).toEqual([1, 'done']);
  });

  it('gives each kind of end to its caller', async () => {
    const Worker = worker();
    await using w = await world([Worker]);
    expect(await w.run(w.client(Worker('1')).run('refuse'))).toMatchObject({ code: 'NO', data: 1 });
    expect(await w.run(w.client(Worker('2')).run('bug'))).toMatchObject({
      code: 'ExitError',
      message: expect.stringMatching(/is stuck.*a bug/),
    });
    expect(await w.run(w.client(Worker('3')).run('remove'))).toBe('remove');
    for (const method of ['cancel', 'remove']) {
      const answer = w.client(Worker(method)).run(1);
      void w.client(Worker(method))[method]();
      const error = await w.run(answer);
      expect([error instanceof ReplyError, error.code]).toEqual([true, 'TaskCancelledError']);
    }
    expect((await w.run(w.client(Worker('4')).forget())).message).toMatch(/has not returned it/);
    expect(await w.run(w.client(Worker('4')).peek())).toEqual([0, 'idle']);
  });

  it('lets a repetition join the run, and later gives it the result', async () => {
    const Worker = worker();
    await using w = await world([Worker]);
    const call = (options = {}) =>
      w.client(Worker('1'), { idempotencyKey: 'k', ...options }).run(7, 48 * HOUR);
    expect((await w.run(call({ timeout: 1_000 }))).message).toMatch(/its run has begun, and goes on/);
    expect((await w.run(w.client(Worker('1')).run(8))).code).toBe('TaskBusy');
    expect(await w.run(call())).toBe(7);
    await w.cluster.advance(23 * HOUR);
    expect(await w.run(call())).toBe(7);
    expect(await w.run(w.client(Worker('1')).peek())).toEqual([1, 'done']);
  });

  it('runs a queue in order, also after a restart, and keeps the last runs', async () => {
    const ran: unknown[] = [];
    const Worker = worker({ overlap: 'queue', keep: 3 }, ran);
    await using w = await world([Worker]);
    const numbers = Array.from({ length: 20 }, (_, at) => at);
    const answers = Promise.all(numbers.map((at) => w.client(Worker('1')).run(at)));
    await w.cluster.advance(200_000);
    w.cluster.crash('a@a.sim');
    await w.cluster.restart('a@a.sim');
    expect([await w.run(answers), ran]).toEqual([numbers, numbers]);
    const runs = await w.run(w.client(Worker('1')).runs());
    expect(runs.map(({ status, steps }: Any) => [status, steps.map(({ name }: Any) => name)])).toEqual(
      Array(3).fill(['done', ['rest', 'note']]),
    );
  });

  it('with replace, only the newest run ends well', async () => {
    const Worker = worker({ overlap: 'replace' });
    await using w = await world([Worker]);
    const answers = [1, 2, 3].map((at) =>
      w
        .client(Worker('1'))
        .run(at)
        .catch(({ code }: Any) => code),
    );
    expect(await w.run(Promise.all(answers))).toEqual(['TaskCancelledError', 'TaskCancelledError', 3]);
  });
});

const parentOf = (body: (context: Any, self: Any, ...args: Any[]) => unknown, options: Any = {}): Any =>
  entity('parent', { state: {}, idleTimeout: 5_000 }, (self) => {
    const task = self.task('task', (context, ...args: Any[]) => body(context, self, ...args), options);
    return {
      run: (...args: Any[]) => task.run(...args),
      start: () => task.start(),
      cancel: () => task.cancel(),
      remove: () => self.remove(),
      peek: () => [task.status, task.error],
    };
  });

describe('call()', () => {
  it('waits for many children without a process', async () => {
    const Worker = worker();
    const keys = Array.from({ length: 30 }, (_, at) => `${at}`);
    const Parent = parentOf(({ call }) =>
      Promise.all(keys.map((key) => call('work', Worker(key)).run(key, HOUR))),
    );
    await using w = await world([Parent], [Worker]);
    const keyed = w.client(Parent('1'), { idempotencyKey: 'k', timeout: 100 });
    await w.run(keyed.run());
    await w.cluster.advance(60_000);
    expect(await w.run(w.web.locate(Parent('1')))).toMatchObject({ isRunning: false });
    expect(await w.run(w.client(Parent('1'), { idempotencyKey: 'k' }).run())).toEqual(keys);
  });

  it.each(['cancel', 'remove'])(
    '%s() of the parent cancels its running and its queued child',
    async (method) => {
      const ran: unknown[] = [];
      const Worker = worker({ overlap: 'queue' }, ran);
      const caught: unknown[] = [];
      const Parent = parentOf(({ call }) =>
        Promise.all([1, 2].map((at) => call('work', Worker('1')).run(at))).catch(
          (error) => void caught.push(error),
        ),
      );
      await using w = await world([Parent], [Worker]);
      await w.run(w.client(Parent('1')).start());
      await w.cluster.advance(1_000);
      await w.run(w.client(Worker('1')).start('other'));
      await w.run(w.client(Parent('1'))[method]());
      await w.cluster.advance(HOUR);
      expect(ran).toEqual(['other']);
      if (method === 'cancel') expect(caught).toEqual([expect.any(TaskCancelledError)]);
      else expect(await w.run(w.web.entityKeys(Parent.with({ storage: w.storage })))).toEqual([]);
    },
  );

  it('a cancelled parent waits for all children, also if one refuses, and looks at each step a few times', {
    tags: 'slow',
  }, async () => {
    const ended: string[] = [];
    const Child = entity('child', { state: {} }, (self, key) => {
      const work = self.task('work', async ({ sleep, update }) => {
        await sleep('work', HOUR).catch(() => sleep('undo', 1_000 + Number(key) * 100));
        update('end', () => void ended.push(key));
        if (key === '0') throw new ReplyError('undone');
      });
      return { run: () => work.run() };
    });
    const keys = Array.from({ length: 100 }, (_, at) => `${at}`);
    const Parent = parentOf(({ call }) => Promise.all(keys.map((key) => call('work', Child(key)).run())));
    await using w = await world([Parent], [Child]);
    const seen = w
      .client(Parent('1'))
      .run()
      .catch(() => ended.length);
    await w.cluster.advance(5_000);
    const walks = vi.spyOn(Run.prototype, 'openSteps');
    await w.run(w.client(Parent('1')).cancel());
    expect(await w.run(seen)).toBe(100);
    const looked = walks.mock.results.reduce((sum, { value }) => sum + value.length, 0);
    walks.mockRestore();
    expect(looked).toBeLessThan(2_000);
  });

  it('commits once, also if a new process has other arguments', async () => {
    const got: number[] = [];
    let amount = 0;
    const Bank = entity('bank', { state: {} }, () => ({
      async pay(value: number) {
        got.push(value);
        await sleep(1_000);
        return value;
      },
    }));
    const Parent = parentOf(({ call }) => call('pay', Bank('1')).pay(++amount));
    await using w = await world([Parent], [Bank]);
    const result = w.client(Parent('1')).run();
    await w.cluster.advance(500);
    w.cluster.crash('a@a.sim');
    await w.cluster.restart('a@a.sim');
    expect([await w.run(result), got, amount]).toEqual([1, [1], 2]);
  });

  /** The parent's node crashes while the bank runs its call. */
  async function lostPayment(options: { idempotencyTtl?: number } = {}) {
    const paid = { count: 0 };
    const Bank = entity('bank', { state: { paid: 0 }, ...options }, (self) => ({
      async pay() {
        self.state.paid = ++paid.count;
        await sleep(1_000);
      },
    }));
    const Parent = parentOf(({ call }) => call('pay', Bank('1')).pay());
    const w = await world([Parent], [Bank]);
    await w.run(w.client(Parent('1')).start());
    await w.cluster.advance(500);
    w.cluster.crash('a@a.sim');
    return Object.assign(w, { Bank, Parent, paid });
  }

  it('that an old host may have got stays refused as too old when a deploy raises idempotencyTtl', async () => {
    withOldHost();
    await using w = await lostPayment({ idempotencyTtl: 600_000 });
    const { Bank, Parent, paid } = w;
    await w.cluster.advance(HOUR);
    const afterRestart = async () => {
      await w.cluster.restart('a@a.sim');
      await w.cluster.advance(60_000);
      return [await w.run(w.client(Parent('1')).peek()), paid.count];
    };
    const refused = [['stuck', expect.stringMatching(/forgotten/)], 1];
    expect(await afterRestart()).toEqual(refused);
    await w.cluster.stop('a@a.sim');
    await w.cluster.stop('b@b.sim');
    const entities = [Bank.with({ idempotencyTtl: 100 * HOUR })];
    await w.cluster.start('b@b.sim', { entities, storage: w.storage, discovery: hosts(NAMES) });
    expect(await afterRestart()).toEqual(refused);
    await w.run(runtimeOf(w.cluster.node('a@a.sim')).entities.tasks.command('parent', '1', 'task', 'repeat'));
    await w.cluster.advance(5_000);
    expect(paid.count).toBe(2);
  });

  it('commits once if idempotencyTtl is raised during an outage of 30 hours', async () => {
    await using w = await lostPayment();
    const { Bank, Parent, paid } = w;
    await w.cluster.advance(2_000);
    for (const name of NAMES.slice(1)) await w.cluster.stop(name);
    await w.cluster.advance(30 * HOUR);
    const entities = [Parent, Bank.with({ idempotencyTtl: 100 * HOUR })];
    await w.cluster.start('c@c.sim', { entities, storage: w.storage });
    await w.cluster.advance(60_000);
    expect(paid.count).toBe(1);
  });

  it('gets the result of a child that has returned, and is cancelled while it closes', async () => {
    const Child = entity('child', { state: {} }, (self) => {
      const work = self.task('work', ({ scope, sleep, step }) => {
        void scope('tidy', () => sleep('tidy', 5_000), { shield: true });
        return Promise.race([sleep('limit', HOUR), step('ship', () => 'shipped')]);
      });
      return { run: () => work.run() };
    });
    const Parent = parentOf(({ call, scope }) =>
      scope('express', () => call('work', Child('1')).run(), { timeout: 2_000 }),
    );
    await using w = await world([Parent], [Child]);
    expect(await w.run(w.client(Parent('1')).run())).toBe('shipped');
  });

  it('cancels a child that its method has committed before it refuses', async () => {
    const Child = entity('child', { state: {} }, (self) => {
      const work = self.task('work', ({ sleep }) => sleep('work', HOUR));
      return {
        async run() {
          work.run();
          await self.save();
          throw new ReplyError('no');
        },
        status: () => work.status,
      };
    });
    const Parent = parentOf(({ call }) => call('work', Child('1')).run());
    await using w = await world([Parent], [Child]);
    expect(await w.run(w.client(Parent('1')).run())).toMatchObject({
      message: expect.stringMatching(/is stuck.*retry --committed/),
    });
    expect(await w.run(w.client(Child('1')).status())).toBe('failed');
  });

  it("keeps a child's outcome unless it is dropped by force", { tags: 'slow' }, async () => {
    const Worker = worker();
    const Parent = parentOf(({ call }) => call('work', Worker('1')).run('result'));
    await using w = await world([Worker], [Parent]);
    await w.run(w.client(Parent('1')).start());
    await w.cluster.advance(1_000);
    w.cluster.crash('b@b.sim');
    await w.cluster.advance(60_000);
    const applied = async (command: string) => {
      // A command finds a message only between its attempts.
      for (let at = 0; at < 300; at++) {
        if ((await w.run(w.tasks.command('worker', '1', 'outbox:parent/1', command))).isApplied) return true;
        await w.cluster.advance(500);
      }
      return false;
    };
    expect([await applied('cancel'), await applied('end')]).toEqual([false, true]);
  });

  it('is refused with the option merge, as are queues and children', async () => {
    const Merged = entity('merged', { state: {}, merge: (one: Any) => one }, (self, key) => {
      const body = ({ call }: Any) => key === 'parent' && call('work', Merged('child')).run();
      const work = self.task('work', body, { overlap: key === 'queue' ? 'queue' : 'skip' });
      return { run: () => work.run() };
    }) as Any;
    const Parent = parentOf(({ call }) => call('work', Merged('child'), { retries: 0 }).run());
    await using w = await world([Merged, Parent]);
    for (const address of [Merged('queue'), Merged('parent'), Parent('1')])
      expect(String(await w.run(w.client(address).run()))).toContain('has the option merge');
  });

  it('is stuck if it would queue behind its own ancestor', async () => {
    const Parent: Any = parentOf(
      ({ call }, self) => call('next', Parent(self.key === 'a' ? 'b' : 'a')).run(),
      { overlap: 'queue' },
    );
    await using w = await world([Parent]);
    await w.run(w.client(Parent('a')).start());
    await w.cluster.advance(1_000);
    expect(await w.run(w.client(Parent('b')).peek())).toEqual([
      'stuck',
      expect.stringMatching(/would wait for a run/),
    ]);
  });
});

describe('the outbox', () => {
  const bankOf = (got: unknown[]) =>
    entity('bank', { state: {} }, (_, key) => ({
      add(value: unknown) {
        if (value === 'bad') throw new ReplyError('closed');
        got.push([key, value]);
      },
    }));
  const shopOf = (Bank: Any) =>
    entity('shop', { state: {} }, (self) => ({
      send(sends: [string, unknown][], end?: string) {
        for (const [key, value] of sends) (self.outbox(Bank(key)) as Any).add(value);
        if (end === 'throw') throw new ReplyError('no');
        if (end === 'remove') void self.remove();
      },
    }));

  it('delivers in order, also after the removal of its key, and a refusal holds back only its receiver', async () => {
    const got: unknown[] = [];
    const Bank = bankOf(got);
    const Shop = shopOf(Bank);
    await using w = await world([Shop], [Bank]);
    const many = Array.from({ length: 20 }, (_, at) => ['b', at]);
    await w.run(w.client(Shop('1')).send([['b', 'undone']], 'throw'));
    await w.run(w.client(Shop('1')).send([['a', 'bad'], ['a', 'later'], ...many], 'remove'));
    await w.cluster.advance(HOUR);
    expect(got).toEqual(many);
    expect(await w.storage.keys('shop')).toEqual([]);
    expect(w.log).toEqual([
      expect.stringMatching(/the send of add from shop\/1 to bank\/a is stuck.*closed/),
    ]);
  });

  it('serves a receiver while it retries more than a thousand others', { tags: 'slow' }, async () => {
    const got: unknown[] = [];
    const Bank = bankOf(got);
    const Nobody = entity('nobody', { state: {} }, () => ({}));
    const Shop = shopOf((key: string) => (key === 'a' ? Bank : Nobody)(key));
    await using w = await world([Shop, Bank]);
    await w.run(w.client(Shop('1')).send(Array.from({ length: 1_100 }, (_, at) => [`${at}`, at])));
    await w.cluster.advance(25_000);
    await w.run(w.client(Shop('1')).send([['a', 1]]));
    await w.cluster.advance(1_000);
    expect(got).toEqual([['a', 1]]);
  });

  it('leaves nothing of a removed key when all is delivered', async () => {
    const got: unknown[] = [];
    const Bank = bankOf(got);
    const Shop = shopOf(Bank);
    await using w = await world([Shop], [Bank]);
    w.cluster.crash('b@b.sim');
    await w.run(w.client(Shop('1')).send([['a', 1]], 'remove'));
    await w.cluster.advance(100_000);
    await w.cluster.restart('b@b.sim');
    await w.cluster.advance(HOUR);
    expect([got, (await w.storage.open('shop/1')).state]).toEqual([[['a', 1]], undefined]);
  });
});

it('a step chooses its next delay, and its exhaustion reaches the body', async () => {
  const times: number[] = [];
  const Parent = parentOf(
    ({ step }) =>
      step('try', () => {
        times.push(Date.now());
        throw new RetryAfterError('later', HOUR);
      }).catch((error: Any) => [error instanceof StepFailedError, error.step, error.attempts]),
    { retries: 1, onExhausted: 'throw' },
  );
  await using w = await world([Parent]);
  expect(await w.run(w.client(Parent('1')).run())).toEqual([true, 'try', 2]);
  expect(Math.round((times[1]! - times[0]!) / 60_000)).toBe(60);
});

it('an entity has none of the methods of all objects', async () => {
  const Worker = worker();
  await using w = await world([Worker]);
  for (const method of ['toString', 'valueOf', 'constructor'])
    expect(await w.run(w.web.call(Worker('1') as Any, method))).toMatchObject({ name: 'ExitError' });
});

it('a replacement behind a compensation that is stuck is logged', async () => {
  const Parent = parentOf(
    ({ sleep, step }) =>
      sleep('work', HOUR).catch(() => step('undo', () => Promise.reject(new Error('down')))),
    { overlap: 'replace', retries: 0 },
  );
  await using w = await world([Parent]);
  for (let at = 0; at < 3; at++) {
    await w.run(w.client(Parent('1')).start());
    await w.cluster.advance(1_000);
  }
  expect(w.log.at(-1)).toMatch(/has to wait.*stuck.*\[TASK_START_BLOCKED\]/);
});

describe('ordinary mistakes', () => {
  const refuse = () => Promise.reject(new ReplyError('no funds'));
  const Bank = entity('bank', { state: {} }, () => ({
    refuse,
    slow: () => sleep(1_000),
    quick: () => 'called',
  }));
  async function outcomeOf(body: Any, options?: Any) {
    const Parent = parentOf(body, options);
    await using w = await world([Parent, Bank]);
    const outcome = await w.run(w.client(Parent('1')).run());
    return [outcome?.message ?? outcome, ...w.log];
  }

  it('a refusal that nobody awaits makes the run stuck', async () => {
    const forgets = (begin: Any) => async (context: Any) => {
      begin(context);
      await context.sleep('rest', 1_000);
      return 'paid';
    };
    expect((await outcomeOf(forgets(({ call }: Any) => call('pay', Bank('1')).refuse())))[0]).toMatch(
      naming('stuck', '"pay"', 'never awaited', 'no funds'),
    );
    const late = async ({ call, sleep: rest }: Any) => {
      const paid = call('pay', Bank('1')).refuse();
      await rest('rest', 1_000);
      return paid.catch(() => 'declined');
    };
    expect(await outcomeOf(late)).toEqual(['declined']);
  });

  it('a body that has caught one refusal may leave the next, and cancel() ends one that has not', async () => {
    const both = async ({ call }: Any) => {
      const [one, other] = ['1', '2'].map((key) => call('pay', Bank(key)).refuse());
      return one.then(() => other).catch(() => 'declined');
    };
    expect((await outcomeOf(both))[0]).toBe('declined');
    const Parent = parentOf(({ step, call }) => void [step('note', refuse), call('pay', Bank('1')).refuse()]);
    await using w = await world([Parent, Bank]);
    const statuses: string[] = [];
    for (const method of ['start', 'cancel']) {
      await w.run(w.client(Parent('1'))[method]());
      await w.cluster.advance(1_000);
      statuses.push((await w.run(w.client(Parent('1')).peek()))[0]);
    }
    expect(statuses).toEqual(['stuck', 'failed']);
  });

  it('the refusals of a Promise.any fail the run', async () => {
    const body = ({ call }: Any) => Promise.any(['1', '2'].map((key) => call('pay', Bank(key)).refuse()));
    expect((await outcomeOf(body))[0]).toBe('no funds');
  });

  it('a step that ignores its cancellation is logged', async () => {
    const Parent = parentOf(({ step }) => step('deaf', () => sleep(HOUR)), { overlap: 'replace' });
    await using w = await world([Parent]);
    await w.run(w.client(Parent('1')).start());
    await w.cluster.advance(1_000);
    await w.run(w.client(Parent('1')).start());
    await w.cluster.advance(100_000);
    expect(w.log).toEqual([expect.stringMatching(/"deaf".*cancellation.*\[STEP_IGNORES_CANCELLATION\]/)]);
  });

  it('an idempotency key does not remember that the task was busy', async () => {
    const Worker = worker();
    await using w = await world([Worker]);
    const keyed = w.client(Worker('1'), { idempotencyKey: 'k' });
    await w.run(w.client(Worker('1')).start('first'));
    expect(await w.run(keyed.run('second'))).toMatchObject({ code: 'TaskBusy' });
    await w.cluster.advance(100_000);
    expect(await w.run(keyed.run('second'))).toBe('second');
  });

  it.each([true, false])('a deploy replaces an ended step by a call, or the reverse: %s', async (wasStep) => {
    let isStep = wasStep;
    const Parent = parentOf(async ({ step, call, sleep: rest }) => {
      const result = await (isStep ? step('pay', () => 'stepped') : call('pay', Bank('1')).quick());
      return rest('rest', HOUR).then(() => result);
    });
    await using w = await world([Parent, Bank]);
    const result = w.client(Parent('1')).run();
    await w.cluster.advance(1_000);
    isStep = !isStep;
    await w.cluster.restart('a@a.sim');
    expect(await w.run(result)).toBe(wasStep ? 'stepped' : 'called');
  });
});

it("the tools show why a task is stuck, also if that text contains its step's last error", async () => {
  let isNew = false;
  const fail = () => Promise.reject(new Error('pay'));
  const Parent = parentOf(({ step, sleep }) => (isNew ? sleep('pay', 1) : step('pay', fail)), { retries: 0 });
  await using w = await world([Parent]);
  const shown = async () => {
    await w.cluster.advance(30_000);
    const { tasks } = runtimeOf(w.cluster.node('a@a.sim')).entities;
    return (await w.run(tasks.timelines('parent', '1', 1)))[0];
  };
  await w.run(w.client(Parent('1')).start());
  expect(await shown()).toMatchObject({ status: 'stuck', step: 'pay', error: 'pay' });
  isNew = true;
  await w.cluster.stop('a@a.sim');
  await w.cluster.restart('a@a.sim');
  expect(await shown()).toMatchObject({
    status: 'stuck',
    step: 'pay',
    error: expect.stringMatching(/sleep/),
  });
});
