import { once } from 'node:events';
import { Readable } from 'node:stream';
import { beforeEach, describe, expect, expectTypeOf, it } from 'vitest';
import { createMachine } from 'xstate';
import {
  actor,
  at,
  atom,
  type CallOptions,
  CallTimeoutError,
  child,
  ExitError,
  entity,
  type Node,
  ReplyError,
  statechart,
  supervisor,
  topic,
  withContext,
} from '../../../src/index.ts';
import { runtimeOf } from '../../../src/node.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { collect } from '../../support/collected.ts';
import { useNodes } from '../../support/nodes.ts';

let log: string[];
let made: number;
const nodes = useNodes();
beforeEach(() => {
  log = [];
  made = 0;
});

const aborted = (signal: AbortSignal) => (signal.aborted ? Promise.resolve() : once(signal, 'abort'));
const setup = (self: Parameters<Parameters<typeof actor>[1]>[0]) => ({
  async *count(to: number) {
    for (let n = 1; n <= to; n++) {
      made = n;
      yield n;
    }
  },
  async *think() {
    const signal = self.callSignal;
    try {
      yield 'first';
      await aborted(signal);
      log.push('aborted');
      signal.throwIfAborted();
    } finally {
      log.push('finally');
    }
  },
  async *fail(isReply: boolean) {
    yield 1;
    throw isReply ? new ReplyError('no more', { data: 7 }) : new RangeError('broken');
  },
  *sync() {
    yield 1;
  },
  async *unsendable() {
    yield () => {};
  },
  async *users() {
    await Promise.resolve();
    yield self.context.user;
  },
  readable: () => Readable.from(['a', 'b']),
  block: async () => {
    const signal = self.callSignal;
    log.push('blocks');
    await aborted(signal);
    log.push('aborted');
    signal.throwIfAborted();
  },
  note: (text: string) => log.push(`${text}${self.context.user ?? ''}`),
  user: () => self.context.user,
});
const Speaker = actor('speaker', setup);
const Keyed = entity('keyed', setup);

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const got: T[] = [];
  for await (const item of items) got.push(item);
  return got;
}

async function plain(server: Node, caller: Node) {
  const to = server.spawn(Speaker);
  return { server, caller, to, client: (options?: CallOptions) => caller.client(Speaker, to, options) };
}
type Place = Awaited<ReturnType<typeof plain>>;

async function keyed(server: Node, caller: Node): Promise<Place> {
  if (server !== caller) await caller.connect(server.name);
  const to = Keyed('42') as never;
  await caller.client(Speaker, to, { timeout: 60_000 }).user();
  return { server, caller, to, client: (options) => caller.client(Speaker, to, options) };
}

const PLACES: Record<string, () => Promise<Place>> = {
  'on the same node': async () => nodes.start().then((node) => plain(node, node)),
  'on another node': async () => plain(...(await nodes.pair())),
  'of an entity on the same node': async () =>
    nodes.start({ entities: [Keyed] }).then((node) => keyed(node, node)),
  'of an entity on another node': async () =>
    keyed(await nodes.start({ entities: [Keyed] }), await nodes.start()),
};

