/** Entities with `onPartition: 'stop'` in whole simulated clusters. `term.spec.ts` tests the votes alone. */
import { afterEach, describe, expect, it } from 'vitest';
import { actor, entity, hosts } from '../../../../src/index.ts';
import { runtimeOf } from '../../../../src/node.ts';
import { converged, SimCluster } from '../../../../src/testing/index.ts';
import { names } from '../../../properties/common.ts';
import { naming } from '../../../support/messages.ts';
import { variants } from '../../../support/seeds.ts';
import { startAll, startEach } from '../../../support/simulated.ts';
import { slowExcept } from '../../../support/slow.ts';

const [A, B, C, D] = names(4) as [string, string, string, string];
const KEYS = [...'abcdefghijkl'];

let cluster: SimCluster;
afterEach(() => cluster.dispose());

function world(members: number, seed = 1) {
  cluster = new SimCluster({ seed, latencyMs: [1, 9], record: false });
  const overlaps: string[] = [];
  const stops: string[] = [];
  const newest = new Map<string, number>();
  let processes = 0;
  const Lock = entity(
    'lock',
    (self, key: string) => {
      const number = ++processes;
      self.onStop((why) => stops.push(`${String(why)} on ${self.node}`));
      return {
        where: () => {
          if (newest.get(key)! > number) overlaps.push(`${key} on ${self.node} at ${cluster.nowMs} ms`);
          else newest.set(key, number);
          return self.node;
        },
      };
    },
    { onPartition: 'stop', members },
  );
  const Plain = entity('plain', (self) => ({ where: () => self.node }));
  const host = () => ({ entities: [Lock, Plain], discovery: hosts(names(members)) });
  const failed: unknown[] = [];
  /** All nodes call all keys. */
  const work = async (ms: number, gapMs = 200) => {
    for (const endMs = cluster.nowMs + ms; cluster.nowMs < endMs; await cluster.advance(gapMs))
      for (const node of cluster.nodes())
        if (!cluster.isPaused(node.name))
          for (const key of KEYS) node.call(Lock(key), 'where').catch((error) => failed.push(error));
  };
  /** Returns the time until all keys have answered. */
  const answerMs = async (from: string, type: typeof Plain = Lock) => {
    const startMs = cluster.nowMs;
    const ask = (key: string): Promise<unknown> =>
      cluster
        .node(from)
        .call(type(key), 'where')
        .catch(() => ask(key));
    await cluster.run(Promise.all(KEYS.map(ask)));
    return cluster.nowMs - startMs;
  };
  const settle = async (all: readonly string[]) => {
    await startAll(cluster, all, host);
    await cluster.until(converged, { withinMs: 30_000 });
    await cluster.advance(20_000);
    await answerMs(all[0]!);
  };
  return { Lock, Plain, overlaps, stops, failed, host, work, answerMs, settle };
}

describe('no key runs twice', () => {
  slowExcept(it, 0, 2).each(variants([9_000, 9_400, 9_800, 10_200, 10_600, 11_000, 11_400], 2))(
    'if a third node joins two coordinators that were split for %i ms',
    async (splitMs) => {
      const { overlaps, host, work, settle, answerMs } = world(3, splitMs);
      await settle([A, B]);
      cluster.partition(A, B);
      await cluster.advance(splitMs);
      cluster.heal();
      await cluster.start(C, host());
      await work(3_000, 100);
      expect(overlaps).toEqual([]);
      await answerMs(C);
    },
  );

  it('if a node changes sides while the other two stay apart', { tags: 'slow' }, async () => {
    const { overlaps, work, settle, answerMs } = world(3);
    await settle([A, B, C]);
    cluster.partition(B, [A, C]);
    await cluster.advance(30_000);
    await answerMs(A);
    cluster.heal();
    cluster.partition(A, [B, C]);
    await work(15_000);
    expect(overlaps).toEqual([]);
    await answerMs(B);
  });

  it('if the coordinator restarts, and then reaches only a node that was cut off', {
    tags: 'slow',
  }, async () => {
    const { overlaps, work, settle, answerMs } = world(3);
    await settle([A, B, C]);
    cluster.partition(B, [A, C]);
    await cluster.advance(30_000);
    await answerMs(A);
    cluster.crash(A);
    cluster.heal();
    cluster.partition(C, [A, B]);
    await cluster.restart(A);
    await work(12_000);
    expect(overlaps).toEqual([]);
    await answerMs(B);
  });

  it('if a node takes shards, and its answer is lost', async () => {
    const { Lock, overlaps, host, settle } = world(3);
    await settle([A, B]);
    await cluster.start(C, host());
    const of = (name: string) => runtimeOf(cluster.node(name)).entities.hosted('lock')!.holdings;
    const hasTaken = () => [...of(B).giving.keys()].some((shard) => of(C).owned.has(shard));
    await cluster.until(hasTaken, { withinMs: 10_000 });
    cluster.partition(C, B);
    for (let round = 0; round < 8; round += 1) {
      for (const name of [B, C])
        for (let key = 0; key < 100; key += 1)
          cluster
            .node(name)
            .call(Lock(`${key}`), 'where')
            .catch(() => {});
      await cluster.advance(500);
    }
    expect(overlaps).toEqual([]);
  });

  it('if a node wakes up after its successor has run the key and crashed', async () => {
    const { overlaps, stops, work, settle } = world(3);
    await settle([A, B, C]);
    cluster.pause(C);
    await work(15_000, 1_000);
    cluster.crash(B, { silently: false });
    cluster.crash(A, { silently: false });
    await cluster.restart(A);
    cluster.resume(C);
    await work(15_000, 1_000);
    expect(overlaps).toEqual([]);
    expect(stops).toContain(`partition on ${C}`);
  });
});

