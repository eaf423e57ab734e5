/**
 * Sends the signals of local processes to other nodes. If a node is not connected, it is connected first, and
 * the signal waits (`waiting-signals.ts`). If that fails, messages are dropped, and links, monitors and calls
 * end with the reason `noconnection`.
 *
 * `wire/control/encode.ts` appends a frame to the buffer of the connection. The frames of one turn of the
 * event loop leave in few writes. Long messages leave in fragments, so that short ones can overtake them.
 *
 * An Erlang node understands fewer values than a Beamish node: sending it a `Date`, for example, throws an
 * `EncodeError`. A node that is not connected counts as what it was in its last connection. Only the first
 * handshake with a node can show too late that a message has no term. `notSent` then tells its sender.
 *
 * Encoding a message runs getters, iterators and proxies of the user, which may send messages too. Such
 * messages wait until the current frame is complete (`#isWriting`).
 */

import { EncodeError, isError, messageOf, nameOf } from '../errors.ts';
import type { RemoteName, SignalSink } from '../process/index.ts';
import { type Atom, atom } from '../term/atom.ts';
import { JS_ERROR } from '../term/error-reason.ts';
import { Pid, type Ref } from '../term/identifiers.ts';
import { cut } from '../term/print.ts';
import { tuple } from '../term/tuple.ts';
import { showTerm } from '../term/value-text.ts';
import type { CallTime } from '../wire/control/sink.ts';
import { DistFlag, hasFlag } from '../wire/handshake/flags.ts';
import { can } from '../wire/handshake/handshake.ts';
import { Capability } from '../wire/handshake/messages.ts';
import type { Connection } from './connection.ts';
import type { Connections } from './connections.ts';
import { SharedValue } from './shared-value.ts';
import { formatOf, type Snapshot, Snapshots } from './waiting-signals.ts';

const ENCODE_ERROR = atom('encode_error');

interface OutboundOptions {
  readonly connections: Connections;
  readonly payload: 'msgpack' | 'etf';
  readonly frameBytes: number;
  /**
   * Called if a message that waited for its connection cannot be encoded for the peer. It is too late to
   * throw the error to the sender.
   */
  notSent(from: Pid, message: unknown, error: EncodeError): void;
  /** Called after an unlink if the peer is too old to acknowledge it. */
  unlinked(id: bigint, from: Pid, to: Pid): void;
}

export class Outbound implements SignalSink {
  readonly #connections: Connections;
  readonly #snapshots: Snapshots;
  readonly #options: OutboundOptions;
  #isWriting = false;
  /** Signals that were sent while a frame was being written. */
  #waiting: (() => void)[] = [];

  constructor(options: OutboundOptions) {
    this.#options = options;
    this.#connections = options.connections;
    this.#snapshots = new Snapshots(options.payload, options.frameBytes);
  }

  // `send`, `sendName` and `sendAlias` repeat a few lines. A closure per message would make them slower.

  send(from: Pid, to: Pid, message: unknown): boolean {
    const connection = this.#connections.up(to.node);
    if (connection !== undefined && !this.#isWriting) {
      this.#isWriting = true;
      try {
        return connection.sendTo(from, to, message);
      } finally {
        this.#wrote();
      }
    }
    return this.#sendLater(from, to.node, message, (later, copy) => later.sendTo(from, to, copy));
  }

  sendName(from: Pid, node: string, name: Atom, message: unknown): boolean {
    const connection = this.#connections.up(node);
    if (connection !== undefined && !this.#isWriting) {
      this.#isWriting = true;
      try {
        return connection.sendToName(from, name, message);
      } finally {
        this.#wrote();
      }
    }
    return this.#sendLater(from, node, message, (later, copy) => later.sendToName(from, name, copy));
  }

  sendAlias(from: Pid, alias: Ref, message: unknown): boolean {
    const connection = this.#connections.up(alias.node);
    if (connection !== undefined && !this.#isWriting) {
      this.#isWriting = true;
      try {
        return connection.sendToAlias(from, alias, message);
      } finally {
        this.#wrote();
      }
    }
    return this.#sendLater(from, alias.node, message, (later, copy) => later.sendToAlias(from, alias, copy));
  }

