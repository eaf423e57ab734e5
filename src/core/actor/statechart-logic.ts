/**
 * The types of XState logic, as far as `statechart()` needs them. A program may have another version of
 * XState than this package, for example if Yarn has installed both, or if the program links to a checkout.
 * TypeScript does not accept the types of one version in place of those of another, so these types name only
 * a few methods.
 */
// biome-ignore-all lint/suspicious/noExplicitAny: only `any` is compatible with the types of all versions
import type { AnyActorLogic, InputFrom } from 'xstate';

/** XState v5 logic: a machine, promise, callback, observable or transition. */
export interface StatechartLogic {
  /** Returns the snapshot after an event. */
  transition(snapshot: any, event: any, scope: any): any;
  /** Returns the first snapshot. */
  getInitialSnapshot(scope: any, input: any): any;
  /** Returns a snapshot as plain data, which can be saved. */
  getPersistedSnapshot(snapshot: any): any;
}

export type LogicEvent<Logic extends StatechartLogic> = Parameters<Logic['transition']>[1];

export type LogicSnapshot<Logic extends StatechartLogic> = ReturnType<Logic['transition']>;

/**
 * Machines of another version of XState do not tell whether their input is required, so it counts as
 * optional.
 */
export type LogicInput<Logic extends StatechartLogic> = Logic extends AnyActorLogic
  ? InputFrom<Logic>
  : Parameters<Logic['getInitialSnapshot']>[1];
