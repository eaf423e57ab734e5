/** The simulation skips idle time. `idle-time.deep.spec.ts` compares runs with and without skips. */
import { createServer } from 'node:http';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  actor,
  copies,
  dns,
  entity,
  files,
  gossip,
  hosts,
  memory,
  type Storage,
  singleton,
  startNode,
} from '../../../src/index.ts';
import { runtimeOf } from '../../../src/node.ts';
import {
  converged,
  explore,
  SimCluster,
  type SimClusterOptions,
  type SimNodeOptions,
} from '../../../src/testing/index.ts';
import { ArbiterDatabase } from '../../durable/entity/placement/arbiter-database.ts';
import { warningsTo } from '../../support/output.ts';
import { isDeep } from '../../support/seeds.ts';
import { startEach } from '../../support/simulated.ts';
import { slowExcept } from '../../support/slow.ts';

const [A, B, C] = ['a@a.sim', 'b@b.sim', 'c@c.sim'] as const;
const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
/** A single node needs more than this for an hour of heartbeats. */
const FEW_CALLBACKS = 10_000;
const ignore = () => {};
const discovery = gossip({ secret: 'a secret of this test' });

function simulate(options: SimClusterOptions = {}) {
  const cluster = new SimCluster({ seed: 1, record: false, ...options });
  onTestFinished(() => cluster.dispose());
  const warnings: unknown[] = [];
  const note = (...line: unknown[]) => void warnings.push(line);
  const common: SimNodeOptions = { discovery, log: warningsTo(note) };
  return { cluster, warnings, common };
}

/** `lateMs` has, for each alarm that has rung, how late it was. */
function reminders(idleTimeout = MINUTE) {
  const lateMs: number[] = [];
  const lives: string[] = [];
  const Reminder = entity('reminder', { state: { atMs: 0, everyMs: 0 }, idleTimeout }, (self, key) => {
    lives.push(`${key} starts`);
    self.onStop((why) => void lives.push(`${key} stops: ${why}`));
    const set = (inMs: number, everyMs = 0) => {
      Object.assign(self.state, { atMs: Date.now() + inMs, everyMs });
      self.alarm(self.state.atMs);
    };
    self.onAlarm(() => {
      const { atMs, everyMs } = self.state;
      lateMs.push(Date.now() - atMs);
      if (everyMs > 0) set(everyMs, everyMs);
    });
    return { set };
  });
  return { Reminder, lateMs, lives };
}

