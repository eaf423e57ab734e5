/**
 * Lets the callbacks of real libraries use the `self` of an entity, in each combination of the tables below,
 * and prints the outcome of each. Arguments: the URLs of PostgreSQL and Redis.
 */
import { AsyncResource } from 'node:async_hooks';
import { randomUUID } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { entity, memory, ReplyError, startNode } from 'beamish';
import Bottleneck from 'bottleneck';
import fastq from 'fastq';
import Redis from 'ioredis';
import pg from 'pg';
import { bufferTime, concatMap, mergeAll, Subject } from 'rxjs';

const [postgresUrl, redisUrl] = process.argv.slice(2);
const [database, redis] = [new pg.Pool({ connectionString: postgresUrl }), new Redis(redisUrl)];

function refuse() {
  throw new ReplyError('no');
}

function ifRefused(error) {
  if (!(error instanceof ReplyError)) throw error;
}

function signal() {
  let resolve;
  const promise = new Promise((given) => {
    resolve = given;
  });
  return Object.assign(promise, { resolve });
}

/** A queue that is busy with a job of its opener until the next job comes. */
function busy(push) {
  const next = signal();
  push(() => next);
  return { run: (job) => [push(job), next.resolve()] };
}

/** Each opens a queue or a connection, whose `run(job)` makes it call `job`. */
const QUEUES = {
  fastq() {
    const queue = fastq((job, done) => job().then(() => done()), 1);
    return busy((job) => queue.push(job));
  },
  Bottleneck() {
    const limiter = new Bottleneck({ maxConcurrent: 1 });
    return busy((job) => limiter.schedule(job));
  },
  RxJS() {
    const jobs = new Subject();
    jobs.pipe(concatMap((job) => job())).subscribe();
    return busy((job) => jobs.next(job));
  },
  async ioredis() {
    const client = new Redis(redisUrl);
    await client.ping();
    return { run: (job) => client.get('price', job), close: () => client.quit() };
  },
  async pg() {
    const pool = new pg.Pool({ connectionString: postgresUrl, max: 1, idleTimeoutMillis: 0 });
    await pool.query('SELECT 1');
    return { run: (job) => pool.query('SELECT 1', job), close: () => pool.end() };
  },
};

/** The same for listeners, which no method awaits. */
const SUBSCRIPTIONS = {
  async 'Redis pub/sub'() {
    const [client, channel] = [new Redis(redisUrl), randomUUID()];
    await client.subscribe(channel);
    const run = (job) => client.on('message', job) && redis.publish(channel, 'news');
    return { run, close: () => client.quit() };
  },
  async LISTEN() {
    const [client, channel] = [new pg.Client(postgresUrl), randomUUID()];
    await client.connect();
    await client.query(`LISTEN "${channel}"`);
    const run = (job) => client.on('notification', job) && database.query(`NOTIFY "${channel}"`);
    return { run, close: () => client.end() };
  },
  Subject() {
    const jobs = new Subject();
    jobs.pipe(bufferTime(20), mergeAll()).subscribe((job) => job());
    return { run: (job) => jobs.next(job), close: () => jobs.complete() };
  },
};

const LIBRARIES = { ...QUEUES, ...SUBSCRIPTIONS };
const OPENERS = ['module', 'setup', 'failed call', 'ended step', 'running step', 'other key'];

/** The log and the stack of a refusal must name these lines. */
const USES = {
  read: (self, seen) => void seen.push(`read ${self.state.byMethod}`),
  change: (self) => void self.state.byJob++,
  cast: (self, _, mailer) => void self.cast(mailer, 'send'),
  alarm: (self) => self.alarm({ in: 0 }),
  save: (self) => self.save(),
  commit: (self) => self.commit(() => self.state.byJob++),
};

/**
 * Runs one combination on a node of its own, because a node logs each line once an hour.
 * With `isCured`, it follows the advice of the log or of the refusal.
 */
