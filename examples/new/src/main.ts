/** `npm start` runs this program. It starts a second program, shop.ts, and calls a counter there. */
import { fork } from 'node:child_process';
import { startNode } from 'beamish';
import { discovery } from './cluster.ts';
import { Counter } from './counter.ts';

fork(new URL('shop.ts', import.meta.url));

const node = await startNode({ discovery, stopOnSignals: true });
console.log(`office is process ${process.pid}`);
await node.joined(); // waits until the other program is connected

// TypeScript checks the methods, arguments and results of the counter, although it runs in the other program.
const sales = node.client(Counter('sales'));

setInterval(async () => {
  try {
    console.log(`shop counts ${await sales.add(1)}`);
  } catch (error) {
    console.log(`no answer: ${error}`);
  }
}, 1_000);
