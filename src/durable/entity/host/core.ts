/**
 * What all parts of a host share: its machines, its entities, the table of owners, and its peers. A part
 * tells the machines what has happened with `step`. Their actions go to `actions.ts`.
 */
import { AssertionError } from 'node:assert';
import type { ExitError } from '../../../core/errors.ts';
import { type Clock, type TimerHandle, upkeepOf } from '../../../core/platform/clock.ts';
import type { Endings, Host as Machine } from '../../../core/platform/index.ts';
import type { EntityAddress, ProcessSystem } from '../../../core/process/index.ts';
import { CopyKeeper } from '../../storage/backends/copies/keeper.ts';
import type { OwnCookies } from '../../storage/contract/arbiter.ts';
import { StateCodec } from '../../storage/formats/state-codec.ts';
import type { Storage } from '../../storage/index.ts';
import type { Definition } from '../key/definition.ts';
import type { Keys, Moment } from '../key/keys.ts';
import type { Host } from '../operations/host.ts';
import type { Inbox } from '../outbox/inbox.ts';
import type { Arbitration } from '../placement/arbitration.ts';
import type { Traffic } from '../placement/backlogs.ts';
import type { Holdings } from '../placement/holdings.ts';
import type { Around, HostEvent, MissingHost } from '../placement/host-events.ts';
import { HostMachine } from '../placement/host-machine.ts';
import { type Action, Driver } from './driver.ts';
import type { HostedEntity } from './hosted-entity.ts';
import { budgetOf, type KeyBudget } from './keys/key-budget.ts';
import { Moves } from './moves/moves.ts';
import { SendQueue } from './moves/send-queue.ts';
import { Peers } from './peers.ts';
import { Routes } from './routing/routes.ts';
import { StorageCheck } from './sharing/storage-check.ts';
import { StorageHold } from './sharing/storage-hold.ts';
import { StorageMarks } from './sharing/storage-marks.ts';
import { StorageStamps } from './sharing/storage-stamps.ts';

export interface EntitiesOptions {
  readonly system: ProcessSystem;
  readonly definitions: readonly Definition[];
  /** The option `storage` of the node. */
  readonly storage: Storage | undefined;
  /** The option `entityWeight`. */
  readonly weight: number | undefined;
  readonly cookies: OwnCookies;
  readonly endings: Endings | undefined;
  readonly host: Machine;
  /** The longest message. A longer state cannot move to another node. */
  readonly frameBytes: number;
  /** How long an attempt to connect can hang. */
  readonly setupMs: number;
  readonly hasDiscovery: boolean;
  readonly isSimulated: boolean;
  /** Where this node listens. Undefined means all interfaces. */
  readonly address: string | undefined;
  connect(node: string, host: string, port: number): Promise<void>;
  /** Resolves when this node has the global names of the connected nodes. */
  syncNames(timeoutMs: number): Promise<void>;
  peers(): readonly string[];
  holdsReceipts(): boolean;
  traffic(node: string): Traffic | undefined;
  /** Whether the first lookups of discovery have ended, or it has given up on them. */
  isSettled(): boolean;
  /** While it is not settled: the reason, as a clause that can follow "because". */
  whyUnsettled(): string | undefined;
  /** The nodes that discovery has found and that are not connected. */
  missing(): readonly MissingHost[];
  port(): number | undefined;
  /** Stops the node at once. Its calls fail with `error`, also later ones. */
  fail(error: ExitError): void;
  /** Replaces a connection through which nothing arrives. */
  renewConnection(node: string): void;
  closeConnection(node: string): void;
  drained(node: string): Promise<void>;
  /** Whether nothing listens on the port any more, so that the node's program has certainly ended. */
  isGone(node: string, port: number, host?: string): Promise<boolean>;
}

export class HostCore implements Host {
  readonly options: EntitiesOptions;
  readonly system: ProcessSystem;
  readonly storage: Storage | undefined;
  /** The clock of heartbeats, leases and the machines. */
  readonly upkeep: Clock;
  readonly machine: HostMachine;
  readonly driver: Driver;
  readonly marks: StorageMarks;
  readonly stamps: StorageStamps;
  readonly storageCheck: StorageCheck;
  readonly storageHold: StorageHold;
  readonly peers: Peers;
  readonly sendQueue: SendQueue;
  readonly codec: StateCodec;
  readonly copies: CopyKeeper;
  readonly moves: Moves;
  readonly budget: KeyBudget;
  readonly routes = new Routes();
  readonly hosted = new Map<string, HostedEntity>();
  /** One for each storage that takes sends from SQL. */
  readonly inboxes: Inbox[] = [];
  /** Set by `moves/departure.ts` when a drain or a stop begins. */
  isEnding = false;
  /** The timer of the action `settle`. */
  settling: TimerHandle | undefined;
  /** These three are what the machines see of `hosted`. */
  readonly #holdings = new Map<string, Holdings>();
  readonly #keys = new Map<string, Keys>();
  readonly #arbitrations: Arbitration[] = [];
  readonly #perform: (action: Action) => void;

