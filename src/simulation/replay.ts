/**
 * How a simulation is run again: the environment variable with its seed, and the command that errors and
 * failed tests show.
 */
import { createRequire } from 'node:module';
import process from 'node:process';
import { inspect } from 'node:util';
import { wrongOption } from '../checks.ts';
import { OWN_MODULE } from '../platform/own-files.ts';
import { callingPlaces } from './functions/callers.ts';

/** If this environment variable is set, it replaces the seed of every `SimCluster` in the program. */
const SEED_VARIABLE = 'BEAMISH_SIM_SEED';
/** The faults of the run that `explore` repeats, as JSON. Without them, they follow from the seed. */
const FAULTS_VARIABLE = 'BEAMISH_SIM_FAULTS';

export function replayedSeed(): number | undefined {
  const given = process.env[SEED_VARIABLE];
  if (given === undefined || given === '') return undefined;
  const seed = Number(given);
  if (!Number.isInteger(seed)) throw wrongOption(SEED_VARIABLE, 'a whole number', `"${given}"`);
  return seed;
}

export function replayedFaults(): unknown {
  const given = process.env[FAULTS_VARIABLE];
  if (given === undefined || given === '') return undefined;
  try {
    return JSON.parse(given);
  } catch {
    throw wrongOption(FAULTS_VARIABLE, 'faults as JSON', `"${given}"`);
  }
}

/** Returns the file of the test that has called this package. */
export function callersFile(): string | undefined {
  const place = callingPlaces().find((one) => !one.includes('/node_modules/'));
  const path = place?.replace(/:\d+:\d+$/, '');
  const here = `${process.cwd()}/`;
  return path?.startsWith(here) ? path.slice(here.length) : path;
}

/** For a POSIX shell. */
const quoted = (word: string): string =>
  /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;

/** From Node.js 24 on, its test runner passes all options on, also those with their default value. */
function givenOptions(): string[] {
  if (process.env.NODE_TEST_CONTEXT === undefined) return process.execArgv;
  const isKept = /^--(?:import|require|(?:experimental-)?loader|conditions|env-file[\w-]*)=/;
  const isDefault = /^--(?:[\w-]+=|node-snapshot$|experimental-addon-modules$)/;
  return process.execArgv.filter((option) => isKept.test(option) || !isDefault.test(option));
}

export function replayCommand(seed: number, file: string | undefined, faults?: object): string {
  const main = process.argv[1] ?? '';
  const isVitest = process.env.VITEST !== undefined || main.includes('vitest');
  // Arguments belong to the main module, which may import the file of the test.
  const args = process.argv.slice(2);
  const program =
    !isVitest && args.length > 0 && !main.includes('/node_modules/') ? [main, ...args] : [file ?? main];
  const run = isVitest
    ? `npx vitest run ${quoted(program[0]!)}`
    : `${process.argv0} ${[...givenOptions(), ...program].map(quoted).join(' ')}`;
  const rest =
    faults === undefined ? '' : ` ${FAULTS_VARIABLE}='${JSON.stringify(faults).replaceAll("'", '\\u0027')}'`;
  return `${SEED_VARIABLE}=${seed}${rest} ${run}`;
}

/** In a variable, because bundlers would look for the package. */
const VITEST = 'vitest';

/** What we use of the packages vitest and node:test. Jest has nothing like it. */
interface TestRunner {
  /** Calls `hear` with the errors of the running test if that fails. Throws if no test runs. */
  whenTestFails(hear: (error: unknown) => void): void;
}

/** The command for the simulation that began last, until it was shown. */
let latest: string | undefined;
let runner: TestRunner | undefined;

if (process.env.VITEST !== undefined)
  // The import ends before the first test begins. It fails in programs that a test has started.
  (import(VITEST) as Promise<typeof import('vitest')>).then(
    ({ onTestFailed }) => {
      runner = { whenTestFails: (hear) => onTestFailed(({ task }) => hear(task.result?.errors)) };
    },
    () => {},
  );
else if (process.env.NODE_TEST_CONTEXT !== undefined) {
  const { after } = createRequire(OWN_MODULE)('node:test') as typeof import('node:test');
  runner = {
    whenTestFails: (hear) =>
      after((test) => {
        const { passed, error } = test as { readonly passed?: boolean; readonly error?: unknown };
        if (passed === false) hear(error);
      }),
  };
}

/**
 * Prints the command if the test or the program that has made the simulation fails. The error may come from
 * code that we do not call, such as an assertion after the simulation.
 */
export function showIfItFails(command: string): void {
  if (latest === undefined && runner === undefined)
    process.once('exit', (code) => {
      if (code !== 0) show(undefined);
    });
  latest = command;
  try {
    runner?.whenTestFails(show);
  } catch {
    // No test runs, for example in a hook.
  }
}

function show(error: unknown): void {
  if (latest !== undefined && !inspect(error).includes('replay: '))
    console.error(`The last simulation before this failure can run again.\nreplay: ${latest}`);
  latest = undefined;
}
