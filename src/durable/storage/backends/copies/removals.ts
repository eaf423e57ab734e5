/**
 * Keeps removed keys of `copies()` from coming back.
 *
 * A host that is not a holder of the removal may still have an older copy. So all such hosts get the request
 * `drop`, which deletes the copies that its argument `includes` covers. They get it at the removal, and
 * whenever the set of hosts changes. They do not get the removal itself: it would hide the alarms and fence
 * the process of a state that the other side of a network partition has saved.
 *
 * In this file, `hosts` are the connected hosts without this node.
 */
import { isUnsendable } from '../../../../core/process/index.ts';
import { isOfAbsentKey } from '../../formats/journal.ts';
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
  /**
   * The list of hosts, joined to one string, that have been told all removals or are being told. Undefined if
   * a host may have missed some, so that the next `repeat` tells them again.
   */
  #told: string | undefined;

  /** @param known - the live map of this node's copies */
  constructor(self: string, known: CopiesByKey, send: SendDrop) {
    this.#self = self;
    this.#known = known;
    this.#send = send;
  }

  announce(hosts: readonly string[], key: string, removal: Copy): Promise<void> {
    // A host may be missing now, and back before the next `repeat`.
    if (hosts.join() !== this.#told) this.#told = undefined;
    return this.#dropOlder(hosts, key, removal);
  }

  /**
   * Tells the hosts all removals, unless they know them. Call it periodically. For each removal, only the
   * first connected node in `holders` does this. A round stops when `#told` changes. Nobody awaits it or
   * handles an error, so it must not reject.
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

  /**
   * Sends one `drop`. Returns false if it should be repeated. A request that cannot be encoded counts as
   * done, because it would fail again.
   */
  drop(host: string, key: string, includes: Copy['includes']): Promise<boolean> {
    return this.#send(host, key, includes).then(() => true, isUnsendable);
  }

  async #dropOlder(hosts: readonly string[], key: string, removal: Copy): Promise<void> {
    const others = hosts.filter((host) => !removal.holders.includes(host));
    const answers = await Promise.all(others.map((host) => this.drop(host, key, olderThan(removal))));
    if (answers.includes(false)) this.#told = undefined;
  }
}
