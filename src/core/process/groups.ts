/** The interface of `self.groups`, declared here because processes have it. `names/groups/` implements it. */
import type { Pid } from '../term/identifiers.ts';
import type { AnyPid } from './destination.ts';

/**
 * The groups of one scope. Nodes that are connected and not hidden share the groups of scopes with the same
 * name, as Erlang's `pg` does. The name of a group is any term. A group exists while it has members.
 *
 * On this node, lookups find a new member at once. If you send a message to another Beamish node after `join`
 * has resolved, that node knows the new member when the message arrives. An Erlang node may list it slightly
 * later.
 */
export interface Scope {
  /** The name of the scope. It is `pg` for the default scope. */
  readonly name: string;

  /**
   * Adds processes of this node to a group. A process can join several times, and must then leave as often.
   * Has no effect after `node.stop({ drain })` was called.
   *
   * ```ts
   * import { startNode } from 'beamish';
   *
   * const node = await startNode();
   * const guest = node.spawn(async (self) => console.log(await self.receive()));
   * await node.groups.join('room 42', guest);
   * for (const member of node.groups.members('room 42')) node.send(member, 'hello');
   * await node.stop();
   * ```
   *
   * @throws OptionsError for processes of other nodes
   * @throws EncodeError if the name of the group cannot be sent to other nodes
   */
  join(group: unknown, pids: AnyPid | readonly AnyPid[]): Promise<void>;

  /**
   * Removes processes from a group. A process that has joined several times must leave as often. A process
   * that ends leaves its groups by itself.
   *
   * @returns false if none of the processes was in the group
   * @throws OptionsError for processes of other nodes; EncodeError if the name of the group cannot be sent to
   * other nodes
   */
  leave(group: unknown, pids: AnyPid | readonly AnyPid[]): Promise<boolean>;

  /**
   * Returns the members of a group on all nodes, in no particular order. A process that joined several times
   * is in the list as often.
   */
  members<T = unknown>(group: unknown): Pid<T>[];

  /** Returns the members of a group on this node. */
  localMembers<T = unknown>(group: unknown): Pid<T>[];

  /** Returns all groups, in no particular order. */
  which(): unknown[];

  /** Returns the groups that have members on this node. */
  whichLocal(): unknown[];

  /**
   * Calls the listener when processes of any node join or leave a group. Returns a function that removes the
   * listener.
   */
  on(event: 'join' | 'leave', listener: GroupListener): () => void;

  /** Returns the members of one group, and calls the listener for each later change of them. */
  monitor(group: unknown, listener: (event: GroupEvent) => unknown): GroupMonitor;
}

/** The groups of the default scope `pg`, and the other scopes: `node.groups` and `self.groups`. */
export interface Groups extends Scope {
  /**
   * Returns the scope with this name, and starts it if necessary. Its groups are separate from those of other
   * scopes, and shared with nodes that have a scope of the same name. The scope is a process that is
   * registered under this name.
   *
   * @throws NameTakenError if another process has the name
   * @throws OptionsError if the name is empty, `undefined` or longer than 255 characters
   */
  scope(name: string): Scope;
}

/**
 * Processes have joined or left a group. A process that joined or left several times is in `pids` as often.
 */
export interface GroupEvent {
  /** Whether the processes have joined or left. */
  readonly change: 'join' | 'leave';
  /** The name of the group. */
  readonly group: unknown;
  /** The processes that have joined or left. */
  readonly pids: readonly Pid[];
}

/** Gets the name of a group, and the processes that have joined or left it. */
export type GroupListener = (group: unknown, pids: readonly Pid[]) => unknown;

/** The result of `monitor`. */
export interface GroupMonitor {
  /** The members at the time of the call. */
  readonly members: Pid[];
  /** Removes the listener. */
  stop(): void;
  /** Calls `stop()`, so `using` removes the listener at the end of the block. */
  [Symbol.dispose](): void;
}
