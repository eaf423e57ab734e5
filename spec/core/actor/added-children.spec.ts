import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  actor,
  atom,
  type ChildOptions,
  child,
  global,
  type Node,
  type SupervisorOptions,
  supervisor,
} from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { seedsFor } from '../../support/seeds.ts';

let cluster: SimCluster;
let starts: { id: string; node: string; atMs: number }[];
let broken: Set<string>;

const run = <T>(work: Promise<T>) => cluster.run(work, { withinMs: 60_000 });
const sleep = (ms: number) => new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, ms));
const Room = actor('room', (self, id = 'room') => {
  starts.push({ id, node: self.node[0], atMs: cluster.nowMs });
  if (broken.has(id)) throw new Error('broken');
  const notes = [];
  self.onMessage((note) => void notes.push(note));
  return {
    note: (note: string) => [...notes, note].slice(0, notes.push(note)),
    close: (reason: string) => self.exit(reason),
    closeIn: (ms: number) => sleep(ms).then(() => self.exit('normal')),
  };
});
const spawnTop = (node: Node, options: SupervisorOptions = {}, children = [], spawnOptions = {}) =>
  node.client(
    node.spawn(
      supervisor('top', options, () => children),
      [],
      { name: 'top', ...spawnOptions },
    ),
    { timeout: 60_000 },
  );
const startsOf = (id: string) => starts.filter((start) => start.id === id);

function simulate(seed: number): void {
  cluster = new SimCluster({ seed });
  starts = [];
  broken = new Set();
}
afterEach(() => cluster.dispose());

describe('a child from startChild that keeps crashing', () => {
  let node: Node;
  beforeEach(async () => {
    simulate(1);
    node = await cluster.start('a');
  });

  async function crashTwoOfThree(options: SupervisorOptions, spawnOptions = {}) {
    const isSimple = options.strategy === 'simple_one_for_one';
    const top = spawnTop(node, options, isSimple ? [child(Room)] : [], spawnOptions);
    const pids = [];
    for (const id of ['x', 'y', 'z'])
      pids.push(await run(top.startChild(isSimple ? [id] : child(Room, [id], { id }))));
    broken = new Set(['x', 'y']);
    for (const pid of pids.slice(0, 2)) node.exit(pid, 'kill');
    await cluster.advance(60_000);
    return { top, pids };
  }

  it.each([
    [{}, 10_000],
    [{ strategy: 'simple_one_for_one' }, 10_000],
    [{ maxBackoff: 1_000 }, 1_000],
  ])('ends no sibling with %j, and pauses for up to %i ms', async (options, longestMs) => {
    const { top, pids } = await crashTwoOfThree(options);
    const times = startsOf('x').map(({ atMs }) => atMs);
    const pauses = times.slice(2).map((atMs, index) => Math.round((atMs - times[index + 1]) / 100) * 100);
    expect([...pauses.slice(0, 3), pauses.at(-1)]).toEqual([100, 200, 400, longestMs]);
    broken.clear();
    await cluster.advance(10_100);
    expect(await run(top.countChildren())).toMatchObject({ active: 3 });
    expect(node.isAlive(pids[2])).toBe(true);
  });

  it.each([
    { intensity: 1 },
    { onGiveUp: () => {} },
    { strategy: 'one_for_all' },
    { strategy: 'rest_for_one' },
  ])('ends its supervisor with %j', async (options) => {
    await crashTwoOfThree(options);
    expect(node.whereis('top')).toBeUndefined();
  });

  it('uses up no restart of the listed children, which keep their limit', async () => {
    const top = spawnTop(node, {}, [child(Room, ['listed'], { id: 'listed', name: 'listed' })]);
    await run(top.startChild(child(Room, [], { name: 'added' })));
    for (const name of ['added', 'added', 'listed', 'listed']) {
      expect(node.whereis('top')).toBeDefined();
      node.exit(node.whereis(name), 'kill');
      await cluster.advance(500);
    }
    expect(node.whereis('top')).toBeUndefined();
  });

  it('restarts at once if it has run for longer than the period', async () => {
    await run(spawnTop(node).startChild(child(Room, [], { name: 'room' })));
    for (let crashes = 1; crashes <= 3; crashes += 1) {
      node.cast('room', 'close', 'crash');
      await cluster.advance(10);
      expect(starts).toHaveLength(crashes + 1);
      await cluster.advance(6_000);
    }
  });

  describe.each([
    ['local', 'room'],
    ['global', global('room')],
  ])('and has a %s name', (kind, name) => {
    let caller: Node;
    let top: ReturnType<typeof spawnTop>;
    // The seventh crash begins a pause of 3.2 s, which is longer than a handover.
    beforeEach(async () => {
      caller = kind === 'local' ? node : await cluster.start('b');
      await cluster.advance(10_000);
      top = spawnTop(node);
      await run(top.startChild(child(Room, [], { name })));
      for (let crashes = 0; crashes < 7; crashes += 1) {
        await run(caller.call(name, 'close', 'crash').catch(() => {}));
        await cluster.advance(50);
      }
      expect(starts).toHaveLength(7);
    });

    it('gets the sends, casts and calls of its pause in their order', async () => {
      caller.send(name, 'send');
      caller.cast(name, 'note', 'cast');
      expect(await run(caller.call(name, 'note', 'call'))).toEqual(['send', 'cast', 'call']);
    });

    it.each(
      Object.entries({
        'terminateChild()': () => run(top.terminateChild('room')),
        'a kill of its supervisor': () => node.exit(node.whereis('top'), 'kill'),
      }),
    )('frees the name and fails waiting calls at %s', async (_what, end) => {
      const waiting = caller.call(name, 'note', 'call').catch((error) => error.reason);
      await cluster.advance(50);
      await end();
      expect(await run(waiting)).toBe(atom('noproc'));
      await cluster.advance(5_000);
      expect([starts.length, node.whereis('room'), node.global.whereis('room')]).toEqual([
        7,
        undefined,
        undefined,
      ]);
    });

    it.runIf(kind === 'global')('starts only once if a late registration ends during its pause', async () => {
      await run(caller.call(name, 'note', 'call'));
      cluster.pause(caller.name);
      node.exit(node.global.whereis('room'), 'kill');
      await cluster.advance(4_000);
      cluster.resume(caller.name);
      await cluster.advance(20_000);
      expect(starts).toHaveLength(9);
    });

    it.runIf(kind === 'global')('passes to a standby in a drain during its pause', async () => {
      await run(spawnTop(caller).startChild(child(Room, [], { name })));
      await run(node.stop({ drain: 10_000 }));
      expect(await run(caller.call(name, 'note', 'call'))).toEqual(['call']);
    });
  });

  it('can be terminated by its last pid during a pause', async () => {
    const top = spawnTop(node, { strategy: 'simple_one_for_one' }, [child(Room)]);
    node.exit(await run(top.startChild([])), 'kill');
    const [{ pid }] = await run(top.whichChildren());
    node.exit(pid, 'kill');
    await run(top.terminateChild(pid));
    await cluster.advance(1_000);
    expect([starts.length, await run(top.whichChildren())]).toEqual([2, []]);
  });

  it('restarts although the mailbox of its supervisor is full at the end of the pause', async () => {
    const top = spawnTop(node, {}, [], { mailbox: { max: 1 } });
    node.exit(await run(top.startChild(child(Room, [], { name: 'room' }))), 'kill');
    await cluster.advance(10);
    node.exit(node.whereis('room'), 'kill');
    await cluster.advance(10);
    void top.startChild(child(actor('slow', () => sleep(1_000).then(() => ({})))));
    await cluster.advance(10);
    node.cast('top', 'countChildren');
    await cluster.advance(2_000);
    expect(node.whereis('room')).toBeDefined();
  });
});

