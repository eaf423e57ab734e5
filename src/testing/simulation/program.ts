/**
 * An ordinary program on a simulated machine: `SimCluster.program`. It knows nothing of Beamish. Its
 * functions of Node.js are simulated (`functions/`), and each start has its own modules (`loader/`) and its
 * own OS process (`program-process.ts`).
 */
import { resolve } from 'node:path';
import { checkMs, checkOptions, checkPlain, show, wrongOption } from '../../core/checks.ts';
import { hostOf } from '../../core/node-name.ts';
import { simulated } from '../../core/platform/simulated.ts';
import type { Node } from '../../node.ts';
import { addFiles, checkFiles, type FirstFiles } from './first-files.ts';
import { currentGuest, OwnGlobals, outside, within } from './functions/index.ts';
import { prepareProgram, runProgram } from './loader/index.ts';
import { Member } from './member.ts';
import type { SimNetwork } from './network.ts';
import { type Ending, ProgramProcess } from './program-process.ts';
import { type SimEnv, simEnv } from './sim-env.ts';

/** Options of a simulated program. */
export interface ProgramOptions {
  /** Its environment variables. It sees no others. */
  readonly env?: Readonly<Record<string, string>>;
  /** Its command-line arguments, which follow the path of the main module in `process.argv`. @default none */
  readonly args?: readonly string[];
  /**
   * The files in its working directory before its first start: the path of a folder to copy, or contents by
   * their relative paths, such as `{ '.env': 'PORT=80' }`. Files that the machine already has stay as they
   * are. `.git` is left out, and `node_modules` is linked. @default none
   */
  readonly files?: FirstFiles;
  /**
   * Packages that are loaded once, and shared with other programs and the test. That makes each start faster,
   * but their memory survives a crash. `true` shares all packages, and also all changes to `globalThis` and
   * the built-in modules. Native addons are always shared. They and the shared packages see the test's
   * environment variables.
   * @default only `beamish` and `xstate`
   */
  readonly shared?: readonly string[] | boolean;
  /**
   * Starts the program again after this time when it has ended by itself, as systemd or Kubernetes do.
   * @default it stays down
   */
  readonly restartAfterMs?: number;
}

/** The path of its main module, or a function that starts it. */
export type ProgramSource = string | (() => unknown);

const PACKAGE = /^(?:@[^/]+\/)?[^@./][^/]*$/;

const isStrings = (list: unknown): list is string[] =>
  Array.isArray(list) && list.every((one) => typeof one === 'string');

export function checkProgram(source: ProgramSource, options: ProgramOptions): void {
  if (typeof source !== 'string' && typeof source !== 'function')
    throw wrongOption('source', 'the path of a module, or a function', show(source));
  const known = ['env', 'args', 'files', 'shared', 'restartAfterMs'];
  const {
    env = {},
    args = [],
    files = {},
    shared = false,
    restartAfterMs,
  } = checkOptions('', options, known);
  if (!isStrings(args)) throw wrongOption('args', 'a list of strings', show(args));
  if (typeof shared !== 'boolean' && !(isStrings(shared) && shared.every((name) => PACKAGE.test(name))))
    throw wrongOption('shared', "names of packages, such as ['fastify'], or true", show(shared));
  checkFiles(files);
  if (restartAfterMs !== undefined) checkMs('restartAfterMs', restartAfterMs);
  for (const [variable, value] of Object.entries(checkPlain('env', env)))
    if (typeof value !== 'string') throw wrongOption(`env.${variable}`, 'a string', show(value));
}

/** A program that has not finished its first module after this time runs all the same. */
const START_MS = 10_000;
/** A program that gets SIGTERM has this time to end. */
const STOP_MS = 10_000;

export class Program extends Member {
  readonly source: ProgramSource | undefined;
  readonly settings: ProgramOptions;
  #process: ProgramProcess | undefined;
  #ending: Ending | undefined;
  #ended: () => void = () => {};
  /** The first start, while it waits for `#prepare`. */
  #firstStart: Promise<void> | undefined;

  /** @param source - undefined for a program whose code the test gives to `as` */
  constructor(
    name: string,
    network: SimNetwork,
    source: ProgramSource | undefined,
    settings: ProgramOptions,
  ) {
    super(name, network, true);
    this.source = typeof source === 'string' ? resolve(source) : source;
    this.settings = settings;
    simulated.env = () => {
      const guest = currentGuest();
      return guest?.process && guest.env;
    };
  }

  get isPreparing(): boolean {
    return this.#firstStart !== undefined;
  }

