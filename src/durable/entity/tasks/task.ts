/**
 * One task of one key, in one process: how its runs begin, queue, are cancelled and end. This is the driver
 * of `run/run-machine.ts`. `index.ts` has the terms.
 *
 * A task has at most one open run. Use a member that reads `this.run!` only while there is such a run.
 *
 * No change here can be undone. So call the changing methods only during a commit, or in a handler that
 * cannot throw. The user's `start()` and `cancel()` wait in `changes.ts` until then.
 */
import { strict as assert } from 'node:assert';
import type { TaskEvent } from '../../../core/process/index.ts';
import { type QueuedRun, queueOf } from '../../storage/formats/stored-sends.ts';
import { argsFeedOf, feedOf, hasEnded, historyOf, readsFeedOf } from '../../storage/formats/stored-tasks.ts';
import type { Work } from '../key/deaths/work.ts';
import type { TaskSlots } from '../key/steps.ts';
import type { KeptList } from '../state/kept-lists.ts';
import { withdraw } from './admission/step-permits.ts';
import { Body } from './body/body.ts';
import type { RunOwner } from './callers/callers.ts';
import { cancelChild } from './children/children.ts';
import type { TaskCode } from './definition.ts';
import { type RunningTask, type TaskOwner, workOf } from './owner.ts';
import { forgetCrashCounts, makeStuck, resumeByCommand, stepThatNeedsRetry } from './recovery/stuck.ts';
import { RowReads } from './rows/row-reads.ts';
import { remember } from './run/history.ts';
import { cancelled, type RunOutcome, withoutRecipient } from './run/outcome.ts';
import type { Problem, Result } from './run/results.ts';
import { Run } from './run/run.ts';
import { loadReads, storeLongArgs, storeOlderSteps, storeReads } from './run/run-feeds.ts';
import { isActive } from './run/run-machine.ts';
import type { RunFailure } from './run/thrown.ts';
import { interrupt, interruptRun } from './scopes/cancelled-steps.ts';
import { isCancelled, isShielded } from './scopes/scope-machine.ts';
import { OpenSteps } from './steps/open-steps.ts';
import { stepKeyOf } from './steps/step-keys.ts';
import { awaitsPermit, hasAttempts, mayHaveChild } from './steps/step-machine.ts';
import { resultOfRepeat } from './steps/unstored.ts';

export class Task implements RunOwner, RunningTask {
  readonly name: string;
  readonly owner: TaskOwner;
  /** Undefined if the storage has a run of this name, but the code has no such task. */
  code: TaskCode | undefined;
  slots: TaskSlots | undefined;
  /** The open run, or else the last one. */
  run: Run | undefined;
  /** If these repeat, the storage may be refusing a result of this run. A new run and `probe` clear it. */
  lostWrites: RunningTask['lostWrites'];
  /** Undefined unless a step of the open run has read from a table. */
  rowReads: RowReads | undefined;
  #steps: OpenSteps | undefined;
  /** The runs that wait for the open one. Undefined until one has waited. */
  #queue: KeptList<QueuedRun> | undefined;
  /** Set from `markStuck` until `committed`, which tells the callers who wait. */
  #isNewlyStuck = false;
  /** Set while the run waits for a slot and needs no process. `dueMs` is its next timer, if it has one. */
  #slotWait: { readonly dueMs: number | undefined } | undefined;
  /** During a `probe` the task gets no turn. It is `asked` until the commit, and `writing` until durable. */
  #probing: 'asked' | 'writing' | undefined;

