/** What users of other workflow engines have reported about children, results, cancellation, queues and outboxes. */
import { describe, expect, it } from 'vitest';
import { StateCodec } from '../../../../src/durable/storage/formats/state-codec.ts';
import { entity, hosts, memory, ReplyError, TaskCancelledError } from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { naming } from '../../../support/messages.ts';
import { type Any, MINUTE, SECOND, warnings } from './world.ts';

const [A, B, WEB] = ['a@a.sim', 'b@b.sim', 'web@web.sim'];
const HOUR = 60 * MINUTE;

/** `a` and `b` host their entities, and `web` makes the calls. */
async function world(onA: Any[], onB: Any[] = [], options: Any = {}) {
  const cluster = new SimCluster({ record: false });
  const { log, lines } = warnings();
  const shared = { storage: memory(), discovery: hosts([A, B, WEB]), log, ...options };
  const hostOf = (entities: Any[]) => ({ ...shared, entities });
  await cluster.start(A, hostOf(onA));
  await cluster.start(B, hostOf(onB));
  await cluster.start(WEB, hostOf([]));
  await cluster.advance(3 * SECOND);
  const client = (address: Any, more?: Any): Any => cluster.node(WEB).client(address, more);
  /** Returns the result or the error. */
  const run = (call: Promise<Any>) =>
    cluster.run(
      call.catch((error) => error),
      { withinMs: 5 * MINUTE },
    );
  return {
    cluster,
    lines,
    hostOf,
    client,
    run,
    call: (address: Any, method: string, ...args: unknown[]) => run(client(address)[method](...args)),
    command: ({ entity: name, key }: Any, command: Any, task = 'main') =>
      run(runtimeOf(cluster.node(A)).entities.tasks.command(name, key, task, command)),
    [Symbol.asyncDispose]: () => cluster.dispose(),
  };
}

const flow = (
  name: string,
  body: (context: Any, ...args: Any[]) => unknown,
  options: Any = {},
  more = {},
): Any =>
  entity(name, { state: {}, ...more }, (self, key) => {
    const task = self.task(
      'main',
      (context, ...args: Any[]) => body({ ...context, self, key }, ...args),
      options,
    );
    return {
      run: (...args: Any[]) => task.run(...args),
      start: (...args: Any[]) => task.start(...args),
      cancel: () => task.cancel(),
      status: () => task.status,
      error: () => task.error,
    };
  });

/** Its runs sleep for a minute, and then note their value. */
const sleeper = (ran: unknown[], options?: Any) =>
  flow(
    'child',
    async ({ sleep, step }, value) => {
      await sleep('rest', MINUTE);
      await step('note', () => void ran.push(value));
      return value;
    },
    options,
  );

const CANCELLED = { code: 'TaskCancelledError' };

