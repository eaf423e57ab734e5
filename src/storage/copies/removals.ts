/**
 * Keeps removed keys of `copies()` from coming back. A removal is a copy too: one without bytes, or the
 * journal of an absent key that still has receipts. Any other host may have an older copy, so they all get a
 * `drop`: at the removal, and whenever the hosts change.
 *
 * They do not get the removal itself. It would hide the alarms and fence the process of a state that another
 * part of a split cluster has saved.
 */
import { isUnsendable } from '../../process/index.ts';
import { isOfAbsentKey } from '../journal.ts';
import { type Copy, olderThan } from './copy.ts';

const DROPS_AT_ONCE = 100;

type CopiesByKey = ReadonlyMap<string, { readonly copies: readonly Copy[] }>;
type SendDrop = (host: string, key: string, includes: Copy['includes']) => Promise<unknown>;

/** False for the bytes of a removal. */
export function exists(bytes: Uint8Array | undefined): boolean {
  return bytes !== undefined && !isOfAbsentKey(bytes);
}

export class Removals {
  readonly #self: string;
  readonly #known: CopiesByKey;
  readonly #send: SendDrop;
  /** The hosts that have been told all removals, or are being told. Undefined if one may have missed some. */
  #told: string | undefined;

  constructor(self: string, known: CopiesByKey, send: SendDrop) {
    this.#self = self;
    this.#known = known;
    this.#send = send;
  }

  /** Tells the other hosts of a removal that this node has just saved. */
  announce(hosts: readonly string[], key: string, removal: Copy): Promise<void> {
    // A host may be missing now, and back before the next `repeat`.
    if (hosts.join() !== this.#told) this.#told = undefined;
    return this.#dropOlder(hosts, key, removal);
  }

  /**
   * Tells the hosts all removals, unless they know them. For each removal, the first connected node in
   * `holders` does this.
   */
  async repeat(hosts: readonly string[]): Promise<void> {
    const round = hosts.join();
    if (round === this.#told) return;
    this.#told = round;
    const live = [this.#self, ...hosts];
    const isMine = ({ holders }: Copy): boolean => holders.find((one) => live.includes(one)) === this.#self;
    const removals: [key: string, removal: Copy][] = [];
    for (const [key, { copies }] of this.#known)
      for (const copy of copies) if (!exists(copy.bytes) && isMine(copy)) removals.push([key, copy]);
    for (let at = 0; at < removals.length && this.#told === round; at += DROPS_AT_ONCE)
      await Promise.all(
        removals.slice(at, at + DROPS_AT_ONCE).map((entry) => this.#dropOlder(hosts, ...entry)),
      );
  }

  /** Returns false if the request should be repeated. */
  drop(host: string, key: string, includes: Copy['includes']): Promise<boolean> {
    return this.#send(host, key, includes).then(() => true, isUnsendable);
  }

  async #dropOlder(hosts: readonly string[], key: string, removal: Copy): Promise<void> {
    const others = hosts.filter((host) => !removal.holders.includes(host));
    const answers = await Promise.all(others.map((host) => this.drop(host, key, olderThan(removal))));
    if (answers.includes(false)) this.#told = undefined;
  }
}
