import { describe, expect, it, vi } from 'vitest';
import {
  atom,
  ExternalFun,
  float,
  global,
  type Node,
  type Pid,
  type Resolve,
  type Self,
  tuple,
} from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { errorNaming } from '../../../support/messages.ts';
import { useNodes } from '../../../support/nodes.ts';

const nodes = useNodes();

const idle = (node: Node, onMessage: (message: unknown) => void = () => {}): Pid =>
  node.spawn(async (self: Self) => {
    for await (const message of self) onMessage(message);
  });

/** The aliases begin the node names, so they decide which node has the smaller name. */
async function cluster(...aliases: string[]): Promise<Node[]> {
  const started: Node[] = [];
  for (const alias of aliases) started.push(await nodes.named(alias));
  await joined(started);
  return started;
}

async function joined(all: readonly Node[]): Promise<void> {
  for (const node of all.slice(1)) await all[0]!.connect(node.name);
  for (const node of all) {
    await expect.poll(() => node.global.members().length).toBe(all.length - 1);
    await node.global.sync();
  }
}

describe('a node without global names', () => {
  it('throws errors that name its option `hidden` as the reason', async () => {
    const node = await nodes.start({ hidden: true });
    const refused = { code: 'OptionsError', message: expect.stringMatching(/has no global names.*hidden/) };
    await expect(node.global.register('x', idle(node))).rejects.toMatchObject(refused);
    await expect(node.global.reRegister('x', idle(node))).rejects.toMatchObject(refused);
    await expect(node.global.unregister('x')).rejects.toMatchObject(refused);
    await expect(node.global.sync()).rejects.toMatchObject(refused);
    await expect(node.global.whenRegistered('x', { timeout: 1 })).rejects.toMatchObject(refused);
    await expect(node.global.setLock('x')).rejects.toMatchObject(refused);
    await expect(node.global.trans('x', () => 1)).rejects.toMatchObject(refused);
    expect(node.global.whereis('x')).toBeUndefined();
    expect(node.whereis('global_name_server')).toBeUndefined();
    await expect(node.call(global('x'), 'get')).rejects.toThrow(/keeps no global names/);
  });

  it('throws errors that name its option `registry` as the reason, and gets no names from other nodes if it is hidden', async () => {
    const [a, b] = await cluster('a', 'b');
    const without = await nodes.named('c', { registry: false });
    await expect(without.global.register('x', idle(without))).rejects.toThrow(/registry: false/);
    const hidden = await nodes.named('d', { hidden: true });
    await a!.connect(hidden.name);
    expect(await a!.global.register('x', idle(a!))).toBe(true);
    expect(b!.global.whereis('x')).toBeDefined();
    expect(hidden.global.whereis('x')).toBeUndefined();
    expect(a!.global.members()).toEqual([b!.name]);
  });
});

