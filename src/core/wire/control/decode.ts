/**
 * Decodes the frames that follow the handshake, and calls a `ControlSink` for each control message. A control
 * message begins with the control tuple, which names the operation and the processes. The payload follows: a
 * message or an exit reason, for example.
 *
 * An empty frame is a tick. The other frames of a connection have one of two forms:
 *
 * - pass-through: 112, then 131 and the control tuple, then 131 and the payload, if there is one
 * - with a distribution header: 131, 68, the header (see `atom-cache.ts`), control tuple, payload. A long
 *   message is sent in fragments: 131, 69 (first fragment) or 70 (all others), sequence number u64, fragment
 *   number u64, the header (first fragment only), data
 *
 * @see https://www.erlang.org/doc/apps/erts/erl_dist_protocol.html#protocol-between-connected-nodes
 */
import { DecodeError, LimitError, messageOf } from '../../errors.ts';
import type { Heap } from '../../platform/index.ts';
import type { Atom } from '../../term/atom.ts';
import { Pid, type Ref } from '../../term/identifiers.ts';
import {
  COMPRESSED,
  countAsYoung,
  NEW_PID_EXT,
  PID_EXT,
  recycleLong,
  type Spares,
  type TermDecoder,
} from '../../term/index.ts';
import { Tuple } from '../../term/tuple.ts';
import { MSGPACK_MAGIC } from '../payload/heads.ts';
import type { PayloadCodec } from '../payload/payload.ts';
import { Unreadable } from '../payload/unreadable.ts';
import { Assembly, type AssemblyLimits, type Whole } from './assembly.ts';
import { AtomReader } from './atom-cache.ts';
import * as op from './operations.ts';
import type { ControlSink } from './sink.ts';

interface DistDecoderOptions {
  /** The node that sends the frames. Links, monitors and calls from processes of other nodes are errors. */
  readonly peer: string;
  /** No other code may use it while a frame is decoded. */
  readonly terms: TermDecoder;
  /** Uses the same `terms`, which know the first elements of a message that cannot be read. */
  readonly packed?: Pick<PayloadCodec, 'read'> | undefined;
  /** Can also be set later, before the first frame. */
  readonly sink?: ControlSink;
  /**
   * Whether frames have a distribution header. They do if both nodes have the flag DIST_HDR_ATOM_CACHE or
   * FRAGMENTS. @default false
   */
  readonly headers?: boolean;
  readonly fragments?: AssemblyLimits | undefined;
  /** Without it, each message in fragments gets new memory. */
  readonly spares?: Spares | undefined;
  /** A payload that does not fit into it is `Unreadable`, unless the sink calls the payload essential. */
  readonly heap?: Heap | undefined;
}

/**
 * The operations with a trace token (a term that Erlang uses for tracing), and the same operations without
 * it.
 */
const UNTRACED: ReadonlyMap<number, number> = new Map([
  [op.SEND_TT, op.SEND],
  [op.ALIAS_SEND_TT, op.ALIAS_SEND],
  [op.EXIT_TT, op.EXIT],
  [op.EXIT2_TT, op.EXIT2],
  [op.PAYLOAD_EXIT_TT, op.PAYLOAD_EXIT],
  [op.PAYLOAD_EXIT2_TT, op.PAYLOAD_EXIT2],
  [op.SPAWN_REQUEST_TT, op.SPAWN_REQUEST],
  [op.SPAWN_REPLY_TT, op.SPAWN_REPLY],
]);

/** Of a message that cannot be read. They show what kind of message it is, and all could fill the heap. */
const KEPT_ELEMENTS = 16;

/** This class creates no objects besides the messages themselves, because its code runs for each message. */
export class DistDecoder {
  readonly #peer: string;
  readonly #terms: TermDecoder;
  readonly #packed: Pick<PayloadCodec, 'read'> | undefined;
  readonly #heap: Heap | undefined;
  sink!: ControlSink;
  /** Set if the peer sends heartbeats, which are frames of one byte. */
  onBeat: ((beat: number) => void) | undefined;
  readonly #atoms: AtomReader | undefined;
  readonly #assembly: Assembly | undefined;

  // The current message:
  /** The start of its frame. Errors count their offset from here. */
  #start = 0;
  #operation = 0;
  #arity = 0;
  #hasToken = false;
  #token: unknown;
  /** Set if only the beginning of the message is here, because the message is too long. */
  #tooLong: LimitError | undefined;

