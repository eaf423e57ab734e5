/**
 * The open steps of one run, while its body lasts in this process: it makes their attempts, records the
 * outcomes, and ends the waits that are over. `index.ts` has the story.
 *
 * The record of the run changes at commit points, so that an undo need not touch it. Only the outcomes of
 * attempts go there earlier: they are facts, whatever the body does with them.
 */
import { RetryAfterError } from '../../errors.ts';
import { isPromise } from '../../platform/listeners.ts';
import { backoffMs } from '../../platform/wait.ts';
import type { TaskEvent } from '../../process/index.ts';
import { earliest, labelOf, type StepRecord } from '../../storage/stored-tasks.ts';
import type { LostWrites } from '../key/alarm-starts.ts';
import type { DeathCounts } from '../key/deaths/counts.ts';
import type { DeathWatch } from '../key/deaths/watch.ts';
import { type Work, whyStuck } from '../key/deaths/work.ts';
import { Agenda } from './agenda.ts';
import { Attempt, type Failure, type Result, short, textOf } from './attempt.ts';
import { type Body, type BodyOwner, exhaustionOf, type Plan, type Problem, type TaskCode } from './body.ts';
import { cancellation } from './cancellation.ts';
import { askChildren, attemptOf, cancelChild, STARTED } from './children.ts';
import { hasNotRun, sinceAfter } from '../outbox/delivery.ts';
import { warnOfRun, watchCancellation } from './end-log.ts';
import { type Grant, type Holder, Permit, ticketOf } from '../limiters/permit.ts';
import type { Run } from './run.ts';
import { ask, leaveQueue } from './waiters.ts';

const ADD_CONTEXT = 'To give steps the context of start(), write self.task(name, body, { context: true })';
const STARTED_WITHOUT =
  'The task has { context: true }, but this run was started without one, or before the task had the option. Use withContext() around start(), or in the step';
export const NOT_STORED = 'its result could not be stored';

type Attempted = Extract<Plan, { retry: unknown }>;

export interface TaskOwner extends BodyOwner {
  readonly entity: string;
  /** Names this start of the node. */
  readonly host: string;
  readonly deaths: DeathCounts;
  readonly deathWatch: DeathWatch;
  /** Called for each result of a step or a run. */
  succeeded(): void;
  /** Called when the storage has taken a write that lacks only the result of this run. */
  probed(run: string): void;
  /** Calls `begin` when the last commit point is durable, unless the process leaves before. */
  whenDurable(begin: () => void): void;
}

/** The task whose run it is. */
export interface StepsTask {
  readonly name: string;
  readonly code: TaskCode | undefined;
  /** What the earlier processes of this key could not write. It counts for the steps that they have begun. */
  readonly lost: (LostWrites & { readonly steps: number }) | undefined;
  endStep(index: number, result: Result): void;
  /** @param deadly - the work that has ended its OS process too often */
  stick(problem: Problem, deadly?: Work): void;
  /** Called when the run gets something that format 3 cannot hold. */
  needsNewFormat(): void;
  tell(type: TaskEvent['type'], step?: string, error?: string): void;
  count(what: string): void;
}

export const workOf = ({ head, steps }: Run, index: number): Work => ({
  task: head.name,
  index,
  step: labelOf(steps[index]!),
});

export class OpenSteps {
  /** When the next one is due. */
  dueMs: number | undefined;
  readonly #task: StepsTask;
  readonly #owner: TaskOwner;
  readonly #run: Run;
  readonly #body: Body;
  /** By the index of their step. */
  readonly #attempts = new Map<number, Attempt>();
  readonly #permits = new Map<number, Permit>();
  /** The steps that have got a permit since the last commit point. */
  readonly #granted = new Map<number, Permit>();
  /** The attempts that have an outcome, and those that this commit point has made. */
  readonly #finished = new Set<number>();
  readonly #launches: number[] = [];
  /**
   * A child for which a cancellation waits. Until it ends, no commit point needs to look at all steps. It is
   * the middle one, because children tend to end in order.
   */
  #child: number | undefined;
  #agenda: Agenda;
  #isClosed = false;