describe('a global name', () => {
  it('leaves no timer behind when it is registered', async () => {
    const [a] = await cluster('a', 'b');
    const { clock } = runtimeOf(a!).processes;
    const [started, stopped] = [vi.spyOn(clock, 'setTimeout'), vi.spyOn(clock, 'clearTimeout')];
    for (let name = 0; name < 150; name += 1) await a!.global.register(name, idle(a!));
    const cleared = new Set(stopped.mock.calls.flat());
    const left = started.mock.calls.filter(
      ([, delayMs], at) => delayMs > 30_000 && !cleared.has(started.mock.results[at]!.value),
    );
    for (const spy of [started, stopped]) spy.mockRestore();
    expect(left.length).toBeLessThan(10);
  });

  it('is known to a newly connected node when register() resolves', async () => {
    const [a, b] = await nodes.pair();
    await a.connect(b.name);
    await a.global.register('x', idle(a));
    expect(b.global.whereis('x')).toBe(a.global.whereis('x'));
  });

  it('needs one message to each other node, one answer from it, and seldom a new lock, if many names are registered in a row', async () => {
    const COUNT = 100;
    const [a, b, c] = await cluster('a', 'b', 'c');
    const pid = idle(a!);
    const writes = (from: Node, to: Node): number =>
      from.inspect().connections.find(({ name }) => name === to.name)!.writes;
    await expect.poll(() => b!.nodes()).toContain(c!.name);
    const before = [writes(a!, b!), writes(b!, a!), writes(b!, c!)];
    for (let i = 0; i < COUNT; i++) await a!.global.register(i, pid);
    const after = [writes(a!, b!), writes(b!, a!), writes(b!, c!)];
    const [requests, answers, between] = after.map((count, i) => count - before[i]!);
    expect(requests).toBeGreaterThanOrEqual(COUNT);
    expect(requests).toBeLessThan(1.5 * COUNT);
    expect(answers).toBeLessThan(1.5 * COUNT);
    expect(between).toBeLessThan(COUNT / 4);
  });

  it('is not registered if an argument is wrong', async () => {
    const [a, b] = await cluster('a', 'b');
    const pid = idle(a!);
    const dead = idle(a!);
    a!.exit(dead, 'kill');
    await expect(a!.global.register('x', dead)).rejects.toMatchObject({ code: 'ExitError' });
    await expect(a!.global.register('x', 'pid' as never)).rejects.toMatchObject({ code: 'OptionsError' });
    await expect(a!.global.register(() => 1, pid)).rejects.toMatchObject({ code: 'EncodeError' });
    await expect(a!.global.register('x', pid, { resolve: 'mine' as never })).rejects.toThrow(
      /random_exit, random_notify, notify_all or a function/,
    );
    await expect(a!.global.register('x', idle(b!), { resolve: () => undefined })).rejects.toThrow(
      errorNaming('OptionsError', 'resolve:', 'another node'),
    );
    await expect(a!.global.register('x', pid, { ifTaken: 'maybe' as never })).rejects.toThrow(
      /ifTaken: expected one of throw, false/,
    );
    const unknown = { tiemout: 5 } as never;
    for (const mistake of [
      a!.global.register('x', pid, unknown),
      a!.global.reRegister('x', pid, unknown),
      a!.global.unregister('x', unknown),
      a!.global.sync(unknown),
      a!.global.whenRegistered('x', unknown),
      a!.global.setLock('x', unknown),
      a!.global.delLock('x', unknown),
      a!.global.trans('x', () => 1, unknown),
    ])
      await expect(mistake).rejects.toThrow(/unknown option tiemout; known are: .*signal/);
    expect(() => a!.global.send('x', 1)).toThrow(/no process has the global name/);
    expect(() => a!.global.on('other' as 'conflict', () => {})).toThrow(/registered, unregistered, conflict/);
    await expect(a!.global.trans('x', () => 1, { holder: idle(b!) })).rejects.toThrow(/live process of/);
    await expect(a!.global.setLock('x', { nodes: [] })).rejects.toThrow(/at least one/);
    await expect(a!.global.sync({ nodes: 'b' as never })).rejects.toThrow(
      /nodes: expected names of nodes, got/,
    );
    expect([a!, b!].map((node) => node.global.registered())).toEqual([[], []]);
  });

  it('can be one of several names of a process, and all of them are freed when the process ends', async () => {
    const [a, b] = await cluster('a', 'b');
    const pid = idle(a!);
    for (const name of ['x', 'y', tuple('z', 1)]) await b!.global.register(name, pid);
    expect(a!.global.registered()).toHaveLength(3);
    await a!.global.unregister('y');
    expect(b!.global.whereis('x')).toBe(pid);
    a!.exit(pid, 'kill');
    for (const node of [a!, b!]) await expect.poll(() => node.global.registered()).toEqual([]);
  });

  it('is not registered after a timeout or an aborted signal', async () => {
    const [a, b] = await cluster('a', 'b');
    // The node b holds the lock that each registration needs.
    const release = open();
    const inside = open();
    const busy = b!.global.trans(atom('global'), () => {
      inside.resolve();
      return release.promise;
    });
    await inside.promise;
    await expect(a!.global.register('x', idle(a!), { timeout: 20 })).rejects.toMatchObject({
      code: 'CallTimeoutError',
    });
    await expect(
      a!.global.register('y', idle(a!), { signal: AbortSignal.timeout(20) }),
    ).rejects.toMatchObject({ name: 'TimeoutError' });
    release.resolve();
    await busy;
    await a!.global.register('z', idle(a!));
    expect(b!.global.registered()).toEqual(['z']);
  });

  it('that nobody has registered makes whenRegistered() reject when the node stops', async () => {
    const a = await nodes.start();
    const waiting = [a.global.whenRegistered('x'), a.global.whenRegistered('x', { timeout: 60_000 })];
    const outcomes = Promise.allSettled(waiting);
    await a.stop();
    for (const outcome of await outcomes)
      expect(outcome).toMatchObject({
        status: 'rejected',
        reason: { code: 'ExitError', message: /has stopped/ },
      });
    await expect(a.global.whenRegistered('x')).rejects.toThrow(/has stopped/);
  });
});

