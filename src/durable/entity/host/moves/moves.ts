/** Remembers the latest moves of shards to this node, for the log and the tools. It decides nothing. */
import type { ProcessSystem } from '../../../../core/process/index.ts';
import type { EntityMove } from '../../operations/host.ts';

const KEPT_MOVES = 50;
const NAMED_KEYS = 10;
/**
 * Shards of one entity that arrive with shorter pauses count as one move. The coordinator moves few shards at
 * a time, and each host gets its orders once a second.
 */
const PAUSE_MS = 2_000;

interface Current {
  move: Omit<EntityMove, 'tookMs'>;
  readonly startMs: number;
  endMs: number;
}

export class Moves {
  readonly #system: ProcessSystem;
  #ended: readonly Current[] = [];
  readonly #current = new Map<string, Current>();
  /** By entity: the shards from lost nodes that no search for alarms has looked at yet. */
  readonly #unsearched = new Map<string, Map<number, Current>>();

  constructor(system: ProcessSystem) {
    this.#system = system;
  }

  /**
   * Called when this node has taken over shards.
   * @param keys - the keys of these shards that are known to have had a process on the previous node
   * @param conflicts - how many of these keys also have a process on this node
   */
  took(
    entity: string,
    source: Pick<EntityMove, 'from' | 'lostNode'>,
    shards: readonly number[],
    keys: readonly string[] = [],
    conflicts = 0,
  ): void {
    if (shards.length === 0) return;
    const { clock, node } = this.#system;
    const nowMs = clock.nowMs();
    const id = `${entity} ${source.from ?? `lost ${source.lostNode}`}`;
    const current = this.#current.get(id) ?? {
      move: {
        entity,
        ...source,
        to: node,
        atMs: clock.wallMs(),
        shards: 0,
        runningKeys: 0,
        someKeys: [],
        conflicts: 0,
      },
      startMs: nowMs,
      endMs: nowMs,
    };
    const { move } = current;
    current.move = { ...move, shards: move.shards + shards.length, conflicts: move.conflicts + conflicts };
    current.endMs = nowMs;
    addKeys(current, keys);
    this.#current.set(id, current);
    const unsearched = this.#unsearched.getOrInsertComputed(entity, () => new Map());
    for (const shard of shards)
      if (source.from === undefined) unsearched.set(shard, current);
      else unsearched.delete(shard);
  }

  /**
   * Called when a search for alarms begins. Returns the function that counts the keys that it finds. Only a
   * shard's first search after a loss counts. It waits for the lease, so the move may have ended by then.
   */
  counter(entity: string, shards: Iterable<number>): (shard: number, key: string) => void {
    const unsearched = this.#unsearched.get(entity);
    const counted = new Map<number, Current>();
    for (const shard of shards) {
      const current = unsearched?.get(shard);
      if (current !== undefined) counted.set(shard, current);
      unsearched?.delete(shard);
    }
    return (shard, key) => {
      if (counted.has(shard)) addKeys(counted.get(shard)!, [key]);
    };
  }

  /** Called when the state of a key has arrived from its previous node. */
  arrived(entity: string, from: string): void {
    const current = this.#current.get(`${entity} ${from}`);
    if (current !== undefined) current.endMs = this.#system.clock.nowMs();
  }

  /** Called once a second. Writes one log line for the moves of an entity that have ended. */
  tick(nowMs: number): void {
    for (const entity of new Set(Array.from(this.#current.values(), ({ move }) => move.entity))) {
      const current = [...this.#current].filter(([, { move }]) => move.entity === entity);
      if (current.some(([, { endMs }]) => nowMs - endMs < PAUSE_MS)) continue;
      for (const [id] of current) this.#current.delete(id);
      const moves = current.map(([, one]) => one);
      this.#ended = [...this.#ended, ...moves].slice(-KEPT_MOVES);
      this.#system.logger.info('process', describe(moves.map(finished)));
    }
  }

  /** While this is true, a simulation skips no tick. */
  get isMoving(): boolean {
    return this.#current.size > 0;
  }

  /** The latest moves, the oldest first. They are sent to the tools, so they must be plain data. */
  recent(): readonly EntityMove[] {
    return [...this.#ended, ...this.#current.values()].slice(-KEPT_MOVES).map(finished);
  }
}

function addKeys(current: Current, keys: readonly string[]): void {
  const { move } = current;
  const someKeys = [...move.someKeys, ...keys].slice(0, NAMED_KEYS);
  current.move = { ...move, runningKeys: move.runningKeys + keys.length, someKeys };
}

const finished = ({ move, startMs, endMs }: Current): EntityMove => ({
  ...move,
  tookMs: Math.round(endMs - startMs),
});

/** Returns a text such as `room: 341 shards (groups of keys) moved from depot@a to shop@a in 0.4 s`. */
function describe(moves: readonly EntityMove[]): string {
  const [{ entity, from, lostNode, to }] = moves as readonly [EntityMove];
  const shards = moves.reduce((sum, move) => sum + move.shards, 0);
  const tookMs =
    Math.max(...moves.map((move) => move.atMs + move.tookMs)) - Math.min(...moves.map(({ atMs }) => atMs));
  const sources = moves.length === 1 ? (from ?? `the lost node ${lostNode}`) : `${moves.length} nodes`;
  return `${entity}: ${shards} ${shards === 1 ? 'shard (a group of keys)' : 'shards (groups of keys)'} moved from ${sources} to ${to} in ${(tookMs / 1_000).toFixed(1)} s`;
}
