/**
 * The sealed datagram: only nodes with the secret can write and read it.
 *
 *     10 bytes  "beamish1::"
 *     24 bytes  nonce, random
 *     rest      secretbox (XSalsa20 and Poly1305) of a MessagePack map:
 *               version     1
 *               node        the sender's name, a string
 *               port        TCP port where it accepts connections, 0 if it accepts none
 *               creation    unsigned 32 bits
 *               sequence    grows with every datagram of the sender, also across its restarts
 *               wallMs      the sender's wall clock
 *
 * Readers ignore unknown keys, so later releases can add some. They refuse another `version`.
 *
 * The key is scrypt of the secret (N 32,768, r 8, p 1) with a fixed salt. So each guess of a weak secret
 * costs an attacker about a tenth of a second and 32 MiB. Erlang nodes cannot read this format.
 *
 * An attacker can record a sealed datagram and send it again. `Freshness` detects such datagrams.
 */
import { scryptSync } from 'node:crypto';
import { Decoder, encode } from '@msgpack/msgpack';
import nacl from 'tweetnacl';
import { isNodeName } from '../../node-name.ts';
import { hasSealedPrelude, type IgnoredCause, MAX_DATAGRAM_BYTES, SEALED_PRELUDE } from './datagram.ts';

const SEALED_VERSION = 1;
export const NONCE_BYTES = nacl.secretbox.nonceLength;

const SALT = 'beamish gossip secretbox 1';
const SCRYPT = { N: 32_768, r: 8, p: 1, maxmem: 64 * 1024 * 1024 } as const;
const HEAD_BYTES = SEALED_PRELUDE.length + NONCE_BYTES;
const MAX_SEQUENCE = Number.MAX_SAFE_INTEGER;

/** The decoder allocates what a length field says, so it gets limits. Nothing in a datagram can be longer. */
const DECODER_LIMITS = {
  maxArrayLength: MAX_DATAGRAM_BYTES,
  maxMapLength: MAX_DATAGRAM_BYTES,
  maxStrLength: MAX_DATAGRAM_BYTES,
  maxBinLength: MAX_DATAGRAM_BYTES,
  maxExtLength: MAX_DATAGRAM_BYTES,
} as const;

export interface SealedHeartbeat {
  readonly node: string;
  readonly port: number;
  readonly creation: number;
  readonly sequence: number;
  readonly wallMs: number;
}

export interface SealedFormat {
  /** @param secret - the index of the secret, by default 0 */
  seal(heartbeat: SealedHeartbeat, nonce: Uint8Array, secret?: number): Uint8Array;
  /** Never throws. */
  open(datagram: Uint8Array, maxBytes?: number): SealedHeartbeat | { readonly ignored: IgnoredCause };
}

/** Takes about a tenth of a second for each secret. All secrets can open datagrams. */
export function sealedFormat(secrets: readonly (string | Uint8Array)[]): SealedFormat {
  const keys = secrets.map((secret) => new Uint8Array(scryptSync(secret, SALT, 32, SCRYPT)));
  const decoder = new Decoder(DECODER_LIMITS);
  return {
    seal(heartbeat, nonce, secret = 0) {
      const body = encode({ version: SEALED_VERSION, ...heartbeat });
      return Buffer.concat([SEALED_PRELUDE, nonce, nacl.secretbox(body, nonce, keys[secret]!)]);
    },
    open(datagram, maxBytes = MAX_DATAGRAM_BYTES) {
      if (datagram.length > maxBytes) return { ignored: 'oversized' };
      if (!hasSealedPrelude(datagram)) return { ignored: 'unsealed' };
      if (datagram.length < HEAD_BYTES) return { ignored: 'undecryptable' };
      const nonce = datagram.subarray(SEALED_PRELUDE.length, HEAD_BYTES);
      const box = datagram.subarray(HEAD_BYTES);
      for (const key of keys) {
        const body = nacl.secretbox.open(box, nonce, key);
        if (body !== null) return readBody(body, decoder);
      }
      return { ignored: 'undecryptable' };
    },
  };
}

/** The sender has the secret, but it may run another release. So every field is checked. */
function readBody(body: Uint8Array, decoder: Decoder): SealedHeartbeat | { readonly ignored: IgnoredCause } {
  let fields: unknown;
  try {
    fields = decoder.decode(body);
  } catch {
    // The decoder throws errors of several classes.
    return { ignored: 'malformed' };
  }
  if (typeof fields !== 'object' || fields === null) return { ignored: 'malformed' };
  const { version, node, port, creation, sequence, wallMs } = fields as Record<string, unknown>;
  if (version !== SEALED_VERSION) return { ignored: 'version' };
  if (typeof node !== 'string') return { ignored: 'nameless' };
  if (!isNodeName(node)) return { ignored: 'name' };
  if (
    !isWhole(port, 65_535) ||
    !isWhole(creation, 0xffff_ffff) ||
    !isWhole(sequence, MAX_SEQUENCE) ||
    !isWhole(wallMs, MAX_SEQUENCE)
  )
    return { ignored: 'malformed' };
  return { node, port, creation, sequence, wallMs };
}

function isWhole(value: unknown, max: number): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0 && (value as number) <= max;
}