function open(): { promise: Promise<void>; resolve: () => void } {
  let resolve!: () => void;
  const promise = new Promise<void>((done) => {
    resolve = done;
  });
  return { promise, resolve };
}

describe('two nodes that connect and use the same global name', () => {
  async function clash(resolve: Resolve, onMessage: (of: string, message: unknown) => void = () => {}) {
    const a = await nodes.named('a');
    const b = await nodes.named('b');
    const ours = idle(a, (message) => onMessage('a', message));
    const theirs = idle(b, (message) => onMessage('b', message));
    await a.global.register('x', ours, { resolve });
    await b.global.register('x', theirs, { resolve });
    const conflicts: unknown[] = [];
    for (const node of [a, b])
      node.global.on('conflict', ({ name, pids, winner }) =>
        conflicts.push([node.name[0], name, [...pids], winner]),
      );
    await joined([b, a]);
    return { a, b, ours, theirs, conflicts };
  }

  it('keep the process on the node with the smaller name and kill the other one, if `resolve` is random_exit', async () => {
    const { a, b, ours, theirs, conflicts } = await clash('random_exit');
    for (const node of [a, b]) expect(node.global.whereis('x')).toBe(ours);
    await expect.poll(() => b.isAlive(theirs)).toBe(false);
    expect(a.isAlive(ours)).toBe(true);
    await nodes.logged(new RegExp(`^${theirs}.*"x".*${ours}`), 'GLOBAL_NAME_CONFLICT');
    expect(conflicts).toEqual(
      expect.arrayContaining([
        ['a', 'x', [ours, theirs], ours],
        ['b', 'x', [theirs, ours], ours],
      ]),
    );
  });

  it('keep the process on the node with the smaller name and notify the other one, if `resolve` is random_notify', async () => {
    const messages: unknown[] = [];
    const { a, b, ours, theirs } = await clash('random_notify', (of, message) =>
      messages.push([of, message]),
    );
    for (const node of [a, b]) expect(node.global.whereis('x')).toBe(ours);
    await expect.poll(() => messages).toEqual([['b', tuple(atom('global_name_conflict'), 'x')]]);
    expect(b.isAlive(theirs)).toBe(true);
  });

  it('free the name and notify both processes, if `resolve` is notify_all', async () => {
    const messages: unknown[] = [];
    const { a, b, ours, theirs, conflicts } = await clash('notify_all', (of, message) =>
      messages.push([of, message]),
    );
    for (const node of [a, b]) expect(node.global.whereis('x')).toBeUndefined();
    await expect.poll(() => messages.length).toBe(2);
    expect(messages).toEqual(
      expect.arrayContaining([
        ['a', tuple(atom('global_name_conflict'), 'x', theirs)],
        ['b', tuple(atom('global_name_conflict'), 'x', ours)],
      ]),
    );
    expect(conflicts.map((one) => (one as unknown[])[3])).toEqual([undefined, undefined]);
  });

  it('call the function `resolve` of the node with the smaller name once', async () => {
    const asked: unknown[] = [];
    const { a, b, ours, theirs } = await clash(async (name, one, other) => {
      asked.push([name, one, other]);
      return one;
    });
    expect(asked).toEqual([['x', theirs, ours]]);
    for (const node of [a, b]) expect(node.global.whereis('x')).toBe(theirs);
    expect([a.isAlive(ours), b.isAlive(theirs)]).toEqual([true, true]);
  });

  it('free the name if the function `resolve` throws', async () => {
    const { a, b } = await clash(() => {
      throw new Error('cannot decide');
    });
    for (const node of [a, b]) expect(node.global.whereis('x')).toBeUndefined();
    await nodes.logged(/"x".*cannot decide/, 'GLOBAL_RESOLVER_FAILED');
    await expect(a.global.register('x', idle(a))).resolves.toBe(true);
  });

  it('distinguish the names 1 and 1.0, although 1.0 arrives as 1 in a call from another node', async () => {
    const [a, b] = await cluster('a', 'b');
    const [one, two, theirs] = [idle(a!), idle(a!), idle(b!)];
    const asked: unknown[] = [];
    const resolve = (name: unknown) => void asked.push(name);
    await a!.global.register(1, one, { resolve });
    await a!.global.register(float(1), two, { resolve });
    const { resolve_it } = runtimeOf(a!).global.exports().global;
    const fun = new ExternalFun(atom('beamish'), atom('resolve'), 3);
    for (const ours of [one, two]) await resolve_it(fun, 1, theirs, ours);
    expect(asked).toEqual([1, float(1)]);
  });

  it('ask the node that has the function `resolve`, even if a third node has made the connection', async () => {
    const [a, c] = await cluster('a', 'c');
    const b = await nodes.named('b');
    const asked: string[] = [];
    const [ours, theirs] = [idle(c!), idle(b)];
    await c!.global.register('x', ours, {
      resolve: (_name, _one, other) => {
        asked.push(c!.name);
        return other;
      },
    });
    await b.global.register('x', theirs);
    // Of the two nodes that connect, a has the smaller name, so it resolves the conflict. It asks c, which has the function.
    await a!.connect(b.name);
    await joined([a!, b, c!]);
    expect(asked).toEqual([c!.name]);
    for (const node of [a!, b, c!]) expect(node.global.whereis('x')).toBe(ours);
  });
});

