import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { expect, onTestFinished } from 'vitest';
import type { NodeOptions } from '../../../src/index.ts';
import { compiled } from '../compiled.ts';
import { keepErrorsOf } from '../output.ts';

interface Options extends Pick<NodeOptions, 'cookie' | 'epmd' | 'netTickTime'> {
  readonly name: string;
  /** The nodes that its discovery looks for. */
  readonly peers?: readonly string[];
}

interface Message {
  readonly id?: number;
  readonly value?: unknown;
  readonly error?: string;
  readonly event?: string;
}

/** A node in another operating system process, which runs `program.mjs` until the test ends. */
export class Contender {
  readonly name: string;
  /** Everything that has happened to it: `leads`, `holds` and `has lost the lock`. */
  readonly events: string[] = [];
  readonly #port: number;
  readonly #child: ChildProcess;
  readonly #waiting = new Map<number, (answer: Message) => void>();

  private constructor(name: string, port: number, child: ChildProcess) {
    this.name = name;
    this.#port = port;
    this.#child = child;
    child.on('message', (message: Message) => {
      if (message.event === undefined) this.#waiting.get(message.id!)!(message);
      else this.events.push(message.event);
    });
  }

  /** @param release - the file of the package */
  static async start(options: Options, release = compiled('src/index')): Promise<Contender> {
    const child = fork(new URL('program.mjs', import.meta.url), [release, JSON.stringify(options)], {
      execArgv: [],
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    keepErrorsOf(child);
    onTestFinished(() => void child.kill('SIGKILL'));
    const port = await new Promise<number>((resolve, reject) => {
      child.once('message', (message: { port: number }) => resolve(message.port));
      child.once('exit', () => reject(new Error(`${options.name} has ended`)));
    });
    return new Contender(options.name, port, child);
  }

  ask(operation: string, argument?: unknown): Promise<unknown> {
    const id = this.#waiting.size;
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, ({ value, error }) => (error ? reject(new Error(error)) : resolve(value)));
      this.#child.send({ id, operation, argument });
    });
  }

  /** Resets the connection to the other node, whichever of the two has opened it. */
  async reset(other: Contender): Promise<void> {
    const resetEither = async () => (await this.ask('reset', other.#port)) || other.ask('reset', this.#port);
    await expect.poll(resetEither).toBeGreaterThan(0);
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#child.kill(signal);
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await once(this.#child, 'exit');
  }
}

/** Returns the names of the nodes that answer a question with true. */
export async function whoOf(nodes: readonly Contender[], question: string, argument?: unknown) {
  const answers = await Promise.all(nodes.map((node) => node.ask(question, argument)));
  return nodes.filter((_, at) => answers[at]).map(({ name }) => name);
}

/** Waits until each node shares its names with the other nodes, and with `others`. */
export async function joined(nodes: readonly Contender[], ...others: string[]): Promise<void> {
  const all = [...nodes.map(({ name }) => name), ...others].sort();
  await expect
    .poll(() => Promise.all(nodes.map((node) => node.ask('members'))))
    .toEqual(nodes.map(({ name }) => all.filter((other) => other !== name)));
}
