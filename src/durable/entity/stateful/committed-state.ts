/**
 * The life cycle of one key with `state`, as its process (`life`) drives it: `load` reads the storage,
 * `begin` runs the setup, `handle` takes each message, `stop` lets the work finish, and `ended` closes it.
 * `DurableKey` holds the key's data. Only `load` decides whether the process runs without its setup.
 *
 * `exists` and `isRemoved` describe the last commit point. Both are false for a new key that nothing has
 * changed. `writer.isStored` and `store.wakeMs` describe the storage, which lags behind, and they count an
 * absent envelope too. So a key may exist and not be stored yet, or be stored and not exist.
 */
import type { FencedError } from '../../../core/errors.ts';
import { asStorageWait, type Progress, storageFailedReason } from '../../../core/process/index.ts';
import { type Envelope, isStaged, ONLY_IF_STORED } from '../../storage/formats/envelope.ts';
import type { KeyDeaths } from '../key/deaths/index.ts';
import { type KeyState, type Life, mayHaveRival, type StateOwner } from '../key/index.ts';
import type { KeyAlarms } from '../key/key-alarms.ts';
import type { Leave } from '../key/key-machine.ts';
import type { Origin } from '../key/origins.ts';
import { Due, isNoteToSelf, WAKE } from '../key/own-messages.ts';
import type { Rerun, RerunOutcome, TaskCommand, TaskCommanded } from '../key/task-commands.ts';
import { BEAT_MS } from '../placement/failure-detector.ts';
import { pauseBeforeRepeats } from '../state/pause.ts';
import type { Tasks } from '../tasks/index.ts';
import { commandTask, rerunTask } from './commands.ts';
import { DurableKey } from './durable-key.ts';
import { openState } from './envelopes.ts';
import { isOwnCall } from './own-methods.ts';
import { StateActor } from './state-actor.ts';
import { isTooHeavy } from './weight-limit.ts';

/** A failure of `load` that no repetition of a call cures. */
class InterruptedCopyError extends Error {}

export class CommittedState implements KeyState {
  actor: StateActor | undefined;
  /** Set if `load` has failed. The waiting calls with idempotency keys then go to the next process. */
  repeatsCalls = false;
  readonly life: Life;
  readonly #key: DurableKey;
  /** From `load` until `begin`. */
  #loaded: Envelope | undefined;

  constructor(life: Life, owner: StateOwner) {
    this.life = life;
    this.#key = new DurableKey(life, owner);
  }

  // ---- The start ----

  /**
   * Reads the key. Returns false if it does not exist and has no work, so that `begin` must not run.
   * @param states - what earlier processes have handed over. `ONLY_IF_STORED` stands for a key that may have
   *   been removed, and that this start must not create
   */
  async load(states: readonly Envelope[]): Promise<boolean> {
    try {
      return await this.#load(states);
    } catch (error) {
      if (error instanceof InterruptedCopyError) throw error;
      if (isTooHeavy(error)) throw this.#key.scale.unloadable();
      this.repeatsCalls = true;
      await pauseBeforeRepeats(this.life);
      throw error;
    }
  }