describe.each(Object.keys(PLACES))('a method %s', (place) => {
  it('gives all items in order, and leaves no process behind', async () => {
    const { client, server, caller } = await PLACES[place]!();
    const left = () =>
      [server, caller]
        .flatMap((node) =>
          runtimeOf(node)
            .processes.all()
            .map(({ label }) => label),
        )
        .filter((label) => label.startsWith('stream'));
    expect(await all(client().count(1_000))).toEqual(Array.from({ length: 1_000 }, (_, i) => i + 1));
    expect(await all(await client().count(2))).toEqual([1, 2]);
    expect(await all(client().count(0))).toEqual([]);
    expect(await all(client().readable())).toEqual(['a', 'b']);
    await expect.poll(left).toEqual([]);
  });

  it('waits for a slow reader', async () => {
    const { client } = await PLACES[place]!();
    for await (const n of client().count(10_000)) {
      await client().user();
      expect(made - n).toBeLessThanOrEqual(65);
      if (n === 200) break;
    }
  });

  it('runs beside other methods; break aborts callSignal, then finally runs, and the actor goes on', async () => {
    const { client } = await PLACES[place]!();
    for await (const _ of client().think()) {
      await client().note('beside');
      break;
    }
    await expect.poll(() => log).toEqual(['beside', 'aborted', 'finally']);
    await client().user();
    expect(nodes.log.filter(({ level }) => level === 'error' || level === 'warn')).toEqual([]);
  });

  it('ends its loop with the reason of a signal', async () => {
    const { client } = await PLACES[place]!();
    const controller = new AbortController();
    const loop = async () => {
      for await (const _ of client({ signal: controller.signal }).think()) controller.abort('enough');
    };
    await expect(loop()).rejects.toBe('enough');
    await expect.poll(() => log).toContain('finally');
  });

  it('gives its errors to the loop, by the rules for calls', async () => {
    const { client } = await PLACES[place]!();
    await expect(all(client().fail(true))).rejects.toMatchObject({
      code: 'ReplyError',
      message: 'no more',
      data: 7,
    });
    const reader = await client().fail(false);
    expect(await reader.next()).toEqual({ done: false, value: 1 });
    const error = await reader.next().catch((thrown) => thrown);
    expect(error).toBeInstanceOf(ExitError);
    expect(error.cause).toMatchObject({ name: 'RangeError', message: 'broken' });
  });

  it('is cancelled by its caller: a running one gets callSignal, a waiting one is not run', async () => {
    const { client } = await PLACES[place]!();
    const [first, second] = [new AbortController(), new AbortController()];
    const running = client({ signal: first.signal }).block().catch(String);
    await expect.poll(() => log).toEqual(['blocks']);
    const waiting = client({ signal: second.signal }).note('signal').catch(String);
    await expect(client({ timeout: 50 }).note('timeout')).rejects.toThrow(CallTimeoutError);
    second.abort();
    first.abort();
    await Promise.all([running, waiting]);
    await client().note('after');
    expect(log).toEqual(['blocks', 'aborted', 'after']);
  });

  it('gets the context of its caller, also in a cast and a stream, and no other context', async () => {
    const { client, caller, to } = await PLACES[place]!();
    // The first call must be the one that wakes the scheduler.
    await new Promise((resolve) => setTimeout(resolve));
    const answers = [withContext({ user: 'Ada' }, () => client().user()), client().user()];
    expect(await Promise.all(answers)).toEqual(['Ada', undefined]);
    withContext({ user: 'Ben' }, () => caller.cast(to, 'note', 'cast of '));
    expect(await all(withContext({ user: 'Cyd' }, () => client().users()))).toEqual(['Cyd']);
    expect(log).toEqual(['cast of Ben']);
  });
});

it('a lost connection ends the loop with its reason, and the generator', async () => {
  const { client, caller, server } = await PLACES['on another node']!();
  const loop = async () => {
    for await (const _ of client().think()) caller.disconnect(server.name);
  };
  await expect(loop()).rejects.toMatchObject({ reason: atom('noconnection') });
  await expect.poll(() => log).toEqual(['aborted', 'finally']);
});

it('an item that cannot be sent ends the stream, but not the actor', async () => {
  const { client } = await PLACES['on another node']!();
  await expect(all(client().unsendable())).rejects.toThrow('encode_error');
  await client().user();
});

it.each(['on the same node', 'on another node'])('a synchronous generator %s gets advice', async (place) => {
  const { client } = await PLACES[place]!();
  await expect(all(client().sync() as never)).rejects.toThrow('the method as async *name()');
});

it('a caller on the same node that awaits a Readable gets the object itself', async () => {
  const { client } = await PLACES['on the same node']!();
  expect(await client().readable()).toBeInstanceOf(Readable);
  await expect(all(client().user() as never)).rejects.toThrow('or use await for its value');
});

