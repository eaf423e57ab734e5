/** Runs of steps that do nothing, so that only their records cost time. */
import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { entity, limiter, startNode } from '../../dist/index.js';
import { postgres } from '../../dist/postgres/index.js';
import { anyBelow, compare } from './by-size.mjs';
import { startDatabase } from './database.mjs';
import { launchDbos } from './durable-peers.mjs';
import { serve } from './serve.mjs';

const AT_A_TIME = 64;
const LIMIT = 10;
const WARM_UP_MS = 2_000;
/** V8 compiles the code of children and jobs only after thousands of them. */
const WARM_UP_KEYS_MS = 8_000;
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

/** As `ENGINES`. A run sums up the results of its children, which have one step each, and new ids. */
const PARENTS = {
  async beamish({ url, children, width, work }) {
    const options = { state: {}, idleTimeout: 1_000 };
    const Child = entity('child', options, (self) => {
      const task = self.task('work', ({ step }) => step('work', work));
      return { run: () => task.run() };
    });
    const Parent = entity('parent', options, (self, id) => {
      const task = self.task('sum', ({ call }) =>
        sumOf(children, width, (at) => call('child', Child(`${id}-${at}`)).run()),
      );
      return { run: () => task.run() };
    });
    const node = await host(url, [Parent, Child]);
    return (id) => node.client(Parent(id), { timeout: 60_000 }).run();
  },
  dbos: ({ url, peers, children, width, work }) =>
    launchDbos(peers, url, (DBOS) => {
      const child = DBOS.registerWorkflow(() => DBOS.runStep(work, { name: 'work' }), { name: 'child' });
      return () => sumOf(children, width, () => child());
    }),
};

/** Each returns a function that adds a job with one step, and resolves when that job is durable. */
const QUEUES = {
  async beamish({ url, work }) {
    const Quota = limiter('quota', { concurrency: LIMIT });
    const Job = entity('job', { state: {}, idleTimeout: 1_000 }, (self) => {
      const task = self.task('work', ({ step }) => step('work', work, { limiter: Quota('all') }));
      return { add: () => task.start() };
    });
    const node = await host(url, [Quota, Job]);
    return (id) => node.client(Job(id), { timeout: 60_000 }).add();
  },
  async dbos({ url, peers, work }) {
    let DBOS;
    const job = await launchDbos(peers, url, (loaded) => {
      DBOS = loaded;
      return () => DBOS.runStep(work, { name: 'work' });
    });
    await DBOS.registerQueue('quota', { globalConcurrency: LIMIT, minPollingIntervalMs: 10 });
    return () => DBOS.startWorkflow(job, { queueName: 'quota' })();
  },
};

/** As `ENGINES`. A run ends with the next step of any job, because DBOS would poll for a result. */
async function limited({ kind, work, ...args }) {
  const waiting = [];
  let running = 0;
  const add = await QUEUES[kind]({
    ...args,
    async work() {
      if (++running > LIMIT) waiting.shift()(Promise.reject(new Error(`${running} steps run at a time`)));
      await setImmediate();
      running -= 1;
      waiting.shift()(await work());
    },
  });
  return async (id) => (await Promise.all([new Promise((resolve) => waiting.push(resolve)), add(id)]))[0];
}

/** Waits for `width` results at a time. */
async function sumOf(count, width, resultOf) {
  let sum = 0;
  for (let from = 0; from < count; from += width)
    for (const result of await Promise.all(Array.from({ length: width }, (_, at) => resultOf(from + at))))
      sum += result;
  return sum;
}

/** Returns the steps a second. @param steps those of one run, with its children */
async function rate(engine, { bin, folder, ...args }, steps, length, warmUpMs = WARM_UP_MS) {
  const { url } = await startDatabase(bin, folder);
  let [count, runs, isOver, onBatch] = [0, 0, false];
  const work = async () => {
    count += 1;
    if (count % AT_A_TIME === 0) onBatch?.();
    return 1;
  };
  // The steps come in batches, of which a slow engine has only a few in the whole measurement.
  const batchAfter = (ms) => sleep(ms).then(() => new Promise((resolve) => (onBatch = resolve)));
  const run = await engine({ ...args, url, work });
  const caller = async () => {
    while (!isOver) if ((await run(`run-${runs++}`)) !== steps) throw new Error('a run has lost a result');
  };
  await run('first');
  const callers = Promise.all(Array.from({ length }, caller));
  await Promise.race([callers, batchAfter(warmUpMs)]);
  const [before, startMs] = [count, performance.now()];
  await Promise.race([callers, batchAfter(MEASURE_MS)]);
  const result = (1_000 * (count - before)) / (performance.now() - startMs);
  isOver = true;
  await callers;
  if (count !== (runs + 1) * steps) throw new Error(`${count} steps ran in ${runs + 1} runs of ${steps}`);
  return result;
}

