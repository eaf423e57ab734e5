/**
 * A job service. Start this program several times: one of the nodes has the queue, and each has a worker. Each line of standard
 * input becomes a job. `README.md` beside this file explains the steps.
 */
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { actor, files, gossip, type Pid, ReplyError, singleton, startNode } from 'beamish';

const MAX_JOBS = 20;

/** If a job fails, the worker answers the queue with the error (`onThrow: 'reply'`), and continues with the next job. */
const Worker = actor(
  'worker',
  () => ({
    run: async (job: string) => {
      await setTimeout(500); // the work
      if (job.includes('broken')) throw new Error(`cannot read ${job}`);
      console.log(`done: ${job}`);
    },
  }),
  { onThrow: 'reply' },
);

/** A job stays in the state until it is done. So if this queue ends, the next one repeats the jobs that are running now. */
const Queue = singleton('queue', { state: { lastId: 0, jobs: new Map<number, string>() } }, (self) => {
  const running = new Map<Pid<typeof Worker>, number>();

  const run = async (worker: Pid<typeof Worker>, id: number, job: string) => {
    running.set(worker, id);
    const client = self.client(Worker, worker, { timeout: Number.POSITIVE_INFINITY });
    const error: unknown = await client.run(job).catch((reason) => reason);
    // No handler runs here, so the change needs `commit()`.
    void self.commit(() => {
      running.delete(worker);
      if (error instanceof ReplyError) console.log(`failed: ${job}: ${error.message}`);
      if (error === undefined || error instanceof ReplyError) self.state.jobs.delete(id); // Otherwise the worker has died.
      giveOut();
    });
  };
  const giveOut = () => {
    const waiting = [...self.state.jobs].filter(([id]) => ![...running.values()].includes(id));
    for (const worker of self.groups.members<typeof Worker>('workers'))
      if (waiting.length > 0 && !running.has(worker)) void run(worker, ...waiting.shift()!);
  };
  const workers = self.groups.monitor('workers', giveOut);
  self.onStop(() => workers.stop());
  giveOut();
  console.log(`the queue is here, with ${self.state.jobs.size} jobs`);

  return {
    submit: (job: string) => {
      const length = self.state.jobs.size;
      if (length >= MAX_JOBS) throw new ReplyError('the queue is full', { data: { length } });
      self.state.jobs.set(++self.state.lastId, job);
      giveOut();
    },
  };
});

const node = await startNode({
  discovery: gossip({ multicastIf: '127.0.0.1' }), // only nodes of this machine
  entities: [Queue],
  storage: files('jobs'),
  admin: {},
  stopOnSignals: { drain: 20_000 },
});
await node.groups.join('workers', node.spawn(Worker));
console.log(`metrics: ${new URL('/metrics', node.adminUrl)}`);

for await (const job of createInterface({ input: process.stdin }))
  await node.call(Queue(), 'submit', job).then(
    () => console.log(`accepted: ${job}`),
    (error) =>
      console.log(`${error instanceof ReplyError ? 'refused' : 'no answer'}: ${job}: ${error.message}`),
  );
