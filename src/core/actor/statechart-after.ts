/**
 * Gives a restored machine the timers of its current states. XState starts the timer of an `after` only when
 * it enters the state, and its event names the delay and the state's id: `xstate.after.5000.order.open`. So
 * after a deploy, a saved timer may belong to no transition, and a transition may have no timer.
 *
 * - An `after` with the same number or name keeps its deadline. If it has fired, it does not fire again,
 *   unless it has got other targets.
 * - Any other `after` counts from the time when its state was entered, if that is known.
 * - Otherwise it takes the deadline of the timer that it replaces, or counts from now. So does a delay that
 *   is a function, because its result may be relative to the time of the call.
 *
 * A missing timer alone does not tell whether an `after` is new or has fired. So each machine's snapshot gets
 * the field `after`, which XState ignores. If a snapshot lacks it, `seemsFired` decides.
 */
import type { AnyActorRef, AnyMachineSnapshot, AnyStateNode, EventObject, StateValue } from 'xstate';
import { show } from '../checks.ts';
import { messageOf } from '../errors.ts';
import { activeStates, isInside, pathOfId, stateName } from './statechart-states.ts';

const PREFIX = 'xstate.after.';

interface After {
  /** The type of its event. */
  readonly type: string;
  readonly delay: number | string;
  /** Where its transitions lead, with `?` for a guard: `?paid cancelled`. Empty if they only run actions. */
  readonly targets: string;
}

/** One `after` of an active state, as the snapshot stores it. */
export interface SavedAfter extends After {
  readonly stateId: string;
  readonly statePath: readonly string[];
  /** When the state was entered, in milliseconds since 1970. */
  readonly startMs?: number | undefined;
  readonly hasFired?: boolean;
}

/** The times of one `after`, in milliseconds since 1970. Without `dueMs`, it has fired. */
interface AfterTimer {
  readonly type: string;
  readonly startMs: number | undefined;
  readonly dueMs: number | undefined;
}

type OldAfter = SavedAfter & AfterTimer;

export const isAfterEvent = ({ type }: EventObject): boolean => type.startsWith(PREFIX);

