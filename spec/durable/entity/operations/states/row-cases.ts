/** What `states()` does with the rows of a key. */

import { expect, it } from 'vitest';
import { abilitiesOf, inspectionOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import { type Appended, isAbsent } from '../../../../../src/durable/storage/formats/appended.ts';
import { ALL, decodeKey } from '../../../../../src/durable/storage/formats/key-order.ts';
import { memory, type Storage, states } from '../../../../../src/index.ts';
import { wholeValue } from '../../../storage/whole-value.ts';
import { Board, boardNamed, boards, expectBoards, LARGE, MANY, onNode, withBoards } from './boards.ts';
import { done } from './cases.ts';

const entities = ['board'];

/** Lets `before` see each save. The storage keeps its abilities. */
export function watched(storage: Storage, before: (key: string, value: Appended) => unknown): Storage {
  const { save } = storage;
  storage.save = async (key, value, ...rest) => {
    await before(key, value as Appended);
    return save(key, value, ...rest);
  };
  return storage;
}

export async function sweepAll(storage: Storage): Promise<number> {
  const host = { nowMs: Date.now, slowestClock: async () => ({ ms: 0, hosts: 1 }), holderOf: () => ({}) };
  let batches = 0;
  for await (const _ of abilitiesOf(storage).sweeper!.sweep(host)) batches += 1;
  return batches;
}

/** @param make - returns a new, empty storage */
export function rowCases(make: () => Storage): void {
  it('a copy into it, within it and out of it keeps tables and paged feeds', async () => {
    const [storage, back] = [await withBoards(make()), memory()];
    expect(await states(storage).copy(storage, { entities, as: 'league' })).toEqual(done(2));
    expect(await states(storage).remove('board', { all: true })).toBe(2);
    expect(await states(storage).copy(back, { entities: ['league'], as: 'board' })).toEqual(done(2));
    expect(await states(await boards()).copy(back)).toEqual(done(0, 2));
    await expectBoards(storage, boardNamed('league'));
  });

  it('show counts rows and events, put keeps them, and remove drops them', async () => {
    const storage = await withBoards(make());
    const saved = states(storage);
    for (const key of ['small', 'large']) await saved.put(`board/${key}`, { round: 7 });
    expect(await saved.show('board/small')).toMatchObject({
      feeds: [{ name: 'log', events: 3 }],
      tables: [
        { name: 'notes', rows: 1 },
        { name: 'scores', rows: 2 },
      ],
    });
    expect(await saved.show('board/large')).toMatchObject({
      tables: [{}, { rows: MANY }],
      idempotencyKeys: 1,
    });
    await saved.remove('board/small');
    await saved.put('board/small', {});
    await onNode(storage, async (node) => {
      expect(await node.call(Board('large'), 'look')).toEqual({ ...LARGE, round: 7 });
      expect(await node.call(Board('small'), 'look')).toMatchObject({ rows: 0, events: [] });
    });
  });

  it('a copy notices each row that differs, and overwrite leaves no other rows', {
    tags: 'slow',
  }, async () => {
    const [source, storage] = [states(await boards()), await withBoards(make())];
    const changes: ((rows: unknown[][]) => unknown)[] = [
      (rows) => rows.pop(),
      (rows) => rows.push([rows.at(-1)![0], 'fe', 'more']),
      (rows) => rows.at(-1)!.splice(2, 1, 'other'),
    ];
    for (const change of changes) {
      // Only the rows differ, and the target keeps them as it keeps those of a copy.
      const edited = await withBoards(memory());
      for (const key of ['board/large', 'board/small']) {
        const { state, token } = await edited.open(key);
        change((state as { rows: unknown[][] }).rows);
        await edited.save(key, state, token, { shard: 0, alarm: undefined });
      }
      expect(await states(edited).copy(storage, { overwrite: true })).toEqual(done(2));
      expect(await source.copy(storage)).toEqual({ ...done(0), conflicts: ['board/large', 'board/small'] });
      expect(await source.copy(storage, { overwrite: true })).toEqual(done(2));
      expect(await source.copy(storage)).toEqual(done(0, 2));
    }
    await expectBoards(storage);
  });
}

/** For a storage that keeps rows apart. */
export function pagedRowCases(make: () => Storage): void {
  it('put and remove read no rows, and a copy writes a page at a time', async () => {
    const sizes: number[] = [];
    const storage = await withBoards(watched(make(), (_, { rows }) => sizes.push(rows?.length ?? 0)));
    expect(Math.max(...sizes)).toBeLessThan(MANY / 2);
    const { open } = storage;
    storage.open = async (...args) => {
      const opened = await open(...args);
      expect(opened.state).not.toHaveProperty('rows');
      return opened;
    };
    for (const key of ['board/small', 'board/large']) {
      await states(storage).put(key, {});
      expect(await states(storage).remove(key)).toBe(1);
    }
  });

  it.each(['the next copy', 'put', 'remove'])('a host refuses an interrupted copy, until %s', async (who) => {
    const [stop, storage, source] = [new AbortController(), make(), states(await boards())];
    watched(storage, (key, { rows }) => key === 'board/large' && rows && stop.abort(new Error('enough')));
    await expect(source.copy(storage, { signal: stop.signal })).rejects.toThrow('enough');
    expect(await states(storage).list()).not.toContain('board/large');
    expect(await states(storage).show('board/large')).toBeUndefined();
    expect((await states(storage).copy(memory())).copied).toBeLessThan(2);
    await expect(onNode(storage, async () => {})).rejects.toThrow('has not finished');
    // The user does without the missing states, but a half-written key still does not start empty.
    await states(storage).remove('beamish.copy/board');
    await onNode(storage, (node) =>
      expect(node.client(Board('large'), { retry: true }).look()).rejects.toThrow('interrupted'),
    );
    if (who === 'the next copy') {
      expect(await source.copy(storage)).toMatchObject({ conflicts: [], failed: [] });
      return await expectBoards(storage);
    }
    if (who === 'put') await states(storage).put('board/large', {});
    else await states(storage).remove('board/large');
    await onNode(storage, (node) => node.call(Board('large'), 'note', 'a', 1));
    expect(((await storage.open('board/large')).state as Appended).rows).toHaveLength(1);
  });

  it('a copy has one commit of a key that is written, cleared and swept meanwhile', async () => {
    const [source, target] = [await withBoards(make()), make()];
    await onNode(source, async (node) => {
      watched(target, async (_, value) => {
        if (!isAbsent(value)) return;
        await node.call(Board('large'), 'play', MANY);
        await node.call(Board('large'), 'clear');
        await sweepAll(source);
      });
      expect(await states(source).copy(target)).toEqual(done(2));
      expect(await node.call(Board('large'), 'look')).toMatchObject({ rows: 0 });
    });
    await states(target).remove('beamish.copy/board');
    await expectBoards(target);
  });

  it('a reader reads pages of a bounded size, and disturbs no process', async () => {
    const storage = await withBoards(make());
    const reader = inspectionOf(storage)!.reader();
    await onNode(storage, async (node) => {
      await node.call(Board('large'), 'drop', MANY - 1);
      const { id } = ((await wholeValue(reader, 'board/large')) as Appended).tables!.at(-1)!;
      const read = (limit: number) =>
        reader.rows!('board/large', { ...ALL, table: id, reverse: true, limit });
      expect((await read(2)).rows.map(({ key }) => decodeKey(key))).toEqual([MANY - 2, MANY - 3]);
      if (abilitiesOf(storage).realName !== undefined) expect((await read(1_000)).isLast).toBe(false);
      await node.call(Board('large'), 'clear');
      await expect(read(2)).rejects.toThrow('a table of board/large is missing');
    });
    await reader.close?.();
  });

  it('rows stay when a wrapper takes over, and when it goes again', async () => {
    const storage = await withBoards(make());
    const wrapper: Storage = { ...storage, save: (...args) => storage.save(...args) };
    for (const [at, used] of [wrapper, storage, wrapper, storage].entries()) {
      await onNode(used, (node) => node.call(Board('small'), 'note', `${at}`, at));
      await states(used).put('board/large', { round: 1 });
      await sweepAll(storage);
    }
    expect(await states(wrapper).show('board/small')).toMatchObject({ tables: [{ rows: 5 }, { rows: 2 }] });
    await expectBoards(storage);
  });
}
