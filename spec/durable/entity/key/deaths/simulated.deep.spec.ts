/** Steps and alarms that end their OS process, in simulated clusters. `deaths.system.spec.ts` has real ones. */
import { describe, expect, it } from 'vitest';
import { copies, entity, hosts, memory, type Node, type Storage, states } from '../../../../../src/index.ts';
import { runtimeOf } from '../../../../../src/node.ts';
import { explore } from '../../../../../src/testing/index.ts';
import { names, simulate } from '../../../../properties/common.ts';
import { naming } from '../../../../support/messages.ts';
import { warningsTo } from '../../../../support/output.ts';
import { isDeep, SEED } from '../../../../support/seeds.ts';
import { controlled } from '../../controlled.ts';
import { type Any, MINUTE, SECOND } from '../../tasks/world.ts';

const HOUR = 60 * MINUTE;
const KINDS = ['step', 'alarm', 'cron', 'onSave'] as const;
type Kind = (typeof KINDS)[number];

interface Options {
  readonly nodes?: number;
  readonly storage?: Storage;
  /** How long work takes. */
  readonly lastsMs?: number;
  /** When the work of the key `bad` ends its OS process. */
  readonly fuseMs?: number;
  /** Whether that work throws before. */
  readonly fails?: boolean;
}

/** A supervisor restarts each node that the work of the key `bad` has ended. */
async function world(
  kind: Kind,
  { nodes = 1, storage, lastsMs = SECOND, fuseMs = 100, fails }: Options = {},
) {
  const cluster = simulate(SEED, { latencyMs: 1, record: false });
  const disk = controlled();
  const all = names(nodes);
  const running = new Map<string, Node>();
  const seen = {
    isFixed: false,
    deaths: 0,
    begun: [] as string[],
    done: new Set<string>(),
    log: [] as string[],
  };
  let dying: string | undefined;
  const note = (line: unknown) => void seen.log.push(String(line));
  const define = (name: string) => {
    const work = async (key: string): Promise<void> => {
      const { clock } = runtimeOf(running.get(name)!).processes;
      seen.begun.push(key);
      const isBad = key.startsWith('bad') && !seen.isFixed;
      if (isBad) clock.setTimeout(() => (dying = name), fuseMs);
      if ((isBad && fails) || key === 'failing') throw new Error('no such file');
      await new Promise<void>((resolve) => clock.setTimeout(resolve, isBad ? HOUR : lastsMs));
      seen.done.add(key);
    };
    const ring = (self: Any) => self.alarm(kind === 'cron' ? { cron: '*/10 * * * *' } : { in: 100 }, 'work');
    if (kind === 'onSave')
      return entity('job', (self, key, saved: { halfDone: number } = { halfDone: 0 }) => {
        self.onSave(() => saved);
        self.onAlarm(async () => {
          saved.halfDone += 1;
          await work(key);
          saved.halfDone -= 1;
        });
        return {
          start: () => ring(self),
          look: () => saved.halfDone,
          stop: () => self.alarm(undefined, 'work'),
        };
      }) as Any;
    return entity('job', { state: {} }, (self, key) => {
      const task = self.task('main', async ({ step }) => {
        try {
          await step('work', () => work(key), { retries: 0 });
        } catch (error) {
          await step('undo', () => void seen.done.add('undo'));
          throw error;
        }
      });
      self.onAlarm(() => work(key));
      return {
        start: () => (kind === 'step' ? task.start() : ring(self)),
        look: () => task.status,
        ring: (ms: number) => self.alarm({ in: ms }, 'work'),
        fill: () => void keysOf(100).map((name) => self.alarm({ in: 100 * HOUR }, name)),
        block: (ms: number) =>
          new Promise<void>((resolve) =>
            runtimeOf(running.get(name)!).processes.clock.setTimeout(resolve, ms),
          ),
        stop: () => self.alarm(undefined, 'work'),
      };
    }) as Any;
  };
  const addRunningNode = async (name: string) => {
    const node = await cluster.start(name, {
      entities: [define(name)],
      storage: storage ?? disk.storage,
      log: warningsTo(note),
      discovery: nodes > 1 ? hosts(all) : {},
    });
    running.set(name, node);
  };
  for (const name of all) await addRunningNode(name);
  const views = () => [...running.values()].map((node) => runtimeOf(node).entities.tasks);
  const call = (key: string, method: string, ...args: unknown[]) =>
    (running.get(all[0]!)!.client(define('')(key), { timeout: HOUR }) as Any)[method](...args);
  const task = kind === 'step' ? 'main' : 'alarm:work';
  const w = {
    cluster,
    disk,
    seen,
    all,
    running,
    addRunningNode,
    call: (...args: Parameters<typeof call>) => cluster.run(call(...args), { withinMs: HOUR }),
    async begin(...keys: string[]) {
      await cluster.run(Promise.all(keys.map((key) => call(key, 'start'))));
      await cluster.clock.runUntil(() => seen.begun.length > 0, { withinMs: HOUR });
    },
    async restart(how: 'crash' | 'stop', name = all[0]!, downMs = 100) {
      if (how === 'crash') cluster.crash(name, { silently: false });
      else await cluster.stop(name);
      await cluster.advance(downMs);
      await addRunningNode(name);
    },
    async kill(times: number) {
      for (let count = 0; count < times; count += 1) {
        await w.live(SECOND);
        await w.restart('crash');
      }
    },
    async live(ms: number) {
      const endMs = cluster.nowMs + ms;
      while (
        await cluster.clock.runUntil(() => dying !== undefined, {
          withinMs: Math.max(0, endMs - cluster.nowMs),
        })
      ) {
        const name = dying!;
        dying = undefined;
        if (++seen.deaths > 20) throw new Error('the nodes die for ever');
        await w.restart('crash', name, nodes > 1 ? 3 * SECOND : 100);
      }
    },
    async stuck(): Promise<string[]> {
      const tasks = (await cluster.run(views()[0]!.list('job', ['stuck'], undefined, 10_000))).flat();
      return [...tasks, ...views().flatMap((view) => view.stuckAlarms('job'))].map(({ key }) => key);
    },
    command: async (command: 'retry' | 'cancel', key = 'bad') =>
      (await cluster.run(Promise.all(views().map((view) => view.command('job', key, task, command))))).find(
        Boolean,
      ),
    marks: async (key: string) => ((await disk.storage.open(`job/${key}`)).state as Any)?.deaths,
    [Symbol.dispose]: () => cluster[Symbol.dispose](),
  };
  return w;
}

