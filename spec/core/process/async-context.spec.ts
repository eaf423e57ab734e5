import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import { spawnSync } from 'node:child_process';
import { beforeEach, describe, expect, it } from 'vitest';
import { activeContext } from '../../../src/core/platform/call-context.ts';
import {
  actor,
  type Deferred,
  entity,
  memory,
  type NodeOptions,
  type Pid,
  withContext,
} from '../../../src/index.ts';
import { runtimeOf } from '../../../src/node.ts';
import { compiled } from '../../support/compiled.ts';
import { useNodes } from '../../support/nodes.ts';
import { slowExcept } from '../../support/slow.ts';

let request: AsyncLocalStorage<unknown>;
let seen: Record<string, unknown>;
const nodes = useNodes();
beforeEach(() => {
  request = new AsyncLocalStorage();
  seen = {};
});

const turn = () => new Promise((resolve) => setImmediate(resolve));
const as = <T>(user: string, run: () => T) =>
  request.run(`request of ${user}`, () => withContext({ user }, run));
const see = (what: string): undefined => {
  seen[what] = request.getStore();
};

async function all(items: AsyncIterable<unknown>) {
  const got = [];
  for await (const item of items) got.push(item);
  return got;
}

async function* stores() {
  yield request.getStore();
  await turn();
  yield request.getStore();
}

const setup = (self: Parameters<Parameters<typeof actor>[1]>[0]) => {
  let waiting: Deferred<AsyncIterable<unknown>>;
  see('setup');
  self.onMessage(() => see('message'));
  self.onStop(() => see('onStop'));
  self.signal.addEventListener('abort', () => see('signal'));
  return {
    store: () => request.getStore(),
    note: (what: string) => see(what),
    enter: (store: string) => request.enterWith(store),
    stores,
    async *endless(user: string) {
      self.callSignal.addEventListener('abort', () => see(`abort of ${user}`));
      try {
        for (;;) yield 1;
      } finally {
        see(`finally of ${user}`);
      }
    },
    wait: (user: string) => {
      self.callSignal.addEventListener('abort', () => see(`abort of ${user}`));
      return self.deferReply();
    },
    later: () => (waiting = self.deferReply()),
    release: () =>
      request.run('of release', () =>
        waiting.reply({ [Symbol.asyncIterator]: () => see('iterator') ?? stores() }),
      ),
  };
};
const Reader = actor('reader', setup);

const HOOKS: Record<string, NonNullable<NodeOptions['aroundCall']>> = {
  run: ({ context }, next) => request.run(context.user, next),
  'run after an await': async ({ context }, next) => {
    await turn();
    return request.run(context.user, next);
  },
  enterWith: ({ context }, next) => {
    if (context.user !== undefined) request.enterWith(context.user);
    return next();
  },
};

