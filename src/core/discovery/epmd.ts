import { checkOptions } from '../checks.ts';
import { hostOf } from '../node-name.ts';
import { checkInterval, poll } from './polling.ts';
import type { Strategy } from './strategy.ts';

/** Options of the strategy `epmd()`. */
export interface EpmdStrategyOptions {
  /** Interval between two requests to the port mapper, in ms. @default 5000 */
  readonly interval?: number;
}

/**
 * Finds the nodes of this machine. It polls the port mapper of this node for the names that it knows. These
 * names have no host, so each node is expected to have the same host in its name as this node.
 *
 * ```js
 * const node = await startNode({ name: 'shop@127.0.0.1', discovery: epmd() });
 * ```
 *
 * A request that fails is counted (`epmd.failed`) and repeated after the interval.
 *
 * It replaces libcluster's strategy `LocalEpmd`.
 *
 * @throws OptionsError if an option has a wrong value
 */
export function epmd(options: EpmdStrategyOptions = {}): Strategy {
  checkOptions('epmd', options, ['interval']);
  const intervalMs = checkInterval('epmd.interval', options.interval);
  return {
    kind: 'epmd',
    towards: () => '127.0.0.1',
    start(context) {
      const host = hostOf(context.self.name);
      return poll(context, 'epmd', intervalMs, async () => {
        for (const { name, port } of await context.names()) context.found(`${name}@${host}`, { port });
      });
    },
  };
}
