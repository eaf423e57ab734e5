/** What a bulk action reports and changes if the work moves on while it acts. */
import { expect, it } from 'vitest';
import { ClusterTasks } from '../../src/entity/operations/cluster-tasks.ts';
import { entity, memory, ReplyError } from '../../src/index.ts';
import { SimCluster } from '../../src/testing/index.ts';
import { BulkAction } from '../../src/tools/inspect/bulk.ts';
import { findFailures } from '../../src/tools/inspect/tasks.ts';

it.for([
  ['one receiver', 1],
  ['one of more receivers than have rows', 25],
] as const)('a retried send to %s is at work until it is stuck again', async ([, count]) => {
  await using cluster = new SimCluster({ seed: 1 });
  let gate: Promise<void> | undefined;
  const Peer = entity('peer', { state: {} }, (_, key) => ({
    async note() {
      await gate;
      if (gate === undefined || key === '0') throw new ReplyError('no');
    },
  }));
  const Job = entity('job', { state: {} }, (self) => ({
    send() {
      for (let key = 0; key < count; key += 1) self.outbox(Peer(`${key}`)).note();
    },
  }));
  const node = await cluster.start('a@a.sim', { entities: [Job, Peer], storage: memory(), log: 'silent' });
  await cluster.run(node.client(Job('1')).send());
  await cluster.advance(500);

  const { promise, resolve } = Promise.withResolvers<void>();
  gate = promise;
  const tasks = await cluster.run(ClusterTasks.at({ node, timeoutMs: 5_000 }, node.name));
  const action = new BulkAction('retry', cluster.clock);
  await cluster.run(action.change(tasks, tasks.stuck('job', undefined)));
  const summary = async () => {
    await cluster.advance(500);
    await cluster.run(action.look(tasks));
    return action.report.summary;
  };
  expect(await summary()).toBe('1 run: 1 still at work.');
  resolve();
  expect(await summary()).toBe('1 run: 1 stuck again.');
});

it('a rerun of many does not replace a run that has begun since its list was shown', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const Order = entity('order', { state: {} }, (self) => {
    const pay = self.task(
      'pay',
      async ({ sleep }, card: string) => {
        if (card === 'old') throw new ReplyError('declined');
        await sleep('confirm', 60_000);
      },
      { keepInput: true, overlap: 'replace' },
    );
    return { pay: (card: string) => pay.start(card) };
  });
  const node = await cluster.start('a@a.sim', { entities: [Order], storage: memory(), log: 'silent' });
  const pay = async (card: string) => {
    await cluster.run(node.client(Order('1')).pay(card));
    await cluster.advance(500);
  };
  await pay('old');
  const tasks = await cluster.run(ClusterTasks.at({ node, timeoutMs: 5_000 }, node.name));
  const shown = await cluster.run(findFailures(tasks, 'order', {}, 10));
  await pay('new');
  const action = new BulkAction('rerun', cluster.clock);
  await cluster.run(action.change(tasks, [shown.tasks]));
  expect(action.report.runs).toMatchObject([{ outcome: 'skipped', reason: 'changed' }]);
  expect(await cluster.run(node.tasks(Order))).toMatchObject([{ step: 'confirm', isCancelled: false }]);
});
