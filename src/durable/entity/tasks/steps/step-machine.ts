/**
 * The life of one step, as a machine without I/O. `nextStep` is the only code that changes a step's record,
 * and it asserts that each event comes in a phase that allows it. ARCHITECTURE.md has the diagram.
 *
 * | Phase | The step | What comes next |
 * |---|---|---|
 * | waiting | is a `sleep` or an `until`, or for a moment an `update` | `ended` |
 * | running | may have an attempt under way, which the next process repeats after a crash. Or it is a `call` that waits for its cancellation | any phase but `waiting` and `child lost` |
 * | scheduled | has no attempt under way. The next one is due at `dueMs` | `running`, `awaiting permit`, `awaiting child`, `ended` |
 * | awaiting permit | is in the queue of its limiter, and asks again at `asksMs` | `scheduled`; `running` if an earlier attempt was interrupted; `ended` |
 * | awaiting child | is a `call` whose receiver will send an outcome, or confirm a cancellation | `child lost`, `running`, `ended` |
 * | child lost | will never get that outcome, so its run is stuck | `awaiting child`, `scheduled`, `running`, `ended` |
 * | ended | has its result | `scheduled`, only if that result is unstored and the run is stuck at it |
 *
 * A new `step` or `call` is `running`. The phase is not stored: `phaseOf` derives it from the stored fields,
 * which `StepRecord` explains.
 */
import { strict as assert } from 'node:assert';
import type { StepEnd, StepRecord, Thrown, Unstored } from '../../../storage/formats/stored-tasks.ts';

type StepPhase =
  'waiting' | 'running' | 'scheduled' | 'awaiting permit' | 'awaiting child' | 'child lost' | 'ended';

/** Whether steps of this kind have attempts, failures and retries. */
export const hasAttempts = (kind: StepRecord['kind']): boolean =>
  kind === 'step' || kind === 'call' || kind === 'unstored';

export function phaseOf(step: StepRecord): StepPhase {
  if (step.end !== undefined) return 'ended';
  if (!hasAttempts(step.kind)) return 'waiting';
  if (step.awaits) return step.lostChild === undefined ? 'awaiting child' : 'child lost';
  if (step.asksMs !== undefined) return 'awaiting permit';
  return step.dueMs === undefined ? 'running' : 'scheduled';
}

// ---- Questions that span phases ----

/** In the phases `awaiting child` and `child lost`. */
export const awaitsChild = (step: StepRecord): boolean => step.awaits === true;

export const awaitsPermit = (step: StepRecord): boolean => phaseOf(step) === 'awaiting permit';

/** Whether the receiver of a `call` may have committed it. Then a child may exist, whatever the phase. */
export const mayHaveChild = (step: StepRecord): boolean => step.sinceMs !== undefined;

/**
 * Whether the function of an open `step` may have run without a recorded outcome. That holds in the phase
 * `running`, and in `awaiting permit` if the step needs the permit to repeat such an attempt.
 */
export const mayBeInterrupted = (step: StepRecord): boolean =>
  step.kind === 'step' && step.dueMs === undefined;

/** Whether an open step has failed, and has begun no attempt since. */
export const isFailing = (step: StepRecord): boolean =>
  step.failures !== undefined && step.dueMs !== undefined;

export const isQueuedAt = (step: StepRecord, limiter: string | undefined): boolean =>
  awaitsPermit(step) && step.limiter === limiter;

/** The stored name of the sleep in which a compensation waits for its siblings. A replay knows it by that. */
export const GATE = '(other steps)';
export const isGate = (step: StepRecord | undefined): boolean => step?.kind === 'sleep' && step.name === GATE;

// ---- Events ----

