/** A node that hosts either the limiter or the jobs. `limiters.mjs` starts and kills it, and is the provider. */
import { entity, hosts, limiter, sqlite, startNode } from '../../dist/index.js';

const { role, options, peer, file, concurrency } = JSON.parse(process.argv[2]);
const ADDED_AT_A_TIME = 64;
const answers = new Map();

const provider = (job) =>
  new Promise((resolve) => {
    answers.set(job, [...(answers.get(job) ?? []), resolve]);
    process.send({ job });
  });

const Quota = limiter('quota', { concurrency });
const Job = entity('job', { state: {} }, (self, id) => {
  const task = self.task('work', async ({ step, update }) => {
    await step('work', () => provider(Number(id)), { limiter: Quota('all') });
    update('forget', () => void self.remove());
  });
  return { add: () => task.start() };
});

const node = await startNode({
  ...options,
  hidden: false,
  entities: [role === 'jobs' ? Job : Quota],
  storage: sqlite(file),
  discovery: hosts([peer]),
});
const add = (job) => node.client(Job(`${job}`), { timeout: 120_000 }).add();

process.on('message', async ({ job, next, from, to }) => {
  if (job !== undefined) {
    answers.get(job).shift()();
    if (answers.get(job).length === 0) answers.delete(job);
    if (next !== undefined) await add(next);
    return;
  }
  const adder = async () => {
    while (from < to) await add(from++);
  };
  await Promise.all(Array.from({ length: ADDED_AT_A_TIME }, adder));
  const { user, system } = process.cpuUsage();
  process.send({ us: user + system });
});
process.once('disconnect', () => process.exit(0));
process.send({ us: 0 });
