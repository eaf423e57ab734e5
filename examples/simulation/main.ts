/**
 * A simulation finds a bug in two actors. README.md explains the example.
 *
 *   node --import tsx examples/simulation/main.ts [FILE]
 *
 * With FILE, such as `story.html`, it also writes an HTML report of the failure.
 */
import * as fc from 'fast-check';
import { moneyIsKept } from './property.ts';
import { SafeAccount, SimpleAccount } from './transfer.ts';

const options = { seed: 4, numRuns: 100 };

try {
  await fc.assert(moneyIsKept(SimpleAccount, process.argv[2]), options);
  console.log('the simple account passes, although it has a bug');
  process.exitCode = 1;
} catch (error) {
  // The cause of fast-check's error is the failure of the shortest plan.
  const { message } = (error as Error).cause as Error;
  console.log(`the simple account fails:\n${message}`);
}

await fc.assert(moneyIsKept(SafeAccount), options);
console.log(`\nthe safe account passes ${options.numRuns} plans`);
