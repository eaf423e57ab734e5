import { AsyncResource } from 'node:async_hooks';
import { beforeEach, describe, expect, it } from 'vitest';
import { createMachine } from 'xstate';
import {
  type AroundCall,
  actor,
  atom,
  child,
  type Deferred,
  ExitError,
  type Node,
  type Pid,
  ReplyError,
  type Self,
  statechart,
  supervisor,
  type Tuple,
  tuple,
} from '../../../src/index.ts';
import { useNodes } from '../../support/nodes.ts';

const FULL = { data: { length: 1_000 } };
const NO_USER = { code: 'ReplyError', message: 'no user' };

function raise(error: Error): never {
  throw error;
}

const nodes = useNodes();

const Queue = actor('queue', (self) => {
  let adds = 0;
  const waiting: Deferred<string>[] = [];
  self.onMessage(() => {
    throw new ReplyError('no such message');
  });
  return {
    add: () => {
      adds += 1;
      throw new ReplyError('queue is full', FULL);
    },
    addLater: async () => {
      await null;
      throw new ReplyError('queue is full', FULL);
    },
    defer: (how: 'throw' | 'fail') => {
      const deferred = self.deferReply<string>();
      if (how === 'throw') throw new ReplyError('queue is full', FULL);
      waiting.push(deferred);
      return deferred;
    },
    failAll: () => {
      for (const deferred of waiting.splice(0)) deferred.fail(new ReplyError('queue is full', FULL));
    },
    odd: () => {
      throw new ReplyError('odd', { data: { call: () => 1 } });
    },
    pair: () => tuple(atom('error'), 'just a value'),
    adds: () => adds,
  };
});

const Careful = actor(
  'careful',
  (self, how?: 'fails') => {
    if (how === 'fails') throw new TypeError('at start');
    let sum = 0;
    return {
      add: (n: number) => {
        if (n < 0) throw new RangeError('must not be negative');
        sum += n;
        return sum;
      },
      later: async () => {
        await null;
        throw new RangeError('too late');
      },
      text: () => {
        throw 'plain text';
      },
      own: () => {
        throw new ReplyError('my own', { data: 7 });
      },
      exit: () => self.exit('enough'),
    };
  },
  { onThrow: 'reply' },
);

const PLACES = {
  'on the same node': async () => {
    const node = await nodes.start();
    return [node, node] as const;
  },
  'on the same node with encodeLocal': async () => {
    const node = await nodes.start({ encodeLocal: true });
    return [node, node] as const;
  },
  'on another node': () => nodes.pair(),
  'on another node with the external term format': () => nodes.pair({ payload: 'etf' }),
};

describe.each(Object.entries(PLACES))('a caller %s', (place, open) => {
  let here: Node;
  let there: Node;
  beforeEach(async () => {
    [here, there] = await open();
  });

  it('gets the ReplyError of a handler, and the actor goes on', async () => {
    const pid = there.spawn(Queue);
    const queue = here.client(Queue, pid);
    const error: ReplyError = await queue.add().then(undefined, (reason) => reason);
    expect(error).toBeInstanceOf(ReplyError);
    expect(error).toMatchObject({
      code: 'ReplyError',
      name: 'ReplyError',
      message: 'queue is full',
      ...FULL,
    });
    await expect(queue.addLater()).rejects.toMatchObject({ message: 'queue is full', ...FULL });
    await expect(here.request(pid, atom('add'))).rejects.toMatchObject({ code: 'ReplyError', ...FULL });
    expect(await queue.adds()).toBe(2);
  });

  it('gets the ReplyError of an answer that was deferred', async () => {
    const queue = here.client(Queue, there.spawn(Queue));
    await expect(queue.defer('throw')).rejects.toMatchObject({ code: 'ReplyError', ...FULL });
    const later = expect(queue.defer('fail')).rejects.toMatchObject({ code: 'ReplyError', ...FULL });
    await queue.failAll();
    await later;
  });

  it('gets any other error that a deferred answer fails with', async () => {
    const Printer = actor('printer', (self) => ({
      print: () => self.deferReply().fail(new RangeError('out of paper')),
    }));
    const printer = here.client(Printer, there.spawn(Printer));
    const error: ExitError = await printer.print().then(undefined, (reason) => reason);
    expect(error.message).toMatch(/\(RangeError: out of paper\)$/);
    if (place.includes('external term format') || place.includes('encodeLocal')) return;
    expect(error.cause).toMatchObject({ name: 'RangeError', message: 'out of paper' });
    expect(error.reason).toBe(error.cause);
  });

  it('gets the tuple {error, X} as an ordinary result if a handler returns it', async () => {
    const pair = (await here.call(there.spawn(Queue), 'pair')) as Tuple;
    expect([...pair]).toEqual([atom('error'), 'just a value']);
  });

  it("gets every error as a ReplyError with onThrow: 'reply', and the actor keeps its state", async () => {
    const careful = here.client(Careful, there.spawn(Careful));
    expect(await careful.add(2)).toBe(2);
    const error: ReplyError = await careful.add(-1).then(undefined, (reason) => reason);
    expect(error).toMatchObject({ code: 'ReplyError', message: 'must not be negative' });
    // Erlang's external term format cannot carry an Error, so the cause is missing.
    if (!place.endsWith('format')) expect(error.cause).toBeInstanceOf(RangeError);
    await expect(careful.later()).rejects.toMatchObject({ code: 'ReplyError', message: 'too late' });
    await expect(careful.text()).rejects.toMatchObject({ code: 'ReplyError', message: 'plain text' });
    await expect(careful.own()).rejects.toMatchObject({ message: 'my own', data: 7 });
    expect(await careful.add(3)).toBe(5);
    await expect(careful.exit()).rejects.toMatchObject({ code: 'ExitError', reason: 'enough' });
    await expect(careful.add(1)).rejects.toMatchObject({ reason: atom('noproc') });
  });

  it('gets an ExitError if the data cannot be sent, and the actor goes on', async () => {
    const queue = here.client(Queue, there.spawn(Queue));
    const error: Error = await queue.odd().then(undefined, (reason) => reason);
    // Without encodeLocal, processes of one node share objects, so the data may contain a function.
    if (place === 'on the same node') expect(error).toBeInstanceOf(ReplyError);
    else {
      expect(error).toBeInstanceOf(ExitError);
      expect(error.message).toContain('a function cannot be');
    }
    expect(await queue.adds()).toBe(0);
  });
});

