import { expect, it } from 'vitest';
import { namesAgree, SimCluster } from '../../../../src/testing/index.ts';
import { startEach } from '../../../support/simulated.ts';

const NAMES = ['a@a.sim', 'b@b.sim', 'c@c.sim', 'n@n.sim'] as const;
const [A, B, C, N] = NAMES;

it.each(['unregister', 'reRegister'] as const)(
  'the members agree on a name if a connection breaks during its %s',
  async (kind) => {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 10 });
    const [a, b, , n] = await startEach(cluster, NAMES, { discovery: {} });
    for (const name of [B, C, N]) await cluster.run(a.connect(name));
    const [ours, theirs] = [a.spawn((self) => self.receive()), n.spawn((self) => self.receive())];
    await cluster.run(a.global.register('tea', ours));
    await cluster.advance(1_000);
    // `b` gets the change first. `a` gets it after the break, and `c` only with the next connection.
    cluster.link(N, A, { latencyMs: 50 });
    cluster.link([A, C], B, { latencyMs: 200 });
    const changed = kind === 'unregister' ? n.global.unregister('tea') : n.global.reRegister('tea', theirs);
    await cluster.until(() => b.global.whereis('tea') !== ours, { withinMs: 1_000 });
    cluster.reset(C, N);
    await cluster.run<unknown>(changed);
    await cluster.advance(5_000);
    expect(a.global.members()).toEqual(expect.arrayContaining([B, C, N]));
    expect(namesAgree(cluster)).toBe(true);
  },
);
