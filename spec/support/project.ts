import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { installBundle } from './compiled.ts';

const PACKAGES = fileURLToPath(new URL('../../node_modules/', import.meta.url));

/** A user's project in a temporary folder, in which `beamish` is the bundled package. It is removed after the test. */
export class Project {
  readonly #folder = mkdtempSync(join(tmpdir(), 'beamish-project-'));

  /** @param files - their contents, by their paths */
  constructor(files: Readonly<Record<string, string>>) {
    onTestFinished(() => rmSync(this.#folder, { recursive: true, force: true }));
    installBundle(this.#folder);
    const all = { 'package.json': '{ "type": "module" }', ...files };
    for (const [path, content] of Object.entries(all)) {
      mkdirSync(dirname(join(this.#folder, path)), { recursive: true });
      writeFileSync(join(this.#folder, path), content);
    }
    for (const name of ['@electric-sql', 'fast-check', 'pg', 'tsx', 'vite', 'vitest'])
      symlinkSync(join(PACKAGES, name), join(this.#folder, 'node_modules', name));
  }

  /** Runs Node.js until it ends. `output` is stdout, followed by stderr. */
  run(...args: readonly string[]): Promise<{ code: number | null; output: string }> {
    const env = Object.fromEntries(
      Object.entries(process.env).filter(([name]) => !name.startsWith('VITEST')),
    );
    return new Promise((resolve) => {
      const child = execFile(process.execPath, args, { cwd: this.#folder, env }, (_, stdout, stderr) =>
        resolve({ code: child.exitCode, output: stdout + stderr }),
      );
      onTestFinished(() => void child.kill('SIGKILL'));
    });
  }
}
