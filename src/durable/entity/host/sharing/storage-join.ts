/**
 * Joins the earlier hosts of one folder or SQLite database, and keeps this host from an entity's keys until
 * then. `siblings.ts` has one of these for each storage.
 *
 * Each earlier host goes through the phases of `Phase`. The first heartbeats complete a join, and from then
 * on the cluster's own rules decide about that host, as they do after discovery.
 *
 * The list stays under watch, because a paused container can count as dead, and list itself again later.
 */
import { messageOf } from '../../../../core/errors.ts';
import { hostOf } from '../../../../core/node-name.ts';
import { isLoopback } from '../../../../core/platform/address.ts';
import type { TimerHandle } from '../../../../core/platform/clock.ts';
import { type ListedHost, OwnEntry, storageIdOf } from '../../../storage/backends/hosts/index.ts';
import type { OnDisk } from '../../../storage/contract/abilities.ts';
import type { HostCore } from '../core.ts';
import type { HostedEntity } from '../hosted-entity.ts';

/** How often the list is read: while this host waits for keys, and otherwise. */
const WAITING_POLL_MS = 100;
const IDLE_POLL_MS = 1_000;
const REDIAL_MS = 2_000;
/** A join that takes longer has failed. This is longer than a knock, and shorter than a call's timeout. */
const PATIENCE_MS = 3_000;

type Phase =
  /** The first connection is under way, or awaits a proof of life. */
  | 'connecting'
  /** The heartbeats are still missing. */
  | 'connected'
  /** The last connection has failed. More attempts follow. */
  | 'refused';

/** An earlier host of one of our entities that is not joined. */
interface Earlier {
  readonly host: ListedHost;
  phase: Phase;
  /** Why the join is not complete, as a clause. */
  obstacle: string;
  nextDialMs: number;
}

export class StorageJoin {
  /** Resolves when each earlier host is connected, has refused or is dead. */
  readonly tried: Promise<void>;
  readonly #core: HostCore;
  readonly #disk: OnDisk;
  readonly #entities: readonly HostedEntity[];
  readonly #place: string;
  readonly #entry: OwnEntry;
  /** By entity, for all entities of this node. */
  readonly #storageIds = new Map<string, string>();
  readonly #onFound: (host: ListedHost, shared: HostedEntity) => void;
  readonly #startedMs: number;
  readonly #unjoined = new Map<string, Earlier>();
  /** The ids of the earlier hosts that are joined, or need not be. */
  readonly #settled = new Set<string>();
  readonly #onTried: () => void;
  #timer: TimerHandle | undefined;
  #isClosed = false;

