/**
 * What processes need from higher layers: the network, the registry, output, and the start of processes on
 * other nodes. The runtime supplies them. Without them, processes know only their own node.
 */
import type { Atom } from '../term/atom.ts';
import type { Pid, Ref } from '../term/identifiers.ts';
import type { GlobalName, Mfa, RoutedAddress } from './destination.ts';
import type { GlobalRegistry } from './global-registry.ts';
import type { Groups } from './groups.ts';
import type { CallOptions, SharedOptions } from './options.ts';
import type { Remaining } from './overload.ts';
import type { CallFailure, CallOrigin, PendingCall } from './pending-calls.ts';
import type { Process } from './process.ts';
import type { AnyActor } from './types.ts';

/**
 * Sends messages and signals to other nodes. Every method returns at once. If the node is not connected, the
 * implementation connects first, and the message or signal waits. If that fails, the implementation answers
 * `link` and `monitor` with `noconnection`, and drops the rest. But it does not connect for signals that end
 * or answer a link or a monitor, such as `unlink` and `monitorExit`: links and monitors have ended with the
 * connection.
 */
export interface SignalSink {
  /**
   * Returns false if the message was dropped, or if more than `limits.highWaterBytes` bytes are unsent on
   * that connection.
   * @throws EncodeError
   */
  send(from: Pid, to: Pid, message: unknown): boolean;
  sendName(from: Pid, node: string, name: Atom, message: unknown): boolean;
  /**
   * Like `send`, with the trace and the context of the caller as a text. Erlang nodes get the message without
   * them. Absent if no node understands them.
   * @throws EncodeError
   */
  sendTraced?(from: Pid, to: Pid | RemoteName, message: unknown, trace: string): boolean;
  /**
   * Resolves when fewer than `limits.highWaterBytes` bytes are unsent, or the connection is gone. Rejects
   * with the reason of the signal that is aborted first. Absent if `send` never returns false because of
   * unsent bytes.
   */
  drained?(node: string, signal: AbortSignal, other: AbortSignal | undefined): Promise<void>;
  /** Whether that node is connected and accepts messages to aliases. Absent if no node does. */
  hasAlias?(node: string): boolean;
  /** Whether that node passes a published value to its members. Absent if no node does. */
  hasTopics?(node: string): boolean;
  /** Wraps a value, so that several calls of `sendTraced` encode it once. Release it after the last one. */
  share?(value: unknown): { release(): void };
  /** @throws EncodeError if a message with this value could not be sent to the node */
  check?(node: string, value: unknown): void;
  /** Whether that node is connected, and cannot take all plain data, as an Erlang node. */
  takesLess?(node: string): boolean;
  /** Whether all Beamish nodes that are connected read strings with half of a surrogate pair. */
  takesHalves?(): boolean;
  /** Whether so many bytes are unsent to that node that calls will soon fail. Absent if they never do. */
  isNearlyFull?(node: string): boolean;
  /** Whether signals to that node wait for a connection. Absent if signals never wait. */
  isConnecting?(node: string): boolean;
  /** Whether that node is connected and is not a Beamish node. Absent if all nodes are Beamish nodes. */
  isBeam?(node: string): boolean;
  sendAlias(from: Pid, alias: Ref, message: unknown): boolean;
  link(from: Pid, to: Pid): void;
  unlink(id: bigint, from: Pid, to: Pid): void;
  unlinkAck(id: bigint, from: Pid, to: Pid): void;
  /** Tells a linked process that `from` has ended. */
  exit(from: Pid, to: Pid, reason: unknown): void;
  /** Ends another process, as Erlang's exit/2 does. */
  exit2(from: Pid, to: Pid, reason: unknown): void;
  monitor(from: Pid, target: Pid | RemoteName, ref: Ref): void;
  /**
   * Sends a monitor and a request as one signal. Returns false, and sends nothing, if that node does not
   * understand this signal. Absent if no node does.
   * @throws EncodeError
   */
  sendCall?(from: Pid, target: Pid | RemoteName, ref: Ref, request: unknown, time?: Remaining): boolean;
  /**
   * Sends the answer to a signal of `sendCall`. The answer also removes the monitor on both nodes. Returns
   * false, and sends nothing, if that node does not understand such an answer.
   * @throws EncodeError
   */
  sendReply?(from: Pid, to: Pid, ref: Ref, value: unknown): boolean;
  demonitor(from: Pid, target: Pid | RemoteName, ref: Ref): void;
  groupLeader(leader: Pid, to: Pid): void;
  /** Tells a watcher on another node that `from`, the pid or the name that it monitors, has ended. */
  monitorExit(from: Pid | Atom, to: Pid, ref: Ref, reason: unknown): void;
  /**
   * Refuses a call that `from` got from a third node, not from the caller's node. Sends the same control
   * message as `monitorExit`.
   * @throws EncodeError
   */
  refuse(from: Pid, to: Pid, ref: Ref, reason: unknown): void;
}

export interface RemoteName {
  readonly node: string;
  readonly name: Atom;
}

/**
 * Finds the processes of routed addresses, on any node. Messages of this node to one address arrive in the
 * order of sending.
 */