const keysOf = (count: number): string[] => Array.from({ length: count }, (_, at) => `key ${at}`);

describe.each(KINDS)('work of the kind %s', (kind) => {
  it('is stuck after five deaths, also after a restart, until a retry', async () => {
    using w = await world(kind);
    await w.begin('bad');
    await w.live(HOUR);
    expect([w.seen.deaths, await w.stuck()]).toEqual([5, ['bad']]);
    const what =
      kind === 'step' ? 'the step "work" of the task "main" of job/bad' : 'the alarm "work" of job/bad';
    expect(w.seen.log[0]).toMatch(naming('crashed 2 times', what));
    const cure = `beamish tasks retry job/bad ${kind === 'step' ? 'main' : 'alarm:work'}`;
    expect(w.seen.log.filter((line) => line.includes(cure))).toHaveLength(1);
    expect(await w.cluster.run(runtimeOf(w.running.get(w.all[0]!)!).entities.tasks.counts())).toMatchObject([
      { stuck: 1 },
    ]);

    w.seen.isFixed = true;
    await w.restart('stop');
    await w.live(HOUR);
    expect([w.seen.begun.length, await w.stuck()]).toEqual([5, ['bad']]);
    expect(w.seen.log.filter((line) => line.includes(cure))).toHaveLength(2);
    expect(await w.command('retry')).toMatchObject({ isApplied: true, status: 'running' });
    await w.live(2 * SECOND);
    expect([[...w.seen.done], await w.stuck(), await w.marks('bad')]).toEqual([['bad'], [], undefined]);
  });

  it('gets five more deaths from a retry without a fix, and none from a cancellation', async () => {
    using w = await world(kind);
    await w.begin('bad');
    await w.live(MINUTE);
    await w.command('retry');
    await w.live(MINUTE);
    expect([w.seen.deaths, await w.stuck()]).toEqual([10, ['bad']]);
    expect(await w.command('cancel')).toMatchObject({
      isApplied: true,
      ...(kind !== 'step' && { isAlarm: true, status: kind === 'cron' ? 'waiting' : 'failed' }),
    });
    await w.live(MINUTE);
    expect([w.seen.deaths, await w.stuck()]).toEqual([10, []]);
    expect([...w.seen.done]).toEqual(kind === 'step' ? ['undo'] : []);
    await w.live(15 * MINUTE);
    expect(w.seen.deaths).toBe(kind === 'cron' ? 15 : 10);
  });

  it('is stuck if it throws first, and ends the OS process afterwards', async () => {
    using w = await world(kind, { fails: true });
    await w.begin('bad');
    await w.live(HOUR);
    expect([w.seen.deaths, await w.stuck()]).toEqual([5, ['bad']]);
  });

  it.each(['shared', 'copies'])('ends only five nodes of a cluster with %s states', async (states) => {
    using w = await world(kind, { nodes: 3, fuseMs: 500, ...(states === 'copies' && { storage: copies() }) });
    await w.cluster.advance(5 * SECOND);
    await w.begin('bad', ...keysOf(10));
    await w.live(8 * MINUTE);
    expect([await w.stuck(), w.seen.done.size]).toEqual([['bad'], 10]);
    expect(w.seen.deaths).toBe(5);
  });

  it('gets no fifth death from guilty work that arrives during its last trial', async () => {
    using w = await world(kind, { lastsMs: 20 * MINUTE, fuseMs: 1_500 });
    await w.begin('long');
    await w.kill(4);
    await w.live(SECOND);
    await w.call('bad', kind === 'cron' ? 'ring' : 'start', 100);
    await w.live(HOUR);
    expect([await w.stuck(), [...w.seen.done]]).toEqual([['bad'], ['long']]);
  });

  it('names quick restarts as a cause, and their cure', async () => {
    using w = await world(kind, { lastsMs: HOUR });
    await w.begin('long');
    await w.kill(5);
    await w.live(SECOND);
    expect(w.seen.log).toHaveLength(4);
    for (const line of w.seen.log) expect(line).toMatch(/Ctrl\+C.*stopOnSignals/);
  });

  it('is cleared by a minute alive, in the middle of its run', async () => {
    using w = await world(kind, { lastsMs: 10 * MINUTE });
    await w.begin('long');
    for (const aliveMs of [1, 1, 1, 62, 1, 1, 1, 62, 62, 62, 62, 62, 62]) {
      await w.live(aliveMs * SECOND);
      await w.restart('crash');
    }
    await w.live(10 * MINUTE + 2 * SECOND);
    expect([[...w.seen.done], await w.stuck()]).toEqual([['long'], []]);
    if (kind === 'onSave') expect(await w.call('long', 'look')).toBe(0);
  });

  it('gets no deaths from graceful stops', async () => {
    using w = await world(kind, { lastsMs: 10 * MINUTE });
    await w.begin('long');
    for (let count = 0; count < 7; count += 1) {
      await w.restart('stop');
      await w.live(SECOND);
    }
    expect([w.seen.begun.length, await w.stuck()]).toEqual([8, []]);
    expect(w.seen.log.filter((line) => line.includes('OS process has'))).toEqual([]);
  });
});

