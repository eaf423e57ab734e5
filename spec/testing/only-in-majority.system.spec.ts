/** The check must excuse a process outside the majority for as long as its lease can last, and no longer. */
import { expect, it, vi } from 'vitest';
import { entity, hosts } from '../../src/index.ts';
import { runtimeOf } from '../../src/node.ts';
import { onlyInMajority, SimCluster } from '../../src/testing/index.ts';
import { startEach } from '../support/simulated.ts';

const NAMES = ['a@a.sim', 'b@b.sim', 'c@c.sim'];
const [A, ...OTHERS] = NAMES as [string, ...string[]];
const Lock = entity('lock', () => ({}), { onPartition: 'stop', members: 3 });

it.each<[string, (cluster: SimCluster) => void, number]>([
  ['is cut off', (cluster) => cluster.partition(A, OTHERS), 11.5],
  ['hears nobody', (cluster) => cluster.partitionOneWay(OTHERS, A), 11.5],
  ['still gets a last vote', (cluster) => cluster.partitionOneWay(A, OTHERS), 12.5],
])('complains if a node that %s runs a key for ever', async (_, cut, expected) => {
  await using cluster = new SimCluster({ seed: 1, latencyMs: 1 });
  await startEach(cluster, NAMES, () => ({ discovery: hosts(NAMES) }));
  vi.spyOn(runtimeOf(cluster.node(A)).entities, 'running').mockReturnValue(['door']);
  const check = onlyInMajority(Lock);
  check(cluster);
  await cluster.advance(20_000);
  expect(check(cluster)).toBe(true);
  cut(cluster);
  let seconds = 0;
  for (; seconds < 30 && check(cluster) === true; seconds += 0.5) await cluster.advance(500);
  expect([seconds, check(cluster)]).toEqual([expected, expect.stringContaining(`lock('door') runs on ${A}`)]);
});