describe('cancellation', () => {
  // https://github.com/temporalio/sdk-go/issues/213, https://github.com/temporalio/sdk-rust/issues/331
  it.each(['at once', 'while its host is cut off', 'while it has no host'])(
    'a parent that is cancelled before its child has started ends, and the child does no work: %s',
    async (when) => {
      const ran: unknown[] = [];
      const Child = sleeper(ran);
      const Parent = flow('parent', ({ call }) => call('work', Child('1')).run('late'));
      await using w = await world([Parent], [Child]);
      if (when.endsWith('cut off')) w.cluster.partition([A, WEB], [B]);
      if (when.endsWith('no host')) await w.cluster.stop(B);
      const result = w
        .client(Parent('1'))
        .run()
        .catch((error: Any) => error);
      if (when !== 'at once') await w.cluster.advance(2 * SECOND);
      await w.call(Parent('1'), 'cancel');
      await w.cluster.advance(3 * SECOND);
      if (when.endsWith('cut off')) w.cluster.heal();
      if (when.endsWith('no host')) await w.cluster.start(B, w.hostOf([Child]));
      expect(await w.run(result)).toMatchObject(CANCELLED);
      await w.cluster.advance(5 * MINUTE);
      expect([ran, await w.call(Child('1'), 'run', 'next')]).toEqual([['next'], 'next']);
    },
  );

  it('a parent whose call has no host can be cancelled, or logs why it still waits', async () => {
    const Parent = flow('parent', ({ call }) => call('work', sleeper([])('1')).run());
    await using w = await world([Parent]);
    const cancelAfter = async (key: string, ms: number) => {
      await w.call(Parent(key), 'start');
      await w.cluster.advance(ms);
      await w.call(Parent(key), 'cancel');
      await w.cluster.advance(20 * MINUTE);
      return w.call(Parent(key), 'status');
    };
    expect(await cancelAfter('stuck', 12 * MINUTE)).toBe('failed');
    // An attempt is under way, so a child may exist.
    expect(await cancelAfter('early', SECOND)).toBe('waiting');
    expect(w.lines.at(-1)).toMatch(/parent\/early has not reached child\/1/);
    await w.command(Parent('early'), 'end');
    expect(await w.call(Parent('early'), 'status')).toBe('failed');
  });

  // https://github.com/tinyhumansai/opencompany/issues/675, https://github.com/dbos-inc/dbos-transact-golang/issues/329
  it('it reaches all descendants, which clean up from the leaves to the root', async () => {
    const cleaned: string[] = [];
    const Tree: Any = flow('tree', async ({ call, sleep, step, key }) => {
      try {
        await (key.length < 3
          ? Promise.all(['l', 'r'].map((to) => call(to, Tree(key + to)).run()))
          : sleep('rest', HOUR));
      } finally {
        await step('clean', () => void cleaned.push(key));
      }
    });
    await using w = await world([Tree], [Tree]);
    const result = w
      .client(Tree('t'))
      .run()
      .catch((error: Any) => error);
    await w.cluster.advance(10 * SECOND);
    await w.call(Tree('t'), 'cancel');
    expect(await w.run(result)).toMatchObject(CANCELLED);
    expect(cleaned).toHaveLength(7);
    for (const key of cleaned.slice(0, -1))
      expect(cleaned.indexOf(key)).toBeLessThan(cleaned.indexOf(key.slice(0, -1)));
  });

  // https://github.com/dbos-inc/dbos-transact-py/pull/413
  it("a parent can tell its child's cancellation from its own, and goes on", async () => {
    const Child = sleeper([]);
    const Parent = flow('parent', async ({ call }) => {
      const error = await call('first', Child('1'))
        .run(1)
        .catch((thrown: Any) => thrown);
      return [error.code, error instanceof TaskCancelledError, await call('second', Child('1')).run(2)];
    });
    await using w = await world([Parent], [Child]);
    const result = w.client(Parent('1')).run();
    await w.cluster.advance(SECOND);
    await w.call(Child('1'), 'cancel');
    expect(await w.run(result)).toEqual([CANCELLED.code, false, 2]);
  });

  // https://github.com/dbos-inc/dbos-transact-py/issues/425
  it('a caller that leaves stops neither the run nor the wait of another caller', async () => {
    const ran: unknown[] = [];
    const Child = sleeper(ran);
    await using w = await world([Child]);
    const leaving = new AbortController();
    const calls = [{ signal: leaving.signal }, {}].map((more) =>
      w
        .client(Child('1'), { idempotencyKey: 'k', ...more })
        .run(7)
        .catch(({ name }: Any) => name),
    );
    await w.cluster.advance(SECOND);
    leaving.abort();
    expect([await w.run(Promise.all(calls)), ran]).toEqual([['AbortError', 7], [7]]);
  });
});

