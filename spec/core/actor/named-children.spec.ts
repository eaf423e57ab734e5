import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  actor,
  atom,
  type ChildSpec,
  child,
  type Deferred,
  global,
  type Node,
  type SupervisorOptions,
  supervisor,
} from '../../../src/index.ts';
import { runtimeOf } from '../../../src/node.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { seedsFor } from '../../support/seeds.ts';
import { startEach } from '../../support/simulated.ts';

let cluster: SimCluster;
let a: Node;
let b: Node;
let c: Node;
/** The starts and ends of leaders, such as `+x a` and `-x a`. */
let lives: string[];
let notes: unknown[];

const run = <T>(work: Promise<T>) => cluster.run(work, { withinMs: 60_000 });
const sleep = (ms: number) => new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, ms));
const range = (length: number) => Array.from({ length }, (_, index) => index);

const Leader = actor('leader', (self, id: string, setup?: () => Promise<unknown>) => {
  const site = self.node[0]!;
  lives.push(`+${id} ${site}`);
  self.signal.addEventListener('abort', () => lives.push(`-${id} ${site}`));
  self.onMessage((message) => void notes.push(message));
  let waiting: Deferred<string> | undefined;
  const methods = {
    work: (ms: number) => sleep(ms).then(() => site),
    note: (value: unknown) => void notes.push(value),
    wait: () => (waiting = self.deferReply<string>()),
    wake: () => waiting?.reply(site),
    loop: async () => {
      await sleep(100);
      self.cast(self.pid as never, 'loop' as never);
    },
  };
  return setup === undefined ? methods : setup().then(() => methods);
});
const Other = actor('other', () => ({ work: sleep }));
const named = (id: string, setup?: () => Promise<unknown>) =>
  child(Leader, [id, setup], { id, name: global(id) });
const leader = (from: Node, id = 'x') => from.client(Leader, global(id), { timeout: 20_000 });
const keepBusy = (node: Node, ms: number) => node.cast(node.spawn(Other), 'work', ms);

function spawnTop(node: Node, children: ChildSpec[], options: SupervisorOptions = { intensity: 0 }) {
  const Top = supervisor('top', options, () => children);
  return node.client(Top, node.spawn(Top), { timeout: 60_000 });
}

async function supervise(node: Node, children: ChildSpec[], options?: SupervisorOptions) {
  const top = spawnTop(node, children, options);
  await run(top.whichChildren());
  return top;
}

/** Resolves with the time that the drain has taken. */
function drain(node: Node, ms = 30_000): Promise<number> {
  const startMs = cluster.nowMs;
  return node.stop({ drain: ms }).then(() => cluster.nowMs - startMs);
}

/** Keeps `x` busy with calls that overlap. Resolves with the results, without repetitions in a row. */
async function callFor(from: Node, ms: number): Promise<string[]> {
  const calls: Promise<string>[] = [];
  for (let left = ms; left > 0; left -= 50) {
    calls.push(
      leader(from)
        .work(50)
        .catch((error) => String(error.reason?.name ?? error)),
    );
    await cluster.advance(50);
  }
  return (await run(Promise.all(calls))).filter((one, index, all) => one !== all[index - 1]);
}

afterEach(() => cluster.dispose());

