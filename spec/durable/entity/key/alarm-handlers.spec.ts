/** No alarm is lost for lack of its handler. */
import { describe, expect, it, vi } from 'vitest';
import { type EntitySelf, entity, memory } from '../../../../src/index.ts';
import { naming } from '../../../support/messages.ts';
import { useCluster } from '../../../support/simulated.ts';

const cluster = useCluster({ seed: 1 });

describe.each([{ state: {} }, {}])('an entity with the options %o', (options) => {
  const inMethod = vi.fn();

  async function start(setup: (self: EntitySelf) => unknown, storage = memory()) {
    const methods = async (self: EntitySelf) => {
      await setup(self);
      return { plan: () => self.alarm({ in: 1_000 }), handle: () => self.onAlarm(() => inMethod()) };
    };
    const Bill = entity('bill', options as { state: object }, methods);
    const node = await cluster.start('a@a.sim', { entities: [Bill], storage });
    return node.client(Bill('1'));
  }

  it('refuses a second handler in its setup', async () => {
    const bill = await start(async (self) => {
      self.onAlarm(() => 'remind');
      await undefined;
      self.onAlarm(() => 'expire');
    });
    await expect(cluster.run(bill.plan())).rejects.toThrow(naming('bill/1', 'self.onAlarm()', 'twice'));
  });

  it('may set the same handler twice, and another one in a method', async () => {
    const handler = vi.fn();
    const bill = await start((self) => [self.onAlarm(handler), self.onAlarm(handler)]);
    await cluster.run(bill.handle().then(() => bill.plan()));
    await cluster.advance(5_000);
    expect([handler.mock.calls.length, inMethod.mock.calls.length]).toEqual([0, 1]);
  });

  it('keeps an alarm until its code has a handler', async () => {
    const storage = memory();
    const rung: string[] = [];
    await cluster.run((await start(() => {}, storage)).plan());
    await cluster.advance(5_000);
    await cluster.stop('a@a.sim');
    await start((self) => self.onAlarm((name) => rung.push(name)), storage);
    await cluster.advance(70_000);
    expect(rung).toEqual(['alarm']);
  });
});
