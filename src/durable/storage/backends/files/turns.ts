/**
 * Limits how many opens and changes of `files()` run at a time. Of the waiting work, it starts one of each
 * kind in turn, so that no kind waits for all work of the other one. Work must not wait for another turn,
 * which could deadlock. `entity/operations/states/access.ts` uses this too.
 */
export function turns(parallel: number) {
  const waiting = { open: [] as (() => void)[], change: [] as (() => void)[] };
  let running = 0;
  let turn: keyof typeof waiting = 'open';
  return async <T>(kind: keyof typeof waiting, work: () => Promise<T>): Promise<T> => {
    if (running < parallel) running += 1;
    else await new Promise<void>((resolve) => waiting[kind].push(resolve));
    try {
      return await work();
    } finally {
      const other = turn === 'open' ? 'change' : 'open';
      const next = waiting[turn].shift() ?? waiting[other].shift();
      turn = other;
      if (next === undefined) running -= 1;
      else next();
    }
  };
}
