import { networkInterfaces } from 'node:os';
import type { PeerAddress } from '../../core/cluster/peer-addresses.ts';
import type { NameAndPort } from '../../core/epmd/messages.ts';
import { messageOf } from '../../core/errors.ts';
import { isLoopback } from './machine.ts';
import { actualName, explainHandshake, isRefused, isTimeout } from './peer.ts';

/** The part of a `Node` that connects it to another one. */
export interface Connector {
  connect(name: string, at: PeerAddress): Promise<void>;
}

export interface Identity {
  readonly name: string;
  /** Why we cannot connect to the node. Undefined if we can. */
  readonly problem: string | undefined;
  /** Whether no program listens on the port of the node. */
  readonly isRefused?: boolean;
  /** Whether the handshake has timed out, so the node is busy or frozen, and its cookie is unknown. */
  readonly isSilent?: boolean;
}

/**
 * Finds out the full name of a registered node. The port mapper knows only the part before the `@`, so we
 * connect to the node, which says its name in the handshake.
 * @param host - the machine of the port mapper
 */
export async function identify(
  node: Connector,
  host: string,
  { name, port }: NameAndPort,
): Promise<Identity> {
  const connect = async (fullName: string, at: string): Promise<Identity | undefined> => {
    try {
      await node.connect(fullName, { host: at, port });
      return { name: fullName, problem: undefined };
    } catch (error) {
      if (isRefused(error)) return undefined;
      const actual = actualName(error);
      if (actual !== undefined && actual !== fullName) return await connect(actual, at);
      const problem = explainHandshake(fullName, error) ?? messageOf(error);
      return { name: fullName, problem, ...(isTimeout(error) && { isSilent: true }) };
    }
  };
  for (const at of addressesOf(host)) {
    const found = await connect(`${name}@${at}`, at);
    if (found !== undefined) return found;
  }
  return { name: `${name}@${host}`, problem: `${host}, port ${port}, refuses connections`, isRefused: true };
}

/** A node listens at the address in its name. On this machine, that may be any of its addresses. */
function addressesOf(host: string): readonly string[] {
  return machineOf(host) === HERE ? [...new Set([host, HERE, ...addressesHere()])] : [host];
}

const HERE = '127.0.0.1';

const addressesHere = (): readonly string[] =>
  Object.values(networkInterfaces())
    .flatMap((addresses) => addresses ?? [])
    .filter(({ family }) => family === 'IPv4')
    .map(({ address }) => address);

/** Returns the same text for all addresses of this machine, and other hosts unchanged. */
export const machineOf = (host: string): string =>
  isLoopback(host) || addressesHere().includes(host) ? HERE : host;
