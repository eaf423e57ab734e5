import { expect, it } from 'vitest';
import { namesAgree, SimCluster } from '../../../../src/testing/index.ts';
import { suspendNameServer } from '../../../properties/name-server.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;
const OPTIONS = { discovery: {}, netTickTime: 8_000 };

it('a name server that is suspended during a join blames no peer, and keeps a later connection', async () => {
  await using cluster = new SimCluster({ seed: 1, latencyMs: 50 });
  const [a, b] = [await cluster.start(A, OPTIONS), await cluster.start(B, OPTIONS)];
  await cluster.run(a.connect(B));
  // The time limit of the join has begun, and the join needs several more round trips.
  await cluster.advance(120);
  const resume = await suspendNameServer(cluster, a);
  expect(a.global.members()).not.toContain(B);
  cluster.reset(A, B);
  await cluster.advance(20_000);
  await cluster.run(b.connect(A));
  const lost: string[] = [];
  b.on('nodedown', (name) => lost.push(name));
  await cluster.advance(6_000);
  await resume();
  await cluster.run(
    b.global.register(
      'tea',
      b.spawn((self) => self.receive()),
    ),
  );
  await cluster.until(namesAgree, { withinMs: 10_000 });
  expect([a.inspect().counters['global.given_up'], lost]).toEqual([undefined, []]);
});
