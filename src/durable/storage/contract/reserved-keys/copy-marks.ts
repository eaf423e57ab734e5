/**
 * The marks of unfinished copies. `states copy` saves the key `beamish.copy/ENTITY` in its target before the
 * entity's first key, and removes it after the last, unless a key has failed or a host has used the source.
 * So each backend can keep the marks, a backup carries them, and a user can remove one like any key.
 */
import { shared } from '../../../../core/copies.ts';
import { OptionsError } from '../../../../core/errors.ts';
import type { Storage } from '../../index.ts';
import { unwrappedOf } from '../abilities.ts';

export const COPY_MARKS = 'beamish.copy';

/** `entity/operations/states/access.ts` hides reserved keys from its lists. Add each new kind there. */
export const isCopyMark = (key: string): boolean => key.startsWith(`${COPY_MARKS}/`);

/** The marks go past a wrapper, which could hide them from a node that has another wrapper. */
export const keeperOfMarks = (storage: Storage): Storage => unwrappedOf(storage) ?? storage;

/** The keepers of marks into which this program copies now. */
export const copyTargets = shared('storage.copyTargets', () => new WeakSet<Storage>());

/** The value of a mark, which hosts ignore. */
export interface CopyMark {
  /** Where the keys come from. Only a copy from there can finish the work. */
  readonly source: string;
  /** Set if the target had no key of the entity before. It must then end up with only the source's keys. */
  readonly isFresh?: true;
}

/** @param change - gets the old value. Undefined is no mark */
export async function changeCopyMark(
  keeper: Storage,
  entity: string,
  change: (old: CopyMark | undefined) => CopyMark | undefined,
): Promise<void> {
  const key = `${COPY_MARKS}/${entity}`;
  const { state, token } = await keeper.open(key);
  const mark = change(state as CopyMark | undefined);
  await (mark ? keeper.save(key, mark, token, { shard: 0, alarm: undefined }) : keeper.remove(key, token));
}

export const unfinishedCopy = (entity: string, place = 'the storage'): OptionsError =>
  new OptionsError(
    'storage',
    `a copy of ${entity} into ${place} has not finished, so states may be missing. If it was interrupted, keys have failed, or nodes used its source, stop the nodes, and run the same "beamish states copy" again, with --overwrite if the source has changed. To do without the missing states, run: beamish states remove STORAGE ${COPY_MARKS}/${entity}`,
  );
