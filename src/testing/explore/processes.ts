/**
 * Uses all cores for `explore`. Functions cannot travel to other processes, so each process runs the calling
 * file again, from its start. There the same call of `explore` takes a share of the runs, and the process
 * ends after it.
 *
 * The processes share a folder. Who creates the file of a run does this run.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { availableParallelism, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { whereCalled } from '../../simulation/functions/callers.ts';

/** Set in the processes that `explore` starts. */
const SHARE_VARIABLE = 'BEAMISH_EXPLORE_SHARE';
const FAILED = 'failed';
const READY = 'ready';
const STDERR_CHARACTERS = 2_000;

/** The part of Vitest that knows which test runs. */
interface Vitest {
  readonly expect: { getState(): { readonly currentTestName?: string } };
}

interface Share {
  readonly folder: string;
  /** The call of `explore` that takes part. */
  readonly call: string;
  readonly parent: number;
}

/** A run that has failed in some process. */
export interface FailedRun {
  readonly seed: number;
  readonly message: string;
}

export const allCores = (): number => availableParallelism();

function ownShare(): Share | undefined {
  const text = process.env[SHARE_VARIABLE];
  return text === undefined ? undefined : (JSON.parse(text) as Share);
}

/** Programs that a test starts inherit the variable, too. */
const isVitest = (): boolean =>
  process.env.VITEST !== undefined && /[\\/]vitest[\\/]/.test(process.argv[1] ?? '');

/** In a variable, because bundlers would look for the package. */
const VITEST = 'vitest';

const calls = new Map<string, number>();

/** Returns a name for this call of `explore`, which is the same when the file runs again. */
export async function nameCall(): Promise<string> {
  const place = `${whereCalled()} ${await vitestName()}`;
  const count = (calls.get(place) ?? 0) + 1;
  calls.set(place, count);
  return `${place} ${count}`;
}

/** Returns the name of the running test if Vitest runs this file. */
async function vitestName(): Promise<string> {
  if (!isVitest()) return '';
  const { expect } = (await import(VITEST)) as Vitest;
  return expect.getState().currentTestName ?? '';
}

/** The runs of one call of `explore`, which several processes share. */
export class SharedRuns {
  readonly #folder: string;
  readonly #total: number;
  readonly #parent: number | undefined;
  #next = 0;

  private constructor(folder: string, total: number, parent?: number) {
    this.#folder = folder;
    this.#total = total;
    this.#parent = parent;
  }

  static create(total: number): SharedRuns {
    return new SharedRuns(mkdtempSync(join(tmpdir(), 'beamish-explore-')), total);
  }

  /**
   * In a process that another `explore` has started: returns its runs, or 'other' if another call of
   * `explore` in this file has started it.
   */
  static join(call: string, total: number): SharedRuns | 'other' | undefined {
    const share = ownShare();
    if (share === undefined) return undefined;
    if (share.call !== call) return 'other';
    writeFileSync(join(share.folder, READY), '');
    return new SharedRuns(share.folder, total, share.parent);
  }

  /** How many runs have begun, as far as this process knows. */
  get begun(): number {
    return this.#next;
  }

