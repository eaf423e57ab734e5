/**
 * One task of one key, in one process: its turns, and what a commit point does with its open steps.
 * `index.ts` has the story.
 *
 * The record of the run changes at commit points, so that an undo need not touch it. Only the outcomes of
 * attempts go there earlier: they are facts, whatever the body does with them.
 */
import { strict as assert } from 'node:assert';
import { messageOf, ReplyError } from '../../../errors.ts';
import { isPromise } from '../../../platform/listeners.ts';
import { backoffMs } from '../../../platform/wait.ts';
import { describeThrown, type TaskEvent } from '../../../process/index.ts';
import { earliest, feedOf, hasEnded, labelOf, type StepRecord } from '../../../storage/stored-tasks.ts';
import { cut } from '../../../term/print.ts';
import type { LostWrites } from '../../key/alarm-starts.ts';
import type { DeathCounts } from '../../key/deaths/counts.ts';
import type { DeathWatch } from '../../key/deaths/watch.ts';
import { taskIn, type Work, whyStuck } from '../../key/deaths/work.ts';
import { Attempt, type Failure, type Result } from './attempt.ts';
import { Body, type BodyOwner, cancellation, type Problem, type TaskCode } from './body.ts';
import { Run } from './run.ts';

const ERROR_CHARACTERS = 1_000;
const ADD_CONTEXT = 'To give steps the context of start(), write self.task(name, body, { context: true })';
const STARTED_WITHOUT =
  'The task has { context: true }, but this run was started without one, or before the task had the option. Use withContext() around start(), or in the step';
const NOT_STORED = 'its result could not be stored';

const short = (text: string): string => cut(text, ERROR_CHARACTERS).toWellFormed();

/** `fetch failed` says nothing without its cause. */
function textOf(error: unknown): string {
  const cause = error instanceof Error ? error.cause : undefined;
  const [text, why] = [messageOf(error), cause === undefined ? '' : messageOf(cause)];
  return short(text.includes(why) ? text : `${text}: ${why}`);
}

export interface TaskOwner extends BodyOwner {
  readonly entity: string;
  /** Names this start of the node. */
  readonly host: string;
  readonly deaths: DeathCounts;
  readonly deathWatch: DeathWatch;
  /** Called for each result of a step. */
  succeeded(): void;
  /** Calls `begin` when the last commit point is durable, unless the process leaves before. */
  whenDurable(begin: () => void): void;
}

export class Task {
  readonly name: string;
  /** Undefined if the code has no task of this name. */
  code: TaskCode | undefined;
  run: Run | undefined;
  /** When the next open step is due. */
  dueMs: number | undefined;
  /** By the index of their step. */
  readonly attempts = new Map<number, Attempt>();
  readonly #owner: TaskOwner;
  #body: Body | undefined;
  /** What the earlier processes of this key could not write. It counts for the steps that they have begun. */
  lost: (LostWrites & { readonly steps: number }) | undefined;
  /** The steps that this commit point has found due. */
  #launches: number[] = [];

  constructor(name: string, owner: TaskOwner, run?: Run) {
    this.name = name;
    this.#owner = owner;
    this.run = run;
  }

