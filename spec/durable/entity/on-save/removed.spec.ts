/** What a handler can do after it has removed its state. */
import { describe, expect, it } from 'vitest';
import { type EntitySelf, entity, memory } from '../../../../src/index.ts';
import { useCluster } from '../../../support/simulated.ts';

const A = 'a@a.sim';

const cluster = useCluster({ seed: 7 });

describe.each([
  ['a storage', () => ({ storage: memory() })],
  ['no storage', () => ({})],
])('a handler that removes its state with %s', (_, options) => {
  const rung: string[] = [];
  const make = () =>
    entity(
      'account',
      (self: EntitySelf<number>, _key: string, saved = 0) => {
        let balance = saved;
        self.onSave(() => balance);
        self.onAlarm((name) => void rung.push(name));
        return {
          add: async () => {
            balance += 1;
            await self.save();
            return balance;
          },
          reopen: async () => {
            await self.remove();
            balance = 100;
            await self.save();
          },
          closeLater: async () => {
            await self.remove();
            await self.alarm(cluster.clock.wallMs() + 300, 'closed');
          },
          removeTwice: async () => {
            await self.remove();
            await self.remove();
          },
        };
      },
      options(),
    );

  it('can save a new state, set an alarm, or remove it again', async () => {
    const Account = make();
    const node = await cluster.start(A, { entities: [Account] });
    const call = (key: string, method: 'add' | 'reopen' | 'closeLater' | 'removeTwice') =>
      node.call(Account(key), method);
    for (const key of ['x', 'y', 'z']) expect(await cluster.run(call(key, 'add'))).toBe(1);
    const results = Promise.all([call('x', 'reopen'), call('x', 'add'), call('x', 'add')]);
    expect(await cluster.run(results)).toEqual([undefined, 101, 102]);
    await cluster.run(call('y', 'closeLater'));
    await cluster.advance(1_000);
    expect(rung.splice(0)).toEqual(['closed']);
    expect(await cluster.run(Promise.all([call('z', 'removeTwice'), call('z', 'add')]))).toEqual([
      undefined,
      1,
    ]);
  });
});
