import { expect, it } from 'vitest';
import { actor, at } from '../../../src/index.ts';
import { useCluster } from '../../support/simulated.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;
const Sink = actor('sink', () => ({ take: (_value: unknown) => true }));

const cluster = useCluster({ seed: 1, latencyMs: 5 });

it.each([true, false])('a call above the limit of its receiver has not run (connected: %s)', async (isUp) => {
  const a = await cluster.start(A, { discovery: {} });
  const b = await cluster.start(B, { discovery: {}, limits: { frameBytes: 65_536 } });
  b.spawn(Sink, [], { name: 'sink' });
  if (isUp) await cluster.run(a.connect(B));
  const sink = a.client(Sink, at(B, 'sink'));
  await expect(cluster.run(sink.take(new Uint8Array(100_000)))).rejects.toMatchObject({
    message: expect.stringContaining('limits.frameBytes'),
    mayHaveRun: false,
  });
  expect(await cluster.run(sink.take('small'))).toBe(true);
});

it('a call that waits for its connection, and cannot be encoded for the peer, has not run', async () => {
  const a = await cluster.start(A, { discovery: {} });
  const b = await cluster.start(B, { discovery: {}, payload: 'etf' });
  b.spawn(Sink, [], { name: 'sink' });
  await expect(cluster.run(a.client(Sink, at(B, 'sink')).take(new Date()))).rejects.toMatchObject({
    code: 'EncodeError',
    mayHaveRun: false,
  });
});
