/** `entityStates()` and pages of keys in `postgres()`. */
import { describe, expect, it } from 'vitest';
import { indexOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import { needs } from '../../../../support/needs.ts';
import { indexedCases, manyItems, putAll } from '../../../entity/operations/search/indexed-cases.ts';
import {
  Item,
  itemWith,
  keysOf,
  OPEN,
  openAt,
  orderedCases,
  setItems,
} from '../../../entity/operations/search/ordered-cases.ts';
import { startWith } from '../../../entity/operations/search/where-cases.ts';
import { newSchema, storageAt, useServer } from './server.ts';

describe('a query of states in postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  const query = (sql: string) => running.server.query(sql);
  const at = (schema: string) => storageAt(running.server.url, { schema });

  orderedCases(() => storageAt(running.bouncer.url, { schema: newSchema() }));
  indexedCases(() => at(newSchema()));

  it('changes only the places whose values change, and leaves none behind', async () => {
    const schema = newSchema();
    const node = await startWith(at(schema), itemWith([['status', 'at']]));
    const places = () => query(`SELECT ctid::text || xmin AS id FROM ${schema}.index_places`);
    const keptOf = async (fields: object): Promise<number> => {
      const before = (await places()).map(({ id }) => id);
      await setItems(node, { a: fields });
      expect(await places()).toHaveLength(2);
      return (await places()).filter(({ id }) => before.includes(id)).length;
    };
    await setItems(node, openAt({ a: 1 }));
    expect([await keptOf({ owner: 1 }), await keptOf({ at: 2 }), await keptOf({ status: 'done' })]).toEqual([
      2, 1, 0,
    ]);
    await setItems(node, openAt({ b: 1, c: 1 }));
    await node.call(Item('a'), 'remove');
    // The host's pass in the background could give the replaced key new places.
    await node.stop();
    await putAll(at(schema), { b: {} });
    expect(await places()).toHaveLength(2);
    await query(`TRUNCATE ${schema}.states`);
    expect(await places()).toEqual([]);
  });

  it('lets several hosts index at once', { tags: 'slow' }, async () => {
    const schema = newSchema();
    await putAll(at(schema), manyItems(1_500));
    const nodes = await Promise.all([1, 2, 3].map(() => startWith(at(schema))));
    const Code = itemWith([['status', 'at']]);
    const pages = nodes.map((node) => keysOf(node.entityStates(Code, { ...OPEN, from: 1_498 })));
    expect(await Promise.all(pages)).toEqual(Array(3).fill(['k1498', 'k1499']));
    expect(await query(`SELECT FROM ${schema}.index_places`)).toHaveLength(3_000);
    expect(await indexOf(at(schema))!.signatures('item')).toHaveLength(1);
  });

  it('gives the same pages on a read-only server that lacks the index of keys', async () => {
    const schema = newSchema();
    await putAll(at(schema), manyItems(12));
    await query(`DROP INDEX ${schema}.states_order`);
    const readOnly = `${running.server.url}?options=-cdefault_transaction_read_only%3Don`;
    const node = await startWith(storageAt(readOnly, { schema }));
    expect(await node.entityKeys(Item, { after: 'k1', limit: 3 })).toEqual(['k10', 'k11', 'k2']);
    expect(await keysOf(node.entityStates(Item, { ...OPEN, reverse: true, limit: 2 }))).toEqual([
      'k11',
      'k10',
    ]);
  });
});
