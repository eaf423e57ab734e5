/**
 * The data of one key with `onSave`, and each way in which a running process writes it: `self.save()`,
 * `self.remove()`, alarms and crash counts. `saved-state.ts` extends this class with the start and the end.
 *
 * A save passes `#change`, which obeys a removal, then `#save`, which reads the state, and then `write`. A
 * write that fencing refuses makes the process leave. Without a storage, nothing is written.
 */
import { isDeepStrictEqual } from 'node:util';
import { show, wrongOption } from '../../../core/checks.ts';
import { FencedError } from '../../../core/errors.ts';
import { deadError, isOwnExit, READY, runningProcess } from '../../../core/process/index.ts';
import { copyOf } from '../../../core/term/copy.ts';
import type { Envelope } from '../../storage/formats/envelope.ts';
import type { AlarmTime } from '../key/alarms.ts';
import { type DeathStore, KeyDeaths } from '../key/deaths/index.ts';
import { EventFeed, feedOwnerOf } from '../key/feed.ts';
import type { Feed, FeedOptions, FeedState } from '../key/feed-interface.ts';
import { type AlarmRunner, KeyAlarms } from '../key/key-alarms.ts';
import type { Life, StateOwner } from '../key/life.ts';
import { asHandlerWait, Origin } from '../key/origins.ts';
import { WAKE } from '../key/own-messages.ts';
import type { SelfOwner } from '../key/self.ts';
import type { ChartKeeper } from './chart-keeper.ts';
import { Feeds } from './feeds.ts';
import { Removal, type RemovalOwner } from './removal.ts';
import type { StoredKey } from './stored-key.ts';

/** The name of the alarm for the time when a statechart must run again. */
const CHART_ALARM = 'wake';

/** Returns undefined for a state that only the user's own storage understands. */
export function exactCopy({ deaths: _, ...envelope }: Envelope): Envelope | undefined {
  try {
    const state = copyOf(envelope.state);
    return isDeepStrictEqual(state, envelope.state) ? { ...envelope, state } : undefined;
  } catch {
    return undefined;
  }
}

export class SavedKey implements SelfOwner, AlarmRunner, DeathStore, RemovalOwner {
  readonly life: Life;
  readonly owner: StateOwner;
  readonly alarms: KeyAlarms;
  readonly deaths: KeyDeaths;
  /** The state that the last process has left. It is the state of this one until `self.onSave()`. */
  protected received: Envelope | undefined;
  /** The function of `self.onSave()`. */
  protected readState: (() => unknown) | undefined;
  /** Only for a statechart. */
  protected keeper: ChartKeeper | undefined;
  protected stored: StoredKey | undefined;
  /** The state for the next process, while `onStop` runs. Undefined if that process reads the storage. */
  protected forNextProcess: Envelope | undefined;
  /**
   * While the key has deaths: a copy of what the storage has, with which they can be stored in the middle of
   * a handler. Without it, they wait for the next save.
   */
  protected storedCopy: { envelope: Envelope | undefined } | undefined;
  protected removal: Removal | undefined;
  /** Of the last handler that began, until the process turns to its own work. */
  protected origin: Origin | undefined;
  /** The origin of the setup. */
  protected setupOrigin: Origin | undefined;
  #feeds: Feeds | undefined;

  constructor(life: Life, owner: StateOwner) {
    this.life = life;
    this.owner = owner;
    this.deaths = new KeyDeaths(life, owner, this);
    this.alarms = new KeyAlarms(life, owner, this, this.deaths);
  }

  // ---- Handlers ----

  runHandler<T>(handler: () => T): T {
    this.origin = new Origin(this.life.process.pid);
    return this.origin.run(handler);
  }

  protected endHandler(): void {
    this.origin = undefined;
  }

  get handler(): Origin | undefined {
    return this.life.process.state === READY ? undefined : this.origin;
  }

  get isBeginning(): boolean {
    return runningProcess === this.life.process;
  }

  isInHandler(): boolean {
    const { handler } = this;
    if (handler === undefined) return false;
    return handler.isCurrent || this.isBeginning || this.removal?.followsRemoval === true;
  }

  owesAnswer(): boolean {
    const { deferredReplies, unanswered, streams } = this.life.process.extra;
    return deferredReplies + (unanswered?.size ?? 0) + (streams?.size ?? 0) > 0;
  }