describe.each(['alarm', 'onSave'] as const)('an alarm of the kind %s that only throws', (kind) => {
  it.each([
    ['stop', 11 * SECOND],
    ['crash', 70 * SECOND],
    ['crash', HOUR],
  ] as const)('gets no deaths from a %s each %i ms', async (how, aliveMs) => {
    using w = await world(kind);
    await w.begin('failing');
    for (let count = 0; count < 7; count += 1) {
      await w.live(aliveMs);
      await w.restart(how);
    }
    await w.live(SECOND);
    expect([await w.stuck(), w.seen.log.filter((line) => line.includes('OS process has'))]).toEqual([[], []]);
  });

  it('does not become stuck beside the guilty one', async () => {
    using w = await world(kind, { fuseMs: 3 * SECOND });
    await w.begin('failing', 'bad');
    await w.live(HOUR);
    expect([w.seen.deaths, await w.stuck()]).toEqual([5, ['bad']]);
  });
});

describe('a step', () => {
  it('gets no deaths from drains, or from the moves to a node that joins', async () => {
    using w = await world('step', { nodes: 2, lastsMs: HOUR });
    await w.cluster.advance(5 * SECOND);
    await w.begin(...keysOf(6));
    for (let count = 0; count < 8; count += 1) {
      await w.restart('stop', w.all[count % 2]);
      await w.live(5 * SECOND);
    }
    expect(w.seen.begun.length).toBeGreaterThan(40);
    expect(w.seen.log.filter((line) => line.includes('OS process has'))).toEqual([]);
  });

  it('gets the deaths of the nodes that it has left by a move', async () => {
    using w = await world('step', { nodes: 3, fuseMs: 20 * SECOND });
    await w.cluster.advance(5 * SECOND);
    await w.begin('bad');
    await w.live(10 * MINUTE);
    expect(await w.stuck()).toEqual(['bad']);
    // A last trial that moves is repeated.
    expect(w.seen.deaths).toBeLessThanOrEqual(8);
  });

  it('with a death does not become stuck by drains and moves', async () => {
    using w = await world('step', { nodes: 2, lastsMs: HOUR });
    await w.cluster.advance(5 * SECOND);
    await w.begin(...keysOf(6));
    await w.kill(1);
    for (let count = 0; count < 12; count += 1) {
      await w.live(5 * SECOND);
      await w.restart('stop', w.all[count % 2]);
    }
    await w.live(10 * MINUTE);
    expect(await w.stuck()).toEqual([]);
    for (const key of keysOf(6)) expect(await w.marks(key)).toBeUndefined();
  });

  it('gets no deaths from fencing', async () => {
    using w = await world('step', { nodes: 3, lastsMs: HOUR });
    await w.cluster.advance(5 * SECOND);
    await w.begin('long');
    for (let count = 0; count < 8; count += 1) {
      const owner = w.all.find((name) => runtimeOf(w.running.get(name)!).entities.running('job').length > 0)!;
      w.cluster.pause(owner);
      await w.cluster.advance(14 * SECOND);
      w.cluster.resume(owner);
      await w.cluster.advance(8 * SECOND);
    }
    expect(w.seen.begun.length).toBeGreaterThan(8);
    expect(w.seen.log.filter((line) => line.includes('OS process has'))).toEqual([]);
  });

  if (isDeep)
    it('is not blamed for the crashes of explore', async () => {
      let most = 0;
      const setup = () => {
        let starts = 0;
        const Job = entity('job', { state: {} }, (self) => {
          const run = () => {
            most = Math.max(most, ++starts);
            return new Promise((resolve) => setTimeout(resolve, 10 * MINUTE));
          };
          const task = self.task('main', ({ step }) => step('long', run));
          return { start: () => task.start() };
        });
        const client = (node: Node) => node.client(Job('1'), { retry: true, timeout: HOUR }).start();
        // With the default storage, a node waits for its lease, so quick restarts begin the step too seldom.
        return { entities: [Job], nodes: 1, node: { storage: memory() }, client };
      };
      await explore(setup, { seeds: 12, processes: 1, faults: ['restart'] });
      expect(most).toBeGreaterThan(5);
    });
});

