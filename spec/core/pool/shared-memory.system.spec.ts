import { expect, it } from 'vitest';
import { tuple } from '../../../src/index.ts';
import { openGates } from './open-gates.ts';
import { errorOf, node, setUp } from './open-pool.ts';

setUp();

it('shared memory stays shared beside values that must be encoded', async () => {
  await using pool = await openGates(node);
  const shared = () => new Int32Array(new SharedArrayBuffer(4));
  for (const other of [new Uint8Array(1_000_000).subarray(0, 3), pool.pids()[0], new Error('any')]) {
    const out = shared();
    await pool.client().fill(other, { out, more: other });
    expect(out[0]).toBe(42);
  }
  const [out, pid] = [shared(), pool.pids()[0]];
  const nested = [new Map([[pid, out]]), new Set([pid, out]), tuple(Buffer.from('a'), out)] as const;
  await pool.client().note(nested);
  const [copy] = (await pool.client().seen()) as [typeof nested];
  out[0] = 7;
  expect(copy).toStrictEqual(nested);
  const cyclic: unknown[] = [pid, out];
  cyclic.push(cyclic);
  expect(await errorOf(pool.client().note(cyclic))).toMatchObject({ mayHaveRun: false });
});
