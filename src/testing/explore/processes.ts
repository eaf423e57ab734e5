/**
 * Uses all cores for `explore`. Functions cannot travel to other processes, so each process runs the calling
 * file again, from its start. There the same call of `explore` takes a share of the runs, and the process
 * ends after it.
 *
 * The processes share a folder. Who creates the file of a run does this run. A process that has grown
 * large retires, and a new one takes its place. A deputy takes no share: it does the runs that the first
 * process asks for (`runner.ts`).
 */
import { type ChildProcess, spawn } from 'node:child_process';
import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { availableParallelism, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { whereCalled } from '../simulation/functions/callers.ts';

/** Set in the processes that `explore` starts. */
const SHARE_VARIABLE = 'BEAMISH_EXPLORE_SHARE';
const FAILED = 'failed';
const NOTE = 'note-';
const READY = 'ready';
const RETIRED = 'retired';
const QUESTION = 'question';
const ANSWER = 'answer';
/** Under Vitest, a deputy is no child of the first process, so the two talk through files. */
const POLL_MS = 2;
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
  /** 0 in the first process. */
  readonly id: number;
  readonly isDeputy: boolean;
}

export interface Deputy {
  /** Returns undefined if no other process can answer. */
  ask(question: string): Promise<string | undefined>;
}

/** A run that has failed in some process. */
interface FailedRun {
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

/** No constant, because bundlers would look for the package. */
const VITEST = Buffer.from('vitest').toString();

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
  readonly #share: Share;
  readonly #command: readonly string[] | undefined;
  readonly #others: OtherProcesses[] = [];
  #next = 0;
  #hasRetired = false;

  private constructor(share: Share, total: number, command?: readonly string[]) {
    this.#folder = share.folder;
    this.#total = total;
    this.#share = share;
    this.#command = command;
  }

  /** @param command - from `commandOf` */
  static create(total: number, call: string, command: readonly string[] | undefined): SharedRuns {
    const folder = mkdtempSync(join(tmpdir(), 'beamish-explore-'));
    return new SharedRuns({ folder, call, parent: process.pid, id: 0, isDeputy: false }, total, command);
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
    return new SharedRuns(share, total);
  }

  /** How many runs have begun, as far as this process knows. */
  get begun(): number {
    return this.#next;
  }

