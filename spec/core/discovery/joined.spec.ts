import { describe, expect, it } from 'vitest';
import { type BeamishError, CallTimeoutError, type ExitError, hosts, startNode } from '../../../src/index.ts';
import { errorNaming } from '../../support/messages.ts';
import { useCluster } from '../../support/simulated.ts';

describe('node.joined()', () => {
  const cluster = useCluster({ seed: 11 });

  it('resolves when enough other nodes are connected and share their global names', async () => {
    const a = await cluster.start('a@a.sim');
    const stock = a.spawn(async (self) => void (await self.receive()));
    await cluster.run(a.global.register('stock', stock));
    const b = await cluster.start('b@b.sim');
    await cluster.run(b.joined());
    expect(b.nodes()).toEqual([a.name]);
    expect(b.global.whereis('stock')).toBe(stock);

    let hasJoined = false;
    const joined = b.joined({ nodes: 2 }).then(() => {
      hasJoined = true;
    });
    await cluster.advance(20_000);
    expect(hasJoined).toBe(false);
    await cluster.start('c@c.sim');
    await cluster.run(joined);
    expect(b.nodes()).toHaveLength(2);
    await cluster.run(b.joined({ nodes: 0 }));
  });

  it('rejects after its timeout, with the names that discovery knows and why they are not connected', async () => {
    await cluster.start('a@a.sim');
    await cluster.start('b@b.sim', { cookie: 'another' });
    const discovery = hosts(['a@a.sim', 'b@b.sim', 'gone@a.sim']);
    const c = await cluster.start('c@c.sim', { discovery });
    const error: unknown = await cluster.run(c.joined({ nodes: 3 }).catch((late: unknown) => late));
    expect(error).toBeInstanceOf(CallTimeoutError);
    const { message, timeoutMs, cause } = error as CallTimeoutError;
    expect(timeoutMs).toBe(30_000);
    expect(message).toMatch(/^1 of 3 other nodes is connected after 30000 ms\. Not connected: /);
    expect(message).toMatch(/b@b\.sim \(handshake with b@b\.sim failed .*cookies/);
    expect(message).toMatch(/gone@a\.sim \(no node named gone /);
    expect(message).not.toMatch(/a@a\.sim \(/);
    expect(['HandshakeError', 'ConnectionError']).toContain((cause as BeamishError).code);
  });

  it('rejects with advice if the node has no discovery, or if discovery has found nothing', async () => {
    const alone = await cluster.start('alone@a.sim', { discovery: {} });
    await expect(cluster.run(alone.joined({ timeout: 10 }))).rejects.toThrow(
      errorNaming('CallTimeoutError', '0 of 1', '10 ms', 'option discovery', 'connect()'),
    );
    const seeker = await cluster.start('seeker@b.sim', { discovery: hosts([]) });
    await expect(cluster.run(seeker.joined({ timeout: 10 }))).rejects.toThrow(/run: npx beamish doctor$/);
  });

  it('rejects if an option is wrong, when its signal is aborted, and when the node stops', async () => {
    const node = await startNode({ cookie: 'c', epmd: { mode: 'off' } });
    const wrong = node.joined({ nodes: -1 });
    await expect(wrong).rejects.toThrow('nodes: expected a whole number from 0');
    const control = new AbortController();
    const aborted = node.joined({ signal: control.signal });
    control.abort(new Error('no more'));
    await expect(aborted).rejects.toThrow('no more');
    const stopped = node.joined().catch((error: ExitError) => error.message);
    await node.stop();
    expect(await stopped).toBe(`${node.name} has stopped`);
    await expect(node.joined()).rejects.toThrow('has stopped');
  });
});
