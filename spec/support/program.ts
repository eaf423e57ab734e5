import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { onTestFinished } from 'vitest';
import { keepErrorsOf } from './output.ts';

export class Program {
  readonly lines: string[] = [];
  readonly #child: ChildProcess;
  readonly #ended: Promise<unknown[]>;
  readonly #waiting = new Set<() => void>();

  constructor(command: readonly string[], options: { readonly cwd?: string; readonly env?: object } = {}) {
    const [file = '', ...args] = command;
    const env = { ...process.env, ...options.env };
    this.#child = spawn(file, args, { ...options, env });
    keepErrorsOf(this.#child);
    this.#ended = once(this.#child, 'exit');
    createInterface({ input: this.#child.stdout! }).on('line', (line) => {
      this.lines.push(line);
      for (const check of this.#waiting) check();
    });
    onTestFinished(() => this.end('SIGKILL').then(() => {}));
  }

  until<T>(find: (lines: readonly string[]) => T | undefined | false): Promise<T> {
    return new Promise((resolve, reject) => {
      const check = (): void => {
        const found = find(this.lines);
        if (found === undefined || found === false) return;
        this.#waiting.delete(check);
        resolve(found);
      };
      this.#waiting.add(check);
      void this.#ended.then((end) => reject(new Error(`ended with ${end}: ${this.lines.join('\n')}`)));
      check();
    });
  }

  write(line: string): void {
    this.#child.stdin!.write(`${line}\n`);
  }

  /** Resolves with the exit code and the signal that has ended the program. */
  async end(signal: NodeJS.Signals): Promise<unknown[]> {
    this.#child.kill(signal);
    return await this.#ended;
  }
}
