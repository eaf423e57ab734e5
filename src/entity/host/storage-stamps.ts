/**
 * Lets a node that only calls an entity recognise its storage when no host is left as a witness
 * (`storage-check.ts`). Such a node, in JavaScript or in Elixir, *follows* the hosts that it counts.
 *
 * A *stamp* names one start of a host, and a number. While a host has followers, it stores a stamp with a
 * higher number within a second after each write, for each new follower, and at its end. Then it sends the
 * stamp to the followers. So a storage has their last stamp wherever it is moved, and an earlier copy never
 * gets it, because only that start of the host writes these stamps.
 */

import { FencedError } from '../../errors.ts';
import type { ProcessSystem } from '../../process/index.ts';
import { abilitiesOf } from '../../storage/abilities.ts';
import type { Storage } from '../../storage/index.ts';
import { limited } from '../../storage/limited.ts';
import { placeMarkOf } from '../../storage/shards.ts';
import type { Pid } from '../../term/identifiers.ts';
import type { HostedEntity } from './hosted-entity.ts';
import type { Peers } from './peers.ts';
import { ENTITIES } from './protocol.ts';
import type { Kept } from './storage-news.ts';

interface Core {
  readonly system: ProcessSystem;
  readonly hosted: ReadonlyMap<string, HostedEntity>;
  readonly peers: Peers;
  readonly storageCheck: { own(): readonly Kept[] };
  readonly storageHold: { readonly isStarting: boolean; waits(entity: string): boolean };
}

/** Its state has one stamp on each line, the latest first. */
const KEY = placeMarkOf('beamish', 'stamps');
/** The storage keeps the last stamps of so many starts of hosts. */
const MAX_STAMPS = 100;
/** All hosts write one key, so a write can lose against another one. */
const ATTEMPTS = 3;

const linesOf = (state: unknown): string[] => (typeof state === 'string' ? state.split('\n') : []);
const writerOf = (stamp: string): string => stamp.slice(stamp.indexOf(' ') + 1);

export async function hasStamp(storage: Storage, stamp: string): Promise<boolean> {
  const { state } = await storage.open(KEY);
  const found = linesOf(state).find((one) => writerOf(one) === writerOf(stamp));
  return found !== undefined && Number.parseInt(found, 10) >= Number.parseInt(stamp, 10);
}

async function store(storage: Storage, stamp: string, attempts = ATTEMPTS): Promise<void> {
  const { state, token } = await storage.open(KEY);
  const stamps = [stamp, ...linesOf(state).filter((one) => writerOf(one) !== writerOf(stamp))];
  try {
    await storage.save(KEY, stamps.slice(0, MAX_STAMPS).join('\n'), token, { shard: 0, alarm: undefined });
  } catch (error) {
    if (!(error instanceof FencedError) || attempts === 1) throw error;
    await store(storage, stamp, attempts - 1);
  }
}

export class StorageStamps {
  readonly #core: Core;
  readonly #writer: string;
  #count = 0;
  /** By node. */
  readonly #followers = new Map<string, Pid>();
  /** The renewals that are under way. */
  readonly #renewals = new Map<Storage, Promise<void>>();
  /** The hosts that this node follows. */
  readonly #followed = new Set<string>();
  /** By entity. Outlasts the hosts. */
  readonly #last = new Map<string, { readonly host: string; readonly stamp: string }>();

  constructor(core: Core) {
    const { node, creation, clock } = core.system;
    this.#core = core;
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

  /** Called once a second. */
  renew(): void {
    const { hosted, storageCheck, storageHold } = this.#core;
    // A host that may have the wrong storage must not bind its followers to that storage.
    const isSettled = !storageHold.isStarting || [...hosted.values()].some(({ hasRunKey }) => hasRunKey);
    if (this.#followers.size === 0 || !isSettled) return;
    for (const { entities } of storageCheck.own()) {
      const stored = entities.map((entity) => hosted.get(entity)!);
      const storage = stored[0]!.definition.options.storage!;
      // Each restart of a host replaces a volatile storage, and its followers must go on then.
      if (abilitiesOf(storage).isVolatile || storageHold.waits(entities[0]!)) continue;
      if (this.#renewals.has(storage) || !stored.some(({ isUnstamped }) => isUnstamped)) continue;
      for (const one of stored) one.isUnstamped = false;
      const renewal = this.#stamp(storage, entities).catch(() => {
        stored[0]!.isUnstamped = true;
      });
      this.#renewals.set(
        storage,
        renewal.then(() => void this.#renewals.delete(storage)),
      );
    }
  }

  /** Call this after the last write of the host. Returns undefined if there is nothing to wait for. */
  renewLast(): Promise<unknown> | undefined {
    const renewed = (): Promise<unknown> | undefined => {
      this.renew();
      return this.#renewals.size === 0 ? undefined : Promise.all(this.#renewals.values());
    };
    // A renewal that is under way may be older than the last write.
    return renewed()?.then(renewed);
  }

  /** Call this before the storages close, because a later renewal would open them again. */
  close(): void {
    this.#followers.clear();
  }

  async #stamp(storage: Storage, entities: readonly string[]): Promise<void> {
    const { system } = this.#core;
    this.#count += 1;
    const stamp = `${this.#count} ${this.#writer}`;
    await store(limited(storage, system.clock), stamp);
    for (const follower of this.#followers.values())
      system.tell(system.outside, follower, 'stamped', [system.node, entities, stamp]);
  }
}
