import type { Connection } from '../cluster/index.ts';
import type { Service } from '../erlang/system-tree.ts';
import type { GlobalRegistryOptions } from '../names/global/index.ts';
import type { Role } from '../wire/handshake/messages.ts';
import type { CoreRuntime } from './index.ts';

/**
 * What the core knows of the code above it that starts and stops with a node. Entities are the only layer,
 * and a node works without one. The members stand in the order of their use.
 */
export interface Layer {
  /** What the node declares in each handshake. A node with `namedBy` reads it before `attach()`. */
  readonly role: Role;
  /** Read before `attach()`. */
  readonly openLockRows: GlobalRegistryOptions['openRows'];
  /**
   * Called once, when the processes and names exist, and no process runs yet. Returns the layer's system
   * processes, and its functions for the module `beamish`.
   */
  attach(runtime: CoreRuntime): {
    readonly services: readonly Service[];
    readonly functions: object;
  };
  /** Called when the system processes run. The start of the node waits for the result. */
  start(): Promise<void>;
  /** Whether the layer connects to nodes that it has found itself. Read once, right after `start()`. */
  readonly hasFoundNodes: boolean;
  /** Those of the found nodes to which the layer is still connecting. Global names wait for them. */
  readonly connecting: readonly string[];
  /** Called after all parts of the core have heard of the connection. */
  nodeUp(connection: Connection): void;
  nodeDown(nodeName: string): void;
  /** Why the node should get no work now. */
  readonly notReady: readonly string[];
  /** More fields for the answer of `beamish:summary()`. */
  summary(): object;
  /** A drain that begins before discovery has settled first waits for this. Undefined if nothing waits. */
  deliverWaiting(leftMs: () => number): Promise<void> | undefined;
  /** In a drain: gives the layer's work to other nodes. */
  leave(limitMs: number): Promise<void>;
  /** Called before the processes stop. After a failed start, `attach()` may not have been called. */
  stop(): Promise<void> | undefined;
  /** Called after `stop()`, when the last process has ended. */
  close(): Promise<void> | undefined;
}
