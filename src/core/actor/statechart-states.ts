import type { AnyActorLogic, AnyStateNode, Snapshot, StateValue } from 'xstate';
import { snapshotData } from './statechart-snapshot.ts';

/** One state of a machine with its inner states, as the dashboard shows it. */
export interface ChartState {
  readonly name: string;
  readonly type: AnyStateNode['type'];
  readonly isActive: boolean;
  readonly events: readonly ChartEvent[];
  readonly states: readonly ChartState[];
}

export interface ChartEvent {
  /**
   * The type of the event. Events that XState makes are named as in the configuration: `after 1000 ms`,
   * `always`, `onDone`.
   */
  readonly name: string;
  /** Whether another process can send it. */
  readonly canBeSent: boolean;
  /** The names of the states to which it can lead. Empty if the machine stays in its state. */
  readonly targets: readonly string[];
}

type Transition = Pick<NonNullable<AnyStateNode['always']>[number], 'target'> & {
  readonly delay?: number | string;
};

/** Returns the outermost state and the context, or undefined if the logic is no machine. */
export function machineOf(
  logic: AnyActorLogic,
  snapshot: Snapshot<unknown>,
): { readonly states: ChartState; readonly context: unknown } | undefined {
  const { root } = logic as { readonly root?: AnyStateNode };
  if (root?.states === undefined) return undefined;
  const { value, context } = snapshotData(snapshot);
  return { states: describe(root, true, value as StateValue), context };
}

/** @param value - the active states inside of this one */
function describe(node: AnyStateNode, isActive: boolean, value: StateValue | undefined): ChartState {
  const inner = typeof value === 'string' ? { [value]: undefined } : (value ?? {});
  return {
    name: node.key,
    type: node.type,
    isActive,
    events: [
      ...[...node.transitions].map(([event, transitions]) => describeEvent(event, transitions)),
      ...(node.always?.length ? [describeEvent('always', node.always)] : []),
    ],
    states: Object.values(node.states).map((state: AnyStateNode) =>
      describe(state, isActive && Object.hasOwn(inner, state.key), inner[state.key]),
    ),
  };
}

function describeEvent(type: string, transitions: readonly Transition[]): ChartEvent {
  const delay = transitions[0]?.delay;
  const [, what] = /^xstate\.(done|error|snapshot)\./.exec(type) ?? [];
  return {
    name:
      delay !== undefined
        ? `after ${delay}${typeof delay === 'number' ? ' ms' : ''}`
        : what !== undefined
          ? `on${what[0]!.toUpperCase()}${what.slice(1)}`
          : type,
    // `*` and `mouse.*` stand for many events.
    canBeSent: type !== 'always' && !type.startsWith('xstate.') && !type.endsWith('*'),
    targets: [...new Set(transitions.flatMap(({ target }) => target?.map(({ key }) => key) ?? []))],
  };
}

/** Returns the name and the value of each state that a value names directly. */
export function innerStates(value: StateValue): [key: string, value: StateValue][] {
  return typeof value === 'string' ? [[value, {}]] : (Object.entries(value) as [string, StateValue][]);
}

/** Returns a state, and the states inside of it that `value` names. */
export function activeStates(state: AnyStateNode, value: StateValue): AnyStateNode[] {
  return [state, ...innerStates(value).flatMap(([key, rest]) => activeStates(state.states[key]!, rest))];
}

/** A state counts as inside of itself. */
export function isInside(state: AnyStateNode, outer: AnyStateNode): boolean {
  return outer.path.every((key, i) => state.path[i] === key);
}

/** Unless a state has an `id` of its own, its id is that of the machine and its path: `order.open.unpaid`. */
export const pathOfId = (id: string): string[] => id.split('.').slice(1);

export const stateName = (path: readonly string[]): string => `"${path.join('.') || '(root)'}"`;
