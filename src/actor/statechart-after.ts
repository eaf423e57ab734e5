/**
 * Gives a restored machine the timers of its current states. XState starts the timer of an `after` only when
 * it enters the state, and its event names the delay and the state's id: `xstate.after.5000.order.open`. So
 * after a deploy, a saved timer may belong to no transition, and a transition may have no timer.
 *
 * - An `after` with the same number or name keeps its deadline. If it has fired, it does not fire again.
 * - Any other `after` counts from the time when its state was entered, if that is known.
 * - Otherwise it takes the deadline of the timer that it replaces, or counts from now. So does a delay that
 *   is a function, because its result may be relative to the time of the call.
 *
 * A missing timer alone does not tell whether an `after` is new or has fired. So each machine's snapshot gets
 * the field `after`, which XState ignores. If a snapshot lacks it, an `after` that may have fired counts as
 * fired.
 */
import type { AnyActorRef, AnyMachineSnapshot, AnyStateNode, EventObject, StateValue } from 'xstate';
import { show } from '../checks.ts';
import { messageOf } from '../errors.ts';
import { activeStates, isInside, pathOfId, stateName } from './statechart-states.ts';

const PREFIX = 'xstate.after.';

/** One `after` of an active state, as the snapshot stores it. */
export interface SavedAfter {
  /** The type of its event. */
  readonly type: string;
  readonly delay: number | string;
  readonly stateId: string;
  readonly statePath: readonly string[];
  /** When the state was entered, in milliseconds since 1970. */
  readonly startMs?: number | undefined;
  readonly hasFired?: boolean;
}

/** The times of one `after`, in milliseconds since 1970. Without `dueMs`, it has fired. */
export interface AfterTimer {
  readonly type: string;
  readonly startMs: number | undefined;
  readonly dueMs: number | undefined;
}

type OldAfter = SavedAfter & AfterTimer;

interface After {
  readonly type: string;
  readonly delay: number | string;
}

export const isAfterEvent = ({ type }: EventObject): boolean => type.startsWith(PREFIX);

function aftersOf(state: AnyStateNode): After[] {
  const delays = new Map(state.after.map(({ eventType, delay }) => [eventType, delay as number | string]));
  return [...delays].map(([type, delay]) => ({ type, delay }));
}

/** Returns the field `after` for the saved snapshot of a machine. */
export function savedAfters(
  { machine, value, status }: AnyMachineSnapshot,
  timerOf: (type: string) => Pick<SavedAfter, 'startMs' | 'hasFired'>,
): SavedAfter[] {
  if (status !== 'active') return [];
  return activeStates(machine.root, value).flatMap((state) =>
    aftersOf(state).map((after) => ({
      ...after,
      stateId: state.id,
      statePath: state.path,
      ...timerOf(after.type),
    })),
  );
}

export interface RestoredMachine {
  /** It has not started yet. */
  readonly actor: AnyActorRef;
  readonly saved: { readonly value: StateValue; readonly after?: readonly SavedAfter[] };
  /** The saved timers of its `after` transitions. */
  readonly delays: readonly { readonly event: EventObject; readonly dueMs: number }[];
  readonly nowMs: number;
  /** Makes the error for a problem of this machine. */
  readonly fail: (problem: string, cause?: unknown) => Error;
}

/** Returns a timer for each `after` of the active states. */
export function restoredAfters(restored: RestoredMachine): AfterTimer[] {
  const { machine, value } = restored.actor.getSnapshot() as AnyMachineSnapshot;
  const states = activeStates(machine.root, value);
  const { owned, orphans } = byState(states, oldAfters(restored, states));
  const { after, value: savedValue } = restored.saved;
  const unrecorded = after === undefined ? activeStates(machine.root, savedValue) : [];
  return states.flatMap((state) => {
    const olds = owned.get(state)!;
    // A state that stands in the place of a vanished one comes from `upgrade`, so nothing has fired in it.
    const isNew = olds.length === 0 && orphans.some(({ statePath }) => isInPlaceOf(state.path, statePath));
    return timersOf(state, olds, unrecorded.includes(state) && !isNew, restored);
  });
}

const isInPlaceOf = (path: readonly string[], old: readonly string[]): boolean =>
  old.length > 0 && path.length >= old.length && old.slice(0, -1).every((key, i) => path[i] === key);

function oldAfters({ saved, delays }: RestoredMachine, states: readonly AnyStateNode[]): OldAfter[] {
  const pending = delays.map(({ event: { type }, dueMs }) => {
    const after = saved.after?.find((one) => one.type === type) ?? fromEventType(type, states);
    const startMs = after.startMs ?? (typeof after.delay === 'number' ? dueMs - after.delay : undefined);
    return { ...after, startMs, dueMs };
  });
  const fired = (saved.after ?? []).filter(({ hasFired }) => hasFired);
  return [...pending, ...fired.map((after) => ({ ...after, startMs: after.startMs, dueMs: undefined }))];
}

function fromEventType(type: string, states: readonly AnyStateNode[]): SavedAfter {
  for (const state of states) {
    const after = aftersOf(state).find((one) => one.type === type);
    if (after !== undefined) return { ...after, stateId: state.id, statePath: state.path };
  }
  const [, key = '', stateId = ''] = /^(\d+\.\d+|[^.]*)\.(.*)$/s.exec(type.slice(PREFIX.length)) ?? [];
  if (!Number.isNaN(+key)) return { type, delay: +key, stateId, statePath: pathOfId(stateId) };
  // The name of a delay may contain dots, as ids do.
  const id = states.find((state) => stateId === state.id || stateId.endsWith(`.${state.id}`))?.id ?? stateId;
  return { type, delay: type.slice(PREFIX.length, -id.length - 1), stateId: id, statePath: pathOfId(id) };
}

