import { expect, it } from 'vitest';
import { runtimeOf } from '../../../src/node.ts';
import { SimCluster } from '../../../src/testing/index.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;

it('two nodes that both renew their connection keep one of the two new ones', async () => {
  // In the middle of this range, the stream of `b` opens while the proof of `a` is on its way.
  for (const laterMs of [100, 180, 260, 340, 420]) {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 50 });
    const [a, b] = [await cluster.start(A, { discovery: {} }), await cluster.start(B, { discovery: {} })];
    await cluster.run(a.connect(B));
    await cluster.advance(2_000);
    cluster.partition(A, B);
    runtimeOf(b).connections.renew(A);
    await cluster.advance(100);
    cluster.heal();
    await cluster.advance(laterMs);
    runtimeOf(a).connections.renew(B);
    await cluster.advance(5_000);
    expect([a.nodes(), b.nodes()], `after ${laterMs} ms`).toEqual([[B], [A]]);
  }
});
