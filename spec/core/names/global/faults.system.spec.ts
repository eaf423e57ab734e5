/** What each fault of a node or of the network does to names and locks. All times are virtual, with the default `netTickTime`. */
import { describe, expect, it } from 'vitest';
import { actor, child, global, NameTakenError, type Node, supervisor } from '../../../../src/index.ts';
import {
  all,
  converged,
  namesAgree,
  type SimCluster,
  type SimNodeOptions,
} from '../../../../src/testing/index.ts';
import { warningsTo } from '../../../support/output.ts';
import { variants } from '../../../support/seeds.ts';
import { openCluster, startConnected, startEach } from '../../../support/simulated.ts';
import { slowExcept } from '../../../support/slow.ts';

const ALONE = { discovery: {} };
const PROMPTLY = { withinMs: 2_000 };
const Leader = actor('leader', () => ({}));
const App = supervisor('app', () => [child(Leader, [], { name: global('leader') })]);

const idle = (node: Node) => node.spawn((self) => self.receive());
const register = (node: Node, name: string) =>
  node.global.register(name, idle(node), { timeout: Infinity, ifTaken: 'false' });
const joined = (cluster: SimCluster) =>
  cluster.nodes().every((node) => node.global.members().length === cluster.nodes().length - 1);

/** Starts the first `count` of the nodes `a` to `e`. With `ALONE`, only Beamish itself can connect them again. */
async function joinedCluster(
  count: number,
  options: SimNodeOptions = {},
  cluster = openCluster({ seed: 1 }),
) {
  const [a, b, c, d, e] = await startConnected(cluster, [...'abcde'].slice(0, count), options);
  await cluster.until(all(joined, namesAgree), { withinMs: 10_000 });
  await cluster.advance(3_000);
  return { cluster, a, b, c, d, e };
}

/** Tells in which second from now a promise is fulfilled. */
function timed(cluster: SimCluster, promise: Promise<unknown>) {
  const sinceMs = cluster.nowMs;
  const done = promise.then(() => (cluster.nowMs - sinceMs) / 1_000);
  done.catch(() => {});
  return async (least: number, most: number) =>
    expect(await cluster.run(done, { withinMs: 200_000 })).toSatisfy(
      (seconds: number) => seconds >= least && seconds <= most,
    );
}

/** Enters the lock, and stays inside until `leave`. */
async function enter(cluster: SimCluster, node: Node, withinMs = 2_000) {
  let leave!: () => void;
  let result!: Promise<string>;
  const entered = new Promise<AbortSignal>((resolve) => {
    result = node.global.trans('lock', (signal) => {
      resolve(signal);
      return new Promise<string>((end) => {
        leave = () => end('done');
      });
    });
    result.catch(() => {});
  });
  const signal = await cluster.run(entered, { withinMs });
  const aborted = new Promise((resolve) => signal.addEventListener('abort', resolve));
  return { signal, aborted, result, leave };
}

const lock = (node: Node, id = 'lock') => node.global.trans(id, () => 'entered');
const tryLock = (cluster: SimCluster, node: Node) =>
  cluster.run(node.global.trans('lock', () => 'entered', { retries: 0 }));

/** The first node leads, and the others are its standbys. */
async function lead(cluster: SimCluster, ...nodes: Node[]) {
  for (const node of nodes) {
    node.spawn(App);
    await cluster.advance(500);
  }
  return nodes[0]!.global.whereis('leader')!;
}

function eventsOf(...nodes: Node[]): string[] {
  const events: string[] = [];
  for (const node of nodes)
    for (const event of ['registered', 'unregistered', 'conflict'] as const)
      node.global.on(event, (name: unknown) => events.push(`${node.name} ${event} ${name}`));
  return events;
}

describe('a silent node', () => {
  it('holds up names and locks for 11 s, while links and monitors keep netTickTime', async () => {
    const { cluster, a, b, c } = await joinedCluster(3);
    const remote = idle(c);
    const ended = (kind: 'link' | 'monitor') =>
      new Promise((resolve) =>
        a.spawn(async (self) => {
          self.trapExit = true;
          self[kind](remote);
          resolve(await self.receive());
        }),
      );
    const [link, monitor] = [timed(cluster, ended('link')), timed(cluster, ended('monitor'))];
    await cluster.advance(100);
    cluster.pause(c.name);
    for (const within of [timed(cluster, register(a, 'x')), timed(cluster, lock(b))]) await within(10, 13);
    await cluster.run(Promise.all([register(b, 'y'), lock(a)]), PROMPTLY);
    expect(a.nodes()).toContain(c.name);
    await link(59, 76);
    await monitor(59, 76);
  });

  it('is given up sooner if netTickTime is under 10 s', async () => {
    const { cluster, a, c } = await joinedCluster(3, { netTickTime: 4_000 });
    cluster.pause(c.name);
    await timed(cluster, register(a, 'x'))(4, 6);
  });

  it('loses its name to a standby after 11 s, and does not take it back when it thaws', async () => {
    const { cluster, a, b, c } = await joinedCluster(3);
    const first = await lead(cluster, a, b);
    cluster.pause(a.name);
    await timed(cluster, new Promise((resolve) => c.global.on('registered', resolve)))(10, 14);
    const second = c.global.whereis('leader')!;
    cluster.resume(a.name);
    await cluster.advance(5_000);
    expect([second.node, a.global.whereis('leader'), a.isAlive(first)]).toEqual([b.name, second, false]);
  });

  it('gives up nobody when it thaws', async () => {
    const { cluster, a, b } = await joinedCluster(3);
    await cluster.run(register(b, 'x'));
    const events = eventsOf(a);
    cluster.pause(a.name);
    await cluster.advance(30_000);
    cluster.resume(a.name);
    await cluster.advance(15_000);
    expect([events, joined(cluster)]).toEqual([[], true]);
  });

  it.each([
    ['register', (node: Node) => node.global.register('x', idle(node), { timeout: 6_000 })],
    ['trans', (node: Node) => node.global.trans('x', () => {}, { timeout: 6_000 })],
  ])('is named by the timeout of %s, also without a connection', async (_, ask) => {
    const { cluster, a, b, c } = await joinedCluster(3);
    cluster.partition(c.name, [a.name, b.name]);
    cluster.reset(b.name, c.name);
    await cluster.advance(100);
    const errors = await cluster.run(Promise.all([a, b].map((node) => ask(node).then(String, String))));
    for (const error of errors) expect(error).toMatch(/within 6000 ms: .*c@c\.sim/);
  });
});

