import { beforeEach, describe, expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { copies, type EntitySelf, entity, memory, startNode, statechart } from '../../../../src/index.ts';
import { useCluster } from '../../../support/simulated.ts';
import { slowExcept } from '../../../support/slow.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;
const MINUTE = 60_000;
const LATER = 10 * MINUTE;

let rung: string[] = [];
const cluster = useCluster({ seed: 3, latencyMs: [1, 3] });
beforeEach(() => {
  rung = [];
  Bell = Ringing.with({ storage: memory() });
});

type Time = Date | number | { readonly in: number } | undefined;

const Ringing = entity('bell', (self: EntitySelf<number>, _key: string, saved = 0) => {
  self.onSave(() => saved);
  self.onAlarm((name) => void rung.push(name));
  return {
    set: (at: Time, name?: string) => self.alarm(at, name),
    // Half of a surrogate pair cannot be an argument.
    setAll: async (names: string) => {
      for (const name of JSON.parse(names)) await self.alarm({ in: 10_000 }, name);
    },
    postpone: async (name: string) => {
      // The alarm is due when this method ends.
      await new Promise<void>((resolve) => void cluster.clock.setTimeout(resolve, 2_000));
      await self.alarm({ in: LATER }, name);
    },
    crash: () => {
      throw new Error('broken');
    },
  };
});
let Bell = Ringing;

describe('an alarm', () => {
  it.each(['its handler', 'its setup'])(
    'is repeated if its handler fails, even if %s sets the next alarm first',
    async (who) => {
      const runs: number[] = [];
      const Daily = entity(
        'daily',
        async (self: EntitySelf) => {
          if (who === 'its setup' && runs.length > 0) await self.alarm({ in: LATER }, 'report');
          self.onAlarm(async (name) => {
            runs.push(cluster.nowMs);
            if (who === 'its handler') await self.alarm({ in: LATER }, name);
            if (runs.length === 1) throw new Error('the database is down');
          });
          return { start: () => self.alarm({ in: 500 }, 'report') };
        },
        { storage: memory() },
      );
      const a = await cluster.start(A, { entities: [Daily] });
      await cluster.run(a.call(Daily('x'), 'start'));
      await cluster.advance(2 * MINUTE);
      expect(runs).toHaveLength(2);
      await cluster.advance(LATER);
      expect(runs).toHaveLength(3);
    },
  );

  it('rings again on another node if its node is killed during the handler', async () => {
    const Slow = entity('slow', { state: { done: 0 }, storage: memory() }, (self) => {
      self.onAlarm(async () => {
        rung.push(self.node);
        await new Promise<void>((resolve) => void cluster.clock.setTimeout(resolve, 2_000));
        self.state.done += 1;
      });
      return { start: () => self.alarm({ in: 500 }), done: () => self.state.done };
    });
    const a = await cluster.start(A, { entities: [Slow] });
    await cluster.run(a.client(Slow('x')).start());
    await cluster.advance(1_000);
    expect(rung).toEqual([A]);

    cluster.crash(A);
    const b = await cluster.start(B, { entities: [Slow] });
    await cluster.advance(2 * MINUTE);
    expect(rung).toEqual([A, B]);
    expect(await cluster.run(b.client(Slow('x')).done())).toBe(1);
  });

  it('can have any name, also after a restart', async () => {
    const names = ['__proto__', 'constructor', '', 'a/b', '💩', '\ud83d', '1', '01', 'wake', 'alarm'];
    const a = await cluster.start(A, { entities: [Bell] });
    await cluster.run(a.call(Bell('k'), 'setAll', JSON.stringify(names)));
    await cluster.run(a.stop());
    await cluster.start(B, { entities: [Bell] });
    await cluster.advance(90_000);
    expect([...rung].sort()).toEqual([...names].sort());
  });

  it('does not ring if it is removed or postponed when it is already due', async () => {
    const a = await cluster.start(A, { entities: [Bell] });
    await cluster.run(a.call(Bell('k'), 'set', { in: 1_000 }, 'late'));
    await cluster.run(a.call(Bell('k'), 'postpone', 'late'));
    await cluster.run(a.call(Bell('k'), 'set', { in: 1_000 }, 'gone'));
    await cluster.run(a.call(Bell('k'), 'set', undefined, 'gone'));
    await cluster.advance(10_000);
    expect(rung).toEqual([]);
    await cluster.advance(LATER);
    expect(rung).toEqual(['late']);
  });

  it('refuses a wrong time', async () => {
    const a = await cluster.start(A, { entities: [Bell] });
    for (const at of [{ in: '-1' }, { in: Number.NaN }, { in: 1, at: 2 }, {}, 'tomorrow', null])
      await expect(cluster.run(a.call(Bell('k'), 'set', at as never))).rejects.toThrow(
        /at.*: expected|unknown/,
      );
  });

  it('and the delay of a statechart follow the wall clock, when it jumps forward because the machine has slept', async () => {
    const machine = createMachine({
      initial: 'open',
      states: { open: { after: { [LATER]: 'closed' } }, closed: {} },
    });
    const Offer = entity('offer', statechart('offer', machine), { storage: memory() });
    const a = await cluster.start(A, { entities: [Bell, Offer] });
    await cluster.run(a.call(Bell('k'), 'set', { in: LATER }));
    expect((await cluster.run(a.call(Offer('k'), 'snapshot'))).value).toBe('open');
    await cluster.advance(5_000);
    cluster.clockSkew(A, 2 * LATER);
    await cluster.advance(3_000);
    expect(rung).toEqual(['alarm']);
    expect((await cluster.run(a.call(Offer('k'), 'snapshot'))).value).toBe('closed');
  });

  it('leaves no timer when its process has crashed or its node has stopped', async () => {
    const timers = new Set<unknown>();
    const clock = {
      wallMs: () => Date.now(),
      nowMs: () => performance.now(),
      setImmediate: (fn: () => void) => void setImmediate(fn),
      setTimeout: (fn: () => void, ms: number) => {
        const timer = setTimeout(() => {
          timers.delete(timer);
          fn();
        }, ms);
        if (ms > LATER) timers.add(timer);
        return timer;
      },
      clearTimeout: (timer: unknown) => {
        timers.delete(timer);
        clearTimeout(timer as NodeJS.Timeout);
      },
    };
    const node = await startNode({ entities: [Bell], cookie: 'alarms', log: 'silent', env: { clock } });
    await node.call(Bell('crashes'), 'set', { in: 24 * LATER });
    expect(timers.size).toBe(1);
    await node.call(Bell('crashes'), 'crash').catch(() => {});
    expect(timers.size).toBe(0);
    await node.call(Bell('stops'), 'set', { in: 24 * LATER });
    expect(timers.size).toBe(1);
    await node.stop();
    expect(timers.size).toBe(0);
  });
});

describe('an overdue alarm', () => {
  const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
  type Hooks = Partial<Record<'setup' | 'ring', (self: EntitySelf, name?: string) => unknown>>;

  /** Sets the alarms `x` and `y`, and starts a new node after their time. Its process is still loading. */
  async function overdue(hooks: Hooks = {}) {
    const states = memory();
    const storage = {
      ...states,
      isDown: false,
      open: (key: string) => sleep(100).then(() => states.open(key)),
      save: (...args: Parameters<typeof states.save>) =>
        storage.isDown ? Promise.reject(new Error('the disk is full')) : states.save(...args),
    };
    let isRestarted = false;
    const Clock = entity(
      'clock',
      async (self: EntitySelf) => {
        self.onAlarm(async (name) => {
          rung.push(name);
          await hooks.ring?.(self, name);
        });
        if (isRestarted) await hooks.setup?.(self);
        return { set: (at: Time, name: string) => self.alarm(at, name) };
      },
      { storage },
    );
    const atMs = cluster.clock.wallMs() + 5_000;
    const a = await cluster.start(A, { entities: [Clock] });
    for (const name of ['x', 'y']) await cluster.run(a.call(Clock('k'), 'set', atMs, name));
    await cluster.stop(A);
    await cluster.advance(10_000);
    isRestarted = true;
    const b = await cluster.start(B, { entities: [Clock] });
    return { atMs, storage, set: (at: Time) => cluster.run(b.call(Clock('k'), 'set', at, 'x')) };
  }

  async function expectRung(soon: string[], later: string[]) {
    await cluster.advance(70_000);
    expect(rung.splice(0).sort()).toEqual(soon);
    await cluster.advance(30_000);
    expect(rung).toEqual(later);
  }

  it('rings only at its new time if a call replaces it', async () => {
    await (await overdue()).set({ in: 90_000 });
    await expectRung(['y'], ['x']);
  });

  it('rings once if a call sets the same time again', async () => {
    const { set, atMs } = await overdue();
    await set(atMs);
    await expectRung(['x', 'y'], []);
  });

  it('does not ring if the handler of another alarm replaces it', async () => {
    await overdue({ ring: (self) => rung.length === 1 && self.alarm({ in: 90_000 }, 'y') });
    await expectRung(['x'], ['y']);
  });

  it('is not repeated after a failure if a call replaces it', async () => {
    let fails = 1;
    const { set } = await overdue({ ring: () => fails-- > 0 && Promise.reject(new Error('down')) });
    await cluster.until(() => rung.length > 0, { withinMs: 5_000 });
    expect(rung.splice(0)).toEqual(['x']);
    await set({ in: 90_000 });
    await expectRung(['y'], ['x']);
  });

  it('still rings if the call that replaces it cannot save', async () => {
    const { set, storage } = await overdue();
    storage.isDown = true;
    await expect(set({ in: 90_000 })).rejects.toThrow('the disk is full');
    storage.isDown = false;
    await expectRung(['x', 'y'], []);
  });

  it('still rings if the setup sets the next one', async () => {
    let starts = 0;
    await overdue({ setup: (self) => starts++ === 0 && self.alarm({ in: 90_000 }, 'x') });
    await expectRung(['x', 'y'], ['x']);
  });

  it('rings once if the setup sets the same time again', async () => {
    const { atMs } = await overdue({ setup: (self) => self.alarm(atMs, 'x') });
    await expectRung(['x', 'y'], []);
  });
});

describe('an alarm that was postponed', () => {
  it('in onStop moves with its new time, also without a storage', async () => {
    const Leaving = entity('leaving', (self: EntitySelf) => {
      self.onAlarm((name) => void rung.push(name));
      self.onStop(() => self.alarm({ in: 90_000 }));
      return { set: () => self.alarm({ in: 30_000 }) };
    });
    const a = await cluster.start(A, { entities: [Leaving] });
    await cluster.run(a.call(Leaving('k'), 'set'));
    await cluster.start(B, { entities: [Leaving] });
    await cluster.advance(5_000);
    await cluster.run(a.stop({ drain: 10_000 }));
    await cluster.advance(70_000);
    expect(rung).toEqual([]);
    await cluster.advance(30_000);
    expect(rung).toEqual(['alarm']);
  });

  slowExcept(it, 2).each([
    ['no storage', () => ({})],
    ['copies()', () => ({ storage: copies(2) })],
    ['a shared storage', () => ({ storage: memory() })],
  ])('in one part of a split cluster keeps its new time after a merge, with %s', async (_, options) => {
    const entities = [Ringing.with({ ...options(), merge: (mine) => mine })];
    const nodes = [await cluster.start(A, { entities }), await cluster.start(B, { entities })];
    await cluster.advance(10_000);
    cluster.partition([A], [B]);
    await cluster.advance(20_000);
    for (let key = 0; key < 8; key += 1) {
      await cluster.run(nodes[key % 2]!.call(Bell(`${key}`), 'set', { in: 30_000 }));
      await cluster.run(nodes[1 - (key % 2)]!.call(Bell(`${key}`), 'set', { in: 50_000 }));
    }
    cluster.heal();
    await cluster.advance(40_000);
    expect(rung).toEqual([]);
    await cluster.advance(15_000);
    expect(rung).toHaveLength(8);
  });
});