export type StepEvent =
  /** The next attempt of a `step` is due. */
  | { readonly type: 'attempt' }
  /** A `step` is `running`, but its function has not begun, and may not begin yet. */
  | { readonly type: 'postpone'; readonly nowMs: number }
  /** An attempt of a `call` is due. */
  | {
      readonly type: 'call';
      readonly to: string;
      readonly attempted: Pick<StepRecord, 'sinceMs' | 'isHeld'> | undefined;
    }
  | {
      readonly type: 'failure';
      readonly error: string;
      readonly thrown?: Thrown | undefined;
      readonly retryAtMs: number;
      /** Whether the attempt had a result, which the storage did not take. */
      readonly isLost: boolean;
      /** Whether the receiver will refuse this idempotency key again. */
      readonly isRefused: boolean;
      /** Since when the receiver may have committed the call. Undefined if it surely has not. */
      readonly sinceMs: number | undefined;
    }
  /** The attempt has lost its permit for the first time, and is repeated. */
  | { readonly type: 'revoked' }
  /** The step has ended its OS process too often. */
  | { readonly type: 'crash loop'; readonly error: string; readonly nowMs: number }
  | { readonly type: 'request permit'; readonly limiter: string; readonly nowMs: number }
  /** The step has its permit, for which it has waited at `place`. */
  | { readonly type: 'granted'; readonly place: number | undefined; readonly nowMs: number }
  /** The step no longer wants a permit. */
  | { readonly type: 'leave queue' }
  /** The receiver has started a child. Or the call is cancelled, and the receiver must confirm that. */
  | { readonly type: 'await child' }
  /** The receiver has started a child. The step keeps this fact after its end. */
  | { readonly type: 'note child' }
  /** The last attempt of a call has failed, but the receiver may have committed it, and must say so. */
  | { readonly type: 'give up' }
  /** The receiver has confirmed the cancellation. The step ends when the body gets that cancellation. */
  | { readonly type: 'child cancelled' }
  | { readonly type: 'child lost'; readonly how: NonNullable<StepRecord['lostChild']> }
  /** The run asks its children again, because a lost one may have been restored. */
  | { readonly type: 'ask child' }
  /** The effects of `beamish tasks retry`. */
  | {
      readonly type: 'retry attempt' | 'retry permit' | 'retry child';
      readonly nowMs: number;
      /** Whether a refused call gets a new idempotency key, although it may have committed. */
      readonly isForced?: boolean;
    }
  /** `isPassed`: the body has begun steps since this unstored one. `scope`: the innermost open one. */
  | {
      readonly type: 'reopen';
      readonly nowMs: number;
      readonly isPassed: boolean;
      readonly scope: number | undefined;
    }
  /** A deploy has put a new scope around the step. */
  | { readonly type: 'wrap'; readonly scope: number }
  | { readonly type: 'end'; readonly end: StepEnd; readonly isUnstored?: true | undefined };

const CHILD: readonly StepPhase[] = ['awaiting child', 'child lost'];
const OPEN: readonly StepPhase[] = ['waiting', 'running', 'scheduled', 'awaiting permit', ...CHILD];

/** The phases in which each event may come. */
export const STEP_EVENTS: Readonly<Record<StepEvent['type'], readonly StepPhase[]>> = {
  attempt: ['scheduled'],
  postpone: ['running'],
  call: ['running', 'scheduled'],
  failure: ['running'],
  revoked: ['running'],
  'crash loop': ['running'],
  'request permit': ['running', 'scheduled', 'awaiting permit'],
  granted: ['awaiting permit'],
  'leave queue': ['awaiting permit'],
  'await child': ['running', 'scheduled', ...CHILD],
  'note child': ['running', 'scheduled'],
  'give up': ['scheduled'],
  'child cancelled': CHILD,
  'child lost': CHILD,
  'ask child': ['child lost'],
  'retry attempt': ['scheduled', 'awaiting permit'],
  'retry permit': ['awaiting permit'],
  'retry child': ['child lost'],
  reopen: ['ended'],
  wrap: OPEN,
  end: OPEN,
};

const WHILE_OPEN = [
  'dueMs',
  'sinceMs',
  'isHeld',
  'awaits',
  'givesUp',
  'asksMs',
  'place',
  'wasRevoked',
  'unstored',
] as const;

/** A limiter may have lost its queue, so a step asks again after this, and whenever its wait has doubled. */
const ASKS_AGAIN_MS = 3_600_000;