describe('idle time', () => {
  slowExcept(it, 0).each(['memory', 'copies', 'an arbiter'])(
    'three hosts with %s wait for 30 days, and nothing happens but the alarms',
    async (kind) => {
      const { cluster, warnings, common } = simulate();
      const { Reminder, lateMs, lives } = reminders(Number.POSITIVE_INFINITY);
      const db = Object.assign(new ArbiterDatabase(), { cluster });
      const shared = kind === 'copies' ? copies() : memory();
      await startEach(cluster, [A, B, C], (name) => ({
        ...common,
        entities: [Reminder],
        storage: kind === 'an arbiter' ? db.for(name) : shared,
      }));
      await cluster.advance(30_000);
      for (const days of [3, 11, 14, 29])
        await cluster.run(cluster.node(A).call(Reminder(`${days}`), 'set', days * DAY));
      const [startMs, before] = [cluster.nowMs, cluster.timeline.events.length];
      cluster.always(() => cluster.nodes().every((node) => runtimeOf(node).entities.problems.length === 0));
      await cluster.advance(30 * DAY);
      expect(cluster.nowMs).toBe(startMs + 30 * DAY);
      expect(lateMs).toEqual([0, 0, 0, 0]);
      expect(lives).toEqual(['3 starts', '11 starts', '14 starts', '29 starts']);
      const events = cluster.timeline.events.slice(before).map(({ event }) => event);
      expect(events).toEqual(['save', 'save', 'save', 'save']);
      expect(warnings).toEqual([]);
      expect(cluster.clock.fired).toBeLessThan(FEW_CALLBACKS);
    },
  );

  it('alarms that only the storage knows ring on time after a restart', async () => {
    const { cluster, warnings, common } = simulate();
    const { Reminder, lateMs } = reminders();
    const node = await cluster.start(A, { ...common, entities: [Reminder], storage: memory() });
    const delays = [10 * MINUTE, HOUR + 1, HOUR + 40_000, 3 * DAY + 777, 45 * DAY];
    for (const ms of delays) await cluster.run(node.call(Reminder(`${ms}`), 'set', ms));
    await cluster.restart(A);
    await cluster.until(() => lateMs.length === delays.length, { withinMs: Number.POSITIVE_INFINITY });
    expect(lateMs).toEqual(delays.map(() => 0));
    expect(warnings).toEqual([]);
    expect(cluster.clock.fired).toBeLessThan(FEW_CALLBACKS);
  });

  it('a nightly alarm rings each night, and its key stops in between', async () => {
    const { cluster, common } = simulate();
    const { Reminder, lateMs, lives } = reminders();
    const node = await cluster.start(A, { ...common, entities: [Reminder], storage: memory() });
    await cluster.run(node.call(Reminder('job'), 'set', DAY, DAY));
    await cluster.advance(14 * DAY + HOUR);
    expect(lateMs).toEqual(Array(14).fill(0));
    expect(lives).toEqual(Array(15).fill(['job starts', 'job stops: idle']).flat());
  });

  it('a task sleeps for days, and a stuck task beside it costs nothing, also after a restart', async () => {
    const { cluster, common } = simulate();
    const steps: [string, number][] = [];
    const Trial = entity('trial', { state: {}, idleTimeout: MINUTE }, (self, key) => {
      const trial = self.task('trial', async ({ step, sleep }) => {
        if (key === 'stuck') throw new TypeError('a bug');
        await sleep('first', 11 * DAY);
        await step('remind', () => void steps.push(['remind', Math.floor(cluster.nowMs / 1_000)]));
        await sleep('second', 3 * DAY);
        await step('charge', () => void steps.push(['charge', Math.floor(cluster.nowMs / 1_000)]));
      });
      return { begin: () => trial.start(), status: () => trial.status };
    });
    const node = await cluster.start(A, { ...common, entities: [Trial], storage: memory() });
    for (const key of ['stuck', 'good']) await cluster.run(node.call(Trial(key), 'begin'));
    const startS = Math.floor(cluster.nowMs / 1_000);
    await cluster.advance(5 * DAY);
    await cluster.restart(A);
    await cluster.advance(10 * DAY);
    expect(steps).toEqual([
      ['remind', startS + (11 * DAY) / 1_000],
      ['charge', startS + (14 * DAY) / 1_000],
    ]);
    expect(await cluster.run(cluster.node(A).call(Trial('stuck'), 'status'))).toBe('stuck');
    expect(cluster.clock.fired).toBeLessThan(FEW_CALLBACKS);
  });

  it('timers, timeouts, idle stops and clocks show the same times as without skips', async () => {
    const run = async (skipIdle: boolean) => {
      const { cluster, common } = simulate({ skipIdle });
      const seen: unknown[] = [];
      const note = (what: string) => void seen.push([what, Date.now(), performance.now(), cluster.nowMs]);
      const Room = entity('room', { idleTimeout: 200_500 }, (self) => {
        self.onStop((why) => note(why));
        return { enter: ignore };
      });
      const Waiter = actor('waiter', (self) => ({
        begin() {
          setInterval(() => note('interval'), 170_001);
          setTimeout(() => note('timer'), 400_000);
        },
        never: () => self.deferReply(),
      }));
      const node = await cluster.start(A, { ...common, entities: [Room] });
      const waiter = node.client(node.spawn(Waiter, []), { timeout: 450_000 });
      await cluster.run(Promise.all([waiter.begin(), node.call(Room('1'), 'enter')]));
      const late = waiter.never().catch((error: Error) => note(error.name));
      await cluster.run(late, { withinMs: HOUR });
      return { seen, skippedMs: cluster.clock.skippedMs };
    };
    const [skipping, plain] = [await run(true), await run(false)];
    expect(skipping.seen).toEqual(plain.seen);
    expect(plain.seen).toHaveLength(5);
    expect(plain.skippedMs).toBe(0);
    expect(skipping.skippedMs).toBeGreaterThan(5 * MINUTE);
  });

  it('the other host takes over the alarms of a node that dies after days, and days are skipped again', {
    tags: 'slow',
  }, async () => {
    const run = async () => {
      const { cluster, common } = simulate();
      const { Reminder, lateMs } = reminders();
      const options = { ...common, entities: [Reminder], storage: memory(), discovery: hosts([A, B]) };
      await startEach(cluster, [A, B], options);
      for (const key of 'abcdef') await cluster.run(cluster.node(A).call(Reminder(key), 'set', 3 * DAY));
      await cluster.advance(DAY);
      cluster.crash(A);
      await cluster.advance(2 * DAY + HOUR);
      expect(lateMs).toEqual(Array(6).fill(0));
      expect(cluster.clock.fired).toBeLessThan(FEW_CALLBACKS);
      return `${cluster.timeline} ${cluster.clock.fired}`;
    };
    expect(await run()).toBe(await run());
  });

  it('a node that was dead for days is connected within seconds after its return', async () => {
    const { cluster, common } = simulate();
    await cluster.start(A, { ...common, discovery: hosts([B]) });
    await cluster.start(B, { ...common, discovery: {} });
    cluster.crash(B);
    await cluster.advance(DAY);
    expect(cluster.clock.fired).toBeLessThan(FEW_CALLBACKS);
    const back = await cluster.start(B, { ...common, discovery: {} });
    await cluster.until(() => back.nodes().includes(A), { withinMs: 6_000 });
  });

  it('a node that joins after days gets keys, and leases still end', async () => {
    const { cluster, warnings, common } = simulate();
    const { Reminder, lives } = reminders(Number.POSITIVE_INFINITY);
    const Leader = singleton('leader', () => ({ ping: () => 'pong' }));
    const options = { ...common, entities: [Reminder, Leader], storage: memory() };
    const node = await cluster.start(A, options);
    for (const key of 'abcdef') await cluster.run(node.call(Reminder(key), 'set', 9 * DAY));
    await cluster.advance(3 * DAY);
    await cluster.start(B, options);
    await cluster.advance(3 * DAY);
    expect(lives.filter((line) => line.includes('stops: moved')).length).toBeGreaterThan(0);
    expect(await cluster.run(node.call(Leader(), 'ping'))).toBe('pong');
    expect(warnings).toEqual([]);
    cluster.pause(A);
    await cluster.advance(20_000);
    expect(await cluster.run(cluster.node(B).call(Leader(), 'ping'))).toBe('pong');
  });

  if (isDeep)
    it('explore waits for days after its faults', async () => {
      const callbacks: number[] = [];
      await explore(
        {
          programs: () => {
            const { Reminder, lateMs } = reminders();
            return {
              shop: async () => {
                const node = await startNode({
                  name: 'shop@shop.sim',
                  entities: [Reminder],
                  storage: files('states'),
                });
                await node.call(Reminder('1'), 'set', 3 * DAY);
                createServer((_request, response) => response.end(`${lateMs}`)).listen(80);
              },
            };
          },
          async client() {
            for (let hour = 0; hour < 72; hour += 3) {
              await new Promise((resolve) => setTimeout(resolve, 3 * HOUR));
              // The shop may have crashed just now.
              await fetch('http://shop.sim/').then((response) => response.text(), ignore);
            }
          },
          async check(_result, cluster) {
            expect(await (await fetch('http://shop.sim/')).text()).toBe('0');
            callbacks.push(cluster.clock.fired);
          },
        },
        { seeds: 2, processes: 1, withinMs: 4 * DAY, recoverMs: DAY },
      );
      expect(callbacks.length).toBeGreaterThanOrEqual(2);
      expect(Math.max(...callbacks)).toBeLessThan(FEW_CALLBACKS);
    });
});

