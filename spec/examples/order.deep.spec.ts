import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { ROOT } from '../support/suites.ts';

it('order/order.test.ts passes, and reaches each step', async () => {
  const args = ['--import', 'tsx', '--test', 'examples/order/order.test.ts'];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: ROOT });
  for (const step of ['reserve', 'charge', 'webhook', 'ship', 'refund', 'release'])
    expect(stdout).toContain(step);
});
