import { messageOf } from '../../errors.ts';
import { isPromise } from '../../platform/listeners.ts';
import type { EntityOptions } from '../interface/entity.ts';
import { mergeAlarms, type SavedAlarms } from './alarms.ts';

export interface Envelope extends SavedAlarms {
  readonly state: unknown;
  readonly version: number;
  /**
   * Whether another process had already replaced the process of this state. The other process may have saved
   * a newer state.
   */
  readonly isFenced?: boolean;
  /**
   * Whether the storage has accepted this state. Then it still has this state, or a newer one that another
   * process made from it.
   */
  readonly isStored?: boolean;
}

/**
 * Takes the place of the state of a key that was removed, or may have been. The process that gets it runs the
 * user's code only if the storage has a state.
 */
export const ONLY_IF_STORED: Envelope = Object.freeze({ state: undefined, version: 1, alarms: {} });

/**
 * Marks a stored value that contains a version and alarms besides the state. A value without this mark is the
 * state itself.
 */
const MARK = 'beamish.envelope';

/** `null` gets a mark too, because storages may return `null` for a key without a state. */
export function pack({ state, version, alarms, moreAlarms }: Envelope): unknown {
  const isPlain = state !== null && version === 1 && Object.keys(alarms).length === 0 && !moreAlarms;
  return isPlain ? state : { [MARK]: 1, state, version, alarms, ...(moreAlarms && { moreAlarms }) };
}

export function open(stored: unknown): Envelope | undefined {
  if (stored === undefined || stored === null) return undefined;
  if (typeof stored === 'object' && Object.hasOwn(stored, MARK)) return stored as Envelope & object;
  return { state: stored, version: 1, alarms: {} };
}

export function upgraded(
  saved: Envelope | undefined,
  { version = 1, upgrade }: EntityOptions,
  key: string,
): Envelope | undefined {
  if (saved === undefined || saved.version === version) return saved;
  if (saved.version < version && upgrade !== undefined) {
    const state: unknown = upgrade(saved.state, saved.version);
    const problem = saved.state === undefined ? undefined : noState(state);
    if (problem === undefined) return { ...saved, version, state };
    throw new Error(
      `the option upgrade ${problem} for ${key}, so the saved state stays as it is. Return the new state`,
    );
  }
  const advice = saved.version > version ? 'update this node' : 'add the option `upgrade`';
  throw new Error(
    `the state of ${key} has version ${saved.version}, and the code here has version ${version}: ${advice}`,
  );
}

/** Returns what is wrong with the result of the user's function if it is no state. */
function noState(result: unknown): string | undefined {
  if (isPromise(result)) return 'returned a promise, and not a state';
  return result === undefined ? 'returned nothing' : undefined;
}

/** What `survivor` needs to know about a key. */
export interface Rules {
  /** The whole key, for errors. */
  readonly key: string;
  readonly options: EntityOptions;
  /** Logs an error of the user's code. */
  readonly report: (text: string) => void;
}

/**
 * Chooses the state with which a key goes on. If it does not return `stored.state`, the storage lacks it.
 *
 * @param states - from earlier processes of the key. There are several if it ran in both parts of a split
 *   cluster
 * @param stored - what the storage has. Undefined without a storage, and for a state that is only passed on
 * @returns undefined for a new key, and `ONLY_IF_STORED` for one that was removed
 */
export function survivor(
  states: readonly (Envelope | undefined)[],
  rules: Rules,
  stored?: { readonly state: Envelope | undefined; readonly isCopy: boolean },
): Envelope | undefined {
  // The storage has a state that it has accepted, or a newer one. So its state takes the place of that one.
  const isReplaced = stored?.state !== undefined && states.some((one) => one?.isStored);
  const candidates = isReplaced
    ? states.flatMap((one) =>
        one === undefined || one === ONLY_IF_STORED || one.isStored ? [] : { ...one, isFenced: true },
      )
    : states;
  const arrived = candidates.reduce<Envelope | undefined>(
    (mine, theirs) => merged(mine, theirs, rules),
    undefined,
  );
  if (stored === undefined) return arrived;
  const { state, isCopy } = stored;
  if (arrived === undefined) return state;
  if (arrived === ONLY_IF_STORED) return state ?? ONLY_IF_STORED;
  // The removal of a copy may be that of another part of a split cluster. It must not undo the saves of this
  // part.
  if (state === undefined && isCopy) return arrived;
  // A third process had already replaced the old process. What it has saved or removed must hold.
  if (arrived.isFenced) return state === undefined ? ONLY_IF_STORED : merged(arrived, state, rules);
  // The storage contains this state, and with `copies()` perhaps also what another part has saved.
  if (isCopy || arrived.isStored) return state ?? ONLY_IF_STORED;
  return arrived;
}

/** Calls the option `merge`. If it fails, only one state is lost. */
function mergeStates(mine: unknown, theirs: unknown, { key, options: { merge }, report }: Rules): unknown {
  if (merge === undefined) return mine;
  let why: string | undefined;
  try {
    const state: unknown = merge(mine, theirs);
    why = noState(state);
    if (why === undefined) return state;
  } catch (error) {
    why = `failed: ${messageOf(error)}`;
  }
  report(`the option merge ${why} for ${key}, so one of its two states is lost`);
  return mine;
}

/** Unites the states of two processes that have run the same key in two parts of a cluster. */
function merged(
  mine: Envelope | undefined,
  theirs: Envelope | undefined,
  rules: Rules,
): Envelope | undefined {
  const { key, options } = rules;
  if (mine === undefined || theirs === undefined) return mine ?? theirs;
  if (mine === ONLY_IF_STORED) return theirs;
  if (theirs === ONLY_IF_STORED) return mine;
  // Only the process that was not replaced could save its last state.
  if (options.merge === undefined) return mine.isFenced === true ? theirs : mine;
  const [ours, others] = [upgraded(mine, options, key)!, upgraded(theirs, options, key)!];
  // A process that was replaced has not seen the latest changes of the alarms.
  const current = ours.isFenced ? others : ours;
  const { alarms, moreAlarms } = !ours.isFenced === !others.isFenced ? mergeAlarms(ours, others) : current;
  return {
    state: mergeStates(ours.state, others.state, rules),
    version: ours.version,
    alarms,
    ...(moreAlarms && { moreAlarms }),
    // Since one of the two was stored, a third process may have saved a newer state.
    isFenced: (ours.isFenced === true && others.isFenced === true) || !ours.isStored !== !others.isStored,
    isStored: ours.isStored === true && others.isStored === true,
  };
}
