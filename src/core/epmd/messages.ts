/**
 * Encodes and decodes the messages of the port mapper (EPMD).
 *
 * All numbers are big-endian. A connection has one request. The port mapper closes it after its response,
 * except after the response to a registration.
 *
 * @see erl_dist_protocol, EPMD Protocol
 */
import { isUtf8 } from 'node:buffer';
import { DecodeError, LimitError } from '../errors.ts';
import { ByteReader } from '../term/bytes/reader.ts';
import { ByteWriter } from '../term/bytes/writer.ts';

export const NODE_TYPE_NORMAL = 77;
export const NODE_TYPE_HIDDEN = 72;
export const PROTOCOL_TCP = 0;
/** Distribution protocol versions that this package speaks: 5 (before OTP 23) and 6 (OTP 23 and later). */
export const HIGHEST_VERSION = 6;
export const LOWEST_VERSION = 5;
/**
 * Lowest creation of a node. Lower numbers had another meaning before OTP 23: a receiver may take them for
 * "any creation".
 */
export const LOWEST_CREATION = 4;
/** OTP's port mapper cannot look up a name of exactly this length. */
const MAX_NAME_BYTES = 255;
export const MAX_REQUEST_BYTES = 1024;

const ALIVE2_REQ = 120;
const PORT_PLEASE2_REQ = 122;
const NAMES_REQ = 110;
const DUMP_REQ = 100;
const KILL_REQ = 107;
const STOP_REQ = 115;

const ALIVE2_RESP = 121;
const ALIVE2_X_RESP = 118;
const PORT2_RESP = 119;

/** OTP's port mapper sends the same number when it refuses a registration. */
const REFUSED_CREATION = 99;
const VERSION_WITH_LONG_CREATION = 6;

export interface Registration {
  readonly name: string;
  readonly port: number;
  /** Hidden nodes of OTP 23 to 29 send `NODE_TYPE_NORMAL` too. */
  readonly nodeType: number;
  /** 0: TCP over IPv4 or IPv6. */
  readonly protocol: number;
  readonly highestVersion: number;
  readonly lowestVersion: number;
  readonly extra: Uint8Array;
}

/**
 * Returns the addresses of this machine at which other nodes ask for the port of a node. `*` stands for all
 * addresses. Beamish nodes send the addresses in `extra`.
 */
export function addressesOf(node: Registration): string[] {
  return isErlang(node) ? ['*'] : Buffer.from(node.extra).toString('latin1').split(',');
}

/** Erlang nodes send nothing in `extra`. */
export function isErlang({ extra }: Registration): boolean {
  return extra.length === 0;
}

// ---- requests

/**
 * A request: length u16, then a body that begins with the operation.
 *
 * - `ALIVE2_REQ` 120 registers a node: port u16, node type u8, protocol u8, highest version u16, lowest
 *   version u16, name length u16, name, extra length u16, extra. The registration lasts as long as the
 *   connection.
 * - `PORT_PLEASE2_REQ` 122 looks a node up: name, without a length. One NUL after it is ignored.
 * - `NAMES_REQ` 110, `DUMP_REQ` 100, `KILL_REQ` 107: nothing else. Further bytes are ignored.
 * - `STOP_REQ` 115: name.
 */
export type EpmdRequest =
  | { readonly type: 'ALIVE2_REQ'; readonly registration: Registration }
  /** A well-formed registration of a name that cannot be registered. */
  | { readonly type: 'bad_alive2'; readonly highestVersion: number; readonly problem: string }
  | { readonly type: 'PORT_PLEASE2_REQ'; readonly name: string }
  | { readonly type: 'NAMES_REQ' }
  | { readonly type: 'DUMP_REQ' }
  | { readonly type: 'KILL_REQ' }
  | { readonly type: 'STOP_REQ'; readonly name: string };

export function encodeRequest(request: Exclude<EpmdRequest, { type: 'bad_alive2' }>): Uint8Array {
  const body = new ByteWriter(64);
  switch (request.type) {
    case 'ALIVE2_REQ':
      body.u8(ALIVE2_REQ);
      writeRegistration(body, request.registration);
      break;
    case 'PORT_PLEASE2_REQ':
      body.u8(PORT_PLEASE2_REQ);
      body.utf8(request.name);
      break;
    case 'NAMES_REQ':
      body.u8(NAMES_REQ);
      break;
    case 'DUMP_REQ':
      body.u8(DUMP_REQ);
      break;
    case 'KILL_REQ':
      body.u8(KILL_REQ);
      break;
    case 'STOP_REQ':
      body.u8(STOP_REQ);
      body.utf8(request.name);
      break;
    default:
      request satisfies never;
  }
  const framed = new ByteWriter(2 + body.position);
  framed.u16(body.position);
  framed.bytes(body.toBytes());
  return framed.take();
}

