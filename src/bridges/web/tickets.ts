/**
 * A ticket proves at which event a browser began to read a feed, so that it can resume at any server of the
 * cluster. `process/streams/floor.ts` decides what that permits. A ticket is `position.signature`.
 */
import { createHmac, scryptSync, timingSafeEqual } from 'node:crypto';
import type { Cookies } from '../../core/cluster/cookies.ts';

const SALT = 'beamish feed ticket 1';
const TICKET = /^([\w@]+)\.[\w-]{43}$/;

/** Kept for the whole program, because a simulation starts many nodes with one cookie. */
let derived: { readonly cookie: string; readonly key: Buffer } | undefined;

/** Browsers see signatures, so scrypt makes each guess of the cookie expensive. */
function keyOf(cookie: string): Buffer {
  if (derived?.cookie !== cookie) derived = { cookie, key: scryptSync(cookie, SALT, 32) };
  return derived.key;
}

/** Issues and verifies tickets. A `subject` names the user and the call for which a ticket is valid. */
export class Tickets {
  readonly #cookies: Cookies;
  readonly #keys = new Map<string, Buffer>();

  constructor(cookies: Cookies) {
    this.#cookies = cookies;
  }

  issue(subject: string, position: string, cookie = this.#cookies.own[0]!): string {
    const key = this.#keys.get(cookie) ?? keyOf(cookie);
    this.#keys.set(cookie, key);
    return `${position}.${createHmac('sha256', key).update(`${position} ${subject}`).digest('base64url')}`;
  }

  /** Returns the position in a ticket that is signed with a cookie of this node, else undefined. */
  verify(subject: string, ticket = ''): string | undefined {
    const position = TICKET.exec(ticket)?.[1];
    if (position === undefined) return undefined;
    const isSignedWith = (cookie: string): boolean => {
      const given = Buffer.from(ticket);
      const right = Buffer.from(this.issue(subject, position, cookie));
      return given.length === right.length && timingSafeEqual(given, right);
    };
    return this.#cookies.own.some(isSignedWith) ? position : undefined;
  }
}