describe('a node that has ended', () => {
  it.each([
    ['it has stopped', (cluster: SimCluster) => cluster.stop('c')],
    ['its port refuses', (cluster: SimCluster) => cluster.crash('c', { silently: false })],
  ])('frees its names and locks at once if %s', async (_, end) => {
    const { cluster, a, c } = await joinedCluster(3);
    await cluster.run(Promise.all([register(c, 'x'), c.global.setLock('lock')]));
    await end(cluster);
    await cluster.until(() => a.global.whereis('x') === undefined, PROMPTLY);
    expect(await cluster.run(Promise.all([register(a, 'x'), lock(a)]), PROMPTLY)).toEqual([true, 'entered']);
  });

  it('does not vote', async () => {
    const { cluster, a, b, c, d } = await joinedCluster(4);
    await cluster.stop(d.name);
    cluster.pause(a.name);
    for (const within of [timed(cluster, register(b, 'x')), timed(cluster, lock(c))]) await within(10, 13);
  });

  it.each(variants([0, 3_000, 20_000], 2))(
    'by a loss of power, and returns after %i ms, finds the names and locks',
    async (awayMs) => {
      const { cluster, a, b, c } = await joinedCluster(3);
      await cluster.run(register(a, 'x'));
      const { signal } = await enter(cluster, b);
      cluster.crash(c.name);
      await cluster.advance(awayMs);
      const next = await cluster.restart(c.name);
      expect(await cluster.run(register(next, 'x'), { withinMs: 8_000 })).toBe(false);
      await expect(tryLock(cluster, next)).rejects.toThrow(NameTakenError);
      expect(signal.aborted).toBe(false);
    },
  );
});

describe('in a partition', () => {
  it('the majority goes on after 11 s, and the minority after 60 s', async () => {
    const { cluster, a, b, c } = await joinedCluster(3);
    cluster.partition(a.name, [b.name, c.name]);
    const minority = [timed(cluster, register(a, 'x')), timed(cluster, lock(a, 'other'))];
    for (const within of [timed(cluster, register(b, 'y')), timed(cluster, lock(c))]) await within(10, 13);
    for (const within of minority) await within(60, 70);
  });

  it('of two halves, the one with the smallest name is the majority', async () => {
    const { cluster, a, b, c, d } = await joinedCluster(4);
    cluster.partition([a.name, d.name], [b.name, c.name]);
    const [winner, loser] = [timed(cluster, register(d, 'x')), timed(cluster, register(b, 'y'))];
    await winner(10, 13);
    await loser(60, 70);
  });

  it('a node without a majority holds up no neighbour', async () => {
    const { cluster, a, b, c, d, e } = await joinedCluster(5);
    cluster.partition(a.name, [c.name, d.name, e.name]);
    const waiting = [timed(cluster, register(a, 'x')), timed(cluster, lock(a))];
    await timed(cluster, register(b, 'y'))(0, 15);
    await cluster.advance(15_000);
    await cluster.run(Promise.all([register(b, 'z'), register(c, 'w'), lock(b)]), PROMPTLY);
    for (const within of waiting) await within(60, 70);
  });
});

describe('a broken connection', () => {
  it.each(['reset', 'halfOpen'] as const)(
    'is repaired after a %s, frees nothing, and causes no event of a name',
    async (fault) => {
      const { cluster, a, b, c } = await joinedCluster(3, ALONE);
      const leader = await lead(cluster, a, b, c);
      const { signal } = await enter(cluster, a);
      const events = eventsOf(a, b, c);
      cluster[fault](a.name, b.name);
      await expect(tryLock(cluster, b)).rejects.toThrow(NameTakenError);
      await cluster.until(all(converged, joined), PROMPTLY);
      await cluster.advance(15_000);
      expect([events, signal.aborted, b.global.whereis('leader')]).toEqual([[], false, leader]);
    },
  );

  it('stays closed after disconnect(), and no name is given twice', async () => {
    const { cluster, a, b, c } = await joinedCluster(3, ALONE);
    await cluster.run(register(a, 'before'));
    a.disconnect(b.name);
    await cluster.advance(100);
    expect(await cluster.run(register(b, 'before'))).toBe(false);
    const both = await cluster.run(Promise.all([register(a, 'after'), register(b, 'after')]));
    expect(both.sort()).toEqual([false, true]);
    await cluster.advance(70_000);
    expect(await cluster.run(register(b, 'before'))).toBe(false);
    expect([a.nodes(), b.nodes(), c.nodes().length]).toEqual([[c.name], [c.name], 2]);
  });
});

