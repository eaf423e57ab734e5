/**
 * Fits a saved state to the machine of the running code, before XState restores it. XState would crash on a
 * missing state without saying what to do, and would ignore one in a child machine or in a history. It would
 * also drop a child whose logic is missing.
 *
 * XState derives the ids of states, and of invoked actors, from the id of the machine and the names of the
 * states. So this file also replaces the ids that a deploy has changed.
 */
import type { AnyActorLogic, AnyStateMachine, AnyStateNode, StateValue } from 'xstate';
import { show } from '../checks.ts';
import { messageOf } from '../errors.ts';
import { type ActorPath, moveRefs, type Persisted } from './statechart-refs.ts';
import type { StatechartState } from './statechart-state.ts';
import { activeStates, innerStates, isInside, pathOfId, stateName } from './statechart-states.ts';

/** The prefix of the `src` that XState gives to logic that is written in an `invoke`. */
const INLINE = 'xstate.invoke.';

/** The id that XState gives to an `invoke` without one: its index, and the id of its state. */
const POSITION = /^(\d+)\.(.*)$/s;

const UPGRADE = "Raise the entity's `version`, and let `upgrade`";

interface RestoreOptions {
  /** The name of the process for errors: `order/7`. */
  readonly label: string;
  /** Reports an invoke that does not run. The message continues a sentence that begins with `label`. */
  readonly warn: (invoke: string, message: string) => void;
}

/** An actor in the saved state. */
interface Place extends RestoreOptions {
  readonly path: ActorPath;
  /** The new id of each child whose id has changed, by its old path as JSON. */
  readonly newIds: Map<string, string>;
}

type Children = NonNullable<Persisted['children']>;

/** @param path - the actor that has the problem */
export function restoreError(label: string, path: ActorPath, problem: string, cause?: unknown): Error {
  const where = path.length === 0 ? '' : `in its child actor "${path.join('/')}", `;
  return new Error(
    `the state of ${label} cannot be restored, and stays as it is: ${where}${problem}`,
    cause === undefined ? undefined : { cause },
  );
}

const fail = ({ label, path }: Place, problem: string): Error => restoreError(label, path, problem);

/** Returns where `upgrade` finds a field of an actor's snapshot. */
const field = ({ path }: Place, name: string): string =>
  `snapshot${path.map((id) => `.children[${JSON.stringify(id)}].snapshot`).join('')}.${name}`;

/** @throws Error if the machine has no place for a state, a history or a child that may still be needed */
export function fitted(logic: AnyActorLogic, saved: unknown, options: RestoreOptions): StatechartState {
  const place: Place = { ...options, path: [], newIds: new Map() };
  const { snapshot, delays = [] } = (saved ?? {}) as Partial<StatechartState>;
  if (typeof snapshot !== 'object' || snapshot === null || !Array.isArray(delays))
    throw fail(
      place,
      `expected { snapshot, delays }, got ${show(saved)}. Let \`upgrade\` return that form, and raise the entity's \`version\` if you have not yet`,
    );
  const state = { snapshot: fitActor(logic, snapshot, place), delays };
  if (place.newIds.size === 0) return state;
  const move = (path: ActorPath): ActorPath =>
    path.map((id, i) => place.newIds.get(JSON.stringify(path.slice(0, i + 1))) ?? id);
  const moved = delays.map(({ from, to, ...rest }) => ({
    ...rest,
    from: move(from),
    to: 'process' in to ? to : move(to),
  }));
  return moveRefs({ ...state, delays: moved }, move);
}

const isMachine = (logic: unknown): logic is AnyStateMachine =>
  (logic as AnyStateMachine | undefined)?.root?.states !== undefined;

function fitActor(machine: unknown, saved: Persisted, place: Place): Persisted {
  if (!isMachine(machine) || saved.status === 'error') return saved;
  checkValue(machine.root, saved.value, place);
  return {
    ...saved,
    historyValue: saved.status === 'active' ? fitHistory(machine.root, saved.historyValue ?? {}, place) : {},
    children: fitChildren(machine, saved, place),
  };
}