const Order = entity('order', { state: { isPaid: false }, idleTimeout: 1_000 }, (self) => {
  const task = self.task('pay', ({ until }) =>
    until('paid', ({ isPaid }) => isPaid, { timeout: 86_400_000 }),
  );
  return {
    place: () => task.start(),
    run: () => task.run(),
    pay: () => (self.state.isPaid = true),
    status: () => task.status,
  };
});

const Checkout = entity('checkout', { state: {}, idleTimeout: 1_000 }, (self, id) => {
  const task = self.task('wait', ({ call }) => call('order', Order(id)).run());
  return { place: () => task.start(), status: () => self.latest(() => task.status) };
});

function heapBytes() {
  globalThis.gc();
  return process.memoryUsage().heapUsed;
}

serve({
  steps: (args) => rate(ENGINES[args.kind], args, args.steps, AT_A_TIME),
  children: (args) => rate(PARENTS[args.kind], args, args.children, AT_A_TIME / args.width, WARM_UP_KEYS_MS),
  limited: (args) => rate(limited, args, 1, AT_A_TIME, WARM_UP_KEYS_MS),

  /** A random one of the open steps ends, and its branch of the body begins the next. */
  openStep(args) {
    const open = new Map(args.sizes.map((size) => [size, []]));
    let begun;
    return compare(args, {
      callsPerTurn: 100,
      setup(self) {
        const task = self.task('branches', ({ step }, size) => {
          const work = () =>
            new Promise((end) => {
              if (open.get(size).push(end) === size) begun?.();
            });
          const branch = async () => {
            for (;;) await step('work', work);
          };
          return Promise.all(Array.from({ length: size }, branch));
        });
        return { fill: (_, size) => task.start(size) };
      },
      // A step begins only when the end of the one before it is durable.
      act: (_, size) =>
        new Promise((resolve) => {
          begun = resolve;
          if (open.get(size).length === size) open.get(size).splice(anyBelow(size), 1)[0](1);
        }),
    });
  },

  /**
   * Returns the most processes and the most growth of the heap: after the idle timeout, or in the first seconds
   * after a restart. With `hasParents`, each waiting task is the child of another one.
   */
  async waiting({ keys, hasParents, bin, folder }) {
    const { url, number } = await startDatabase(bin, folder);
    let node = await host(url, [Order, Checkout]);
    const client = (address) => node.client(address, { timeout: 60_000 });
    const running = () =>
      Object.values(node.inspect().entities.hosted).reduce((sum, { runningKeys }) => sum + runningKeys, 0);
    const before = heapBytes();
    const look = () => ({ processes: running(), megabytes: (heapBytes() - before) / 1e6 });
    let placed = 0;
    const place = async () => {
      while (placed < keys) await client((hasParents ? Checkout : Order)(`${placed++}`)).place();
    };
    await Promise.all(Array.from({ length: AT_A_TIME }, place));
    for (let left = 30; left > 0 && running() > 0; left -= 1) await sleep(1_000);
    const idle = look();
    const stored = await number('SELECT count(*) FROM beamish.states');
    if (stored !== (hasParents ? 2 : 1) * keys) throw new Error(`only ${stored} tasks have started`);
    await node.stop();
    node = await host(url, [Order, Checkout]);
    await sleep(5_000);
    const restarted = look();
    for (const key of ['0', `${keys >> 1}`, `${keys - 1}`]) {
      if ((await client(Order(key)).status()) !== 'waiting') throw new Error('a task does not wait');
      if (!hasParents) continue;
      await client(Order(key)).pay();
      for await (const status of client(Checkout(key)).status()) if (status === 'done') break;
    }
    return {
      processes: Math.max(idle.processes, restarted.processes),
      megabytes: Math.max(idle.megabytes, restarted.megabytes),
    };
  },
});
