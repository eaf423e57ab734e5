import { expect, it } from 'vitest';
import { SimCluster } from '../../../src/testing/index.ts';

/** Connects two nodes with a slow link between them. */
async function connect(latencyMs: number, setupMs?: number): Promise<void> {
  await using cluster = new SimCluster({ seed: 5 });
  const options = { discovery: {}, ...(setupMs === undefined ? {} : { limits: { setupMs } }) };
  const a = await cluster.start('a@a.sim', options);
  const b = await cluster.start('b@b.sim', options);
  cluster.link(a.name, b.name, { latencyMs });
  cluster.link(b.name, a.name, { latencyMs });
  await cluster.run(a.connect(b.name));
}

it('each step of a new connection may take 7 seconds, so all steps together may take longer', async () => {
  await connect(1_500);
  await expect(connect(4_000)).rejects.toThrow(/within 7000 ms/);
});

it('each step of a new connection may take `limits.setupMs`', async () => {
  await connect(4_000, 20_000);
  await expect(connect(1_500, 2_000)).rejects.toThrow(/within 2000 ms/);
});
