/**
 * Proofs that a node has the cookie. The cookie itself is never sent.
 *
 * OTP's digest covers only a challenge. So an attacker can pass a challenge on to another node and use the
 * answer. The proofs between two Beamish nodes are valid for one connection only: `Transcript` covers all
 * earlier messages of both sides. With an Erlang node, the handshake is that of OTP.
 *
 * A Beamish node must never answer the challenge of another Beamish node with OTP's digest. So all their
 * challenges begin with the same byte, and an initiator recognises them (`isOurs`). It answers such a
 * challenge only if a probe has shown that the peer has the cookie already (`cluster/probe.ts`).
 */
import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import { OptionsError } from '../../errors.ts';

export const DIGEST_BYTES = 16;

const OUR_CHALLENGES = 0xb5;

/** Change the number in this text when you change the form of the proof. */
const KEY_LABEL = 'beamish handshake 1';

/**
 * MD5 of the cookie followed by the challenge in decimal.
 * @throws OptionsError if the cookie has a character above U+00FF, which Erlang nodes do not allow
 * @see erl_dist_protocol, Distribution Handshake, Definitions
 */
export function genDigest(cookie: string, challenge: number): Uint8Array {
  return createHash('md5')
    .update(cookieBytes(cookie))
    .update(String(challenge >>> 0), 'latin1')
    .digest();
}

/** Always takes the same time, so that an attacker cannot learn how many bytes are right. */
export function equalDigests(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && timingSafeEqual(a, b);
}

/** Returns a challenge of a Beamish node, with 24 bits of the unpredictable number `random`. */
export function ourChallenge(random: number): number {
  return ((OUR_CHALLENGES << 24) | (random & 0xffffff)) >>> 0;
}

/** Whether a challenge may come from a Beamish node. One in 256 of Erlang's challenges looks the same. */
export function isOurs(challenge: number): boolean {
  return challenge >>> 24 === OUR_CHALLENGES;
}

/** Computes both proofs, and the key for TLS, from the messages up to the acceptor's challenge. */
export class Transcript {
  readonly #hash = createHash('sha256');

  /** Over TLS, the length that is sent has 4 bytes, but the length that is added here still has 2. */
  add(body: Uint8Array): void {
    this.#hash.update(Uint8Array.of(body.length >> 8, body.length & 0xff)).update(body);
  }

  /** Call it after all calls of `add`. `challenge` is the initiator's, which is sent with its proof. */
  proofs(
    cookie: string,
    challenge: number,
  ): { readonly initiator: Uint8Array; readonly acceptor: Uint8Array; readonly tlsKey: Uint8Array } {
    const last = new DataView(new ArrayBuffer(4));
    last.setUint32(0, challenge);
    const transcript = this.#hash.copy().update(last).digest();
    const key = createHmac('sha256', cookieBytes(cookie)).update(KEY_LABEL).digest();
    const derive = (use: string) => createHmac('sha256', key).update(`${use}\0`).update(transcript).digest();
    return {
      initiator: derive('initiator').subarray(0, DIGEST_BYTES),
      acceptor: derive('acceptor').subarray(0, DIGEST_BYTES),
      tlsKey: derive('tls'),
    };
  }
}

function cookieBytes(cookie: string): Buffer {
  for (let i = 0; i < cookie.length; i++)
    if (cookie.charCodeAt(i) > 0xff)
      throw new OptionsError('cookie', 'cookie: expected Latin-1 characters (up to U+00FF) only');
  return Buffer.from(cookie, 'latin1');
}
