/**
 * Decides which idempotency keys the *rerun* of a failed run keeps, and which effects it would repeat, for
 * which it needs `force`. `../run/history.ts` stores `repeatsOf` when a run fails, and `rerun.ts` asks
 * `repeatedBy`. Here a *key* is always an idempotency key, and a `Succeeded` lists steps by their labels.
 *
 * | A step of the failed run | Its key in the rerun | Needs `force` |
 * |---|---|---|
 * | has *acted*: it has succeeded, or is a `call()` that may have committed | new | yes |
 * | was refused with a `ReplyError` | new, because the service would repeat its refusal | only if it is doubtful |
 * | is *doubtful*: an attempt may have run, and has given no result | the same, so the service has its effect once | no |
 * | is doubtful, but `mayBeUndone` or `mayBeOtherWork` | new, because the old key would do nothing | yes |
 *
 * A refused step is doubtful if an earlier attempt with its key has failed or was interrupted, in this run or
 * in the one before: a service may refuse a key because it is still at work on it. Each `call()` gets a new
 * key, because the end of its run has settled its outcome.
 */
import type { KeptKeys } from '../../../storage/formats/stored-sends.ts';
import {
  type EndedRun,
  type KeptInput,
  labelOf,
  type PastStep,
  type StepRecord,
  type Succeeded,
} from '../../../storage/formats/stored-tasks.ts';
import type { Run } from '../run/run.ts';
import { hasNamedKeys, stepKeyOf } from '../steps/step-keys.ts';
import { hasAttempts, mayBeInterrupted, mayHaveChild } from '../steps/step-machine.ts';

/** A kept input names this many of the steps that a rerun would repeat. */
const NAMED_STEPS = 100;
/** Each write of a rerun has its kept keys. Further doubtful steps get new ones. */
const MAX_KEYS = 1_000;

const isUnknown = (outcome: PastStep[5]): boolean =>
  outcome === 'open' || outcome === 'exhausted' || outcome === 'cancelled';

function isDoubtful(step: StepRecord): boolean {
  if (step.kind !== 'step' || step.unstored !== undefined) return false;
  const { end, failures } = step;
  if (end === undefined) return mayBeInterrupted(step) || failures !== undefined;
  if (end.outcome !== 'error') return isUnknown(end.outcome);
  // After a crash loop, `failures` can be 0, although the function has run.
  return failures !== undefined || end.wasInterrupted === true;
}

function hasActed(step: StepRecord): boolean {
  // A step with `unstored` has succeeded before, and is open again because its result was not stored.
  if (step.unstored !== undefined || step.hadChild || mayHaveChild(step)) return true;
  return (hasAttempts(step.kind) || step.kind === 'update') && step.end?.outcome === 'value';
}

/** Returns the steps that have had their effect, or may have. */
export const effectsOf = (steps: readonly StepRecord[]): Succeeded | undefined =>
  listOf(steps.filter((step) => hasActed(step) || isDoubtful(step)).map(labelOf));

/** The `order` of the last error, and of the last end of a `sleep` or `until`, that work has followed. */
interface Setbacks {
  readonly lastError: number;
  readonly lastWait: number;
}

function setbacksOf(steps: readonly StepRecord[]): Setbacks {
  // The body had got this many results when it began its last work outside of the state.
  let given = 0;
  for (const step of steps)
    if (hasAttempts(step.kind) ? step.end?.outcome !== 'skipped' : step.end?.hasSent)
      given = Math.max(given, step.given);
  let lastError = -1;
  let lastWait = -1;
  for (const { kind, end } of steps) {
    if (end === undefined || end.order >= given || end.outcome === 'skipped') continue;
    if (end.outcome !== 'value') lastError = Math.max(lastError, end.order);
    else if (kind === 'sleep' || kind === 'until') lastWait = Math.max(lastWait, end.order);
  }
  return { lastError, lastWait };
}

/** After an error or the end of a wait, as in a race, the body may have given up on the steps under way. */
const mayBeUndone = ({ given }: StepRecord, { lastError, lastWait }: Setbacks): boolean =>
  given <= Math.max(lastError, lastWait);

/**
 * The rerun of a loop may leave out the items that are done, so a label such as `charge#3` may move to
 * another item.
 * @param firstDone - by name, the lowest `count` of a step that has had its effect
 */
function mayBeOtherWork(label: string, firstDone: ReadonlyMap<string, number>): boolean {
  // This takes apart what `labelOf` has made.
  const [, name, count] = /^(.*)#(\d+)$/s.exec(label) ?? [];
  return name !== undefined && Number(count) > (firstDone.get(name) ?? Infinity);
}

