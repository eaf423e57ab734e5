/** `beamish new`, run from an installed package. */
import { spawn } from 'node:child_process';
import { linkSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { needs } from '../support/needs.ts';
import { keepErrorsOf } from '../support/output.ts';
import { linkModules, npmInstall, type Packed, run, sharedPackage, unpackInto } from '../support/packed.ts';
import { freePort } from '../support/ports.ts';
import { PostgresServer } from '../support/postgres.ts';

const folder = mkdtempSync(join(tmpdir(), 'beamish-new-'));
const user = join(folder, 'user');
let installed: string;
let packed: Packed;

beforeAll(async () => {
  packed = await sharedPackage();
  installed = await unpackInto(user);
  linkModules(user);
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

it.each([
  ['a version', { dependencies: { beamish: '^0.1.0' } }, /^\^\d/],
  ['a tag', { devDependencies: { beamish: 'latest' } }, /^\^\d/],
  ['a tarball', { dependencies: { beamish: 'file:../beamish.tgz' } }, /^file:beamish-.*\.tgz$/],
  ['a Git repository', { dependencies: { beamish: 'git+ssh://git@host/beamish.git' } }, /^file:beamish-/],
  ['a workspace', { dependencies: { beamish: 'workspace:*' } }, /^file:beamish-/],
  [
    'a version that is overridden',
    { dependencies: { beamish: '^0.1.0' }, resolutions: { beamish: 'file:beamish.tgz' } },
    /^file:beamish-/,
  ],
  ['another package that depends on it', {}, /^file:beamish-/],
])(
  'a project made by an installation from %s gets it from there, or as a file',
  async (_from, manifest, expected) => {
    writeFileSync(join(user, 'package.json'), JSON.stringify(manifest));
    const app = join(folder, 'made');
    onTestFinished(() => rmSync(app, { recursive: true }));
    await run(process.execPath, [join(installed, 'dist/cli/main.js'), 'new', app], user);
    const { dependencies } = JSON.parse(readFileSync(join(app, 'package.json'), 'utf8'));
    expect(dependencies.beamish).toMatch(expected);
    const files = readdirSync(app).filter((name) => name.endsWith('.tgz'));
    expect(files.map((name) => `file:${name}`)).toEqual(
      dependencies.beamish.startsWith('file:') ? [dependencies.beamish] : [],
    );
  },
);

it('a project made by an installation with hard links, as by pnpm, gets all files', async () => {
  writeFileSync(join(user, 'package.json'), '{}');
  const app = join(folder, 'made');
  const twin = join(installed, 'dist/twin.js');
  linkSync(join(installed, 'dist/index.js'), twin);
  onTestFinished(() => {
    for (const path of [app, twin]) rmSync(path, { recursive: true });
  });
  await run(process.execPath, [join(installed, 'dist/cli/main.js'), 'new', app], user);
  const { stdout } = await run('tar', ['-tvzf', join(app, basename(packed.filename))], user);
  expect(stdout).toContain('dist/twin.js');
  expect(stdout.split('\n').filter((line) => line.startsWith('h'))).toEqual([]);
});

it('`beamish doctor` works without the package pg, although DATABASE_URL is set', async () => {
  const variables = ['DATABASE_URL=postgres://127.0.0.1/shop', `ERL_EPMD_PORT=${await freePort()}`];
  const doctor = [process.execPath, join(installed, 'dist/cli/main.js'), 'doctor', '--no-gossip'];
  const ask = (...flags: string[]) => run('env', [...variables, ...doctor, '--cookie=c', ...flags], user);
  expect((await ask()).stdout).toContain('not checked, because the package pg is not installed');
  await expect(ask('--schema=shop')).rejects.toMatchObject({
    stdout: expect.stringContaining('Run: npm install pg'),
    stderr: 'beamish: 1 of 3 checks failed\n',
  });
});

it('`npx beamish new my-app` makes a project that runs with and without PostgreSQL, with tests that pass', {
  ...needs('PostgreSQL'),
  timeout: 600_000,
}, async () => {
  const parent = join(folder, 'newcomer');
  const app = join(parent, 'my-app');
  mkdirSync(parent);
  writeFileSync(join(parent, 'package.json'), '{}');
  await npmInstall(parent, packed.filename);
  const { stdout } = await run('npx', ['beamish', 'new', 'my-app'], parent);
  expect(stdout).toContain('cd my-app && npm install && npm start');
  // The new project needs nothing outside of its folder.
  rmSync(join(parent, 'node_modules'), { recursive: true });
  await npmInstall(app);
  await run('npm', ['run', 'check'], app);
  await run('npm', ['test'], app);

  // A new user has no cookie.
  const { BEAMISH_COOKIE: _, ...variables } = process.env;
  const env = { ...variables, HOME: parent, ERL_EPMD_PORT: String(await freePort()) };
  const counts: number[] = [];
  const start = async (end: (npm: number, office: number) => void, more = {}) => {
    const npm = spawn('npm', ['start'], {
      cwd: app,
      env: { ...env, ...more },
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    keepErrorsOf(npm);
    const pids = new Map<string, number>();
    const before = counts.length;
    let last = '';
    // The output ends when both programs have ended.
    for await (const line of createInterface({ input: npm.stdout })) {
      last = line;
      const [, node, pid] = /^(\w+) is process (\d+)$/.exec(line) ?? [];
      if (node !== undefined) pids.set(node, Number(pid));
      const [, count] = /^shop counts (\d+)$/.exec(line) ?? [];
      if (count !== undefined && counts.push(Number(count)) === before + 2)
        end(npm.pid!, pids.get('office')!);
    }
    expect(last).toMatch(/^shop counts /);
    expect(new Set(pids.values()).size).toBe(2);
  };
  // If the first program crashes, the second one ends too.
  await start((_npm, office) => process.kill(office, 'SIGKILL'));
  // Like Ctrl+C in a terminal, this sends the signal to npm and to both programs.
  await start((npm) => process.kill(-npm, 'SIGINT'));
  // The second run goes on where the first one has ended.
  expect(counts[0]).toBe(11);
  expect(counts).toEqual([...new Set(counts)].sort((one, other) => one - other));

  const server = await PostgresServer.create();
  onTestFinished(() => server.close());
  counts.length = 0;
  await start((npm) => process.kill(-npm, 'SIGINT'), { DATABASE_URL: server.url, BEAMISH_HOST: '127.0.0.1' });
  expect(counts[0]).toBe(11);
  const rows = await server.query("SELECT key, state->'count' AS count FROM beamish.states");
  expect(rows).toEqual([{ key: 'sales', count: expect.toSatisfy((count) => count >= counts.at(-1)!) }]);
});