describe.each(seedsFor(3))('with seed %i', (seed) => {
  beforeEach(async () => {
    [lives, notes] = [[], []];
    cluster = new SimCluster({ seed });
    [a, b, c] = await startEach(cluster, ['a@a.sim', 'b@b.sim', 'c@c.sim'], { discovery: {} });
    await run(Promise.all([a.connect(b.name), a.connect(c.name), b.connect(c.name)]));
    await cluster.advance(5_000);
  });

  describe('a drain with a standby', () => {
    it('moves a child under constant calls, and no call fails', async () => {
      for (const node of [a, b]) await supervise(node, [named('x')]);
      keepBusy(a, 20_000);
      const long = leader(c).work(3_000);
      await cluster.advance(100);
      void drain(a);
      expect(await callFor(c, 5_000)).toEqual(['a', 'b']);
      expect(await callFor(a, 200)).toEqual(['b']);
      expect(await long).toBe('a');
      expect(lives).toEqual(['+x a', '-x a', '+x b']);
    });

    it('starts the standby again if its first setup throws at once', async () => {
      let setups = 0;
      const failOnce = () => {
        if (++setups === 1) throw new Error('not yet');
        return Promise.resolve();
      };
      await supervise(a, [named('x')]);
      await supervise(b, [named('x', failOnce)], { intensity: 3 });
      keepBusy(a, 5_000);
      await run(drain(a));
      await cluster.advance(5_000);
      expect([setups, await run(leader(c).work(0))]).toEqual([2, 'b']);
    });

    it('loses no call, cast or message, and keeps their order', async () => {
      for (const node of [a, b]) await supervise(node, [named('x')]);
      const stopped = drain(a);
      const calls = [];
      for (const step of range(300)) {
        calls.push(leader(c).note(3 * step));
        c.cast(global<typeof Leader>('x'), 'note', 3 * step + 1);
        c.send(global('x'), 3 * step + 2);
        await cluster.advance(0.5);
      }
      await run(Promise.all([...calls, stopped]));
      expect(notes).toEqual(range(900));
      expect(lives).toEqual(['+x a', '-x a', '+x b']);
    });

    it('passes over a standby that drains too, and finds one that appears later', async () => {
      for (const node of [a, b]) await supervise(node, [named('x')]);
      for (const node of [a, b]) keepBusy(node, 20_000);
      for (const node of [a, b]) void drain(node);
      expect(await callFor(c, 2_000)).toEqual(['a']);
      await supervise(c, [named('x')]);
      expect(await callFor(c, 2_000)).toEqual(['a', 'c']);
      expect(lives).toEqual(['+x a', '-x a', '+x c']);
    });

    it('lets a node that begins to drain while it waits for the old child pass the name on', async () => {
      for (const node of [a, b]) await supervise(node, [named('x')]);
      void leader(c).work(3_000);
      await cluster.advance(100);
      void drain(a);
      await cluster.advance(500);
      await supervise(c, [named('x')]);
      const waiting = leader(c).work(0);
      await cluster.advance(100);
      await run(drain(b));
      expect([await waiting, await run(leader(c).work(0))]).toEqual(['b', 'c']);
      expect(lives).toEqual(['+x a', '-x a', '+x b', '-x b', '+x c']);
    });

    it('leaves the name to a child while a deferred reply needs another call', async () => {
      for (const node of [a, b]) await supervise(node, [named('x')]);
      const waiting = leader(c).wait();
      await cluster.advance(100);
      const stopped = drain(a);
      await cluster.advance(5_000);
      await run(leader(c).wake());
      expect(await run(waiting)).toBe('a');
      await run(stopped);
      expect(await run(leader(c).work(0))).toBe('b');
    });

    it('moves a child that keeps sending itself work', async () => {
      for (const node of [a, b]) await supervise(node, [named('x')]);
      await run(leader(c).loop());
      expect(await run(drain(a))).toBeLessThan(5_000);
      expect(await run(leader(c).work(0))).toBe('b');
      expect(lives).toEqual(['+x a', '-x a', '+x b']);
    });

    it.each(['one_for_all', 'rest_for_one'] as const)('restarts no sibling of %s', async (strategy) => {
      // The setup of y waits for x, which moves later.
      const y = (node: Node) => named('y', () => leader(node).work(0));
      for (const node of [a, b])
        await supervise(node, [named('x'), y(node), child(Other, [], { name: 'other' })], {
          strategy,
          intensity: 0,
        });
      const others = [a.whereis('other'), b.whereis('other')];
      keepBusy(a, 20_000);
      void leader(c).work(1_000);
      await cluster.advance(100);
      void drain(a);
      await cluster.advance(2_000);
      expect(await run(Promise.all([leader(c).work(0), leader(c, 'y').work(0)]))).toEqual(['b', 'b']);
      expect(lives).toEqual(['+x a', '+y a', '-y a', '+y b', '-x a', '+x b']);
      expect([a.whereis('other'), b.whereis('other')]).toEqual(others);
    });

    it.each(['a reset', 'a restart of its siblings'])(
      'does not start the standby early after %s',
      async (what) => {
        const options = { strategy: 'one_for_all' } as const;
        for (const node of [a, b])
          await supervise(node, [named('x'), child(Other, [], { name: 'other' })], options);
        const long = leader(c).work(3_000);
        await cluster.advance(100);
        const stopped = drain(a);
        await cluster.advance(500);
        if (what === 'a reset') runtimeOf(b).processes.signals.nodeDown(a.name, new Error('reset'));
        else b.exit(b.whereis('other')!, 'kill');
        await run(Promise.all([long, stopped]));
        expect(await run(leader(c).work(0))).toBe('b');
        expect(lives).toEqual(['+x a', '-x a', '+x b']);
      },
    );

    it('stops the child before a second standby runs, if the first one ends meanwhile', async () => {
      await supervise(a, [named('x')]);
      const top = await supervise(b, [named('x')]);
      a.cast(global<typeof Leader>('x'), 'work', 10_000);
      await cluster.advance(100);
      void drain(a);
      await cluster.advance(500);
      await supervise(c, [named('x')]);
      await run(top.terminateChild('x'));
      await cluster.advance(1_000);
      expect(lives).toEqual(['+x a', '-x a', '+x c']);
    });

    it('asks a node once for the standbys of all names', async () => {
      const children = range(50).map((index) => named(`n${index}`));
      for (const node of [a, b]) await supervise(node, children);
      const asked: unknown[] = [];
      const { processes } = runtimeOf(b);
      processes.named('beamish')!.behaviour!.observe!(({ elements }) => asked.push(elements[0]));
      await run(drain(a));
      await cluster.advance(100);
      expect(lives.filter((life) => life.endsWith(' b'))).toHaveLength(50);
      expect(asked.filter((kind) => kind === atom('in'))).toHaveLength(2);
    });
  });

  describe('a drain without a standby', () => {
    const ways = {
      supervised: () => supervise(a, [named('x')]),
      'registered by hand': () => run(a.global.register('x', a.spawn(Leader, ['x']))),
    };

    it.each(Object.entries(ways))(
      'lets an actor that is %s answer until other work ends',
      async (_, start) => {
        await start();
        keepBusy(a, 3_000);
        const stopped = drain(a);
        expect(await callFor(a, 500)).toEqual(['a']);
        expect(await callFor(c, 2_000)).toEqual(['a']);
        const later = await callFor(c, 2_000);
        expect(later[0]).toBe('a');
        expect(['a', 'draining', 'noproc', 'noconnection']).toEqual(expect.arrayContaining(later));
        expect(await stopped).toBeLessThan(4_000);
      },
    );

    it('refuses calls in the last second, and finishes those that have arrived', async () => {
      await supervise(a, [named('x')]);
      keepBusy(a, 60_000);
      void drain(a, 4_000);
      expect(await callFor(c, 2_900)).toEqual(['a']);
      expect(await callFor(c, 800)).toEqual(['a', 'draining']);
    });

    it('treats a node that does not know the question as one without a standby', async () => {
      for (const node of [a, b]) await supervise(node, [named('x')]);
      b.unregister('beamish');
      b.spawn(Other, [], { name: 'beamish' });
      keepBusy(a, 2_000);
      const stopped = drain(a);
      expect(await callFor(c, 1_500)).toEqual(['a']);
      await run(stopped);
      await cluster.advance(1_000);
      expect(lives).toEqual(['+x a', '-x a', '+x b']);
    });
  });

  describe('while a child restarts', () => {
    /** Kills the child. Its registration waits until `cluster.release()`. */
    async function crash() {
      await supervise(a, [named('x')], { intensity: 1 });
      const pid = a.global.whereis<typeof Leader>('x')!;
      cluster.hold([a.name], [b.name]);
      a.exit(pid, 'kill');
      return pid;
    }

    it.each(['its own', 'another'])(
      'calls, casts and messages of %s node keep their order',
      async (which) => {
        const from = which === 'another' ? c : a;
        await crash();
        const calls = [];
        for (const step of range(200)) {
          if (step === 20) cluster.release();
          calls.push(leader(from).note(3 * step));
          expect(from.cast(global<typeof Leader>('x'), 'note', 3 * step + 1)).toBe(true);
          from.send(global('x'), 3 * step + 2);
          await cluster.advance(0.5);
        }
        await run(Promise.all(calls));
        await cluster.advance(100);
        expect(notes).toEqual(range(600));
      },
    );

    it('a call to the old pid fails, and a cancelled call does not run', async () => {
      const pid = await crash();
      const byPid = c.call(pid, 'note', 'by pid').catch((error) => error.reason);
      const cancelled = c.client(Leader, global('x'), { timeout: 100 }).note('cancelled');
      await expect(run(cancelled)).rejects.toMatchObject({ code: 'CallTimeoutError' });
      await cluster.advance(100);
      cluster.release();
      expect(await run(byPid)).toBe(atom('noproc'));
      await run(leader(c).note('last'));
      expect(notes).toEqual(['last']);
    });

    it('only 10,000 messages wait, and the log tells of the others', async () => {
      await crash();
      const results = range(10_001).map((index) => a.send(global('x'), index));
      expect(results.indexOf(false)).toBe(10_000);
      cluster.release();
      await run(leader(a).work(0));
      expect(notes).toEqual(range(10_000));
      expect(String(cluster.timeline)).toMatch(/"x".*10000 messages.*MESSAGE_DROPPED/);
    });
  });

  describe('a supervisor that starts', () => {
    it('on a starting node lets a call wait for a later child, and starts its children in order', async () => {
      const d = await cluster.start('d@d.sim');
      spawnTop(d, [named('x', () => sleep(1_000).then(() => lives.push('x is ready'))), named('y')]);
      expect(await run(leader(d, 'y').work(0))).toBe('d');
      expect(lives).toEqual(['+x d', 'x is ready', '+y d']);
    });

    it('waits only once for registrations that a frozen node delays', async () => {
      cluster.pause(c.name);
      spawnTop(a, [named('x'), named('y'), named('z'), child(Other, [], { name: 'other' })]);
      await cluster.advance(3_500);
      expect(a.whereis('other')).toBeDefined();
      expect(String(cluster.timeline)).toMatch(/top.*"x".*CHILD_START_DELAYED/);
      cluster.resume(c.name);
      await cluster.advance(2_000);
      expect(lives).toEqual(['+x a', '+y a', '+z a']);
    });

    it.each([
      ['hangs', () => new Promise(() => {})],
      ['fails', () => Promise.reject(new Error('no database'))],
    ])('leaves later names to standbys while the setup of a child %s', async (_, setup) => {
      spawnTop(a, [child(Leader, ['first', setup]), named('x')], { maxBackoff: 10_000 });
      await cluster.advance(100);
      await supervise(b, [named('x')]);
      await cluster.advance(4_000);
      expect(await run(leader(c).work(0))).toBe('b');
    });
  });
});
