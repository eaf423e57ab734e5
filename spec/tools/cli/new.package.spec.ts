import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { Io } from '../../../src/tools/cli/command.ts';
import { runProgram } from '../../../src/tools/cli/program.ts';
import { brokenLinks } from '../../support/links.ts';
import { naming } from '../../support/messages.ts';

const ROOT = resolve(fileURLToPath(import.meta.url), '../../../..');
/** The package as a file, in each new project. */
const COPY = `beamish-${JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')).version}.tgz`;
const before = process.cwd();
let parent: string;

beforeEach(async () => {
  parent = await mkdtemp(join(tmpdir(), 'beamish-new-'));
  process.chdir(parent);
});
afterEach(async () => {
  process.chdir(before);
  await rm(parent, { recursive: true });
});

async function run(
  folder: string,
  variables: Record<string, string> = {},
  ...flags: string[]
): Promise<{ code: number; out: string; err: string }> {
  const out: string[] = [];
  const err: string[] = [];
  const io: Io = {
    out: (line) => out.push(line),
    err: (line) => err.push(line),
    variable: (name) => variables[name],
    colour: false,
    terminal: undefined,
    onStop: () => () => {},
  };
  const code = await runProgram(['new', ...flags, folder], '0.0.0', io);
  return { code, out: out.join('\n'), err: err.join('\n') };
}

const readManifest = async (folder: string) =>
  JSON.parse(await readFile(join(folder, 'package.json'), 'utf8'));

