/**
 * One key with `onSave`, in one process. The process (`../host/keys/key-process.ts`) drives it through
 * `KeyState`, which describes each member: `load` chooses the state, `begin` runs the setup, `handle` takes
 * each message, `finalState` saves, and `stop` runs `onStop`.
 *
 * A save of the user or of an alarm passes `#change`, which obeys a removal, then `#save`, which reads the
 * state, and then `#write`. A write that fencing refuses makes the process leave. Without a storage, nothing
 * is written.
 */
import { show, wrongOption } from '../../../core/checks.ts';
import { FencedError, messageOf } from '../../../core/errors.ts';
import { isPromise } from '../../../core/platform/listeners.ts';
import {
  type Behaviour,
  canSendKey,
  deadError,
  isOwnExit,
  isUnsendable,
  READY,
  reasonOf,
  runningProcess,
} from '../../../core/process/index.ts';
import { type Envelope, exists, ONLY_IF_STORED } from '../../storage/formats/envelope.ts';
import { type StateCodec, whyUnsendable } from '../../storage/formats/state-codec.ts';
import { firstAlarm } from '../../storage/formats/stored-alarms.ts';
import type { Storage } from '../../storage/index.ts';
import type { AlarmTime } from '../key/alarms.ts';
import { type DeathStore, KeyDeaths } from '../key/deaths/index.ts';
import { EventFeed, feedOwnerOf } from '../key/feed.ts';
import type { Feed, FeedOptions, FeedState } from '../key/feed-interface.ts';
import { type KeyState, type Life, mayHaveRival, type StateOwner } from '../key/index.ts';
import { type AlarmRunner, KeyAlarms } from '../key/key-alarms.ts';
import type { Leave } from '../key/key-machine.ts';
import { asHandlerWait, Origin } from '../key/origins.ts';
import { Due, WAKE } from '../key/own-messages.ts';
import type { SelfOwner } from '../key/self.ts';
import { survivor } from '../key/survivor.ts';
import { upgraded } from '../key/upgrade.ts';
import { EntityActor } from './actor.ts';
import { ChartKeeper } from './chart-keeper.ts';
import { Feeds } from './feeds.ts';
import { Removal, type RemovalOwner } from './removal.ts';
import { StoredKey } from './stored-key.ts';

/** The name of the alarm for the time when a statechart must run again. */
const CHART_ALARM = 'wake';

export class SavedState implements KeyState, SelfOwner, AlarmRunner, DeathStore, RemovalOwner {
  readonly life: Life;
  readonly owner: StateOwner;
  readonly alarms: KeyAlarms;
  readonly deaths: KeyDeaths;
  actor: Behaviour | undefined;
  /** The state that the last process has left. It is the state of this one until `self.onSave()`. */
  #received: Envelope | undefined;
  /** The function of `self.onSave()`. */
  #readState: (() => unknown) | undefined;
  /** Only for a statechart. */
  #keeper: ChartKeeper | undefined;
  #stored: StoredKey | undefined;
  /** The state for the next process, while `onStop` runs. Undefined if that process reads the storage. */
  #forNextProcess: Envelope | undefined;
  #removal: Removal | undefined;
  /** Of the last handler that began, until the process turns to its own work. */
  #origin: Origin | undefined;
  /** The origin of the setup. */
  #setupOrigin: Origin | undefined;
  #feeds: Feeds | undefined;
  /** Why the last `finalState` could not save. */
  #lastProblem = '';

  constructor(life: Life, owner: StateOwner) {
    this.life = life;
    this.owner = owner;
    this.deaths = new KeyDeaths(life, owner, this);
    this.alarms = new KeyAlarms(life, owner, this, this.deaths);
  }

  // ---- The start ----

  async load(states: readonly Envelope[]): Promise<boolean> {
    const { storage, copiesStates } = this.owner;
    const { fullKey: key, definition } = this.life;
    const report = (text: string): boolean => this.life.report('MERGE_FAILED', text);
    const stored = storage && { state: await this.#openStorage(storage), isCopy: copiesStates };
    this.#received = survivor(states, { key, options: definition.options, report }, stored);
    const lists = this.#received?.lists;
    if (lists?.feeds.length || lists?.tasks || (exists(this.#received) && lists?.tables))
      throw new Error(
        `${this.life.fullKey} was stored with feeds, tables, tasks or many alarms by an entity with the option state, and the code here has none: update this node`,
      );
    if (this.#received === ONLY_IF_STORED) {
      this.alarms.forgetFailures();
      return false;
    }
    if (stored !== undefined && this.#received !== stored.state)
      await this.#write(this.#received!).catch((error) => {
        if (!isUnsendable(error)) throw error;
      });
    return true;
  }

  async #openStorage(storage: Storage): Promise<Envelope | undefined> {
    this.#stored = new StoredKey({
      storage,
      fullKey: this.life.fullKey,
      shard: this.owner.shardOf(this.life.key),
      saved: (alarmMs, state) => {
        const { key, process, system } = this.life;
        this.owner.alarms.set(key, alarmMs);
        system.calls.pending.listener?.saved(process, state);
      },
      turn: () => this.life.turn(),
    });
    const stored = await this.#stored.open();
    this.alarms.loaded(stored && firstAlarm(stored));
    // A removed key may still have an outbox, which a save would destroy.
    return stored?.lists?.isAbsent && !stored.lists.tasks ? undefined : stored;
  }

