/** Runs the differential suite on each supported release of Node.js, which comes from npm. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { npmInstall, run } from '../support/packed.ts';
import { ROOT } from '../support/suites.ts';

it.each([20, 22, 24, 26])('programs do the same really and simulated on Node.js %i', async (release) => {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-runtime-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  writeFileSync(join(folder, 'package.json'), '{}');
  await npmInstall(folder, `node-${process.platform}-${process.arch}@${release}`);
  const vitest = ['node_modules/vitest/vitest.mjs', 'run', '--project', 'system'];
  const tests = run(join(folder, 'node_modules/.bin/node'), [...vitest, 'differential.system'], ROOT);
  await expect(tests).resolves.toBeDefined();
});
