/**
 * The attempts of one run's steps and calls, in one process. `open-steps.ts` says when a step is due, and
 * `attempt.ts` runs the user's function. An attempt goes through these calls:
 *
 * 1. `prepare`, during a commit, records that the step is `running`, and asks the crash counts for admission.
 * 2. `launch`, after that commit, lets the function begin as soon as the commit point is durable.
 * 3. The function ends beside the handlers. Its attempt notes the outcome, and asks for a turn.
 * 4. `recordOutcomes`, at the start of that turn, ends the step, or schedules a retry.
 *
 * Other changes of a run wait for a commit point, so that an undo need not touch the run. Outcomes are
 * recorded earlier, because they are facts, whatever the body does with them.
 */
import { RetryAfterError } from '../../errors.ts';
import { COMPOSED_FORMAT } from '../../storage/appended.ts';
import { labelOf, type StepRecord } from '../../storage/stored-tasks.ts';
import { whyStuck } from '../key/deaths/work.ts';
import { isExhausted, mayBeCommitted, pauseAfter, short, sinceAfter, textOf } from '../outbox/retry.ts';
import { Attempt } from './attempt.ts';
import { cancellation } from './cancellation.ts';
import { attemptOfCall, cancelChild, STARTED } from './children.ts';
import type { AttemptPlan } from './definition.ts';
import { isSuspect, NOT_STORED } from './failed-writes.ts';
import type { StepContext } from './interface.ts';
import { type RunningTask, type TaskOwner, workOf } from './owner.ts';
import { exhaustionOf, type Failure, type Problem } from './results.ts';
import type { Run } from './run.ts';
import { mayHaveChild, phaseOf } from './step-machine.ts';
import { StepPermits } from './step-permits.ts';

const ADD_CONTEXT = 'To give steps the context of start(), write self.task(name, body, { context: true })';
const STARTED_WITHOUT =
  'The task has { context: true }, but this run was started without one, or before the task had the option. Use withContext() around start(), or in the step';

export class Attempts {
  /** Undefined until a step of this run needs a limiter. */
  permits: StepPermits | undefined;
  readonly #task: RunningTask;
  readonly #owner: TaskOwner;
  readonly #run: Run;
  /** From `prepare` until the outcome is recorded, by the index of the step. */
  readonly #open = new Map<number, Attempt>();
  /** The indexes of the attempts that wait for `launch`, and of those that wait for `recordOutcomes`. */
  readonly #prepared: number[] = [];
  readonly #ended = new Set<number>();

  constructor(task: RunningTask, owner: TaskOwner, run: Run) {
    this.#task = task;
    this.#owner = owner;
    this.#run = run;
  }

  get open(): ReadonlyMap<number, Attempt> {
    return this.#open;
  }

  get hasOutcomes(): boolean {
    return this.#ended.size > 0;
  }

