/** The storages of one host. Entities with the same storage share its pacer, searches and leases. */

import { simulated } from '../../../../core/platform/simulated.ts';
import type { ProcessSystem } from '../../../../core/process/index.ts';
import type { CopyKeeper } from '../../../storage/backends/copies/keeper.ts';
import { checkMaySync } from '../../../storage/backends/files/checks.ts';
import { checkNoRestore } from '../../../storage/backup/paths.ts';
import { abilitiesOf, type Merge } from '../../../storage/contract/abilities.ts';
import type { AppendingStorage } from '../../../storage/contract/appending.ts';
import type { Arbiter } from '../../../storage/contract/arbiter.ts';
import type { Storage } from '../../../storage/index.ts';
import type { Traits } from '../../key/key-machine.ts';
import { Pacer } from '../../key/pacer.ts';
import type { Arbitration, ArbitrationEvent } from '../../placement/arbitration.ts';
import type { KeyBudget } from '../keys/key-budget.ts';
import { StartQueue } from '../keys/start-queue.ts';
import type { Peers } from '../peers.ts';
import { AlarmSearch } from './alarm-search.ts';
import { CopyGuard } from './copy-guard.ts';
import { Leases } from './leases.ts';
import { StorageHealth } from './storage-health.ts';
import { StorageMeter } from './storage-meter.ts';
import { Sweep } from './sweep.ts';
import { type EntityWatchers, watchedStorage } from './watched-storage.ts';

interface Shared {
  readonly pacer: Pacer;
  readonly search: AlarmSearch;
  /** Undefined unless the storage is built in. */
  readonly sweep: Sweep | undefined;
  readonly starts: StartQueue;
}

interface Attached extends Shared {
  readonly kind: Traits['storage'];
  /** What the processes of the entity call. */
  readonly storage: AppendingStorage | undefined;
  readonly leases: Leases | undefined;
}

/** See `../old-work.ts`. */
interface OldWork {
  met(storage: Storage, entity: string): void;
}

interface Host {
  readonly system: ProcessSystem;
  readonly copies: CopyKeeper;
  readonly peers: Peers;
  readonly budget: KeyBudget;
  readonly options: { readonly isSimulated: boolean };
}

type Arbitrate = (machine: Arbitration, event: ArbitrationEvent) => void;

export class Storages {
  readonly meter: StorageMeter;
  readonly leases = new Map<Arbiter, Leases>();
  readonly #shared = new Map<unknown, Shared>();
  /** One for each storage on disk. */
  readonly health: StorageHealth[] = [];
  readonly #guards = new Map<Storage | undefined, CopyGuard>();
  readonly #host: Host;
  readonly #oldWork: OldWork;
  readonly #arbitrate: Arbitrate;

  constructor(host: Host, oldWork: OldWork, arbitrate: Arbitrate) {
    this.meter = new StorageMeter(host.system);
    this.#host = host;
    this.#oldWork = oldWork;
    this.#arbitrate = arbitrate;
  }

  /** A hot reload also calls this, after the start: too late for `checkStart`, or for a new arbiter. */
  attach(given: Storage | undefined, merge: Merge | undefined, ofEntity: EntityWatchers): Attached {
    const { system, copies, peers, budget, options } = this.#host;
    const { arbiter, health, onDisk, onNode, prepare } = abilitiesOf(given);
    if (onDisk !== undefined) checkNoRestore(onDisk.path);
    const choice = prepare?.();
    if (choice !== undefined) system.logger.infoOncePerHour('node', 'storage choice', choice, given!.place);
    if (arbiter !== undefined && !this.leases.has(arbiter))
      this.leases.set(arbiter, new Leases(system, arbiter, this.meter, this.#arbitrate));
    const leases = arbiter && this.leases.get(arbiter);
    const kind = given === undefined ? 'none' : onNode === undefined ? 'shared' : 'copies';
    const identity = kind === 'copies' ? copies : given;
    if (!this.#shared.has(identity)) {
      const { sweeper } = kind === 'copies' ? copies : abilitiesOf(given);
      const sweep = sweeper && new Sweep(system, peers, sweeper, arbiter !== undefined);
      // In a simulation, the checks would use up the faults that are meant for loads and saves.
      if (health !== undefined && simulated.env?.() === undefined)
        this.health.push(new StorageHealth(system.logger, health()));
      if (kind === 'shared' && !options.isSimulated)
        this.#guards.set(given, new CopyGuard(given!, system.clock));
      this.#shared.set(identity, {
        pacer: new Pacer(system.clock),
        search: new AlarmSearch(system, (entity) => this.#oldWork.met(given!, entity)),
        sweep,
        starts: new StartQueue(system, budget),
      });
    }
    const shared = this.#shared.get(identity)!;
    // `copies()` gets no time limit. It waits until each other node has answered or is lost.
    const hasLimit = onNode === undefined;
    const guard = this.#guards.get(given);
    const watchers = { ...ofEntity, ...shared, hasLimit, meter: this.meter, guard, leases };
    const storage = given && watchedStorage(onNode?.(copies, merge) ?? given, system.clock, watchers);
    return { ...shared, kind, storage, leases };
  }

  /**
   * Returns undefined if there is nothing to wait for. Rejects if a storage must not be used.
   * @param entitiesOf - returns the names of the entities in a storage
   */
  checkStart(entitiesOf: (storage: Storage | undefined) => string[]): Promise<unknown> | undefined {
    if (this.#guards.size === 0) return undefined;
    const { node, creation } = this.#host.system;
    const checks = Array.from(this.#guards, async ([storage, guard], index) => {
      const { onDisk } = abilitiesOf(storage);
      if (onDisk !== undefined) await checkMaySync(onDisk);
      await guard.checkStart(entitiesOf(storage), `${node} ${creation} ${index}`);
    });
    return Promise.all(checks);
  }

  checkCopied(storage: Storage, entity: string): Promise<void> | undefined {
    return this.#guards.get(storage)?.checkCopied(entity);
  }

  async endSweeps(): Promise<void> {
    await Promise.all(Array.from(this.#shared.values(), ({ sweep }) => sweep?.close()));
  }

  /** For a simulation: how long no search finds an alarm. */
  async lookAhead(limitMs: number): Promise<number> {
    const looks = Array.from(this.#shared.values(), ({ search }) => search.lookAhead(limitMs));
    return Math.min(limitMs, ...(await Promise.all(looks)));
  }
}