  /** Runs the setup with the upgraded state. What the setup leaves behind counts as unchanged. */
  begin(): unknown {
    const { program, options } = this.life.definition;
    const loaded = this.#received;
    // A statechart makes its timers from its state.
    if (typeof program === 'function' && loaded !== undefined) this.alarms.load(loaded);
    this.#stored?.keepCopy(this.deaths.counts?.stored() && loaded);
    this.#received = upgraded(loaded, options, this.life.fullKey);
    this.alarms.forgetFailures();
    const result = this.runHandler(() => {
      this.#setupOrigin = this.#origin;
      this.actor = this.#makeActor(this.#received?.state);
      return this.actor.init();
    });
    const stored = this.#stored;
    if (stored === undefined) return result;
    const begins = (): void => stored.begins(() => this.#asLoaded(loaded));
    return isPromise(result) ? result.then(begins) : begins();
  }

  #makeActor(saved: unknown): Behaviour {
    const { definition, process, key } = this.life;
    const { program, isSingleton } = definition;
    if (typeof program === 'function')
      return new EntityActor(process, definition, isSingleton ? [saved] : [key, saved], this);
    if (program.restore === undefined) return program.behave(process, [{ key }]);
    this.#keeper = new ChartKeeper(this, saved);
    return program.restore(process, { key }, this.#keeper);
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

  // ---- Handlers ----

  settle(): Promise<void> | undefined {
    this.#origin = undefined;
    return this.life.order === undefined && this.#removal?.isWriting ? this.#removal.settled() : undefined;
  }

  get isRemoved(): boolean {
    return this.#removal?.isRemoved === true;
  }

  handle(message: unknown): unknown {
    return this.runHandler(() => (message instanceof Due ? message.run() : this.actor!.handle(message)));
  }

  runHandler<T>(handler: () => T): T {
    this.#origin = new Origin(this.life.process.pid);
    return this.#origin.run(handler);
  }

  get handler(): Origin | undefined {
    return this.life.process.state === READY ? undefined : this.#origin;
  }

  get isBeginning(): boolean {
    return runningProcess === this.life.process;
  }

  isInHandler(): boolean {
    const { handler } = this;
    if (handler === undefined) return false;
    return handler.isCurrent || this.isBeginning || this.#removal?.followsRemoval === true;
  }

  owesAnswer(): boolean {
    const { deferredReplies, unanswered, streams } = this.life.process.extra;
    return deferredReplies + (unanswered?.size ?? 0) + (streams?.size ?? 0) > 0;
  }

  // ---- For `EntitySelf` ----

  onSave(read: () => unknown): void {
    this.#readState = read;
    this.#received = undefined;
  }

  feed<T>(saved: FeedState<T> | string | undefined, options: FeedOptions | undefined): Feed<T> {
    if (typeof saved === 'string')
      throw wrongOption(
        'saved',
        'what feed.state() has returned. A feed with a name needs the option state',
        show(saved),
      );
    const feed = new EventFeed(feedOwnerOf(this.life, this.owner), saved, options);
    this.#feeds ??= new Feeds();
    this.#feeds.all.push(feed);
    return feed;
  }

  save(): Promise<void> {
    return this.#change('create', () => this.#save(true));
  }

  /** Runs `write` at once, unless `self.remove()` was called. */
  async #change(kind: 'create' | 'update', write: () => Promise<void>): Promise<void> {
    if (!this.life.process.alive) throw deadError(this.life.process);
    await asHandlerWait(
      this.life,
      this.#origin,
      this.#removal?.isActive ? this.#removal[kind](write) : write(),
    );
  }

  /** @throws TypeError if `self.save()` would store no state */
  #checkHasState({ state }: Envelope): void {
    if (this.#readState === undefined)
      throw new TypeError(`${this.life.fullKey} has nothing to save. Call self.onSave() before self.save()`);
    if (state === undefined)
      throw new TypeError(
        `${this.life.fullKey} has saved nothing, because the function of self.onSave() has returned undefined. Let it return the state, or null`,
      );
  }

  /** @param needsState - true for `self.save()`. A key may have alarms and no state */
  async #save(needsState = false): Promise<void> {
    if (!this.life.process.alive) throw deadError(this.life.process);
    if (this.owner.storage === undefined) {
      if (this.#forNextProcess !== undefined) this.#forNextProcess = this.#envelope();
      return;
    }
    try {
      const envelope = this.#envelope();
      if (needsState) this.#checkHasState(envelope);
      await this.#write(envelope);
      if (this.#forNextProcess !== undefined)
        this.#forNextProcess = { ...envelope, isStored: !!this.#forNextProcess.isStored };
    } catch (error) {
      if (error instanceof FencedError) this.life.leave('fenced');
      throw error;
    }
  }

  async remove(): Promise<void> {
    if (!this.life.process.alive) throw deadError(this.life.process);
    this.#removal ??= new Removal(this);
    // The process ends at its next message.
    this.life.process.post(WAKE);
    await this.#removal.remove(async () => {
      try {
        await (this.#stored && asHandlerWait(this.life, this.#origin, this.#stored.remove()));
      } catch (error) {
        if (error instanceof FencedError) this.life.leave('fenced');
        throw error;
      }
      this.alarms.clear();
      this.alarms.forgetFailures();
      this.owner.alarms.set(this.life.key, undefined);
      this.#received = undefined;
    });
  }

  // ---- Writes ----

  /**
   * Returns the current state for `#write`. Unlike `#readEnvelope`, it notes which events are in it. Pass
   * this object on, and no copy: `feeds.ts` knows it by its identity.
   */
  #envelope(): Envelope {
    return this.#feeds?.capture(() => this.#readEnvelope()) ?? this.#readEnvelope();
  }