describe('overlapping runs', () => {
  // https://github.com/temporalio/temporal/pull/7097
  it("with 'replace', cancel() and then start() runs the newest text, whenever the old run ends", async () => {
    const Page = entity('page', { state: { indexed: [] as string[] } }, (self) => {
      const index = self.task(
        'index',
        async ({ sleep, update }, text: string) => {
          await sleep('quiet', 500);
          update('indexed', (state) => void state.indexed.push(text));
        },
        { overlap: 'replace' },
      );
      return {
        edit(text: string) {
          index.cancel();
          return index.start(text);
        },
        indexed: () => self.state.indexed,
      };
    });
    await using w = await world([Page]);
    for (const ms of [0, 250, 490, 495, 497, 498, 499, 500, 501, 510]) {
      await w.call(Page(`${ms}`), 'edit', 'first');
      await w.cluster.advance(ms);
      expect(await w.call(Page(`${ms}`), 'edit', 'second')).toBe(true);
      await w.cluster.advance(2 * SECOND);
      expect(ms < 400 ? [['second']] : [['second'], ['first', 'second']]).toContainEqual(
        await w.call(Page(`${ms}`), 'indexed'),
      );
    }
  });

  // https://github.com/cadence-workflow/cadence/pull/4898
  it("with 'replace', cancel() also ends the run that waits, so that none begins afterwards", async () => {
    const began: unknown[] = [];
    const Flow = flow(
      'flow',
      async ({ step, sleep }, value) => {
        await step('begin', () => void began.push(value));
        await sleep('work', HOUR).finally(() => sleep('clean', MINUTE));
      },
      { overlap: 'replace' },
    );
    await using w = await world([Flow]);
    const results: Promise<unknown>[] = [];
    for (const value of [1, 2]) {
      results.push(
        w
          .client(Flow('1'))
          .run(value)
          .catch((error: Any) => error),
      );
      await w.cluster.advance(SECOND);
    }
    expect(await w.call(Flow('1'), 'cancel')).toBe(true);
    expect(await w.run(Promise.all(results))).toMatchObject([CANCELLED, CANCELLED]);
    expect([began, await w.call(Flow('1'), 'status')]).toEqual([[1], 'failed']);
  });

  // https://github.com/dbos-inc/dbos-transact-py/issues/805
  it('a queue goes on without a call after a crash, a failed run, and the cancellation of a stuck one', async () => {
    const ran: unknown[] = [];
    const Flow = flow(
      'flow',
      async ({ step, sleep }, value) => {
        await sleep('rest', 10 * SECOND);
        if (value === 'refuse') throw new ReplyError('no');
        await step('note', () => (value === 'bug' ? value.x.y : void ran.push(value)));
      },
      { overlap: 'queue', retries: 0 },
      { idleTimeout: SECOND },
    );
    await using w = await world([Flow]);
    for (const value of [1, 'refuse', 2, 'bug', 3, 4, 5, 6]) await w.call(Flow('1'), 'start', value);
    w.cluster.crash(A);
    await w.cluster.restart(A);
    await w.cluster.advance(3 * MINUTE);
    expect(ran).toEqual([1, 2]);
    expect((await w.call(Flow('1'), 'run', 7)).message).toMatch(/the run before its own .* is stuck/);
    await w.command(Flow('1'), 'cancel');
    await w.cluster.advance(2 * MINUTE);
    expect(ran).toEqual([1, 2, 3, 4, 5, 6, 7]);
  });
});

/** A storage that takes no value above 100 KB. */
function narrow(disk = { isDown: false }): Any {
  const inner = memory();
  return {
    open: (key: string) => inner.open(key),
    remove: (...args: [Any, Any]) => inner.remove(...args),
    due: (...args: Any[]) => (inner as Any).due(...args),
    keys: (...args: Any[]) => (inner as Any).keys(...args),
    async save(key: string, state: unknown, ...rest: [Any, Any]) {
      if (disk.isDown) throw new Error('the disk is down');
      if (new StateCodec().encode(state).length > 100_000) throw new Error('the value is too large');
      return inner.save(key, state, ...rest);
    },
  };
}

