/**
 * Runs the attempts of one run's steps and calls, in one process. `open-steps.ts` says when a step is due.
 * Its attempt then goes through three stages, in the order of this file:
 *
 * 1. **Prepare**, during a commit. This records that the step is `running`. It asks the crash counts
 *    (`deaths`) for admission, because a step that has crashed the OS process before must wait, or may not
 *    run at all.
 * 2. **Run**, when that commit is durable, in a time slice of the node's background work. The function runs
 *    beside the handlers (`attempt.ts`). At its end, the attempt notes its outcome, and asks for a turn.
 * 3. **Record**, at the start of that turn. A result ends the step, and a failure goes to `failures.ts`.
 *
 * Other changes of a run wait for the commit at the end of their handler, so that an undo need not touch the
 * run. Outcomes are recorded earlier, because they are facts, whatever the body does with them.
 */
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import { whyStuck } from '../../key/deaths/work.ts';
import type { Slot } from '../../key/steps.ts';
import { beforeAttempt } from '../../outbox/delivery.ts';
import { short } from '../../outbox/retry.ts';
import { HeldSteps } from '../admission/held-steps.ts';
import { StepPermits } from '../admission/step-permits.ts';
import { StepSlots } from '../admission/step-slots.ts';
import { attemptOfCall, otherReceiver, STARTED } from '../children/children.ts';
import type { AttemptPlan } from '../definition.ts';
import type { StepContext } from '../interface.ts';
import { type RunningTask, type TaskOwner, workOf } from '../owner.ts';
import { NOT_STORED, writesKeepFailing } from '../recovery/failed-writes.ts';
import { type Problem, type Result, type Room, weightOfResult } from '../run/results.ts';
import type { Run } from '../run/run.ts';
import { logAborted, warnOfRun } from '../run/run-warnings.ts';
import { cancellation } from '../scopes/cancellation.ts';
import { cancellerOf } from '../scopes/scope-machine.ts';
import { Attempt } from './attempt.ts';
import { recordFailure } from './failures.ts';
import { stepKeyOf } from './step-keys.ts';
import { mayBeInterrupted, mayHaveChild, phaseOf } from './step-machine.ts';

const ADD_CONTEXT = 'To give steps the context of start(), write self.task(name, body, { context: true })';
const STARTED_WITHOUT =
  'The task has { context: true }, but this run was started without one, or before the task had the option. Use withContext() around start(), or in the step';

/** The lane of the steps for whose run a caller waits. They do not queue behind the jobs of their entity. */
const AWAITED = '';
/** How often a step that has waited for its time slice looks whether its key may work again. */
const PAUSED_MS = 100;

export class Attempts implements Room {
  /** Undefined until a step of this run needs a limiter. */
  permits: StepPermits | undefined;
  readonly held: HeldSteps;
  /** Undefined unless the task has the option `perNode`. */
  readonly slots: StepSlots | undefined;
  readonly #task: RunningTask;
  readonly #owner: TaskOwner;
  readonly #run: Run;
  /** From `#prepare` until the outcome is recorded, by the index of the step. */
  readonly #open = new Map<number, Attempt>();
  /** The indexes of the attempts that wait for `launch`. Some may have been dropped since. */
  readonly #prepared: number[] = [];
  /** The indexes of the attempts that wait for `recordOutcomes`. Each of them is in `#open`. */
  readonly #ended = new Set<number>();
  /** The weight of their results. */
  #endedWeight = 0;

  constructor(task: RunningTask, run: Run) {
    this.held = new HeldSteps(task.owner, run);
    this.slots = task.slots && new StepSlots(task.slots, task.owner.parts.key, run);
    this.#task = task;
    this.#owner = task.owner;
    this.#run = run;
  }

  get open(): ReadonlyMap<number, Attempt> {
    return this.#open;
  }

  get hasOutcomes(): boolean {
    return this.#ended.size > 0;
  }

