import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const PROGRAM = fileURLToPath(new URL('small-heap.ts', import.meta.url));
/** They would take 400 MB. */
const KEYS = 4_000;

async function crawl(kind: string): Promise<{ answered: number; refused: number }> {
  const args = ['--max-old-space-size=192', '--import', 'tsx', PROGRAM, kind, `${KEYS}`];
  return JSON.parse((await promisify(execFile)(process.execPath, args)).stdout);
}

it('keys whose closures take far more than their states are evicted, so that each new key gets its answer', async () => {
  expect((await crawl('closures')).answered).toBe(KEYS);
});

it('a node whose spared keys fill the heap refuses new keys, and lives', async () => {
  const { answered, refused } = await crawl('spared');
  expect(answered).toBeGreaterThan(1_000);
  expect(refused).toBeGreaterThan(1_000);
});
