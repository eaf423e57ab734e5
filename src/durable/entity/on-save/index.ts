/** The state of an entity that saves with `self.onSave()` and `self.save()`, or is a statechart. */

import { isDeepStrictEqual } from 'node:util';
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
import type { Keeper, Kept } from '../../../core/process/types.ts';
import { copyOf } from '../../../core/term/copy.ts';
import { type Envelope, exists, ONLY_IF_STORED } from '../../storage/formats/envelope.ts';
import { type StateCodec, whyUnsendable } from '../../storage/formats/state-codec.ts';
import { firstAlarm } from '../../storage/formats/stored-alarms.ts';
import type { Storage } from '../../storage/index.ts';
import { type AlarmTime, Delays } from '../key/alarms.ts';
import { type DeathStore, KeyDeaths } from '../key/deaths/key-deaths.ts';
import { EventFeed, feedOwnerOf } from '../key/feed.ts';
import type { Feed, FeedOptions, FeedState } from '../key/feed-interface.ts';
import { type AlarmRunner, KeyAlarms } from '../key/key-alarms.ts';
import type { Leave } from '../key/key-machine.ts';
import type { KeyState } from '../key/key-state.ts';
import { type Life, mayHaveRival, type StateOwner } from '../key/life.ts';
import { asHandlerWait, Origin } from '../key/origins.ts';
import { Due, WAKE } from '../key/own-messages.ts';
import type { SelfOwner } from '../key/self.ts';
import { survivor } from '../key/survivor.ts';
import { upgraded } from '../key/upgrade.ts';
import { EntityActor } from './actor.ts';
import { Feeds } from './feeds.ts';
import { Removal, type RemovalOwner } from './removal.ts';
import { StoredKey } from './stored-key.ts';

/** The name of the alarm for the time when a statechart must run again. */
const KEPT = 'wake';

/** Returns undefined for a state that only the user's own storage understands. */
function exactCopy({ deaths: _, ...envelope }: Envelope): Envelope | undefined {
  try {
    const state = copyOf(envelope.state);
    return isDeepStrictEqual(state, envelope.state) ? { ...envelope, state } : undefined;
  } catch {
    return undefined;
  }
}

