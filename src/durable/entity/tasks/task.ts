/**
 * One task of one key, in one process: how its runs begin, queue, are cancelled, become stuck and end. This
 * is the driver of `run-machine.ts`, and `index.ts` has the story.
 *
 * A *run* is the stored record of one start: its steps, and a *head* with its status and all else. A task has
 * at most one *open* run, one that has not ended. Its *body* is the user's function, which goes on only in
 * *turns*: handlers that `turn.ts` runs. A *stuck* run keeps its record, and waits for an operator or for new
 * code. A run's *caller* waits for its outcome. A *child* is a run that a `call()` of this run has started,
 * and this run is then its *parent*. A step is *unstored* if it has succeeded with a result that is not plain
 * data. The run is stuck if its body uses that result.
 *
 * A member that reads `this.run!` must be used only while the task has an open run.
 *
 * No change here can be undone. So call the changing methods only during a commit, or in a handler that
 * cannot throw. The user's `start()` and `cancel()` wait in `changes.ts` until then.
 */
import { strict as assert } from 'node:assert';
import { describeThrown, type TaskEvent } from '../../../core/process/index.ts';
import { type QueuedRun, queueOf } from '../../storage/formats/stored-sends.ts';
import {
  argsFeedOf,
  feedOf,
  hasEnded,
  historyOf,
  labelOf,
  readsFeedOf,
  type StepRecord,
  type StoredArgs,
  type TableRead,
} from '../../storage/formats/stored-tasks.ts';
import { taskIn, type Work, whyStuck as whyCrashLoop } from '../key/deaths/work.ts';
import type { TaskSlots } from '../key/steps.ts';
import { short } from '../outbox/retry.ts';
import type { KeptList } from '../state/kept-lists.ts';
import { bytesOf } from '../state/weight.ts';
import { Body } from './body/body.ts';
import { cancelled, type RunOutcome, type RunOwner } from './children/callers.ts';
import { cancelChild, retryLostChildren } from './children/children.ts';
import type { TaskCode } from './definition.ts';
import { type RunningTask, type TaskOwner, workOf } from './owner.ts';
import { RowReads } from './rows/row-reads.ts';
import { remember } from './run/history.ts';
import type { Problem, Result } from './run/results.ts';
import { Run } from './run/run.ts';
import { isActive, type RunEnd } from './run/run-machine.ts';
import { textOfThrown } from './run/thrown.ts';
import { interruptRun } from './scopes/cancelled-steps.ts';
import { deadlineOf, isShielded, scopeAround } from './scopes/scope-machine.ts';
import { OpenSteps } from './steps/open-steps.ts';
import { stepKeyOf } from './steps/step-keys.ts';
import { hasAttempts, isFailing, mayHaveChild, phaseOf } from './steps/step-machine.ts';
import { withdraw } from './steps/step-permits.ts';
import { resultOfRepeat } from './steps/unstored.ts';

/** The feed of a run begins anew when it has this many records for each step, and some more. */
const RECORDS_PER_STEP = 4;
const SPARE_RECORDS = 64;
/** Larger arguments are stored apart, so that the write of each step need not repeat them. */
const HEAD_ARGS_BYTES = 1_000;

const awaitsPermit = (step: StepRecord): boolean => phaseOf(step) === 'awaiting permit';

export class Task implements RunOwner, RunningTask {
  readonly name: string;
  readonly owner: TaskOwner;
  /** Undefined if the storage has a run of this name, but the code has no such task. */
  code: TaskCode | undefined;
  slots: TaskSlots | undefined;
  /** The open run, or else the last one. */
  run: Run | undefined;
  /**
   * The failed writes that have ended earlier processes of this key, as known when the run was loaded. If
   * they repeat, the storage may be refusing a result of this run. Cleared by a new run, and by `probe`.
   */
  lostWrites: RunningTask['lostWrites'];
  /** Undefined unless a step of the open run has read from a table. */
  rowReads: RowReads | undefined;
  #steps: OpenSteps | undefined;
  /** The runs that wait for the open one. Undefined until one has waited. */
  #queue: KeptList<QueuedRun> | undefined;
  /** Set from `markStuck` until `committed`, which tells the callers who wait. */
  #isNewlyStuck = false;
  /**
   * Set while the run waits for a slot and needs no process. `dueMs` is its next other time, as of a timeout.
   */
  #slotWait: { readonly dueMs: number | undefined } | undefined;
  /**
   * Set during a `probe`, in which the task gets no turn. `asked` lasts until the commit, and `writing` until
   * that commit is durable.
   */
  #probing: 'asked' | 'writing' | undefined;

