import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  actor,
  at,
  atom,
  type ChildSpec,
  child,
  Down,
  global,
  type Node,
  type Self,
  type SupervisorOptions,
  supervisor,
} from '../../../src/index.ts';
import { runtimeOf } from '../../../src/node.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { errorNaming } from '../../support/messages.ts';
import { seedsFor } from '../../support/seeds.ts';
import { startEach } from '../../support/simulated.ts';
import { slowExcept } from '../../support/slow.ts';

let cluster: SimCluster;
let a: Node;
let b: Node;
let c: Node;
let setups: string[];

const name = global('x');
const Counter = actor('counter', (self, count: number) => {
  setups.push(self.node);
  self.trapExit = true;
  if (count < 0) throw new Error('negative start');
  return {
    add: (by: number) => (count += by),
    crash: () => {
      throw new Error('boom');
    },
  };
});
const Hanging = actor('hanging', () => new Promise<object>(() => {}));
const Sibling = actor('sibling', () => ({}));
const named = child(Counter, [10], { name });

const run = <T>(work: Promise<T>) => cluster.run(work);
const add = (from: Node) => from.client(Counter, global('x')).add(1);
const counters = (node: Node) =>
  runtimeOf(node)
    .processes.all()
    .filter(({ label }) => label === 'counter')
    .map(({ pid }) => pid);

async function supervise(node: Node, children: ChildSpec[], options: SupervisorOptions = { intensity: 0 }) {
  const Top = supervisor('top', options, () => children);
  node.spawn(Top, [], { name: 'top' });
  await run(node.client(Top, 'top').whichChildren());
  return c.client(Top, at(node.name, 'top'));
}

async function connect(): Promise<void> {
  await run(Promise.all([a.connect(b.name), a.connect(c.name), b.connect(c.name)]));
  await cluster.advance(10_000);
}

