import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';

const SCRIPT = fileURLToPath(new URL('explore/script.ts', import.meta.url));

it('other processes take a share of the runs', { tags: 'slow' }, async () => {
  const folder = mkdtempSync(join(tmpdir(), 'explore-spec-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const { stdout } = await promisify(execFile)(process.execPath, ['--import', 'tsx', SCRIPT, folder]);
  expect(stdout).toBe('2 processes\n');
});