function keysToKeep({ head, steps }: Run): KeptKeys {
  if (!hasNamedKeys(head)) return [];
  const setbacks = setbacksOf(steps);
  const firstDone = new Map<string, number>();
  // The labels, by key. If this run is a rerun, it hands on its own kept keys, unless the work after an error
  // may have undone their effects.
  const keys = new Map(setbacks.lastError < 0 ? head.keys?.map(([label, key]) => [key, label]) : []);
  for (const step of steps) {
    if (step.kind !== 'step' && step.kind !== 'unstored') continue;
    if (hasActed(step)) firstDone.getOrInsert(step.name, step.count);
    const key = stepKeyOf(head, step);
    if (hasActed(step) || step.end?.outcome === 'error') keys.delete(key);
    else if (isDoubtful(step) && mayBeUndone(step, setbacks)) keys.delete(key);
    else if (isDoubtful(step)) keys.set(key, labelOf(step));
  }
  return Array.from(keys, ([key, label]) => [label, key] as const)
    .filter(([label]) => !mayBeOtherWork(label, firstDone))
    .slice(0, MAX_KEYS);
}

/** Runs in the commit that ends a failed run. `earlier` is the history before it. See `repeatedBy`. */
export function repeatsOf(
  run: Run,
  earlier: readonly EndedRun[],
  isQueue: boolean,
): Pick<KeptInput, 'succeeded' | 'keys'> {
  const { head, steps } = run;
  const keys = keysToKeep(run);
  const kept = new Set(keys.map(([label]) => label));
  // This run may have failed before it repeated all effects of the failure that it followed. Those effects
  // remain, and the history may soon forget that failure.
  const followed = earlier.filter(
    (one) => one.rerunAs === head.run || (!isQueue && one === earlier.at(-1) && one.error !== undefined),
  );
  const succeeded = unite([
    ...followed.map((one) => repeatedBy(one, earlier, [], isQueue)),
    // Only a rerun has taken over the kept keys of that failure.
    ...followed.map((one) => (one.rerunAs === head.run ? undefined : doubtsOf(one))),
    effectsOf(steps.filter((step) => hasActed(step) || !kept.has(labelOf(step)))),
    // These steps were doubtful in the run before, and lose their keys now.
    listOf((head.keys ?? []).flatMap(([label]) => (kept.has(label) ? [] : label))),
  ]);
  return { keys, ...(succeeded && { succeeded }) };
}

/**
 * Returns what a rerun of a failed run would repeat under new idempotency keys.
 * @param history - the ended runs, with `failed` among them
 * @param open - the steps of the task's open run
 * @param isQueue - whether each run of the task has work of its own. Otherwise each later run may have done
 *   the work of the failed one
 */
export function repeatedBy(
  failed: EndedRun,
  history: readonly EndedRun[],
  open: readonly StepRecord[],
  isQueue: boolean,
): Succeeded | undefined {
  if (isQueue) return effectsOfEnded(failed);
  return unite([effectsOfEnded(failed), effectsOfRuns(history.slice(history.indexOf(failed) + 1), open)]);
}

/** Returns the steps of ended runs and of an open one that have had their effect, or may have. */
export const effectsOfRuns = (
  runs: readonly EndedRun[],
  open: readonly StepRecord[],
): Succeeded | undefined =>
  unite([...runs.flatMap((one) => [effectsOfEnded(one), doubtsOf(one)]), effectsOf(open)]);

/** Returns the doubtful steps of an ended run that would keep their keys in its own rerun. */
const doubtsOf = ({ input }: EndedRun): Succeeded | undefined =>
  listOf(input?.keys?.map(([label]) => label) ?? []);

/** Returns the steps beside `doubtsOf` that may have acted. Without kept keys, only `past` can tell. */
export function effectsOfEnded({ input, succeeded, past }: EndedRun): Succeeded | undefined {
  if (input?.keys !== undefined) return input.succeeded;
  const mayHaveActed = ([, kind, , , , outcome]: PastStep): boolean =>
    outcome === 'value' ? hasAttempts(kind) || kind === 'update' : kind === 'step' && isUnknown(outcome);
  return unite([input?.succeeded ?? succeeded, listOf(past.filter(mayHaveActed).map(([label]) => label))]);
}

function unite(all: readonly (Succeeded | undefined)[]): Succeeded | undefined {
  const steps = [...new Set(all.flatMap((one) => one?.steps ?? []))];
  return listOf(steps, Math.max(steps.length, ...all.map((one) => one?.count ?? 0)));
}

const listOf = (steps: readonly string[], count = steps.length): Succeeded | undefined =>
  count === 0 ? undefined : { steps: sampleOf(steps), count };

/**
 * Returns up to `NAMED_STEPS` labels, in their order. A long loop must not hide the charge beside it. So the
 * labels with the same first word form a group, and each group gives its first and last ones in turn.
 */
function sampleOf(labels: readonly string[]): readonly string[] {
  if (labels.length <= NAMED_STEPS) return labels;
  const groups = Map.groupBy(labels, (label) => /\p{L}+/u.exec(label)?.[0]).values();
  const ranked = [...groups]
    .flatMap((group) => group.map((label, at) => ({ label, rank: Math.min(at, group.length - 1 - at) })))
    .sort((one, other) => one.rank - other.rank);
  const chosen = new Set(ranked.slice(0, NAMED_STEPS).map(({ label }) => label));
  return labels.filter((label) => chosen.has(label));
}
