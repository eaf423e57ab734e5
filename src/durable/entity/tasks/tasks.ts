/**
 * All tasks of one key, in its process. This is their scheduler, and their part in the key's commit points:
 * at the end of each handler, `commit` applies what the handler has asked of the tasks, or `undo` forgets it.
 * `committed` follows each commit. A key has this object only if the storage has a run, or once its code has
 * used a task.
 *
 * Whatever may let a task go on calls `wake`: the end of a step's attempt, a timer, or a commit point. That
 * posts a message, and before each message the process calls `takeTurns`. So turns go before the mailbox, and
 * a body sees the state that has fulfilled its condition.
 */
import type { TimerHandle } from '../../../core/platform/clock.ts';
import { queueMicrotask } from '../../../core/platform/microtasks.ts';
import { atMost, delay } from '../../../core/platform/wait.ts';
import type { ProcessSystem } from '../../../core/process/index.ts';
import type { Lists } from '../../storage/formats/envelope.ts';
import { earliest, type StoredTask, stepsOf, tasksIn, withArgs } from '../../storage/formats/stored-tasks.ts';
import type { DeathCounts } from '../key/deaths/counts.ts';
import type { DeathWatch } from '../key/deaths/watch.ts';
import type { Life } from '../key/life.ts';
import { Due } from '../key/own-messages.ts';
import type { Waiter } from '../key/steps.ts';
import type { Rerun, RerunOutcome, TaskCommand } from '../key/task-commands.ts';
import type { Permit } from '../limiters/index.ts';
import { GRACE_MS, type WorkingPart } from '../state/index.ts';
import { RUN_BYTES, TASKS_BYTES } from '../state/weight.ts';
import { takeTurn } from './body/turn.ts';
import { TaskChanges } from './changes.ts';
import type { TaskCode } from './definition.ts';
import type { Task as TaskApi } from './interface.ts';
import type { TaskOwner, TaskParts } from './owner.ts';
import { addCommand } from './recovery/commands.ts';
import { FailedWrites } from './recovery/failed-writes.ts';
import { addRerun } from './recovery/rerun.ts';
import { resumeOnNewNode } from './recovery/stuck.ts';
import { RowGuard } from './rows/row-guard.ts';
import { Run } from './run/run.ts';
import { refuseRemovedQueue, refuseRemovedStarts } from './start-warnings.ts';
import type { Attempts } from './steps/attempts.ts';
import { Task } from './task.ts';
import { cancelledTasksOfSend, isInRun } from './task-api.ts';

/** After this many turns in a row, the mailbox and the event loop get theirs. */
const MAX_TURNS = 100;

/** Any message makes the process call `takeTurns`, so this one does nothing itself. */
const LOOK = new Due(() => {});

/** `owner.ts` documents the members of `TaskOwner`. */
export class Tasks implements TaskOwner, WorkingPart {
  readonly parts: TaskParts;
  readonly system: ProcessSystem;
  readonly entity: string;
  readonly shard: number;
  readonly deaths: DeathCounts;
  readonly deathWatch: DeathWatch;
  readonly changes = new TaskChanges();
  readonly failedWrites: FailedWrites;
  readonly droppedPermits = new Set<Permit>();
  /** Whether a task has had a turn. */
  hasRun = false;
  /** By name. The task whose last turn is longest ago comes first. */
  readonly #all = new Map<string, Task>();
  /** Whether a task may need a turn. If so, `LOOK` is on its way, or turns are running. */
  #isAwake = false;
  /** `leaving`: the running attempts may end, but no new one begins. */
  #phase: 'running' | 'leaving' | 'closed' = 'running';
  #timer: { readonly atMs: number; readonly handle: TimerHandle } | undefined;
  /** Set while the process leaves, so that `#endAttempts` learns of the end of each attempt. */
  #onWake: (() => void) | undefined;
  #rowGuard: RowGuard | undefined;

  /** @param lists - what the storage has */
  constructor(parts: TaskParts, lists?: Lists) {
    const { life, owner } = parts;
    this.parts = parts;
    this.system = life.system;
    this.entity = owner.definition.name;
    this.shard = owner.shardOf(life.key);
    this.deathWatch = owner.deathWatch;
    this.deaths = parts.deaths.useCounts();
    this.failedWrites = new FailedWrites(parts);
    // After an outage, the task that has been due for longest gets the first turn.
    const byTime = tasksIn(lists).sort(
      (one, other) => (one.wakeMs ?? Infinity) - (other.wakeMs ?? Infinity) || 0,
    );
    for (const stored of byTime)
      this.#load(stored, new Run(withArgs(stored, lists!), stepsOf(stored, lists!)));
  }

