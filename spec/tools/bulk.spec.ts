/** What a bulk action reports and changes if the work moves on while it acts. */
import { expect, it } from 'vitest';
import { ClusterTasks } from '../../src/durable/entity/operations/cluster-tasks.ts';
import { rerunWarning } from '../../src/durable/entity/operations/task-text.ts';
import { entity, limiter, memory, ReplyError } from '../../src/index.ts';
import { SimCluster } from '../../src/testing/index.ts';
import { BulkAction } from '../../src/tools/inspect/bulk.ts';
import { findFailures } from '../../src/tools/inspect/tasks.ts';
import type { Any } from '../durable/entity/state/lab.ts';
import { naming } from '../support/messages.ts';
import { openCluster } from '../support/simulated.ts';

const Provider = limiter('provider', { rate: { count: 1, per: 1_000 } });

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

it('a list says whether an entity is unread because its host has not answered in time', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const Order = entity('order', { state: {} }, (self) => {
    const pay = self.task('pay', async () => {});
    return { pay: () => pay.start() };
  });
  const host = await cluster.start('a@a.sim', { entities: [Order], storage: memory(), log: 'silent' });
  const node = await cluster.start('b@b.sim', { log: 'silent' });
  const tasks = await cluster.run(ClusterTasks.at({ node, timeoutMs: 500 }, host.name));
  const query = { entity: 'order', statuses: ['failed'], after: undefined, limit: 10 } as const;
  cluster.pause(host.name);
  expect((await cluster.run(findFailures(tasks, 'order', {}, 10))).failed).toMatchObject([{ isLate: true }]);
  expect((await cluster.run(tasks.list(query))).failed).toMatchObject([{ isLate: true }]);
  cluster.crash(host.name, { silently: false });
  await cluster.advance(1_000);
  const { failed } = await cluster.run(tasks.list(query));
  expect(failed).toEqual([{ entity: 'order', error: expect.any(String) }]);
});

/** An order whose provider answers by `answer`. */
async function shop(body: (context: Any, answer: (step: string) => void) => Promise<unknown>, options = {}) {
  const cluster = openCluster({ seed: 1 });
  const errors = new Map<string, Error>();
  const answer = (step: string) => {
    if (errors.has(step)) throw errors.get(step);
  };
  const Order = entity('order', { state: {} }, (self) => {
    const pay = self.task('pay', (context) => body(context, answer), { keepInput: true, ...options });
    return { pay: () => pay.start(), cancel: () => pay.cancel() };
  });
  const entities = [Order, Provider];
  const node = await cluster.start('a@a.sim', { entities, storage: memory(), log: 'silent' });
  const call = async (method: 'pay' | 'cancel', key = '1') => {
    await cluster.run(node.client(Order(key))[method]());
    await cluster.advance(2_000);
  };
  const tasks = await cluster.run(ClusterTasks.at({ node, timeoutMs: 5_000 }, node.name));
  const failures = async () => (await cluster.run(findFailures(tasks, 'order', {}, 10))).tasks;
  const act = async (command: 'retry' | 'rerun') => {
    const action = new BulkAction(command, cluster.clock);
    const rows = command === 'retry' ? tasks.stuck('order', undefined) : [await failures()];
    await cluster.run(action.change(tasks, rows));
    await cluster.run(action.settle(tasks));
    return action.report.runs;
  };
  return { cluster, errors, call, tasks, failures, act };
}

it('a rerun of many waits for a step whose limiter is about to let it begin', async () => {
  const { errors, call, act } = await shop(async ({ step }, answer) => {
    for (const name of ['check', 'charge'])
      await step(name, () => answer(name), { limiter: Provider('pay') });
  });
  errors.set('check', new ReplyError('closed'));
  await call('pay');
  errors.clear();
  expect(await act('rerun')).toMatchObject([{ outcome: 'finished' }]);
});

it('a retry that ends the cleanup of a cancelled run has finished', async () => {
  const { errors, call, act } = await shop(async ({ step, sleep, scope }, answer) => {
    try {
      await sleep('delivery', 60_000);
    } finally {
      await scope('undo', () => step('refund', () => answer('refund'), { retries: 0 }), { shield: true });
    }
  });
  errors.set('refund', new Error('503'));
  await call('pay');
  await call('cancel');
  errors.clear();
  expect(await act('retry')).toMatchObject([{ outcome: 'finished', detail: 'It has ended as cancelled' }]);
});

it.for([
  ['an earlier run', {}, [false, true]],
  ['a later run in a queue', { overlap: 'queue' }, [true, false]],
] as const)('the question before a rerun names the charge of %s', async ([, options, declined]) => {
  const w = await shop(({ step }, answer) => step('charge', () => answer('charge')), options);
  let failed: Any;
  for (const isDeclined of declined) {
    w.errors.clear();
    if (isDeclined) w.errors.set('charge', new ReplyError('declined'));
    await w.call('pay');
    failed ??= (await w.failures())[0];
  }
  const plan = await w.cluster.run(w.tasks.describeRerun(failed, failed.run));
  expect(rerunWarning(plan)).toMatch(naming('other runs', '"charge"'));
});

it.for([
  ['match', 'ada␣', 'ada '],
  ['match', 'a\\u200bda', 'a\u200bda'],
  ['search', 'a\\u200bda', 'a\u200bda'],
] as const)('the filter %s takes the key %s as it is printed', async ([filter, printed, key]) => {
  const { errors, call, cluster, tasks } = await shop(({ step }, answer) => step('pay', () => answer('pay')));
  errors.set('pay', new ReplyError('declined'));
  for (const one of ['ada', key]) await call('pay', one);
  const found = await cluster.run(findFailures(tasks, 'order', { [filter]: printed }, 10));
  expect(found.tasks).toMatchObject([{ key }]);
});
