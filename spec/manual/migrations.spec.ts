/** Runs the manual's fragments about migrations. */
import { expect, it } from 'vitest';
import { entity, memory, states } from '../../src/index.ts';
import { runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

it('a stored state gets the default of a new field', async () => {
  const { Customer } = runFragment('self.state.points');
  const storage = memory();
  await states(storage).put('customer/ada', { address: 'London' });
  const { cluster, node } = await simulate({ entities: [Customer], storage });

  expect(await cluster.run(node.client(Customer('ada')).points())).toBe(0);
});

it('upgrade converts each earlier version', async () => {
  const { options } = runFragment('upgrade(old, version)');
  const Customer = entity('customer', options, (self) => ({ read: () => self.state }));
  const storage = memory();
  await states(storage).put('customer/ada', { name: 'Ada', address: 'London', euros: 1 });
  await states(storage).put('customer/ben', { name: 'Ben', addresses: ['Paris'], euros: 2 }, { version: 2 });
  const { cluster, node } = await simulate({ entities: [Customer], storage });
  const read = (key) => cluster.run(node.client(Customer(key)).read());

  expect(await read('ada')).toEqual({ name: 'Ada', addresses: ['London'], cents: 100 });
  expect(await read('ben')).toEqual({ name: 'Ben', addresses: ['Paris'], cents: 200 });
});