slowExcept(describe, 0).each(['ac', 'ca'])('no repair undoes a disconnect() between %s', (roles) => {
  const FAULTS: Record<string, (cluster: SimCluster, one: Node, other: Node) => unknown> = {
    'an unnoticed reset': (cluster, one, other) => cluster.reset(one.name, other.name),
    'a reset': async (cluster, one, other) => {
      cluster.reset(one.name, other.name);
      await cluster.until(() => !one.nodes().includes(other.name), PROMPTLY);
    },
    'a cut': (cluster, one, other) => cluster.partition(one.name, other.name),
    'a reset and a cut': async (cluster, one, other) => {
      cluster.reset(one.name, other.name);
      cluster.partition(one.name, other.name);
      await cluster.advance(2_000);
    },
  };

  it.each(Object.entries(FAULTS))('after %s, but either program can connect again', async (_, fault) => {
    const { cluster } = await joinedCluster(3, ALONE);
    const [one, other] = [...roles].map((name) => cluster.node(name)) as [Node, Node];
    const ups: unknown[] = [];
    for (const node of [one, other]) node.on('nodeup', (name) => ups.push(name));
    for (const again of [() => other.connect(one.name), () => one.send(idle(other), 'hello')]) {
      await fault(cluster, one, other);
      one.disconnect(other.name);
      await cluster.advance(70_000);
      cluster.heal();
      await cluster.advance(70_000);
      expect([ups, one.nodes(), other.nodes()]).toEqual([[], ['b@b.sim'], ['b@b.sim']]);
      await cluster.run(Promise.all([lock(one), lock(other)]), PROMPTLY);
      await cluster.run(Promise.resolve(again()));
      await cluster.until(joined, PROMPTLY);
      cluster.reset(one.name, other.name);
      await cluster.advance(3_000);
      expect(ups.splice(0)).toHaveLength(4);
    }
  });
});

it('a late answer of the name server does not undo a disconnect()', async () => {
  const { cluster, a, b, c } = await joinedCluster(3, ALONE);
  cluster.pause(a.name);
  c.disconnect(a.name);
  await cluster.advance(2_000);
  c.disconnect(b.name);
  await cluster.advance(4_000);
  cluster.resume(a.name);
  await cluster.advance(15_000);
  expect(c.nodes()).toEqual([]);
});

it('two nodes wait for nobody after a reset and a disconnect()', async () => {
  const { cluster, a, b } = await joinedCluster(2, ALONE);
  cluster.reset(a.name, b.name);
  await cluster.until(() => b.nodes().length === 0, PROMPTLY);
  b.disconnect(a.name);
  await cluster.run(Promise.all([a, b].flatMap((node) => [lock(node), register(node, 'x')])), PROMPTLY);
  expect(b.nodes()).toEqual([]);
});

describe.each(['partition', 'partitionOneWay'] as const)('a lasting %s between two of three nodes', (cut) => {
  it('costs the third nothing, and the two 11 s', async () => {
    const { cluster, a, b, c } = await joinedCluster(3);
    cluster[cut](a.name, b.name);
    await cluster.run(register(c, 'first'), PROMPTLY);
    const ends = [timed(cluster, register(a, 'of a')), timed(cluster, register(b, 'of b'))];
    for (let turn = 0; turn < 18; turn++) {
      await cluster.run(Promise.all([register(c, `${turn}`), lock(c)]), PROMPTLY);
      await cluster.advance(5_000);
    }
    for (const within of ends) await within(10, 15);
    expect(c.global.members().sort()).toEqual([a.name, b.name]);
  });

  it('starts no standby, and gives out no name that is taken', async () => {
    const { cluster, a, b, c } = await joinedCluster(3);
    const leader = await lead(cluster, a, b, c);
    const events = eventsOf(a, b, c);
    cluster[cut](a.name, b.name);
    await cluster.advance(90_000);
    expect([events, b.global.whereis('leader')]).toEqual([[], leader]);
    expect(await cluster.run(register(a, 'new'))).toBe(true);
    expect(await cluster.run(register(b, 'new'), PROMPTLY)).toBe(false);
    cluster.heal();
    await cluster.until(all(joined, namesAgree), { withinMs: 60_000 });
    expect(a.isAlive(leader)).toBe(true);
  });

  it.each(['b', 'c'] as const)('takes no name away if it begins as %s gets the name', async (other) => {
    const nodes = await joinedCluster(3);
    const { cluster, a, b, c } = nodes;
    const lost: string[] = [];
    for (const node of [a, b, c]) node.global.on('unregistered', () => lost.push(node.name));
    nodes[other].global.on('registered', () => cluster[cut](a.name, nodes[other].name));
    const pid = idle(a);
    await cluster.run(a.global.register('x', pid, { timeout: Infinity }), { withinMs: 30_000 });
    await cluster.advance(30_000);
    expect([lost, [a, b, c].map((node) => node.global.whereis('x'))]).toEqual([[], [pid, pid, pid]]);
  });

  it.each(['a', 'c'] as const)('takes no such name away from its next holder on %s', async (host) => {
    const nodes = await joinedCluster(3);
    const { cluster, a, b, c } = nodes;
    b.global.on('registered', () => cluster[cut](a.name, b.name));
    await cluster.run(register(a, 'x'), { withinMs: 30_000 });
    await cluster.advance(30_000);
    await cluster.run(a.global.unregister('x'));
    await cluster.until(() => b.global.whereis('x') === undefined, PROMPTLY);
    const pid = idle(nodes[host]);
    await cluster.run(a.global.register('x', pid));
    await cluster.advance(30_000);
    expect([a, b, c].map((node) => node.global.whereis('x'))).toEqual([pid, pid, pid]);
  });

  it('leaves a lock with its holder, and frees it for the third when the function ends', async () => {
    const { cluster, a, b, c } = await joinedCluster(3);
    const { signal, result, leave } = await enter(cluster, a);
    cluster[cut](a.name, b.name);
    await cluster.advance(90_000);
    await expect(tryLock(cluster, b)).rejects.toThrow(NameTakenError);
    expect(signal.aborted).toBe(false);
    leave();
    expect(await cluster.run(result, PROMPTLY)).toBe('done');
    await cluster.run(lock(c), { withinMs: 5_000 });
  });
});

