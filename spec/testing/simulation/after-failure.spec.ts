import { expect, it } from 'vitest';
import { entity } from '../../../src/index.ts';
import { explore } from '../../../src/testing/index.ts';

it('a test has the real clock again after a change outside of handlers has failed its simulation', async () => {
  const Late = entity('late', { state: { count: 0 } }, (self) => ({
    add: () => void setTimeout(() => (self.state.count += 1), 5),
  }));
  const startMs = Date.now();
  const explored = explore(
    () => ({ entities: [Late], nodes: 1, client: (node) => node.client(Late('1')).add() }),
    {
      processes: 1,
    },
  );
  await expect(explored).rejects.toThrow('only a handler may change it');
  expect(Date.now()).toBeGreaterThanOrEqual(startMs);
  await new Promise((resolve) => setTimeout(resolve, 1));
});
