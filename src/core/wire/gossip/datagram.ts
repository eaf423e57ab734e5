/**
 * The plain datagram of Elixir's library libcluster (3.1.1 to 3.5.0):
 *
 *     11 bytes  "heartbeat::"
 *     rest      external term (131 ...): a map with the atom key `node` and the sender's name as an atom
 *
 * Anybody on the network can send datagrams. So `decode` never throws, and stores nothing.
 *
 * @see libcluster, Cluster.Strategy.Gossip
 */
import { DecodeError } from '../../errors.ts';
import { isNodeName, MAX_NODE_NAME_CHARACTERS } from '../../node-name.ts';
import { Atom, AtomMap, atom, atoms, decodeTerm, encodeTerm } from '../../term/index.ts';

/** One Ethernet frame. libcluster's datagrams have 40 to 300 bytes. */
export const MAX_DATAGRAM_BYTES = 1_500;

const PRELUDE = Buffer.from('heartbeat::', 'latin1');
/** Defined here, because the other formats recognise a sealed datagram (`sealed.ts`) too. */
export const SEALED_PRELUDE = Buffer.from('beamish1::', 'latin1');

/**
 * Why a datagram was ignored:
 *
 * - `oversized`: longer than `limits.datagramBytes`
 * - `foreign`: not a heartbeat, or an encrypted heartbeat although this node has no secret
 * - `undecryptable`: encrypted with another secret, damaged, or not a heartbeat
 * - `unencrypted`: a plain heartbeat although this node has a secret
 * - `malformed`: a heartbeat whose term cannot be decoded
 * - `nameless`: a term without an atom under `node`
 * - `name`: an atom that is not a node name
 * - `sealed`: a sealed heartbeat, although this node does not accept them
 * - `unsealed`: any other datagram, if this node accepts only sealed heartbeats
 * - `version`: a sealed heartbeat of another version
 * - `replayed`: a sealed heartbeat that was received before, or that is much older than the newest one of its
 *   sender
 * - `reflected`: one of our own sealed heartbeats, received again, or sent before this node restarted
 * - `late`, `early`: a sealed heartbeat from too far in the past or the future
 */
export type IgnoredCause =
  | 'oversized'
  | 'foreign'
  | 'undecryptable'
  | 'unencrypted'
  | 'malformed'
  | 'nameless'
  | 'name'
  | 'sealed'
  | 'unsealed'
  | 'version'
  | 'replayed'
  | 'reflected'
  | 'late'
  | 'early';

export type Decoded = { readonly node: string } | { readonly ignored: IgnoredCause };

export interface GossipFormat {
  readonly entropyBytes: number;
  /** @param secret - the index of the secret, by default 0 */
  encode(nodeName: string, entropy: Uint8Array, secret?: number): Uint8Array;
  /** Never throws. */
  decode(datagram: Uint8Array, maxBytes?: number): Decoded;
}

export const plainFormat: GossipFormat = {
  entropyBytes: 0,
  encode: (nodeName) => encodeHeartbeat(nodeName),
  decode(datagram, maxBytes = MAX_DATAGRAM_BYTES) {
    if (datagram.length > maxBytes) return { ignored: 'oversized' };
    if (hasPrelude(datagram)) return decodeHeartbeat(datagram);
    return { ignored: hasSealedPrelude(datagram) ? 'sealed' : 'foreign' };
  },
};

export function hasPrelude(bytes: Uint8Array): boolean {
  return bytes.length >= PRELUDE.length && PRELUDE.equals(bytes.subarray(0, PRELUDE.length));
}

export function hasSealedPrelude(bytes: Uint8Array): boolean {
  return (
    bytes.length >= SEALED_PRELUDE.length && SEALED_PRELUDE.equals(bytes.subarray(0, SEALED_PRELUDE.length))
  );
}

/** @throws EncodeError if the name is too long for an atom */
export function encodeHeartbeat(nodeName: string): Uint8Array {
  return Buffer.concat([PRELUDE, encodeTerm(atoms({ node: atom(nodeName) }))]);
}

/**
 * Like an Erlang node, it accepts each way to encode an atom, more keys than `node`, a compressed term, and
 * bytes after the term.
 *
 * @param bytes - must start with the prelude
 */
export function decodeHeartbeat(bytes: Uint8Array): Decoded {
  const name = usualName(bytes);
  if (name !== undefined) return { node: name };
  let term: unknown;
  try {
    term = decodeTerm(bytes.subarray(PRELUDE.length), { maxInflatedBytes: MAX_DATAGRAM_BYTES });
  } catch (error) {
    if (error instanceof DecodeError) return { ignored: 'malformed' };
    throw error;
  }
  const node = nodeOf(term);
  if (!(node instanceof Atom)) return { ignored: 'nameless' };
  return isNodeName(node.name) ? { node: node.name } : { ignored: 'name' };
}

const NODE_KEY = Buffer.from('node', 'latin1');
/** The version byte 131, and a map with one pair. */
const USUAL_HEAD = Buffer.from([131, 116, 0, 0, 0, 1]);
const AT = 0x40;

/**
 * Reads the name from a heartbeat in its usual form: a map of one pair, in ASCII. In a cluster of a thousand
 * nodes, hundreds of heartbeats arrive each second, and decoding a term would create an atom each time.
 * Returns undefined for any other form, which the caller then decodes as a term.
 *
 * @param bytes - must start with the prelude
 */
export function usualName(bytes: Uint8Array): string | undefined {
  let at = PRELUDE.length;
  for (let i = 0; i < USUAL_HEAD.length; i++) if (bytes[at + i] !== USUAL_HEAD[i]) return undefined;
  at += USUAL_HEAD.length;
  const key = atomHead(bytes, at);
  if ((key & 0xffff) !== NODE_KEY.length) return undefined;
  at += key >>> 16;
  for (let i = 0; i < NODE_KEY.length; i++) if (bytes[at + i] !== NODE_KEY[i]) return undefined;
  at += NODE_KEY.length;
  const name = atomHead(bytes, at);
  at += name >>> 16;
  const end = at + (name & 0xffff);
  if (name === 0 || end !== bytes.length || end - at > MAX_NODE_NAME_CHARACTERS) return undefined;
  let ats = 0;
  for (let i = at; i < end; i++) {
    const byte = bytes[i]!;
    if (byte <= 0x20 || byte >= 0x7f) return undefined;
    if (byte === AT) ats += i === at || i === end - 1 ? 2 : 1;
  }
  return ats === 1
    ? Buffer.from(bytes.buffer, bytes.byteOffset + at, end - at).toString('latin1')
    : undefined;
}

/**
 * Returns the size of the atom's header (upper 16 bits) and the length of its text (lower 16 bits), or 0 if
 * it is no atom. One number needs no allocation.
 */
function atomHead(bytes: Uint8Array, at: number): number {
  const tag = bytes[at];
  // SMALL_ATOM_UTF8_EXT, SMALL_ATOM_EXT; ATOM_UTF8_EXT, ATOM_EXT
  if (tag === 119 || tag === 115) return 0x20000 | (bytes[at + 1] ?? 0);
  if (tag === 118 || tag === 100) return 0x30000 | ((bytes[at + 1] ?? 0) << 8) | (bytes[at + 2] ?? 0);
  return 0;
}

/** Maps with only atom keys are decoded as an `AtomMap`, others as a `Map`. */
function nodeOf(term: unknown): unknown {
  if (term instanceof AtomMap)
    return Object.hasOwn(term, 'node') ? (term as { node?: unknown }).node : undefined;
  if (term instanceof Map) return term.get(atom('node'));
  return undefined;
}
