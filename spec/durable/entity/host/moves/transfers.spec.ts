import { expect, it } from 'vitest';
import { type Action, Driver } from '../../../../../src/durable/entity/host/driver.ts';
import { Transfers } from '../../../../../src/durable/entity/host/moves/transfers.ts';
import { Keys } from '../../../../../src/durable/entity/key/keys.ts';
import { Arbitration } from '../../../../../src/durable/entity/placement/arbitration.ts';
import { Holdings } from '../../../../../src/durable/entity/placement/holdings.ts';
import { HostMachine } from '../../../../../src/durable/entity/placement/host-machine.ts';

// In a simulation, timers are never late. On a busy machine, any step can be the first after a renewal is due.
it('a renewal that is due when shards begin to move is sent', async () => {
  const holdings = new Holdings({ shards: 1, version: 1, members: undefined }, true);
  const arbitration = new Arbitration('run', 0);
  arbitration.entities.set('room', holdings);
  const host = new HostMachine({
    node: 'a',
    creation: 1,
    weight: 1,
    entities: arbitration.entities,
    nowMs: 0,
    port: () => 1,
  });
  const keys = new Keys('room', holdings, { storage: 'shared', merges: false });
  const performed: Action[] = [];
  const core = {
    hosted: new Map(),
    decide: (ask) => ask(new Driver(host, new Map([['room', keys]]), [arbitration]), { nowMs: 0, wallMs: 0 }),
    perform: (actions: Action[]) => performed.push(...actions),
  };
  // No shard moves, so the router and the scan are not used.
  const transfers = new Transfers(core as never, {} as never, {} as never);
  await transfers.give([]);
  expect(performed).toContainEqual(expect.objectContaining({ type: 'renew' }));
});
