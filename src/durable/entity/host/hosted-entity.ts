/**
 * One entity on one host. It tells the machines of its keys (`../key/key-machine.ts`) what happens to their
 * processes (`step`), and carries out their actions (`perform`): it starts and wakes processes, and sends
 * their states.
 *
 * It also holds the entity's other parts, which the constructor connects and `tick` drives. The router asks
 * it for the process of a key, the processes see it as their `KeyHost`, and the tools as an `EntityOfHost`.
 */

import { FencedError } from '../../../core/errors.ts';
import { type Clock, upkeepOf } from '../../../core/platform/clock.ts';
import type { Process, ProcessSystem, Progress } from '../../../core/process/index.ts';
import { addressOf, EntityAddress } from '../../../core/process/index.ts';
import { messageToJson } from '../../../core/process/json-messages.ts';
import { abilitiesOf, type Merge } from '../../storage/contract/abilities.ts';
import type { AppendingStorage } from '../../storage/contract/appending.ts';
import { fullKey, shardsOf } from '../../storage/contract/shards.ts';
import { type Envelope, ONLY_IF_STORED, open, pack } from '../../storage/formats/envelope.ts';
import type { Question } from '../../storage/formats/stored-sends.ts';
import { AlarmStarts } from '../key/alarm-starts.ts';
import type { DeathWatch } from '../key/deaths/watch.ts';
import type { Definition } from '../key/definition.ts';
import type { KeyAction, KeyEvent, Leave } from '../key/key-machine.ts';
import { Keys } from '../key/keys.ts';
import { NewerKeys } from '../key/newer-keys.ts';
import type { Lane, Pacer } from '../key/pacer.ts';
import { survivor } from '../key/survivor.ts';
import type { StorageUses } from '../operations/states/users.ts';
import type { Inbox } from '../outbox/inbox.ts';
import type { Backlog } from '../outbox/inbox-backlog.ts';
import { Holdings } from '../placement/holdings.ts';
import { CodeSwap } from './keys/code-swap.ts';
import { IdleStops } from './keys/idle-stops.ts';
import type { KeyBudget } from './keys/key-budget.ts';
import type { KeyHost } from './keys/key-host.ts';
import { KeyProcess } from './keys/key-process.ts';
import { LongHandlers } from './keys/long-handlers.ts';
import { whyNoLease } from './keys/pauses.ts';
import { SelfStarts } from './keys/self-starts.ts';
import type { Slots } from './keys/slots.ts';
import { SlotsByTask } from './keys/slots-by-task.ts';
import type { Need, StartQueue } from './keys/start-queue.ts';
import { Holds } from './moves/holds.ts';
import type { Moves } from './moves/moves.ts';
import { type HandoffLinks, StateHandoff } from './moves/state-handoff.ts';
import { HostedSteps, type StepLinks } from './moves/steps.ts';
import { Unsendable } from './moves/unsendable.ts';
import type { AlarmSearch } from './storage/alarm-search.ts';
import { FieldCheck, type FieldLinks } from './storage/field-check.ts';
import type { Leases } from './storage/leases.ts';
import { logNextWarning } from './storage/storage-health.ts';
import type { StorageMeter } from './storage/storage-meter.ts';
import type { Storages } from './storage/storages.ts';
import type { Sweep } from './storage/sweep.ts';

/** If the wall clock moves by more than this against the clock for durations, it has jumped. */
const JUMP_MS = 500;

/** If so many keys await a lease or a state, messages start no more of them. */
const MAX_AWAITING = 64;

export interface EntityLinks extends HandoffLinks, Pick<FieldLinks, 'fail'> {
  readonly storages: Storages;
  readonly budget: KeyBudget;
  readonly moves: Pick<Moves, 'counter'>;
  readonly deathWatch: DeathWatch;
  readonly inboxes: readonly Inbox[];
  readonly steps: StepLinks;
  readonly router: { redeliver(to: EntityAddress, messages: readonly unknown[]): void };
  readonly search: KeyHost['search'] & FieldLinks['search'];
  readonly uses: Pick<StorageUses, 'starts'>;
  readonly storageHold: { whyHeldBack(entity: string): string | undefined };
  sendEnded(to: EntityAddress, id: string): boolean;
}

const versionOf = ({ options }: Definition): number => options.version ?? 1;

