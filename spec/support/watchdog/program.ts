/** Blocks the event loop several times, each time until the log has a line about it. */
import { readFileSync } from 'node:fs';
import { actor, startNode } from '../../../src/index.ts';

/** The file to which standard error is written. It is undefined if this program cannot read the file. */
const [log] = process.argv.slice(2);

function spin(text: string, lines: number): void {
  const endMs = performance.now() + (log === undefined ? 500 : 20_000);
  while (performance.now() < endMs)
    if (log !== undefined && readFileSync(log, 'utf8').split(text).length > lines) return;
}

const Busy = actor('busy', () => ({
  atOnce: spin,
  later: async (text: string, lines: number) => {
    await new Promise((resolve) => setTimeout(resolve, 1));
    await undefined;
    spin(text, lines);
  },
  rest: () => new Promise<void>((resolve) => setTimeout(resolve, 200)),
}));

const options = { cookie: 'k', listen: false, epmd: { mode: 'off' }, watchdog: 100 } as const;
const other = await startNode({ ...options, name: 'other@127.0.0.1', watchdog: 4_000 });
const node = await startNode({ ...options, name: 'shop@127.0.0.1' });
const wait = { timeout: 60_000 };
const busy = node.client<typeof Busy>(node.spawn(Busy, [], { name: 'stock' }), wait);
const elsewhere = other.client<typeof Busy>(other.spawn(Busy, []), wait);
await busy.atOnce('stock', 1);
await busy.rest();
await busy.later('outside', 1);
await busy.rest();
await elsewhere.atOnce('(busy)', 1);
await busy.rest();
spin('outside', 2);
// A callback of a timer is not part of the handler that ran before it.
node.cast(node.whereis('stock')!, 'rest');
await new Promise<void>((resolve) => {
  setTimeout(() => {
    spin('outside', 3);
    resolve();
  }, 400);
});
await node.stop();
await other.stop();
// This node is never stopped. The program must end all the same: the thread of the watchdog must not keep it alive.
await startNode({ ...options, name: 'idle@127.0.0.1' });
console.log('ended');