/**
 * Returns undefined if the request is not complete yet.
 * @throws DecodeError if the request is malformed, LimitError if it is too long
 */
export function decodeRequest(bytes: Uint8Array): EpmdRequest | undefined {
  const reader = new ByteReader(bytes);
  if (reader.remaining < 2) return undefined;
  const length = reader.u16();
  if (length > MAX_REQUEST_BYTES)
    throw new LimitError(
      'requestBytes',
      `a request has a length of ${length} bytes, and at most ${MAX_REQUEST_BYTES} are allowed`,
    );
  if (reader.remaining < length) return undefined;
  if (reader.remaining > length) throw new DecodeError('bytes follow the request', reader.position + length);
  const operation = reader.u8('operation');
  switch (operation) {
    case ALIVE2_REQ:
      return decodeAlive2(reader);
    case PORT_PLEASE2_REQ:
      return { type: 'PORT_PLEASE2_REQ', name: readNameToEnd(reader) };
    case NAMES_REQ:
      return { type: 'NAMES_REQ' };
    case DUMP_REQ:
      return { type: 'DUMP_REQ' };
    case KILL_REQ:
      return { type: 'KILL_REQ' };
    case STOP_REQ:
      return { type: 'STOP_REQ', name: readNameToEnd(reader) };
    default:
      throw new DecodeError(`operation ${operation} is unknown`, reader.position - 1);
  }
}

function decodeAlive2(reader: ByteReader): EpmdRequest {
  const port = reader.u16('port');
  const nodeType = reader.u8('node type');
  const protocol = reader.u8('protocol');
  const highestVersion = reader.u16('highest version');
  const lowestVersion = reader.u16('lowest version');
  const name = reader.bytes(reader.u16('name length'), 'name');
  const nameEnd = reader.position;
  const extra = Uint8Array.from(reader.bytes(reader.u16('extra length'), 'extra'));
  if (name.length === 0) throw new DecodeError('the name is empty', nameEnd);
  if (name.includes(0)) throw new DecodeError('the name contains a NUL', nameEnd);
  if (name.length > MAX_NAME_BYTES)
    return { type: 'bad_alive2', highestVersion, problem: `a name of ${name.length} bytes is too long` };
  if (!isUtf8(name)) return { type: 'bad_alive2', highestVersion, problem: 'the name is not UTF-8' };
  return {
    type: 'ALIVE2_REQ',
    registration: {
      name: name.toString('utf8'),
      port,
      nodeType,
      protocol,
      highestVersion,
      lowestVersion,
      extra,
    },
  };
}

function readNameToEnd(reader: ByteReader): string {
  const start = reader.position;
  let name = reader.rest();
  if (name.at(-1) === 0) name = name.subarray(0, -1);
  if (name.length === 0 || name.length >= MAX_NAME_BYTES || name.includes(0))
    throw new DecodeError(`expected a name of 1 to ${MAX_NAME_BYTES - 1} bytes without NUL`, start);
  return name.toString('utf8');
}

function writeRegistration(writer: ByteWriter, registration: Registration): void {
  const name = Buffer.from(registration.name, 'utf8');
  writer.u16(registration.port);
  writer.u8(registration.nodeType);
  writer.u8(registration.protocol);
  writer.u16(registration.highestVersion);
  writer.u16(registration.lowestVersion);
  writer.u16(name.length);
  writer.bytes(name);
  writer.u16(registration.extra.length);
  writer.bytes(registration.extra);
}

// ---- responses

interface Alive2Response {
  readonly type: 'ALIVE2_RESP';
  /** 0: registered. Other numbers: the name is taken or cannot be registered. */
  readonly result: number;
  readonly creation: number;
}

interface Port2Response {
  readonly type: 'PORT2_RESP';
  readonly registration: Registration | undefined;
}

export interface NameAndPort {
  readonly name: string;
  readonly port: number;
}

/**
 * Nodes whose highest version is 6 get ALIVE2_X_RESP: 118, result u8, creation u32. Older nodes get
 * ALIVE2_RESP: 121, result u8, creation u16.
 *
 * If `creation` is undefined, the registration is refused.
 */
export function encodeAlive2Response(highestVersion: number, creation: number | undefined): Uint8Array {
  const writer = new ByteWriter(6);
  const result = creation === undefined ? 1 : 0;
  if (highestVersion >= VERSION_WITH_LONG_CREATION) {
    writer.u8(ALIVE2_X_RESP);
    writer.u8(result);
    writer.u32(creation ?? REFUSED_CREATION);
  } else {
    writer.u8(ALIVE2_RESP);
    writer.u8(result);
    writer.u16(creation ?? REFUSED_CREATION);
  }
  return writer.take();
}

