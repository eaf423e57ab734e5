import { causeCode } from '../epmd/client.ts';
import { ConnectionError } from '../errors.ts';
import { aliveOf, hostOf } from '../node-name.ts';
import type { HandshakeVersion } from '../wire/handshake/messages.ts';

export interface PeerAddress {
  readonly host: string;
  readonly port: number;
  /** @default 6 */
  readonly version?: HandshakeVersion;
  /** Whether discovery is sure of it. */
  readonly certain?: boolean;
  /** Whether the user has given it to a strategy. */
  readonly isConfigured?: boolean;
}

export interface PeerAddressesOptions {
  /** If this port is set, no port mapper is asked. */
  readonly nodePort: number | undefined;
  /** Whether this node uses a port mapper. If so, it expects that its peers use a port mapper too. */
  readonly usesMapper: boolean;
  readonly maxDiscovered: number;
  /** Where a node has listened whose broken connection is being opened again. */
  readonly lastAddress: (nodeName: string) => PeerAddress | undefined;
  readonly lookup: (
    alive: string,
    host: string,
    wait: MapperWait,
  ) => Promise<{ readonly port: number; readonly highestVersion: number } | undefined>;
}

/** How long to wait for a port mapper. */
interface MapperWait {
  readonly signal: AbortSignal;
  readonly timeoutMs: number;
  /** Called when a port mapper has accepted a connection. */
  readonly accepted?: () => void;
}

/**
 * Finds where a node accepts connections. It tries in this order: the address that the user has set, the port
 * that all nodes use, the port mapper of the node's host, the last address from discovery. If this node
 * itself uses no port mapper, or discovery is sure, it tries the address from discovery before the port
 * mapper. After a connection has broken, the node's last address stands in for a missing port mapper.
 *
 * When discovery connects, it sets an address for this connection only (`during`). It also passes each
 * address that it finds (`discovered`), because other code connects too, for example to send a message.
 */
export class PeerAddresses {
  readonly #options: PeerAddressesOptions;
  readonly #set = new Map<string, PeerAddress>();
  readonly #setOnce = new Map<string, PeerAddress>();
  /** The latest address is last. */
  readonly #discovered = new Map<string, PeerAddress>();

  constructor(options: PeerAddressesOptions) {
    this.#options = options;
  }

  /** All later connections to the node use this address. */
  set(
    nodeName: string,
    { host = hostOf(nodeName), port }: { host?: string | undefined; port: number },
  ): void {
    this.#set.set(nodeName, { host, port });
  }

  /** Whether the address of the node comes from the user, through `set` or through a strategy. */
  isSet(nodeName: string): boolean {
    return this.#set.has(nodeName) || this.#discovered.get(nodeName)?.isConfigured === true;
  }

  discovered(nodeName: string, address: PeerAddress): void {
    this.#discovered.delete(nodeName);
    this.#discovered.set(nodeName, address);
    if (this.#discovered.size > this.#options.maxDiscovered)
      this.#discovered.delete(this.#discovered.keys().next().value!);
  }

  hostOf(nodeName: string): string {
    return (this.#set.get(nodeName) ?? this.#discovered.get(nodeName))?.host ?? hostOf(nodeName);
  }

  /** Returns the address of a node if it is known without a port mapper. */
  known(nodeName: string): PeerAddress | undefined {
    return this.#given(nodeName) ?? this.#discovered.get(nodeName);
  }

  #given(nodeName: string): PeerAddress | undefined {
    const set = this.#set.get(nodeName) ?? this.#setOnce.get(nodeName);
    const { nodePort } = this.#options;
    if (set !== undefined || nodePort === undefined) return set;
    return { host: hostOf(nodeName), port: nodePort };
  }

  /** Uses an address only until `work` has ended, because it may be out of date later. */
  async during<T>(nodeName: string, address: PeerAddress, work: () => Promise<T>): Promise<T> {
    this.#setOnce.set(nodeName, address);
    try {
      return await work();
    } finally {
      this.#setOnce.delete(nodeName);
    }
  }

  async find(nodeName: string, wait: MapperWait): Promise<PeerAddress> {
    const given = this.#given(nodeName);
    if (given !== undefined) return given;
    const discovered = this.#discovered.get(nodeName);
    if (discovered !== undefined && (discovered.certain || !this.#options.usesMapper)) return discovered;
    const last = discovered === undefined ? this.#options.lastAddress(nodeName) : undefined;
    if (last !== undefined && !this.#options.usesMapper) return last;
    try {
      return await this.#askPortMapper(nodeName, hostOf(nodeName), wait, last);
    } catch (error) {
      if (discovered === undefined || wait.signal.aborted) throw error;
      return discovered;
    }
  }

  async #askPortMapper(
    nodeName: string,
    host: string,
    wait: MapperWait,
    last: PeerAddress | undefined,
  ): Promise<PeerAddress> {
    const alive = aliveOf(nodeName);
    const found = await this.#options.lookup(alive, host, wait).catch((error: unknown) => {
      if (!(error instanceof ConnectionError)) throw error;
      // After a timeout, a second attempt would only double the wait.
      if (last !== undefined && ['ECONNREFUSED', 'ECONNRESET'].includes(causeCode(error) as string))
        return undefined;
      throw new ConnectionError(
        `cannot ask the port mapper of ${host} for the port of ${nodeName}: ${error.message}`,
        { cause: error },
      );
    });
    if (found === undefined && last !== undefined) return last;
    if (found === undefined)
      throw new ConnectionError(`no node named ${alive} is known to the port mapper of ${host}`);
    // Nodes of OTP 22 and earlier register version 5, and do not understand a name in version 6.
    return { host, port: found.port, version: found.highestVersion < 6 ? 5 : 6 };
  }
}
