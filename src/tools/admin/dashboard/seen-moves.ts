import type { EntityMove } from '../../../index.ts';

const KEPT_MOVES = 200;

/** Only the node that has taken shards knows their move. So the dashboard keeps it beyond that node's end. */
export class SeenMoves {
  /** The latest move is the first. */
  all: readonly EntityMove[] = [];

  /** A move that is under way replaces its earlier state. */
  add(moves: readonly EntityMove[]): void {
    const byId = new Map<string, EntityMove>();
    for (const move of [...this.all, ...moves]) {
      const id = [move.atMs, move.entity, move.from, move.lostNode, move.to].join(' ');
      if (move.shards >= (byId.get(id)?.shards ?? 0)) byId.set(id, move);
    }
    this.all = [...byId.values()].sort((a, b) => b.atMs - a.atMs).slice(0, KEPT_MOVES);
  }
}