async function attempt({ library, isAwaited, opener, use, method, isCured }) {
  const [seen, log] = [[], []];
  const [opened, began, used, ended, rang, stuck, over] = Array.from({ length: 7 }, signal);
  const connect = async () => opened.resolve(await LIBRARIES[library]());
  const Mailer = entity('mailer', () => ({ send: () => void seen.push('mail'), flush() {} }));
  let job, refusal;
  const Account = entity('account', { state: { byMethod: 0, byJob: 0 } }, async (self) => {
    const work = () => USES[use](self, seen, Mailer('a'));
    job ??= async () => {
      used.resolve();
      try {
        await (isCured && !isAwaited && use !== 'commit' ? self.commit(() => void work()) : work());
      } catch (error) {
        if (error.constructor.name !== 'ReadOnlyError') throw error;
        refusal = error.stack;
      }
      ended.resolve();
    };
    const task = self.task('open', ({ step }) =>
      step('open', () => connect().then(() => opener === 'running step' && over)),
    );
    self.onAlarm((name) => (name === 'last' ? rang.resolve() : seen.push('alarm')));
    if (opener === 'setup') await connect();
    return {
      open: connect,
      openAndFail: () => connect().then(refuse),
      openInStep: () => task.start(),
      isDone: () => task.status === 'done',
      async run() {
        self.state.byMethod = 1;
        if (isCured && isAwaited && use === 'commit') await self.save();
        began.resolve();
        if (isAwaited) (await opened).run(isCured ? AsyncResource.bind(job) : job);
        await (isAwaited ? ended : used);
        if (method === 'throws') refuse();
      },
      flush: () => self.alarm({ in: 1 }, 'last').then(() => self.call(Mailer('a'), 'flush')),
      state: () => self.state,
    };
  });
  const warn = (line) => {
    if (line.includes('account/')) log.push(line);
    if (line.includes('deadlock')) stuck.resolve('hangs');
  };
  const node = await startNode({
    entities: [Account, Mailer],
    storage: memory(),
    log: { debug() {}, info() {}, warn, error: warn },
  });
  const account = node.client(Account('a'), { timeout: 120_000 });
  await account.state();
  if (opener === 'module') await connect();
  if (opener === 'failed call') await account.openAndFail().catch(ifRefused);
  if (opener === 'other key') await node.client(Account('b'), { timeout: 120_000 }).open();
  if (opener.endsWith('step')) await account.openInStep();
  const { run, close } = await opened;
  while (opener === 'ended step' && !(await account.isDone())) await setImmediate();

  const called = method === 'none' ? began.resolve() : account.run().catch(ifRefused);
  if (!isAwaited) await began.then(() => void run(job));
  const finished = Promise.all([called, ended]);
  const hangs = (await Promise.race([finished, stuck])) === 'hangs';
  if (!hangs) await Promise.all([account.flush(), rang]);
  const outcome = hangs ? 'hangs' : { ...(await account.state()), seen };
  const result = { outcome, refusal, log: [...log] };
  for (const one of [ended, over]) one.resolve();
  await finished;
  await Promise.all([close?.(), node.stop()]);
  return result;
}

/** A job should act as the method's own code, and a listener as if no method ran. A refusal stores nothing. */
function expected({ isAwaited, use, method }, isRefused) {
  const returns = method === 'returns';
  const stays = returns || !isAwaited;
  const byMethod = Number(returns || (isAwaited && ['save', 'commit'].includes(use)));
  const seen = {
    read: `read ${Number(isAwaited || returns)}`,
    cast: stays && 'mail',
    alarm: stays && 'alarm',
  }[use];
  return {
    byMethod,
    byJob: Number(use === 'commit' || (use === 'change' && stays && !isRefused)),
    seen: seen ? [seen] : [],
  };
}

const cases = Object.keys(LIBRARIES).flatMap((library) =>
  OPENERS.flatMap((opener) =>
    Object.keys(USES).flatMap((use) =>
      ['returns', 'throws', ...(library in QUEUES ? [] : ['none'])].flatMap((method) =>
        [false, true].map((isCured) => ({
          library,
          isAwaited: library in QUEUES,
          opener,
          use,
          method,
          isCured,
        })),
      ),
    ),
  ),
);
const left = cases.values();
await Promise.all(
  Array.from({ length: 60 }, async () => {
    for (const one of left) {
      const { outcome, refusal, log } = await attempt(one);
      const isRight = isDeepStrictEqual(outcome, expected(one, refusal !== undefined));
      console.log(JSON.stringify({ ...one, outcome, isRight, refusal, log }));
    }
  }),
);
await Promise.all([database.end(), redis.quit()]);
