/**
 * One turn of a task, which `../tasks.ts` schedules. A turn lasts until the body has begun a new step or has
 * nothing more to get, so a whole replay is one turn.
 *
 * `play` lets the body go on, and returns a *verdict*. Meanwhile the body's updates change the state, and its
 * new steps are only noted. `apply` carries the verdict out during the commit: it stores those steps, and
 * ends the run if the body is over. If the body has broken a rule, the turn is undone, and the run is stuck.
 */
import { LimitError, ReplyError, StepFailedError } from '../../../../core/errors.ts';
import { methodError, partsOfReply } from '../../../../core/process/index.ts';
import { argsFeedOf, feedOf } from '../../../storage/formats/stored-tasks.ts';
import { strictChecksOf } from '../../key/strict-hooks.ts';
import { RECORD_BYTES, SPARE_BYTES } from '../../state/weight.ts';
import type { TaskChanges } from '../changes.ts';
import { NOT_STORED, writesKeepFailing } from '../recovery/failed-writes.ts';
import { resume } from '../recovery/stuck.ts';
import { cancelled, type RunOutcome } from '../run/outcome.ts';
import { checkRoom, type Problem, refused, returned } from '../run/results.ts';
import { logEnd, logLostResult, logStaleCondition } from '../run/run-warnings.ts';
import { failureOf } from '../run/thrown.ts';
import { cancellation } from '../scopes/cancellation.ts';
import { interruptRun } from '../scopes/cancelled-steps.ts';
import { hasAttempts } from '../steps/step-machine.ts';
import { drop } from '../steps/unstored.ts';
import type { Task } from '../task.ts';
import type { Body } from './body.ts';

/** At this multiple of its limit, a key aborts its steps, while it still has room for their results. */
const FAR_OVER = 1.5;
/** So many steps of a cancelled run get `SPARE_BYTES` each. */
const SPARE_STEPS = 1_000;

type Ending = { readonly body: Body; readonly outcome: RunOutcome };

type Verdict =
  /** Record the new steps. The run stays open. */
  | { readonly type: 'continue'; readonly body: Body }
  /** Record the new steps, and end the run with the outcome of its body. */
  | ({ readonly type: 'finish' } & Ending)
  /** Record the new steps, and end a cancelled run whose outcome cannot be stored. */
  | ({ readonly type: 'finish as cancelled'; readonly problem: Problem } & Ending)
  /** Undo the turn, and test the storage. The turn may remove the key, so no part of it may commit alone. */
  | { readonly type: 'probe' }
  /** Let a stuck run go on, because the timeout of a scope has reached its step. */
  | { readonly type: 'resume' }
  /** Undo the turn, and mark the run as stuck. */
  | { readonly type: 'stuck'; readonly problem: Problem };

const stuck = (problem: Problem): Verdict => ({ type: 'stuck', problem });

/** Runs a turn. Returns a promise, for which the next handler must wait. */
export function takeTurn(task: Task, changes: TaskChanges): unknown {
  const { handlers, transaction } = task.owner.parts;
  const commit = (verdict: Verdict): void => {
    const { type } = verdict;
    // The undo comes first, because it also forgets what `changes` has.
    if (type === 'stuck' || type === 'probe') transaction.undo();
    const endsRun = type === 'finish' || type === 'finish as cancelled';
    if (endsRun) transaction.grows(-weightOfRun(task) - creditOf(task));
    else if (type === 'continue') transaction.grows(growthOf(task, verdict.body) - creditOf(task));
    // The commit calls `apply`. If the turn ends the run, it does so before a `self.remove()` of this turn.
    changes.addTurn(task, () => apply(task, verdict), endsRun);
    transaction.commit();
  };
  return handlers.run(() => play(task), {
    kind: 'turn',
    cause: () => task.keyOfUpdate,
    returned: (verdict) => commit(verdict as Verdict),
    // Also called, after an undo, if `returned` throws because the state is unstorable, or the key too heavy.
    thrown: (cause) => {
      const text = cause instanceof LimitError ? 'it cannot go on' : 'its changes cannot be stored';
      commit(stuck({ text, cause }));
    },
  });
}

