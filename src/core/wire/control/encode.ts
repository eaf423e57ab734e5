/**
 * Encodes the control messages of one connection as frames with their length (u32). `decode.ts` describes the
 * frames.
 *
 * The comment of each method shows the control tuple in Erlang's syntax, and then the payload. Each method
 * appends one frame. It returns false if the peer does not know the operation, and throws an `EncodeError` if
 * a value cannot be encoded or the message is too long. In both cases it appends nothing.
 *
 * The header comes before the terms that decide its length. So we leave as much space as the last header of
 * the same operation would take without new atoms, and move the terms if this header has another length.
 *
 * Of a long message, only the first fragment is written here. The other fragments go to the queue for long
 * messages, and so do the next messages of the same sender.
 */

import { EncodeError } from '../../errors.ts';
import { type Atom, atom } from '../../term/atom.ts';
import { Pid, type Ref } from '../../term/identifiers.ts';
import {
  type ByteWriter,
  checkForOldNode,
  encodeInto,
  SMALL_INTEGER_EXT,
  SMALL_TUPLE_EXT,
  writePid,
} from '../../term/index.ts';
import type { Tuple } from '../../term/tuple.ts';
import type { PayloadCodec } from '../payload/payload.ts';
import type { AtomWriter } from './atom-cache.ts';
import { type BulkQueue, fragmentHead } from './bulk.ts';
import * as op from './operations.ts';
import type { CallTime } from './sink.ts';

export interface LinkFeatures {
  readonly DIST_MONITOR: boolean;
  readonly DIST_MONITOR_NAME: boolean;
  readonly SEND_SENDER: boolean;
  readonly EXIT_PAYLOAD: boolean;
  readonly UNLINK_ID: boolean;
  readonly SPAWN: boolean;
  readonly ALIAS: boolean;
  readonly V4_NC: boolean;
}

interface DistEncoderOptions {
  readonly features: LinkFeatures;
  readonly frameBytes: number;
  /** Whether frames have a distribution header, as in `DistDecoderOptions`. @default false */
  readonly headers?: boolean;
  /** Set if both nodes have the flag `DIST_HDR_ATOM_CACHE`. */
  readonly atoms?: AtomWriter | undefined;
  /** Whether the peer knows CALL, REPLY and traces as texts, as Beamish nodes do. @default false */
  readonly calls?: boolean;
  /** Set if both nodes have the flag `FRAGMENTS`. */
  readonly bulk?: BulkQueue | undefined;
}

/** An unused element of SEND and REG_SEND, which once was the cookie. */
const COOKIE = atom('');

/** 112, 131 */
const PASS_THROUGH_BYTES = 2;
/** 131, 68, 0 */
const EMPTY_HEADER_BYTES = 3;
/** 131, 68 */
const HEADER_START_BYTES = 2;

/** All fragments except the last have this length, as in OTP. */
const FRAGMENT_DATA_BYTES = 65_536;
/** For fragments between Beamish nodes. Longer fragments need fewer writes. */
const OWN_FRAGMENT_DATA_BYTES = 4 * FRAGMENT_DATA_BYTES;
/** A message at most this much longer than a fragment is sent whole, such as 64 KiB and its control tuple. */
const WHOLE_ABOVE_BYTES = 1024;

export class DistEncoder {
  readonly #features: LinkFeatures;
  readonly #frameBytes: number;
  packed: Pick<PayloadCodec, 'write'> | undefined = undefined;
  readonly calls: boolean;
  readonly #headers: boolean;
  readonly #atoms: AtomWriter | undefined;
  readonly #bulk: BulkQueue | undefined;
  /** For each operation: the space to leave before the control tuple. */
  readonly #gaps = new Uint16Array(256);

  // The frame that is being written:
  #from: Pid | Atom | undefined;
  #operation = 0;
  #gap = PASS_THROUGH_BYTES;
  /** Undefined if atoms are written in full. */
  #indexes: AtomWriter | undefined;
  /** A long message of the same sender is still in the queue. */
  #mustWait = false;