  usePermits(): StepPermits {
    this.permits ??= new StepPermits(this.#task, this.#owner, this.#run, this.#open);
    return this.permits;
  }

  // ---- The start ----

  /**
   * Prepares an attempt for a step that is due. This can make the run stuck. Call it only during a commit.
   */
  prepare(index: number, plan: AttemptPlan): void {
    const [run, { parts, wake }] = [this.#run, this.#owner];
    const step = run.steps[index]!;
    const wasRunning = phaseOf(step) === 'running';
    const attempt = new Attempt(parts.life.process, run.context, plan, () => {
      this.#ended.add(index);
      wake();
    });
    this.#open.set(index, attempt);
    if (plan.kind === 'call') {
      if (mayHaveChild(step) && plan.to !== step.to) {
        const text = `"${labelOf(step)}" may have called ${step.to}, and the code now calls ${plan.to}. Keep the old call until the old runs have ended`;
        this.#task.markStuck({ text, step: labelOf(step) });
        return;
      }
      attempt.isFirst = !mayHaveChild(step);
      run.changeStep(index, { type: 'call', to: plan.to, nowMs: parts.nowMs });
    } else if (phaseOf(step) === 'scheduled') run.changeStep(index, { type: 'attempt' });
    const { lostWrites } = this.#task;
    if (isSuspect(lostWrites) && index < lostWrites.steps && wasRunning) {
      // Earlier processes have run this step and could not write. See `failed-writes.ts`.
      attempt.outcome = { error: new Error(NOT_STORED, { cause: lostWrites.error }), kind: 'lost' };
      this.#ended.add(index);
    } else if (plan.kind === 'call') this.#prepared.push(index);
    else this.#askCrashCounts(index, attempt);
  }

  /** A step that may have ended earlier OS processes must wait for its slot, or is stuck. */
  #askCrashCounts(index: number, attempt: Attempt): void {
    const [run, { deaths, parts }] = [this.#run, this.#owner];
    const work = workOf(run, index);
    const resume = (): void => {
      if (this.#open.get(index) !== attempt) return;
      this.#prepared.push(index);
      this.launch();
    };
    const answer = deaths.ask(work, resume, true);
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

  /** Lets the prepared attempts begin when the last commit point is durable. */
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
    if (permit === undefined) this.#owner.whenDurable(() => this.#begin(step, attempt, code));
    else {
      const withPermit = (context: StepContext): unknown => permit.during(() => code(context));
      this.#owner.whenDurable(() => permit.whenHeld(() => this.#begin(step, attempt, withPermit)));
    }
  }

  #begin(step: StepRecord, attempt: Attempt, code: (context: StepContext) => unknown): void {
    const { index, name, failures = 0 } = step;
    // While the write was under way, the attempt may have been dropped.
    if (this.#open.get(index) !== attempt) return;
    const [run, task, { parts, system, entity, deaths, deathWatch }] = [this.#run, this.#task, this.#owner];
    // A cancelled run repeats a step whose outcome is unknown, with a signal that is aborted from the start.
    if (run.cancelPhase === 'requested') attempt.abortFirst(cancellation(run));
    task.tell('attempt', name);
    const work = workOf(run, index);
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
      idempotencyKey: `${run.head.run}-${index}`,
      noContext: run.context ? undefined : task.code!.keepsContext ? STARTED_WITHOUT : ADD_CONTEXT,
      warn: (warning, text) =>
        system.logger.report(
          warning,
          `the step "${name}" of the task "${task.name}" of ${parts.fullKey} ${text}`,
          { key: parts.fullKey, task: task.name, step: labelOf(step) },
        ),
    });
  }

  // ---- Outcomes ----

  /** Records the outcomes of the attempts that have ended. Returns a problem if the run must become stuck. */
  recordOutcomes(): Problem | undefined {
    let problem: Problem | undefined;
    for (const index of this.#ended) {
      const attempt = this.#open.get(index)!;
      const { outcome } = attempt;
      this.#ended.delete(index);
      // `leave` has discarded this outcome.
      if (outcome === undefined) continue;
      this.#open.delete(index);
      this.permits?.drop(index);
      this.#run.touched.add(index);
      if ('error' in outcome) {
        if (outcome.kind !== 'revoked') problem = this.#recordFailure(index, attempt, outcome) ?? problem;
        continue;
      }
      this.#task.count('step_done');
      const hasChild = attempt.plan.kind === 'call' && outcome.value === STARTED;
      if (hasChild) this.#run.changeStep(index, { type: 'await child' });
      else this.#task.endStep(index, outcome);
      this.#owner.failedWrites.forgetAfterNextWrite();
    }
    return problem;
  }

  #recordFailure(index: number, { plan, isFirst }: Attempt, failure: Failure): Problem | undefined {
    const [run, { parts }, { error, kind }] = [this.#run, this.#owner, failure];
    const before = run.steps[index]!;
    const pauseMs = pauseBeforeRetry(before, plan, failure);
    this.#task.count('step_failed');
    const mayHaveRun = mayHaveChild(before) && mayBeCommitted(error, isFirst);
    const step = run.changeStep(index, {
      type: 'failure',
      error: textOf(error),
      retryAtMs: parts.nowMs + (pauseMs ?? 0),
      isLost: kind === 'lost',
      isRefused: kind === 'final' && plan.kind === 'call',
      sinceMs: mayHaveRun ? sinceAfter(error, before.sinceMs!) : undefined,
    });
    this.#task.tell('failure', step.name, step.error);
    // A requested cancellation will end this step anyway.
    if (pauseMs !== undefined || run.cancelPhase === 'requested') return undefined;
    if (plan.retry.onExhausted === 'stuck' || kind !== 'transient')
      return { text: exhaustionOf(step), step: labelOf(step), cause: error, isExhausted: true };
    if (mayHaveRun) cancelChild(parts, run.head, step, false);
    this.#task.useFormat(COMPOSED_FORMAT);
    this.#task.endStep(index, { outcome: 'exhausted' });
    return undefined;
  }

  // ---- The end ----

  /**
   * Aborts the attempt of a step, and ignores its outcome.
   * @param reason - a function, because few attempts still run by then, and the stack of an error takes time
   */
  drop(index: number, reason: () => Error): void {
    const attempt = this.#open.get(index);
    if (attempt?.outcome === undefined) attempt?.giveUp(reason());
    this.#open.delete(index);
    this.#ended.delete(index);
    this.permits?.drop(index);
  }

  dropAll(reason: () => Error): void {
    this.permits?.dropAll();
    for (const index of this.#open.keys()) {
      this.drop(index, reason);
      this.#owner.deaths.withdraw(workOf(this.#run, index));
    }
  }

  /**
   * For a process that leaves: records the results that have arrived, and aborts the other attempts. Failures
   * are discarded, because the end of this process may have caused them. The next process repeats those
   * steps.
   */
  leave(reason: Error): void {
    for (const attempt of this.#open.values())
      if (attempt.outcome === undefined) attempt.giveUp(reason);
      else if ('error' in attempt.outcome) attempt.outcome = undefined;
    this.permits?.dropAll();
    this.recordOutcomes();
  }
}

/** Returns the milliseconds until the next attempt, or undefined if this failure was the last one. */
function pauseBeforeRetry(step: StepRecord, { retry }: AttemptPlan, failure: Failure): number | undefined {
  const { error, kind } = failure;
  const failures = (step.failures ?? 0) + 1 - (step.forgiven ?? 0);
  // One outage of the storage makes no run stuck, even with `retries: 0`.
  const isSpared = kind === 'lost' && step.wasLost !== true;
  if (kind === 'final' || (isExhausted(retry, failures) && !isSpared)) return undefined;
  if (error instanceof RetryAfterError && Number.isFinite(error.ms)) return Math.max(0, error.ms);
  return pauseAfter(retry, failures);
}