// ---- Before the commit point ----

async function play(task: Task): Promise<Verdict> {
  const { clock } = task.owner.system;
  if (!task.isActive) return { type: 'resume' };
  const problem = task.steps?.attempts.recordOutcomes();
  if (problem !== undefined) return stuck(problem);
  const mistake = strictChecksOf(task.owner.system)?.takeMistake(task.owner.parts.life.process);
  if (mistake !== undefined) return stuck({ text: mistake });
  if (task.code === undefined)
    return stuck({ text: `the code has no task "${task.name}". Keep it until its runs have ended` });
  const { body } = task.useSteps(task.code);
  while (body.problem === undefined && !body.mustCommit && !body.isOver && body.canGoOn) {
    body.goOn();
    // The body runs in microtasks, so it has come to rest when none is left.
    await new Promise<void>(clock.afterMicrotasks ?? ((resolve) => clock.setImmediate(resolve)));
    body.scopes?.advance(body.replay.unvisited);
  }
  // `rest` checks the rules for the place where the body has stopped, and so may set `body.problem`.
  body.rest();
  if (body.problem !== undefined) return stuck(body.problem);
  return body.isOver ? verdictAtEnd(task, body) : { type: 'continue', body };
}

const weightOfRun = ({ name, owner: { parts } }: Task): number =>
  SPARE_BYTES + parts.feeds.weightOf(feedOf(name)) + parts.feeds.weightOf(argsFeedOf(name));

/**
 * Returns how much a turn adds to the key's weight if its run goes on. Its results are recorded in any case,
 * so they count only against further steps. The steps that have begun go on until the key is `FAR_OVER`.
 */
function growthOf({ run, owner }: Task, body: Body): number {
  const { scale } = owner.parts.transaction;
  const { newWeight, cancelPhase } = run!;
  const records = RECORD_BYTES * body.replay.begun.length;
  if (cancelPhase !== 'none') return records;
  if (body.replay.begun.some(({ result }) => result === undefined)) return newWeight + records;
  const isFarOver = scale.weight + newWeight > FAR_OVER * scale.maxWeight;
  return isFarOver && run!.openSteps().some(({ kind }) => hasAttempts(kind)) ? newWeight + RECORD_BYTES : 0;
}

/** Returns what a cancelled run may add to a full key. Its first steps fit into any key that opens. */
function creditOf({ run, owner }: Task): number {
  const { cancel } = run!.head;
  if (cancel === undefined) return 0;
  const spare = run!.steps.length - cancel.asked < SPARE_STEPS ? SPARE_BYTES : 0;
  return spare + owner.parts.transaction.scale.creditOfCleanup();
}

/** For a body that `isOver`, and so has an `end`. */
function verdictAtEnd(task: Task, body: Body): Verdict {
  const run = task.run!;
  let outcome: RunOutcome;
  try {
    outcome = outcomeOf(task, body);
  } catch (cause) {
    // For a step's result that could not be stored, the body gets a stand-in. If the body has returned that,
    // the attempt to encode it has just set `body.problem`, which explains more.
    const problem = body.problem ?? { text: 'its caller cannot get what the body has returned', cause };
    return withoutOutcome(task, body, problem, body.end!.value);
  }
  // The storage may be refusing the value of the outcome: see `../recovery/failed-writes.ts`.
  const { lostWrites } = task;
  if (outcome.value === undefined || !writesKeepFailing(lostWrites)) return { type: 'finish', body, outcome };
  if (lostWrites.probedRun !== run.head.run) return { type: 'probe' };
  // The storage works, and refuses this outcome. Forget the failed writes, so that a retry writes it again.
  task.owner.failedWrites.forgetAfterNextWrite();
  task.lostWrites = undefined;
  return withoutOutcome(task, body, { text: NOT_STORED, cause: lostWrites.error });
}