  get #isActive(): boolean {
    return this.run !== undefined && this.run.head.stoppedMs === undefined;
  }

  get needsTurn(): boolean {
    if (!this.#isActive) return false;
    const body = this.#body;
    if (body === undefined || body.canGoOn || body.problem !== undefined) return true;
    for (const { outcome } of this.attempts.values()) if (outcome !== undefined) return true;
    return this.dueMs !== undefined && this.dueMs <= this.#owner.state.nowMs;
  }

  #tell(type: TaskEvent['type'], step?: string, error?: string): void {
    const { system, state } = this.#owner;
    system.calls.pending.listener?.task?.({ key: state.fullKey, task: this.name, type, step, error });
  }

  #count(what: string): void {
    this.#owner.system.telemetry.count(`entity.${what}.${this.#owner.entity}`);
  }

  #workOf(index: number): Work {
    return { task: this.name, index, step: labelOf(this.run!.steps[index]!) };
  }

  #forgetDeaths(): void {
    this.#owner.deaths.forget((id) => taskIn(id) === this.name);
  }

  /** For a stuck task. The node may have new code, but a step that ends OS processes would end it too. */
  tryOnNewNode(): void {
    const { deaths, state } = this.#owner;
    const work = Array.from(this.run!.open, (index) => this.#workOf(index)).find((one) => deaths.holds(one));
    if (work === undefined) this.#resume();
    else this.#logStuck(whyStuck(work, state.fullKey), this.run!.head.step, work);
  }

  // ---- Changes, at a commit point ----

  start(args: readonly unknown[], trace: string | undefined, context: string | undefined): void {
    assert(this.hasEnded && this.attempts.size === 0, 'a task has one run at a time');
    const { system, state } = this.#owner;
    const run = Buffer.from(system.random.bytes(16)).toString('hex');
    this.run = new Run(
      {
        name: this.name,
        run,
        status: 'running',
        startedMs: state.nowMs,
        args,
        steps: [],
        ...(context && { context }),
      },
      [],
    );
    this.run.change({ wakeMs: this.run.head.startedMs, trace });
    this.lost = undefined;
    this.#count('task_started');
    this.#tell('started');
  }

  cancel(): void {
    const run = this.run!;
    assert(run.head.cancel === undefined, 'a run is cancelled once');
    run.change({ cancel: { asked: run.steps.length, isThrown: false } });
    for (const attempt of this.attempts.values()) attempt.abort(cancellation(run));
    this.#tell('cancelled');
    this.#resumeByCommand();
  }

  #resumeByCommand(): void {
    if (this.run!.head.status === 'stuck') this.#forgetDeaths();
    this.#resume();
  }

  #resume(): void {
    const run = this.run!;
    const cleared = { stoppedMs: undefined, stuckOn: undefined, error: undefined, step: undefined };
    if (run.head.status === 'stuck')
      run.change({ ...cleared, status: 'running', wakeMs: run.head.startedMs });
  }

  /** The open steps that have failed, and do not run now. */
  failing(): StepRecord[] {
    const steps = Array.from(this.run!.open, (index) => this.run!.steps[index]!);
    return steps.filter(({ kind, dueMs }) => kind === 'step' && dueMs !== undefined);
  }

  /** Gives these steps all their attempts again, the first one now. */
  retry(): void {
    for (const step of this.failing())
      this.run!.record({ ...step, forgiven: step.failures!, dueMs: this.#owner.state.nowMs });
    this.#resumeByCommand();
  }

  finish(error?: string, step?: string): void {
    const { name, run, startedMs } = this.run!.head;
    const status = error === undefined ? 'done' : 'failed';
    this.drop(`the task "${name}" has ended`);
    this.run = new Run({ name, run, status, startedMs, args: [], steps: [] }, []);
    this.run.change({ stoppedMs: this.#owner.state.nowMs, error, step });
    this.#count(`task_${status}`);
    this.#tell(status, step, error);
  }

  /** Deletes the run. */
  drop(why: string): void {
    this.close(new Error(why));
    this.#forgetDeaths();
    this.#owner.state.feeds.clear(feedOf(this.name));
    this.run = undefined;
  }

  close(reason: Error): void {
    for (const attempt of this.attempts.values()) if (attempt.outcome === undefined) attempt.giveUp(reason);
    for (const index of this.attempts.keys()) this.#owner.deaths.withdraw(this.#workOf(index));
    this.attempts.clear();
    this.#launches = [];
    this.#body?.close();
    this.#body = undefined;
    this.dueMs = undefined;
  }

  #stick({ text, step, cause }: Problem, deadly?: Work): void {
    const { state, host } = this.#owner;
    const error = short(cause === undefined ? text : `${text}: ${textOf(cause)}`);
    this.close(new Error(`the task "${this.name}" is stuck`));
    this.run!.change({
      status: 'stuck',
      stoppedMs: state.nowMs,
      stuckOn: host,
      wakeMs: undefined,
      error,
      step,
    });
    this.#count('task_stuck');
    this.#tell('stuck', step, error);
    this.#logStuck(cause === undefined ? text : `${text}: ${describeThrown(cause)}`, step, deadly);
  }

  #logStuck(why: string, step: string | undefined, deadly?: Work): void {
    const { state, system, entity, deathWatch } = this.#owner;
    const line = `the task "${this.name}" of ${state.fullKey} is stuck, and \`beamish tasks\` can retry or cancel it: ${why}`;
    if (deadly !== undefined) deathWatch.logStuck(deadly, state.fullKey, line);
    else system.logger.oncePerMinute('process', `stuck ${entity} ${this.name} ${step?.split('#')[0]}`, line);
  }

  // ---- A turn ----

  /** Records the outcomes of attempts. Returns the problem if a step has failed for the last time. */
  #takeOutcomes(): Problem | undefined {
    let problem: Problem | undefined;
    for (const [index, { outcome }] of this.attempts) {
      if (outcome === undefined) continue;
      this.attempts.delete(index);
      this.#count('error' in outcome ? 'step_failed' : 'step_done');
      if ('error' in outcome) problem = this.#failed(this.run!.steps[index]!, outcome) ?? problem;
      else {
        this.#end(index, outcome);
        this.#owner.succeeded();
      }
    }
    return problem;
  }

  /**
   * Records the results of attempts. The next process repeats the others, which may fail by this one's end.
   */
  leave(reason: Error): void {
    for (const attempt of this.attempts.values())
      if (attempt.outcome === undefined) attempt.giveUp(reason);
      else if ('error' in attempt.outcome) attempt.outcome = undefined;
    this.#takeOutcomes();
  }

  #failed(step: StepRecord, { error, isFinal, isLost }: Failure): Problem | undefined {
    const { plan } = this.#body!.waits.get(step.index)!;
    const { retries, backoff, maxBackoff } = (plan as Extract<typeof plan, { kind: 'step' }>).retry;
    const failures = (step.failures ?? 0) + 1;
    const counted = failures - (step.forgiven ?? 0);
    // One outage of the storage makes no task stuck.
    const isSpared = isLost === true && step.wasLost !== true;
    const isLast = isFinal === true || (counted > retries && !isSpared);
    const pauseMs = isLast || backoff === 0 ? 0 : backoffMs(counted, backoff, maxBackoff);
    const { wasLost: _, ...kept } = step;
    const dueMs = this.#owner.state.nowMs + pauseMs;
    this.run!.record({ ...kept, failures, error: textOf(error), dueMs, ...(isLost && { wasLost: true }) });
    this.#tell('failure', step.name, textOf(error));
    if (!isLast || this.run!.head.cancel?.isThrown === false) return undefined;
    const label = labelOf(step);
    return { text: `the step "${label}" has failed in attempt ${failures}`, step: label, cause: error };
  }

  #end(index: number, result: Result): void {
    const { kind, name } = this.run!.steps[index]!;
    this.run!.end(index, { atMs: this.#owner.state.nowMs, ...result });
    if (kind === 'step') this.#owner.deaths.clear(this.#workOf(index));
    if (kind !== 'update') this.#body!.ready(index);
    this.#tell('ended', name);
  }

  /**
   * The work of a turn. It gives the body results until it has begun something new, so a replay is one turn.
   * @returns what its commit point must do, or the problem
   */
  async play(): Promise<Problem | (() => void)> {
    const { system } = this.#owner;
    const problem = this.#takeOutcomes();
    if (problem !== undefined) return problem;
    if (this.code === undefined)
      return { text: `the code has no task "${this.name}". Keep it until its runs have ended` };
    this.#body ??= new Body(this.run!, this.code, this.#owner);
    const body = this.#body;
    const { afterMicrotasks } = system.clock;
    while (body.canGoOn && body.problem === undefined && body.begun.length === 0 && !body.isOver) {
      body.goOn();
      await new Promise<void>(afterMicrotasks ?? ((resolve) => system.clock.setImmediate(resolve)));
    }
    body.rest();
    return body.problem ?? (() => (this.#body === body ? this.#keep(body) : undefined));
  }

  /** For the commit point of a turn that was undone. */
  stuck(problem: Problem): () => void {
    return () => (this.#isActive ? this.#stick(problem) : undefined);
  }

  #keep(body: Body): void {
    for (const { step, result } of body.begun.splice(0)) {
      this.run!.record(step);
      this.#tell('began', step.name);
      if (result !== undefined) this.#end(step.index, result);
    }
    const { error } = body.end ?? {};
    if (!body.isOver) return;
    if (error !== undefined) this.#logFailed(error, body.thrownBy);
    this.finish(error && short(error.message), error && body.thrownBy);
  }

  #logFailed(error: Error, step: string | undefined): void {
    const { system, state } = this.#owner;
    const task = `the task "${this.name}" of ${state.fullKey}`;
    if (error instanceof ReplyError) {
      const after = step === undefined ? '' : ` after an error of "${step}"`;
      const code = error.code === 'ReplyError' ? '' : ` (code ${messageOf(error.code)})`;
      system.logger.warn('process', `${task} has failed${after}: ${short(messageOf(error))}${code}`);
    } else system.logger.info('process', `${task} has ended by cancel()`);
  }

  // ---- Each commit point ----

  /** Ends the waits that are over. Returns whether the storage lacks something. */
  settle(): boolean {
    const { run } = this;
    if (run === undefined) return false;
    if (this.#body !== undefined) this.#settle(run, this.#body);
    for (const step of run.takeOlder()) this.#owner.state.feeds.append(feedOf(this.name), step);
    const { hasChanged } = run;
    run.hasChanged = false;
    return hasChanged;
  }

  #settle(run: Run, body: Body): void {
    const { nowMs } = this.#owner.state;
    let open = [...run.open].flatMap((index) => (body.waits.has(index) ? [run.steps[index]!] : []));
    // The other branches would begin new steps before the body has caught up with its record.
    const isBehind = open.some(({ isInserted }) => isInserted) && body.unvisited !== undefined;
    if (isBehind) open = open.filter(({ isInserted }) => isInserted);
    const { cancel } = run.head;
    if (cancel?.isThrown === false) {
      // The next process repeats a step that was running, because its outcome is not known.
      const running = open.filter(
        ({ kind, index, dueMs }) => kind === 'step' && dueMs === undefined && index < cancel.asked,
      );
      // The body gets the cancellation where its record ends.
      if (isBehind) {
        for (const step of open) if (!running.includes(step)) this.#end(step.index, { outcome: 'skipped' });
      }
      // With a result on its way, the body may stand at none of the open steps.
      else if (running.length === 0 && open.length > 0 && !body.canGoOn) {
        for (const { index } of open) this.#end(index, { outcome: 'cancelled' });
        run.change({ cancel: { ...cancel, isThrown: true } });
      }
      open = running;
    }
    this.dueMs = undefined;
    for (const step of open) {
      const { index, dueMs, kind } = step;
      const isDue = dueMs === undefined ? kind === 'step' : dueMs <= nowMs;
      const holds = kind === 'until' && this.#holds(step, body);
      if (this.#body !== body) return;
      if (!isDue && !holds) this.dueMs = earliest(this.dueMs, dueMs);
      else if (kind !== 'step')
        this.#end(index, { outcome: 'value', ...(kind === 'until' && { value: holds }) });
      else if (!this.attempts.has(index)) this.#prepare(step);
      if (this.#body !== body) return;
    }
    const isRunning = body.canGoOn || this.attempts.size > 0;
    // A constant time spares the storage the update of its index.
    run.change(
      isRunning
        ? { status: 'running', wakeMs: run.head.startedMs }
        : { status: 'waiting', wakeMs: this.dueMs },
    );
  }

  #holds(step: StepRecord, body: Body): boolean {
    const { state } = this.#owner;
    const { plan } = body.waits.get(step.index)!;
    try {
      const result =
        plan.kind === 'until' && state.handlers.inside(() => plan.condition(state.transaction.value));
      if (!isPromise(result)) return Boolean(result);
      result.then(undefined, () => {});
      throw new TypeError('it must be synchronous, and only read the state');
    } catch (cause) {
      this.#stick({ text: `the condition of "${labelOf(step)}" has thrown`, step: labelOf(step), cause });
      return false;
    }
  }

  #prepare({ dueMs, ...step }: StepRecord): void {
    if (dueMs !== undefined) this.run!.record(step);
    const attempt = new Attempt(this.#owner.state.life.process, this.run!.context, this.#owner.wake);
    this.attempts.set(step.index, attempt);
    // The storage may refuse this very result. The record of the failure is small, and shows that it works.
    const { steps = 0, count = 0, error } = this.lost ?? {};
    if (dueMs === undefined && step.index < steps && count > 1)
      attempt.outcome = { error: new Error(NOT_STORED, { cause: error }), isLost: true };
    else this.#admit(step, attempt);
  }

  #admit(step: StepRecord, attempt: Attempt): void {
    const { deaths, state } = this.#owner;
    const work = this.#workOf(step.index);
    const resume = (): void => {
      if (this.attempts.get(step.index) !== attempt) return;
      this.#launches.push(step.index);
      this.launch();
    };
    const answer = deaths.ask(work, resume, true);
    if (answer === 'runs') {
      this.run!.hasChanged = true;
      this.#launches.push(step.index);
    } else if (answer === 'stuck') {
      const text = whyStuck(work, state.fullKey);
      // As a step that has failed, it is not repeated for a cancellation.
      this.run!.record({ ...step, failures: step.failures ?? 0, error: short(text), dueMs: state.nowMs });
      this.#stick({ text, step: labelOf(step) }, work);
    }
  }

  /** Called when the commit point has its number. */
  launch(): void {
    const { state, system, entity, deaths, deathWatch } = this.#owner;
    for (const index of this.#launches.splice(0)) {
      const [run, attempt] = [this.run!, this.attempts.get(index)!];
      const { name, failures = 0 } = run.steps[index]!;
      const { plan } = this.#body!.waits.get(index)!;
      const { run: code, retry } = plan as Extract<typeof plan, { kind: 'step' }>;
      this.#owner.whenDurable(() => {
        if (this.attempts.get(index) !== attempt) return;
        if (run.head.cancel?.isThrown === false) attempt.abortFirst(cancellation(run));
        this.#tell('attempt', name);
        const work = this.#workOf(index);
        const origin = deaths.begin(work) ?? deathWatch.origin(state.fullKey, work);
        attempt.begin({
          node: system.node,
          entity,
          key: state.key,
          fullKey: state.fullKey,
          task: this.name,
          step: name,
          attempt: failures + 1,
          run: (context) => deathWatch.run(origin, () => code(context)),
          retry,
          trace: run.head.trace,
          idempotencyKey: `${run.head.run}-${index}`,
          noContext: run.context ? undefined : this.code!.keepsContext ? STARTED_WITHOUT : ADD_CONTEXT,
          warn: (topic, text) =>
            system.logger.oncePerMinute(
              'process',
              `${topic} ${entity} ${this.name}`,
              `the step "${name}" of the task "${this.name}" of ${state.fullKey} ${text}`,
            ),
        });
      });
    }
  }

  get hasEnded(): boolean {
    return this.run === undefined || hasEnded(this.run.head);
  }
}