function checkValue(state: AnyStateNode, value: StateValue | undefined, place: Place): void {
  const refuse = (problem: string): Error =>
    fail(place, `${problem}. ${UPGRADE} change ${field(place, 'value')} to a state that exists`);
  if (typeof value !== 'string' && (typeof value !== 'object' || value === null))
    throw refuse(`${show(value)} is not the name of a state`);
  const inner = innerStates(value);
  for (const [key, rest] of inner) {
    if (!Object.hasOwn(state.states, key) || state.states[key]!.type === 'history')
      throw refuse(`the machine has no state ${stateName([...state.path, key])}`);
    checkValue(state.states[key]!, rest, place);
  }
  if (inner.length > 1 && state.type !== 'parallel') {
    const names = inner.map(([key]) => stateName([...state.path, key]));
    throw refuse(`the states ${names.join(' and ')} are not parallel`);
  }
}

function allStates(state: AnyStateNode): AnyStateNode[] {
  return [state, ...Object.values<AnyStateNode>(state.states).flatMap(allStates)];
}

/** The old id of the machine may have had no dot, or as many as the new one. */
const hasPathOf = ({ path, machine }: AnyStateNode, id: string): boolean =>
  [0, pathOfId(machine.id).length].some((dots) => path.join('.') === pathOfId(id).slice(dots).join('.'));

/** Returns the states themselves, and not their ids: older versions of XState accept only those. */
function fitHistory(
  root: AnyStateNode,
  saved: NonNullable<Persisted['historyValue']>,
  place: Place,
): Record<string, AnyStateNode[]> {
  const find = (states: AnyStateNode[], id: string): AnyStateNode | undefined =>
    states.find((state) => state.id === id) ?? states.find((state) => hasPathOf(state, id));
  const states = allStates(root);
  const histories = states.filter(({ type }) => type === 'history');
  const used = Object.keys(saved).map((id) => find(histories, id));
  const unused = histories.filter((state) => !used.includes(state));
  const history: Record<string, AnyStateNode[]> = {};
  for (const [historyId, remembered] of Object.entries(saved)) {
    const entry = `${field(place, 'historyValue')}[${JSON.stringify(historyId)}]`;
    const parent = historyId.includes('.') ? find(states, historyId.replace(/\.[^.]*$/, '')) : undefined;
    const owner = find(histories, historyId) ?? unused.find((state) => state.parent === parent);
    if (owner === undefined) {
      // The history state was removed, so no transition can ask for this history.
      if (parent !== undefined || unused.length === 0) continue;
      throw fail(
        place,
        `the machine has no history state "${historyId}". ${UPGRADE} delete ${entry}, or move it to a key such as "${unused[0]!.id}"`,
      );
    }
    const inner = states.filter((state) => state !== owner.parent && isInside(state, owner.parent!));
    history[owner.id] = remembered.map(({ id }) => {
      const state = find(inner, id);
      if (state !== undefined) return state;
      throw fail(
        place,
        `the machine has no state "${id}", which the history state ${stateName(owner.path)} remembers. ${UPGRADE} change or delete ${entry}`,
      );
    });
  }
  return history;
}

interface Invoke {
  readonly state: AnyStateNode;
  readonly index: number;
  readonly id: string;
  readonly src: string;
  readonly logic: unknown;
  readonly input: unknown;
  /** What XState reads from a stored child, and not from its invoke. */
  readonly settings: { readonly systemId: string | undefined; readonly syncSnapshot: boolean };
}

function invokesOf(states: readonly AnyStateNode[], machine: AnyStateMachine): Invoke[] {
  return states.flatMap((state) =>
    state.invoke.map(({ id, src, input, systemId, onSnapshot }, index) => {
      const given = [state.config.invoke].flat()[index]!.src;
      const logic: unknown = typeof given === 'string' ? machine.implementations.actors[given] : given;
      const settings = { systemId, syncSnapshot: onSnapshot !== undefined };
      return { state, index, id, src: src as string, logic, input, settings };
    }),
  );
}

