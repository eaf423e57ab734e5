import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';

async function outputOf(script: string): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'explore-spec-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const file = fileURLToPath(new URL(`explore/${script}`, import.meta.url));
  return (await promisify(execFile)(process.execPath, ['--import', 'tsx', file, folder])).stdout;
}

it('other processes take a share of the runs', { tags: 'slow' }, async () => {
  expect(await outputOf('script.ts')).toBe('2 processes\n');
});

it('the first process repeats a run that another one has not finished', { tags: 'slow' }, async () => {
  expect(await outputOf('ended-early.ts')).toBe('30 seeds\n');
});
