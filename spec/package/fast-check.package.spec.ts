/** The other tests use fast-check 5. Version 4 has another API, and the peer range allows it. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { npmInstall, run, unpackInto } from '../support/packed.ts';

const PROGRAM = `
import * as fc from 'fast-check';
import { checkConvergence, faultPlan } from 'beamish/testing';

await fc.assert(fc.asyncProperty(faultPlan({ nodes: 2, steps: 2 }), (plan) => checkConvergence(plan)), { numRuns: 2 });

let shortest = Infinity;
const hasNoFaults = fc.asyncProperty(faultPlan({ nodes: 3, steps: 8 }), async ({ steps }) => {
  if (steps.length > 0) shortest = Math.min(shortest, steps.length);
  return steps.length === 0;
});
const error = await fc.assert(hasNoFaults, { seed: 1 }).catch((error) => error);
console.log(fc.__version[0], error.message.split('\\n')[0], shortest);
`;

it('fast-check 4 generates and shrinks fault plans', async () => {
  const user = mkdtempSync(join(tmpdir(), 'beamish-fast-check-'));
  onTestFinished(() => rmSync(user, { recursive: true, force: true }));
  writeFileSync(join(user, 'package.json'), '{ "type": "module" }');
  writeFileSync(join(user, 'main.js'), PROGRAM);
  await npmInstall(user, 'fast-check@4', 'xstate', 'ws');
  await unpackInto(user);

  const { stdout } = await run(process.execPath, ['main.js'], user);

  expect(stdout).toBe('4 Property failed after 1 tests 1\n');
});
