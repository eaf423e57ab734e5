/**
 * A ticket proves at which event a browser began to read a feed, so that it can resume at any server of the
 * cluster. `process/streams/floor.ts` decides what that permits. A ticket is `position.signature`.
 */
import { createHmac, scryptSync, timingSafeEqual } from 'node:crypto';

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
  readonly #cookie: string;
  #key: Buffer | undefined;

  constructor(cookie: string) {
    this.#cookie = cookie;
  }

  issue(subject: string, position: string): string {
    this.#key ??= keyOf(this.#cookie);
    return `${position}.${createHmac('sha256', this.#key).update(`${position} ${subject}`).digest('base64url')}`;
  }

  /** Returns the position in a valid ticket, else undefined. */
  verify(subject: string, ticket = ''): string | undefined {
    const position = TICKET.exec(ticket)?.[1];
    if (position === undefined) return undefined;
    const [given, right] = [Buffer.from(ticket), Buffer.from(this.issue(subject, position))];
    return given.length === right.length && timingSafeEqual(given, right) ? position : undefined;
  }
}
