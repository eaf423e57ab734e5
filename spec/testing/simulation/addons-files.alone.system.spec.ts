/** An addon cannot be unloaded, so these tests have a process of their own. */
import { existsSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { SimCluster } from '../../../src/testing/index.ts';
import { outside } from '../../../src/testing/simulation/functions/index.ts';
import { naming } from '../../support/messages.ts';
import { needs } from '../../support/needs.ts';
import { compileAddon, newAddon } from './addon/build.ts';
import { enterProject, onNode } from './real-folder.ts';

const require = createRequire(import.meta.url);
const FILES = { 'data/notes.db': 'mine', 'src/app.ts': '' };
const FROZEN = '-DATTRIBUTES=0';

async function run(code: string, ...options: string[]) {
  const main = `const addon = require(${JSON.stringify(compileAddon('files', ...options))});\n${code}`;
  const path = enterProject({ ...FILES, 'main.cjs': main });
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program('app', path('main.cjs'));
  await cluster.advance(1_000);
}

/** Another program, for which the simulation sees no call. */
const writeAsOther = (file: string) => outside(() => writeFileSync(file, 'other'));

describe("a run fails if an addon changes the test's folder", needs('gcc'), () => {
  it.each([
    ["addon.write('new.db')", 'new.db'],
    ["addon.write('data/notes.db')", 'data/notes.db'],
    ["addon.remove('data/notes.db')", 'data/notes.db'],
    ["addon.remove('src/app.ts')", 'src/app.ts'],
    ["addon.write('notes.md')", 'notes.md'],
    ["setTimeout(() => addon.writeLater('.hidden'), 10)", '.hidden'],
  ])('with %s', async (code, file) => {
    await expect(run(code)).rejects.toMatchObject({
      name: 'EscapeError',
      what: expect.stringMatching(/files\.node$/),
      where: expect.stringMatching(/main\.cjs:2:/),
      message: expect.stringMatching(naming(`${file} changed`, 'real folder')),
    });
  });

  it('while it loads', async () => {
    await expect(run('', '-DAT_LOAD')).rejects.toThrow(/files\.node at .*main\.cjs:1:.* loaded\.log changed/);
  });

  it('in a function that cannot be wrapped', async () => {
    await expect(run("setTimeout(() => addon.write('new.db'), 10)", FROZEN)).rejects.toThrow(
      'new.db changed',
    );
  });

  it('in work of a function that the test has kept', async () => {
    const { writeLater } = require(compileAddon('files'));
    enterProject(FILES);
    await sleep(5);
    await using cluster = new SimCluster({ seed: 1 });
    await expect(cluster.as('app', () => writeLater('new.db'))).rejects.toThrow(
      /files\.node.* new\.db changed/,
    );
  });

  it('for the code of a node', async () => {
    const file = compileAddon('files');
    enterProject(FILES);
    await expect(onNode(() => require(file).write('new.db'))).rejects.toThrow('new.db changed');
  });
});

describe('a run with an addon passes', needs('gcc'), () => {
  it('if the addon writes into the folder of its program', async () => {
    await run("const file = require('path').resolve('a.db'); addon.write(file); addon.writeLater(file)");
    expect(existsSync('a.db')).toBe(false);
  });

  it('if others write before its first call, in later waits, or into the folders of tools', async () => {
    const file = compileAddon('files');
    enterProject({ ...FILES, 'coverage/a.json': '' });
    await using cluster = new SimCluster({ seed: 1 });
    await cluster.as('app', () => {
      writeAsOther('before.txt');
      require(file).write(resolve('a.db'));
      writeAsOther('coverage/a.json');
    });
    await cluster.as('app', () => writeAsOther('later.txt'));
    expect(existsSync('later.txt')).toBe(true);
  });

  it('if the test writes between two waits', async () => {
    const file = compileAddon('files', FROZEN);
    enterProject(FILES);
    await using cluster = new SimCluster({ seed: 1 });
    await cluster.as('app', () => require(file).write(resolve('a.db')));
    writeFileSync('report.html', '');
    await expect(cluster.advance(10)).resolves.toBeUndefined();
  });

  it('if a program writes there through node:fs', async () => {
    const file = compileAddon('files');
    const path = enterProject(FILES);
    await using cluster = new SimCluster({ seed: 1 });
    await cluster.as('app', async () => {
      const written = require(file).writeLater(resolve('a.db'));
      writeFileSync(path('log.txt'), 'tea');
      await written;
    });
    expect(existsSync('log.txt')).toBe(true);
  });

  it('if others write while an addon works that cannot change files', async () => {
    const load = newAddon();
    enterProject(FILES);
    await using cluster = new SimCluster({ seed: 1 });
    const result = cluster.as('app', () => {
      const work = load().work(2);
      writeAsOther('other.txt');
      return work;
    });
    expect(await result).toBe(2);
  });
});
