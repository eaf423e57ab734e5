/**
 * The rules of runs, calls and the outbox that `compose.ts` cannot reach, because they need days, a stuck
 * task, an operator or one exact order of events. They are functions, so that `mutants/` can run them too.
 */
import assert from 'node:assert/strict';
import { entity, hosts, memory, ReplyError, RetryAfterError, TaskCancelledError } from '../../src/index.ts';
import { converged } from '../../src/testing/index.ts';
import type { Any } from '../durable/entity/state/lab.ts';
import { type Property, simulate, TICK_MS } from './common.ts';

const [A, B, C] = ['a@a.sim', 'b@b.sim', 'c@c.sim'];
const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** `a`, `b` and `c` host the entities of their list. `c` makes the calls, which give errors as results. */
async function world(seed: number, lists: Any[][], options: Any = {}) {
  const cluster = simulate(seed, { record: false });
  const [inner, log] = [memory(), [] as string[]];
  const hooks = { saves: (_value: Any): void => {}, saved: (_key: string): void => {} };
  const storage: Any = {
    ...inner,
    async save(key: string, ...rest: [Any, Any, Any]) {
      hooks.saves(rest[0]);
      await inner.save(key, ...rest);
      hooks.saved(key);
    },
  };
  const write = (line: unknown) => void log.push(String(line));
  for (const [at, name] of [A, B, C].entries())
    await cluster.start(name, {
      entities: lists[at] ?? [],
      storage,
      discovery: hosts([A, B, C]),
      netTickTime: TICK_MS,
      log: { debug: () => {}, info: () => {}, warn: write, error: write },
      ...options,
    });
  await cluster.until(converged, { withinMs: MINUTE });
  await cluster.advance(3_000);
  const client = (address: Any, options?: Any, name = C): Any => cluster.node(name).client(address, options);
  const run = (call: Promise<Any>): Promise<Any> =>
    cluster.run(
      call.catch((error) => error),
      { withinMs: 5 * DAY },
    );
  return {
    cluster,
    hooks,
    client,
    run,
    logs: (pattern: RegExp) => assert.match(log.join('\n'), pattern),
    command: (...args: string[]) => run(cluster.node(A).rpc(A, 'beamish', 'commandTask', args)),
    /** Its node crashes when the next write of this key has landed. */
    crashAfterWrite(name: string, key: string) {
      hooks.saved = (saved) => {
        if (saved !== key) return;
        hooks.saved = () => {};
        cluster.crash(name, { silently: false });
      };
    },
    /** Splits `a` from `b`. `c` is with `b` for the action, and then with `a`, whose process is stale. */
    async changeSides(address: Any, act: () => unknown) {
      cluster.partition(A, [B, C]);
      await cluster.advance(MINUTE);
      assert.equal(await run(client(address, {}, A).status()), 'idle');
      await act();
      await cluster.advance(1_000);
      cluster.heal();
      cluster.partition(B, [A, C]);
      await cluster.advance(3 * MINUTE);
      cluster.heal();
      await cluster.advance(3 * MINUTE);
    },
    [Symbol.dispose]: () => cluster.dispose(),
  };
}

/** An entity with one task. */
const withTask = (
  name: string,
  body: (context: Any, ...args: Any[]) => unknown,
  options = {},
  idleTimeout = 30_000,
): Any =>
  entity(name, { state: { calls: 0 }, idleTimeout }, (self) => {
    const task = self.task('task', body, options);
    return {
      run(...args: Any[]) {
        self.state.calls += 1;
        return task.run(...args);
      },
      refuse: () => Promise.reject(new ReplyError('refused')),
      forget: () => void task.run(),
      start: (...args: Any[]) => task.start(...args),
      startMany(count: number) {
        for (let left = count; left > 0; left -= 1) task.start(DAY);
      },
      cancel: () => task.cancel(),
      remove: () => self.remove(),
      calls: () => self.state.calls,
      status: () => task.status,
      runs: () => task.runs(),
    };
  });

const sleeper = (options?: Any): Any =>
  withTask('sleeper', ({ sleep }, ms) => sleep('rest', ms).then(() => ms), options);

const bank = (check: (amount: number) => void = () => {}): Any =>
  entity('bank', { state: { amounts: [] as number[] } }, (self) => ({
    add(amount: number) {
      check(amount);
      self.state.amounts.push(amount);
    },
    amounts: () => self.state.amounts,
  }));

const shop = (Bank: Any): Any =>
  entity('shop', { state: {} }, (self) => ({
    send(...amounts: number[]) {
      for (const amount of amounts) (self.outbox(Bank('1')) as Any).add(amount);
    },
  }));

