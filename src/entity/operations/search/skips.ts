/** A key whose value is damaged, or whose `upgrade` fails, is logged and left out of each search. */
import { messageOf } from '../../../errors.ts';
import type { Logger } from '../../../platform/logger.ts';
import { type Envelope, exists } from '../../../storage/envelope.ts';
import { DamagedError } from '../../../storage/reader.ts';
import { fullKey } from '../../../storage/shards.ts';

/** Returns undefined if the key does not match. */
export type Picker<T> = (key: string, envelope: Envelope) => T | undefined;

export function skip(logger: Logger, entity: string, key: string, error: unknown): undefined {
  const line = `a search leaves out ${fullKey(entity, key)}, which cannot start: ${messageOf(error)}`;
  logger.report('SEARCH_SKIPPED_KEY', line, { key: fullKey(entity, key) });
  return undefined;
}

/** An error of the storage fails the search. */
export async function picked<T>(
  logger: Logger,
  entity: string,
  key: string,
  read: Promise<Envelope | undefined>,
  pick: Picker<T>,
): Promise<T | undefined> {
  const envelope = await read.catch((error: unknown) => {
    if (!(error instanceof DamagedError)) throw error;
    return skip(logger, entity, key, error);
  });
  try {
    return exists(envelope) ? pick(key, envelope) : undefined;
  } catch (error) {
    return skip(logger, entity, key, error);
  }
}
