import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { compiled } from '../../support/compiled.ts';

const TESTING = compiled('src/testing/index');
const SIMULATE = `import { checkConvergence, SimCluster } from '${TESTING}';
const simulate = async (seed) => { await using cluster = new SimCluster({ seed }); await cluster.advance(1); };`;

/** Runs a program that knows nothing of this test, and returns the commands in its output. */
function replaysOf(code: string, ...flags: readonly string[]): readonly string[] {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-replay-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'failing.test.mts');
  writeFileSync(file, `${SIMULATE}\n${code}`);
  const { VITEST: _, NODE_TEST_CONTEXT: __, ...env } = process.env;
  const { stdout, stderr } = spawnSync(process.execPath, ['--import', 'tsx', ...flags, file], {
    env,
    encoding: 'utf8',
  });
  return `${stdout}${stderr}`.match(/replay: (BEAMISH_SIM_SEED=|checkConvergence\(\{"seed":)\d+/g) ?? [];
}

it('a program that fails after its simulation shows how to repeat that', { tags: 'slow' }, () => {
  expect(replaysOf(`try { await simulate(7); } finally { throw new Error('wrong'); }`)).toEqual([
    'replay: BEAMISH_SIM_SEED=7',
  ]);
  expect(replaysOf('await simulate(7);')).toEqual([]);
});

it('with node:test, only the simulation of the failed test is shown', { tags: 'slow' }, () => {
  const tests = `import { it } from 'node:test';
    it('is fine', () => simulate(8));
    it('fails', async () => { await simulate(9); throw new Error('wrong'); });
    it('is fine, too', () => simulate(10));`;
  expect(replaysOf(tests, '--test')).toEqual(['replay: BEAMISH_SIM_SEED=9']);
});

it('only the plan that has failed is shown, not a later one that has passed', { tags: 'slow' }, () => {
  const shrinks = `const check = (seed) =>
      checkConvergence({ seed, nodes: ['a'], link: {}, steps: [] }, { finally: () => seed !== 1 });
    await check(1).finally(() => check(2));`;
  expect(replaysOf(shrinks)).toEqual(['replay: checkConvergence({"seed":1']);
});
