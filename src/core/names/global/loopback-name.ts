/**
 * A node with a loopback address in its name, such as a script, in a cluster on other machines. After a join,
 * each member connects to the new node. That fails for such a name, and the members expel the node
 * (`partitions.ts`). So this node connects to all members before it answers the join.
 */
import { hostOf } from '../../node-name.ts';
import { isLoopback } from '../../platform/address.ts';
import { readMessage } from './messages.ts';

const hasLoopbackName = (node: string): boolean => isLoopback(hostOf(node));

export const cannotReach = (from: string, to: string): boolean =>
  hasLoopbackName(to) && !hasLoopbackName(from);

/** Says why `peer` has asked this node to disconnect, and what to do. */
export function expulsionCause(self: string, peer: string): string {
  const cure = cannotReach(peer, self)
    ? `Other machines cannot connect to ${self}, because that name has a loopback address. Put the address of this machine in the name`
    : 'Check that all nodes can connect to each other';
  return `global on that node has asked for this, because a connection in the cluster was lost or could not be opened. ${cure}, or start this node with hidden: true if it only makes calls`;
}

interface Connector {
  connect(node: string): Promise<void>;
  isConnected(node: string): boolean;
}

export class ConnectFirst {
  readonly #self: string;
  readonly #net: Connector;
  readonly #release: (message: unknown) => void;
  /** The messages of each peer whose join waits, in order. */
  readonly #held = new Map<string, unknown[]>();

  constructor(self: string, net: Connector, release: (message: unknown) => void) {
    this.#self = self;
    this.#net = net;
    this.#release = release;
  }

  /** Returns true if the message waits until the attempts to connect have ended. */
  holds(term: unknown): boolean {
    if (!hasLoopbackName(this.#self)) return false;
    const message = readMessage(term, () => {});
    if (message === undefined || message.type === 'lost_connection') return false;
    const { node } = message;
    if (this.#held.get(node)?.push(term)) return true;
    if (message.type !== 'init_connect') return false;
    const missing = message.members.filter(
      (one) => cannotReach(one, this.#self) && !this.#net.isConnected(one),
    );
    if (missing.length === 0) return false;
    const held = [term];
    this.#held.set(node, held);
    void Promise.allSettled(missing.map((one) => this.#net.connect(one))).then(() => {
      if (this.#held.get(node) !== held) return;
      this.#held.delete(node);
      for (const one of held) this.#release(one);
    });
    return true;
  }

  nodeDown(node: string): void {
    this.#held.delete(node);
  }
}
