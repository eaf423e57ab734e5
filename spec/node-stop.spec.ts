import { describe, expect, it } from 'vitest';
import { actor, at, type Strategy } from '../src/index.ts';
import { SimCluster } from '../src/testing/index.ts';

const Stuck = actor('stuck', (self) => {
  self.onStop(() => new Promise(() => {}));
  return {};
});

const hanging: Strategy = { kind: 'hanging', start: () => ({ stop: () => new Promise<void>(() => {}) }) };

describe('stop()', () => {
  it('ends within five virtual seconds, although actors, discovery, a peer and the port mapper hang', async () => {
    await using cluster = new SimCluster({ seed: 5 });
    // The first node of a machine runs its port mapper.
    await cluster.start('mapper@one.sim');
    const paused = await cluster.start('paused@two.sim');
    const node = await cluster.start('shop@one.sim', { discovery: { hanging } });
    await cluster.run(node.connect(paused.name));
    for (let i = 0; i < 5; i += 1) node.spawn(Stuck, []);
    cluster.pause('mapper@one.sim');
    cluster.pause(paused.name);
    for (let i = 0; i < 50; i += 1) node.send(at(paused.name, 'sink'), new Uint8Array(1_000_000));
    const startMs = cluster.nowMs;
    await cluster.stop(node.name);
    expect(cluster.nowMs - startMs).toBeGreaterThan(4_000);
    expect(cluster.nowMs - startMs).toBeLessThanOrEqual(5_000);
  });
});