describe.each(seedsFor(8))('with seed %i', (seed) => {
  beforeEach(async () => {
    setups = [];
    cluster = new SimCluster({ seed });
    // Without discovery, the nodes stay apart until a test connects them.
    const options = { actors: [Counter, Hanging], discovery: {} };
    [a, b, c] = await startEach(cluster, ['a@a.sim', 'b@b.sim', 'c@c.sim'], options);
  });
  afterEach(() => cluster.dispose());

  it('the first call gets the reason of a failed setup, by pid and by name, on any node', async () => {
    for (const node of [b, a]) {
      const pid = await run(a.spawnOn(node.name, Counter, [-1], { name: 'n' }));
      await cluster.advance(1_000);
      const byName = a.client(Counter, at(node.name, 'n'));
      await expect(run(a.client(pid).add(1))).rejects.toThrow('negative start');
      await expect(run(byName.add(1))).rejects.toThrow('negative start');
      node.exit(await run(a.spawnOn(node.name, Counter, [1], { name: 'n' })), 'kill');
      await expect(run(byName.add(1))).rejects.toMatchObject({ reason: atom('noproc') });
    }
  });

  it('spawnOn resolves before the setup ends, and the caller knows the global name', async () => {
    expect(
      await run(a.spawnOn(b.name, Hanging, [], { name }).then((pid) => pid === a.global.whereis('x'))),
    ).toBe(true);
  });

  it('of three spawns with one global name, one runs its setup and two throw NameTakenError', async () => {
    await connect();
    const all = [a, b, c].map((node) =>
      a.spawnOn(node.name, Counter, [1], { name }).then(
        () => 'ok',
        (error) => error.code,
      ),
    );
    expect((await run(Promise.all(all))).sort()).toEqual(['NameTakenError', 'NameTakenError', 'ok']);
    expect(setups).toHaveLength(1);
    expect([a, b, c].flatMap(counters)).toHaveLength(1);
  });

  it('a node without global names refuses a global name', async () => {
    const d = await cluster.start('d@d.sim', { actors: [Counter], registry: false });
    await expect(run(a.spawnOn(d.name, Counter, [1], { name }))).rejects.toThrow('registry: false');
    expect(counters(d)).toEqual([]);
  });

  slowExcept(describe, 0, 3).each([{}, { name }, { monitor: true }, { link: true }])(
    'and the options %j',
    (options) => {
      const spawn = () =>
        run(
          new Promise((resolve) =>
            a.spawn(async (self: Self) => {
              self.trapExit = true;
              resolve(self.spawnOn(b.name, Counter, [1], { ...options, timeout: 1_000 }));
              await self.receive((message) => message instanceof Down);
            }),
          ),
        );

      it.each(['late', 'lost'])('a spawn whose reply is %s times out and leaves no orphan', async (how) => {
        await connect();
        if (how === 'late') cluster.pause(b.name);
        else cluster.partitionOneWay([b.name], [a.name]);
        await expect(spawn()).rejects.toMatchObject({ code: 'CallTimeoutError' });
        if (how === 'late') cluster.resume(b.name);
        await cluster.advance(200_000);
        expect(counters(b)).toEqual([]);
      });

      it('a process that has started in time outlives the node of its caller, unless it is linked', async () => {
        await connect();
        await spawn();
        await cluster.advance(2_000);
        cluster.crash(a.name);
        await cluster.advance(200_000);
        expect(counters(b)).toHaveLength('link' in options ? 0 : 1);
      });
    },
  );

  it('a remote supervisor starts a listed child with its options, and survives bad children', async () => {
    const top = await supervise(b, []);
    await expect(run(top.startChild(child(Sibling)))).rejects.toThrow('option actors');
    await expect(run(top.startChild(child(Counter, [-1], { name })))).rejects.toThrow('negative start');
    await expect(run(top.startChild({ ...named, shutdown: -1 }))).rejects.toThrow('invalid_child_spec');
    const pid = await run(
      top.startChild(child(Counter, [10], { id: 'i', name: 'n', restart: 'temporary', shutdown: Infinity })),
    );
    expect(await run(top.whichChildren())).toMatchObject([{ id: 'i', pid }]);
    expect(await run(c.client(Counter, at(b.name, 'n')).add(2))).toBe(12);
    b.exit(pid, 'kill');
    expect(await run(top.whichChildren())).toEqual([]);
  });

  it.each(['one_for_one', 'one_for_all'] as const)(
    'a restart by %s keeps the name from a standby, and the next call finds it',
    async (strategy) => {
      await connect();
      await supervise(b, [child(Sibling, [], { name: 's' }), named], { strategy, intensity: 100 });
      await supervise(a, [named]);
      for (const from of [a, b, c]) {
        expect(
          await run(
            from
              .client(Counter, global('x'))
              .crash()
              .catch(() => add(from)),
          ),
        ).toBe(11);
        b.exit(b.global.whereis('x')!, 'kill');
        expect(await run(add(from))).toBe(11);
        b.exit(b.whereis('s')!, 'kill');
        await cluster.advance(5_000);
      }
      expect(new Set(setups)).toEqual(new Set([b.name]));
    },
  );

  it('a standby delays no sibling, and takes over without a restart', async () => {
    await connect();
    await supervise(a, [named]);
    const top = await supervise(b, [named, child(Sibling)]);
    expect(await run(top.countChildren())).toMatchObject({ specs: 2, active: 1 });
    cluster.crash(a.name);
    await cluster.advance(200_000);
    expect(await run(add(b))).toBe(11);
    expect(setups).toEqual([a.name, b.name]);
  });

  it.each(['one_for_all', 'rest_for_one'] as const)(
    'a standby still takes over after %s has restarted its siblings',
    async (strategy) => {
      await connect();
      await supervise(a, [named]);
      const children = [child(Sibling, [], { name: 's' }), named, child(Sibling, [], { id: 'last' })];
      const top = await supervise(b, children, { strategy, intensity: 1 });
      b.exit(b.whereis('s')!, 'kill');
      expect(await run(top.countChildren())).toMatchObject({ specs: 3, active: 2 });
      await run(a.stop());
      await cluster.advance(5_000);
      expect(setups).toEqual([a.name, b.name]);
    },
  );

  it.each([
    ['free', ['b@b.sim']],
    ['taken', ['a@a.sim']],
  ])('beside a frozen node, a child whose name is %s delays no sibling for long', async (state, expected) => {
    await connect();
    if (state === 'taken') await supervise(a, [named]);
    cluster.pause(c.name);
    await supervise(b, [named, child(Sibling, [], { name: 's' })]);
    expect(b.whereis('s')).toBeDefined();
    cluster.resume(c.name);
    await cluster.advance(10_000);
    expect(await run(add(c))).toBe(11);
    expect(setups).toEqual(expected);
  });

  describe.each(['crashes', 'is killed'])('beside a frozen node, a named child that %s', (how) => {
    async function endChild(): Promise<void> {
      cluster.pause(a.name);
      if (how === 'crashes') await expect(run(b.client(Counter, name).crash())).rejects.toThrow('boom');
      else b.exit(b.global.whereis('x')!, 'kill');
      await cluster.advance(5_000);
    }
    beforeEach(connect);

    it.each(['one_for_all', 'rest_for_one'] as const)('restarts its siblings by %s', async (strategy) => {
      await supervise(b, [named, child(Sibling, [], { name: 's' })], { strategy, intensity: 1 });
      const sibling = b.whereis('s');
      await endChild();
      expect([sibling, undefined]).not.toContain(b.whereis('s'));
      cluster.resume(a.name);
      await cluster.advance(10_000);
      expect(await run(add(c))).toBe(11);
    });

    it('counts as a restart', async () => {
      await supervise(b, [named], { intensity: 0 });
      await endChild();
      expect(b.whereis('top')).toBeUndefined();
    });

    it('does not start again if it is temporary', async () => {
      const top = await supervise(b, [child(Counter, [10], { name, restart: 'temporary' })]);
      await endChild();
      cluster.resume(a.name);
      await cluster.advance(10_000);
      expect([setups, await run(top.whichChildren())]).toEqual([[b.name], []]);
    });
  });

  it('a child that is terminated during a late registration leaves no process and no name', async () => {
    await connect();
    cluster.pause(a.name);
    const top = await supervise(b, [named]);
    await run(top.terminateChild('counter'));
    cluster.resume(a.name);
    await cluster.advance(10_000);
    expect([counters(b), setups, c.global.whereis('x')]).toEqual([[], [], undefined]);
    expect(await run(top.restartChild('counter'))).toBe(b.global.whereis('x'));
  });

  it('a missing node, and global() in place of a name, get errors that say so', async () => {
    await expect(a.spawnOn(a.nodes()[0], Counter, [1])).rejects.toThrow(
      errorNaming('OptionsError', 'node: expected'),
    );
    await expect(a.global.register(name, a.spawn(Sibling))).rejects.toThrow('without global()');
    expect(() => a.global.whereis(name)).toThrow('without global()');
  });

  it('a standby on a draining node leaves the name alone', async () => {
    await connect();
    const holder = await run(a.spawnOn(a.name, Counter, [1], { name }));
    await supervise(b, [named]);
    // This setup keeps the drain going.
    b.spawn(Hanging);
    const stopped = b.stop({ drain: 5_000 });
    a.exit(holder, 'kill');
    await run(stopped);
    expect(setups).toEqual([a.name]);
  });

  it.each([
    ['permanent', named],
    ['transient', child(Counter, [10], { name, restart: 'transient' })],
    ['starting', child(Hanging, [], { name })],
  ])('a %s child that loses a conflict stands by, without a restart', async (_kind, spec) => {
    const winner = await run(a.spawnOn(a.name, Counter, [1], { name }));
    const top = b.client(b.spawn(supervisor('top', { intensity: 0 }, () => [spec])));
    await cluster.advance(1_000);
    expect(b.global.whereis('x')?.node).toBe(b.name);
    await connect();
    expect(b.global.whereis('x')).toBe(winner);
    expect(await run(top.countChildren())).toMatchObject({ specs: 1, active: 0 });
    a.exit(winner, 'kill');
    await cluster.advance(5_000);
    expect(c.global.whereis('x')?.node).toBe(b.name);
  });

  it('a child stops when reRegister takes its name, and a terminated standby stays stopped', async () => {
    await connect();
    const top = await supervise(b, []);
    await run(top.startChild(named));
    const rival = a.spawn(Sibling);
    await run(a.global.reRegister('x', rival));
    expect(await run(top.restartChild('counter'))).toBe(rival);
    expect(counters(b)).toEqual([]);
    await run(top.terminateChild('counter'));
    a.exit(rival, 'kill');
    await cluster.advance(5_000);
    expect(c.global.whereis('x')).toBeUndefined();
  });

  it('a supervisor that gives up leaves the name to a standby', async () => {
    await connect();
    await supervise(a, [named]);
    await supervise(b, [named]);
    await expect(run(c.client(Counter, global('x')).crash())).rejects.toThrow('boom');
    await cluster.advance(5_000);
    expect(setups).toEqual([a.name, b.name]);
    expect(counters(a)).toEqual([]);
  });
});
