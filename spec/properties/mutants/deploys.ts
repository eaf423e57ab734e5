/** The part of `list.ts` that removes each rule of drains and rebalances in turn. */
import type { Mutant } from './list.ts';

const STEPS = 'durable/entity/host/moves/steps.ts';

const mutant = (bug: string, file: string, find: string, replace: string): Mutant => ({
  bug,
  file,
  find,
  replace,
  caughtBy: 'deploysRepeatNothing',
});

export const DEPLOY_MUTANTS: readonly Mutant[] = [
  mutant('a shard moves although a step runs in it', STEPS, '    return shards;', '    return new Set();'),
  mutant(
    'a node that drains begins new steps',
    STEPS,
    'if (!this.#isPaused(shard)) return true;',
    'if (true) return true;',
  ),
  mutant(
    'a pause holds up a run for which a caller waits',
    STEPS,
    "(waiter === 'result' && !this.#waitsForMove(key))",
    'false',
  ),
  {
    bug: 'a shard is released before its new keys have rows',
    file: 'durable/entity/host/storage/unsaved-keys.ts',
    find: 'return staying;',
    replace: 'return new Set();',
    caughtBy: 'plannedMovesKeepNewKeys',
  },
];
