/**
 * An ordinary program on a simulated machine: `SimCluster.program`. It knows nothing of Beamish. Its
 * functions of Node.js are simulated (`functions/`), and each run has its own instances of its modules
 * (`program-modules.ts`).
 */
import { Console } from 'node:console';
import { EventEmitter } from 'node:events';
import { resolve } from 'node:path';
import { Writable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { checkMs, checkOptions, checkPlain, show, wrongOption } from '../checks.ts';
import type { Node } from '../node.ts';
import { hostOf } from '../node-name.ts';
import { OWN_FOLDER } from '../platform/own-files.ts';
import { simulated } from '../platform/simulated.ts';
import { currentGuest, type GuestProcess, within } from './functions/index.ts';
import { Member } from './member.ts';
import type { SimNetwork } from './network.ts';
import { ModuleInstances, prepareModules, toOriginalPlaces } from './program-modules.ts';
import { type SimEnv, simEnv } from './sim-env.ts';

/** Options of a simulated program. */
export interface ProgramOptions {
  /** Its environment variables. It sees no others. */
  readonly env?: Readonly<Record<string, string>>;
  /**
   * Starts the program again after this time when it has ended by itself, as systemd or Kubernetes do.
   * @default it stays down
   */
  readonly restartAfterMs?: number;
}

/** The path of its main module, or a function that starts it. */
export type ProgramSource = string | (() => unknown);

export function checkProgram(source: ProgramSource, options: ProgramOptions): void {
  if (typeof source !== 'string' && typeof source !== 'function')
    throw wrongOption('source', 'the path of a module, or a function', show(source));
  const { env = {}, restartAfterMs } = checkOptions('', options, ['env', 'restartAfterMs']);
  if (restartAfterMs !== undefined) checkMs('restartAfterMs', restartAfterMs);
  for (const [variable, value] of Object.entries(checkPlain('env', env)))
    if (typeof value !== 'string') throw wrongOption(`env.${variable}`, 'a string', show(value));
}

/** A program that has not finished its first module after this time runs all the same. */
const START_MS = 10_000;
/** A program that gets SIGTERM has this time to end. */
const STOP_MS = 10_000;
const FIRST_PID = 1_000;
const OWN_PATH = fileURLToPath(OWN_FOLDER);
/** Lines of a stack trace that the timeline shows. */
const STACK_LINES = 4;

/** Thrown by `process.exit()`, because no code of the program runs after it. */
class Exit extends Error {}

export class Program extends Member {
  readonly source: ProgramSource | undefined;
  readonly settings: ProgramOptions;
  #process: GuestProcess | undefined;
  #ended: () => void = () => {};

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

  /** Translates the modules, in real time. */
  async prepare(): Promise<void> {
    if (typeof this.source === 'string') await prepareModules(this.source);
  }

  protected override makeEnv(): SimEnv {
    const { env: given = {} } = this.settings;
    const variables = { ...given };
    const process = this.#makeProcess(variables);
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
      },
      started: (node) => this.nodeStarted(env, node as Node),
    });
    return env;
  }

  #makeProcess(variables: Record<string, string | undefined>): GuestProcess {
    const { source } = this;
    const machine = this.network.machine(hostOf(this.name));
    const plain = (text: string): string => machine.folder.hide(text, `/${machine.name}`);
    let folder: string | undefined;
    const made: GuestProcess = {
      variables,
      pid: FIRST_PID + machine.processes.length,
      argv: [process.execPath, typeof source === 'string' ? source : ''],
      get folder() {
        return folder ?? machine.folder.path;
      },
      set folder(changed) {
        folder = changed;
      },
      events: new EventEmitter(),
      output: (text) => {
        for (const line of plain(text).trimEnd().split('\n'))
          this.network.timeline.record(this.name, 'output', line);
      },
      exit: (code) => {
        if (made === this.#process && this.isAlive) made.events.emit('exit', code);
        this.#endedBy(made, `exit with code ${code}`, code !== 0);
        throw new Exit();
      },
      kill: (pid, signal) => {
        if (pid !== made.pid)
          throw Object.assign(new Error('kill ESRCH'), { code: 'ESRCH', errno: -3, syscall: 'kill' });
        if (signal !== 0)
          this.env!.clock.setImmediate(() => {
            if (!made.events.emit(String(signal), signal)) this.#endedBy(made, `ended by ${signal}`, false);
          });
        return true;
      },
      failed: (error, event) => {
        if (error instanceof Exit || made !== this.#process || !this.isAlive) return;
        if (made.events.listenerCount(event) > 0) {
          made.events.emit(event, error, event);
          return;
        }
        made.events.emit('exit', 1);
        this.#endedBy(made, `uncaught error: ${plain(shortStack(error))}`, true, error);
      },
    };
    return made;
  }

  #endedBy(process: GuestProcess, why: string, isError: boolean, cause?: unknown): void {
    if (process !== this.#process || !this.isAlive) return;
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
    const output = (): Writable =>
      new Writable({
        write: (chunk, _, done) => {
          this.#process?.output(String(chunk));
          done();
        },
      });
    const run = (): unknown =>
      typeof source === 'string'
        ? new ModuleInstances(new Console(output(), output())).run(source)
        : source();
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
        if (!process.events.emit('SIGTERM', 'SIGTERM')) resolve();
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

function shortStack(error: unknown): string {
  const text = error instanceof Error ? (error.stack ?? String(error)) : String(error);
  const lines = toOriginalPlaces(text)
    .split('\n')
    .filter((line) => !/^\s+at /.test(line) || !(line.includes('node:') || line.includes(OWN_PATH)));
  return lines
    .slice(0, STACK_LINES)
    .map((line) => line.trim())
    .join(' ');
}