  constructor(
    core: HostCore,
    disk: OnDisk,
    entities: readonly HostedEntity[],
    onFound: (host: ListedHost, shared: HostedEntity) => void,
  ) {
    const { system, options } = core;
    this.#core = core;
    this.#disk = disk;
    this.#entities = entities;
    this.#place = entities[0]!.place;
    this.#onFound = onFound;
    this.#startedMs = system.clock.nowMs();
    ({ promise: this.tried, resolve: this.#onTried } = Promise.withResolvers<void>());
    for (const { name, definition } of core.hosted.values()) {
      const id = storageIdOf(definition.options.storage);
      if (id !== undefined) this.#storageIds.set(name, id);
    }
    // The entry and the first look must not wait, because the host may take shards right after this.
    this.#entry = new OwnEntry(disk, {
      node: system.node,
      creation: system.creation,
      address: options.address,
      port: options.port() ?? 0,
      entities: entities.map(({ name }) => name),
      storages: [...this.#storageIds],
      join: disk.join,
    });
    this.#look();
    this.#schedule();
  }

  get hasUnjoined(): boolean {
    return this.#unjoined.size > 0;
  }

  get connecting(): string[] {
    return [...this.#unjoined.values()].flatMap(({ phase, host }) =>
      phase === 'connecting' ? host.node : [],
    );
  }

  #schedule(): void {
    if (this.#isClosed) return;
    const isWaiting = this.#entities.some(({ whyUnjoined }) => whyUnjoined !== undefined);
    const poll = async (): Promise<void> => {
      await this.#entry.refresh().catch((error: unknown) => this.#reportBrokenList(error));
      this.#look();
      this.#schedule();
    };
    this.#timer = this.#core.system.clock.setTimeout(poll, isWaiting ? WAITING_POLL_MS : IDLE_POLL_MS);
  }

  #look(): void {
    if (this.#isClosed || this.#core.machine.isLeaving) return;
    const { list, earlier, knowsEarlier, failure } = this.#entry;
    if (failure !== undefined) this.#reportBrokenList(failure);
    const hosts: ListedHost[] = [];
    let unreadable =
      knowsEarlier && failure === undefined
        ? undefined
        : `it cannot list itself in ${list.folder}: ${messageOf(failure)}`;
    for (const id of earlier.filter((id) => !this.#settled.has(id))) {
      try {
        hosts.push(...list.examine([id]));
      } catch (error) {
        this.#reportBrokenList(error);
        unreadable = `it cannot find out whether the host ${id} in ${list.folder} lives: ${messageOf(error)}`;
      }
    }
    for (const id of this.#unjoined.keys())
      if (!hosts.some((one) => one.id === id)) this.#unjoined.delete(id);
    for (const host of hosts) this.#approach(host);
    for (const hosted of this.#entities) this.#decide(hosted, unreadable);
    if (this.connecting.length === 0) this.#onTried();
  }

  #approach(host: ListedHost): void {
    const { machine, upkeep, system } = this.#core;
    const { id, node, creation, life } = host;
    const shared = this.#entities.find(({ name }) => host.entities.includes(name));
    if (shared === undefined || !host.join || !this.#disk.join) {
      // Until then, `examine` may still find the host dead, and delete its entry.
      if (life === 'alive') this.#settled.add(id);
      return;
    }
    if (!this.#unjoined.has(id)) {
      this.#unjoined.set(id, { host, phase: 'connecting', obstacle: 'it does not answer', nextDialMs: 0 });
      this.#onFound(host, shared);
    }
    const earlier = this.#unjoined.get(id)!;
    if (machine.detector.reach(node, creation, upkeep.nowMs()) === 'heard') {
      this.#settled.add(id);
      this.#unjoined.delete(id);
      system.logger.info('node', `joined process ${host.pid} (${node}), which uses ${this.#place} too`);
    } else if (life === 'alive' && system.clock.nowMs() >= earlier.nextDialMs) void this.#dial(earlier);
  }

  async #dial(earlier: Earlier): Promise<void> {
    const { system, options } = this.#core;
    const { id, node, port, livesByPid } = earlier.host;
    const address = addressOf(earlier.host);
    earlier.nextDialMs = Number.POSITIVE_INFINITY;
    // A starting node can connect only after this turn of the event loop.
    await Promise.resolve();
    try {
      this.#checkJoinable(earlier.host);
      await options.connect(node, address, port);
      earlier.phase = 'connected';
      earlier.obstacle = 'it is still starting, or stops';
    } catch (error) {
      if (this.#isClosed) return;
      // A living pid can mislead: a worker thread ends without its process, and only Linux has start times.
      const isOurPort = port === options.port() && earlier.host.address === options.address;
      if (livesByPid && port !== 0 && (isOurPort || (await options.isGone(node, port, address))))
        this.#entry.list.remove(id);
      earlier.phase = 'refused';
      earlier.obstacle = messageOf(error);
    }
    earlier.nextDialMs = system.clock.nowMs() + REDIAL_MS;
    this.#look();
  }

  /** @throws Error with the obstacle */
  #checkJoinable(host: ListedHost): void {
    if (host.port === 0) throw new Error('it accepts no connections. Remove its option listen: false');
    if (!host.sharesLoopback && isLoopback(addressOf(host)))
      throw new Error(
        'it listens only inside another container or machine. Give each its BEAMISH_HOST, and both one BEAMISH_COOKIE',
      );
    if (host.node === this.#core.system.node)
      throw new Error('both nodes have the same name. Give each its own, or none');
    // A cluster shares all entities. So one common folder would mix production with a copy of its database.
    for (const [entity, id] of host.storages) {
      const isInThisList =
        host.entities.includes(entity) && this.#entities.some(({ name }) => name === entity);
      if (!isInThisList && id !== (this.#storageIds.get(entity) ?? id))
        throw new Error(`the two keep ${entity} in different storages. Let them share all storages, or none`);
    }
  }

  /** Whether a join has failed, or takes too long. */
  #hasFailed({ phase }: Earlier): boolean {
    const { system, machine } = this.#core;
    const isLate = system.clock.nowMs() - this.#startedMs >= PATIENCE_MS;
    // Until this host opens, its discovery may find another way to that host.
    return machine.isOpen && (phase === 'refused' || isLate);
  }

  /**
   * Decides whether this host may have keys of the entity now.
   * @param unreadable - set if the list or an entry cannot be examined, and so may hide a living host
   */
  #decide(hosted: HostedEntity, unreadable: string | undefined): void {
    const { logger } = this.#core.system;
    let whyBarred = this.#disk.join ? unreadable : undefined;
    for (const earlier of this.#unjoined.values()) {
      const { host, obstacle } = earlier;
      if (!host.entities.includes(hosted.name)) continue;
      const reason = `process ${host.pid} on ${host.machine} (${host.node}) uses ${this.#place} too, and cannot be joined: ${obstacle.replace(/\.$/, '')}. This node takes over when that process ends`;
      whyBarred ??= reason;
      const line = `this node gets no keys, because ${reason}`;
      if (this.#hasFailed(earlier)) logger.report('STORAGE_JOIN_FAILED', line, { per: this.#place });
    }
    const hasChanged = (whyBarred === undefined) !== (hosted.whyUnjoined === undefined);
    hosted.whyUnjoined = whyBarred;
    if (hasChanged) this.#core.step({ type: whyBarred ? 'barred' : 'admitted', entity: hosted.name });
  }

  #reportBrokenList(error: unknown): void {
    const { folder } = this.#entry.list;
    const line = `cannot use the list of hosts in ${folder}: ${messageOf(error)}. The OS processes on ${this.#place} need that list to run each key only once. Check that the program may read and write there, and that the disk has room`;
    if (this.#disk.join) this.#core.system.logger.report('HOST_LIST_UNUSABLE', line, { per: folder });
  }

  close(): void {
    this.#isClosed = true;
    this.#core.system.clock.clearTimeout(this.#timer);
    this.#entry.close();
  }
}

function addressOf({ node, address, sharesLoopback }: ListedHost): string {
  if (address !== undefined && address !== '0.0.0.0' && address !== '::') return address;
  return sharesLoopback ? '127.0.0.1' : hostOf(node);
}
