/**
 * Lets a node that only calls an entity recognise its storage when no host is left as a witness
 * (`storage-check.ts`). Such a node, in JavaScript or in Elixir, *follows* the hosts that it counts.
 *
 * A *stamp* names one start of a host, and a number. While a host has followers, it stores a stamp with a
 * higher number for each new follower, and after each write: within a second, or at its end. Then it sends
 * the stamp to the followers. So a storage has their last stamp wherever it is moved, and an earlier copy
 * never gets it, because only that start of the host writes these stamps.
 */

import type { ProcessSystem } from '../../../../core/process/index.ts';
import type { Pid } from '../../../../core/term/identifiers.ts';
import { abilitiesOf } from '../../../storage/contract/abilities.ts';
import { addStamps } from '../../../storage/contract/reserved-keys/stamps.ts';
import { limited } from '../../../storage/contract/time-limit.ts';
import type { Storage } from '../../../storage/index.ts';
import type { HostedEntity } from '../hosted-entity.ts';
import type { Peers } from '../peers.ts';
import { ENTITIES } from '../protocol.ts';
import type { Kept } from './storage-news.ts';

interface Core {
  readonly system: ProcessSystem;
  readonly hosted: ReadonlyMap<string, HostedEntity>;
  readonly peers: Peers;
  readonly storageCheck: { own(): readonly Kept[] };
  readonly storageHold: { readonly isStarting: boolean; waits(entity: string): boolean };
}

export class StorageStamps {
  readonly #core: Core;
  readonly #writer: string;
  #count = 0;
  #isClosed = false;
  /** By node. */
  readonly #followers = new Map<string, Pid>();
  /** The last stamp that this host has made for each storage. */
  readonly #made = new Map<Storage, string>();
  /** The renewals that are under way. */
  readonly #renewals = new Map<Storage, Promise<void>>();
  /** The hosts that this node follows. */
  readonly #followed = new Set<string>();
  /** By entity. Outlasts the hosts. */
  readonly #last = new Map<string, { readonly host: string; readonly stamp: string }>();

  constructor(core: Core) {
    const { node, creation, clock } = core.system;
    this.#core = core;
    // A stamp is stored as one line: its number, a space, and this text (`reserved-keys/stamps.ts`).
    this.#writer = `${node} ${creation} ${Math.floor(clock.wallMs())}`;
  }

  nodeDown(node: string): void {
    this.#followers.delete(node);
    this.#followed.delete(node);
  }

  // ---- A follower ----

  /** Follows a counted host, if it stores an entity that this node does not host. */
  follow(host: string, kept: readonly Kept[]): void {
    const { system, hosted, peers } = this.#core;
    if (this.#followed.has(host) || system.stopping) return;
    if (kept.every(({ entities }) => entities.every((entity) => hosted.has(entity)))) return;
    this.#followed.add(host);
    peers.cast(host, 'followStamps', [system.named(ENTITIES)!.pid]);
  }

  learn(host: string, entities: readonly string[], stamp: string): void {
    for (const entity of entities)
      if (!this.#core.hosted.has(entity)) this.#last.set(entity, { host, stamp });
  }

  lastOf(entity: string): { readonly host: string; readonly stamp: string } | undefined {
    return this.#last.get(entity);
  }

  // ---- A host ----

  addFollower(follower: Pid): void {
    this.#followers.set(follower.node, follower);
    for (const hosted of this.#core.hosted.values()) hosted.isUnstamped = true;
    this.renew();
  }

  /**
   * Called once a second.
   * @param isLast - also stores an unchanged stamp again, if the stamps of other hosts have pushed it out
   */
  renew(isLast = false): void {
    const { hosted, storageCheck, storageHold } = this.#core;
    // A host that may have the wrong storage must not bind its followers to that storage.
    const isSettled = !storageHold.isStarting || [...hosted.values()].some(({ hasRunKey }) => hasRunKey);
    if (this.#followers.size === 0 || !isSettled) return;
    for (const { entities } of storageCheck.own()) {
      const stored = entities.map((entity) => hosted.get(entity)!);
      const storage = stored[0]!.definition.options.storage!;
      // Each restart of a host replaces a volatile storage, and its followers must go on then.
      if (abilitiesOf(storage).isVolatile || storageHold.waits(entities[0]!)) continue;
      if (this.#renewals.has(storage)) continue;
      if (stored.some(({ isUnstamped }) => isUnstamped))
        this.#made.set(storage, `${++this.#count} ${this.#writer}`);
      else if (!isLast) continue;
      for (const one of stored) one.isUnstamped = false;
      const renewal = this.#stamp(storage, entities)
        .catch(() => {
          stored[0]!.isUnstamped = true;
        })
        .finally(() => this.#renewals.delete(storage));
      this.#renewals.set(storage, renewal);
    }
  }

  /** Call this after the last write of the host. Returns undefined if there is nothing to wait for. */
  renewLast(): Promise<unknown> | undefined {
    this.renew(true);
    if (this.#renewals.size === 0) return undefined;
    return Promise.all(this.#renewals.values()).then(() => {
      // A renewal that was under way may be older than the last write.
      this.renew();
      return Promise.all(this.#renewals.values());
    });
  }

  /** Call this before the storages close, because a later renewal would open them again. */
  close(): void {
    this.#isClosed = true;
    this.#followers.clear();
  }

  async #stamp(storage: Storage, entities: readonly string[]): Promise<void> {
    const { system } = this.#core;
    const stamp = this.#made.get(storage)!;
    await addStamps(limited(storage, system.clock), [stamp], () => this.#isClosed);
    for (const follower of this.#followers.values())
      system.tell(system.outside, follower, 'stamped', [system.node, entities, stamp]);
  }
}