it('members that have lost each other pass an unregister() on to one that its sender has lost', async () => {
  const { cluster, a, b, c, d } = await joinedCluster(4);
  await cluster.run(register(c, 'x'));
  cluster.partition(a.name, b.name);
  cluster.partition(c.name, d.name);
  await cluster.advance(30_000);
  await cluster.run(a.global.unregister('x'), PROMPTLY);
  await cluster.advance(5_000);
  cluster.heal();
  await cluster.until(all(joined, namesAgree), { withinMs: 60_000 });
  expect(a.global.whereis('x')).toBeUndefined();
});

it('members agree after the end of a node whose reRegister() a cut has kept from one of them', async () => {
  const { cluster, a, b, c, d, e } = await joinedCluster(5);
  await cluster.run(register(d, 'x'));
  await cluster.advance(1_000);
  b.global.on('registered', () => cluster.partition(a.name, [b.name, d.name]));
  a.global.reRegister('x', idle(a), { timeout: Infinity }).catch(() => {});
  await cluster.advance(30_000);
  cluster.crash(a.name);
  await cluster.advance(30_000);
  expect(new Set([b, c, d, e].map((node) => node.global.whereis('x'))).size).toBe(1);
});

it.each(variants([1, 2, 3, 4, 5, 6], 6))(
  'no name vanishes while 35 % of the packets are lost: seed %i',
  async (seed) => {
    const { cluster, a, b, c } = await joinedCluster(3, {}, openCluster({ seed }));
    await lead(cluster, a, b, c);
    const events = eventsOf(a, b, c);
    cluster.link(cluster.names(), cluster.names(), { loss: 0.35 });
    await cluster.advance(120_000);
    expect(events).toEqual([]);
  },
);

describe('a holder that is cut off', () => {
  it('is told after 40 s, and the lock passes on after 60 s', async () => {
    const { cluster, a, b, c } = await joinedCluster(3);
    const { aborted, result, leave } = await enter(cluster, a);
    cluster.partition(a.name, [b.name, c.name]);
    const next = timed(cluster, lock(b));
    await timed(cluster, aborted)(38, 40);
    await next(60, 84);
    leave();
    await expect(cluster.run(result)).rejects.toThrow(/lost the lock.*no majority/);
  });

  it('logs the loss of a lock of setLock() once', async () => {
    const lines: string[] = [];
    const warn = (line: unknown) => void (String(line).includes('LOCK_LOST') && lines.push(String(line)));
    const { cluster, a, b, c } = await joinedCluster(3, { log: warningsTo(warn) });
    await cluster.run(a.global.setLock('lock'));
    cluster.partition(a.name, [b.name, c.name]);
    await cluster.advance(55_000);
    expect(lines).toEqual([expect.stringContaining('has lost the lock "lock": no majority')]);
  });

  it('learns from delLock() that another process has had its lock of setLock()', async () => {
    const { cluster, a, b, c } = await joinedCluster(3);
    await cluster.run(a.global.setLock('lock'));
    cluster.pause(a.name);
    await cluster.run(
      b.global.trans('lock', () => {}),
      { withinMs: 100_000 },
    );
    cluster.resume(a.name);
    await cluster.advance(30_000);
    await expect(cluster.run(a.global.delLock('lock'))).rejects.toThrow('has lost the lock "lock"');
    await cluster.run(a.global.delLock('lock'));
    expect(await cluster.run(c.global.setLock('lock', { retries: 0 }))).toBe(true);
  });

  it('gets no error from delLock() if no node has freed the lock', async () => {
    const { cluster, a, b } = await joinedCluster(3);
    await cluster.run(a.global.setLock('lock'));
    cluster.pause(a.name);
    await cluster.advance(45_000);
    cluster.resume(a.name);
    await cluster.advance(10_000);
    await cluster.run(a.global.delLock('lock'));
    expect(await cluster.run(b.global.setLock('lock', { retries: 0 }))).toBe(true);
  });

  it.each([
    ['is cut off', (cluster: SimCluster) => cluster.partition('a', ['b', 'c'])],
    ['is frozen', (cluster: SimCluster) => cluster.pause('a')],
    [
      'has lost its connections',
      (cluster: SimCluster) => {
        cluster.partition('a', ['b', 'c']);
        for (const other of 'bc') cluster.reset('a', other);
      },
    ],
  ])('keeps the lock of setLock() for 60 s if it %s', async (_, fault) => {
    const { cluster, a, b } = await joinedCluster(3);
    await cluster.run(a.global.setLock('lock'));
    fault(cluster);
    await timed(cluster, b.global.setLock('lock'))(60, 84);
  });

  it('is told when it meets a rival', async () => {
    const { cluster, a, b } = await joinedCluster(2, ALONE);
    const c = await cluster.start('c', ALONE);
    const [one, other] = [await enter(cluster, a), await enter(cluster, c, 5_000)];
    for (const { name } of [a, b]) await cluster.run(c.connect(name));
    await cluster.run(other.aborted, { withinMs: 5_000 });
    other.leave();
    await expect(cluster.run(other.result)).rejects.toThrow(NameTakenError);
    one.leave();
    await cluster.run(lock(b), { withinMs: 10_000 });
  });
});

