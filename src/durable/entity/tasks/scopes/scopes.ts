/**
 * The calls of `scope()` that one body has made in one process. A wait belongs to the scope in whose async
 * context it has begun. `scope-machine.ts` has the stored half of a scope, and `cancelled-steps.ts` cancels
 * its steps.
 *
 * | Phase | The scope's function | The scope |
 * |---|---|---|
 * | running | runs | |
 * | finishing | has returned | lets the steps that were never awaited finish |
 * | closing | has returned or thrown | cancels the waits inside, and awaits them |
 * | passing | has ended at a place that the run had left before a deploy added this scope | awaits nothing |
 * | left | | has settled its promise |
 *
 * A scope *must finish* if it is a shield, or if its function has ended or has got a cancellation, because
 * its cleanup may follow. No scope around it leaves before it.
 *
 * A `finishing` scope cancels the loser of a race, but lets a step that was never awaited finish. If a
 * branch has lost a race in that scope, its later waits must count as losers too, or a loop would keep the
 * scope open for ever. So each new wait gets `lostIn`, the scopes in which its branch has lost.
 *
 * The result of a scope is not stored. A new process runs the function again, and the scope goes through the
 * same phases, because **these depend only on the results that the body has got**. So nothing here may read a
 * clock, or a field of a record that can still change.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { ReplyError } from '../../../../core/errors.ts';
import { labelOf, type StepEnd, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import { hasLostRace, Pending, type Rules } from '../body/pending.ts';
import { endingErrorOf } from '../body/unawaited.ts';
import type { Plan } from '../definition.ts';
import { hasAttempts } from '../steps/step-machine.ts';
import { type Cause, isCancellation } from './cancellation.ts';

const current = new AsyncLocalStorage<Scope>();

/** How the function of a scope has ended. `given` is how many results the body had got by then. */
interface End {
  readonly value?: unknown;
  readonly error?: unknown;
  readonly given: number;
}

export class Wait extends Pending {
  readonly plan: Plan;
  readonly scope: Scope | undefined;

  constructor(given: number, scope: Scope | undefined, plan: Plan, rules: Rules) {
    super(given, scope?.pending, rules);
    this.plan = plan;
    this.scope = scope;
  }
}

export class Scope {
  phase: 'running' | 'finishing' | 'closing' | 'passing' | 'left' = 'running';
  end: End | undefined;
  /** For the record. Set in the phase `left`. */
  outcome: StepEnd['outcome'] | undefined;
  /** The record as it was when the body called `scope()`. */
  readonly record: StepRecord;
  readonly pending: Pending;
  readonly outer: Scope | undefined;
  readonly tree: Scopes;
  /** The scopes and the waits of `step` and `call` that are directly inside. */
  readonly inner = new Set<Scope>();
  readonly withAttempts = new Set<Wait>();
  /** How many waits are inside, at any depth. */
  waitCount = 0;
  /** Only `#setMustFinish` may change these two. The count is of the scopes inside, at any depth. */
  mustFinish = false;
  mustFinishCount = 0;
  /** Whether a step inside is older than the scope, which a deploy has therefore added. */
  wrapsOldSteps = false;
  /** The steps that wait to get this scope's cancellation, by index. `cancelled-steps.ts` keeps this set. */
  readonly parked = new Set<number>();
  /** Whether this scope's own deadline has cancelled a wait. */
  hasTimedOut = false;
  /** A cancellation from outside that a wait inside has thrown. `isLate`: after the end of the function. */
  fromOutside: { readonly by: Cause; readonly error: Error; readonly isLate: boolean } | undefined;

  constructor(tree: Scopes, record: StepRecord, pending: Pending) {
    this.tree = tree;
    this.record = record;
    this.pending = pending;
    this.outer = tree.current;
  }

  get canLeave(): boolean {
    if (this.phase === 'passing') return true;
    return this.phase === 'closing' && this.waitCount + this.mustFinishCount === 0;
  }

  /**
   * Returns the error that `scope()` throws, if any. Call this only after the function's end. The first of
   * these counts: an outer cancellation that came after that end, the function's own error, an earlier outer
   * cancellation, this scope's timeout, and any other cancellation that the function has thrown.
   */
  error(): unknown {
    const { error } = this.end!;
    const { fromOutside, record } = this;
    if (this.phase === 'passing') return error;
    // A function that has seen a cancellation may answer it with an error of its own.
    const isOwn = error !== undefined && !isCancellation(endingErrorOf(error));
    if (fromOutside !== undefined && (fromOutside.isLate || !isOwn)) return fromOutside.error;
    if (isOwn || !this.hasTimedOut) return error;
    const details = { code: 'ScopeTimeout', data: { scope: record.name } };
    return new ReplyError(`the scope "${labelOf(record)}" has timed out`, details);
  }
}

