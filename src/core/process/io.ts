import { inspectTerm } from '../term/print.ts';
import { deadError } from './exits.ts';
import { DEAD, type Process } from './process.ts';

/** The output of one process. Its group leader writes it: see `Self.io`. */
export class Io {
  readonly #process: Process;

  /** @internal */
  constructor(process: Process) {
    this.#process = process;
  }

  /**
   * Writes text without changes; end a line with `\n`. The texts of one process keep their order. If the text
   * must be written before this process ends, wait for the promise.
   * @throws ExitError if the group leader refuses, has ended (`noproc`) or cannot be reached
   * (`noconnection`), or if this process has ended; EncodeError if the text is too long for one message
   */
  write(text: string): Promise<void> {
    const { system, state } = this.#process;
    if (state === DEAD) return Promise.reject(deadError(this.#process));
    if (system.output === undefined) return Promise.resolve();
    return system.output.write(system.groupLeaderOf(this.#process), String(text));
  }

  /** Writes a value as a term in Erlang syntax, and a line break, as `io:format("~p~n", [Value])` does. */
  print(value: unknown): Promise<void> {
    return this.write(`${inspectTerm(value)}\n`);
  }
}
