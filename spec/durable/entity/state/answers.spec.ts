/** An answer or a published value that its receiver cannot take. */
import { expect, it } from 'vitest';
import { type Deferred, entity, hosts, memory, topic } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';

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
  await expect(cluster.run(till.give(false))).rejects.toThrow(Money.name);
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

it('a cast commits whatever its method returns, because nobody gets that', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const Till = entity('till', { state: { changes: 0 } }, (self) => ({
    find: () => {
      self.state.changes += 1;
      return /a/.exec('a');
    },
    changes: () => self.state.changes,
  }));
  const node = await cluster.start('a@a.sim', { entities: [Till], storage: memory() });
  node.cast(Till('1'), 'find');
  expect(await cluster.run(node.client(Till('1')).changes())).toBe(1);
});

it.each(['a method', 'a node'])(
  'a date that %s publishes reaches no subscriber if one is on a node with the payload etf',
  async (publisher) => {
    await using cluster = new SimCluster({ seed: 1 });
    const Paid = topic<Date | string>('paid');
    const Till = entity('till', { state: { changes: 0 } }, (self) => ({
      pay: () => {
        self.state.changes += 1;
        self.publish(Paid, new Date(0));
      },
      changes: () => self.state.changes,
    }));
    const host = await cluster.start('a@a.sim', { entities: [Till], storage: memory(), log: 'silent' });
    const discovery = hosts([host.name]);
    const subscriptions = [];
    for (const payload of ['msgpack', 'etf'] as const) {
      subscriptions.push((await cluster.start(`${payload}@b.sim`, { discovery, payload })).subscribe(Paid));
      await cluster.advance(5_000);
    }
    const till = host.client(Till('1'));
    if (publisher === 'a node') expect(() => host.publish(Paid, new Date(0))).toThrow('Date');
    else await expect(cluster.run(till.pay())).rejects.toThrow('Date');
    expect(await cluster.run(till.changes())).toBe(0);
    host.publish(Paid, 'next');
    for (const one of subscriptions) expect((await cluster.run(one.next())).value).toBe('next');
  },
);
