import { expect, it } from 'vitest';
import { hosts } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { startEach } from '../../../support/simulated.ts';

it.each(['register', 'reRegister'])(
  '%s keeps its function resolve if it succeeds after its caller has given up, unlike one that never began',
  async (method) => {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 10 });
    const [a, b, c] = await startEach(cluster, ['a', 'b', 'c'], () => ({ discovery: hosts([]) }));
    const [ours, theirs] = [a, c].map((node) => node.spawn((self) => self.receive()));
    await cluster.run(a.connect(b.name));
    await cluster.run(c.global.register('x', theirs));
    const waiting = new AbortController();
    a.global.on('registered', () => waiting.abort(new Error('too late')));
    const registering = a.global[method]('x', ours, { resolve: () => ours, signal: waiting.signal });
    await expect(cluster.run(registering)).rejects.toThrow('too late');
    const neverBegun = a.global[method]('x', ours, { resolve: () => theirs, signal: waiting.signal });
    await expect(cluster.run(neverBegun)).rejects.toThrow('too late');

    await cluster.run(a.connect(c.name));
    await cluster.advance(10_000);
    for (const node of [a, b, c]) expect(node.global.whereis('x')).toBe(ours);
  },
);
