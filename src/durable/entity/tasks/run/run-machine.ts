/**
 * The life of one run, as a machine without I/O. Its state is the run's head. `nextHead` is the only code
 * that changes a head, and it asserts that each event comes in a phase that allows it. The phase is the
 * stored `status`.
 *
 * | Phase | The run | What comes next |
 * |---|---|---|
 * | running | has an attempt under way, or a result for its body. The key needs a process at once | `waiting`, `stuck`, `done`, `failed` |
 * | waiting | needs no process before `wakeMs`, a message, a change of the state, or a free slot of `perNode` | `running`, `stuck`, `done`, `failed` |
 * | stuck | keeps its steps, and waits for an operator, for new code, or for a scope's timeout at `wakeMs` | `running`; `failed` by force |
 * | done, failed | has ended. Only its times and its error stay | |
 *
 * Beside the phase, an open run goes through the phases of a cancellation:
 *
 * | Cancellation | Meaning |
 * |---|---|
 * | none | Nobody has cancelled the run. |
 * | requested | The run waits for its running steps, its children and its shields, and begins no other attempt. |
 * | thrown | The body has got `TaskCancelledError`, and may begin new steps to compensate. |
 *
 * If the body ends while scopes are open, the run is *closing*. Like a scope, it then cancels all steps
 * outside of shields, including later ones, and awaits them. That does not change the run's outcome.
 */
import { strict as assert } from 'node:assert';
import type { QueuedRun } from '../../../storage/formats/stored-sends.ts';
import type { RunStatus, StoredTask } from '../../../storage/formats/stored-tasks.ts';
import { withoutRecipient } from './outcome.ts';

export type Head = Omit<StoredTask, 'steps'>;

export type CancelPhase = 'none' | 'requested' | 'thrown';

export const cancelPhaseOf = ({ cancel }: Head): CancelPhase =>
  cancel === undefined ? 'none' : cancel.isThrown ? 'thrown' : 'requested';

export const isActive = ({ status }: Head): boolean => status === 'running' || status === 'waiting';

/** How a run has ended. A run with an error has failed. `step` is the label of the step that threw it. */
export interface RunEnd {
  readonly error?: string | undefined;
  readonly code?: string | undefined;
  readonly step?: string | undefined;
  /** Set if the history keeps the input of the failed run. */
  readonly hasInput?: true | undefined;
}

export type RunEvent =
  /** The run has work now. */
  | { readonly type: 'run' }
  /** Without `wakeMs`, only a message or a change of the state ends the wait. */
  | { readonly type: 'wait'; readonly wakeMs: number | undefined }
  /** A step waits for a slot. Only this host knows of that, so the run stays due for any other. */
  | { readonly type: 'await slot' }
  | {
      readonly type: 'get stuck';
      readonly nowMs: number;
      /** Names this start of the node. Any other start may have new code, and tries the run again. */
      readonly host: string;
      readonly error: string;
      readonly step: string | undefined;
      /** Set if `step` has no attempts left. */
      readonly isExhausted: true | undefined;
      /** Set if the body has used the result of `step`, which could not be stored. */
      readonly usesUnstored: true | undefined;
      /** When the timeout of a scope reaches the step that has no attempts left. */
      readonly wakeMs: number | undefined;
    }
  | { readonly type: 'resume' }
  /** `steps`: how many steps have begun so far. The head has that number as `cancel.asked`. */
  | { readonly type: 'cancel'; readonly steps: number }
  | { readonly type: 'throw cancellation' }
  /** The body has ended while scopes are open. */
  | { readonly type: 'close' }
  | ({ readonly type: 'finish'; readonly nowMs: number } & RunEnd)
  /** This many runs are now queued behind this one. */
  | { readonly type: 'queue'; readonly length: number }
  /** The parent no longer waits for the outcome. */
  | { readonly type: 'lose parent' }
  /** A later run of this task has ended uncancelled, so the task leaves `cancelledTasks`. */
  | { readonly type: 'allow start'; readonly task: string }
  /** When the run next asks whether its children still exist. Undefined if it has none. */
  | { readonly type: 'plan question'; readonly atMs: number | undefined };

const ACTIVE: readonly RunStatus[] = ['running', 'waiting'];
const OPEN: readonly RunStatus[] = [...ACTIVE, 'stuck'];