it('the end of the reading process ends the stream, but a call of a process that has ended still runs', async () => {
  const { caller, to } = await PLACES['on another node']!();
  caller.spawn(async (self) => {
    await (await self.call(to, 'think')).next();
    void self.call(to, 'note', 'last words');
  });
  await expect.poll(() => log.toSorted()).toEqual(['aborted', 'finally', 'last words']);
});

it("a supervisor's child and a statechart have streams, with types", async () => {
  const [server, caller] = await nodes.pair();
  const Tree = supervisor('tree', {}, () => [child(Speaker, [], { name: 'speaker' })]);
  server.spawn(Tree);
  await expect.poll(() => server.whereis('speaker')).toBeDefined();
  const numbers = await all(caller.call(at<typeof Speaker>(server.name, 'speaker'), 'count', 2));
  expectTypeOf(numbers).toEqualTypeOf<number[]>();
  expect(numbers).toEqual([1, 2]);

  const states = {
    red: { on: { press: 'green' } },
    green: { on: { press: 'off' } },
    off: { type: 'final' },
  } as const;
  const light = server.spawn(statechart('light', createMachine({ initial: 'red', states })));
  const seen: unknown[] = [];
  for await (const { value } of caller.call(light, 'snapshots')) {
    seen.push(value);
    caller.send(light, { type: 'press' });
  }
  expect(seen).toEqual(['red', 'green', 'off']);
});

it('a context travels with the calls that a method makes', async () => {
  const { caller, server, to } = await PLACES['on another node']!();
  const Middle = actor('middle', (self) => ({
    ask: async () => {
      await Promise.resolve();
      return await withContext({ more: 1 }, () => self.call(to, 'user'));
    },
  }));
  const middle = caller.spawn(Middle);
  expect(await withContext({ user: { id: 7 } }, () => server.call(middle, 'ask'))).toEqual({ id: 7 });
  expect(() => withContext({ user: 1n }, () => {})).toThrow('context: expected values that JSON can hold');
});

it('aroundCall sees calls and casts, can refuse them, and leaves the errors of methods as they are', async () => {
  const seen: string[] = [];
  const server = await nodes.start({
    entities: [Keyed],
    aroundCall: async ({ actor: name, key, method, args, context }, next) => {
      seen.push(`${name} ${key} ${method} ${args}`);
      if (context.user === 'Eve') throw new Error('not you');
      return context.user === 'forgotten' ? undefined : await next();
    },
  });
  const { client, caller, to } = await keyed(server, await nodes.start());
  await expect(withContext({ user: 'Eve' }, () => client().note('a'))).rejects.toMatchObject({
    code: 'ReplyError',
    message: 'not you',
  });
  withContext({ user: 'Eve' }, () => caller.cast(to, 'note', 'b'));
  await expect(withContext({ user: 'forgotten' }, () => client().note('c'))).rejects.toThrow(
    'must return next()',
  );
  expect(await all(client().count(1))).toEqual([1]);
  expect(log).toEqual([]);
  expect(seen).toEqual(['user ', 'note a', 'note b', 'note c', 'count 1'].map((call) => `keyed 42 ${call}`));
  const Broken = actor('broken', () => ({ run: () => JSON.parse('{') }));
  await expect(server.call(server.spawn(Broken), 'run')).rejects.toThrow(ExitError);
});

it('subscribers of a topic get its values on all nodes; a slow one loses the oldest', async () => {
  const [one, other] = await nodes.pair();
  await one.connect(other.name);
  const news = topic<number>('news');
  const [near, far] = [one.subscribe(news, { keep: 2 }), other.subscribe(news)];
  await expect.poll(() => one.groups.members('news')).toHaveLength(2);
  for (const n of [1, 2, 3]) one.publish(news, n);
  for (const n of [1, 2, 3]) expect((await far.next()).value).toBe(n);
  expect([(await near.next()).value, near.missed]).toEqual([2, 1]);
  await near.return!();
  await expect.poll(() => other.groups.members('news')).toHaveLength(1);
  const rest = all(far);
  await other.stop();
  expect(await rest).toEqual([]);
});