function aftersOf(state: AnyStateNode): After[] {
  const delays = new Map(state.after.map(({ eventType, delay }) => [eventType, delay as number | string]));
  return [...delays].map(([type, delay]) => {
    const targets = state.after.flatMap(({ eventType, guard, target = [] }) =>
      eventType === type ? target.map(({ path }) => `${guard ? '?' : ''}${path.join('.') || '#'}`) : [],
    );
    return { type, delay, targets: targets.join(' ') };
  });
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

interface RestoredMachine {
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
  return [...owned].flatMap(([state, olds]) => {
    // A state that stands in the place of a vanished one comes from `upgrade`, so nothing has fired in it.
    const isNew = olds.length === 0 && orphans.some(({ statePath }) => isInPlaceOf(state.path, statePath));
    const isUnrecorded = unrecorded.includes(state) && !isNew;
    return timersOf(state, olds, (one) => isUnrecorded && seemsFired(one, state, unrecorded), restored);
  });
}

/**
 * Decides on an `after` that has neither a timer nor a record. A lost timeout is worse than a guard that is
 * asked again. So one with a target has fired only if it cannot leave its state, and that target is active.
 */
function seemsFired({ type }: After, state: AnyStateNode, active: readonly AnyStateNode[]): boolean {
  const targets = state.after.flatMap(({ eventType, target = [] }) => (eventType === type ? target : []));
  // An initial state, or a region, is active without any transition.
  const wasEntered = (one: AnyStateNode): boolean =>
    one !== state &&
    ((one.parent!.type === 'compound' && !one.parent!.initial.target.includes(one)) ||
      wasEntered(one.parent!));
  return (
    targets.every((one) => isInside(one, state)) &&
    (targets.length === 0 || targets.some((one) => active.includes(one) && wasEntered(one)))
  );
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
  if (!Number.isNaN(+key)) return { type, delay: +key, targets: '', stateId, statePath: pathOfId(stateId) };
  // The name of a delay may contain dots, as ids do.
  const id = states.find((state) => stateId === state.id || stateId.endsWith(`.${state.id}`))?.id ?? stateId;
  const delay = type.slice(PREFIX.length, -id.length - 1);
  return { type, delay, targets: '', stateId: id, statePath: pathOfId(id) };
}

/**
 * Finds the state of each old `after`: by its id, else by its path. A state that `upgrade` has renamed has
 * neither, so it continues an old state with which it shares a delay. The timers of a state that has no
 * `after` any more may have moved to a state around it.
 */
function byState(
  states: readonly AnyStateNode[],
  olds: readonly OldAfter[],
): { readonly owned: ReadonlyMap<AnyStateNode, OldAfter[]>; readonly orphans: readonly OldAfter[] } {
  const owned = new Map<AnyStateNode, OldAfter[]>();
  for (const state of states) if (state.after.length > 0) owned.set(state, []);
  let orphans = olds;
  const rules: ((state: AnyStateNode, old: OldAfter) => boolean)[] = [
    ({ id }, { stateId }) => id === stateId,
    ({ path }, { statePath }) => path.length > 0 && path.join('.') === statePath.join('.'),
    ({ after }, old) => after.some(({ delay }) => delay === old.delay),
    (state, { stateId }) => states.some((inner) => inner.id === stateId && isInside(inner, state)),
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

/** @param firedUnrecorded - whether an `after` has fired although `olds` does not say so */
function timersOf(
  state: AnyStateNode,
  olds: readonly OldAfter[],
  firedUnrecorded: (after: After) => boolean,
  restored: RestoredMachine,
): AfterTimer[] {
  const { actor, nowMs } = restored;
  const { machine } = actor.getSnapshot() as AnyMachineSnapshot;
  const startMs = olds.find((old) => old.startMs !== undefined)?.startMs;
  const timers: AfterTimer[] = [];
  const replaced = new Set(olds);
  const take = (matches: (old: OldAfter) => boolean): OldAfter | undefined => {
    const old = [...replaced].find(matches);
    if (old !== undefined) replaced.delete(old);
    return old;
  };
  const firedAs = ({ targets }: After, old: OldAfter): boolean =>
    old.dueMs === undefined && (targets === '' || targets === old.targets);
  const changed: (After & { readonly ms: number | undefined })[] = [];
  for (const after of aftersOf(state)) {
    const { type, delay } = after;
    const same = take((old) => old.delay === delay && (old.dueMs !== undefined || firedAs(after, old)));
    const ms: unknown = typeof delay === 'number' ? delay : machine.implementations.delays[delay];
    if (same !== undefined) timers.push({ type, startMs, dueMs: same.dueMs });
    else changed.push({ ...after, ms: typeof ms === 'number' ? ms : undefined });
  }

  // Nothing tells which new delay replaces which old one. We assume that their order is the same: those that
  // have fired come first, and those with a target come last.
  changed.sort(
    (a, b) => +!b.targets - +!a.targets || (a.ms ?? Number.MAX_VALUE) - (b.ms ?? Number.MAX_VALUE),
  );
  const deadlines = [...replaced]
    .flatMap(({ dueMs }) => dueMs ?? [])
    .filter(Number.isFinite)
    .sort((a, b) => a - b);
  for (const [i, after] of changed.entries()) {
    const { type, delay, ms } = after;
    const deadline = deadlines[i - changed.length + deadlines.length];
    const endMs = startMs === undefined || ms === undefined ? undefined : startMs + ms;
    const mayHaveFired = deadline === undefined && (endMs ?? nowMs) <= nowMs;
    if (mayHaveFired && (firedUnrecorded(after) || take((old) => firedAs(after, old))))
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
