import { expect, it } from 'vitest';
import { entity } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { startAll } from '../../../support/simulated.ts';

it("hosts that get each other's strings as bytes never both run a key", async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const running = new Set<string>();
  const Place = entity('place', (self) => ({ note: () => void running.add(self.node) }));
  const options = { entities: [Place], payload: 'etf', binaries: 'bytes', encodeLocal: false } as const;
  const nodes = await startAll(cluster, ['a@a.sim', 'b@b.sim'], options);
  for (let i = 0; i < 6; i++) {
    await cluster.advance(10_000);
    await cluster.run(Promise.allSettled(nodes.map((node) => node.call(Place('k'), 'note'))));
  }
  expect(running.size).toBeLessThan(2);
});
