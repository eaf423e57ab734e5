/**
 * The part of `copies()` on one node, for all entities. It joins `store.ts`, `peers.ts`, `client.ts` and
 * `repair.ts`. The host creates it, passes it the requests of other keepers, and calls `tick` and `leave`.
 */

import type { Keeper, Merge } from '../../contract/abilities.ts';
import type { AppendingStorage } from '../../contract/appending.ts';
import type { Sweeper } from '../../contract/sweeper.ts';
import { CopyClient } from './client.ts';
import { CopyPeers } from './peers.ts';
import type { Answers, CopyLinks } from './protocol.ts';
import { CopyRepair } from './repair.ts';
import { CopyStore } from './store.ts';

export { holderOf } from './protocol.ts';

export class CopyKeeper implements Keeper {
  readonly sweeper: Sweeper;
  readonly #links: CopyLinks;
  readonly #store: CopyStore;
  readonly #peers: CopyPeers;
  readonly #client: CopyClient;
  readonly #repair: CopyRepair;

  constructor(links: CopyLinks) {
    this.#links = links;
    this.#store = new CopyStore(links);
    this.#peers = new CopyPeers(links, this.#store);
    this.#client = new CopyClient(links, this.#store, this.#peers);
    this.#repair = new CopyRepair(links, this.#store, this.#peers);
    this.sweeper = this.#store.sweeper;
  }

  get node(): string {
    return this.#links.node;
  }

  answer(method: keyof Answers, args: readonly unknown[]): unknown {
    return this.#store.answer(method, args);
  }

  readonly askHosts: Keeper['askHosts'] = async (method, args) => [
    ...(await this.#peers.askAll(method, args)).values(),
  ];

  storage(wanted: number, merge: Merge | undefined): AppendingStorage {
    return this.#client.storage(wanted, merge);
  }

  /** Call this periodically. After a change of the hosts, it repeats removals and restores copies. */
  tick(): void {
    this.#peers.tick();
    if (this.#store.known.size === 0) return;
    this.#store.forgetRemovals();
    void this.#store.removals.repeat(this.#links.hosts());
    this.#repair.tick();
  }

  /** Call this after the keys have moved away. It retries without end, so limit the wait. */
  leave(): Promise<void> {
    return this.#repair.leave();
  }

  stop(): void {
    this.#peers.stop();
  }
}
