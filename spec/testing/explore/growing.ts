/**
 * Explores a program that leaves memory behind in each run, as ES modules do. Without new processes, the heap
 * would overflow. Each run appends the id of its process to a file. Arguments: the file, processes, and for a
 * check that fails, the size of the first process: `small` or `large`.
 */
import { appendFileSync } from 'node:fs';
import { type ExploreError, explore } from '../../../src/testing/index.ts';

const [file, processes, fails] = process.argv.slice(2);
const kept: unknown[] = [];
let starts = 0;
// Then the first process is large before its first run.
if (fails === 'large' && process.env.BEAMISH_EXPLORE_SHARE === undefined)
  kept.push(new Array(18_000_000).fill(0.5));

await explore(
  {
    programs: () => {
      appendFileSync(file!, `${process.pid}\n`);
      if (!fails) kept.push(new Array(3_000_000).fill(0.5));
      starts = 0;
      return { app: () => void starts++ };
    },
    client: () => {},
    check: () => {
      if (fails && starts > 1) throw new Error('started again');
    },
  },
  // In the full search, a new process repeats seed 1, to learn whether the program writes entities.
  { seeds: 12, processes: Number(processes), faults: ['crash'], search: fails ? 'full' : 'basic' },
).catch(({ cause, plan }: ExploreError) => {
  console.log((cause as Error).message, JSON.stringify(plan));
});
