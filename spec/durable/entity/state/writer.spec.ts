/** When the next write of a busy key begins, on a database server. */
import { expect, it } from 'vitest';
import { entity } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { ArbiterDatabase } from '../placement/arbiter-database.ts';

const Counter = entity('counter', { state: { count: 0 } }, (self) => ({ add: () => ++self.state.count }));

/** Two callers take turns: each calls while the write of the other one is under way. */
async function run(cluster: SimCluster, pauseMs: number, failsAt = -1) {
  const database = new ArbiterDatabase();
  database.cluster = cluster;
  const storage = database.for('a@a.sim');
  const { save } = storage;
  const events: string[] = [];
  storage.save = (key, state, ...rest) => {
    if (key !== 'counter/k') return save(key, state, ...rest);
    const { count } = state as { count: number };
    events.push(`write ${count}`);
    return count === failsAt ? Promise.reject(new Error('the disk is gone')) : save(key, state, ...rest);
  };
  const node = await cluster.start('a@a.sim', { entities: [Counter], storage, log: 'silent' });
  const sleep = (ms: number) => new Promise<void>((resolve) => void cluster.clock.setTimeout(resolve, ms));
  const add = () => node.client(Counter('k')).add();
  await cluster.run(add());
  const caller = async (afterMs: number) => {
    await sleep(afterMs);
    for (let left = 3; left > 0; left -= 1) {
      events.push(`answer ${await add().catch(() => 'lost')}`);
      if (pauseMs > 0) await sleep(pauseMs);
    }
  };
  await cluster.run(Promise.all([caller(0), caller(1)]));
  return events;
}

it('callers that call again at once come to share their writes', async () => {
  await using cluster = new SimCluster();
  const writes = (await run(cluster, 0)).filter((event) => event.startsWith('write'));
  expect(writes).toEqual(['write 1', 'write 2', 'write 4', 'write 6', 'write 7']);
});

it('for callers behind a network, the next write begins before the answers leave', async () => {
  await using cluster = new SimCluster();
  expect((await run(cluster, 1)).join()).toContain('write 4,answer 3,write 5,answer 4');
});

it('a write that fails at once loses no answer of the write before it', async () => {
  await using cluster = new SimCluster();
  expect((await run(cluster, 1, 5)).join()).toContain('write 5,answer 4,answer lost');
});
