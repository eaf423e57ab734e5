/**
 * Makes one cluster of the OS processes that host an entity on the same `local()`, `sqlite()` or `files()`.
 * `storage/backends/hosts/` lists them, and `storage-join.ts` connects to the earlier ones.
 *
 * A newcomer that has not asked for a cluster may be a script, which would abort the server's steps by taking
 * their keys. So that newcomer *stands by*: no rebalance gives it shards.
 */
import { atMost } from '../../../../core/platform/wait.ts';
import type { ListedHost } from '../../../storage/backends/hosts/index.ts';
import { checkNoRestore } from '../../../storage/backup/paths.ts';
import { abilitiesOf, type OnDisk } from '../../../storage/contract/abilities.ts';
import { ALONE_MS } from '../../operations/states/users.ts';
import type { HostCore } from '../core.ts';
import type { HostedEntity } from '../hosted-entity.ts';
import { StorageJoin } from './storage-join.ts';

/** How long `startNode()` waits for the earlier hosts and their global names. */
const START_MS = 2_000;

export class Siblings {
  readonly #core: HostCore;
  readonly #joins: StorageJoin[] = [];
  readonly #startedMs: number;
  #wantsShare: boolean;
  #twin: { readonly node: string; readonly hosted: HostedEntity } | undefined;

  constructor(core: HostCore) {
    this.#core = core;
    this.#startedMs = core.system.clock.nowMs();
    this.#wantsShare = core.options.hasDiscovery || core.options.weight !== undefined;
  }

  /** Lists this node as their host, and bars them at once if needed. Call it before the host reports them. */
  add(entities: Iterable<HostedEntity>): void {
    if (this.#core.options.isSimulated) return;
    // Each entity may have its own call of `local()` for the same folder.
    const groups = new Map<string, { readonly disk: OnDisk; readonly entities: HostedEntity[] }>();
    for (const hosted of entities) {
      const disk = abilitiesOf(hosted.definition.options.storage).onDisk;
      if (disk === undefined) continue;
      const name = JSON.stringify(disk);
      groups.getOrInsert(name, { disk, entities: [] }).entities.push(hosted);
    }
    for (const { disk, entities } of groups.values())
      this.#joins.push(new StorageJoin(this.#core, disk, entities, (...found) => this.#found(...found)));
    // A restore writes its mark and then reads the list. With the opposite order here, one sees the other.
    for (const { disk } of groups.values()) checkNoRestore(disk.path);
  }

  /** Why this node gets no keys. The node stays ready, or a deploy would never stop the earlier host. */
  get problems(): string[] {
    return [...this.#core.hosted.values()].flatMap(({ whyBarred }) => whyBarred ?? []);
  }

  get hasUnjoined(): boolean {
    return this.#joins.some(({ hasUnjoined }) => hasUnjoined);
  }

  /** The earlier hosts to which the first connection is under way. */
  get connecting(): string[] {
    return this.#joins.flatMap(({ connecting }) => connecting);
  }

  /** Waits for the connections, and for the global names, so that `whereis()` finds them. */
  connected(): Promise<void> {
    const { system, options } = this.#core;
    const tried = Promise.all(this.#joins.map(({ tried }) => tried));
    const synced = tried.then(() => options.syncNames(START_MS));
    return atMost(system.clock, START_MS, synced);
  }

  #found({ node, isThisThread }: ListedHost, hosted: HostedEntity): void {
    if (this.#wantsShare) return;
    this.#core.machine.isStandby = true;
    if (isThisThread) this.#twin = { node, hosted };
  }

  /**
   * Warns if an earlier node of this program answers our calls, because edits of the code then have no
   * effect. Call this when a message waits for its key's owner: a program with `connect()` has connected
   * by then.
   */
  warnOfTwin(): void {
    const { machine, peers, system } = this.#core;
    if (this.#twin === undefined) return;
    const { node, hosted } = this.#twin;
    this.#twin = undefined;
    if (machine.isStandby && peers.connected().includes(node))
      system.logger.report(
        'CALLS_ANSWERED_BY_EARLIER_NODE',
        `${node} in this OS process also runs ${hosted.name} on ${hosted.place}, so the code of that node answers the calls. If a dev server or a bundler evaluates startNode() more than once, use appNode() instead`,
      );
  }

  tick(nowMs: number): void {
    if (nowMs - this.#startedMs >= ALONE_MS) this.warnOfTwin();
  }

  /** The program has called `connect()`, which asks for a cluster in which both nodes share the keys. */
  async connectedByHand(node: string): Promise<void> {
    const { peers } = this.#core;
    if (this.#joins.length === 0) return;
    this.share();
    if (peers.answering().includes(node)) await peers.call(node, 'reportNow', ['share']).catch(() => {});
  }

  share(): void {
    this.#wantsShare = true;
    this.#core.machine.isStandby = false;
  }

  /** Call this after the last save, because a waiting host takes the keys at once. */
  close(): void {
    for (const join of this.#joins) join.close();
  }
}
