/**
 * The life cycle of one key with `onSave`, as its process (`../host/keys/key-process.ts`) drives it: `load`
 * chooses the state, `begin` runs the setup, `handle` takes each message, `finalState` saves, and `stop` runs
 * `onStop`. `KeyState` describes each member. The base class has the key's data, and writes it.
 */
import { FencedError, messageOf } from '../../../core/errors.ts';
import { isPromise } from '../../../core/platform/listeners.ts';
import { type Behaviour, canSendKey, isUnsendable, reasonOf } from '../../../core/process/index.ts';
import { type Envelope, exists, ONLY_IF_STORED } from '../../storage/formats/envelope.ts';
import { type StateCodec, whyUnsendable } from '../../storage/formats/state-codec.ts';
import { firstAlarm } from '../../storage/formats/stored-alarms.ts';
import type { Storage } from '../../storage/index.ts';
import { type KeyState, mayHaveRival } from '../key/index.ts';
import type { Leave } from '../key/key-machine.ts';
import { Due } from '../key/own-messages.ts';
import { survivor } from '../key/survivor.ts';
import { upgraded } from '../key/upgrade.ts';
import { EntityActor } from './actor.ts';
import { ChartKeeper } from './chart-keeper.ts';
import { exactCopy, SavedKey } from './saved-key.ts';
import { StoredKey } from './stored-key.ts';

export class SavedState extends SavedKey implements KeyState {
  actor: Behaviour | undefined;
  /** Why the last `finalState` could not save. */
  #lastProblem = '';

  // ---- The start ----

  async load(states: readonly Envelope[]): Promise<boolean> {
    const { storage, copiesStates } = this.owner;
    const { fullKey: key, definition } = this.life;
    const report = (text: string): boolean => this.life.report('MERGE_FAILED', text);
    const stored = storage && { state: await this.#openStorage(storage), isCopy: copiesStates };
    this.received = survivor(states, { key, options: definition.options, report }, stored);
    const lists = this.received?.lists;
    if (lists?.feeds.length || lists?.tasks || (exists(this.received) && lists?.tables))
      throw new Error(
        `${this.life.fullKey} was stored with feeds, tables, tasks or many alarms by an entity with the option state, and the code here has none: update this node`,
      );
    if (this.received === ONLY_IF_STORED) {
      this.alarms.forgetFailures();
      return false;
    }
    if (stored !== undefined && this.received !== stored.state)
      await this.write(this.received!).catch((error) => {
        if (!isUnsendable(error)) throw error;
      });
    return true;
  }

  async #openStorage(storage: Storage): Promise<Envelope | undefined> {
    this.stored = new StoredKey({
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
    const stored = await this.stored.open();
    this.alarms.loaded(stored && firstAlarm(stored));
    // A removed key may still have an outbox, which a save would destroy.
    return stored?.lists?.isAbsent && !stored.lists.tasks ? undefined : stored;
  }

  /** Runs the setup with the upgraded state. What the setup leaves behind counts as unchanged. */
  begin(): unknown {
    const { program, options } = this.life.definition;
    const loaded = this.received;
    // A statechart makes its timers from its state.
    if (typeof program === 'function' && loaded !== undefined) this.alarms.load(loaded);
    this.storedCopy = this.deaths.counts?.stored() && { envelope: exactCopy(loaded!) };
    this.received = upgraded(loaded, options, this.life.fullKey);
    this.alarms.forgetFailures();
    const result = this.runHandler(() => {
      this.setupOrigin = this.origin;
      this.actor = this.#makeActor(this.received?.state);
      return this.actor.init();
    });
    const stored = this.stored;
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
    this.keeper = new ChartKeeper(this, saved);
    return program.restore(process, { key }, this.keeper);
  }

  /** Returns the current state, unless `upgrade` or a deploy has changed what the storage must know. */
  #asLoaded(loaded: Envelope | undefined): Envelope | undefined {
    try {
      const envelope = this.readEnvelope();
      const isUpgraded = loaded !== undefined && loaded.version !== envelope.version;
      return isUpgraded || firstAlarm(envelope) !== (loaded && firstAlarm(loaded)) ? undefined : envelope;
    } catch {
      // The function of `onSave` may work only after the first call.
      return undefined;
    }
  }

  // ---- Each message ----

  settle(): Promise<void> | undefined {
    this.endHandler();
    return this.life.order === undefined && this.removal?.isWriting ? this.removal.settled() : undefined;
  }

  get isRemoved(): boolean {
    return this.removal?.isRemoved === true;
  }

  handle(message: unknown): unknown {
    return this.runHandler(() => (message instanceof Due ? message.run() : this.actor!.handle(message)));
  }

  // ---- For the host ----

  /** Whether a statechart has work that the end of the process would cancel, or an alarm has a mark. */
  get isWorking(): boolean {
    return this.keeper?.chart?.isBusy() === true || this.deaths.counts?.hasTrials === true;
  }

  async check(): Promise<void> {
    if (this.owner.storage === undefined || !this.keepsState || this.life.order !== undefined) return;
    if (this.removal?.isActive) return;
    try {
      await this.write(this.envelope());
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
    return this.readState !== undefined || this.received !== undefined || this.hasAlarms;
  }

  get hasAlarms(): boolean {
    return this.alarms.exist || this.keeper?.chart?.wakeMs() !== undefined;
  }

  get nextAlarmMs(): number | undefined {
    return this.alarms.nextMs;
  }

  crashed(reason: unknown): boolean {
    return this.alarms.crashed(reason);
  }

  restartTimers(): void {
    this.alarms.restartTimers();
    this.keeper?.restartTimers();
  }

  stopTimers(): void {
    this.endHandler();
    this.alarms.stopTimers();
    this.keeper?.stopTimers();
  }

  // ---- The end ----

  async finalState(why: Leave): Promise<{ readonly envelope: Envelope | undefined } | undefined> {
    const { storage } = this.owner;
    if (this.removal?.isActive) await this.removal.settled();
    if (this.removal?.isRemoved) return { envelope: ONLY_IF_STORED };
    if (why === 'fenced') return { envelope: undefined };
    // If the user's code has not started, the received state is still the current state.
    const envelope = !this.life.hasBegun ? this.received : this.envelope();
    if (storage === undefined || !this.life.hasBegun) return { envelope };
    // If two nodes have run this key, their two states are merged. The storage keeps only one of these
    // states, so this state is returned too.
    const isMerge = mayHaveRival(why, this.owner);
    try {
      await this.stored!.settled();
      // Only a write shows whether another process has replaced this one.
      const mustWrite = isMerge || !this.stored!.has(envelope!);
      if (this.keepsState && mustWrite) await this.write(envelope!);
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
      return this.envelope();
    } catch {
      return undefined;
    }
  }

  /** Returns why the state cannot be sent to another node. Undefined if it can. */
  whyUnsendable(codec: StateCodec): string | undefined {
    if (!canSendKey(this.life.system, this.life.key))
      return 'the key has half of a surrogate pair, and a node reads only UTF-8';
    if (this.readState === undefined) return undefined;
    return whyUnsendable(codec, this.readState);
  }

  async stop(envelope: Envelope | undefined, onStop: () => Promise<void>): Promise<Envelope | undefined> {
    this.forNextProcess = envelope;
    await onStop();
    this.endHandler();
    if (this.removal?.isActive) await this.removal.settled();
    return this.removal?.isRemoved ? ONLY_IF_STORED : this.forNextProcess;
  }
}