describe('time that is not idle', () => {
  it.each<[string, (cluster: SimCluster) => void, SimClusterOptions?]>([
    ['a partition', (cluster) => cluster.partition(A, B)],
    ['a pause', (cluster) => cluster.pause(B)],
    ['a slow link', (cluster) => cluster.link(A, B, { latencyMs: 50 })],
    ['a fast clock', (cluster) => cluster.clockSkew(B, { rate: 1.01 })],
    ['a connection that is dead', (cluster) => cluster.crash(B)],
    ['a network that loses packets', ignore, { loss: 0.01 }],
  ])('nothing is skipped during %s', async (_, fault, options) => {
    const { cluster, common } = simulate(options);
    await startEach(cluster, [A, B], () => ({ ...common, netTickTime: 300_000, discovery: hosts([A, B]) }));
    await cluster.until(converged, { withinMs: MINUTE });
    fault(cluster);
    await cluster.advance(4 * MINUTE);
    expect(cluster.clock.skippedMs).toBe(0);
  });

  it('a strategy with a long interval finds a new DNS record', async () => {
    const { cluster, common } = simulate();
    const polls = dns({ query: 'shop.sim', basename: 'shop', interval: 10 * MINUTE });
    const storage = memory();
    await startEach(cluster, ['shop@10.0.0.1', 'shop@10.0.0.2'], () => ({
      ...common,
      discovery: polls,
      entities: [reminders().Reminder],
      storage,
    }));
    await cluster.advance(DAY);
    cluster.dns('shop.sim', { addresses: ['10.0.0.1', '10.0.0.2'] });
    await cluster.advance(11 * MINUTE);
    expect(converged(cluster)).toBe(true);
  });

  it('nothing is skipped while discovery tries to connect to a running node', async () => {
    const { cluster, common } = simulate();
    await startEach(cluster, [A, B], (name) => ({ ...common, cookie: name, discovery: hosts([A, B]) }));
    await cluster.advance(4 * MINUTE);
    expect(cluster.clock.skippedMs).toBe(0);
  });

  it('a predicate that reads the time ends its wait at that time', async () => {
    const { cluster, common } = simulate();
    await cluster.start(A, common);
    await cluster.until(() => cluster.nowMs >= 3 * MINUTE, { withinMs: DAY });
    expect(cluster.nowMs).toBeLessThan(3 * MINUTE + 5_000);
  });

  it('entities that begin to wait for each other after a day get their deadlock error', async () => {
    const { cluster, common } = simulate();
    const errors: [message: string, isSoon: boolean][] = [];
    const Peer: ReturnType<typeof entity> = entity('peer', (self, key) => ({
      async ask() {
        await new Promise((resolve) => setTimeout(resolve, DAY));
        // The calls begin when the next skip is possible.
        await new Promise((resolve) => setTimeout(resolve, 5_000));
        const sinceMs = Date.now();
        const other = self.client(Peer(key === 'a' ? 'b' : 'a'), { timeout: DAY }) as never as {
          get(): Promise<void>;
        };
        await other.get().catch((error: Error) => errors.push([error.message, Date.now() - sinceMs < 5_000]));
      },
      get: ignore,
    })) as never;
    const node = await cluster.start(A, { ...common, entities: [Peer] });
    for (const key of 'ab') node.cast(Peer(key) as never, 'ask' as never);
    await cluster.advance(DAY + MINUTE);
    expect(errors).toEqual([[expect.stringMatching(/deadlock|wait for each other/), true]]);
  });

  it('an alarm whose storage is down at its time rings soon after the outage', async () => {
    const { cluster, common } = simulate();
    const { Reminder, lateMs } = reminders();
    const states = memory();
    let isDown = false;
    const storage: Storage = {
      open: (key) => (isDown ? Promise.reject(new Error('down')) : states.open(key)),
      save: (...args) => states.save(...args),
      remove: (...args) => states.remove(...args),
      due: (...args) => states.due(...args),
      dueShards: (until) => (isDown ? Promise.reject(new Error('down')) : states.dueShards!(until)),
      keys: (name) => states.keys(name),
    };
    const node = await cluster.start(A, { ...common, entities: [Reminder], storage });
    await cluster.run(node.call(Reminder('1'), 'set', DAY));
    await cluster.advance(DAY - MINUTE);
    isDown = true;
    await cluster.advance(3 * MINUTE);
    isDown = false;
    await cluster.advance(DAY);
    expect(lateMs).toHaveLength(1);
    expect(lateMs[0]).toBeLessThan(3 * MINUTE + 1_000);
  });
});
