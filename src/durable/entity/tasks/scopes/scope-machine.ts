/**
 * The stored life of one `scope()`, as a machine without I/O, and which cancellation reaches which step.
 * `scopes.ts` has the other half: the scope's function in one process.
 *
 * A scope has a record among the steps of its run. Each step and each scope names the innermost scope around
 * it, by the index in its field `scope`. So the records form a tree, whose root is the run.
 *
 * | Phase | The scope | What comes next |
 * |---|---|---|
 * | open | lets the steps inside go on, until its deadline `dueMs` | any other phase |
 * | cancelling | has timed out, or its function has ended. Nothing new begins inside, except in shields | `cancelled`, `ended` |
 * | cancelled | has thrown its cancellation into the waits inside, and does so for each later one | `ended` |
 * | ended | has returned or thrown. A branch that it has left behind stays cancelled | |
 *
 * A scope ends as `skipped` if a deploy has put it around steps that the run had already left behind. A
 * skipped scope has no effect.
 */
import { strict as assert } from 'node:assert';
import { earliest, type StepEnd, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import { cancelPhaseOf, type Head } from '../run/run-machine.ts';
import { without } from '../steps/step-machine.ts';

type ScopePhase = 'open' | 'cancelling' | 'cancelled' | 'ended';

export function scopePhaseOf({ end, cancel }: StepRecord): ScopePhase {
  if (end !== undefined) return 'ended';
  return cancel === undefined ? 'open' : cancel.isThrown ? 'cancelled' : 'cancelling';
}

/** Returns the length of the timeout of a scope that has a `dueMs`. */
export const timeoutOf = ({ timeoutMs, dueMs, beganMs }: StepRecord): number => timeoutMs ?? dueMs! - beganMs;

export type ScopeEvent =
  /** The deadline has come, or the function has thrown while steps inside are open. */
  | { readonly type: 'cancel' }
  /**
   * The function has returned. That success counts, even if an outer scope times out before the leftovers
   * have ended. But `cancel()` still makes the scope throw.
   */
  | { readonly type: 'keep result' }
  /** The waits inside get this scope's cancellation. */
  | { readonly type: 'throw' }
  /** The waits inside get the run's cancellation. Only the scopes remember that, because it comes once. */
  | { readonly type: 'throw for run' }
  /** The timeout begins anew. */
  | { readonly type: 'restart'; readonly nowMs: number }
  /** A deploy has put a new scope around this one. */
  | { readonly type: 'wrap'; readonly scope: number }
  | { readonly type: 'end'; readonly end: StepEnd };

const NOT_ENDED: readonly ScopePhase[] = ['open', 'cancelling', 'cancelled'];

/** The phases in which each event may come. */
const SCOPE_EVENTS: Readonly<Record<ScopeEvent['type'], readonly ScopePhase[]>> = {
  cancel: ['open'],
  'keep result': ['open', 'cancelling'],
  throw: ['cancelling'],
  'throw for run': NOT_ENDED,
  restart: ['open'],
  wrap: NOT_ENDED,
  end: NOT_ENDED,
};

/** Returns the scope's record after an event. The old record stays as it is, because a write may need it. */
export function nextScope(scope: StepRecord, event: ScopeEvent): StepRecord {
  const phase = scopePhaseOf(scope);
  if (scope.kind !== 'scope' || !SCOPE_EVENTS[event.type].includes(phase))
    assert.fail(
      `the ${scope.kind} "${scope.name}" got the event "${event.type}" in the phase "${phase}". This is a bug of Beamish`,
    );
  switch (event.type) {
    case 'cancel':
      return { ...without(scope, 'dueMs'), cancel: { isThrown: false } };
    case 'keep result':
      return { ...without(scope, 'dueMs'), cancel: { isThrown: false, keepsResult: true } };
    case 'throw':
      return { ...scope, cancel: { ...scope.cancel, isThrown: true } };
    case 'throw for run':
      assert(!scope.isShield, 'the cancellation of a run reaches no shield');
      return { ...without(scope, 'dueMs'), cancel: { isThrown: true, isOfRun: true } };
    case 'restart': {
      assert(scope.dueMs !== undefined, 'only a scope with a timeout begins anew');
      const timeoutMs = timeoutOf(scope);
      return { ...scope, timeoutMs, dueMs: event.nowMs + timeoutMs };
    }
    case 'wrap':
      return { ...scope, scope: event.scope };
    case 'end':
      return event.end.outcome === 'skipped'
        ? { ...without(scope, 'dueMs', 'cancel', 'isShield'), end: event.end }
        : { ...without(scope, 'dueMs'), cancel: { isThrown: true }, end: event.end };
    default:
      return event satisfies never;
  }
}

// ---- Questions about the tree ----

interface Tree {
  readonly head: Head;
  readonly steps: readonly StepRecord[];
}

/** Who cancels a step: the index of a scope, or the run, after `cancel()` or while it is closing. */
export type Canceller = number | 'run';

export const scopeAround = ({ steps }: Tree, { scope }: StepRecord): StepRecord | undefined =>
  scope === undefined ? undefined : steps[scope];

/** Returns whose cancellation reaches a step. Of several, the outermost one counts, but see `keep result`. */
export function cancellerOf(run: Tree, step: StepRecord): Canceller | undefined {
  // The step has had its effect, and is repeated only for its result, which a compensation may need.
  if (step.unstored !== undefined) return undefined;
  let canceller: StepRecord | undefined;
  for (let scope = scopeAround(run, step); scope !== undefined; scope = scopeAround(run, scope)) {
    if (scope.cancel !== undefined && !canceller?.cancel?.keepsResult) canceller = scope;
    if (scope.isShield) return canceller?.index;
  }
  return cancelPhaseOf(run.head) === 'requested' || run.head.isClosing ? 'run' : canceller?.index;
}

export const isCancelled = (run: Tree, step: StepRecord): boolean => cancellerOf(run, step) !== undefined;

/** Returns when the first timeout of a scope reaches a step. */
export function deadlineOf(run: Tree, step: StepRecord): number | undefined {
  let deadlineMs: number | undefined;
  for (let scope = scopeAround(run, step); scope !== undefined; scope = scopeAround(run, scope)) {
    deadlineMs = earliest(deadlineMs, scope.dueMs);
    if (scope.isShield) break;
  }
  return deadlineMs;
}

/** Whether the record is a shield, or is inside of one. */
export function isShielded(run: Tree, step: StepRecord): boolean {
  let record: StepRecord | undefined = step;
  while (record !== undefined && !record.isShield) record = scopeAround(run, record);
  return record !== undefined;
}
