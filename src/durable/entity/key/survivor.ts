/**
 * Chooses or merges the state of a key from those of its earlier processes and of the storage. Both kinds of
 * state call this when they load. A state that a process hands over `isStored` if the storage has accepted
 * it, and `isFenced` if the storage has refused it, because another process had opened the key.
 *
 * The host calls it too, without a process: for the states that it passes on, and to merge those of
 * `copies()`. So nothing here may wait.
 */
import { isPlain } from '../../../core/checks.ts';
import { messageOf } from '../../../core/errors.ts';
import { deathsIn, deletedIn, type Envelope, ONLY_IF_STORED } from '../../storage/formats/envelope.ts';
import { alarmsIn, mergeAlarms } from '../../storage/formats/stored-alarms.ts';
import type { Definition } from './definition.ts';
import { noState, upgraded, withDefaults } from './upgrade.ts';

/** What `survivor` needs to know about a key. */
export interface Rules {
  /** The whole key, for errors. */
  readonly key: string;
  readonly options: Definition['options'];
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
function mergeStates(ours: Envelope, others: Envelope, { key, options, report }: Rules): unknown {
  const mine = ours.state;
  const theirs = others.state;
  const { merge } = options;
  if (merge === undefined) return mine;
  let why: string | undefined;
  try {
    const state: unknown =
      options.state === undefined
        ? merge(mine, theirs)
        : merge(withDefaults(mine, options, ours.deleted), withDefaults(theirs, options, others.deleted));
    why =
      noState(state) ??
      (options.state === undefined || isPlain(state) ? undefined : 'returned no plain object');
    if (why === undefined) return state;
  } catch (error) {
    why = `failed: ${messageOf(error)}`;
  }
  report(`the option merge ${why} for ${key}, so one of its two states is lost`);
  return mine;
}

/** A merged state contains the calls of both sides. Events cannot be merged, so only those of `kept` stay. */
function withReceiptsOf(kept: Envelope, { lists: other }: Envelope): Envelope {
  if (other === undefined) return kept;
  const own = kept.lists ?? { ...other, receipts: [], isAbsent: false };
  const receiptsUntilMs = Math.max(own.receiptsUntilMs, other.receiptsUntilMs);
  return { ...kept, lists: { ...own, receipts: [...other.receipts, ...own.receipts], receiptsUntilMs } };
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
  if (mine.lists?.isAbsent) return withReceiptsOf(theirs, mine);
  if (theirs.lists?.isAbsent) return withReceiptsOf(mine, theirs);
  const ours = upgraded(mine, options, key)!;
  const others = upgraded(theirs, options, key)!;
  // A process that was replaced has not seen the latest changes of the alarms.
  const current = ours.isFenced ? others : ours;
  const alarms = !ours.isFenced === !others.isFenced ? mergeAlarms(ours, others) : alarmsIn(current);
  // A merge loses each field of `Envelope` that the result below does not name.
  const { lists } = withReceiptsOf(current, current === ours ? others : ours);
  return {
    ...(lists && { lists }),
    state: mergeStates(ours, others, rules),
    version: ours.version,
    ...alarms,
    ...deathsIn(current),
    ...deletedIn({ deleted: [...(ours.deleted ?? []), ...(others.deleted ?? [])] }),
    // Since one of the two was stored, a third process may have saved a newer state.
    isFenced: (ours.isFenced === true && others.isFenced === true) || !ours.isStored !== !others.isStored,
    isStored: ours.isStored === true && others.isStored === true,
  };
}