/** The snapshot of a machine is of no use to other logic, and the reverse. */
const canContinue = ({ logic }: Invoke, { snapshot }: Children[string]): boolean =>
  snapshot.status === 'error' || isMachine(logic) === (snapshot.value !== undefined);

/** An active child that no invoke continues. It was spawned, or a deploy has changed its invoke. */
interface OtherChild {
  readonly id: string;
  readonly src: string;
  readonly hasLogic: boolean;
  readonly wasInvoked: boolean;
}

/** Gives a first snapshot to each child that `upgrade` has added without one. */
function withSnapshots({ children = {}, context }: Persisted, active: Invoke[], place: Place): Children {
  const entries = Object.entries(children).map(([id, child]) => {
    const invoke = active.find((one) => one.id === id && one.src === child.src);
    if (child.snapshot !== undefined) return [id, { ...invoke?.settings, ...child }];
    const refuse = (why: string, cure: string): Error =>
      fail(place, `the child actor "${id}" has no snapshot, and ${why}. ${UPGRADE} ${cure}`);
    if (invoke?.logic === undefined || isMachine(invoke.logic))
      throw refuse(
        invoke?.logic ? 'only an event can start a machine' : 'no invoke has its key and its src',
        `delete it from ${field(place, 'children')}`,
      );
    const gone = (name: string) => (): never => {
      throw new Error(`a stored state has no ${name}`);
    };
    const args = Object.defineProperties(
      { context },
      { event: { get: gone('event') }, self: { get: gone('self') } },
    );
    try {
      const input: unknown = typeof invoke.input === 'function' ? invoke.input(args) : invoke.input;
      const snapshot = (invoke.logic as AnyActorLogic).getInitialSnapshot(undefined as never, input);
      return [id, { ...invoke.settings, ...child, snapshot, isInvoked: true }];
    } catch (error) {
      throw refuse(
        `its input has failed (${messageOf(error)})`,
        "give it snapshot: { status: 'active', input }",
      );
    }
  });
  return Object.fromEntries(entries);
}

function fitChildren(machine: AnyStateMachine, saved: Persisted, place: Place): Children {
  const { value, status } = saved;
  const active = invokesOf(activeStates(machine.root, value!), machine);
  const children = withSnapshots(saved, active, place);
  const current = active.filter(
    (one) => children[one.id]?.src === one.src && canContinue(one, children[one.id]!),
  );
  const free = new Set(active.filter((one) => !current.includes(one)));
  const entries: [string, Children[string]][] = [];
  const others: OtherChild[] = [];
  for (const [id, child] of Object.entries(children)) {
    const path = [...place.path, id];
    const isInline = child.src.startsWith(INLINE);
    const isCurrent = current.some((one) => one.id === id);
    const next = isCurrent ? undefined : successor(id, child, [...free], place);
    const logic: unknown =
      next?.logic ??
      (isInline
        ? invokesOf(allStates(machine.root), machine).find(({ src }) => src === child.src)?.logic
        : machine.implementations.actors[child.src]);
    const wasInvoked = child.isInvoked ?? (isInline || POSITION.test(id));
    if (!isCurrent && next === undefined && child.snapshot.status === 'active')
      others.push({ id, src: child.src, hasLogic: logic !== undefined, wasInvoked });
    if (logic === undefined) continue;
    if (next !== undefined) {
      free.delete(next);
      place.newIds.set(JSON.stringify(path), next.id);
    }
    const snapshot = fitActor(logic, child.snapshot, { ...place, path });
    entries.push([next?.id ?? id, { ...child, src: next?.src ?? child.src, snapshot }]);
  }
  if (status !== 'active') return Object.fromEntries(entries);
  const idle = [...free].filter(({ id }) => !entries.some(([key]) => key === id));
  for (const other of others) checkChild(other, idle, place);
  for (const { id, src, state, logic } of idle) {
    const orAdd = `, or raise the entity's \`version\` and let \`upgrade\` add a child with the key "${id}" and the src "${src}"`;
    place.warn(
      `${id} ${src}`,
      `does not run the invoke "${id}" of the state ${stateName(state.path)}, because ${field(place, 'children')} has no such child. Send an event that enters the state again${isMachine(logic) ? '' : orAdd}`,
    );
  }
  return Object.fromEntries(entries);
}

