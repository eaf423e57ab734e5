/**
 * One entity on one host: the shards that the host owns, and the processes that it runs. It starts the
 * process of a key when a call or an alarm needs it, and starts a process again that has failed.
 */
import { messageOf } from '../errors.ts';
import { backoffMs } from '../platform/wait.ts';
import { EntityAddress } from '../process/destination.ts';
import { isBusy } from '../process/drain.ts';
import { messageToJson } from '../process/json-messages.ts';
import type { Process } from '../process/process.ts';
import { isUnsendable } from '../process/reasons.ts';
import type { ProcessSystem } from '../process/system.ts';
import { Arrivals, type Sending } from './arrivals.ts';
import { EntityBehaviour, type EntityOwner, type Leave } from './key/behaviour.ts';
import type { Definition } from './interface/entity.ts';
import { type Envelope, merged, ONLY_IF_STORED, open, pack } from './key/envelope.ts';
import { Holdings } from './placement/holdings.ts';
import type { Outbox } from './key/outbox.ts';
import { fullKey, shardOf, shardsOf } from './placement/shards.ts';
import { storageOn } from './storage/copies.ts';
import type { CopyKeeper, Merge } from './storage/copy-keeper.ts';
import type { RealStorage, Storage } from './storage/index.ts';
import { limited } from './storage/limited.ts';
import { type StateCodec, whyUnsendable } from './storage/state-codec.ts';
import { listed, Unsendable } from './key/unsendable.ts';

/**
 * How often the storage is asked for alarms. A process with an alarm may start this long before the alarm.
 */
const ASK_MS = 60_000;
/** How long it waits until it asks again if the storage has failed. */
const ASK_AGAIN_MS = 5_000;

/** If the wall clock moves by more than this against the clock for durations, it has jumped. */
const JUMP_MS = 500;

const RESTART_MS = 500;
/**
 * The longest pause before a restart. A singleton that ran for longer than this starts again with the
 * shortest pause.
 */
const STABLE_MS = 30_000;

export interface EntityLinks {
  readonly system: ProcessSystem;
  readonly copies: CopyKeeper;
  readonly codec: StateCodec;
  readonly outbox: Outbox;
  /** Returns false if the next state should wait. */
  sendState(
    to: string,
    entity: string,
    key: string,
    envelope: Envelope | undefined,
    onlyIfStored?: true,
  ): boolean;
  redeliver(to: EntityAddress, messages: readonly unknown[]): void;
  /** Asks another host whether it will send the states of these keys. */
  willSend(from: string, entity: string, keys: readonly string[]): Promise<readonly Sending[]>;
}

/** One entity on one host: the shards that the host owns, and the processes that it runs. */
export class HostedEntity implements EntityOwner {
  readonly definition: Definition;
  readonly storage: Storage | undefined;
  /** False for `copies()`, which keeps states on the nodes themselves. */
  readonly hasPlace: boolean;
  /** Hosts that keep their states elsewhere. They need the state of each process that moves to them. */
  readonly strangers = new Set<string>();
  readonly copiesStates: boolean;
  readonly holdings: Holdings;
  readonly live = new Map<string, Process>();
  readonly paused = new Set<EntityBehaviour>();
  /**
   * The next alarm of each key, in milliseconds since 1970. If the key has no process then, `tick` starts
   * one.
   */
  readonly alarms = new Map<string, number>();
  /** Set when a drain has reached its limit: open streams no longer keep their keys here. */
  endsStreams = false;
  /** Whether a key has stayed here because of an open stream. */
  waitsForStreams = false;
  #askedMs = Number.NEGATIVE_INFINITY;
  /** The difference between the two clocks when the timers were started. */
  #clocksMs = Number.NaN;
  #usesTimers = false;
  readonly #unsendable: Unsendable;
  /** For each key whose process was told to leave: the node that gets its state. */
  readonly #heirs = new Map<string, string>();
  /** When a singleton may start again after a crash. */
  #restartMs = Number.NEGATIVE_INFINITY;
  #crashes = 0;
  /**
   * Keys whose process has ended, and whose state is merged or waits to be sent, each with the node that gets
   * it.
   */
  readonly #sending = new Map<string, string>();
  readonly #arrivals: Arrivals;
  /**
   * For keys that have run on another host too: the state of the other process. It may arrive before our
   * process has ended.
   */
  readonly #theirs = new Map<string, Promise<Envelope | undefined>>();
  readonly #links: EntityLinks;

