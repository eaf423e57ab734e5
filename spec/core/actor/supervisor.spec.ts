import { type Profiler, Session } from 'node:inspector/promises';
import { describe, expect, it } from 'vitest';
import { actor } from '../../../src/core/actor/actor.ts';
import { child } from '../../../src/core/actor/child.ts';
import { type ChildInfo, supervisor } from '../../../src/core/actor/supervisor.ts';
import type { RestartStrategy, SupervisorOptions } from '../../../src/core/actor/supervisor-options.ts';
import { OptionsError } from '../../../src/core/errors.ts';
import type { ProcessSystem } from '../../../src/core/process/system.ts';
import { atom } from '../../../src/core/term/atom.ts';
import type { Pid } from '../../../src/core/term/identifiers.ts';
import { type Tuple, tuple } from '../../../src/core/term/tuple.ts';
import { settled, World } from '../process/world.ts';

class Scene {
  readonly world = new World();
  readonly system: ProcessSystem = this.world.start('a@one');
  readonly events: string[] = [];
  failing = new Set<string>();

  readonly Worker = actor('worker', (self, id: string) => {
    if (this.failing.has(id)) throw new Error(`${id} cannot start`);
    this.events.push(`+${id}`);
    self.onStop(() => this.events.push(`-${id}`));
    return { id: () => id, leave: (reason: unknown) => self.exit(reason) };
  });

  start(options: SupervisorOptions, ids: readonly string[] = ['a', 'b', 'c'], childOptions = {}): Pid {
    const Top = supervisor('top', options, () =>
      ids.map((id) => child(this.Worker, [id], { id, name: id, ...childOptions })),
    );
    return this.system.spawn(Top, [], { name: 'top' });
  }

  call(to: Pid | string, method: string, ...args: unknown[]): Promise<unknown> {
    return this.system.ask(this.system.outside, to, method, args);
  }

  async crash(id: string, reason: unknown = 'boom'): Promise<void> {
    await this.call(id, 'leave', reason).catch(() => {});
    await settled();
    await settled();
  }

  take(): string {
    return this.events.splice(0).join(' ');
  }
}

/** Returns how many functions of `src/` were called while `run` ran. Unlike the time, this does not depend on the machine. */
async function countCalls(run: () => Promise<void>): Promise<number> {
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false });
  await run();
  const { result }: Profiler.TakePreciseCoverageReturnType = await session.post(
    'Profiler.takePreciseCoverage',
  );
  await session.post('Profiler.stopPreciseCoverage');
  session.disconnect();
  const counts = result.flatMap(({ url, functions }) =>
    url.includes('/src/') ? functions.map(({ ranges }) => ranges[0]!.count) : [],
  );
  return counts.reduce((sum, count) => sum + count, 0);
}