/**
 * A child may go on alone if it has its logic, and may end if a deploy has removed its invoke.
 *
 * @param idle - the invokes of the active states that have no child
 * @throws Error if the child would be lost, or if a state might wait for ever for its result
 */
function checkChild(
  { id, src, hasLogic, wasInvoked }: OtherChild,
  idle: readonly Invoke[],
  place: Place,
): void {
  const remove = `${UPGRADE} delete it from ${field(place, 'children')}`;
  if (!hasLogic && !wasInvoked)
    throw fail(
      place,
      `the child actor "${id}" needs the logic "${src}". Add that to setup({ actors }) again. ${remove} if it is not needed`,
    );
  const heir = hasLogic ? idle.find((one) => one.src === src) : idle[0];
  if (heir === undefined || !wasInvoked) return;
  throw fail(
    place,
    `no invoke continues the child actor "${id}", and an invoke of the state ${stateName(heir.state.path)} has no child. ${remove}, or give it the key "${heir.id}" and the src "${heir.src}"`,
  );
}

/**
 * Returns the `invoke` that continues a child whose state has got another id or name, or whose invoke has got
 * another position, or whose logic has got another name.
 *
 * @param free - the invokes of the active states that have no child
 */
function successor(id: string, child: Children[string], free: Invoke[], place: Place): Invoke | undefined {
  const isInline = child.src.startsWith(INLINE);
  const named = POSITION.test(id) ? undefined : free.find((one) => one.id === id && canContinue(one, child));
  // A child whose logic still exists finishes with that logic.
  if (named !== undefined && !(child.src in named.state.machine.implementations.actors)) {
    const staysInline = isInline && named.src.startsWith(INLINE);
    if (staysInline || isMachine(named.logic) || child.snapshot.status !== 'active') return named;
    throw fail(
      place,
      `the child actor "${id}" has the input for the logic "${child.src}", but its invoke now runs "${named.src}". Restore the old logic. Or raise the entity's \`version\`, and let \`upgrade\` change the child's src in ${field(place, 'children')}, which keeps its input, or replace the child with { src: "${named.src}" }, which gets the new input`,
    );
  }
  const [, index, stateId] = POSITION.exec(isInline ? child.src.slice(INLINE.length) : id) ?? [];
  if (stateId === undefined) return undefined;
  const similar = free.filter(
    (one) => (isInline ? one.src.startsWith(INLINE) : one.src === child.src) && canContinue(one, child),
  );
  const sameState = similar.filter(({ state }) => state.id === stateId);
  const sameIndex = similar.filter((one) => one.index === Number(index));
  const same =
    similar.find((one) => one.id === id) ??
    sameIndex.find(({ state }) => hasPathOf(state, stateId)) ??
    (sameState.length === 1 ? sameState[0] : undefined);
  if (same !== undefined || !isInline) return same ?? similar[0];
  const [guess] = sameIndex;
  if (guess === undefined || allStates(guess.state.machine.root).some((state) => state.id === stateId))
    return undefined;
  // The states of a machine are checked next. Other logic might run with an input that was not meant for it.
  if (sameIndex.length === 1 && isMachine(guess.logic)) return guess;
  throw fail(
    place,
    `the machine has no state "${stateId}", which has invoked the child actor "${id}". ${UPGRADE} delete it from ${field(place, 'children')}, or give it the key "${guess.id}" and the src "${guess.src}"`,
  );
}