  sendTraced(from: Pid, to: Pid | RemoteName, message: unknown, trace: string): boolean {
    const what = pidOrName(to);
    let hasRoom = true;
    const write = (connection: Connection, sent: unknown): true => {
      hasRoom = connection.sendTraced(from, what, sent, trace);
      return true;
    };
    const isShared = message instanceof SharedValue;
    if (this.#writeNow(to.node, (now) => write(now, isShared ? message.for(now) : message))) return hasRoom;
    return this.#sendLater(from, to.node, isShared ? message.value : message, write);
  }

  share(value: unknown): SharedValue {
    return new SharedValue(value, this.#connections.buffers);
  }

  hasAlias(node: string): boolean {
    const connection = this.#connections.up(node);
    return connection !== undefined && hasFlag(connection.peer.flags, DistFlag.ALIAS);
  }

  isBeam(node: string): boolean {
    return this.#connections.up(node)?.isBeamish === false;
  }

  hasTopics(node: string): boolean {
    const connection = this.#connections.up(node);
    return connection !== undefined && can(connection.peer, Capability.TOPICS);
  }

  check(node: string, value: unknown): void {
    this.#snapshot(node, value);
  }

  takesLess(node: string): boolean {
    const connection = this.#connections.up(node);
    return connection !== undefined && formatOf(connection) !== 'msgpack';
  }

  takesHalves(): boolean {
    if (this.#options.payload === 'etf') return false;
    for (const connection of this.#connections.all())
      if (connection.isBeamish && formatOf(connection) !== 'msgpack') return false;
    return true;
  }

  isNearlyFull(node: string): boolean {
    return this.#connections.up(node)?.isNearlyFull === true;
  }

  isConnecting(node: string): boolean {
    return this.#connections.isConnecting(node);
  }

  drained(node: string, signal: AbortSignal, other: AbortSignal | undefined): Promise<void> {
    return this.#connections.drained(node, signal, other);
  }

  /**
   * Sends a message later: when the node is connected, or when the current frame is complete. It sends a
   * copy, because the sender may change the message meanwhile.
   * @throws EncodeError if the message cannot be encoded
   */
  #sendLater(
    from: Pid,
    node: string,
    message: unknown,
    write: (connection: Connection, copy: unknown) => unknown,
  ): boolean {
    const connection = this.#connections.up(node);
    const snapshot = this.#snapshot(node, message);
    const writeCopy = (later: Connection): void => {
      const copy = snapshot.for(later);
      try {
        write(later, copy);
      } catch (error) {
        if (error instanceof EncodeError) this.#options.notSent(from, copy, error);
        throw error;
      }
    };
    if (connection === undefined) return this.#connections.whenUp(node, writeCopy, snapshot.bytes);
    this.#waiting.push(() => this.#ifUp(node, writeCopy));
    return !connection.isAboveHighWater;
  }

  /**
   * Copies a message that cannot be written to its node at once. Returns undefined if it can.
   * @throws EncodeError
   */
  snapshotIfWaiting(node: string, message: unknown): Snapshot | undefined {
    if (this.#connections.up(node) !== undefined && !this.#isWriting) return undefined;
    return this.#snapshot(node, message);
  }

  /** @throws EncodeError if the node cannot take the value, as far as this node knows */
  #snapshot(node: string, value: unknown): Snapshot {
    const connections = this.#connections;
    const connection = connections.up(node);
    if (connection === undefined && connections.tookOnlyTerms(node))
      try {
        this.#snapshots.take(value, 'etf');
      } catch (error) {
        // A Beamish node may have taken over the name, which only a handshake can show.
        if (!connections.isConnecting(node)) connections.whenUp(node, () => {});
        throw error;
      }
    return this.#snapshots.take(value, connection && formatOf(connection));
  }

  #wrote(): void {
    this.#isWriting = false;
    if (this.#waiting.length > 0) this.#writeWaiting();
  }

  #writeWaiting(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const write of waiting)
      try {
        write();
      } catch (error) {
        // The message is shorter than a frame, but too long together with its control message. `notSent` has
        // already reported the error.
        if (!(error instanceof EncodeError)) throw error;
      }
  }

  link(from: Pid, to: Pid): void {
    this.#signal(to.node, ({ encoder, writer }) => encoder.link(writer, from, to));
  }

  unlink(id: bigint, from: Pid, to: Pid): void {
    this.#ifKnown(to.node, ({ encoder, writer, peer }) => {
      encoder.unlinkId(writer, id, from, to);
      // Older peers get UNLINK and do not acknowledge it. The link must end now, so that it can be made anew.
      if (!hasFlag(peer.flags, DistFlag.UNLINK_ID)) this.#options.unlinked(id, to, from);
    });
  }

  unlinkAck(id: bigint, from: Pid, to: Pid): void {
    this.#ifUp(to.node, ({ encoder, writer }) => encoder.unlinkIdAck(writer, id, from, to));
  }

  exit(from: Pid, to: Pid, reason: unknown): void {
    const write: WriteReason = ({ encoder, writer }, sent) => encoder.exit(writer, from, to, sent);
    const reasonFor = this.#copyIfWaiting(to.node, reason);
    this.#ifKnown(to.node, (connection) => writeReason(connection, reasonFor(connection), reason, write));
  }

  exit2(from: Pid, to: Pid, reason: unknown): void {
    const write: WriteReason = ({ encoder, writer }, sent) => encoder.exit2(writer, from, to, sent);
    this.#sendReason(to.node, reason, write);
  }

  refuse(from: Pid, to: Pid, ref: Ref, reason: unknown): void {
    const write: WriteReason = ({ encoder, writer }, sent) =>
      encoder.monitorExit(writer, from, to, ref, sent);
    this.#sendReason(to.node, reason, write);
  }

