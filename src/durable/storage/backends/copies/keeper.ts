/**
 * The part of the storage `copies()` on one node, for all entities. It keeps copies of states in memory
 * (`store.ts`), asks the keepers of other nodes (`peers.ts`, `protocol.ts`), gives its own node a storage
 * (`client.ts`), and replaces lost copies (`repair.ts`).
 *
 * - A *host* is a node that runs entities. Only hosts keep copies. Lists of hosts and *holders* (the hosts
 *   that have a copy) name one start of each node, as `holderOf` does. `CopyLinks.call` takes plain node
 *   names.
 * - A *copy* is the result of one save of a key. Its `includes` is a version vector, which tells from which
 *   copies it was made. A *removal* is a copy that says that the key does not exist.
 * - An *opening* identifies one call of `open`, and is the fencing token: later calls have higher openings.
 * - A *journal* is a state's bytes as a log, to which a save adds only what is new. It also has the key's
 *   *receipts*, the records of calls with an idempotency key.
 *
 * **Open.** When the process of a key starts, it calls `open`, which asks all connected nodes. Each node
 * returns its copies, and promises to refuse saves with earlier openings. So the process finds every state
 * whose `save` has resolved. After a network partition it may find several, and merges them.
 *
 * **Save.** The copy goes to as many hosts as are `wanted`, and other nodes are told to drop older copies.
 *
 * **Join, leave, crash.** When the set of hosts changes, `tick` restores the number of copies. A node that
 * stops first hands its copies to others, in `leave`.
 *
 * There are two kinds of removal. `exists(bytes)` is false for both, and `bytes === undefined` tests only for
 * the first:
 *
 * | Made by | Its bytes | What follows |
 * |---|---|---|
 * | `remove` | undefined | `open` gets no value from it. It is not restored, and is forgotten later |
 * | `save` | a journal with only receipts or an outbox | It is opened, restored and kept like a state |
 *
 * The second kind has an alarm at the expiry of its last receipt. The key's host then calls `remove`.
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

  /**
   * The node calls this periodically. After a change of the hosts, it repeats removals and restores copies.
   */
  tick(): void {
    this.#peers.tick();
    if (this.#store.known.size === 0) return;
    this.#store.forgetRemovals();
    void this.#store.removals.repeat(this.#links.hosts());
    this.#repair.tick();
  }

  leave(): Promise<void> {
    return this.#repair.leave();
  }

  stop(): void {
    this.#peers.stop();
  }
}