/** Returns the first scope that passes the test, from `scope` outwards. */
export function findOutwards(scope: Scope | undefined, test: (scope: Scope) => boolean): Scope | undefined {
  let found = scope;
  while (found !== undefined && !test(found)) found = found.outer;
  return found;
}

/** Whether `scope` has work that must finish before `returned`, which is `scope` or around it, cancels. */
function hasUnawaitedWork(scope: Scope, returned: Scope): boolean {
  const isUnawaited = (pending: Pending): boolean =>
    !hasLostRace(pending, returned.end!.given, returned.pending);
  for (const wait of scope.withAttempts) if (isUnawaited(wait)) return true;
  for (const inner of scope.inner) {
    // The branch that awaits such a scope goes on afterwards, just like one that awaits a step.
    if (inner.mustFinish && isUnawaited(inner.pending)) return true;
    if (hasUnawaitedWork(inner, returned)) return true;
  }
  return false;
}

export class Scopes {
  /** The scopes that have not left, by the index of their record. */
  readonly open = new Map<number, Scope>();
  /** The scopes whose phase has changed, or whose parked steps may be ready. Each commit empties this set. */
  readonly changed = new Set<Scope>();
  /** `lostIn` of the running branch, which is the one that has got the last result. */
  #lostIn: Pending[] | undefined;
  /** The scopes whose function has ended, and in which something has happened since the last `advance`. */
  readonly #toCheck = new Set<Scope>();
  readonly #mayLeave = new Set<Scope>();

  /** The scope of the running code. An async context can also have a scope of another body. */
  get current(): Scope | undefined {
    const scope = current.getStore();
    return scope?.tree === this ? scope : undefined;
  }

  /**
   * The scope to which a step that has not ended belongs. That is the current one, unless a deploy has added
   * the step to a scope whose record has ended, and which therefore can no longer cancel anything.
   */
  get ownerOfNew(): Scope | undefined {
    // A scope that has left in this process keeps its late branches, so that they stay cancelled.
    const canOwn = ({ record, outcome }: Scope): boolean =>
      outcome === undefined ? record.end === undefined : outcome !== 'skipped';
    return findOutwards(this.current, canOwn);
  }

  /** Returns the scope that counts a step's wait. A scope that a deploy has added ignores ended steps. */
  ownerOf({ end, scope }: StepRecord): Scope | undefined {
    if (end === undefined) return this.ownerOfNew;
    if (scope === undefined) return undefined;
    return findOutwards(this.current, ({ record }) => record.index === scope) ?? this.current;
  }

  /** Whether the running code is a branch that has awaited a promise from outside past its scope's end. */
  get isLeftBehind(): boolean {
    const hasLeft = ({ outcome }: Scope): boolean => outcome !== undefined && outcome !== 'skipped';
    return findOutwards(this.current, hasLeft) !== undefined;
  }

  /** Whether the running code replays a scope that has thrown, and whose steps may be compensated by now. */
  get replaysFailure(): boolean {
    const hasFailed = ({ record: { end } }: Scope): boolean =>
      end?.outcome === 'error' || end?.outcome === 'cancelled';
    // A shield inside of that scope is the compensation, to which a deploy may add steps.
    const scope = findOutwards(this.current, (one) => hasFailed(one) || one.record.isShield === true);
    return scope !== undefined && hasFailed(scope);
  }

  /** Called for each record that the body reaches. */
  visited({ index }: StepRecord): void {
    for (let scope = this.current; scope?.record.isInserted; scope = scope.outer)
      scope.wrapsOldSteps ||= index < scope.record.index;
  }

  /** Makes a scope inside of the current one, and calls `run` in its async context. */
  enter(record: StepRecord, pending: Pending, run: (scope: Scope) => void): void {
    const scope = new Scope(this, record, pending);
    pending.lostIn = this.#lostIn;
    this.open.set(record.index, scope);
    scope.outer?.inner.add(scope);
    this.#setMustFinish(scope, record.isShield === true);
    current.run(scope, run, scope);
  }

  // ---- Waits ----