describe('results and arguments', () => {
  const Maker = flow('maker', async ({ sleep }, size: number | 'function') => {
    await sleep('rest', SECOND);
    return size === 'function' ? { make: () => {} } : 'x'.repeat(size);
  });
  const Parent = flow(
    'parent',
    async ({ call }, size) => (await call('make', Maker('child')).run(size)).length,
  );

  // https://github.com/pydantic/pydantic-ai/pull/6893
  it('a result that cannot be encoded makes its task stuck, and its caller hears why', async () => {
    await using w = await world([Parent], [Maker]);
    expect((await w.call(Maker('1'), 'run', 'function')).message).toMatch(
      naming('stuck', 'cannot get', /returned.*make/),
    );
    await w.call(Parent('1'), 'start', 'function');
    await w.cluster.advance(MINUTE);
    expect([await w.call(Parent('1'), 'status'), await w.call(Maker('child'), 'status')]).toEqual([
      'waiting',
      'stuck',
    ]);
    await w.call(Parent('1'), 'cancel');
    await w.cluster.advance(MINUTE);
    expect([await w.call(Parent('1'), 'status'), await w.call(Maker('child'), 'status')]).toEqual([
      'failed',
      'failed',
    ]);
  });

  // https://github.com/pydantic/pydantic-ai/issues/7164
  it('an argument of call() that cannot be encoded makes the parent stuck, and no child starts', async () => {
    const Wrong = flow('wrong', ({ call }) => call('make', Maker('1')).run(() => {}));
    await using w = await world([Wrong], [Maker]);
    expect((await w.call(Wrong('1'), 'run')).message).toMatch(/is stuck.*arguments/);
    expect(await w.call(Maker('1'), 'status')).toBe('idle');
  });

  // https://github.com/jackmusick/bifrost/issues/480
  it('a result of 5 MB reaches a caller and a parent', async () => {
    await using w = await world([Parent], [Maker]);
    expect(await w.call(Maker('1'), 'run', 5_000_000)).toHaveLength(5_000_000);
    expect(await w.call(Parent('1'), 'run', 5_000_000)).toBe(5_000_000);
  });

  // https://github.com/get-convex/workflow/pull/241
  it('a result that the storage refuses makes its task stuck, and its caller hears why', async () => {
    await using w = await world([Parent], [Maker], { storage: narrow() });
    expect((await w.call(Maker('1'), 'run', 200_000)).message).toMatch(/is stuck.*too large/);
    await w.call(Maker('1'), 'cancel');
    await w.cluster.advance(MINUTE);
    expect(await w.call(Maker('1'), 'run', 1)).toBe('x');
  });

  it('an outage of the storage at the end of a run makes no task stuck', async () => {
    const disk = { isDown: false };
    await using w = await world([Maker], [], { storage: narrow(disk) });
    const result = w.client(Maker('1')).run(1);
    await w.cluster.advance(SECOND / 2);
    disk.isDown = true;
    await w.cluster.advance(10 * SECOND);
    disk.isDown = false;
    expect(await w.run(result)).toBe('x');
  });

  it("an answer of call() that the parent's storage refuses makes the parent stuck", async () => {
    const Big = entity('big', { state: {} }, () => ({ get: () => 'x'.repeat(200_000) }));
    const Asker = flow(
      'asker',
      async ({ call, sleep }) => {
        await call('get', Big('1')).get();
        await sleep('rest', SECOND);
      },
      { retries: 0 },
    );
    await using w = await world([Asker.with({ storage: narrow() })], [Big]);
    expect((await w.call(Asker('1'), 'run')).message).toMatch(/is stuck.*too large/);
  });

  it('a result that is too large for the network fails its caller, and its parent waits with a warning', async () => {
    await using w = await world([Parent], [Maker], { limits: { frameBytes: 100_000 } });
    expect((await w.call(Maker('1'), 'run', 200_000)).message).toMatch(/frameBytes/);
    await w.call(Parent('1'), 'start', 200_000);
    await w.cluster.advance(15 * MINUTE);
    expect(await w.call(Parent('1'), 'status')).toBe('waiting');
    expect(w.lines.at(-1)).toMatch(/maker\/child has not reached parent\/1.*frameBytes/);
  });

  // https://github.com/temporalio/temporal/issues/1267
  it('a start whose arguments the storage refuses fails, and holds up no other run', async () => {
    const ran: unknown[] = [];
    const Child = sleeper(ran, { overlap: 'queue' });
    await using w = await world([Child], [], { storage: narrow() });
    const first = w.client(Child('1')).run(1);
    await w.cluster.advance(SECOND);
    expect((await w.call(Child('1'), 'run', 'x'.repeat(200_000))).message).toMatch(/too large/);
    expect([await w.call(Child('1'), 'run', 2), await w.run(first), ran]).toEqual([2, 1, [1, 2]]);
  });
});