describe('a name server', () => {
  it('that is killed starts again, exchanges names with the other nodes, and keeps the names of the processes of its node', async () => {
    const [a, b, c] = await cluster('a', 'b', 'c');
    const [ours, theirs] = [idle(a!), idle(b!)];
    await a!.global.register('ours', ours);
    await b!.global.register('theirs', theirs);
    const before = a!.whereis('global_name_server')!;
    a!.exit(before, 'kill');
    await expect.poll(() => a!.whereis('global_name_server')).not.toBe(before);
    await expect.poll(() => a!.whereis('global_name_server')).toBeDefined();
    await joined([a!, b!, c!]);
    for (const node of [a!, b!, c!]) {
      expect(node.global.whereis('ours')).toBe(ours);
      expect(node.global.whereis('theirs')).toBe(theirs);
    }
    expect(await c!.global.register('new', idle(c!))).toBe(true);
    expect(a!.global.whereis('new')).toBeDefined();
  });

  it('counts malformed messages and goes on', async () => {
    const [a, b] = await cluster('a', 'b');
    const server = a!.whereis('global_name_server')!;
    const NOISE = [
      'text',
      tuple(atom('remove_connection'), atom('nobody@nowhere')),
      tuple(atom('$gen_cast'), tuple(atom('exchange'), 1, 2, 3, 4)),
      tuple(atom('$gen_cast'), tuple(atom('init_connect'))),
      tuple(atom('$gen_cast'), 5),
      tuple(atom('$gen_call'), 'from', tuple(atom('set_lock'), 1)),
    ];
    for (const message of NOISE) b!.send(server, message);
    for (const request of [tuple(atom('register'), 1), tuple(atom('set_lock'), 'x'), atom('stop'), 7])
      await expect(b!.request(server, request)).rejects.toMatchObject({ code: 'ExitError' });
    expect(await b!.request(server, atom('get_protocol_version'))).toBe(8);
    expect(a!.whereis('global_name_server')).toBe(server);
    expect(a!.inspect().counters['global.ignored.malformed']).toBeGreaterThanOrEqual(5);
    expect(await b!.global.register('x', idle(b!))).toBe(true);
  });

  it('keeps no pending call when sync() times out', async () => {
    const [a] = await cluster('a', 'b');
    const { processes } = runtimeOf(a!);
    const server = processes.lookup(a!.whereis('global_name_server')!)!;
    const nodes = ['nobody@nowhere.invalid'];
    for (let i = 0; i < 5; i++)
      await expect(a!.global.sync({ nodes, timeout: 1 })).rejects.toMatchObject({ code: 'CallTimeoutError' });
    await a!.global.sync();
    expect(server.extras!.unanswered!.size).toBe(0);
  });
});