describe('a ReplyError', () => {
  it('in a cast or a message handler is logged as a warning, and the actor goes on', async () => {
    const node = await nodes.start();
    const pid = node.spawn(Queue, [], { name: 'jobs' });
    node.cast(pid, 'add');
    await nodes.logged(/registered as jobs.*queue is full/, 'ACTOR_ERROR_UNDELIVERED');
    node.cast(pid, 'addLater');
    node.send(pid, 'hello');
    await nodes.logged(/no such message/);
    expect(await node.call(pid, 'adds')).toBe(1);
    const lines = nodes.log.filter(({ code }) => code === 'ACTOR_ERROR_UNDELIVERED');
    expect(lines.map(({ level }) => level)).toEqual(['warn', 'warn', 'warn']);
  });

  it('that an actor gets from its own call is passed on to the caller of this actor, and the actor goes on', async () => {
    const [a, b] = await nodes.pair();
    const queue = b.spawn(Queue);
    const Front = actor('front', (self) => ({ add: () => self.call(queue, 'add') }));
    const front = a.spawn(Front);
    await expect(a.call(front, 'add')).rejects.toMatchObject({ code: 'ReplyError', ...FULL });
    expect(a.isAlive(front)).toBe(true);
  });

  it('reaches the caller even if another node has passed the call on to a third node', async () => {
    const [a, b] = await nodes.pair({ exports: { erlang: true } });
    const c = await nodes.start();
    const queue = c.spawn(Queue);
    const router = b.spawn(async (self: Self) => {
      for await (const message of self) self.send(queue, message);
    });
    await expect(a.call(router, 'add')).rejects.toMatchObject({ code: 'ReplyError', ...FULL });
    expect(await a.call(router, 'adds')).toBe(1);
    // Each call monitored the router until the reply came. No monitor may remain.
    const watchers = async (): Promise<string[]> => {
      const info = await b.rpc<Tuple>(b.name, 'erlang', 'process_info', [router, atom('monitored_by')]);
      return (info.at(1) as Pid[]).map(({ node }) => node);
    };
    await expect.poll(watchers).not.toContain(a.name);
  });

  it('ends the process if the setup of the actor throws it', async () => {
    const node = await nodes.start();
    const pid = node.spawn(
      actor('early', () => {
        throw new ReplyError('not now');
      }),
    );
    await expect(node.request(pid, 'get')).rejects.toMatchObject({
      code: 'ExitError',
      cause: { code: 'ReplyError' },
    });
    await expect(node.call(node.spawn(Careful, ['fails']), 'text')).rejects.toMatchObject({
      code: 'ExitError',
    });
  });

  it('ends the process if the machine of a statechart throws it, because the machine has stopped', async () => {
    const node = await nodes.start();
    const entry = () => {
      throw new ReplyError('broken');
    };
    const machine = createMachine({ initial: 'a', states: { a: { on: { go: 'b' } }, b: { entry } } });
    const pid = node.spawn(statechart('broken', machine));
    await expect(node.call(pid, 'send', { type: 'go' })).rejects.toMatchObject({ code: 'ExitError' });
    expect(node.isAlive(pid)).toBe(false);
  });
});

it('actor() refuses wrong options', () => {
  const define = (options: object) => () => actor('a', () => ({}), options);
  expect(define({ onThrow: 'ignore' })).toThrow(/onThrow: expected/);
  expect(define({ onthrow: 'reply' })).toThrow(/onthrow/);
});