export const RUN_RULES = {
  async 'a method that does not return its run fails, and starts nothing'(seed) {
    const Sleeper = sleeper();
    using w = await world(seed, [[Sleeper]]);
    assert.match(`${await w.run(w.client(Sleeper('1')).forget())}`, /has not returned it/);
    assert.equal(await w.run(w.client(Sleeper('1')).status()), 'idle');
  },

  async 'overlap skips, queues or replaces the runs that start during another one'(seed) {
    const cancelled = 'TaskCancelledError';
    const wanted = {
      skip: [3_000, 'TaskBusy', 'TaskBusy'],
      queue: [3_000, 2_000, 1_000],
      replace: [cancelled, cancelled, 1_000],
    };
    for (const [overlap, outcomes] of Object.entries(wanted)) {
      // Its step ignores a cancellation, so the later runs find it still open.
      const body = ({ step, sleep }: Any, ms: number) =>
        step('work', () => new Promise((resolve) => setTimeout(resolve, ms))).then(() =>
          sleep('rest', 1).then(() => ms),
        );
      const Worker = withTask('worker', body, { overlap });
      using w = await world(seed, [[Worker]]);
      const ended: unknown[] = [];
      for (const ms of [3_000, 2_000, 1_000]) {
        const note = (outcome: Any) => ended.push([ms, outcome.code ?? outcome]);
        w.client(Worker('1')).run(ms).then(note, note);
        await w.cluster.advance(100);
      }
      await w.cluster.advance(10_000);
      const order = { skip: [1, 2, 0], replace: [1, 0, 2] }[overlap] ?? [0, 1, 2];
      assert.deepEqual(
        ended,
        order.map((at) => [3_000 - 1_000 * at, outcomes[at]]),
      );
    }
  },

  async 'a stuck run fails its caller, and a skip behind it is logged'(seed) {
    const Broken = withTask('broken', ({ sleep }) => sleep('rest', 1_000).then(() => assert.fail('a bug')));
    using w = await world(seed, [[Broken]]);
    assert.match(`${await w.run(w.client(Broken('1')).run())}`, /ExitError.*is stuck.*a bug/);
    assert.equal(await w.run(w.client(Broken('1')).start()), false);
    w.logs(/is skipped, because its last run is stuck/);
  },

  async 'an idempotency key holds its run for days, and its result for a day after the end'(seed) {
    const Sleeper = sleeper();
    using w = await world(seed, [[Sleeper]]);
    const call = (timeout?: number) =>
      w.run(w.client(Sleeper('1'), { idempotencyKey: 'k', ...(timeout && { timeout }) }).run(2 * DAY));
    assert.match(`${await call(1_000)}`, /its run has begun, and goes on/);
    await w.cluster.advance(2 * DAY + 23 * HOUR);
    assert.deepEqual([await call(), await w.run(w.client(Sleeper('1')).calls())], [2 * DAY, 1]);
  },

  async 'a caller without a key gets a result that has come while it was away'(seed) {
    const Sleeper = sleeper();
    using w = await world(seed, [[Sleeper]]);
    const answer = w.client(Sleeper('1')).run(MINUTE);
    await w.cluster.advance(1_000);
    w.cluster.pause(C);
    await w.cluster.advance(5 * MINUTE);
    w.cluster.resume(C);
    assert.equal(await w.run(answer), MINUTE);
  },

  async 'the history has the last runs, and a failed run is logged'(seed) {
    const Picky = withTask('picky', (_, text) => Promise.reject(new ReplyError(text)), { keep: 2 });
    using w = await world(seed, [[Picky]]);
    for (const text of ['one', 'two', 'three']) await w.run(w.client(Picky('1')).run(text));
    const runs = await w.run(w.client(Picky('1')).runs());
    assert.deepEqual(runs.map(({ error }: Any) => error).sort(), ['three', 'two']);
    w.logs(/the task "task" of picky\/1 has failed: one/);
  },

  async 'a step chooses its next delay, and its exhaustion fails the run'(seed) {
    const later = () => Promise.reject(new RetryAfterError('later', HOUR));
    const Hasty = withTask('hasty', ({ step }) => step('try', later), { retries: 1, onExhausted: 'throw' });
    using w = await world(seed, [[Hasty]]);
    const { nowMs } = w.cluster;
    assert.equal((await w.run(w.client(Hasty('1')).run())).code, 'StepFailedError');
    assert.equal(Math.round((w.cluster.nowMs - nowMs) / MINUTE), 60);
  },

  async 'a send outlasts a crash of its sender and an outage of its receiver'(seed) {
    const Bank = bank();
    const Shop = shop(Bank);
    using w = await world(seed, [[Shop], [Bank]]);
    w.cluster.crash(B, { silently: false });
    w.crashAfterWrite(A, 'shop/1');
    await w.run(w.client(Shop('1')).send(1, 2));
    for (const name of [A, B]) {
      await w.cluster.restart(name);
      await w.cluster.advance(MINUTE);
    }
    assert.deepEqual(await w.run(w.client(Bank('1')).amounts()), [1, 2]);
  },

  async 'a call whose answer is lost in an outage commits once'(seed) {
    const Bank = bank();
    const Payer = withTask('payer', ({ call }) => call('pay', Bank('1')).add(1));
    using w = await world(seed, [[Payer], [Bank]]);
    w.crashAfterWrite(B, 'bank/1');
    const answer = w.client(Payer('1')).run();
    await w.cluster.advance(MINUTE);
    await w.cluster.restart(B);
    assert.deepEqual([await w.run(answer), await w.run(w.client(Bank('1')).amounts())], [undefined, [1]]);
  },

  async 'the outcome of a child outlasts an outage of its parent'(seed) {
    const Sleeper = sleeper();
    const Parent = withTask('parent', ({ call }) => call('child', Sleeper('1')).run(5_000));
    using w = await world(seed, [[Parent], [Sleeper]]);
    await w.run(w.client(Parent('1')).start());
    await w.cluster.advance(1_000);
    w.cluster.crash(A, { silently: false });
    await w.cluster.advance(MINUTE);
    await w.cluster.restart(A);
    await w.cluster.advance(MINUTE);
    assert.equal(await w.run(w.client(Parent('1')).status()), 'done');
  },

  async 'a stuck send holds back neither other receivers nor the outcome of a child'(seed) {
    const Bank = bank();
    const Child = entity('child', { state: {} }, (self) => {
      const task = self.task('task', async ({ sleep, update }) => {
        update('refused', () => (self.outbox(Parent('1')) as Any).refuse());
        await sleep('rest', 1_000);
        update('accepted', () => (self.outbox(Bank('1')) as Any).add(1));
        return 'outcome';
      });
      return { run: () => task.run() };
    });
    const Parent: Any = withTask('parent', ({ call }) => call('child', Child('1')).run());
    using w = await world(seed, [[Parent, Child, Bank]]);
    await w.run(w.client(Parent('1')).start());
    await w.cluster.advance(5_000);
    w.logs(/the send of refuse from child\/1 to parent\/1 is stuck/);
    assert.equal(await w.run(w.client(Parent('1')).status()), 'done');
    assert.deepEqual(await w.run(w.client(Bank('1')).amounts()), [1]);
  },

  async 'a parent cancels its own child, and no other run of that task'(seed) {
    const Sleeper = sleeper({ overlap: 'queue' });
    const Parent = withTask('parent', ({ call }) => call('child', Sleeper('1')).run(5_000));
    using w = await world(seed, [[Parent], [Sleeper]]);
    const answers: Promise<unknown>[] = [];
    for (const key of ['first', 'second']) {
      answers.push(
        w
          .client(Parent(key))
          .run()
          .catch(({ code }: Any) => code),
      );
      await w.cluster.advance(500);
    }
    await w.run(w.client(Parent('second')).cancel());
    assert.deepEqual(await w.run(Promise.all(answers)), [5_000, 'TaskCancelledError']);
  },

  async 'a removal cancels the children and the queued runs of its key'(seed) {
    const Sleeper = sleeper();
    const Parent = withTask('parent', ({ call }) => call('child', Sleeper('1')).run(DAY), {
      overlap: 'queue',
    });
    using w = await world(seed, [[Parent], [Sleeper]]);
    const answers = [1, 2].map(() =>
      w
        .client(Parent('1'))
        .run()
        .catch(({ code }: Any) => code),
    );
    await w.cluster.advance(1_000);
    await w.run(w.client(Parent('1')).remove());
    assert.deepEqual(await w.cluster.run(Promise.all(answers)), ['TaskCancelledError', 'TaskCancelledError']);
    await w.cluster.advance(5_000);
    assert.equal(await w.run(w.client(Sleeper('1')).status()), 'failed');
  },

  async 'a call that arrives after its cancellation does not run'(seed) {
    const Bank = bank();
    const Payer = withTask('payer', ({ call }) => call('pay', Bank('1')).add(1));
    using w = await world(seed, [[Bank], [Payer], [Payer]], { netTickTime: 2 * MINUTE });
    const { node } = await w.run(w.cluster.node(C).locate(Payer('1')));
    const other = node === B ? C : B;
    const payer = w.client(Payer('1'), {}, other);
    await w.run(w.client(Bank('1'), {}, node).amounts());
    w.cluster.hold(node, A);
    await w.run(payer.start());
    await w.cluster.advance(100);
    await w.run(payer.cancel());
    w.cluster.crash(node, { silently: false });
    await w.cluster.advance(25_000);
    assert.equal(await w.run(payer.status()), 'failed');
    w.cluster.release();
    await w.cluster.advance(1_000);
    assert.deepEqual(await w.run(w.client(Bank('1'), {}, other).amounts()), []);
  },

  async 'a refused send waits for an operator, whose retry has a new idempotency key'(seed) {
    let isClosed = true;
    const Bank = bank((amount) => {
      if (amount === 1 && isClosed) throw new ReplyError('closed');
    });
    const Shop = shop(Bank);
    using w = await world(seed, [[Shop], [Bank]]);
    await w.run(w.client(Shop('1')).send(1, 2));
    await w.cluster.advance(1_000);
    w.logs(/the send of add from shop\/1 to bank\/1 is stuck/);
    isClosed = false;
    await w.command('shop', '1', 'outbox:bank/1', 'retry');
    await w.cluster.advance(1_000);
    assert.deepEqual(await w.run(w.client(Bank('1')).amounts()), [1, 2]);
  },

  async 'a send without retries is stuck, until an operator drops it'(seed) {
    const Bank = bank((amount) => assert.notEqual(amount, 1));
    const Shop = shop(Bank);
    using w = await world(seed, [[Shop], [Bank]]);
    await w.run(w.client(Shop('1')).send(1, 2));
    await w.cluster.advance(10 * MINUTE);
    w.logs(/the send of add from shop\/1 to bank\/1 is stuck/);
    await w.command('shop', '1', 'outbox:bank/1', 'cancel');
    await w.cluster.advance(1_000);
    assert.deepEqual(await w.run(w.client(Bank('1')).amounts()), [2]);
  },

  async 'a send and a call commit once, however long their sender is away'(seed) {
    const Bank = bank();
    const [Shop, Payer] = [shop(Bank), withTask('payer', ({ call }) => call('pay', Bank('1')).add(2))];
    using w = await world(seed, [[Shop, Payer], [Bank]]);
    for (const begin of [() => w.client(Shop('1')).send(1), () => w.client(Payer('1')).start()]) {
      w.crashAfterWrite(A, 'bank/1');
      await w.run(begin());
      await w.cluster.advance(1_000);
      await w.cluster.advance(2 * DAY);
      await w.cluster.restart(A);
      await w.cluster.advance(MINUTE);
    }
    assert.deepEqual(await w.run(w.client(Bank('1')).amounts()), [1, 2]);
    for (const sender of [Shop, Payer]) assert.deepEqual(await w.run(w.cluster.node(A).tasks(sender)), []);
  },

  async 'a refusal by middleware is retried, and does not reach the body'(seed) {
    const Bank = bank();
    const Payer = withTask('payer', ({ call }) => call('pay', Bank('1')).add(1));
    let refusals = 2;
    const aroundCall = ({ method }: Any, next: Any) => {
      if (method === 'add' && refusals-- > 0) throw new ReplyError('not now');
      return next();
    };
    using w = await world(seed, [[Payer], [Bank]], { aroundCall });
    assert.equal(await w.run(w.client(Payer('1')).run()), undefined);
    assert.deepEqual(await w.run(w.client(Bank('1')).amounts()), [1]);
  },

  async 'a parent waits for days without a process'(seed) {
    const Sleeper = sleeper();
    const Parent = withTask('parent', ({ call }) => call('child', Sleeper('1')).run(3 * DAY));
    using w = await world(seed, [[Parent], [Sleeper]]);
    await w.run(w.client(Parent('1')).start());
    await w.cluster.advance(5 * MINUTE);
    assert.equal((await w.run(w.cluster.node(C).locate(Parent('1')))).isRunning, false);
    await w.cluster.advance(3 * DAY);
    assert.equal(await w.run(w.client(Parent('1')).status()), 'done');
  },

  async 'a call that would queue behind its grandparent is stuck'(seed) {
    const body = ({ call }: Any, at: number) => call('next', Ring(`${(at + 1) % 3}`)).run(at + 1);
    const Ring: Any = withTask('ring', body, { overlap: 'queue' });
    using w = await world(seed, [[Ring]]);
    await w.run(w.client(Ring('0')).start(0));
    await w.cluster.advance(1_000);
    assert.equal(await w.run(w.client(Ring('2')).status()), 'stuck');
  },

  async 'a call that is given up cancels its child at once'(seed) {
    const Sleeper = sleeper();
    const Parent = withTask('parent', async ({ call, sleep }) => {
      const options = { retries: 0, timeout: 500, onExhausted: 'throw' };
      await call('child', Sleeper('1'), options)
        .run(DAY)
        .catch(() => sleep('rest', DAY));
    });
    using w = await world(seed, [[Parent], [Sleeper]]);
    w.crashAfterWrite(B, 'sleeper/1');
    await w.run(w.client(Parent('1')).start());
    await w.cluster.advance(2_000);
    await w.cluster.restart(B);
    await w.cluster.advance(MINUTE);
    assert.equal(await w.run(w.client(Sleeper('1')).status()), 'failed');
  },

  async 'a queue and an outbox take 10,000 entries, and no more'(seed) {
    const [Sleeper, Bank] = [sleeper({ overlap: 'queue' }), bank()];
    const Shop = shop(Bank);
    using w = await world(seed, [[Sleeper, Shop]]);
    assert.match(`${await w.run(w.client(Sleeper('1')).startMany(10_002))}`, /has 10000 queued runs/);
    assert.match(`${await w.run(w.client(Shop('1')).send(...Array(10_001).fill(1)))}`, /has 10000 sends/);
  },

  async 'a cancellation that reaches a receiver twice is still a TaskCancelledError in the parent'(seed) {
    const Sleeper = sleeper();
    const caught: unknown[] = [];
    const Parent = withTask('parent', ({ call }) =>
      call('child', Sleeper('1'))
        .run(DAY)
        .catch((error: unknown) => void caught.push(error instanceof TaskCancelledError)),
    );
    using w = await world(seed, [[Parent], [Sleeper]]);
    w.cluster.crash(B, { silently: false });
    await w.run(w.client(Parent('1')).start());
    await w.run(w.client(Parent('1')).cancel());
    await w.cluster.advance(1_000);
    // The first answer waits in its backoff, so the second one overtakes it.
    w.crashAfterWrite(A, 'sleeper/1');
    await w.cluster.restart(B);
    await w.cluster.advance(10 * MINUTE);
    await w.cluster.restart(A);
    await w.cluster.advance(5 * MINUTE);
    assert.deepEqual(caught, [true]);
  },

  async 'without an arbiter, a stale process does not swallow the outcome of a child'(seed) {
    const Sleeper = sleeper();
    const Parent = withTask('parent', ({ call }) => call('child', Sleeper('1')).run(3_000), {}, HOUR);
    using w = await world(seed, [[Parent], [Parent], [Sleeper]]);
    await w.changeSides(Parent('1'), () => w.run(w.client(Parent('1')).start()));
    assert.equal(await w.run(w.client(Parent('1')).status()), 'done');
  },

  async 'without an arbiter, a stale process does not tell a caller that its run is forgotten'(seed) {
    const Sleeper = withTask('sleeper', ({ sleep }) => sleep('rest', 2 * MINUTE).then(() => 1), {}, HOUR);
    using w = await world(seed, [[Sleeper], [Sleeper]]);
    let answer!: Promise<unknown>;
    await w.changeSides(Sleeper('1'), () => {
      answer = w.client(Sleeper('1')).run().catch(String);
    });
    assert.equal(await w.run(answer), 1);
  },

  async 'a run gives its result although the writes of its end fail, also if it removes its key'(seed) {
    const Worker = entity('worker', { state: {} }, (self, key) => {
      const task = self.task('task', async ({ sleep, update }) => {
        await sleep('rest', 1_000);
        if (key === 'removed') update('remove', () => void self.remove());
        return 'the result';
      });
      return { run: () => task.run() };
    });
    using w = await world(seed, [[Worker]]);
    for (const [key, count] of Object.entries({ removed: 2, kept: 3 })) {
      let failures = count;
      w.hooks.saves = (value) => {
        if (JSON.stringify(value).includes('the result') && failures-- > 0)
          throw new Error('the disk has failed');
      };
      assert.equal(await w.run(w.client(Worker(key)).run()), 'the result');
    }
  },

  async 'a send from onStop of a removed key is an error'(seed) {
    const Bank = bank();
    const Shop = entity('shop', { state: {} }, (self) => {
      self.onStop(() => void (self.outbox(Bank('1')) as Any).add(1));
      return { remove: () => self.remove() };
    });
    using w = await world(seed, [[Shop], [Bank]]);
    await w.run(w.client(Shop('1')).remove());
    await w.cluster.advance(MINUTE);
    w.logs(/shop\/1 was removed, so its outbox cannot store add to bank\/1/);
  },
} satisfies Readonly<Record<string, Property>>;
