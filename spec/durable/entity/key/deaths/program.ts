/**
 * One node whose key `job/bad` ends the OS process. It imports the package by its path. It prints `up`,
 * and stops when its input ends.
 */
import { createReadStream } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type * as Beamish from '../../../../../src/index.ts';

export interface Plan {
  readonly library: string;
  readonly options: Beamish.NodeOptions;
  readonly storage: readonly ['files' | 'sqlite', string] | readonly ['postgres', string, library: string];
  readonly kind: 'step' | 'alarm' | 'onSave';
  readonly death: keyof typeof DEATHS;
  readonly isFirst: boolean;
  /** Another key, whose work this start begins. */
  readonly other?: string;
}

const never = new Promise(() => {});
let crashOutside = (): void => {};
void new Promise<void>((resolve) => (crashOutside = resolve)).then(() =>
  setImmediate(() => {
    throw new Error('not from the step');
  }),
);
const DEATHS = {
  none: () => console.log('done'),
  error: () => new Promise((resolve) => createReadStream('/no/such/file').on('end', () => resolve(0))),
  rejection: () => {
    void sleep(1).then(() => Promise.reject(new Error('nobody awaits this')));
    return never;
  },
  bystander: () => {
    crashOutside();
    return never;
  },
  forgotten: () => void sleep(200).then(() => Promise.reject(new Error('nobody awaits this'))),
  hang: () => {
    console.log('hangs');
    return never;
  },
  exit: () => process.exit(3),
  kill: () => process.kill(process.pid, 'SIGKILL') && never,
  memory: () => {
    for (const all = []; ;) all.push(new Array(1e6).fill(0));
  },
  shutdown: (): unknown => {
    process.once('uncaughtException', () => void node.stop().then(() => process.exit(4)));
    return DEATHS.error();
  },
};

const { library, options, storage, kind, death, isFirst, other }: Plan = JSON.parse(process.argv[2]!);
const beamish: typeof Beamish = await import(library);
let started: Promise<unknown> | undefined;
async function work(): Promise<void> {
  // An alarm may ring before it is stored.
  await started;
  await DEATHS[death]();
}
const Job =
  kind === 'onSave'
    ? beamish.entity('job', (self) => {
        self.onSave(() => 0);
        self.onAlarm(work);
        return { start: () => self.alarm({ in: 10 }, 'work') };
      })
    : beamish.entity('job', { state: {} }, (self) => {
        const task = self.task('main', ({ step }) => step('work', work));
        self.onAlarm(work);
        return { start: () => (kind === 'step' ? task.start() : self.alarm({ in: 10 }, 'work')) };
      });

// Node.js has a listener of its own while this module awaits.
const listeners = (): number =>
  process.listenerCount('uncaughtExceptionMonitor') +
  process.listeners('exit').filter(({ name }) => name !== 'handleProcessExit').length;
const before = listeners();
const node = await beamish.startNode({
  ...options,
  entities: [Job],
  storage: (storage[0] === 'postgres' ? await import(storage[2]) : beamish)[storage[0]](storage[1]),
});
console.log('up');
if (isFirst) started = node.client(Job('bad'), { timeout: 60_000 }).start();
if (other) await node.client(Job(other), { timeout: 60_000 }).start();
if (other) console.log('other started');
process.stdin.resume().on('end', async () => {
  await node.stop();
  console.log(`listeners left: ${listeners() - before}`);
});