describe('innocent work', () => {
  it.each([
    ['step', isDeep ? 1_000 : 100, 5 * SECOND],
    ['step', 100, 10 * MINUTE],
    ['alarm', 100, 5 * SECOND],
    ['onSave', 100, 5 * SECOND],
  ] as const)('goes on beside the guilty %s: %i of %i ms', async (kind, count, lastsMs) => {
    using w = await world(kind, { lastsMs });
    const keys = keysOf(count);
    await w.begin(...keys.toSpliced(count / 2, 0, 'bad'));
    await w.live(HOUR);
    expect([w.seen.deaths, await w.stuck(), w.seen.done.size]).toEqual([5, ['bad'], count]);
    const size = Math.ceil(Math.sqrt(count + 1));
    expect(w.seen.log[0]).toMatch(naming(`${size - 3} more`, 'as a group', `${count + 1 - size} other`));
  });

  it('begins a group each minute while the earlier ones still run', async () => {
    using w = await world('step', { lastsMs: HOUR });
    await w.begin(...keysOf(16));
    for (const _ of [1, 2]) {
      await w.live(SECOND);
      await w.restart('crash');
    }
    const before = w.seen.begun.length;
    for (const begun of [4, 8, 12, 16]) {
      await w.live(begun === 4 ? SECOND : MINUTE);
      expect(w.seen.begun.length - before).toBe(begun);
    }
  });

  it('goes on beside guilty steps that keep arriving', async () => {
    using w = await world('step', { lastsMs: 10 * MINUTE, fuseMs: 1_500 });
    const bad = ['bad 1', 'bad 2', 'bad 3'];
    await w.begin('long');
    for (const key of bad) {
      await w.begin(key);
      await w.live(30 * SECOND);
    }
    await w.live(HOUR);
    expect([await w.stuck(), [...w.seen.done]]).toEqual([bad, ['long']]);
  });

  it('begins its last trial only when younger work has had its minute', async () => {
    using w = await world('step', { lastsMs: 10 * MINUTE, fuseMs: 30 * SECOND });
    await w.begin('long');
    await w.kill(3);
    await w.begin('bad');
    await w.kill(1);
    await w.live(HOUR);
    expect([await w.stuck(), [...w.seen.done]]).toEqual([['bad'], ['long']]);
  });

  it('goes on if it arrives all the time, and does not save the guilty step', async () => {
    using w = await world('step', { lastsMs: 3 * SECOND, fuseMs: 2_500 });
    for (const key of ['bad', ...keysOf(60)]) {
      await w.begin(key);
      await w.live(SECOND);
    }
    await w.live(10 * MINUTE);
    expect([w.seen.deaths, await w.stuck(), w.seen.done.size]).toEqual([5, ['bad'], 60]);
  });

  it('outlasts a crash loop with another cause', async () => {
    using w = await world('step', { lastsMs: 10 * MINUTE });
    await w.begin(...keysOf(30));
    for (let count = 0; count < 20; count += 1) {
      await w.live(10 * SECOND);
      await w.restart('crash');
    }
    await w.live(HOUR);
    expect([await w.stuck(), w.seen.done.size]).toEqual([[], 30]);
  });

  it('keeps its turn until its success is stored', async () => {
    using w = await world('step');
    await w.begin('one', 'two');
    for (const _ of [1, 2, 3]) {
      await w.live(500);
      await w.restart('crash');
    }
    await w.live(500);
    const { writes } = w.disk;
    w.disk.hold();
    await w.live(5 * SECOND);
    expect([w.seen.done.size, w.disk.writes - writes]).toEqual([1, 1]);
    w.disk.release();
    await w.live(5 * SECOND);
    expect(w.seen.done.size).toBe(2);
  });
});

