/** The options of `node.stop()` and of `stopOnSignals`, with their check. `shutdown.ts` follows them. */

import { checkNumber, checkOptions } from '../checks.ts';

/** The longest time of `setTimeout()`. */
export const MAX_TIMEOUT_MS = 2 ** 31 - 1;

/** Options of `node.stop()`. */
export interface StopOptions {
  /**
   * Graceful shutdown: milliseconds for the node to finish its work before it stops. During this time:
   *
   * - `/ready` of the option `admin` answers 503. The node's processes leave their groups. Subscriptions to
   *   topics and discovery go on.
   * - A supervised child passes its global name to a standby on another node. Any other process with a global
   *   name takes new calls until the node's other work has ended, or until the last second of this time.
   * - Other new calls, remote spawns and `rpc` to this node fail with an `ExitError` whose `reason` is the
   *   atom `draining`. They have not begun, so the caller can retry them on another node. This includes local
   *   calls from outside a process. Calls between processes of this node still work, and running handlers and
   *   steps can still call other nodes.
   * - Handlers that run, and calls and messages that have arrived, are finished. A function that runs as a
   *   process counts as finished while it waits in `receive()`.
   * - Open streams of generators, and running functions of `global.trans()`, are finished. An endless one
   *   takes the whole time.
   * - Running steps of tasks are finished, and new ones wait for the key's next node. A key moves when the
   *   running steps of its shard have ended, and keeps answering calls meanwhile. For steps of up to 20
   *   seconds, use `drain: 30_000`.
   *
   * The node stops as soon as all work is done. With `drain: 0`, it does not even wait for handlers. While
   * another node is frozen, the stop takes the whole time, and up to 10 seconds more.
   *
   * An actor or stream that does not catch a `draining` error from its own call fails with the reason
   * `js_error`. Its work has begun, so its caller must not retry.
   *
   * This caller retries on another node:
   *
   * ```ts
   * import { setTimeout } from 'node:timers/promises';
   * import { actor, atom, ExitError, startNode } from 'beamish';
   *
   * const Resizer = actor('resizer', () => ({
   *   resize: (file: string) => setTimeout(500, `${file} resized`),
   * }));
   * const [shop, first, second] = [await startNode(), await startNode(), await startNode()];
   * const primary = shop.client(first.spawn(Resizer));
   * const fallback = shop.client(second.spawn(Resizer));
   *
   * const resize = (file: string) =>
   *   primary.resize(file).catch((error) => {
   *     if (error instanceof ExitError && error.reason === atom('draining')) return fallback.resize(file);
   *     throw error;
   *   });
   *
   * await shop.connect(first.name);
   * const running = resize('a.png');
   * await setTimeout(100);
   * const stopped = first.stop({ drain: 10_000 });
   * console.log(await resize('b.png')); // on the second node
   * console.log(await running); // on the first
   * await Promise.all([stopped, second.stop(), shop.stop()]);
   * ```
   *
   * ```text
   * b.png resized
   * a.png resized
   * ```
   *
   * @default none: only handlers finish, for up to 3 seconds
   */
  readonly drain?: number;
}

export function resolveDrain(path: string, options: StopOptions): number | undefined {
  const { drain } = checkOptions(path, options, ['drain']);
  return drain === undefined ? undefined : checkNumber(`${path}.drain`, drain, 0, MAX_TIMEOUT_MS);
}