  // ---- For `EntitySelf` ----

  onSave(read: () => unknown): void {
    this.readState = read;
    this.received = undefined;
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
    await asHandlerWait(this.life, this.origin, this.removal?.isActive ? this.removal[kind](write) : write());
  }

  /** @throws TypeError if `self.save()` would store no state */
  #checkHasState({ state }: Envelope): void {
    if (this.readState === undefined)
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
      if (this.forNextProcess !== undefined) this.forNextProcess = this.envelope();
      return;
    }
    try {
      const envelope = this.envelope();
      if (needsState) this.#checkHasState(envelope);
      await this.write(envelope);
      if (this.forNextProcess !== undefined)
        this.forNextProcess = { ...envelope, isStored: !!this.forNextProcess.isStored };
    } catch (error) {
      if (error instanceof FencedError) this.life.leave('fenced');
      throw error;
    }
  }

  async remove(): Promise<void> {
    if (!this.life.process.alive) throw deadError(this.life.process);
    this.removal ??= new Removal(this);
    // The process ends at its next message.
    this.life.process.post(WAKE);
    await this.removal.remove(async () => {
      this.storedCopy = undefined;
      try {
        await (this.stored && asHandlerWait(this.life, this.origin, this.stored.remove()));
      } catch (error) {
        if (error instanceof FencedError) this.life.leave('fenced');
        throw error;
      }
      this.alarms.clear();
      this.alarms.forgetFailures();
      this.owner.alarms.set(this.life.key, undefined);
      this.received = undefined;
    });
  }

  // ---- Writes ----

  /**
   * Returns the current state for `write`. Unlike `readEnvelope`, it notes which events are in that state.
   */
  protected envelope(): Envelope {
    return this.#feeds?.capture(() => this.readEnvelope()) ?? this.readEnvelope();
  }

  protected readEnvelope(): Envelope {
    const { version = 1 } = this.life.definition.options;
    const wakeMs = this.keeper?.chart?.wakeMs();
    const alarms = this.alarms.saved() ?? { alarms: wakeMs === undefined ? {} : { [CHART_ALARM]: wakeMs } };
    const state = this.readState === undefined ? this.received?.state : this.readState();
    return { state, version, ...alarms, ...this.deaths.saved() };
  }

  async storeDeaths(): Promise<void> {
    const stored = this.stored;
    await stored?.settled();
    const envelope = this.life.process.alive ? this.storedCopy?.envelope : undefined;
    // The next save reports a failure. Without a copy, a newer save may be on its way.
    if (envelope !== undefined) await stored!.save({ ...envelope, ...this.deaths.saved() }).catch(() => {});
    else await stored?.settled();
  }

  protected async write(envelope: Envelope): Promise<void> {
    const copy = envelope.deaths && exactCopy(envelope);
    const pending: { envelope: Envelope | undefined } | undefined = copy && { envelope: undefined };
    this.storedCopy = pending;
    try {
      await this.stored!.save(envelope, this.#feeds !== undefined);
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

  // ---- Alarms ----

  storeAlarms(): Promise<void> {
    return this.#change('update', () => this.#save());
  }

  alarm(name: string, at: AlarmTime | undefined): Promise<void> {
    const isSetup = this.handler !== undefined && this.handler === this.setupOrigin;
    return this.#change(at === undefined ? 'update' : 'create', async () => {
      if (isSetup && this.alarms.ignores(name, at, isSetup)) return;
      this.alarms.set(name, at, isSetup);
      await this.#save();
    });
  }

  /**
   * With a storage, a failure ends the process, which undoes what the handler has changed. Without one, the
   * process goes on, because its whole state would be lost.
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
      if (this.owner.storage !== undefined || process.exit !== undefined || isOwnExit(process, error))
        throw error;
      this.alarms.repeat(name, error);
      return;
    }
    this.endHandler();
    await this.#change('update', async () => {
      this.alarms.done(name);
      await this.#save();
    });
    this.alarms.attemptEnded();
    this.alarms.forgetFailures();
  }

  #isChanged(): boolean {
    try {
      return this.stored?.has(this.readEnvelope()) === false;
    } catch {
      // The function of `onSave` may work only after the handler.
      return false;
    }
  }
}
