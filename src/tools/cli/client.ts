import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { mayBeSecret, showWord } from '../../core/checks.ts';
import { type Node, type NodeOptions, startNode } from '../../index.ts';
import type { Flag, Input } from './command.ts';
import { CannotConnectError, UsageError } from './errors.ts';

export const NODE_FLAGS = {
  cookie: {
    type: 'string',
    value: 'C',
    help: 'cookie that all nodes of the cluster share (default: the cookie of nodes that start in this folder)',
  },
  'epmd-port': {
    type: 'string',
    value: 'P',
    help: 'port of the port mapper (EPMD) (default: ERL_EPMD_PORT, then 4369)',
  },
  tls: {
    type: 'string',
    value: 'cookie',
    help: "use TLS with a key from the cookie, for nodes with the option tls: 'cookie' (default: none)",
  },
} as const satisfies Record<string, Flag>;

/** `startNode` refuses all values except `cookie`. */
export function tlsOf(input: Input): Pick<NodeOptions, 'tls'> {
  const tls = input.text('tls');
  return tls === undefined ? {} : { tls: tls as 'cookie' };
}

export const CLIENT_FLAGS = {
  ...NODE_FLAGS,
  timeout: { type: 'string', value: 'MS', help: 'longest time to wait, in milliseconds (default: 5000)' },
  json: { type: 'boolean', help: 'print the result as one JSON value' },
} as const satisfies Record<string, Flag>;

/** Tells a node from a key among the arguments. A key may contain an @ too, but it has a / before it. */
export const NODE_NAME = /^[^@/]+@/;

export const PORT_RANGE = { min: 1, max: 65_535 } as const;
const TIMEOUT_RANGE = { min: 1, max: 2 ** 31 - 1 } as const;
const DEFAULT_TIMEOUT_MS = 5_000;

export interface Client {
  readonly node: Node;
  readonly peer: string;
  readonly timeoutMs: number;
}

/**
 * Connects a temporary node to `peer`, and stops it after `work`. Other nodes do not connect to the temporary
 * node, and do not list it in `nodes()`.
 *
 * @throws CannotConnectError
 */
export async function withClient<T>(
  input: Input,
  peer: string,
  work: (client: Client) => Promise<T>,
  /** `port`: TCP port of the peer. Without it, the node asks the port mapper for the port. */
  { port, ...more }: { readonly port?: number | undefined } & Pick<NodeOptions, 'authentication'> = {},
): Promise<T> {
  checkNodeName(peer);
  return await withNode(
    input,
    peer,
    async (node) => {
      const timeoutMs = timeoutOf(input);
      await within(timeoutMs, node.connect(peer, port === undefined ? {} : { port })).catch(
        (error: unknown) => {
          throw new CannotConnectError(peer, error);
        },
      );
      return await work({ node, peer, timeoutMs });
    },
    more,
  );
}

/**
 * Starts a temporary node for `work`. It gets a long name if `peer` has one, otherwise a short name, because
 * two nodes can connect only if their names are of the same kind.
 */
export async function withNode<T>(
  input: Input,
  peer: string,
  work: (node: Node) => Promise<T>,
  more: Pick<NodeOptions, 'authentication'> = {},
): Promise<T> {
  timeoutOf(input);
  const node = await startNode({ ...clientOptions(input, peer), ...more });
  try {
    return await work(node);
  } finally {
    await node.stop();
  }
}

export function timeoutOf(input: Input): number {
  return input.integer('timeout', TIMEOUT_RANGE) ?? DEFAULT_TIMEOUT_MS;
}

/** A long name has a dot or an IP address after the @. */
export const isLongName = (name: string): boolean => /[.:]/.test(name.slice(name.indexOf('@')));

function clientOptions(input: Input, peer: string): NodeOptions {
  const cookie = input.text('cookie');
  const port = input.integer('epmd-port', PORT_RANGE);
  const host = isLongName(peer) ? '127.0.0.1' : (hostname().split('.')[0] ?? 'localhost');
  return {
    // By this form of the name, nodes know that they need not ask this node for its entities.
    name: `beamish-cli-${randomBytes(4).toString('hex')}@${host}`,
    hidden: true,
    listen: false,
    // This node ends soon, so it must not become the port mapper of the machine.
    epmd: { mode: 'external', ...(port === undefined ? {} : { port }) },
    ...(cookie === undefined ? {} : { cookie }),
    ...tlsOf(input),
  };
}

export function checkNodeName(name: string): void {
  // The error does not show it, because it may have a password.
  if (name.includes('://'))
    throw new UsageError('expected the name of a node, such as shop@127.0.0.1, got a URL');
  if (!/^[^@\s]+@[^@\s]+$/.test(name)) {
    const got = mayBeSecret(name) && !name.includes('@') ? 'a name without "@" and a host' : showWord(name);
    throw new UsageError(`expected the name of a node, such as shop@127.0.0.1, got ${got}`);
  }
}

async function within<T>(timeoutMs: number, work: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no answer within ${timeoutMs} ms`)), timeoutMs);
  });
  try {
    return await Promise.race([work, late]);
  } finally {
    clearTimeout(timer);
  }
}
