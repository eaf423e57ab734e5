/** An answer that the node of its caller cannot take. */
import { expect, it } from 'vitest';
import { type Deferred, entity, hosts, memory } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';

class Money {}

it.each([
  ['a date, for a node with the payload etf', new Date(0), { payload: 'etf' }, {}],
  ["a class instance, with values: 'json'", new Money(), {}, { values: 'json' }],
] as const)('a method is undone if its answer is %s', async (_, answer, ofCaller, ofEntity) => {
  await using cluster = new SimCluster({ seed: 1 });
  const Till = entity('till', { state: { changes: 0 }, ...ofEntity }, (self) => ({
    give: () => {
      self.state.changes += 1;
      return answer;
    },
    changes: () => self.state.changes,
  }));
  const host = await cluster.start('a@a.sim', { entities: [Till], storage: memory() });
  const caller = await cluster.start('b@b.sim', { discovery: hosts([host.name]), ...ofCaller });
  const till = caller.client(Till('1'));
  await expect(cluster.run(till.give())).rejects.toThrow('encode_error');
  expect(await cluster.run(till.changes())).toBe(0);
});

it('a method is undone if the caller cannot take the deferred reply that it gives', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const Till = entity('till', { state: { changes: 0 } }, (self) => {
    let waiting: Deferred;
    return {
      wait: () => {
        waiting = self.deferReply();
      },
      give: (isPlain) => {
        self.state.changes += 1;
        waiting.reply(isPlain ? self.state.changes : new Money());
      },
    };
  });
  const host = await cluster.start('a@a.sim', { entities: [Till], storage: memory(), log: 'silent' });
  const caller = await cluster.start('b@b.sim', { discovery: hosts([host.name]) });
  const till = caller.client(Till('1'));
  const answer = till.wait();
  await expect(cluster.run(till.give(false))).rejects.toThrow('Money');
  await cluster.run(till.give(true));
  expect(await cluster.run(answer)).toBe(1);
});

it('a deferred reply that is refused in a timer fails its call, and not the timer', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const Till = entity('till', { state: {} }, (self) => ({
    wait: () => {
      const waiting = self.deferReply();
      setTimeout(() => waiting.reply(/a/.exec('a')), 10);
    },
  }));
  const node = await cluster.start('a@a.sim', { entities: [Till], storage: memory() });
  await expect(cluster.run(node.client(Till('1')).wait())).rejects.toThrow('named property');
});