describe('a holder that was frozen', () => {
  async function freezeFor(ms: number, meanwhile: (other: Node) => Promise<unknown> = async () => {}) {
    const { cluster, a, b } = await joinedCluster(3);
    const held = await enter(cluster, a);
    cluster.pause(a.name);
    const other = meanwhile(b);
    await cluster.advance(ms);
    await cluster.run(other, PROMPTLY);
    cluster.resume(a.name);
    return { cluster, ...held };
  }

  it('for 30 s keeps the lock', async () => {
    const { cluster, signal } = await freezeFor(30_000);
    await cluster.advance(45_000);
    expect(signal.aborted).toBe(false);
  });

  it('for 45 s reads `aborted` before any timer, but trans() resolves, because no node has freed the lock', async () => {
    const { cluster, signal, result, leave } = await freezeFor(45_000);
    expect(signal.aborted).toBe(true);
    await cluster.advance(3_000);
    leave();
    expect(await cluster.run(result)).toBe('done');
  });

  it('while another node had the lock gets a rejection from trans()', async () => {
    const { cluster, signal, result, leave } = await freezeFor(72_000, lock);
    expect(() => signal.throwIfAborted()).toThrow(/lost the lock/);
    await cluster.advance(5_000);
    leave();
    await expect(cluster.run(result)).rejects.toThrow(/lost the lock/);
  });
});

describe('a new node', () => {
  it('that cannot reach one member waits no longer than for a silent node, and respects its names and locks', async () => {
    const { cluster, a } = await joinedCluster(3);
    await cluster.run(register(a, 'x'));
    await enter(cluster, a);
    cluster.partition('d', a.name);
    const d = await cluster.start('d');
    const taken = register(d, 'x');
    await timed(cluster, Promise.all([taken, register(d, 'y'), lock(d, 'other')]))(0, 15);
    expect(await taken).toBe(false);
    await expect(tryLock(cluster, d)).rejects.toThrow(NameTakenError);
  });

  it('whose peer vanishes before the exchange of names waits no longer than for a silent node', async () => {
    const { cluster, a } = await joinedCluster(3);
    await cluster.run(register(a, 'x'));
    const d = await cluster.start('d');
    await cluster.until(() => d.nodes().includes('c@c.sim'), { withinMs: 5_000 });
    expect(d.global.members()).toEqual([]);
    cluster.crash('c');
    const taken = register(d, 'x');
    await timed(cluster, Promise.all([taken, register(d, 'y'), lock(d)]))(0, 15);
    expect(await taken).toBe(false);
  });

  it('waits for a lock that the only other node has taken during its drain', async () => {
    const { cluster, a } = await joinedCluster(1);
    const first = a.global.trans(
      'earlier',
      () => new Promise((end) => cluster.clock.setTimeout(() => end(0), 2_000)),
    );
    await cluster.advance(100);
    const stopped = a.stop({ drain: 60_000 });
    await cluster.advance(1_000);
    const { signal, leave } = await enter(cluster, a);
    await cluster.run(first);
    const next = timed(cluster, lock(await cluster.start('b')));
    await cluster.advance(20_000);
    expect(signal.aborted).toBe(false);
    leave();
    await cluster.run(stopped);
    await next(20, 30);
  });
});

describe('a node that stops', () => {
  it('refuses new locks, aborts the signals, and frees a lock only after its function', async () => {
    const { cluster, a, b } = await joinedCluster(2);
    const { signal, leave } = await enter(cluster, a);
    const stopped = timed(cluster, a.stop());
    await cluster.advance(100);
    expect(signal.aborted).toBe(true);
    await expect(cluster.run(lock(a, 'other'))).rejects.toThrow(/stop/);
    await cluster.advance(2_000);
    await expect(tryLock(cluster, b)).rejects.toThrow(NameTakenError);
    leave();
    await stopped(2, 3);
    expect(await tryLock(cluster, b)).toBe('entered');
  });

  it('waits at most 5 s for a function that ignores its signal', async () => {
    const { cluster, a, b } = await joinedCluster(2);
    await enter(cluster, a);
    await timed(cluster, a.stop())(2, 5);
    await cluster.run(lock(b), PROMPTLY);
  });
});