  /** Returns the number of a run that no other process does. Undefined: nothing is left to do. */
  take(): number | undefined {
    if (this.#share.id !== 0 && !this.#isWanted) return undefined;
    while (this.#next < this.#total && !existsSync(join(this.#folder, FAILED))) {
      const run = this.#next++;
      if (this.#create(String(run))) return run;
    }
    return undefined;
  }

  get #isWanted(): boolean {
    return !this.#hasRetired && existsSync(this.#folder) && isRunning(this.#share.parent);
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

  /** Tells the first process that a seed is finished, and leaves lines about it. */
  note(seed: number, lines: readonly string[]): void {
    this.#create(`${NOTE}${seed}`, lines.join('\n'));
  }

  /** The seeds without a note. Another process may end during a run, as at the timeout of its test runner. */
  get unfinished(): number[] {
    const names = new Set(readdirSync(this.#folder));
    return Array.from({ length: this.#total }, (_, at) => at + 1).filter((seed) => !names.has(NOTE + seed));
  }

  /** By seed. */
  get notes(): (readonly [seed: number, lines: string[]])[] {
    const names = readdirSync(this.#folder).filter((name) => name.startsWith(NOTE));
    const seeds = names.map((name) => Number(name.slice(NOTE.length))).sort((one, other) => one - other);
    const linesOf = (seed: number): string[] =>
      readFileSync(join(this.#folder, NOTE + seed), 'utf8').split('\n');
    return seeds.map((seed) => [seed, linesOf(seed).filter((line) => line !== '')]);
  }

  /** Starts the calling file again. */
  startOthers(count: number, isDeputy = false): OtherProcesses {
    const others = new OtherProcesses(this.#command, count, { ...this.#share, isDeputy });
    this.#others.push(others);
    return others;
  }

  /** This process takes no more runs, and the first process starts a new one for it. */
  retire(): void {
    this.#create(`${RETIRED}-${this.#share.id}`);
    this.#hasRetired = true;
  }

  get isDeputy(): boolean {
    return this.#share.isDeputy;
  }

  /** It starts with the first question. */
  deputy(): Deputy {
    let others: OtherProcesses | undefined;
    return {
      ask: async (question) => {
        others ??= this.startOthers(1, true);
        this.#send(QUESTION, question);
        for (;;) {
          const answer = this.#receive(ANSWER);
          if (answer !== undefined) return answer;
          if (!others.isRunning) return await others.finish().then(() => undefined);
          await pause();
        }
      },
    };
  }

  /** The work of a deputy, until it has grown large or `explore` has ended. */
  async serve(answer: (question: string) => Promise<string>, isLarge: () => boolean): Promise<void> {
    while (this.#isWanted) {
      const question = this.#receive(QUESTION);
      if (question === undefined) await pause();
      else {
        this.#send(ANSWER, await answer(question));
        if (isLarge()) this.retire();
      }
    }
  }

  /** The reader must not see half of the text. */
  #send(name: string, text: string): void {
    const file = join(this.#folder, name);
    if (this.#create(`${name}.new`, text)) renameSync(`${file}.new`, file);
  }

  #receive(name: string): string | undefined {
    const file = join(this.#folder, name);
    if (!existsSync(file)) return undefined;
    const text = readFileSync(file, 'utf8');
    rmSync(file);
    return text;
  }

  end(): void {
    for (const others of this.#others) others.stop();
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

/** Kept here, because tests replace the global function. */
const realTimeout = setTimeout;
const pause = (): Promise<void> => new Promise((resolve) => void realTimeout(resolve, POLL_MS));

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

/** Returns the arguments for Node.js that run the calling file again. */
export async function commandOf(file: string | undefined): Promise<readonly string[] | undefined> {
  const [, main, ...others] = process.argv;
  if (isVitest() && file !== undefined) {
    const folder = dirname(createRequire(main!).resolve('vitest/package.json'));
    const words = (await vitestName()).split(' > ').map((word) => word.replace(/[^\w\s]/g, '.'));
    return [join(folder, 'vitest.mjs'), 'run', file, '--testNamePattern', words.join(' (?:> )?')];
  }
  if (main === undefined || process.env.JEST_WORKER_ID !== undefined) return undefined;
  const options = process.execArgv.filter((option) => !/^--(?:test|inspect|watch)/.test(option));
  // With `--test-isolation=none`, the main file is not the calling file.
  const isTestRunner = process.execArgv.includes('--test');
  return isTestRunner && file !== undefined ? [...options, file] : [...options, main, ...others];
}

/** The processes that help with the runs. One that has retired is replaced. */
class OtherProcesses {
  readonly #args: readonly string[] | undefined;
  readonly #share: Omit<Share, 'id'>;
  readonly #children = new Set<ChildProcess>();
  #problem: string | undefined;
  #wake = (): void => {};

  constructor(args: readonly string[] | undefined, count: number, share: Omit<Share, 'id'>) {
    this.#args = args;
    this.#share = share;
    if (args === undefined) tellOnce('it cannot start this file again');
    else for (let started = 0; started < count; started++) this.#start();
  }

  #start(): void {
    const { folder } = this.#share;
    const share: Share = { ...this.#share, id: ++lastId };
    const env: NodeJS.ProcessEnv = { ...process.env, [SHARE_VARIABLE]: JSON.stringify(share) };
    for (const name of Object.keys(env)) if (/^(?:VITEST|NODE_TEST_CONTEXT)/.test(name)) delete env[name];
    const child = spawn(process.execPath, this.#args!, { env, stdio: ['ignore', 'ignore', 'pipe'] });
    this.#children.add(child);
    let errors = '';
    child.stderr!.on('data', (data) => {
      errors = `${errors}${data}`.slice(-STDERR_CHARACTERS);
    });
    const ended = (code: unknown, signal?: string | null): void => {
      if (!this.#children.delete(child)) return;
      const how = typeof code === 'number' ? `code ${code}` : (signal ?? code);
      if (code !== 0 && !isVitest()) this.#problem ??= `${how}: ${errors}`;
      if (existsSync(join(folder, `${RETIRED}-${share.id}`))) this.#start();
      else if (existsSync(folder) && !existsSync(join(folder, READY)))
        tellOnce(`this command has not reached the same call: node ${this.#args!.join(' ')}\n${errors}`);
      this.#wake();
    };
    child.once('error', ended);
    child.once('exit', ended);
  }

  get isRunning(): boolean {
    return this.#children.size > 0;
  }

  /** Waits until the other processes have finished their runs. */
  async finish(): Promise<void> {
    while (this.isRunning)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    if (this.#problem !== undefined && existsSync(join(this.#share.folder, READY)))
      throw new Error(`a process of explore has ended with ${this.#problem}`);
  }

  stop(): void {
    for (const child of this.#children) child.kill();
    this.#children.clear();
  }
}

let lastId = 0;

let isTold = false;
function tellOnce(why: string): void {
  if (!isTold) process.stderr.write(`explore: uses one process only, because ${why}\n`);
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
