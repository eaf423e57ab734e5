/** Counts work instead of time: statements in the server, calls of the storage, and written bytes. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { beamish, flowEntity, mailEntity, PATIENT, postgres, startHost } from './beamish.mjs';
import { CALLERS, callTimes, check, scaled } from './load.mjs';
import { serve } from './serve.mjs';
import { newFolder, retry, startPostgres } from './servers.mjs';

const { entity, local } = beamish;
const STEPS = 50;
const CHILDREN = 10;
const JOB_WAVES = 6;
const QUEUED_WAVES = 20;
const EVENTS = 200;
const FULL_EVENTS = 100;
const ITEMS = 2_000;

/** A trigger also sees the statements inside functions. Leases are left out, because time decides their number. */
const countChanges = (each) => `
  CREATE UNLOGGED SEQUENCE statements;
  CREATE FUNCTION counted() RETURNS trigger LANGUAGE plpgsql
    AS $$ BEGIN PERFORM nextval('public.statements'); RETURN NULL; END $$;
  DO $$ DECLARE name text; BEGIN
    FOR name IN SELECT tablename FROM pg_tables WHERE schemaname = 'beamish' AND tablename NOT IN ('hosts', 'shards')
    LOOP
      EXECUTE format('CREATE TRIGGER counted AFTER INSERT OR UPDATE OR DELETE ON beamish.%I
        FOR EACH ${each} EXECUTE FUNCTION public.counted()', name);
    END LOOP;
  END $$`;

/** Returns the value of `count` when it has not changed for a while. */
async function settled(count, quietMs) {
  for (let before, now = await count(); ; [before, now] = [now, await count()]) {
    if (now === before) return now;
    await sleep(quietMs);
  }
}

/** Returns the writing statements per unit. `act` does `units` of them, and runs in waves of 64 calls. */
async function statementsOf({ url, pool, number }, entities, act, { units = 1, waves = 1 }) {
  const node = await startHost(entities, await postgres(url));
  await act(node, 0);
  await pool.query(countChanges('STATEMENT'));
  // Each look takes a number of the sequence too.
  let looks = 0;
  const count = async () => (await number("SELECT nextval('statements')")) - ++looks;
  const before = await settled(count, 300);
  let ids = 0;
  for (let wave = 0; wave < waves; wave += 1) await callTimes(CALLERS, () => act(node, ++ids));
  // Some writes wait for the end of their process.
  await sleep(1_500);
  await node.stop();
  const statements = (await count()) - before;
  check('whether the triggers count', statements > 0, true);
  return statements / ids / units;
}

async function step() {
  const [Flow, units] = [flowEntity(async () => 1), scaled(STEPS)];
  const run = (node, id) => node.client(Flow(`${id}`), PATIENT).run(units);
  return { step: await statementsOf(await startPostgres(), [Flow], run, { units }) };
}

async function child() {
  const [Child, units] = [flowEntity(async () => 1), scaled(CHILDREN)];
  const Parent = entity('parent', { state: {}, idleTimeout: 1_000 }, (self, id) => {
    const task = self.task('children', async ({ call }) => {
      for (let at = 0; at < units; at += 1) await call('child', Child(`${id}-${at}`)).run(1);
    });
    return { run: () => task.run() };
  });
  const run = (node, id) => node.client(Parent(`${id}`), PATIENT).run();
  return { child: await statementsOf(await startPostgres(), [Parent, Child], run, { units }) };
}

async function job() {
  const [database, ends] = [await startPostgres(), new Map()];
  const Mail = mailEntity((id) => ends.get(id)());
  const run = (node, id) =>
    Promise.all([
      new Promise((resolve) => ends.set(id, resolve)),
      node.client(Mail(`${id}`), { ...PATIENT, idempotencyKey: 'add' }).add('ada@example.com'),
    ]);
  const perJob = await statementsOf(database, [Mail], run, { waves: scaled(JOB_WAVES) });
  return { job: perJob, nextDay: (await callsNextDay(database, Mail)) / ends.size };
}

