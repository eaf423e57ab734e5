/** Lists the stored keys of an entity for a node, when no index can give just the wanted page. */
import { abilitiesOf } from '../../storage/contract/abilities.ts';
import { MissingStorageError } from '../../storage/contract/reader.ts';
import type { Storage } from '../../storage/index.ts';

/**
 * Yields pages of keys without the name of the entity, in any order. A key may come twice. The check of
 * fields stops after a sample, so do not collect the pages.
 * @param all - lists the keys of a storage that has no pages
 */
export async function* storedKeys(
  storage: Storage | undefined,
  entity: string,
  all: () => Promise<readonly string[]> | undefined,
): AsyncGenerator<readonly string[]> {
  const reader = abilitiesOf(storage).inspection?.reader();
  if (reader?.keyPages === undefined) return yield (await all()) ?? [];
  try {
    for await (const page of reader.keyPages({ entity, withAbsent: false, asHost: true, unknown: () => {} }))
      yield page.filter((key) => key !== entity).map((key) => key.slice(entity.length + 1));
  } catch (error) {
    if (!(error instanceof MissingStorageError)) throw error;
    // A reader cannot reach a database of SQLite that is in memory.
    yield (await all()) ?? [];
  } finally {
    await reader.close?.();
  }
}
