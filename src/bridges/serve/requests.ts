import type { Pid } from '../../core/term/identifiers.ts';
import { fromTerm, toTerm } from '../../core/term/json.ts';
import { type Tuple, tuple } from '../../core/term/tuple.ts';
import type { Pipe } from './pipe.ts';
import { To } from './protocol.ts';

/** If `Ok` is false, the value of the answer is `{Name, Message, Stack}` of the exception. */
export type AnswerTerm = Tuple<readonly [id: number, ok: boolean]>;

interface Waiting {
  resolve(answer: { readonly ok: boolean; readonly value: unknown }): void;
  reject(error: unknown): void;
}

export class Requests {
  readonly #pipe: Pipe;
  readonly #waiting = new Map<number, Waiting>();
  #lastId = 0;

  constructor(pipe: Pipe) {
    this.#pipe = pipe;
  }

  async request(
    module: string,
    fn: string,
    args: readonly unknown[],
    caller: Pid | undefined,
  ): Promise<unknown> {
    const id = ++this.#lastId;
    const { ok, value } = await new Promise<Parameters<Waiting['resolve']>[0]>((resolve, reject) => {
      this.#pipe.send(To.REQUEST, undefined, tuple(id, module, fn, toTerm(args), caller ?? null));
      this.#waiting.set(id, { resolve, reject });
    });
    if (ok) return fromTerm(value);
    const [name, message, stack] = (value as Tuple<readonly [string, string, string[]]>).elements;
    // The error is made here, so that its stack names the waiting function. Elixir's lines come first.
    const error = Object.assign(new Error(message), { name });
    const own = error.stack?.slice(error.stack.indexOf('\n    at ')) ?? '';
    error.stack = `${name}: ${message}${stack.map((line) => `\n    at ${line}`).join('')}${own}`;
    throw error;
  }

  answer({ elements: [id, ok] }: AnswerTerm, readValue: () => unknown): void {
    const waiting = this.#waiting.get(id);
    this.#waiting.delete(id);
    try {
      waiting?.resolve({ ok, value: readValue() });
    } catch (error) {
      waiting?.reject(error);
    }
  }
}