  async #load(states: readonly Envelope[]): Promise<boolean> {
    const key = this.#key;
    const stored = await key.store.writer.load(states, {
      key: key.fullKey,
      options: this.life.definition.options,
      report: (text) => this.life.report('MERGE_FAILED', text),
    });
    if (isStaged(stored))
      throw new InterruptedCopyError(
        `the copy of ${key.fullKey} to this storage was interrupted, and other keys may be missing too. Stop the nodes, and copy again into an empty storage: they may have changed this one`,
      );
    if (stored !== undefined) key.scale.beginLoad(stored);
    if (stored?.lists !== undefined) await key.loadParts(stored.lists);
    key.scale.endLoad();
    key.store.loaded(stored);
    const { receiptsUntilMs = 0, isAbsent } = stored?.lists ?? {};
    this.#loaded = isAbsent ? undefined : stored;
    if (this.#loaded !== undefined) {
      key.transaction.existence = 'exists';
      return true;
    }
    // The key does not exist, and its setup could create it. So the setup must not run if only Beamish itself
    // asks the key something, or if the start is meant only for a stored key.
    const isAsked = this.#hasOnlyOwnCalls();
    const isOnlyIfStored = states.includes(ONLY_IF_STORED);
    if (!isOnlyIfStored && !isAsked) return true;
    key.hasSetup = false;
    if (isAsked || key.working.length > 0) return true;
    // Nothing is left to do. The host can drop what it knows of the failing and stuck alarms of the key.
    key.alarms.forgetFailures();
    // The absent envelope was kept only for its receipts, and the last one has expired.
    if (isAbsent && receiptsUntilMs <= key.nowMs) await key.store.writer.remove();
    return false;
  }

  /** Whether the process was started for calls of Beamish itself, and has no message of the user. */
  #hasOnlyOwnCalls(): boolean {
    const { mailbox } = this.life.process;
    const messages = Array.from({ length: mailbox?.length ?? 0 }, (_, at) => mailbox!.at(at));
    return messages.some(isOwnCall) && messages.every((one) => isNoteToSelf(one) || isOwnCall(one));
  }

  /** Runs the setup. Its changes are stored, but the defaults of the option `state` alone cause no write. */
  begin(): unknown {
    const key = this.#key;
    const loaded = this.#loaded;
    this.#loaded = undefined;
    openState(key, loaded);
    if (loaded !== undefined) key.loadWork(loaded);
    key.alarms.forgetFailures();
    const actor = new StateActor(key, key.hasSetup);
    this.actor = actor;
    this.weigh();
    return key.handlers.run(() => actor.init(), key.handlers.plain('setup'));
  }

  // ---- Messages ----

  /** Returns a promise if the next message must wait: for a backlog of unwritten rows, or for the tasks. */
  takeTurns(): Promise<void> | undefined {
    const key = this.#key;
    if (key.usedRows?.isBacklogged)
      return asStorageWait(this.life.process, key.gate.emptied()).then(() => key.tasks?.takeTurns());
    return key.tasks?.takeTurns();
  }

  /**
   * Whether a process without its setup must leave. It leaves for a message of the user, which the next
   * process handles with the setup. It also leaves at a `WAKE`, an empty message, if no work is left.
   */
  leavesFor(message: unknown): boolean {
    if (this.#key.hasSetup || isOwnCall(message)) return false;
    if (message !== WAKE) return !isNoteToSelf(message);
    const { mailbox, extras } = this.life.process;
    return !(this.isWorking || mailbox?.length || extras?.streams?.size);
  }

  handle(message: unknown): unknown {
    // Without its setup, the process leaves when it has nothing to do.
    if (!this.#key.hasSetup) this.life.process.post(WAKE);
    if (message instanceof Due) return message.run();
    // A call from another node arrives as a tuple, from which `toCall` takes its idempotency key.
    const { process, system } = this.life;
    return this.actor!.handle(system.answers.toCall(process, message));
  }

  get handler(): Origin | undefined {
    return this.#key.handlers.origin;
  }

  commandTask(task: string, command: TaskCommand, run?: string): Promise<TaskCommanded | undefined> {
    return commandTask(this.#key, task, command, run);
  }

  rerunTask(task: string, rerun: Rerun): Promise<RerunOutcome | undefined> {
    return rerunTask(this.#key, task, rerun);
  }

  // ---- For the host ----

  get alarms(): KeyAlarms {
    return this.#key.alarms;
  }

  get deaths(): KeyDeaths {
    return this.#key.deaths;
  }

  get tasks(): Tasks | undefined {
    return this.#key.tasks;
  }

  save(): Promise<void> {
    return this.#key.save();
  }

  weigh(): void {
    this.#key.store.weigh();
  }

  /** Called when another host may run the key now, so that nothing more may leave this process. */
  overtaken(error: FencedError): void {
    this.#key.gate.fail(storageFailedReason(error));
  }

  get keepsState(): boolean {
    return true;
  }

  /** Whether the end of the process would interrupt work. The key is not idle then. */
  get isWorking(): boolean {
    const key = this.#key;
    const hasWork =
      !key.gate.isOpen ||
      key.working.some(({ isWorking }) => isWorking) ||
      key.staysWhile?.() === true ||
      key.deaths.counts?.isWaiting === true;
    return hasWork && key.gate.phase !== 'failed';
  }

  get expectsCall(): boolean {
    return this.#key.dueQuestions?.areDue(this.#key.nowMs) === true;
  }

  sendEnded(id: string): boolean {
    return this.#key.usedHeld?.sendEnded(id) === true;
  }

  get progress(): Progress | undefined {
    return this.actor?.progress;
  }

  get nextAlarmMs(): number | undefined {
    return this.#key.store.withWakesOfParts(this.#key.alarms.nextMs);
  }

  get hasAlarms(): boolean {
    return this.#key.alarms.exist;
  }

  get holdsAnswers(): boolean {
    return !this.#key.gate.isOpen;
  }

  flush(): Promise<unknown> {
    return this.#key.gate.emptied();
  }

  stopTimers(): void {
    this.#key.alarms.stopTimers();
  }

  restartTimers(): void {
    this.#key.alarms.restartTimers();
    for (const part of this.#key.working) part.restartTimer();
    this.#key.onClockJump?.();
  }

  /**
   * Asks the host for a new process in which tasks and sends go on, unless the setup is what has failed.
   * Returns whether an alarm was ringing. In that case, `alarms` has already asked for a process at once.
   */
  crashed(reason: unknown): boolean {
    const key = this.#key;
    const wasRinging = key.alarms.crashed(reason);
    if (key.working.some(({ hasRun }) => hasRun) && !wasRinging)
      key.owner.alarms.set(this.life.key, key.store.wakeMs);
    return wasRinging;
  }

  get isRemoved(): boolean {
    return this.#key.transaction.isRemoved;
  }

  /** Called when another host may have run this key. Ends the process if its state may be out of date. */
  async check(): Promise<void> {
    // A process with an order leaves anyway.
    if (this.life.order !== undefined || this.isRemoved) return;
    // Only a write shows whether the token is valid, and a key that was only read must not get one.
    if (!this.#key.exists) this.life.leave('merge');
    else this.#key.write();
    await this.#key.gate.emptied();
  }

  // ---- The end ----

  /** Returns no envelope, because all that was committed is in the storage. */
  async finalState(): Promise<{ readonly envelope: undefined }> {
    await this.#key.gate.emptied();
    return { envelope: undefined };
  }

  /**
   * Ends the work, and tells the host when the key next needs a process. Returns what that process gets in
   * `load`: usually nothing, because the storage has all that anybody has seen.
   */
  async stop(
    _: Envelope | undefined,
    onStop: () => Promise<void>,
    why: Leave,
  ): Promise<Envelope | undefined> {
    const key = this.#key;
    key.deaths.leaves(why);
    // `onStop` sees the results of the last steps, and may still send through the outbox.
    if (key.gate.phase !== 'failed') await key.tasks?.leave();
    else key.tasks?.close();
    await onStop();
    if (key.gate.phase !== 'failed') await key.usedOutbox?.leave();
    key.usedHeld?.flush();
    // Fencing would refuse the write of a process that has a rival.
    if (mayHaveRival(why, key.owner)) key.store.writer.forgetSoon();
    else key.store.writer.flushSoon();
    const isWritten = await key.gate.emptied();
    key.handlers.close();
    for (const part of key.working) part.close();
    // Both kinds of keys are overdue in the storage, and the search for alarms must not start them.
    const isSkipped = key.working.some((part) => part.isStuck) || key.tasks?.isQueuedForSlots === true;
    key.owner.alarms.set(this.life.key, this.#nextStartMs(isWritten), isWritten && isSkipped);
    if (!isWritten) await pauseBeforeRepeats(this.life);
    if (!isWritten || !this.life.hasBegun) return undefined;
    // The next process must not create the key again by running its setup.
    if (this.isRemoved || !key.hasSetup) return ONLY_IF_STORED;
    // The next process needs this state and that of the rival, to merge them.
    const isMerge = mayHaveRival(why, key.owner) && key.exists;
    const isWhole = true;
    return isMerge ? { ...key.store.take(isWhole)!, isStored: true } : undefined;
  }

  /**
   * Returns when the host must start the key again after `stop`, or undefined if only a message needs to.
   * @param isWritten - whether all commit points are durable
   */
  #nextStartMs(isWritten: boolean): number | undefined {
    const key = this.#key;
    // The next process loads what the storage has, which may differ from the alarms and parts in memory.
    if (!isWritten) return key.store.wakeMs;
    // An alarm, a task or a send is pending. Unlike the stored time, this has the pause of a failing alarm.
    const { nextAlarmMs } = this;
    // A key in the queue for a slot is started when its turn comes.
    if (nextAlarmMs !== undefined || key.tasks?.isQueuedForSlots) return nextAlarmMs;
    // Nothing is due in the storage either.
    if (!key.store.writer.isStored || key.store.wakeMs === undefined) return undefined;
    // Only the stored envelope names a time, so that one holds.
    if (key.exists) return key.store.wakeMs;
    // A key that has only receipts is removed by a start after they have expired. The host starts keys up to
    // one heartbeat early, which would be too early for that.
    return key.store.wakeMs + BEAT_MS;
  }

  /** Called when the process has ended. */
  ended(): void {
    const key = this.#key;
    key.gate.fail(this.life.process.exit!.reason);
    key.store.writer.forgetSoon();
    key.views?.close();
    key.handlers.close();
    for (const part of key.working) part.close();
  }
}