  /** Virtual time waits for the preparation. */
  prepareAndLaunch(): Promise<void> {
    const prepared = this.network.clock.work.begin(`the modules of ${this.name}`);
    this.#firstStart = outside(() => this.#prepare()).then(
      () =>
        new Promise<void>((resolve, reject) =>
          prepared(() => {
            this.#firstStart = undefined;
            this.launch().then(resolve, reject);
          }),
        ),
      (error) => {
        this.#firstStart = undefined;
        prepared(() => {});
        throw error;
      },
    );
    return this.#firstStart;
  }

  /** Does the work that takes real time, before the first start. */
  async #prepare(): Promise<void> {
    const { files } = this.settings;
    if (typeof this.source === 'string') await prepareProgram(this.source);
    if (files !== undefined)
      addFiles(
        files,
        this.network.machine(hostOf(this.name)).folder.path,
        new Date(this.network.clock.wallMs()),
      );
  }

  override async launch(): Promise<void> {
    if (this.#firstStart !== undefined) return this.#firstStart;
    this.#ending = undefined;
    await super.launch().catch((error: Error) => {
      const ending = this.#ending;
      throw ending === undefined
        ? error
        : new Error(`${error.message}: ${ending.why}`, { cause: ending.cause });
    });
  }

  protected override makeEnv(): SimEnv {
    const { source, network, name } = this;
    const { env: given = {}, args = [], shared } = this.settings;
    const variables = { ...given };
    const process: ProgramProcess = new ProgramProcess(
      {
        machine: network.machine(hostOf(name)),
        isTest: source === undefined,
        startedMs: source === undefined ? 0 : network.clock.nowMs(),
        isAlive: () => env.isAlive,
        later: (fn) => env.clock.setImmediate(fn),
        line: (text) => network.timeline.record(name, 'output', text),
        ended: (ending) => this.#endedBy(process, ending),
      },
      variables,
      [globalThis.process.execPath, typeof source === 'string' ? source : '', ...args],
      source === undefined || shared === true
        ? undefined
        : new OwnGlobals(typeof source === 'string', given.TZ),
    );
    this.#process = process;
    const env: SimEnv = simEnv(this.network, this.name, {
      variables,
      process,
      around: (fn) => {
        this.network.clock.needRealTurn();
        within(env.guest, () => {
          try {
            fn();
          } catch (error) {
            process.failed(error, 'uncaughtException');
          }
        });
      },
      stopSignals: {
        listen: (stop) => {
          const listener = (): void =>
            void stop()
              .then(() => process.exit(0))
              .catch(() => {});
          process.events.once('SIGTERM', listener);
          return () => void process.events.off('SIGTERM', listener);
        },
        // A simulated `exit` throws, because it must not return.
        exitAsFailed: () =>
          Promise.resolve()
            .then(() => process.exit(1))
            .catch(() => {}),
      },
      started: (node) => this.nodeStarted(env, node as Node),
    });
    env.guest.usesStreams();
    return env;
  }

  #endedBy(process: ProgramProcess, ending: Ending): void {
    if (process !== this.#process || !this.isAlive) return;
    const { why, isError, cause } = ending;
    this.#ending = ending;
    if (this.state === 'stopping') {
      // `stop` waits for this, and does the rest.
      this.env!.kill(false);
      this.#ended();
      return;
    }
    this.crash(false, why);
    const { restartAfterMs } = this.settings;
    if (restartAfterMs === undefined) {
      if (!isError) return;
      this.network.programFailed(this.name, why);
      // Without a source, all its code is code of the test.
      if (this.source === undefined)
        this.network.clock.throwLater(new Error(`${this.name} ended: ${why}`, { cause }));
      return;
    }
    this.network.clock.setTimeout(() => {
      if (this.#process === process && !this.isAlive) void this.launch().catch(() => {});
    }, restartAfterMs);
  }

  protected override async boot(env: SimEnv): Promise<void> {
    const { source } = this;
    if (source === undefined) return;
    const run = (): unknown => {
      if (typeof source === 'string') return runProgram(source, env.guest, this.settings.shared ?? false);
      const result = source();
      env.guest.process!.globals?.shareFurtherChanges();
      return result;
    };
    await new Promise<void>((started) => {
      env.clock.setTimeout(started, START_MS);
      env.clock.setImmediate(() => {
        Promise.resolve(run()).then(
          () => started(),
          (error) => this.#process?.failed(error, 'uncaughtException'),
        );
      });
    });
  }

  protected override end(): Promise<void> {
    const process = this.#process!;
    return new Promise((resolve) => {
      this.#ended = resolve;
      this.network.clock.setTimeout(resolve, STOP_MS);
      this.env!.clock.setImmediate(() => {
        if (!process.signal('SIGTERM')) resolve();
      });
    });
  }

  /** Runs code of the test as code of this program. */
  call<T>(fn: () => T | Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.env!.clock.setImmediate(() => {
        try {
          Promise.resolve(fn()).then(resolve, reject);
        } catch (error) {
          reject(error);
        }
      });
    });
  }

  removeFolder(): void {
    this.network.machine(hostOf(this.name)).folder.remove();
  }
}