export interface AddressRouter {
  /** Returns undefined if the process does not run on this node. */
  find(to: RoutedAddress): Process | undefined;
  /**
   * As `find`, but undefined while earlier messages to the address wait. A new message must not overtake
   * them.
   */
  receiver(to: RoutedAddress): Process | undefined;
  /** Tells whose code is running. The search for deadlocks needs that, and so do steps. */
  origin(): CallOrigin | undefined;
  /** Whether the origin is that of a handler that still runs. Undefined if it is of no entity. */
  isOfHandler(origin: CallOrigin | undefined): boolean | undefined;
  /** Sends a call to the process, on any node. The call may wait until its node is known. */
  dispatch(call: PendingCall, to: RoutedAddress): void;
  /** Sends a `Cast`, or a message that is no call. */
  send(to: RoutedAddress, message: unknown): void;
  /**
   * Called when a call to another node, or one with an idempotency key, fails. Returns true if the router
   * sends it again, because its method has not begun, or because its key makes that safe.
   */
  takesBack(call: PendingCall, how: CallFailure, reason: unknown): boolean;
  /** A call to another node has an answer or has failed. */
  settled(call: PendingCall): void;
  /** A node cannot be reached, so the methods of these calls have not begun. */
  unreachable(node: string, calls: readonly PendingCall[]): void;
  /** Says in a sentence why a call waits for a process. */
  whyWaiting(to: RoutedAddress): string;
  /** Whether messages to the address wait on this node. */
  isHolding(to: RoutedAddress): boolean;
  /** Whether messages wait here for their turn to start a process, or for held-back sends from SQL. */
  readonly awaitsStarts: boolean;
  /** Whether each connected host holds a receipt for as long as its sender may repeat the message. */
  readonly holdsReceipts: boolean;
  /** Whether no node is known to host the address. */
  lacksHost(to: RoutedAddress): boolean;
  /** What to add to the error of a call whose target has no such method. */
  readonly noMethodAdvice: string;
  /** Asks the owner of the address. Resolves with undefined if no node can tell. */
  progressOf(to: RoutedAddress): Promise<Progress | undefined>;
  /** Resolves with the pid of the process, or with undefined if it does not run. */
  whereis(to: RoutedAddress): Promise<Pid | undefined>;
  /**
   * Calls `listener` while `node` does not answer, and another node has taken the address over. Returns the
   * function that ends this.
   */
  whenReplaced(to: RoutedAddress, node: string, listener: () => void): () => void;
}

export interface GlobalResolver {
  whereis(name: GlobalName): Pid | undefined;
  /** Why a name that `whereis` does not find may exist all the same. Undefined once the node has joined. */
  readonly whyStarting: string | undefined;
  /**
   * Calls `listener` once, when the name appears or `whyStarting` becomes undefined. Returns the function
   * that ends the wait.
   */
  whenKnown(name: GlobalName, listener: () => void): () => void;
  /** Whether names no longer wait for a silent node, although its connection may last. */
  isLost(node: string): boolean;
  /** Whether a change of names waits for the node. False after `disconnect()`, which a call would undo. */
  isAwaited(node: string): boolean;
  /** Whether the node is awaited, or another node reaches it. */
  mayLive(node: string): boolean;
}

export interface Registry {
  readonly global: GlobalRegistry;
  /** @throws OptionsError if the node was started with `registry: false` */
  readonly groups: Groups;
  readonly hasGroups?: boolean;
}

/** Sends text to group leaders, the processes that write the output of other processes. */
export interface Output {
  /**
   * Resolves when the leader has written the text.
   * @throws ExitError if the leader refuses, has ended or cannot be reached; EncodeError if the text is too
   * long for one message
   */
  write(leader: Pid, text: string): Promise<void>;
}

export type RemoteCaller = (
  node: string,
  module: string,
  fn: string,
  args: readonly unknown[],
  options?: CallOptions,
) => Promise<unknown>;

/** The process that starts a new one on another node, and whether it links to or monitors the new one. */
export interface SpawnTies {
  readonly parent: Process;
  readonly link: boolean;
  readonly monitor: boolean;
  /** Called with the reference of the monitor, if the other node has made one. */
  readonly monitored?: (ref: Ref) => void;
}

export interface RemoteSpawnOptions extends SharedOptions {
  readonly signal?: AbortSignal | undefined;
  /** Whether `signal` ends only the wait, and not a process that starts late, as in Erlang's `erpc`. */
  readonly endsOnlyWait?: boolean;
  readonly ties?: SpawnTies | undefined;
  readonly timeout?: number | undefined;
}

export interface RemoteSpawner {
  /**
   * Resolves with the pid of the new process. By then the link and the monitor exist.
   * @throws NotSpawnableError, NameTakenError, EncodeError, ExitError (`noconnection`), or the reason of the
   * signal
   */
  spawnOn(
    node: string,
    what: AnyActor | Mfa,
    args: readonly unknown[],
    options: RemoteSpawnOptions,
  ): Promise<Pid>;
  /** Returns the actor of this name, if other nodes may start it here. */
  listed(name: string): AnyActor | undefined;
}

/** What tells a busy entity from a hung one. */
export interface Progress {
  /** How long ago the process last answered a call. Undefined if it has answered none. */
  readonly sinceAnswerMs: number | undefined;
  /** The idempotency keys of the calls whose replies it has deferred. */
  readonly deferred: readonly string[];
}

/** Whether other nodes can be told of this key of an entity. */
export const canSendKey = ({ sink }: { readonly sink: SignalSink }, key: string): boolean =>
  key.isWellFormed() || sink.takesHalves?.() !== false;
