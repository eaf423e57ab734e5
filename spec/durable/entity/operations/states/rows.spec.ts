import { describe, expect, it } from 'vitest';
import { memory, type Storage, states } from '../../../../../src/index.ts';
import { jsonStorage } from '../../../storage/storage-backends.ts';
import { Board, boards, onNode } from './boards.ts';
import { pagedRowCases, rowCases } from './row-cases.ts';

describe('rows in memory()', () => {
  rowCases(memory);
  pagedRowCases(memory);
});

describe("rows in a user's storage", () => {
  it('a row that JSON changes is reported', async () => {
    const source = memory();
    await onNode(source, (node) => node.call(Board('a'), 'note', 'at', new Date(0)));
    const { failed } = await states(source).copy(jsonStorage());
    expect(failed).toEqual([{ key: 'board/a', error: expect.stringContaining('returns another value') }]);
  });

  it('a storage that drops the rows is reported', async () => {
    const inner = jsonStorage();
    const save: Storage['save'] = (key, value, ...rest) =>
      inner.save(key, { ...(value as object), rows: undefined }, ...rest);
    const storage = { ...inner, save };
    expect((await states(await boards()).copy(storage)).failed).toHaveLength(2);
    expect((await states(storage).copy(memory(), { entities: ['board'] })).failed).toHaveLength(2);
    await expect(states(storage).show('board/small')).rejects.toThrow('none of their rows');
  });
});
