/** Messages that a process gets from the runtime: `Down`, `Exit`, `NodeUp`, `NodeDown`. */
import { recognise } from '../copies.ts';
import type { Pid, Ref } from '../term/identifiers.ts';
import type { At } from './destination.ts';
import type { Process } from './process.ts';

/**
 * A monitored process has ended, does not exist, or cannot be reached. There is one such message for each
 * monitor.
 */
export class Down {
  /** What `monitor` returned. */
  readonly ref: Ref;
  /** What was monitored: the pid, or node and name if it was monitored by name. */
  readonly pid: Pid | At;
  /** The exit reason: `noproc` if there was no such process, `noconnection` if its node cannot be reached. */
  readonly reason: unknown;

  constructor(ref: Ref, pid: Pid | At, reason: unknown) {
    this.ref = ref;
    this.pid = pid;
    this.reason = reason;
  }
}

recognise(Down, 'Down');

/**
 * An exit signal as a message. A process that has set `trapExit` gets it, instead of being ended by the
 * signal.
 */
export class Exit {
  /** The linked process that ended, or the process that called `exit(pid, reason)`. */
  readonly pid: Pid;
  /** The exit reason, such as the atom `normal` or `killed`. */
  readonly reason: unknown;

  constructor(pid: Pid, reason: unknown) {
    this.pid = pid;
    this.reason = reason;
  }
}

recognise(Exit, 'Exit');

/** A node has connected. Sent to processes that called `monitorNodes()`. */
export class NodeUp {
  /** The name of the node, `name@host`. */
  readonly node: string;
  /** `{ name, creation, hidden }`, as `node.on('nodeup', …)` gets it. */
  readonly info: unknown;

  constructor(node: string, info: unknown) {
    this.node = node;
    this.info = info;
  }
}

recognise(NodeUp, 'NodeUp');

/** The connection to a node was lost or closed. Sent to processes that called `monitorNodes()`. */
export class NodeDown {
  /** The name of the node, `name@host`. */
  readonly node: string;
  /** Why the connection has ended, as an atom such as `connection_closed`. `node.on()` lists all reasons. */
  readonly reason: unknown;

  constructor(node: string, reason: unknown) {
    this.node = node;
    this.reason = reason;
  }
}

recognise(NodeDown, 'NodeDown');

/**
 * The type of nodes that a process wants messages about. A connection is hidden if either side is a hidden
 * node.
 */
export type NodeType = 'visible' | 'hidden' | 'all';

export class NodeMonitors {
  readonly #types = new Map<Process, NodeType>();

  add(process: Process, type: NodeType): void {
    this.#types.set(process, type);
  }

  remove(process: Process): void {
    if (this.#types.size > 0) this.#types.delete(process);
  }

  up(node: string, info: unknown, hidden: boolean): void {
    this.#post(hidden, () => new NodeUp(node, info));
  }

  down(node: string, reason: unknown, hidden: boolean): void {
    this.#post(hidden, () => new NodeDown(node, reason));
  }

  /** Each process gets its own message object, because its code may change the object. */
  #post(hidden: boolean, message: () => NodeUp | NodeDown): void {
    const other: NodeType = hidden ? 'visible' : 'hidden';
    for (const [process, type] of this.#types) if (type !== other) process.post(message());
  }
}
