import { Worker } from 'node:worker_threads';

const INTERVAL_MS = 1_000;

/**
 * The code of a second thread. It writes an empty frame every second. Elixir then checks whether the main
 * thread still answers.
 *
 * If the write fails, Elixir does not read any more: the Elixir program has ended or was killed, or it has
 * closed the pipe. A signal then ends this program, even if its main thread is in an endless loop.
 *
 * While the main thread writes a long frame, this thread does not write, because its bytes would land in the
 * middle of that frame. If Elixir does not read any more, the write of the main thread fails.
 */
const CODE = `
const { writeSync } = require('node:fs');
const { workerData: { output, lock } } = require('node:worker_threads');
const pause = new Int32Array(new SharedArrayBuffer(4));
for (;;) {
  Atomics.wait(pause, 0, 0, ${INTERVAL_MS});
  if (Atomics.compareExchange(lock, 0, 0, 2) !== 0) continue;
  try {
    writeSync(output, Buffer.alloc(4));
  } catch (error) {
    if (error.code !== 'EAGAIN') process.kill(process.pid, 'SIGKILL');
  }
  Atomics.store(lock, 0, 0);
  Atomics.notify(lock, 0);
}
`;

export function watchOutput(output: number, lock: Int32Array): void {
  new Worker(CODE, { eval: true, workerData: { output, lock }, execArgv: [], env: {} }).unref();
}
