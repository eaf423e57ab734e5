/** The entity of the golden files of format 5. */
import { expect } from 'vitest';
import * as current from '../../../../src/index.ts';
import { Nodes } from '../../../support/nodes.ts';

export const shelfOf = (release: Pick<typeof current, 'entity'>) =>
  release.entity('shelf', { state: { count: 0 } }, (self) => {
    const table = (name = 'books') => self.table<unknown, current.TableKey>(name);
    const log = () => self.feed<number>('log', { paged: true, keep: 2 });
    return {
      add: () => (self.state.count += 1),
      set: (key: current.TableKey, value: unknown, name?: string) => table(name).set(key, value),
      delete: (key: current.TableKey) => table().delete(key),
      clear: (name?: string) => table(name).clear(),
      list: (name?: string) => table(name).list(),
      push: (event: number) => log().push(event),
      events: async () => (await log().read()).map(({ event }) => event),
      remove: () => self.remove(),
    };
  });

export const Shelf = shelfOf(current);

/** In their order. */
const KEYS = [null, false, true, -1.5, 2, -300n, 2n ** 70n, new Date(5), '', 'a\0', '😀', [], [1, 'a']];
export const BOOKS = KEYS.map((key, at) => ({ key, value: new Map([[at, key]]) }));

/** `shelf/ada` has replaced and deleted rows, a cleared table and a paged feed. */
export async function checkShelf(node: current.Node): Promise<void> {
  const ada = node.client(Shelf('ada'), { timeout: 60_000 });
  expect([await ada.list(), await ada.list('cleared'), await ada.events()]).toEqual([BOOKS, [], [2, 3]]);
}

export async function expectGoldenShelf(storage: current.Storage): Promise<void> {
  const nodes = await Nodes.open();
  try {
    const node = await nodes.start({ entities: [Shelf], storage });
    await checkShelf(node);
    expect(await node.call(Shelf('ada'), 'add')).toBe(2);
    await node.call(Shelf('ada'), 'set', 'a', 1, 'new');
    await checkShelf(node);
  } finally {
    await nodes.close();
  }
}