describe('supervisor()', () => {
  it.each<[RestartStrategy, string]>([
    ['one_for_one', '-b +b'],
    ['one_for_all', '-b -c -a +a +b +c'],
    ['rest_for_one', '-b -c +b +c'],
  ])('the strategy %s decides which children restart', async (strategy, expected) => {
    const scene = new Scene();
    const top = scene.start({ strategy });
    await scene.call(top, 'countChildren');
    expect(scene.take()).toBe('+a +b +c');
    await scene.crash('b');
    expect(scene.take()).toBe(expected);
    expect(await scene.call('b', 'id')).toBe('b');
    expect(scene.system.isAlive(top)).toBe(true);
  });

  it.each([
    ['permanent', 'normal', true],
    ['permanent', 'boom', true],
    ['transient', 'normal', false],
    ['transient', 'shutdown', false],
    ['transient', 'boom', true],
    ['temporary', 'boom', false],
  ] as const)('a %s child that ended with %s is restarted: %s', async (restart, reason, restarted) => {
    const scene = new Scene();
    const top = scene.start({}, ['a'], { restart });
    await scene.call(top, 'countChildren');
    await scene.crash('a', reason);
    expect(scene.system.whereis('a') !== undefined).toBe(restarted);
    expect(await scene.call(top, 'countChildren')).toMatchObject({
      specs: restart === 'temporary' ? 0 : 1,
      active: restarted ? 1 : 0,
    });
  });

  it('after too many restarts a supervisor stops its children in reverse order and ends with the reason shutdown', async () => {
    const scene = new Scene();
    const top = scene.start({ intensity: 2, period: 1_000 });
    const ended = scene.system.ended(top);
    await scene.call(top, 'countChildren');
    await scene.crash('a');
    await scene.crash('a');
    await scene.world.clock.advance(1_500);
    await scene.crash('a');
    await scene.crash('a');
    expect(scene.system.isAlive(top)).toBe(true);
    scene.take();
    await scene.crash('a');
    expect(await ended).toBe(atom('shutdown'));
    expect(scene.take()).toBe('-a -c -b');
    expect(scene.system.count).toBe(0);
  });

  it('a failed restart is retried and counts as a restart', async () => {
    const scene = new Scene();
    const top = scene.start({ intensity: 3 }, ['a']);
    const ended = scene.system.ended(top);
    await scene.call(top, 'countChildren');
    scene.failing.add('a');
    await scene.crash('a');
    expect(await ended).toBe(atom('shutdown'));
  });

  it('when a child fails to start, the supervisor stops the other children and ends', async () => {
    const scene = new Scene();
    scene.failing.add('b');
    const top = scene.start({});
    const reason = (await scene.system.ended(top)) as Tuple;
    expect(reason.elements[0]).toBe(atom('shutdown'));
    const [tag, id] = (reason.elements[1] as Tuple).elements;
    expect([tag, id]).toEqual([atom('failed_to_start_child'), 'b']);
    expect(scene.take()).toBe('+a -a');
  });

  it('a child is killed after its shutdown time, or at once with brutal_kill', async () => {
    const scene = new Scene();
    const order: string[] = [];
    const Slow = actor('slow', (self, name: string) => {
      self.onStop(() => new Promise<void>(() => {}));
      self.signal.addEventListener('abort', () => order.push(name));
      return {};
    });
    const Top = supervisor('top', {}, () => [
      child(Slow, ['patient'], { id: 'patient', shutdown: 200 }),
      child(Slow, ['brutal'], { id: 'brutal', shutdown: 'brutal_kill' }),
    ]);
    const top = scene.system.spawn(Top, []);
    await scene.call(top, 'countChildren');
    scene.system.exit(top, 'shutdown');
    await scene.world.clock.advance(199);
    expect(order).toEqual(['brutal']);
    expect(scene.system.isAlive(top)).toBe(true);
    await scene.world.clock.advance(1);
    expect(order).toEqual(['brutal', 'patient']);
    expect(scene.system.isAlive(top)).toBe(false);
    expect(scene.world.clock.pending).toBeLessThanOrEqual(1);
  });

  it('callers can start, stop, restart and delete children', async () => {
    const scene = new Scene();
    const top = scene.start({}, ['a']);
    const pid = await scene.call(top, 'startChild', child(scene.Worker, ['b'], { id: 'b' }));
    expect(await scene.call(pid as Pid, 'id')).toBe('b');
    await expect(
      scene.call(top, 'startChild', child(scene.Worker, ['b'], { id: 'b' })),
    ).rejects.toMatchObject({
      reason: tuple(atom('already_started'), pid),
    });
    await expect(scene.call(top, 'restartChild', 'b')).rejects.toMatchObject({ reason: atom('running') });
    await expect(scene.call(top, 'deleteChild', 'b')).rejects.toMatchObject({ reason: atom('running') });
    await scene.call(top, 'terminateChild', 'b');
    expect(scene.system.isAlive(pid as Pid)).toBe(false);
    expect((await scene.call(top, 'whichChildren')) as ChildInfo[]).toMatchObject([
      { id: 'a', type: 'worker', actor: 'worker' },
      { id: 'b', pid: undefined },
    ]);
    expect(await scene.call(top, 'restartChild', 'b')).not.toBe(pid);
    await scene.call(top, 'terminateChild', 'b');
    await scene.call(top, 'deleteChild', 'b');
    await expect(scene.call(top, 'terminateChild', 'b')).rejects.toMatchObject({ reason: atom('not_found') });
    expect(await scene.call(top, 'countChildren')).toEqual({
      specs: 1,
      active: 1,
      supervisors: 0,
      workers: 1,
    });
    scene.failing.add('c');
    await expect(scene.call(top, 'startChild', child(scene.Worker, ['c'], { id: 'c' }))).rejects.toThrow(
      'c cannot start',
    );
    expect(scene.system.isAlive(top)).toBe(true);
  });

  it('a supervisor with the strategy simple_one_for_one starts any number of children of one kind', async () => {
    const scene = new Scene();
    const Top = supervisor('pool', { strategy: 'simple_one_for_one' }, () => [
      child(scene.Worker, [] as never),
    ]);
    const top = scene.system.spawn(Top, []);
    const first = (await scene.call(top, 'startChild', ['x'])) as Pid;
    const second = (await scene.call(top, 'startChild', ['y'])) as Pid;
    expect([await scene.call(first, 'id'), await scene.call(second, 'id')]).toEqual(['x', 'y']);
    await scene.call(top, 'terminateChild', new Proxy(first, {}));
    await scene.call(second, 'leave', 'boom').catch(() => {});
    await settled();
    expect(await scene.call(top, 'countChildren')).toEqual({
      specs: 1,
      active: 1,
      supervisors: 0,
      workers: 1,
    });
    expect(scene.take()).toBe('+x +y -x -y +y');
  });

  it("a supervisor answers the requests of Erlang's module supervisor", async () => {
    const scene = new Scene();
    const top = scene.start({}, ['a']);
    const request = (term: unknown): Promise<unknown> => scene.system.askTerm(top, term);
    expect(await request(atom('count_children'))).toEqual([
      tuple(atom('specs'), 1),
      tuple(atom('active'), 1),
      tuple(atom('supervisors'), 0),
      tuple(atom('workers'), 1),
    ]);
    expect(await request(atom('which_children'))).toEqual([
      tuple('a', scene.system.whereis('a'), atom('worker'), [atom('worker')]),
    ]);
    const spec = new Map<unknown, unknown>([
      [atom('id'), atom('z')],
      [atom('start'), tuple(atom('worker'), atom('start_link'), ['z'])],
    ]);
    const [ok, pid] = (await request(tuple(atom('start_child'), spec))) as Tuple;
    expect(ok).toBe(atom('ok'));
    expect(await scene.call(pid as Pid, 'id')).toBe('z');
    expect(await request(tuple(atom('terminate_child'), atom('z')))).toBe(atom('ok'));
    expect(await request(tuple(atom('delete_child'), atom('z')))).toBe(atom('ok'));
    expect(await request(tuple(atom('delete_child'), atom('z')))).toEqual(
      tuple(atom('error'), atom('not_found')),
    );
    expect(await request(tuple(atom('start_child'), 7))).toEqual(
      tuple(atom('error'), atom('invalid_child_spec')),
    );
  });

  it('an inner supervisor that ends after too many restarts is restarted by the outer supervisor', async () => {
    const scene = new Scene();
    const Inner = supervisor('inner', { intensity: 0 }, () => [
      child(scene.Worker, ['leaf'], { name: 'leaf' }),
    ]);
    const Outer = supervisor('outer', {}, () => [child(Inner, [])]);
    const outer = scene.system.spawn(Outer, []);
    expect(await scene.call(outer, 'countChildren')).toMatchObject({ supervisors: 1 });
    const before = scene.system.whereis('leaf');
    await scene.crash('leaf');
    expect(scene.system.whereis('leaf')).not.toBe(before);
    expect(await scene.call('leaf', 'id')).toBe('leaf');
    scene.take();
    await scene.system.stop();
    expect(scene.take()).toBe('-leaf');
    expect(scene.system.count).toBe(0);
  });

  it('a supervisor that gives up calls `onGiveUp` after its children have stopped', async () => {
    const scene = new Scene();
    const top = scene.start({ intensity: 0, onGiveUp: () => scene.events.push('gave up') });
    const ended = scene.system.ended(top);
    await scene.call(top, 'countChildren');
    scene.take();
    await scene.crash('b');
    await ended;
    expect(scene.take()).toBe('-b -c -a gave up');
  });

  it('the log says what to do when the highest supervisor gives up', async () => {
    const scene = new Scene();
    const top = scene.start({ intensity: 0 });
    const ended = scene.system.ended(top);
    await scene.call(top, 'countChildren');
    await scene.crash('b');
    await ended;
    const line = scene.world.log.find(({ code }) => code === 'SUPERVISOR_GAVE_UP');
    expect(line?.message).toMatch(/ b\. .*onGiveUp/);
  });

  it.each<RestartStrategy>(['one_for_one', 'one_for_all', 'rest_for_one'])(
    'a supervisor with the strategy %s that cannot start a child calls `onGiveUp` after its children have stopped',
    async (strategy) => {
      const scene = new Scene();
      scene.failing.add('b');
      const top = scene.start({ strategy, intensity: 3, onGiveUp: () => scene.events.push('gave up') });
      const reason = (await scene.system.ended(top)) as Tuple;
      expect(reason.elements[0]).toBe(atom('shutdown'));
      expect(scene.take()).toBe('+a -a gave up');
      expect([...scene.system.notReady.values()]).toEqual([
        expect.stringContaining('b cannot start: Error: b cannot start'),
      ]);
    },
  );

  it('`onGiveUp` is called if the list of children is wrong, and not if the supervisor is stopped', async () => {
    const scene = new Scene();
    const onGiveUp = (): unknown => scene.events.push('gave up');
    const twice = scene.start({ onGiveUp }, ['a', 'a']);
    await scene.system.ended(twice);
    expect(scene.take()).toBe('+a -a gave up');
    const Slow = actor('slow', () => new Promise<object>(() => {}));
    const stopped = scene.system.spawn(
      supervisor('slow', { onGiveUp }, () => [child(Slow, [])]),
      [],
    );
    await settled();
    scene.system.exit(stopped, 'shutdown');
    await scene.world.clock.advance(5_000);
    expect(scene.system.isAlive(stopped)).toBe(false);
    expect(scene.take()).toBe('');
  });

  it('the node is ready again when a supervisor that has given up was started again', async () => {
    const scene = new Scene();
    await scene.system.ended(scene.start({}, ['a', 'a']));
    expect(scene.system.notReady.size).toBe(1);
    await scene.call(scene.start({}), 'countChildren');
    expect(scene.system.notReady.size).toBe(0);
  });

  it('a supervisor that another one restarts does not change whether the node is ready', async () => {
    const scene = new Scene();
    const Inner = supervisor('inner', { intensity: 0 }, () => [child(scene.Worker, ['x'], { name: 'x' })]);
    const outer = scene.system.spawn(
      supervisor('outer', () => [child(Inner, [])]),
      [],
    );
    await scene.call(outer, 'countChildren');
    await scene.crash('x');
    expect(scene.system.notReady.size).toBe(0);
  });

  describe('with `maxBackoff`', () => {
    it('a supervisor starts a child again after growing pauses, and then the children after it', async () => {
      const scene = new Scene();
      const { clock } = scene.world;
      const attemptsMs: number[] = [];
      const beganMs = clock.nowMs();
      const Repo = actor('repo', () => {
        attemptsMs.push(clock.nowMs() - beganMs);
        if (clock.nowMs() - beganMs < 60_000) throw new Error('connect ECONNREFUSED');
        return {};
      });
      const Top = supervisor('top', { maxBackoff: 10_000 }, () => [
        child(Repo, []),
        child(scene.Worker, ['b'], { id: 'b' }),
      ]);
      const top = scene.system.spawn(Top, []);
      const ready = scene.system.ask(scene.system.outside, top, 'countChildren', [], {
        timeout: 120_000,
      });
      await clock.advance(59_000);
      expect(attemptsMs).toEqual([
        0, 0, 100, 300, 700, 1_500, 3_100, 6_300, 12_700, 22_700, 32_700, 42_700, 52_700,
      ]);
      expect(scene.take()).toBe('');
      expect([...scene.system.notReady.values()]).toEqual([expect.stringContaining('ECONNREFUSED')]);
      const line = scene.world.log.find(({ code }) => code === 'CHILD_RESTART_DELAYED');
      expect(line?.message).toMatch(/repo.*100 ms.*ECONNREFUSED/);
      await clock.advance(10_000);
      expect(await ready).toMatchObject({ specs: 2, active: 2 });
      expect(scene.take()).toBe('+b');
      expect(scene.system.notReady.size).toBe(0);
    });

    it('a sibling that crashes during the pause is restarted at once', async () => {
      const scene = new Scene();
      scene.failing.add('b');
      scene.start({ maxBackoff: 60_000 });
      await scene.world.clock.advance(20_000);
      expect(scene.take()).toBe('+a');
      await scene.crash('a');
      expect(scene.take()).toBe('-a +a');
      scene.failing.clear();
      await scene.world.clock.advance(60_000);
      expect(scene.take()).toBe('+b +c');
    });

    it.each<[RestartStrategy, string, string]>([
      ['one_for_one', '-b', '+b'],
      ['one_for_all', '-b -c -a', '+a +b +c'],
      ['rest_for_one', '-b -c', '+b +c'],
    ])('with the strategy %s, children wait together for their restart', async (strategy, before, after) => {
      const scene = new Scene();
      const top = scene.start({ strategy, maxBackoff: 60_000 });
      await scene.call(top, 'countChildren');
      await scene.crash('b');
      scene.take();
      await scene.crash('b');
      expect(scene.take()).toBe(before);
      expect(await scene.call(top, 'restartChild', 'b').catch(({ reason }) => reason)).toBe(
        atom('restarting'),
      );
      await scene.world.clock.advance(99);
      expect(scene.take()).toBe('');
      await scene.world.clock.advance(1);
      expect(scene.take()).toBe(after);
    });

    it('children that were started later are restarted after pauses, too', async () => {
      const scene = new Scene();
      const Top = supervisor('pool', { strategy: 'simple_one_for_one', maxBackoff: 1_000 }, () => [
        child(scene.Worker, [] as never),
      ]);
      const top = scene.system.spawn(Top, []);
      const first = (await scene.call(top, 'startChild', ['x'])) as Pid;
      scene.failing.add('x');
      await expect(scene.call(top, 'startChild', ['x'])).rejects.toThrow('x cannot start');
      await scene.call(first, 'leave', 'boom').catch(() => {});
      await scene.world.clock.advance(30_000);
      expect(await scene.call(top, 'countChildren')).toMatchObject({ active: 0 });
      scene.failing.clear();
      await scene.world.clock.advance(1_000);
      expect(await scene.call(top, 'countChildren')).toMatchObject({ active: 1 });
    });

    it('a child that was stopped during its pause stays stopped', async () => {
      const scene = new Scene();
      const top = scene.start({ maxBackoff: 1_000 }, ['a']);
      await scene.call(top, 'countChildren');
      await scene.crash('a');
      await scene.crash('a');
      await scene.call(top, 'terminateChild', 'a');
      scene.take();
      await scene.world.clock.advance(5_000);
      expect(scene.take()).toBe('');
    });

    it.each<[RestartStrategy, string, string]>([
      ['rest_for_one', 'terminateChild b', '+c'],
      ['rest_for_one', 'terminateChild b, restartChild b', '+b +c'],
      ['rest_for_one', 'terminateChild b, deleteChild b', '+c'],
      ['rest_for_one', 'terminateChild b, restartChild c', '+c'],
      ['rest_for_one', 'terminateChild c, terminateChild b', ''],
      ['one_for_all', 'terminateChild b', '+a +c'],
      ['one_for_all', 'terminateChild b, restartChild b', '+b +a +c'],
      ['one_for_all', 'terminateChild b, deleteChild b', '+a +c'],
      ['one_for_all', 'terminateChild b, terminateChild a', '+c'],
      ['one_for_all', 'terminateChild b, deleteChild a', '+c'],
    ])('with %s, siblings that still wait start after the pause: %s', async (strategy, calls, events) => {
      const scene = new Scene();
      const top = scene.start({ strategy, maxBackoff: 1_000 });
      await scene.call(top, 'countChildren');
      await scene.crash('b');
      await scene.crash('b');
      scene.take();
      for (const [method, id] of calls.split(', ').map((call) => call.split(' ')))
        await scene.call(top, method!, id);
      await scene.world.clock.advance(5_000);
      expect(scene.take()).toBe(events);
    });

    it('siblings wait for the newer pause if a child fails again after `restartChild`', async () => {
      const scene = new Scene();
      const top = scene.start({ strategy: 'rest_for_one', maxBackoff: 1_000 });
      await scene.call(top, 'countChildren');
      await scene.crash('b');
      await scene.crash('b');
      await scene.call(top, 'terminateChild', 'b');
      await scene.call(top, 'restartChild', 'b');
      await scene.crash('b');
      scene.take();
      await scene.world.clock.advance(5_000);
      expect(scene.take()).toBe('+b +c');
    });

    it('a supervisor that waits for a child can be stopped at once', async () => {
      const scene = new Scene();
      scene.failing.add('b');
      const gaveUp: string[] = [];
      const top = scene.start({ maxBackoff: 60_000, onGiveUp: () => gaveUp.push('gave up') });
      await scene.world.clock.advance(10_000);
      scene.system.exit(top, 'shutdown');
      await settled();
      expect(scene.system.isAlive(top)).toBe(false);
      expect(scene.take()).toBe('+a -a');
      expect(gaveUp).toEqual([]);
      expect(scene.system.notReady.size).toBe(0);
      expect(scene.world.clock.pending).toBeLessThanOrEqual(1);
    });

    it('an `intensity` limits how often the supervisor tries', async () => {
      const scene = new Scene();
      scene.failing.add('a');
      const top = scene.start({
        maxBackoff: 10_000,
        intensity: 10,
        period: 600_000,
        onGiveUp: () => scene.events.push('gave up'),
      });
      const ended = scene.system.ended(top);
      await scene.world.clock.advance(32_000);
      expect(scene.take()).toBe('');
      await scene.world.clock.advance(10_000);
      expect(scene.take()).toBe('gave up');
      expect(await ended).toBe(atom('shutdown'));
    });
  });

  it.each([
    [undefined, 'got undefined'],
    [Promise.resolve([]), 'got a Promise'],
    [[{}], 'contains an object'],
  ])('an error says that the list of children is wrong: %s', async (list, text) => {
    const scene = new Scene();
    const top = scene.system.spawn(
      supervisor('top', () => list as never),
      [],
    );
    await expect(scene.call(top, 'whichChildren')).rejects.toThrow(text);
  });

  it('a child without arguments needs only its actor', async () => {
    const scene = new Scene();
    const Inner = supervisor('inner', () => []);
    const top = scene.system.spawn(
      supervisor('top', () => [child(Inner)]),
      [],
    );
    expect(await scene.call(top, 'whichChildren')).toMatchObject([{ id: 'inner', type: 'supervisor' }]);
  });

  it('twice as many children cost twice as much work to start, crash, restart and stop', {
    tags: 'slow',
  }, async () => {
    const run = async (count: number): Promise<void> => {
      const scene = new Scene();
      const ids = Array.from({ length: count }, (_, i) => `c${i}`);
      const top = scene.start({ intensity: Number.POSITIVE_INFINITY }, ids, { restart: 'transient' });
      await scene.call(top, 'countChildren');
      for (const id of ids) scene.system.exit(scene.system.whereis(id)!, 'boom');
      while (scene.events.length < 3 * count) await settled();
      const ended = scene.system.ended(top);
      scene.system.exit(top, 'shutdown');
      await ended;
      expect(scene.events.length).toBe(4 * count);
    };
    await run(10);
    const once = await countCalls(() => run(500));
    const twice = await countCalls(() => run(1_000));
    expect(twice / once).toBeLessThan(2.2);
    expect(twice / once).toBeGreaterThan(1.8);
  });

  it('the options can be left out', async () => {
    const scene = new Scene();
    const Top = supervisor('top', (id: string) => [child(scene.Worker, [id], { name: id })]);
    const top = scene.system.spawn(Top, ['a']);
    expect(await scene.call(top, 'countChildren')).toMatchObject({ active: 1 });
  });

  it('a wrong value of an option throws an OptionsError', () => {
    expect(() => supervisor('x', { strategy: 'all' as RestartStrategy }, () => [])).toThrow(OptionsError);
    expect(() => supervisor('x', { intensity: -1 }, () => [])).toThrow(OptionsError);
    expect(() => supervisor('x', { onGiveUp: 'exit' as never }, () => [])).toThrow('onGiveUp');
    expect(() => child(new Scene().Worker, ['a'], { restart: 'always' as 'permanent' })).toThrow(
      OptionsError,
    );
    expect(() => child(new Scene().Worker, ['a'], { shutdown: -1 })).toThrow(OptionsError);
  });
});