export class SavedState implements KeyState, SelfOwner, AlarmRunner, DeathStore, RemovalOwner {
  readonly life: Life;
  readonly owner: StateOwner;
  readonly alarms: KeyAlarms;
  readonly deaths: KeyDeaths;
  actor: Behaviour | undefined;
  /**
   * The state that the last process has left. Until the program calls `onSave`, it is also the state of this
   * process.
   */
  #saved: Envelope | undefined;
  #read: (() => unknown) | undefined;
  #kept: Kept | undefined;
  #stored: StoredKey | undefined;
  /** The state for the next process, while `onStop` runs. Undefined if that process reads the storage. */
  #leaving: Envelope | undefined;
  /**
   * While the key has deaths: a copy of what the storage has, with which they can be stored in the middle of
   * a handler. Without it, they wait for the next save.
   */
  #copy: { envelope: Envelope | undefined } | undefined;
  #removal: Removal | undefined;
  /** Of the last handler that began, until the process turns to its own work. */
  #origin: Origin | undefined;
  /** That of the setup. */
  #setup: Origin | undefined;
  #delays: Delays | undefined;
  #feeds: Feeds | undefined;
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
    const { fullKey: key, definition, process } = this.life;
    const report = (text: string): boolean => process.system.logger.report('MERGE_FAILED', text, { key });
    const stored = storage && { state: await this.#openStorage(storage), isCopy: copiesStates };
    this.#saved = survivor(states, { key, options: definition.options, report }, stored);
    if (
      this.#saved?.lists?.feeds.length ||
      this.#saved?.lists?.tasks ||
      (exists(this.#saved) && this.#saved.lists?.tables)
    )
      throw new Error(
        `${this.life.fullKey} was stored with feeds, tables, tasks or many alarms by an entity with the option state, and the code here has none: update this node`,
      );
    if (this.#saved === ONLY_IF_STORED) {
      this.alarms.forgetFailures();
      return false;
    }
    if (stored !== undefined && this.#saved !== stored.state)
      await this.#write(this.#saved!).catch((error) => {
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
        const { key, process } = this.life;
        this.owner.alarms.set(key, alarmMs);
        process.system.calls.pending.listener?.saved(process, state);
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
    const loaded = this.#saved;
    // A statechart makes its timers from its state.
    if (typeof program === 'function' && loaded !== undefined) this.alarms.load(loaded);
    this.#copy = this.deaths.counts?.stored() && { envelope: exactCopy(loaded!) };
    this.#saved = upgraded(loaded, options, this.life.fullKey);
    this.alarms.forgetFailures();
    const result = this.runHandler(() => {
      this.#setup = this.#origin;
      this.actor = this.#makeActor(this.#saved?.state);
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
    return typeof program === 'function'
      ? new EntityActor(process, definition, isSingleton ? [saved] : [key, saved], this)
      : (program.restore?.(process, { key }, this.#keeper(saved)) ?? program.behave(process, [{ key }]));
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

  /** For a statechart, which saves by itself. */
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
        const due = new Due(() => (isCancelled ? undefined : run()), true);
        this.#delays ??= new Delays(this.life.clock);
        const cancel = this.#delays.start(delayMs, () => this.life.process.post(due));
        return () => {
          isCancelled = true;
          cancel();
        };
      },
    };
  }

  // ---- Handlers ----

  settle(): Promise<void> | undefined {
    this.#endHandler();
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

  #endHandler(): void {
    this.#origin = undefined;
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

  // ---- The end ----

  /** Whether a statechart has work that the end of the process would cancel, or an alarm has a mark. */
  get isWorking(): boolean {
    return this.#kept?.isBusy() === true || this.deaths.counts?.hasTrials === true;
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
    const { current, system } = this.life.process;
    if (current !== undefined) system.calls.fail(current, 'exited', reasonOf(error), error);
  }

  async finalState(why: Leave): Promise<{ readonly envelope: Envelope | undefined } | undefined> {
    const { storage } = this.owner;
    if (this.#removal?.isActive) await this.#removal.settled();
    if (this.#removal?.isRemoved) return { envelope: ONLY_IF_STORED };
    if (why === 'fenced') return { envelope: undefined };
    // If the user's code has not started, the received state is still the current state.
    const envelope = !this.life.hasBegun ? this.#saved : this.#envelope();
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
    if (this.#read === undefined) return undefined;
    return whyUnsendable(codec, this.#read);
  }

  async stop(envelope: Envelope | undefined, onStop: () => Promise<void>): Promise<Envelope | undefined> {
    this.#leaving = envelope;
    await onStop();
    this.#endHandler();
    if (this.#removal?.isActive) await this.#removal.settled();
    return this.#removal?.isRemoved ? ONLY_IF_STORED : this.#leaving;
  }

  // ---- For `EntitySelf` ----

  onSave(read: () => unknown): void {
    this.#read = read;
    this.#saved = undefined;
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
      this.life.process,
      this.#origin,
      this.#removal?.isActive ? this.#removal[kind](write) : write(),
    );
  }

  /** @throws TypeError if `self.save()` would store no state */
  #checkHasState({ state }: Envelope): void {
    if (this.#read === undefined)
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
      if (this.#leaving !== undefined) this.#leaving = this.#envelope();
      return;
    }
    try {
      const envelope = this.#envelope();
      if (needsState) this.#checkHasState(envelope);
      await this.#write(envelope);
      if (this.#leaving !== undefined) this.#leaving = { ...envelope, isStored: !!this.#leaving.isStored };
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
      this.#copy = undefined;
      try {
        await (this.#stored && asHandlerWait(this.life.process, this.#origin, this.#stored.remove()));
      } catch (error) {
        if (error instanceof FencedError) this.life.leave('fenced');
        throw error;
      }
      this.alarms.clear();
      this.alarms.forgetFailures();
      this.owner.alarms.set(this.life.key, undefined);
      this.#saved = undefined;
    });
  }

  #envelope(): Envelope {
    return this.#feeds?.capture(() => this.#readEnvelope()) ?? this.#readEnvelope();
  }

  #readEnvelope(): Envelope {
    const { version = 1 } = this.life.definition.options;
    const wakeMs = this.#kept?.wakeMs();
    const alarms = this.alarms.saved() ?? { alarms: wakeMs === undefined ? {} : { [KEPT]: wakeMs } };
    const state = this.#read === undefined ? this.#saved?.state : this.#read();
    return { state, version, ...alarms, ...this.deaths.saved() };
  }

  async storeDeaths(): Promise<void> {
    const stored = this.#stored;
    await stored?.settled();
    const envelope = this.life.process.alive ? this.#copy?.envelope : undefined;
    // The next save reports a failure. Without a copy, a newer save may be on its way.
    if (envelope !== undefined) await stored!.save({ ...envelope, ...this.deaths.saved() }).catch(() => {});
    else await stored?.settled();
  }

  storeAlarms(): Promise<void> {
    return this.#change('update', () => this.#save());
  }

  async #write(envelope: Envelope): Promise<void> {
    const copy = envelope.deaths && exactCopy(envelope);
    const pending: { envelope: Envelope | undefined } | undefined = copy && { envelope: undefined };
    this.#copy = pending;
    try {
      await this.#stored!.save(envelope, this.#feeds !== undefined);
      if (pending !== undefined) pending.envelope = copy;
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

  alarm(name: string, at: AlarmTime | undefined): Promise<void> {
    const isSetup = this.handler !== undefined && this.handler === this.#setup;
    return this.#change(at === undefined ? 'update' : 'create', async () => {
      if (isSetup && this.alarms.ignores(name, at, isSetup)) return;
      this.alarms.set(name, at, isSetup);
      await this.#save();
    });
  }

  get keepsState(): boolean {
    return this.#read !== undefined || this.#saved !== undefined || this.hasAlarms;
  }

  get hasAlarms(): boolean {
    return this.alarms.exist || this.#kept?.wakeMs() !== undefined;
  }

  get nextAlarmMs(): number | undefined {
    return this.alarms.nextMs;
  }

  crashed(reason: unknown): boolean {
    return this.alarms.crashed(reason);
  }

  restartTimers(): void {
    this.alarms.restartTimers();
    this.#delays?.restart();
  }

  stopTimers(): void {
    this.#endHandler();
    this.alarms.stopTimers();
    this.#delays?.stop();
  }

  /**
   * With a storage, a failure ends the process, which undoes what the handler has changed. Without one, the
   * process goes on, because its whole state would be lost.
   */
  async ring(name: string): Promise<void> {
    const { storage } = this.owner;
    const { alarms } = this;
    if (!alarms.begin(name)) return;
    // A failure must not undo the unsaved changes of earlier calls.
    if (this.#isChanged())
      await this.#save().catch((error) => {
        // The handler may repair a state that cannot be saved.
        if (error instanceof FencedError) throw error;
      });
    try {
      await this.alarms.callHandler(name);
    } catch (error) {
      if (
        storage !== undefined ||
        this.life.process.exit !== undefined ||
        isOwnExit(this.life.process, error)
      )
        throw error;
      this.alarms.repeat(name, error);
      return;
    }
    this.#endHandler();
    await this.#change('update', async () => {
      this.alarms.done(name);
      await this.#save();
    });
    alarms.attemptEnded();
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
}
