/**
 * The marks of unfinished copies. `states copy` saves the key `beamish.copy/ENTITY` in its target before the
 * entity's first key, and removes it after the last, unless a key has failed. So each backend can keep the
 * marks, a backup carries them, and a user can remove one like any key.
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

export async function setCopyMark(keeper: Storage, entity: string, isSet: boolean): Promise<void> {
  const key = `${COPY_MARKS}/${entity}`;
  const { token } = await keeper.open(key);
  await (isSet ? keeper.save(key, true, token, { shard: 0, alarm: undefined }) : keeper.remove(key, token));
}

export const unfinishedCopy = (entity: string, place = 'the storage'): OptionsError =>
  new OptionsError(
    'storage',
    `a copy of ${entity} into ${place} has not finished, so states may be missing. If it was interrupted or keys have failed, stop the nodes, and run the same "beamish states copy" again. To do without the missing states, run: beamish states remove STORAGE ${COPY_MARKS}/${entity}`,
  );
