import { hasPassword, showName, showWord } from '../checks.ts';
import { LOWEST_CREATION } from '../epmd/messages.ts';
import { isLongName, isNodeName } from '../node-name.ts';
import type { Random } from '../platform/index.ts';

interface AllowedNodesOptions {
  /** The name of this node changes once if another node gives it a name. */
  readonly self: { readonly name: string };
  readonly longNames: boolean;
  /** Undefined allows all nodes. */
  readonly allow: readonly string[] | undefined;
}

export class AllowedNodes {
  readonly #options: AllowedNodesOptions;

  constructor(options: AllowedNodesOptions) {
    this.#options = options;
  }

  /** Returns why this node must not connect to another node, or undefined if it may connect. */
  refusal(nodeName: string): string | undefined {
    const { self, longNames } = this.#options;
    const { name } = self;
    if (nodeName === name) return `${nodeName} is this node itself`;
    if (!isNodeName(nodeName) || hasPassword(nodeName))
      return `expected a node name "name@host", got ${nodeName.includes('@') ? showName(nodeName) : showWord(nodeName)}`;
    const isLong = isLongName(nodeName);
    if (isLong !== longNames)
      return (
        `${nodeName} has a ${isLong ? 'long' : 'short'} name and this node (${name}) a ` +
        `${longNames ? 'long' : 'short'} one; the two kinds cannot connect`
      );
    if (!this.includes(nodeName)) return `${nodeName} is not in the list of allowed nodes (option allow)`;
    return undefined;
  }

  /**
   * Whether the option `allow` permits a peer. As in Erlang's `net_kernel:allow/1`, an entry of the option is
   * a whole node name, a host, or a name at any host (`name@`).
   * @param peer - a node name, or the host of a node that asks for a name
   */
  includes(peer: string): boolean {
    const { allow } = this.#options;
    if (allow === undefined) return true;
    const at = peer.indexOf('@');
    return allow.some(
      (entry) =>
        entry === peer || entry === peer.slice(at + 1) || (at > 0 && entry === peer.slice(0, at + 1)),
    );
  }

  /**
   * Makes a name for a node that asks for one, or returns undefined if its host is not allowed. As in OTP,
   * the name has 64 random bits, so that no two nodes get the same name.
   */
  makeName(host: string, random: Random): { readonly name: string; readonly creation: number } | undefined {
    if (!this.includes(host)) return undefined;
    const bits = Buffer.from(random.bytes(8)).readBigUInt64BE();
    const name = `${bits.toString(36).toUpperCase()}@${host}`;
    return isNodeName(name) ? { name, creation: Math.max(random.u32(), LOWEST_CREATION) } : undefined;
  }
}