  /** Throws an `EncodeError` if the reason cannot be encoded, because the program asked for this signal. */
  #sendReason(node: string, reason: unknown, write: WriteReason): void {
    const connection = this.#connections.up(node);
    if (connection !== undefined && !this.#isWriting) {
      this.write(connection, () => write(connection, reason));
      return;
    }
    const snapshot = this.#snapshot(node, reason);
    this.#signal(node, (later) => writeReason(later, snapshot.for(later), reason, write));
  }

  monitor(from: Pid, target: Pid | RemoteName, ref: Ref): void {
    const what = pidOrName(target);
    this.#signal(target.node, ({ encoder, writer }) => encoder.monitor(writer, from, what, ref));
  }

  demonitor(from: Pid, target: Pid | RemoteName, ref: Ref): void {
    const what = pidOrName(target);
    this.#ifKnown(target.node, ({ encoder, writer }) => encoder.demonitor(writer, from, what, ref));
  }

  monitorExit(from: Pid | Atom, to: Pid, ref: Ref, reason: unknown): void {
    const write: WriteReason = ({ encoder, writer }, sent) =>
      encoder.monitorExit(writer, from, to, ref, sent);
    const reasonFor = this.#copyIfWaiting(to.node, reason);
    this.#ifUp(to.node, (connection) => writeReason(connection, reasonFor(connection), reason, write));
  }

  groupLeader(leader: Pid, to: Pid): void {
    this.#signal(to.node, ({ encoder, writer }) => encoder.groupLeader(writer, leader, to));
  }

  sendCall(from: Pid, target: Pid | RemoteName, ref: Ref, request: unknown, time?: CallTime): boolean {
    const what = pidOrName(target);
    return this.#writeNow(target.node, (connection) => connection.writeCall(from, what, ref, request, time));
  }

  sendReply(from: Pid, to: Pid, ref: Ref, value: unknown): boolean {
    return this.#writeNow(to.node, (connection) => connection.writeReply(from, ref, value));
  }

  /**
   * Returns false if the frame cannot be written now. The caller then sends separate signals, which can wait.
   */
  #writeNow(node: string, write: (connection: Connection) => boolean): boolean {
    const connection = this.#connections.up(node);
    if (connection === undefined || this.#isWriting) return false;
    this.#isWriting = true;
    try {
      return write(connection);
    } finally {
      this.#wrote();
    }
  }

  /** The program may change the reason while its signal waits. */
  #copyIfWaiting(node: string, reason: unknown): (connection: Connection) => unknown {
    if (!this.#isWriting && !this.#connections.isConnecting(node)) return () => reason;
    const snapshot = this.#snapshots.takeOr(reason, (error) => encodeErrorReason(reason, error));
    return (connection) => snapshot.for(connection);
  }

  /**
   * Writes a signal if the node is connected. Otherwise the signal is not needed, because links and monitors
   * between the nodes have ended with the connection.
   */
  #ifUp(node: string, write: (connection: Connection) => void): void {
    const connection = this.#connections.up(node);
    if (connection !== undefined) this.write(connection, write);
  }

  /**
   * Like `#ifUp`. But while the node is being connected, the signal is queued, because the signal that it
   * cancels may be queued too.
   */
  #ifKnown(node: string, write: (connection: Connection) => void): void {
    if (this.#connections.isConnecting(node)) this.#connections.whenUp(node, (later) => later.signal(write));
    else this.#ifUp(node, write);
  }

  #signal(node: string, write: (connection: Connection) => void): void {
    const connection = this.#connections.up(node);
    if (connection !== undefined) this.write(connection, write);
    else this.#connections.whenUp(node, (later) => later.signal(write));
  }

  write(connection: Connection, write: (connection: Connection) => void): void {
    if (this.#isWriting) {
      // If the connection is lost before the current frame is complete, this signal is lost too, as if sent.
      this.#waiting.push(() => this.#ifUp(connection.peerName, write));
      return;
    }
    this.#isWriting = true;
    try {
      connection.signal(write);
    } finally {
      this.#wrote();
    }
  }
}

/** The texts that replace a reason are cut to this length, so that they fit into a frame. */
const REASON_CHARACTERS = 500;

type WriteReason = (connection: Connection, reason: unknown) => unknown;

function pidOrName(target: Pid | RemoteName): Pid | Atom {
  return target instanceof Pid ? target : target.name;
}

/** Writes an exit signal. It must always be sent, so a text replaces a reason that cannot be encoded. */
function writeReason(connection: Connection, reason: unknown, original: unknown, write: WriteReason): void {
  try {
    write(connection, reason);
  } catch (error) {
    if (!(error instanceof EncodeError)) throw error;
    write(connection, encodeErrorReason(original, error));
  }
}

/**
 * Returns `{encode_error, Message, Reason}`, with the reason as text. An `Error` gets the form of a thrown
 * error instead, without a stack.
 */
function encodeErrorReason(reason: unknown, error: EncodeError): unknown {
  if (!isError(reason)) return tuple(ENCODE_ERROR, error.message, showTerm(reason, REASON_CHARACTERS));
  const texts = [nameOf(reason), messageOf(reason)].map((text) => cut(text, REASON_CHARACTERS));
  return tuple(tuple(JS_ERROR, ...texts), []);
}
