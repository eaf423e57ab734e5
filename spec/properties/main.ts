/**
 * Runs the simulations of whole clusters with chosen seeds:
 *
 *     npm run test:sim                         the seeds 1 to 200
 *     npm run test:sim -- --seeds 1000         the seeds 1 to 1,000
 *     npm run test:sim -- --seed 7 -t NAME     only seed 7, only tests with NAME in their title
 *     npm run test:sim -- --seed 7 --seeds 50  the seeds 7 to 56
 *     npm run test:sim -- -t dense             only the plans with dense faults (`dense.ts`)
 */
import { spawn } from 'node:child_process';
import { parseArgs } from 'node:util';

const { values } = parseArgs({
  options: {
    seeds: { type: 'string' },
    seed: { type: 'string' },
    testNamePattern: { type: 'string', short: 't' },
  },
});
for (const [name, text] of Object.entries({ seeds: values.seeds, seed: values.seed }))
  if (text !== undefined && !/^[1-9]\d{0,8}$/.test(text)) {
    console.error(`--${name}: expected a whole number from 1 to 999999999, got ${text}`);
    process.exit(1);
  }
const env = {
  ...process.env,
  BEAMISH_SEED: values.seed ?? '1',
  BEAMISH_RUNS: values.seeds ?? (values.seed === undefined ? '200' : '1'),
};
const files = [
  'spec/properties/properties.system.spec.ts',
  'spec/testing/simulation/determinism.system.spec.ts',
];
const only = values.testNamePattern === undefined ? [] : ['-t', values.testNamePattern];
spawn('npx', ['vitest', 'run', '--project', 'deep', ...files, ...only], { stdio: 'inherit', env }).on(
  'exit',
  (code) => process.exit(code ?? 1),
);
