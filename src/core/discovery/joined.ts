import { checkInteger, checkMs, checkOptions, checkSignal } from '../checks.ts';
import { CallTimeoutError, messageOf } from '../errors.ts';
import type { Clock } from '../platform/index.ts';
import { waitFor, within } from '../platform/wait.ts';
import type { MissingNode } from './connect-queue.ts';

const DEFAULT_TIMEOUT_MS = 30_000;
/** At most this many missing nodes are listed, since anybody on the network can send forged names. */
const MAX_LISTED = 10;

/** Options of `node.joined()`. */
export interface JoinedOptions {
  /** How many other nodes must be connected, counted as `nodes()` does. @default 1 */
  readonly nodes?: number;
  /** Milliseconds to wait, then `CallTimeoutError`; `Infinity` sets no limit. @default 30_000 */
  readonly timeout?: number;
  /** Ends the wait when it is aborted: the promise rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

export interface JoiningNode {
  readonly clock: Clock;
  readonly stopSignal: AbortSignal;
  nodes(): readonly string[];
  onNodeUp(listener: () => void): () => void;
  /** Waits until all connected nodes have the same global names. */
  sync(signal: AbortSignal): Promise<void>;
  unsynced(): readonly string[];
  /** Undefined without discovery. */
  missing(): readonly MissingNode[] | undefined;
}

export async function joined(node: JoiningNode, options: JoinedOptions = {}): Promise<void> {
  const known = ['nodes', 'timeout', 'signal'];
  const { nodes = 1, timeout: timeoutMs = DEFAULT_TIMEOUT_MS, signal } = checkOptions('', options, known);
  checkInteger('nodes', nodes, 0, Number.MAX_SAFE_INTEGER);
  checkMs('timeout', timeoutMs, Number.POSITIVE_INFINITY);
  checkSignal('signal', signal);
  const work = async (given: AbortSignal): Promise<void> => {
    do {
      await connected(node, nodes, given);
      await node.sync(given);
      // The connection to a node may have been lost meanwhile.
    } while (node.nodes().length < nodes);
  };
  const late = () => lateError(node, nodes, timeoutMs);
  await within([signal, node.stopSignal], work, { clock: node.clock, timeoutMs, late });
}

function connected(node: JoiningNode, count: number, signal: AbortSignal): Promise<void> {
  return waitFor<void>([signal], (resolve) => {
    const check = (): void => {
      if (node.nodes().length >= count) resolve();
    };
    const unlisten = node.onNodeUp(check);
    check();
    return unlisten;
  });
}

function lateError(node: JoiningNode, wanted: number, timeoutMs: number): CallTimeoutError {
  const count = node.nodes().length;
  const missing = node.missing();
  const after = `after ${timeoutMs} ms`;
  if (count >= wanted) {
    const others = node.unsynced().join(', ');
    return new CallTimeoutError(`global names do not agree with those of ${others} ${after}`, timeoutMs);
  }
  const why =
    missing === undefined
      ? 'This node has no discovery: set the option discovery, or call connect()'
      : missing.length === 0
        ? 'Discovery has found no further nodes. To find the reason, run: npx beamish doctor'
        : `Not connected: ${list(missing)}`;
  const cause = missing?.findLast(({ error }) => error !== undefined)?.error;
  return new CallTimeoutError(
    `${count} of ${wanted} other nodes ${count === 1 ? 'is' : 'are'} connected ${after}. ${why}`,
    timeoutMs,
    cause === undefined ? {} : { cause },
  );
}

function list(missing: readonly MissingNode[]): string {
  const listed = missing
    .slice(0, MAX_LISTED)
    .map(({ name, error }) => (error === undefined ? name : `${name} (${messageOf(error)})`));
  const more = missing.length - listed.length;
  return listed.join(', ') + (more > 0 ? ` and ${more} more` : '');
}
