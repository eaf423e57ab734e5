import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import type { TestOptions } from 'vitest';
import { skipBecause } from '../needs.ts';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));

/** The only release from which an upgrade rolls: 0.3.0. */
export const LAST_RELEASE = 'c50cede7';

/** Shallow clones and packed sources may not have the commit. */
export function hasCommit(commit: string): boolean {
  try {
    execFileSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT, stdio: 'ignore' });
    return true;
  } catch {
    return false;
  }
}

/** Returns options for `describe`. */
export function needsCommit(commit: string): TestOptions {
  return hasCommit(commit) ? {} : skipBecause(`this clone has no commit ${commit} (git fetch --unshallow)`);
}

/** Writes files and folders of this repository into `folder`, as they were at a commit. */
export function extract(commit: string, paths: readonly string[], folder: string): void {
  const archive = execFileSync('git', ['archive', commit, ...paths], { cwd: ROOT, maxBuffer: 2 ** 26 });
  mkdirSync(folder, { recursive: true });
  execFileSync('tar', ['x', '-C', folder], { input: archive });
}

/** The option `define` that gives a release its thread of SQLite, if it has one. */
async function sqliteThreadIn(folder: string): Promise<Record<string, string>> {
  const main = ['durable/storage/backends', 'storage']
    .map((parent) => join(folder, 'src', parent, 'sqlite/thread-main.ts'))
    .find(existsSync);
  if (main === undefined) return {};
  const { outputFiles } = await build({ entryPoints: [main], bundle: true, platform: 'node', write: false });
  return { BEAMISH_SQLITE_THREAD: JSON.stringify(outputFiles[0]!.text) };
}

/** Builds the package as it was at an earlier commit, as one file. */
export class EarlierRelease {
  readonly #folder: string;

  private constructor(folder: string) {
    this.#folder = folder;
  }

  /** @param entries - further entry points, such as `web`, whose exports the file has too */
  static async build(commit: string, entries: readonly string[] = []): Promise<EarlierRelease> {
    const folder = mkdtempSync(join(tmpdir(), 'beamish-earlier-'));
    const release = new EarlierRelease(folder);
    extract(commit, ['src'], folder);
    symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'), 'junction');
    await build({
      stdin: {
        contents: ['.', ...entries].map((entry) => `export * from './${entry}/index.ts';`).join('\n'),
        resolveDir: join(folder, 'src'),
      },
      outfile: release.file,
      bundle: true,
      platform: 'node',
      format: 'esm',
      define: await sqliteThreadIn(folder),
      // Some dependencies are not ES modules and need `require`.
      banner: {
        js: "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);",
      },
    });
    return release;
  }

  /** Bundles a program into the folder of this release, and returns the path that Node.js can run. */
  async bundle(program: string): Promise<string> {
    const outfile = join(this.#folder, 'program.mjs');
    await build({
      entryPoints: [program],
      outfile,
      bundle: true,
      packages: 'external',
      platform: 'node',
      format: 'esm',
    });
    return outfile;
  }

  /** Loads it into the test's own process. */
  load<Exports>(): Promise<Exports> {
    return import(this.file);
  }

  get file(): string {
    return join(this.#folder, 'beamish.mjs');
  }

  remove(): void {
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