describe('a lock on several nodes', () => {
  it('needs an id that is an Erlang term, and a refused transaction leaves no process', async () => {
    const [a, b] = await cluster('a', 'b');
    const servers = [a!, b!].map((node) => node.whereis('global_name_server'));
    const { processes } = runtimeOf(a!);
    const before = processes.count;
    for (const id of [new Date(0), tuple('x', new Set()), () => 1]) {
      const asked = [a!.global.setLock(id), a!.global.delLock(id), a!.global.trans(id, () => 1)];
      for (const outcome of await Promise.allSettled(asked))
        expect(outcome).toMatchObject({ status: 'rejected', reason: { code: 'EncodeError' } });
    }
    for (const options of [{ nodes: 'b' as never }, { retries: -1 }])
      await expect(a!.global.trans('x', () => 1, options)).rejects.toMatchObject({ code: 'OptionsError' });
    expect([a!, b!].map((node) => node.whereis('global_name_server'))).toEqual(servers);
    expect(processes.count).toBe(before);
  });

  it('makes waiting calls fail when the process that wants the lock ends, or when its node stops', async () => {
    const [a, b] = await cluster('a', 'b');
    await b!.global.setLock('x');
    let ran = 0;
    const holder = idle(a!);
    const waiting = [a!.global.trans('x', () => void ran++, { holder }), a!.global.setLock('x', { holder })];
    const refused = Promise.allSettled(waiting);
    // A call adds a callback to its holder before it waits for the lock.
    const waiters = () => runtimeOf(a!).processes.lookup(holder)!.extras?.onEnd?.length;
    while (waiters() !== 2) await new Promise((resolve) => setImmediate(resolve));
    a!.exit(holder, 'kill');
    for (const outcome of await refused)
      expect(outcome).toMatchObject({ status: 'rejected', reason: { code: 'ExitError' } });
    const last = Promise.allSettled([a!.global.trans('x', () => void ran++), a!.global.setLock('x')]);
    await a!.stop();
    for (const outcome of await last)
      expect(outcome).toMatchObject({ status: 'rejected', reason: { code: 'ExitError' } });
    expect(ran).toBe(0);
  });

  it('leaves no callback at its holder when it is free again', async () => {
    const [a] = await cluster('a', 'b');
    const holder = idle(a!);
    for (let i = 0; i < 5; i++) await a!.global.trans('x', () => i, { holder });
    expect(runtimeOf(a!).processes.lookup(holder)!.extras?.onEnd ?? []).toEqual([]);
  });

  it('ends its transaction if the name server of this node ends', async () => {
    const [a] = await cluster('a', 'b');
    const { processes } = runtimeOf(a!);
    const before = new Set(processes.processes());
    await expect(
      a!.global.trans('x', () => void a!.exit(a!.whereis('global_name_server')!, 'kill')),
    ).rejects.toMatchObject({ code: 'ExitError' });
    await expect.poll(() => a!.whereis('global_name_server')).toBeDefined();
    const labels = processes.all().flatMap(({ pid, label }) => (before.has(pid) ? [] : [label]));
    expect(labels).not.toContain('hold');
  });

  it('aborts the signal of the running function at once if this function ends the holder', async () => {
    const [a] = await cluster('a');
    const holder = idle(a!);
    const outcome = a!.global.trans(
      'x',
      (signal) => {
        a!.exit(holder, 'kill');
        return String(signal.reason);
      },
      { holder },
    );
    expect(await outcome).toMatch(/the holder of the lock, .*, has ended/);
  });

  it('is freed when the node of its holder stops', { tags: 'slow' }, async () => {
    const [a, b, c] = await cluster('a', 'b', 'c');
    const inside = open();
    const held = (): Promise<never> => {
      inside.resolve();
      return new Promise(() => {});
    };
    void c!.global.trans('mine', held).catch(() => {});
    await inside.promise;
    expect(await a!.global.setLock('mine', { retries: 0 })).toBe(false);
    await c!.stop();
    expect(await b!.global.trans('mine', async () => 'done')).toBe('done');
    await expect(
      b!.global.trans('mine', () => {
        throw new Error('failed inside');
      }),
    ).rejects.toThrow('failed inside');
    expect(await a!.global.trans('mine', () => 'free again')).toBe('free again');
  });

  it('is set on no node if one node refuses it', async () => {
    const [a, b] = await cluster('a', 'b');
    expect(await a!.global.setLock('x', { nodes: [a!.name], holder: idle(a!) })).toBe(true);
    // The node b has the greater name, so it is locked first and accepts.
    expect(await b!.global.setLock('x', { nodes: [a!.name, b!.name], retries: 1 })).toBe(false);
    expect(await a!.global.setLock('x', { nodes: [b!.name], retries: 0, holder: idle(a!) })).toBe(true);
  });

  it('sets no lock if none of the nodes answers', { tags: 'slow' }, async () => {
    const [a] = await cluster('a');
    const gone = nodes.name('gone');
    let runs = 0;
    await expect(a!.global.trans('x', () => ++runs, { nodes: [gone] })).rejects.toThrow(
      `no answer from ${gone}`,
    );
    expect(runs).toBe(0);
    expect(await a!.global.setLock('x', { nodes: [gone, a!.name] })).toBe(true);
  });

  it('aborts the signal of the running function when its holder ends', async () => {
    const [a] = await cluster('a', 'b');
    const holder = idle(a!);
    const inside = open();
    const lost = a!.global.trans(
      'mine',
      (signal) => {
        inside.resolve();
        return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
      },
      { holder },
    );
    await inside.promise;
    expect(await a!.global.setLock(tuple('mine', 'other'), { retries: 0 })).toBe(false);
    a!.exit(holder, 'kill');
    await expect(lost).rejects.toThrow(/holder of the lock/);
  });

  it('lets only one transaction run at a time in the whole cluster', async () => {
    const all = await cluster('a', 'b', 'c');
    let inside = 0;
    let most = 0;
    await Promise.all(
      all.flatMap((node) =>
        Array.from({ length: 5 }, () =>
          node.global.trans('one', async () => {
            inside += 1;
            most = Math.max(most, inside);
            await new Promise((resolve) => setImmediate(resolve));
            inside -= 1;
          }),
        ),
      ),
    );
    expect(most).toBe(1);
  });
});