  constructor(options: EntitiesOptions, perform: (action: Action) => void) {
    const { system, weight = 1, port } = options;
    const { clock, node, creation } = system;
    this.options = options;
    this.system = system;
    this.storage = options.storage;
    this.upkeep = upkeepOf(clock);
    this.#perform = perform;
    const nowMs = this.upkeep.nowMs();
    this.machine = new HostMachine({ node, creation, weight, entities: this.#holdings, nowMs, port });
    this.driver = new Driver(this.machine, this.#keys, this.#arbitrations);
    // These parts get an incomplete core: their constructors must not read the fields that are set later.
    this.marks = new StorageMarks(this);
    this.stamps = new StorageStamps(this);
    this.storageCheck = new StorageCheck(this);
    this.storageHold = new StorageHold(this);
    this.peers = new Peers(system, this.machine.detector, () =>
      options.peers().filter((peer) => this.storageCheck.verdict(peer) !== 'refused'),
    );
    this.sendQueue = new SendQueue(options.drained);
    this.moves = new Moves(system);
    this.budget = budgetOf(options.host);
    this.codec = new StateCodec(options.frameBytes);
    // `src/durable/storage/` knows no host, so it gets functions.
    this.copies = new CopyKeeper({
      codec: this.codec,
      clock,
      node,
      creation,
      isHost: options.definitions.length > 0,
      setupMs: options.setupMs,
      connected: () => this.peers.answering(),
      hosts: () => this.peers.hosts(),
      heardLately: () => this.machine.detector.heardLately(),
      isAnyUnknown: () => this.machine.contacts.peers.awaitedTakers(this.upkeep.nowMs()).length > 0,
      hasLease: () => this.upkeep.nowMs() < this.machine.leaseMs,
      hasJoined: () => this.machine.hasJoined,
      call: (to, method, args) => this.peers.call(to, 'copies', [method, args]),
    });
  }

  add(hosted: HostedEntity): void {
    const { name, holdings, keys, leases } = hosted;
    this.hosted.set(name, hosted);
    this.#holdings.set(name, holdings);
    this.#keys.set(name, keys);
    if (leases && !this.#arbitrations.includes(leases.machine)) this.#arbitrations.push(leases.machine);
  }

  /** Undefined if this node does not know the entity. */
  isSingleton(entity: string): boolean | undefined {
    return this.hosted.get(entity)?.definition.isSingleton ?? this.routes.isSingleton(entity);
  }

  sendEnded({ entity, key }: EntityAddress, id: string): boolean {
    return this.hosted.get(entity)?.keyProcessOf(key)?.state.sendEnded?.(id) === true;
  }

  /** Whether heartbeats to or from a node have stopped, or do not count. Such a node gets no calls. */
  isSilent(node: string): boolean {
    return this.machine.contacts.isCutOff(node, this.upkeep.nowMs()) || this.storageCheck.doubts(node);
  }

  /** As the table of owners says, except that this host knows better what it owns itself. */
  ownerOf({ entity, key }: EntityAddress): string | undefined {
    if (this.hosted.get(entity)?.owns(key) === true) return this.system.node;
    const owner = this.routes.ownerOf(entity, key);
    return owner === this.system.node ? undefined : owner;
  }

  /** For the inboxes. */
  get heap(): Machine['heap'] {
    return this.options.host.heap;
  }

  get coordinator(): string | undefined {
    return this.machine.detector.view(this.upkeep.nowMs(), this.machine.isOpen)?.coordinator;
  }

  step(event: HostEvent): void {
    this.perform(this.decide((driver, around) => driver.step(event, around)));
  }

  /**
   * Calls the machines. After a failed assertion, they may let two hosts run one key, or never report again.
   * A crash is safe, so that error ends the program, even if our caller would only drop its message.
   */
  decide<T>(ask: (driver: Driver, around: Around & Moment) => T): T {
    try {
      return ask(this.driver, this.#around());
    } catch (error) {
      if (error instanceof AssertionError)
        this.system.clock.setImmediate(() => {
          throw error;
        });
      throw error;
    }
  }

  perform(actions: readonly Action[]): void {
    for (const action of actions) this.#perform(action);
  }

  #around(): Around & Moment {
    const { hasDiscovery, peers, missing, traffic } = this.options;
    return {
      nowMs: this.upkeep.nowMs(),
      wallMs: this.upkeep.wallMs(),
      isStopping: this.system.stopping,
      hasDiscovery,
      peers,
      missing,
      traffic,
      table: () => this.routes.trustedVersion,
      steps: (entity) => this.hosted.get(entity)!.steps.toReport(),
      prepareRelease: (entity, shards) => this.hosted.get(entity)!.prepareRelease(shards),
    };
  }
}
