/** The processes of one measurement. Each runs a program of `workers/`, and may start servers. */
import { type ChildProcess, fork } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { postgresFolder } from '../spec/support/needs.ts';
import { descendants } from './workers/descendants.mjs';

/** A worker gets this time to end by itself, in which Node.js can write a profile. */
const EXITS_WITHIN_MS = 5_000;

interface WorkerOptions {
  /** Of Node.js. */
  readonly flags?: readonly string[];
  /** Makes each disk sync of the worker and its servers so much slower. */
  readonly syncDelayMs?: number;
  /** Starts the worker in a new network namespace, in which all interfaces are down. */
  readonly hasOwnNetwork?: boolean;
}

interface Answer {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: string;
}

/**
 * Unlike a preloaded library, `strace` also reaches statically linked servers. It stops a new thread at every
 * system call until that thread makes a traced one, so it also traces those with which threads start.
 */
const slowDisk = (ms: number): string[] => [
  'strace',
  '--daemonize',
  '--follow-forks',
  '--seccomp-bpf',
  '--output=/dev/null',
  '--trace=fsync,fdatasync,set_robust_list,sigaltstack,execve',
  ...(ms > 0 ? [`--inject=fsync,fdatasync:delay_exit=${1_000 * ms}`] : []),
];

export async function withinLimit<T>(work: Promise<T>, limitMs: number): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no result after ${limitMs / 1_000} s`)), limitMs);
  });
  return await Promise.race([work, late]).finally(() => clearTimeout(timer));
}

export class Worker {
  readonly #process: ChildProcess;
  readonly #waiting = new Map<number, (answer: Omit<Answer, 'id'>) => void>();
  readonly #exited: Promise<void>;
  #nextId = 1;

  constructor(program: string, env: NodeJS.ProcessEnv, options: WorkerOptions) {
    const { flags = [], syncDelayMs, hasOwnNetwork = false } = options;
    const wrapper = [
      ...(hasOwnNetwork ? ['unshare', '--net'] : []),
      ...(syncDelayMs === undefined ? [] : slowDisk(syncDelayMs)),
    ];
    const [execPath, ...execArgv] = [...wrapper, process.execPath, ...flags];
    this.#process = fork(new URL(`./workers/${program}.mjs`, import.meta.url), {
      execPath,
      execArgv,
      env,
      // The worker leads a process group, by which `kill()` finds its servers even after it has crashed.
      detached: true,
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    let log = '';
    this.#process.stderr!.setEncoding('utf8').on('data', (more: string) => {
      log = (log + more).slice(-4_096);
    });
    this.#process.on('message', (answer: Answer) => {
      this.#waiting.get(answer.id)?.(answer);
      this.#waiting.delete(answer.id);
    });
    this.#exited = new Promise((resolve) =>
      this.#process.once('exit', (code, signal) => {
        const error = `the worker ${program} has ended with ${signal ?? code}\n${log}`;
        for (const settle of this.#waiting.values()) settle({ error });
        // Nothing else of the group may stay, and later its id may belong to another program.
        killIfAlive(-this.#process.pid!);
        resolve();
      }),
    );
  }

  /** Calls an operation of the worker. Requests wait until the process is ready. */
  ask<T = Record<string, number>>(operation: string, args: unknown = {}): Promise<T> {
    const id = this.#nextId++;
    return new Promise<T>((resolve, reject) => {
      this.#waiting.set(id, ({ value, error }) =>
        error === undefined ? resolve(value as T) : reject(new Error(error)),
      );
      this.#process.send({ id, operation, args }, (error) => error && reject(error));
    });
  }

  /** Suspends the worker and its servers. Their sockets stay open. */
  freeze(): void {
    for (const pid of this.#family()) process.kill(pid, 'SIGSTOP');
  }

  /** Kills the worker and its servers at once. */
  kill(): Promise<void> {
    for (const pid of this.#family()) killIfAlive(pid);
    return this.#exited;
  }

  /** Lets the worker exit, and kills its servers. */
  async end(): Promise<void> {
    // Some servers leave the process group.
    const servers = this.#family().slice(1);
    if (this.#process.connected) this.#process.disconnect();
    await withinLimit(this.#exited, EXITS_WITHIN_MS).catch(() => this.kill());
    for (const pid of servers) killIfAlive(pid);
  }

  #family(): number[] {
    const { pid, exitCode, signalCode } = this.#process;
    return exitCode === null && signalCode === null ? [pid!, ...descendants(pid!)] : [];
  }
}

function killIfAlive(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // It has ended by itself.
  }
}

export class Fleet {
  /** The share of their size that durations and counts have. */
  readonly scale: number;
  readonly #folder = mkdtempSync(join(tmpdir(), 'beamish-bench-'));
  readonly #env: NodeJS.ProcessEnv;
  readonly #workers: Worker[] = [];

  /** @param beamish - the folder of a build */
  constructor(beamish: string, scale = 1) {
    this.scale = scale;
    // PostgreSQL may run as another user.
    chmodSync(this.#folder, 0o755);
    const settings = { BENCH_BEAMISH: beamish, BENCH_FOLDER: this.#folder, BENCH_SCALE: `${scale}` };
    this.#env = { ...process.env, ...settings, BEAMISH_POSTGRES: postgresFolder() };
    process.on('SIGINT', this.#interrupt).on('SIGTERM', this.#interrupt);
  }

  start(program: string, options: WorkerOptions = {}): Worker {
    const worker = new Worker(program, this.#env, options);
    this.#workers.push(worker);
    return worker;
  }

  /** Ends all workers, the last one first, and deletes their data. */
  async end(): Promise<void> {
    for (const worker of this.#workers.toReversed()) await worker.end();
    this.#removeFolder();
    process.off('SIGINT', this.#interrupt).off('SIGTERM', this.#interrupt);
  }

  /** The workers have process groups of their own, so Ctrl-C does not reach them. */
  readonly #interrupt = (): void => {
    for (const worker of this.#workers) void worker.kill();
    this.#removeFolder();
    process.exit(130);
  };

  #removeFolder(): void {
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 });
  }
}
