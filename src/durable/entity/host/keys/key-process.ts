/**
 * The process of one key. It does what the machine of its key says (`../../key/key-machine.ts`): it loads the
 * state (`../../on-save/index.ts`, or `../state/`) and runs the user's actor. When it gets an order to leave,
 * it finishes the running handler and saves the state. Then it gives the host the messages that it has not
 * handled.
 */

import { EncodeError, FencedError, messageOf } from '../../../../core/errors.ts';
import type { Clock } from '../../../../core/platform/clock.ts';
import { isPromise } from '../../../../core/platform/listeners.ts';
import type { About } from '../../../../core/platform/logger.ts';
import { atMost } from '../../../../core/platform/wait.ts';
import type { WarningCode } from '../../../../core/platform/warnings/index.ts';
import type { ProcessSystem, Progress, StorageTime } from '../../../../core/process/index.ts';
import {
  asStorageWait,
  type Behaviour,
  BUSY,
  canSendKey,
  describeReason,
  describeThrown,
  PendingCall,
  type Process,
  READY,
  reasonOf,
  runningProcess,
  SHUTDOWN,
  Tick,
  withoutTick,
} from '../../../../core/process/index.ts';
import { Tuple, tuple } from '../../../../core/term/tuple.ts';
import type { Envelope } from '../../../storage/formats/envelope.ts';
import { advanceOwn, mayWait } from '../../key/background-messages.ts';
import type { Definition } from '../../key/definition.ts';
import { type KeyEvent, type KeyMachine, LEAVES, type Leave } from '../../key/key-machine.ts';
import type { KeyState } from '../../key/key-state.ts';
import type { StateOwner } from '../../key/life.ts';
import type { NewerKeys } from '../../key/newer-keys.ts';
import type { Origin } from '../../key/origins.ts';
import { Due, isNoteToSelf, WAKE } from '../../key/own-messages.ts';
import { OwnWaits, PATIENCE_MS, type WaitingKey } from '../../key/own-waits.ts';
import type { Lane } from '../../key/pacer.ts';
import { isRetry, type TaskCommand, type TaskCommanded } from '../../key/task-commands.ts';
import { NewerStateError } from '../../key/upgrade.ts';
import { SavedState } from '../../on-save/index.ts';
import { CommittedState } from '../../stateful/index.ts';
import type { KeyBudget, Resident } from './key-budget.ts';
import type { LongHandlers } from './long-handlers.ts';
import { type PauseSources, whyPaused } from './pauses.ts';
import type { StartQueue } from './start-queue.ts';

export interface KeyHost extends StateOwner, PauseSources {
  readonly leases: PauseSources['leases'];
  /** When the lease ends, on the clock of this node. No handler may start later. */
  readonly leaseMs: number;
  /** Set when a drain has reached its limit: streams and deferred replies no longer keep their keys here. */
  readonly isOutOfTime: boolean;
  readonly longHandlers: LongHandlers;
  readonly newerKeys: NewerKeys;
  readonly starts: StartQueue;
  readonly idleStops: {
    readonly budget: KeyBudget;
    evict(keyProcess: KeyProcess): void;
  };
  mayOpen(key: string): boolean;
  /** Called when the database has failed to open a key. */
  notLoaded(): void;
  /** Gives an event to the machine of a key. */
  step(key: string, event: KeyEvent): void;
  /** Returns a promise if the storage is busy. A message to the key resolves it early. */
  turn(key: string, lane: Lane): Promise<void> | undefined;
  /** `rest` contains the messages that the next process must handle. */
  crashed(key: string, rest: readonly unknown[]): void;
  /**
   * Called when the process has handled its last message and saved its state. The host must then call `end`.
   * `rest` contains the messages that the process has not handled.
   */
  left(keyProcess: KeyProcess, why: Leave, envelope: Envelope | undefined, rest: readonly unknown[]): void;
}

/** How long a process that leaves waits for the `finally` of its generators. */
const FINALLY_MS = 1_000;
/**
 * How long a key that has moved waits for a deferred reply while no task works. The reply may need a call
 * that already waits at the new owner.
 */
const REPLY_MS = 2_000;
/** The same after the limit of a drain, also while a task works. */
const LAST_REPLY_MS = 1_000;
const REPLY_CHECK_MS = 10;

/** Whether a process has ended with this reason because its host has ordered it. */
export const isLeaveReason = (reason: unknown): boolean =>
  reason instanceof Tuple && reason.at(0) === SHUTDOWN && LEAVES.includes(reason.at(1) as Leave);