  #readEnvelope(): Envelope {
    const { version = 1 } = this.life.definition.options;
    const wakeMs = this.#keeper?.chart?.wakeMs();
    const alarms = this.alarms.saved() ?? { alarms: wakeMs === undefined ? {} : { [CHART_ALARM]: wakeMs } };
    const state = this.#readState === undefined ? this.#received?.state : this.#readState();
    return { state, version, ...alarms, ...this.deaths.saved() };
  }

  async storeDeaths(): Promise<void> {
    await this.#stored?.settled();
    await (this.life.process.alive ? this.#stored?.saveDeaths(this.deaths) : this.#stored?.settled());
  }

  async #write(envelope: Envelope): Promise<void> {
    try {
      await this.#stored!.save(envelope, this.#feeds !== undefined);
      if (this.#feeds?.release(envelope) === false) {
        const { name } = this.life.definition;
        const line = `${name} has saved a state without its feed, so readers get no events. Let self.onSave() return feed.state() too`;
        this.life.report('FEED_NOT_SAVED', line);
      }
    } catch (error) {
      if (error instanceof FencedError && error.file !== undefined)
        this.life.report('STORAGE_FILE_CONFLICT', error.message);
      throw error;
    }
  }

  // ---- Alarms ----

  storeAlarms(): Promise<void> {
    return this.#change('update', () => this.#save());
  }

  get isInSetup(): boolean {
    return this.handler !== undefined && this.handler === this.#setupOrigin;
  }

  alarm(name: string, at: AlarmTime | undefined): Promise<void> {
    const isSetup = this.isInSetup;
    return this.#change(at === undefined ? 'update' : 'create', async () => {
      if (isSetup && this.alarms.ignores(name, at, isSetup)) return;
      this.alarms.set(name, at, isSetup);
      await this.#save();
    });
  }

  /**
   * With a storage, a failure ends the process, which undoes what the handler has changed. Without one, the
   * process goes on, because its whole state would be lost. It also goes on if there is no handler to undo.
   */
  async ring(name: string): Promise<void> {
    const { process } = this.life;
    if (!this.alarms.begin(name)) return;
    // A failure must not undo the unsaved changes of earlier calls.
    if (this.#isChanged())
      await this.#save().catch((error) => {
        // The handler may repair a state that cannot be saved.
        if (error instanceof FencedError) throw error;
      });
    try {
      await this.alarms.callHandler(name);
    } catch (error) {
      const mustUndo = this.owner.storage !== undefined && this.alarms.hasHandler;
      if (mustUndo || process.exit !== undefined || isOwnExit(process, error)) throw error;
      this.alarms.repeat(name, error);
      return;
    }
    this.#origin = undefined;
    await this.#change('update', async () => {
      this.alarms.done(name);
      await this.#save();
    });
    this.alarms.attemptEnded();
    this.alarms.forgetFailures();
  }

  #isChanged(): boolean {
    try {
      return this.#stored?.has(this.#readEnvelope()) === false;
    } catch {
      // The function of `onSave` may work only after the handler.
      return false;
    }
  }

  // ---- For the host ----

  /** Whether a statechart has work that the end of the process would cancel, or an alarm has a mark. */
  get isWorking(): boolean {
    return this.#keeper?.chart?.isBusy() === true || this.deaths.counts?.hasTrials === true;
  }

  async check(): Promise<void> {
    if (this.owner.storage === undefined || !this.keepsState || this.life.order !== undefined) return;
    if (this.#removal?.isActive) return;
    try {
      await this.#write(this.#envelope());
    } catch (error) {
      // Any other error fails the next save, too.
      if (error instanceof FencedError && this.life.order === undefined) this.life.leave('merge');
    }
  }

  overtaken(error: FencedError): void {
    const { current } = this.life.process;
    if (current !== undefined) this.life.system.calls.fail(current, 'exited', reasonOf(error), error);
  }

  get keepsState(): boolean {
    return this.#readState !== undefined || this.#received !== undefined || this.hasAlarms;
  }

  get hasAlarms(): boolean {
    return this.alarms.exist || this.#keeper?.chart?.wakeMs() !== undefined;
  }

  get nextAlarmMs(): number | undefined {
    return this.alarms.nextMs;
  }

  crashed(reason: unknown): boolean {
    return this.alarms.crashed(reason);
  }

  restartTimers(): void {
    this.alarms.restartTimers();
    this.#keeper?.restartTimers();
  }

  stopTimers(): void {
    this.#origin = undefined;
    this.alarms.stopTimers();
    this.#keeper?.stopTimers();
  }

  // ---- The end ----

  async finalState(why: Leave): Promise<{ readonly envelope: Envelope | undefined } | undefined> {
    const { storage } = this.owner;
    if (this.#removal?.isActive) await this.#removal.settled();
    if (this.#removal?.isRemoved) return { envelope: ONLY_IF_STORED };
    if (why === 'fenced') return { envelope: undefined };
    // If the user's code has not started, the received state is still the current state.
    const envelope = !this.life.hasBegun ? this.#received : this.#envelope();
    if (storage === undefined || !this.life.hasBegun) return { envelope };
    // If two nodes have run this key, their two states are merged. The storage keeps only one of these
    // states, so this state is returned too.
    const isMerge = mayHaveRival(why, this.owner);
    try {
      await this.#stored!.settled();
      // Only a write shows whether another process has replaced this one.
      const mustWrite = isMerge || !this.#stored!.has(envelope!);
      if (this.keepsState && mustWrite) await this.#write(envelope!);
      this.owner.alarms.set(this.life.key, this.nextAlarmMs ?? firstAlarm(envelope!));
      return { envelope: isMerge ? { ...envelope!, isStored: true } : undefined };
    } catch (error) {
      if (error instanceof FencedError)
        return { envelope: isMerge ? { ...envelope!, isFenced: true } : undefined };
      const problem = messageOf(error);
      // An idle process tries it again and again. If the node has stopped meanwhile, the log already names
      // this key.
      if (problem !== this.#lastProblem && this.life.process.alive)
        this.life.report('STATE_NOT_SAVED', `the state of ${this.life.fullKey} was not saved: ${problem}`);
      this.#lastProblem = problem;
      if (why === 'idle') return undefined;
      // The arbiter may have given the key to another host since, whose saves must hold.
      if (this.owner.leases !== undefined) return { envelope: undefined };
      // Only the next process on this node can use a state that cannot be encoded.
      return { envelope: isUnsendable(error) && why !== 'merge' ? undefined : envelope };
    }
  }

  /** Returns the state in the middle of a handler. Undefined if the function of `onSave` fails. */
  rescue(): Envelope | undefined {
    try {
      return this.#envelope();
    } catch {
      return undefined;
    }
  }

  /** Returns why the state cannot be sent to another node. Undefined if it can. */
  whyUnsendable(codec: StateCodec): string | undefined {
    if (!canSendKey(this.life.system, this.life.key))
      return 'the key has half of a surrogate pair, and a node reads only UTF-8';
    if (this.#readState === undefined) return undefined;
    return whyUnsendable(codec, this.#readState);
  }

  async stop(envelope: Envelope | undefined, onStop: () => Promise<void>): Promise<Envelope | undefined> {
    this.#forNextProcess = envelope;
    await onStop();
    this.#origin = undefined;
    if (this.#removal?.isActive) await this.#removal.settled();
    return this.#removal?.isRemoved ? ONLY_IF_STORED : this.#forNextProcess;
  }
}
