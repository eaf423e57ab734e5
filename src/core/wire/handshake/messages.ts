/**
 * Encodes and decodes the messages of the handshake. Decoders throw a `DecodeError` for malformed ones.
 *
 * @see erl_dist_protocol, Distribution Handshake
 */

import { DecodeError } from '../../errors.ts';
import { ByteReader } from '../../term/bytes/reader.ts';
import { ByteWriter } from '../../term/bytes/writer.ts';
import { DIGEST_BYTES } from './digest.ts';
import type { DistFlags } from './flags.ts';

/** Version 6 since OTP 23, version 5 before. */
export type HandshakeVersion = 5 | 6;

/**
 * Beamish nodes add this after their names: `BM`, version u8, capabilities u8, nonce. Erlang nodes ignore it.
 * Version 2 adds `namesPort` as u16, which is 0 if there is none. Version 3 adds the high byte of the
 * capabilities. Version 4 offers to encrypt, and adds the length of `route` as u16, and `route`. Later
 * versions of this extension must begin in the same way.
 */
export interface Extension {
  readonly capabilities: number;
  /** 32 unpredictable bytes, which make the proofs of this handshake unique. */
  readonly nonce: Uint8Array;
  /** Where the node listens, if it has global names and sends heartbeats: see `cluster/watch.ts`. */
  readonly namesPort?: number | undefined;
  /**
   * Set if the node offers to encrypt. On a loopback socket, the address and port of the initiator and then
   * of the acceptor, as this node sees them. On any other socket it is empty.
   */
  readonly route?: string | undefined;
}

/** All releases accept a higher version of the extension, and ignore unknown bits and further bytes. */
export const Capability = {
  MSGPACK: 1,
  /** The control messages CALL and REPLY. */
  CALLS: 2,
  /** The connection may go on in a stream that the other node opens: see `cluster/reversals.ts`. */
  REVERSIBLE: 4,
  /** This stream is no new connection. The existing one will go on in it. */
  REVERSES: 8,
  /** Each node sets these two bits, because 0.3.0 takes a node without them for an earlier release. */
  BASE: 16 | 128,
  /** The node passes a published value to its members: see `process/topic-delivery.ts`. */
  TOPICS: 256,
  /** The initiator only replaces a broken connection. Its program has not asked for one. */
  REPAIRS: 512,
  /** The acceptor's answer to `REPAIRS` after `disconnect()`: see `cluster/goodbye.ts`. */
  DISMISSES: 1_024,
  /** In MessagePack, the node reads strings with half of a surrogate pair. */
  HALVES: 2_048,
  /** The keys of the node hold receipts: see `entity/stateful/held-receipts.ts`. */
  RECEIPTS: 4_096,
} as const;

/**
 * Whether a node hosts entities: see `entity/placement/peer-states.ts`. The position in this list is in the
 * bits 32 and 64 of the capabilities.
 */
const ROLES = ['undeclared', 'no host', 'host', 'leaving'] as const;
export type Role = (typeof ROLES)[number];
export const roleBits = (role: Role): number => ROLES.indexOf(role) << 5;
export const roleOf = (capabilities: number): Role => ROLES[(capabilities >> 5) & 3]!;

/**
 * First message, from the initiator. Bytes after the name are ignored, except for an `Extension`.
 *
 * - version 6: `N`, flags u64, creation u32, name length u16, name
 * - version 5: `n`, version u16 = 5, flags u32, name up to the end
 */
export interface SendName {
  readonly version: HandshakeVersion;
  readonly flags: DistFlags;
  /** 0 in version 5, and if the initiator asks for a name. */
  readonly creation: number;
  /** Only the host if the initiator asks for a name (flag NAME_ME). */
  readonly name: string;
  /** Not possible in version 5. */
  readonly extension?: Extension | undefined;
}

/** The answers to a name, apart from `named:`, which is followed by a name. */
export type StatusWord = 'ok' | 'ok_simultaneous' | 'nok' | 'not_allowed' | 'alive';

/** Second message, from the acceptor: `s`, word. `named:` precedes name length u16, name, creation u32. */
export type SendStatus =
  | { readonly status: StatusWord }
  | { readonly status: 'named'; readonly name: string; readonly creation: number };

/**
 * Third message, from the acceptor. Bytes after the name are ignored, except for an `Extension`.
 *
 * - version 6: `N`, flags u64, challenge u32, creation u32, name length u16, name
 * - version 5: `n`, version u16 = 5, flags u32, challenge u32, name up to the end
 */
export interface SendChallenge extends SendName {
  readonly challenge: number;
}

/**
 * The initiator sends this message if its name was sent with version 5, and the challenge has version 6: `c`,
 * upper half of the flags u32, creation u32.
 */
export interface SendComplement {
  readonly flagsHigh: DistFlags;
  readonly creation: number;
}

/** Fourth message, from the initiator: `r`, challenge u32, digest (16 bytes). */
export interface SendChallengeReply {
  readonly challenge: number;
  readonly digest: Uint8Array;
}

