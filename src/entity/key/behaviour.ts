/**
 * The process of one key. It loads the state and runs the user's actor. When its host tells it to leave (to
 * end), it finishes the running handler and saves the state. Then it gives the host the messages that it has
 * not handled.
 */
import type { ActorSelf } from '../../actor/actor-self.ts';
import { ActorBehaviour, type Setup } from '../../actor/behaviour.ts';
import { EncodeError, FencedError, messageOf } from '../../errors.ts';
import { isPromise } from '../../platform/listeners.ts';
import { atMost } from '../../platform/wait.ts';
import {
  type Behaviour,
  deadError,
  describeReason,
  describeThrown,
  isUnsendable,
  type Process,
  READY,
  reasonOf,
  runningProcess,
  SHUTDOWN,
} from '../../process/index.ts';
import type { Keeper, Kept } from '../../process/types.ts';
import { type Tuple, tuple } from '../../term/tuple.ts';
import type { Definition } from '../interface/entity.ts';
import { EventFeed, type Feed, type FeedOptions, type FeedState, Feeds } from '../interface/feed.ts';
import { type AlarmHandler, EntitySelf } from '../interface/self.ts';
import { fullKey } from '../placement/shards.ts';
import type { Storage } from '../storage/index.ts';
import type { Pacer } from '../storage/pacer.ts';
import { type StateCodec, whyUnsendable } from '../storage/state-codec.ts';
import type { AlarmStarts } from './alarm-starts.ts';
import { Alarms, Delays, firstAlarm } from './alarms.ts';
import { type Envelope, ONLY_IF_STORED, survivor, upgraded } from './envelope.ts';
import type { KeyEvent, KeyMachine, Leave } from './key-machine.ts';
import { mark, mayRemove, Removal } from './removal.ts';
import { StoredKey } from './stored-key.ts';

export interface EntityOwner {
  readonly definition: Definition;
  /** The storage of this node. With the option `storage: copies()`, each node has its own. */
  readonly storage: Storage | undefined;
  /** Whether the storage sends keys and states to other nodes. */
  readonly copiesStates: boolean;
  /** When the lease ends, on the clock of this node. No handler may start later. */
  readonly leaseMs: number;
  /** Hosts that cannot read the states that this host has saved. */
  readonly strangers: ReadonlySet<string>;
  readonly shardOf: (key: string) => number;
  /** Logs an error of the user's code. */
  readonly logError: (text: string) => void;
  /** Gives an event to the machine of a key. */
  step(key: string, event: KeyEvent): void;
  /** Called for each use of `self.sendAfter()`. */
  usesTimer(): void;
  /** Knows the next alarm of each key, and starts a process at that time if none runs. */
  readonly alarms: AlarmStarts;
  readonly pacer: Pacer;
  /** Returns a promise if the storage is busy. A message to the key resolves it early. */
  turn(key: string): Promise<void> | undefined;
  /** `rest` contains the messages that the next process must handle. */
  crashed(key: string, rest: readonly unknown[]): void;
  /**
   * Called when the process has handled its last message and saved its state. The host must then call `end`.
   * `rest` contains the messages that the process has not handled.
   */
  left(
    behaviour: EntityBehaviour,
    why: Leave,
    envelope: Envelope | undefined,
    rest: readonly unknown[],
  ): void;
}

/**
 * The host sends this message to a process that must end, because a process without messages would not notice
 * it.
 */
const WAKE = Symbol('wake');

/** How long a process that leaves waits for the `finally` of its generators. */
const FINALLY_MS = 1_000;

/** The number of the setup among the handlers of a process. */
const SETUP = 1;

/** The name of the alarm for the time when a statechart must run again. */
const KEPT = 'wake';

/**
 * A message that a process sends to itself when a timer ends. It does not move to the next process of the
 * key, which sets its own timers.
 */
class Due {
  readonly run: () => unknown;

  constructor(run: () => unknown) {
    this.run = run;
  }
}

const isOwn = (message: unknown): boolean => message === WAKE || message instanceof Due;

class EntityActor extends ActorBehaviour {
  readonly #entity: EntityBehaviour;

