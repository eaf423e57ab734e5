/** Runs the manual's fragments about deploys. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { compiled } from '../support/compiled.ts';
import { blockWith } from './pages.ts';

it('SIGTERM lets the running step finish, begins no other, and ends the OS process', async () => {
  const program = `
    import { setTimeout } from 'node:timers/promises';
    import * as beamish from ${JSON.stringify(compiled('src/index'))};
    const Order = beamish.entity('order', { state: {} }, (self) => {
      const fulfil = self.task('fulfil', async ({ step }) => {
        await step('charge', async ({ signal }) => {
          process.kill(process.pid, 'SIGTERM');
          // Without a drain, a step gets one second.
          await setTimeout(1_500, undefined, { signal });
          console.log('charged');
        });
        await step('ship', () => console.log('shipped'));
      });
      return { place: () => fulfil.start() };
    });
    const [entities, storage] = [[Order], beamish.memory()];
    const startNode = (options) => beamish.startNode({ ...options, cookie: 'deploys', epmd: { mode: 'off' } });

    ${blockWith('js', 'stopOnSignals')}

    await node.client(Order('42')).place();`;

  await expect(
    promisify(execFile)(process.execPath, ['--input-type=module', '-e', program]),
  ).rejects.toMatchObject({
    signal: 'SIGTERM',
    stdout: 'charged\n',
  });
});
