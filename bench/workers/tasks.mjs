/** Runs of steps that do nothing, so that only their records cost time. */
import { setTimeout as sleep } from 'node:timers/promises';
import { entity, startNode } from '../../dist/index.js';
import { postgres } from '../../dist/postgres/index.js';
import { startDatabase } from './database.mjs';
import { launchDbos } from './durable-peers.mjs';
import { serve } from './serve.mjs';

const AT_A_TIME = 64;
const WARM_UP_MS = 2_000;
const MEASURE_MS = 3_000;

const host = (url, entities) =>
  startNode({
    name: 'tasks@127.0.0.1',
    listen: { host: '127.0.0.1' },
    epmd: { mode: 'off' },
    entities,
    storage: postgres(url),
  });

/** Each returns a function that begins a run under a new id, and resolves with its sum when that is durable. */
const ENGINES = {
  async beamish({ url, steps, work }) {
    const Job = entity('job', { state: {}, idleTimeout: 1_000 }, (self) => {
      let caller;
      const task = self.task('sum', async ({ step, update }) => {
        let sum = 0;
        for (let at = 0; at < steps; at += 1) sum += await step('work', work);
        update('answer', () => caller.reply(sum));
      });
      return {
        run() {
          caller = self.deferReply();
          task.start();
        },
      };
    });
    const node = await host(url, [Job]);
    return (id) => node.client(Job(id), { timeout: 60_000 }).run();
  },
  dbos: ({ url, peers, steps, work }) =>
    launchDbos(peers, url, (DBOS) => async () => {
      let sum = 0;
      for (let at = 0; at < steps; at += 1) sum += await DBOS.runStep(work, { name: 'work' });
      return sum;
    }),
};

serve({
  async steps({ kind, steps, peers, bin, folder }) {
    const { url } = await startDatabase(bin, folder);
    let [count, runs, isOver] = [0, 0, false];
    const work = async () => {
      count += 1;
      return 1;
    };
    const run = await ENGINES[kind]({ url, peers, steps, work });
    const caller = async () => {
      while (!isOver) if ((await run(`run-${runs++}`)) !== steps) throw new Error('a run has lost a result');
    };
    await run('first');
    const callers = Promise.all(Array.from({ length: AT_A_TIME }, caller));
    await Promise.race([callers, sleep(WARM_UP_MS)]);
    const [before, startMs] = [count, performance.now()];
    await Promise.race([callers, sleep(MEASURE_MS)]);
    const rate = (1_000 * (count - before)) / (performance.now() - startMs);
    isOver = true;
    await callers;
    if (count !== (runs + 1) * steps) throw new Error(`${count} steps ran in ${runs + 1} runs of ${steps}`);
    return rate;
  },

  /** Returns the most processes: after the idle timeout, or in the first seconds after a restart. */
  async waiting({ keys, bin, folder }) {
    const { url } = await startDatabase(bin, folder);
    const Order = entity('order', { state: { isPaid: false }, idleTimeout: 1_000 }, (self) => {
      const task = self.task('pay', ({ until }) =>
        until('paid', ({ isPaid }) => isPaid, { timeout: 86_400_000 }),
      );
      return { place: () => task.start(), status: () => task.status };
    });
    let node = await host(url, [Order]);
    const running = () => node.inspect().entities.hosted.order.runningKeys;
    let placed = 0;
    const place = async () => {
      while (placed < keys) await node.client(Order(`${placed++}`), { timeout: 60_000 }).place();
    };
    await Promise.all(Array.from({ length: AT_A_TIME }, place));
    for (let left = 30; left > 0 && running() > 0; left -= 1) await sleep(1_000);
    const idle = running();
    await node.stop();
    node = await host(url, [Order]);
    await sleep(5_000);
    const restarted = running();
    if ((await node.call(Order(`${keys - 1}`), 'status')) !== 'waiting')
      throw new Error('a task does not wait');
    return Math.max(idle, restarted);
  },
});
