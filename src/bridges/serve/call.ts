import type { Pid } from '../../core/term/identifiers.ts';

/** A call from Elixir that outlasts the called function: it waits for a promise, or sends a stream. */
export class Call {
  readonly ref: Uint8Array;
  /** The file and the function, in the form that `Modules` uses. */
  readonly name: string;
  /** The Elixir process that has made this call. */
  readonly caller: Pid;
  readonly sinceMs = performance.now();
  isReported = false;
  #controller: AbortController | undefined;
  #isAborted = false;
  /** How many chunks of a stream the reader still accepts. */
  #credit = 0;
  #resume: (() => void) | undefined;

  constructor(ref: Uint8Array, name: string, caller: Pid) {
    this.ref = ref;
    this.name = name;
    this.caller = caller;
  }

  /**
   * Aborted when the caller does not wait any more. Created on first use, because creating it takes longer
   * than a small call.
   */
  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.#isAborted) this.#controller.abort();
    }
    return this.#controller.signal;
  }

  get isAborted(): boolean {
    return this.#isAborted;
  }

  abort(): void {
    this.#isAborted = true;
    this.#controller?.abort();
    this.#resume?.();
  }

  more(chunks: number): void {
    this.#credit += chunks;
    this.#resume?.();
  }

  async accepted(): Promise<void> {
    while (this.#credit === 0 && !this.#isAborted)
      await new Promise<void>((resolve) => {
        this.#resume = resolve;
      });
    this.#credit--;
  }
}
