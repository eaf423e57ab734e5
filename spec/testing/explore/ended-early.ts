/** Run by a test: another process of `explore` ends in its first run, as at the timeout of a test runner. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { explore } from 'beamish/testing';

const ended = join(process.argv[2]!, 'ended');
const checked = new Set<number>();
let runs = 0;
await explore(
  {
    programs: async () => {
      if (process.env.BEAMISH_EXPLORE_SHARE !== undefined) {
        writeFileSync(ended, '');
        process.exit(0);
      }
      runs += 1;
      // `explore` starts other processes only if the runs would take long.
      if (runs === 1) await sleep(200);
      while (runs > 1 && !existsSync(ended)) await sleep(10);
      return { one: () => {} };
    },
    client: () => {},
    check: (_, { seed }) => checked.add(seed),
  },
  { seeds: 30, processes: 2, recoverMs: 0 },
);
console.log(`${checked.size} seeds`);