  #load(stored: StoredTask, run: Run): void {
    const task = new Task(stored.name, this, run);
    const earlierFailures = this.failedWrites.known;
    this.#all.set(task.name, task);
    task.lostWrites = earlierFailures && { ...earlierFailures, steps: run.steps.length };
    // `mark` names this start of the node. A run that got stuck on another start may find a fix in this code.
    if (stored.status === 'stuck' && stored.stuckOn !== this.deathWatch.mark) resumeOnNewNode(task);
  }

  /** Gives a stored task its code, or adds a task. */
  define(code: TaskCode): void {
    const task = this.#all.get(code.name) ?? new Task(code.name, this);
    task.code = code;
    if (code.perNode !== undefined) task.slots = this.parts.owner.slotsOf(code.name);
    this.#all.set(code.name, task);
  }

  get rowGuard(): RowGuard {
    this.#rowGuard ??= this.parts.transaction.add(new RowGuard(this.parts, this.#all));
    return this.#rowGuard;
  }

  named(name: string): Task | undefined {
    return this.#all.get(name);
  }

  /** The tasks whose cancelled runs have caused the running code, directly or within this key. */
  get cancelledTasks(): readonly string[] | undefined {
    for (const task of this.#all.values()) {
      const head = task.run?.head;
      if ((head?.cancel ?? head?.cancelledTasks) === undefined || !isInRun(task)) continue;
      return head!.cancel === undefined ? head!.cancelledTasks : [...(head!.cancelledTasks ?? []), task.name];
    }
    return cancelledTasksOfSend(this.parts);
  }

  allowStartsOf(task: string): void {
    for (const { run } of this.#all.values())
      if (run?.head.cancelledTasks?.includes(task)) run.changeHead({ type: 'allow start', task });
  }

  /** Returns the status of each task that has a run, as of the last commit point. */
  statuses(): Map<string, Pick<TaskApi, 'status' | 'error'>> {
    const heads = [...this.#all.values()].flatMap(({ run }) => run?.head ?? []);
    return new Map(heads.map(({ name, status, error }) => [name, { status, error }]));
  }

  /** Adds an operator's command to the running handler. Returns whether the command changes something. */
  command(name: string, command: TaskCommand, runId?: string): boolean {
    const task = this.#all.get(name);
    return task !== undefined && addCommand(task, this.changes, command, runId);
  }

  rerun(name: string, rerun: Rerun): RerunOutcome {
    return addRerun(this.#all.get(name), this.changes, rerun);
  }

  // ---- Commit points ----

  get hasChanges(): boolean {
    return this.changes.length > 0;
  }

  savepoint(): () => void {
    const { length } = this.changes;
    return () => this.changes.undoAfter(length);
  }

  undo(): void {
    this.changes.undoAfter(0);
  }

  checkRemoval(): void {
    refuseRemovedStarts(this.parts.life, this.changes);
    for (const task of this.#all.values()) if (task.queued > 0 && isInRun(task)) refuseRemovedQueue(task);
  }

  remove(): void {
    this.changes.addRemoval(() => {
      for (const task of this.#all.values()) task.remove();
    });
  }

  commit(): boolean {
    let hasChanged = this.changes.commit();
    for (const task of this.#all.values()) if (task.commit()) hasChanged = true;
    return hasChanged;
  }

  committed(): void {
    // Once a result is durable, the earlier failed writes no longer count.
    if (this.failedWrites.areOver) this.whenDurable(() => this.failedWrites.forget());
    let dueMs: number | undefined;
    for (const task of this.#all.values()) {
      task.committed();
      if (task.needsTurn) this.wake();
      dueMs = earliest(dueMs, task.dueMs);
    }
    if (dueMs !== this.#timer?.atMs) this.#setTimer(dueMs);
  }

  whenDurable(begin: () => void): void {
    // `begin` must neither inherit the async context of a handler, nor run in the middle of a commit.
    const send = (): void =>
      this.parts.life.process.ownScope.run(() =>
        queueMicrotask(() => {
          if (this.#phase === 'running') begin();
        }),
      );
    this.parts.gate.pass({ send });
  }

  /** Called when a write has failed, which ends the process. */
  writeFailed(error: unknown): void {
    if (this.hasRun) this.failedWrites.add(error);
  }

  stored(): StoredTask[] {
    const stored: StoredTask[] = [];
    for (const { run } of this.#all.values()) if (run !== undefined) stored.push(run.stored());
    return stored;
  }

  get weight(): number {
    return TASKS_BYTES + (this.hasRun ? RUN_BYTES : 0);
  }

  // ---- Turns ----

  readonly wake = (): void => {
    this.#onWake?.();
    if (this.#isAwake || this.#phase === 'closed') return;
    this.#isAwake = true;
    this.parts.life.process.post(LOOK);
  };

  #setTimer(atMs: number | undefined): void {
    const { clock } = this.system;
    clock.clearTimeout(this.#timer?.handle);
    this.#timer = undefined;
    if (atMs === undefined || this.#phase === 'closed') return;
    // A timer can fire before the wall clock has reached its time. The pacer spreads the wakes of many keys.
    const ring = (): void =>
      clock.wallMs() < atMs
        ? this.#setTimer(atMs)
        : this.parts.owner.pacer.add('alarms', 'message', this.wake);
    this.#timer = { atMs, handle: clock.setTimeout(ring, Math.max(0, atMs - clock.wallMs())) };
  }

  restartTimer(): void {
    this.#setTimer(this.#timer?.atMs);
  }

  #nextTask(): Task | undefined {
    const { transaction, gate } = this.parts;
    if (this.#phase === 'closed' || transaction.isRemoved || gate.phase === 'failed') return undefined;
    for (const task of this.#all.values()) if (task.needsTurn) return task;
    return undefined;
  }

  /**
   * Whether the first turn is due while a write is pending, as after the start of a job. If that turn waited
   * for other processes, the write would leave without it, and the first step would need another one.
   */
  get isFirstTurnUrgent(): boolean {
    return this.#isAwake && !this.hasRun && this.parts.gate.phase === 'writing';
  }

  /** Called before each message. If this returns a promise, the message must wait for it. */
  takeTurns(): Promise<void> | undefined {
    if (!this.#isAwake) return undefined;
    this.#isAwake = this.#nextTask() !== undefined;
    return this.#isAwake ? this.#takeTurns() : undefined;
  }

  async #takeTurns(): Promise<void> {
    const { life } = this.parts;
    const { clock } = this.system;
    // If earlier processes could not write, the first turn waits, so that the restarts are no tight loop.
    const pauseMs = this.hasRun ? undefined : this.failedWrites.pauseMs;
    if (pauseMs !== undefined) await delay(clock, pauseMs);
    this.hasRun = true;
    for (let turns = 0, task = this.#nextTask(); task !== undefined; task = this.#nextTask()) {
      // An exit signal has ended the process, and `onStop` runs.
      if (life.process.exit !== undefined) break;
      // No turn may begin while the key is about to leave (`runsTasks`), or after its lease has ended
      // (`beginsHandler`). The `wake` comes after `#isAwake` is reset below, so it posts a new `LOOK`.
      if (turns++ === MAX_TURNS || !life.runsTasks || !life.beginsHandler()) {
        clock.setImmediate(this.wake);
        break;
      }
      // Move the task to the end, so that the other tasks go first next time.
      this.#all.delete(task.name);
      this.#all.set(task.name, task);
      await takeTurn(task, this.changes);
    }
    this.#isAwake = false;
  }

  // ---- Pauses: before the key moves to another node, its host lets no new steps begin ----

  get life(): Life {
    return this.parts.life;
  }

  /** Who would notice a pause: a caller whose `reply` a move would end, or one who waits for a `result`. */
  get waiter(): Waiter {
    const { life, gate, usedCallers } = this.parts;
    // `holdsShard`: a caller waits for a deferred reply or reads a stream, so the move waits too. But if the
    // move is already ordered, an output at the gate may be the last reply for which it waits. The move
    // would then abort a step that begins now.
    const mayBeLast = life.order === 'moved' && (gate.held > 0 || gate.length > 0);
    if (life.holdsShard && !mayBeLast) return 'reply';
    return usedCallers?.awaited.isAnyWaiting ? 'result' : 'nobody';
  }

  get waitedMs(): number {
    return this.parts.usedCallers?.awaited.waitedMs ?? 0;
  }

  mayBeginSteps(): boolean {
    return this.#phase === 'running' && this.parts.owner.steps.admits(this);
  }

  returnPermits(): void {
    for (const attempts of this.#attemptsOfRuns()) attempts.returnPermits();
  }

  /** Whether a step runs, or a run for which a caller waits is about to go on. */
  get delaysDrain(): boolean {
    const hasStep = ({ open }: Attempts): boolean =>
      [...open.values()].some(({ plan }) => plan.kind === 'step');
    return this.isWorking && (this.waiter !== 'nobody' || this.#attemptsOfRuns().some(hasStep));
  }

  // ---- The end of the process ----

  get isWorking(): boolean {
    return this.#isAwake || this.#attemptsOfRuns().some(({ areUnderWay }) => areUnderWay);
  }

  get wakeMs(): number | undefined {
    let firstMs: number | undefined;
    for (const { wakeMs } of this.#all.values()) firstMs = earliest(firstMs, wakeMs);
    return firstMs;
  }

  get isQueuedForSlots(): boolean {
    return [...this.#all.values()].some(({ isQueuedForSlot }) => isQueuedForSlot);
  }

  get isStuck(): boolean {
    return [...this.#all.values()].some(({ run }) => run?.head.status === 'stuck');
  }

  #attemptsOfRuns(): Attempts[] {
    return [...this.#all.values()].flatMap(({ steps }) => steps?.attempts ?? []);
  }

  /** False if an exit signal has ended the process while it was leaving. */
  get #canCommit(): boolean {
    return this.#phase !== 'closed' && this.parts.life.process.exit === undefined;
  }

  /** Lets the running attempts end, if they are quick, and records their results. */
  async leave(): Promise<void> {
    if (this.#phase === 'running') this.#phase = 'leaving';
    const hasAttempts = this.#attemptsOfRuns().some(({ areUnderWay }) => areUnderWay);
    if (hasAttempts) await this.#endAttempts();
    // A node that drains pauses its steps. A paused step has no attempt, but may have had a permit.
    if (hasAttempts || this.deathWatch.isLeaving()) await this.#storeReleases();
  }

  /** Waits up to `GRACE_MS` for the running attempts. One handler then records them, or aborts them. */
  async #endAttempts(): Promise<void> {
    const { parts } = this;
    const { clock } = this.system;
    const attempts = this.#attemptsOfRuns().flatMap(({ open }) => [...open.values()]);
    const haveEnded = (): boolean => attempts.every(({ isRunning }) => !isRunning);
    const ended = new Promise<void>((resolve) => {
      this.#onWake = () => haveEnded() && resolve();
      if (haveEnded()) resolve();
    });
    await atMost(clock, GRACE_MS, ended);
    // After the program was busy, our timer can fire before the results that have arrived meanwhile are read.
    if (!haveEnded()) await new Promise<void>((resolve) => clock.setImmediate(resolve));
    if (!this.#canCommit) return;
    // Collect the permits first, because `attempts.leave` drops them.
    const permits = this.#attemptsOfRuns().flatMap(({ permits }) => permits?.all ?? []);
    await parts.handlers.run(() => {
      for (const attempts of this.#attemptsOfRuns()) attempts.leave(parts.lostError());
    });
    // The node may stop next, and an aborted function needs a moment to end and to release its permit.
    if (permits.length > 0)
      await atMost(clock, GRACE_MS, Promise.all(permits.map(({ released }) => released)));
  }

  /**
   * Puts the releases of permits that their limiter has not answered into the outbox. The limiter may have
   * stopped too, and then the key's next process sends them.
   */
  async #storeReleases(): Promise<void> {
    const releases = [...this.droppedPermits].flatMap(({ unansweredRelease: one }) => (one ? [one] : []));
    if (releases.length === 0 || !this.#canCommit) return;
    await this.parts.handlers.run(() => {
      for (const release of releases) this.parts.outbox.addSystemMessage(...release);
    });
  }

  close(): void {
    this.#phase = 'closed';
    this.#setTimer(undefined);
    this.parts.owner.steps.forget(this);
    for (const task of this.#all.values()) task.close(() => this.parts.lostError());
  }
}
