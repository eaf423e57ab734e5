/**
 * The cookies of a node. It accepts all its own cookies. When it opens a connection, it must choose one
 * before the peer has proven any. So it offers the first, and the next one after a refusal. An Erlang
 * node is asked first which one it has (`probe.ts`).
 */
import { wrongOption } from '../checks.ts';
import { hasCode, OptionsError } from '../errors.ts';
import { OTHER_KEY } from '../platform/streams.ts';
import { isBlank, spellings, tidy, withoutBlanks } from '../settings.ts';
import { isOtherCookie, type PeerNode } from '../wire/handshake/handshake.ts';

/** Each one costs a failed handshake with a node of another cluster. */
const MAX_COOKIES = 4;

export function checkCookie(option: string, given: string): string {
  // The cookie must never appear in an error message.
  if (typeof given !== 'string') throw wrongOption(option, 'text', given === null ? 'null' : typeof given);
  // No peer can have a cookie with a byte order mark, so only its tidy spelling counts.
  const cookie = given.startsWith('\uFEFF') ? tidy(given) : given;
  if (cookie.length === 0 || cookie.length > 255)
    throw wrongOption(option, '1 to 255 characters', cookie.length);
  if (isBlank(cookie)) throw wrongOption(option, 'a secret', 'a blank text');
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the whole of Latin-1 is allowed, as in an Erlang atom
  if (!/^[\u0000-\u00ff]*$/.test(cookie))
    throw new OptionsError(option, `${option}: expected Latin-1 characters only, like cookies of Erlang`);
  return cookie;
}

export function checkOwnCookies(option: string, given: string | readonly string[]): readonly string[] {
  if (!Array.isArray(given)) return [checkCookie(option, given as string)];
  const cookies = withoutBlanks(given);
  if (cookies.length === 0 || cookies.length > MAX_COOKIES)
    throw wrongOption(option, `1 to ${MAX_COOKIES} cookies`, cookies.length);
  return cookies.map((cookie, index) => checkCookie(`${option}[${index}]`, cookie));
}

const withMeant = (cookies: readonly string[]): readonly string[] => [...new Set(cookies.flatMap(spellings))];

/** Returns a warning if a cookie probably has characters that nobody meant. */
export function warningFor(source: string, cookies: readonly string[]): string | undefined {
  const cookie = cookies.find((one) => spellings(one).length > 1);
  if (cookie === undefined) return undefined;
  const what = /[\r\n]/.test(cookie) ? 'a line end' : cookie === tidy(cookie) ? 'quotes' : 'spaces';
  return `${source} has ${what}, so it is another cookie than the bare value. This node accepts both: correct it node by node`;
}

/** Whether a connection that this node has opened has probably failed because of the cookie. */
const isCookieRefused = (error: unknown): boolean => isOtherCookie(error) || hasCode(error, OTHER_KEY);

export class Cookies {
  #own: readonly string[];
  #changed: Promise<void> = Promise.resolve();
  /** The option `cookies`. */
  readonly #ofPeers: ReadonlyMap<string, string>;
  /** The cookies that each peer has refused in the current attempt to connect. */
  readonly #refused = new Map<string, readonly string[]>();
  /** The last offer to each peer. The cookies can change before the peer refuses it. */
  readonly #offered = new Map<string, string>();

  constructor(own: readonly string[], ofPeers: ReadonlyMap<string, string> = new Map()) {
    this.#ofPeers = ofPeers;
    this.#own = withMeant(own);
  }

  get own(): readonly string[] {
    return this.#own;
  }

  get all(): readonly string[] {
    return [...this.#own, ...withMeant([...this.#ofPeers.values()])];
  }

  /** @param prepare - is awaited before the cookies are used. If calls overlap, the last one wins */
  change(own: readonly string[], prepare?: (cookies: readonly string[]) => Promise<void>): Promise<void> {
    const wanted = withMeant(own);
    const before = this.#changed;
    this.#changed = (async () => {
      if (prepare !== undefined) await Promise.all([before.catch(() => {}), prepare(wanted)]);
      this.#own = wanted;
    })();
    return this.#changed;
  }

  accepted(peer: string): readonly string[] {
    const cookie = this.#ofPeers.get(peer);
    return cookie === undefined ? this.#own : spellings(cookie);
  }

  /** Whether the peer may have any of several cookies, and has refused none in the current attempt. */
  isUnsure(peer: string): boolean {
    return this.accepted(peer).length > 1 && !this.#refused.has(peer);
  }

  /** @param probed - the cookie that the peer has proven to a probe */
  offered(peer: string, probed?: string): string {
    const cookie = probed ?? this.#untried(peer) ?? this.accepted(peer)[0]!;
    this.#offered.set(peer, cookie);
    return cookie;
  }

  /** Call it when a connection to the peer has failed. Returns whether another cookie is worth a try. */
  failed(peer: string, error: unknown): boolean {
    const cookie = this.#offered.get(peer);
    if (cookie === undefined || !isCookieRefused(error)) return false;
    this.#refused.set(peer, [...(this.#refused.get(peer) ?? []), cookie]);
    return this.#untried(peer) !== undefined;
  }

  /** Call it when the attempt to connect has ended. */
  forget(peer: string): void {
    this.#refused.delete(peer);
    this.#offered.delete(peer);
  }

  #untried(peer: string): string | undefined {
    return this.accepted(peer).find((cookie) => !this.#refused.get(peer)?.includes(cookie));
  }
}

/**
 * Returns a warning if `connection` leads to an Erlang node that has proven another of the cookies `own` than
 * an Erlang node of `others`. An Erlang node has only one cookie, so the two cannot connect to each other.
 */
export function mixedCookiesWarning(
  own: readonly string[],
  connection: Proven,
  others: Iterable<Proven>,
): string | undefined {
  const cookieOf = (one: Proven): string | undefined =>
    one.peer.hidden || one.peer.capabilities !== undefined
      ? undefined
      : own.find((cookie) => one.hasProven(cookie));
  const cookie = cookieOf(connection);
  if (own.length === 1 || cookie === undefined) return undefined;
  const other = [...others].find((one) => (cookieOf(one) ?? cookie) !== cookie);
  if (other === undefined) return undefined;
  return `the Erlang nodes ${connection.peer.name} and ${other.peer.name} have connected with different cookies. While their cookies differ, they refuse each other, and global disconnects the cluster again and again. Change all running nodes at once, with :rpc.multicall(:erlang, :set_cookie, [:new]) on a node that has the old cookie`;
}

interface Proven {
  readonly peer: PeerNode;
  hasProven(cookie: string): boolean;
}