  /** @param run - from the storage */
  constructor(name: string, owner: TaskOwner, run?: Run) {
    this.name = name;
    this.owner = owner;
    this.run = run;
    const log = run && (owner.parts.feeds.eventsOf(readsFeedOf(name)) as TableRead[][]);
    if (log?.length) this.rowReads = new RowReads(log.flat());
    // Register the callers of the stored run, and of the runs in its queue. `head.queued` counts the latter.
    const runs = [run?.head, ...(run?.head.queued ? this.#useQueue().entries.values() : [])];
    for (const one of runs) if (one?.caller !== undefined) owner.parts.callers.add(one.caller, this);
  }

  get hasEnded(): boolean {
    return this.run === undefined || hasEnded(this.run.head);
  }

  /** Whether the task has a run that is open, and not stuck. */
  get isActive(): boolean {
    return this.run !== undefined && isActive(this.run.head);
  }

  /** Tells a simulation what has happened. */
  tell(type: TaskEvent['type'], step?: string, error?: string): void {
    const { system, parts } = this.owner;
    system.calls.pending.listener?.task?.({ key: parts.fullKey, task: this.name, type, step, error });
  }

  /** Shows a simulation the record of a step or scope. */
  tellRecord(index: number): void {
    const { system, parts } = this.owner;
    system.calls.pending.listener?.recorded?.(parts.life.definition.name, this.name, this.run!.steps[index]!);
  }

  /** Counts an event for the metrics. */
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
    this.#steps ??= new OpenSteps(this, this.owner, this.run!, new Body(this.run!, code, this.owner));
    return this.#steps;
  }

  /** Names the `update` whose function runs. That is the last step that the body has begun. */
  get keyOfUpdate(): string | undefined {
    const body = this.#steps?.body;
    return body?.isUpdating ? stepKeyOf(this.run!.head, body.begun.at(-1)!.step) : undefined;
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
    // `deaths` counts how often the OS process has crashed during each step.
    if (hasAttempts(step.kind)) deaths.clear(workOf(run, index));
    this.#steps?.body.stepEnded(index);
    this.tell('ended', step.name);
    this.tellRecord(index);
  }

  // ---- The start, and the queue ----

  get queued(): number {
    return this.#queue?.entries.size ?? 0;
  }

  #useQueue(): KeptList<QueuedRun> {
    this.#queue ??= this.owner.parts.kept.named(queueOf(this.name));
    return this.#queue;
  }