describe.each(seedsFor(3, [819_028_294]))('with seed %i, a child with a global name', (seed) => {
  let nodes: Node[];
  const name = global('room');
  const room = (restart: ChildOptions['restart']) => child(Room, [], { name, restart });
  const sites = () => starts.map(({ node }) => node).join('');
  const counts = (tops) => run(Promise.all(tops.map(async (top) => (await top.countChildren()).specs)));
  async function listOnAll(spec) {
    const tops = [];
    for (const node of nodes) {
      tops.push(spawnTop(node, {}, [spec]));
      await run(tops.at(-1).whichChildren());
    }
    return tops;
  }

  beforeEach(async () => {
    simulate(seed);
    nodes = [await cluster.start('a'), await cluster.start('b'), await cluster.start('c')];
    await cluster.advance(10_000);
  });

  it.each([
    ['temporary', 1],
    ['transient', 3],
  ])('that is %s stays closed after three nodes have started it at once', async (restart, specs) => {
    const tops = nodes.map((node) => spawnTop(node));
    const pids = await run(Promise.all(tops.map((top) => top.startChild(room(restart)))));
    expect(new Set(pids)).toEqual(new Set([nodes[0].global.whereis('room')]));
    expect((await counts(tops)).reduce((sum, count) => sum + count)).toBe(specs);
    nodes[0].cast(name, 'close', 'normal');
    await cluster.advance(20_000);
    expect(starts).toHaveLength(1);
    expect(await counts(tops)).toEqual([0, 0, 0]);
    for (const top of tops) {
      await run(nodes[0].call(await run(top.startChild(room(restart))), 'close', 'normal').catch(() => {}));
      await cluster.advance(100);
    }
    expect(sites().slice(1)).toBe('abc');
  });

  it.each(
    Object.entries({
      'just after': (close, reset) => [close(), reset()],
      'just before': (close, reset) => [reset(), close()],
      'again and again around': async (close, reset) => {
        close();
        for (let resets = 0; resets < 20; resets += 1) {
          reset();
          await cluster.advance(7);
        }
      },
    }),
  )('that is transient stays closed if connections reset %s its end', async (_when, play) => {
    for (const others of [nodes.slice(1, 2), nodes.slice(1)]) {
      starts = [];
      for (const node of nodes)
        await run(spawnTop(node, {}, [room('transient')], { name: `top${others.length}` }).whichChildren());
      await play(
        () => nodes[0].cast(name, 'close', 'normal'),
        () => others.map((other) => cluster.reset(nodes[0].name, other.name)),
      );
      await cluster.advance(30_000);
      expect(sites()).toBe('a');
    }
  });

  it.each([10, 20_000])(
    'that is transient stays closed on a node that is cut off for %i ms, if a third one misses its end',
    async (cutMs) => {
      await listOnAll(room('transient'));
      await cluster.advance(1_000);
      cluster.partition(nodes[0].name, nodes[1].name);
      await cluster.advance(cutMs);
      nodes[0].cast(name, 'close', 'normal');
      cluster.reset(nodes[0].name, nodes[2].name);
      await cluster.advance(30_000);
      expect(sites()).toBe('a');
    },
  );

  it('that is transient passes to a standby after a crash of its node, also if it had closed before', async () => {
    const tops = await listOnAll(room('transient'));
    nodes[0].cast(name, 'close', 'normal');
    await cluster.advance(1_000);
    for (const top of tops) await run(top.restartChild('room'));
    cluster.crash(nodes[0].name);
    await cluster.advance(13_000);
    expect(sites()).toMatch(/^aa[bc]$/);
  });

  it('that is temporary has no standby in a list of children', async () => {
    expect(await counts(await listOnAll(room('temporary')))).toEqual([1, 0, 0]);
    cluster.crash(nodes[0].name);
    await cluster.advance(20_000);
    expect(sites()).toBe('a');
  });

  it.each(['reRegister', 'unregister'])('that is temporary is dropped after %s()', async (how) => {
    const tops = await listOnAll(room('temporary'));
    const { global: names } = nodes[1];
    await run(
      how === 'unregister' ? names.unregister('room') : names.reRegister('room', nodes[1].whereis('top')),
    );
    await cluster.advance(1_000);
    expect([sites(), await counts(tops)]).toEqual(['a', [0, 0, 0]]);
  });

  it.each(['normal', 'shutdown'])(
    'that is transient ends its standbys when it exits with %s',
    async (reason) => {
      const tops = await listOnAll(room('transient'));
      // The standbys must also know a holder that has restarted.
      nodes[0].cast(name, 'close', 'crash');
      await cluster.advance(1_000);
      nodes[0].cast(name, 'close', reason);
      await cluster.advance(20_000);
      expect(sites()).toBe('aa');
      await run(tops[1].restartChild('room'));
      expect(sites()).toBe('aab');
    },
  );

  it('that is transient ends its standbys while its supervisor is busy, and those on its own node', async () => {
    const [top] = await listOnAll(room('transient'));
    await run(spawnTop(nodes[0], {}, [room('transient')], { name: 'second' }).whichChildren());
    const busy = top.startChild(child(actor('slow', () => sleep(10_000).then(() => ({})))));
    nodes[1].cast(name, 'close', 'normal');
    await run(busy);
    await cluster.advance(10_000);
    expect(sites()).toBe('a');
  });

  it('that is transient ends its heir when it finishes during a drain', async () => {
    await listOnAll(room('transient'));
    nodes[0].cast(name, 'closeIn', 1_000);
    await run(nodes[0].stop({ drain: 10_000 }));
    await cluster.advance(20_000);
    expect([sites(), nodes[1].global.whereis('room')]).toEqual(['a', undefined]);
  });

  it.each(
    Object.entries({
      'a stop': () => run(nodes[0].stop()),
      'a drain': () => run(nodes[0].stop({ drain: 10_000 })),
      'terminateChild()': () => run(nodes[0].call('top', 'terminateChild', 'room')),
      'a shutdown from outside': () => nodes[0].exit(nodes[0].global.whereis('room'), atom('shutdown')),
    }),
  )('that is transient passes to a standby after %s', async (_what, end) => {
    await listOnAll(room('transient'));
    await end();
    await cluster.advance(20_000);
    expect(sites()).toMatch(/^a[bc]$/);
  });

  it('that is a transient supervisor passes to a standby when it gives up', async () => {
    const Inner = supervisor('inner', { intensity: 0 }, () => [child(Room, [], { name: 'inner' })]);
    await listOnAll(child(Inner, [], { name, restart: 'transient' }));
    nodes[0].cast('inner', 'close', 'crash');
    await cluster.advance(20_000);
    expect(sites()).toMatch(/^a[bc]$/);
  });
});

it.each(['temporary', 'transient'])(
  'each node answers a repeated start of a %s room with its pid',
  async (restart) => {
    simulate(1);
    const tops = [spawnTop(await cluster.start('a')), spawnTop(await cluster.start('b'))];
    const open = (top, name = 'lobby') =>
      run(top.startChild(child(Room, [], { id: 'room', name: global(name), restart })));
    const pid = await open(tops[0]);
    for (const top of [...tops, ...tops]) expect(await open(top)).toBe(pid);
    await expect(open(tops[0], 'other')).rejects.toThrow('already_started');
    expect(starts).toHaveLength(1);
  },
);
