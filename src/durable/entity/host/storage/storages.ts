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
import type { FieldCheck } from './field-check.ts';
import { Leases } from './leases.ts';
import { StorageHealth } from './storage-health.ts';
import { StorageMeter } from './storage-meter.ts';
import { Sweep } from './sweep.ts';
import { watchedStorage } from './watched-storage.ts';

interface Shared {
  readonly pacer: Pacer;
  readonly search: AlarmSearch;
  /** Undefined unless the storage is built in. */
  readonly sweep: Sweep | undefined;
  readonly starts: StartQueue;
}

export interface Attached extends Shared {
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
  readonly #health: StorageHealth[] = [];
  readonly #guards = new Map<Storage | undefined, CopyGuard>();
  readonly #system: ProcessSystem;
  readonly #copies: CopyKeeper;
  readonly #peers: Peers;
  readonly #budget: KeyBudget;
  readonly #oldWork: OldWork;
  readonly #arbitrate: Arbitrate;
  readonly #isSimulated: boolean;

  constructor({ system, copies, peers, budget, options }: Host, oldWork: OldWork, arbitrate: Arbitrate) {
    this.meter = new StorageMeter(system);
    this.#system = system;
    this.#copies = copies;
    this.#peers = peers;
    this.#budget = budget;
    this.#oldWork = oldWork;
    this.#arbitrate = arbitrate;
    this.#isSimulated = options.isSimulated;
  }

  /**
   * Wraps the storage of an entity.
   * @param waited - called with a full key that has waited for the storage
   */
  attach(
    given: Storage | undefined,
    merge: Merge | undefined,
    waited: (key: string) => void,
    fields: FieldCheck,
    wrote: () => void,
  ): Attached {
    const system = this.#system;
    const { arbiter, health, onDisk, onNode, prepare } = abilitiesOf(given);
    if (onDisk !== undefined) checkNoRestore(onDisk.path);
    const choice = prepare?.();
    if (choice !== undefined) system.logger.infoOncePerHour('node', 'storage choice', choice, given!.place);
    if (arbiter !== undefined && !this.leases.has(arbiter))
      this.leases.set(arbiter, new Leases(system, arbiter, this.meter, this.#arbitrate));
    const leases = arbiter && this.leases.get(arbiter);
    const kind = given === undefined ? 'none' : onNode === undefined ? 'shared' : 'copies';
    const identity = kind === 'copies' ? this.#copies : given;
    if (!this.#shared.has(identity)) {
      const { sweeper } = kind === 'copies' ? this.#copies : abilitiesOf(given);
      const sweep = sweeper && new Sweep(system, this.#peers, sweeper, arbiter !== undefined);
      // In a simulation, the checks would use up the faults that are meant for loads and saves.
      if (health !== undefined && simulated.env?.() === undefined)
        this.#health.push(new StorageHealth(system.logger, health()));
      if (kind === 'shared' && !this.#isSimulated)
        this.#guards.set(given, new CopyGuard(given!, system.clock));
      this.#shared.set(identity, {
        pacer: new Pacer(system.clock),
        search: new AlarmSearch(system, (entity) => this.#oldWork.met(given!, entity)),
        sweep,
        starts: new StartQueue(system, this.#budget),
      });
    }
    const { pacer, search, sweep, starts } = this.#shared.get(identity)!;
    // `copies()` gets no time limit. It waits until each other node has answered or is lost.
    const hasLimit = onNode === undefined;
    const guard = this.#guards.get(given);
    const watchers = {
      hasLimit,
      meter: this.meter,
      pacer,
      guard,
      fields,
      sweep,
      leases,
      onStall: waited,
      onWrite: wrote,
    };
    return {
      kind,
      storage: given && watchedStorage(onNode?.(this.#copies, merge) ?? given, system.clock, watchers),
      pacer,
      search,
      sweep,
      starts,
      leases,
    };
  }

  /**
   * Returns undefined if there is nothing to wait for. Rejects if a storage must not be used.
   * @param entitiesOf - returns the names of the entities in a storage
   */
  checkStart(entitiesOf: (storage: Storage | undefined) => string[]): Promise<unknown> | undefined {
    if (this.#guards.size === 0) return undefined;
    const { node, creation } = this.#system;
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

  /** Called once a second. */
  check(): void {
    for (const health of this.#health) void health.check();
  }

  firstCheck(): Promise<unknown> {
    return Promise.all(this.#health.map((health) => health.firstCheck()));
  }

  /** Why storages on disk cannot be used. */
  get unusable(): string[] {
    return this.#health.flatMap(({ problem }) => problem ?? []);
  }

  /** Called when the storages are closed. */
  endChecks(): void {
    for (const health of this.#health) health.close();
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