describe.each([false, true])('with asyncContext: %s', (asyncContext) => {
  async function nodeWithReader(options: NodeOptions = {}) {
    const node = await request.run('start', () => nodes.start({ asyncContext, ...options }));
    const pid = as('spawner', () => node.spawn(Reader));
    // The next caller must be the one that wakes the scheduler.
    await turn();
    return { node, pid, reader: node.client(Reader, pid) };
  }

  it("each handler sees the store of the node's start, and not that of a caller", async () => {
    const { node, pid, reader } = await nodeWithReader();
    const calls = ['Ada', 'Ben'].map((user) => as(user, () => reader.store()));
    expect(await Promise.all(calls)).toEqual(['start', 'start']);
    expect(await as('Ada', () => all(reader.stores()))).toEqual(['start', 'start']);
    await turn();
    as('Ada', () => [node.cast(pid, 'note', 'cast'), node.send(pid, 'hello')]);
    await turn();
    await as('Ada', () => node.stop());
    expect(seen).toEqual({
      setup: 'start',
      cast: 'start',
      message: 'start',
      onStop: 'start',
      signal: 'start',
    });
  });

  it('the listeners of self.signal do not see the store of the code that kills the process', async () => {
    const { node, pid } = await nodeWithReader();
    as('Ada', () => node.exit(pid, 'kill'));
    expect(seen.signal).toBe('start');
  });

  it('a stream that answers a deferred call does not see the store of the method that replies', async () => {
    const { reader } = await nodeWithReader();
    const items = as('Ada', () => all(reader.later()));
    await as('Ben', () => reader.release());
    expect([seen.iterator, ...(await items)]).toEqual(['start', 'start', 'start']);
  });

  it('a store that a handler sets with enterWith reaches no other call or actor', async () => {
    const { node, pid, reader } = await nodeWithReader();
    const other = node.client(Reader, node.spawn(Reader));
    for (let i = 0; i < 8; i++) {
      const calls = [reader.enter('Ada'), reader.store(), other.store()];
      expect(await Promise.all(calls)).toEqual([undefined, 'start', 'start']);
      await turn();
      node.cast(pid, 'enter', 'Ada');
      expect([await other.store(), await reader.store()]).toEqual(['start', 'start']);
    }
  });

  it('the listeners of groups and names do not see the store or the context of the call that changes them', async () => {
    const { node, pid } = await nodeWithReader();
    const note = (what: string) => () => {
      seen[what] = [request.getStore(), activeContext()];
    };
    as('Ada', () => node.groups.monitor('room', note('monitor')));
    node.groups.on('join', note('join'));
    node.global.on('registered', note('name'));
    await as('Ben', () => Promise.all([node.groups.join('room', pid), node.global.register('name', pid)]));
    const none = ['start', undefined];
    expect(seen).toMatchObject({ monitor: none, join: none, name: none });
  });

  it('a storage that gets one write for several calls sees the store of the last one', async () => {
    const real = memory();
    const save: typeof real.save = (key, state, ...rest) => {
      if (key === 'log/a') see(`save of ${state}`);
      return real.save(key, state, ...rest);
    };
    const Log = entity(
      'log',
      (self) => {
        let last: unknown;
        self.feed();
        self.onSave(() => last);
        return {
          add: () => {
            last = self.context.user;
            void self.save();
          },
        };
      },
      { storage: { ...real, save } },
    );
    const { node } = await nodeWithReader({ entities: [Log], aroundCall: HOOKS.run! });
    await Promise.all(['Ada', 'Ben', 'Cyd'].map((user) => as(user, () => node.call(Log('a'), 'add'))));
    await expect.poll(() => seen['save of Cyd']).toBe('Cyd');
  });

  it('listeners and log lines about a connection do not see the store of the call that opens or ends it', {
    tags: 'slow',
  }, async () => {
    const write = (line: string) => void (line.includes('no connection to') && see('log'));
    const log = { debug: write, info: write, warn: write, error: write, isLevelEnabled: () => true };
    const far = await nodes.start({ asyncContext });
    const { node } = await nodeWithReader({ log });
    node.on('nodeup', () => see('up'));
    node.on('nodedown', () => see('down'));
    await as('Ada', () => node.client(Reader, far.spawn(Reader)).store());
    await as('Ada', () => node.connect(nodes.name('absent')).catch(() => {}));
    expect(seen).toMatchObject({ up: 'start', log: 'start' });
    as('Ben', () => node.disconnect(far.name));
    await expect.poll(() => seen.down).toBe('start');
  });

  it('an entity that a request starts does not give its store to the setup, the storage or an alarm', async () => {
    const real = memory();
    const storage = { ...real, open: (key: string) => real.open(key).finally(() => see('open')) };
    const Timer = entity(
      'timer',
      (self) => {
        see('entity');
        self.onAlarm(() => see('alarm'));
        return { set: () => self.alarm(Date.now()) };
      },
      { storage },
    );
    const { node } = await nodeWithReader({ entities: [Timer], aroundCall: HOOKS.run! });
    await as('Ada', () => node.call(Timer('a'), 'set'));
    await expect.poll(() => seen).toMatchObject({ entity: 'start', open: 'start', alarm: 'start' });
  });

  describe.each(Object.keys(HOOKS))('and an aroundCall that uses %s', (hook) => {
    const aroundCall = HOOKS[hook]!;

    it.each(['the same node', 'another node'])(
      'a generator sees the store of its own call from %s',
      async (from) => {
        const { node, pid } = await nodeWithReader({ aroundCall });
        const reader = (from === 'the same node' ? node : await nodes.start({ asyncContext })).client(
          Reader,
          pid,
        );
        const streams = ['Ada', 'Ben'].map((user) => as(user, () => all(reader.stores())));
        expect(await Promise.all(streams)).toEqual([
          ['Ada', 'Ada'],
          ['Ben', 'Ben'],
        ]);
      },
    );

    it('a deferred stream sees the store of its own call', async () => {
      const { reader } = await nodeWithReader({ aroundCall });
      const items = as('Ada', () => all(reader.later()));
      await as('Ben', () => reader.release());
      expect(await items).toEqual(['Ada', 'Ada']);
    });

    it('the next message does not see the store of a call', async () => {
      const { node, pid, reader } = await nodeWithReader({ aroundCall });
      await Promise.all([as('Ada', () => reader.store()), node.send(pid, 'hello'), reader.note('call')]);
      expect([seen.message, seen.call === 'Ada']).toEqual(['start', false]);
    });

    it('abort listeners and finally blocks see the store of their own call, whoever ends it', async () => {
      const { node, pid, reader } = await nodeWithReader({ aroundCall });
      const controller = new AbortController();
      const aborted = as('Ada', () => node.client(Reader, pid, { signal: controller.signal }).wait('Ada'));
      const killed = as('Ben', () => node.client(Reader, pid, { timeout: Infinity }).wait('Ben'));
      await (await as('Cyd', () => reader.endless('Cyd'))).next();
      as('Eve', () => [controller.abort(), node.exit(pid, 'kill')]);
      await Promise.allSettled([aborted, killed]);
      await expect
        .poll(() => seen)
        .toMatchObject({
          'abort of Ada': 'Ada',
          'abort of Ben': 'Ben',
          'abort of Cyd': 'Cyd',
          'finally of Cyd': 'Cyd',
        });
    });
  });
});