export class HostedEntity implements KeyHost {
  /** The code of the processes that start from now on. */
  definition: Definition;
  readonly system: ProcessSystem;
  readonly deathWatch: DeathWatch;
  readonly meter: StorageMeter;
  readonly search: KeyHost['search'];
  readonly storage: AppendingStorage | undefined;
  readonly leases: Leases | undefined;
  readonly appends: boolean;
  readonly holdings: Holdings;
  readonly keys: Keys<Process>;
  readonly alarms: AlarmStarts;
  readonly pacer: Pacer;
  readonly starts: StartQueue;
  readonly handoff: StateHandoff;
  readonly fields: FieldCheck;
  readonly longHandlers = new LongHandlers();
  readonly newerKeys: NewerKeys = new NewerKeys(this);
  readonly #swap: CodeSwap;
  isOutOfTime = false;
  /** Whether any key has opened here. Then the host can no longer give up its storage (`sharing/`). */
  hasRunKey = false;
  /** Whether the storage needs a new stamp (`sharing/storage-stamps.ts`). */
  isUnstamped = true;
  /** Set while this host takes no keys, because it is not listed, or has not joined an earlier host. */
  whyUnjoined: string | undefined;
  readonly holds: Holds = new Holds(this);
  readonly steps: HostedSteps;
  readonly slots: SlotsByTask = new SlotsByTask(this);
  readonly backlog: Backlog = this.slots.backlog;
  readonly idleStops: IdleStops;
  /** The keys that wait in the pacer for their turn at the storage. */
  readonly #turns = new Map<string, { readonly promise: Promise<void>; readonly begin: () => void }>();
  readonly #search: AlarmSearch;
  readonly #selfStarts: SelfStarts;
  readonly #sweep: Sweep | undefined;
  /** The difference between the two clocks when the timers were started. */
  #clocksMs = Number.NaN;
  #usesTimers = false;
  readonly #unsendable: Unsendable;
  readonly #links: EntityLinks;
  readonly #upkeep: Clock;

  /** A part that gets `this` must only keep it, because the entity is not complete yet. */
  constructor(definition: Definition, links: EntityLinks) {
    const { name, options, isSingleton } = definition;
    const { system } = links;
    const { appends = false, arbiter } = abilitiesOf(options.storage);
    const version = versionOf(definition);
    const line = `the option upgrade of ${name} never runs, because its version is 1. Give it version: 2`;
    if (options.upgrade !== undefined && version === 1) system.logger.report('UPGRADE_NEVER_RUNS', line);

    // What the parts need is in constants, so the compiler checks the order.
    const members = options.onPartition === 'stop' ? options.members : undefined;
    const holdings = new Holdings({ shards: shardsOf(isSingleton), version, members }, arbiter !== undefined);
    const fields = new FieldCheck(definition, links);
    const attached = links.storages.attach(options.storage, options.merge && this.#merge, {
      fields,
      onStall: (address) => this.keyProcessOf(addressOf(address).key)?.resumes(),
      onWrite: () => {
        this.isUnstamped = true;
      },
    });
    const { kind, storage, pacer, search, sweep, starts, leases } = attached;

    this.definition = definition;
    this.#links = links;
    this.system = system;
    this.deathWatch = links.deathWatch;
    this.meter = links.storages.meter;
    this.search = links.search;
    this.#upkeep = upkeepOf(system.clock);
    this.appends = appends;
    this.holdings = holdings;
    this.fields = fields;
    this.storage = storage;
    this.pacer = pacer;
    this.starts = starts;
    this.#search = search;
    this.#sweep = sweep;
    this.leases = leases;
    this.#unsendable = new Unsendable((key) => this.keyProcessOf(key), links);
    this.steps = new HostedSteps(holdings, links.steps);
    this.#selfStarts = new SelfStarts(this, links.moves);
    this.alarms = new AlarmStarts({
      hasStorage: storage !== undefined,
      clock: system.clock,
      pacer,
      owns: (key) => this.owns(key),
      hasProcess: (key) => this.processOf(key) !== undefined,
      // The key may have been removed since its alarm was read.
      start: (key) => void this.start(key, ONLY_IF_STORED),
      afterBackground: (go) => system.scheduler.background.add(name, go),
    });
    this.keys = new Keys(name, holdings, { storage: kind, merges: options.merge !== undefined });
    this.handoff = new StateHandoff(this, links);
    this.idleStops = new IdleStops(this, system, links.budget);
    this.#swap = new CodeSwap(this, system);

