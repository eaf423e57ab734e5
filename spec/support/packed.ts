/** Packs the package with npm, as for a release. */
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
export const MODULES = join(ROOT, 'node_modules');
const SOURCES = [
  '.ci',
  'src',
  'examples',
  'package.json',
  'tsconfig.json',
  'tsconfig.build.json',
  'rolldown.config.js',
];
export const DOCUMENTS = [
  'README.md',
  'bench/RESULTS.md',
  'spec/interop/MATRIX.md',
  'ARCHITECTURE.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
  'LICENSE',
];

export interface Packed {
  readonly filename: string;
  readonly integrity: string;
  readonly size: number;
  readonly files: readonly { readonly path: string }[];
  /** What the build has written to its error output. */
  readonly warnings: string;
}

/** Copies this project, so that a build does not replace a `dist/` that is in use. The copy uses the dependencies of this project. */
export function copyProject(folder: string): void {
  for (const name of [...SOURCES, ...DOCUMENTS])
    cpSync(join(ROOT, name), join(folder, name), { recursive: true });
  symlinkSync(MODULES, join(folder, 'node_modules'));
}

/** Builds and packs a project, and unpacks the tarball into a folder. */
export async function packInto(installed: string, project: string): Promise<Packed> {
  const run = (program: string, args: readonly string[]) =>
    promisify(execFile)(program, args, { cwd: project, maxBuffer: 2 ** 24 });
  const { stdout, stderr } = await run('npm', ['pack', '--json', '--silent']);
  const [packed] = JSON.parse(stdout.slice(stdout.indexOf('[\n'))) as [Packed];
  mkdirSync(installed, { recursive: true });
  await run('tar', ['xzf', packed.filename, '--strip-components=1', '-C', installed]);
  return { ...packed, filename: join(project, packed.filename), warnings: stderr };
}

/** Gives the project of a user the packages that Beamish and its types need, and some `others`, from the dependencies of this project. */
export function linkModules(user: string, ...others: readonly string[]): void {
  for (const name of ['xstate', 'ws', 'fast-check', 'pure-rand', '@types/node', 'undici-types', ...others]) {
    const link = join(user, 'node_modules', name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(join(MODULES, name), link);
  }
}
