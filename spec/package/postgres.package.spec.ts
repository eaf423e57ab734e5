/** `beamish/postgres` in the project of a user, with and without the optional package `pg`. */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { needs } from '../support/needs.ts';
import { linkModules, MODULES, npmInstall, run, sharedPackage, unpackInto } from '../support/packed.ts';
import { freePort } from '../support/ports.ts';
import { PostgresServer } from '../support/postgres.ts';
import { ROOT } from '../support/suites.ts';

const folder = mkdtempSync(join(tmpdir(), 'beamish-package-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const CLI = 'node_modules/beamish/dist/cli/main.js';
const node = (user: string, ...args: string[]) => run(process.execPath, args, user);

function newProject(name: string): string {
  const user = join(folder, name);
  cpSync(join(ROOT, 'spec/support/package'), user, { recursive: true });
  writeFileSync(join(user, 'package.json'), '{ "type": "module" }');
  return user;
}

describe('a project without pg', () => {
  const user = newProject('without');
  beforeAll(async () => {
    await unpackInto(user);
    linkModules(user);
  }, 900_000);

  it.each(["import('beamish/postgres')", "require('beamish/postgres')"])(
    'learns from %s what to install',
    async (code) => {
      await expect(node(user, '-e', code)).rejects.toMatchObject({
        stderr: expect.stringContaining("Cannot find module 'pg'. Install it with: npm install pg"),
      });
    },
  );

  it('learns from a command with a postgres:// URL what to install', async () => {
    const url = `postgres://127.0.0.1:${await freePort()}/shop`;
    await expect(node(user, CLI, 'states', 'list', url, 'counter')).rejects.toMatchObject({
      stderr: expect.stringContaining('npm install pg'),
    });
  });

  it('can print the schema', async () => {
    expect((await node(user, CLI, 'schema')).stdout).toContain('CREATE TABLE "beamish".states');
  });
});

describe('a project with pg', () => {
  const user = newProject('with');
  beforeAll(async () => {
    await unpackInto(user);
    linkModules(user, 'pg', '@types/pg');
  }, 900_000);

  it('loads neither pg nor the storage backend with `beamish` or a command that needs no database', async () => {
    const hooks = `import { writeSync } from 'node:fs';
      export const load = (url, context, next) => (writeSync(2, url + '\\n'), next(url, context));`;
    writeFileSync(join(user, 'hooks.js'), hooks);
    writeFileSync(
      join(user, 'trace.js'),
      "(await import('node:module')).register('./hooks.js', import.meta.url);",
    );
    const loads = async (...args: string[]) => {
      const { stderr } = await node(user, '--import', './trace.js', ...args);
      const code = stderr.match(/^file:.*/gm)!.map((url) => readFileSync(new URL(url), 'utf8'));
      return ["require('pg')", 'class Batcher', 'Batcher = class'].filter((text) =>
        code.join().includes(text),
      );
    };
    expect(await loads('-e', "import('beamish/postgres')")).toHaveLength(2);
    expect(await loads('-e', "import('beamish')")).toEqual([]);
    expect(await loads(CLI, '--help')).toEqual([]);
  });

  it('can pass a Pool in TypeScript, but no Client', async () => {
    cpSync(join(user, 'pool.ts'), join(user, 'pool.cts'));
    const settings = ['--noEmit', '--strict', '--module', 'nodenext', '--types', 'node'];
    await run(join(MODULES, '.bin/tsc'), [...settings, 'pool.ts', 'pool.cts'], user);
  });

  describe('and a server', needs('PostgreSQL'), () => {
    let server: PostgresServer;
    beforeAll(async () => {
      server = await PostgresServer.create();
    });
    afterAll(() => server?.close());

    it('saves states', async () => {
      expect((await node(user, 'postgres.cjs', server.url)).stdout).toBe('1 2\n');
    });

    it('saves states as a bundle without node_modules', async () => {
      const outfile = join(folder, 'bundled.cjs');
      const entryPoints = [join(user, 'postgres.cjs')];
      buildSync({ entryPoints, outfile, bundle: true, platform: 'node', logLevel: 'silent' });
      expect((await node(folder, outfile, server.url)).stdout).toBe('1 2\n');
    });

    it('saves states with the oldest pg that the package allows', async () => {
      const { peerDependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
      const old = newProject('oldest');
      await npmInstall(old, `pg@${peerDependencies.pg.slice(1)}`, (await sharedPackage()).filename);
      expect((await node(old, 'postgres.cjs', server.url)).stdout).toBe('1 2\n');
    });
  });
});