  /** Whether the run needs its process: for open or held attempts, or a permit that awaits a slot. */
  get areUnderWay(): boolean {
    if (this.#open.size > 0 || this.held.isAny) return true;
    return this.slots?.isAny === true && this.permits?.isAny === true;
  }

  // ---- 1. Prepare ----

  /** Prepares an attempt for a step that is due, or lets the step wait for a slot. Only during a commit. */
  prepareOrQueue(index: number, plan: AttemptPlan): void {
    if (this.slots === undefined || plan.kind === 'call') {
      this.#prepare(index, plan, undefined);
      return;
    }
    const step = this.#run.steps[index]!;
    const wasInterrupted = mayBeInterrupted(step) && !this.held.isNew(step);
    const slot = this.slots.take(index, wasInterrupted || this.permits?.of(index) !== undefined);
    if (slot === undefined) this.held.postponeIfNew(step);
    else this.#prepare(index, plan, slot);
  }

  /** This can make the run stuck, and `markStuck` then drops the new attempt with all others. */
  #prepare(index: number, plan: AttemptPlan, slot: Slot | undefined): void {
    const run = this.#run;
    const { parts, wake } = this.#owner;
    const step = run.steps[index]!;
    // `changeStep` replaces the record, so `step` remains the step as it was before this attempt.
    const wasRunning = phaseOf(step) === 'running';
    const attempt: Attempt = new Attempt(parts.life.process, run.context, plan, () => {
      this.#ended.add(index);
      this.#endedWeight += weightOfResult(attempt.outcome as Result);
      wake();
    });
    attempt.slot = slot;
    this.#add(step, attempt);
    if (plan.kind === 'step') {
      attempt.followsInterruption = wasRunning && !this.held.isNew(step);
      if (phaseOf(step) === 'scheduled') run.changeStep(index, { type: 'attempt' });
    } else if (!this.#prepareCall(step, attempt, plan.to)) return;
    const { lostWrites } = this.#task;
    // The first `lostWrites.steps` steps come from earlier processes, which ended because their writes
    // failed. The result of one that was running may be the cause. So it fails without running again.
    if (writesKeepFailing(lostWrites) && index < lostWrites.steps && wasRunning) {
      attempt.outcome = { error: new Error(NOT_STORED, { cause: lostWrites.error }), kind: 'lost' };
      this.#ended.add(index);
    } else this.#askCrashCounts(index, attempt);
  }

  /** Opens an attempt. A call counts against the run's limit, and the host lists a step as running. */
  #add(step: StepRecord, attempt: Attempt): void {
    const { kind, retry } = attempt.plan;
    const owner = this.#owner;
    this.#open.set(step.index, attempt);
    if (kind === 'call') this.held.openCalls += 1;
    else {
      const sinceMs = owner.system.clock.nowMs();
      const hasTimeout = Number.isFinite(retry.timeout);
      attempt.hosted = { key: owner, task: this.#task.name, step: labelOf(step), sinceMs, hasTimeout };
      owner.parts.owner.steps.running.add(attempt.hosted);
    }
  }

  /** After `waits`, the attempt stays open until `deaths` calls `resume`. `stuck` means a crash loop. */
  #askCrashCounts(index: number, attempt: Attempt): void {
    const run = this.#run;
    const { deaths, parts } = this.#owner;
    const work = workOf(run, index);
    const resume = (): void => {
      if (this.#open.get(index) !== attempt) return;
      this.#prepared.push(index);
      this.launch();
    };
    // The step's *in-flight marker* tells a later process that the step was running at a crash. This commit
    // stores the marker, so `deaths` need not write it.
    const isCommitting = true;
    const answer = deaths.ask(work, resume, isCommitting);
    if (answer === 'runs') {
      // The storage must have the in-flight marker before the function begins.
      run.requestWrite();
      this.#prepared.push(index);
    } else if (answer === 'stuck') {
      const text = whyStuck(work, parts.fullKey);
      const step = run.changeStep(index, { type: 'crash loop', error: short(text), nowMs: parts.nowMs });
      this.#task.markStuck({ text, step: labelOf(step) }, work);
    }
  }

  // ---- 2. Run ----

  /** Lets the prepared attempts begin when the last commit is durable. Call this after each commit. */
  launch(): void {
    this.permits?.committed();
    for (const index of this.#prepared.splice(0)) {
      const attempt = this.#open.get(index);
      if (attempt !== undefined) this.#beginWhenDurable(this.#run.steps[index]!, attempt);
    }
  }

  #beginWhenDurable(step: StepRecord, attempt: Attempt): void {
    const { plan } = attempt;
    const code =
      plan.kind === 'call' ? attemptOfCall(this.#owner.parts, this.#run.head, step, plan) : plan.run;
    const permit = this.permits?.of(step.index);
    const { background } = this.#owner.system.scheduler;
    const begin = (): void => {
      if (plan.kind === 'step') attempt.piece = background.piece;
      if (permit === undefined) this.#begin(step, attempt, code);
      else permit.whenHeld(() => this.#begin(step, attempt, (context) => permit.during(() => code(context))));
    };
    this.#owner.whenDurable(() => {
      // A call only sends a message, which waits for its time slice at the receiver.
      if (plan.kind === 'call' || background.begin()) begin();
      else this.#awaitSlice(step.index, attempt, begin);
    });
  }

