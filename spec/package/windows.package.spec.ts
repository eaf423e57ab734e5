/** Builds and uses the package with Node.js for Windows, under Wine. The checkout has CRLF, and each path has a space. */
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { needsConda } from '../support/conda.ts';
import { needs } from '../support/needs.ts';
import { MODULES, run } from '../support/packed.ts';
import { ROOT } from '../support/suites.ts';
import { Wine } from '../support/wine.ts';

const TIMEOUT_MS = 1_800_000;

/** Writes what Git for Windows would check out without `.gitattributes`. */
async function copyWithCrlf(to: string): Promise<void> {
  const { stdout } = await run('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], ROOT);
  for (const path of stdout.split('\0').filter((one) => one !== '' && existsSync(join(ROOT, one)))) {
    const bytes = readFileSync(join(ROOT, path));
    mkdirSync(dirname(join(to, path)), { recursive: true });
    writeFileSync(join(to, path), bytes.includes(0) ? bytes : bytes.toString().replaceAll('\n', '\r\n'));
  }
}

const options = { ...needs('Wine', 'gcc', 'iproute2'), ...needsConda, timeout: TIMEOUT_MS };

describe.runIf(process.arch === 'x64')('with Node.js for Windows', options, () => {
  let prefix: string;
  let wine: Wine;
  let app: string;

  beforeAll(async () => {
    prefix = mkdtempSync(join(tmpdir(), 'beamish-wine-'));
    wine = new Wine(prefix);
    const checkout = join(wine.drive, 'my code/beamish');
    app = join(wine.drive, 'my code/shop');
    await wine.install();
    await copyWithCrlf(checkout);
    await wine.installPackages(checkout, 'ci');
    await wine.npm(checkout, 'run', 'build');
    await wine.run(checkout, 'node', 'dist/cli/main.js', 'new', '..\\shop');
    await wine.installPackages(app, 'install');
  }, TIMEOUT_MS);
  afterAll(() => rmSync(prefix, { recursive: true, force: true }));

  it('the template compiles with the types of the package', async () => {
    // Without types, each import is `any`, and this mistake would pass.
    writeFileSync(
      join(app, 'src/wrong.ts'),
      "import { startNode } from 'beamish';\nstartNode({ name: 1 });\n",
    );
    const output = await wine.run(app, 'node', 'node_modules/typescript/bin/tsc').catch(String);
    expect(output.match(/.*error TS.*/g)).toEqual([expect.stringContaining('src/wrong.ts(2,')]);
  });

  it('two nodes, old folders, the dashboard, signals and replay commands work', async () => {
    cpSync(join(ROOT, 'spec/support/package/smoke.mjs'), join(app, 'smoke.mjs'));
    expect(await wine.run(app, 'node', 'smoke.mjs')).toMatch(/pass 6\n. fail 0/);
  });
});

it('the rules about the source hold in a checkout with CRLF', async () => {
  const checkout = mkdtempSync(join(tmpdir(), 'beamish-crlf-'));
  onTestFinished(() => rmSync(checkout, { recursive: true }));
  await copyWithCrlf(checkout);
  symlinkSync(MODULES, join(checkout, 'node_modules'));
  const command = [
    '-i',
    `PATH=${process.env.PATH}`,
    'NO_COLOR=1',
    'node_modules/.bin/vitest',
    'run',
    'spec/layers.spec.ts',
    '--project',
    'quick',
  ];
  expect((await run('env', command, checkout)).stdout).toContain('Test Files  1 passed');
});
