/**
 * Keeps the end of what the running test writes past `console`. Vitest cannot tell which test has written that, and mixes it with the
 * output of other workers.
 */
import type { ChildProcess } from 'node:child_process';

const MAX_CHARACTERS = 20_000;

let kept = '';
let isWatching = false;

/** Keeps a text that is shown only if the test fails. */
export function keepOutput(text: string): void {
  kept += text;
  if (kept.length > 2 * MAX_CHARACTERS) kept = kept.slice(-MAX_CHARACTERS);
}

export function takeOutput(): string {
  const taken = kept.slice(-MAX_CHARACTERS);
  kept = '';
  return taken;
}

export function watchOutput(): void {
  if (isWatching) return;
  isWatching = true;
  for (const stream of [process.stdout, process.stderr])
    stream.write = new Proxy(stream.write, {
      apply(write, self, args) {
        keepOutput(typeof args[0] === 'string' ? args[0] : Buffer.from(args[0]).toString());
        return Reflect.apply(write, self, args);
      },
    });
}

/** Keeps the stderr of a child process, which must be a pipe. */
export function keepErrorsOf(child: ChildProcess): void {
  child.stderr!.setEncoding('utf8').on('data', keepOutput);
}

/** Returns a value for the option `log` that passes warnings and errors to `write`, and drops the rest. */
export const warningsTo = (write: (line: string) => unknown) => ({
  debug() {},
  info() {},
  warn: write,
  error: write,
});
