import { type ChildProcess, fork } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { systemState } from './watchdog.ts';

/** If a worker does not answer within this time, its event loop is blocked. */
const ANSWERS_WITHIN_MS = 2_000;

interface Answer {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: string;
}

interface Waiter {
  readonly operation: string;
  readonly sinceMs: number;
  resolve(value: unknown): void;
  reject(error: Error): void;
}

/** A process that runs one of the programs in `workers/`. */
export class Worker {
  readonly #name: string;
  readonly #process: ChildProcess;
  readonly #waiting = new Map<number, Waiter>();
  readonly #ended: Promise<void>;
  readonly #beforeEnd: () => Promise<void>;
  #nextId = 1;

  /**
   * Requests wait until the process is ready.
   * @param wrapper - a command that starts Node.js in its own process
   */
  constructor(
    name: string,
    flags: readonly string[] = [],
    wrapper: readonly string[] = [],
    beforeEnd = () => Promise.resolve(),
  ) {
    const [execPath, ...execArgv] = [...wrapper, process.execPath, ...flags];
    this.#beforeEnd = beforeEnd;
    this.#name = name;
    this.#process = fork(fileURLToPath(new URL(`./workers/${name}.mjs`, import.meta.url)), {
      execPath,
      execArgv,
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    // Keep the log of the worker out of the table. Show its last lines only if the worker crashes.
    let log = '';
    this.#process.stderr?.setEncoding('utf8').on('data', (more: string) => {
      log = (log + more).slice(-4096);
    });
    this.#process.on('message', (answer: Answer) => {
      const waiter = this.#waiting.get(answer.id);
      this.#waiting.delete(answer.id);
      if (answer.error !== undefined) waiter?.reject(new Error(answer.error));
      else waiter?.resolve(answer.value);
    });
    this.#ended = new Promise((resolve) => {
      this.#process.once('exit', (code, signal) => {
        for (const waiter of this.#waiting.values()) {
          waiter.reject(new Error(`worker ${name} ended (${signal ?? code}): ${log}`));
        }
        this.#waiting.clear();
        resolve();
      });
    });
  }

  ask<T>(operation: string, args: unknown = {}): Promise<T> {
    const id = this.#nextId++;
    return new Promise<T>((resolve, reject) => {
      this.#waiting.set(id, {
        operation: `${operation} ${JSON.stringify(args)}`,
        sinceMs: performance.now(),
        resolve: resolve as (value: unknown) => void,
        reject,
      });
      this.#process.send({ id, operation, args }, (error) => {
        if (error !== null) reject(error);
      });
    });
  }

  /**
   * Says what the process is doing, and which requests it has not answered. The error of a measurement that
   * hangs contains this.
   */
  async describe(): Promise<readonly string[]> {
    if (!this.isAlive) return [];
    const asked = [...this.#waiting.values()].map(
      ({ operation, sinceMs }) =>
        `asked ${Math.round((performance.now() - sinceMs) / 1000)} s ago: ${operation.slice(0, 200)}`,
    );
    let timer: NodeJS.Timeout | undefined;
    const silence = new Promise<string>((resolve) => {
      timer = setTimeout(() => resolve('its event loop is blocked'), ANSWERS_WITHIN_MS);
    });
    const says = await Promise.race([this.ask<string>('state').catch(String), silence]);
    clearTimeout(timer);
    const head = `worker ${this.#name} (process ${this.#process.pid}): ${systemState(this.#process.pid)}`;
    return [[head, ...(asked.length > 0 ? asked : ['asked nothing']), says].join('; ')];
  }

  get name(): string {
    return this.#name;
  }

  get isAlive(): boolean {
    return this.#process.exitCode === null && this.#process.signalCode === null;
  }

  async end(): Promise<void> {
    await this.#beforeEnd();
    const started = this.isAlive ? descendants(this.#process.pid!) : [];
    this.#process.kill('SIGKILL');
    for (const pid of started)
      try {
        process.kill(pid, 'SIGKILL');
      } catch {
        // It has ended with its parent.
      }
    await this.#ended;
  }
}

/** Only Linux has these files. A thread or a process may end while they are read. */
function descendants(pid: number): number[] {
  const read = (list: () => string[]): string[] => {
    try {
      return list();
    } catch {
      return [];
    }
  };
  return read(() => readdirSync(`/proc/${pid}/task`))
    .flatMap((task) =>
      read(() => readFileSync(`/proc/${pid}/task/${task}/children`, 'utf8').match(/\d+/g) ?? []),
    )
    .flatMap((child) => [Number(child), ...descendants(Number(child))]);
}