function takeRepeatable({ mailbox, system }: Process): unknown[] {
  const nowMs = system.clock.nowMs();
  const calls: unknown[] = [];
  for (let left = mailbox?.length ?? 0; left > 0; left -= 1) {
    const message = mailbox!.shift();
    if (message instanceof PendingCall && message.once !== undefined && nowMs < message.once.untilMs)
      calls.push(message);
    else mailbox!.push(message);
  }
  return calls;
}

function takeDue(process: Process): unknown {
  const { mailbox } = process;
  for (let at = 0; at < (mailbox?.length ?? 0); at += 1)
    if (mailbox!.at(at) instanceof Due) return process.takeAt(at);
  return undefined;
}

/** Only a `paced` stop waits for its turn at the storage. An `evicted` key stops before its time. */
type IdleStop = 'paced' | 'urgent' | 'evicted';

export class KeyProcess implements Behaviour, WaitingKey, Resident {
  readonly definition: Definition;
  readonly key: string;
  readonly process: Process;
  readonly state: KeyState;
  readonly #owner: KeyHost;
  readonly #machine: KeyMachine;
  /** From the action `open` until the process has used them: the states of earlier processes. */
  #states: readonly Envelope[] | undefined;
  #resume: (() => void) | undefined;
  #isAbandoned = false;
  #waits: OwnWaits | undefined;
  /** When the reply of each call was deferred. */
  #deferred: WeakMap<object, number> | undefined;
  /** `replying`: it has an order, and first gives its deferred replies. */
  #ending: 'replying' | 'leaving' | undefined;
  /** Why it waits for the storage: it has moved here, or has its order `idle` in one of three ways. */
  #cause: 'moved in' | IdleStop | undefined;
  /** Set while it waits for a time slice of background work, and until its first message in that slice. */
  #slice: 'awaited' | 'begun' | undefined;
  weight = 0;
  older: Resident['older'];
  newer: Resident['newer'];
  usedMs: number;
  resumedMs: number | undefined;
  storageTime: StorageTime | undefined;
  /** Milliseconds since 1970. */
  readonly startedAtMs: number;

  constructor(process: Process, owner: KeyHost, key: string, machine: KeyMachine) {
    this.process = process;
    this.#owner = owner;
    this.key = key;
    this.#machine = machine;
    this.definition = owner.definition;
    if (machine.isExpecting) this.#cause = 'moved in';
    const hasState = this.definition.options.state !== undefined;
    this.state = hasState ? new CommittedState(this, owner) : new SavedState(this, owner);
    this.usedMs = process.system.clock.nowMs();
    this.startedAtMs = process.system.clock.wallMs();
  }

  get entity(): string {
    return this.definition.name;
  }

  get fullKey(): string {
    return this.process.label;
  }

  get system(): ProcessSystem {
    return this.process.system;
  }

  get clock(): Clock {
    return this.system.clock;
  }

  report(code: WarningCode, text: string, about?: Omit<About, 'key'>): boolean {
    return this.system.logger.report(code, text, { ...about, key: this.fullKey });
  }

  /** False while the process waits for its state. */
  get hasBegun(): boolean {
    return this.state.actor !== undefined;
  }

  /** Only the stored state and the end of the setup show that a process has nothing to save. */
  get mayKeepState(): boolean {
    return !this.#machine.hasOpened || this.state.keepsState;
  }

  /** Of the running handler, for which the mailbox waits. */
  get origin(): Origin | undefined {
    return this.state.handler;
  }

  readState(): unknown {
    return this.state.actor?.readState?.();
  }

