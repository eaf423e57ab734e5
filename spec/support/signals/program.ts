/** A program with two nodes that stop on a signal. The argument names the case of the test. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import { actor, startNode } from '../../../src/index.ts';

const [, , mode, secondCopy] = process.argv;
const print = (line: string) => process.stdout.write(`${line}\n`);
const options = { cookie: 'c', epmd: { mode: 'off' } } as const;

if (mode === 'starts') {
  // This port mapper never answers, so the start of the node does not end.
  const silent = createServer(() => print('working')).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  const { port } = silent.address() as AddressInfo;
  await startNode({ ...options, epmd: { mode: 'external', port }, stopOnSignals: true });
}
const idle = await startNode({ ...options, name: 'idle@127.0.0.1', stopOnSignals: true });
const second: { startNode: typeof startNode } =
  secondCopy === undefined ? { startNode } : await import(secondCopy);
const busy = await second.startNode({ ...options, name: 'busy@127.0.0.1', stopOnSignals: { drain: 60_000 } });

const Probe = actor('probe', () => ({ isReady: () => true }));
/** Resolves when the node refuses new calls. It asks from outside of handlers, whose calls stay allowed. */
async function untilRefused(): Promise<void> {
  const probe = busy.client(Probe, busy.spawn(Probe));
  while (mode === 'stuck' || (await probe.isReady().catch(() => false))) await setTimeout(10);
}
let refused: Promise<void> | undefined;
const Worker = actor('worker', () => ({
  /** Works until the signal has arrived and the node refuses new calls. With the argument `stuck`, it never ends. */
  work: async () => {
    print('working');
    await refused;
    return 'done';
  },
}));

if (mode === 'signal-exit') {
  const { onExit } = await import('signal-exit' as string);
  onExit(() => void print('exit'));
}

switch (mode) {
  case 'signal-exit':
  case 'works':
  case 'stuck':
    // This timer keeps the program alive, so only the signal can end it.
    setInterval(() => {}, 60_000);
    refused = untilRefused();
    busy.client(Worker, busy.spawn(Worker), { timeout: 60_000 }).work().then(print, print);
    break;
  case 'joins':
    await idle.stop();
    print('working');
    await busy.joined();
    break;
  case 'listens':
    process.once('SIGTERM', () => process.once('exit', () => print('ends by itself')));
    print('working');
    break;
  case 'reloads': {
    const probe = busy.client(Probe, busy.spawn(Probe));
    process.on('SIGHUP', async () => print(`ready: ${await probe.isReady()}`));
    print('working');
    break;
  }
  default:
    await Promise.all([idle.stop(), busy.stop()]);
    print(`listeners: ${process.listenerCount('SIGTERM') + process.listenerCount('SIGINT')}`);
}
