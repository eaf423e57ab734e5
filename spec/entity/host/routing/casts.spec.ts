/** Casts while their host drains. */
import { expect, it } from 'vitest';
import { entity, memory } from '../../../../src/index.ts';
import { converged } from '../../../../src/testing/index.ts';
import { names, simulate } from '../../../properties/common.ts';

const Counter = entity('counter', { state: { count: 0 } }, (self) => ({
  add: () => ++self.state.count,
  count: () => self.state.count,
}));
const KEYS = Array.from({ length: 12 }, (_, at) => Counter(`k${at}`));

it.each([19, 21])('a draining host passes on the casts that wait for a new owner (seed %i)', async (seed) => {
  using cluster = simulate(seed, { latencyMs: [1, 20], record: false });
  const hosts = names(3);
  const entities = [Counter.with({ storage: memory() })];
  for (const name of hosts) await cluster.start(name, { entities });
  await cluster.until(converged, { withinMs: 30_000 });
  await cluster.advance(3_000);
  const caster = cluster.node(hosts[2]!);
  let [sent, isStopped] = [0, false];
  void cluster
    .node(hosts[seed % 2]!)
    .stop({ drain: 30_000 })
    .then(() => (isStopped = true));
  for (; !isStopped; sent += 1) {
    for (const key of KEYS) caster.cast(key, 'add');
    await cluster.advance(5);
  }
  await cluster.advance(3_000);
  const counts = await cluster.run(Promise.all(KEYS.map((key) => caster.call(key, 'count'))));
  expect(counts).toEqual(KEYS.map(() => sent));
});