  constructor(process: Process, setup: Setup, args: readonly unknown[], entity: EntityBehaviour) {
    super(process, setup, args, 'exit');
    this.#entity = entity;
  }

  protected override makeSelf(process: Process): ActorSelf {
    return new EntitySelf(process, this, this.#entity);
  }
}

export class EntityBehaviour implements Behaviour {
  readonly key: string;
  readonly process: Process;
  readonly #owner: EntityOwner;
  readonly #machine: KeyMachine;
  /** From the action `open` until the process has used them: the states of earlier processes. */
  #states: readonly Envelope[] | undefined;
  /**
   * The state that the last process has left. Until the program calls `onSave`, it is also the state of this
   * process.
   */
  #saved: Envelope | undefined;
  #inner: Behaviour | undefined;
  #read: (() => unknown) | undefined;
  #kept: Kept | undefined;
  #onAlarm: AlarmHandler | undefined;
  #stored: StoredKey | undefined;
  /** The state for the next process, while `onStop` runs. Undefined if that process reads the storage. */
  #leaving: Envelope | undefined;
  #removal: Removal | undefined;
  /** Counts the runs of the user's handlers. */
  #handlers = 0;
  /** Of the last handler that began: see `removal.ts`. */
  #mark: object | undefined;
  /** Whether the process has turned to its own work since the last handler began. */
  #isBetweenHandlers = false;
  #alarms: Alarms | undefined;
  #delays: Delays | undefined;
  #feeds: Feeds | undefined;
  #lastProblem = '';
  #resume: (() => void) | undefined;
  usedMs: number;
  /** Milliseconds since 1970. */
  readonly startedAtMs: number;

  constructor(process: Process, owner: EntityOwner, key: string, machine: KeyMachine) {
    this.process = process;
    this.#owner = owner;
    this.key = key;
    this.#machine = machine;
    this.usedMs = process.system.clock.nowMs();
    this.startedAtMs = process.system.clock.wallMs();
  }

