/** Builds the package in several places, and installs it beside other packages. Installs nothing from a registry. */
import { execFile } from 'node:child_process';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { copyProject, MODULES, type Packed, pack, unpackInto } from '../support/packed.ts';

const folder = mkdtempSync(join(tmpdir(), 'beamish-install-'));
/** A path as in many container images. */
const project = join(folder, 'usr/src/app');
const user = join(folder, 'user');
const installed = join(user, 'node_modules/beamish');
let packed: Packed;

beforeAll(async () => {
  packed = await pack(project);
  await unpackInto(user);
  writeFileSync(join(user, 'package.json'), '{ "type": "module" }');
  use('@types/node');
  use('undici-types');
  use('xstate');
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const run = (cwd: string, program: string, ...args: string[]) =>
  promisify(execFile)(program, args, { cwd, maxBuffer: 2 ** 24 });

/** Installs a package from the dependencies of this project. */
function use(name: string, from = name, into = user): void {
  const place = join(into, 'node_modules', name);
  mkdirSync(dirname(place), { recursive: true });
  symlinkSync(join(MODULES, from), place);
}

describe('the build', () => {
  it('makes the same package in each folder, without warnings', async () => {
    expect(packed.warnings).toBe('');
    const { integrity } = await pack(join(folder, 'a folder/node_modules/beamish'));
    expect(integrity).toBe(packed.integrity);
  });

  it('keeps the command line out of programs that import the package', async () => {
    const program = "import { startNode } from 'beamish'; console.log(typeof startNode)";
    const args = ['--input-type=module', '--eval', program, 'completion', 'bash'];
    expect(await run(user, process.execPath, ...args)).toEqual({ stdout: 'function\n', stderr: '' });
  });
});

describe('a program with another XState than that of this project', () => {
  /** @param own - the copy of the package, if it does not use that of the program */
  const check = async (program: string, own?: string) => {
    for (const place of [user, installed])
      rmSync(join(place, 'node_modules/xstate'), { recursive: true, force: true });
    use('xstate', program);
    if (own !== undefined) use('xstate', own, installed);
    cpSync(fileURLToPath(new URL('../support/package/chart.ts', import.meta.url)), join(user, 'chart.ts'));
    const settings = [
      '--strict',
      '--skipLibCheck',
      '--module',
      'nodenext',
      '--target',
      'es2022',
      '--types',
      'node',
    ];
    await run(user, join(MODULES, '.bin/tsc'), ...settings, 'chart.ts').catch((error) => {
      throw new Error(error.stdout);
    });
    expect((await run(user, process.execPath, 'chart.js')).stdout).toBe('42 on\n');
  };

  it('shares it with the package if the package allows it, and its statecharts compile and run', async () => {
    const { dependencies } = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8'));
    expect(dependencies.xstate).toBe('^5.19.0');
    await check('xstate-5.19');
  });

  it('can have an older one than the package allows', async () => {
    await check('xstate-5.1', 'xstate');
  });

  // XState 5.18 and older cannot run machines of later versions. So the package does not allow them.
  it('can have a newer one than the package, for example because a lock file keeps the copy of the package', async () => {
    await check('xstate', 'xstate-5.19');
  });
});

describe('the script `prepare`', () => {
  const prepare = (cwd: string) => run(cwd, 'npm', 'run', '--silent', 'prepare');

  it('builds again only after a change', async () => {
    const built = join(project, 'dist/index.d.ts');
    const { mtimeMs } = statSync(built);
    await prepare(project);
    expect(statSync(built).mtimeMs).toBe(mtimeMs);
    // As after `git pull`.
    utimesSync(join(project, 'src/node.ts'), new Date(), new Date());
    await prepare(project);
    expect(statSync(built).mtimeMs).toBeGreaterThan(mtimeMs);
  });

  it('accepts a folder without sources, as in an image that installs packages before it copies the program', async () => {
    const image = join(folder, 'image');
    mkdirSync(image);
    cpSync(join(project, 'package.json'), join(image, 'package.json'));
    await expect(prepare(image)).resolves.toEqual({ stdout: '', stderr: '' });
  });

  it('needs no packages for development if there is a build, and otherwise names the command that installs them', async () => {
    const checkout = join(folder, 'checkout');
    copyProject(checkout);
    rmSync(join(checkout, 'node_modules'));
    await expect(prepare(checkout)).rejects.toMatchObject({
      stderr: expect.stringContaining(`cannot build ${checkout}`),
    });
    cpSync(join(project, 'dist'), join(checkout, 'dist'), { recursive: true });
    await prepare(checkout);
  });
});