  constructor(task: StepsTask, owner: TaskOwner, run: Run, body: Body) {
    this.#task = task;
    this.#owner = owner;
    this.#run = run;
    this.#body = body;
    this.#agenda = new Agenda(run);
  }

  get attempts(): ReadonlyMap<number, Attempt> {
    return this.#attempts;
  }

  get permits(): Iterable<Permit> {
    return this.#permits.values();
  }

  get needsTurn(): boolean {
    return this.#finished.size > 0 || (this.dueMs ?? Infinity) <= this.#owner.state.nowMs;
  }

  // ---- The end of attempts ----

  /** Its outcome no longer counts. Few attempts still run then, and the stack of an error takes time. */
  drop(index: number, reason: () => Error): void {
    const attempt = this.#attempts.get(index);
    if (attempt?.outcome === undefined) attempt?.giveUp(reason());
    this.#attempts.delete(index);
    this.#finished.delete(index);
    this.#dropPermit(index);
  }

  close(reason: () => Error): void {
    this.#isClosed = true;
    for (const index of this.#permits.keys()) this.#dropPermit(index);
    for (const index of this.#attempts.keys()) {
      this.drop(index, reason);
      this.#owner.deaths.withdraw(workOf(this.#run, index));
    }
  }

  /**
   * Records the results of attempts. The next process repeats the others, which may fail by this one's end.
   */
  leave(reason: Error): void {
    for (const attempt of this.#attempts.values())
      if (attempt.outcome === undefined) attempt.giveUp(reason);
      else if ('error' in attempt.outcome) attempt.outcome = undefined;
    for (const index of this.#permits.keys()) this.#dropPermit(index);
    this.takeOutcomes();
  }

  /** Records the outcomes of attempts. Returns the problem if a step has failed for the last time. */
  takeOutcomes(): Problem | undefined {
    let problem: Problem | undefined;
    for (const index of this.#finished) {
      const { outcome, isFirst } = this.#attempts.get(index)!;
      const step = this.#run.steps[index]!;
      this.#finished.delete(index);
      if (outcome === undefined) continue;
      this.#attempts.delete(index);
      this.#dropPermit(index);
      this.#run.touched.add(index);
      if ('error' in outcome && outcome.isUncounted) continue;
      this.#task.count('error' in outcome ? 'step_failed' : 'step_done');
      if ('error' in outcome) problem = this.#failed(step, outcome, isFirst) ?? problem;
      else {
        if (step.kind === 'call' && outcome.value === STARTED) this.#run.record({ ...step, awaits: true });
        else this.#task.endStep(index, outcome);
        this.#owner.succeeded();
      }
    }
    return problem;
  }

  #failed(step: StepRecord, { error, isFinal, isLost }: Failure, isFirst: boolean): Problem | undefined {
    const [run, { state }] = [this.#run, this.#owner];
    const { retries, backoff, maxBackoff, onExhausted } = (
      this.#body.waits.get(step.index)!.plan as Attempted
    ).retry;
    const failures = (step.failures ?? 0) + 1;
    const counted = failures - (step.forgiven ?? 0);
    // One outage of the storage makes no task stuck.
    const isSpared = isLost === true && step.wasLost !== true;
    const isLast = isFinal === true || (counted > retries && !isSpared);
    const askedMs =
      error instanceof RetryAfterError && Number.isFinite(error.ms) ? Math.max(0, error.ms) : undefined;
    const pauseMs = isLast ? 0 : (askedMs ?? (backoff === 0 ? 0 : backoffMs(counted, backoff, maxBackoff)));
    const { wasLost: _, sinceMs, ...kept } = step;
    const mayHaveChild = sinceMs !== undefined && !(isFirst && hasNotRun(error));
    const failed: StepRecord = {
      ...kept,
      failures,
      error: textOf(error),
      dueMs: state.nowMs + pauseMs,
      ...(isLost && { wasLost: true }),
      ...(mayHaveChild && { sinceMs: sinceAfter(error, sinceMs) }),
      ...(isFinal && step.kind === 'call' && { isRefused: true }),
    };
    run.record(failed);
    this.#task.tell('failure', step.name, textOf(error));
    if (!isLast || run.head.cancel?.isThrown === false) return undefined;
    if (onExhausted === 'stuck' || isFinal || isLost)
      return { text: exhaustionOf(failed), step: labelOf(step), cause: error, isExhausted: true };
    if (mayHaveChild) cancelChild(state, run.head, failed, false);
    this.#task.needsNewFormat();
    this.#task.endStep(step.index, { outcome: 'exhausted' });
    return undefined;
  }

  // ---- Permits ----

  /** For a step that has waited for this grant. The next commit point uses it, or releases it. */
  granted(holder: Holder, grant: Grant): void {
    const { system, state } = this.#owner;
    const lost = (reason: Error): void => {
      const attempt =
        this.#permits.get(holder.index) === permit ? this.#attempts.get(holder.index) : undefined;
      const line = `the step "${holder.label}" of the task "${holder.task}" of ${state.fullKey} is aborted: ${reason.message}`;
      if (attempt?.hasBegun) system.logger.oncePerMinute('process', `permits of ${this.#owner.entity}`, line);
      attempt?.revoke(reason);
    };
    const permit: Permit = state.life.process.ownScope.run(
      () => new Permit(system, ticketOf(holder), grant, lost),
    );
    this.#permits.set(holder.index, permit);
    this.#granted.set(holder.index, permit);
  }

  #dropPermit(index: number): void {
    this.#permits.get(index)?.abandon();
    this.#permits.delete(index);
  }

  /** Returns whether the step may begin. A deploy may have changed its limiter. */
  #hasPermit(step: StepRecord, limiter: string | undefined): boolean {
    const { state } = this.#owner;
    const { asksMs, ...rest } = step;
    if (this.#permits.has(step.index)) return true;
    const waits = asksMs !== undefined && step.limiter === limiter;
    if (!waits) leaveQueue(state, this.#run.head.run, step);
    if (limiter === undefined) {
      this.#run.record(rest);
      return true;
    }
    if (!waits || asksMs <= state.nowMs) {
      this.#run.record(ask(state, this.#run.head, rest, limiter, waits));
      this.#task.needsNewFormat();
    }
    if (this.#run.head.cancel?.isThrown === false) {
      const text = `is cancelled, but first waits for a permit of ${limiter}, to repeat its interrupted step "${labelOf(step)}". To end it at once, without compensation, use \`beamish tasks cancel --force\``;
      warnOfRun(this.#owner, this.#run, 'held cancellations', text);
    }
    this.#agenda.keep(this.#run.steps[step.index]!);
    return false;
  }

  // ---- Each commit point ----

  /** While the body is behind its record, or a cancellation waits: returns the open steps that may go on. */
  #unheld(): StepRecord[] {
    const [run, body] = [this.#run, this.#body];
    let open = run.openSteps().filter(({ index }) => body.waits.has(index));
    // The other branches would begin new steps before the body has caught up with its record.
    const isBehind = open.some(({ isInserted }) => isInserted) && body.unvisited !== undefined;
    if (isBehind) open = open.filter(({ isInserted }) => isInserted);
    const { cancel } = run.head;
    if (cancel?.isThrown !== false) return open;
    // The next process repeats a step that was running, because its outcome is not known.
    const isRunning = ({ kind, index, dueMs, awaits }: StepRecord): boolean =>
      awaits ?? (kind === 'step' && dueMs === undefined && index < cancel.asked);
    const running = open.filter(isRunning);
    const children = isBehind ? [] : running.filter(({ awaits }) => awaits);
    this.#child = children[children.length >> 1]?.index;
    // The body gets the cancellation where its record ends.
    if (isBehind) {
      for (const step of open) if (!isRunning(step)) this.#task.endStep(step.index, { outcome: 'skipped' });
    }
    // With a result on its way, the body may stand at none of the open steps.
    else if (running.length === 0 && open.length > 0 && !body.canGoOn) {
      for (const { index } of open) this.#task.endStep(index, { outcome: 'cancelled' });
      run.change({ cancel: { ...cancel, isThrown: true } });
    }
    return running;
  }

  /** Ends the waits that are over, and prepares the attempts that are due. */
  settle(): void {
    const [run, body] = [this.#run, this.#body];
    const waitsOn = this.#child !== undefined && run.open.has(this.#child) && run.steps[this.#child]!.awaits;
    const hasNews = this.#granted.size > 0 || this.needsTurn || body.unvisited !== undefined;
    if (!waitsOn || hasNews) this.#lookAtSteps();
    if (this.#isClosed) return;
    const isRunning = body.canGoOn || this.#attempts.size > 0;
    // A constant time spares the storage the update of its index.
    run.change(
      isRunning
        ? { status: 'running', wakeMs: run.head.startedMs }
        : { status: 'waiting', wakeMs: this.dueMs },
    );
  }

  #lookAtSteps(): void {
    const [run, body] = [this.#run, this.#body];
    const { nowMs } = this.#owner.state;
    const isHeld = body.unvisited !== undefined || run.head.cancel?.isThrown === false;
    if (isHeld) this.#agenda = new Agenda(run);
    const agenda = this.#agenda;
    const open = isHeld ? this.#unheld() : agenda.take(nowMs).map((index) => run.steps[index]!);
    for (const step of open) {
      const { index, dueMs, kind, awaits } = step;
      if (awaits || !body.waits.has(index)) continue;
      const isAttempted = kind === 'step' || kind === 'call';
      const isDue = dueMs === undefined ? isAttempted : dueMs <= nowMs;
      const holds = kind === 'until' && this.#holds(step);
      if (this.#isClosed) return;
      if (!isDue && !holds) agenda.keep(step);
      else if (!isAttempted)
        this.#task.endStep(index, { outcome: 'value', ...(kind === 'until' && { value: holds }) });
      else if (!this.#attempts.has(index)) this.#due(step, body.waits.get(index)!.plan as Attempted);
      if (this.#isClosed) return;
    }
    for (const index of this.#granted.keys()) if (!this.#attempts.has(index)) this.#dropPermit(index);
    if (isHeld) for (const index of run.open) run.touched.add(index);
    this.dueMs = earliest(
      agenda.dueMs,
      askChildren(this.#owner.state, run),
      watchCancellation(this.#owner, run, body),
    );
  }

  #holds(step: StepRecord): boolean {
    const { state } = this.#owner;
    const { plan } = this.#body.waits.get(step.index)!;
    try {
      const result =
        plan.kind === 'until' && state.handlers.inside(() => plan.condition(state.transaction.value));
      if (!isPromise(result)) return Boolean(result);
      result.then(undefined, () => {});
      throw new TypeError('it must be synchronous, and only read the state');
    } catch (cause) {
      this.#task.stick({
        text: `the condition of "${labelOf(step)}" has thrown`,
        step: labelOf(step),
        cause,
      });
      return false;
    }
  }

  #due(step: StepRecord, plan: Attempted): void {
    const limiter = plan.kind === 'step' ? plan.limiter : undefined;
    if ((limiter === undefined && step.asksMs === undefined) || this.#hasPermit(step, limiter))
      this.#prepare(this.#run.steps[step.index]!, plan);
  }

  #prepare({ dueMs, isRefused: _, ...step }: StepRecord, plan: Attempted): void {
    const [run, { state, wake }] = [this.#run, this.#owner];
    const { index, sinceMs } = step;
    const attempt = new Attempt(state.life.process, run.context, () => {
      this.#finished.add(index);
      wake();
    });
    this.#attempts.set(index, attempt);
    if (plan.kind === 'call') {
      if (sinceMs !== undefined && plan.to !== step.to) {
        const text = `"${labelOf(step)}" may have called ${step.to}, and the code now calls ${plan.to}. Keep the old call until the old runs have ended`;
        this.#task.stick({ text, step: labelOf(step) });
        return;
      }
      attempt.isFirst = sinceMs === undefined;
      run.record({ ...step, to: plan.to, sinceMs: sinceMs ?? state.nowMs });
    } else if (dueMs !== undefined) run.record(step);
    // The storage may refuse this very result. The record of the failure is small, and shows that it works.
    const { steps = 0, count = 0, error } = this.#task.lost ?? {};
    if (dueMs === undefined && index < steps && count > 1) {
      attempt.outcome = { error: new Error(NOT_STORED, { cause: error }), isLost: true };
      this.#finished.add(index);
    } else if (plan.kind === 'call') this.#launches.push(index);
    else this.#admit(step, attempt);
  }

  #admit(step: StepRecord, attempt: Attempt): void {
    const { deaths, state } = this.#owner;
    const work = workOf(this.#run, step.index);
    const resume = (): void => {
      if (this.#attempts.get(step.index) !== attempt) return;
      this.#launches.push(step.index);
      this.launch();
    };
    const answer = deaths.ask(work, resume, true);
    if (answer === 'runs') {
      this.#run.hasChanged = true;
      this.#launches.push(step.index);
    } else if (answer === 'stuck') {
      const text = whyStuck(work, state.fullKey);
      // As a step that has failed, it is not repeated for a cancellation.
      this.#run.record({ ...step, failures: step.failures ?? 0, error: short(text), dueMs: state.nowMs });
      this.#task.stick({ text, step: labelOf(step) }, work);
    }
  }

  /** Called when the commit point has its number. */
  launch(): void {
    const { state, system, entity, deaths, deathWatch } = this.#owner;
    for (const permit of this.#granted.values())
      state.gate.pass({ send: () => state.life.process.ownScope.run(() => permit.stored()) });
    this.#granted.clear();
    for (const index of this.#launches.splice(0)) {
      const [run, attempt] = [this.#run, this.#attempts.get(index)];
      if (attempt === undefined) continue;
      const step = run.steps[index]!;
      const { name, failures = 0 } = step;
      const plan = this.#body.waits.get(index)!.plan as Attempted;
      const isCall = plan.kind === 'call';
      const code = isCall
        ? attemptOf(state, run.head, step, { ...plan, timeout: plan.retry.timeout })
        : plan.run;
      const retry = isCall ? { ...plan.retry, timeout: Number.POSITIVE_INFINITY } : plan.retry;
      const permit = this.#permits.get(index);
      const begin = (): void => {
        if (this.#attempts.get(index) !== attempt) return;
        if (run.head.cancel?.isThrown === false) attempt.abortFirst(cancellation(run));
        this.#task.tell('attempt', name);
        const work = workOf(run, index);
        const origin = deaths.begin(work) ?? deathWatch.origin(state.fullKey, work);
        attempt.begin({
          node: system.node,
          entity,
          key: state.key,
          fullKey: state.fullKey,
          task: this.#task.name,
          step: name,
          attempt: failures + 1,
          run: (context) =>
            deathWatch.run(origin, () => (permit ? permit.during(() => code(context)) : code(context))),
          retry,
          trace: run.head.trace,
          idempotencyKey: `${run.head.run}-${index}`,
          noContext: run.context ? undefined : this.#task.code!.keepsContext ? STARTED_WITHOUT : ADD_CONTEXT,
          warn: (topic, text) =>
            system.logger.oncePerMinute(
              'process',
              `${topic} ${entity} ${this.#task.name}`,
              `the step "${name}" of the task "${this.#task.name}" of ${state.fullKey} ${text}`,
            ),
        });
      };
      this.#owner.whenDurable(() => (permit === undefined ? begin() : permit.whenHeld(begin)));
    }
  }
}