/** The phases in which each event may come. */
export const RUN_EVENTS: Readonly<Record<RunEvent['type'], readonly RunStatus[]>> = {
  run: ACTIVE,
  wait: ACTIVE,
  'await slot': ACTIVE,
  'get stuck': ACTIVE,
  resume: ['stuck'],
  cancel: OPEN,
  'throw cancellation': ACTIVE,
  close: ACTIVE,
  finish: OPEN,
  queue: OPEN,
  'lose parent': OPEN,
  'allow start': OPEN,
  'plan question': OPEN,
};

export type NewRun = QueuedRun & Pick<Head, 'rules' | 'hasArgsApart'>;

export function firstHead(name: string, { trace, ...run }: NewRun, nowMs: number): Head {
  return { name, status: 'running', startedMs: nowMs, ...run, wakeMs: nowMs, ...(trace && { trace }) };
}

/** Returns the head after an event. That is the same object if nothing changes, which spares a write. */
export function nextHead(head: Head, event: RunEvent): Head {
  if (!RUN_EVENTS[event.type].includes(head.status))
    assert.fail(
      `a run of "${head.name}" got the event "${event.type}" in the phase "${head.status}". This is a bug of Beamish`,
    );
  switch (event.type) {
    case 'run':
      // Any past time wakes the key. A constant one spares the storage an update of its index.
      return changed(head, { status: 'running', wakeMs: head.startedMs, awaitsSlot: undefined });
    case 'wait':
      return changed(head, { status: 'waiting', wakeMs: event.wakeMs, awaitsSlot: undefined });
    case 'await slot':
      return changed(head, { status: 'waiting', wakeMs: head.startedMs, awaitsSlot: true });
    case 'get stuck': {
      const { nowMs: stoppedMs, host: stuckOn, error, step, isExhausted, usesUnstored, wakeMs } = event;
      const reason = { error, step, isExhausted, usesUnstored };
      return changed(head, { status: 'stuck', stoppedMs, stuckOn, wakeMs, ...reason, awaitsSlot: undefined });
    }
    case 'resume':
      return changed(head, { ...NOT_STUCK, status: 'running', wakeMs: head.startedMs });
    case 'cancel':
      assert(cancelPhaseOf(head) === 'none', 'a run is cancelled only once');
      return changed(head, { cancel: { asked: event.steps, isThrown: false } });
    case 'throw cancellation':
      assert(cancelPhaseOf(head) === 'requested', 'the body gets a requested cancellation only once');
      return changed(head, { cancel: { ...head.cancel!, isThrown: true } });
    case 'close':
      return changed(head, { isClosing: true });
    case 'finish': {
      const { name, run, startedMs } = head;
      const { nowMs: stoppedMs, error, code, step, hasInput } = event;
      const status = error === undefined ? 'done' : 'failed';
      // An ended run keeps no other field of the old head. An empty label is not stored.
      const ended: Head = { name, run, status, startedMs, args: [] };
      return changed(ended, { stoppedMs, error, code, step: step || undefined, hasInput });
    }
    case 'queue':
      return changed(head, { queued: event.length || undefined });
    case 'lose parent':
      assert(head.caller !== undefined, 'only a run with a caller has a parent');
      return changed(head, { caller: withoutRecipient(head.caller) });
    case 'allow start': {
      const others = head.cancelledTasks?.filter((name) => name !== event.task);
      return changed(head, { cancelledTasks: others?.length ? others : undefined });
    }
    case 'plan question':
      return changed(head, { asksMs: event.atMs });
    default:
      return event satisfies never;
  }
}

/** An undefined value removes its field. */
type Fields = { readonly [Name in keyof Head]?: Head[Name] | undefined };

const NOT_STUCK: Fields = {
  stoppedMs: undefined,
  stuckOn: undefined,
  error: undefined,
  step: undefined,
  isExhausted: undefined,
  usesUnstored: undefined,
};

/** Returns a copy with these fields, or `head` itself if each of them is identical already. */
function changed(head: Head, fields: Fields): Head {
  // Each commit of a run comes here, and `Object.entries` would take five times as long as these loops.
  const before: Record<string, unknown> = head;
  const given: Record<string, unknown> = fields;
  let isSame = true;
  for (const name in given) isSame &&= before[name] === given[name];
  if (isSame) return head;
  const after: Record<string, unknown> = {};
  for (const name in before) if (!(name in given)) after[name] = before[name];
  for (const name in given) if (given[name] !== undefined) after[name] = given[name];
  return after as unknown as Head;
}