it.each([SECOND, 10 * MINUTE])('cancel skips a stuck alarm that was set again in %i ms', async (ms) => {
  using w = await world('alarm');
  await w.begin('bad');
  await w.live(MINUTE);
  await w.call('bad', 'ring', ms);
  await w.live(MINUTE);
  expect(await w.command('cancel')).toMatchObject({ isApplied: true, status: 'failed' });
  await w.live(HOUR);
  expect([w.seen.deaths, await w.stuck()]).toEqual([5, []]);
});

it('cancel skips a stuck alarm among many for good', async () => {
  const storage = memory();
  using w = await world('alarm', { storage });
  await w.call('bad', 'fill');
  await w.begin('bad');
  await w.live(HOUR);
  expect(await w.command('cancel')).toMatchObject({ isApplied: true });
  expect((await states(storage).show('job/bad'))!.alarms).toHaveLength(100);
  await w.restart('crash');
  await w.live(HOUR);
  expect([w.seen.deaths, await w.stuck()]).toEqual([5, []]);
});

it('a postponed stuck alarm is listed again at its time after a restart', async () => {
  using w = await world('alarm');
  await w.begin('bad');
  await w.live(MINUTE);
  await w.call('bad', 'ring', 10 * MINUTE);
  await w.restart('stop');
  await w.live(11 * MINUTE);
  expect([w.seen.deaths, await w.stuck()]).toEqual([5, ['bad']]);
});

