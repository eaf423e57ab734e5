import { describe, expect, it } from 'vitest';
import { actor } from '../../../src/core/actor/actor.ts';
import { child } from '../../../src/core/actor/child.ts';
import { supervisor } from '../../../src/core/actor/supervisor.ts';
import { World } from './world.ts';

/** The processes record when they end, in virtual milliseconds after `stop`. */
function scene() {
  const world = new World();
  const system = world.start('a@one');
  const ends: [string, number][] = [];
  const beganMs = world.clock.nowMs();
  const Slow = actor('slow', (self, name: string, afterMs: number) => {
    self.signal.addEventListener('abort', () => ends.push([name, world.clock.nowMs() - beganMs]));
    self.onStop(
      () =>
        new Promise<void>((resolve) => {
          if (afterMs !== Number.POSITIVE_INFINITY) world.clock.setTimeout(resolve, afterMs);
        }),
    );
    return {};
  });
  return { world, system, ends, Slow };
}

describe('stop', () => {
  it('ends one process after the other, from the last started to the first', async () => {
    const { world, system, ends, Slow } = scene();
    for (const [name, ms] of [
      ['a', 10],
      ['b', 200],
      ['c', 30],
    ] as const)
      system.spawn(Slow, [name, ms]);
    await world.clock.advance(0);
    const stopped = system.stop();
    await world.clock.advance(10_000);
    await stopped;
    expect(ends).toEqual([
      ['c', 30],
      ['b', 230],
      ['a', 240],
    ]);
    expect(world.clock.pending).toBe(0);
  });

  it('kills processes that have not ended after four seconds', async () => {
    const { world, system, ends, Slow } = scene();
    for (const [name, ms] of [
      ['never 1', Number.POSITIVE_INFINITY],
      ['in time', 1_500],
      ['never 2', Number.POSITIVE_INFINITY],
      ['slow', 3_000],
    ] as const)
      system.spawn(Slow, [name, ms]);
    await world.clock.advance(0);
    const stopped = system.stop();
    await world.clock.advance(20_000);
    await stopped;
    expect(ends).toEqual([
      ['slow', 3_000],
      ['in time', 3_500],
      ['never 2', 4_000],
      ['never 1', 4_000],
    ]);
    expect(system.count).toBe(0);
    expect(world.clock.pending).toBe(0);
    expect(world.log.map(({ code, message }) => `${code} ${message}`)).toEqual([
      expect.stringMatching(/^SHUTDOWN_TIMEOUT .* 4000 ms: #Pid<.+> \(slow\), #Pid<.+> \(slow\)\./),
    ]);
  });

  it('gives a supervisor the time that its children may take, and other processes still get their full time', async () => {
    const { world, system, ends, Slow } = scene();
    const Top = supervisor('top', {}, () => [
      child(Slow, ['slow child', 8_000], { id: '1', shutdown: 9_000 }),
      child(Slow, ['stubborn child', Number.POSITIVE_INFINITY], { id: '2', shutdown: 1_000 }),
    ]);
    system.spawn(Slow, ['plain', 3_000]);
    system.spawn(Top, []);
    await world.clock.advance(0);
    const stopped = system.stop();
    await world.clock.advance(30_000);
    await stopped;
    expect(ends).toEqual([
      ['stubborn child', 1_000],
      ['slow child', 9_000],
      ['plain', 12_000],
    ]);
  });

  it('ends a supervisor whose child hangs in its setup, at the start or at a restart', async () => {
    const { world, system } = scene();
    let starts = 0;
    const Hangs = actor('hangs', (self) => {
      starts += 1;
      self.onStop(() => new Promise(() => {}));
      return new Promise<object>(() => {});
    });
    const HangsLater = actor('hangs later', (self) => {
      starts += 1;
      return starts > 2 ? new Promise<object>(() => {}) : { crash: () => self.exit('crash') };
    });
    const Never = actor('never', () => {
      throw new Error('this child is started only after the one that hangs');
    });
    system.spawn(
      supervisor('inner', {}, () => [child(Hangs, [], { shutdown: 1_000 }), child(Never, [])]),
      [],
    );
    const Inner = supervisor('restarts', {}, () => [child(HangsLater, [], { name: 'later' })]);
    system.spawn(
      supervisor('outer', {}, () => [child(Inner, [])]),
      [],
    );
    await world.clock.advance(0);
    system.tellTerm('later', 'crash');
    await world.clock.advance(0);
    expect(starts).toBe(3);
    const stopped = system.stop();
    await world.clock.advance(1_000);
    await stopped;
    expect(system.count).toBe(0);
  });

  it('does not let a supervisor restart a child that has ended', async () => {
    const { world, system } = scene();
    const Fragile = actor('fragile', () => ({}));
    const Top = supervisor('top', { intensity: 1_000 }, () => [child(Fragile, [], { name: 'fragile' })]);
    system.spawn(Top, []);
    await world.clock.advance(0);
    system.exit(system.whereis('fragile')!, 'kill');
    const stopped = system.stop();
    await world.clock.advance(0);
    await stopped;
    expect(world.log).toEqual([]);
    expect(system.count).toBe(0);
  });
});
