/** The functions that `soak.exs` calls. */
import { elixir, signal } from 'beamish/elixir';

export const echo = (value) => value;
export const page = (bytes) => 'x'.repeat(bytes);
export const later = (value, ms) => new Promise((resolve) => setTimeout(resolve, ms, value));
export const ask = (number) => elixir('Soak', 'double', number);
export const untilAborted = () =>
  new Promise((_, reject) => {
    signal().addEventListener('abort', () => reject(signal().reason));
  });
export function* numbers() {
  for (let n = 1; ; n++) yield n;
}

export const crash = () => process.exit(1);
export const kill = () => process.kill(process.pid, 'SIGKILL');
export const failLater = () => {
  setTimeout(() => {
    throw new Error('too late');
  }, 5);
};
export const hang = () => {
  for (;;);
};

export const memory = () => {
  globalThis.gc();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
};
