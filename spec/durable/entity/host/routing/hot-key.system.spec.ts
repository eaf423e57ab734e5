/** The work of the router for many calls that wait for one key. */
import { expect, it, vi } from 'vitest';
import { KeyQueue } from '../../../../../src/durable/entity/host/routing/key-queue.ts';
import { entity, memory } from '../../../../../src/index.ts';
import { names, simulate } from '../../../../properties/common.ts';
import { startHosts } from '../../../../support/simulated.ts';

const Counter = entity('counter', { state: { count: 0 } }, (self) => ({ add: () => ++self.state.count }));

async function timesHeld(calls, silently) {
  using cluster = simulate(1, { record: false });
  const hosts = names(3);
  const entities = [Counter.with({ storage: memory() })];
  await startHosts(cluster, hosts, { entities });
  await cluster.advance(3_000);
  const first = cluster.node(hosts[0]);
  await cluster.run(first.call(Counter('hot'), 'add'));
  const owner = (await cluster.run(first.locate(Counter('hot')))).node;
  const client = cluster
    .node(hosts.find((name) => name !== owner))
    .client(Counter('hot'), { retry: true, timeout: 60_000 });
  using held = vi.spyOn(KeyQueue.prototype, 'add');
  cluster.crash(owner, { silently });
  const counts = await cluster.run(Promise.all(Array.from({ length: calls }, () => client.add())));
  expect(counts).toEqual(Array.from({ length: calls }, (_, at) => at + 2));
  return held.mock.calls.length;
}

it.each([
  ['is killed', false],
  ['vanishes', true],
])('is not quadratic if their host %s', async (_, silently) => {
  const few = await timesHeld(50, silently);
  expect((await timesHeld(500, silently)) / few).toBeLessThan(12);
});