it.each([2, 4])('an alarm keeps its %i deaths while it waits behind a long handler', async (deaths) => {
  using w = await world('alarm', { fuseMs: 5 * SECOND });
  await w.begin('bad');
  while (w.seen.deaths < deaths) await w.live(10);
  await w.cluster.clock.runUntil(() => w.seen.begun.length > deaths, { withinMs: 100 });
  await w.call('bad', 'block', 3 * MINUTE);
  await w.live(HOUR);
  expect([w.seen.deaths, await w.stuck()]).toEqual([5, ['bad']]);
});

it('a postponed alarm gives up its turn, and gets no death', async () => {
  using w = await world('alarm', { lastsMs: HOUR });
  await w.begin('long');
  await w.kill(4);
  await w.live(100);
  await w.call('long', 'ring', HOUR);
  await w.call('other', 'start');
  await w.live(SECOND);
  expect([w.seen.begun.at(-1), (await w.marks('long'))[0][1].length]).toEqual(['other', 4]);
});

it.each([
  ['step', 3, 3],
  ['alarm', 3, 3],
  ['step', 120, 100],
] as const)('of the kind %s, the log names of %i stuck keys %i', async (kind, count, named) => {
  using w = await world(kind);
  await w.begin('bad');
  await w.live(MINUTE);
  const { state } = await w.disk.storage.open('job/bad');
  for (const key of keysOf(count - 1)) await w.call(key, 'ring', HOUR);
  await w.cluster.stop(w.all[0]!);
  for (const key of keysOf(count - 1)) {
    const { token } = await w.disk.storage.open(`job/${key}`);
    await w.disk.storage.save(`job/${key}`, state, token, { shard: 0, alarm: undefined });
  }
  w.seen.log.length = 0;
  await w.addRunningNode(w.all[0]!);
  for (const key of keysOf(count - 1)) await w.call(key, 'look');
  await w.live(10 * SECOND);
  expect(w.seen.log.filter((line) => line.includes('has died 5 times'))).toHaveLength(named);
  expect(w.seen.log.filter((line) => line.includes('more than 100'))).toHaveLength(count > named ? 1 : 0);
});

it('the removal of a stuck alarm ends its being stuck', async () => {
  using w = await world('alarm');
  await w.begin('bad');
  await w.live(MINUTE);
  await w.call('bad', 'stop');
  expect([await w.stuck(), await w.marks('bad')]).toEqual([[], undefined]);
});

it.each([
  ['step', SECOND, 3],
  ['step', 2 * MINUTE, 4],
  ['alarm', SECOND, 2],
  ['alarm', 2 * MINUTE, 2],
  ['onSave', SECOND, 2],
] as const)(
  'work of the kind %s and of %i ms without a death needs %i writes, with that of its start',
  async (kind, lastsMs, writes) => {
    using w = await world(kind, { lastsMs });
    await w.begin('good');
    await w.live(HOUR);
    expect([w.disk.writes, await w.marks('good')]).toEqual([writes, undefined]);
  },
);
