/** The starts of a task that are refused. */
import { describe, expect, it } from 'vitest';
import { type Any, DAY, SECOND, world } from './world.ts';

describe('a cancelled run', () => {
  it.each(['queue', 'replace'])("with overlap: '%s' cannot start its successor", async (overlap) => {
    const starts: boolean[] = [];
    let task: Any;
    await using w = await world(
      async ({ sleep, step, update, effect, self }) => {
        try {
          await sleep('period', DAY);
          await step('charge', effect('charge'));
        } finally {
          await step('next', async () => void starts.push(await self.commit(() => task.start())));
          starts.push(update('next', () => task.start()));
        }
      },
      { options: { overlap } },
    );
    await w.run((_, main) => {
      task = main;
      main.start();
    });
    await w.advance(SECOND);
    await w.call('cancel');
    await w.advance(3 * DAY);
    expect([starts, w.done, (await w.look()).status]).toEqual([[false, false], [], 'failed']);
  });
});
