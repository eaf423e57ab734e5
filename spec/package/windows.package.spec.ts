/** Builds and uses the package from a checkout as on Windows: it has CRLF, and each path has a space. */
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
import { afterAll, beforeAll, expect, it } from 'vitest';
import { UNSHARE } from '../support/namespaces.ts';
import { needs } from '../support/needs.ts';
import { MODULES, npmInstall, run } from '../support/packed.ts';
import { ROOT } from '../support/suites.ts';

/** Writes what Git for Windows would check out without `.gitattributes`. */
async function copyWithCrlf(to: string): Promise<void> {
  const { stdout } = await run('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], ROOT);
  for (const path of stdout.split('\0').filter((one) => one !== '' && existsSync(join(ROOT, one)))) {
    const bytes = readFileSync(join(ROOT, path));
    mkdirSync(dirname(join(to, path)), { recursive: true });
    writeFileSync(join(to, path), bytes.includes(0) ? bytes : bytes.toString().replaceAll('\n', '\r\n'));
  }
}

const folder = mkdtempSync(join(tmpdir(), 'beamish-crlf-'));
const checkout = join(folder, 'my code/beamish');
const app = join(folder, 'my code/shop');

beforeAll(async () => {
  await copyWithCrlf(checkout);
  symlinkSync(MODULES, join(checkout, 'node_modules'));
  await run('npm', ['run', 'build'], checkout);
  await run(process.execPath, ['dist/cli/main.js', 'new', '../shop'], checkout);
  await npmInstall(app);
}, 900_000);
afterAll(() => rmSync(folder, { recursive: true, force: true }));

it('the template compiles with the types of the package', async () => {
  // Without types, each import is `any`, and this mistake would pass.
  writeFileSync(join(app, 'src/wrong.ts'), "import { startNode } from 'beamish';\nstartNode({ name: 1 });\n");
  const output = await run('npx', ['tsc'], app).catch(String);
  expect(String(output).match(/.*error TS.*/g)).toEqual([expect.stringContaining('src/wrong.ts(2,')]);
});

it('two nodes, old folders, the dashboard, signals and replay commands work', needs('iproute2'), async () => {
  cpSync(join(ROOT, 'spec/support/package/smoke.mjs'), join(app, 'smoke.mjs'));
  const [unshare, ...args] = [...UNSHARE, '--net', '--pid', '--fork', '--mount-proc', '--kill-child'];
  const script = 'ip link set lo up && env -i PATH="$PATH" HOME="$PWD" node smoke.mjs; exit $?';
  expect((await run(unshare, [...args, 'sh', '-c', script], app)).stdout).toMatch(/pass 6\n. fail 0/);
});

it('the rules about the source hold', async () => {
  const vitest = ['node_modules/.bin/vitest', 'run', 'spec/layers.spec.ts', '--project', 'quick'];
  const { stdout } = await run('env', ['-i', `PATH=${process.env.PATH}`, 'NO_COLOR=1', ...vitest], checkout);
  expect(stdout).toContain('Test Files  1 passed');
});
