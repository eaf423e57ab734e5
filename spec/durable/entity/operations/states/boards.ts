/** Keys with tables and a paged feed. */
import { expect } from 'vitest';
import { entity, memory, type Node, type Storage, states } from '../../../../../src/index.ts';
import { Nodes } from '../../../../support/nodes.ts';

export const boardNamed = (name: string) =>
  entity(name, { state: { round: 0 }, index: ['round'] }, (self) => {
    const [scores, notes] = [self.table<string, number>('scores'), self.table<unknown>('notes')];
    const log = self.feed<number>('log', { paged: true, keep: 3 });
    return {
      /** Sets the rows from `count - 1` down to 0. */
      play(count: number) {
        const round = ++self.state.round;
        for (let at = count - 1; at >= 0; at -= 1) scores.set(at, `${round}`.padEnd(2_000));
        log.push(round);
        return round;
      },
      note: (key: string, value: unknown) => notes.set(key, value),
      notes: () => notes.list(),
      drop: (key: number) => scores.delete(key),
      clear: () => scores.clear(),
      remove: () => self.remove(),
      async look() {
        const rows = await scores.list();
        const rounds = [...new Set(rows.map(({ value }) => Number(value)))];
        const events = (await log.read()).map(({ event }) => event);
        return { round: self.state.round, rows: rows.length, rounds, events };
      },
    };
  });

export const Board = boardNamed('board');
/** So many rows fill several pages. */
export const MANY = 600;

export async function onNode<T>(
  storage: Storage,
  work: (node: Node) => Promise<T>,
  hosted = Board,
): Promise<T> {
  const nodes = await Nodes.open();
  try {
    return await work(await nodes.start({ entities: [hosted], storage }));
  } finally {
    await nodes.close();
  }
}

export async function fillBoards(node: Node): Promise<void> {
  for (const count of [1, 1, 1, 2]) await node.call(Board('small'), 'play', count);
  await node.client(Board('large'), { idempotencyKey: 'first' }).play(MANY);
  for (const key of ['small', 'large']) await node.call(Board(key), 'note', 'by', key);
}

export const SMALL = { round: 4, rows: 2, rounds: [4], events: [2, 3, 4] };
export const LARGE = { round: 1, rows: MANY, rounds: [1], events: [1] };

export async function checkBoards(node: Node, hosted = Board): Promise<void> {
  expect(await node.client(hosted('large'), { idempotencyKey: 'first' }).play(MANY)).toBe(1);
  expect(await node.call(hosted('small'), 'look')).toEqual(SMALL);
  expect(await node.call(hosted('large'), 'look')).toEqual(LARGE);
  expect(await node.call(hosted('large'), 'notes')).toEqual([{ key: 'by', value: 'large' }]);
}

export const expectBoards = (storage: Storage, hosted = Board): Promise<void> =>
  onNode(storage, (node) => checkBoards(node, hosted), hosted);

let filled: Promise<Storage> | undefined;

/** Nobody changes it. */
export function boards(): Promise<Storage> {
  const storage = memory();
  filled ??= onNode(storage, fillBoards).then(() => storage);
  return filled;
}

export async function withBoards<S extends Storage>(storage: S): Promise<S> {
  expect(await states(await boards()).copy(storage)).toMatchObject({ copied: 2, failed: [] });
  return storage;
}
