/** The OS process of one start of a program: its variables, output, signals, unhandled errors and end. */
import { Console } from 'node:console';
import { EventEmitter } from 'node:events';
import { constants } from 'node:os';
import { Readable, Writable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { inspect } from 'node:util';
import { OWN_FOLDER } from '../../core/own-files.ts';
import { currentGuest, exitCodeOfTest, type GuestProcess, type OwnGlobals } from './functions/index.ts';
import { toOriginalPlaces } from './loader/index.ts';
import type { Machine } from './machine.ts';

/** How a program has ended by itself. */
export interface Ending {
  readonly why: string;
  readonly isError: boolean;
  readonly cause?: unknown;
}

/** What the process needs of the simulation. */
interface ProcessHost {
  readonly machine: Machine;
  /** Whether it runs code of the test, which keeps the test runner's `console`. */
  readonly isTest: boolean;
  readonly startedMs: number;
  isAlive(): boolean;
  /** Runs a callback of the program in a later turn. */
  later(fn: () => void): void;
  line(text: string): void;
  ended(ending: Ending): void;
}

const FIRST_PID = 1_000;
const OWN_PATH = fileURLToPath(OWN_FOLDER);
/** Lines of a stack trace that the timeline shows. */
const STACK_LINES = 4;
/** The exit code of Node.js after an error in a listener of `uncaughtException`. */
const LISTENER_FAILED = 7;
/** Signals that do not end a Node.js process without a listener. */
const HARMLESS = ['SIGCHLD', 'SIGCONT', 'SIGPIPE', 'SIGURG', 'SIGUSR1', 'SIGWINCH'];
const REAL_OUTPUT = process.stdout;

/**
 * Thrown by `process.exit()`, which must not return. JavaScript cannot skip the `catch` and `finally` blocks
 * on the way, but the program has ended by then, so its files, connections and output do not change any more.
 */
class Exit extends Error {}

export class ProgramProcess implements GuestProcess {
  readonly pid: number;
  readonly startedMs: number;
  readonly globals: OwnGlobals | undefined;
  readonly events = new EventEmitter();
  readonly properties: Record<string, unknown>;
  readonly #host: ProcessHost;
  capture: ((error: unknown) => void) | null = null;
  #folder: string | undefined;
  #isExiting = false;

  constructor(
    host: ProcessHost,
    variables: Record<string, string | undefined>,
    argv: string[],
    globals: OwnGlobals | undefined,
  ) {
    this.#host = host;
    this.globals = globals;
    this.startedMs = host.startedMs;
    this.pid = FIRST_PID + host.machine.processes.length;
    const stdout = outputStream(1);
    const stderr = outputStream(2);
    this.properties = {
      pid: this.pid,
      argv,
      env: variables,
      ppid: 1,
      execArgv: [],
      stdin: Object.assign(
        new Readable({
          read() {
            this.push(null);
          },
        }),
        { fd: 0 },
      ),
      stdout,
      stderr,
      send: undefined,
      ...(!host.isTest && {
        console: Object.assign(new Console({ stdout, stderr, colorMode: false }), { Console }),
      }),
    };
  }

  get variables(): Record<string, string | undefined> {
    return this.properties.env as Record<string, string | undefined>;
  }

  get folder(): string {
    return this.#folder ?? this.#host.machine.folder.path;
  }

  set folder(changed: string) {
    this.#folder = changed;
  }

  readonly output = (text: string): void => {
    if (!this.#host.isAlive()) return;
    for (const line of this.#plain(text).trimEnd().split('\n')) this.#host.line(line);
  };

  #plain(text: string): string {
    const { folder, name } = this.#host.machine;
    return folder.hide(text, `/${name}`);
  }

  exit(given: number | undefined): never {
    const code = this.#lastListeners(given ?? this.#takeExitCode() ?? 0);
    this.#host.ended({ why: `exit with code ${code}`, isError: code !== 0 });
    throw new Exit();
  }

  die(signal: string): never {
    this.#host.ended({ why: `ended by ${signal}`, isError: signal === 'SIGABRT' });
    throw new Exit();
  }

  /** Emits `exit` once. Returns the exit code, which a listener may have changed. */
  #lastListeners(code: number): number {
    if (this.#isExiting || !this.#host.isAlive()) return code;
    this.#isExiting = true;
    if (this.globals?.ownsExitCode) process.exitCode = code;
    try {
      // Packages such as signal-exit wrap this function.
      process.emit('exit', code);
    } catch (error) {
      this.#crash(error);
    }
    return this.#takeExitCode() ?? code;
  }

  /** Returns the value that the program has given to `process.exitCode`. */
  #takeExitCode(): number | undefined {
    const { exitCode } = process;
    if (!this.globals?.ownsExitCode) {
      if (this.#host.isTest || exitCode === exitCodeOfTest()) return undefined;
      process.exitCode = exitCodeOfTest();
    }
    return exitCode === undefined || exitCode === null ? undefined : Number(exitCode);
  }

  kill(pid: number, given: string | number): true {
    const signal = Object.entries(constants.signals).find((known) => known.includes(given))?.[0];
    if (signal === undefined && given !== 0)
      throw Object.assign(new TypeError(`Unknown signal: ${given}`), { code: 'ERR_UNKNOWN_SIGNAL' });
    if (pid !== this.pid)
      throw Object.assign(new Error('kill ESRCH'), { code: 'ESRCH', errno: -3, syscall: 'kill' });
    if (signal === undefined) return true;
    if (signal !== 'SIGKILL' && this.events.listenerCount(signal) > 0)
      this.#host.later(() => this.signal(signal));
    else if (!HARMLESS.includes(signal)) this.die(signal);
    return true;
  }

  /** Returns false if the program has no listener for it. */
  signal(name: string): boolean {
    return this.events.emit(name, name, constants.signals[name as NodeJS.Signals]);
  }

  failed(error: unknown, event: string, promise?: unknown): void {
    if (error instanceof Exit || !this.#host.isAlive()) return;
    const isRejection = event === 'unhandledRejection';
    if (isRejection) {
      try {
        if (this.events.emit(event, error, promise)) return;
      } catch (thrown) {
        this.failed(thrown, 'uncaughtException');
        return;
      }
    }
    const uncaught = isRejection ? errorOfRejection(error) : error;
    try {
      this.events.emit('uncaughtExceptionMonitor', uncaught, event);
      this.capture?.(uncaught);
      if (this.capture !== null || this.events.emit('uncaughtException', uncaught, event)) return;
    } catch (thrown) {
      this.#crash(thrown, `, exit code ${LISTENER_FAILED}`);
      return;
    }
    this.#lastListeners(1);
    this.#crash(error);
  }

  #crash(cause: unknown, note = ''): void {
    this.#host.ended({
      why: `uncaught error${note}: ${this.#plain(shortStack(cause))}`,
      isError: true,
      cause,
    });
  }
}

/** The text belongs to the program that writes it, because a shared package may keep this stream. */
function outputStream(fd: number): Writable {
  const stream = new Writable({
    write(chunk, _, done) {
      const writer = currentGuest()?.process;
      if (writer === undefined) REAL_OUTPUT.write(chunk);
      else writer.output(String(chunk));
      done();
    },
  });
  return Object.assign(stream, { fd });
}

function errorOfRejection(reason: unknown): unknown {
  if (typeof reason === 'object' && reason !== null && 'stack' in reason) return reason;
  const error = new Error(`The promise rejected with the reason ${inspect(reason)}`);
  return Object.assign(error, { name: 'UnhandledPromiseRejection', code: 'ERR_UNHANDLED_REJECTION' });
}

function shortStack(error: unknown): string {
  const text =
    error instanceof Error
      ? String(error.stack ?? error)
      : typeof error === 'string'
        ? error
        : inspect(error);
  const lines = toOriginalPlaces(text)
    .split('\n')
    .filter((line) => !/^\s+at /.test(line) || !(line.includes('node:') || line.includes(OWN_PATH)));
  return lines
    .slice(0, STACK_LINES)
    .map((line) => line.trim())
    .join(' ');
}
