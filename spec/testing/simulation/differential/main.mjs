/**
 * Runs the program `PROGRAM` of the file `programs/AREA.mjs`, or all of its `programs`. Such a file exports:
 *
 * - `programs`: functions that return JSON. Really, they share one process, and each gets an empty folder. So
 *   they print nothing, and leave no uncaught error behind.
 * - `alone`: functions that need a process of their own. They print to stdout, and end the process.
 *
 * A program waits for events, and its result must not depend on durations, ports or absolute paths.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';

const { AREA, PROGRAM } = process.env;
const { programs = {}, alone = {} } = await import(`./programs/${AREA}.mjs`);

if (PROGRAM in alone) setImmediate(alone[PROGRAM]);
else setImmediate(runAll, PROGRAM === undefined ? Object.keys(programs) : [PROGRAM]);

async function runAll(names) {
  const root = process.cwd();
  for (const [at, name] of names.entries()) {
    if (at > 0) {
      mkdirSync(join(root, `${at}`));
      process.chdir(join(root, `${at}`));
    }
    try {
      console.log(`${name}: ${JSON.stringify(await programs[name]())}`);
    } catch (error) {
      console.log(`${name}: throws ${String(error).split('\n')[0]}`);
    }
  }
  setImmediate(() => process.exit(0));
}