describe('the outbox', () => {
  const Bank = entity('bank', { state: { got: [] as unknown[] } }, (self) => ({
    add: (value: unknown) => self.state.got.push(value),
    got: () => self.state.got,
  }));

  // https://github.com/rebus-org/Rebus/issues/1162, https://github.com/Particular/NServiceBus/issues/6331
  it('a handler that throws sends nothing, also if its repetition succeeds', async () => {
    let alarms = 0;
    const Shop = entity('shop', { state: {} }, (self) => {
      const send = (value: unknown) => self.outbox(Bank('1')).add(value);
      const task = self.task('main', ({ update }) =>
        update('send', () => {
          send('update');
          throw new Error('a bug');
        }),
      );
      self.onAlarm(() => {
        send(`alarm ${++alarms}`);
        if (alarms === 1) throw new Error('a bug');
      });
      return {
        async fail(isRefusal: boolean) {
          send('before');
          await Promise.resolve();
          send('after');
          throw isRefusal ? new ReplyError('no') : new Error('a bug');
        },
        start: () => task.start(),
        remind: () => void self.alarm({ in: SECOND }),
      };
    });
    await using w = await world([Shop], [Bank]);
    for (const isRefusal of [true, false])
      expect(await w.call(Shop('1'), 'fail', isRefusal)).toBeInstanceOf(Error);
    for (const method of ['start', 'remind']) await w.call(Shop('1'), method);
    await w.cluster.advance(5 * MINUTE);
    expect(await w.call(Bank('1'), 'got')).toEqual(['alarm 2']);
  });

  it('an entity with onSave gets no send and no call, which are stuck, and has no outbox', async () => {
    const got: unknown[] = [];
    const Saved: Any = entity('saved', (self: Any) => {
      self.onSave(() => 1);
      return { add: (value: unknown) => got.push(value), send: () => self.outbox(Bank('1')).add(1) };
    });
    const Parent = flow('parent', ({ call, update, self }) => {
      update('send', () => self.outbox(Saved('1')).add('sent'));
      return call('add', Saved('1')).add('called');
    });
    await using w = await world([Parent], [Saved, Bank]);
    expect((await w.call(Parent('1'), 'run')).message).toMatch(/is stuck.*state/);
    await w.cluster.advance(20 * MINUTE);
    expect(w.lines).toContainEqual(expect.stringMatching(/the send of add .* is stuck.*state/));
    expect((await w.call(Saved('1'), 'send')).message).toMatch(/outbox/);
    expect(got).toEqual([]);
    await w.call(Parent('1'), 'cancel');
    await w.cluster.advance(MINUTE);
    expect(await w.call(Parent('1'), 'status')).toBe('failed');
  });

  it('sends, queued runs and waiting parents outlast an upgrade of their states', async () => {
    const define = (more: Any) => {
      const Shop: Any = entity('shop', { state: { tag: 'old' }, ...more }, (self: Any, key: string) => {
        const task = self.task(
          'main',
          async ({ call, sleep, update }: Any, value: number) => {
            const below =
              key === 'parent' ? await call('child', Shop('child')).run(value) : await sleep('rest', MINUTE);
            return [update('tag', ({ tag }: Any) => tag), below ?? value];
          },
          { overlap: 'queue' },
        );
        return {
          run: (value: number) => task.run(value),
          send(removes: boolean) {
            self.outbox(Bank(key)).add(self.state.tag);
            if (removes) void self.remove();
          },
          tag: () => self.state.tag,
        };
      });
      return Shop;
    };
    const Shop = define({});
    await using w = await world([Shop]);
    const results = Promise.all([1, 2].map((value) => w.client(Shop('parent')).run(value)));
    for (const key of ['kept', 'removed']) await w.call(Shop(key), 'send', key === 'removed');
    await w.cluster.stop(A);
    await w.cluster.start(
      A,
      w.hostOf([define({ version: 2, upgrade: ({ tag }: Any) => ({ tag: `${tag}+` }) }), Bank]),
    );
    expect(await w.run(results)).toEqual([1, 2].map((value) => ['old+', ['old+', value]]));
    for (const key of ['kept', 'removed']) expect(await w.call(Bank(key), 'got')).toEqual(['old']);
    expect([await w.call(Shop('kept'), 'tag'), await w.call(Shop('removed'), 'tag')]).toEqual([
      'old+',
      'old',
    ]);
  });
});