/** Returns the step's record after an event. The old record stays as it is, because a write may need it. */
export function nextStep(step: StepRecord, event: StepEvent): StepRecord {
  const phase = phaseOf(step);
  if (!STEP_EVENTS[event.type].includes(phase))
    assert.fail(
      `the step "${step.name}" got the event "${event.type}" in the phase "${phase}". This is a bug of Beamish`,
    );
  switch (event.type) {
    case 'attempt':
      assert(step.kind === 'step', 'the attempt of a call must record its receiver');
      return without(step, 'dueMs');
    case 'postpone':
      assert(step.kind === 'step', 'a call that has not begun needs no mark, because it has no `sinceMs`');
      return { ...step, dueMs: event.nowMs };
    case 'call':
      assert(step.kind === 'call', 'only a call has a receiver');
      assert(!mayHaveChild(step) || step.to === event.to, 'a call that may have run keeps its receiver');
      if (event.attempted === undefined) return without(step, 'dueMs', 'isRefused');
      return { ...without(step, 'dueMs', 'isRefused', 'isHeld'), to: event.to, ...event.attempted };
    case 'failure':
      return {
        ...without(step, 'wasLost', 'sinceMs', 'thrown', 'place'),
        failures: (step.failures ?? 0) + 1,
        error: event.error,
        ...(event.thrown && { thrown: event.thrown }),
        dueMs: event.retryAtMs,
        ...(event.isLost && { wasLost: true }),
        ...(event.sinceMs !== undefined && { sinceMs: event.sinceMs }),
        ...(event.isRefused && { isRefused: true }),
      };
    case 'revoked':
      return { ...step, wasRevoked: true };
    case 'crash loop':
      // The step becomes `scheduled`, because a cancellation would repeat a `running` one. No failure is
      // counted, but even a `failures` of 0 makes `isFailing` true, so that an operator can retry the step.
      return {
        ...without(step, 'thrown'),
        failures: step.failures ?? 0,
        error: event.error,
        dueMs: event.nowMs,
      };
    case 'request permit':
      assert(step.kind === 'step', 'only a step has a limiter');
      return withRequest(step, event.limiter, event.nowMs);
    case 'granted':
      return {
        ...without(step, 'asksMs'),
        ...(event.place !== undefined && { place: event.place }),
        // The step was due when it asked. A later time comes from a clock that has been corrected since.
        ...(step.dueMs !== undefined && { dueMs: Math.min(step.dueMs, event.nowMs) }),
      };
    case 'leave queue':
      return without(step, 'asksMs');
    case 'await child':
    case 'give up':
      assert(step.kind === 'call' && mayHaveChild(step), 'only a call that may have run can have a child');
      return { ...without(step, 'dueMs'), awaits: true, ...(event.type === 'give up' && { givesUp: true }) };
    case 'note child':
      return { ...step, hadChild: true };
    case 'child cancelled':
      return without(step, 'sinceMs', 'awaits', 'givesUp');
    case 'child lost':
      return { ...step, lostChild: event.how };
    case 'ask child':
      return without(step, 'lostChild');
    case 'retry attempt': {
      assert(isFailing(step), 'only a step that has failed gets its attempts again');
      const kept =
        step.isRefused && event.isForced ? withNewKey(without(step, 'isRefused', 'sinceMs')) : step;
      return { ...kept, forgiven: step.failures!, dueMs: event.nowMs };
    }
    case 'retry permit':
      return { ...step, asksMs: event.nowMs };
    case 'retry child': {
      // After an `ended` child, only a new idempotency key runs the method again. After an `unknown` one, the
      // call keeps its key, and so finds the child if that has been restored meanwhile.
      const unsent = without(step, 'lostChild', 'awaits', 'sinceMs', 'givesUp');
      return { ...(step.lostChild === 'ended' ? withNewKey(unsent) : unsent), dueMs: event.nowMs };
    }
    case 'reopen':
      assert(step.kind === 'unstored', 'a step whose result is stored never runs again');
      return {
        ...without(step, 'end', 'scope'),
        ...(event.scope !== undefined && { scope: event.scope }),
        kind: 'step',
        unstored: step.end!.value as Unstored,
        dueMs: event.nowMs,
        // A replay lets an inserted step go before the recorded ones that follow it.
        ...(event.isPassed && { isInserted: true }),
      };
    case 'wrap':
      return { ...step, scope: event.scope };
    case 'end': {
      const { end, isUnstored } = event;
      assert(!isUnstored || hasAttempts(step.kind), 'only a step or a call can lack its result');
      const ended = { ...without(step, ...WHILE_OPEN), end };
      // A step without attempts left keeps `thrown`, because each replay throws the last error again.
      if (end.outcome === 'exhausted') return ended;
      const lack = step.kind === 'call' ? ({ lacksResult: true } as const) : ({ kind: 'unstored' } as const);
      return { ...without(ended, 'thrown'), ...(isUnstored && lack) };
    }
    default:
      return event satisfies never;
  }
}

function withRequest(step: StepRecord, limiter: string, nowMs: number): StepRecord {
  // A step that is in this queue already repeats its request, under the same number.
  const isRepeat = isQueuedAt(step, limiter);
  const permits = (step.permits ?? 0) + (isRepeat ? 0 : 1);
  // An interrupted step has no `dueMs`, so its wait counts from its beginning.
  const waitedMs = isRepeat ? nowMs - (step.dueMs ?? step.beganMs) : 0;
  const asksMs = nowMs + Math.max(ASKS_AGAIN_MS, waitedMs);
  return { ...without(step, 'asksMs'), limiter, permits, asksMs };
}

/** The receiver remembers its answer under the old idempotency key, which contains `refusals`. */
const withNewKey = (step: StepRecord): StepRecord => ({ ...step, refusals: (step.refusals ?? 0) + 1 });

export function without(step: StepRecord, ...fields: readonly (keyof StepRecord)[]): StepRecord {
  const kept: Partial<Record<keyof StepRecord, unknown>> = {};
  for (const field of Object.keys(step) as (keyof StepRecord)[])
    if (!fields.includes(field)) kept[field] = step[field];
  return kept as StepRecord;
}
