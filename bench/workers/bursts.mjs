/** Starts tasks of five steps under new keys, with the default timeouts. */
import { join } from 'node:path';
import { entity, sqlite, startNode } from '../../dist/index.js';
import { postgres } from '../../dist/postgres/index.js';
import { startDatabase } from './database.mjs';
import { serve } from './serve.mjs';

const STARTS = 10_000;
const WARM_UP_STARTS = 500;
const CALLERS = 64;
/** The default timeout of a call. */
const PACED_MS = 5_000;

const STORAGES = {
  sqlite: ({ folder }) => sqlite(join(folder, 'states.db')),
  postgres: async ({ bin, folder }) => postgres((await startDatabase(bin, folder)).url),
};

async function host({ kind, ...places }) {
  /** The keys whose method has run, and those whose task has not ended. */
  const [ran, open] = [new Set(), new Set()];
  const Job = entity('job', { state: {} }, (self, key) => {
    const task = self.task('work', async ({ step }) => {
      for (let at = 0; at < 5; at += 1) await step('work', () => at);
      open.delete(key);
    });
    return {
      begin() {
        ran.add(key);
        open.add(key);
        task.start();
      },
    };
  });
  const node = await startNode({
    name: 'bursts@127.0.0.1',
    listen: { host: '127.0.0.1' },
    epmd: { mode: 'off' },
    log: 'error',
    entities: [Job],
    storage: await STORAGES[kind](places),
  });
  const begin = (key) => node.call(Job(key), 'begin');
  const tasksEnded = async () => {
    while (open.size > 0) await new Promise((resolve) => setTimeout(resolve, 50));
  };
  await node.client(Job('first'), { timeout: 60_000 }).begin();
  await paced((at) => begin(`warm ${at}`), WARM_UP_STARTS);
  await tasksEnded();
  return { begin, ran, tasksEnded };
}

/** Returns how many starts have ended in time. */
async function paced(begin, length) {
  const endMs = performance.now() + PACED_MS;
  let [next, ended] = [0, 0];
  const caller = async () => {
    while (next < length && performance.now() < endMs) {
      await begin(next++);
      if (performance.now() < endMs) ended += 1;
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
  return ended;
}

serve({
  async paced(options) {
    const { begin } = await host(options);
    return { succeeded: await paced((at) => begin(`${at}`), STARTS) };
  },
  async atOnce(options) {
    const { begin, ran, tasksEnded } = await host(options);
    const results = await Promise.allSettled(Array.from({ length: STARTS }, (_, at) => begin(`${at}`)));
    await tasksEnded();
    const failed = results.flatMap(({ reason }, at) => (reason ? { reason, hasRun: ran.has(`${at}`) } : []));
    const run = failed.filter(({ hasRun }) => hasRun);
    if (run.some(({ reason }) => !reason.mayHaveRun))
      throw new Error('a call has run, and its error denies it');
    return { succeeded: STARTS - failed.length, percentRun: (100 * run.length) / Math.max(1, failed.length) };
  },
});