  /** @param run - from the storage */
  constructor(name: string, owner: TaskOwner, run?: Run) {
    this.name = name;
    this.owner = owner;
    this.run = run;
    this.rowReads = run && loadReads(owner.parts.feeds, name);
    // Register the callers of the stored run, and of the runs in its queue. `head.queued` counts the latter.
    const runs = [run?.head, ...(run?.head.queued ? this.#useQueue().entries.values() : [])];
    for (const one of runs) if (one?.caller !== undefined) owner.parts.callers.add(one.caller, this);
  }

  get hasEnded(): boolean {
    return this.run === undefined || hasEnded(this.run.head);
  }

  get isActive(): boolean {
    return this.run !== undefined && isActive(this.run.head);
  }

  tell(type: TaskEvent['type'], step?: string, error?: string): void {
    const { system, parts } = this.owner;
    system.calls.pending.listener?.task?.({ key: parts.fullKey, task: this.name, type, step, error });
  }

  tellRecord(index: number): void {
    const { system, parts } = this.owner;
    system.calls.pending.listener?.recorded?.(parts.life.definition.name, this.name, this.run!.steps[index]!);
  }

  count(counter: `entity.${string}`): void {
    this.owner.system.telemetry.countOf(counter, this.owner.entity);
  }

  // ---- The body ----

  /** The body and its open steps. They last from the run's first turn in this process until `close`. */
  get steps(): OpenSteps | undefined {
    return this.#steps;
  }

  /** For the running turn: returns the body and its open steps, and makes them at the first turn. */
  useSteps(code: TaskCode): OpenSteps {
    this.#steps ??= new OpenSteps(this, this.run!, new Body(this.run!, code, this.owner));
    return this.#steps;
  }

  /** Names the `update` whose function runs. The ids of its sends and runs come from this name. */
  get keyOfUpdate(): string | undefined {
    const update = this.#steps?.body.updates.running;
    return update && stepKeyOf(this.run!.head, update);
  }

  /** When the task needs a turn at the latest. For a stuck run, that is the timeout of a scope. */
  get dueMs(): number | undefined {
    return this.isActive ? this.#steps?.dueMs : this.run?.head.wakeMs;
  }

  /** Whether the host will start the key when a slot is free. This outlasts `close`. */
  get isQueuedForSlot(): boolean {
    return this.#slotWait !== undefined && this.slots!.isQueued(this.owner.parts.key);
  }

  /** When this host must give the key a process for the task. */
  get wakeMs(): number | undefined {
    return this.isQueuedForSlot ? this.#slotWait!.dueMs : this.run?.head.wakeMs;
  }

  /** Turns follow each other while this is true, so a turn must end each of these reasons. */
  get needsTurn(): boolean {
    if (!this.isActive) return this.dueMs !== undefined && this.dueMs <= this.owner.parts.nowMs;
    if (this.#probing !== undefined) return false;
    if (this.#steps === undefined || this.#steps.hasNews) return true;
    const { body } = this.#steps;
    return body.canGoOn || body.isOver || body.mustClose || body.problem !== undefined;
  }

  /** Aborts the attempts, and abandons the body. A later turn replays the body from the record. */
  close(reason: () => Error): void {
    this.#steps?.close(reason);
    this.#steps = undefined;
  }

  /** Gives a step its result, which the body gets in its next turn. */
  endStep(index: number, result: Result, reads?: RowReads): void {
    const run = this.run!;
    const { parts, deaths } = this.owner;
    const step = run.steps[index]!;
    if (awaitsPermit(step)) withdraw(parts, run, step);
    if (step.isHeld) parts.expectQuestion();
    run.endStep(index, parts.nowMs, resultOfRepeat(step, result));
    if (reads !== undefined) {
      this.rowReads ??= new RowReads();
      this.rowReads.adopt(reads);
    }
    if (hasAttempts(step.kind)) deaths.clear(workOf(run, index));
    this.#steps?.body.stepEnded(index);
    this.tell('ended', step.name);
    this.tellRecord(index);
  }

  /** Records the new scope that a deploy has put around an open step or scope. */
  wrap(index: number, scope: number): void {
    const run = this.run!;
    const isScope = run.openScopes.has(index);
    if (isScope) run.changeScope(index, { type: 'wrap', scope });
    else run.changeStep(index, { type: 'wrap', scope });
    // The deploy may have widened a scope that is cancelled already.
    const inside = isScope ? run.openStepsIn(index) : [run.steps[index]!];
    const reached = inside.filter((step) => isCancelled(run, step));
    interrupt(this.owner, run, this.#steps!.attempts, reached);
  }

  // ---- The start, and the queue ----

  get queued(): number {
    return this.#queue?.entries.size ?? 0;
  }

  #useQueue(): KeptList<QueuedRun> {
    this.#queue ??= this.owner.parts.kept.named(queueOf(this.name));
    return this.#queue;
  }

  start(run: QueuedRun): void {
    if (run.caller !== undefined) this.owner.parts.callers.add(run.caller, this);
    if (this.hasEnded) {
      this.#begin(run);
      return;
    }
    // A replacement waits in the queue until the cancelled run has ended. `cancel` clears that queue first.
    if (this.code?.overlap === 'replace') this.cancel('was replaced by a newer one');
    const queue = this.#useQueue();
    queue.set(queue.next, run);
    this.#queueChanged();
  }

  #begin(run: QueuedRun): void {
    assert(this.hasEnded && this.#steps === undefined, 'a task has one run at a time');
    const { feeds, nowMs } = this.owner.parts;
    const hasArgsApart = storeLongArgs(feeds, this.name, run.args);
    this.run = Run.begin(this.name, { ...run, rules: 2, ...(hasArgsApart && { hasArgsApart }) }, nowMs);
    this.#queueChanged();
    this.lostWrites = undefined;
    this.count('entity.task_started');
    this.tell('started');
  }

  #queueChanged(): void {
    this.run!.changeHead({ type: 'queue', length: this.queued });
    // If one queued run has replaced another, the length is the same, and the head shows no change.
    this.run!.requestWrite();
  }

  /** Ends a run that has not begun. @param why - continues "the run of the task" */
  #unqueue(number: number, why: string): void {
    const queue = this.#useQueue();
    const { callers, fullKey } = this.owner.parts;
    const { caller } = queue.entries.get(number)!;
    queue.delete(number);
    if (caller !== undefined)
      callers.ended(caller, cancelled(`the run of the task "${this.name}" of ${fullKey} ${why}`));
    this.#queueChanged();
  }

  /**
   * Ends all queued runs. The log names each key, because a run may have no caller who would learn of it.
   * @param usual - how many runs may be dropped without a warning
   */
  #clearQueue(why: string, usual = 0): void {
    const { parts } = this.owner;
    const { queued } = this;
    if (queued > usual) {
      const line = `the task "${this.name}" of ${parts.fullKey} drops ${queued} queued ${queued === 1 ? 'run' : 'runs'}: each ${why}`;
      parts.life.report('QUEUED_RUNS_DROPPED', line, { task: this.name });
    }
    for (const number of [...(this.#queue?.entries.keys() ?? [])]) this.#unqueue(number, why);
  }

  // ---- Cancellation ----

  /** Cancels the open run. With `overlap: 'replace'`, this also ends the run that waits to replace it. */
  cancel(why = 'was cancelled'): void {
    // At most one run waits to replace the open one, and to drop that one needs no warning.
    if (this.code?.overlap === 'replace') this.#clearQueue(why, 1);
    this.#cancelRun();
  }

  /**
   * Cancels all steps outside of shields (`scopes/`). A stuck run resumes, so that its body can
   * get the cancellation. A body that first uses a result that is not plain data is stuck again, because a
   * deploy can cure that. Only the first call for a run does anything.
   */
  #cancelRun(): void {
    const { run } = this;
    if (run === undefined || this.hasEnded || run.cancelPhase !== 'none') return;
    const stuckAt = stepThatNeedsRetry(this);
    // No cancellation reaches a step in a shield, so that step would run again without an operator's retry.
    const staysStuck = stuckAt !== undefined && isShielded(run, stuckAt);
    run.changeHead({ type: 'cancel', steps: run.steps.length });
    interruptRun(this.owner, run, this.#steps?.attempts);
    this.tell('cancelled');
    if (!staysStuck) resumeByCommand(this);
  }

  /**
   * Cancels the open or queued run of one caller. `ticket` is the stored name of the call id.
   * @param isAwaited - false if that caller, a parent run, no longer wants the outcome
   */
  cancelRunOf(callId: string, isAwaited: boolean): void {
    if (this.run!.head.caller?.ticket === callId) {
      if (!isAwaited) this.run!.changeHead({ type: 'lose parent' });
      this.#cancelRun();
      return;
    }
    const queue = this.#useQueue();
    for (const [number, run] of queue.entries)
      if (run.caller?.ticket === callId) {
        // `#unqueue` reads this entry.
        if (!isAwaited) queue.set(number, { ...run, caller: withoutRecipient(run.caller) });
        this.#unqueue(number, 'was cancelled');
        return;
      }
  }

  // ---- A stuck run: see `recovery/stuck.ts` ----

  markStuck(problem: Problem, crashingWork?: Work): void {
    makeStuck(this, problem, crashingWork);
    this.#isNewlyStuck = true;
  }

  /** Returns the error text for the caller of an open or queued run, if the open run is stuck. */
  whyStuck(callId: string): string | undefined {
    const { status, error, caller } = this.run!.head;
    if (status !== 'stuck') return undefined;
    const what = caller?.ticket === callId ? 'its run' : 'the run before its own';
    return `${what} of the task "${this.name}" of ${this.owner.parts.fullKey} is stuck, and \`beamish tasks\` can retry or cancel it: ${error}`;
  }

  // ---- The end of a run ----

  /** Ends the run, and begins the next queued one. @param outcome - for the run's caller */
  finish(outcome: RunOutcome, { stack, ...end }: Partial<RunFailure> = {}): void {
    const run = this.run!;
    const { feeds, nowMs, transaction } = this.owner.parts;
    const hasInput = end.error !== undefined && this.code?.keepInput === true;
    const finished = run.finished(nowMs, hasInput ? { ...end, hasInput } : end);
    // A removal deletes the history in this same commit.
    if (!transaction.isRemoving) remember(feeds, run, finished.head, this.code, stack);
    this.#deleteRun(`the task "${this.name}" has ended`, outcome);
    // A small record without steps stays, for the task's status.
    this.run = finished;
    if (run.cancelPhase === 'none' && end.code !== 'TaskCancelledError') this.owner.allowStartsOf(this.name);
    // Only a value can be too large to store. If its write succeeds, earlier failed writes were an outage.
    if (outcome.value !== undefined) this.owner.failedWrites.forgetAfterNextWrite();
    const status = end.error === undefined ? 'done' : 'failed';
    this.count(status === 'done' ? 'entity.task_done' : 'entity.task_failed');
    this.tell(status, end.step, end.error);
    this.#beginOldestQueued();
  }

  #beginOldestQueued(): void {
    const [number, next] = this.#queue?.entries.entries().next().value ?? [];
    if (next === undefined) return;
    this.#queue!.delete(number!);
    this.#begin(next);
  }

  removeQueue(): void {
    this.#clearQueue('was cancelled by self.remove()');
  }

  /** For `self.remove()`: deletes the queue, the run and the history. */
  remove(): void {
    const { feeds, fullKey } = this.owner.parts;
    this.removeQueue();
    const outcome = cancelled(`the task "${this.name}" was cancelled, because ${fullKey} was removed`);
    this.#deleteRun(`${fullKey} was removed`, outcome);
    feeds.clear(historyOf(this.name));
  }

  /**
   * Deletes the run, if there is one, and releases what it has elsewhere: its children, its places at
   * limiters, and its caller.
   * @param why - the message with which its attempts are aborted
   */
  #deleteRun(why: string, outcome: RunOutcome): void {
    const { parts } = this.owner;
    const { run } = this;
    this.close(() => new Error(why));
    forgetCrashCounts(this);
    if (run !== undefined) {
      const isAwaited = false;
      // Ended steps count too, because a stored call that has given up may still have a child.
      for (const step of run.steps) if (mayHaveChild(step)) cancelChild(parts, run.head, step, isAwaited);
      for (const step of run.openSteps()) if (awaitsPermit(step)) withdraw(parts, run, step);
      if (run.head.caller !== undefined) parts.callers.ended(run.head.caller, outcome);
    }
    parts.feeds.clear(feedOf(this.name));
    if (run?.head.hasArgsApart) parts.feeds.clear(argsFeedOf(this.name));
    if (this.rowReads !== undefined) parts.feeds.clear(readsFeedOf(this.name));
    this.run = this.rowReads = undefined;
  }

  /**
   * Tests whether writes fail because the storage is down, or because it refuses the run's outcome. Undo the
   * turn that would end the run first. This writes the run without that turn, and then replays the body. If
   * this write succeeds and the outcome fails again, `body/turn.ts` blames the outcome.
   */
  probe(): void {
    if (!this.isActive) return;
    this.close(() => new Error(`the task "${this.name}" has ended`));
    // The status `running` makes the key due at once, in case this process ends before the replay.
    this.run!.changeHead({ type: 'run' });
    this.run!.requestWrite();
    this.#probing = 'asked';
  }

  // ---- Each commit point: the end of a handler calls `commit`, and then `committed` ----

  /** Lets the open steps go on. Returns whether the run has changed, and so must be written. */
  commit(): boolean {
    const { run } = this;
    if (run === undefined) return false;
    this.#steps?.settle();
    storeOlderSteps(this.owner.parts.feeds, run);
    if (this.rowReads !== undefined) storeReads(this.owner.parts.feeds, this.name, this.rowReads);
    const request = run.takeWriteRequest();
    if (request === 'soon') this.owner.parts.writeSoon();
    return request === 'now';
  }

  /** Called after each commit, when `whenDurable` can wait for it. */
  committed(): void {
    this.#steps?.attempts.launch();
    if (this.slots !== undefined) this.#updatePlace(this.slots);
    if (this.#probing === 'asked') this.#awaitProbe(this.run?.head.run ?? '');
    if (this.#isNewlyStuck) this.owner.parts.callers.streams.checkStuck();
    this.#isNewlyStuck = false;
  }

  /** Takes, keeps or gives up the key's place in the host's queue for slots. */
  #updatePlace(slots: TaskSlots): void {
    const steps = this.#steps;
    const { key } = this.owner.parts;
    const waiting = steps?.attempts.slots;
    if (waiting?.isAny) slots.wait(key, waiting.first.size > 0);
    // A new process keeps its place until the replay has shown whether a step still waits.
    else if (!this.needsTurn) slots.leave(key);
    this.#slotWait = waiting?.isAny && this.run!.head.awaitsSlot ? { dueMs: steps!.dueMs } : undefined;
  }

  /** When the write of the probe is durable, notes that the storage works, and lets the body replay. */
  #awaitProbe(runId: string): void {
    this.#probing = 'writing';
    this.owner.whenDurable(() => {
      this.lostWrites = undefined;
      this.#probing = undefined;
      this.owner.failedWrites.probed(runId);
      this.owner.wake();
    });
  }
}
