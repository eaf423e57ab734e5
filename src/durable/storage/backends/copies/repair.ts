/** Restores the `wanted` number of copies when a host joins, leaves or crashes. */
import { CONNECTING_MS, type CopyPeers, rotated } from './peers.ts';
import type { CopyLinks, Entry } from './protocol.ts';
import type { CopyStore } from './store.ts';

/** The size at which a `keep` request is split, and an estimate of what a copy adds to its key and bytes. */
const PART_BYTES = 1024 * 1024;
const COPY_BYTES = 200;

export class CopyRepair {
  readonly #links: CopyLinks;
  readonly #store: CopyStore;
  readonly #peers: CopyPeers;
  #isRestoring = false;
  /** The joined names of the hosts for which `#restore` has run. Undefined if it must run again. */
  #restoredFor: string | undefined;

  constructor(links: CopyLinks, store: CopyStore, peers: CopyPeers) {
    this.#links = links;
    this.#store = store;
    this.#peers = peers;
  }

  /** Begins a repair if the hosts have changed, or the last repair has failed. Call it periodically. */
  tick(): void {
    const hosts = this.#peers.acceptingHosts().join();
    if (hosts === this.#restoredFor || this.#isRestoring || this.#store.isLeaving) return;
    this.#restoredFor = hosts;
    void this.#restore().then((isDone) => {
      if (!isDone) this.#restoredFor = undefined;
    });
  }

  /** Refuses new copies, and resolves when the remaining hosts have taken over those of this node. */
  async leave(): Promise<void> {
    this.#store.isLeaving = true;
    // A longer wait for an absent host could use up the drain, before any copy is handed over.
    while (this.#isRestoring || this.#peers.isAnyAbsent(CONNECTING_MS) || !(await this.#restore()))
      await this.#peers.pause();
  }

  /**
   * Copies states to other hosts if too few hosts have them. For each state, the first connected node in
   * `holders` does this, and also a node that leaves. Returns false if a host did not take its copies. It
   * must not reject, because `tick` handles no error, and `leave` would wait for `#isRestoring` forever.
   */
  async #restore(): Promise<boolean> {
    this.#isRestoring = true;
    const hosts = this.#peers.acceptingHosts();
    const entriesByHost = new Map<string, Entry[]>();
    for (const [key, { copies }] of this.#store.known)
      for (const copy of copies) {
        const live = copy.holders.filter((holder) => hosts.includes(holder));
        const missing = Math.min(copy.wanted, hosts.length) - live.length;
        if (missing <= 0 || copy.bytes === undefined) continue;
        if (!this.#store.isLeaving && live.length > 0 && live[0] !== this.#peers.self) continue;
        const chosen = rotated(hosts, copy.shard, live).slice(0, missing);
        const kept = { ...copy, holders: [...live, ...chosen] };
        // The chosen hosts count as holders at once. `#give` takes that back if a host does not get the copy.
        this.#store.updateHolders(key, kept);
        for (const host of chosen) entriesByHost.getOrInsert(host, []).push([key, kept]);
      }
    const given = await Promise.all([...entriesByHost].map(([host, entries]) => this.#give(host, entries)));
    this.#isRestoring = false;
    return !given.includes(false);
  }

  /**
   * Sends copies to a host, in parts that fit a message. Returns whether the host has stored all. The host is
   * taken off the `holders` of each copy that it has not stored. Pass only copies with bytes.
   */
  async #give(host: string, entries: readonly Entry[]): Promise<boolean> {
    const partBytes = Math.min(PART_BYTES, this.#links.codec.maxBytes / 2);
    let missed: readonly Entry[] = [];
    const bytesOf = ([key, { bytes }]: Entry): number =>
      COPY_BYTES + Buffer.byteLength(key) + Buffer.byteLength(bytes!);
    for (let start = 0; start < entries.length;) {
      let end = start;
      for (let bytes = 0; end < entries.length; end += 1) {
        bytes += bytesOf(entries[end]!);
        if (bytes > partBytes && end > start) break;
      }
      // A `drop` may have arrived while the earlier parts were sent.
      const part = entries.slice(start, end).filter((entry) => this.#store.current(entry) !== undefined);
      // A copy that is too long for a message is alone in its part, and must not hold up the others.
      const answer = await this.#peers.askHost(host, 'keep', [part]).catch(() => 'unsendable');
      if (answer === 'unsendable') missed = missed.concat(part);
      else if (answer !== 'stored') {
        missed = missed.concat(entries.slice(start));
        break;
      }
      start = end;
    }
    for (const entry of missed) {
      // Another `#give` may have taken its own host off the `holders` meanwhile.
      const copy = this.#store.current(entry);
      if (copy)
        this.#store.updateHolders(entry[0], { ...copy, holders: copy.holders.filter((one) => one !== host) });
    }
    return missed.length === 0;
  }
}
