/** Packs the package with npm, installs it in a new project, and tests it there. The new project uses the dependencies of this project. */
import { execFile, spawn } from 'node:child_process';
import {
  cpSync,
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { blocksOf, compile, expectToRun, filesIn, standalone } from './support/guides.ts';
import { takesLong } from './support/needs.ts';
import { describeNetns } from './support/netns/lab.ts';
import { copyProject, DOCUMENTS, linkModules, MODULES, type Packed, packInto } from './support/packed.ts';
import { freePort, freeUdpPort } from './support/ports.ts';

const ROOT = fileURLToPath(new URL('../', import.meta.url));
const folder = mkdtempSync(join(tmpdir(), 'beamish-package-'));
const user = join(folder, 'user');
const installed = join(user, 'node_modules/beamish');
let packed: Packed;

beforeAll(async () => {
  const project = join(folder, 'project');
  copyProject(project);
  packed = await packInto(installed, project);
  linkModules(user);
  cpSync(fileURLToPath(new URL('support/package', import.meta.url)), user, { recursive: true });
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

function run(program: string, args: readonly string[], cwd = user) {
  return promisify(execFile)(program, args, { cwd, maxBuffer: 2 ** 24 });
}

function setKind(type: 'module' | 'commonjs'): void {
  writeFileSync(join(user, 'package.json'), JSON.stringify({ type }));
}

describe('the package', () => {
  it('contains few files, and no source maps', () => {
    const files = packed.files.map(({ path }) => path).filter((path) => path.startsWith('dist/'));
    expect(files.sort()).toMatchInlineSnapshot(`
      [
        "dist/beamish-epmd.js",
        "dist/browser/index.cjs",
        "dist/browser/index.d.cts",
        "dist/browser/index.d.ts",
        "dist/browser/index.js",
        "dist/cli/main.js",
        "dist/dashboard.html",
        "dist/index.cjs",
        "dist/index.d.cts",
        "dist/index.d.ts",
        "dist/index.js",
        "dist/serve/elixir.cjs",
        "dist/serve/elixir.d.cts",
        "dist/serve/elixir.d.ts",
        "dist/serve/elixir.js",
        "dist/serve/vite.cjs",
        "dist/serve/vite.d.cts",
        "dist/serve/vite.d.ts",
        "dist/serve/vite.js",
        "dist/shared/LICENSE-msgpack.txt",
        "dist/shared/absent.js",
        "dist/shared/admin.js",
        "dist/shared/destination.d.cts",
        "dist/shared/destination.d.ts",
        "dist/shared/index.d.cts",
        "dist/shared/index.d.ts",
        "dist/shared/missing-nodes.js",
        "dist/shared/node.js",
        "dist/shared/rolldown-runtime.js",
        "dist/shared/runtime.js",
        "dist/shared/tree.js",
        "dist/testing/index.cjs",
        "dist/testing/index.d.cts",
        "dist/testing/index.d.ts",
        "dist/testing/index.js",
        "dist/web/index.cjs",
        "dist/web/index.d.cts",
        "dist/web/index.d.ts",
        "dist/web/index.js",
      ]
    `);
    expect(packed.size).toBeLessThan(1_050_000);
  });

  it('has no `import()` in large files, because tsx would translate such files at each start of a program', () => {
    const shared = join(installed, 'dist/shared');
    const large = readdirSync(shared).filter(
      (name) => name.endsWith('.js') && statSync(join(shared, name)).size > 100_000,
    );
    expect(large).toEqual(['runtime.js']);
    expect(readFileSync(join(shared, 'runtime.js'), 'utf8')).not.toMatch(/\bawait import\(/);
  });

  it('has a client for browsers in one file of at most 8 KB, gzipped, which imports nothing', () => {
    const code = readFileSync(join(installed, 'dist/browser/index.js'), 'utf8');
    expect(gzipSync(code).length).toBeLessThan(8_000);
    expect(code).not.toMatch(/\bimport\b|\brequire\(/);
  });

  it('loads XState only in a program with gossip or a statechart', async () => {
    setKind('module');
    const loadsXState = async (options: string): Promise<string> => {
      const program = `
        import { createRequire } from 'node:module';
        import { gossip, startNode } from 'beamish';
        const node = await startNode({ epmd: { port: ${await freePort()} }, ${options} });
        await node.stop();
        console.log(Object.keys(createRequire(process.cwd() + '/').cache).some((file) => /xstate/.test(file)));`;
      return (await run(process.execPath, ['--input-type=module', '-e', program])).stdout;
    };
    expect(await loadsXState('')).toBe('false\n');
    const gossip = `gossip({ port: ${await freeUdpPort()}, multicastIf: '127.0.0.1' })`;
    expect(await loadsXState(`discovery: ${gossip}`)).toBe('true\n');
  });

  it('contains all files to which its documents link', () => {
    const guides = filesIn(installed, 'examples', '.md');
    const missing = [...DOCUMENTS, ...guides].flatMap((document) =>
      [...readFileSync(join(installed, document), 'utf8').matchAll(/\]\((?!https?:|#)([^)#]+)/g)]
        .map((match) => match[1] as string)
        .filter((target) => !existsSync(join(installed, dirname(document), target)))
        .map((target) => `${document}: ${target}`),
    );
    expect(missing).toEqual([]);
  });

  it('can be loaded with import and with require, and both give the same values', async () => {
    setKind('module');
    await expect(run(process.execPath, ['main.js'])).resolves.toMatchObject({ stderr: '' });
    await expect(run(process.execPath, ['main.cjs'])).resolves.toMatchObject({ stderr: '' });
  });

  it('continues traces if OpenTelemetry is installed, and works without it', async () => {
    setKind('module');
    const scope = join(user, 'node_modules/@opentelemetry');
    symlinkSync(join(MODULES, '@opentelemetry'), scope);
    await run(process.execPath, ['traced.js']).finally(() => rmSync(scope));
    await run(process.execPath, ['main.js']);
  });

  it.each([
    { kind: 'module', module: 'node16', resolution: 'node16' },
    { kind: 'module', module: 'esnext', resolution: 'bundler' },
    { kind: 'commonjs', module: 'node16', resolution: 'node16' },
    { kind: 'commonjs', module: 'commonjs', resolution: 'bundler' },
  ] as const)(
    'has types for a $kind project with $module and $resolution',
    takesLong,
    async ({ kind, module, resolution }) => {
      setKind(kind);
      const settings = [
        '--module',
        module,
        '--moduleResolution',
        resolution,
        '--target',
        'es2022',
        '--types',
        'node',
      ];
      await run(join(MODULES, '.bin/tsc'), ['--noEmit', '--strict', ...settings, 'types.ts']).catch(
        (error) => {
          throw new Error(error.stdout);
        },
      );
    },
  );

  it('has types for a project without @types/node and without the option `lib`', async () => {
    setKind('module');
    const settings = ['--noEmit', '--strict', '--module', 'nodenext', '--target', 'es2022', '--types', ''];
    await run(join(MODULES, '.bin/tsc'), [...settings, 'types.ts']).catch((error) => {
      throw new Error(error.stdout);
    });
  });

  it.each([
    { format: 'esm', file: 'bundled.mjs', target: 'esnext' },
    // As tsup does by default.
    { format: 'cjs', file: 'bundled.cjs', target: 'node16' },
  ] as const)(
    'works in a program that is bundled as $format, with gossip, probes and simulations',
    async ({ format, file, target }) => {
      setKind('module');
      const outfile = join(folder, file);
      await build({
        entryPoints: [join(user, 'bundled.js')],
        outfile,
        bundle: true,
        platform: 'node',
        format,
        target,
        logLevel: 'silent',
      });
      const ports = [await freeUdpPort(), await freePort()].map(String);
      await expect(run(process.execPath, [outfile, ...ports])).resolves.toBeDefined();
    },
  );
});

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
  takesLong,
  async (_from, manifest, expected) => {
    writeFileSync(join(user, 'package.json'), JSON.stringify(manifest));
    const app = join(folder, 'made');
    onTestFinished(() => rmSync(app, { recursive: true }));
    await run(process.execPath, [join(installed, 'dist/cli/main.js'), 'new', app]);
    const { dependencies } = JSON.parse(readFileSync(join(app, 'package.json'), 'utf8'));
    expect(dependencies.beamish).toMatch(expected);
    const files = readdirSync(app).filter((name) => name.endsWith('.tgz'));
    expect(files.map((name) => `file:${name}`)).toEqual(
      dependencies.beamish.startsWith('file:') ? [dependencies.beamish] : [],
    );
  },
);

it('a project made by an installation with hard links, as by pnpm, gets all files', takesLong, async () => {
  writeFileSync(join(user, 'package.json'), '{}');
  const app = join(folder, 'made');
  const twin = join(installed, 'dist/twin.js');
  linkSync(join(installed, 'dist/index.js'), twin);
  onTestFinished(() => {
    for (const path of [app, twin]) rmSync(path, { recursive: true });
  });
  await run(process.execPath, [join(installed, 'dist/cli/main.js'), 'new', app]);
  const { stdout } = await run('tar', ['-tvzf', join(app, basename(packed.filename))]);
  expect(stdout).toContain('dist/twin.js');
  expect(stdout.split('\n').filter((line) => line.startsWith('h'))).toEqual([]);
});

it('`npx beamish new my-app` makes a project that runs, with tests that pass', {
  ...takesLong,
  timeout: 600_000,
}, async () => {
  const parent = join(folder, 'newcomer');
  const app = join(parent, 'my-app');
  mkdirSync(parent);
  writeFileSync(join(parent, 'package.json'), '{}');
  const install = ['install', '--no-audit', '--no-fund', '--prefer-offline'];
  await run('npm', [...install, packed.filename], parent);
  const { stdout } = await run('npx', ['beamish', 'new', 'my-app'], parent);
  expect(stdout).toContain('cd my-app && npm install && npm start');
  // The new project needs nothing outside of its folder.
  rmSync(join(parent, 'node_modules'), { recursive: true });
  await run('npm', install, app);
  await run('npm', ['run', 'check'], app).catch((error) => {
    throw new Error(error.stdout);
  });
  await run('npm', ['test'], app).catch((error) => {
    throw new Error(error.stdout);
  });

  // A new user has no cookie.
  const { BEAMISH_COOKIE: _, ...variables } = process.env;
  const env = { ...variables, HOME: parent, ERL_EPMD_PORT: String(await freePort()) };
  const start = async (end: (npm: number, office: number) => void) => {
    const npm = spawn('npm', ['start'], {
      cwd: app,
      env,
      detached: true,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const pids = new Map<string, number>();
    let last = '';
    // The output ends when both programs have ended.
    for await (const line of createInterface({ input: npm.stdout })) {
      last = line;
      const [, node, pid] = /^(\w+) is process (\d+)$/.exec(line) ?? [];
      if (node !== undefined) pids.set(node, Number(pid));
      if (line === 'shop counts 12') end(npm.pid!, pids.get('office')!);
    }
    expect(last).toMatch(/^shop counts /);
    expect(new Set(pids.values()).size).toBe(2);
  };
  // If the first program crashes, the second one ends too.
  await start((_npm, office) => process.kill(office, 'SIGKILL'));
  // Like Ctrl+C in a terminal, this sends the signal to npm and to both programs.
  await start((npm) => process.kill(-npm, 'SIGINT'));
});

describeNetns('a program in the documentation', () => {
  // These guides are left out, because specs in spec/examples check their programs.
  const guides = filesIn(ROOT, 'examples', 'README.md').filter(
    (path) => !/services|simulation|images/.test(path),
  );
  const documents = ['README.md', ...guides, ...filesIn(ROOT, 'src', '.ts')];
  const programs = blocksOf(ROOT, documents).filter(({ language }) => language === 'ts');
  const printed = join(user, 'printed');

  beforeAll(() => compile(printed, programs));

  it.each(standalone(programs))('runs as printed: $name', (block) => expectToRun(printed, block));
});
