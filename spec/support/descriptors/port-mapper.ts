/**
 * Connects to the port mapper of a node from another address, while the node has no free file descriptors. Run this program with a low
 * `ulimit -n` on a host with the addresses 10.0.0.1 and 10.0.0.2. It prints what has happened as a line of JSON.
 */
import { connect } from 'node:net';
import { networkInterfaces } from 'node:os';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { type Env, gossip, startNode } from '../../../src/index.ts';
import { giveBack, leave } from './take.ts';

const HOST = '10.0.0.1';
const epmd = { port: 4_000, mode: 'embedded', host: HOST } as const;
const lines: string[] = [];
const env: Env = { ...platformEnv(), log: { write: ({ message }) => void lines.push(message) } };
const node = await startNode({
  name: `a@${HOST}`,
  cookie: 'c',
  epmd,
  discovery: gossip({ port: 40_000 }),
  env,
});

async function until(what: RegExp): Promise<void> {
  while (!lines.some((line) => what.test(line))) await new Promise((resolve) => setTimeout(resolve, 10));
}

leave(0);
let refused = '';
try {
  networkInterfaces();
} catch (error) {
  refused = String(error);
}
// Gossip checks the interfaces every two seconds.
await until(/gossip .*cannot list the network interfaces: EMFILE/);

leave(2);
const caller = connect({ host: HOST, port: epmd.port, localAddress: '10.0.0.2' });
caller.on('error', () => {});
// In the second `nextTick`, the caller's socket exists. The port mapper's side of the connection takes the last free descriptor, so the
// port mapper cannot list the network interfaces.
process.nextTick(() => process.nextTick(() => leave(1)));
await until(/another machine/);

giveBack();
caller.destroy();
const { counters } = node.inspect();
await node.stop();
process.stdout.write(
  JSON.stringify({ refused, lines, restarts: counters['discovery.strategy_failed'] ?? 0 }),
);
