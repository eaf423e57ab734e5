import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';

interface Addon {
  work(ms: number, callback?: (ms: number) => void): Promise<number>;
}

/** Compiles `work.c` into a new file, and returns a function that loads it. */
export function newAddon(): () => Addon {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-addon-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'work.node');
  execFileSync('gcc', ['-shared', '-fPIC', '-o', file, join(import.meta.dirname, 'work.c')]);
  return () => createRequire(import.meta.url)(file);
}