describe('in a conflict over a name', () => {
  async function expectWinner(cluster: SimCluster, winner: Node, loser: Node, meet: () => unknown) {
    const [kept, lost] = [winner.global.whereis('x')!, loser.global.whereis('x')!];
    expect([kept.node, lost.node]).toEqual([winner.name, loser.name]);
    await meet();
    await cluster.until(
      all(joined, namesAgree, () => !loser.isAlive(lost) || !winner.isAlive(kept)),
      { withinMs: 60_000 },
    );
    expect([loser.global.whereis('x'), winner.isAlive(kept)]).toEqual([kept, true]);
  }

  it('the larger side wins over an older registration and a smaller node name', async () => {
    const { cluster, a, b, c } = await joinedCluster(3);
    await cluster.run(register(a, 'x'));
    cluster.partition(a.name, [b.name, c.name]);
    await cluster.advance(15_000);
    await cluster.run(register(c, 'x'));
    await expectWinner(cluster, c, a, () => cluster.heal());
  });

  it('the larger side also wins if the two owners cannot reach each other yet', async () => {
    const { cluster, a, b, c } = await joinedCluster(3);
    await cluster.run(register(a, 'x'));
    cluster.partition(a.name, [b.name, c.name]);
    await cluster.advance(15_000);
    await cluster.run(register(c, 'x'));
    await expectWinner(cluster, c, a, async () => {
      cluster.heal();
      cluster.partition(a.name, c.name);
      await cluster.advance(30_000);
      cluster.heal();
    });
  });

  it('a frozen node loses to an equal side that had given it up', async () => {
    const { cluster, a, b } = await joinedCluster(2);
    await cluster.run(register(a, 'x'));
    cluster.pause(a.name);
    await cluster.advance(65_000);
    await cluster.run(register(b, 'x'));
    await expectWinner(cluster, b, a, () => cluster.resume(a.name));
  });

  it.each([
    ['the older registration wins a tie', 2_000, 'b', 'a'],
    ['the smaller node name wins if the registrations are equally old', 0, 'a', 'b'],
  ])('%s', async (_, laterMs, winner, loser) => {
    const cluster = openCluster({ seed: 1 });
    const [a, b] = [await cluster.start('a', ALONE), await cluster.start('b', ALONE)];
    await cluster.advance(3_000);
    await cluster.run(register(b, 'x'));
    await cluster.advance(laterMs);
    await cluster.run(register(a, 'x'));
    await expectWinner(cluster, cluster.node(winner), cluster.node(loser), () =>
      cluster.run(a.connect(b.name)),
    );
  });
});

it('an idle node sends each peer a heartbeat each second, in at most 500 bytes a minute', async () => {
  const { cluster, a } = await joinedCluster(3, {}, openCluster({ seed: 1, skipIdle: false }));
  const written = () => a.inspect().connections.map(({ writtenBytes }) => writtenBytes);
  const before = written();
  await cluster.advance(60_000);
  const inRange = expect.toSatisfy((bytes: number) => bytes >= 59 * 5 && bytes <= 500);
  expect(written().map((bytes, at) => bytes - before[at]!)).toEqual([inRange, inRange]);
});

describe('a lock has one holder', () => {
  it('if a new node joins only the minority', async () => {
    const { cluster, a, b, c } = await joinedCluster(3, ALONE);
    cluster.partition(a.name, [b.name, c.name]);
    const first = await enter(cluster, b, 15_000);
    const d = await cluster.start('d', ALONE);
    cluster.partition(d.name, [b.name, c.name]);
    await cluster.run(d.connect(a.name));
    await expect(enter(cluster, d, 45_000)).rejects.toThrow(/did not settle/);
    expect(first.signal.aborted).toBe(false);
  });

  it.each(['stop', 'kill'])('if the majority admits a new node, and then ends by a %s', async (end) => {
    const { cluster, a, b } = await joinedCluster(2, ALONE);
    cluster.partition(b.name, [a.name, 'c']);
    const waited = timed(cluster, lock(b));
    await cluster.advance(4_000);
    const c = await cluster.start('c', ALONE);
    await cluster.run(c.connect(a.name));
    await enter(cluster, c, 15_000);
    await cluster.advance(3_000);
    if (end === 'stop') await cluster.stop(a.name);
    else cluster.crash(a.name, { silently: false });
    await cluster.advance(2_000);
    cluster.heal();
    cluster.partition(b.name, c.name);
    await waited(60, 65);
  });

  it('if all other nodes restart while its holder is cut off', async () => {
    const { cluster, a, b, c } = await joinedCluster(3);
    const first = await enter(cluster, c);
    cluster.partition(c.name, [a.name, b.name]);
    await cluster.advance(12_000);
    for (const { name } of [a, b]) {
      await cluster.stop(name);
      await cluster.restart(name);
      await cluster.advance(3_000);
    }
    await enter(cluster, cluster.node(a.name), 70_000);
    expect(first.signal.aborted).toBe(true);
  });

  it('if a new node joins a holder that is cut off', async () => {
    const { cluster, a, b, c } = await joinedCluster(3, ALONE);
    const first = await enter(cluster, a);
    cluster.partition(a.name, [b.name, c.name]);
    cluster.partition('d', [b.name, c.name]);
    await cluster.advance(6_000);
    await cluster.run((await cluster.start('d', ALONE)).connect(a.name));
    await timed(cluster, first.aborted)(25, 35);
  });

  it('which stays while other nodes come, disconnect and stop', async () => {
    const { cluster, a, b, c } = await joinedCluster(3, ALONE);
    const first = await enter(cluster, a);
    for (const name of 'xyz') {
      const visitor = await cluster.start(name, ALONE);
      await cluster.run(visitor.connect(a.name));
      await cluster.advance(2_000);
      for (const { name } of [a, b, c]) visitor.disconnect(name);
      await cluster.stop(name);
      await cluster.advance(70_000);
    }
    expect(first.signal.aborted).toBe(false);
  });

  it('because disconnect() tells a holder that keeps no majority', async () => {
    const { cluster, a, b, c } = await joinedCluster(3, ALONE);
    const first = await enter(cluster, a);
    a.disconnect(b.name);
    await cluster.advance(10_000);
    expect(first.signal.aborted).toBe(false);
    a.disconnect(c.name);
    await enter(cluster, b, 15_000);
    expect(first.signal.reason).toMatchObject({ message: expect.stringContaining('was disconnected from') });
  });
});

