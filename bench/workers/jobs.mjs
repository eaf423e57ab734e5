/** Job queues with jobs that do nothing. The producers and the workers run in this process. */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { mailEntity, PATIENT, postgres, startHost } from './beamish.mjs';
import { callFor, check, measure, scaled } from './load.mjs';
import { serve } from './serve.mjs';
import { HOST, startPostgres, startRedis } from './servers.mjs';

const WARM_UP_MS = 3_000;
const MEASURE_MS = 3_000;
const WARM_UP_BULK = 4_000;
const BULK = 10_000;
const BACKLOG = 20_000;
const SETTLE_MS = 3_000;
const TO = 'ada@example.com';

async function beamishQueue(work, taskOptions) {
  const { url, pool } = await startPostgres();
  const Mail = mailEntity(work, taskOptions);
  const node = await startHost([Mail], await postgres(url));
  // The node creates the schema in the background, and this waits for it.
  await node.entityKeys(Mail);
  const sendAll = `SELECT beamish.send('mail', id::text, 'add', jsonb_build_array($2::text))
    FROM unnest($1::integer[]) AS id`;
  return {
    add: (id) => node.client(Mail(`${id}`), { ...PATIENT, idempotencyKey: 'add' }).add(TO),
    addAll: (ids) => pool.query(sendAll, [ids, TO]),
  };
}

/**
 * Each starts a queue whose workers call `work` with the id of a job. `add` and `addAll` resolve when the jobs
 * are stored. `workloads.ts` gives the reasons for the options.
 */
const QUEUES = {
  perNode: (work) => beamishQueue(work, { perNode: 10 }),
  unlimited: (work) => beamishQueue(work),

  async bullmq(work) {
    const { Queue, Worker } = await import('bullmq');
    const connection = { host: HOST, port: await startRedis() };
    // The first connections fail until Redis listens.
    const queue = new Queue('mail', { connection }).on('error', () => {});
    await queue.waitUntilReady();
    await new Worker('mail', async ({ data }) => work(data.id), {
      connection,
      concurrency: 100,
    }).waitUntilReady();
    const optionsOf = (id) => ({ jobId: `job${id}`, attempts: 6, removeOnComplete: true });
    return {
      add: (id) => queue.add('send', { id, to: TO }, optionsOf(id)),
      addAll: (ids) =>
        queue.addBulk(ids.map((id) => ({ name: 'send', data: { id, to: TO }, opts: optionsOf(id) }))),
    };
  },

  async pgboss(work) {
    const { PgBoss } = await import('pg-boss');
    const boss = new PgBoss({ connectionString: (await startPostgres()).url, useListenNotify: true });
    await boss.on('error', console.error).start();
    await boss.createQueue('mail', { notify: true });
    const polling = { pollingIntervalSeconds: 0.5, notifyPollingIntervalSeconds: 0.5 };
    await boss.work('mail', { batchSize: 500, burstWhenBatchFull: true, ...polling }, async (jobs) => {
      for (const { data } of jobs) work(data.id);
    });
    return {
      add: (id) => boss.send('mail', { id, to: TO }, { id: randomUUID() }),
      addAll: (ids) =>
        boss.insert(
          'mail',
          ids.map((id) => ({ id: randomUUID(), data: { id, to: TO } })),
        ),
    };
  },

  async graphile(work) {
    const { Logger, makeWorkerUtils, run } = await import('graphile-worker');
    const [connectionString, logger] = [(await startPostgres()).url, new Logger(() => () => {})];
    const batching = { localQueue: { size: 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 };
    const preset = { worker: { connectionString, concurrentJobs: 24, maxPoolSize: 25, ...batching } };
    await run({ preset, logger, noHandleSignals: true, taskList: { mail: async ({ id }) => work(id) } });
    const utils = await makeWorkerUtils({ connectionString, logger });
    return {
      add: (id) => utils.addJob('mail', { id, to: TO }, { jobKey: `${id}` }),
      addAll: (ids) =>
        utils.addJobs(ids.map((id) => ({ identifier: 'mail', payload: { id, to: TO }, jobKey: `${id}` }))),
    };
  },
};

/** Measures from the first add until the last job has run. `addJobs` gets the queue and a source of ids. */
async function measureJobs(kind, addJobs, warmUpSize, size) {
  const open = new Set();
  let [added, repeated, onEmpty] = [0, 0];
  const queue = await QUEUES[kind]((id) => {
    if (!open.delete(id)) repeated += 1;
    if (open.size === 0) onEmpty?.();
  });
  const newId = () => {
    open.add(++added);
    return added;
  };
  const runJobs = async (amount) => {
    const before = added;
    await addJobs(queue, newId, amount);
    if (open.size > 0) await new Promise((resolve) => (onEmpty = resolve));
    return added - before;
  };
  await measure(() => runJobs(warmUpSize));
  const result = await measure(() => runJobs(size));
  check('jobs that ran twice', repeated, 0);
  return result;
}

const addEach = ({ add }, newId, ms) => callFor(ms, () => add(newId()));
const addAtOnce = ({ addAll }, newId, count) => addAll(Array.from({ length: scaled(count) }, newId));

/** Needs `--expose-gc`. No job ends, so the result is the heap of the whole backlog. */
async function heapOfBacklog() {
  const { url, pool } = await startPostgres();
  const Mail = mailEntity((id) => id > 0 && new Promise(() => {}), { perNode: 10 });
  await (await startHost([Mail], await postgres(url))).entityKeys(Mail);
  const heapAfter = async (first, last) => {
    await pool.query(
      `SELECT beamish.send('mail', id::text, 'add', jsonb_build_array($3::text))
      FROM generate_series($1::integer, $2::integer) AS id`,
      [first, last, TO],
    );
    while ((await pool.query('SELECT FROM beamish.entity_sends WHERE turn IS NOT NULL LIMIT 1')).rowCount)
      await sleep(100);
    await sleep(scaled(SETTLE_MS));
    globalThis.gc();
    return process.memoryUsage().heapUsed;
  };
  const before = await heapAfter(-100, -1);
  return { megabytes: ((await heapAfter(1, scaled(BACKLOG))) - before) / 1e6 };
}

serve({
  backlog: heapOfBacklog,
  oneByOne: ({ kind }) => measureJobs(kind, addEach, WARM_UP_MS, MEASURE_MS),
  inBulk: ({ kind }) => measureJobs(kind, addAtOnce, WARM_UP_BULK, BULK),
});