const TAG_NAME_6 = 0x4e; // N
const TAG_NAME_5 = 0x6e; // n
const TAG_STATUS = 0x73; // s
const TAG_COMPLEMENT = 0x63; // c
const TAG_CHALLENGE_REPLY = 0x72; // r
const TAG_CHALLENGE_ACK = 0x61; // a

const EXTENSION = 0x424d; // BM
export const NONCE_BYTES = 32;

/** Keeps long texts of unknown senders out of the log. */
const MAX_STATUS_BYTES = 32;

/** How many bytes the length before each message has: 4 over TLS, as in OTP's inet_tls_dist, otherwise 2. */
export type LengthBytes = 2 | 4;

export function framed(body: Uint8Array, lengthBytes: LengthBytes = 2): Uint8Array {
  const writer = new ByteWriter(lengthBytes + body.length);
  if (lengthBytes === 2) writer.u16(body.length);
  else writer.u32(body.length);
  writer.bytes(body);
  return writer.toBytes();
}

export function encodeName(message: SendName): Uint8Array {
  return encodeNameOrChallenge(message, undefined);
}

export function decodeName(body: Uint8Array): SendName {
  const reader = new ByteReader(body);
  const tag = reader.u8('a send_name');
  if (tag === TAG_NAME_6) {
    const flags = reader.u64('flags');
    const creation = reader.u32('creation');
    const name = readName(reader, reader.u16('name length'));
    return { version: 6, flags, creation, name, extension: readExtension(reader) };
  }
  if (tag === TAG_NAME_5) {
    readVersion5(reader);
    const flags = BigInt(reader.u32('flags'));
    return { version: 5, flags, creation: 0, name: readName(reader, reader.remaining) };
  }
  throw unexpected('a node name (send_name, N or n)', tag);
}

export function encodeStatus(message: SendStatus): Uint8Array {
  const writer = new ByteWriter(64);
  writer.u8(TAG_STATUS);
  if (message.status !== 'named') {
    writer.latin1(message.status);
    return writer.toBytes();
  }
  writer.latin1('named:');
  writeName(writer, message.name);
  writer.u32(message.creation);
  return writer.toBytes();
}

export function decodeStatus(body: Uint8Array): SendStatus {
  const reader = new ByteReader(body);
  const tag = reader.u8('a send_status');
  if (tag !== TAG_STATUS) throw unexpected('send_status (s)', tag);
  if (reader.remaining >= 6 && reader.buffer.toString('latin1', 1, 7) === 'named:') {
    reader.bytes(6);
    const name = readName(reader, reader.u16('name length'));
    return { status: 'named', name, creation: reader.u32('creation') };
  }
  const status = reader.latin1(Math.min(reader.remaining, MAX_STATUS_BYTES));
  switch (status) {
    case 'ok':
    case 'ok_simultaneous':
    case 'nok':
    case 'not_allowed':
    case 'alive':
      return { status };
    default:
      throw new DecodeError(`unknown status ${JSON.stringify(status)}`, 1);
  }
}

/** The initiator answers the status `alive` with `s`, then `true` or `false`. */
export function encodeStatusReply(wanted: boolean): Uint8Array {
  return Buffer.from(wanted ? 'strue' : 'sfalse', 'latin1');
}

export function decodeStatusReply(body: Uint8Array): boolean {
  const reader = new ByteReader(body);
  const tag = reader.u8('a send_status');
  if (tag !== TAG_STATUS) throw unexpected('send_status (s)', tag);
  const word = reader.latin1(Math.min(reader.remaining, MAX_STATUS_BYTES));
  if (word === 'true') return true;
  if (word === 'false') return false;
  throw new DecodeError(`expected the status true or false, got ${JSON.stringify(word)}`, 1);
}

export function encodeChallenge(message: SendChallenge): Uint8Array {
  return encodeNameOrChallenge(message, message.challenge);
}

export function decodeChallenge(body: Uint8Array): SendChallenge {
  const reader = new ByteReader(body);
  const tag = reader.u8('a send_challenge');
  if (tag === TAG_NAME_6) {
    const flags = reader.u64('flags');
    const challenge = reader.u32('challenge');
    const creation = reader.u32('creation');
    const name = readName(reader, reader.u16('name length'));
    return { version: 6, flags, challenge, creation, name, extension: readExtension(reader) };
  }
  if (tag === TAG_NAME_5) {
    readVersion5(reader);
    const flags = BigInt(reader.u32('flags'));
    const challenge = reader.u32('challenge');
    return { version: 5, flags, challenge, creation: 0, name: readName(reader, reader.remaining) };
  }
  throw unexpected('send_challenge (N or n)', tag);
}

export function encodeComplement(message: SendComplement): Uint8Array {
  const writer = new ByteWriter(9);
  writer.u8(TAG_COMPLEMENT);
  writer.u32(Number(message.flagsHigh & 0xffffffffn));
  writer.u32(message.creation);
  return writer.toBytes();
}

