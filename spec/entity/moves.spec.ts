import { describe, expect, it, onTestFinished } from 'vitest';
import { Arrivals, type Sending } from '../../src/entity/arrivals.ts';
import { definitionOf } from '../../src/entity/interface/entity.ts';
import { HostedEntity } from '../../src/entity/hosted-entity.ts';
import {
  copies,
  type EntityOptions,
  type EntitySelf,
  entity,
  hosts,
  memory,
  type Storage,
} from '../../src/index.ts';
import { SimCluster } from '../../src/testing/index.ts';
import { Nodes } from '../support/nodes.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;
const KEYS = Array.from({ length: 20 }, (_, at) => `k${at}`);

/** `add` first waits for this time. */
const counter = (options: EntityOptions) =>
  entity(
    'count',
    (self: EntitySelf<number>, _key: string, saved = 0) => {
      let count = saved;
      self.onSave(() => count);
      return {
        add: async (afterMs = 0) => {
          if (afterMs > 0) await self.receive(() => false, { timeout: afterMs }).catch(() => {});
          count += 1;
          return count;
        },
      };
    },
    options,
  );

describe('the state of a key', () => {
  it.each([
    ['without a storage', () => ({})],
    ['with merge', () => ({ merge: Math.max })],
    ['with memory()', () => ({ storage: memory() })],
    ['with copies()', () => ({ storage: copies(2) })],
  ])('stays if the key moves away and comes back while a method runs, %s', async (_, options) => {
    await using cluster = new SimCluster({ seed: 1 });
    const Count = counter(options());
    const nodeOptions = { entities: [Count], discovery: hosts([A, B]) };
    const a = await cluster.start(A, nodeOptions);
    await cluster.advance(5_000);
    const addAll = (afterMs: number) =>
      Promise.all(KEYS.map((key) => a.client(Count(key), { timeout: 60_000 }).add(afterMs)));
    await cluster.run(addAll(0));
    const running = addAll(8_000);
    const b = await cluster.start(B, nodeOptions);
    await cluster.advance(3_000);
    await cluster.run(b.stop({ drain: 30_000 }), { withinMs: 60_000 });
    expect(await cluster.run(running)).toEqual(KEYS.map(() => 2));
    expect(await cluster.run(addAll(0))).toEqual(KEYS.map(() => 3));
  });

  it('moves also while an idle process saves it', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const kept = memory();
    const storage: Storage = {
      ...kept,
      save: async (...args) => {
        await new Promise<void>((resolve) => void cluster.clock.setTimeout(resolve, 5_000));
        await kept.save(...args);
      },
    };
    const Count = counter({ storage, idleTimeout: 100_000 });
    const nodeOptions = { entities: [Count], discovery: hosts([A, B]) };
    const a = await cluster.start(A, nodeOptions);
    await cluster.advance(5_000);
    // The processes become idle one after the other.
    for (const key of KEYS) {
      a.cast(Count(key), 'add');
      await cluster.advance(500);
    }
    await cluster.advance(93_000);
    const b = await cluster.start(B, nodeOptions);
    await cluster.advance(15_000);
    const answers = Promise.all(KEYS.map((key) => b.client(Count(key), { timeout: 30_000 }).add()));
    expect(await cluster.run(answers)).toEqual(KEYS.map(() => 2));
  });
});

describe('a node that stops', () => {
  const names = [A, B, 'c@c.sim'];
  async function counted(cluster: SimCluster, options: EntityOptions) {
    const Count = counter(options);
    for (const name of names) await cluster.start(name, { entities: [Count], discovery: hosts(names) });
    await cluster.advance(20_000);
    const add = (key: string) => cluster.node(B).client(Count(key), { timeout: 60_000 }).add();
    const addAll = () => cluster.run(Promise.all(KEYS.map(add)), { withinMs: 60_000 });
    await addAll();
    return addAll;
  }

  it.each([A, 'c@c.sim'])('gives its states away also if it is paused meanwhile: %s', async (stops) => {
    for (const pauseMs of [3_000, 4_000]) {
      await using cluster = new SimCluster({ seed: 1, latencyMs: 100 });
      const addAll = await counted(cluster, {});
      const stopped = cluster.node(stops).stop({ drain: 10_000 });
      cluster.pause(stops);
      await cluster.advance(pauseMs);
      cluster.resume(stops);
      await cluster.run(stopped);
      expect(await addAll(), `${pauseMs} ms`).toEqual(KEYS.map(() => 2));
      expect(cluster.timeline.toString()).not.toContain('warn handshake');
    }
  });

  it('names the states that it could not give away in time', async () => {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 100 });
    await counted(cluster, {});
    await cluster.run(cluster.node('c@c.sim').stop({ drain: 10 }));
    expect(cluster.timeline.toString()).toMatch(/the state of count\/k\d+.* is lost.*longer drain/);
  });
});

it('many long states move when their node stops', async () => {
  const Text = entity('text', (self: EntitySelf<string>, _key, saved = '') => {
    let text = saved;
    self.onSave(() => text);
    return {
      set: (next: string) => {
        text = next;
      },
      length: () => text.length,
    };
  });
  const nodes = await Nodes.open();
  onTestFinished(() => nodes.close());
  const options = { entities: [Text], limits: { highWaterBytes: 100_000, unsentBytes: 500_000 } };
  const a = await nodes.start(options);
  const long = 'x'.repeat(1_000_000);
  const keys = Array.from({ length: 60 }, (_, at) => `k${at}`);
  for (const key of keys) await a.call(Text(key), 'set', long);
  const b = await nodes.start(options);
  await b.connect(a.name);
  await a.stop({ drain: 60_000 });
  for (const key of keys) expect(await b.call(Text(key), 'length'), key).toBe(long.length);
});

it('a host says that it sends a state as long as the state waits for earlier ones', () => {
  const waiting: (() => boolean)[] = [];
  const links = {
    system: { clock: {}, telemetry: { count: () => {} } },
    outbox: { add: (_: string, send: () => boolean) => waiting.push(send) },
    sendState: () => true,
  };
  const hosted = new HostedEntity(definitionOf(counter({}))!, links as never);
  hosted.handOver('k', B, 'moved');
  expect([hosted.sends('k', B), hosted.sends('k', A)]).toEqual(['sends', 'none']);
  waiting[0]!();
  expect(hosted.sends('k', B)).toBe('none');
});

describe('a state that another host should send', () => {
  async function waiting(answer: Sending | 'fails', isLeaving = false) {
    let nowMs = 0;
    const arrivals = new Arrivals({ nowMs: () => nowMs } as never, async (from, keys) => {
      expect([from, keys]).toEqual([B, ['k']]);
      if (answer === 'fails') throw new Error('undef');
      return [answer];
    });
    let isOver = false;
    void arrivals.expect(B, 'k').then(() => {
      isOver = true;
    });
    const seen: boolean[] = [];
    for (nowMs = 1_000; nowMs <= 6_000; nowMs += 1_000) {
      await arrivals.checkLate(() => isLeaving);
      seen.push(isOver);
    }
    return seen.indexOf(true);
  }

  it('is not waited for if that host says twice that it has no process of the key', async () => {
    expect(await waiting('none')).toBe(3);
  });

  it('is waited for as long as that host runs the key, unless our process ends anyway', async () => {
    expect(await waiting('runs')).toBe(-1);
    expect(await waiting('runs', true)).toBe(3);
  });

  it('is waited for if that host will send it, or cannot answer', async () => {
    expect(await waiting('sends')).toBe(-1);
    expect(await waiting('fails')).toBe(-1);
  });
});
