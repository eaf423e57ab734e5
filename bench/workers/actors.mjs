/** Calls on one node that add 1 to a number, and store nothing. */
import { beamish, onLoopback } from './beamish.mjs';
import { check, measure, scaled } from './load.mjs';
import { serve } from './serve.mjs';

const Adder = beamish.actor('adder', () => ({ add: (n) => n + 1 }));

/** Warms up with as many calls as it measures. */
async function local() {
  const node = await beamish.startNode(onLoopback());
  const adder = node.spawn(Adder, []);
  const count = scaled(1_000_000);
  const run = async () => {
    for (let n = 0; n < count; n += 1) check('an answer', await node.call(adder, 'add', n), n + 1);
    return count;
  };
  await run();
  return await measure(run);
}

serve({ local });
