import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';

interface Addon {
  work(ms: number, callback?: (ms: number) => void): Promise<number>;
}

/** Compiles a source of this folder into a new file, and returns the path of that. */
export function compileAddon(name: string, ...options: string[]): string {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-addon-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, `${name}.node`);
  execFileSync('gcc', ['-shared', '-fPIC', ...options, '-o', file, join(import.meta.dirname, `${name}.c`)]);
  return file;
}

/** Returns a function that loads a new copy of `work.c`. */
export function newAddon(): () => Addon {
  const file = compileAddon('work');
  return () => createRequire(import.meta.url)(file);
}
