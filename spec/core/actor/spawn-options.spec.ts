import { beforeEach, describe, expect, it } from 'vitest';
import { actor, atom, child, global, mfa, type Node, type Self, supervisor } from '../../../src/index.ts';
import { runtimeOf } from '../../../src/node.ts';
import { startEach, useCluster } from '../../support/simulated.ts';

let a: Node;
let b: Node;

const Worker = actor('worker', (self, ...args: unknown[]) => {
  self.trapExit = true;
  return { args: () => args, hang: () => new Promise(() => {}) };
});
const Top = supervisor('top', () => []);
const Broken = actor('broken', () => Promise.reject(new Error('no database')));
const Doomed = supervisor('doomed', () => [child(Broken)]);

const run = <T>(work: Promise<T>) => cluster.run(work);
const workers = (node: Node) =>
  runtimeOf(node)
    .processes.all()
    .filter(({ label }) => label === 'worker');
/** Runs a function in a process of `a` that stays alive. */
const inProcess = <T>(work: (self: Self) => T | Promise<T>) =>
  new Promise<T>((resolve) =>
    a.spawn(async (self: Self) => {
      resolve(work(self));
      await self.receive(() => false);
    }),
  );
const startOn = (node: Node, options: object) =>
  a.client(Top, node.spawn(Top)).startChild(child(Worker, [], options));

const cluster = useCluster({ seed: 1, encodeLocal: false });
beforeEach(async () => {
  [a, b] = await startEach(cluster, ['a@a.sim', 'b@b.sim'], { actors: [Worker, Doomed], discovery: {} });
});

describe.each(
  Object.entries({
    spawn: async (options) => a.spawn(Worker, [], options),
    'spawnOn to its own node': (options) => a.spawnOn(a.name, Worker, [], options),
    spawnOn: (options) => a.spawnOn(b.name, Worker, [], options),
    'spawnOn with a global name': (options) =>
      a.spawnOn(b.name, Worker, [], { name: global('x'), ...options }),
    'self.spawnOn to its own node': (options) =>
      inProcess(async (self) => self.spawnOn(a.name, Worker, [], options)),
    'self.spawnMonitorOn': (options) =>
      inProcess(async (self) => (await self.spawnMonitorOn(b.name, Worker, [], options))[0]),
    startChild: async (options) => startOn(a, options),
    'a remote startChild': async (options) => startOn(b, options),
    'a remote startChild with a global name': async (options) =>
      startOn(b, { name: global('x'), ...options }),
  }),
)('%s', (_way, start) => {
  it.each(['drop', 'exit'])('bounds the mailbox with onFull: %s', async (onFull) => {
    const pid = await run(start({ mailbox: { max: 2, onFull } }));
    a.cast(pid, 'hang');
    await cluster.advance(100);
    a.cast(pid, 'args');
    a.cast(pid, 'args');
    await expect(run(a.call(pid, 'args'))).rejects.toMatchObject({ reason: atom('mailbox_full') });
    expect([a, b].flatMap(workers).some((worker) => worker.pid === pid)).toBe(onFull === 'drop');
  });

  it('refuses a wrong mailbox and a wrong name', async () => {
    await expect(run(start({ mailbox: { max: 0 } }))).rejects.toThrow('mailbox.max: expected');
    await expect(run(start({ name: '' }))).rejects.toThrow('name: expected');
  });
});

it('a restarted child has its bound again', async () => {
  b.exit(await run(startOn(b, { mailbox: { max: 2 } })), 'kill');
  await cluster.advance(100);
  expect(workers(b).map(({ extra }) => [extra.restarts, extra.limit?.max])).toEqual([[1, 2]]);
});

it('an option that cannot work is refused', async () => {
  await expect(a.spawnOn(b.name, mfa('m', 'f', []), [], { mailbox: { max: 1 } })).rejects.toThrow(
    'only an actor',
  );
  await expect(a.spawnOn(b.name, Worker, [], { signal: 5 })).rejects.toThrow('signal: expected');
  expect(() => a.spawn(Worker, [], { name: global('x') })).toThrow('use spawnOn() or child()');
});

