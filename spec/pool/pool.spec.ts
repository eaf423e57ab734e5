import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  actor,
  CallTimeoutError,
  Down,
  EncodeError,
  type Exit,
  ExitError,
  LimitError,
  type Node,
  OptionsError,
  type Pid,
  type Pool,
  type PoolOptions,
  ReplyError,
  transfer,
} from '../../src/index.ts';
import { compiled } from '../support/compiled.ts';
import { collector, Nodes } from '../support/nodes.ts';
import type Worker from '../support/pool/worker.ts';

const MODULE = pathToFileURL(compiled('spec/support/pool/worker'));

let nodes: Nodes;
let node: Node;
beforeAll(async () => {
  nodes = await Nodes.open();
  node = await nodes.start();
});
afterAll(() => nodes.close());

const errorOf = async (promise: Promise<unknown>): Promise<ReplyError> => {
  const [result] = await Promise.allSettled([promise]);
  return (result as PromiseRejectedResult).reason;
};

const open = (options: PoolOptions<typeof Worker> = {}): Promise<Pool<typeof Worker>> =>
  node.pool<typeof Worker>(MODULE, { size: 1, ...options });

describe.each(['thread', 'process'] as const)('a pool with isolation %s', (isolation) => {
  let pool: Pool<typeof Worker>;
  beforeAll(async () => {
    pool = await open({ isolation, args: [10] });
  });
  afterAll(() => pool.stop());

  it('runs the methods of an actor on another core, with its start arguments', async () => {
    expect(await pool.client().add(5)).toBe(15);
    expect(await pool.client().add(5)).toBe(20);
    expect((await pool.client().osPid()) === process.pid).toBe(isolation === 'thread');
  });

  it('copies arguments and results, as between two nodes', async () => {
    const { echo } = pool.client();
    const [pid] = pool.pids();
    const error = Object.assign(new TypeError('wrong', { cause: new Error('inner') }), { code: 'E_WRONG' });
    const values = [
      undefined,
      null,
      -0,
      10n,
      'text',
      new Date(5),
      new Map([[1, new Set([2])]]),
      Buffer.from('buffer'),
      { bytes: new Uint8Array([1, 2]), nested: [Buffer.from('x')] },
      new Float64Array([1.5]),
      { to: pid },
      error,
    ];
    for (const value of values) expect(await echo(value)).toStrictEqual(value);
    expect(((await echo({ to: pid })) as { to: unknown }).to).toBe(pid);
    const wrong = [() => 1, { run: () => 1 }, Symbol('x'), [new (class Own {})()]];
    for (const value of wrong) expect(await errorOf(echo(value))).toMatchObject({ code: 'EncodeError' });
    expect(await echo('still here')).toBe('still here');
  });

  it('rejects with the error of a method, and goes on', async () => {
    const error = await errorOf(pool.client().fail('boom'));
    expect(error).toBeInstanceOf(ExitError);
    expect(error.message).toBe('fail("boom") failed: RangeError: boom');
    expect(error.cause).toMatchObject({ name: 'RangeError', message: 'boom' });
    // A new actor has taken its place.
    expect(await pool.client().add(1)).toBe(11);
    const refused = await errorOf(pool.client().refuse());
    expect(refused).toBeInstanceOf(ReplyError);
    expect(refused.data).toEqual({ left: 1 });
    expect(await pool.client().add(1)).toBe(12);
  });

  it('stops a task in an endless loop when its time is up or its signal is aborted', async () => {
    await expect(pool.client({ timeout: 50 }).spin()).rejects.toThrow(CallTimeoutError);
    const controller = new AbortController();
    const spinning = pool.client({ signal: controller.signal }).spin();
    controller.abort(new Error('enough'));
    await expect(spinning).rejects.toThrow('enough');
    expect(await pool.client().add(1)).toBe(11);
  });

  it('fails only the task that has ended its worker, and the error names this task', async () => {
    const tasks = await Promise.allSettled([
      pool.client().echo(1),
      pool.client().exit(3),
      pool.client().echo(2),
    ]);
    expect(tasks.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
    const [, lost] = tasks as PromiseRejectedResult[];
    expect(lost!.reason).toBeInstanceOf(ExitError);
    expect(lost!.reason.message).toMatch(
      /^exit\(3\) failed: its (?:thread|process \d+) ended with exit code 3$/,
    );
  });

  it('answers calls from other nodes, and can be monitored there', async () => {
    const other = await nodes.start();
    const [pid] = pool.pids();
    expect(await other.call(pid!, 'echo', 'far')).toBe('far');
    await expect(other.call(pid! as never, 'missing' as never)).rejects.toThrow(/no such method/);
    const down = new Promise((resolve) => {
      other.spawn(async (self) => {
        self.monitor(pid!);
        await self.call(pid!, 'echo', 'monitored');
        void pool
          .client()
          .exit(1)
          .catch(() => {});
        resolve(await self.receive());
      });
    });
    expect(await down).toBeInstanceOf(Down);
  });
});

describe('a task', () => {
  it.each(['thread', 'process'] as const)(
    'gets an error if a value cannot be sent to a %s',
    async (isolation) => {
      const pool = await open({ isolation });
      const client = pool.client();
      for (const value of [new URL('http://a/'), Promise.resolve(), new Blob([])])
        expect(await errorOf(client.echo(value))).toBeInstanceOf(EncodeError);
      expect(await client.echo(new Date(5))).toEqual(new Date(5));
      await pool.stop();
    },
  );

  it('goes on in its process when a terminal or systemd sends that process a signal, too', async () => {
    const pool = await open({ isolation: 'process' });
    const osPid = await pool.client().osPid();
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.kill(osPid, signal);
    expect(await pool.client().osPid()).toBe(osPid);
    await pool.stop();
  });

  it('gets an error if its buffer was transferred before', async () => {
    const pool = await open();
    const bytes = new Uint8Array(4);
    expect(await pool.client().invert(transfer(bytes))).toEqual(new Uint8Array([255, 255, 255, 255]));
    expect(await errorOf(pool.client().invert(transfer(bytes)))).toMatchObject({ code: 'EncodeError' });
    expect(await pool.client().add(1)).toBe(1);
    await pool.stop();
  });

  it('gets only the part of a large buffer that it needs', async () => {
    const pool = await open();
    const part = (await pool.client().echo(new Uint8Array(1_000_000).fill(7).subarray(0, 3))) as Uint8Array;
    expect([...part]).toEqual([7, 7, 7]);
    expect(part.buffer.byteLength).toBeLessThan(100_000);
    await pool.stop();
  });

  it('that crashes its thread after it has returned causes a log line with the error', async () => {
    const pool = await open();
    await pool.client().failLater('broken timer');
    await nodes.logged(/a worker of .* was lost: its thread crashed: broken timer/);
    expect(await pool.client().add(1)).toBe(1);
    await pool.stop();
  });

  it('can post any message to the `parentPort` of its thread, which the pool ignores', async () => {
    const pool = await open();
    await pool.client().post(null);
    expect(await pool.client().add(1)).toBe(1);
    await pool.stop();
  });
});

it.each(['thread', 'process'] as const)(
  'a module that starts a pool of itself gets an error in a %s',
  async (isolation) => {
    const url = new URL('../support/pool/recursive.ts', import.meta.url);
    expect((await errorOf(node.pool(url, { size: 1, isolation }))).message).toMatch(
      /Put the actor in a module of its own/,
    );
  },
);

describe('a process of a worker', () => {
  let pool: Pool<typeof Worker>;
  beforeAll(async () => {
    pool = await open();
  });
  afterAll(() => pool.stop());

  it('calls, monitors and links processes of the node', async () => {
    const client = pool.client();
    const Shop = actor('shop', () => ({ price: (of: string) => `${of}: 5` }));
    const shop = node.spawn(Shop, [], { name: 'shop' }) as Pid;
    expect(await client.call(shop, 'price', 'tea')).toBe('tea: 5');
    expect(await client.call('shop', 'price', 'tea')).toBe('tea: 5');
    await node.global.register('shop', shop);
    expect(await client.callGlobal('shop', 'price')).toBe('undefined: 5');
    await client.monitor(shop);
    await client.trap();
    await client.link(shop);
    node.exit(shop, 'sold');
    await expect
      .poll(() => client.seen())
      .toEqual(expect.arrayContaining([{ down: 'sold' }, { exit: 'sold' }]));
  });

  it('ends a process that it has started with a taken name, even if that process ignores exit signals', async () => {
    const child = (await pool.client().spawnNamed('user')) as Pid;
    const ended = new Promise((resolve) => {
      node.spawn(async (self) => {
        self.monitor(child);
        resolve(await self.receive((message): message is Down => message instanceof Down));
      });
    });
    expect(await ended).toBeInstanceOf(Down);
    expect(await pool.client().add(0)).toBeTypeOf('number');
  });

  it('can get messages and a name, like any other process of the node', async () => {
    const client = pool.client();
    const [pid] = pool.pids();
    node.send(pid!, { hello: 1 });
    await expect.poll(() => client.seen()).toContainEqual({ hello: 1 });
    await client.name('resizer');
    await expect.poll(() => node.whereis('resizer')).toBe(pid);
    expect(await node.call<typeof Worker, 'echo'>('resizer', 'echo', 'named')).toBe('named');
    // If another process of the node has the name already, the actor ends, as it would on the node itself.
    nodes.log.length = 0;
    await client.name('user');
    await nodes.logged(/worker, registered as resizer\) crashed: NameTakenError: the name user is taken/);
    await expect.poll(() => pool.pids()).not.toEqual([pid]);
  });

  it('joins groups, and sends messages to any process', async () => {
    const client = pool.client();
    await client.echo('the actor runs');
    const [pid] = pool.pids();
    await client.join('workers');
    expect(node.groups.members('workers')).toEqual([pid]);
    const { pid: inbox, take } = collector(node, 'inbox');
    await client.send(inbox, { from: pid });
    expect(await take(1)).toEqual([{ from: pid }]);
  });

  it('gets a message when another node connects or disconnects', async () => {
    const client = pool.client();
    await client.monitorNodes();
    const other = await nodes.start({ name: nodes.name('other') });
    await node.connect(other.name);
    await expect.poll(() => client.nodesSeen()).toEqual([`up ${other.name}`]);
    // Nodes that are still exchanging their names and groups would connect again.
    await Promise.all([node.joined({ nodes: 1 }), other.joined({ nodes: 1 })]);
    node.disconnect(other.name);
    await expect.poll(() => client.nodesSeen()).toEqual([`up ${other.name}`, `down ${other.name}`]);
  });

  it('can spawn processes, which all processes of the node can call', async () => {
    const child = await pool.client().spawn();
    expect(await node.call(child, 'greet', 'Ada')).toBe('Hello Ada');
    expect(node.whereis('child')).toBe(child);
    node.exit(child, 'kill');
    await expect(node.call(child, 'greet', 'Ada')).rejects.toMatchObject({ code: 'ExitError' });
    expect(await pool.client().echo('the worker still runs')).toBe('the worker still runs');
  });

  it('sends an exit signal to a linked process when it is killed, and is replaced', async () => {
    const [pid] = pool.pids();
    const exit = new Promise<Exit>((resolve) => {
      node.spawn(async (self) => {
        self.trapExit = true;
        self.link(pid!);
        node.exit(pid!, 'kill');
        resolve(await self.receive());
      });
    });
    expect(await exit).toMatchObject({ pid });
    expect(await pool.client().echo('new')).toBe('new');
    expect(pool.pids()).not.toContain(pid);
  });
});

