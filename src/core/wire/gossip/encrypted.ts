/**
 * libcluster's datagram with a `secret`:
 *
 *     16 bytes  initialisation vector, random
 *     rest      AES-256-CBC of the plain datagram, PKCS#7 padding (1 to 16 bytes)
 *
 * The key is SHA-256 of the secret, without salt. An empty secret is allowed. This format does not
 * authenticate: an attacker can change or replay a datagram. `sealed.ts` prevents both.
 */
import { createCipheriv, createDecipheriv, createHash, type Decipheriv } from 'node:crypto';
import {
  type Decoded,
  decodeHeartbeat,
  encodeHeartbeat,
  type GossipFormat,
  hasPrelude,
  hasSealedPrelude,
  MAX_DATAGRAM_BYTES,
} from './datagram.ts';

const CIPHER = 'aes-256-cbc';
const BLOCK_CIPHER = 'aes-256-ecb';
const IV_BYTES = 16;
const BLOCK_BYTES = 16;

/** Decrypts with any of the secrets. A secret that is a string is encoded as UTF-8. */
export function encryptedFormat(...secrets: readonly (string | Uint8Array)[]): GossipFormat {
  const keys = secrets.map((secret) => createHash('sha256').update(secret).digest());
  const blocks = keys.map((key) => createDecipheriv(BLOCK_CIPHER, key, null).setAutoPadding(false));
  return {
    entropyBytes: IV_BYTES,
    encode(nodeName, iv, secret = 0) {
      const cipher = createCipheriv(CIPHER, keys[secret]!, iv);
      return Buffer.concat([iv, cipher.update(encodeHeartbeat(nodeName)), cipher.final()]);
    },
    decode(datagram, maxBytes = MAX_DATAGRAM_BYTES) {
      if (datagram.length > maxBytes) return { ignored: 'oversized' };
      // An encrypted datagram starts with random bytes, so it practically never looks like another format.
      if (hasPrelude(datagram)) return { ignored: 'unencrypted' };
      if (hasSealedPrelude(datagram)) return { ignored: 'sealed' };
      for (const block of blocks) {
        const decoded = decrypt(datagram, block);
        if (decoded !== undefined) return decoded;
      }
      return { ignored: 'undecryptable' };
    },
  };
}

/**
 * Returns undefined if the datagram was not encrypted with this key. This function does the CBC step itself,
 * because creating a CBC decipher for each datagram takes ten times as long as the decryption.
 */
function decrypt(datagram: Uint8Array, block: Decipheriv): Decoded | undefined {
  // Like libcluster, ignore an incomplete block at the end.
  const cipherBytes = datagram.length - IV_BYTES - ((datagram.length - IV_BYTES) % BLOCK_BYTES);
  if (cipherBytes < BLOCK_BYTES) return undefined;
  const padded = block.update(datagram.subarray(IV_BYTES, IV_BYTES + cipherBytes));
  // CBC: XOR each block with the encrypted one before it, and the first with the initialisation vector.
  for (let i = 0; i < cipherBytes; i++) padded[i]! ^= datagram[i]!;
  const plain = unpad(padded);
  return plain !== undefined && hasPrelude(plain) ? decodeHeartbeat(plain) : undefined;
}

/** Like libcluster, accepts a last byte of 0 as "no padding". */
function unpad(padded: Buffer): Buffer | undefined {
  const count = padded[padded.length - 1]!;
  if (count > BLOCK_BYTES) return undefined;
  const plainBytes = padded.length - count;
  for (let at = plainBytes; at < padded.length; at++) if (padded[at] !== count) return undefined;
  return padded.subarray(0, plainBytes);
}
