import { isLoopback } from './address.ts';

const WINDOW_MS = 60_000;
const MAX_ADDRESSES = 4_096;
/**
 * In the search for the address with the most sockets, a socket counts only this much if it comes from this
 * machine, or from an address where a peer has already proven that it knows the cookie.
 */
const TRUSTED_WEIGHT = 1 / 8;
const LOOPBACK = '127.0.0.1';

interface CallerLimitsOptions {
  readonly sockets: number;
  /** After this many failed handshakes within a minute, an address is blocked. @default never */
  readonly failures?: number;
}

/**
 * Limits the sockets of callers that have not yet proven that they know the cookie, or, at the port mapper,
 * have not registered a name. If there are too many, the oldest socket of the address with the most sockets
 * is closed. So an attacker with many silent sockets cannot prevent connections from other addresses.
 */
export class CallerLimits<Caller> {
  readonly #options: CallerLimitsOptions;
  readonly #open = new Map<Caller, string>();
  readonly #failed = new Map<string, { count: number; readonly sinceMs: number }>();
  readonly #trusted = new Set<string>();

  constructor(options: CallerLimitsOptions) {
    this.#options = options;
  }

  get open(): Iterable<Caller> {
    return this.#open.keys();
  }

  /** Returns the caller whose socket must be closed, if too many sockets are open. */
  opened(caller: Caller, address: string): Caller | undefined {
    this.#open.set(caller, this.#sourceOf(address));
    if (this.#open.size <= this.#options.sockets) return undefined;
    const worst = this.#oldestOfMost();
    this.#open.delete(worst);
    return worst;
  }

  /** Also called when a caller has proven that it knows the cookie, or has registered a name. */
  closed(caller: Caller): void {
    this.#open.delete(caller);
  }

  /** A peer at this address has proven that it knows the cookie. */
  trust(address: string): void {
    const source = isLoopback(address) ? LOOPBACK : address;
    this.#trusted.delete(source);
    this.#trusted.add(source);
    if (this.#trusted.size > MAX_ADDRESSES) this.#trusted.delete(first(this.#trusted));
  }

  failed(address: string, nowMs: number): void {
    const source = this.#sourceOf(address);
    const known = this.#failed.get(source);
    if (known !== undefined && nowMs - known.sinceMs < WINDOW_MS) {
      known.count++;
      return;
    }
    this.#failed.delete(source);
    this.#failed.set(source, { count: 1, sinceMs: nowMs });
    if (this.#failed.size > MAX_ADDRESSES) this.#failed.delete(first(this.#failed));
  }

  /**
   * An address where a peer has proven that it knows the cookie is never blocked. Otherwise an attacker with
   * the same address could block that peer with wrong cookies.
   */
  isBlocked(address: string, nowMs: number): boolean {
    const source = this.#sourceOf(address);
    const known = this.#failed.get(source);
    if (known === undefined || nowMs - known.sinceMs >= WINDOW_MS || this.#trusted.has(source)) return false;
    return known.count >= (this.#options.failures ?? Number.POSITIVE_INFINITY);
  }

  #oldestOfMost(): Caller {
    const weights = new Map<string, number>();
    for (const source of this.#open.values()) {
      const weight = source === LOOPBACK || this.#trusted.has(source) ? TRUSTED_WEIGHT : 1;
      weights.set(source, (weights.get(source) ?? 0) + weight);
    }
    const most = Math.max(...weights.values());
    for (const [caller, source] of this.#open) if (weights.get(source) === most) return caller;
    throw new Error('no caller is open');
  }

  /**
   * An IPv6 host can choose the last 64 bits of its address, so only the first 64 count, unless a peer at
   * this address has proven that it knows the cookie.
   */
  #sourceOf(address: string): string {
    if (isLoopback(address)) return LOOPBACK;
    if (!address.includes(':') || this.#trusted.has(address)) return address;
    const [start, end] = address.split('::', 2).map((part) => (part === '' ? [] : part.split(':')));
    const zeros = end === undefined ? 0 : 8 - start!.length - end.length;
    const groups = [...start!, ...Array.from({ length: zeros }, () => '0'), ...(end ?? [])];
    return `${groups.slice(0, 4).join(':')}::/64`;
  }
}

function first(all: { keys(): IterableIterator<string> }): string {
  return all.keys().next().value!;
}
