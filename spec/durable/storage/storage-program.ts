/** Adds 1 to the saved state of one key again and again, until it is killed. It prints a line for each acknowledged save. */
import { writeSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { FencedError, files, local, sqlite } from '../../../src/index.ts';

const [kind, path = ''] = process.argv.slice(2);
const storage = { files, local, sqlite }[kind](path);
for (;;) {
  const { state, token } = await storage.open('counter/1');
  let count = (state as number | undefined) ?? 0;
  try {
    for (let i = 0; i < 5; i += 1) {
      count += 1;
      await storage.save('counter/1', count, token, { shard: 1, alarm: count });
      writeSync(1, `${count}\n`);
    }
  } catch (error) {
    if (!(error instanceof FencedError)) throw error;
  }
  // Tests run several of these programs at once. Without this pause, they would open the key so often that none of them could save.
  await setTimeout(Math.random() * 100);
}
