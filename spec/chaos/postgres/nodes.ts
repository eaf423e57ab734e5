/** Starts and ends the nodes, and passes requests to them. */
import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Network } from '../network.ts';
import {
  type FromNode,
  now,
  type Request,
  type Result,
  type Settings,
  type ToNode,
  type Transfer,
} from './protocol.ts';
import type { Report } from './report.ts';

export const HOSTS: readonly number[] = [0, 1, 2];
export const DATABASE_HOST = 3;
/** Its node has another cookie. */
export const STRANGER_HOST = 4;
const POLL_MS = 200;

/** Each host logs in with a role of its own. */
export const roleOf = (host: number): string => `host${host}`;

export interface Setup {
  /** The path of the bundle. */
  readonly program: string;
  /** How many nodes pass a `Pool`. */
  readonly pools: number;
  readonly isControl: boolean;
}

interface Program {
  readonly child: ChildProcessWithoutNullStreams;
  /** Resolves when all its output is read. */
  readonly closed: Promise<unknown>;
  /** Each gets its answer, or undefined if the program ends first. */
  readonly open: Map<number, (value: unknown) => void>;
  /** Only a node that is `serving` gets calls. */
  phase: 'starting' | 'serving' | 'ending';
  name?: string;
}

/** Resolves with false if the condition has not become true within the limit. */
export async function eventually(limitMs: number, condition: () => Promise<boolean>): Promise<boolean> {
  for (const untilMs = now() + limitMs; now() < untilMs; await sleep(POLL_MS))
    if (await condition()) return true;
  return false;
}

export class Nodes {
  readonly #network: Network;
  readonly #report: Report;
  readonly #setup: Setup;
  readonly #programs = new Map<number, Program>();
  #lastId = 0;
  /** The options of `postgres()` for the nodes that start from now on. */
  options: Settings['options'];

  constructor(network: Network, report: Report, setup: Setup) {
    this.#network = network;
    this.#report = report;
    this.#setup = setup;
  }

  get serving(): number[] {
    return HOSTS.filter((host) => this.#programs.get(host)?.phase === 'serving');
  }

  get withPool(): number[] {
    return HOSTS.slice(0, this.#setup.pools);
  }

  /** The hosts by the names of their nodes. The first one is the coordinator. */
  get byName(): number[] {
    return this.serving.sort((one, other) => (this.nameOf(one)! < this.nameOf(other)! ? -1 : 1));
  }

  nameOf(host: number): string | undefined {
    return this.#programs.get(host)?.name;
  }

  /** Resolves when the node gets calls: after `startNode()`, or when `/ready` says so, for at most `readyMs`. */
  async start(host: number, readyMs = 0): Promise<void> {
    const settings = JSON.stringify(this.#settingsOf(host));
    const child = this.#network.spawn(host, [process.execPath, this.#setup.program, settings]);
    const program: Program = { child, closed: once(child, 'close'), open: new Map(), phase: 'starting' };
    this.#programs.set(host, program);
    child.stdin.on('error', () => {});
    createInterface({ input: child.stderr }).on('line', (line) => this.#report.log(`host ${host}: ${line}`));
    const started = new Promise<string>((resolve) => {
      createInterface({ input: child.stdout }).on('line', (line) => {
        // A kill can cut the last line.
        const message = parse(line);
        if (message?.type === 'started') resolve(message.name);
        else if (message !== undefined) this.#heard(host, program, message);
      });
    });
    const name = await Promise.race([started, program.closed.then(() => this.#ended(host, program))]);
    if (name === undefined) return;
    program.name = name;
    this.#report.log(`host ${host} has started ${name}, pid ${child.pid}`);
    if (readyMs > 0 && !(await eventually(readyMs, () => this.isReady(host))))
      this.#report.problem(`host ${host} is not ready ${readyMs} ms after its start`);
    program.phase = 'serving';
  }

  /** Resolves when the program has ended. */
  async end(host: number, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const program = this.#programs.get(host);
    if (program === undefined) return;
    program.phase = 'ending';
    // After this answer, the node has begun all calls that it was sent. They may still be open.
    if (signal === 'SIGTERM') await this.#ask(host, 'ready');
    program.child.kill(signal);
    await program.closed;
  }

  signal(host: number, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#programs.get(host)?.child.kill(signal);
  }

  async call(host: number, request: Request): Promise<Result> {
    const startMs = now();
    const result = (await this.#ask(host, request)) as Result | undefined;
    return result ?? { startMs, endMs: now(), error: 'the calling node has ended', mayHaveRun: true };
  }

  /** Resolves whether or not it has begun. */
  async transfer(host: number, transfer: Transfer): Promise<void> {
    await this.#ask(host, transfer);
  }

  async tell(host: number, command: 'exhaust pool' | 'free pool'): Promise<void> {
    await this.#ask(host, command);
  }

  async isReady(host: number): Promise<boolean> {
    return (await this.#ask(host, 'ready')) === 200;
  }

  async areReady(): Promise<boolean> {
    return (await Promise.all(HOSTS.map((host) => this.isReady(host)))).every(Boolean);
  }

  close(): void {
    for (const { child } of this.#programs.values()) child.kill('SIGKILL');
  }

  #settingsOf(host: number): Settings {
    const network = this.#network;
    return {
      host,
      url: `postgres://${roleOf(host)}@${network.address(DATABASE_HOST)}/postgres`,
      cookie: host === STRANGER_HOST ? 'stranger' : 'chaos',
      hasPool: this.withPool.includes(host),
      options: this.options,
      names: this.#setup.isControl ? HOSTS.map((one) => `control@${network.address(one)}`) : undefined,
    };
  }

  async #ask(host: number, request: ToNode['request']): Promise<unknown> {
    const program = this.#programs.get(host);
    if (program === undefined) return undefined;
    this.#lastId += 1;
    const message: ToNode = { id: this.#lastId, request };
    program.child.stdin.write(`${JSON.stringify(message)}\n`);
    return await new Promise((resolve) => program.open.set(message.id, resolve));
  }

  #heard(host: number, program: Program, message: Exclude<FromNode, { type: 'started' }>): void {
    if (message.type === 'answer') {
      program.open.get(message.id)!(message.value);
      program.open.delete(message.id);
    } else if (message.type === 'problem') this.#report.problem(message.text, message.key);
    else if (host === STRANGER_HOST)
      this.#report.problem('the stranger has run a handler', message.start.key);
    else {
      const problem = this.#report.historyOf(message.start.key).started(message.start);
      if (problem !== undefined) this.#report.problem(problem, message.start.key);
    }
  }

  #ended(host: number, { child, open, phase }: Program): undefined {
    const how = child.signalCode ?? `code ${child.exitCode}`;
    this.#programs.delete(host);
    this.#report.log(`host ${host} has ended with ${how}`);
    if (phase !== 'ending' || child.signalCode === null)
      this.#report.problem(`the node of host ${host} has ended by itself with ${how}`);
    for (const answer of open.values()) answer(undefined);
  }
}

function parse(line: string): FromNode | undefined {
  try {
    return JSON.parse(line) as FromNode;
  } catch {
    return undefined;
  }
}
