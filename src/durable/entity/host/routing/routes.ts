/**
 * The table of owners, as this node knows it. The coordinator sends it whole, and moves and refusals mend it
 * in between. If an entry is out of date, the former owner passes messages on, and refuses calls. A change
 * here sends no waiting message: that takes `Router.ownersChanged` or `retry`.
 */
import { shardOf } from '../../../storage/contract/shards.ts';
import type { TableData } from '../../placement/reports.ts';

/** A table is large, and after a crash, messages wait on all nodes at once. */
const DOUBT_MS = 10_000;

/** As in `TableData`. */
type OfEntity = { readonly hosts: string[]; readonly owners: number[] };

export class Routes {
  #entities = new Map<string, OfEntity>();
  /** Empty if this node needs the whole table. `Router.awaitsOwners` and `lacksHost` test for that too. */
  version = '';
  #isDoubted = false;
  #doubtedMs = Number.NEGATIVE_INFINITY;
  /**
   * Connected nodes that have given all their shards away. An old table or another node may still name one,
   * but a call to it would be lost when it closes the connection.
   */
  readonly #left = new Set<string>();
  /** For each entity, the last owner of each shard that has lost its owner. */
  readonly #former = new Map<string, Map<number, string>>();

  ownerOf(entity: string, key: string): string | undefined {
    const routes = this.#entities.get(entity);
    const owner = routes?.hosts[routes.owners[shardOf(key, routes.owners.length)]!];
    return this.#left.size > 0 && this.#left.has(owner!) ? undefined : owner;
  }

  /** The owner of a shard, or else its last one. */
  lastOwnerOf(entity: string, shard: number): string | undefined {
    const routes = this.#entities.get(entity);
    return routes?.hosts[routes.owners[shard]!] ?? this.#former.get(entity)?.get(shard);
  }

  /** Call this before shards may lose their owners. */
  #remember(entity: string, shards: Iterable<number>): void {
    const former = this.#former.getOrInsertComputed(entity, () => new Map());
    for (const shard of shards) {
      const owner = this.lastOwnerOf(entity, shard);
      if (owner !== undefined) former.set(shard, owner);
    }
  }

  isSingleton(entity: string): boolean | undefined {
    const routes = this.#entities.get(entity);
    return routes && routes.owners.length === 1;
  }

  knows(entity: string): boolean {
    return this.#entities.has(entity);
  }

  /** False if the table has an entity only because of hosts that have left. */
  hasOwners(entity: string): boolean {
    return this.#entities.get(entity)?.owners.some((owner) => owner >= 0) === true;
  }

  /** The version that this node reports. The coordinator sends its table only if that has another one. */
  get trustedVersion(): string {
    return this.#isDoubted ? '' : this.version;
  }

  /** Called while messages wait. A wrong table with the right version would otherwise hold them for ever. */
  doubt(nowMs: number): void {
    if (nowMs - this.#doubtedMs < DOUBT_MS) return;
    this.#doubtedMs = nowMs;
    this.#isDoubted = true;
  }

  load({ version, entities }: TableData): void {
    this.version = version;
    this.#isDoubted = false;
    for (const [name, { owners }] of Object.entries(entities)) {
      const unowned = owners.keys().filter((shard) => owners[shard] === -1);
      this.#remember(name, unowned);
    }
    this.#entities.clear();
    for (const [name, { hosts, owners }] of Object.entries(entities))
      this.#entities.set(name, { hosts: [...hosts], owners: [...owners] });
  }

  /** Changes the owner of a key's shard. Without `owner`, the coordinator's next table names it. */
  setKey(entity: string, key: string, owner: string | undefined): void {
    const routes = this.#entities.get(entity);
    if (routes === undefined) return;
    const shard = shardOf(key, routes.owners.length);
    this.#remember(entity, [shard]);
    this.#set(routes, shard, owner);
  }

  set(entity: string, shards: readonly number[], owner: string): void {
    const routes = this.#entities.get(entity);
    if (routes !== undefined) for (const shard of shards) this.#set(routes, shard, owner);
  }

  #set({ hosts, owners }: OfEntity, shard: number, owner: string | undefined): void {
    if (owner === undefined) {
      owners[shard] = -1;
      this.version = '';
      return;
    }
    const index = hosts.indexOf(owner);
    owners[shard] = index === -1 ? hosts.push(owner) - 1 : index;
  }

  /** Called when a node has ended or is out of reach. The coordinator's next table names new owners. */
  drop(owner: string): void {
    for (const [name, { hosts, owners }] of this.#entities) {
      const index = hosts.indexOf(owner);
      if (index === -1) continue;
      this.version = '';
      const shards = [...owners.keys().filter((shard) => owners[shard] === index)];
      this.#remember(name, shards);
      for (const shard of shards) owners[shard] = -1;
    }
  }

  /** Called when a connection to the node begins or ends. */
  forgetLeaving(node: string): void {
    this.#left.delete(node);
  }

  data(): TableData {
    return { version: this.version, entities: Object.fromEntries(this.#entities) };
  }

  /** Takes the new owners from the table of `owner`, which leaves. Returns whether it has no shards left. */
  replace(owner: string, { entities }: TableData): boolean {
    const keepsShards = Object.values(entities).some(({ hosts, owners }) =>
      owners.some((one) => hosts[one] === owner),
    );
    if (!keepsShards) this.#left.add(owner);
    for (const [name, routes] of this.#entities) {
      const newer = entities[name];
      const index = routes.hosts.indexOf(owner);
      for (const [shard, one] of routes.owners.entries())
        if (one === index && index !== -1) this.#set(routes, shard, newer?.hosts[newer.owners[shard] ?? -1]);
    }
    return !keepsShards;
  }
}
