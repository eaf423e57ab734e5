/**
 * One node of the plan `postgres`. It makes the calls that it reads from stdin, and writes their results and
 * the start of each handler to stdout. Its argument is `Settings` as JSON.
 */
import { createInterface } from 'node:readline';
import { BeamishError, entity, hosts, type NodeOptions, ReplyError, startNode } from 'beamish';
import { postgres } from 'beamish/postgres';
import { Pool } from 'pg';
import { postgres as withoutArbiter } from '../../../examples/postgres/storage.ts';
import { isRefused } from '../data/plan.ts';
import { rowsOf } from '../rows.ts';
import { accountsWith } from './accounts.ts';
import {
  type FromNode,
  now,
  type Request,
  type Result,
  type Settings,
  type ToNode,
  type Transfer,
} from './protocol.ts';

const IDLE_MS = 10_000;
const DRAIN_MS = 30_000;
const WEEK_MS = 7 * 24 * 3_600_000;
const KEEP = 5;
const READS_PER_CHECK = 4;
const TICK_MS = 100;
const STALL_MS = 1_000;
const POOL_SIZE = 10;

const { host, url, cookie, hasPool, options, names } = JSON.parse(process.argv[2]!) as Settings;
const tell = (message: FromNode): void => void process.stdout.write(`${JSON.stringify(message)}\n`);

let awakeMs = now();
setInterval(() => {
  const stoodMs = now() - awakeMs;
  if (stoodMs > STALL_MS) console.error(`stood still for ${Math.round(stoodMs)} ms`);
  awakeMs = now();
}, TICK_MS);

/**
 * A freeze can fall between the check of the lease and the first line of a handler. That handler has started
 * in time, but reads the clock too late. So the first one after a freeze is not reported.
 */
function reportStart(key: string, process: string, add?: number): void {
  const atMs = now();
  if (atMs - awakeMs > STALL_MS) console.error(`stood still for ${Math.round(atMs - awakeMs)} ms`);
  else tell({ type: 'handler', start: { key, process, atMs, add } });
  awakeMs = atMs;
}

let processes = 0;
const state = { numbers: [] as number[], alarms: 0 };
const Numbers = entity('numbers', { state, idleTimeout: IDLE_MS }, (self, key) => {
  processes += 1;
  const id = `host ${host}, pid ${process.pid}, process ${processes}`;
  // The feed gets each number too, so the two show whether each write was atomic.
  const feed = self.feed<number>('numbers', { keep: KEEP });
  const [events, last] = [feed.state().events.join(), self.state.numbers.slice(-KEEP).join()];
  if (events !== last)
    tell({ type: 'problem', key, text: `the feed ends with ${events}, the list with ${last}` });
  const rows = rowsOf(self, () => self.state.numbers);
  let reads = 0;
  const push = (number: number): void => {
    feed.push(number);
    self.state.numbers.push(number);
    rows.added(number);
  };
  self.onAlarm((name) => {
    reportStart(key, id);
    if (name === 'next week') return tell({ type: 'problem', key, text: 'an alarm rang a week early' });
    push(-Number(name));
    self.state.alarms -= 1;
    // So each key has an alarm during the whole run.
    void self.alarm({ in: WEEK_MS }, 'next week');
  });
  return {
    read: async () => {
      reportStart(key, id);
      // A read of rows checks the token, so it would hide a stale read from memory.
      const text = reads++ % READS_PER_CHECK === 0 ? await rows.problem() : undefined;
      if (text !== undefined) tell({ type: 'problem', key, text });
      return { numbers: self.state.numbers, owner: host };
    },
    add: (number: number, alarmMs: number | null) => {
      reportStart(key, id, number);
      push(number);
      if (alarmMs !== null) {
        self.state.alarms += 1;
        void self.alarm(alarmMs, String(number));
      }
      if (isRefused(number)) throw new ReplyError('refused');
      return { numbers: self.state.numbers, owner: host };
    },
  };
});

const Account = accountsWith((key, text) => tell({ type: 'problem', key, text }));

// As in most programs, it has no listener for errors.
const pool = new Pool({ connectionString: url, max: POOL_SIZE });
let freePool = (): void => {};

function exhaustPool(): void {
  const freed = new Promise<void>((resolve) => {
    freePool = resolve;
  });
  // A promise would come too late for an error that arrives together with the end of the login.
  for (let left = POOL_SIZE; left > 0; left -= 1)
    pool.connect((_, client) => {
      client?.on('error', () => {});
      void freed.then(() => client?.release(true));
    });
}

function clusterOptions(): NodeOptions {
  if (names === undefined) {
    const db = postgres(hasPool ? pool : url, options);
    return { storage: db, discovery: db.discovery() };
  }
  const storage = withoutArbiter(new Pool({ connectionString: url, connectionTimeoutMillis: 3_000 }));
  return { name: names[host]!, storage, discovery: hosts(names, { interval: 1_000 }) };
}

const node = await startNode({
  ...clusterOptions(),
  cookie,
  entities: [Numbers, Account],
  admin: {},
  log: 'info',
  stopOnSignals: { drain: DRAIN_MS },
});
const readyUrl = new URL('/ready', node.adminUrl);

async function call({ key, add, alarmMs, options }: Request): Promise<Result> {
  const startMs = now();
  try {
    const client = node.client(Numbers(key), options);
    const answer = await (add === undefined ? client.read() : client.add(add, alarmMs ?? null));
    return { startMs, endMs: now(), ...answer };
  } catch (error) {
    const mayHaveRun = !(error instanceof BeamishError) || error.mayHaveRun;
    return { startMs, endMs: now(), error: String(error), mayHaveRun };
  }
}

/** A transfer that has not begun moves no money, so its failure needs no report. */
async function transfer({ way, from, to, amount }: Transfer): Promise<void> {
  await (node.client(Account(from)) as typeof Account)[way](to, amount).catch(() => {});
}

/** 0 if the server does not answer. */
async function readiness(): Promise<number> {
  try {
    const response = await fetch(readyUrl);
    await response.text();
    return response.status;
  } catch {
    return 0;
  }
}

const COMMANDS = { ready: readiness, 'exhaust pool': exhaustPool, 'free pool': () => freePool() };

// When the test ends, stdin is closed, and this node ends too.
createInterface({ input: process.stdin })
  .on('line', async (line) => {
    const { id, request } = JSON.parse(line) as ToNode;
    tell({
      type: 'answer',
      id,
      value: await (typeof request === 'string'
        ? COMMANDS[request]()
        : 'way' in request
          ? transfer(request)
          : call(request)),
    });
  })
  .on('close', () => process.exit(0));
tell({ type: 'started', name: node.name });