  #begin(step: StepRecord, attempt: Attempt, code: (context: StepContext) => unknown): void {
    const { index, name, failures = 0 } = step;
    // While the write was under way, the attempt may have been dropped.
    if (this.#open.get(index) !== attempt) return;
    const run = this.#run;
    const task = this.#task;
    const { parts, system, entity, deaths, deathWatch } = this.#owner;
    // A cancelled step whose outcome is unknown is repeated, with a signal that is aborted from the start.
    const canceller = cancellerOf(run, step);
    if (canceller !== undefined) attempt.abortFirst(cancellation(run, canceller));
    task.tell('attempt', name);
    const work = workOf(run, index);
    // If an uncaught error of the function ends the OS process, that crash counts against this step.
    const blame = deaths.begin(work) ?? deathWatch.newBlame(parts.fullKey, work);
    const { kind, retry } = attempt.plan;
    attempt.begin({
      node: system.node,
      entity,
      key: parts.key,
      fullKey: parts.fullKey,
      task: task.name,
      step: name,
      attempt: failures + 1,
      run: (context) => deathWatch.run(blame, () => code(context)),
      // The delivery of a call applies the timeout itself.
      retry: kind === 'call' ? { ...retry, timeout: Number.POSITIVE_INFINITY } : retry,
      trace: run.head.trace,
      room: this,
      idempotencyKey: stepKeyOf(run.head, step),
      noContext: run.context ? undefined : task.code!.keepsContext ? STARTED_WITHOUT : ADD_CONTEXT,
      warn: (warning, text) => {
        const line = `the step "${name}" of the task "${task.name}" of ${parts.fullKey} ${text}`;
        parts.life.report(warning, line, { task: task.name, step: labelOf(step) });
      },
    });
  }

  // ---- 3. Record ----

  /** For the result of an attempt that ends now. */
  checkResults(bytes: number): void {
    this.#owner.parts.transaction.scale.checkResults(this.#endedWeight + this.#run.newWeight + bytes);
  }

  /** Records the outcomes of the attempts that have ended. Returns a problem if the run must become stuck. */
  recordOutcomes(): Problem | undefined {
    let problem: Problem | undefined;
    this.#endedWeight = 0;
    for (const index of this.#ended) {
      const attempt = this.#open.get(index)!;
      const { outcome } = attempt;
      this.#ended.delete(index);
      // `leave` has discarded this outcome.
      if (outcome === undefined) continue;
      this.#delete(index);
      // The next commit looks at this step again, and plans another attempt if the step is still open.
      this.#run.touched.add(index);
      if (!('error' in outcome)) this.#recordResult(index, attempt, outcome);
      else problem = recordFailure(this.#task, index, attempt, outcome) ?? problem;
    }
    return problem;
  }

  #recordResult(index: number, { plan, scope, followsInterruption }: Attempt, result: Result): void {
    const run = this.#run;
    const owner = this.#owner;
    this.#task.count('entity.step_done');
    // The receiver has started a child run. The step stays open until that run sends its outcome.
    if (plan.kind === 'call' && result.value === STARTED) {
      run.awaitChild(index);
      owner.deaths.clear(workOf(run, index));
    } else {
      const isDoubtful = result.outcome === 'error' && followsInterruption;
      this.#task.endStep(index, isDoubtful ? { ...result, wasInterrupted: true } : result, scope.reads);
    }
    owner.failedWrites.forgetAfterNextWrite();
  }

