import {
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { brokenLinks } from '../support/links.ts';
import {
  linkModules,
  MODULES,
  npmInstall,
  type Packed,
  run as runIn,
  sharedPackage,
} from '../support/packed.ts';
import { freePort, freeUdpPort } from '../support/ports.ts';
import { itRunsOn, NODE } from './runtimes.ts';

const folder = mkdtempSync(join(tmpdir(), 'beamish-package-'));
const user = join(folder, 'user');
const installed = join(user, 'node_modules/beamish');
let packed: Packed;

beforeAll(async () => {
  packed = await sharedPackage();
  cpSync(fileURLToPath(new URL('../support/package', import.meta.url)), user, { recursive: true });
  setKind('module');
  await npmInstall(user, packed.filename);
  linkModules(user);
}, 900_000);
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const run = (program: string, args: readonly string[]) => runIn(program, args, user);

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
        "dist/lint/index.cjs",
        "dist/lint/index.d.cts",
        "dist/lint/index.d.ts",
        "dist/lint/index.js",
        "dist/postgres/index.cjs",
        "dist/postgres/index.d.cts",
        "dist/postgres/index.d.ts",
        "dist/postgres/index.js",
        "dist/react/index.cjs",
        "dist/react/index.d.cts",
        "dist/react/index.d.ts",
        "dist/react/index.js",
        "dist/serve/elixir.cjs",
        "dist/serve/elixir.d.cts",
        "dist/serve/elixir.d.ts",
        "dist/serve/elixir.js",
        "dist/serve/vite.cjs",
        "dist/serve/vite.d.cts",
        "dist/serve/vite.d.ts",
        "dist/serve/vite.js",
        "dist/shared/LICENSE-acorn.txt",
        "dist/shared/LICENSE-cjs-module-lexer.txt",
        "dist/shared/LICENSE-get-tsconfig.txt",
        "dist/shared/LICENSE-msgpack.txt",
        "dist/shared/LICENSE-resolve-pkg-maps.txt",
        "dist/shared/absent.js",
        "dist/shared/admin.js",
        "dist/shared/database-reader.js",
        "dist/shared/database.js",
        "dist/shared/example-table.js",
        "dist/shared/failure.js",
        "dist/shared/hosts.js",
        "dist/shared/missing-nodes.js",
        "dist/shared/node.js",
        "dist/shared/per-process.js",
        "dist/shared/pg.cjs",
        "dist/shared/protocol.js",
        "dist/shared/rolldown-runtime.js",
        "dist/shared/runtime.js",
        "dist/shared/strict.js",
        "dist/shared/strict2.js",
        "dist/shared/tree.js",
        "dist/shared/types.d.cts",
        "dist/shared/types2.d.cts",
        "dist/shared/types3.d.cts",
        "dist/shared/types4.d.cts",
        "dist/shared/types5.d.cts",
        "dist/shared/types6.d.cts",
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
    expect(packed.size).toBeLessThan(2_000_000);
  });

  it('keeps the names of private methods, which users read in stack traces', () => {
    const namesIn = (path: string) => readFileSync(path, 'utf8').match(/(?<=this\.)#\w+(?=\()/g) ?? [];
    for (const [source, built] of [
      ['core/process/process.ts', 'dist/shared/runtime.js'],
      ['testing/simulation/cluster.ts', 'dist/testing/index.js'],
      ['core/term/bytes/framer.ts', 'src/elixir/priv/beamish.mjs'],
    ]) {
      const names = namesIn(fileURLToPath(new URL(`../../src/${source}`, import.meta.url)));
      expect(names).not.toEqual([]);
      expect(namesIn(join(installed, built))).toEqual(expect.arrayContaining(names));
    }
  });

  it('has no `import()` in large files, because tsx would translate such files at each start of a program', () => {
    const shared = join(installed, 'dist/shared');
    const large = readdirSync(shared).filter(
      (name) => name.endsWith('.js') && statSync(join(shared, name)).size > 100_000,
    );
    expect(large).toEqual(['runtime.js']);
    expect(readFileSync(join(shared, 'runtime.js'), 'utf8')).not.toMatch(/\bawait import\(/);
  });

  it('has a client for browsers in one file of at most 9 KB, gzipped, which imports nothing', () => {
    const code = readFileSync(join(installed, 'dist/browser/index.js'), 'utf8');
    expect(gzipSync(code).length).toBeLessThan(9_000);
    expect(code).not.toMatch(/\bimport\b|\brequire\(/);
  });

  it('has hooks in one file of at most 2.5 KB, gzipped, which is a client module and imports only React', () => {
    const code = readFileSync(join(installed, 'dist/react/index.js'), 'utf8');
    expect(gzipSync(code).length).toBeLessThan(2_500);
    expect(code).toMatch(/^["']use client["'];/);
    expect(code.match(/\bfrom ?["'].*?["']/g)).toEqual(['from"react"']);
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
    const documents = packed.files.map(({ path }) => path).filter((path) => path.endsWith('.md'));
    expect(documents).toEqual(expect.arrayContaining(['docs/README.md', 'docs/reference/options.md']));
    expect(brokenLinks(installed, documents)).toEqual([]);
  });

  it.each([
    ['publint@0.3', 'run', '--strict'],
    ['@arethetypeswrong/cli@0.18', '--profile', 'esm-only'],
  ])('passes the checks of %s', async (...command) => {
    await expect(run('npx', ['--yes', ...command, packed.filename])).resolves.toBeDefined();
  });

  it('has the command `beamish`', async () => {
    expect((await run(join(user, 'node_modules/.bin/beamish'), ['--help'])).stdout).toContain('beamish');
  });

  itRunsOn(NODE);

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
      await run(join(MODULES, '.bin/tsc'), ['--noEmit', '--strict', ...settings, 'types.ts']);
    },
  );

  it('has types for a project without @types/node and without the option `lib`', async () => {
    setKind('module');
    const settings = ['--noEmit', '--strict', '--module', 'nodenext', '--target', 'es2022', '--types', ''];
    await run(join(MODULES, '.bin/tsc'), [...settings, 'types.ts']);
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
