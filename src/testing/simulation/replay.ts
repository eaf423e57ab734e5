/**
 * How a simulation is run again: the environment variable with its seed, and the command that errors and
 * failed tests show.
 */
import { createRequire } from 'node:module';
import { sep } from 'node:path';
import process from 'node:process';
import { inspect } from 'node:util';
import { wrongOption } from '../../core/checks.ts';
import { OWN_MODULE } from '../../core/own-files.ts';
import { ifSet } from '../../core/settings.ts';
import { callingPlaces, isInPackage } from './functions/callers.ts';
import { jsonForShell, shellCommand, shellOf } from './shell-command.ts';

/** If this environment variable is set, it replaces the seed of every `SimCluster` in the program. */
const SEED_VARIABLE = 'BEAMISH_SIM_SEED';
/** The faults of the run that `explore` repeats, as JSON. Without them, they follow from the seed. */
const FAULTS_VARIABLE = 'BEAMISH_SIM_FAULTS';

export function replayedSeed(): number | undefined {
  const given = ifSet(process.env[SEED_VARIABLE]);
  if (given === undefined) return undefined;
  const seed = Number(given);
  if (!Number.isInteger(seed)) throw wrongOption(SEED_VARIABLE, 'a whole number', `"${given}"`);
  return seed;
}

export function replayedFaults(): unknown {
  const given = ifSet(process.env[FAULTS_VARIABLE]);
  if (given === undefined) return undefined;
  try {
    return JSON.parse(given);
  } catch {
    throw wrongOption(FAULTS_VARIABLE, 'faults as JSON', `"${given}"`);
  }
}

/** Returns the file of the test that has called this package. */
export function callersFile(): string | undefined {
  const place = callingPlaces().find((one) => !isInPackage(one));
  const path = place?.replace(/:\d+:\d+$/, '');
  const here = `${process.cwd()}${sep}`;
  return path?.startsWith(here) ? path.slice(here.length).replaceAll(sep, '/') : path;
}

/** The test runner of Node.js passes all options on, also those with their default value. */
function givenOptions(): string[] {
  if (process.env.NODE_TEST_CONTEXT === undefined) return process.execArgv;
  const isKept = /^--(?:import|require|(?:experimental-)?loader|conditions|env-file[\w-]*)=/;
  const isDefault = /^--(?:[\w-]+=|node-snapshot$|experimental-addon-modules$)/;
  return process.execArgv.filter((option) => isKept.test(option) || !isDefault.test(option));
}

/** Jest needs this option of Node.js for ES modules. */
const VM_MODULES = '--experimental-vm-modules';

export function replayCommand(seed: number, file: string | undefined, faults?: object): string {
  const shell = shellOf(process);
  const variables: Record<string, string> = { [SEED_VARIABLE]: String(seed) };
  if (faults !== undefined) variables[FAULTS_VARIABLE] = jsonForShell(shell, faults);
  const [, main = '', ...args] = process.argv;
  // A program that a test has started inherits the variable.
  if (process.env.JEST_WORKER_ID !== undefined && isInPackage(main)) {
    if (process.execArgv.includes(VM_MODULES) || process.env.NODE_OPTIONS?.includes(VM_MODULES))
      variables.NODE_OPTIONS = VM_MODULES;
    return shellCommand(shell, variables, [
      'npx',
      'jest',
      ...(file === undefined ? [] : ['--runTestsByPath', file]),
    ]);
  }
  if (process.env.VITEST !== undefined || main.includes('vitest'))
    return shellCommand(shell, variables, ['npx', 'vitest', 'run', file ?? main]);
  // Arguments belong to the main module, which may import the file of the test.
  const program = args.length > 0 && !isInPackage(main) ? [main, ...args] : [file ?? main];
  return shellCommand(shell, variables, [process.argv0, ...givenOptions(), ...program]);
}

/** No constant, because bundlers would look for the package. */
const VITEST = Buffer.from('vitest').toString();

/** What we use of the packages vitest and node:test. Jest has nothing like it. */
interface TestRunner {
  /** Calls `hear` with the errors of the running test if that fails. Throws if no test runs. */
  whenTestFails(hear: (error: unknown) => void): void;
}

/**
 * Vitest keeps the stack of each hook until its test ends, and with that stack the whole cluster. So a test
 * gets only one hook, however many simulations it runs.
 */
function runnerOf({ onTestFailed, onTestFinished }: typeof import('vitest')): TestRunner {
  let hasHook = false;
  return {
    whenTestFails(hear) {
      if (hasHook) return;
      onTestFailed(({ task }) => hear(task.result?.errors));
      onTestFinished(() => {
        hasHook = false;
      });
      hasHook = true;
    },
  };
}

/** The command for the simulation that began last, until it was shown. */
let latest: string | undefined;
let runner: TestRunner | undefined;
let watchesExit = false;

if (process.env.VITEST !== undefined)
  // The import ends before the first test begins. It fails in programs that a test has started.
  (import(VITEST) as Promise<typeof import('vitest')>).then(
    (vitest) => {
      runner = runnerOf(vitest);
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
  if (!watchesExit && runner === undefined) {
    watchesExit = true;
    process.once('exit', (code) => {
      if (code !== 0) show(undefined);
    });
  }
  latest = command;
  try {
    runner?.whenTestFails(show);
  } catch {
    // No test runs, for example in a hook.
  }
}

/** Undoes `showIfItFails`, for a simulation whose outcome is known. */
export function forgetReplay(): void {
  latest = undefined;
}

function show(error: unknown): void {
  if (latest !== undefined && !inspect(error).includes('replay: '))
    console.error(`The last simulation before this failure can run again.\nreplay: ${latest}`);
  latest = undefined;
}