  #delete(index: number): void {
    const attempt = this.#open.get(index);
    if (attempt?.plan.kind === 'call') this.held.openCalls -= 1;
    if (attempt?.hosted !== undefined) this.#owner.parts.owner.steps.running.delete(attempt.hosted);
    this.#open.delete(index);
    this.#ended.delete(index);
    this.permits?.drop(index);
    if (attempt?.slot !== undefined) this.#leaveSlot(index, attempt, attempt.slot);
  }

  // ---- Beside the way: calls, time slices, and the steps that wait in `../admission/` ----

  /** Records the attempt of a call. Returns false if the run is stuck instead. */
  #prepareCall(step: StepRecord, attempt: Attempt, to: string): boolean {
    // The recorded receiver may have committed the call, so new code must not send it to another one.
    if (mayHaveChild(step) && to !== step.to) {
      this.#task.markStuck({ text: otherReceiver(step, to), step: labelOf(step) });
      return false;
    }
    attempt.mayBeDuplicate = mayHaveChild(step);
    const attempted = beforeAttempt(this.#owner.system, step);
    this.#run.changeStep(step.index, { type: 'call', to, attempted });
    return true;
  }

  /** During the wait, the key may lose its lease, or get an order to leave. */
  #awaitSlice(index: number, attempt: Attempt, begin: () => void): void {
    const { system, entity, parts, waiter } = this.#owner;
    const { life, gate } = parts;
    system.scheduler.background.add(waiter === 'nobody' ? entity : AWAITED, () => {
      if (this.#open.get(index) !== attempt || !life.process.alive || gate.phase === 'failed') return;
      if (life.runsTasks && life.beginsHandler()) life.process.ownScope.run(begin);
      else system.clock.setTimeout(() => this.#awaitSlice(index, attempt, begin), PAUSED_MS);
    });
  }

  /** Returns for how long a `step` has had its open attempt, or 0. */
  runningMs(index: number): number {
    const sinceMs = this.#open.get(index)?.hosted?.sinceMs;
    return sinceMs === undefined ? 0 : this.#owner.system.clock.nowMs() - sinceMs;
  }

  usePermits(): StepPermits {
    this.permits ??= new StepPermits(this.#owner, this.#run, this.#open);
    return this.permits;
  }

  /** Gives back the permits that have arrived for steps which are paused. */
  returnPermits(): void {
    if (this.permits !== undefined) for (const index of this.held.paused) this.permits.drop(index);
  }

  /** Lets the held steps that may begin now come up again in `open-steps.ts`. */
  releaseHeld(): void {
    this.slots?.release();
    if (!this.held.isAny) return;
    const { isPauseOver } = this.held;
    // A step may have ended during its pause, and nothing else would return its permit.
    if (isPauseOver) this.returnPermits();
    this.held.release(isPauseOver);
  }

  /** Called for a cancelled step, which needs no attempt. */
  forgetWaiting(index: number): void {
    this.held.forgetCall(index);
    if (this.slots?.forget(index)) this.permits?.drop(index);
  }

  /** Whether a due step keeps its permit without an attempt, because it waits only for the host. */
  keepsPermit(index: number): boolean {
    return this.held.paused.has(index) || this.slots?.first.has(index) === true;
  }

  /** An attempt that has begun releases its slot itself, when its function ends. */
  #leaveSlot(index: number, { hasBegun }: Attempt, slot: Slot): void {
    const run = this.#run;
    const step = this.#run.steps[index]!;
    const warn = (): void => {
      const text = `still runs the function of "${labelOf(step)}" a minute after that attempt was aborted, and so keeps a slot of perNode. Pass on the step's signal`;
      warnOfRun(this.#owner, run, 'STEP_IGNORES_CANCELLATION', text, step, 'slot');
    };
    if (hasBegun) slot.overstay(warn);
    else slot.release();
  }

  // ---- The end ----

  /** Aborts an attempt, and ignores its outcome. `reason` is lazy, because an error's stack takes time. */
  drop(index: number, reason: () => Error): void {
    const attempt = this.#open.get(index);
    if (attempt?.outcome === undefined) attempt?.giveUp(reason());
    this.#delete(index);
    if (attempt !== undefined) this.#owner.deaths.withdraw(workOf(this.#run, index));
  }

  dropAll(reason: () => Error): void {
    this.permits?.dropAll();
    for (const index of this.#open.keys()) this.drop(index, reason);
  }

  /**
   * For a process that leaves: records the results that have arrived, and aborts the other attempts. Failures
   * are discarded, because this process's end may have caused them. The next process repeats those steps.
   */
  leave(reason: Error): void {
    for (const [index, attempt] of this.#open) {
      if (attempt.isRunning && attempt.plan.kind === 'step') logAborted(this.#owner, this.#run, index);
      if (attempt.outcome === undefined) attempt.giveUp(reason);
      else if ('error' in attempt.outcome) attempt.outcome = undefined;
    }
    this.permits?.dropAll();
    // Only results are left, so this returns no problem.
    this.recordOutcomes();
  }
}