    // Only the complete entity joins what it shares with the other entities of its storage.
    const isDormant = (key: string) => this.owns(key) && this.mayOpen(key) && !this.keys.machines.has(key);
    sweep?.add(name, { owned: holdings.owned, isDormant });
    leases?.machine.entities.set(name, holdings);
    if (storage !== undefined) search.add(name, this.#selfStarts.searcher(storage));
  }

  readonly #merge: Merge = (mine, theirs, key) => {
    const report = (text: string) => this.system.logger.report('MERGE_FAILED', text, { key });
    return pack(survivor([open(mine), open(theirs)], { key, options: this.definition.options, report })!);
  };

  /** Runs all keys with this code from now on. It must have the same storage. */
  replace(definition: Definition): void {
    this.definition = definition;
    this.holdings.version = versionOf(definition);
    this.#selfStarts.forgetCrashes();
    this.newerKeys.clear();
    this.#swap.begin();
    // The new code may cure a singleton, an alarm or a task that has failed.
    this.claimed([...(this.holdings.claims?.held ?? this.holdings.owned)]);
  }

  get hasState(): boolean {
    return this.definition.options.state !== undefined;
  }

  get name(): string {
    return this.definition.name;
  }

  /** When the lease ends, on the node's clock. */
  get leaseMs(): number {
    const { leaseMs, leaseWallMs, claims } = this.holdings;
    const hasSlept = claims !== undefined && this.#upkeep.wallMs() >= leaseWallMs;
    return hasSlept ? Number.NEGATIVE_INFINITY : leaseMs + (this.system.clock.upkeep?.skippedMs() ?? 0);
  }

  mayOpen(key: string): boolean {
    return this.keys.mayOpen(key, this.#upkeep.nowMs());
  }

  /** Why this host takes no keys, apart from its lease. */
  get whyBarred(): string | undefined {
    return this.whyUnjoined ?? this.#links.storageHold.whyHeldBack(this.name);
  }

  /** False for `copies()`, which keeps states on the nodes themselves. */
  get hasPlace(): boolean {
    return this.keys.traits.storage === 'shared';
  }

  get copiesStates(): boolean {
    return this.keys.traits.storage === 'copies';
  }

  get place(): string {
    const { storage } = this.definition.options;
    return storage === undefined ? 'no storage' : (storage.place ?? 'a storage');
  }

  shardOf(key: string): number {
    return this.keys.shardOf(key);
  }

  owns(key: string): boolean {
    return this.holdings.owned.has(this.shardOf(key));
  }

  processOf(key: string): Process | undefined {
    return this.keys.machines.get(key)?.process;
  }

  /** Returns the process for a message. Somebody waits for it now, so its work is not paced any more. */
  receiver(key: string): Process | undefined {
    if (this.#turns.size > 0) this.#turns.get(key)?.begin();
    return this.processOf(key);
  }

  /** Returns a promise if the storage is busy. `receiver` resolves it early. */
  turn(key: string, lane: Lane): Promise<void> | undefined {
    if (this.pacer.hasRoom) return undefined;
    if (this.#turns.has(key)) return this.#turns.get(key)!.promise;
    const { promise, resolve } = Promise.withResolvers<void>();
    const begin = (): void => {
      if (this.#turns.get(key)?.begin === begin) this.#turns.delete(key);
      resolve();
    };
    this.#turns.set(key, { promise, begin });
    this.pacer.add(lane, 'storage call', begin);
    return promise;
  }

  keyProcessOf(key: string): KeyProcess | undefined {
    return this.processOf(key)?.behaviour as KeyProcess | undefined;
  }

  *keyProcesses(): Generator<KeyProcess> {
    for (const { process } of this.keys.machines.values())
      if (process !== undefined) yield process.behaviour as KeyProcess;
  }

  sendEnded(to: string, id: string): boolean {
    return this.#links.sendEnded(addressOf(to), id);
  }

  async sqlSendsAmong(key: string, sends: readonly Question[]): Promise<string[]> {
    const places = sends.map(({ row }) => [this.name, key, row!] as const);
    const held = await Promise.all(this.#links.inboxes.map((inbox) => inbox.heldIds(places)));
    return sends.flatMap(({ id }) => (held.some((some) => some.has(id)) ? id : []));
  }

  slotsOf(task: string): Slots {
    return this.slots.of(task);
  }

  /** A key that has not begun waits in the start queue, so its senders get the progress of that queue. */
  progressOf(key: string): Progress | undefined {
    const keyProcess = this.keyProcessOf(key);
    const { advancedMs } = this.starts;
    if (keyProcess?.hasBegun) return keyProcess.progress;
    if (!this.owns(key) || advancedMs === undefined) return undefined;
    return { sinceAnswerMs: this.system.clock.nowMs() - advancedMs, deferred: [] };
  }

  running(): string[] {
    return [...this.keyProcesses()].flatMap(({ key, hasBegun }) => (hasBegun ? key : []));
  }

  /** Returns full keys. */
  keysWithState(): string[] {
    return [...this.keyProcesses()].flatMap((one) => (one.state.keepsState ? [one.fullKey] : []));
  }

  // ---- The machines ----

  step(key: string, event: KeyEvent): void {
    if (event.type === 'opened') {
      this.#swap.opened(key);
      this.newerKeys.forget(key);
    }
    const moment = { nowMs: this.#upkeep.nowMs(), isStopping: this.system.stopping };
    for (const { action } of this.keys.step(key, event, moment)) this.perform(key, action);
  }

  perform(key: string, action: KeyAction): void {
    switch (action.type) {
      case 'start':
        this.#startProcess(key);
        break;
      case 'open':
        this.hasRunKey = true;
        this.keyProcessOf(key)!.open(action.states);
        break;
      case 'resume':
        this.keyProcessOf(key)!.resume();
        break;
      case 'wake':
        this.keyProcessOf(key)!.wake();
        break;
      case 'check':
        this.keyProcessOf(key)!.checkState();
        break;
      case 'send':
        this.handoff.send(action.to, key, action.states);
        break;
      default:
        action satisfies never;
    }
  }

  /** For the start queue. A few keys await their lease with a process, which opens as soon as it comes. */
  needs(key: string): Need {
    const isStartable = this.owns(key) && this.processOf(key) === undefined && !this.system.stopping;
    if (!isStartable || this.storage === undefined) return 'nothing';
    if (this.mayOpen(key)) return 'turn';
    return this.keys.waitingCount < MAX_AWAITING ? 'nothing' : 'lease';
  }

  whyNotStarted(key: string): string {
    return this.mayOpen(key) ? 'it has not started, because many other keys start now' : whyNoLease(this);
  }

  /** Returns undefined while the node stops. */
  start(key: string, state?: Envelope): Process | undefined {
    this.step(key, { type: 'needed', state: this.#swap.stateOf(key) ?? state });
    return this.processOf(key);
  }

  #startProcess(key: string): void {
    const { system } = this;
    this.#links.uses.starts(this.name);
    const machine = this.keys.machines.get(key)!;
    const program = {
      name: fullKey(this.name, key),
      behave: (process: Process) => new KeyProcess(process, this, key, machine),
      ...(this.definition.usesJson && { fromBeam: messageToJson }),
    };
    const { mailbox } = this.definition.options;
    const process = system.start(program as never, [], mailbox && { mailbox });
    process.forgetProgram();
    machine.process = process;
    if (this.storage === undefined) this.#unsendable.started(key);
    this.alarms.set(key, undefined);
    system.telemetry.countOf('entity.started', this.name);
    this.idleStops.started();
  }

  left(keyProcess: KeyProcess, why: Leave, state: Envelope | undefined, rest: readonly unknown[]): void {
    const { key } = keyProcess;
    this.#swap.left(keyProcess, state);
    this.#sweep?.ended(keyProcess.fullKey);
    if (why === 'idle' && this.alarms.stuckAlarms.has(key)) this.alarms.skipped.add(key);
    this.step(key, { type: 'left', state });
    // The end sends the begun calls with idempotency keys again. The rest must follow them in this turn.
    keyProcess.end(why);
    this.#links.router.redeliver(new EntityAddress(this.name, key), rest);
  }

  crashed(key: string, rest: readonly unknown[]): void {
    this.#selfStarts.crashed();
    this.#sweep?.ended(fullKey(this.name, key));
    this.step(key, { type: 'crashed' });
    this.#links.router.redeliver(new EntityAddress(this.name, key), rest);
  }

  /**
   * Ends the processes because the node stops. Without a drain, processes that have nothing to save end
   * later, like all other processes of the program.
   * @returns the processes that end now
   */
  shutDown(isDrained: boolean): Process[] {
    this.holdings.owned.clear();
    this.alarms.times.clear();
    const ending = [...this.keyProcesses()].filter(
      ({ mayKeepState }) => isDrained || (this.storage !== undefined && mayKeepState),
    );
    for (const { key } of ending) this.step(key, { type: 'order', why: 'shutdown' });
    for (const { begin } of this.#turns.values()) begin();
    this.starts.sweepNow();
    return ending.map(({ process }) => process);
  }

  /** Called when the arbiter may have given the shards to other hosts. The processes have their orders. */
  runEnds(): void {
    this.leases!.resume();
    this.alarms.times.clear();
    for (const { state, fullKey } of this.keyProcesses())
      state.overtaken(
        new FencedError(fullKey, `the node of ${fullKey} has lost its lease, so this process ends`),
      );
  }

  // ---- Time ----

  took(shards: readonly number[]): void {
    // Until the arbiter agrees, their last owner may still set alarms.
    if (this.leases === undefined) this.claimed(shards);
  }

  /** Called when keys of these shards may start: at once, or when the arbiter has agreed. */
  claimed(shards: readonly number[]): void {
    const taken = new Set(shards);
    this.alarms.claimed((key) => taken.has(this.shardOf(key)));
    if (this.storage !== undefined) this.#search.search(shards);
    this.#selfStarts.startSingleton();
  }

  /** Called once a second. New work here must also show in `idleMs`, or a simulation skips it. */
  tick(nowMs: number): void {
    this.#selfStarts.startSingleton();
    this.pacer.tick(nowMs);
    this.alarms.tick();
    for (const slots of this.slots.values()) slots.tick(nowMs);
    this.#swap.tick(nowMs);
    this.longHandlers.tick(nowMs);
    this.newerKeys.tick(nowMs);
    this.fields.tick();
    this.#search.tick(nowMs);
    this.#sweep?.tick();
    this.#followClock(nowMs);
    this.#unsendable.checkStarted();
    void this.handoff.askForLate(this.#upkeep.nowMs());
    this.idleStops.tick(nowMs);
    logNextWarning(this.system.logger, this.definition.options.storage);
  }

  /** For a simulation: how long `tick` has nothing to do, apart from searches of the storage. */
  idleMs(): number {
    const { isSingleton } = this.definition;
    const { owned, giving } = this.holdings;
    const nowMs = this.system.clock.nowMs();
    if (giving.size > 0 || this.leases?.problem !== undefined || this.keys.waitingCount > 0) return 0;
    if (this.#swap.isUnderWay) return 0;
    if (owned.size > 0 && (nowMs >= this.leaseMs || (isSingleton && !this.processOf('')))) return 0;
    const ofSlots = Array.from(this.slots.values(), ({ idleMs }) => idleMs);
    const limitMs = Math.min(this.alarms.idleMs, this.longHandlers.idleMs(nowMs), ...ofSlots);
    return this.idleStops.untilNextMs(nowMs, limitMs);
  }

  notLoaded(): void {
    this.#search.searchSoon();
  }

  /** The timers of the processes stand still while the machine sleeps. */
  #followClock(nowMs: number): void {
    const clocksMs = this.system.clock.wallMs() - nowMs;
    if (Math.abs(clocksMs - this.#clocksMs) <= JUMP_MS) return;
    const isFirst = Number.isNaN(this.#clocksMs);
    this.#clocksMs = clocksMs;
    if (!isFirst) for (const { state } of this.keyProcesses()) state.restartTimers();
  }

  usesTimer(): void {
    if (this.#usesTimers) return;
    this.#usesTimers = true;
    const line = `${this.name} uses self.sendAfter(), whose message is lost if the process moves or stops before. Use self.alarm({ in: ms }) for what must happen`;
    this.system.logger.report('SEND_AFTER_NOT_DURABLE', line);
  }

  // ---- Moves ----

  /** Returns those of the shards that the arbiter must not free yet, because of keys without a row. */
  prepareRelease(shards: ReadonlySet<number>): Iterable<number> {
    return this.#sweep?.unsaved?.prepareRelease(this.name, shards) ?? [];
  }

  /** Returns those of the shards that contain a key whose state would be lost by a move. */
  async stuckIn(shards: ReadonlySet<number>): Promise<ReadonlySet<number>> {
    if (shards.size === 0) return shards;
    const keys = await this.#unsendable.among(this.keys.live(shards), this.storage !== undefined);
    return new Set(keys.map((key) => this.shardOf(key)));
  }
}
