/** What cannot be simulated: programs and threads with a clock and a network of their own. */
import childProcess from 'node:child_process';
import nodeCluster from 'node:cluster';
import dgram from 'node:dgram';
import workerThreads from 'node:worker_threads';
import { currentGuest } from './guest.ts';
import { put, type Replacement } from './replace.ts';

const PROGRAM = 'another program has a real clock and a real network';
const THREAD = 'a thread has a real clock and a real network';
const UDP = 'UDP is simulated only for the nodes of Beamish';

const programs = ['spawn', 'exec', 'execFile', 'fork', 'spawnSync', 'execSync', 'execFileSync'];
const WATCHED = ['spawn', 'exec', 'execFile', 'fork'];

export const REFUSED: readonly Replacement[] = [
  ...programs.map(
    (name): Replacement => ({
      object: childProcess,
      name,
      label: WATCHED.includes(name) ? `child_process.${name}` : undefined,
      simulated: ({ guest }) => guest.refuse(`child_process.${name}`, PROGRAM),
    }),
  ),
  { object: nodeCluster, name: 'fork', simulated: ({ guest }) => guest.refuse('cluster.fork', PROGRAM) },
  ...['bind', 'send'].map(
    (name): Replacement => ({
      object: dgram.Socket.prototype,
      name,
      label: 'a UDP socket',
      simulated: ({ guest }) => guest.refuse('a UDP socket', UDP),
    }),
  ),
];

export function replaceWorker(): () => void {
  const { Worker } = workerThreads;
  return put(
    workerThreads,
    'Worker',
    new Proxy(Worker, {
      construct(target, args, newTarget) {
        currentGuest()?.refuse('new Worker', THREAD);
        return Reflect.construct(target, args, newTarget);
      },
    }),
  );
}
