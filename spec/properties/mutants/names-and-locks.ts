/** The part of `list.ts` that removes the lease of locks, the majority, and the repair of connections. */
import type { Mutant } from './list.ts';

const caughtBy = 'namesAndLocksSurviveFaults';

export const NAME_MUTANTS: readonly Mutant[] = [
  {
    bug: 'the lease of a lock never expires',
    file: 'core/names/global/lease.ts',
    find: 'return this.#renewedMs + this.#lastsMs - nowMs;',
    replace: 'return this.#lastsMs;',
    caughtBy,
    seeds: 400,
    likelySeed: 60,
  },
  {
    bug: 'a node without a majority stops waiting for silent nodes',
    file: 'core/cluster/detector.ts',
    find: 'isOver || this.#outnumbers(peer);',
    replace: 'true;',
    caughtBy,
    seeds: 400,
    likelySeed: 26,
  },
  {
    bug: 'a broken connection is not repaired',
    file: 'core/cluster/watch.ts',
    find: 'if (!isWanted || link?.connection.isUp || this.#repairs.has(node)) return;',
    replace: 'if (true) return;',
    caughtBy,
    seeds: 400,
    likelySeed: 27,
  },
];