describe('the arguments of a spawn', () => {
  async function spawnThree(spawn: (args: unknown[]) => Promise<never>) {
    const args = [{ shard: 0 }, Buffer.alloc(1), 0];
    const pids = [1, 2, 3].map((shard) => {
      args[0].shard = args[1][0] = args[2] = shard;
      return spawn(args);
    });
    const got = await Promise.all(pids.map(async (pid) => a.call(await pid, 'args')));
    return got.map(([{ shard }, [byte], number]) => `${shard}${byte}${number}`);
  }

  it.each(['its own', 'a connected', 'an unconnected'])(
    'are those at the call of spawnOn to %s node',
    async (which) => {
      const { name } = which === 'its own' ? a : b;
      if (which === 'a connected') await run(a.connect(name));
      const fromProcess = inProcess((self) => spawnThree((args) => self.spawnOn(name, Worker, args)));
      const fromNode = spawnThree((args) => a.spawnOn(name, Worker, args, { timeout: 5_000 }));
      const right = ['111', '222', '333'];
      expect(await run(Promise.all([fromProcess, fromNode]))).toEqual([right, right]);
    },
  );

  it.each(['another node', 'a global name'])('are those at the call of startChild to %s', async (to) => {
    await run(a.spawnOn(a.name, Top, [], { name: global('top') }));
    const top = a.client(Top, to === 'a global name' ? global('top') : b.spawn(Top));
    const start = (args) => top.startChild(child(Worker, args, { id: `${args[2]}` }));
    expect(await run(spawnThree(start))).toEqual(['111', '222', '333']);
  });

  it('share their objects, but not their array, with spawn and a local startChild', async () => {
    const top = a.client(Top, a.spawn(Top));
    const start = (args) => top.startChild(child(Worker, args, { id: `${args[2]}` }));
    expect(await run(spawnThree(start))).toEqual(['331', '332', '333']);
    expect(await run(spawnThree(async (args) => a.spawn(Worker, args)))).toEqual(['331', '332', '333']);
  });

  it('that have no term reject before a connection exists', async () => {
    await expect(a.spawnOn(b.name, Worker, [() => {}])).rejects.toMatchObject({ code: 'EncodeError' });
  });
});

describe('a spawn with a signal', () => {
  it.each([
    ['late', {}],
    ['lost', {}],
    ['late', { link: true }],
    ['lost', { monitor: true }],
  ])('leaves no orphan if its reply is %s, with %j', async (how, options) => {
    await run(a.connect(b.name));
    if (how === 'late') cluster.pause(b.name);
    else cluster.partitionOneWay([b.name], [a.name]);
    const request = new AbortController();
    cluster.clock.setTimeout(() => request.abort(new Error('too late')), 500);
    const spawned = inProcess((self) =>
      self.spawnOn(b.name, Worker, [], { ...options, signal: request.signal }),
    );
    await expect(run(spawned)).rejects.toThrow('too late');
    if (how === 'late') cluster.resume(b.name);
    else expect(workers(b)).toHaveLength(1);
    await cluster.advance(200_000);
    expect(workers(b)).toEqual([]);
  });

  it('leaves no orphan if it is aborted in the turn of its start', async () => {
    const request = new AbortController();
    const spawned = a.spawnOn(a.name, Worker, [], { signal: request.signal, timeout: 1_000 });
    request.abort(new Error('too late'));
    await expect(spawned).rejects.toThrow('too late');
    await cluster.advance(100);
    expect(workers(a)).toEqual([]);
  });

  it('keeps a process that has started in time', async () => {
    const request = new AbortController();
    await run(a.spawnOn(b.name, Worker, [], { signal: request.signal }));
    request.abort();
    await cluster.advance(1_000);
    cluster.crash(a.name);
    await cluster.advance(200_000);
    expect(workers(b)).toHaveLength(1);
  });
});

it('a supervisor from a spawn with a timeout has no parent, so its node is not ready when it gives up', async () => {
  await run(a.spawnOn(b.name, Doomed, [], { timeout: 1_000 }));
  await cluster.advance(1_000);
  expect([...runtimeOf(b).processes.notReady.keys()]).toEqual(['doomed']);
});