  constructor(options: DistDecoderOptions) {
    this.#peer = options.peer;
    this.#terms = options.terms;
    this.#packed = options.packed;
    this.#heap = options.heap;
    if (options.sink !== undefined) this.sink = options.sink;
    if (options.headers) this.#atoms = new AtomReader();
    if (options.headers && options.fragments !== undefined)
      this.#assembly = new Assembly(options.fragments, options.spares);
  }

  /**
   * Decodes the frame in `buffer[start..end)`, without its length, and calls the sink.
   * @param isOwn - whether the frame is alone in its memory. Then a long binary may stay there
   * @param tooLong - set if these bytes are only the beginning of the frame
   * @throws DecodeError for a wrong frame or control tuple, LimitError for too many incomplete messages. The
   *   connection must be closed then
   */
  frame(buffer: Buffer, start: number, end: number, isOwn = false, tooLong?: LimitError): void {
    this.#terms.isOwn = isOwn;
    this.#tooLong = tooLong;
    if (start === end) {
      this.sink.tick();
      return;
    }
    if (end - start === 1 && this.onBeat !== undefined) {
      this.onBeat(buffer[start]!);
      return;
    }
    if (this.#atoms !== undefined) {
      this.#headerFrame(this.#atoms, buffer, start, end);
      return;
    }
    const first = buffer[start]!;
    if (first !== op.PASS_THROUGH) {
      if (first === op.VERSION_MAGIC)
        throw new DecodeError(
          'got a frame with a distribution header (131), but the handshake has agreed on frames without it (112)',
          0,
        );
      throw new DecodeError(`expected a pass-through frame (112), got ${first}`, 0);
    }
    if (buffer[start + 1] !== op.VERSION_MAGIC || end - start < 2)
      throw new DecodeError('expected the version byte 131', 1);
    this.#message(undefined, buffer, start, start + 2, end);
  }