describe('a pool', () => {
  it('moves buffers that are marked with transfer()', async () => {
    await using pool = await open();
    const bytes = transfer(new Uint8Array([0, 255]));
    expect(await pool.client().invert(bytes)).toEqual(new Uint8Array([255, 0]));
    expect(bytes.length).toBe(0);
  });

  it('maps items in order, and counts those that are done', async () => {
    await using pool = await open({ size: 2 });
    const results = pool.map([30, 1, 2, 3], 'wait');
    const got: number[] = [];
    for await (const ms of results) got.push(ms);
    expect(got).toEqual([30, 1, 2, 3]);
    expect([results.done, results.total]).toEqual([4, 4]);
    async function* texts() {
      yield 'a';
      yield 'b';
    }
    const settled = pool.map(texts(), 'fail', { settled: true, concurrency: 1 });
    const errors: string[] = [];
    for await (const result of settled) if (result.status === 'rejected') errors.push(result.reason.message);
    expect(errors).toEqual(['fail("a") failed: RangeError: a', 'fail("b") failed: RangeError: b']);
    await expect(pool.map(['c'], 'fail').next()).rejects.toThrow('fail("c")');
  });

  it('refuses tasks when its queue is full, and ends those that wait too long', async () => {
    await using pool = await open({ queue: { max: 1, timeout: 20 } });
    const running = pool.client({ timeout: 60_000 }).spin();
    const waiting = pool.client().echo(1);
    expect([pool.running, pool.waiting]).toEqual([1, 1]);
    const refused = await errorOf(pool.client().echo(2));
    expect(refused).toBeInstanceOf(LimitError);
    expect(refused.message).toMatch(/^echo\(2\) was refused: 1 tasks wait/);
    await expect(waiting).rejects.toThrow('echo(1) has waited 20 ms for a free worker (queue.timeout)');
    void pool.stop();
    await expect(running).rejects.toThrow('spin() failed');
  });

  it('starts more workers when tasks wait, and stops idle workers', async () => {
    await using pool = await open({ minimum: 1, maximum: 3, idleTime: 10 });
    expect(pool.pids()).toHaveLength(1);
    const memory = new Int32Array(new SharedArrayBuffer(4));
    const tasks = Array.from({ length: 4 }, () => pool.client().hold(memory));
    await expect.poll(() => pool.running).toBe(3);
    expect([pool.pids().length, pool.waiting]).toEqual([3, 1]);
    Atomics.store(memory, 0, 1);
    Atomics.notify(memory, 0);
    await Promise.all(tasks);
    await expect.poll(() => pool.pids().length).toBe(1);
  });

  it('gives each task its own result or error, whatever happens to the workers', async () => {
    await using pool = await open({ size: 2 });
    const outcome = async (i: number): Promise<string> => {
      const client = pool.client();
      try {
        if (i % 50 === 10) await client.exit(i);
        else if (i % 50 === 20) await client.fail(`${i}`);
        else if (i % 50 === 30) await pool.client({ timeout: 10 }).spin();
        else return (await client.echo(i)) === i ? 'right' : 'wrong';
        return 'no error';
      } catch (error) {
        return (error as Error).message.replace(/ failed.*| took.*/, '');
      }
    };
    const results = await Promise.all(Array.from({ length: 200 }, (_, i) => outcome(i)));
    const failures = Array.from({ length: 4 }, (_, i) => [
      `exit(${i * 50 + 10})`,
      `fail("${i * 50 + 20}")`,
      'spin()',
    ]);
    expect(results.filter((result) => result !== 'right')).toEqual(failures.flat());
    expect([pool.running, pool.waiting]).toEqual([0, 0]);
  });

  it('replaces a worker that needs too much memory', async () => {
    await using pool = await open({ memory: 32 });
    await expect(pool.client().fill()).rejects.toThrow('fill() failed: its thread has used up its memory');
    expect(await pool.client().echo(1)).toBe(1);
  });

  it('does not start with a wrong module, wrong arguments or wrong options', async () => {
    await expect(open({ args: [-1] })).rejects.toThrow(/cannot start .*: start is negative/);
    await expect(node.pool(new URL('missing.ts', import.meta.url))).rejects.toThrow(/missing\.ts/);
    await expect(node.pool(import.meta.url.replace('pool.spec', '../support/flag-set'))).rejects.toThrow(
      /no actor|import beamish/,
    );
    await expect(node.pool('https://example.com/x.js')).rejects.toThrow(OptionsError);
    await expect(open({ size: 0 })).rejects.toThrow('size: expected a whole number from 1');
    await expect(open({ sise: 1 } as never)).rejects.toThrow('unknown option sise');
  });

  it('does not start on a node that stops', async () => {
    const other = await nodes.start();
    const starting = errorOf(other.pool(MODULE, { size: 1 }));
    await other.stop();
    expect(await starting).toMatchObject({ code: 'ExitError', message: 'the pool has stopped' });
    await expect(other.pool(MODULE)).rejects.toThrow(`${other.name} has stopped`);
  });

  it('finishes its tasks when the node drains', async () => {
    const other = await nodes.start();
    const pool = await other.pool<typeof Worker>(MODULE, { size: 1 });
    const tasks = [pool.client().wait(20), pool.client().wait(21)];
    await other.stop({ drain: 60_000 });
    expect(await Promise.all(tasks)).toEqual([20, 21]);
    await expect(pool.client().echo(1)).rejects.toThrow('the pool has stopped');
  });
});