/**
 * Finds the state of each old `after`: by its id, else by its path. A state that `upgrade` has renamed has
 * neither, so it continues an old state with which it shares a delay.
 */
function byState(
  states: readonly AnyStateNode[],
  olds: readonly OldAfter[],
): { readonly owned: ReadonlyMap<AnyStateNode, OldAfter[]>; readonly orphans: readonly OldAfter[] } {
  const owned = new Map(states.map((state): [AnyStateNode, OldAfter[]] => [state, []]));
  let orphans = olds;
  const rules: ((state: AnyStateNode, old: OldAfter) => boolean)[] = [
    ({ id }, { stateId }) => id === stateId,
    ({ path }, { statePath }) => path.length > 0 && path.join('.') === statePath.join('.'),
    ({ after }, old) => after.some(({ delay }) => delay === old.delay),
    // The root comes last, because a custom id of another state looks like the id of a root.
    ({ path }, { statePath }) => path.length === 0 && statePath.length === 0,
  ];
  for (const belongs of rules)
    for (const [state, own] of owned) {
      const found = own.length > 0 ? undefined : orphans.find((old) => belongs(state, old));
      own.push(...orphans.filter(({ stateId }) => stateId === found?.stateId));
      orphans = orphans.filter((old) => !own.includes(old));
    }
  return { owned, orphans };
}

/** @param isUnrecorded - whether `olds` lacks the delays that have fired */
function timersOf(
  state: AnyStateNode,
  olds: readonly OldAfter[],
  isUnrecorded: boolean,
  restored: RestoredMachine,
): AfterTimer[] {
  const { actor, nowMs } = restored;
  const { machine, value } = actor.getSnapshot() as AnyMachineSnapshot;
  const startMs = olds.find((old) => old.startMs !== undefined)?.startMs;
  const timers: AfterTimer[] = [];
  const replaced = new Set(olds);
  const changed: (After & { readonly mayStay: boolean; readonly ms: number | undefined })[] = [];
  for (const after of aftersOf(state)) {
    const { type, delay } = after;
    const mayStay = mayStayIn(state, type, activeStates(machine.root, value));
    const same = olds.find((old) => old.delay === delay);
    if (same !== undefined) replaced.delete(same);
    if (same !== undefined && (same.dueMs !== undefined || same.type === type || mayStay))
      timers.push({ type, startMs, dueMs: same.dueMs });
    else {
      const ms: unknown = typeof delay === 'number' ? delay : machine.implementations.delays[delay];
      changed.push({ ...after, mayStay, ms: typeof ms === 'number' ? ms : undefined });
    }
  }

  // Nothing tells which new delay replaces which old one. We assume that their order is the same: those that
  // have fired come first, and the one that leaves the state comes last.
  changed.sort((a, b) => +b.mayStay - +a.mayStay || (a.ms ?? Number.MAX_VALUE) - (b.ms ?? Number.MAX_VALUE));
  const deadlines = [...replaced].flatMap(({ dueMs }) => dueMs ?? []).sort((a, b) => a - b);
  const firedCount = isUnrecorded ? changed.length : replaced.size - deadlines.length;
  for (const [i, { type, delay, mayStay, ms }] of changed.entries()) {
    const deadline = deadlines[i - changed.length + deadlines.length];
    const endMs = startMs === undefined || ms === undefined ? undefined : startMs + ms;
    if (mayStay && i < firedCount && deadline === undefined && (endMs ?? nowMs) <= nowMs)
      timers.push({ type, startMs, dueMs: undefined });
    else if (endMs !== undefined || deadline !== undefined)
      timers.push({ type, startMs, dueMs: endMs ?? deadline });
    else {
      const dueMs = nowMs + (ms ?? computed(state, delay, restored));
      timers.push({ type, startMs: startMs ?? nowMs, dueMs });
    }
  }
  return timers;
}

/** Whether an `after` can fire without leaving its state. Only then can an active state have a fired one. */
function mayStayIn(state: AnyStateNode, type: string, active: readonly AnyStateNode[]): boolean {
  // A wildcard of an inner state takes the event first.
  if (active.some((inner) => inner !== state && isInside(inner, state) && inner.transitions.has('*')))
    return true;
  for (const { eventType, guard, target, reenter } of state.after) {
    if (eventType !== type) continue;
    if (target === undefined || (!reenter && target.every((one) => isInside(one, state)))) return true;
    if (guard === undefined) return false;
  }
  return true;
}

/** Calls the function of a named delay. The event that has entered the state is not known any more. */
function computed(state: AnyStateNode, name: number | string, { actor, fail }: RestoredMachine): number {
  const { machine, context } = actor.getSnapshot() as AnyMachineSnapshot;
  const delay: unknown = machine.implementations.delays[name];
  const failed = (how: string, cause?: unknown): Error =>
    fail(
      `the delay "${name}" of the state ${stateName(state.path)} ${how}. Let it return milliseconds for the saved context, without the event. To change the context, raise the entity's \`version\` and add \`upgrade\``,
      cause,
    );
  if (typeof delay !== 'function') throw failed('is not in setup({ delays })');
  let ms: unknown;
  try {
    ms = delay({ context, event: { type: 'xstate.init' }, self: actor, system: actor.system });
  } catch (error) {
    throw failed(`failed: ${messageOf(error)}`, error);
  }
  if (typeof ms !== 'number' || Number.isNaN(ms)) throw failed(`returned ${show(ms)}`);
  return ms;
}