  #headerFrame(atoms: AtomReader, buffer: Buffer, start: number, end: number): void {
    if (end - start < 2 || buffer[start] !== op.VERSION_MAGIC || buffer[start + 1] !== op.DIST_HEADER) {
      this.#fragment(atoms, buffer, start, end);
      return;
    }
    const position = atoms.read(buffer, start + 2, end, start);
    this.#message(atoms.refs, buffer, start, position, end);
  }

  #message(
    refs: readonly Atom[] | undefined,
    buffer: Buffer,
    start: number,
    position: number,
    end: number,
  ): void {
    const terms = this.#terms;
    this.#start = start;
    terms.begin(buffer, start, end);
    if (refs !== undefined) terms.atomRefs = refs;
    terms.position = position;
    this.#arity = terms.readTupleHeader();
    if (this.#arity === 0) this.#fail('the control tuple is empty');
    this.#operation = terms.readInteger();
    this.#hasToken = false;
    this.#control();
  }

  #fragment(atoms: AtomReader, buffer: Buffer, start: number, end: number): void {
    if (buffer[start] !== op.VERSION_MAGIC)
      throw new DecodeError(`expected a frame with a distribution header (131), got ${buffer[start]}`, 0);
    const kind = end - start < 2 ? undefined : buffer[start + 1];
    if (kind !== op.FIRST_FRAGMENT && kind !== op.NEXT_FRAGMENT)
      throw new DecodeError(
        `expected a distribution header (68, 69 or 70), got ${kind ?? 'no more bytes'}`,
        1,
      );
    const assembly = this.#assembly;
    if (assembly === undefined) throw new DecodeError('got a fragment, but the nodes use no fragments', 1);
    if (end - start < op.FRAGMENT_HEAD_BYTES) throw new DecodeError('a fragment is cut off', end - start);
    const sequence = buffer.readBigUInt64BE(start + 2);
    const fragment = buffer.readBigUInt64BE(start + 10);
    if (fragment === 0n) throw new DecodeError('a fragment has the number 0', 10);
    let position = start + op.FRAGMENT_HEAD_BYTES;
    if (kind === op.FIRST_FRAGMENT) {
      position = atoms.read(buffer, position, end, start);
      if (fragment === 1n) {
        this.#message(atoms.refs, buffer, start, position, end);
        return;
      }
      assembly.start(sequence, fragment, [...atoms.refs]);
    }
    this.#joined(assembly.next(sequence, fragment, buffer.subarray(position, end), this.#tooLong));
  }

  #joined(whole: Whole | undefined): void {
    if (whole === undefined) return;
    this.#terms.isOwn = whole.tooLong === undefined;
    this.#tooLong = whole.tooLong;
    this.#message(whole.refs, whole.data, 0, 0, whole.data.length);
    recycleLong(whole.data);
  }

  /**
   * Returns the memory for the rest of a fragment that has arrived in part, so that its data is copied only
   * once. Call `targetFilled` when the memory is full. Returns undefined if that is not possible, for example
   * if the frame is no fragment. Then pass the whole frame to `frame`.
   * @param length - the length of the whole frame
   */
  target(buffer: Buffer, start: number, end: number, length: number): Buffer | undefined {
    const assembly = this.#assembly;
    if (assembly === undefined || end - start < op.FRAGMENT_HEAD_BYTES) return undefined;
    const kind = buffer[start + 1]!;
    if (buffer[start] !== op.VERSION_MAGIC || (kind !== op.NEXT_FRAGMENT && kind !== op.FIRST_FRAGMENT))
      return undefined;
    const sequence = buffer.readBigUInt64BE(start + 2);
    const fragment = buffer.readBigUInt64BE(start + 10);
    let position = start + op.FRAGMENT_HEAD_BYTES;
    if (kind === op.FIRST_FRAGMENT) {
      if (fragment < 2n) return undefined;
      const atoms = this.#atoms!;
      try {
        position = atoms.read(buffer, position, end, start);
      } catch (error) {
        // The header may not have arrived completely. Reading it again with the whole frame does no harm.
        if (error instanceof DecodeError) return undefined;
        throw error;
      }
      assembly.start(sequence, fragment, [...atoms.refs]);
    }
    return assembly.target(sequence, fragment, buffer.subarray(position, end), length - (position - start));
  }

  targetFilled(): void {
    this.#joined(this.#assembly?.targetFilled());
  }

  /** Call it after each chunk. Drops the last frame, so that an idle connection does not keep it. */
  release(): void {
    const terms = this.#terms;
    terms.release();
    countAsYoung(terms.copiedBytes);
    terms.copiedBytes = 0;
  }

  /** The most frequent operations come first. */
  #control(): void {
    const terms = this.#terms;
    switch (this.#operation) {
      case op.SEND_SENDER: {
        this.#expect(3);
        const from = terms.readPid();
        const to = terms.readPid();
        terms.receiver = to;
        this.sink.send(from, to, this.#payload());
        return;
      }
      case op.SEND: {
        this.#expect(3);
        terms.readAtom();
        const to = terms.readPid();
        terms.receiver = to;
        this.sink.send(undefined, to, this.#payload());
        return;
      }
      case op.REG_SEND: {
        this.#expect(4);
        const from = terms.readPid();
        terms.readAtom();
        const toName = terms.readAtom();
        terms.receiver = toName;
        this.sink.regSend(from, toName, this.#payload());
        return;
      }
      case op.ALIAS_SEND: {
        this.#expect(3);
        const from = terms.readPid();
        const alias = terms.readRef();
        this.sink.aliasSend(from, alias, this.#payload(alias));
        return;
      }
      case op.CALL: {
        const isTimed = this.#arity === 6;
        if (!isTimed) this.#expect(4);
        const from = this.#peerPid();
        const target = this.#pidOrAtom();
        const ref = terms.readRef();
        const time = isTimed ? ([terms.readInteger(), terms.readInteger()] as const) : undefined;
        terms.receiver = target;
        if (time === undefined) this.sink.call(from, target, ref, this.#payload());
        else this.sink.call(from, target, ref, this.#payload(), time);
        return;
      }
      case op.REPLY: {
        this.#expect(2);
        const ref = terms.readRef();
        this.sink.reply(ref, this.#payload(ref));
        return;
      }
      case op.MONITOR_P: {
        this.#expect(4);
        const from = this.#peerPid();
        const target = this.#pidOrAtom();
        this.sink.monitor(from, target, terms.readRef());
        return;
      }
      case op.DEMONITOR_P: {
        this.#expect(4);
        const from = terms.readPid();
        const target = this.#pidOrAtom();
        this.sink.demonitor(from, target, terms.readRef());
        return;
      }
      case op.PAYLOAD_MONITOR_P_EXIT: {
        this.#expect(4);
        const from = this.#pidOrAtom();
        const to = terms.readPid();
        const ref = terms.readRef();
        this.sink.monitorExit(from, to, ref, this.#payload());
        return;
      }
      default:
        this.#rareControl();
    }
  }

  #rareControl(): void {
    const terms = this.#terms;
    const { sink } = this;
    const operation = this.#operation;
    switch (operation) {
      case op.LINK: {
        this.#expect(3);
        const from = this.#peerPid();
        sink.link(from, terms.readPid());
        return;
      }
      case op.UNLINK: {
        this.#expect(3);
        const from = terms.readPid();
        sink.unlink(from, terms.readPid());
        return;
      }
      case op.UNLINK_ID:
      case op.UNLINK_ID_ACK: {
        this.#expect(4);
        const id = terms.readBigInteger();
        if (id < 1n || id > 0xffff_ffff_ffff_ffffn) this.#fail('expected an unlink id of 1..2^64-1');
        const from = terms.readPid();
        const to = terms.readPid();
        if (operation === op.UNLINK_ID) sink.unlinkId(id, from, to);
        else sink.unlinkIdAck(id, from, to);
        return;
      }
      case op.PAYLOAD_EXIT:
      case op.PAYLOAD_EXIT2: {
        this.#expect(3);
        const from = terms.readPid();
        const to = terms.readPid();
        const reason = this.#payload();
        if (operation === op.PAYLOAD_EXIT) sink.exit(from, to, reason);
        else sink.exit2(from, to, reason);
        return;
      }
      case op.EXIT:
      case op.EXIT2: {
        this.#expect(4);
        const from = terms.readPid();
        const to = terms.readPid();
        const reason = this.#oldReason();
        if (operation === op.EXIT) sink.exit(from, to, reason);
        else sink.exit2(from, to, reason);
        return;
      }
      case op.MONITOR_P_EXIT: {
        this.#expect(5);
        const from = this.#pidOrAtom();
        const to = terms.readPid();
        const ref = terms.readRef();
        sink.monitorExit(from, to, ref, this.#oldReason());
        return;
      }
      case op.GROUP_LEADER: {
        this.#expect(3);
        const from = terms.readPid();
        sink.groupLeader(from, terms.readPid());
        return;
      }
      case op.SPAWN_REQUEST: {
        this.#expect(6);
        const request = terms.readRef();
        const from = terms.readPid();
        const groupLeader = terms.readPid();
        const mfa = terms.readTerm();
        if (!(mfa instanceof Tuple) || mfa.length !== 3)
          this.#fail('expected {Module, Function, Arity} in SPAWN_REQUEST');
        const options = terms.readTerm();
        sink.spawnRequest(request, from, groupLeader, mfa, options, this.#payload());
        return;
      }
      case op.SPAWN_REPLY: {
        this.#expect(5);
        const request = terms.readRef();
        const to = terms.readPid();
        const flags = terms.readInteger();
        sink.spawnReply(request, to, flags, this.#pidOrAtom());
        return;
      }
      case op.SEND_SENDER_TT:
      case op.REG_SEND_TT:
        this.#sendWithToken(operation === op.REG_SEND_TT);
        return;
      case op.ALTACT_SIG_SEND:
        this.#altact();
        return;
      default: {
        const untraced = UNTRACED.get(operation);
        if (untraced === undefined) {
          sink.unknown(operation);
          return;
        }
        this.#operation = untraced;
        this.#hasToken = true;
        this.#control();
      }
    }
  }

  /** {23, From, To, Token} or {16, From, '', Name, Token}. Only Beamish nodes send a text as the token. */
  #sendWithToken(isNamed: boolean): void {
    const terms = this.#terms;
    this.#hasToken = true;
    this.#expect(isNamed ? 4 : 3);
    const from = terms.readPid();
    if (isNamed) terms.readAtom();
    const to = isNamed ? terms.readAtom() : terms.readPid();
    terms.receiver = to;
    const message = this.#payload();
    const token = this.#token;
    // With the option `binaries: 'bytes'`, texts arrive as bytes.
    const trace = token instanceof Uint8Array ? Buffer.from(token).toString() : token;
    if (typeof trace === 'string') this.sink.sendTraced(from, to, message, trace);
    else if (to instanceof Pid) this.sink.send(from, to, message);
    else this.sink.regSend(from, to, message);
  }

  /**
   * ALTACT_SIG_SEND: {37, Flags, From, To} or {37, Flags, From, To, Token}. Since OTP 28, Erlang nodes send
   * this operation instead of ALIAS_SEND and for priority messages, but only to nodes with the flag
   * ALTACT_SIG. Beamish nodes do not have this flag. So only the tests need this method. Priority messages
   * are handled like all others.
   */
  #altact(): void {
    const terms = this.#terms;
    if (this.#arity < 4) this.#expect(4);
    const flags = terms.readInteger();
    this.#hasToken = (flags & op.ALTACT_TOKEN) !== 0;
    this.#expect(4);
    const from = terms.readPid();
    const alias = (flags & op.ALTACT_ALIAS) === 0 ? undefined : terms.readRef();
    const named = alias === undefined && (flags & op.ALTACT_NAME) !== 0;
    const name = named ? terms.readAtom() : undefined;
    const pid = alias === undefined && name === undefined ? terms.readPid() : undefined;
    terms.receiver = name ?? pid;
    const payload = this.#payload(alias);
    if ((flags & op.ALTACT_EXIT) !== 0) {
      if (pid === undefined) this.sink.unknown(op.ALTACT_SIG_SEND);
      else this.sink.exit2(from, pid, payload);
    } else if (alias !== undefined) this.sink.aliasSend(from, alias, payload);
    else if (name !== undefined) this.sink.regSend(from, name, payload);
    else if (pid !== undefined) this.sink.send(from, pid, payload);
  }

  /** Ignores bytes after a payload in Erlang's format, as OTP does. */
  #payload(answered?: Ref): unknown {
    const terms = this.#terms;
    if (this.#hasToken && !this.#readToken()) return this.#token;
    const { buffer, position, end } = terms;
    if (position >= end) this.#fail('the payload is missing');
    const first = buffer[position];
    const packed = first === MSGPACK_MAGIC ? this.#packed : undefined;
    if (this.#atoms !== undefined || packed !== undefined) return this.#value(packed, answered);
    if (first !== op.VERSION_MAGIC) this.#fail(`expected the version byte 131 of a payload, got ${first}`);
    if (buffer[position + 1] === COMPRESSED && position + 1 < end)
      this.#fail('got a compressed payload, which is not allowed in frames');
    terms.position = position + 1;
    return this.#value(undefined, answered);
  }

  /** Peers without the flag EXIT_PAYLOAD send the reason as the last element of the control tuple. */
  #oldReason(): unknown {
    return this.#hasToken && !this.#readToken() ? this.#token : this.#value();
  }

  /**
   * The trace token comes before the payload, or before the reason in the control tuple. Returns false if it
   * is `Unreadable`.
   */
  #readToken(): boolean {
    this.#token = this.#value();
    this.#terms.outermost = undefined;
    return !(this.#token instanceof Unreadable);
  }

  /**
   * Returns an `Unreadable` if the value cannot be read. Only this message is lost then, because the frame
   * has a known end.
   * @param packed - reads the value if it has the format of Beamish nodes
   * @param answered - the call that the value answers
   */
  #value(packed?: Pick<PayloadCodec, 'read'>, answered?: Ref): unknown {
    const terms = this.#terms;
    terms.beginGuard(this.#heap);
    const to = answered ?? terms.receiver;
    if (terms.guard !== undefined && to !== undefined && this.sink.isEssential?.(to)) terms.endGuard();
    try {
      return packed === undefined
        ? terms.readTerm()
        : packed.read(terms.buffer, terms.position, terms.end, this.#start);
    } catch (thrown) {
      // Any other error means that JavaScript cannot hold the value: the stack is full, for example, or a
      // `Map` has too many keys.
      const error =
        thrown instanceof DecodeError || thrown instanceof LimitError
          ? thrown
          : new DecodeError(messageOf(thrown), terms.position - this.#start, { cause: thrown });
      // `filter` leaves out the places of elements that were not read.
      const start = terms.outermost?.slice(0, KEPT_ELEMENTS).filter(() => true) ?? [];
      terms.outermost = undefined;
      return new Unreadable(this.#tooLong ?? error, new Tuple(start));
    } finally {
      terms.endGuard();
    }
  }

  #pidOrAtom(): Pid | Atom {
    const tag = this.#terms.peekTag();
    return tag === NEW_PID_EXT || tag === PID_EXT ? this.#terms.readPid() : this.#terms.readAtom();
  }

  #peerPid(): Pid {
    const pid = this.#terms.readPid();
    if (pid.node !== this.#peer)
      this.#fail(`expected a process of ${this.#peer}, got one of ${JSON.stringify(pid.node)}`);
    return pid;
  }

  #expect(elements: number): void {
    const expected = this.#hasToken ? elements + 1 : elements;
    if (this.#arity !== expected)
      this.#fail(`expected ${expected} elements in control operation ${this.#operation}, got ${this.#arity}`);
  }

  #fail(message: string): never {
    const { position } = this.#terms;
    throw new DecodeError(message, position - this.#start);
  }
}