describe.each<[string, AroundCall]>([
  ['refuses a call', () => raise(new ReplyError('no user'))],
  ['fails', async () => raise(new TypeError('no user'))],
  [
    'throws after the method',
    async (_call, next) => Promise.resolve(next()).then(() => raise(new ReplyError('no user'))),
  ],
])('middleware that %s', (_what, aroundCall) => {
  it('ends neither a supervisor nor its children', async () => {
    const [here, there] = await nodes.pair({ aroundCall });
    const Shop = supervisor('shop', () => [child(Queue, [], { name: 'queue' })]);
    const pid = there.spawn(Shop);
    there.cast(pid, 'countChildren');
    for (const node of [there, here])
      await expect(node.client(Shop, pid).whichChildren()).rejects.toMatchObject(NO_USER);
    expect(there.whereis('queue')).toBeDefined();
  });

  it('does not end a statechart', async () => {
    const node = await nodes.start({ aroundCall });
    const pid = node.spawn(statechart('door', createMachine({})));
    await expect(node.call(pid, 'snapshot')).rejects.toMatchObject(NO_USER);
    expect(node.isAlive(pid)).toBe(true);
  });
});

it('a statechart that fails ends, even if middleware replaces its error', async () => {
  const node = await nodes.start({
    aroundCall: async (_call, next) => {
      try {
        return await next();
      } catch {
        throw new ReplyError('sorry');
      }
    },
  });
  const machine = createMachine({ on: { open: { actions: () => raise(new Error('jammed')) } } });
  const pid = node.spawn(statechart('door', machine));
  await expect(node.call(pid, 'send', { type: 'open' })).rejects.toBeInstanceOf(ExitError);
  expect(node.isAlive(pid)).toBe(false);
});

describe('middleware with a timeout', () => {
  /** Starts the child `one` twice. Each call times out while the first child is in its setup. */
  async function startTwice(timedOut: () => unknown) {
    const pause = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
    const node = await nodes.start({
      aroundCall: async ({ method }, next) =>
        method === 'startChild' ? Promise.race([next(), pause().then(timedOut)]) : next(),
    });
    let setups = 0;
    const Slow = actor('slow', async () => {
      setups += 1;
      for (let turn = 0; turn < 10; turn += 1) await pause();
      return {};
    });
    const Shop = supervisor('shop', () => []);
    const shop = node.client(Shop, node.spawn(Shop));
    await Promise.allSettled([1, 2].map(() => shop.startChild(child(Slow, [], { id: 'one' }))));
    return { children: (await shop.whichChildren()).length, setups };
  }

  it.each([
    ['throws', () => raise(new ReplyError('timeout'))],
    ['returns a value', () => 'timeout'],
  ])('does not let a supervisor start one child twice if it %s', async (_what, timedOut) => {
    expect(await startTwice(timedOut)).toEqual({ children: 1, setups: 1 });
  });

  it.each([
    ['thrown', () => raise(new ReplyError('timeout'))],
    ['returned a value', () => 'timeout'],
  ])("does not run a supervisor's method after it has %s", async (_what, timedOut) => {
    let late = (): unknown => undefined;
    const node = await nodes.start({
      aroundCall: async ({ method }, next) => {
        if (method !== 'startChild') return next();
        late = AsyncResource.bind(next);
        return timedOut();
      },
    });
    const Shop = supervisor('shop', () => []);
    const shop = node.client(Shop, node.spawn(Shop));
    expect(await shop.startChild(child(Queue, [])).catch((error) => error.message)).toBe('timeout');
    expect(late).toThrow('already answered');
    expect(await shop.whichChildren()).toEqual([]);
  });

  it("joins a supervisor's running method if it retries", async () => {
    const node = await nodes.start({ aroundCall: async (_call, next) => Promise.race([next(), next()]) });
    let setups = 0;
    const Slow = actor('slow', async () => {
      setups += 1;
      await new Promise(setImmediate);
      return {};
    });
    const Shop = supervisor('shop', () => []);
    await node.client(Shop, node.spawn(Shop)).startChild(child(Slow, [], { id: 'one' }));
    expect(setups).toBe(1);
  });
});

it.each(['name', 'message'])(
  'a deferred answer can fail with an error whose %s exceeds a frame',
  async (part) => {
    const [here, there] = await nodes.pair({ limits: { frameBytes: 1 << 20 } });
    const error = Object.assign(new Error('jammed'), { [part]: `x${'😀'.repeat(1 << 20)}` });
    const pid = there.spawn(actor('printer', (self) => ({ print: () => self.deferReply().fail(error) })));
    await expect(here.call(pid, 'print')).rejects.toMatchObject({
      code: 'ExitError',
      message: expect.stringContaining('x😀'),
    });
    expect(there.isAlive(pid)).toBe(true);
  },
);
