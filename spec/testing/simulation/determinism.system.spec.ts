import { describe, expect, it } from 'vitest';
import { actor } from '../../../src/index.ts';
import { converged, SimCluster } from '../../../src/testing/index.ts';
import { names } from '../../properties/common.ts';
import { overSeeds, seedsFor, timeoutFor } from '../../support/seeds.ts';
import { startAll, startEach } from '../../support/simulated.ts';

const Counter = actor('counter', (self, start: number) => {
  let sum = start;
  self.onMessage(() => {
    sum += 1;
    self.sendAfter(700, 'again');
  });
  self.send(self.pid, 'begin');
  return {
    add: async (by: number) => {
      for (let turn = 0; turn < by; turn++) await undefined;
      sum += by;
      return sum;
    },
  };
});

/** With so much packet loss, a call can time out or lose its connection. That must repeat, too. */
const outcome = (cluster: SimCluster, call: Promise<unknown>) => cluster.run(call.catch(String));

async function longRun(seed: number): Promise<string> {
  const names = ['a@a.sim', 'b@b.sim', 'c@b.sim', 'd@d.sim'];
  await using cluster = new SimCluster({
    seed,
    trace: true,
    latencyMs: [1, 80],
    loss: 0.15,
    duplicate: 0.05,
  });
  await startAll(cluster, names, { actors: [Counter], netTickTime: 8_000 });
  await cluster.until(converged, { withinMs: 60_000 });
  const [a, b, c, d] = names as [string, string, string, string];
  const pid = await cluster.run(cluster.node(a).spawnOn(d, Counter, [1]));
  const answers: unknown[] = [];
  for (const by of [1, 2, 3]) answers.push(await outcome(cluster, cluster.node(b).call(pid, 'add', by)));
  cluster.partition([a], [b, c]);
  await cluster.advance(12_000);
  cluster.crash(d);
  cluster.partitionOneWay([b], [c]);
  await cluster.advance(5_000);
  cluster.link(a, b, { latencyMs: 300, loss: 0.5 });
  void cluster.restart(d);
  cluster.heal();
  await cluster.until(converged, { withinMs: 120_000 });
  await cluster.stop(c);
  await cluster.advance(3_000);
  return `${cluster.timeline}\n${answers.join(' ')}\n${cluster.nowMs}`;
}

/** Shorter than `longRun`, so that a test can try many seeds. */
async function shortRun(seed: number): Promise<string> {
  const names = ['a@a.sim', 'b@b.sim', 'c@b.sim'] as const;
  const cluster = new SimCluster({
    seed,
    trace: true,
    latencyMs: { median: 5, p99: 80 },
    loss: 0.1,
    reorder: 0.1,
  });
  await startAll(cluster, names, { netTickTime: 2_000 });
  const pid = cluster.node(names[0]).spawn(Counter, [seed]);
  await cluster.until(converged, { withinMs: 60_000 });
  const answer = await outcome(cluster, cluster.node(names[1]).call(pid, 'add', 3));
  cluster.pause(names[2]);
  cluster.partitionOneWay(names[0], names[1]);
  await cluster.advance(3_000);
  cluster.crash(names[1]);
  cluster.heal();
  cluster.resume(names[2]);
  void cluster.restart(names[1]);
  await cluster.until(converged, { withinMs: 60_000 });
  cluster.dispose();
  return `${cluster.timeline}\n${answer}\n${cluster.nowMs}`;
}

describe('a simulation', () => {
  for (const [what, usual, run] of [
    ['a long run', 10, longRun],
    ['a short run', 200, shortRun],
  ] as const) {
    const seeds = seedsFor(usual);
    const title = `gives the same events for the same seed in ${what}`;
    it(title, { timeout: timeoutFor(seeds) }, async () => {
      const results = new Set<string>();
      await overSeeds(seeds, async (seed) => {
        const first = await run(seed);
        expect(await run(seed)).toBe(first);
        results.add(first);
      });
      expect(results.size).toBe(seeds.length);
    });
  }

  it('gives the same events when other simulations run at the same time', { tags: 'slow' }, async () => {
    const alone = await longRun(21);
    const [together] = await Promise.all([longRun(21), longRun(22), longRun(23)]);
    expect(together).toBe(alone);
  });

  it('of five idle nodes runs few callbacks of timers', async () => {
    await using cluster = new SimCluster({ seed: 24 });
    await startEach(cluster, names(5));
    await cluster.until(converged, { withinMs: 10_000 });
    const before = cluster.clock.fired;
    await cluster.advance(600_000);
    // There were 17,100 callbacks in ten minutes when this was written.
    expect(cluster.clock.fired - before).toBeLessThan(25_000);
  });
});