  /** Returns the number of a run that no other process does. Undefined: nothing is left to do. */
  take(): number | undefined {
    if (this.#parent !== undefined && !(existsSync(this.#folder) && isRunning(this.#parent)))
      return undefined;
    while (this.#next < this.#total && !existsSync(join(this.#folder, FAILED))) {
      const run = this.#next++;
      if (this.#create(String(run))) return run;
    }
    return undefined;
  }

  #create(name: string, text = ''): boolean {
    try {
      const file = openSync(join(this.#folder, name), 'wx');
      writeFileSync(file, text);
      closeSync(file);
      return true;
    } catch (error) {
      // The folder is gone if `explore` has ended.
      if (['EEXIST', 'ENOENT'].includes((error as NodeJS.ErrnoException).code ?? '')) return false;
      throw error;
    }
  }

  fail(run: FailedRun): void {
    this.#create(FAILED, JSON.stringify(run));
  }

  get failed(): FailedRun | undefined {
    const file = join(this.#folder, FAILED);
    const text = existsSync(file) ? readFileSync(file, 'utf8') : '';
    return text === '' ? undefined : (JSON.parse(text) as FailedRun);
  }

  /** Starts the calling file again. @param file - the file that has called `explore` */
  async startOthers(count: number, call: string, file: string | undefined): Promise<OtherProcesses> {
    const args = await commandOf(file);
    const share: Share = { folder: this.#folder, call, parent: process.pid };
    return new OtherProcesses(args, args === undefined ? 0 : count, share);
  }

  end(): void {
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

/** Returns the arguments for Node.js that run the calling file again. */
async function commandOf(file: string | undefined): Promise<readonly string[] | undefined> {
  const [, main, ...others] = process.argv;
  if (isVitest() && file !== undefined) {
    const folder = dirname(createRequire(join(process.cwd(), 'package.json')).resolve('vitest/package.json'));
    const words = (await vitestName()).split(' > ').map((word) => word.replace(/[^\w\s]/g, '.'));
    return [join(folder, 'vitest.mjs'), 'run', file, '--testNamePattern', words.join(' (?:> )?')];
  }
  if (main === undefined || process.env.JEST_WORKER_ID !== undefined) return undefined;
  const options = process.execArgv.filter((option) => !/^--(?:test|inspect|watch)/.test(option));
  // With `--test-isolation=none`, the main file is not the calling file.
  const isTestRunner = process.execArgv.includes('--test');
  return isTestRunner && file !== undefined ? [...options, file] : [...options, main, ...others];
}

/** The processes that help with the runs. */
class OtherProcesses {
  readonly #ready: string;
  readonly #children: readonly ChildProcess[];
  #running: number;
  #problem: string | undefined;
  #wake = (): void => {};

  constructor(args: readonly string[] | undefined, count: number, share: Share) {
    const env: NodeJS.ProcessEnv = { ...process.env, [SHARE_VARIABLE]: JSON.stringify(share) };
    for (const name of Object.keys(env)) if (/^(?:VITEST|NODE_TEST_CONTEXT)/.test(name)) delete env[name];
    this.#ready = join(share.folder, READY);
    if (args === undefined) tellOnce('it cannot start this file again');
    this.#running = count;
    this.#children = Array.from({ length: count }, () => {
      const child = spawn(process.execPath, args!, { env, stdio: ['ignore', 'ignore', 'pipe'] });
      let errors = '';
      child.stderr!.on('data', (data) => {
        errors = `${errors}${data}`.slice(-STDERR_CHARACTERS);
      });
      const ended = (code: unknown, signal?: string | null): void => {
        this.#running -= 1;
        this.#wake();
        const how = typeof code === 'number' ? `code ${code}` : (signal ?? code);
        if (code !== 0 && !isVitest()) this.#problem ??= `${how}: ${errors}`;
        if (existsSync(share.folder) && !existsSync(this.#ready))
          tellOnce(`this command has not reached the same call: node ${args!.join(' ')}\n${errors}`);
      };
      child.once('error', ended);
      child.once('exit', ended);
      return child;
    });
  }

  /** Waits until the other processes have finished their runs. */
  async finish(): Promise<void> {
    while (this.#running > 0)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    if (this.#problem !== undefined && existsSync(this.#ready))
      throw new Error(`a process of explore has ended with ${this.#problem}`);
  }

  stop(): void {
    for (const child of this.#children) child.kill();
  }
}

let isTold = false;
function tellOnce(why: string): void {
  if (!isTold) process.stderr.write(`explore: uses one core only, because ${why}\n`);
  isTold = true;
}

/**
 * Ends a process that `explore` has started. Vitest ends by itself, because it runs only this test.
 *
 * @param before - `process.exitCode` before the runs. Only a code that they have set fails `explore`
 */
export function endShare(before: typeof process.exitCode): void {
  if (!isVitest()) process.exit(process.exitCode === before ? 0 : process.exitCode);
}
