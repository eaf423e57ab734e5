/** Starts the programs, and records every call that they make. All times are those of this process. */
import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Network } from '../network.ts';
import type { Call } from './history.ts';
import { isRefused, STALLED, type StorageName } from './plan.ts';
import type { Answer, Request } from './program.ts';

export const PROGRAMS = 5;
const MAX_LINE_LENGTH = 1_000;
/** After these errors of `files()` and `sqlite()`, the number was certainly not saved. */
const NOT_SAVED = /ENOSPC|disk is full/;

interface Program {
  child: ChildProcessWithoutNullStreams;
  isReady: boolean;
  shouldEnd: boolean;
}

export interface LogLine {
  readonly atMs: number;
  readonly text: string;
}

type Open = Request & { readonly startMs: number; readonly done: (call: Call) => void };

export class Programs {
  readonly #network: Network;
  readonly #command: readonly string[];
  readonly #programs: (Program | undefined)[] = new Array(PROGRAMS).fill(undefined);
  readonly #open = new Map<number, Open & { readonly from: number; readonly by: Program }>();
  #lastId = 0;
  calls: Call[] = [];
  log: LogLine[] = [];
  /** Programs that have ended by themselves. */
  crashes: string[] = [];
  /** Called after a program has stood still, also because it was suspended. */
  onStall: (index: number, ms: number) => void = () => {};

  /** @param command - starts a program. Its name, the address of the database and the names of the others are added. */
  constructor(network: Network, command: readonly string[]) {
    this.#network = network;
    this.#command = command;
  }

  nameOf(index: number): string {
    return `p${index + 1}@${this.#network.address(index)}`;
  }

  note(text: string): void {
    this.log.push({ atMs: performance.now(), text: text.slice(0, MAX_LINE_LENGTH) });
  }

  /** Resolves when the program has started its node. */
  async start(index: number): Promise<void> {
    const name = this.nameOf(index);
    const [database = '', ...command] = this.#command;
    const others = [...this.#programs.keys()].filter((one) => one !== index).map((one) => this.nameOf(one));
    const child = this.#network.spawn(index, [...command, name, database, ...others]);
    const program: Program = { child, isReady: false, shouldEnd: false };
    this.#programs[index] = program;
    createInterface({ input: child.stderr }).on('line', (line) => this.note(`${name}: ${line}`));
    const ready = new Promise<void>((resolve) => {
      createInterface({ input: child.stdout }).on('line', (line) => {
        if (line.startsWith('{"id"')) this.#answered(JSON.parse(line) as Answer);
        else this.note(`${name}: ${line}`);
        if (line.startsWith(STALLED)) this.onStall(index, Number(line.slice(STALLED.length)));
        if (line !== 'ready') return;
        program.isReady = true;
        resolve();
      });
    });
    child.stdin.on('error', () => {});
    const ended = once(child, 'exit').then(([code, signal]) => {
      this.note(`${name} has ended with ${signal ?? `code ${code}`}`);
      if (!program.shouldEnd) this.crashes.push(`${name} ended by itself with ${signal ?? `code ${code}`}`);
      if (this.#programs[index] === program) this.#programs[index] = undefined;
      for (const open of this.#open.values())
        if (open.by === program) this.#answered({ id: open.id, error: 'the calling program has ended' });
    });
    await Promise.race([ready, ended]);
  }

  /** Resolves when the program has ended. */
  async end(index: number, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const program = this.#programs[index];
    if (program === undefined) return;
    program.shouldEnd = true;
    const ended = once(program.child, 'exit');
    program.child.kill(signal);
    await ended;
  }

  signal(index: number, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#programs[index]?.child.kill(signal);
  }

  get running(): number[] {
    return [...this.#programs.keys()].filter((index) => {
      const program = this.#programs[index];
      return program?.isReady && !program.shouldEnd;
    });
  }

  /** Resolves with the recorded call, also if it failed. */
  call(from: number, storage: StorageName, key: string, method: Request['method']): Promise<Call> {
    this.#lastId += 1;
    const add = method === 'add' || method === 'remind' ? this.#lastId : undefined;
    const request: Request = { id: this.#lastId, storage, key, method, add };
    return new Promise((done) => {
      const by = this.#programs[from]!;
      this.#open.set(request.id, { ...request, from, by, startMs: performance.now(), done });
      by.child.stdin.write(`${JSON.stringify(request)}\n`);
    });
  }

  /** Resolves when no call is open. */
  async answered(): Promise<void> {
    while (this.#open.size > 0) await sleep(100);
  }

  #answered({ id, numbers, error }: Answer): void {
    const open = this.#open.get(id);
    if (open === undefined) return;
    this.#open.delete(id);
    const { storage, key, add, startMs, from, done } = open;
    const call: Call = {
      id,
      key: `${storage}/${key}`,
      from: this.nameOf(from),
      add,
      startMs,
      endMs: performance.now(),
      ...(numbers !== undefined && { numbers }),
      ...(error !== undefined && { error }),
      isRefused: add !== undefined && (isRefused(add) || (error !== undefined && NOT_SAVED.test(error))),
    };
    this.calls.push(call);
    done(call);
  }

  close(): void {
    for (const program of this.#programs) program?.child.kill('SIGKILL');
  }
}