describe('a quorum makes nobody wait', () => {
  it.each([
    [3, 3],
    [3, 2],
    [5, 3],
    [5, 4],
  ])('at the start, with %i members of which %i run', async (members, count) => {
    const { Plain, host, answerMs } = world(members);
    // The node with the smallest name comes last, so the coordinator changes.
    await startEach(cluster, names(count).reverse(), host);
    const [plainMs, lockMs] = await Promise.all([answerMs(A, Plain), answerMs(A)]);
    expect(lockMs).toBeLessThan(plainMs + 1_000);
  });

  it.each([A, B])('if %s is killed, also while a member is missing', async (killed) => {
    const { settle, answerMs, stops } = world(5);
    await settle([A, B, C, D]);
    cluster.crash(killed, { silently: false });
    expect(await answerMs(C)).toBeLessThan(2_000);
    expect(stops).toEqual([]);
  });

  slowExcept(it, 0).each(variants([0, 200, 400, 600, 800], 2))(
    'if the coordinator loses power after %i ms: the others keep their processes',
    async (ms) => {
      const { settle, answerMs, stops } = world(3, ms + 1);
      await settle([A, B, C]);
      await cluster.advance(ms);
      cluster.crash(A);
      expect(await answerMs(C)).toBeLessThan(15_000);
      await cluster.advance(15_000);
      expect(stops).toEqual([]);
    },
  );

  slowExcept(it, 0).each([
    [3, 3],
    [5, 4],
  ])('in a rolling deploy, with %i members of which %i run', async (members, count) => {
    const { Lock, settle, host, stops, overlaps } = world(members);
    await settle(names(count));
    const client = await cluster.start('z@z.sim', { discovery: hosts(names(count)) });
    await cluster.until(converged, { withinMs: 30_000 });
    let slowestMs = 0;
    const ask = async (key: string) => {
      const startMs = cluster.nowMs;
      await client.call(Lock(key), 'where');
      slowestMs = Math.max(slowestMs, cluster.nowMs - startMs);
    };
    const during = async (work: Promise<unknown>) => {
      let isDone = false;
      void work.then(() => (isDone = true));
      for (; !isDone; await cluster.advance(50)) await cluster.run(Promise.all(KEYS.map(ask)));
    };
    for (const name of names(count)) {
      await during(cluster.node(name).stop({ drain: 20_000 }));
      cluster.crash(name, { silently: false });
      await during(cluster.start(name, host()));
      await during(new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, 2_000)));
    }
    expect(slowestMs).toBeLessThan(1_000);
    expect(overlaps).toEqual([]);
    expect(stops.filter((stop) => !stop.startsWith('moved'))).toEqual([]);
  });
});

describe('a quorum goes on', () => {
  it.each([A, B])('while %s has given its keys away, and its drain waits for other work', async (name) => {
    const { settle, answerMs, stops } = world(3);
    await settle([A, B, C]);
    const Slow = actor('slow', () => ({ work: () => new Promise(() => {}) }));
    const node = cluster.node(name);
    cluster
      .node(C)
      .client(node.spawn(Slow), { timeout: 60_000 })
      .work()
      .catch(() => {});
    await cluster.advance(100);
    void node.stop({ drain: 30_000 });
    for (let round = 0; round < 20; round += 1) {
      await cluster.advance(2_000);
      expect(await answerMs(C)).toBeLessThan(1_000);
    }
    expect(stops.filter((stop) => !stop.startsWith('moved'))).toEqual([]);
  });

  it('with a coordinator that does not host the entity', async () => {
    const { Plain, settle, answerMs, stops } = world(3);
    await settle([B, C, D]);
    await cluster.start(A, { entities: [Plain], discovery: hosts([B]) });
    await cluster.advance(15_000);
    cluster.crash(B, { silently: false });
    expect(await answerMs(C)).toBeLessThan(2_000);
    expect(stops).toEqual([]);
  });

  it('with one member that pauses', async () => {
    const { settle, answerMs, stops } = world(1);
    await settle([A]);
    cluster.pause(A);
    await cluster.advance(30_000);
    cluster.resume(A);
    expect(await answerMs(A)).toBeLessThan(4_000);
    expect(stops).toEqual([]);
  });

  it('after a simulation has skipped a week', async () => {
    const { settle, answerMs, stops } = world(3);
    await settle([A, B, C]);
    await cluster.advance(7 * 86_400_000);
    expect(await answerMs(B)).toBeLessThan(100);
    expect(stops.filter((stop) => !stop.startsWith('idle'))).toEqual([]);
  });
});

it('a restarted node restores a lost quorum after 11 s, and the log says why it waits', async () => {
  const { settle, answerMs } = world(3);
  await settle([A, B]);
  cluster.crash(B, { silently: false });
  await cluster.advance(3_000);
  await cluster.restart(B);
  expect(Math.round((await answerMs(A)) / 1_000)).toBeOneOf([11, 12]);
  expect(`${cluster.timeline}`).toMatch(naming('lock does not run', 'restarted', '11 s'));
});
