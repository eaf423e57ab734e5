import { expect, it } from 'vitest';
import { gossip } from '../../../src/index.ts';
import { converged, SimCluster } from '../../../src/testing/index.ts';
import { startEach } from '../../support/simulated.ts';

it('nodes that start, disconnect and stop log no warnings', async () => {
  await using cluster = new SimCluster({ seed: 5 });
  const names = ['a', 'b', 'c', 'd', 'e'].map((name) => `${name}@${name}.sim`);
  const discovery = gossip({ secret: 'shared' });
  const [a, b] = await startEach(cluster, names, { discovery });
  await cluster.until(converged, { withinMs: 60_000 });
  // The other nodes now disconnect from `a` and `b` too, so that all connected nodes see the same cluster. Later they all connect again.
  a!.disconnect(b!.name);
  await cluster.advance(60_000);
  await cluster.until(converged, { withinMs: 60_000 });
  for (const name of names.slice(2)) {
    await cluster.stop(name);
    await cluster.advance(30_000);
  }
  await cluster.start(names[2]!, { discovery });
  await cluster.until(converged, { withinMs: 60_000 });
  const warnings = cluster.timeline.events.filter(
    ({ event, detail }) => event === 'log' && /^(?:warn|error)/.test(detail),
  );
  expect(warnings).toEqual([]);
});