  /** Begins the run, or queues it. */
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
    const hasArgsApart = bytesOf(run.args) > HEAD_ARGS_BYTES;
    this.run = Run.begin(this.name, { ...run, rules: 2, ...(hasArgsApart && { hasArgsApart }) }, nowMs);
    if (hasArgsApart) feeds.append(argsFeedOf(this.name), { args: run.args } satisfies StoredArgs);
    this.#queueChanged();
    this.lostWrites = undefined;
    this.count('entity.task_started');
    this.tell('started');
  }

  /** Records the length of the queue in the head of the open run. */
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
    const { system, parts } = this.owner;
    const { queued } = this;
    if (queued > usual) {
      const line = `the task "${this.name}" of ${parts.fullKey} drops ${queued} queued ${queued === 1 ? 'run' : 'runs'}: each ${why}`;
      system.logger.report('QUEUED_RUNS_DROPPED', line, { key: parts.fullKey, task: this.name });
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
   * Cancels all steps outside of shields (`cancelled-steps.ts`). A stuck run resumes, so that its body can
   * get the cancellation. A body that first uses a result that is not plain data is stuck again, because a
   * deploy can cure that. Only the first call for a run does anything.
   */
  #cancelRun(): void {
    const { run } = this;
    if (run === undefined || this.hasEnded || run.cancelPhase !== 'none') return;
    const stuckAt = this.#stepThatNeedsRetry();
    // No cancellation reaches a step in a shield, so that step would run again without an operator's retry.
    const staysStuck = stuckAt !== undefined && isShielded(run, stuckAt);
    run.changeHead({ type: 'cancel', steps: run.steps.length });
    interruptRun(this.owner, run, this.#steps?.attempts);
    this.tell('cancelled');
    if (!staysStuck) this.#resumeByCommand();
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
        // `#unqueue` reads this entry, and sends no outcome to a `parent` of null.
        if (!isAwaited) queue.set(number, { ...run, caller: { ...run.caller, parent: null } });
        this.#unqueue(number, 'was cancelled');
        return;
      }
  }

  // ---- A stuck run ----

  /**
   * Stops an active run: aborts its attempts, and gives up its places in the queues of limiters.
   * @param crashingWork - set if a step has ended its OS process too often
   */
  markStuck(problem: Problem, crashingWork?: Work): void {
    const run = this.run!;
    const { parts, deathWatch } = this.owner;
    const { text, step, cause, isExhausted, usesUnstored } = problem;
    const error = short(cause === undefined ? text : `${text}: ${textOfThrown(cause)}`);
    this.close(() => new Error(`the task "${this.name}" is stuck`));
    for (const waiting of run.openSteps().filter(awaitsPermit)) {
      withdraw(parts, run, waiting);
      run.changeStep(waiting.index, { type: 'leave queue' });
    }
    const exhausted = isExhausted && run.findOpen(step);
    run.changeHead({
      type: 'get stuck',
      nowMs: parts.nowMs,
      host: deathWatch.mark,
      error,
      step,
      isExhausted,
      usesUnstored,
      wakeMs: exhausted && deadlineOf(run, exhausted),
    });
    this.#isNewlyStuck = true;
    this.count('entity.task_stuck');
    this.tell('stuck', step, error);
    this.#logStuck(problem, crashingWork);
  }

  #logStuck({ text, step, cause, code = 'TASK_STUCK', per }: Problem, crashingWork: Work | undefined): void {
    const { parts, system, deathWatch } = this.owner;
    const why = cause === undefined ? text : `${text}: ${describeThrown(cause)}`;
    const line = `the task "${this.name}" of ${parts.fullKey} is stuck, and \`beamish tasks\` can retry or cancel it: ${why}`;
    if (crashingWork !== undefined) deathWatch.logStuck(crashingWork, parts.fullKey, line);
    else system.logger.report(code, line, { key: parts.fullKey, task: this.name, step, thrown: cause, per });
  }

  /** Returns the error text for the caller of an open or queued run, if the open run is stuck. */
  whyStuck(callId: string): string | undefined {
    const { status, error, caller } = this.run!.head;
    if (status !== 'stuck') return undefined;
    const what = caller?.ticket === callId ? 'its run' : 'the run before its own';
    return `${what} of the task "${this.name}" of ${this.owner.parts.fullKey} is stuck, and \`beamish tasks\` can retry or cancel it: ${error}`;
  }

  /** Lets a stuck run go on. This does nothing for other runs. */
  resume(): void {
    if (this.run!.head.status === 'stuck') this.run!.changeHead({ type: 'resume' });
  }

  /** A new node may have new code, so it resumes a stuck run, unless a step of that run ends OS processes. */
  resumeOnNewNode(): void {
    const run = this.run!;
    const { deaths, parts } = this.owner;
    const crashing = Array.from(run.open, (index) => workOf(run, index)).find((one) => deaths.holds(one));
    if (crashing === undefined) this.resume();
    else this.#logStuck({ text: whyCrashLoop(crashing, parts.fullKey), step: run.head.step }, crashing);
  }

  /**
   * Resumes a stuck run for a retry or a cancellation, which also give a step in a crash loop a fresh count.
   * Call it last: it clears `head.step` and `head.usesUnstored`, which say where and why the run was stuck.
   */
  #resumeByCommand(): void {
    if (this.run!.head.status === 'stuck') this.#forgetCrashCounts();
    this.resume();
  }

  #forgetCrashCounts(): void {
    this.owner.deaths.forget((id) => taskIn(id) === this.name);
  }

  /** Whether `retry` would change something. */
  get canRetry(): boolean {
    const run = this.run!;
    return (
      run.head.status === 'stuck' || run.openSteps().some((step) => isFailing(step) || awaitsPermit(step))
    );
  }

  /**
   * Gives failing steps all their attempts again, the first one now. Steps ask their limiters again.
   * @param isForced - whether the step at which the run is stuck is repeated even if it has had its effect
   */
  retry(isForced: boolean): void {
    const run = this.run!;
    const { nowMs } = this.owner.parts;
    if (isForced) {
      this.#reopenUnstored();
      retryLostChildren(run, nowMs);
    }
    for (const { index } of run.openSteps().filter(awaitsPermit))
      run.changeStep(index, { type: 'retry permit', nowMs });
    for (const step of run.openSteps().filter(isFailing))
      run.changeStep(step.index, {
        type: 'retry attempt',
        nowMs,
        isForced: isForced && labelOf(step) === run.head.step,
      });
    this.#resumeByCommand();
  }

  /** Returns the step at which the run is stuck, if that step has failed, or has an unstored result. */
  #stepThatNeedsRetry(): StepRecord | undefined {
    const { head, steps } = this.run!;
    if (head.status !== 'stuck') return undefined;
    const needsRetry = (step: StepRecord): boolean =>
      head.usesUnstored ? step.kind === 'unstored' : isFailing(step);
    return steps.find((step) => needsRetry(step) && labelOf(step) === head.step);
  }

  /** If the run is stuck because it uses the unstored result of a step, makes that step due again. */
  #reopenUnstored(): void {
    const run = this.run!;
    const { nowMs } = this.owner.parts;
    const step = run.head.usesUnstored && this.#stepThatNeedsRetry();
    if (step === undefined) return;
    let scope = scopeAround(run, step);
    while (scope?.end !== undefined) scope = scopeAround(run, scope);
    // Whether the body has begun further steps since it got that result. `order` numbers the results of the
    // run from 0, and `given` is how many of them the body had got when it began a step.
    const isPassed = run.steps.some(({ given }) => given > step.end!.order);
    run.changeStep(step.index, { type: 'reopen', nowMs, isPassed, scope: scope?.index });
  }

  // ---- The end of a run ----

  /** Ends the run, and begins the next queued one. @param outcome - for the run's caller */
  finish(
    outcome: RunOutcome,
    { stack, ...end }: RunEnd & { readonly stack?: string | undefined } = {},
  ): void {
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
    // Only a value can be too large to store. If the write with it succeeds, earlier failed writes were an
    // outage.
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

  /** For `self.remove()`. */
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
    this.#forgetCrashCounts();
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
   * this write succeeds and the outcome fails again, `turn.ts` blames the outcome.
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
    this.#moveRecordsToFeed(run);
    if (this.rowReads !== undefined) this.#storeReads(this.rowReads);
    const request = run.takeWriteRequest();
    if (request === 'soon') this.owner.parts.writeSoon();
    return request === 'now';
  }

  /** Moves older records of steps to the run's feed, an append-only list, so that each write stays small. */
  #moveRecordsToFeed(run: Run): void {
    const { feeds } = this.owner.parts;
    const feed = feedOf(this.name);
    let records: readonly StepRecord[] = run.takeOlder();
    // Each failure of an open step adds a record, so the feed would grow without a bound.
    if (records.length > 0 && feeds.lengthOf(feed) > RECORDS_PER_STEP * run.steps.length + SPARE_RECORDS) {
      feeds.clear(feed);
      records = run.takeAll();
    }
    for (const step of records) feeds.append(feed, step);
  }

  #storeReads(reads: RowReads): void {
    const { feeds } = this.owner.parts;
    const feed = readsFeedOf(this.name);
    const news = reads.takeUnwritten();
    if (news.length === 0) return;
    const beginsAnew = reads.logged > RECORDS_PER_STEP * reads.size + SPARE_RECORDS;
    if (beginsAnew) feeds.clear(feed);
    feeds.append(feed, beginsAnew ? reads.restartLog() : news);
  }

  /** Called after each commit, when `whenDurable` can wait for it. */
  committed(): void {
    this.#steps?.attempts.launch();
    if (this.slots !== undefined) this.#updatePlace(this.slots);
    if (this.#probing === 'asked') this.#awaitProbe(this.run?.head.run ?? '');
    if (this.#isNewlyStuck) this.owner.parts.callers.checkStuck();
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