it('with asyncContext, a process keeps nothing of a caller, however often it has run', async () => {
  const options = { asyncContext: true, listen: false } as const;
  const node = await request.run('start', () => withContext({ user: 'starter' }, () => nodes.start(options)));
  const { processes } = runtimeOf(node);
  const Reader = actor('reader', (self) => ({
    async read() {
      await null;
      return [request.getStore(), self.context.user, processes.rejections!.current()];
    },
  }));
  const pids = [node.spawn(Reader), node.spawn(Reader)];
  for (let i = 0; i < 40; i++) {
    const pid = pids[i % 2]!;
    const user = i < 20 ? `user ${i}` : undefined;
    const call = () => node.call(pid, 'read');
    await request.run(`request ${i}`, async () => {
      const [store, seen, owner] = await (user === undefined ? call() : withContext({ user }, call));
      expect([store, seen, request.getStore()]).toEqual(['start', user, `request ${i}`]);
      expect(owner === processes.lookup(pid as Pid)).toBe(true);
    });
  }
});

describe('a queue in aroundCall', () => {
  const jobs = [];
  const pump = async () => {
    await jobs[0]();
    jobs.shift();
    if (jobs.length > 0) pump();
  };
  const add = (job) =>
    new Promise((resolve, reject) => {
      if (jobs.push(() => turn().then(job).then(resolve, reject)) === 1) pump();
    });
  const Reader = actor('reader', (self) => ({ read: () => turn().then(() => self.context) }));
  async function readerWithHook(aroundCall) {
    const node = await nodes.start({ aroundCall });
    const read = () => node.client(Reader, node.spawn(Reader)).read();
    return (contexts) =>
      Promise.all(contexts.map((context) => (context ? withContext(context, read) : read()).catch(String)));
  }
  const [ada, ben, more] = [{ user: 'Ada', isAdmin: true }, { user: 'Ben' }, { queued: true }];
  const refusal = expect.stringContaining('AsyncResource.bind()');

  it.each([
    ['next', (next) => add(next), {}],
    ['values in the job', (next) => add(() => withContext(more, next)), more],
    ['a bound job', (next) => withContext(more, () => add(AsyncResource.bind(next))), more],
  ])('keeps the context of each caller, with %s', async (_what, queue, added) => {
    const send = await readerWithHook((_call, next) => queue(next));
    for (const sent of [
      [ada, ben, undefined, ben],
      [undefined, ben],
    ])
      expect(await send(sent)).toEqual(sent.map((context) => ({ ...context, ...added })));
  });

  it('refuses a call whose added values were lost, or that would get those of another', async () => {
    const send = await readerWithHook(({ context }, next) =>
      context.user ? withContext(more, () => add(next)) : add(next),
    );
    expect(await send([ada, ben, undefined])).toEqual([{ ...ada, ...more }, refusal, refusal]);
  });

  slowExcept(it, 0).each([
    'async ({ args }, next) => { await null; return queue(args[0], next); }',
    '({ args }, next) => Promise.resolve().then(() => queue(args[0], next))',
  ])('gives the first calls of a program no context of another, with %s', (aroundCall) => {
    const program = `
      import { actor, startNode, withContext } from '${compiled('src/index')}';
      const jobs = [];
      const add = (job) => new Promise((ok, fail) => {
        if (jobs.push(() => job().then(ok, fail)) === 1) setImmediate(() => jobs.forEach((one) => one()));
      });
      const queue = (user, next) =>
        withContext({ user }, () => add(async () => (user === 'Ada' ? 'over quota' : next())));
      const node = await startNode({ cookie: 'c', listen: false, aroundCall: ${aroundCall} });
      const Reader = actor('a', (self) => ({ read: () => self.context.user }));
      const read = (user) => node.client(Reader, node.spawn(Reader)).read(user).catch(({ name }) => name);
      console.log(String(await Promise.all(['Ada', 'Ben'].map(read))));
      await node.stop();`;
    const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', program]);
    expect(String(stdout).trim()).toBe('over quota,ReplyError');
  });

  it.each(['async', ''])("refuses a first call that the program's own job goes on with: %s", (word) => {
    const program = `
      import { actor, startNode, withContext } from '${compiled('src/index')}';
      let park;
      const parked = new Promise((resolve) => (park = resolve));
      const aroundCall = ${word} (_call, next) => new Promise((ok, fail) => park(() => {
        try { ok(next()); } catch (error) { fail(error); }
      }));
      const node = await startNode({ cookie: 'c', listen: false, aroundCall });
      const Reader = actor('a', (self) => ({ read: () => self.context.user }));
      const answer = node.client(Reader, node.spawn(Reader)).read().catch(({ name }) => name);
      withContext({ user: 'admin' }, await parked);
      console.log(await answer);
      await node.stop();`;
    const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program]);
    expect(String(stdout).trim()).toBe('ReplyError');
    expect(String(stderr)).toBe('');
  });

  it('gives no method the context of a job of the program', async () => {
    const send = await readerWithHook((_call, next) => add(next));
    withContext(ada, () =>
      add(async () => {
        while (jobs.length < 2) await turn();
      }),
    );
    expect(await send([ben])).toEqual([refusal]);
  });
});