/**
 * A cancelled run must end. If it became stuck, each retry would meet the same problem. But a body that has
 * returned without getting the cancellation has undone nothing, so its parent must learn of that success.
 * @param value - what the body has returned, if its small fields may be stored
 */
function withoutOutcome(task: Task, body: Body, problem: Problem, value?: unknown): Verdict {
  if (task.run!.cancelPhase === 'none') return stuck(problem);
  const hasSucceeded = body.end!.error === undefined && !body.results.wasCancelled;
  const why = `the log of its child in ${task.owner.parts.fullKey} says why`;
  const outcome = { ...cancelledOutcome(task), ...(hasSucceeded && { dropped: drop(value, why) }) };
  return { type: 'finish as cancelled', body, outcome, problem };
}

const cancelledOutcome = ({ name, owner }: Task): RunOutcome =>
  cancelled(`the task "${name}" of ${owner.parts.fullKey} was cancelled`);

/** Returns what the run's caller gets. Without a caller, the body may return anything. @throws EncodeError */
function outcomeOf(task: Task, { end, results: { wasCancelled } }: Body): RunOutcome {
  const { error, value } = end!;
  if (task.run!.head.caller === undefined) return { outcome: 'value' };
  const { scale } = task.owner.parts.transaction;
  checkRoom(value, { checkResults: (bytes) => scale.checkResults(bytes - weightOfRun(task)) });
  if (error === undefined) return { ...returned(value), ...(wasCancelled && { wasCancelled }) } as RunOutcome;
  if (error instanceof ReplyError) return refused(error) as RunOutcome;
  // Any error but these two and a cancellation has already made the run stuck.
  if (!(error instanceof StepFailedError)) return cancelledOutcome(task);
  // The text may have details of the server. A `methodError` hides its text from browsers.
  const text = `the task "${task.name}" of ${task.owner.parts.fullKey} has given up: ${error.message}`;
  const parts = partsOfReply(methodError(text, undefined));
  return { outcome: 'error', value: { ...parts, name: error.code, code: error.code } };
}

// ---- During the commit, where nothing may throw ----

function apply(task: Task, verdict: Verdict): void {
  if (verdict.type === 'probe') task.probe();
  else if (verdict.type === 'resume') {
    task.run!.resumesForTimeout = true;
    resume(task);
  } else if (verdict.type === 'stuck') {
    if (task.isActive) task.markStuck(verdict.problem);
  }
  // An update of this turn may have removed the key, which has deleted the run.
  else if (task.steps?.body === verdict.body) {
    const { body } = verdict;
    if (body.results.cancelPhase !== task.run!.cancelPhase)
      task.run!.changeHead({ type: 'throw cancellation' });
    const begun = body.replay.store(task);
    logStaleCondition(task.owner, task.run!, body.staleCondition, begun);
    if (verdict.type === 'continue' && body.mustClose) close(task);
    if (verdict.type === 'finish') finish(task, body, verdict.outcome);
    if (verdict.type === 'finish as cancelled') finishAsCancelled(task, verdict.outcome, verdict.problem);
  }
}

function close({ run, owner, steps }: Task): void {
  run!.changeHead({ type: 'close' });
  interruptRun(owner, run!, steps!.attempts);
}

function finish(task: Task, body: Body, outcome: RunOutcome): void {
  const { error } = body.end!;
  logEnd(task.owner, task.run!, body);
  task.finish(outcome, error && failureOf(task.run!, error, body.results.thrownBy));
}

function finishAsCancelled(task: Task, outcome: RunOutcome, problem: Problem): void {
  logLostResult(task.owner, task.run!, problem);
  task.finish(outcome, failureOf(task.run!, cancellation(task.run!), undefined));
}