export function decodeComplement(body: Uint8Array): SendComplement {
  const reader = new ByteReader(body);
  const tag = reader.u8('a send_complement');
  if (tag !== TAG_COMPLEMENT) throw unexpected('send_complement (c)', tag);
  return { flagsHigh: BigInt(reader.u32('flags')), creation: reader.u32('creation') };
}

export function encodeChallengeReply(message: SendChallengeReply): Uint8Array {
  const writer = new ByteWriter(5 + DIGEST_BYTES);
  writer.u8(TAG_CHALLENGE_REPLY);
  writer.u32(message.challenge);
  writer.bytes(message.digest);
  return writer.toBytes();
}

export function decodeChallengeReply(body: Uint8Array): SendChallengeReply {
  const reader = new ByteReader(body);
  const tag = reader.u8('a send_challenge_reply');
  if (tag !== TAG_CHALLENGE_REPLY) throw unexpected('send_challenge_reply (r)', tag);
  return { challenge: reader.u32('challenge'), digest: readDigest(reader) };
}

/** Last message, from the acceptor: `a`, digest (16 bytes). */
export function encodeChallengeAck(digest: Uint8Array): Uint8Array {
  const writer = new ByteWriter(1 + DIGEST_BYTES);
  writer.u8(TAG_CHALLENGE_ACK);
  writer.bytes(digest);
  return writer.toBytes();
}

export function decodeChallengeAck(body: Uint8Array): Uint8Array {
  const reader = new ByteReader(body);
  const tag = reader.u8('a send_challenge_ack');
  if (tag !== TAG_CHALLENGE_ACK) throw unexpected('send_challenge_ack (a)', tag);
  return readDigest(reader);
}

function encodeNameOrChallenge(message: SendName, challenge: number | undefined): Uint8Array {
  const writer = new ByteWriter(64);
  if (message.version === 6) {
    writer.u8(TAG_NAME_6);
    writer.u64(message.flags);
    if (challenge !== undefined) writer.u32(challenge);
    writer.u32(message.creation);
    writeName(writer, message.name);
    if (message.extension !== undefined) writeExtension(writer, message.extension);
  } else {
    writer.u8(TAG_NAME_5);
    writer.u16(5);
    writer.u32(Number(message.flags & 0xffffffffn));
    if (challenge !== undefined) writer.u32(challenge);
    writer.utf8(message.name);
  }
  return writer.toBytes();
}

function writeName(writer: ByteWriter, name: string): void {
  const bytes = Buffer.from(name, 'utf8');
  writer.u16(bytes.length);
  writer.bytes(bytes);
}

function readName(reader: ByteReader, count: number): string {
  const at = reader.position;
  const bytes = reader.bytes(count, 'name');
  const name = bytes.toString('utf8');
  if (Buffer.byteLength(name) !== count || !Buffer.from(name).equals(bytes))
    throw new DecodeError('the name is not UTF-8', at);
  return name;
}

function writeExtension(writer: ByteWriter, { capabilities, nonce, namesPort, route }: Extension): void {
  writer.u16(EXTENSION);
  const version = route !== undefined ? 4 : capabilities > 0xff ? 3 : namesPort === undefined ? 1 : 2;
  writer.u8(version);
  writer.u8(capabilities & 0xff);
  writer.bytes(nonce);
  if (version >= 2) writer.u16(namesPort ?? 0);
  if (version >= 3) writer.u8(capabilities >> 8);
  if (route !== undefined) writeName(writer, route);
}

function readExtension(reader: ByteReader): Extension | undefined {
  const version = reader.remaining >= 3 && reader.u16() === EXTENSION ? reader.u8() : 0;
  if (version === 0) return undefined;
  const first = { capabilities: reader.u8('capabilities'), nonce: reader.bytes(NONCE_BYTES, 'nonce') };
  const namesPort = version >= 2 && reader.remaining >= 2 ? reader.u16() : 0;
  if (version >= 3 && reader.remaining >= 1) first.capabilities |= reader.u8() << 8;
  const offer = version >= 4 && reader.remaining >= 2 && { route: reader.latin1(reader.u16()) };
  return { ...first, ...(namesPort !== 0 && { namesPort }), ...offer };
}

function readVersion5(reader: ByteReader): void {
  const version = reader.u16('version');
  if (version !== 5) throw new DecodeError(`expected version 5, got ${version}`, 1);
}

function readDigest(reader: ByteReader): Uint8Array {
  if (reader.remaining !== DIGEST_BYTES)
    throw new DecodeError(
      `expected a digest of ${DIGEST_BYTES} bytes, got ${reader.remaining}`,
      reader.position,
    );
  return reader.rest();
}

function unexpected(wanted: string, tag: number): DecodeError {
  return new DecodeError(`expected a ${wanted}, got a message that starts with byte ${tag}`, 0);
}