  get fullKey(): string {
    return fullKey(this.#owner.definition.name, this.key);
  }

  /** False while the process waits for its state. */
  get hasBegun(): boolean {
    return this.#inner !== undefined;
  }

  readState(): unknown {
    return this.#inner?.readState?.();
  }

  get methods(): readonly string[] | undefined {
    return this.#inner?.methods;
  }

  observe(listener: (event: Tuple) => void): () => void {
    return this.#inner?.observe?.(listener) ?? (() => {});
  }

  init(): unknown {
    if (this.#owner.storage !== undefined || this.#states?.length !== 0) return this.#load();
    this.#states = undefined;
    const result = this.#begin();
    if (isPromise(result)) return result.then(() => this.#step({ type: 'opened' }));
    this.#step({ type: 'opened' });
    return undefined;
  }

  async #load(): Promise<void> {
    const { storage, copiesStates, definition, logError } = this.#owner;
    if (copiesStates && !this.key.isWellFormed())
      throw new EncodeError(
        'copies() cannot send a key with half of a surrogate pair to other nodes; use toWellFormed() of it',
        'key',
      );
    const states = await this.#awaitOpening();
    if (states === undefined) return;
    const stored = storage && { state: await this.#openStorage(storage), isCopy: copiesStates };
    this.#saved = survivor(
      states,
      { key: this.fullKey, options: definition.options, report: logError },
      stored,
    );
    if (this.#saved === ONLY_IF_STORED) {
      // The key was removed. Its setup must not create it again, unless a message asks for the key.
      if (this.#order === undefined) this.#end('removed');
    } else {
      if (stored !== undefined && this.#saved !== stored.state)
        await this.#write(this.#saved!).catch((error) => {
          if (!isUnsendable(error)) throw error;
        });
      const loaded = this.#saved;
      await this.#begin();
      this.#stored?.begins(() => this.#asLoaded(loaded));
    }
    this.#step({ type: 'opened' });
  }

  /**
   * Returns the states of earlier processes, or undefined if this process must leave before it has opened.
   */
  async #awaitOpening(): Promise<readonly Envelope[] | undefined> {
    while (this.process.alive) {
      if (this.#states === undefined && this.#machine.phase !== 'leaving') await this.#nextAction();
      const states = this.#states;
      this.#states = undefined;
      const turn = states && this.#turn();
      if (turn === undefined) return states;
      await turn;
      const hasLease = this.process.system.clock.nowMs() < this.#owner.leaseMs;
      if (this.process.alive && hasLease && this.#order === undefined) return states;
      this.#step({ type: 'not opened', states: states! });
    }
    return undefined;
  }

  /** Returns a promise if the storage is busy, and nobody waits for this process. */
  #turn(): Promise<void> | undefined {
    const { mailbox } = this.process;
    const { phase, order } = this.#machine;
    if (phase !== 'opening' && !isOwn(mailbox?.handling)) return undefined;
    if (order === 'shutdown' || order === 'partition') return undefined;
    for (let at = 0; at < (mailbox?.length ?? 0); at += 1) if (!isOwn(mailbox!.at(at))) return undefined;
    return this.#owner.turn(this.key);
  }

  /** Returns the current state, unless `upgrade` or a deploy has changed what the storage must know. */
  #asLoaded(loaded: Envelope | undefined): Envelope | undefined {
    try {
      const envelope = this.#readEnvelope();
      const isUpgraded = loaded !== undefined && loaded.version !== envelope.version;
      return isUpgraded || firstAlarm(envelope) !== (loaded && firstAlarm(loaded)) ? undefined : envelope;
    } catch {
      // The function of `onSave` may work only after the first call.
      return undefined;
    }
  }

  #openStorage(storage: Storage): Promise<Envelope | undefined> {
    this.#stored = new StoredKey({
      storage,
      fullKey: this.fullKey,
      shard: this.#owner.shardOf(this.key),
      saved: (alarmMs) => this.#owner.alarms.set(this.key, alarmMs),
      turn: () => this.#turn(),
    });
    return this.#stored.open();
  }

  #begin(): unknown {
    const { program, isSingleton, options } = this.#owner.definition;
    this.#saved = upgraded(this.#saved, options, this.fullKey);
    const saved = this.#saved?.state;
    const process = this.process;
    if (typeof program === 'function') {
      const args = isSingleton ? [saved] : [this.key, saved];
      this.#inner = new EntityActor(process, program as unknown as Setup, args, this);
      if (this.#saved !== undefined && firstAlarm(this.#saved) !== undefined)
        this.#makeAlarms().load(this.#saved);
      this.#forgetFailures();
    } else {
      const input = { key: this.key };
      this.#inner =
        program.restore?.(process, input, this.#keeper(saved)) ?? program.behave(process, [input]);
    }
    this.beginHandler();
    return this.#inner.init();
  }

  #keeper(saved: unknown): Keeper {
    return {
      saved,
      onSave: (kept) => {
        this.#kept = kept;
        this.onSave(() => kept.read());
      },
      save: () => this.save(),
      after: (delayMs, run) => {
        let isCancelled = false;
        const due = new Due(() => (isCancelled ? undefined : run()));
        this.#delays ??= new Delays(this.process.system.clock);
        const cancel = this.#delays.start(delayMs, () => this.process.post(due));
        return () => {
          isCancelled = true;
          cancel();
        };
      },
    };
  }

  handle(message: unknown): unknown {
    const nowMs = this.process.system.clock.nowMs();
    this.usedMs = nowMs;
    this.#endHandler();
    if (this.#removal?.isActive && this.#order === undefined) return this.#handleAfterRemoval(message);
    if (this.#order !== undefined) return this.#leave(message, this.#order);
    if (message === WAKE) return undefined;
    if (nowMs >= this.#owner.leaseMs) return this.#handleAfterPause(message);
    this.beginHandler();
    if (message instanceof Due) return message.run();
    const result = this.#inner!.handle(message);
    return this.#stored !== undefined && isPromise(result)
      ? result.then(undefined, (error) => this.#fenced(error))
      : result;
  }

  async #handleAfterPause(message: unknown): Promise<unknown> {
    this.#step({ type: 'lease over' });
    await this.#nextAction();
    await this.#check();
    return this.process.alive ? this.handle(message) : undefined;
  }

  async #handleAfterRemoval(message: unknown): Promise<unknown> {
    // What follows may have inherited the mark of the removal.
    mark();
    await this.#removal!.settled();
    if (this.#removal!.isRemoved && this.#order === undefined) this.#end('removed');
    return this.process.alive ? this.handle(message) : undefined;
  }

  beginHandler(): void {
    this.#handlers += 1;
    this.#mark = mayRemove(this.#owner.definition.program) ? mark() : undefined;
    this.#isBetweenHandlers = false;
  }

  #endHandler(): void {
    this.#isBetweenHandlers = true;
    this.#removal?.handlerEnded();
  }

  get #isInHandler(): boolean {
    return !this.#isBetweenHandlers && this.process.state !== READY;
  }

  /**
   * If another process has replaced this process, only the running call fails. The waiting calls go to the
   * new process.
   */
  #fenced(error: unknown): void {
    if (!(error instanceof FencedError)) throw error;
    const { current, system } = this.process;
    if (current !== undefined) system.calls.fail(current, 'exited', reasonOf(error), error);
  }

  /**
   * Other hosts may have run this key. So the process saves its state, or ends if another process has saved a
   * newer one.
   */
  checkState(): void {
    this.process.post(new Due(() => this.#check()));
  }

  async #check(): Promise<void> {
    if (this.#owner.storage === undefined || !this.keepsState || this.#order !== undefined) return;
    if (this.#removal?.isActive) return;
    try {
      await this.#write(this.#envelope());
    } catch (error) {
      // Any other error fails the next save, too.
      if (error instanceof FencedError && this.#order === undefined) this.#end('merge');
    }
  }

  // ---- The machine of the key ----

  /** The machine of a process that has ended belongs to its successor. */
  #step(event: KeyEvent): void {
    if (this.#machine.process === this.process) this.#owner.step(this.key, event);
  }

  get #order(): Leave | undefined {
    return this.#machine.order;
  }

  /** Ends the process after the running handler. */
  #end(why: Leave): void {
    this.#step({ type: 'order', why });
  }

  /** Resolves at the action `open`, `resume` or `wake`. */
  #nextAction(): Promise<void> {
    return new Promise((resolve) => {
      this.#resume = resolve;
    });
  }

  open(states: readonly Envelope[]): void {
    this.#states = states;
    this.resume();
  }

  resume(): void {
    this.#resume?.();
    this.#resume = undefined;
  }

  wake(): void {
    this.resume();
    this.process.post(WAKE);
  }

  /** Whether a statechart has work that the end of the process would cancel. */
  get isWorking(): boolean {
    return this.#kept?.isBusy() === true;
  }

  // ---- The end ----

  get hasTerminate(): boolean {
    return this.#inner?.hasTerminate ?? false;
  }

  terminate(reason: unknown): unknown {
    return this.#inner?.terminate(reason);
  }

  async #leave(message: unknown, why: Leave): Promise<void> {
    const { process } = this;
    const { logger } = process.system;
    const streams = [...(process.extras?.streams ?? [])].filter(({ resumes }) => !resumes);
    if (streams.length > 0 && why !== 'idle') {
      const stopped = Promise.all(streams.map((stream) => stream.stop(tuple(SHUTDOWN, why))));
      await atMost(process.system.clock, FINALLY_MS, stopped);
    }
    const left = await this.#finalState(why);
    if (
      why === 'idle' &&
      (left === undefined || (process.mailbox?.length ?? 0) > 0 || process.extras?.streams?.size)
    ) {
      this.#step({ type: 'stays' });
      return;
    }
    this.#leaving = left?.envelope;
    try {
      await this.#inner?.terminate(why);
    } catch (error) {
      logger.error('process', `${process.describe()} failed while it stopped: ${describeThrown(error)}`);
    }
    this.#endHandler();
    if (this.#removal?.isActive) await this.#removal.settled();
    if (!process.alive) return;
    this.#stopTimers();
    const rest = [...(isOwn(message) ? [] : [message]), ...this.#takeMessages()];
    const envelope = this.#removal?.isRemoved ? ONLY_IF_STORED : this.#leaving;
    this.#owner.left(this, this.#order ?? why, envelope, rest);
  }

  #takeMessages(): unknown[] {
    const messages: unknown[] = [];
    for (const { mailbox } = this.process; mailbox !== undefined && mailbox.length > 0; )
      messages.push(this.process.system.answers.toCall(this.process, mailbox.shift()));
    return messages.filter((message) => !isOwn(message));
  }

  /** If an alarm has ended the process, the waiting calls are not to blame. They go to the next process. */
  ended(): void {
    this.#stopTimers();
    if (this.#machine.process !== this.process) return;
    const { key, process } = this;
    const { alarms } = this.#owner;
    const alarm = this.#alarms?.attempted;
    if (alarm !== undefined) {
      this.#alarmFailed(alarm, process.exit!.reason);
      alarms.set(key, process.system.clock.wallMs());
    }
    // The setup may fail each time. So it is not tried each second, but when the storage is asked for alarms.
    else if (alarms.times.get(key)! <= process.system.clock.wallMs()) alarms.set(key, undefined);
    this.#owner.crashed(key, alarm === undefined ? [] : this.#takeMessages());
  }

  /**
   * Saves the state. Returns the state for the next process, or no `envelope` if the next process reads it
   * from the storage.
   * @returns undefined if the state of an idle process could not be saved. Then the process does not end.
   */
  async #finalState(why: Leave): Promise<{ readonly envelope: Envelope | undefined } | undefined> {
    const { storage } = this.#owner;
    if (this.#removal?.isActive) await this.#removal.settled();
    if (this.#removal?.isRemoved) return { envelope: ONLY_IF_STORED };
    if (why === 'fenced') return { envelope: undefined };
    // If the user's code has not started, the received state is still the current state.
    const envelope = this.#inner === undefined ? this.#saved : this.#envelope();
    if (storage === undefined || this.#inner === undefined) return { envelope };
    // If two nodes have run this key, their two states are merged. The storage keeps only one of these
    // states, so this state is returned too.
    const isMerge = why === 'conflict' || why === 'merge';
    const movesToStranger = (): boolean => this.#owner.strangers.has(this.#machine.heir ?? '');
    try {
      await this.#stored!.settled();
      // Only a write shows whether another process has replaced this one.
      const mustWrite = isMerge || movesToStranger() || !this.#stored!.has(envelope!);
      if (this.keepsState && mustWrite) await this.#write(envelope!);
      this.#owner.alarms.set(this.key, this.nextAlarmMs ?? firstAlarm(envelope!));
      if (movesToStranger()) return { envelope };
      return { envelope: isMerge ? { ...envelope!, isStored: true } : undefined };
    } catch (error) {
      if (error instanceof FencedError)
        return { envelope: isMerge ? { ...envelope!, isFenced: true } : undefined };
      const problem = messageOf(error);
      // An idle process tries it again and again. If the node has stopped meanwhile, the log already names
      // this key.
      if (problem !== this.#lastProblem && this.process.alive)
        this.process.system.logger.warn('process', `the state of ${this.fullKey} was not saved: ${problem}`);
      this.#lastProblem = problem;
      if (why === 'idle') return undefined;
      // Only the next process on this node can use a state that cannot be encoded.
      return { envelope: isUnsendable(error) && why !== 'merge' ? undefined : envelope };
    }
  }

  /** Returns why the state cannot be sent to another node. Undefined if it can. */
  whyUnsendable(codec: StateCodec): string | undefined {
    if (!this.key.isWellFormed()) return 'the key contains half of a surrogate pair';
    if (this.#read === undefined) return undefined;
    return whyUnsendable(codec, this.#read);
  }

  /** The host calls this when the next process of the key can start. */
  end(why: Leave): void {
    this.process.system.end(this.process, tuple(SHUTDOWN, why), undefined);
  }

  // ---- State and alarms: see `EntitySelf` ----

  onSave(read: () => unknown): void {
    this.#read = read;
    this.#saved = undefined;
  }

  feed<T>(saved: FeedState<T> | undefined, options: FeedOptions | undefined): Feed<T> {
    const { random } = this.process.system;
    const makeId = (): string => random.u32().toString(36) + random.u32().toString(36);
    const owner = { address: this.fullKey, hasStorage: this.#owner.storage !== undefined, makeId };
    const feed = new EventFeed(owner, saved, options);
    this.#feeds ??= new Feeds();
    this.#feeds.all.push(feed);
    return feed;
  }

  save(): Promise<void> {
    return this.#change('create', () => this.#saveAndWarn());
  }

  /** Runs `write` at once, unless `self.remove()` was called. */
  async #change(kind: 'create' | 'update', write: () => Promise<void>): Promise<void> {
    if (!this.process.alive) throw deadError(this.process);
    await (this.#removal?.isActive ? this.#removal[kind](write) : write());
  }

  async #saveAndWarn(): Promise<void> {
    const saved = await this.#save();
    if (saved === undefined || (this.#read !== undefined && saved.state !== undefined)) return;
    const { name } = this.#owner.definition;
    const mistake =
      this.#read === undefined
        ? 'called self.save() without self.onSave(), so no change was saved. Call self.onSave() first'
        : 'saved undefined, so the next process starts without a state. Check that the function of self.onSave() returns the state';
    this.process.system.logger.oncePerHour('process', `nothing of ${name}`, `${name} has ${mistake}`, 'warn');
  }

  /** Returns what was saved. Undefined without a storage. */
  async #save(): Promise<Envelope | undefined> {
    if (!this.process.alive) throw deadError(this.process);
    if (this.#owner.storage === undefined) {
      if (this.#leaving !== undefined) this.#leaving = this.#envelope();
      return undefined;
    }
    try {
      const envelope = this.#envelope();
      await this.#write(envelope);
      if (this.#leaving !== undefined) this.#leaving = { ...envelope, isStored: !!this.#leaving.isStored };
      return envelope;
    } catch (error) {
      if (error instanceof FencedError) this.#end('fenced');
      throw error;
    }
  }

  async remove(): Promise<void> {
    if (!this.process.alive) throw deadError(this.process);
    this.#removal ??= new Removal({
      clock: this.process.system.clock,
      program: this.#owner.definition.program,
      runningHandler: () => (this.#isInHandler ? (this.#mark ?? this.#handlers) : undefined),
      isBeginning: () => runningProcess === this.process,
      owesAnswer: () => {
        const { deferredReplies, unanswered, streams } = this.process.extra;
        return deferredReplies + (unanswered?.size ?? 0) + (streams?.size ?? 0) > 0;
      },
    });
    // The process ends at its next message.
    this.process.post(WAKE);
    await this.#removal.remove(async () => {
      try {
        await this.#stored?.remove();
      } catch (error) {
        if (error instanceof FencedError) this.#end('fenced');
        throw error;
      }
      this.#alarms?.clear();
      this.#forgetFailures();
      this.#owner.alarms.set(this.key, undefined);
      this.#saved = undefined;
    });
  }

  #envelope(): Envelope {
    return this.#feeds?.capture(() => this.#readEnvelope()) ?? this.#readEnvelope();
  }

  #readEnvelope(): Envelope {
    const { version = 1 } = this.#owner.definition.options;
    const wakeMs = this.#kept?.wakeMs();
    const alarms = this.#alarms?.saved() ?? { alarms: wakeMs === undefined ? {} : { [KEPT]: wakeMs } };
    const state = this.#read === undefined ? this.#saved?.state : this.#read();
    return { state, version, ...alarms };
  }

  async #write(envelope: Envelope): Promise<void> {
    try {
      await this.#stored!.save(envelope, this.#feeds !== undefined);
      if (this.#feeds?.release(envelope) === false) {
        const { name } = this.#owner.definition;
        const line = `${name} has saved a state without its feed, so readers get no events. Let self.onSave() return feed.state() too`;
        this.process.system.logger.oncePerHour('process', `feed of ${name}`, line, 'warn');
      }
      this.process.system.calls.pending.listener?.saved(this.process, envelope.state);
    } catch (error) {
      if (error instanceof FencedError && error.file !== undefined) {
        const files = `files of ${this.#owner.definition.name}`;
        this.process.system.logger.oncePerHour('process', files, error.message, 'warn');
      }
      throw error;
    }
  }

  alarm(name: string, atMs: number | undefined): Promise<void> {
    const isSetup = this.#isInHandler && this.#handlers === SETUP;
    return this.#change(atMs === undefined ? 'update' : 'create', async () => {
      const alarms = this.#makeAlarms();
      // The setup and the handler run again after a failure. They must not shorten the pause.
      if (!isSetup && name !== alarms.attempted)
        this.#owner.alarms.failing.forget(this.key, (one) => one === name);
      alarms.set(name, atMs, isSetup);
      await this.#save();
    });
  }

  #makeAlarms(): Alarms {
    this.#alarms ??= new Alarms({
      clock: this.process.system.clock,
      ring: (name) => this.process.post(new Due(() => this.#ring(name))),
      pace: (work) => this.#owner.pacer.add('message', work),
      pauseMs: (name) => this.#owner.alarms.failing.pauseMs(this.key, name),
    });
    return this.#alarms;
  }

  /** In milliseconds since 1970. */
  get nextAlarmMs(): number | undefined {
    const leftMs = this.#alarms?.leftMs;
    return leftMs === undefined ? undefined : this.process.system.clock.wallMs() + leftMs;
  }

  usesTimer(): void {
    this.#owner.usesTimer();
  }

  onAlarm(handler: AlarmHandler): void {
    this.#onAlarm = handler;
  }

  /** Whether the process has something that a storage can keep. */
  get keepsState(): boolean {
    return this.#read !== undefined || this.#saved !== undefined || this.hasAlarms;
  }

  get hasAlarms(): boolean {
    return (this.#alarms !== undefined && this.#alarms.size > 0) || this.#kept?.wakeMs() !== undefined;
  }

  /** Called when the wall clock has jumped, for example because the machine has slept. */
  restartTimers(): void {
    this.#alarms?.restart();
    this.#delays?.restart();
  }

  /** Called when the process has ended. A timer would keep the process in memory, and the program running. */
  #stopTimers(): void {
    this.#endHandler();
    this.#alarms?.stop();
    this.#delays?.stop();
  }

  /**
   * With a storage, a failure ends the process, which undoes what the handler has changed. Without one, the
   * process goes on, because its whole state would be lost.
   */
  async #ring(name: string): Promise<void> {
    const { storage, alarms: starts, logError } = this.#owner;
    const alarms = this.#alarms!;
    if (!alarms.begin(name)) return;
    if (this.#onAlarm === undefined)
      logError(`${this.fullKey} has no handler for its alarm "${name}": add self.onAlarm()`);
    // A failure must not undo the unsaved changes of earlier calls.
    if (this.#stored?.has(this.#readEnvelope()) === false) await this.#save();
    try {
      await this.#onAlarm?.(name, { attempt: starts.failing.attempts(this.key, name) + 1 });
    } catch (error) {
      if (storage !== undefined || this.process.exit !== undefined) throw error;
      logError(`the alarm "${name}" of ${this.fullKey} failed, and is repeated: ${describeThrown(error)}`);
      this.#alarmFailed(name, reasonOf(error));
      alarms.attempted = undefined;
      alarms.failed();
      this.#forgetFailures();
      return;
    }
    this.#endHandler();
    await this.#change('update', async () => {
      alarms.done(name);
      await this.#save();
    });
    alarms.attempted = undefined;
    this.#forgetFailures();
  }

  #alarmFailed(name: string, reason: unknown): void {
    this.#owner.alarms.failing.add(this.key, name, describeReason(reason));
    this.process.system.telemetry.count(`entity.alarm_failed.${this.#owner.definition.name}`);
  }

  /** Forgets the failures of the alarms that are no longer due. */
  #forgetFailures(): void {
    this.#owner.alarms.failing.forget(this.key, (name) => this.#alarms?.isDue(name) !== true);
  }
}