describe.each(['partition', 'partitionOneWay'] as const)('in the first seconds of a %s', (cut) => {
  it.each(['abc', 'bac', 'acb', 'cab', 'bca', 'cba'])('one end holds up no third node: %s', async (roles) => {
    const { cluster } = await joinedCluster(3, ALONE);
    const [one, other, third] = [...roles].map((name) => cluster.node(name)) as [Node, Node, Node];
    cluster[cut](one.name, other.name);
    const ends = [one, other].flatMap((node) => [register(node, node.name), lock(node)]);
    for (let turn = 0; turn < 20; turn++) {
      await cluster.advance(200);
      await cluster.run(Promise.all([register(third, `${turn}`), lock(third)]), { withinMs: 1_500 });
    }
    expect(await cluster.run(Promise.all(ends))).toEqual([true, 'entered', true, 'entered']);
  });
});

it('names and locks work on a network whose answers take a second', async () => {
  const { cluster, a, b } = await joinedCluster(3);
  cluster.link(cluster.names(), cluster.names(), { latencyMs: 500 });
  for (let turn = 0; turn < 20; turn++)
    await cluster.run(Promise.all([register(a, `${turn}`), lock(b)]), {
      withinMs: turn < 1 ? 8_000 : 6_000,
    });
});

it.each([1, 2, 3])('a cut during the first join costs a new node at most 15 s: seed %i', async (seed) => {
  const cluster = openCluster({ seed });
  await startEach(cluster, [...'bdc'], {}, 10_000);
  cluster.pause('c');
  await cluster.advance(50);
  const a = await cluster.start('a');
  await cluster.advance(200);
  cluster.partitionOneWay('d', 'b');
  await timed(cluster, register(a, 'x'))(0, 15);
});

describe('a node that has disconnected from a majority', () => {
  async function leave() {
    const { cluster, a, b, c } = await joinedCluster(3, ALONE);
    const held = await enter(cluster, a);
    const waiting = lock(b);
    for (const { name } of [a, c]) b.disconnect(name);
    return { cluster, a, b, c, held, waiting };
  }

  it('takes no lock for 60 s, because the holder is not told', async () => {
    const { cluster, b, held, waiting } = await leave();
    const alone = timed(cluster, waiting);
    await expect(cluster.run(b.global.trans('lock', () => {}, { timeout: 50_000 }))).rejects.toThrow(
      /disconnected from a@a.sim, c@c.sim, which may have the lock/,
    );
    expect(held.signal.aborted).toBe(false);
    await alone(60, 63);
  });

  it('takes a lock on nodes that it names at once', async () => {
    const { cluster, b, c } = await leave();
    await cluster.run(
      b.global.trans('other', () => {}, { nodes: [c.name] }),
      PROMPTLY,
    );
  });

  it('takes locks as soon as the other nodes have ended', async () => {
    const { cluster, a, c, waiting } = await leave();
    for (const { name } of [a, c]) cluster.crash(name, { silently: false });
    await timed(cluster, waiting)(0, 3);
  });
});

it('nodes without a majority keep no name of a silent node from a node with a majority', async () => {
  const { cluster, a, b, c, d } = await joinedCluster(4);
  await cluster.run(register(a, 'x'));
  cluster.partition(c.name, d.name);
  cluster.pause(a.name);
  await cluster.advance(12_000);
  expect(await cluster.run(register(b, 'x'), PROMPTLY)).toBe(true);
});

it('a node that has disconnected from a majority takes locks if a third node still reaches them', async () => {
  const { cluster, a, b, c, d } = await joinedCluster(5, ALONE);
  for (const { name } of [a, c, d]) b.disconnect(name);
  await timed(cluster, lock(b))(0, 3);
});

it('the seventh cut costs the third node as little as the first', async () => {
  const { cluster, a, b, c } = await joinedCluster(3);
  for (let turn = 0; turn < 7; turn++) {
    cluster.partition(a.name, b.name);
    const ends = Promise.all([register(a, `a${turn}`), lock(a)]);
    await cluster.advance(100);
    await cluster.run(Promise.all([register(c, `c${turn}`), lock(c)]), { withinMs: 1_000 });
    await cluster.run(ends);
    cluster.heal();
    await cluster.until(joined, { withinMs: 60_000 });
    await cluster.advance(5_000);
  }
});

it.each(variants([1, 2, 3, 4, 5, 6], 3))(
  'a cut amid busy nodes costs the third one at most 8 s: seed %i',
  async (seed) => {
    const { cluster, a, b, c } = await joinedCluster(3, ALONE, openCluster({ seed }));
    let count = 0;
    for (const node of [a, b])
      for (const work of [() => register(node, `${count++}`), () => lock(node)])
        void (async () => {
          while (count < 200) await work();
        })().catch(() => {});
    await cluster.advance(100 + 7 * seed);
    cluster.partition(a.name, b.name);
    await timed(cluster, Promise.all([register(c, 'third'), lock(c)]))(0, 8);
  },
);

