/** Run by a test: `explore` in a program that no test runner has started. */
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { explore } from 'beamish/testing';

const folder = process.argv[2]!;
let runs = 0;
const scenario = {
  programs: async () => {
    writeFileSync(join(folder, String(process.pid)), '');
    runs += 1;
    // `explore` starts other processes only if the runs would take long. So the first run of the second call is slow on any machine.
    const slowMs = performance.now() + 100;
    while (runs === 2 && performance.now() < slowMs) await sleep(10);
    // Then this process waits until another one works, too.
    while (runs > 2 && readdirSync(folder).length < 2) await sleep(10);
    return { 'one@one.sim': () => {} };
  },
  client: () => {},
};
await explore(scenario, { seeds: 1, processes: 1 });
await explore(scenario, { seeds: 300, processes: 2, recoverMs: 0 });
console.log(`${readdirSync(folder).length} processes`);
