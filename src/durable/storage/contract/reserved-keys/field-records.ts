/**
 * The key `beamish.fields/ENTITY` records the fields that an entity's code has declared
 * (`../../../entity/state/declared-fields.ts`). Its state is a string, so each backend can keep it, and a
 * backup carries it. Like the marks of copies, it goes past a wrapper.
 */
import type { Clock } from '../../../../core/platform/clock.ts';
import type { Storage } from '../../index.ts';
import { inspectionOf } from '../abilities.ts';
import { DamagedError } from '../reader.ts';
import { limited } from '../time-limit.ts';
import { keeperOfMarks } from './copy-marks.ts';

export const FIELD_RECORDS = 'beamish.fields';

export const isFieldRecord = (key: string): boolean => key.startsWith(`${FIELD_RECORDS}/`);

interface OpenRecord {
  readonly text: string | undefined;
  /** @throws FencedError if somebody has opened the record since */
  replace(text: string | undefined): Promise<void>;
}

/** Discards a damaged record, which would otherwise block all keys of its entity. */
export async function openFieldRecord(storage: Storage, entity: string, clock: Clock): Promise<OpenRecord> {
  const key = `${FIELD_RECORDS}/${entity}`;
  const keeper = limited(keeperOfMarks(storage), clock);
  const { state, token } = await keeper.open(key).catch(async (error: unknown) => {
    const discard = inspectionOf(storage)?.discard;
    if (!(error instanceof DamagedError) || error.isTooLarge || discard === undefined) throw error;
    await discard(key);
    return await keeper.open(key);
  });
  return {
    text: typeof state === 'string' ? state : undefined,
    replace: (text) =>
      text === undefined
        ? keeper.remove(key, token)
        : keeper.save(key, text, token, { shard: 0, alarm: undefined }),
  };
}