it('`beamish new my-app` makes a project, and says how to start it', async () => {
  expect(await run('my-app')).toMatchObject({
    code: 0,
    out: expect.stringContaining('\n  cd my-app && npm install && npm start\n'),
    err: '',
  });
  expect((await readdir('my-app', { recursive: true })).sort()).toEqual([
    '.gitignore',
    '.oxlintrc.json',
    'AGENTS.md',
    'README.md',
    COPY,
    'package.json',
    'src',
    'src/cancelled.shapes.json',
    'src/customer.test.ts',
    'src/customer.ts',
    'src/main.ts',
    'src/page.html',
    'src/provider.ts',
    'src/shipped.shapes.json',
    'tsconfig.json',
  ]);
  expect(await readFile('my-app/README.md', 'utf8')).toMatch(/^# my-app\n/);
  expect(brokenLinks(resolve('my-app'), ['README.md'])).toEqual([]);
  expect((await readFile('my-app/AGENTS.md', 'utf8')).trimEnd().split('\n')).toHaveLength(11);
  expect(await readManifest('my-app')).toMatchObject({
    name: 'my-app',
    dependencies: { beamish: `file:${COPY}` },
    allowScripts: { [`file:${COPY}`]: false }, // else npm warns at each installation
  });
});

it('`beamish new --cluster` makes a project that keeps the cookie of Erlang, and gossips apart from others', async () => {
  const { code, out } = await run('tickets', {}, '--cluster');
  expect([code, out]).toEqual([0, expect.stringContaining('two more terminals')]);
  expect(out).not.toMatch(/page|DATABASE_URL|run dev/);
  expect(await readManifest('tickets')).not.toHaveProperty('beamish');
  expect(await readFile('tickets/src/main.ts', 'utf8')).toMatch(/secret: 'tickets-[0-9a-f]{8}'/);
  expect(brokenLinks(resolve('tickets'), ['README.md'])).toEqual([]);
});

it('the copy of Beamish in a new project goes into its repository, although the user ignores such files', async () => {
  await run('my-app');
  const git = (...args: string[]) => execFileSync('git', ['-C', 'my-app', ...args], { encoding: 'utf8' });
  git('init', '--quiet');
  await writeFile('ignored', '*.tgz\n');
  git('config', 'core.excludesFile', join(parent, 'ignored'));
  expect(git('status', '--short', '--untracked-files=all')).toContain(`?? ${COPY}\n`);
});

it('Git ignores the data and the secrets of a new project, but no source folder named data', async () => {
  await run('my-app');
  execFileSync('git', ['init', '--quiet', 'my-app']);
  const ignored = ['node_modules/pg', 'data/keys', 'data/provider.log', '.env', '.env.production'];
  const paths = [...ignored, '.env.example', 'src/data/prices.ts'];
  const found = execFileSync('git', ['-C', 'my-app', 'check-ignore', ...paths], { encoding: 'utf8' });
  expect(found.trimEnd().split('\n')).toEqual(ignored);
});

it('each new project has a cluster of its own', async () => {
  const clusters = [];
  for (const folder of ['a', 'b']) {
    await mkdir(folder);
    await run(`${folder}/my-app`);
    clusters.push((await readManifest(`${folder}/my-app`)).beamish.cluster);
  }
  expect(clusters).toEqual([expect.stringMatching(/^my-app-/), expect.stringMatching(/^my-app-/)]);
  expect(clusters[0]).not.toBe(clusters[1]);
});

it('tells a user of pnpm the commands of pnpm', async () => {
  const pnpm = { npm_config_user_agent: 'pnpm/12.30.1 npm/? node/? linux x64' };
  expect((await run('my-app', pnpm)).out).toContain('\n  cd my-app && pnpm install && pnpm start\n');
});

it('`beamish new` says why npm cannot pack Beamish, and can be repeated', async () => {
  vi.stubEnv('PATH', parent);
  const reason = /new: npm cannot pack .*npm: (command )?not found/;
  expect(await run('my-app')).toMatchObject({ code: 1, err: expect.stringMatching(reason) });
  vi.unstubAllEnvs();
  expect(await run('my-app')).toMatchObject({ code: 0 });
});

it('`beamish new` works in a container whose user has no home folder', async () => {
  vi.stubEnv('npm_config_cache', '/dev/null/cache');
  expect(await run('my-app').finally(vi.unstubAllEnvs)).toMatchObject({ code: 0 });
});

it('`beamish new` prints a command that a shell reads as it is meant', async () => {
  const [, enter] = /(cd .*) && npm install/.exec((await run("a $b's/app")).out)!;
  expect(execFileSync('sh', ['-c', `${enter} && ls`], { encoding: 'utf8' })).toContain(COPY);
});

it('`beamish new` names what is in the way of the folder', async () => {
  await writeFile('file', '');
  expect((await run('file/app')).err).toMatch(/\/file is a file\. Choose another name$/);
  await symlink('nowhere', 'link');
  expect((await run('link')).err).toMatch(/cannot make the folder .*link \(\w+\)\. Choose another place$/);
});

it('a new project uses the versions of packages with which Beamish is tested', async () => {
  await run('my-app');
  const { dependencies, devDependencies } = await readManifest('my-app');
  const { beamish: _, ...libraries } = dependencies;
  const tested = (await readManifest(ROOT)).devDependencies;
  expect(tested).toMatchObject({ ...devDependencies, ...libraries });
});

it('`beamish new` says that the project will use DATABASE_URL, and shows or stores no part of it', async () => {
  const { out } = await run('my-app', { DATABASE_URL: 'postgres://ada:secret@db/shop' });
  expect(out).toContain('DATABASE_URL is set, so the project creates the schema "beamish"');
  expect(out + JSON.stringify(await readManifest('my-app'))).not.toContain('secret');
});

it('`beamish new .` uses the current folder if it contains at most a Git repository', async () => {
  await mkdir('shop/.git', { recursive: true });
  process.chdir('shop');
  expect(await run('.')).toMatchObject({ code: 0, out: expect.stringContaining('\n  npm install && npm') });
  expect(await readManifest('.')).toMatchObject({ name: 'shop' });
});

it('`beamish new` does not change a folder that contains files', async () => {
  await run('my-app');
  await writeFile('my-app/src/main.ts', 'my work');
  await rm('my-app/package.json');
  expect(await run('my-app')).toMatchObject({
    code: 2,
    err: expect.stringMatching(naming('my-app', 'not empty', '.gitignore', 'empty folder')),
  });
  expect(await readFile('my-app/src/main.ts', 'utf8')).toBe('my work');
  expect(await readdir('my-app')).not.toContain('package.json');
  expect((await run('my-app/tsconfig.json')).err).toMatch(/tsconfig\.json is a file\. Choose another name$/);
});

it.each([
  ['My-App', 'npm does not allow "M" in names'],
  ['my app', 'npm does not allow " " in names'],
  ['😀x', 'npm does not allow "😀" in names'],
  ['.app', 'names begin with a letter or a digit'],
  ['node_modules', 'npm installs packages into folders with this name'],
])('`beamish new` says what is wrong with the name %j', async (name, reason) => {
  const { code, err } = await run(name);
  expect(err).toContain(`a project cannot have the name "${name}": ${reason}. Use lowercase letters`);
  expect(code).toBe(2);
  expect(await readdir('.')).toEqual([]);
});
