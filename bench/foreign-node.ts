import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { otpCommand } from '../spec/support/beam-node.ts';
import { ElixirPackage } from '../spec/support/mix.ts';
import { unmet } from '../spec/support/needs.ts';
import { compileC, compileJava } from '../spec/support/other-implementations.ts';
import { systemState } from './watchdog.ts';

/**
 * Other implementations of the protocol between Erlang nodes. They are part of OTP: Jinterface for Java, and
 * `ei` for C.
 */
export type ForeignKind = 'Jinterface' | 'C node';

const source = (file: string) => fileURLToPath(new URL(`./foreign/${file}`, import.meta.url));

export function missingFor(kind: ForeignKind): readonly string[] {
  return kind === 'Jinterface' ? unmet('Java', 'Jinterface') : unmet('gcc', 'ei');
}

export const foreignName = (kind: ForeignKind): string =>
  `${kind === 'Jinterface' ? 'java' : 'cnode'}@127.0.0.1`;

/**
 * A node in Java or C, or an Elixir program. It reads one command per line and answers each with a line. The
 * programs are in `foreign/` and `elixir/`.
 */
export class ForeignNode {
  readonly #kind: ForeignKind | 'Elixir';
  readonly #process: ChildProcess;
  readonly #folder: string;
  readonly #waiting: { readonly command: string; resolve(line: string): void; reject(error: Error): void }[] =
    [];
  readonly #ended: Promise<void>;
  #errorText = '';

  private constructor(kind: ForeignKind | 'Elixir', folder: string, process: ChildProcess) {
    this.#kind = kind;
    this.#folder = folder;
    this.#process = process;
    process.stderr?.setEncoding('utf8').on('data', (more: string) => {
      this.#errorText = (this.#errorText + more).slice(-4096);
    });
    // Writing to a process that has ended fails. `nextLine` reports that.
    process.stdin?.on('error', () => undefined);
    createInterface({ input: process.stdout! }).on('line', (line) => {
      const waiter = this.#waiting.shift();
      if (line.startsWith('failed: ')) waiter?.reject(new Error(`${kind} ${line}`));
      else waiter?.resolve(line);
    });
    this.#ended = new Promise((resolve) => {
      process.once('close', () => {
        for (const { reject } of this.#waiting.splice(0))
          reject(new Error(`${kind} has ended: ${this.#errorText}`));
        resolve();
      });
    });
  }

  static async start(kind: ForeignKind, cookie: string, epmdPort: number): Promise<ForeignNode> {
    const folder = mkdtempSync(join(tmpdir(), 'beamish-bench-'));
    const options = {
      env: { ...process.env, ERL_EPMD_PORT: String(epmdPort) },
      stdio: ['pipe', 'pipe', 'pipe'] as ['pipe', 'pipe', 'pipe'],
    };
    if (kind === 'Jinterface') {
      const program = await compileJava(source('BenchNode.java'), folder);
      return new ForeignNode(kind, folder, spawn('java', [...program, foreignName(kind), cookie], options));
    }
    const program = join(folder, 'bench_node');
    await compileC(source('bench_node.c'), program);
    const [alive] = foreignName(kind).split('@');
    return new ForeignNode(kind, folder, spawn(program, [alive!, cookie], options));
  }

  static async startElixir(): Promise<ForeignNode> {
    const elixir = await ElixirPackage.build();
    await elixir.run(['compile']);
    const folder = fileURLToPath(new URL('./elixir', import.meta.url));
    const program = elixir.mix(['run', join(folder, 'calls.exs'), join(folder, 'js')]);
    return new ForeignNode('Elixir', elixir.folder, program);
  }

  /** A node with `Beamish.Entity`. */
  static startElixirNode(cookie: string, epmdPort: number): ForeignNode {
    const path = (file: string) => fileURLToPath(new URL(file, import.meta.url));
    // The other modules need the struct of run.ex. A file is required only once.
    const modules = ['reply_error.ex', 'stream.ex', 'entity/run.ex', 'entity/*.ex', 'entity.ex'].flatMap(
      (file) => ['-r', path(`../src/elixir/lib/beamish/${file}`)],
    );
    const [command, prefix] = otpCommand('elixir');
    const args = [
      '--name',
      'elixir@127.0.0.1',
      '--cookie',
      cookie,
      ...modules,
      path('./elixir/entities.exs'),
    ];
    const env = { ...process.env, ERL_EPMD_PORT: String(epmdPort), ELIXIR_ERL_OPTIONS: '-start_epmd false' };
    const folder = mkdtempSync(join(tmpdir(), 'beamish-bench-'));
    return new ForeignNode('Elixir', folder, spawn(command, [...prefix, ...args], { env, cwd: folder }));
  }

  ask(command: string): Promise<string> {
    this.#process.stdin?.write(`${command}\n`);
    return this.nextLine(command);
  }

  /** Returns the next line, for commands that answer with several. */
  nextLine(command: string): Promise<string> {
    return new Promise((resolve, reject) => {
      if (this.#process.exitCode !== null) reject(new Error(`${this.#kind} has ended: ${this.#errorText}`));
      else this.#waiting.push({ command, resolve, reject });
    });
  }

  describe(): string {
    const commands = this.#waiting.map(({ command }) => command).join(' and ') || 'nothing';
    return `${this.#kind} (process ${this.#process.pid}): ${systemState(this.#process.pid)}; asked ${commands}; ${this.#errorText}`;
  }

  async end(): Promise<void> {
    this.#process.kill('SIGKILL');
    await this.#ended;
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
