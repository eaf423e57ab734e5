import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { MAX_COMPILATIONS } from '../../../../src/core/term/etf/compile.ts';

async function run(...flags: string[]): Promise<{ tried: string[]; compiled: number }> {
  const args = [...flags, `${import.meta.dirname}/many-shapes.ts`];
  return JSON.parse((await promisify(execFile)(process.execPath, args, { maxBuffer: 2 ** 24 })).stdout);
}

it('a peer causes only so many compilations, and only of plain keys', async () => {
  const { tried, compiled } = await run();
  const all = tried.join();
  expect(compiled).toBe(new Set(tried).size);
  expect(all.length).toBeLessThan(MAX_COMPILATIONS * 1_000);
  expect(all).toContain('key100');
  expect(all).not.toContain('key600');
  expect(all).not.toMatch(/evil|404404|isPrototypeOf/);
});

it('frequent records arrive where code generation is forbidden', async () => {
  const { tried, compiled } = await run('--disallow-code-generation-from-strings');
  expect(tried).toHaveLength(1);
  expect(compiled).toBe(0);
});
