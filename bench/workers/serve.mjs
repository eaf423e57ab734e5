import { startProfile, stopProfile } from './profiler.mjs';

/**
 * Answers the requests of `worker.ts`, and ends the process when the benchmark ends. Workers are JavaScript
 * and not TypeScript, so that no loader affects the results.
 *
 * @param {Record<string, (args: any) => unknown>} operations
 * @param {() => unknown} [inspect] returns the state of the worker, for the error text if a measurement hangs
 */
export function serve(operations, inspect = () => undefined) {
  const state = () =>
    `waits for ${process.getActiveResourcesInfo().join(' ')}; ${JSON.stringify(inspect()) ?? ''}`.slice(
      0,
      2000,
    );
  const all = { ...operations, state, startProfile, stopProfile };
  process.on('message', async ({ id, operation, args }) => {
    try {
      process.send({ id, value: await all[operation](args) });
    } catch (error) {
      process.send({ id, error: error?.stack ?? String(error) });
    }
  });
  process.once('disconnect', () => process.exit(0));
  process.send({ id: 0 });
}

export async function timed(work) {
  const start = performance.now();
  await work();
  return performance.now() - start;
}

/**
 * Calls `add` with the numbers from 1 to `count`, and checks each answer.
 *
 * @param {(n: number) => Promise<number>} add
 * @param {number} count
 * @param {number} [callers] number of callers, each of which waits for an answer before its next call
 */
export async function callAll(add, count, callers = 1) {
  let last = 0;
  const caller = async () => {
    while (last < count) {
      last += 1;
      const n = last;
      const sum = await add(n);
      if (sum !== n + 1) throw new Error(`wrong answer: ${n} + 1 = ${sum}`);
    }
  };
  await Promise.all(Array.from({ length: callers }, caller));
}