  constructor(options: DistEncoderOptions) {
    this.#features = options.features;
    this.#frameBytes = options.frameBytes;
    this.calls = options.calls ?? false;
    this.#headers = options.headers ?? false;
    this.#atoms = options.headers ? options.atoms : undefined;
    this.#bulk = options.headers ? options.bulk : undefined;
    this.#gaps.fill(EMPTY_HEADER_BYTES);
  }

  tick(w: ByteWriter): void {
    w.u32(0);
  }

  beat(w: ByteWriter, beat: number): void {
    w.u32(1);
    w.u8(beat);
  }

  /** {2, '', To}, message */
  send(w: ByteWriter, to: Pid, message: unknown): boolean {
    // This operation does not contain the sender. The queue for long messages gets the receiver instead, so
    // that all messages to the same receiver stay in order.
    return this.#send(w, to, to, message);
  }

  #send(w: ByteWriter, from: Pid, to: Pid, message: unknown): boolean {
    const start = this.#open(w, 3, op.SEND, from);
    this.#field(w, start, COOKIE);
    writePid(w, to, this.#indexes);
    return this.#payload(w, start, message);
  }

  /** {22, From, To}, message; or SEND if the peer does not know this operation */
  sendSender(w: ByteWriter, from: Pid, to: Pid, message: unknown): boolean {
    if (!this.#features.SEND_SENDER) return this.#send(w, from, to, message);
    const start = this.#open(w, 3, op.SEND_SENDER, from);
    writePid(w, from, this.#indexes);
    writePid(w, to, this.#indexes);
    return this.#payload(w, start, message);
  }

  /** {6, From, '', Name}, message */
  regSend(w: ByteWriter, from: Pid, toName: Atom, message: unknown): boolean {
    const start = this.#open(w, 4, op.REG_SEND, from);
    writePid(w, from, this.#indexes);
    this.#field(w, start, COOKIE);
    this.#field(w, start, toName);
    return this.#payload(w, start, message);
  }

  /**
   * {23, From, To, Trace} or {16, From, '', Name, Trace}, message. The trace is a text in the place of OTP's
   * trace token. An Erlang node gets the message without it.
   */
  sendTraced(w: ByteWriter, from: Pid, to: Pid | Atom, message: unknown, trace: string): boolean {
    if (to instanceof Pid) {
      if (!this.calls) return this.sendSender(w, from, to, message);
      return this.#payload(w, this.#control(w, from, op.SEND_SENDER_TT, [from, to, trace]), message);
    }
    if (!this.calls) return this.regSend(w, from, to, message);
    return this.#payload(w, this.#control(w, from, op.REG_SEND_TT, [from, COOKIE, to, trace]), message);
  }

  /** {33, From, Alias}, message */
  aliasSend(w: ByteWriter, from: Pid, alias: Ref, message: unknown): boolean {
    if (!this.#features.ALIAS) return false;
    const start = this.#open(w, 3, op.ALIAS_SEND, from);
    writePid(w, from, this.#indexes);
    this.#field(w, start, alias);
    return this.#payload(w, start, message);
  }

  /**
   * {200, From, PidOrName, Ref} or {200, From, PidOrName, Ref, LeftMs, TimeoutMs}, request. It replaces a
   * MONITOR_P and a message. Returns false also while a long message of this sender is in the queue, because
   * the monitor must not wait there.
   */
  call(w: ByteWriter, from: Pid, target: Pid | Atom, ref: Ref, request: unknown, time?: CallTime): boolean {
    if (!this.calls || this.#bulk?.holds(from)) return false;
    const isTimed = time !== undefined;
    const start = this.#open(w, isTimed ? 6 : 4, op.CALL, from);
    writePid(w, from, this.#indexes);
    this.#field(w, start, target);
    this.#field(w, start, ref);
    if (isTimed) {
      this.#field(w, start, time[0]);
      this.#field(w, start, time[1]);
    }
    this.#payload(w, start, request);
    // A long request arrives late. A separate monitor overtakes it, and reports if the receiver ends before
    // the request arrives.
    if (this.#bulk?.holds(from)) this.#signal(w, undefined, op.MONITOR_P, from, target, ref);
    return true;
  }

  /** {201, Ref}, value. It replaces a message with the answer and the caller's DEMONITOR_P. */
  reply(w: ByteWriter, from: Pid, ref: Ref, value: unknown): boolean {
    if (!this.calls) return false;
    const start = this.#open(w, 2, op.REPLY, from);
    this.#field(w, start, ref);
    return this.#payload(w, start, value);
  }

  /** {1, From, To} */
  link(w: ByteWriter, from: Pid, to: Pid): boolean {
    return this.#signal(w, from, op.LINK, from, to);
  }

  /** {35, Id, From, To}; or {4, From, To} if the peer does not know this operation. `id` is 1 to 2^64-1. */
  unlinkId(w: ByteWriter, id: bigint, from: Pid, to: Pid): boolean {
    if (!this.#features.UNLINK_ID) return this.#signal(w, from, op.UNLINK, from, to);
    return this.#signal(w, from, op.UNLINK_ID, id, from, to);
  }

  /** {36, Id, From, To}. The old UNLINK is not acknowledged. */
  unlinkIdAck(w: ByteWriter, id: bigint, from: Pid, to: Pid): boolean {
    return this.#features.UNLINK_ID && this.#signal(w, from, op.UNLINK_ID_ACK, id, from, to);
  }

  /** {24, From, To}, reason; or {3, From, To, Reason} */
  exit(w: ByteWriter, from: Pid, to: Pid, reason: unknown): boolean {
    return this.#exitSignal(w, from, reason, op.PAYLOAD_EXIT, op.EXIT, from, to);
  }

  /** {26, From, To}, reason; or {8, From, To, Reason} */
  exit2(w: ByteWriter, from: Pid, to: Pid, reason: unknown): boolean {
    return this.#exitSignal(w, from, reason, op.PAYLOAD_EXIT2, op.EXIT2, from, to);
  }

  /** {19, From, PidOrName, Ref} */
  monitor(w: ByteWriter, from: Pid, target: Pid | Atom, ref: Ref): boolean {
    return this.#monitors(target) && this.#signal(w, from, op.MONITOR_P, from, target, ref);
  }

  /** {20, From, PidOrName, Ref} */
  demonitor(w: ByteWriter, from: Pid, target: Pid | Atom, ref: Ref): boolean {
    return this.#monitors(target) && this.#signal(w, from, op.DEMONITOR_P, from, target, ref);
  }

  /** {28, PidOrName, To, Ref}, reason; or {21, PidOrName, To, Ref, Reason} */
  monitorExit(w: ByteWriter, from: Pid | Atom, to: Pid, ref: Ref, reason: unknown): boolean {
    return (
      this.#monitors(from) &&
      this.#exitSignal(w, from, reason, op.PAYLOAD_MONITOR_P_EXIT, op.MONITOR_P_EXIT, from, to, ref)
    );
  }

  /** {7, From, To} */
  groupLeader(w: ByteWriter, from: Pid, to: Pid): boolean {
    return this.#signal(w, from, op.GROUP_LEADER, from, to);
  }

  /** {29, ReqId, From, GroupLeader, {Module, Function, Arity}, Options}, argument list */
  spawnRequest(
    w: ByteWriter,
    request: Ref,
    from: Pid,
    groupLeader: Pid,
    mfa: Tuple,
    options: readonly unknown[],
    args: unknown,
  ): boolean {
    if (!this.#features.SPAWN) return false;
    const start = this.#control(w, from, op.SPAWN_REQUEST, [request, from, groupLeader, mfa, options]);
    return this.#payload(w, start, args);
  }

  /** {31, ReqId, To, Flags, PidOrError} */
  spawnReply(w: ByteWriter, request: Ref, to: Pid, flags: number, result: Pid | Atom): boolean {
    return this.#features.SPAWN && this.#signal(w, undefined, op.SPAWN_REPLY, request, to, flags, result);
  }

  #monitors(target: Pid | Atom): boolean {
    return target instanceof Pid ? this.#features.DIST_MONITOR : this.#features.DIST_MONITOR_NAME;
  }

  /** If `sender` is set, the frame stays in order with other messages of this sender. */
  #signal(
    w: ByteWriter,
    sender: Pid | Atom | undefined,
    operation: number,
    ...elements: readonly unknown[]
  ): boolean {
    return this.#close(w, this.#control(w, sender, operation, elements));
  }

  #exitSignal(
    w: ByteWriter,
    sender: Pid | Atom,
    reason: unknown,
    payloadOperation: number,
    operation: number,
    ...elements: readonly unknown[]
  ): boolean {
    if (!this.#features.EXIT_PAYLOAD) return this.#signal(w, sender, operation, ...elements, reason);
    return this.#payload(w, this.#control(w, sender, payloadOperation, elements), reason);
  }

  /** Frequent messages write their control tuple step by step instead, which needs no array. */
  #control(
    w: ByteWriter,
    sender: Pid | Atom | undefined,
    operation: number,
    elements: readonly unknown[],
  ): number {
    const start = this.#open(w, 1 + elements.length, operation, sender);
    for (const element of elements) this.#field(w, start, element);
    return start;
  }

  #payload(w: ByteWriter, start: number, term: unknown): boolean {
    const { packed } = this;
    if (packed === undefined && !this.#headers) w.u8(op.VERSION_MAGIC);
    const payloadAt = w.position;
    try {
      if (packed !== undefined) packed.write(w, term);
      else {
        if (!this.#features.V4_NC) checkForOldNode(term);
        encodeInto(w, term, this.#indexes);
      }
    } catch (error) {
      this.#undo(w, start);
      throw error;
    }
    return this.#close(w, start, payloadAt);
  }

  #open(w: ByteWriter, arity: number, operation: number, from: Pid | Atom | undefined): number {
    const start = w.position;
    if (this.#headers) this.#begin(operation, from);
    const at = start + 4 + this.#gap;
    if (at + 4 > w.buffer.length) w.reserve(at + 4 - start);
    const { buffer } = w;
    buffer[at] = SMALL_TUPLE_EXT;
    buffer[at + 1] = arity;
    buffer[at + 2] = SMALL_INTEGER_EXT;
    buffer[at + 3] = operation;
    w.position = at + 4;
    return start;
  }

  #begin(operation: number, from: Pid | Atom | undefined): void {
    const bulk = this.#bulk;
    this.#from = from;
    this.#operation = operation;
    this.#mustWait = bulk !== undefined && !bulk.isEmpty && from !== undefined && bulk.holds(from);
    if (this.#atoms === undefined || this.#mustWait) {
      this.#indexes = undefined;
      this.#gap = EMPTY_HEADER_BYTES;
      return;
    }
    this.#indexes = this.#atoms;
    this.#atoms.begin();
    this.#gap = this.#gaps[operation]!;
  }

  #close(w: ByteWriter, start: number, payloadAt = -1): boolean {
    if (this.#headers) return this.#closeWithHeader(w, start, payloadAt);
    this.#check(w, start, w.position - start - 4);
    w.buffer[start + 4] = op.PASS_THROUGH;
    w.buffer[start + 5] = op.VERSION_MAGIC;
    w.setU32(start, w.position - start - 4);
    return true;
  }

  #closeWithHeader(w: ByteWriter, start: number, payloadAt: number): boolean {
    const bodyAt = start + 4 + this.#gap;
    const bytes = w.position - bodyAt;
    const isPacked = this.packed !== undefined;
    if (bytes > (isPacked ? OWN_FRAGMENT_DATA_BYTES : FRAGMENT_DATA_BYTES) + WHOLE_ABOVE_BYTES) {
      // The control tuple must fit into the first fragment. The queue accepts fragments only from a sender
      // with a pid.
      const controlBytes = payloadAt - bodyAt;
      const fits = payloadAt >= 0 && controlBytes <= FRAGMENT_DATA_BYTES;
      if (fits && this.#bulk !== undefined && this.#from instanceof Pid) {
        // The data of the first fragment is copied once more. So between Beamish nodes, this fragment holds
        // only the control tuple.
        const firstBytes = isPacked ? controlBytes : FRAGMENT_DATA_BYTES;
        return this.#closeInFragments(this.#bulk, this.#from, w, start, bodyAt, firstBytes);
      }
    }
    const indexes = this.#indexes;
    const gap = indexes === undefined ? EMPTY_HEADER_BYTES : HEADER_START_BYTES + indexes.headerBytes;
    this.#check(w, start, gap + bytes);
    if (gap !== this.#gap) {
      if (gap > this.#gap) w.reserve(gap - this.#gap);
      w.buffer.copyWithin(start + 4 + gap, bodyAt, bodyAt + bytes);
      w.position = start + 4 + gap + bytes;
    }
    const { buffer } = w;
    buffer[start + 4] = op.VERSION_MAGIC;
    buffer[start + 5] = op.DIST_HEADER;
    if (indexes === undefined) buffer[start + 6] = 0;
    else {
      indexes.write(buffer, start + 6);
      this.#gaps[this.#operation] = HEADER_START_BYTES + indexes.knownBytes;
    }
    w.setU32(start, gap + bytes);
    if (this.#mustWait) {
      this.#bulk!.frame(this.#from!, Buffer.from(buffer.subarray(start, w.position)));
      w.position = start;
    } else if (this.#bulk?.isEmpty === false && bytes <= FRAGMENT_DATA_BYTES + WHOLE_ABOVE_BYTES) {
      // Nobody waits for a monitor or a link. They often belong to a long message, and must not slow it down.
      if (payloadAt >= 0 || this.#operation === op.SPAWN_REPLY) this.#bulk.isOvertaken = true;
    }
    return true;
  }

  /** Splits a long message. Its first fragment is written now: later frames may use its header's atoms. */
  #closeInFragments(
    bulk: BulkQueue,
    from: Pid,
    w: ByteWriter,
    start: number,
    bodyAt: number,
    firstBytes: number,
  ): boolean {
    const bytes = w.position - bodyAt;
    this.#check(w, start, bytes);
    if (!bulk.hasSpaceFor(bytes))
      this.#refuse(
        w,
        start,
        `the other node reads too slowly: ${bulk.messageBytes} bytes of long messages are unsent, so ${bytes} more are not accepted (limits.unsentBytes). Wait for drained() between long messages, ask for fewer long replies at once, or raise the limit`,
      );
    const data = w.cut(bodyAt);
    w.position = start;
    if (this.#mustWait) {
      // At least two fragments, because a single one with its head could exceed the longest allowed frame.
      bulk.message(from, data, 0, this.#fragmentBytes(data.length, 2));
      return true;
    }
    const restBytes = data.length - firstBytes;
    const fragmentBytes = this.#fragmentBytes(restBytes, 1);
    const indexes = this.#indexes;
    const header = op.FRAGMENT_HEAD_BYTES + (indexes === undefined ? 1 : indexes.headerBytes);
    w.reserve(4 + header + firstBytes);
    w.setU32(start, header + firstBytes);
    const fragments = 1 + Math.ceil(restBytes / fragmentBytes);
    fragmentHead(w.buffer, start + 4, true, bulk.sequenceOf(from), fragments);
    if (indexes === undefined) w.buffer[start + 4 + op.FRAGMENT_HEAD_BYTES] = 0;
    else indexes.write(w.buffer, start + 4 + op.FRAGMENT_HEAD_BYTES);
    w.position = start + 4 + header;
    w.bytes(data.subarray(0, firstBytes));
    bulk.message(from, data, firstBytes, fragmentBytes);
    return true;
  }

  #fragmentBytes(bytes: number, leastParts: number): number {
    if (this.packed === undefined) return FRAGMENT_DATA_BYTES;
    return Math.ceil(bytes / Math.max(leastParts, Math.ceil(bytes / OWN_FRAGMENT_DATA_BYTES)));
  }

  #check(w: ByteWriter, start: number, bytes: number): void {
    if (bytes > this.#frameBytes)
      this.#refuse(
        w,
        start,
        `the message takes ${bytes} bytes, but at most ${this.#frameBytes} are allowed (limits.frameBytes)`,
      );
  }

  #refuse(w: ByteWriter, start: number, why: string): never {
    this.#undo(w, start);
    // Replaces the large buffer that the writer has allocated for the message.
    w.cut(start);
    throw new EncodeError(why);
  }

  #undo(w: ByteWriter, start: number): void {
    w.position = start;
    this.#indexes?.undo();
  }

  #field(w: ByteWriter, start: number, term: unknown): void {
    try {
      encodeInto(w, term, this.#indexes);
    } catch (error) {
      this.#undo(w, start);
      throw error;
    }
  }
}