  whyPaused(): string | undefined {
    const isAtGate = this.process.state !== BUSY && this.state.holdsAnswers;
    const atGate = isAtGate ? 'its answers wait until its state is saved' : undefined;
    return whyPaused(this.process, this.#machine.phase, this.#owner) ?? atGate;
  }

  awaits(): void {
    this.#owner.longHandlers.add(this);
  }

  get call(): PendingCall | undefined {
    const { state, mailbox, current } = this.process;
    const message = state === BUSY && !this.isLeaving ? (mailbox?.handling ?? current) : undefined;
    return message instanceof PendingCall ? message : undefined;
  }

  get waits(): OwnWaits {
    this.#waits ??= new OwnWaits(this);
    return this.#waits;
  }

  waitsFor(): string | undefined {
    return this.#waits?.text;
  }

  defers(call: object): void {
    this.#deferred ??= new WeakMap();
    this.#deferred.set(call, this.clock.nowMs());
  }

  /** Whether a caller waits for a deferred reply. Other answers at the output gate do not count. */
  get owesReply(): boolean {
    return this.owesReplyOf(Number.MAX_VALUE);
  }

  get copiesAnswers(): boolean {
    return this.definition.options.state !== undefined;
  }

  get holdsShard(): boolean {
    for (const { resumes } of this.process.extras?.streams ?? []) if (!resumes) return true;
    return this.owesReply;
  }

  get delaysDrain(): boolean {
    return this.state.tasks?.delaysDrain === true;
  }

  get delaysStop(): boolean {
    if (this.isLeaving) return false;
    // A call that is not deferred waits at the output gate.
    for (const call of this.process.extras?.unanswered ?? []) if (!this.#deferred?.has(call)) return true;
    // The turns of runs do not count, because they may never cease.
    const isHandler = (message: unknown) => (message instanceof Due ? message.isHandler : message !== WAKE);
    const { mailbox, hasHandlers } = this.process;
    if (!hasHandlers || runningProcess === this.process) return hasHandlers;
    for (let at = 0; at < mailbox!.length; at += 1) if (isHandler(mailbox!.at(at))) return true;
    return isHandler(mailbox!.handling ?? WAKE);
  }

  /** Leaves out the replies that were deferred after this time. */
  owesReplyOf(untilMs: number): boolean {
    const [deferred, { extras, system }] = [this.#deferred, this.process];
    if (deferred === undefined || extras === undefined) return false;
    const nowMs = system.clock.nowMs();
    for (const call of extras.unanswered ?? []) {
      const isAwaited = !call.settled && nowMs < (call.deadline?.deadlineMs ?? Infinity);
      if (isAwaited && (deferred.get(call) ?? Infinity) <= untilMs) return true;
    }
    return extras.deferredReplies > 0 && !this.state.holdsAnswers;
  }

  /** Called after a wait for a lease, a state or the storage, which the waiting calls have shared. */
  resumes(): void {
    this.resumedMs = this.clock.nowMs();
  }

  get methods(): readonly string[] | undefined {
    return this.state.actor?.methods;
  }

  observe(listener: (event: Tuple) => void): () => void {
    return this.state.actor?.observe?.(listener) ?? (() => {});
  }

  init(): unknown {
    this.state.weigh?.();
    if (this.#owner.storage !== undefined || this.#states?.length !== 0) return this.#load();
    this.#states = undefined;
    const result = this.state.begin();
    if (isPromise(result)) return result.then(() => this.#step({ type: 'opened' }));
    this.#step({ type: 'opened' });
    return undefined;
  }

  async #load(): Promise<void> {
    if (this.#owner.copiesStates && !canSendKey(this.system, this.key))
      throw new EncodeError(
        'copies() cannot send a key with half of a surrogate pair to a node that reads only UTF-8; use toWellFormed() of it',
        'key',
      );
    const states = await this.#awaitOpening();
    if (states === undefined) return;
    const exists = await asStorageWait(this.process, this.state.load(states)).catch((error: unknown) =>
      this.#notLoaded(error),
    );
    if (exists === undefined) return;
    this.#owner.starts.opened(this.definition.name, this);
    if (this.#owner.leases !== undefined) this.#step({ type: 'read' });
    if (exists) await this.state.begin();
    // The key was removed. Its setup must not create it again, unless a message asks for the key.
    else if (this.order === undefined) this.leave('removed');
    // The setup has added its feeds and tasks.
    this.state.weigh?.();
    this.#step({ type: 'opened' });
  }

  /**
   * Returns false if the process leaves, so that its calls go to the next one, and undefined if it has ended.
   */
  #notLoaded(error: unknown): false | undefined {
    if (this.#owner.leases === undefined) throw error;
    if (error instanceof FencedError && this.order === 'fenced') return false;
    if (!this.#owner.leases.isOfDatabase(error)) throw error;
    this.#owner.notLoaded();
    const { system } = this.process;
    // Thousands of keys may get this error.
    const line = `${this.fullKey} cannot start: ${messageOf(error)}`;
    system.logger.report('KEY_LOAD_FAILED', line, { key: this.fullKey });
    system.end(this.process, reasonOf(error), error);
    return undefined;
  }

  /**
   * Returns the states of earlier processes, or undefined if this process must leave before it has opened.
   */
  async #awaitOpening(): Promise<readonly Envelope[] | undefined> {
    while (this.process.alive) {
      if (this.#states === undefined && this.#machine.phase !== 'leaving') await this.#awaitLease();
      const states = this.#states;
      this.#states = undefined;
      const turn = states && this.turn();
      if (turn === undefined) return states;
      await asStorageWait(this.process, turn);
      if (this.process.alive && this.#owner.mayOpen(this.key) && this.order === undefined) return states;
      this.#step({ type: 'not opened', states: states! });
    }
    return undefined;
  }

  /** Returns a promise if the storage is busy, and nobody waits for this process. */
  turn(): Promise<void> | undefined {
    const { mailbox } = this.process;
    const { phase, order } = this.#machine;
    if (phase !== 'opening' && !isNoteToSelf(mailbox?.handling)) return undefined;
    if (order === 'shutdown' || order === 'partition') return undefined;
    for (let at = 0; at < (mailbox?.length ?? 0); at += 1)
      if (!isNoteToSelf(mailbox!.at(at))) return undefined;
    if (order === 'idle') return this.#cause === 'paced' ? this.#owner.turn(this.key, 'stops') : undefined;
    const isMove = order !== undefined || (phase === 'opening' && this.#cause === 'moved in');
    return this.#owner.turn(this.key, isMove ? 'moves' : 'alarms');
  }

  yields(): boolean {
    const { mailbox, system, isReceiving } = this.process;
    const next = mailbox!.at(0);
    // The repetition of a delivery that has timed out in line keeps its place.
    if (next instanceof PendingCall && next.isCancelled) return false;
    if (this.#slice === 'begun') {
      this.#slice = undefined;
      return false;
    }
    const { background } = system.scheduler;
    if (!mayWait(mailbox!) || this.order !== undefined || isReceiving) return false;
    if ((!this.#owner.starts.isFlooded && background.begin()) || advanceOwn(mailbox!)) return false;
    if (this.#slice === undefined) this.#awaitSlice();
    this.#slice = 'awaited';
    return true;
  }

  #awaitSlice(): void {
    const { starts } = this.#owner;
    this.system.scheduler.background.add(this.entity, () =>
      starts.isFlooded ? starts.afterFlood(() => this.#awaitSlice()) : this.#runInSlice(),
    );
  }

  #runInSlice(): void {
    this.#slice = 'begun';
    if (this.process.state === READY) this.process.run();
    if (this.#slice === 'begun') this.#slice = undefined;
  }

  /** For senders that wait. A key that waits for a time slice is busy, and not hung. */
  get progress(): Progress | undefined {
    const { progress } = this.state;
    const isInLine = this.#slice === 'awaited' && this.process.state === READY;
    return isInLine && progress ? { ...progress, sinceAnswerMs: 0 } : progress;
  }

  handle(message: unknown): unknown {
    const nowMs = this.clock.nowMs();
    this.usedMs = nowMs;
    const { state } = this;
    const settling = state.settle?.();
    if (settling !== undefined) return this.#handleAfter(settling, message);
    if (this.order === undefined && (state.isRemoved || state.leavesFor?.(message))) this.leave('removed');
    if (this.order !== undefined) {
      // It shares the fate of the other waiting messages, whether the process leaves, stays or crashes.
      if (message !== WAKE) this.process.mailbox!.unshift(message);
      return this.#waitsForReply ? this.#leaveAfterReplies() : this.#leave(this.order);
    }
    if (message === WAKE) return undefined;
    this.#used();
    if (nowMs >= this.#owner.leaseMs) return this.#handleAfter(this.#endPause(), message);
    const turns = state.takeTurns?.();
    if (turns !== undefined) return this.#handleAfter(turns, message);
    const result = state.handle(withoutTick(message));
    if (message instanceof Due) return result;
    return this.#owner.storage !== undefined && isPromise(result)
      ? result.then(undefined, (error) => this.#fenced(error))
      : result;
  }

  get isUrgent(): boolean {
    return this.state.tasks?.isFirstTurnUrgent === true && this.order === undefined;
  }

  hides(message: unknown): boolean {
    return isNoteToSelf(message);
  }

  beginsHandler(): boolean {
    this.usedMs = this.clock.nowMs();
    this.#used();
    return this.usedMs < this.#owner.leaseMs;
  }

  /** If the process ends meanwhile, the call fails with it. */
  async #handleAfter(work: Promise<void>, message: unknown): Promise<unknown> {
    const { process } = this;
    if (message instanceof PendingCall) process.current = message;
    await work;
    if (!process.alive) return undefined;
    process.current = undefined;
    return this.handle(message);
  }

  /** An arbiter is the storage, so the time of waiting calls counts for that. */
  #awaitLease(): Promise<void> {
    const next = this.#nextAction();
    return this.#owner.leases === undefined ? next : asStorageWait(this.process, next);
  }

  async #endPause(): Promise<void> {
    this.#step({ type: 'lease over' });
    await this.#awaitLease();
    // If the arbiter has renewed the lease, no other host has run the key.
    if (this.#owner.leases === undefined) await this.state.check();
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

  checkState(): void {
    this.process.post(new Due(() => this.state.check()));
  }

  /** `cancel` and `end` skip this time of the alarm. A schedule goes on with its next one. */
  commandAlarm(name: string, command: TaskCommand): Promise<TaskCommanded> {
    const { process, state, fullKey } = this;
    return new Promise((resolve, reject) => {
      const stopListening = process.system.whenEnded(process, (reason) =>
        reject(new Error(`the process of ${fullKey} has ended (${describeReason(reason)}). Try again`)),
      );
      const rings = isRetry(command);
      const skipped = () => (state.alarms.has(name) ? 'waiting' : 'failed');
      const answer = (isApplied: boolean): void =>
        resolve({ isApplied, status: isApplied && !rings ? skipped() : 'running', isAlarm: true });
      process.post(
        new Due(() => state.alarms.release(name, rings).then(answer, reject).finally(stopListening)),
      );
    });
  }

  // ---- The budget of the OS process ----

  get isEvictable(): boolean {
    const { options, isSingleton } = this.definition;
    return this.weight > 0 && !isSingleton && options.idleTimeout !== Number.POSITIVE_INFINITY;
  }

  #used(): void {
    if (this.isEvictable) this.#owner.idleStops.budget.used(this);
  }

  weighs(bytes: number): void {
    if (this.#cause === 'evicted' || !this.process.alive) return;
    this.#owner.idleStops.budget.weigh(this, bytes);
    this.#used();
  }

  evict(): void {
    this.#owner.idleStops.evict(this);
  }

  stopIdle(how: IdleStop): void {
    if (!this.isRunning) return;
    this.#cause = how;
    // No other key must stop for the memory that this one is about to free.
    if (how === 'evicted') this.#owner.idleStops.budget.weigh(this, 0);
    this.leave('idle');
  }

  /** Whether work has come since the order `idle`. */
  get #isNeeded(): boolean {
    const { mailbox, extras } = this.process;
    return Boolean(
      mailbox?.length || extras?.streams?.size || (this.#cause === 'evicted' && extras?.timers?.size),
    );
  }

  // ---- The machine of the key ----

  /** The machine of a process that has ended belongs to its successor. */
  #step(event: KeyEvent): void {
    if (this.#machine.process === this.process) this.#owner.step(this.key, event);
  }

  get order(): Leave | undefined {
    return this.#machine.order;
  }

  get isRunning(): boolean {
    return this.#machine.phase === 'running';
  }

  get isLeaving(): boolean {
    return this.#ending !== undefined;
  }

  get runsTasks(): boolean {
    return this.order === undefined || (this.#ending === 'replying' && this.#waitsForReply);
  }

  get newOwner(): string | undefined {
    return this.#machine.newOwner;
  }

  /** Ends the process after the running handler. */
  leave(why: Leave): void {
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
    if (this.#resume === undefined) return;
    this.resumes();
    this.#resume();
    this.#resume = undefined;
  }

  wake(): void {
    // The running handler may outlast the node. After other orders it keeps its marks, and may still kill.
    if (this.order === 'shutdown') this.state.deaths.leaves(this.order);
    this.resume();
    this.process.post(WAKE);
  }

  // ---- The end ----

  get hasTerminate(): boolean {
    return this.state.actor?.hasTerminate ?? false;
  }

  terminate(reason: unknown): unknown {
    this.#warnOfLostAlarms();
    return this.state.actor?.terminate(reason);
  }

  /**
   * A move waits only for the replies that were owed at its first order (`../moves/holds.ts`). For later
   * ones, the tasks and alarms go on here, while new calls wait for the next process.
   */
  async #leaveAfterReplies(): Promise<void> {
    const { process, state } = this;
    const { clock } = process.system;
    const startMs = clock.nowMs();
    this.#ending = 'replying';
    for (let workedMs = startMs; process.alive && this.#waitsForReply && !state.isRemoved;) {
      const nowMs = clock.nowMs();
      const { isOutOfTime } = this.#owner;
      if (state.isWorking && !isOutOfTime) workedMs = nowMs;
      const limitMs = isOutOfTime ? LAST_REPLY_MS : REPLY_MS;
      if (nowMs - workedMs >= limitMs || nowMs - startMs >= PATIENCE_MS || !this.beginsHandler()) break;
      await state.takeTurns?.();
      const due = process.alive ? takeDue(process) : undefined;
      if (due !== undefined) await state.handle(due);
      await new Promise<void>((resolve) => clock.setTimeout(resolve, due ? 0 : REPLY_CHECK_MS));
      await state.settle?.();
    }
    if (process.alive) await this.#leave(this.order!);
  }

  get #waitsForReply(): boolean {
    return this.order === 'moved' && this.newOwner !== undefined && this.owesReply;
  }

  async #leave(why: Leave): Promise<void> {
    const { process } = this;
    const { logger } = process.system;
    this.#ending = 'leaving';
    // A move empties the output gate first.
    if (this.state.flush !== undefined) await this.state.flush();
    const streams = [...(process.extras?.streams ?? [])].filter(({ resumes }) => !resumes);
    if (streams.length > 0 && why !== 'idle') {
      const stopped = Promise.all(streams.map((stream) => stream.stop(tuple(SHUTDOWN, why))));
      await atMost(process.system.clock, FINALLY_MS, stopped);
    }
    if (why !== 'idle') this.state.deaths.leaves(why);
    const left = await this.state.finalState(why);
    if (why === 'idle' && (left === undefined || this.#isNeeded)) {
      this.#ending = this.#cause = undefined;
      this.state.weigh?.();
      this.#step({ type: 'stays' });
      return;
    }
    if ((why === 'shutdown' || why === 'partition') && this.newOwner === undefined) this.#warnOfLostAlarms();
    const envelope = await this.state.stop(
      left?.envelope,
      async () => {
        try {
          await this.state.actor?.terminate(why);
        } catch (error) {
          const line = `${process.describe()} failed while it stopped: ${describeThrown(error)}`;
          logger.report('KEY_STOP_FAILED', line, { key: this.fullKey, thrown: error });
        }
      },
      why,
    );
    if (!process.alive) return;
    this.state.stopTimers();
    this.#owner.left(this, this.order ?? why, envelope, this.#takeMessages());
  }

  /** Called if no next process gets the state, and before `onStop`, in which a statechart ends its delays. */
  #warnOfLostAlarms(): void {
    if (this.#owner.storage !== undefined || !this.state.hasAlarms) return;
    const line = `the process of ${this.fullKey} has ended, and its alarms are lost. To keep them, give the entity a storage backend`;
    this.report('ALARMS_LOST', line);
  }

  #takeMessages(): unknown[] {
    const { process } = this;
    const messages: unknown[] = [];
    while (process.mailbox?.length) messages.push(process.system.answers.toCall(process, process.takeAt(0)));
    return messages.filter((message) => !isNoteToSelf(message) && !(message instanceof Tick));
  }

  /**
   * If an alarm has ended the process, the waiting calls are not to blame. They go to the next process. So do
   * the calls with idempotency keys if the storage could not be read.
   */
  ended(): void {
    const { state, process } = this;
    state.stopTimers();
    state.deaths.counts?.ended();
    state.ended?.();
    const { error } = process.exit!;
    if (error instanceof NewerStateError) this.#owner.newerKeys.add(this.key, error.message);
    this.#waits?.forget();
    this.#owner.longHandlers.delete(this);
    this.#owner.starts.ended(process);
    this.#owner.idleStops.budget.ended(this);
    if (this.#machine.process !== process) return;
    this.#warnOfLostAlarms();
    let rest = state.crashed(process.exit!.reason) || this.#isAbandoned ? this.#takeMessages() : [];
    if (state.repeatsCalls) rest = takeRepeatable(process);
    this.#owner.crashed(this.key, rest);
  }

  /** Ends a process that does not follow its order. Its waiting calls go to the next process. */
  abandon(): void {
    this.#isAbandoned = true;
    this.end('moved');
  }

  /** The host calls this when the next process of the key can start. */
  end(why: Leave): void {
    this.system.end(this.process, tuple(SHUTDOWN, why), undefined);
  }
}
