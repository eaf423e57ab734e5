import crypto from 'node:crypto';
import { expect, it } from 'vitest';
import { sqlite } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';

it('a second simulation with sqlite() gets the same random bytes as the first', async () => {
  const simulate = async () => {
    await using cluster = new SimCluster({ seed: 1 });
    return await cluster.as('app', async () => {
      const storage = sqlite('notes.db');
      await storage.save('a/b', 1, (await storage.open('a/b')).token, { shard: 3, alarm: undefined });
      await storage.close();
      return crypto.randomBytes(8).toString('hex');
    });
  };
  expect(await simulate()).toBe(await simulate());
});