  constructor(definition: Definition, links: EntityLinks) {
    this.definition = definition;
    this.#links = links;
    this.#unsendable = new Unsendable(this.live, links);
    this.#arrivals = new Arrivals(links.system.clock, (from, keys) => links.willSend(from, this.name, keys));
    const { options } = definition;
    const { version = 1, members, onPartition } = options;
    const { format = 1 } = (options.storage ?? {}) as Partial<RealStorage>;
    this.holdings = new Holdings({
      shards: shardsOf(definition.isSingleton),
      // Earlier releases cannot read a newer format. The coordinator moves keys only to hosts with the same
      // or a greater number.
      version: version + (format - 1) / 10,
      members: onPartition === 'stop' ? members : undefined,
    });
    const merge: Merge = (mine, theirs, key) =>
      pack(merged(open(mine), open(theirs), options, key, this.logError)!);
    const storage = storageOn(options.storage, links.copies, options.merge && merge);
    // `copies()` gets no time limit. It waits until each other node has answered or is lost.
    this.hasPlace = storage !== undefined && storage === options.storage;
    this.storage = this.hasPlace ? limited(storage!, links.system.clock) : storage;
    this.copiesStates = storage !== undefined && !this.hasPlace;
  }

  get name(): string {
    return this.definition.name;
  }

  get shards(): number {
    return this.holdings.shards;
  }

  get leaseMs(): number {
    return this.holdings.leaseMs;
  }

  get place(): string {
    const { storage } = this.definition.options;
    return storage === undefined ? 'no storage' : (storage.place ?? 'a storage');
  }

  movesToStranger(key: string): boolean {
    return this.strangers.has(this.#heirs.get(key) ?? '');
  }

  readonly logError = (text: string): void => this.#links.system.logger.error('process', text);

  shardOf(key: string): number {
    return shardOf(key, this.shards);
  }

  owns(key: string): boolean {
    return this.holdings.owned.has(this.shardOf(key));
  }

  /** @throws ExitError while the node stops */
  start(key: string, arriving?: Promise<Envelope | undefined>): Process {
    const { system } = this.#links;
    const program = {
      name: fullKey(this.name, key),
      behave: (process: Process) => new EntityBehaviour(process, this, key, arriving),
      ...(this.definition.usesJson && { fromBeam: messageToJson }),
    };
    const process = system.start(program as never, []);
    this.live.set(key, process);
    if (this.storage === undefined) this.#unsendable.started(key);
    this.alarms.delete(key);
    system.telemetry.count(`entity.started.${this.name}`);
    system.whenEnded(process, () => {
      (process.behaviour as EntityBehaviour).stopTimers();
      this.#ended(key, process);
    });
    return process;
  }

  /** @param wasOver - whether other hosts may have run our keys since the last lease */
  leaseExtended(wasOver: boolean): void {
    if (wasOver) this.checkStates(this.holdings.owned);
    for (const behaviour of [...this.paused]) behaviour.resume();
  }

  /** Called when this host has got these shards. */
  took(shards: readonly number[]): void {
    if (shards.length > 0) void this.#findAlarms(shards);
    this.startSingleton();
  }

  #startDue(): void {
    const { clock } = this.#links.system;
    const [nowMs, wallMs] = [clock.nowMs(), clock.wallMs()];
    for (const [key, atMs] of this.alarms) if (atMs <= wallMs && this.owns(key)) this.#startForAlarm(key);
    if (nowMs - this.#askedMs < ASK_MS) return;
    this.#askedMs = nowMs;
    void this.#findAlarms([...this.holdings.owned]);
  }

  async #findAlarms(shards: readonly number[]): Promise<void> {
    const { storage } = this;
    if (storage === undefined) return;
    const { clock, logger } = this.#links.system;
    const prefix = `${this.name}/`;
    try {
      for (const shard of shards) {
        // A call after the end of the node would open the storage again.
        if (this.#links.system.stopping) return;
        for (const key of await storage.due(shard, clock.wallMs() + ASK_MS))
          if (key === this.name) this.startSingleton();
          // The process sets its own timer, so it may start a little before the alarm.
          else if (key.startsWith(prefix) && this.holdings.owned.has(shard))
            this.#startForAlarm(key.slice(prefix.length));
      }
    } catch (error) {
      this.#askedMs = clock.nowMs() - ASK_MS + ASK_AGAIN_MS;
      logger.oncePerMinute(
        'process',
        `alarms of ${this.name}`,
        `cannot read the alarms of ${this.name}: ${messageOf(error)}`,
      );
    }
  }

  /** The key may have been removed since its alarm was read. */
  #startForAlarm(key: string): void {
    if (!this.live.has(key) && !this.#links.system.stopping) this.start(key, Promise.resolve(ONLY_IF_STORED));
  }

  startSingleton(): void {
    if (
      this.definition.isSingleton &&
      this.holdings.owned.has(0) &&
      !this.live.has('') &&
      !this.#links.system.stopping &&
      this.#links.system.clock.nowMs() >= this.#restartMs
    )
      this.start('');
  }

  #crashed(): void {
    const nowMs = this.#links.system.clock.nowMs();
    this.#crashes = nowMs - this.#restartMs > STABLE_MS ? 1 : this.#crashes + 1;
    this.#restartMs = nowMs + backoffMs(this.#crashes, RESTART_MS, STABLE_MS);
  }