  addWait(wait: Wait): void {
    wait.lostIn = this.#lostIn;
    if (hasAttempts(wait.plan.kind)) wait.scope?.withAttempts.add(wait);
    for (let { scope } = wait; scope !== undefined; scope = scope.outer) scope.waitCount += 1;
  }

  /** Called when a wait has got its result. */
  removeWait(wait: Wait): void {
    wait.scope?.withAttempts.delete(wait);
    for (let { scope } = wait; scope !== undefined; scope = scope.outer) {
      scope.waitCount -= 1;
      if (scope.end !== undefined) this.#toCheck.add(scope);
      if (scope.parked.size > 0) this.changed.add(scope);
    }
    this.#noteBranch(wait, wait.scope);
  }

  /** Call this before the branch that awaits `pending` goes on. `inner` is the scope around `pending`. */
  #noteBranch(pending: Pending, inner: Scope | undefined): void {
    this.#lostIn = [];
    for (let scope = inner; scope !== undefined; scope = scope.outer)
      if (scope.phase === 'finishing' && hasLostRace(pending, scope.end!.given, scope.pending))
        this.#lostIn.push(scope.pending);
  }

  /** Tells the scopes from `inner` outwards that a cancellation is thrown. Returns the scope `by`, if any. */
  noteCancellation(inner: Scope | undefined, by: Cause, error: Error): Scope | undefined {
    for (let scope = inner; scope !== undefined; scope = scope.outer) {
      if (scope.phase !== 'left') this.#setMustFinish(scope, true);
      if (scope.record.index === by) {
        // Before the phase `closing`, only the deadline cancels.
        scope.hasTimedOut ||= scope.phase === 'running' || scope.phase === 'finishing';
        return scope;
      }
      // A later canceller is always further out.
      if (scope.fromOutside?.by !== by) scope.fromOutside = { by, error, isLate: scope.end !== undefined };
    }
    return undefined;
  }

  #setMustFinish(scope: Scope, mustFinish: boolean): void {
    if (scope.mustFinish === mustFinish) return;
    scope.mustFinish = mustFinish;
    const change = mustFinish ? 1 : -1;
    for (let { outer } = scope; outer !== undefined; outer = outer.outer) {
      outer.mustFinishCount += change;
      if (outer.end !== undefined) this.#toCheck.add(outer);
    }
  }

  // ---- The end of a scope ----

  functionEnded(scope: Scope, end: End): void {
    scope.end = end;
    this.#setMustFinish(scope, true);
    this.#toCheck.add(scope);
  }

  /**
   * Moves the scopes to their next phases. Call this whenever the body has come to rest.
   * @param unvisited - the first recorded step that the body has not reached in this process
   */
  advance(unvisited: StepRecord | undefined): void {
    for (const scope of this.#toCheck) {
      const { record, end } = scope;
      // A step that is older than the scope, and comes after it, shows that the run has been here before.
      const hasGoneOn = (unvisited?.index ?? Infinity) < record.index;
      const isPassed = record.end?.outcome === 'skipped' || (hasGoneOn && scope.wrapsOldSteps);
      if (scope.phase === 'running') scope.phase = isPassed ? 'passing' : 'finishing';
      if (scope.phase === 'finishing' && (end!.error !== undefined || !hasUnawaitedWork(scope, scope))) {
        scope.phase = 'closing';
        this.changed.add(scope);
      }
      if (scope.canLeave) this.#mayLeave.add(scope);
    }
    this.#toCheck.clear();
  }

  /** The scope that leaves next. The body gets no other result before that. */
  get leaving(): Scope | undefined {
    for (const scope of this.#mayLeave) {
      if (scope.canLeave) return scope;
      // The scope has left, or has got a new wait, whose end brings the scope back.
      this.#mayLeave.delete(scope);
    }
    return undefined;
  }

  /** Ends a scope that can leave. Returns the error that its promise must get, if any. */
  leave(scope: Scope): unknown {
    const error = scope.error();
    const failure = isCancellation(error) ? 'cancelled' : 'error';
    scope.outcome = scope.phase === 'passing' ? 'skipped' : error === undefined ? 'value' : failure;
    scope.phase = 'left';
    this.#setMustFinish(scope, false);
    this.#noteBranch(scope.pending, scope.outer);
    this.open.delete(scope.record.index);
    this.changed.add(scope);
    // A passed scope may still have waits, which the outer scope must find.
    if (scope.waitCount === 0) scope.outer?.inner.delete(scope);
    return error;
  }
}