it('a context that aroundCall sets reaches a generator, and no method can change it', async () => {
  const node = await nodes.start({
    aroundCall: (_call, next) => withContext({ user: { name: 'checked' } }, next),
  });
  const { client } = await plain(node, node);
  const [user] = await all(withContext({ user: 'claimed' }, () => client().users()));
  expect([user, Object.isFrozen(user)]).toEqual([{ name: 'checked' }, true]);
});

it('break ends a web stream, and a generator that waits for a topic', async () => {
  const [server, caller] = await nodes.pair();
  const Waiter = actor('waiter', (self) => ({
    web: () =>
      new ReadableStream({ start: (items) => items.enqueue(1), cancel: () => void log.push('cancel') }),
    async *news() {
      try {
        await Promise.resolve();
        const news = self.subscribe(topic('news'));
        self.publish(topic('news'), 1);
        yield* news;
      } finally {
        log.push('finally');
      }
    },
  }));
  const waiter = caller.client(Waiter, server.spawn(Waiter));
  for await (const _ of waiter.web()) break;
  for await (const _ of waiter.news()) break;
  await expect.poll(() => log).toEqual(['cancel', 'finally']);
});

it('only a given timeout limits the wait for an item, and an unread stream from another node ends', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const { client } = await plain(await cluster.start('a@a.sim'), await cluster.start('b@b.sim'));
  const patient = await cluster.run(client().think());
  await cluster.run(patient.next());
  patient.next().catch(() => {});
  await cluster.advance(600_000);
  expect(log).toEqual([]);
  await expect(cluster.run(all(client({ timeout: 1_000 }).think()))).rejects.toThrow(
    'had no item within 1000 ms',
  );
  const unread = await cluster.run(client().think());
  await cluster.advance(6_000);
  expect(log).toEqual(['aborted', 'finally', 'finally']);
  await expect(unread.next()).rejects.toThrow('was not read within 5000 ms');
});

it.each([
  ['an actor', (node: Node) => node.spawn(Speaker)],
  ['an entity that stops when it is idle', () => Keyed('42') as never],
])('a generator of %s on the same node does not expire before it is read', async (_kind, address) => {
  await using cluster = new SimCluster({ seed: 1 });
  const node = await cluster.start('a@a.sim', { entities: [Keyed.with({ idleTimeout: 10_000 })] });
  await cluster.advance(10_000);
  const to = address(node);
  const call = (options?: CallOptions) => cluster.run(node.client(Speaker, to, options).count(2));
  const readers = [await call(), await call({ timeout: 300 })];
  await cluster.advance(600_000);
  for (const reader of readers) expect(await cluster.run(all(reader))).toEqual([1, 2]);
});

it('a generator on the same node ends when the program has dropped it, and not while it is held or awaited', async () => {
  const { client } = await PLACES['on the same node']!();
  const held = (await client().think())[Symbol.asyncIterator]();
  const read = (count: number) =>
    client()
      .think()
      .then((reader) => Promise.all(Array.from({ length: count }, () => reader.next())));
  await Promise.all([read(0), read(1)]);
  read(2).catch(() => {});
  await expect
    .poll(() => {
      collect();
      return log.filter((line) => line === 'finally');
    })
    .toHaveLength(2);
  expect((await held.next()).value).toBe('first');
  expect(log.toSorted()).toEqual(['aborted', 'finally', 'finally']);
});

it('a generator on the same node that is not read within its timeout does not delay a drain', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const node = await cluster.start('a@a.sim', { entities: [Keyed] });
  const unread = await cluster.run(node.client(Speaker, Keyed('42') as never).think());
  await cluster.advance(6_000);
  await cluster.run(node.stop({ drain: 60_000 }), { withinMs: 5_000 });
  await expect(unread.next()).rejects.toThrow('was not read within 5000 ms');
});