/** Returns undefined if the response is not complete yet. */
export function decodeAlive2Response(bytes: Uint8Array): Alive2Response | undefined {
  const reader = new ByteReader(bytes);
  if (reader.remaining < 1) return undefined;
  const code = reader.u8();
  if (code !== ALIVE2_X_RESP && code !== ALIVE2_RESP)
    throw new DecodeError(`expected a response to ALIVE2_REQ (code 118 or 121), got code ${code}`, 0);
  const isLong = code === ALIVE2_X_RESP;
  if (reader.remaining < (isLong ? 5 : 3)) return undefined;
  const result = reader.u8();
  return { type: 'ALIVE2_RESP', result, creation: isLong ? reader.u32() : reader.u16() };
}

/** 119, result u8. If the result is 0, the fields of the registration follow as in ALIVE2_REQ. */
export function encodePort2Response(registration: Registration | undefined): Uint8Array {
  const writer = new ByteWriter(64);
  writer.u8(PORT2_RESP);
  writer.u8(registration === undefined ? 1 : 0);
  if (registration !== undefined) writeRegistration(writer, registration);
  return writer.take();
}

/** Returns undefined if the response is not complete yet. */
export function decodePort2Response(bytes: Uint8Array): Port2Response | undefined {
  const reader = new ByteReader(bytes);
  if (reader.remaining < 1) return undefined;
  const code = reader.u8();
  if (code !== PORT2_RESP)
    throw new DecodeError(`expected a response to PORT_PLEASE2_REQ (code 119), got code ${code}`, 0);
  if (reader.remaining < 1) return undefined;
  if (reader.u8() !== 0) return { type: 'PORT2_RESP', registration: undefined };
  if (reader.remaining < 10) return undefined;
  const port = reader.u16();
  const nodeType = reader.u8();
  const protocol = reader.u8();
  const highestVersion = reader.u16();
  const lowestVersion = reader.u16();
  const nameBytes = reader.u16();
  if (reader.remaining < nameBytes + 2) return undefined;
  const name = reader.utf8(nameBytes);
  const extraBytes = reader.u16();
  if (reader.remaining < extraBytes) return undefined;
  const extra = Uint8Array.from(reader.bytes(extraBytes));
  return {
    type: 'PORT2_RESP',
    registration: { name, port, nodeType, protocol, highestVersion, lowestVersion, extra },
  };
}

/** The port of the port mapper u32, then a line `name NAME at port PORT` for each node. */
export function encodeNamesResponse(epmdPort: number, nodes: Iterable<NameAndPort>): Uint8Array {
  const writer = new ByteWriter(256);
  writer.u32(epmdPort);
  for (const { name, port } of nodes) writer.utf8(`name ${name} at port ${port}\n`);
  return writer.take();
}

/**
 * The response is complete when the connection closes. Unreadable lines are ignored, as in OTP.
 * @throws DecodeError if no line is readable, because then another program has answered
 */
export function decodeNamesResponse(bytes: Uint8Array): NameAndPort[] {
  const reader = new ByteReader(bytes);
  reader.u32('port of the port mapper');
  const nodes: NameAndPort[] = [];
  const text = reader.utf8(reader.remaining);
  for (const line of text.split('\n')) {
    const [, name, port] = /^name (.+) at port (\d{1,5})$/.exec(line) ?? [];
    if (name !== undefined && port !== undefined) nodes.push({ name, port: Number(port) });
  }
  if (nodes.length === 0 && text !== '')
    throw new DecodeError('expected lines such as "name shop at port 9100"', 4);
  return nodes;
}

export interface DumpEntry extends NameAndPort {
  readonly connection: number;
  readonly isActive: boolean;
}

/** Like NAMES_RESP, with longer lines and a NUL after each line, as OTP's port mapper does. */
export function encodeDumpResponse(epmdPort: number, entries: Iterable<DumpEntry>): Uint8Array {
  const writer = new ByteWriter(256);
  writer.u32(epmdPort);
  for (const { name, port, connection, isActive } of entries)
    writer.utf8(
      isActive
        ? `active name     <${name}> at port ${port}, fd = ${connection}\n\0`
        : `old/unused name <${name}>, port = ${port}, fd = ${connection} \n\0`,
    );
  return writer.take();
}

/** The embedded port mapper never stops on request, because other nodes need it. */
export function encodeKillRefused(): Uint8Array {
  return Buffer.from('NO', 'latin1');
}
