/** The four suites of tests. CONTRIBUTING.md, "Tests", says what each one holds and when it runs. */
import { randomInt } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { defineConfig, mergeConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import { DISGUISES, isAboutState } from './spec/support/disguises.ts';
import LongFirst from './spec/support/long-first.ts';
import { plainExports } from './spec/support/plain-exports.ts';
import { isRandomized, type Suite, specFiles, suiteOf } from './spec/support/suites.ts';
import Summary from './spec/support/summary.ts';

const NEW_SEED = String(randomInt(1_000, 900_000_000));

/** `.ci/run --all` sets this, to leave the files with random inputs to `deep`, which gives them more work. */
const DEEP_FOLLOWS = process.env.BEAMISH_DEEP_FOLLOWS === '1';

const CORES = availableParallelism();
/** Where tests mostly wait, more workers than cores keep all cores busy. But each worker loads and optimizes the source again. */
const WORKERS: Readonly<Record<Suite, number>> = {
  quick: CORES,
  system: 2 * CORES,
  package: CORES + 1,
  deep: 2 * CORES,
};

/** Simulations make much short-lived garbage. With more room for it, they take a tenth less time. */
const ROOM_FOR_GARBAGE = ['--min-semi-space-size=32', '--max-semi-space-size=64'];
const V8_FLAGS: Readonly<Record<Suite, string[]>> = {
  // Short tests gain little from optimized code. With less compiling and collecting, they take another tenth less CPU time.
  quick: [...ROOM_FOR_GARBAGE, '--no-turbo-inlining', '--no-flush-bytecode', '--initial-old-space-size=1024'],
  // V8 flags save only 2 % in this suite.
  system: [],
  package: [],
  deep: ROOM_FOR_GARBAGE,
};

/** Timeouts only end tests that hang. Tests are slow on a busy machine, and some of `deep` compute for minutes. */
const timeoutMsOf = (suite: Suite): number => (suite === 'deep' ? 1_800_000 : 300_000);

function seedOf(suite: Suite): string {
  const wanted = process.env.BEAMISH_SEED ?? (suite === 'deep' ? 'random' : '1');
  if (wanted === 'random') return NEW_SEED;
  if (/^[1-9]\d{0,8}$/.test(wanted)) return wanted;
  throw new Error(`BEAMISH_SEED: expected "random" or a whole number from 1 to 999999999, got "${wanted}"`);
}

/** @param isAlone - makes the project `alone`, for the files of `system` that need a process of their own */
function project(name: Suite, groupOrder: number, isAlone = false): TestProjectInlineConfiguration {
  const belongs = (file: string): boolean => {
    if (file.includes('.alone.') !== isAlone) return false;
    if (name === 'deep') return suiteOf(file) === name || isRandomized(file);
    return suiteOf(file) === name && !(DEEP_FOLLOWS && !isAlone && isRandomized(file));
  };
  return {
    extends: true,
    test: {
      name: isAlone ? 'alone' : name,
      include: specFiles().filter(belongs),
      env: { BEAMISH_SUITE: name, BEAMISH_SEED: seedOf(name) },
      // A process for each file costs a second to load the source. So the many files of `quick` and `system` share their processes.
      isolate: isAlone || name === 'package' || name === 'deep',
      maxWorkers: WORKERS[name],
      testTimeout: timeoutMsOf(name),
      hookTimeout: timeoutMsOf(name),
      sequence: { groupOrder },
      execArgv: V8_FLAGS[name],
    },
  };
}

/** The projects `deep:wrapped` and `deep:minified`, with the seeds and the few runs of `quick`. */
function disguised([name, disguise]: [
  string,
  TestProjectInlineConfiguration,
]): TestProjectInlineConfiguration {
  const { test, ...quick } = project('quick', 4);
  const include = test!.include!.filter(isAboutState);
  return mergeConfig({ ...quick, test: { ...test, name: `deep:${name}`, include } }, disguise);
}

export default defineConfig({
  plugins: [plainExports],
  // As in tsconfig.json: the examples import the package by its name.
  resolve: {
    alias: [
      { find: /^beamish$/, replacement: `${import.meta.dirname}/src/index.ts` },
      {
        find: /^beamish\/postgres$/,
        replacement: `${import.meta.dirname}/src/durable/storage/backends/postgres/index.ts`,
      },
      { find: /^beamish\/testing$/, replacement: `${import.meta.dirname}/src/testing/index.ts` },
      {
        find: /^beamish\/(web|browser)$/,
        replacement: `${import.meta.dirname}/src/bridges/$1/index.ts`,
      },
    ],
  },
  test: {
    projects: [
      project('quick', 0),
      project('system', 1),
      project('system', 1, true),
      project('package', 2),
      project('deep', 3),
      ...Object.entries(DISGUISES).map(disguised),
    ],
    tags: [{ name: 'slow', description: '`npm test` and `.ci/run` without --all leave it out.' }],
    globalSetup: ['spec/support/compiled.ts'],
    setupFiles: ['spec/support/setup.ts'],
    env: {
      // Some tests start programs such as `dnsmasq`. Debian does not put their folder into the PATH of ordinary users.
      PATH: `${process.env.PATH}:/usr/sbin:/sbin`,
      // Port mappers of tests are not open to other machines, also beside Erlang nodes. `within()` removes this variable.
      ERL_EPMD_ADDRESS: '127.0.0.1',
      // New projects and `beamish doctor` would use the developer's own database.
      DATABASE_URL: '',
      // Erlang's schedulers would spin while they wait, and take the cores from the other tests.
      ERL_ZFLAGS: '+sbwt none +sbwtdcpu none +sbwtdio none',
    },
    sequence: { sequencer: LongFirst },
    reporters: ['default', new Summary()],
    expect: { poll: { interval: 20, timeout: 60_000 } },
  },
});