/** Returns what a job with `perNode: 10` costs: opens and writes, changed rows, and bytes of the log. */
async function queuedJob() {
  const { url, pool, number } = await startPostgres();
  const [Mail, storage] = [mailEntity(() => {}, { perNode: 10 }), await postgres(url)];
  const calls = countCalls(storage);
  const node = await startHost([Mail], storage);
  const add = (id) =>
    node.client(Mail(`${id}`), { ...PATIENT, idempotencyKey: 'add' }).add('ada@example.com');
  let ids = 0;
  /** Returns how much `count` grows for each job. The next wave begins when all jobs have ended. */
  const perJob = async (count) => {
    const [before, first] = [await count(), ids];
    for (let wave = 0; wave < scaled(QUEUED_WAVES); wave += 1) {
      await callTimes(CALLERS, () => add(++ids));
      while ((await number('SELECT count(bytes) FROM beamish.absent')) < ids) await sleep(20);
    }
    return ((await count()) - before) / (ids - first);
  };
  const writes = await perJob(calls);
  const bytes = await perJob(() => number("SELECT pg_current_wal_insert_lsn() - '0/0'"));
  await pool.query(countChanges('ROW'));
  return { writes, bytes, rows: await perJob(() => number('SELECT last_value FROM statements')) };
}

/** Returns a function that says how often a key of `mailEntity` has been opened or written. */
function countCalls(storage) {
  let calls = 0;
  for (const method of ['open', 'save', 'remove']) {
    const real = storage[method];
    storage[method] = (key, ...rest) => {
      if (key.startsWith('mail/')) calls += 1;
      return real.call(storage, key, ...rest);
    };
  }
  return () => calls;
}

/** Returns how often a node opens or writes a key of `Mail` when the idempotency keys have expired. */
async function callsNextDay({ url, number }, Mail) {
  const now = Date.now;
  Date.now = () => now() + 25 * 3_600_000;
  const storage = await postgres(url);
  const calls = countCalls(storage);
  const node = await startHost([Mail], storage);
  // Only a node that has its shards looks for keys that are due.
  await retry(async () => check('the owner of a key', (await node.locate(Mail('0'))).node, node.name));
  // A node that deletes nothing makes no calls either.
  const left = () => number('SELECT count(bytes) FROM beamish.absent');
  await retry(async () => check('the finished jobs that are left', await left(), 0));
  return await settled(calls, 2_000);
}

/** Text that compression does not make much smaller. */
const textOf = (bytes, seed) =>
  createHash('shake256', { outputLength: bytes / 2 })
    .update(`${seed}`)
    .digest('hex');

/** Returns the bytes of the write-ahead log for each event, which has a commit of its own. */
async function feed({ stateBytes, isFull }) {
  const Chat = entity('chat', { state: { history: '' } }, (self) => {
    const tokens = self.feed('tokens', isFull ? { keep: FULL_EVENTS } : {});
    return {
      fill(text) {
        self.state.history = text;
      },
      say: () => void tokens.push('word '),
    };
  });
  const { url, number } = await startPostgres();
  const chat = (await startHost([Chat], await postgres(url))).client(Chat('ada'), PATIENT);
  const written = () => number("SELECT pg_current_wal_insert_lsn() - '0/0'");
  await chat.fill(textOf(stateBytes, 'history'));
  await callTimes(isFull ? 2 * FULL_EVENTS : 1, () => chat.say(), 1);
  const before = await written();
  const events = await callTimes(scaled(EVENTS), () => chat.say(), 1);
  return { bytes: ((await written()) - before) / events };
}

/** Returns the bytes that this process writes for each step of a run, which has a step for each item of a list. */
async function list({ isArgument }) {
  const items = Array.from({ length: scaled(ITEMS) }, (_, id) => ({ id, text: textOf(100, id) }));
  const Batch = entity('batch', { state: {} }, (self) => {
    const task = self.task('each', async ({ step }, given) => {
      for (const { id } of given ?? (await step('load', () => items))) await step(`item ${id}`, () => {});
    });
    return { run: (given) => task.run(given) };
  });
  const node = await startHost([Batch], local(newFolder()));
  const written = () => Number(/wchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))[1]);
  const before = written();
  await node.client(Batch('all'), PATIENT).run(isArgument ? items : undefined);
  return { bytes: (written() - before) / items.length };
}

serve({ step, child, job, queuedJob, feed, list });
