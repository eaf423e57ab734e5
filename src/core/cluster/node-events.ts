import { checkOneOf } from '../checks.ts';
import { tellEach } from '../platform/listeners.ts';
import type { Logger } from '../platform/logger.ts';
import type { Connection } from './connection.ts';

/** A connected node, as `nodeup` reports it. */
export interface PeerInfo {
  /** The name of the node, `name@host`. */
  readonly name: string;
  /** Number that differs after each start of the node. */
  readonly creation: number;
  /**
   * True if the node is hidden, or if the reporting node is. `nodes()` of a visible node leaves out hidden
   * nodes by default.
   */
  readonly hidden: boolean;
}

export function peerInfo(connection: Connection): PeerInfo {
  const { name, creation, hidden } = connection.peer;
  return { name, creation, hidden };
}

type Listener = (node: string, detail: never) => unknown;

/** If a listener throws or rejects, the other listeners are called anyway. */
export class NodeEvents {
  readonly #logger: Logger;
  readonly #listeners = { nodeup: new Set<Listener>(), nodedown: new Set<Listener>() };

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /**
   * @returns a function that removes the listener
   * @throws OptionsError for an unknown event
   */
  on(event: 'nodeup' | 'nodedown', listener: Listener): () => void {
    const listeners = this.#listeners[checkOneOf('event', event, ['nodeup', 'nodedown'])];
    listeners.add(listener);
    return () => listeners.delete(listener);
  }

  nodeUp(info: PeerInfo): void {
    this.#emit('nodeup', info.name, info);
  }

  nodeDown(name: string, reason: string): void {
    this.#emit('nodedown', name, reason);
  }

  clear(): void {
    this.#listeners.nodeup.clear();
    this.#listeners.nodedown.clear();
  }

  #emit(event: 'nodeup' | 'nodedown', name: string, detail: unknown): void {
    const source = 'a nodeup or nodedown listener';
    tellEach(this.#logger, source, this.#listeners[event], name, detail as never);
  }
}
