import type { Search } from '../../../../../src/durable/entity/operations/search/index.ts';
import { withLists } from '../../../../../src/durable/entity/operations/states/rows.ts';

/** Loads a stored key with all its events. */
export const readKey = (search: Search, entity: string, key: string) =>
  search.look(entity, key, 'lists', async (value) => value && (await withLists(value, Infinity)));
