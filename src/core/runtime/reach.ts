/** What `connect()`, `nodes()` and `ping()` of a `Node` need in order to reach other nodes. */

import { checkInteger, checkOptions, checkText } from '../checks.ts';
import { BeamishError, ConnectionError, OptionsError } from '../errors.ts';
import { within } from '../platform/wait.ts';
import { at, type CallOptions, checkWaiting } from '../process/index.ts';
import { tidyOptions } from '../settings.ts';
import { atom } from '../term/atom.ts';
import { tuple } from '../term/tuple.ts';
import type { CoreRuntime } from './index.ts';

/** Options of `node.connect()`. */
export interface ConnectOptions {
  /**
   * The port where the other node listens. It is also used when this node reconnects. @default the port
   * mapper (EPMD) is asked each time
   */
  readonly port?: number;
  /** The address for that port. @default the part of the node's name after the `@` */
  readonly host?: string;
  /**
   * Ends the wait when it is aborted. The attempt to connect goes on if something else waits for the same
   * node.
   */
  readonly signal?: AbortSignal;
}

/** Which connected nodes `node.nodes()` lists. */
export type NodesKind = 'visible' | 'hidden' | 'connected';

export function resolveAddress(
  given: ConnectOptions,
): { readonly host?: string; readonly port: number } | undefined {
  const { host, port } = checkOptions('connect', tidyOptions(given), ['host', 'port', 'signal']);
  if (port === undefined) {
    if (host === undefined) return undefined;
    throw new OptionsError(
      'connect.port',
      'connect.port: expected a port, because there is a host. Without both, the port mapper is asked',
    );
  }
  checkInteger('connect.port', port, 1, 65_535);
  return host === undefined ? { port } : { host: checkText('connect.host', host, 'an address'), port };
}

/** @internal */
export async function ping(
  runtime: CoreRuntime,
  node: string,
  options: CallOptions,
): Promise<'pong' | 'pang'> {
  const { name, env, connections, processes } = runtime;
  checkWaiting(options);
  if (node === name) return 'pong';
  const { timeout: timeoutMs = Number.POSITIVE_INFINITY } = options;
  const late = () => new ConnectionError(`no connection to ${node} within ${timeoutMs} ms`);
  const limit = { clock: env.clock, timeoutMs, late };
  try {
    await within([options.signal], (signal) => connections.connect(node, signal), limit);
    const answer = await processes.askTerm(
      at(node, 'net_kernel'),
      tuple(atom('is_auth'), atom(name)),
      options,
    );
    return answer === atom('yes') ? 'pong' : 'pang';
  } catch (error) {
    if (error instanceof BeamishError) return 'pang';
    throw error;
  }
}