it.each([1, 2, 3])(
  'a lock that is freed across a new cut is free for the third node once the cut is noticed: seed %i',
  async (seed) => {
    const { cluster, a, b, c } = await joinedCluster(3, ALONE, openCluster({ seed }));
    const { leave } = await enter(cluster, a);
    cluster.partition(a.name, b.name);
    await cluster.advance(900);
    leave();
    await cluster.advance(3_300);
    expect(await tryLock(cluster, c)).toBe('entered');
  },
);

it('a node keeps the locks of a node that its disconnect() has not reached', async () => {
  const { cluster, a, b, c } = await joinedCluster(3, ALONE);
  await enter(cluster, a);
  cluster.partition(a.name, c.name);
  a.disconnect(b.name);
  c.disconnect(a.name);
  await timed(cluster, lock(b))(55, 65);
});

it('a new node takes no lock beside a node that has disconnected from a majority', async () => {
  const { cluster, a, b, c } = await joinedCluster(3, ALONE);
  await enter(cluster, b);
  for (const { name } of [b, c]) a.disconnect(name);
  const d = await cluster.start('d', ALONE);
  await cluster.run(d.connect(a.name));
  await timed(cluster, lock(d))(55, 65);
});

it('a lock works on a network whose answers take six seconds', async () => {
  const { cluster, a } = await joinedCluster(3);
  cluster.link(cluster.names(), cluster.names(), { latencyMs: 200 });
  for (const latencyMs of [1_000, 2_000, 3_000]) {
    await cluster.advance(5_000);
    cluster.link(cluster.names(), cluster.names(), { latencyMs });
  }
  await cluster.advance(10_000);
  await timed(cluster, lock(a))(0, 60);
});

it('a node takes no lock if disconnect() has left it half of the nodes, and the other one stops', async () => {
  const { cluster, a, b, c, d } = await joinedCluster(4, ALONE);
  await enter(cluster, a);
  for (const { name } of [a, c]) b.disconnect(name);
  await cluster.stop(d.name);
  await timed(cluster, lock(b))(55, 65);
});

it('a node that is cut off gets no majority by disconnecting', async () => {
  const { cluster, a, b, c } = await joinedCluster(3, ALONE);
  cluster.partition(b.name, [a.name, c.name]);
  b.disconnect(a.name);
  const minority = [timed(cluster, lock(b)), timed(cluster, register(b, 'x'))];
  await timed(cluster, lock(a))(10, 13);
  for (const within of minority) await within(60, 70);
});

it('a new node goes on waiting when the minority that it has joined stops', async () => {
  const { cluster, a, b } = await joinedCluster(2, ALONE);
  cluster.partition(a.name, [b.name, 'c']);
  await cluster.advance(15_000);
  const c = await cluster.start('c', ALONE);
  await cluster.run(c.connect(b.name));
  await cluster.advance(5_000);
  await cluster.stop(b.name);
  await timed(cluster, lock(c))(38, 65);
});

it('a silent node that came before a new node is no voter for the locks of that node', async () => {
  const { cluster, a, b } = await joinedCluster(2, ALONE);
  cluster.crash(b.name);
  await cluster.advance(4_000);
  const c = await cluster.start('c', ALONE);
  await cluster.run(c.connect(a.name));
  const { signal } = await enter(cluster, c, 15_000);
  await cluster.advance(2_000);
  await cluster.stop(a.name);
  await cluster.advance(70_000);
  expect(signal.aborted).toBe(false);
});

it('nobody waits for a disconnected node that has missed its goodbye, and then ends', async () => {
  const { cluster, a, b } = await joinedCluster(2, ALONE);
  await enter(cluster, a);
  cluster.pause(a.name);
  b.disconnect(a.name);
  await cluster.advance(2_000);
  cluster.crash(a.name, { silently: false });
  await timed(cluster, lock(b))(0, 3);
});

it('a lock outlasts a drain that is longer than its lease, while the other nodes are replaced', {
  tags: 'slow',
}, async () => {
  const { cluster, a, b, c } = await joinedCluster(3);
  const held = await enter(cluster, c);
  const stopped = c.stop({ drain: 300_000 });
  await cluster.advance(50_000);
  const late = await cluster.start('d');
  await cluster.until(() => late.global.members().length === 3, { withinMs: 10_000 });
  for (const node of [a, b]) await cluster.run(node.stop({ drain: 5_000 }));
  let hasEntered = false;
  const next = late.global.trans('lock', () => (hasEntered = true));
  await cluster.advance(100_000);
  expect([held.signal.aborted, hasEntered]).toEqual([false, false]);
  held.leave();
  expect(await cluster.run(held.result)).toBe('done');
  await cluster.run(Promise.all([stopped, next]), { withinMs: 10_000 });
});

describe.each(['a', 'c'] as const)('while %s registers one name after another', (name) => {
  it('a standby on another node takes over, and a new node joins', async () => {
    const { cluster, b, ...nodes } = await joinedCluster(3, {}, openCluster({ seed: 1, latencyMs: [1, 3] }));
    const importer = nodes[name];
    const first = b.spawn(Leader);
    await cluster.run(b.global.register('leader', first));
    b.spawn(App);
    let isOver = false;
    const imported = (async () => {
      const pid = idle(importer);
      for (let count = 0; !isOver; count++) await importer.global.register(count, pid);
    })();
    await cluster.advance(1_000);
    b.exit(first, 'kill');
    await cluster.until(() => ![undefined, first].includes(b.global.whereis('leader')), PROMPTLY);
    const d = await cluster.start('d');
    await cluster.run(register(d, 'new'), { withinMs: 5_000 });
    isOver = true;
    await cluster.run(imported);
  });
});
