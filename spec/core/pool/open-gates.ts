import { randomUUID } from 'node:crypto';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { buildSync } from 'esbuild';
import { expect } from 'vitest';
import type { Node, Pool, PoolOptions } from '../../../src/index.ts';
import { compiled } from '../../support/compiled.ts';
import type Gates from './gates.ts';
import type { Gate } from './gates.ts';

/** A worker needs seconds to load TypeScript, so the actor goes beside the bundled package. */
const outfile = compiled('src/index').replace(/index\.js$/, `gates-${randomUUID()}.js`);
buildSync({
  entryPoints: [fileURLToPath(new URL('./gates.ts', import.meta.url))],
  outfile,
  bundle: true,
  format: 'esm',
  alias: { beamish: compiled('src/index') },
  external: [compiled('src/index')],
});

export const openGates = (node: Node, options: PoolOptions<typeof Gates> = {}): Promise<Pool<typeof Gates>> =>
  node.pool<typeof Gates>(pathToFileURL(outfile), { size: 1, ...options });

export const closedGate = (): Gate => new Int32Array(new SharedArrayBuffer(8));

export function openGate(gate = closedGate()): Gate {
  Atomics.store(gate, 1, 1);
  Atomics.notify(gate, 1);
  return gate;
}

export const reached = (gate: Gate): Promise<void> => expect.poll(() => gate[0]).toBe(1);