  /** Called once a second. */
  tick(nowMs: number): void {
    this.startSingleton();
    this.#startDue();
    this.#followClock(nowMs);
    this.#unsendable.checkStarted();
    void this.#arrivals.checkLate((key) => this.#heirs.has(key) || this.#theirs.has(key));
    const { idleTimeout = Number.POSITIVE_INFINITY } = this.definition.options;
    if (idleTimeout === Number.POSITIVE_INFINITY) return;
    for (const process of this.live.values()) {
      const behaviour = process.behaviour as EntityBehaviour;
      if (process.extras?.streams?.size) {
        behaviour.usedMs = nowMs;
        continue;
      }
      const isIdle = !isBusy(process) && nowMs - behaviour.usedMs >= idleTimeout;
      if (isIdle && (this.storage !== undefined || !behaviour.hasAlarms)) behaviour.leave('idle');
    }
  }

  /** The timers of the processes stand still while the machine sleeps. */
  #followClock(nowMs: number): void {
    const clocksMs = this.#links.system.clock.wallMs() - nowMs;
    if (Math.abs(clocksMs - this.#clocksMs) <= JUMP_MS) return;
    const isFirst = Number.isNaN(this.#clocksMs);
    this.#clocksMs = clocksMs;
    if (!isFirst)
      for (const { behaviour } of this.live.values()) (behaviour as EntityBehaviour).restartTimers();
  }

  usesTimer(): void {
    if (this.#usesTimers) return;
    this.#usesTimers = true;
    this.#links.system.logger.warn(
      'process',
      `${this.name} uses self.sendAfter(), whose message is lost if the process moves or stops before. Use self.alarm({ in: ms }) for what must happen`,
    );
  }

  /** Returns those of the shards that contain a key whose state would be lost by a move. */
  async stuckIn(shards: ReadonlySet<number>): Promise<ReadonlySet<number>> {
    if (shards.size === 0) return shards;
    const keys = await this.#unsendable.among(this.liveIn(shards), this.storage !== undefined);
    return new Set(keys.map((key) => this.shardOf(key)));
  }

  /** Returns the shards that must stay, because a move would end a stream of one of their keys. */
  streaming(): ReadonlySet<number> {
    const shards = new Set<number>();
    for (const [key, { extras }] of this.endsStreams ? [] : this.live)
      for (const { resumes } of extras?.streams ?? []) if (!resumes) shards.add(this.shardOf(key));
    this.waitsForStreams = shards.size > 0;
    return shards;
  }

  running(): string[] {
    return [...this.live.keys()].filter((key) => this.#behaviourOf(key)?.hasBegun);
  }

  /** Returns whole keys, such as `room/42`. */
  keysWithState(): string[] {
    const keys = [...this.live.keys()].filter((key) => this.#behaviourOf(key)?.keepsState);
    return keys.map((key) => fullKey(this.name, key));
  }

  liveIn(shards: ReadonlySet<number>): string[] {
    return [...this.live.keys()].filter((key) => shards.has(this.shardOf(key)));
  }

  handOver(key: string, to: string, why: Leave): void {
    if (why === 'moved') this.#links.system.telemetry.count(`entity.moved.${this.name}`);
    const behaviour = this.#behaviourOf(key);
    // If our process waits for the state of the other host, which has not got our answer in time, both would
    // wait for each other.
    this.arrived(to, key, undefined);
    // The process has ended since the move began, so there is no state to send.
    if (behaviour === undefined) {
      this.#sendState(to, key, ONLY_IF_STORED);
      return;
    }
    this.#heirs.set(key, to);
    behaviour.leave(why);
  }

  /**
   * Takes over keys from another node, which will send their states. Calls to these keys wait until then. If
   * a key runs here too, both nodes have run it because they were not connected. Then the process here ends,
   * and the next one gets both states. Without a storage and without the option `merge`, the process here
   * goes on.
   */
  expect(from: string, keys: readonly string[]): void {
    this.#reportConflicts(from, keys);
    for (const key of keys) {
      const running = this.#behaviourOf(key);
      // The key comes back while our process still runs its last method.
      this.#heirs.delete(key);
      if (running !== undefined && !this.#usesBoth) continue;
      const promise = this.#arrivals.expect(from, key);
      if (running === undefined) this.start(key, promise);
      else {
        this.#theirs.set(key, promise);
        running.leave('merge');
      }
    }
  }

  /**
   * Whether the state of another process of the same key can be newer than ours, or can be merged with ours.
   */
  get #usesBoth(): boolean {
    return this.storage !== undefined || this.definition.options.merge !== undefined;
  }

  /** Called when other hosts may have run these shards, too, and saved newer states. */
  checkStates(shards: ReadonlySet<number>): void {
    if (this.storage === undefined) return;
    for (const key of this.liveIn(shards)) {
      if (this.#arrivals.get(key) !== undefined) continue;
      // Each part of a split cluster has its own copies. Only a process that starts finds and merges them.
      if (this.copiesStates) this.#behaviourOf(key)?.leave('merge');
      else this.#behaviourOf(key)?.checkState();
    }
  }

  #reportConflicts(from: string, keys: readonly string[]): void {
    const { logger, telemetry } = this.#links.system;
    const twice = keys.filter((key) => this.live.has(key));
    if (twice.length === 0) return;
    telemetry.count(`entity.conflicts.${this.name}`, twice.length);
    const more = twice.length === 1 ? '' : ` and ${twice.length - 1} more`;
    const names = `${fullKey(this.name, twice[0]!)}${more}`;
    logger.info('process', `${names} ran here and on ${from} while the nodes were not connected`);
  }

  arrived(from: string, key: string, envelope: Envelope | undefined): void {
    const isExpected = this.#arrivals.arrived(from, key, envelope);
    if (!isExpected && envelope?.state !== undefined && this.storage === undefined)
      this.#links.system.logger.oncePerMinute(
        'process',
        `dropped state of ${this.name}`,
        `${fullKey(this.name, key)} ran on two nodes while they were not connected, and one state is dropped. To keep both, give ${this.name} the option merge`,
      );
  }

  /** The connection to a node is lost. The processes that wait for its states start with the saved states. */
  lost(node: string): void {
    const keys = this.#arrivals.lost(node).map((key) => fullKey(this.name, key));
    if (keys.length === 0 || this.storage !== undefined) return;
    const line = `the state of ${listed(keys)} is lost: the connection to ${node} broke while it moved. To keep it, give ${this.name} a storage`;
    this.#links.system.logger.warn('process', line);
  }

  /** Answers another host that waits for the state of a key. */
  sends(key: string, to: string): Sending {
    if (this.#heirs.get(key) === to || this.#sending.get(key) === to) return 'sends';
    return this.live.has(key) ? 'runs' : 'none';
  }

  /**
   * Ends the processes because the node stops. Without a drain, processes that have nothing to save end
   * later, like all other processes of the program.
   * @returns the processes that end now
   */
  shutDown(isDrained: boolean): Process[] {
    this.holdings.owned.clear();
    this.alarms.clear();
    const ending = [...this.live.values()].filter(
      ({ behaviour }) =>
        isDrained || (this.storage !== undefined && (behaviour as EntityBehaviour).keepsState),
    );
    for (const { behaviour } of ending) (behaviour as EntityBehaviour).leave('shutdown');
    return ending;
  }

  stopAll(why: Leave): void {
    this.holdings.owned.clear();
    this.alarms.clear();
    for (const key of this.live.keys()) this.#behaviourOf(key)?.leave(why);
  }

  alarmSet(key: string, atMs: number | undefined): void {
    if (atMs === undefined) this.alarms.delete(key);
    else this.alarms.set(key, atMs);
  }

  left(
    behaviour: EntityBehaviour,
    why: Leave,
    envelope: Envelope | undefined,
    rest: readonly unknown[],
  ): void {
    const { key } = behaviour;
    this.live.delete(key);
    behaviour.end(why);
    const theirs = this.#theirs.get(key);
    this.#theirs.delete(key);
    const { options } = this.definition;
    const both = theirs?.then((other) => merged(envelope, other, options, behaviour.fullKey, this.logError));
    const heir = this.#takeHeir(key);
    if (heir === undefined) {
      // A key that was moving has come back.
      if (why === 'merge' || why === 'moved' || why === 'conflict')
        this.start(key, both ?? Promise.resolve(envelope));
    } else if (both === undefined) this.#sendState(heir, key, envelope);
    else {
      this.#sending.set(key, heir);
      void both.then((state) => this.#sendState(heir, key, state));
    }
    this.#links.redeliver(new EntityAddress(this.name, key), rest);
  }

  #takeHeir(key: string): string | undefined {
    const heir = this.#heirs.get(key);
    this.#heirs.delete(key);
    return heir;
  }

  #sendState(to: string, key: string, envelope: Envelope | undefined): void {
    this.#sending.set(key, to);
    this.#links.outbox.add(to, () => {
      if (this.#sending.get(key) === to) this.#sending.delete(key);
      return this.#send(to, key, envelope);
    });
  }

  #send(to: string, key: string, envelope: Envelope | undefined): boolean {
    try {
      // Earlier releases would take this envelope for a state. They ignore the last argument.
      if (envelope === ONLY_IF_STORED) return this.#links.sendState(to, this.name, key, undefined, true);
      return this.#links.sendState(to, this.name, key, envelope);
    } catch (error) {
      if (!isUnsendable(error)) throw error;
      if (envelope !== undefined) {
        const why = whyUnsendable(this.#links.codec, () => envelope.state) ?? error.message;
        this.logError(
          `the state of ${fullKey(this.name, key)} is lost, because it cannot be sent to ${to}: ${why}`,
        );
      }
      // The other node waits for a state.
      return !key.isWellFormed() || this.#links.sendState(to, this.name, key, undefined);
    }
  }

  #behaviourOf(key: string): EntityBehaviour | undefined {
    return this.live.get(key)?.behaviour as EntityBehaviour | undefined;
  }

  /**
   * Called for each process that has ended. A process that is still in `live` has crashed, because `left`
   * removes the others.
   */
  #ended(key: string, process: Process): void {
    if (this.live.get(key) !== process) return;
    this.live.delete(key);
    // The alarm may have caused the crash. So it is not tried again each second, but only when the storage is
    // asked for alarms.
    if (this.alarms.get(key)! <= this.#links.system.clock.wallMs()) this.alarms.delete(key);
    if (this.definition.isSingleton) this.#crashed();
    const heir = this.#takeHeir(key);
    if (heir !== undefined) this.#sendState(heir, key, ONLY_IF_STORED);
    const theirs = this.#theirs.get(key) ?? this.#arrivals.get(key);
    this.#theirs.delete(key);
    if (theirs !== undefined && !this.#links.system.stopping) this.start(key, theirs);
  }
}
